//! Finds a member for each call, and retries failed calls. This module treats messages as bytes.

use std::{
    pin::Pin,
    sync::{Mutex, PoisonError, atomic::Ordering},
    time::Duration,
};

use bytes::Bytes;
use http::{HeaderMap, HeaderValue, Uri, header, uri::PathAndQuery};
use prost::Message;
use tokio::{
    task::AbortHandle,
    time::{Instant, sleep, timeout},
};

use crate::{
    Error,
    decide::retry::{AUTH_IS_OFF, Asker, Class, Failure, Next, Pause, RetryLimits, Tally, needs_token},
    identity::{Identity, Token},
    net::{Connection, Exchange, Head, Pool, Requests, Shape, framed},
    wire,
};

/// Maximum size of a reply if the caller sets none.
const REPLY_BYTES_MAX: usize = i32::MAX as usize;
/// The version of etcd's API that this client implements. Servers count clients by version.
const API_VERSION: HeaderValue = HeaderValue::from_static("3.7");

/// The only call that carries no token and never triggers a login.
const LOG_IN: &str = "/etcdserverpb.Auth/Authenticate";
/// A request that only succeeds if the member has a leader and the leader has a quorum. It needs no
/// permission for any key.
const MEMBERS: &str = "/etcdserverpb.Cluster/MemberList";

/// A boxed future. The box keeps generic code of this crate out of the crates that use it.
pub(crate) type Boxed<'a, T> = Pin<Box<dyn Future<Output = T> + Send + 'a>>;

/// The state that all calls to a cluster share.
#[derive(Debug)]
pub(crate) struct Engine {
    pub(crate) pool: Pool,
    pub(crate) identity: Identity,
    /// The default retry limits for calls.
    pub(crate) retry_limits: RetryLimits,
    /// The last error, if no member has responded since.
    trouble: Mutex<Option<String>>,
}

/// A method and its options.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Method<'a> {
    pub(crate) path: &'a str,
    pub(crate) class: Class,
    /// Whether members without a leader refuse the call, instead of waiting for one.
    pub(crate) needs_leader: bool,
    /// The interval at which the server may batch the events of a watch; `None` to send them immediately.
    pub(crate) gather: Option<Duration>,
    /// The headers of the original caller, if a proxy forwards its call.
    pub(crate) foreign: Option<&'a HeaderMap>,
    pub(crate) bytes_max: usize,
    pub(crate) shape: Shape,
}

impl<'a> Method<'a> {
    pub(crate) const fn new(path: &'a str, class: Class) -> Method<'a> {
        Method {
            path,
            class,
            needs_leader: true,
            gather: None,
            foreign: None,
            bytes_max: REPLY_BYTES_MAX,
            shape: Shape::Single,
        }
    }
}

/// The requests of a call.
#[derive(Clone)]
pub(crate) enum Sent<'a> {
    /// Frames that are sent first. More can follow.
    Frames(Bytes),
    /// Starts a task that sends the requests. This function is called again for each member that is tried.
    Stream(&'a (dyn Fn(Requests) -> AbortHandle + Send + Sync)),
}

/// The first reply to a call, with additional information.
#[derive(Debug)]
pub(crate) struct Opened {
    /// The first reply; `None` for a call that is only opened.
    pub(crate) first: Option<Bytes>,
    /// For further requests and replies.
    pub(crate) exchange: Exchange,
    /// Whether an earlier attempt may also have been executed.
    pub(crate) in_doubt: bool,
}

/// Why a call failed.
#[derive(Debug)]
pub(crate) enum Failed {
    /// The failure of the last attempt.
    Ended { failure: Failure, in_doubt: bool },
    /// The time limit was reached. `last` is the reason of the last failed attempt, if there was one.
    TimeUp { last: Option<String>, in_doubt: bool },
}

impl From<Failed> for Error {
    fn from(failed: Failed) -> Error {
        let (error, in_doubt) = match failed {
            Failed::Ended { failure, in_doubt } => (failure.into_error(), in_doubt),
            Failed::TimeUp { last, in_doubt } => {
                let reason = last.unwrap_or_else(|| "the server did not answer in time".to_owned());
                (Error::Unavailable { reason }, in_doubt)
            }
        };
        match (in_doubt, error) {
            (true, Error::Unavailable { reason }) => Error::OutcomeUnknown { reason },
            (true, error) => Error::OutcomeUnknown { reason: error.to_string() },
            (false, error) => error,
        }
    }
}

/// The progress of a call, kept for handling a timeout.
#[derive(Debug, Default)]
struct Notes {
    reason: Option<String>,
    /// The member that is processing the current request.
    asked: Option<(usize, Connection)>,
    /// Whether that request was sent, and may be executed.
    sent: bool,
    in_doubt: bool,
}

impl Engine {
    pub(crate) fn new(pool: Pool, identity: Identity, retry_limits: RetryLimits) -> Engine {
        Engine { pool, identity, retry_limits, trouble: Mutex::default() }
    }

