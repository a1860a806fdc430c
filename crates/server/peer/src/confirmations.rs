//! What is known about the proofs of one member.

use std::time::Duration;

use http::HeaderValue;
use os::IgnorePoison;
use tokio::{sync::Semaphore, time::Instant};

use crate::secret::fingerprint;

/// The last answer of a member that is worth keeping.
#[derive(Clone, Debug, Default)]
enum Known {
    #[default]
    Nothing,
    /// The fingerprint of the proof that it has confirmed.
    Proof(Vec<u8>),
    UnsupportedAt(Instant),
}

/// The confirmations of one other member.
#[derive(Debug)]
pub(crate) struct Confirmations {
    known: std::sync::Mutex<Known>,
    /// One question at a time, so that false requests cannot flood the member with connections.
    pub(crate) asking: Semaphore,
}

impl Confirmations {
    pub(crate) fn new() -> Confirmations {
        Confirmations { known: std::sync::Mutex::default(), asking: Semaphore::new(1) }
    }

    fn known(&self) -> std::sync::MutexGuard<'_, Known> {
        self.known.lock().ignore_poison()
    }

    /// The answer, if the member need not be asked.
    pub(crate) fn cached(&self, proof: Option<&HeaderValue>) -> Option<Confirmation> {
        match (&*self.known(), proof) {
            (Known::Proof(known), Some(proof)) if *known == fingerprint(proof) => {
                Some(Confirmation::Confirmed)
            }
            (Known::UnsupportedAt(at), None) if at.elapsed() < UNSUPPORTED_FOR => {
                Some(Confirmation::Unsupported)
            }
            _ => None,
        }
    }

    pub(crate) fn record(&self, answer: &Confirmation, proof: Option<&HeaderValue>) {
        let mut known = self.known();
        match (answer, proof) {
            (Confirmation::Confirmed, Some(proof)) => *known = Known::Proof(fingerprint(proof)),
            (Confirmation::Unsupported, _) => *known = Known::UnsupportedAt(Instant::now()),
            (Confirmation::Denied, _) if matches!(*known, Known::UnsupportedAt(_)) => *known = Known::Nothing,
            _ => {}
        }
    }
}

/// How long a member that cannot confirm is not asked again. It may be replaced by one that can.
const UNSUPPORTED_FOR: Duration = Duration::from_secs(5);

/// What a member says about a request in its name.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Confirmation {
    /// It has sent the request.
    Confirmed,
    /// It has not.
    Denied,
    /// It is etcd.
    Unsupported,
    /// It cannot be asked; holds the reason.
    Failed(String),
}
