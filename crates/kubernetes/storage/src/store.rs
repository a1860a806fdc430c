//! The store as the API server uses it: keys of objects, reads, conditional writes, and the cache.

mod overrides;
mod own_writes;

use std::{
    fmt::Debug,
    sync::{Arc, Mutex},
    time::{Duration, Instant},
};

use kube_model::{catalog::Storage, status::Status};
use mainstay_client::{Client, Entry, LeaseId, Revision, Value};
use os::IgnorePoison;

pub use self::overrides::Followers;
use self::own_writes::OwnWrites;
use crate::{
    backend::{Answer, Backend, Outcome, Span, Write},
    cache::{Cache, Histories, Source, cached_bytes},
    cluster::Cluster,
    error::Error,
    frozen::Frozen,
    gate::{Gate, Gated},
    keys::{end_of, resource_prefix},
    memory::Memory,
    object::Object,
    snapshot::{Objects, Snapshot},
};

/// Limits for a shared lease: its age, and the number of objects attached to it. The values are the same as in
/// Kubernetes.
const SHARED_LEASE_TIME: Duration = Duration::from_secs(60);
const SHARED_LEASE_OBJECTS: usize = 1000;

/// Is notified of each request to the store.
pub trait Observer: Debug + Send + Sync {
    /// `operation` is Kubernetes' name for the request, and `path` is the path of the resource.
    fn request(&self, operation: &'static str, path: &str, time: Duration, has_failed: bool);

    /// Called when a list has waited for the cache. For a consistent list, `consistent` says whether the wait
    /// succeeded.
    fn waited(&self, path: &str, time: Duration, consistent: Option<bool>);
}

/// How a store is opened.
#[derive(Clone, Debug)]
pub struct Options {
    /// The prefix of all keys, with a leading slash and without a trailing one.
    pub prefix: String,
    /// The paths of resources whose lists and watches are served by the store instead of the cache.
    pub uncached: Vec<String>,
    /// The paths of resources with large objects that rarely change. The cache keeps their replaced objects only until
    /// its watchers have seen the change, and reads them from the store again if necessary.
    pub brief_history: Vec<String>,
    /// The memory for the histories of all resources together, in bytes.
    pub history_bytes_max: Option<usize>,
    /// Is notified of each request.
    pub observer: Option<Arc<dyn Observer>>,
    /// Can hold back values that are read.
    pub gate: Option<Arc<dyn Gate>>,
}

impl Default for Options {
    fn default() -> Options {
        Options {
            prefix: "/registry".to_owned(),
            uncached: Vec::new(),
            brief_history: Vec::new(),
            history_bytes_max: None,
            observer: None,
            gate: None,
        }
    }
}

/// The state of the store that a read shows.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum At {
    /// The current state, which includes all earlier writes.
    Latest,
    /// The state of the cache, which can be slightly stale.
    Any,
    /// Any state that is at least as new as this revision.
    NotOlder(i64),
    /// The state at this revision.
    Exactly(i64),
}

/// The objects below one prefix. Clones share everything.
#[derive(Clone, Debug)]
pub struct Store {
    /// A copy of all objects, except those that [another store](Store::of) keeps.
    pub cache: Cache,
    backend: Arc<dyn Backend>,
    options: Arc<Options>,
    /// The shared lease, when it was granted, and the number of its objects.
    lease: Arc<Mutex<Option<(LeaseId, Instant, usize)>>>,
    own_writes: Arc<OwnWrites>,
    /// Other stores, each with the paths of the resources that it keeps.
    overrides: Arc<[(Vec<String>, Store)]>,
}

/// The state of a key according to the cache.
#[derive(Debug)]
pub enum Likely {
    /// The key has this entry.
    Present(Entry),
    /// The key does not exist.
    Absent,
    /// This server may have written the key since.
    Unknown,
}

impl Store {
    /// Opens the store in a cluster. A task on the current runtime fills the cache.
    ///
    /// # Errors
    /// When the objects cannot be listed or watched.
    pub async fn open(client: Client, options: Options) -> Result<Store, Error> {
        Store::over(Arc::new(Cluster::new(client)), options).await
    }

