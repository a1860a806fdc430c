//! Typed copies of all keys with a prefix, and handlers for their changes.

use std::{
    collections::BTreeMap,
    fmt,
    panic::{AssertUnwindSafe, catch_unwind},
    sync::{Arc, Mutex, MutexGuard, PoisonError, Weak},
};

use mainstay_cache::{Cache, Follower, Snapshot, panics::panicked};
use mainstay_client::{Client, Entry, Error, Key, Revision};
use tokio::{sync::watch, task::AbortHandle};

use crate::store::{Change, Decode, Index, Store, View};

/// A typed cache of all keys with a prefix, kept in sync with the store. Clones share the cache, which stops when the
/// last clone is dropped.
pub struct Informer<T>(Arc<Inner<T>>);

struct Inner<T> {
    cache: Cache,
    shared: Arc<Shared<T>>,
    task: AbortHandle,
}

impl<T> Drop for Inner<T> {
    fn drop(&mut self) {
        self.task.abort();
    }
}

impl<T> Clone for Informer<T> {
    fn clone(&self) -> Informer<T> {
        Informer(Arc::clone(&self.0))
    }
}

impl<T> fmt::Debug for Informer<T> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Informer").field("prefix", self.0.cache.prefix()).finish_non_exhaustive()
    }
}

/// The decoder and the indexes of an [`Informer`].
///
/// ```no_run
/// # async fn example(client: mainstay_client::Client) -> Result<(), mainstay_client::Error> {
/// use mainstay_controller::{Index, Options};
///
/// // The value is the name of the machine that runs the job, such as `worker-7`.
/// let by_machine = Index::new(|job: &mainstay_controller::Object<String>| [job.value.clone()]);
/// let jobs = Options::new(|entry| entry.value.to_str().map(str::to_owned));
/// let jobs = jobs.index(&by_machine).open(&client, "jobs/").await?;
/// for job in jobs.view().find(&by_machine, "worker-7") {
///     println!("{}", job.key);
/// }
/// # Ok(())
/// # }
/// ```
#[must_use = "call `open` to create the informer"]
pub struct Options<T> {
    decode: Decode<T>,
    indexes: Vec<Index<T>>,
    cache: mainstay_cache::Options,
}

impl<T> fmt::Debug for Options<T> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Options").field("cache", &self.cache).finish_non_exhaustive()
    }
}

impl<T: Send + Sync + 'static> Options<T> {
    /// `decode` converts an entry into a value, or returns the reason why it cannot.
    pub fn new<E: fmt::Display>(
        decode: impl Fn(&Entry) -> Result<T, E> + Send + Sync + 'static,
    ) -> Options<T> {
        let decode = move |entry: &Entry| decode(entry).map_err(|error| error.to_string());
        Options { decode: Box::new(decode), indexes: Vec::new(), cache: mainstay_cache::Options::new() }
    }

    /// Adds an index, for [`View::find`].
    pub fn index(mut self, index: &Index<T>) -> Options<T> {
        self.indexes.push(index.clone());
        self
    }

    /// Sets the options of the underlying cache.
    pub fn cache(mut self, cache: mainstay_cache::Options) -> Options<T> {
        self.cache = cache;
        self
    }

    /// Reads all keys with a prefix, and then follows their changes.
    ///
    /// # Errors
    /// Fails for the same reasons as a list or a watch.
    pub async fn open(self, client: &Client, prefix: impl Into<Key>) -> Result<Informer<T>, Error> {
        let prefix = prefix.into();
        let cache = self.cache.open(client, &prefix).await?;
        Ok(self.over(&cache, prefix))
    }

    /// Builds an informer on an existing cache, for the keys with a prefix. This adds no load on the store.
    pub fn over(self, cache: &Cache, prefix: impl Into<Key>) -> Informer<T> {
        let all = cache.any();
        let mut store = Store::new(self.decode, prefix.into(), self.indexes);
        store.replace(all.revision(), all.iter());
        let shared = Arc::new(Shared {
            store: Mutex::new(store),
            handlers: Mutex::default(),
            seen: watch::channel(Position::of(&all)).0,
            over: watch::channel(None).0,
        });
        let follower = cache.follow_from(&all).with_progress();
        let task = tokio::spawn(follow(cache.clone(), follower, Ending(Arc::clone(&shared))));
        Informer(Arc::new(Inner { cache: cache.clone(), shared, task: task.abort_handle() }))
    }
}

