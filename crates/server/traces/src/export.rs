//! The thread that sends spans.

use std::{
    io,
    sync::{
        Arc,
        atomic::{AtomicBool, Ordering},
        mpsc::{Receiver, RecvTimeoutError, channel},
    },
    thread,
    time::{Duration, Instant},
};

use telemetry::{
    log,
    span::{Span, Tracer},
};
use tokio::runtime::Runtime;

use crate::{
    Identity,
    collector::Collector,
    otlp::{self, ExportTraceServiceRequest},
};

// These limits are the same as in OpenTelemetry's library for Go, which etcd uses.

/// Number of spans per request.
const BATCH_SPANS: usize = 512;
/// Maximum time that the first span of a batch waits for others.
const BATCH_WAIT: Duration = Duration::from_secs(5);
/// Timeout for a request.
const REQUEST_TIMEOUT: Duration = Duration::from_secs(10);
/// Pause before a batch is sent again. It doubles each time.
const RETRY_PAUSE: Duration = Duration::from_secs(5);
/// Maximum pause.
const RETRY_PAUSE_MAX: Duration = Duration::from_secs(30);
/// Maximum time for all attempts to send a batch.
const RETRY_TIME: Duration = Duration::from_secs(60);
/// Maximum time for flushing the remaining spans when the member stops, even if the collector does not respond.
const FAREWELL: Duration = Duration::from_secs(2);
/// Interval at which the thread checks whether it must exit.
const TICK: Duration = Duration::from_millis(200);

/// The address of the collector is invalid.
#[derive(Debug, thiserror::Error)]
#[error("{address:?} is not the address of a collector: HOST:PORT, dns:///HOST:PORT or unix:PATH")]
pub struct AddressError {
    address: String,
}

/// Sends the spans of a tracer until it is closed or dropped.
#[derive(Debug)]
pub struct Exporter {
    closing: Arc<AtomicBool>,
    /// Closed when the thread has exited.
    ended: Receiver<()>,
}

impl Exporter {
    /// Starts to send to a collector, which may not be available yet.
    ///
    /// # Errors
    /// Fails with [`AddressError`] as the source, or if the thread cannot be started.
    pub fn start(
        address: &str,
        identity: Identity,
        tracer: Arc<Tracer>,
        finished: Receiver<Span>,
    ) -> io::Result<Exporter> {
        let invalid =
            || io::Error::new(io::ErrorKind::InvalidInput, AddressError { address: address.into() });
        let collector = Collector::new(address, identity.headers.clone()).ok_or_else(invalid)?;
        let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build()?;
        let closing = Arc::new(AtomicBool::new(false));
        let closes = Arc::clone(&closing);
        let (ends, ended) = channel();
        let work = move || {
            Sender { runtime, collector, identity, tracer, closing: closes, is_failing: false }
                .run(&finished);
            drop(ends);
        };
        thread::Builder::new().name("traces".into()).spawn(telemetry::scope::inherit(work))?;
        Ok(Exporter { closing, ended })
    }

    /// Sends the remaining spans if the collector accepts them within two seconds.
    pub fn close(self) {
        self.closing.store(true, Ordering::Relaxed);
        // The channel only reports the thread's exit. A request that takes longer is not waited for.
        let _ = self.ended.recv_timeout(FAREWELL);
    }
}

impl Drop for Exporter {
    /// Tells the thread to exit.
    fn drop(&mut self) {
        self.closing.store(true, Ordering::Relaxed);
    }
}

struct Sender {
    runtime: Runtime,
    collector: Collector,
    identity: Identity,
    tracer: Arc<Tracer>,
    closing: Arc<AtomicBool>,
    /// Whether the last request failed. If so, the failure has already been logged.
    is_failing: bool,
}

impl Sender {
    fn run(mut self, finished: &Receiver<Span>) {
        loop {
            let batch = self.collect(finished);
            if !batch.is_empty() {
                self.send(&otlp::request(&self.identity, &batch));
            }
            let dropped = self.tracer.take_dropped();
            if dropped > 0 {
                log!(Warn, "dropped trace spans", "count" => dropped);
            }
            if self.is_closing() && batch.is_empty() {
                return;
            }
        }
    }

    fn is_closing(&self) -> bool {
        self.closing.load(Ordering::Relaxed)
    }

    /// Returns the next batch once it is full or old enough. If the thread must exit, the batch contains the
    /// remaining spans, if any.
    fn collect(&self, finished: &Receiver<Span>) -> Vec<Span> {
        let mut batch = Vec::new();
        let mut complete_at = None;
        while batch.len() < BATCH_SPANS {
            let wait = if self.is_closing() { Duration::ZERO } else { TICK };
            match finished.recv_timeout(wait) {
                Ok(span) => {
                    complete_at.get_or_insert_with(|| Instant::now() + BATCH_WAIT);
                    batch.push(span);
                }
                Err(RecvTimeoutError::Timeout) if !self.is_closing() => {}
                Err(RecvTimeoutError::Timeout | RecvTimeoutError::Disconnected) => break,
            }
            if complete_at.is_some_and(|time| Instant::now() >= time) {
                break;
            }
        }
        batch
    }

    /// Sends a batch, and retries if another attempt may succeed.
    fn send(&mut self, request: &ExportTraceServiceRequest) {
        let begun = Instant::now();
        let mut pause = RETRY_PAUSE;
        loop {
            let time = if self.is_closing() { FAREWELL } else { REQUEST_TIMEOUT };
            let sent = self.runtime.block_on(self.collector.export(request, time));
            let refusal = match sent {
                Ok(reply) => {
                    if let Some(refused) = reply.partial_success.filter(|refused| refused.rejected_spans > 0)
                    {
                        log!(Warn, "the collector rejected trace spans",
                            "count" => refused.rejected_spans, "error" => refused.error_message);
                    }
                    if std::mem::take(&mut self.is_failing) {
                        log!(Info, "the collector accepts traces again");
                    }
                    return;
                }
                Err(refusal) => refusal,
            };
            let wait = refusal.wait(pause);
            if !std::mem::replace(&mut self.is_failing, true) {
                log!(Warn, "traces cannot be sent; check --distributed-tracing-address",
                    "error" => refusal.message);
            }
            let Some(wait) = wait else { return };
            if begun.elapsed().saturating_add(wait) > RETRY_TIME || !self.rest(wait) {
                return;
            }
            pause = (2 * pause).min(RETRY_PAUSE_MAX);
        }
    }

    /// Waits. Returns `false` as soon as the thread must exit.
    fn rest(&self, pause: Duration) -> bool {
        let until = Instant::now() + pause;
        while Instant::now() < until && !self.is_closing() {
            thread::sleep(TICK);
        }
        !self.is_closing()
    }
}
