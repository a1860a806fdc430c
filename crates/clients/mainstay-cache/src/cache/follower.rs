//! Readers that follow the cache.

use std::sync::{
    Arc, Mutex, OnceLock, PoisonError, Weak,
    atomic::{AtomicI64, Ordering},
};

use mainstay_client::{Changes, Error, Revision};
use tokio::sync::watch;

use crate::{Cache, history::History};

/// Reads the changes of a [`Cache`] at its own speed. Created by [`Cache::follow`]. Followers do not cause
/// load on the store.
#[derive(Debug)]
pub struct Follower {
    cache: Cache,
    seen: watch::Receiver<Revision>,
    reader: Arc<Reader>,
    /// The [`History::restores`] of the history that the position belongs to.
    restores: u64,
    /// The last revision that was reported without changes; `None` if the reader does not want such reports.
    progress: Option<Revision>,
    /// Whether `next` fails after a relist, instead of returning the differences.
    without_gaps: bool,
}

/// The part of a follower that [`Cache::followers`] reads.
#[derive(Debug)]
struct Reader {
    name: OnceLock<String>,
    /// All changes up to this revision were returned.
    position: AtomicI64,
}

/// The progress of a follower, as returned by [`Cache::followers`].
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Progress {
    /// The name set by [`Follower::named`], or an empty string.
    pub name: String,
    /// The revision of the last changes that it has read.
    pub position: Revision,
    /// Number of revisions in the history that the follower has not read yet. If it falls behind the oldest retained
    /// revision, it has to start again from a snapshot.
    pub waiting: usize,
}

/// All followers of a cache.
#[derive(Debug, Default)]
pub(crate) struct Readers(Mutex<Vec<Weak<Reader>>>);

impl Readers {
    fn add(&self, position: Revision) -> Arc<Reader> {
        let reader = Arc::new(Reader { name: OnceLock::new(), position: AtomicI64::new(position.0) });
        let mut all = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        all.retain(|reader| reader.strong_count() > 0);
        all.push(Arc::downgrade(&reader));
        reader
    }

    /// The progress of all followers, the slowest first.
    pub(crate) fn progress(&self, waiting: impl Fn(Revision) -> usize) -> Vec<Progress> {
        let all = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        let progress = all.iter().filter_map(Weak::upgrade).map(|reader| {
            let position = Revision(reader.position.load(Ordering::Relaxed));
            let name = reader.name.get().cloned().unwrap_or_default();
            Progress { name, position, waiting: waiting(position) }
        });
        let mut progress: Vec<_> = progress.collect();
        progress.sort_by_key(|reader| reader.position);
        progress
    }
}

impl Follower {
    pub(crate) fn new(cache: Cache, position: Revision, restores: u64) -> Follower {
        let reader = cache.shared().readers.add(position);
        Follower {
            seen: cache.shared().subscribe(),
            cache,
            reader,
            restores,
            progress: None,
            without_gaps: false,
        }
    }

    /// Sets the name shown by [`Cache::followers`]. Only the first call has an effect.
    #[must_use]
    pub fn named(self, name: impl Into<String>) -> Follower {
        self.reader.name.get_or_init(|| name.into());
        self
    }

    /// Makes [`Follower::next`] also report revisions without changes, as `Changes` without events. All
    /// changes up to such a revision have been returned.
    #[must_use]
    pub fn with_progress(mut self) -> Follower {
        self.progress = Some(Revision(0));
        self
    }

    /// Makes [`Follower::next`] fail with `Compacted` instead of returning the differences across revisions that the
    /// cache has missed. These differences are not in revision order, so a reader that passes on each revision needs
    /// this option.
    #[must_use]
    pub fn without_gaps(mut self) -> Follower {
        self.without_gaps = true;
        self
    }

    /// Returns the changes of the next revision. Each event contains the previous entry. If the store
    /// compacted revisions that the cache had not received yet, a single `Changes` contains all differences.
    /// Cancel-safe.
    ///
    /// # Errors
    /// `Compacted` if the reader is so slow that the cache no longer has the next changes, or if the store
    /// was restored to an earlier revision. In this case, take a new snapshot and follow from there.
    /// Returns other errors if the cache has ended.
    pub async fn next(&mut self) -> Result<Arc<Changes>, Error> {
        loop {
            self.seen.borrow_and_update();
            let shared = self.cache.shared();
            let position = Revision(self.reader.position.load(Ordering::Relaxed));
            let after = if self.without_gaps { History::right_after } else { History::after };
            let (next, seen) = shared.read(|history| {
                if history.restores() == self.restores {
                    (after(history, position), history.seen())
                } else {
                    (Err(Error::Compacted { oldest: history.seen() }), history.seen())
                }
            });
            if let Some(changes) = next? {
                self.reader.position.store(changes.revision.0, Ordering::Relaxed);
                return Ok(changes);
            }
            // The position does not change here, because a server may report progress too early and send
            // earlier changes afterwards.
            if self.progress.is_some_and(|reported| reported < seen) {
                self.progress = Some(seen);
                return Ok(Arc::new(Changes { revision: seen, events: Vec::new() }));
            }
            shared.lives()?;
            // This cannot fail, because the sender lives as long as the cache, which `self` keeps alive.
            let _ = self.seen.changed().await;
        }
    }
}
