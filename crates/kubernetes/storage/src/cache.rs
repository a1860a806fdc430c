//! The watch cache: a copy of all objects, with a history and watchers for each resource.
//!
//! One watch of the store feeds all resources. So a single revision describes the progress of all resources, and
//! transactions appear atomically.

mod backfill;
mod by_node;
mod feed;
mod readers;
mod shared;
mod sizes;
mod state;

use std::{
    sync::{Arc, atomic::Ordering},
    time::Duration,
};

use kube_model::{catalog::Resource, selector::Selector};
use mainstay_client::Revision;
use tokio::time::{sleep, timeout};

pub(crate) use self::{feed::Source, state::Histories};
use self::{readers::Running, shared::Shared, state::State};
pub use self::{
    readers::{Follower, Watcher},
    sizes::cached_bytes,
    state::Statistics,
};
use crate::{
    error::Error,
    keys::resource_prefix,
    snapshot::{Objects, Snapshot},
    watchers::{Scope, selected_node},
};

/// How long a reader waits for a revision that the cache has not reached.
const WAIT_MAX: Duration = Duration::from_secs(3);
/// Interval at which a waiting reader requests progress again.
const ASK_AGAIN: Duration = Duration::from_millis(50);

/// Clones share the cache, and it stops when the last one is dropped.
#[derive(Clone, Debug)]
pub struct Cache {
    source: Source,
    running: Arc<Running>,
}

/// How far a cache has followed the store.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Position {
    lists: u64,
    revision: Revision,
}

impl Cache {
    /// Reads the keys, at a revision or in their current state, and then follows their changes in a task on the current
    /// runtime.
    pub(crate) async fn open(
        source: Source,
        at: Option<Revision>,
        histories: Histories,
    ) -> Result<Cache, Error> {
        let (list, watch) = source.begin(at).await?;
        let mut state = State::new(source.root, histories);
        state.replace(list);
        let shared = Arc::new(Shared::new(state, watch.reports_progress()));
        let feed = tokio::spawn(feed::run(source.clone(), watch, Arc::clone(&shared))).abort_handle();
        Ok(Cache { source, running: Arc::new(Running { shared, feed }) })
    }

    fn shared(&self) -> &Shared {
        &self.running.shared
    }

    /// The current content. It may be old, for example if the store cannot be reached.
    pub fn any(&self) -> Snapshot {
        self.shared().state().newest.clone()
    }

    /// A state that is not older than `revision`, for example to see one's own write.
    ///
    /// # Errors
    /// `Unavailable` if the revision does not arrive in time.
    pub async fn at_least(&self, revision: Revision) -> Result<Snapshot, Error> {
        self.wait(revision).await?;
        Ok(self.any())
    }

    /// The objects of the resource that `prefix` belongs to, at a revision.
    ///
    /// # Errors
    /// `Compacted` if the cache no longer has this state, or as for [`Cache::at_least`].
    pub async fn exactly(&self, prefix: &str, revision: Revision) -> Result<Objects, Error> {
        self.wait(revision).await?;
        if revision >= self.shared().state().expired {
            self.reach_back(prefix, revision).await;
        }
        self.shared().state().at(prefix.as_bytes(), revision)
    }

    /// A state that includes everything written before this call. It costs one small read of the store.
    ///
    /// # Errors
    /// `Unavailable` if that state does not arrive in time. `Unsupported` if the store cannot report reliably that a
    /// watch is complete: etcd before 3.5.13 may report it too early, and etcd's gRPC proxy never does.
    pub async fn latest(&self) -> Result<Snapshot, Error> {
        let before = self.position();
        self.catch_up(before, self.source.backend.revision(&self.source.prefix).await?).await
    }

    pub(crate) fn position(&self) -> Position {
        let state = self.shared().state();
        Position { lists: state.lists, revision: state.newest.revision }
    }

    /// Filters out the objects of other nodes, if a list across all namespaces selects one node. The first call for a
    /// resource decodes all its objects.
    pub async fn narrow(
        &self,
        resource: &Resource,
        prefix: &str,
        selector: &Selector,
        objects: Objects,
    ) -> Objects {
        match selected_node(resource, selector) {
            Some(node) if resource_prefix(self.source.root, prefix.as_bytes()) == prefix.as_bytes() => {
                self.shared().by_node.on_node(resource, prefix.as_bytes(), objects, node).await
            }
            _ => objects,
        }
    }

    /// The second half of [`Cache::latest`]. `revision` is the store's current revision, and was read after `known`.
    pub(crate) async fn catch_up(&self, known: Position, revision: Revision) -> Result<Snapshot, Error> {
        if revision < known.revision {
            self.relist(known).await?;
        }
        let Source { backend, prefix, .. } = &self.source;
        let before = *self.shared().seen.borrow();
        if before < revision {
            self.check_current()?;
        }
        match self.at_least(revision).await {
            Err(error @ Error::Unavailable { .. }) => {
                // If the store itself is unreachable, the watch is not at fault, and this read fails with the store's
                // error.
                backend.revision(prefix).await?;
                self.shared().silent.store(*self.shared().seen.borrow() == before, Ordering::Relaxed);
                Err(self.check_current().err().unwrap_or(error))
            }
            latest => latest,
        }
    }

