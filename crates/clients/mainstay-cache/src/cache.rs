//! The cache and its read methods.

mod feed;
pub(crate) mod follower;

use std::{
    sync::{
        Arc, Mutex, MutexGuard, PoisonError,
        atomic::{AtomicBool, Ordering},
    },
    time::Duration,
};

use mainstay_client::{Client, Error, Key, Keys, Revision};
use tokio::{
    sync::{Notify, watch},
    task::AbortHandle,
    time::{Instant, sleep, timeout},
};

use self::{
    feed::{begin, feed},
    follower::Readers,
};
use crate::{
    Follower, Progress, Snapshot,
    history::{Bounds, History},
};

/// Interval at which a waiting reader requests progress again.
const ASK_AGAIN: Duration = Duration::from_millis(50);
/// How long a reader waits for a broken watch to resume. This is enough if the store is reachable.
const RESUME_MAX: Duration = Duration::from_secs(2);

/// The size of the history of a [`Cache`], and the time limit for waiting readers.
///
/// ```no_run
/// # async fn example(client: mainstay_client::Client) -> Result<(), mainstay_client::Error> {
/// use std::time::Duration;
/// use mainstay_cache::Options;
///
/// let cache = Options::new().history(Duration::from_secs(60), 16 << 20).open(&client, "app/").await?;
/// # Ok(())
/// # }
/// ```
#[derive(Clone, Copy, Debug)]
#[must_use = "`open` makes the cache"]
pub struct Options {
    bounds: Bounds,
    wait_max: Duration,
}

impl Default for Options {
    fn default() -> Options {
        let bounds = Bounds { age_max: Duration::from_secs(300), bytes_max: 64 << 20 };
        Options { bounds, wait_max: Duration::from_secs(10) }
    }
}

impl Options {
    /// The defaults: a history of five minutes or 64 MiB, whichever is less, and a limit of 10 seconds for
    /// waiting readers.
    pub fn new() -> Options {
        Options::default()
    }

    /// Sets the maximum age and size of the history. Older changes are evicted.
    pub fn history(mut self, age_max: Duration, bytes_max: usize) -> Options {
        self.bounds = Bounds { age_max, bytes_max };
        self
    }

    /// Sets the maximum time that a reader waits for a revision.
    pub fn wait_max(mut self, wait_max: Duration) -> Options {
        self.wait_max = wait_max;
        self
    }

    /// Reads all keys with a prefix, and then follows their changes.
    ///
    /// # Errors
    /// As for a list and a watch.
    pub async fn open(self, client: &Client, prefix: impl Into<Key>) -> Result<Cache, Error> {
        let prefix = prefix.into();
        // A key cannot be empty.
        let probe = if prefix.is_empty() { "\0".into() } else { prefix.clone() };
        let keys = Keys::prefix(&prefix);
        let (first, source) = begin(client, &keys).await?;
        let shared = Arc::new(Shared {
            begun: Instant::now(),
            seen: watch::channel(first.revision).0,
            state: Mutex::new(State {
                history: History::new(first, self.bounds),
                outdated: None,
                over: None,
            }),
            connected: watch::Sender::new(true),
            trusted: AtomicBool::new(source.tells_progress()),
            silent: AtomicBool::new(false),
            ask: Notify::new(),
            readers: Readers::default(),
        });
        let task = tokio::spawn(feed(client.clone(), keys, source, Arc::clone(&shared)));
        let feed = Arc::new(Feed(task.abort_handle()));
        Ok(Cache { client: client.clone(), prefix, probe, shared, wait_max: self.wait_max, _feed: feed })
    }
}

/// A local copy of all keys with a prefix. Clones share it, and it stops when the last one is dropped.
#[derive(Clone, Debug)]
pub struct Cache {
    client: Client,
    prefix: Key,
    /// A key that is read only for the revision in the response. It does not have to exist.
    probe: Key,
    shared: Arc<Shared>,
    wait_max: Duration,
    _feed: Arc<Feed>,
}

/// The task that receives changes from the store.
#[derive(Debug)]
struct Feed(AbortHandle);

impl Drop for Feed {
    fn drop(&mut self) {
        self.0.abort();
    }
}

/// The state that readers share with the task that receives changes.
#[derive(Debug)]
pub(crate) struct Shared {
    begun: Instant,
    state: Mutex<State>,
    /// All changes up to this revision have been received. Updated after each change of the state.
    seen: watch::Sender<Revision>,
    /// False while the watch is resuming or the keys are being listed again. Until then a restore may be unnoticed.
    connected: watch::Sender<bool>,
    /// Whether the member that serves the watch reports progress reliably. This depends on the member's version.
    trusted: AtomicBool,
    /// Set if a reader timed out although the store was reachable. Cleared by the next message from the watch.
    silent: AtomicBool,
    /// Notified when a reader needs to know up to which revision the watch is complete.
    pub(crate) ask: Notify,
    pub(crate) readers: Readers,
}

