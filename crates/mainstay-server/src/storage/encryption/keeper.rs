//! Decides when to query the key source, and how to act on its answer.
//!
//! A new key is adopted automatically only while the source still has the old one. A file that was overwritten
//! by mistake, or a plugin of another cluster, therefore changes nothing on disk.

use std::{
    sync::{Arc, Mutex},
    time::{Duration, Instant},
};

use cipher::{KeyError, Keys, WrapError};
use keysource::Problem;
use os::IgnorePoison;
use telemetry::log;

use super::{Encryption, now};

/// Intervals between checks. Commands and plugins may call services that cost money.
const CHECK_FILE: Duration = Duration::from_secs(1);
const CHECK_SERVICE: Duration = Duration::from_secs(60);
/// Maximum interval while there is a problem.
const CHECK_PROBLEM: Duration = Duration::from_secs(10);
/// Time after which the same problem is logged again.
const AGAIN: Duration = Duration::from_secs(300);

/// Polls the key source, adopts new keys and starts rotations.
pub(super) struct Keeper {
    encryption: Encryption,
    /// Whether the member is stopping. The mutex is held while keys are changed.
    stopped: Arc<Mutex<bool>>,
    next_check: Instant,
    /// The problem, and when it was logged.
    problem: Option<(Problem, Instant)>,
    /// Whether the last tick has seen a rotation.
    was_rotating: bool,
}

type Checked = Result<(), (Problem, String)>;

fn of_source(error: WrapError) -> (Problem, String) {
    match error {
        WrapError::Unavailable(why) => (Problem::Unavailable, why),
        WrapError::WrongKey(why) => (Problem::WrongKey, why),
    }
}

impl Keeper {
    pub(super) fn new(encryption: Encryption, stopped: Arc<Mutex<bool>>) -> Keeper {
        let status = encryption.keys.status();
        log!(Info, "the data directory is encrypted", "key-id" => status.key_id.as_str(),
            "key-source" => encryption.source.kind(), "data-key" => status.data_key);
        Keeper { encryption, stopped, next_check: Instant::now(), problem: None, was_rotating: false }
    }

    pub(super) fn is_stopped(&self) -> bool {
        *self.stopped.lock().ignore_poison()
    }

    /// Changes the key ring, unless another process may own the directory by now.
    fn change(&self, change: impl FnOnce(&Keys) -> Result<(), KeyError>) -> Result<(), String> {
        let stopped = self.stopped.lock().ignore_poison();
        if *stopped {
            return Err("the member is stopping".to_owned());
        }
        change(&self.encryption.keys).map_err(|error| error.to_string())
    }

    pub(super) fn problem(&self) -> Option<Problem> {
        self.problem.map(|(problem, _)| problem)
    }

    /// Runs the periodic work that is due.
    pub(super) fn tick(&mut self) {
        let status = self.encryption.keys.status();
        let is_rotating = status.rotation.is_some() || status.old_data_keys > 0;
        if std::mem::replace(&mut self.was_rotating, is_rotating) && !is_rotating {
            log!(Info, "finished the rotation of the data key", "data-key" => status.data_key);
        }
        let age = Duration::from_secs(now().saturating_sub(status.since));
        let is_due = !is_rotating && self.encryption.rotate_every.is_some_and(|every| age >= every);
        if Instant::now() < self.next_check && !(is_due && self.problem.is_none()) {
            return;
        }
        let checked = self.check(&status.key_id).and_then(|()| {
            if is_due { self.begin("schedule").map_err(|why| (Problem::RotationFailed, why)) } else { Ok(()) }
        });
        self.note(checked);
    }

    /// Starts a rotation with the source's current key, even if the source has lost the old key. The data keys are in
    /// memory, so this also recovers from such a loss.
    pub(super) fn rotate(&mut self, cause: &str) -> Result<(), String> {
        let begun = self.begin(cause);
        match &begun {
            Ok(()) => self.note(Ok(())),
            Err(why) => {
                log!(Warn, "the rotation of the data key has not begun", "error" => why.as_str());
                self.next_check = Instant::now();
            }
        }
        begun
    }

    fn begin(&mut self, cause: &str) -> Result<(), String> {
        self.change(|keys| keys.rotate(now()))?;
        self.was_rotating = true;
        let status = self.encryption.keys.status();
        log!(Info, "began a rotation of the data key", "cause" => cause, "key-id" => status.key_id.as_str(),
            "data-key" => status.data_key);
        Ok(())
    }

    /// Checks that a restart could decrypt the data keys, and re-encrypts them if the source has a newer key.
    fn check(&self, key_id: &str) -> Checked {
        let Encryption { source, keys, .. } = &self.encryption;
        source.check(key_id).map_err(of_source)?;
        if source.current_id().map_err(of_source)? != key_id {
            self.change(Keys::rewrap).map_err(|why| (Problem::RotationFailed, why))?;
            log!(Info, "changed to a new encryption key", "old-key-id" => key_id, "key-id" => keys.status().key_id);
        }
        Ok(())
    }

    fn note(&mut self, checked: Checked) {
        let mut interval = if self.encryption.source.kind() == "file" { CHECK_FILE } else { CHECK_SERVICE };
        match checked {
            Ok(()) if self.problem.take().is_some() => {
                log!(Info, "the source of the encryption key works again");
            }
            Ok(()) => {}
            Err((problem, why)) => {
                interval = interval.min(CHECK_PROBLEM);
                if self.problem.is_none_or(|(known, logged)| known != problem || logged.elapsed() >= AGAIN) {
                    let effect = match problem {
                        Problem::Unavailable => {
                            "the member is serving, but a restart would wait for the key source"
                        }
                        Problem::WrongKey => {
                            "the member is serving, but a restart would fail: put the key back, or adopt the source's key with `mainstay encryption rotate`"
                        }
                        Problem::RotationFailed => "the member keeps its keys, and tries again",
                    };
                    log!(Warn, "the source of the encryption key has failed", "error" => why,
                        "key-id" => self.encryption.keys.status().key_id, "effect" => effect);
                    self.problem = Some((problem, Instant::now()));
                }
            }
        }
        self.next_check = Instant::now() + interval;
    }
}
