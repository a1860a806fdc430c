//! A value that is read from several keys, such as a program's configuration.

use std::{
    fmt,
    panic::{AssertUnwindSafe, catch_unwind},
    sync::Arc,
};

use mainstay_client::{Error, Revision};
use tokio::{sync::watch, task::AbortHandle};

use crate::{Cache, Follower, Snapshot, panics::panicked};

/// A configuration that is reloaded from the keys of a [`Cache`] after each change. If the new keys are invalid, the
/// last valid value is kept. Clones share the task that reads the keys.
///
/// ```no_run
/// # async fn example(client: mainstay_client::Client) -> Result<(), Box<dyn std::error::Error>> {
/// use mainstay_cache::{Cache, Configuration, Snapshot};
///
/// let limit = |keys: &Snapshot| match keys.get("app/limit") {
///     Some(entry) => entry.value.to_string().parse::<u32>().map_err(|error| format!("app/limit: {error}")),
///     None => Ok(100),
/// };
/// let cache = Cache::open(&client, "app/").await?;
/// let mut limit = Configuration::new(&cache, limit)?;
/// println!("at most {}", limit.current());
/// loop {
///     match limit.next().await {
///         Ok(new) => println!("at most {new} now"),
///         Err(refused) => println!("{refused}; it stays at {}", limit.current()),
///     }
/// }
/// # }
/// ```
#[derive(Debug)]
pub struct Configuration<T> {
    state: watch::Receiver<State<T>>,
    task: Arc<Task>,
}

impl<T> Clone for Configuration<T> {
    fn clone(&self) -> Configuration<T> {
        Configuration { state: self.state.clone(), task: Arc::clone(&self.task) }
    }
}

/// The beginning of [`Refused::reason`] if the cache has ended.
const NOT_WATCHED: &str = "it is no longer being watched: ";

/// The error for keys that do not form a valid value, or that can no longer be read. [`Configuration::ended`] tells the
/// two cases apart.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub struct Refused {
    /// The revision of the keys.
    pub revision: Revision,
    /// Why they are invalid.
    pub reason: String,
}

impl fmt::Display for Refused {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Refused { revision, reason } = self;
        if reason.starts_with(NOT_WATCHED) {
            write!(f, "the configuration stays at revision {revision}, because {reason}")
        } else {
            write!(f, "the configuration at revision {revision} was rejected: {reason}")
        }
    }
}

#[derive(Debug)]
struct State<T> {
    /// The last valid value.
    value: Arc<T>,
    /// Why the newest keys were refused, if they were.
    refused: Option<Refused>,
    /// The error that ended the cache.
    ended: Option<Error>,
}

/// The task that reads the keys after each change.
#[derive(Debug)]
struct Task(AbortHandle);

impl Drop for Task {
    fn drop(&mut self) {
        self.0.abort();
    }
}

type Read<T> = Box<dyn Fn(&Snapshot) -> Result<T, Refused> + Send>;

/// Wraps `read`, so that its errors contain the revision.
fn reader<T, E: fmt::Display>(read: impl Fn(&Snapshot) -> Result<T, E> + Send + 'static) -> Read<T> {
    Box::new(move |keys| {
        // A panic must not end this task, or `next` would return immediately on every call.
        let value = catch_unwind(AssertUnwindSafe(|| read(keys).map_err(|error| error.to_string())));
        let value = value.unwrap_or_else(|panic| Err(panicked("its reader", &*panic)));
        value.map_err(|reason| Refused { revision: keys.revision(), reason })
    })
}

impl<T: Send + Sync + 'static> Configuration<T> {
    /// Reads the keys now, and again after each change.
    ///
    /// # Errors
    /// Fails if the current keys are invalid, because there is no earlier value.
    pub fn new<E: fmt::Display>(
        cache: &Cache,
        read: impl Fn(&Snapshot) -> Result<T, E> + Send + 'static,
    ) -> Result<Configuration<T>, Refused> {
        let keys = cache.any();
        let read = reader(read);
        let value = read(&keys)?;
        Ok(Configuration::follow(
            cache,
            &keys,
            State { value: Arc::new(value), refused: None, ended: None },
            read,
        ))
    }

    /// Like [`Configuration::new`], but uses `default` until there is a valid value.
    #[must_use]
    pub fn with_default<E: fmt::Display>(
        cache: &Cache,
        default: T,
        read: impl Fn(&Snapshot) -> Result<T, E> + Send + 'static,
    ) -> Configuration<T> {
        let keys = cache.any();
        let read = reader(read);
        let (value, refused) = match read(&keys) {
            Ok(value) => (value, None),
            Err(refused) => (default, Some(refused)),
        };
        Configuration::follow(cache, &keys, State { value: Arc::new(value), refused, ended: None }, read)
    }

    fn follow(cache: &Cache, keys: &Snapshot, first: State<T>, read: Read<T>) -> Configuration<T> {
        let (sender, state) = watch::channel(first);
        let (cache, follower) = (cache.clone(), cache.follow_from(keys));
        let task = tokio::spawn(async move {
            let error = follow(&cache, follower, read, &sender).await;
            let reason = format!("{NOT_WATCHED}{error}");
            let refused = Refused { revision: cache.any().revision(), reason };
            sender.send_modify(|state| {
                state.refused = Some(refused);
                state.ended = Some(error);
            });
            // Keeps the sender alive. Otherwise `next` would return the same error again and again.
            std::future::pending::<()>().await;
        });
        Configuration { state, task: Arc::new(Task(task.abort_handle())) }
    }

    /// The last valid value.
    #[must_use]
    pub fn current(&self) -> Arc<T> {
        Arc::clone(&self.state.borrow().value)
    }

    /// Why the newest keys were refused; `None` if the current value is up to date.
    #[must_use]
    pub fn refused(&self) -> Option<Refused> {
        self.state.borrow().refused.clone()
    }

    /// The error that has ended the watch of the keys, such as a lost permission; `None` while they are watched, even
    /// if the store is unreachable. After such an error the value never changes: open a new [`Cache`].
    #[must_use]
    pub fn ended(&self) -> Option<Error> {
        self.state.borrow().ended.clone()
    }

    /// Waits for a change since the last call, and returns the new value. Cancel-safe.
    ///
    /// # Errors
    /// Returns why the newest keys are invalid, or once that the watch has [ended](Configuration::ended).
    /// [`Configuration::current`] does not change in these cases.
    pub async fn next(&mut self) -> Result<Arc<T>, Refused> {
        // This cannot fail, because the sender lives as long as the task, which `self` keeps alive.
        let _ = self.state.changed().await;
        let state = self.state.borrow_and_update();
        match &state.refused {
            Some(refused) => Err(refused.clone()),
            None => Ok(Arc::clone(&state.value)),
        }
    }
}

/// Reads the keys after each change. Returns the error that ended the cache.
async fn follow<T>(
    cache: &Cache,
    mut follower: Follower,
    read: Read<T>,
    sender: &watch::Sender<State<T>>,
) -> Error {
    loop {
        match follower.next().await {
            Ok(_) => {}
            Err(Error::Compacted { .. }) => follower = cache.follow_from(&cache.any()),
            Err(error) => return error,
        }
        // This is the newest state, so several changes may be combined.
        let new = read(&cache.any());
        sender.send_modify(|state| match new {
            Ok(value) => *state = State { value: Arc::new(value), refused: None, ended: None },
            Err(refused) => state.refused = Some(refused),
        });
    }
}
