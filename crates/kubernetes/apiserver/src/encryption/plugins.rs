//! Calls the KMS plugins, on threads that may block.

use std::{
    sync::Arc,
    time::{Duration, Instant},
};

use kube_storage::{Gate, Passage, Snapshot, Store};
use telemetry::log;
use tokio::{sync::watch, task::spawn_blocking, time::timeout};

use super::envelope::Envelope;

/// The interval between probes of a healthy plugin, and of an unhealthy plugin.
const PAUSE: Duration = Duration::from_secs(20);
const SHORT_PAUSE: Duration = Duration::from_secs(1);
/// A refused secret is retried after this fraction of the time that it has been refused for.
const BACKOFF_DIVISOR: u32 = 10;

/// How often unreadable objects may have become readable without a change in the store. Whatever was derived from them must
/// then be rebuilt.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct Recoveries(u64);

impl Recoveries {
    pub(super) fn add_one(&mut self) {
        self.0 += 1;
    }
}

/// The `kms` providers of a file.
#[derive(Clone, Debug, Default)]
pub(crate) struct Plugins {
    pub(super) envelopes: Vec<Arc<Envelope>>,
    pub(super) recoveries: watch::Sender<Recoveries>,
}

impl Plugins {
    pub(crate) fn is_empty(&self) -> bool {
        self.envelopes.is_empty()
    }

    /// Probes each plugin once, then keeps probing in tasks on the current runtime.
    pub(crate) async fn start(&self) {
        for envelope in self.envelopes.clone() {
            probe(&envelope, None).await;
            let recoveries = self.recoveries.clone();
            tokio::spawn(async move {
                loop {
                    // The probe follows in either case.
                    let _ = timeout(pause(&envelope), envelope.changed.notified()).await;
                    probe(&envelope, envelope.problem()).await;
                    if envelope.take_recovery() {
                        log!(Info, "the KMS plugin has decrypted a key that it refused before", "provider" => envelope.name.as_str());
                        recoveries.send_modify(Recoveries::add_one);
                    }
                }
            });
        }
    }

    /// Read this before the objects, so that a recovery in between is noticed the next time.
    pub(crate) fn recoveries(&self) -> Recoveries {
        *self.recoveries.borrow()
    }

    /// Signals each recovery from now on.
    pub(crate) fn watch_recoveries(&self) -> watch::Receiver<Recoveries> {
        self.recoveries.subscribe()
    }

    /// # Errors
    /// The error of the first plugin that is unhealthy, or that fails to decrypt with a key that it has.
    pub(crate) fn check(&self) -> Result<(), String> {
        let mut envelopes = self.envelopes.iter();
        envelopes.find_map(|envelope| envelope.problem().or_else(|| envelope.outage())).map_or(Ok(()), Err)
    }

    pub(crate) fn has_refusals(&self) -> bool {
        self.envelopes.iter().any(|envelope| envelope.last_refusal().is_some())
    }

    /// Stops retrying and reporting the secrets that no object needs any more. This may look at all objects.
    pub(crate) fn forget_unused(&self, store: &Store) {
        let states: Vec<_> = store.all().map(|store| store.cache.any()).collect();
        for envelope in &self.envelopes {
            envelope.forget_unused(states.iter().flat_map(Snapshot::iter).map(|entry| &entry.value[..]));
        }
    }
}

/// The time until the next probe.
fn pause(envelope: &Envelope) -> Duration {
    match envelope.last_refusal() {
        _ if envelope.problem().is_some() => SHORT_PAUSE,
        Some(since) => (since.elapsed() / BACKOFF_DIVISOR).clamp(SHORT_PAUSE, PAUSE),
        None => PAUSE,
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

/// Holds a value until the plugin has decrypted or refused its secret.
impl Gate for Plugins {
    fn hold(&self, value: &[u8]) -> Option<Passage> {
        let (envelope, source) =
            self.envelopes.iter().find_map(|own| Some((Arc::clone(own), own.unknown_source(value)?)))?;
        Some(Box::pin(async move {
            // The fetch continues if this future is dropped.
            if envelope.claim(&source) {
                let own = Arc::clone(&envelope);
                let claimed = source.clone();
                spawn_blocking(move || own.fetch(&claimed));
            }
            envelope.wait_for(&source).await;
        }))
    }
}
