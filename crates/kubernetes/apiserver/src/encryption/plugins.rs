//! Calls the KMS plugins, on threads that may block.

use std::{
    sync::Arc,
    time::{Duration, Instant},
};

use kube_storage::{Gate, Passage};
use telemetry::log;
use tokio::{task::spawn_blocking, time::sleep};

use super::envelope::Envelope;

/// The interval between probes of a healthy plugin, and of an unhealthy plugin.
const PAUSE: Duration = Duration::from_secs(20);
const SHORT_PAUSE: Duration = Duration::from_secs(1);

/// The `kms` providers of a file.
#[derive(Clone, Debug, Default)]
pub(crate) struct Plugins(pub(super) Vec<Arc<Envelope>>);

impl Plugins {
    pub(crate) fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// Probes each plugin once, then keeps probing in tasks on the current runtime.
    pub(crate) async fn start(&self) {
        for envelope in self.0.clone() {
            probe(&envelope, None).await;
            tokio::spawn(async move {
                loop {
                    let problem = envelope.problem();
                    sleep(if problem.is_some() { SHORT_PAUSE } else { PAUSE }).await;
                    probe(&envelope, problem).await;
                }
            });
        }
    }

    /// # Errors
    /// The error of the first plugin that is unhealthy.
    pub(crate) fn check(&self) -> Result<(), String> {
        self.0.iter().find_map(|envelope| envelope.problem()).map_or(Ok(()), Err)
    }
}

async fn probe(envelope: &Arc<Envelope>, known: Option<String>) {
    let own = Arc::clone(envelope);
    // A panic was already reported by its thread.
    let _ = spawn_blocking(move || own.probe(Instant::now())).await;
    match (known, envelope.problem()) {
        (Some(_), None) => log!(Info, "the KMS plugin works again", "provider" => envelope.name.as_str()),
        (None, Some(why)) => {
            log!(Warn, "the KMS plugin has failed", "provider" => envelope.name.as_str(), "error" => why);
        }
        _ => {}
    }
}

/// If a value were released while its plugin is down, it could not be decrypted, and the policy or quota that it holds
/// would be treated as absent.
impl Gate for Plugins {
    fn hold(&self, value: &[u8]) -> Option<Passage> {
        let (envelope, source) =
            self.0.iter().find_map(|own| Some((Arc::clone(own), own.unknown_source(value)?)))?;
        Some(Box::pin(async move {
            for attempt in 0.. {
                let (own, source) = (Arc::clone(&envelope), source.clone());
                let Ok(Err(why)) = spawn_blocking(move || own.learn(&source)).await else { return };
                if attempt == 0 {
                    log!(Warn, "an object is waiting for the KMS plugin", "provider" => envelope.name.as_str(), "error" => why);
                }
                sleep(SHORT_PAUSE).await;
            }
        }))
    }
}