/// Applies the changes from the cache.
async fn follow<T>(cache: Cache, mut follower: Follower, shared: Ending<T>) {
    loop {
        let restores = shared.0.seen.borrow().restores;
        match follower.next().await {
            Ok(changes) => {
                let position = Position { restores, revision: changes.revision };
                shared.0.change(position, |store| store.apply(&changes));
            }
            // The next changes are no longer in the cache, so resume from the cache's current state.
            Err(Error::Compacted { .. }) => {
                let all = cache.any();
                follower = cache.follow_from(&all).with_progress();
                shared.0.change(Position::of(&all), |store| {
                    if all.restores() == restores {
                        store.replace(all.revision(), all.iter())
                    } else {
                        store.restore(all.revision(), all.iter())
                    }
                });
            }
            Err(error) => return shared.0.end(error),
        }
    }
}

/// A state of the cache. Later states are greater, even if a restore has lowered the revision.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
struct Position {
    restores: u64,
    revision: Revision,
}

impl Position {
    fn of(snapshot: &Snapshot) -> Position {
        Position { restores: snapshot.restores(), revision: snapshot.revision() }
    }
}

/// Tells waiting readers that the informer's task has exited, even after a panic.
struct Ending<T>(Arc<Shared<T>>);

impl<T> Drop for Ending<T> {
    fn drop(&mut self) {
        self.0.end(if std::thread::panicking() {
            Error::Panicked { reason: "the informer panicked while it replaced an object".to_owned() }
        } else {
            Error::Unavailable { reason: "the runtime of the informer has shut down".to_owned() }
        });
    }
}

type Callback<T> = Box<dyn Fn(&Change<T>) + Send + Sync>;

/// A handler, and its first panic.
struct Handle<T> {
    call: Callback<T>,
    panic: watch::Sender<Option<Error>>,
}

impl<T> Handle<T> {
    /// A panic must not stop the informer, which other handlers and readers share.
    fn call(&self, change: &Change<T>) {
        if let Err(panic) = catch_unwind(AssertUnwindSafe(|| (self.call)(change))) {
            let reason = panicked(&format!("the handler of {}", change.key), &*panic);
            keep_first(&self.panic, Error::Panicked { reason });
        }
    }
}

fn keep_first(errors: &watch::Sender<Option<Error>>, error: Error) {
    errors.send_if_modified(|kept| {
        let is_first = kept.is_none();
        kept.get_or_insert(error);
        is_first
    });
}

struct Shared<T> {
    store: Mutex<Store<T>>,
    /// Locked while handlers are called, so that each handler gets every change once and in order.
    handlers: Mutex<BTreeMap<u64, Handle<T>>>,
    /// All changes up to this position have been applied to `store`, and all handlers were called for them.
    seen: watch::Sender<Position>,
    /// The error that stopped the informer.
    over: watch::Sender<Option<Error>>,
}

pub(crate) fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}

impl<T> Shared<T> {
    fn change(&self, position: Position, change: impl FnOnce(&mut Store<T>) -> Vec<Change<T>>) {
        let handlers = lock(&self.handlers);
        let changes = change(&mut lock(&self.store));
        for change in &changes {
            handlers.values().for_each(|handle| handle.call(change));
        }
        self.seen.send_if_modified(|seen| {
            let later = *seen < position;
            *seen = position.max(*seen);
            later
        });
    }

    fn end(&self, error: Error) {
        keep_first(&self.over, error);
    }
}

/// A handler of an [`Informer`], created by [`Informer::handle`]. Dropping it removes the handler.
#[must_use = "the handler is removed when this is dropped"]
pub struct Handler {
    number: u64,
    from: Weak<dyn Remove>,
    panic: watch::Receiver<Option<Error>>,
}

impl Handler {
    /// Waits until the function has panicked, and returns `Panicked` with the first panic. The function has missed
    /// that change, but is still called for later ones.
    ///
    /// ```no_run
    /// # async fn example(jobs: mainstay_controller::Informer<String>) -> mainstay_client::Error {
    /// let handler = jobs.handle(|change| println!("{}", change.key));
    /// tokio::select! {
    ///     error = handler.panicked() => error,
    ///     error = jobs.ended() => error,
    /// }
    /// # }
    /// ```
    pub async fn panicked(&self) -> Error {
        match first(self.panic.clone()).await {
            Some(error) => error,
            // The informer is gone, so the function is never called again.
            None => std::future::pending().await,
        }
    }
}

