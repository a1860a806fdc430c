//! The metrics of API Priority and Fairness.

use std::{
    collections::BTreeSet,
    sync::{Arc, Mutex},
    time::Instant,
};

use os::IgnorePoison;
use telemetry::{Counter, Declared, Gauge, Histogram};

const TIMES: &[f64] = &[0.0, 0.005, 0.02, 0.05, 0.1, 0.2, 0.5, 1.0, 2.0, 5.0, 10.0, 15.0, 30.0];
const OF_FLOW: &[&str] = &["flow_schema", "priority_level"];
const LIMITS: [(&str, &str); 3] = [
    ("apiserver_flowcontrol_nominal_limit_seats", "Seats of a priority level."),
    ("apiserver_flowcontrol_lower_limit_seats", "Seats that a level never lends."),
    ("apiserver_flowcontrol_upper_limit_seats", "Seats of a level plus those it may borrow."),
];

#[derive(Debug)]
pub(crate) struct Flows {
    dispatched: Declared<Counter>,
    rejected: Declared<Counter>,
    /// Requests, and their seats.
    waiting: [Declared<Gauge>; 2],
    executing: [Declared<Gauge>; 2],
    wait_times: Declared<Histogram>,
    execution_times: Declared<Histogram>,
    /// The values of [`LIMITS`] for each level.
    limits: Mutex<Vec<(String, [u32; 3])>>,
    /// The schemas that are in effect, each with its level.
    schemas: Mutex<BTreeSet<[String; 2]>>,
}

/// The series that every request of a schema needs.
#[derive(Debug)]
pub(crate) struct FlowSeries {
    labels: [String; 2],
    dispatched: Arc<Counter>,
    waiting: [Arc<Gauge>; 2],
    executing: [Arc<Gauge>; 2],
    wait_times: Arc<Histogram>,
    /// One for each [`RequestKind`].
    execution_times: [Arc<Histogram>; 2],
}

/// A watch holds its seats only while it begins.
#[derive(Clone, Copy, Debug)]
pub(crate) enum RequestKind {
    Regular,
    Watch,
}

/// Why a request gets no seats.
#[derive(Clone, Copy, Debug)]
pub(crate) enum Rejection {
    Cancelled,
    Timeout,
    ConcurrencyLimit,
    QueueFull,
}

impl Rejection {
    fn label(self) -> &'static str {
        match self {
            Rejection::Cancelled => "cancelled",
            Rejection::Timeout => "time-out",
            Rejection::ConcurrencyLimit => "concurrency-limit",
            Rejection::QueueFull => "queue-full",
        }
    }
}

/// A request that is waiting in a queue. If this is dropped before the request is dispatched, it counts as rejected.
pub(crate) struct Waiting<'a> {
    flows: &'a Flows,
    series: &'a FlowSeries,
    seats: i64,
    begun: Instant,
    /// `None` once it is dispatched.
    pub(crate) rejection: Option<Rejection>,
}

/// A request that holds seats, until this is dropped.
pub(crate) struct Executing<'a> {
    series: &'a FlowSeries,
    seats: i64,
    begun: Instant,
    kind: RequestKind,
}

impl Flows {
    pub(super) fn new() -> Flows {
        let gauge = |name, help| Declared::gauge(name, OF_FLOW, help);
        Flows {
            dispatched: Declared::counter(
                "apiserver_flowcontrol_dispatched_requests_total",
                OF_FLOW,
                "Requests that got their seats.",
            ),
            rejected: Declared::counter(
                "apiserver_flowcontrol_rejected_requests_total",
                &["flow_schema", "priority_level", "reason"],
                "Requests that got no seat.",
            ),
            waiting: [
                gauge("apiserver_flowcontrol_current_inqueue_requests", "Requests that wait for seats."),
                gauge("apiserver_flowcontrol_current_inqueue_seats", "Seats that requests wait for."),
            ],
            executing: [
                gauge("apiserver_flowcontrol_current_executing_requests", "Requests that hold seats."),
                gauge("apiserver_flowcontrol_current_executing_seats", "Seats that requests hold."),
            ],
            wait_times: Declared::histogram(
                "apiserver_flowcontrol_request_wait_duration_seconds",
                TIMES,
                &["execute", "flow_schema", "priority_level"],
                "Time spent waiting for seats.",
            ),
            execution_times: Declared::histogram(
                "apiserver_flowcontrol_request_execution_seconds",
                TIMES,
                &["flow_schema", "priority_level", "type"],
                "How long seats were held.",
            ),
            limits: Mutex::default(),
            schemas: Mutex::default(),
        }
    }

