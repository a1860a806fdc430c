//! The task that fills the cache from the store.

use std::{
    sync::{Arc, atomic::Ordering},
    time::Duration,
};

use mainstay_client::Revision;
use tokio::time::{MissedTickBehavior, interval, sleep};

use super::{
    shared::Shared,
    state::{BRIEF_TIME, State},
};
use crate::{
    backend::{Backend, Feed, Span},
    error::Error,
    keys::end_of,
    snapshot::Snapshot,
};

/// Maximum random pause before the first relist. It doubles with each failure.
const RELIST_PAUSE: Duration = Duration::from_millis(500);
const DOUBLINGS_MAX: u32 = 6;
/// The interval at which old history is discarded.
const TICK: Duration = Duration::from_secs(10);

/// The keys that a cache follows.
#[derive(Clone, Debug)]
pub(crate) struct Source {
    pub(crate) backend: Arc<dyn Backend>,
    /// The length of the prefix that is the same for all resources.
    pub(crate) root: usize,
    /// Ends with a slash.
    pub(crate) prefix: String,
}

impl Source {
    /// Lists the keys, and opens a watch that continues from there.
    pub(super) async fn begin(&self, at: Option<Revision>) -> Result<(Snapshot, Box<dyn Feed>), Error> {
        let start = self.prefix.clone().into_bytes();
        let end = end_of(self.prefix.as_bytes());
        let (revision, entries) = self.backend.list(Span { start, end, at, limit: usize::MAX }).await?;
        let watch = self.backend.watch(&self.prefix, revision, false).await?;
        Ok((State::sort(self.root, revision, entries), watch))
    }

    /// # Errors
    /// Only errors that a retry would not fix.
    async fn begin_again(&self) -> Result<(Snapshot, Box<dyn Feed>), Error> {
        let mut failures = 0;
        loop {
            // The random pause spreads the load, because many servers may need to relist at the same time.
            let part = kube_model::random::jitter() % 1024;
            sleep(RELIST_PAUSE * (1 << failures) * part / 1024).await;
            match self.begin(None).await {
                Err(Error::Compacted { .. } | Error::Unavailable { .. }) => {
                    failures = (failures + 1).min(DOUBLINGS_MAX);
                }
                begun => return begun,
            }
        }
    }
}

/// Applies the changes from the watch, which handles broken connections itself. If the next revisions were compacted,
/// or the store was restored to an earlier revision, the keys are listed again.
pub(super) async fn run(source: Source, mut watch: Box<dyn Feed>, shared: Arc<Shared>) {
    let mut ticks = interval(TICK);
    ticks.set_missed_tick_behavior(MissedTickBehavior::Delay);
    let mut releases = interval(BRIEF_TIME);
    releases.set_missed_tick_behavior(MissedTickBehavior::Delay);
    let error = loop {
        shared.trusted.store(watch.reports_progress(), Ordering::Relaxed);
        // Changes can be read again only from a store that reports progress.
        let may_release = {
            let state = shared.state();
            if state.is_too_large() {
                break Error::Compacted { oldest: state.newest.revision };
            }
            watch.reports_progress() && state.has_brief_changes
        };
        tokio::select! {
            changes = watch.next() => {
                match changes {
                    Ok(changes) => shared.change(|state, now| state.apply(changes, now)),
                    Err(Error::Compacted { .. }) => match relist(&source, &shared).await {
                        Ok(next) => watch = next,
                        Err(error) => break error,
                    },
                    Err(error) => break error,
                }
                shared.silent.store(false, Ordering::Relaxed);
            }
            () = shared.ask.notified() => {
                if shared.state().is_outdated {
                    match relist(&source, &shared).await {
                        Ok(next) => watch = next,
                        Err(error) => break error,
                    }
                }
                watch.ask_progress();
            }
            _ = releases.tick(), if may_release => shared.change(State::release),
            _ = ticks.tick() => {
                shared.change(State::tick);
                shared.by_node.drop_unused();
            }
        }
    };
    shared.change(|state, _| {
        state.over = Some(error);
        state.end_readers();
    });
}

/// Fills the cache from a new list, and returns the watch that continues from there.
async fn relist(source: &Source, shared: &Shared) -> Result<Box<dyn Feed>, Error> {
    let (list, watch) = source.begin_again().await?;
    shared.change(|state, _| state.replace(list));
    Ok(watch)
}