    /// A store that shows these keys, and refuses all writes.
    ///
    /// # Errors
    /// When the gate refuses a value.
    pub async fn frozen(keys: Frozen, options: Options) -> Result<Store, Error> {
        Store::over(Arc::new(keys), options).await
    }

    /// An empty store in memory, for tests.
    pub async fn in_memory(options: Options) -> Store {
        Store::over(Arc::new(Memory::default()), options).await.expect("memory can always be read")
    }

    /// The same store with a new cache, as after a server restart.
    ///
    /// # Errors
    /// As for [`Store::open`].
    pub async fn reopen(&self) -> Result<Store, Error> {
        Store::over(Arc::clone(&self.backend), Options { gate: None, ..Options::clone(&self.options) }).await
    }

    async fn over(mut backend: Arc<dyn Backend>, options: Options) -> Result<Store, Error> {
        if let Some(gate) = options.gate.clone() {
            backend = Arc::new(Gated { backend, gate });
        }
        let prefix = format!("{}/", options.prefix);
        let prefixes =
            |paths: &[String]| paths.iter().map(|path| format!("{prefix}{path}/").into()).collect();
        let histories = Histories {
            none: prefixes(&options.uncached),
            brief: prefixes(&options.brief_history),
            bytes_max: options.history_bytes_max,
            object_bytes_max: None,
        };
        let source = Source { backend: Arc::clone(&backend), root: prefix.len(), prefix };
        let cache = Cache::open(source, None, histories).await?;
        Ok(Store {
            cache,
            backend,
            options: Arc::new(options),
            lease: Arc::default(),
            own_writes: Arc::default(),
            overrides: Arc::default(),
        })
    }

    /// The key prefix of a resource's objects, in one namespace or in all of them.
    pub fn prefix_of(&self, storage: &Storage, namespace: &str) -> String {
        match namespace {
            "" => [&self.options.prefix, "/", &storage.path, "/"].concat(),
            _ => [&self.options.prefix, "/", &storage.path, "/", namespace, "/"].concat(),
        }
    }

    /// The key of an object. The namespace is empty for cluster-scoped objects.
    pub fn key(&self, storage: &Storage, namespace: &str, name: &str) -> String {
        self.prefix_of(storage, namespace) + name
    }

    /// A key for data of the server that is not an object.
    pub fn own_key(&self, name: &str) -> String {
        format!("{}/{name}", self.options.prefix)
    }

