//! Limits the number of requests that are served at one time, if priority and fairness is turned off.

use kube_access::MASTERS;
use kube_model::user::User;
use tokio::sync::{Semaphore, SemaphorePermit};

use crate::settings::Settings;
use kube_model::status::{Result, Status};

/// `None` stands for no limit.
#[derive(Debug)]
pub(crate) struct InFlight {
    reads: Option<Semaphore>,
    writes: Option<Semaphore>,
}

impl InFlight {
    pub(crate) fn new(settings: &Settings) -> InFlight {
        let slots = |max: u32| {
            (max > 0 && !settings.has_flow_control)
                .then(|| Semaphore::new((max as usize).min(Semaphore::MAX_PERMITS)))
        };
        InFlight { reads: slots(settings.reads_in_flight_max), writes: slots(settings.writes_in_flight_max) }
    }

    /// Takes a slot. As in Kubernetes, a request does not wait for one. Administrators need no slot, so that they can
    /// resolve an overload.
    ///
    /// # Errors
    /// `TooManyRequests` if no slot is free.
    pub(crate) fn enter(&self, user: &User, is_read: bool) -> Result<Option<SemaphorePermit<'_>>> {
        let slots = if is_read { &self.reads } else { &self.writes };
        let Some(slots) = slots.as_ref().filter(|_| !user.is_in(MASTERS)) else { return Ok(None) };
        slots.try_acquire().map(Some).map_err(|_| Status::too_many_requests())
    }
}
