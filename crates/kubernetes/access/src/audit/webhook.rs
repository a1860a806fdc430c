//! Sends audit events to a webhook, in batches.

use std::{
    path::PathBuf,
    sync::{
        Arc,
        atomic::{AtomicU64, AtomicUsize, Ordering::Relaxed},
    },
    time::Duration,
};

use telemetry::log;
use tokio::{
    sync::{mpsc, oneshot},
    task::JoinSet,
    time::{Instant, sleep_until, timeout, timeout_at},
};

use crate::{
    files::FileError,
    outbound::{self, Backoff, Egress, Endpoint},
};

/// Events beyond this size of the buffer are dropped, whatever their number.
const BUFFER_BYTES_MAX: usize = 64 << 20;
/// A batch is sent when it has reached this size.
const BATCH_BYTES: usize = 4 << 20;
/// How often a batch is sent before it is dropped, as in Kubernetes.
const ATTEMPTS: u32 = 5;
/// Maximum number of batches that are being sent, or wait for their next attempt.
const BATCHES_MAX: usize = 1000;
/// How long a server that stops waits for its last batch.
const FLUSH_TIMEOUT: Duration = Duration::from_secs(5);

/// The flags that begin with `--audit-webhook-`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct WebhookSettings {
    /// A kubeconfig file with the webhook's address.
    pub config: PathBuf,
    /// Maximum number of events that wait.
    pub buffer_size: usize,
    /// Maximum number of events in one request.
    pub batch_size: usize,
    /// How long the first event of a batch waits for others.
    pub wait_max: Duration,
    /// The pause before the first repetition of a request.
    pub backoff: Duration,
    /// The average time between two batches, at least.
    pub interval: Duration,
    /// How many batches may begin without that pause.
    pub burst: u32,
}

enum Item {
    Event(String),
    /// Is answered when all earlier events were sent or dropped.
    Flush(oneshot::Sender<()>),
}

#[derive(Debug, Default)]
struct Counts {
    waiting_bytes: AtomicUsize,
    dropped: AtomicU64,
}

#[derive(Debug)]
pub(super) struct Webhook {
    items: mpsc::Sender<Item>,
    counts: Arc<Counts>,
}

impl Webhook {
    pub(super) fn open(settings: &WebhookSettings, egress: &Egress) -> Result<Webhook, FileError> {
        let endpoint = Endpoint::of_kubeconfig(&settings.config, egress)?;
        let (items, received) = mpsc::channel(settings.buffer_size.clamp(1, usize::MAX >> 4));
        let counts = Arc::<Counts>::default();
        let sending = send_all(endpoint, settings.clone(), received, Arc::clone(&counts));
        outbound::spawn(sending).map_err(|why| FileError::new(&settings.config, why))?;
        Ok(Webhook { items, counts })
    }

    /// Never waits. If the buffer is full, the event is dropped and counted.
    pub(super) fn add(&self, event: String) {
        let bytes = event.len();
        let has_room = self.counts.waiting_bytes.fetch_add(bytes, Relaxed) < BUFFER_BYTES_MAX;
        if !has_room || self.items.try_send(Item::Event(event)).is_err() {
            self.counts.waiting_bytes.fetch_sub(bytes, Relaxed);
            if (self.counts.dropped.fetch_add(1, Relaxed) + 1).is_power_of_two() {
                log!(Error, "the audit webhook does not keep up, and events are dropped", "dropped" => self.dropped());
            }
        }
    }

    pub(super) fn dropped(&self) -> u64 {
        self.counts.dropped.load(Relaxed)
    }

    /// Blocks until the events so far were sent, or for [`FLUSH_TIMEOUT`].
    pub(super) fn flush(&self) {
        let items = self.items.clone();
        let flushed = outbound::block_on(async move {
            let (done, wait) = oneshot::channel();
            let flush = async { items.send(Item::Flush(done)).await.is_ok() && wait.await.is_ok() };
            timeout(FLUSH_TIMEOUT, flush).await == Ok(true)
        });
        if flushed != Ok(true) {
            log!(Error, "the last events have not reached the audit webhook");
        }
    }
}

async fn send_all(
    endpoint: Endpoint,
    settings: WebhookSettings,
    mut items: mpsc::Receiver<Item>,
    counts: Arc<Counts>,
) {
    let endpoint = Arc::new(endpoint);
    // A batch that fails or is slow must not hold up the next ones.
    let mut sending = JoinSet::new();
    // When the next batch would begin if there were no bursts.
    let mut scheduled = Instant::now();
    while let Some(first) = items.recv().await {
        let deadline = Instant::now() + settings.wait_max;
        let mut events = Vec::new();
        let mut bytes = 0;
        let mut next = Some(first);
        while let Some(Item::Event(event)) = next.take_if(|item| matches!(item, Item::Event(_))) {
            bytes += event.len();
            events.push(event);
            if events.len() < settings.batch_size && bytes < BATCH_BYTES {
                next = timeout_at(deadline, items.recv()).await.ok().flatten();
            }
        }
        if !events.is_empty() {
            let list = format!(
                r#"{{"kind":"EventList","apiVersion":"audit.k8s.io/v1","metadata":{{}},"items":[{}]}}"#,
                events.join(",")
            );
            if let Some(earliest) =
                scheduled.checked_sub(settings.interval.saturating_mul(settings.burst.saturating_sub(1)))
            {
                sleep_until(earliest).await;
            }
            scheduled = scheduled.max(Instant::now()) + settings.interval;
            while sending.try_join_next().is_some() {}
            if sending.len() >= BATCHES_MAX {
                sending.join_next().await;
            }
            let backoff = Backoff { first_pause: settings.backoff, attempts: ATTEMPTS, is_persistent: true };
            let (endpoint, counts, count) = (Arc::clone(&endpoint), Arc::clone(&counts), events.len());
            sending.spawn(async move {
                if let Err(why) = endpoint.post(list.into(), backoff).await {
                    counts.dropped.fetch_add(count as u64, Relaxed);
                    log!(Error, "events have not reached the audit webhook", "events" => count, "error" => why);
                }
                counts.waiting_bytes.fetch_sub(bytes, Relaxed);
            });
        }
        if let Some(Item::Flush(done)) = next {
            while sending.join_next().await.is_some() {}
            // The server may have stopped waiting.
            let _ = done.send(());
        }
    }
}
