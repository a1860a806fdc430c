//! Readers of changes: watchers of one resource, and followers of all.

use std::{
    collections::BTreeSet,
    future::poll_fn,
    sync::Arc,
    task::{Context, Poll},
};

use mainstay_client::Revision;
use tokio::task::AbortHandle;

use super::{
    shared::Shared,
    state::{Backlog, State, WatchCache},
};
use crate::{error::Error, event::Event, snapshot::Snapshot, watchers::Scope};

/// Maximum number of events that a watcher examines while it holds the lock.
const BATCH_MAX: u64 = 128;
/// A batch ends when its objects reach this size. A watcher that has stalled keeps its batch in memory, even after the
/// history has dropped it.
const BATCH_BYTES: usize = 64 << 10;

/// A running cache. It stops when its last reader is dropped.
#[derive(Debug)]
pub(super) struct Running {
    pub(super) shared: Arc<Shared>,
    pub(super) feed: AbortHandle,
}

impl Drop for Running {
    fn drop(&mut self) {
        self.feed.abort();
    }
}

/// Why a reader was terminated.
fn reason(state: &State) -> Error {
    state.over.clone().unwrap_or(Error::Compacted { oldest: state.newest.revision })
}

/// Reads the changes below a prefix of one resource, in the order of their revisions.
#[derive(Debug)]
pub struct Watcher {
    cache: Arc<Running>,
    id: u64,
    prefix: String,
    after: Revision,
}

impl Watcher {
    pub(super) fn new(
        cache: Arc<Running>,
        prefix: &str,
        scope: Scope,
        after: Revision,
    ) -> Result<Watcher, Error> {
        let mut state = cache.shared.state();
        state.over.clone().map_or(Ok(()), Err)?;
        state.last_id += 1;
        let id = state.last_id;
        let WatchCache { history, watchers, .. } = state.resource(prefix.as_bytes());
        watchers.add(id, scope, history.after(after)?..history.end());
        drop(state);
        Ok(Watcher { cache, id, prefix: prefix.to_owned(), after })
    }

    /// Waits for events. The result can be empty, so that the caller can yield. Cancel-safe.
    ///
    /// # Errors
    /// `Compacted` if the next events are no longer in the history, or if the cache has missed revisions. Other errors
    /// if the cache has stopped.
    pub async fn next(&mut self) -> Result<Vec<Arc<Event>>, Error> {
        poll_fn(|context| self.poll(context)).await
    }

    fn poll(&self, context: &Context<'_>) -> Poll<Result<Vec<Arc<Event>>, Error>> {
        let mut state = self.cache.shared.state();
        let WatchCache { history, watchers, statistics, .. } = state.resource(self.prefix.as_bytes());
        let Some(slot) = watchers.slot(self.id) else { return Poll::Ready(Err(reason(&state))) };
        if slot.unread.is_empty() {
            slot.waker = Some(context.waker().clone());
            return Poll::Pending;
        }
        if history.get(slot.unread.start).is_none() {
            watchers.remove(self.id);
            statistics.terminated += 1;
            return Poll::Ready(Err(Error::Compacted { oldest: history.oldest() }));
        }
        let unread = slot.unread.clone();
        let mut next = unread.start;
        let mut events = Vec::new();
        let mut bytes = 0;
        {
            let concerns = watchers.filter(self.id);
            let is_own = |event: &&Arc<Event>| {
                event.revision > self.after
                    && concerns(event)
                    && event.key.starts_with(self.prefix.as_bytes())
            };
            while next < unread.end.min(unread.start + BATCH_MAX) && bytes < BATCH_BYTES {
                if let Some(event) = history.get(next).filter(is_own) {
                    bytes += event.bytes();
                    events.push(Arc::clone(event));
                }
                next += 1;
            }
        }
        if let Some(slot) = watchers.slot(self.id) {
            slot.unread.start = next;
        }
        Poll::Ready(Ok(events))
    }

    /// The revision up to which all events have been returned. `None` while there are unread events.
    pub fn progress(&self) -> Option<Revision> {
        let mut state = self.cache.shared.state();
        let seen = state.newest.revision.max(self.after);
        state.resource(self.prefix.as_bytes()).watchers.slot(self.id)?.unread.is_empty().then_some(seen)
    }
}

impl Drop for Watcher {
    fn drop(&mut self) {
        self.cache.shared.state().resource(self.prefix.as_bytes()).watchers.remove(self.id);
    }
}

/// Reads the changes of all resources, in the order of their revisions.
#[derive(Debug)]
pub struct Follower {
    cache: Arc<Running>,
    id: u64,
}

impl Follower {
    pub(super) fn new(cache: Arc<Running>, skipped: BTreeSet<Vec<u8>>) -> (Snapshot, Follower) {
        let mut state = cache.shared.state();
        state.last_id += 1;
        let id = state.last_id;
        let snapshot = state.newest.clone();
        if state.over.is_none() {
            state.followers.insert(id, Backlog { skipped, ..Backlog::default() });
        }
        drop(state);
        (snapshot, Follower { cache, id })
    }

    /// Waits for the events of the next revision. Returns at least one event. Cancel-safe.
    ///
    /// # Errors
    /// `Compacted` if the follower is too far behind, or if the cache has missed revisions: follow again. Other errors
    /// if the cache has stopped.
    pub async fn next(&mut self) -> Result<Vec<Arc<Event>>, Error> {
        // A follower with a long backlog lets other tasks run.
        tokio::task::consume_budget().await;
        poll_fn(|context| self.poll(context)).await
    }

    pub(crate) fn poll(&self, context: &Context<'_>) -> Poll<Result<Vec<Arc<Event>>, Error>> {
        let mut state = self.cache.shared.state();
        let Some(backlog) = state.followers.get_mut(&self.id) else {
            return Poll::Ready(Err(reason(&state)));
        };
        let Some(revision) = backlog.events.front().map(|event| event.revision) else {
            backlog.waker = Some(context.waker().clone());
            return Poll::Pending;
        };
        let count = backlog.events.partition_point(|event| event.revision == revision);
        let events: Vec<Arc<Event>> = backlog.events.drain(..count).collect();
        backlog.bytes -= events.iter().map(|event| Backlog::size_of(event)).sum::<usize>();
        Poll::Ready(Ok(events))
    }
}

impl Drop for Follower {
    fn drop(&mut self) {
        self.cache.shared.state().followers.remove(&self.id);
    }
}
