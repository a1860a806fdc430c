//! Controllers: their options, and the election of the process that does the work.

mod term;

pub(crate) mod attempt;

use std::{
    fmt,
    pin::pin,
    sync::{Arc, Mutex},
    time::Duration,
};

use mainstay_client::{Client, Error, Key, Leader, Value};
use tokio::time::sleep;

use self::{
    attempt::Limits,
    term::{End, Term, ended},
};
use crate::{
    Backoff, Informer, Object, Work,
    deletions::Deletions,
    source::{Of, Source},
};

/// Why processing a key failed. This can be any error.
pub type Failure = Box<dyn std::error::Error + Send + Sync>;

/// When to process a key again after a success.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Next {
    /// When something changes, or at the next periodic check ([`Controller::resync`]).
    Change,
    /// After this time, or earlier if something changes.
    After(Duration),
}

/// Brings the actual state in line with the desired state.
pub trait Reconcile: Send + Sync + 'static {
    /// Compares the desired state with the actual state, and makes the necessary changes. It is called when a key is
    /// created, changed or deleted, when an object owned by that key changes, and periodically. The call does not say
    /// what has changed, and there may be nothing to do.
    ///
    /// A key that is deleted while no process of this controller is running is not reported: use [`Controller::owns`] to
    /// find what it has left behind.
    ///
    /// The future is dropped if the process loses the leadership, or after [`Controller::timeout`]. A panic is a failure
    /// with [`Error::Panicked`].
    fn reconcile(&self, work: &Work) -> impl Future<Output = Result<Next, Failure>> + Send;

    /// Called after each failure, with the pause before the next attempt. By default, this writes to standard
    /// error.
    fn failed(&self, key: &Key, error: &Failure, pause: Duration) {
        eprintln!("{key}: {error}; retrying in {pause:?}");
    }

    /// Called while a call of `reconcile` takes long: after [`Controller::slow_after`], and then each time its duration
    /// has doubled. Such a call occupies one of the [workers](Controller::workers). By default, this writes to standard
    /// error.
    fn slow(&self, key: &Key, running: Duration) {
        eprintln!("{key}: the reconciler has been running for {running:.0?}, and occupies a worker");
    }

    /// Called when this process gains or loses the leadership, also if the future of [`Controller::run`] is dropped.
    /// Only used with [`Controller::elected`].
    fn leads(&self, _leads: bool) {}
}

/// Calls a [`Reconcile`] for each key of an [`Informer`] that needs processing.
#[must_use = "a controller does nothing until `run` is called"]
pub struct Controller {
    pub(crate) client: Client,
    /// The first source contains the keys to process.
    pub(crate) sources: Vec<Arc<dyn Source>>,
    pub(crate) workers: usize,
    pub(crate) resync: Duration,
    pub(crate) backoff: Backoff,
    pub(crate) drain: Duration,
    pub(crate) limits: Limits,
    /// Only filled if there is an election.
    pub(crate) deletions: Arc<Mutex<Deletions>>,
    election: Option<Election>,
    takeover: Duration,
}

struct Election {
    name: Key,
    value: Value,
}

/// Tells a reconciler that its process leads, until this is dropped.
struct Leading<'a, R: Reconcile>(&'a R);

impl<'a, R: Reconcile> Leading<'a, R> {
    fn new(reconciler: &'a R) -> Leading<'a, R> {
        reconciler.leads(true);
        Leading(reconciler)
    }
}

impl<R: Reconcile> Drop for Leading<'_, R> {
    fn drop(&mut self) {
        self.0.leads(false);
    }
}

impl fmt::Debug for Controller {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Controller").field("workers", &self.workers).finish_non_exhaustive()
    }
}

/// Delay before a failed election campaign is retried.
const AGAIN: Duration = Duration::from_millis(500);