#[derive(Debug)]
struct State {
    history: History,
    /// The [`History::restores`] of the last history that a reader has found to be ahead of the store.
    outdated: Option<u64>,
    /// The error that ended the watch.
    over: Option<Error>,
}

impl Shared {
    fn state(&self) -> MutexGuard<'_, State> {
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Changes the history and wakes waiting readers.
    pub(crate) fn change(&self, change: impl FnOnce(&mut History, Duration)) {
        let mut state = self.state();
        change(&mut state.history, self.begun.elapsed());
        self.silent.store(false, Ordering::Relaxed);
        self.seen.send_replace(state.history.seen());
    }

    /// Sets whether reported progress is reliable. This can change when another member serves the watch.
    pub(crate) fn trust(&self, trusted: bool) {
        self.trusted.store(trusted, Ordering::Relaxed);
    }

    pub(crate) fn set_connected(&self, connected: bool) {
        self.connected.send_replace(connected);
    }

    /// Whether a reader has found the store at a revision before that of the cache.
    pub(crate) fn is_outdated(&self) -> bool {
        let state = self.state();
        state.outdated == Some(state.history.restores())
    }

    /// Ends the cache with an error.
    pub(crate) fn end(&self, error: Error) {
        let mut state = self.state();
        state.over = Some(error);
        // Readers need not wait, because the watch will not resume.
        self.set_connected(true);
        self.seen.send_replace(state.history.seen());
    }

    pub(crate) fn read<T>(&self, read: impl FnOnce(&History) -> T) -> T {
        read(&self.state().history)
    }

    /// # Errors
    /// Returns the error that ended the watch.
    pub(crate) fn lives(&self) -> Result<(), Error> {
        self.state().over.clone().map_or(Ok(()), Err)
    }

    pub(crate) fn subscribe(&self) -> watch::Receiver<Revision> {
        self.seen.subscribe()
    }
}

impl Cache {
    /// Copies all keys with a prefix, with the default [`Options`].
    ///
    /// # Errors
    /// As for a list and a watch.
    pub async fn open(client: &Client, prefix: impl Into<Key>) -> Result<Cache, Error> {
        Options::new().open(client, prefix).await
    }

    /// The current content of the cache. It may be stale, for example if the store cannot be reached.
    #[must_use]
    pub fn any(&self) -> Snapshot {
        self.shared.read(History::newest)
    }

    /// A state that is not older than `revision`, for example to see your own write.
    ///
    /// While the watch is disconnected, this first waits up to two seconds for it to resume. The store may have been
    /// restored, and `revision` may be from after the restore.
    ///
    /// # Errors
    /// `Unavailable` if the revision does not arrive in time. With etcd before 3.5.13, this also happens for a revision
    /// without changes under the prefix, until a later change arrives.
    pub async fn at_least(&self, revision: Revision) -> Result<Snapshot, Error> {
        self.wait(revision).await
    }

    /// The state at `revision`.
    ///
    /// # Errors
    /// `Compacted` if the cache no longer has this state, or `Unavailable` as for [`Cache::at_least`].
    pub async fn exactly(&self, revision: Revision) -> Result<Snapshot, Error> {
        self.wait(revision).await?;
        self.shared.read(|history| {
            if history.seen() < revision {
                // The cache has just noticed a restore.
                Err(Error::Compacted { oldest: history.seen() })
            } else {
                history.at(revision)
            }
        })
    }

    /// A state that includes everything written before this call. This costs one small read, which returns
    /// the store's current revision. If that is below the revision of the cache, the store was restored, and the
    /// keys are listed again first.
    ///
    /// # Errors
    /// `Unavailable` if that revision does not arrive in time. `Unsupported` if the server cannot reliably
    /// report whether a watch is complete: etcd before 3.5.13 may report it too early, and etcd's gRPC proxy
    /// never reports it.
    pub async fn latest(&self) -> Result<Snapshot, Error> {
        let known = self.any();
        // The read is linearizable, because a disconnected member may have an old revision.
        let revision = self.client.range(&self.probe).await?.revision;
        if revision < known.revision {
            self.restart(known.restores).await?;
        }
        let before = self.shared.read(History::seen);
        if before < revision {
            self.check_current()?;
        }
        // The store has just answered, so a watch that does not resume is an error here.
        self.resumed(self.wait_max).await?;
        match self.at_least(revision).await {
            Err(error @ Error::Unavailable { .. }) => {
                // Distinguishes an unreachable store from a silent watch: if the store is unreachable, this read fails.
                self.client.range(&self.probe).await?;
                let silent = self.shared.read(History::seen) == before;
                self.shared.silent.store(silent, Ordering::Relaxed);
                Err(self.check_current().err().unwrap_or(error))
            }
            latest => latest,
        }
    }

