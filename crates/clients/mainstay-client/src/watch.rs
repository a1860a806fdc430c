//! Watches that resume after a broken connection.

mod restored;

use futures_core::Stream;
use tokio::{
    sync::watch,
    task::JoinSet,
    time::{Instant, sleep},
};

use self::restored::is_restored;
use crate::{
    Answer, Changes, Client, Entry, Error, Keys, Revision,
    call::{Answered, Method, WATCH},
    data::revision,
    decide::{
        follow::{Follow, Heard, Known, tells_progress},
        retry::{Class, Pause},
    },
    net::{Exchange, Shape},
    stream::Unfold,
    wire::{self, WatchOrder},
};

/// The options of a watch, created by [`Client::watch`]. Awaiting them returns the [`Watch`].
#[derive(Clone, Debug)]
#[must_use = "the watch starts only when it is awaited"]
pub struct WatchOptions {
    client: Client,
    keys: Keys,
    from: Revision,
    known: Known,
    previous: bool,
    progress: bool,
}

impl WatchOptions {
    pub(crate) fn new(client: Client, keys: Keys) -> WatchOptions {
        WatchOptions {
            client,
            keys,
            from: Revision(0),
            known: Known::default(),
            previous: false,
            progress: false,
        }
    }

    /// Starts with the changes of this revision. The default is the next change.
    pub fn from(mut self, revision: Revision) -> WatchOptions {
        self.from = revision;
        self.known = Known::default();
        self
    }

    /// Starts after a revision that the store has reached, such as that of a list. Unlike [`WatchOptions::from`], this
    /// fails with `Compacted` if the store was restored to an earlier revision since.
    ///
    /// `newest` is the most recently written of the watched entries at that revision, with its value, if you have it.
    /// It reveals a restore even if the store has passed the revision again when the watch resumes.
    ///
    /// ```no_run
    /// # async fn example(client: mainstay_client::Client) -> Result<(), mainstay_client::Error> {
    /// use mainstay_client::Keys;
    ///
    /// let list = client.range(Keys::prefix("app/")).await?;
    /// let newest = list.entries.iter().max_by_key(|entry| entry.mod_revision);
    /// let mut watch = client.watch(Keys::prefix("app/")).after(list.revision, newest).await?;
    /// println!("{:?}", watch.next().await?);
    /// # Ok(())
    /// # }
    /// ```
    pub fn after(mut self, revision: Revision, newest: Option<&Entry>) -> WatchOptions {
        self.from = revision.next();
        self.known = Known { revision, sample: newest.map(|entry| (entry.key.clone(), Some(entry.clone()))) };
        self
    }

    /// Makes events contain the previous entry.
    pub fn with_previous(mut self) -> WatchOptions {
        self.previous = true;
        self
    }

    /// Makes [`Watch::next`] also report revisions without changes, from time to time and after
    /// [`Watch::ask_progress`].
    pub fn with_progress(mut self) -> WatchOptions {
        self.progress = true;
        self
    }
}

impl IntoFuture for WatchOptions {
    type Output = Result<Watch, Error>;
    type IntoFuture = Answer<Watch>;

    fn into_future(self) -> Self::IntoFuture {
        Box::pin(async move {
            let (key, range_end) = self.keys.to_wire(&self.client.namespace);
            let create = wire::WatchCreate {
                key,
                range_end,
                start_revision: 0,
                // Progress replies are always requested, so that an idle watch advances its resume revision ahead of
                // compaction.
                progress_notify: true,
                prev_kv: self.previous,
                fragment: true,
            };
            let follow =
                Follow::new(self.from, self.progress, self.client.namespace.len()).knowing(self.known);
            let mut watch = Watch {
                client: self.client,
                create,
                follow,
                wants_progress: self.progress,
                tells_progress: false,
                exchange: None,
                connected: watch::Sender::new(false),
                opening: JoinSet::new(),
                pause: Pause::default(),
                old_token: None,
                logged_in: false,
                over: None,
            };
            let begun = Instant::now();
            watch.open(false).await?;
            loop {
                if let Some(error) = watch.over.take() {
                    return Err(error);
                }
                if watch.exchange.is_some() {
                    return Ok(watch);
                }
                // The watch was refused for a temporary reason, such as an expired token. A watch that starts
                // with the next change must exist before this function returns. Otherwise it would miss later
                // writes of the caller.
                if begun.elapsed() >= watch.client.timeout {
                    let reason = "the server keeps canceling the watch".to_owned();
                    return Err(Error::Unavailable { reason });
                }
                watch.open(true).await?;
            }
        })
    }
}