impl Controller {
    /// Processes the keys of an informer. Writes use that informer's client. All other informers must use a client with
    /// the same namespace.
    pub fn new<T: Send + Sync + 'static>(informer: &Informer<T>) -> Controller {
        let concerns = Arc::new(|change: &crate::Change<T>| vec![change.key.clone()]);
        Controller {
            client: informer.cache().client().clone(),
            sources: vec![Arc::new(Of { informer: informer.clone(), concerns })],
            workers: 4,
            resync: Duration::from_secs(10 * 3600),
            backoff: Backoff::default(),
            drain: Duration::from_secs(30),
            limits: Limits { slow_after: Duration::from_secs(10), timeout: Duration::MAX },
            deletions: Arc::default(),
            election: None,
            takeover: Duration::from_secs(15),
        }
    }

    /// Adds an informer whose objects are owned by keys of the first informer. When such an object changes or is
    /// deleted, its owners are processed. `owner` returns the keys of the owners, if there are any.
    ///
    /// The owners of all existing objects are processed at the start, even if they no longer exist. This is how a
    /// controller cleans up after a key that was deleted while it was not running.
    pub fn owns<T, I, K>(
        mut self,
        informer: &Informer<T>,
        owner: impl Fn(&Object<T>) -> I + Send + Sync + 'static,
    ) -> Controller
    where
        T: Send + Sync + 'static,
        I: IntoIterator<Item = K>,
        K: Into<Key>,
    {
        let concerns = Arc::new(move |change: &crate::Change<T>| {
            change.objects().flat_map(&owner).map(Into::into).collect::<Vec<Key>>()
        });
        self.sources.push(Arc::new(Of { informer: informer.clone(), concerns }));
        self
    }

    /// Sets how many keys are processed concurrently; the default is 4. A single key is never processed
    /// concurrently.
    pub fn workers(mut self, workers: usize) -> Controller {
        self.workers = workers.max(1);
        self
    }

    /// Sets a time limit for each call of [`Reconcile::reconcile`]. A call that exceeds it is dropped, fails with
    /// [`TimedOut`](crate::TimedOut), and is retried. There is no limit by default, so calls that hang can occupy all
    /// workers. A call that blocks its thread cannot be cancelled.
    ///
    /// ```no_run
    /// # fn example(jobs: &mainstay_controller::Informer<String>) -> mainstay_controller::Controller {
    /// mainstay_controller::Controller::new(jobs).timeout(std::time::Duration::from_secs(60))
    /// # }
    /// ```
    pub fn timeout(mut self, limit: Duration) -> Controller {
        self.limits.timeout = limit;
        self
    }

    /// Sets after which time a running call is reported to [`Reconcile::slow`]; the default is 10 seconds.
    pub fn slow_after(mut self, time: Duration) -> Controller {
        self.limits.slow_after = time;
        self
    }

    /// Sets the interval at which keys without changes are processed again; the default is 10 hours.
    pub fn resync(mut self, every: Duration) -> Controller {
        self.resync = every;
        self
    }

    /// Sets the retry backoff. After an [`Undecodable`](crate::Undecodable) error, the maximum delay applies
    /// immediately, unless the value changes.
    pub fn backoff(mut self, backoff: Backoff) -> Controller {
        self.backoff = backoff;
        self
    }

    /// Sets how long running tasks may continue after shutdown begins; the default is 30 seconds.
    pub fn drain(mut self, longest: Duration) -> Controller {
        self.drain = longest;
        self
    }

    /// Elects one of several processes to do the work. `value` identifies this process to observers. If the
    /// leader dies, another process takes over ([`Controller::takeover`]). The new leader processes all keys, and the
    /// last 10,000 that it has seen deleted, because the former leader may have missed them.
    pub fn elected(self, name: impl Into<Key>, value: impl Into<Value>) -> Controller {
        Controller { election: Some(Election { name: name.into(), value: value.into() }), ..self }
    }

    /// Sets how long the other processes wait after the leader has died; the default is 15 seconds.
    pub fn takeover(mut self, after: Duration) -> Controller {
        self.takeover = after;
        self
    }

    /// Processes keys until `stop` completes, and then waits for the running tasks.
    ///
    /// # Errors
    /// Fails if an informer stops, if a function of [`Controller::owns`] panics, or if the store refuses an election.
    /// An unreachable store is not an error.
    pub async fn run<R: Reconcile>(
        self,
        reconciler: R,
        stop: impl Future<Output = ()> + Send,
    ) -> Result<(), Error> {
        let reconciler = Arc::new(reconciler);
        let mut stop = pin!(stop);
        let Some(election) = &self.election else {
            let term = Term::new(&self, Arc::clone(&reconciler), None);
            return term.run(stop, std::future::pending()).await.map(drop);
        };
        let _recording = self.sources[0].record(Arc::clone(&self.deletions));
        loop {
            let leader = tokio::select! {
                () = &mut stop => return Ok(()),
                error = ended(&self.sources) => return Err(error),
                leader = self.campaign(election) => leader?,
            };
            let leading = Leading::new(&*reconciler);
            let term = Term::new(&self, Arc::clone(&reconciler), Some(leader.fence()));
            let end = term.run(stop.as_mut(), leader.lost()).await;
            drop(leading);
            if let End::Stopped = end? {
                // If this fails, it is retried in the background.
                let _ = leader.resign().await;
                return Ok(());
            }
        }
    }

    /// Waits until this process is the leader.
    async fn campaign(&self, election: &Election) -> Result<Leader, Error> {
        loop {
            let leader = async {
                let session = self.client.session(self.takeover).await?;
                session.campaign(&election.name, election.value.clone()).await
            };
            match leader.await {
                Err(
                    Error::Lost { .. }
                    | Error::LeaseNotFound
                    | Error::Unavailable { .. }
                    | Error::OutcomeUnknown { .. },
                ) => sleep(AGAIN).await,
                leader => return leader,
            }
        }
    }
}