    pub(crate) fn of(&self, schema: &str, level: &str) -> FlowSeries {
        let own = |metric: &Declared<Gauge>| metric.with_open(&[schema, level], OF_FLOW);
        FlowSeries {
            labels: [schema, level].map(str::to_owned),
            dispatched: self.dispatched.with_open(&[schema, level], OF_FLOW),
            waiting: self.waiting.each_ref().map(own),
            executing: self.executing.each_ref().map(own),
            wait_times: self.wait_times.with_open(&["true", schema, level], OF_FLOW),
            execution_times: ["regular", "watch"]
                .map(|kind| self.execution_times.with_open(&[schema, level, kind], OF_FLOW)),
        }
    }

    /// The nominal, the lower and the upper limit of each level.
    pub(crate) fn set_limits<'a>(&self, levels: impl Iterator<Item = (&'a str, [u32; 3])>) {
        *self.limits.lock().ignore_poison() =
            levels.map(|(name, limits)| (name.to_owned(), limits)).collect();
    }

    /// The name of each schema that is in effect, and that of its level.
    pub(crate) fn set_schemas<'a>(&self, schemas: impl Iterator<Item = [&'a str; 2]>) {
        *self.schemas.lock().ignore_poison() = schemas.map(|names| names.map(str::to_owned)).collect();
    }

    /// Removes the series of schemas that are no longer in effect.
    pub(super) fn forget_deleted(&self) {
        let schemas = self.schemas.lock().ignore_poison();
        let labels = ["flow_schema", "priority_level"];
        let keeps =
            |names: [&str; 2]| names == [telemetry::OTHER; 2] || schemas.contains(&names.map(str::to_owned));
        [&self.dispatched, &self.rejected].iter().for_each(|metric| metric.retain(labels, keeps));
        [&self.wait_times, &self.execution_times].iter().for_each(|metric| metric.retain(labels, keeps));
        self.waiting.iter().chain(&self.executing).for_each(|metric| metric.retain(labels, keeps));
    }

    pub(super) fn write(&self, page: &mut String) {
        [&self.dispatched, &self.rejected].iter().for_each(|metric| metric.write(page));
        [&self.wait_times, &self.execution_times].iter().for_each(|metric| metric.write(page));
        self.waiting.iter().chain(&self.executing).for_each(|metric| metric.write(page));
        let levels = self.limits.lock().ignore_poison();
        for (index, (name, help)) in LIMITS.into_iter().enumerate() {
            let family = Declared::gauge(name, &OF_FLOW[1..], help);
            levels.iter().for_each(|(level, limits)| family.with(&[level]).add(limits[index].into()));
            family.write(page);
        }
    }
}

fn add([requests, seats]: &[Arc<Gauge>; 2], amount: i64) {
    requests.add(amount.signum());
    seats.add(amount);
}

impl FlowSeries {
    pub(crate) fn wait<'a>(&'a self, flows: &'a Flows, seats: u32, begun: Instant) -> Waiting<'a> {
        add(&self.waiting, seats.into());
        Waiting { flows, series: self, seats: seats.into(), begun, rejection: Some(Rejection::Cancelled) }
    }
}

impl<'a> Waiting<'a> {
    pub(crate) fn execute(mut self, kind: RequestKind) -> Executing<'a> {
        let series = self.series;
        let now = Instant::now();
        self.rejection = None;
        series.wait_times.observe((now - self.begun).as_secs_f64());
        series.dispatched.inc();
        add(&series.executing, self.seats);
        Executing { series, seats: self.seats, begun: now, kind }
    }
}

impl Drop for Waiting<'_> {
    fn drop(&mut self) {
        add(&self.series.waiting, -self.seats);
        if let Some(rejection) = self.rejection {
            let [schema, level] = &self.series.labels;
            self.flows.rejected.with_open(&[schema, level, rejection.label()], OF_FLOW).inc();
            self.flows
                .wait_times
                .with_open(&["false", schema, level], OF_FLOW)
                .observe(self.begun.elapsed().as_secs_f64());
        }
    }
}

impl Drop for Executing<'_> {
    fn drop(&mut self) {
        add(&self.series.executing, -self.seats);
        self.series.execution_times[self.kind as usize].observe(self.begun.elapsed().as_secs_f64());
    }
}