    /// The last error, if no member has responded since. Calls may be waiting because of it.
    pub(crate) fn trouble(&self) -> Option<String> {
        self.trouble.lock().unwrap_or_else(PoisonError::into_inner).clone()
    }

    fn set_trouble(&self, trouble: Option<String>) {
        *self.trouble.lock().unwrap_or_else(PoisonError::into_inner) = trouble;
    }

    /// Tries the members in turn until one replies or the time limit is reached.
    ///
    /// The future is boxed, so that its code is compiled once in this crate, and not in each crate that makes
    /// calls.
    pub(crate) fn open<'a>(
        &'a self,
        method: Method<'a>,
        sent: Sent<'a>,
        retry_limits: RetryLimits,
        limit: Duration,
    ) -> Boxed<'a, Result<Opened, Failed>> {
        Box::pin(async move {
            // Declared outside of `timeout`, because it is read after the time limit.
            let mut notes = Notes::default();
            let opened = timeout(limit, self.ask_members(method, sent, retry_limits, &mut notes)).await;
            opened.unwrap_or_else(|_| {
                // If the member did not respond at all, the next call starts with another one.
                if let Some((at, connection)) = &notes.asked
                    && connection.load.silence() >= limit
                {
                    self.pool.forget(*at, connection);
                    self.pool.avoid(*at);
                }
                let in_doubt = notes.in_doubt || (notes.sent && method.class != Class::Read);
                Err(Failed::TimeUp { last: notes.reason, in_doubt })
            })
        })
    }

    async fn ask_members(
        &self,
        method: Method<'_>,
        sent: Sent<'_>,
        retry_limits: RetryLimits,
        notes: &mut Notes,
    ) -> Result<Opened, Failed> {
        let pool = &self.pool;
        let begun = Instant::now();
        let mut pause = Pause::default();
        let mut logged_in = false;
        let mut tally = Tally::default();
        loop {
            let mut left = pool.all();
            let mut last = Failure::NotSent("there are no endpoints".to_owned());
            tally.round();
            while !left.is_empty() {
                let (at, connection) = match pool.connection(&mut left).await {
                    Ok(connected) => connected,
                    Err(_) if last.explains_others() => break,
                    Err(reason) => {
                        self.set_trouble(Some(reason.clone()));
                        notes.reason = Some(reason.clone());
                        last = Failure::NotSent(reason);
                        tally.add(&last);
                        break;
                    }
                };
                let token = if method.path == LOG_IN { Token::default() } else { self.identity.token() };
                notes.asked = Some((at, connection.clone()));
                let failure = match self.ask(method, &sent, &token, at, &connection, notes).await {
                    Ok((first, exchange)) => {
                        pool.prefer(at);
                        connection.load.reaches_member.store(true, Ordering::Relaxed);
                        self.set_trouble(None);
                        return Ok(Opened { first, exchange, in_doubt: notes.in_doubt });
                    }
                    Err(failure) => failure.of_class(method.class),
                };
                (notes.asked, notes.sent) = (None, false);
                tally.add(&failure);
                pool.note_failure(at, &failure);
                match failure.next(method.class, self.asker(method, &token), retry_limits.mode) {
                    Next::LogIn if !logged_in => {
                        logged_in = true;
                        self.log_in(token.number).await.map_err(|failed| failed.after(notes.in_doubt))?;
                        left.insert(0, at);
                    }
                    Next::Again if tally.may_ask_again() => left.insert(0, at),
                    Next::Fail | Next::LogIn | Next::Again => {
                        let in_doubt = notes.in_doubt || failure.leaves_doubt(method.class);
                        return Err(Failed::Ended { failure, in_doubt });
                    }
                    Next::Retry { reconnect, in_doubt } => {
                        if reconnect {
                            pool.forget(at, &connection);
                        }
                        if in_doubt && method.class == Class::Write {
                            pool.avoid(at);
                            return Err(Failed::Ended { failure, in_doubt });
                        }
                        notes.in_doubt |= in_doubt;
                        notes.reason = Some(format!("{}: {}", pool.name(at), failure.reason()));
                        self.set_trouble(notes.reason.clone());
                        last = failure;
                    }
                }
            }
            let pause = pause.next();
            if tally.is_over(pool.len(), retry_limits, begun.elapsed() + pause) {
                return Err(Failed::Ended { failure: last, in_doubt: notes.in_doubt });
            }
            sleep(pause).await;
        }
    }

    fn asker(&self, method: Method<'_>, token: &Token) -> Asker {
        match method {
            Method { foreign: Some(_), .. } => Asker::Foreign,
            // A login must not wait for another login.
            Method { path: LOG_IN, .. } => Asker::Nameless,
            _ => self.identity.asker(token),
        }
    }

    /// Sends a request to one member. Returns the first reply.
    async fn ask(
        &self,
        method: Method<'_>,
        sent: &Sent<'_>,
        token: &Token,
        at: usize,
        connection: &Connection,
        notes: &mut Notes,
    ) -> Result<(Option<Bytes>, Exchange), Failure> {
        let head = |method: Method<'_>| {
            let url = self.pool.url(at, method.path);
            let url = url.map_err(|error| Failure::Refused { code: INTERNAL, message: error.to_string() })?;
            Ok(Head {
                url,
                headers: headers(method, token, self.retry_limits),
                bytes_max: method.bytes_max,
                shape: method.shape,
            })
        };
        if method.class != Class::Read {
            self.pool.check_if_idle(at, connection).await?;
            self.pool.check_if_new(at, connection).await?;
        }
        if method.class != Class::Read && method.foreign.is_none() && self.pool.needs_check() {
            let look = Method { needs_leader: method.needs_leader, ..Method::new(MEMBERS, Class::Read) };
            self.find_leader(connection, head(look)?).await?;
        }
        notes.sent = true;
        let first = match sent {
            Sent::Frames(frames) => frames.clone(),
            Sent::Stream(_) => Bytes::new(),
        };
        let mut exchange = Exchange::open(connection.clone(), head(method)?, first).await?;
        if let Sent::Stream(send) = sent {
            exchange.hand_over(*send);
        }
        Ok((first_reply(&mut exchange, method.shape).await?, exchange))
    }

    /// Checks that the member has a leader. A member that has not noticed the loss of its leader would forward a write
    /// to the lost leader. The write would get no reply, and its result would be unknown. This check, in contrast, can
    /// be repeated safely.
    async fn find_leader(&self, connection: &Connection, head: Head) -> Result<(), Failure> {
        let question = framed(&wire::MemberList { linearizable: true });
        let shape = head.shape;
        let answer = async {
            first_reply(&mut Exchange::open(connection.clone(), head, question).await?, shape).await
        };
        match answer.await.map_err(|failure| failure.of_class(Class::Read)) {
            Err(failure @ (Failure::NotSent(_) | Failure::Broken(_))) => {
                Err(Failure::NotSent(failure.reason()))
            }
            Err(Failure::Refused { message, .. }) if needs_token(&message) => Ok(()),
            Err(refusal @ Failure::Refused { .. }) if refusal.may_pass() => Err(refusal.of_question()),
            // With any other reply, the member has either reached the leader or does not know the method.
            _ => {
                self.pool.mark_checked();
                Ok(())
            }
        }
    }

    /// Sends a request to the member that handles another call, on the same connection. `place` comes from
    /// [`Exchange::place`].
    pub(crate) fn ask_beside(
        &self,
        (connection, url): (Connection, Uri),
        path: &'static str,
        request: Bytes,
    ) -> Boxed<'_, Result<Bytes, Failure>> {
        Box::pin(async move {
            let method = Method { needs_leader: false, ..Method::new(path, Class::Read) };
            let mut parts = url.into_parts();
            parts.path_and_query = Some(PathAndQuery::from_static(path));
            let url = Uri::from_parts(parts).map_err(|error| Failure::NotSent(error.to_string()))?;
            let headers = headers(method, &self.identity.token(), self.retry_limits);
            let head = Head { url, headers, bytes_max: method.bytes_max, shape: method.shape };
            let mut exchange = Exchange::open(connection, head, request).await?;
            Ok(first_reply(&mut exchange, method.shape).await?.unwrap_or_default())
        })
    }

    /// Gets a new token, unless another call has already replaced token number `used`.
    ///
    /// The future is boxed, because logging in is itself a call.
    pub(crate) fn log_in(&self, used: u64) -> Boxed<'_, Result<(), Failed>> {
        Box::pin(async move {
            let identity = &self.identity;
            let Some(login) = &identity.login else { return Ok(()) };
            let _renewing = identity.renewing.lock().await;
            if identity.token().number != used {
                return Ok(());
            }
            let request = wire::Authenticate { name: login.name.clone(), password: login.password.clone() };
            let sent = Sent::Frames(framed(&request));
            let method = Method::new(LOG_IN, Class::Read);
            let mut notes = Notes::default();
            let opened = self.ask_members(method, sent, self.retry_limits, &mut notes);
            let token = match opened.await {
                Ok(opened) => {
                    let answer = wire::Authenticated::decode(opened.first.unwrap_or_default());
                    Some(answer.map_err(|error| Failed::of(INTERNAL, &error.to_string()))?.token)
                }
                Err(Failed::Ended { failure: Failure::Refused { message, .. }, .. })
                    if message == AUTH_IS_OFF =>
                {
                    None
                }
                Err(failed) => return Err(failed),
            };
            let value = token.map(|token| HeaderValue::from_str(&token)).transpose();
            identity.renewed(value.map_err(|_| Failed::of(INTERNAL, "the server's token is not ASCII"))?);
            Ok(())
        })
    }
}

