//! Calls of any method with encoded messages, for tools and proxies that use etcd's own messages.
//!
//! Not part of the stable API: it may change with any release. Programs should use [`crate::Client`].

use std::{io, sync::Arc, time::Duration};

use bytes::Bytes;
use http::{HeaderMap, HeaderValue};
use tokio::{
    task::AbortHandle,
    time::{error::Elapsed, timeout},
};

use crate::{
    Tls,
    decide::retry::{Class, Failure, RetryLimits, needs_token},
    engine::{Boxed, Engine, Failed, Method, Sent},
    identity::Identity,
    net::{Exchange, PREFIX, Pool, PoolOptions, SILENT, Shape, dial, read_tls, reason_of},
    settings::Login,
};
pub use crate::{
    decide::{
        health::{CHECK_INTERVAL, Health, Roster},
        renewal::{Renewal, Step},
        retry::Pause,
        together::{NO_WATCH, Reply, Together},
    },
    net::{
        BadEndpoint, Endpoint, Io, Proxy, Requests, Silence, frame, host_of, use_proxies, with_usual_port,
        without_login,
    },
    recipes::{Standing, lost_lease},
};

/// How to connect to a cluster, and the limits of calls.
#[derive(Clone)]
pub struct Options {
    /// Server addresses in the format of [`Endpoint::parse`].
    pub endpoints: Vec<String>,
    /// Whether endpoints without a scheme use TLS.
    pub secure: bool,
    /// The TLS settings of endpoints.
    pub tls: Tls,
    /// User name and password; `None` without a login.
    pub login: Option<(String, String)>,
    /// An existing token, instead of a login. It is not renewed.
    pub token: Option<String>,
    /// Timeout for a call, including all attempts; `None` for no limit.
    pub timeout: Option<Duration>,
    /// Whether calls wait until an endpoint is reachable. Otherwise a call fails after all endpoints were
    /// tried.
    pub wait: bool,
    /// How long servers may stay silent.
    pub silence: Silence,
    /// Maximum size of a request in bytes.
    pub request_bytes_max: usize,
    /// Maximum size of a reply in bytes.
    pub reply_bytes_max: usize,
}

impl std::fmt::Debug for Options {
    /// Leaves out the password and the token.
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        let endpoints: Vec<String> = self.endpoints.iter().map(|text| without_login(text)).collect();
        f.debug_struct("Options")
            .field("endpoints", &endpoints)
            .field("tls", &self.tls)
            .finish_non_exhaustive()
    }
}

/// Whether a request may be repeated if its result is unknown.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Kind {
    /// It changes nothing.
    Read,
    /// It may be executed twice.
    Repeatable,
    /// It must not be executed twice, so it is only sent again if it was certainly not executed.
    Write,
}

/// Options that a bidirectional call requests from the server.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Demands {
    /// Members without a leader refuse the call, instead of waiting for one.
    pub leader: bool,
    /// The events of a watch may be batched at this interval. Only Mainstay supports this; other servers send events
    /// immediately.
    pub gather: Option<Duration>,
}

/// Why a call failed.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Refusal {
    /// A server refused the call, or no server could be reached.
    Refused {
        /// The gRPC status code.
        code: u32,
        /// The server's message, or the message that Go's gRPC library would produce.
        message: String,
    },
    /// The time limit was reached. Contains the last error, if there was one.
    TimeUp(Option<String>),
}

/// The gRPC status codes of this module.
const RESOURCE_EXHAUSTED: u32 = 8;
const UNAVAILABLE: u32 = 14;

impl Refusal {
    fn refused(code: u32, message: String) -> Refusal {
        Refusal::Refused { code, message }
    }
}

impl From<Failure> for Refusal {
    fn from(failure: Failure) -> Refusal {
        match failure {
            Failure::NotSent(reason) | Failure::Broken(reason) => Refusal::refused(UNAVAILABLE, reason),
            Failure::NotReady { code, message } | Failure::Refused { code, message } => {
                Refusal::refused(code, message)
            }
            Failure::Overloaded => Refusal::refused(RESOURCE_EXHAUSTED, failure.reason()),
            Failure::ReplyTooLarge { bytes, max } => {
                let text = format!("grpc: received message larger than max ({bytes} vs. {max})");
                Refusal::refused(RESOURCE_EXHAUSTED, text)
            }
        }
    }
}

impl From<Failed> for Refusal {
    fn from(failed: Failed) -> Refusal {
        match failed {
            Failed::Ended { failure, .. } => failure.into(),
            Failed::TimeUp { last, .. } => Refusal::TimeUp(last),
        }
    }
}

/// A call that is forwarded for another client.
#[derive(Clone, Copy, Debug)]
pub struct Passed<'a> {
    /// `/package.Service/Method`
    pub path: &'a str,
    /// The caller's headers, for example with its token.
    pub headers: &'a HeaderMap,
    /// Whether the call may be repeated if its result is unknown.
    pub repeatable: bool,
}

/// How long a forwarded call waits for a reachable endpoint. This is enough for a cluster with a single
/// member to restart.
const REACH: Duration = Duration::from_secs(3);
/// Maximum number of transient refusals, for a call without a time limit.
const REFUSALS_MAX: u32 = 100;