/// A watch. If its connection breaks, it resumes on a new connection at the same revision, without missing or
/// repeating changes. Dropping it ends the watch.
///
/// When it resumes, it checks that the store still has that revision, and the last change that the watch has received.
/// If not, the store was restored, and the watch ends with `Compacted`.
///
/// ```no_run
/// # async fn example(client: mainstay_client::Client) -> Result<(), mainstay_client::Error> {
/// use mainstay_client::{Error, Keys};
///
/// let mut list = client.range(Keys::prefix("app/")).await?;
/// let mut watch = client.watch(Keys::prefix("app/")).after(list.revision, None).await?;
/// loop {
///     match watch.next().await {
///         Ok(changes) => println!("revision {}: {:?}", changes.revision, changes.events),
///         Err(Error::Compacted { .. }) => {
///             // The connection was lost for so long that changes were compacted: start again.
///             list = client.range(Keys::prefix("app/")).await?;
///             watch = client.watch(Keys::prefix("app/")).after(list.revision, None).await?;
///         }
///         Err(error) => return Err(error),
///     }
/// }
/// # }
/// ```
#[derive(Debug)]
pub struct Watch {
    client: Client,
    create: wire::WatchCreate,
    follow: Follow,
    wants_progress: bool,
    /// Whether the member that serves the stream reports progress reliably.
    tells_progress: bool,
    exchange: Option<Exchange>,
    /// Whether there is a stream, for [`Connectivity`].
    connected: watch::Sender<bool>,
    /// A task that opens a new stream. It continues even if the caller does not poll [`Watch::next`].
    opening: JoinSet<Result<Opened, Error>>,
    pause: Pause,
    /// The sequence number of an expired token.
    old_token: Option<u64>,
    /// Whether there is a new token that no server has accepted yet.
    logged_in: bool,
    /// The error that ended the watch.
    over: Option<Error>,
}

/// A stream, and what is known about the member that serves it.
#[derive(Debug)]
struct Opened {
    answered: Answered<wire::WatchResponse>,
    tells_progress: bool,
}

/// Shows whether a [`Watch`] is connected. Created by [`Watch::connectivity`]. It only changes while [`Watch::next`] is
/// being awaited.
///
/// ```no_run
/// # async fn example(mut watch: mainstay_client::Watch) -> Result<(), mainstay_client::Error> {
/// let mut connectivity = watch.connectivity();
/// loop {
///     tokio::select! {
///         changes = watch.next() => println!("{:?}", changes?),
///         connected = connectivity.changed() => println!("connected: {connected}"),
///     }
/// }
/// # }
/// ```
#[derive(Clone, Debug)]
pub struct Connectivity(watch::Receiver<bool>);

impl Connectivity {
    /// Waits until the watch has lost or regained its connection, and returns whether it has one now. Waits forever
    /// once the watch is dropped. Cancel-safe.
    pub async fn changed(&mut self) -> bool {
        if self.0.changed().await.is_err() {
            std::future::pending::<()>().await;
        }
        *self.0.borrow_and_update()
    }
}

impl Watch {
    /// The next changes. Waits as long as there are none, even if no server can be reached. Cancel-safe.
    ///
    /// # Errors
    /// `Compacted` if the next changes were compacted, or the store was restored; `PermissionDenied` or
    /// `Unauthenticated`; or `Refused` if the server ends the watch for another reason.
    /// All later calls return the same error.
    pub async fn next(&mut self) -> Result<Changes, Error> {
        loop {
            if let Some(changes) = self.follow.take() {
                return Ok(changes);
            }
            if let Some(error) = &self.over {
                return Err(error.clone());
            }
            let Some(exchange) = &mut self.exchange else {
                match self.open(true).await {
                    Ok(()) | Err(Error::Unavailable { .. }) => continue,
                    Err(error) => {
                        self.over = Some(error);
                        continue;
                    }
                }
            };
            match exchange.next().await {
                Ok(Some((reply, _))) => {
                    self.pause = Pause::default();
                    self.hear(reply);
                }
                Ok(None) | Err(_) => {
                    tracing::debug!(revision = %self.position(), "a watch was interrupted, and will resume");
                    self.set_exchange(None);
                }
            }
        }
    }