    /// Has the keys listed again, unless that has happened since the cache had noticed `restores` restores.
    async fn restart(&self, restores: u64) -> Result<(), Error> {
        let mut seen = self.shared.subscribe();
        {
            let mut state = self.shared.state();
            state.outdated = state.outdated.max(Some(restores));
        }
        self.shared.ask.notify_one();
        let restarted = timeout(self.wait_max, async {
            while self.shared.read(History::restores) == restores {
                self.shared.lives()?;
                // This cannot fail, because `self` keeps the sender alive.
                let _ = seen.changed().await;
            }
            Ok(())
        });
        let reason = "the store was restored, and the cache has not listed its keys again yet";
        restarted.await.unwrap_or_else(|_| Err(Error::Unavailable { reason: reason.to_owned() }))
    }

    /// Waits until the watch is connected.
    async fn resumed(&self, limit: Duration) -> Result<(), Error> {
        let mut connected = self.shared.connected.subscribe();
        match timeout(limit, connected.wait_for(|connected| *connected)).await {
            Ok(_) => Ok(()),
            Err(_) => Err(Error::Unavailable { reason: "the watch of the cache has not resumed".to_owned() }),
        }
    }

    /// # Errors
    /// `Unsupported` if the server cannot report whether the watch is complete.
    fn check_current(&self) -> Result<(), Error> {
        let reason = if !self.shared.trusted.load(Ordering::Relaxed) {
            "etcd before 3.5.13 can report watch progress too early: use any() or at_least()"
        } else if self.shared.silent.load(Ordering::Relaxed) {
            // This requests progress again, so that a later call may succeed.
            self.shared.ask.notify_one();
            "the server does not report watch progress, as with etcd's gRPC proxy: use any() or at_least()"
        } else {
            return Ok(());
        };
        Err(Error::Unsupported { reason: reason.to_owned() })
    }

    /// Follows the changes after a revision. To continue from a [`Snapshot`], prefer [`Cache::follow_from`].
    #[must_use]
    pub fn follow(&self, after: Revision) -> Follower {
        Follower::new(self.clone(), after, self.shared.read(History::restores))
    }

    /// Follows the changes after a snapshot of this cache. Unlike with [`Cache::follow`], the follower also reports a
    /// restore that the cache has noticed between the snapshot and this call.
    ///
    /// ```no_run
    /// # async fn example(cache: mainstay_cache::Cache) -> Result<(), mainstay_client::Error> {
    /// loop {
    ///     let all = cache.any();
    ///     println!("{} keys", all.len());
    ///     let mut follower = cache.follow_from(&all);
    ///     loop {
    ///         match follower.next().await {
    ///             Ok(changes) => println!("{:?}", changes.events),
    ///             Err(mainstay_client::Error::Compacted { .. }) => break,
    ///             Err(error) => return Err(error),
    ///         }
    ///     }
    /// }
    /// # }
    /// ```
    #[must_use]
    pub fn follow_from(&self, snapshot: &Snapshot) -> Follower {
        Follower::new(self.clone(), snapshot.revision, snapshot.restores)
    }

    /// The progress of all followers, the slowest first.
    #[must_use]
    pub fn followers(&self) -> Vec<Progress> {
        self.shared.read(|history| self.shared.readers.progress(|position| history.waiting(position)))
    }

    /// The client with which the cache was opened.
    #[must_use]
    pub fn client(&self) -> &Client {
        &self.client
    }

    /// The common prefix of all keys in the cache.
    #[must_use]
    pub fn prefix(&self) -> &Key {
        &self.prefix
    }

    pub(crate) fn shared(&self) -> &Shared {
        &self.shared
    }

    /// Waits until all changes up to a revision have been received, and returns the newest state.
    async fn wait(&self, revision: Revision) -> Result<Snapshot, Error> {
        if revision > Revision(0) && !*self.shared.connected.borrow() {
            // If the store stays unreachable, the cache answers with what it has.
            let _ = self.resumed(RESUME_MAX.min(self.wait_max)).await;
        }
        let reached = || Some(self.any()).filter(|newest| newest.revision >= revision);
        if let Some(newest) = reached() {
            return Ok(newest);
        }
        let mut seen = self.shared.subscribe();
        let waited = timeout(self.wait_max, async {
            loop {
                seen.mark_unchanged();
                if let Some(newest) = reached() {
                    return Ok(newest);
                }
                self.shared.lives()?;
                // Without changes, only a progress reply shows that nothing is missing.
                self.shared.ask.notify_one();
                tokio::select! {
                    _ = seen.changed() => {}
                    () = sleep(ASK_AGAIN) => {}
                }
            }
        });
        waited.await.unwrap_or_else(|_| {
            let now = *seen.borrow();
            let reason = format!("the cache has not reached revision {revision}, it is at {now}");
            Err(Error::Unavailable { reason })
        })
    }

    /// Whether the server reliably reports the progress of a watch, as etcd does since 3.5.13. With older
    /// servers, the cache only reaches a later revision when a key under the prefix changes, and [`Cache::latest`] is
    /// unsupported.
    ///
    /// # Errors
    /// None at present. The result can change when the watch moves to another member.
    pub async fn trusts_progress(&self) -> Result<bool, Error> {
        Ok(self.shared.trusted.load(Ordering::Relaxed))
    }
}