/// A client of one cluster. Clones share connections.
#[derive(Clone, Debug)]
pub struct Client {
    engine: Arc<Engine>,
    limit: Duration,
    request_bytes_max: usize,
    reply_bytes_max: usize,
}

impl Client {
    /// Prepares a client without connecting.
    ///
    /// # Errors
    /// Fails if an endpoint, a file or the token is invalid.
    pub fn new(options: Options) -> Result<Client, BadEndpoint> {
        let Options { endpoints, secure, tls, login, token, silence, .. } = options;
        let pool = Pool::new(&PoolOptions { endpoints, secure, tls, silence })?;
        let identity = Identity::new(login.map(|(name, password)| Login { name, password }));
        if let Some(token) = token {
            let value = HeaderValue::from_str(&token).ok().filter(|value| value.to_str().is_ok());
            identity
                .renewed(Some(value.ok_or_else(|| BadEndpoint::Tls("the token is not ASCII".to_owned()))?));
        }
        let retry_limits = if options.wait {
            RetryLimits { unreached: Duration::MAX, refusals: REFUSALS_MAX, ..RetryLimits::NONE }
        } else {
            RetryLimits::NONE
        };
        Ok(Client {
            engine: Arc::new(Engine::new(pool, identity, retry_limits)),
            limit: options.timeout.unwrap_or(Duration::MAX),
            request_bytes_max: options.request_bytes_max,
            reply_bytes_max: options.reply_bytes_max,
        })
    }

    /// A session on the same connections, for [`Standing`]. Dropping it does not revoke its lease, which then
    /// expires, as in Go.
    ///
    /// # Errors
    /// As for any write.
    pub async fn session(&self, ttl: Duration) -> Result<crate::Session, crate::Error> {
        let inner = Arc::clone(&self.engine);
        let namespace = Bytes::new();
        let session = crate::Client { inner, namespace, timeout: self.limit }.session(ttl).await?;
        session.keep_lease();
        Ok(session)
    }

    /// The last error, if no endpoint has responded since. Calls may be waiting because of it.
    #[must_use]
    pub fn trouble(&self) -> Option<String> {
        self.engine.trouble()
    }

    /// Gets a token if there is a user and authentication is enabled.
    ///
    /// # Errors
    /// As for a call.
    pub async fn log_in(&self) -> Result<(), Refusal> {
        let used = self.engine.identity.token().number;
        let logged_in = timeout(self.limit, self.engine.log_in(used)).await;
        Ok(logged_in
            .unwrap_or_else(|_: Elapsed| Err(Failed::TimeUp { last: self.trouble(), in_doubt: false }))?)
    }

    /// The token of the logged-in user, for requests that are not gRPC calls.
    #[must_use]
    pub fn token(&self) -> Option<String> {
        let token = self.engine.identity.token().value?;
        token.to_str().ok().map(str::to_owned)
    }

    /// Whether a new token may help, according to the server's message.
    #[must_use]
    pub fn needs_login(&self, refusal: &str) -> bool {
        self.engine.identity.login.is_some() && needs_token(refusal)
    }

    /// A call with one request and one reply. The request must be a [`frame`].
    ///
    /// # Errors
    /// Returns the server's error, or the reason why there is no reply.
    pub async fn unary(&self, path: &str, kind: Kind, request: Bytes) -> Result<Bytes, Refusal> {
        self.check_size(&request)?;
        let opened = self.open(self.method(path, kind, Shape::Single), request).await?;
        Ok(opened.0.unwrap_or_default())
    }

    /// A call with one request and several replies.
    ///
    /// # Errors
    /// Like [`Client::unary`].
    pub async fn replies(&self, path: &str, request: Bytes) -> Result<Stream, Refusal> {
        self.check_size(&request)?;
        let (first, exchange) = self.open(self.method(path, Kind::Read, Shape::Replies), request).await?;
        Ok(Stream { first, exchange })
    }

    /// A bidirectional call. `first` contains the first frames.
    ///
    /// # Errors
    /// Like [`Client::unary`].
    pub async fn stream(&self, path: &str, demands: Demands, first: Bytes) -> Result<Stream, Refusal> {
        let Demands { leader: needs_leader, gather } = demands;
        let method = Method { needs_leader, gather, ..self.method(path, Kind::Read, Shape::Open) };
        let (first, exchange) = self.open(method, first).await?;
        Ok(Stream { first, exchange })
    }

    /// Forwards a call with one request and one reply.
    ///
    /// # Errors
    /// Like [`Client::unary`].
    pub async fn pass(&self, passed: Passed<'_>, request: Bytes) -> Result<Bytes, Refusal> {
        self.check_size(&request)?;
        let stream = self.pass_on(passed, Shape::Single, Sent::Frames(request)).await?;
        Ok(stream.first.unwrap_or_default())
    }