impl fmt::Debug for Handler {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Handler").field("number", &self.number).finish_non_exhaustive()
    }
}

trait Remove: Send + Sync {
    fn remove(&self, number: u64);
}

impl<T: Send + Sync> Remove for Shared<T> {
    fn remove(&self, number: u64) {
        lock(&self.handlers).remove(&number);
    }
}

impl Drop for Handler {
    fn drop(&mut self) {
        if let Some(from) = self.from.upgrade() {
            from.remove(self.number);
        }
    }
}

impl<T: Send + Sync + 'static> Informer<T> {
    /// Copies all keys with a prefix. `decode` converts an entry into a value, or returns the reason why it
    /// cannot. [`Options`] also supports indexes.
    ///
    /// # Errors
    /// Fails for the same reasons as a list or a watch.
    pub async fn open<E: fmt::Display>(
        client: &Client,
        prefix: impl Into<Key>,
        decode: impl Fn(&Entry) -> Result<T, E> + Send + Sync + 'static,
    ) -> Result<Informer<T>, Error> {
        Options::new(decode).open(client, prefix).await
    }

    /// The current objects. They may be stale, for example if the store cannot be reached.
    #[must_use]
    pub fn view(&self) -> View<T> {
        lock(&self.0.shared.store).view().clone()
    }

    /// The objects at `revision` or later, for example to see your own write.
    ///
    /// # Errors
    /// As for [`Cache::at_least`].
    pub async fn at_least(&self, revision: Revision) -> Result<View<T>, Error> {
        let reached = self.0.cache.at_least(revision).await?;
        self.reach(Position { restores: reached.restores(), revision }).await
    }

    /// Waits until the changes up to a position of the cache have been applied.
    async fn reach(&self, position: Position) -> Result<View<T>, Error> {
        let mut seen = self.0.shared.seen.subscribe();
        tokio::select! {
            biased;
            // The sender lives as long as the informer, which `self` keeps alive.
            _ = seen.wait_for(|seen| *seen >= position) => {}
            error = self.ended() => return Err(error),
        }
        Ok(self.view())
    }

    /// The objects, including everything written before this call.
    ///
    /// # Errors
    /// As for [`Cache::latest`].
    pub async fn latest(&self) -> Result<View<T>, Error> {
        let latest = self.0.cache.latest().await?;
        self.reach(Position::of(&latest)).await
    }

    /// Calls a function for each existing key, and then for each change, in order. The function blocks the
    /// informer and all other handlers, so it should only record the necessary work. It must not add or
    /// remove a handler. If it panics, the informer and the other handlers continue: see [`Handler::panicked`].
    ///
    /// After the store was restored to an earlier revision, the function is called for all keys.
    pub fn handle(&self, handler: impl Fn(&Change<T>) + Send + Sync + 'static) -> Handler {
        let shared = &self.0.shared;
        let mut handlers = lock(&shared.handlers);
        let (sender, panic) = watch::channel(None);
        let handle = Handle { call: Box::new(handler), panic: sender };
        self.view().initial().for_each(|change| handle.call(&change));
        let number = handlers.last_key_value().map_or(0, |(last, _)| last + 1);
        handlers.insert(number, handle);
        let from: Arc<dyn Remove> = Arc::clone(shared) as _;
        Handler { number, from: Arc::downgrade(&from), panic }
    }

    /// Waits until the informer can no longer follow the store, and returns the reason. The informer keeps running
    /// while the store is unreachable, but stops if the store rejects its requests.
    pub async fn ended(&self) -> Error {
        let error = first(self.0.shared.over.subscribe()).await;
        error.unwrap_or_else(|| Error::Unavailable { reason: "the informer has ended".to_owned() })
    }

    /// The underlying cache.
    #[must_use]
    pub fn cache(&self) -> &Cache {
        &self.0.cache
    }
}

/// Waits for an error; `None` if the sender is dropped without one.
async fn first(mut errors: watch::Receiver<Option<Error>>) -> Option<Error> {
    errors.wait_for(Option::is_some).await.ok()?.clone()
}