    /// Has the objects of a restored store listed again, unless that has happened since `known`.
    async fn relist(&self, known: Position) -> Result<(), Error> {
        let mut seen = self.shared().seen.subscribe();
        let listed = timeout(WAIT_MAX, async {
            loop {
                {
                    let mut state = self.shared().state();
                    if state.lists != known.lists {
                        return Ok(());
                    }
                    state.over.clone().map_or(Ok(()), Err)?;
                    state.is_outdated = true;
                }
                self.shared().ask.notify_one();
                // This cannot fail, because `self` keeps the sender alive.
                let _ = seen.changed().await;
            }
        });
        let reason = "it was restored to an earlier revision, and the cache is being filled again";
        listed.await.unwrap_or_else(|_| Err(Error::Unavailable { reason: reason.to_owned() }))
    }

    /// Checks that [`Cache::latest`] would also work while the cache is behind.
    ///
    /// # Errors
    /// As for [`Cache::latest`].
    pub async fn check_progress(&self) -> Result<(), Error> {
        self.latest().await?;
        self.check_current()
    }

    fn check_current(&self) -> Result<(), Error> {
        let reason = if !self.shared().trusted.load(Ordering::Relaxed) {
            "etcd before 3.5.13 can report watch progress too early: upgrade the store"
        } else if self.shared().silent.load(Ordering::Relaxed) {
            // This requests progress again, so that a later call may succeed.
            self.shared().ask.notify_one();
            "the store does not report watch progress, as with etcd's gRPC proxy: connect directly to the etcd members"
        } else {
            return Ok(());
        };
        Err(Error::Unsupported { reason: reason.to_owned() })
    }

    /// Waits until all changes up to a revision have been received.
    async fn wait(&self, revision: Revision) -> Result<(), Error> {
        let mut seen = self.shared().seen.subscribe();
        if *seen.borrow_and_update() >= revision {
            return Ok(());
        }
        let waited = timeout(WAIT_MAX, async {
            while *seen.borrow_and_update() < revision {
                self.shared().state().over.clone().map_or(Ok(()), Err)?;
                // Without changes, only a progress reply shows that nothing is missing.
                self.shared().ask.notify_one();
                tokio::select! {
                    _ = seen.changed() => {}
                    () = sleep(ASK_AGAIN) => {}
                }
            }
            Ok(())
        });
        waited.await.unwrap_or_else(|_| {
            let reason =
                format!("the cache has not reached revision {revision}, it is at {}", *seen.borrow());
            Err(Error::Unavailable { reason })
        })
    }

    /// Extends the history of the resource that `prefix` belongs to back to a revision, if the store still has the
    /// changes, and they predate the cache's initial list or belong to a brief history.
    pub async fn reach_back(&self, prefix: &str, revision: Revision) {
        Box::pin(backfill::run(&self.source, &self.running.shared, prefix, revision)).await;
    }

    /// Watches the changes after a revision, below the prefix of a resource or of one of its namespaces.
    ///
    /// # Errors
    /// `Compacted` if they are no longer in the history.
    pub fn watch(&self, prefix: &str, scope: Scope, after: Revision) -> Result<Watcher, Error> {
        Watcher::new(Arc::clone(&self.running), prefix, scope, after)
    }

    /// The current content, and all later changes. Changes to the resources with these paths, such as `leases`, are
    /// skipped, so that they do not wake the follower's thread.
    pub fn follow(&self, skipped: &[&str]) -> (Snapshot, Follower) {
        let root = &self.source.prefix[..self.source.root];
        Follower::new(
            Arc::clone(&self.running),
            skipped.iter().map(|path| format!("{root}{path}/").into_bytes()).collect(),
        )
    }

    /// The memory of all current objects, in bytes.
    pub fn bytes(&self) -> usize {
        self.shared().state().sizes.total
    }

    /// The part of [`Cache::bytes`] in the namespace of a key, or in its resource if that has no namespaces.
    pub fn bytes_beside(&self, key: &str) -> usize {
        self.shared().state().sizes.of_tenant(self.source.root, key.as_bytes())
    }

    /// The statistics of the resource that `prefix` belongs to.
    pub fn statistics(&self, prefix: &str) -> Statistics {
        let state = self.shared().state();
        let revision = state.newest.revision;
        let Some(resource) = state.resources.get(prefix.as_bytes()) else {
            return Statistics { revision, ..Statistics::default() };
        };
        Statistics {
            revision,
            objects: state.newest.objects(prefix).tree.len(),
            watchers: resource.watchers.len(),
            history: resource.history.len(),
            ..resource.statistics
        }
    }
}

#[cfg(test)]
mod tests;
