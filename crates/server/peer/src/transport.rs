//! The core's connection to the other members, and its thread.

use std::{
    io,
    sync::Arc,
    thread::JoinHandle,
    time::{Duration, Instant},
};

use consensus::{Message, MessageKind};
use node::{FoundingClaim, PeerAddress, PeerInput, Peers, SnapshotImage, Standing};
use telemetry::log;
use tokio::{runtime, sync::oneshot};
use types::MemberId;

use crate::{
    config::Config,
    outgoing::{self, Image, Report},
    peer::Peer,
    questions::Questions,
    server::Server,
    shared::Shared,
    tasks,
};

/// Maximum number of threads for snapshot files and DNS lookups. Lookups for a host use at most one thread.
const BLOCKING_THREADS_MAX: usize = 32;
/// Time that tasks have to finish when the transport stops.
const STOP_TIMEOUT: Duration = Duration::from_secs(1);

/// Carries messages to the other members. Dropping it stops the thread.
pub struct Transport {
    pub(crate) shared: Arc<Shared>,
    stop: Option<oneshot::Sender<()>>,
    thread: Option<JoinHandle<()>>,
    /// Scratch buffer that `send` reuses; empty between calls.
    receivers: Vec<Arc<Peer>>,
}

impl Transport {
    /// Starts the thread. No member is contacted before [`Peers::set_peers`] is called.
    ///
    /// # Errors
    /// Fails if the thread or its runtime cannot be created.
    pub fn start(config: Config) -> io::Result<Transport> {
        let runtime = runtime::Builder::new_current_thread()
            .enable_all()
            .max_blocking_threads(BLOCKING_THREADS_MAX)
            .on_thread_start(telemetry::scope::handed_on())
            .build()?;
        let shared = Arc::new(Shared::new(config, runtime.handle().clone(), tasks::start));
        let (stop, stopped) = oneshot::channel();
        let body = move || {
            // An error means that the sender was dropped, which also ends the transport.
            let _ = runtime.block_on(stopped);
            runtime.shutdown_timeout(STOP_TIMEOUT);
        };
        let thread = std::thread::Builder::new()
            .name("peers".into())
            .stack_size(proto::STACK_BYTES)
            .spawn(telemetry::scope::inherit(body))?;
        Ok(Transport { shared, stop: Some(stop), thread: Some(thread), receivers: Vec::new() })
    }

    /// A server that answers requests of other members. It refuses all of them after the transport has
    /// stopped.
    pub fn server(&self) -> Server {
        Server::new(Arc::clone(&self.shared))
    }

    /// Sends non-raft requests to members. They all fail after the transport has stopped.
    pub fn questions(&self) -> Questions {
        Questions::new(Arc::clone(&self.shared))
    }

    #[cfg(test)]
    pub(crate) fn shared(&self) -> &Arc<Shared> {
        &self.shared
    }

    /// Sends a snapshot message followed by its file, and reports the result to raft.
    pub fn send_file(&mut self, message: Message, image: impl Image) {
        let to = MemberId(message.to);
        let report = Report::new(&self.shared, to);
        let Some(peer) = self.shared.peer(message.to) else {
            log!(Debug, "ignored snapshot send request; unknown remote peer target",
                "unknown-target-peer-id" => to.to_string());
            return;
        };
        let sending = outgoing::send(Arc::clone(&self.shared), Arc::clone(&peer), message, image, report);
        peer.own([self.shared.runtime.spawn(sending).abort_handle()]);
    }
}

impl Peers for Transport {
    fn send(&mut self, messages: Vec<Message>) {
        let receivers = &mut self.receivers;
        let mut dropped = Vec::new();
        for message in messages {
            let to = MemberId(message.to);
            if message.kind == MessageKind::Snapshot {
                // Only `send_snapshot` has the file, so this reports a failure.
                drop(Report::new(&self.shared, to));
                continue;
            }
            let Some(receiver) = self.shared.receiver(message.to) else {
                log!(Debug, "ignored message send request; unknown remote peer target",
                    "type" => message.kind.to_string(), "unknown-target-peer-id" => to.to_string());
                continue;
            };
            if !receiver.send(message) && !dropped.contains(&to) {
                dropped.push(to);
            }
            if !receivers.iter().any(|known| Arc::ptr_eq(known, &receiver)) {
                receivers.push(receiver);
            }
        }
        receivers.drain(..).for_each(|receiver| receiver.flush());
        for to in dropped {
            (self.shared.config.deliver)(PeerInput::Unreachable(to));
        }
    }

    fn send_snapshot(&mut self, message: Message, file: SnapshotImage) {
        self.send_file(message, file);
    }

    fn set_peers(&mut self, others: Vec<PeerAddress>) {
        self.shared.set_peers(others);
    }

    fn set_removed(&mut self, ids: Vec<MemberId>) {
        self.shared.set_removed(ids);
    }

    fn active_since(&self, id: MemberId) -> Option<Instant> {
        self.shared.peer(id.0)?.status.active_since()
    }

    fn claim_founding(&self, claim: FoundingClaim) {
        self.shared.founding.set(claim);
    }

    fn claim_log(&self, samples: &node::LogSamples) {
        self.shared.founding.set_samples(samples);
    }

    fn founding(&self, id: MemberId) -> Option<FoundingClaim> {
        self.shared.peer(id.0)?.status.founding()
    }

    fn fails_over(&self, id: MemberId) -> bool {
        self.shared.peer(id.0).is_some_and(|peer| peer.status.fails_over())
    }

    fn round_trip(&self, id: MemberId) -> Option<Duration> {
        self.shared.peer(id.0)?.status.location().round_trip
    }

    fn announce(&self, standing: Standing) {
        self.shared.announce(standing);
    }

    fn standing(&self, id: MemberId) -> Option<Standing> {
        self.shared.standing(id)
    }

    fn server_version(&self, id: MemberId) -> Option<String> {
        self.shared.peer(id.0)?.status.version()
    }
}

impl Drop for Transport {
    fn drop(&mut self) {
        self.shared.stop();
        // This fails if the thread has already exited.
        let _ = self.stop.take().map(|stop| stop.send(()));
        if let Some(thread) = self.thread.take() {
            // A panic of the thread has already been reported.
            let _ = thread.join();
        }
    }
}
