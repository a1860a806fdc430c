//! Hashes and compares passwords. This takes tens of milliseconds of CPU time, so it runs on a
//! few threads with a bounded queue, which limit what a flood of logins can take. The threads have normal priority:
//! with less, a login would time out on a busy machine.
//!
//! Verified pairs of password and stored hash are cached, so that repeated logins cost next to nothing. Each cache
//! entry is a hash of the pair, keyed with a per-process secret. Because the stored hash is part of the input, the
//! entry stops matching when the password changes.

use std::{
    collections::{BTreeSet, VecDeque},
    sync::{
        Arc, Mutex, MutexGuard, OnceLock,
        mpsc::{Receiver, SyncSender, TrySendError, sync_channel},
    },
    thread,
};

use base64::{Engine, engine::general_purpose::STANDARD};
use bytes::Bytes;
use crypto::rand::{SecureRandom, SystemRandom};
use os::IgnorePoison;
use sha2::{Digest, Sha256};
use tokio::sync::oneshot;

use crate::errors::Reason;

/// Longer passwords are refused, as in Go's bcrypt; in bytes.
const PASSWORD_BYTES_MAX: usize = 72;
/// Maximum number of waiting jobs; further ones are refused.
const QUEUE_MAX: usize = 1024;
/// Maximum number of cached pairs of password and hash.
const VERIFIED_MAX: usize = 16 << 10;

type Job = Box<dyn FnOnce() + Send>;

/// Hashes and compares passwords. Its methods do not block.
pub(crate) struct Passwords {
    /// bcrypt's cost factor for new hashes.
    cost: u32,
    verified: Arc<Verified>,
    /// Created on first use, together with the threads. The threads exit when the sender is dropped.
    queue: OnceLock<SyncSender<Job>>,
}

impl Passwords {
    pub(crate) fn new(cost: u32) -> Passwords {
        Passwords { cost, verified: Arc::default(), queue: OnceLock::new() }
    }

    /// The base64 of a bcrypt hash, in the format that etcd writes.
    ///
    /// # Errors
    /// Fails if the password is too long, or the queue is full.
    pub(crate) async fn hash(&self, password: String) -> Result<String, Reason> {
        if password.len() > PASSWORD_BYTES_MAX {
            return Err(Reason::Other("bcrypt: password length exceeds 72 bytes".into()));
        }
        let cost = self.cost;
        let hashed = self.run(move || bcrypt::hash_with_result(password, cost)).await?;
        let hashed = hashed.map_err(|error| Reason::Other(error.to_string()))?;
        Ok(STANDARD.encode(hashed.format_for_version(bcrypt::Version::TwoA)))
    }

    /// Whether a password matches a stored hash. A malformed hash matches no password.
    ///
    /// # Errors
    /// Fails if the queue is full.
    pub(crate) async fn verify(&self, password: &str, hash: Bytes) -> Result<bool, Reason> {
        // bcrypt ignores the rest, and the job stays in the queue even if its caller leaves.
        let password = password.as_bytes()[..password.len().min(PASSWORD_BYTES_MAX)].to_vec();
        let mark = self.verified.mark(&password, &hash)?;
        if self.verified.knows(&mark) {
            return Ok(true);
        }
        let verified = Arc::clone(&self.verified);
        self.run(move || {
            // An earlier job in the queue may have verified the same password.
            if verified.knows(&mark) {
                return true;
            }
            let text = std::str::from_utf8(&hash);
            let right = text.is_ok_and(|hash| bcrypt::verify(password, hash).unwrap_or(false));
            if right {
                verified.remember(mark);
            }
            right
        })
        .await
    }

    /// Runs slow work on these threads.
    ///
    /// # Errors
    /// Fails if the queue is full.
    pub(crate) async fn run<T: Send + 'static>(
        &self,
        work: impl FnOnce() -> T + Send + 'static,
    ) -> Result<T, Reason> {
        let (sender, answer) = oneshot::channel();
        let job: Job = Box::new(move || {
            // Skipped when the caller is gone.
            if !sender.is_closed() {
                let _ = sender.send(work());
            }
        });
        match self.queue.get_or_init(start).try_send(job) {
            Ok(()) => {}
            Err(TrySendError::Full(_)) => return Err(Reason::TooManyRequests),
            Err(TrySendError::Disconnected(_)) => {
                return Err(Reason::Other("cannot start a password hashing thread".into()));
            }
        }
        answer.await.map_err(|_| Reason::Other("checking a password has failed".into()))
    }
}

/// Starts the threads: one for every two CPUs.
fn start() -> SyncSender<Job> {
    let (sender, jobs) = sync_channel::<Job>(QUEUE_MAX);
    let jobs = Arc::new(Mutex::new(jobs));
    let processors = thread::available_parallelism().map_or(1, usize::from);
    for _ in 0..processors.div_ceil(2) {
        let jobs = Arc::clone(&jobs);
        // Without any thread the queue is closed, and requests fail.
        let _ = thread::Builder::new()
            .name("passwords".into())
            .spawn(telemetry::scope::inherit(move || work(&jobs)));
    }
    sender
}

fn work(jobs: &Mutex<Receiver<Job>>) {
    loop {
        let job = jobs.lock().ignore_poison().recv();
        match job {
            Ok(job) => job(),
            Err(_) => return,
        }
    }
}

/// The keyed hash of a password and its stored hash.
type Mark = [u8; 32];