    /// The path of the resource that a key belongs to.
    pub fn path_of<'k>(&self, key: &'k str) -> &'k str {
        let root = self.options.prefix.len() + 1;
        let end = resource_prefix(root, key.as_bytes()).len();
        key.get(root..end).unwrap_or_default().trim_end_matches('/')
    }

    /// Whether the cache serves the lists and watches below a prefix.
    pub fn is_cached(&self, prefix: &str) -> bool {
        !self.options.uncached.iter().any(|path| path == self.path_of(prefix))
    }

    async fn observed<T>(&self, operation: &'static str, key: &str, request: Answer<T>) -> Result<T, Error> {
        let begun = Instant::now();
        let result = request.await;
        if let Some(observer) = &self.options.observer {
            let has_failed = !matches!(result, Ok(_) | Err(Error::Conflict { .. }));
            observer.request(operation, self.path_of(key), begun.elapsed(), has_failed);
        }
        result
    }

    /// Checks that the store answers. The read is linearizable, so a quorum has to respond.
    ///
    /// # Errors
    /// The reason why it does not answer.
    pub async fn answers(&self) -> Result<(), Error> {
        self.backend.get(&self.own_key("health")).await.map(drop)
    }

    /// The current entry of a key, from the store itself.
    ///
    /// # Errors
    /// When the store does not answer.
    pub async fn get(&self, key: impl AsRef<str>) -> Result<Option<Entry>, Error> {
        self.observed("get", key.as_ref(), self.of(key.as_ref()).backend.get(key.as_ref())).await
    }

    /// What the cache says about a key. Another server may have changed it since, so a write that builds on the answer
    /// must compare the key's revision.
    pub fn likely(&self, key: &str) -> Likely {
        let store = self.of(key);
        let state = store.cache.any();
        if state.revision() < store.own_writes.latest(key) {
            return Likely::Unknown;
        }
        state.get(key).cloned().map_or(Likely::Absent, Likely::Present)
    }

    /// # Errors
    /// `OutcomeUnknown` if the write may have happened. Any other error means that nothing was written.
    pub async fn commit(&self, mut write: Write) -> Result<Outcome, Error> {
        if self.is_elsewhere(&write.seen.0) && !self.commit_others(&mut write).await? {
            return Ok(Outcome::Outdated);
        }
        let key = write.seen.0.clone();
        let operation = if write.seen.1.0 == 0 { "create" } else { "update" };
        let store = self.of(&key);
        let outcome = self.observed(operation, &key, store.backend.commit(write)).await;
        if let Ok(Outcome::Written(revision)) = outcome {
            store.own_writes.note(&key, revision);
        }
        if matches!(outcome, Err(Error::LeaseNotFound)) {
            // A restored store does not have the shared lease.
            *store.lease.lock().ignore_poison() = None;
        }
        outcome
    }

    /// Replaces a key that was last written at `revision`.
    ///
    /// # Errors
    /// `Conflict`, without the current entry, if the revision differs. Otherwise as for [`Store::commit`].
    pub async fn update_if(
        &self,
        key: String,
        revision: Revision,
        value: impl Into<Value>,
    ) -> Result<Revision, Error> {
        match self.commit(Write::new((key, revision), value)).await? {
            Outcome::Written(revision) => Ok(revision),
            Outcome::Changed { .. } | Outcome::Outdated => Err(Error::Conflict { current: None }),
        }
    }

    /// Deletes a key that was last written at `revision`.
    ///
    /// # Errors
    /// `Conflict` if the revision differs. Otherwise as for [`Store::commit`].
    pub async fn delete_if(&self, key: impl AsRef<str>, revision: Revision) -> Result<Revision, Error> {
        let key = key.as_ref();
        let store = self.of(key);
        let deleted = self.observed("delete", key, store.backend.delete_if(key, revision)).await?;
        store.own_writes.note(key, deleted);
        Ok(deleted)
    }

    /// A new lease. Its keys are deleted after `ttl`.
    ///
    /// # Errors
    /// When the store does not answer.
    pub async fn lease(&self, ttl: Duration) -> Result<LeaseId, Error> {
        self.backend.lease(ttl).await
    }

    /// Returns a shared lease for one more object. The lease lasts for at least `ttl`. All callers must pass the same
    /// `ttl`.
    ///
    /// # Errors
    /// When the store does not answer.
    pub async fn shared_lease(&self, ttl: Duration) -> Result<LeaseId, Error> {
        let shared = || self.lease.lock().ignore_poison();
        if let Some((lease, since, objects)) = shared().as_mut() {
            *objects += 1;
            if since.elapsed() < SHARED_LEASE_TIME && *objects <= SHARED_LEASE_OBJECTS {
                return Ok(*lease);
            }
        }
        let lease = self.lease(ttl + SHARED_LEASE_TIME).await?;
        *shared() = Some((lease, Instant::now(), 1));
        Ok(lease)
    }

    /// Discards the store's history before a revision.
    ///
    /// # Errors
    /// `Compacted` if that has been done already.
    pub async fn compact(&self, revision: Revision) -> Result<(), Error> {
        self.backend.compact(revision).await
    }

    /// All objects, from the cache. [`At::Exactly`] is served as [`At::NotOlder`].
    ///
    /// # Errors
    /// `Timeout` if the cache does not reach the revision in time.
    pub async fn state(&self, at: At) -> Result<Snapshot, Status> {
        let state = match at {
            At::Latest => self.cache.latest().await,
            At::Any => Ok(self.cache.any()),
            At::NotOlder(revision) | At::Exactly(revision) => self.cache.at_least(Revision(revision)).await,
        };
        state.map_err(|error| self.refusal(error, at))
    }

    /// The objects of a resource, with their revision. They include at least the first `limit` keys below `prefix` that
    /// are not less than `start`, and all keys if the resource [is cached](Store::is_cached). `self` must be
    /// [the store of that resource](Store::of).
    ///
    /// # Errors
    /// `Expired` if the revision has been compacted, `Timeout` if the cache does not reach it in time.
    pub async fn list(
        &self,
        prefix: &str,
        start: &str,
        limit: usize,
        at: At,
    ) -> Result<(Revision, Objects), Status> {
        if !self.is_cached(prefix) {
            let at_revision = self.reached(at).await?;
            let span = Span {
                start: start.max(prefix).into(),
                end: end_of(prefix.as_bytes()),
                at: at_revision,
                limit,
            };
            let listed = self.observed("listWithCount", prefix, self.backend.list(span)).await;
            let (revision, entries) = listed.map_err(|error| self.refusal(error, at))?;
            let mut objects = Objects { last_change: revision, ..Objects::default() };
            entries.into_iter().for_each(|entry| drop(objects.tree.insert(Object::new(entry))));
            return Ok((revision, objects));
        }
        let known = self.cache.position();
        let current = match at {
            At::Latest => {
                self.observed("getCurrentResourceVersion", prefix, self.backend.revision(prefix)).await?
            }
            _ => Revision(0),
        };
        let begun = Instant::now();
        let own = |state: Snapshot| (state.revision, state.objects(prefix));
        let listed = match at {
            At::Any => Ok(own(self.cache.any())),
            At::Latest => self.cache.catch_up(known, current).await.map(own),
            At::NotOlder(revision) => self.cache.at_least(Revision(revision)).await.map(own),
            At::Exactly(revision) => self
                .cache
                .exactly(prefix, Revision(revision))
                .await
                .map(|objects| (Revision(revision), objects)),
        };
        if let Some(observer) = &self.options.observer {
            observer.waited(
                self.path_of(prefix),
                begun.elapsed(),
                (at == At::Latest).then_some(listed.is_ok()),
            );
        }
        listed.map_err(|error| self.refusal(error, at))
    }

    /// Estimates the memory that [`Store::list`] takes for an uncached resource.
    pub fn list_bytes(&self, prefix: &str, start: &str, limit: usize) -> usize {
        let objects = self.cache.any().objects(prefix);
        objects.range(prefix.as_bytes(), start.as_bytes()).take(limit).map(|own| cached_bytes(own)).sum()
    }

    /// A new cache for one watch of an uncached resource. It holds the keys below `prefix`, and has its own watch on
    /// the store. Half of `bytes_max` is for its history. If its objects outgrow the other half, it ends as after a compaction.
    ///
    /// # Errors
    /// As for [`Store::list`].
    pub async fn private_cache(
        &self,
        prefix: &str,
        at: At,
        bytes_max: Option<usize>,
    ) -> Result<(Snapshot, Cache), Status> {
        let backend = Arc::clone(&self.backend);
        let root = self.options.prefix.len() + 1;
        let source = Source { backend, root, prefix: prefix.to_owned() };
        let half = bytes_max.map(|bytes| bytes / 2);
        let limits = Histories { bytes_max: half, object_bytes_max: half, ..Histories::default() };
        let opened = Box::pin(Cache::open(source, self.reached(at).await?, limits));
        let cache =
            self.observed("listWithCount", prefix, opened).await.map_err(|error| self.refusal(error, at))?;
        Ok((cache.any(), cache))
    }

    /// Waits until the store has reached the revision that a read asks for. Returns the revision if the read must show
    /// exactly that state.
    async fn reached(&self, at: At) -> Result<Option<Revision>, Status> {
        match at {
            At::Latest | At::Any => Ok(None),
            At::NotOlder(_) => self.state(at).await.map(|_| None),
            At::Exactly(revision) => self.state(at).await.map(|_| Some(Revision(revision))),
        }
    }

    fn refusal(&self, error: Error, at: At) -> Status {
        let now = self.cache.any().revision().0;
        match (error, at) {
            (Error::Unavailable { .. }, At::NotOlder(wanted) | At::Exactly(wanted)) if wanted > now => {
                Status::too_large_version(wanted, now)
            }
            (Error::Compacted { oldest }, At::Exactly(wanted)) => {
                Status::expired(format!("too old resource version: {wanted} ({oldest})"))
            }
            (other, _) => other.into(),
        }
    }
}