    /// Forwards a call with one request and several replies.
    ///
    /// # Errors
    /// Like [`Client::unary`].
    pub async fn pass_replies(&self, passed: Passed<'_>, request: Bytes) -> Result<Stream, Refusal> {
        self.pass_on(passed, Shape::Replies, Sent::Frames(request)).await
    }

    /// Forwards a bidirectional call. `send` starts a task that sends the requests, and is called again for each
    /// endpoint that is tried.
    ///
    /// # Errors
    /// Like [`Client::unary`].
    pub async fn pass_stream(
        &self,
        passed: Passed<'_>,
        send: &(dyn Fn(Requests) -> AbortHandle + Send + Sync),
    ) -> Result<Stream, Refusal> {
        self.pass_on(passed, Shape::Open, Sent::Stream(send)).await
    }

    /// Connects to all endpoints that have no connection yet, so that calls can be distributed.
    pub async fn connect_all(&self) {
        self.engine.pool.connect_all().await;
    }

    /// Asks the first endpoint whether it can serve.
    ///
    /// # Errors
    /// Returns the reason if the connection is refused, or the handshake fails.
    pub async fn health(&self) -> Result<Health, String> {
        match self.engine.pool.len() {
            0 => Err("there are no endpoints".to_owned()),
            _ => self.engine.pool.check(0).await,
        }
    }

    async fn open(&self, method: Method<'_>, request: Bytes) -> Result<(Option<Bytes>, Exchange), Refusal> {
        let engine = &self.engine;
        let sent = Sent::Frames(request);
        let opened = engine.open(method, sent, engine.retry_limits, self.limit).await?;
        Ok((opened.first, opened.exchange))
    }

    async fn pass_on(&self, passed: Passed<'_>, shape: Shape, sent: Sent<'_>) -> Result<Stream, Refusal> {
        let kind = if passed.repeatable { Kind::Read } else { Kind::Write };
        let method = Method { foreign: Some(passed.headers), ..self.method(passed.path, kind, shape) };
        self.engine.pool.use_round_robin();
        let retry_limits = RetryLimits { unreached: REACH, ..RetryLimits::NONE };
        let opened = self.engine.open(method, sent, retry_limits, Duration::MAX).await?;
        Ok(Stream { first: opened.first, exchange: opened.exchange })
    }

    fn method<'a>(&self, path: &'a str, kind: Kind, shape: Shape) -> Method<'a> {
        let class = match kind {
            Kind::Read => Class::Read,
            Kind::Repeatable => Class::Repeatable,
            Kind::Write => Class::Write,
        };
        Method { needs_leader: false, bytes_max: self.reply_bytes_max, shape, ..Method::new(path, class) }
    }

    /// # Errors
    /// Returns the message of Go's library, which users know.
    fn check_size(&self, request: &Bytes) -> Result<(), Refusal> {
        let bytes = request.len().saturating_sub(PREFIX);
        let max = self.request_bytes_max;
        if bytes <= max {
            return Ok(());
        }
        let text = format!("trying to send message larger than max ({bytes} vs. {max})");
        Err(Refusal::refused(RESOURCE_EXHAUSTED, text))
    }
}

/// A call with further replies, and possibly further requests. Dropping it cancels the call on the server.
#[derive(Debug)]
pub struct Stream {
    first: Option<Bytes>,
    exchange: Exchange,
}

impl Stream {
    /// Sends more frames. If the call has ended they are lost, and [`Stream::next`] returns the reason.
    pub fn send(&mut self, frames: Bytes) {
        self.exchange.send_frames(frames);
    }

    /// The next reply; `None` after the last. Cancel-safe.
    ///
    /// # Errors
    /// Fails if the server returns an error or the connection breaks.
    pub async fn next(&mut self) -> Result<Option<Bytes>, Refusal> {
        match self.first.take() {
            Some(first) => Ok(Some(first)),
            None => Ok(self.exchange.next_message().await?),
        }
    }
}

/// Why a connection could not be opened.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Unconnected {
    /// Certificates or keys are invalid.
    Tls(String),
    /// The reason, as a text for the operator.
    Gone(String),
}

/// Connects to an endpoint for a protocol other than gRPC. `protocol` is its ALPN name.
///
/// # Errors
/// Returns the reason why the connection failed.
pub fn connect<'a>(
    endpoint: &'a Endpoint,
    tls: &'a Tls,
    protocol: &'a [u8],
    limit: Duration,
) -> Boxed<'a, Result<Box<dyn Io>, Unconnected>> {
    Box::pin(async move {
        let config = if endpoint.secure {
            Some(Arc::new(read_tls(tls, protocol).map_err(Unconnected::Tls)?))
        } else {
            None
        };
        let dialed = timeout(limit, dial(endpoint, config, tls.server_name.as_deref())).await;
        let dialed = dialed.unwrap_or_else(|_: Elapsed| Err(io::Error::new(io::ErrorKind::TimedOut, SILENT)));
        dialed.map_err(|error| Unconnected::Gone(broken_by(&error, endpoint.secure)))
    })
}

/// Explains why a connection opened by [`connect`] has ended, with the same error texts.
#[must_use]
pub fn broken_by(error: &io::Error, secure: bool) -> String {
    reason_of(error, secure)
}
