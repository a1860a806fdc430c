//! Manages the keys of a running member: checks the key source, adopts its new keys, starts rotations, and reports the
//! state. Calls to the source can be slow, so they run on their own thread.

mod keeper;
mod pages;

use std::{
    io,
    sync::{
        Arc, Mutex,
        mpsc::{Receiver, RecvTimeoutError, SyncSender, sync_channel},
    },
    thread,
    time::{Duration, SystemTime, UNIX_EPOCH},
};

use cipher::Keys;
use keysource::{KeyReport, Problem, Report, Source};
use os::IgnorePoison;
use telemetry::metrics;
use tokio::sync::oneshot;

use self::keeper::Keeper;
use crate::storage::Storage;

/// Interval at which the schedule is checked, and the metrics are set.
const TICK: Duration = Duration::from_millis(250);
/// Maximum number of requests that wait for the thread.
const REQUESTS_MAX: usize = 4;

/// The keys of an encrypted directory, and their source.
#[derive(Clone)]
pub(crate) struct Encryption {
    pub(crate) source: Arc<Source>,
    pub(crate) keys: Arc<Keys>,
    pub(crate) rotate_every: Option<Duration>,
}

/// Seconds since 1970.
pub(crate) fn now() -> u64 {
    SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default().as_secs()
}

/// A request for a rotation. It is answered when the rotation has begun.
type Request = oneshot::Sender<Result<(), String>>;

/// Reports on the keys, and asks for rotations. Clones share their state.
#[derive(Clone)]
pub(crate) struct Handle {
    storage: Storage,
    problem: Arc<Mutex<Option<Problem>>>,
    requests: SyncSender<Request>,
}

/// The requests of a [`Handle`], queued until the key thread starts.
pub(crate) struct Requests(Receiver<Request>);

/// A guard for the key thread, which changes no key once the guard is dropped. Drop it while the member still owns its
/// directory. The thread is not joined, so that a hanging source does not delay the stop.
pub(crate) struct KeyThread(Arc<Mutex<bool>>);

impl Handle {
    pub(crate) fn new(storage: Storage) -> (Handle, Requests) {
        let (requests, received) = sync_channel(REQUESTS_MAX);
        (Handle { storage, problem: Arc::default(), requests }, Requests(received))
    }

    /// Starts the thread, unless the directory is unencrypted.
    ///
    /// # Errors
    /// Fails if the thread cannot be started.
    pub(crate) fn start(&self, Requests(requests): Requests) -> io::Result<Option<KeyThread>> {
        let Some(encryption) = self.storage.encryption.clone() else { return Ok(None) };
        self.export();
        let handle = self.clone();
        let stopped = Arc::new(Mutex::new(false));
        let mut keeper = Keeper::new(encryption, Arc::clone(&stopped));
        let body = move || {
            while !keeper.is_stopped() {
                let answer = match requests.recv_timeout(TICK) {
                    Err(RecvTimeoutError::Disconnected) => return,
                    // The requester is no longer waiting.
                    Ok(reply) if reply.is_closed() => None,
                    Ok(reply) => Some((reply, keeper.rotate("request"))),
                    Err(RecvTimeoutError::Timeout) => {
                        keeper.tick();
                        None
                    }
                };
                *handle.problem.lock().ignore_poison() = keeper.problem();
                handle.export();
                if let Some((reply, result)) = answer {
                    let _ = reply.send(result);
                }
            }
        };
        thread::Builder::new().name("keys".into()).spawn(telemetry::scope::inherit(body))?;
        Ok(Some(KeyThread(stopped)))
    }

    pub(crate) fn report(&self) -> Report {
        let key = self.storage.encryption.as_ref().map(|encryption| {
            let stored = KeyReport::from(encryption.keys.status());
            KeyReport {
                source: encryption.source.kind().to_owned(),
                next_rotation: encryption
                    .rotate_every
                    .map(|every| stored.since.saturating_add(every.as_secs())),
                problem: *self.problem.lock().ignore_poison(),
                ..stored
            }
        });
        Report { key, backup_in_clear: self.storage.backup_in_clear }
    }

    /// Starts a rotation, with the key that the source has now.
    async fn rotate(&self) -> Result<(), String> {
        if self.storage.encryption.is_none() {
            return Err("the data directory is not encrypted".to_owned());
        }
        let (reply, answer) = oneshot::channel();
        self.requests.try_send(reply).map_err(|_| "other rotations are waiting for the key source")?;
        answer.await.unwrap_or_else(|_| Err("the member is stopping".to_owned()))
    }

    fn export(&self) {
        let Some(key) = self.report().key else { return };
        let m = metrics();
        let current = m.encryption_key_info.with(&[&key.key_id, &key.source]);
        if current.value() == 0 {
            m.encryption_key_info.set_all(0);
            current.set(1);
        }
        m.encryption_data_key.set(key.data_key.into());
        m.encryption_data_key_timestamp_seconds.set(i64::try_from(key.since).unwrap_or(i64::MAX));
        m.encryption_rotation_remaining_percent
            .set(key.rotation_percent.map_or(0, |done| 100 - i64::from(done)));
        m.encryption_key_source_failing.set(key.problem.is_some().into());
    }
}

impl Drop for KeyThread {
    fn drop(&mut self) {
        *self.0.lock().ignore_poison() = true;
    }
}