#[derive(Default)]
struct Verified {
    secret: OnceLock<[u8; 32]>,
    marks: Mutex<Marks>,
}

#[derive(Default)]
struct Marks {
    /// A hash table would still grow when the cache is full, because removed entries keep their slots.
    known: BTreeSet<Mark>,
    /// Oldest first.
    order: VecDeque<Mark>,
}

impl Verified {
    /// # Errors
    /// Fails if the system provides no random numbers.
    fn mark(&self, password: &[u8], hash: &[u8]) -> Result<Mark, Reason> {
        let secret = match self.secret.get() {
            Some(secret) => secret,
            None => {
                let mut secret = [0; 32];
                random(&mut secret)?;
                self.secret.get_or_init(|| secret)
            }
        };
        let mut digest = Sha256::new();
        digest.update(secret);
        digest.update((hash.len() as u64).to_le_bytes());
        digest.update(hash);
        digest.update(password);
        Ok(digest.finalize().into())
    }

    fn knows(&self, mark: &Mark) -> bool {
        self.marks().known.contains(mark)
    }

    fn remember(&self, mark: Mark) {
        let mut marks = self.marks();
        if !marks.known.insert(mark) {
            return;
        }
        // First, because one entry above the maximum would double the queue's capacity.
        if marks.order.len() == VERIFIED_MAX
            && let Some(oldest) = marks.order.pop_front()
        {
            marks.known.remove(&oldest);
        }
        marks.order.push_back(mark);
    }

    fn marks(&self) -> MutexGuard<'_, Marks> {
        self.marks.lock().ignore_poison()
    }
}

/// Fills `bytes` with unpredictable values.
///
/// # Errors
/// Fails if the system provides no random numbers.
pub(crate) fn random(bytes: &mut [u8]) -> Result<(), Reason> {
    SystemRandom::new().fill(bytes).map_err(|_| Reason::Other("the system provides no random numbers".into()))
}

#[cfg(test)]
mod tests {
    use std::sync::atomic::{AtomicUsize, Ordering};

    use super::*;

    #[tokio::test]
    async fn a_password_belongs_to_its_hash_and_to_no_other() {
        let passwords = Passwords::new(4);
        let stored = async |password: &str| {
            Bytes::from(STANDARD.decode(passwords.hash(password.into()).await.unwrap()).unwrap())
        };
        let first = stored("pw").await;
        let second = stored("other").await;
        assert!(first.starts_with(b"$2a$04$"));
        for _ in 0..2 {
            assert!(passwords.verify("pw", first.clone()).await.unwrap());
            assert!(!passwords.verify("pw", second.clone()).await.unwrap());
            assert!(!passwords.verify("other", first.clone()).await.unwrap());
            assert!(!passwords.verify("pw", Bytes::from_static(b"no hash")).await.unwrap());
        }
        assert_eq!(passwords.verified.marks().known.len(), 1, "only a right password is remembered");
        assert!(passwords.verified.knows(&passwords.verified.mark(b"pw", &first).unwrap()));
    }

    #[tokio::test]
    async fn only_the_first_72_bytes_of_a_password_count() {
        let passwords = Passwords::new(4);
        let longest = "p".repeat(PASSWORD_BYTES_MAX);
        let hash = Bytes::from(STANDARD.decode(passwords.hash(longest.clone()).await.unwrap()).unwrap());
        assert!(passwords.verify(&longest.repeat(1000), hash.clone()).await.unwrap());
        assert!(!passwords.verify(&longest[1..], hash).await.unwrap());
    }

    #[tokio::test]
    async fn passwords_are_checked_with_the_priority_of_other_calls() {
        let priority = || rustix::process::getpriority_process(None).unwrap();
        assert_eq!(Passwords::new(4).run(priority).await.unwrap(), priority());
    }

    #[test]
    fn the_number_of_remembered_passwords_is_bounded() {
        let verified = Verified::default();
        for n in 0..VERIFIED_MAX + 10 {
            verified.remember(verified.mark(&n.to_be_bytes(), b"hash").unwrap());
        }
        let marks = verified.marks();
        assert_eq!((marks.known.len(), marks.order.len()), (VERIFIED_MAX, VERIFIED_MAX));
        assert!(marks.order.capacity() < 2 * VERIFIED_MAX);
    }

    #[tokio::test]
    async fn a_full_queue_refuses() {
        let passwords = Arc::new(Passwords::new(4));
        let (gate, closed) = std::sync::mpsc::channel::<()>();
        let closed = Arc::new(Mutex::new(closed));
        let mut calls = Vec::new();
        let begun = Arc::new(AtomicUsize::new(0));
        for _ in 0..QUEUE_MAX + 256 {
            let passwords = Arc::clone(&passwords);
            let closed = Arc::clone(&closed);
            let begun = Arc::clone(&begun);
            calls.push(tokio::spawn(async move {
                let wait = move || closed.lock().unwrap().recv().is_err();
                begun.fetch_add(1, Ordering::Relaxed);
                passwords.run(wait).await
            }));
        }
        // No job may end before all calls have queued theirs.
        while begun.load(Ordering::Relaxed) < calls.len() {
            tokio::task::yield_now().await;
        }
        drop(gate);
        let mut refused = 0;
        for call in calls {
            match call.await.unwrap() {
                Ok(ended) => assert!(ended),
                Err(reason) => {
                    assert_eq!(reason, Reason::TooManyRequests);
                    refused += 1;
                }
            }
        }
        assert!(refused > 0, "nothing was refused");
    }
}
