//! API Priority and Fairness: a flow schema gives each request a priority level and a flow, and the request waits until it
//! gets seats of that level.

mod config;
mod rules;
mod seats;

use std::{
    sync::{Arc, Mutex, MutexGuard, RwLock},
    time::{Duration, Instant},
};

use http::{HeaderMap, HeaderName};
use kube_json::Value;
use kube_model::{request::Target, user::User};
use os::IgnorePoison;
use tokio::{sync::oneshot, time::timeout};

pub(crate) use self::config::{AUTO_UPDATE, GROUP, LEVELS, SCHEMAS, defaults};
use self::{
    config::{Config, Distinguisher, Schema},
    seats::{Refusal, Seats, Ticket},
};
use crate::{
    metrics::{
        Metrics,
        flows::{Executing, Rejection, RequestKind},
    },
    settings::Settings,
    workers::Lane,
};
use kube_model::status::{Details, Result, Status};

const HEADERS: [HeaderName; 2] = [
    HeaderName::from_static("x-kubernetes-pf-flowschema-uid"),
    HeaderName::from_static("x-kubernetes-pf-prioritylevel-uid"),
];
/// A request takes one seat per this many objects that it reads.
const OBJECTS_PER_SEAT: usize = 100;

pub(crate) struct FlowControl {
    total: u32,
    metrics: Arc<Metrics>,
    config: RwLock<Config>,
    seats: Mutex<Seats>,
}

/// The schema that a request matches, and its flow.
pub(crate) struct Class {
    schema: Arc<Schema>,
    flow: Arc<str>,
}

/// Holds a request's seats, or its place in a queue, until it is dropped.
pub(crate) struct Seat<'a> {
    control: &'a FlowControl,
    ticket: Ticket,
    executing: Option<Executing<'a>>,
}

impl FlowControl {
    /// `None` if flow control is disabled, or there is no concurrency limit to divide among the levels.
    pub(crate) fn new(settings: &Settings, metrics: &Arc<Metrics>) -> Option<FlowControl> {
        let total = settings.reads_in_flight_max.saturating_add(settings.writes_in_flight_max);
        let total = Some(total.min(i32::MAX.unsigned_abs()))
            .filter(|total| settings.has_flow_control && *total > 0)?;
        let config = Config::new(total, Vec::new(), Vec::new(), &metrics.flows);
        let mut seats = Seats::default();
        seats.configure(&config.levels);
        Some(FlowControl { total, metrics: Arc::clone(metrics), config: config.into(), seats: seats.into() })
    }

    /// Puts the stored priority levels and flow schemas into effect.
    pub(crate) fn configure(&self, levels: Vec<Value>, schemas: Vec<Value>) {
        let config = Config::new(self.total, levels, schemas, &self.metrics.flows);
        self.seats().configure(&config.levels);
        self.metrics.flows.set_limits(config.levels.iter().map(|(name, own)| {
            (
                &**name,
                [
                    own.nominal,
                    own.nominal - own.lendable.min(own.nominal),
                    own.nominal.saturating_add(own.borrowable),
                ],
            )
        }));
        self.metrics.flows.set_schemas(config.schemas.iter().map(|own| [own.name.as_str(), &own.level]));
        *self.config.write().ignore_poison() = config;
    }

    /// A request that matches no schema gets `catch-all`, even if its user is in neither of that schema's groups.
    pub(crate) fn classify(&self, user: &User, target: &Target) -> Option<Class> {
        let config = self.config.read().ignore_poison();
        let matching =
            config.schemas.iter().find(|own| own.rules.iter().any(|rule| rule.matches(user, target)));
        let schema = matching.or_else(|| config.schemas.iter().find(|own| own.name == "catch-all"))?;
        // Schema names contain no slash, so these flow names cannot collide.
        let flow = match schema.distinguisher {
            Distinguisher::User => format!("{}/{}", schema.name, user.name),
            Distinguisher::Namespace => format!("{}/{}", schema.name, target.namespace),
            Distinguisher::Nothing => schema.name.clone(),
            Distinguisher::NotEvenSchema => String::new(),
        };
        Some(Class { schema: Arc::clone(schema), flow: flow.into() })
    }

    /// Waits for the seats of a request that reads the given number of objects.
    ///
    /// # Errors
    /// `TooManyRequests` if the request cannot be queued, or has waited for longer than `time_limit`.
    pub(crate) async fn enter<'a>(
        &'a self,
        class: &'a Class,
        objects: usize,
        kind: RequestKind,
        time_limit: Duration,
    ) -> Result<Seat<'a>> {
        let (Class { schema, flow }, begun) = (class, Instant::now());
        let seats =
            u32::try_from(objects.div_ceil(OBJECTS_PER_SEAT)).unwrap_or(u32::MAX).clamp(1, schema.width_max);
        let (granted, receiver) = oneshot::channel();
        let mut waiting = schema.series.wait(&self.metrics.flows, seats, begun);
        let asked = self.seats().ask(&schema.level, Arc::clone(flow), seats, granted);
        waiting.rejection = Some(match asked {
            Ok(ticket) => {
                let mut seat = Seat { control: self, ticket, executing: None };
                if let Ok(Ok(())) = timeout(time_limit, receiver).await {
                    seat.executing = Some(waiting.execute(kind));
                    return Ok(seat);
                }
                Rejection::Timeout
            }
            Err(Refusal::ConcurrencyLimit) => Rejection::ConcurrencyLimit,
            Err(Refusal::QueueFull) => Rejection::QueueFull,
        });
        let retry_after = self.seats().retry_after(&schema.level, Instant::now()).into();
        Err(Status {
            details: Some(Box::new(Details { retry_after, ..Details::default() })),
            ..Status::too_many_requests()
        })
    }

    fn seats(&self) -> MutexGuard<'_, Seats> {
        self.seats.lock().ignore_poison()
    }
}

impl Class {
    /// Adds headers that identify the schema and the level by UID, since the client may not be allowed to know their
    /// names.
    pub(crate) fn name_in(&self, headers: &mut HeaderMap) {
        headers.extend(HEADERS.into_iter().zip(self.schema.uids.clone()));
    }
}

impl Seat<'_> {
    /// The lanes in which the request waits for a worker, so that a flood does not delay other flows and levels.
    pub(crate) fn lanes(&self) -> Vec<Lane> {
        self.ticket.lanes.to_vec()
    }
}

impl Drop for Seat<'_> {
    fn drop(&mut self) {
        self.control.seats().leave(&self.ticket);
    }
}