const INTERNAL: u32 = 13;

impl Failed {
    fn of(code: u32, message: &str) -> Failed {
        Failed::Ended { failure: Failure::Refused { code, message: message.to_owned() }, in_doubt: false }
    }

    /// Records whether an earlier attempt may have been executed.
    fn after(mut self, doubt: bool) -> Failed {
        let (Failed::Ended { in_doubt, .. } | Failed::TimeUp { in_doubt, .. }) = &mut self;
        *in_doubt |= doubt;
        self
    }
}

/// The headers of a call, including the caller's token.
fn headers(method: Method<'_>, token: &Token, retry_limits: RetryLimits) -> HeaderMap {
    let mut headers = method.foreign.cloned().unwrap_or_default();
    headers.insert(header::CONTENT_TYPE, HeaderValue::from_static("application/grpc"));
    headers.insert(header::TE, HeaderValue::from_static("trailers"));
    let agent = HeaderValue::from_static(concat!("mainstay-client/", env!("CARGO_PKG_VERSION")));
    headers.insert(header::USER_AGENT, agent);
    if method.foreign.is_some() {
        return headers;
    }
    headers.insert("client-api-version", API_VERSION);
    if method.needs_leader {
        headers.insert("hasleader", HeaderValue::from_static("true"));
    } else if retry_limits.refusals == 0 {
        // A client that does not wait sits out an election, but not a lost quorum. etcd ignores this value.
        headers.insert("hasleader", HeaderValue::from_static("recent"));
    }
    if let Some(gather) = method.gather {
        let millis = u64::try_from(gather.as_millis()).unwrap_or(u64::MAX);
        headers.insert("watch-gather-ms", HeaderValue::from(millis));
    }
    if let Some(token) = &token.value {
        headers.insert("token", token.clone());
    }
    headers
}

/// Reads the first reply. If the call has a single reply, this also reads its status, which may be an error.
/// `None` for a call that is only opened.
async fn first_reply(exchange: &mut Exchange, shape: Shape) -> Result<Option<Bytes>, Failure> {
    if shape == Shape::Open {
        return exchange.begun().await.map(|()| None);
    }
    let Some(first) = exchange.next_message().await? else {
        return Err(Failure::Broken("the server ended the call without a reply".to_owned()));
    };
    match shape {
        Shape::Single => _ = exchange.next_message().await?,
        Shape::Held => {
            exchange.finish();
            // The reply is complete, so an error after it does not matter.
            let _ = exchange.next_message().await;
        }
        Shape::Replies | Shape::Both | Shape::Open => {}
    }
    Ok(Some(first))
}