    /// Asks the server for the revision up to which it has sent all changes. [`Watch::next`] returns the reply, if the
    /// watch was created [`with_progress`](WatchOptions::with_progress).
    ///
    /// The server does not reply while the watch is catching up, and a reply can be lost with the connection,
    /// so repeat the request after a while. A reply that does not advance [`Watch::position`] is not returned, so check
    /// the position first. Members with [unreliable progress](Watch::tells_progress) are not asked.
    pub fn ask_progress(&mut self) {
        if let (true, Some(exchange)) = (self.tells_progress, &mut self.exchange) {
            exchange.send(&wire::WatchRequest { order: Some(WatchOrder::Progress(wire::Nothing {})) });
        }
    }

    /// Whether the current member supports [`Watch::ask_progress`] reliably. etcd before 3.5.13 may report
    /// progress before all events have been sent. Always `false` without
    /// [`with_progress`](WatchOptions::with_progress).
    #[must_use]
    pub fn tells_progress(&self) -> bool {
        self.tells_progress
    }

    /// The first revision that [`Watch::next`] has not returned yet. Another watch can continue from here.
    #[must_use]
    pub fn position(&self) -> Revision {
        self.follow.position()
    }

    /// A handle that reports when the watch loses and regains its connection.
    #[must_use]
    pub fn connectivity(&self) -> Connectivity {
        Connectivity(self.connected.subscribe())
    }

    /// The changes as a stream, which ends after an error.
    pub fn into_stream(self) -> impl Stream<Item = Result<Changes, Error>> + Send + Unpin {
        Unfold::new(self, |mut watch| {
            Box::pin(async move {
                let next = watch.next().await;
                (watch, Some(next))
            })
        })
    }

    /// Opens a new stream at the current position. If `again` is set, pauses first. Cancel-safe.
    async fn open(&mut self, again: bool) -> Result<(), Error> {
        if self.opening.is_empty() {
            self.follow.reopened();
            self.create.start_revision = self.follow.next().0;
            let order = wire::WatchRequest { order: Some(WatchOrder::Create(self.create.clone())) };
            let pause = again.then(|| self.pause.next());
            let client = self.client.clone();
            let old_token = self.old_token;
            let wants_progress = self.wants_progress;
            let start = self.create.key.clone();
            let known = self.follow.known().clone();
            self.opening.spawn(async move {
                if let Some(pause) = pause {
                    sleep(pause).await;
                }
                if let Some(number) = old_token {
                    client.log_in(number).await?;
                }
                let method = Method { shape: Shape::Both, ..Method::new(WATCH, Class::Read) };
                let answered = client.open::<wire::WatchResponse>(method, &order).await?;
                // The check follows the creation of the stream, so that no restore fits between the two.
                let confirmed = revision(answered.first.header.clone());
                if !answered.first.canceled
                    && known.needs_check(confirmed, again)
                    && is_restored(&client, start, &known).await?
                {
                    return Err(Error::Compacted { oldest: confirmed.min(known.revision) });
                }
                let origin = answered.exchange.origin();
                let tells_progress = wants_progress && tells_progress(&client.version_beside(origin).await);
                Ok(Opened { answered, tells_progress })
            });
        }
        let Some(Ok(opened)) = self.opening.join_next().await else {
            // A runtime that is shutting down drops this future while it waits here.
            tokio::task::yield_now().await;
            return Err(Error::Unavailable { reason: "the runtime is shutting down".to_owned() });
        };
        let Opened { answered, tells_progress } = opened?;
        self.tells_progress = tells_progress;
        self.logged_in |= self.old_token.take().is_some();
        self.set_exchange(Some(answered.exchange));
        self.hear(answered.first);
        Ok(())
    }

    fn set_exchange(&mut self, exchange: Option<Exchange>) {
        self.connected.send_replace(exchange.is_some());
        self.exchange = exchange;
    }

    fn hear(&mut self, reply: wire::WatchResponse) {
        let can_log_in = self.client.inner.identity.login.is_some();
        match self.follow.hear(reply, can_log_in) {
            Heard::Fine => self.logged_in = false,
            // Another new token would not help.
            Heard::Reopen { log_in: true } if self.logged_in => {
                let reason = "the server does not accept the token for this watch".to_owned();
                self.over = Some(Error::Unauthenticated { reason });
            }
            Heard::Reopen { log_in } => {
                self.set_exchange(None);
                self.old_token = log_in.then(|| self.client.token_number());
            }
            Heard::Over(error) => {
                self.set_exchange(None);
                self.over = Some(error);
            }
        }
    }
}

impl Client {
    /// Watches keys. Awaiting it returns a [`crate::Watch`] that reports all later changes.
    #[must_use = "the watch starts only when it is awaited"]
    pub fn watch(&self, keys: impl Into<Keys>) -> WatchOptions {
        WatchOptions::new(self.clone(), keys.into())
    }
}
