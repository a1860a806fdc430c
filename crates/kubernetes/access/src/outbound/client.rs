//! Calls one server, which may have several endpoints, over kept connections of HTTP/1.1.

use std::{
    collections::BTreeMap,
    error::Error,
    fmt,
    future::{poll_fn, ready},
    io,
    pin::Pin,
    sync::{
        Arc, Mutex, MutexGuard,
        atomic::{AtomicBool, Ordering::Relaxed},
    },
    task::{Context, Poll},
    time::{Duration, Instant},
};

use bytes::Bytes;
use http::{Extensions, Request, Response, StatusCode, Uri, header, request::Builder};
use http_body_util::{BodyExt, Full, Limited};
use hyper::{
    body::Incoming,
    rt::{Read, ReadBufCursor, Write},
};
use hyper_util::{
    client::legacy::{
        self,
        connect::{Connected, Connection, capture_connection},
    },
    rt::{TokioExecutor, TokioIo, TokioTimer},
};
use os::IgnorePoison;
use tokio::{
    sync::Semaphore,
    time::{sleep, timeout},
};

use super::{
    egress::socket_of,
    requests,
    route::{Route, Stream, Tls},
    thread,
};

/// Maximum size of a webhook's response, in bytes. A response can contain a whole object in base64, or a page
/// of converted objects.
const ANSWER_MAX: usize = 32 << 20;
/// Longest error text of a webhook that is reported, in characters.
const REFUSAL_MAX: usize = 1 << 10;
/// Further calls to a server wait, within their timeout, until others have their response.
const CALLS_MAX: usize = 512;
/// How many idle connections are kept for each endpoint, and for how long.
const IDLE_MAX: usize = 32;
const IDLE_TIMEOUT: Duration = Duration::from_secs(90);
const DIAL_TIMEOUT: Duration = Duration::from_secs(30);
/// How long an endpoint is tried alone. The pods of a lost node stay ready for a while, and refuse nothing.
const HEAD_START: Duration = Duration::from_secs(2);
/// How long an endpoint that has failed is tried last.
const AVOIDED_FOR: Duration = Duration::from_secs(30);
/// How often a request is sent again because its response asks for that, as in client-go.
const INVITATIONS_MAX: usize = 10;
const DEADLINE_EXCEEDED: &str = "context deadline exceeded";

/// The address of an endpoint.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Socket {
    /// A name or an IP address, without brackets.
    pub host: String,
    /// The TCP port.
    pub port: u16,
}

impl fmt::Display for Socket {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Socket { host, port } = self;
        if host.contains(':') { write!(f, "[{host}]:{port}") } else { write!(f, "{host}:{port}") }
    }
}

/// Why a call has no response.
#[derive(Debug)]
pub struct Failure {
    /// Errors that clients recognize use the same text as Kubernetes.
    pub why: String,
    /// Whether the connection ended after the request was sent.
    pub is_broken: bool,
}

impl From<String> for Failure {
    fn from(why: String) -> Failure {
        Failure { why, is_broken: false }
    }
}

/// Clones share their connections, which end with the last of them.
#[derive(Clone, Debug)]
pub struct Client(Arc<Inner>);

#[derive(Debug)]
struct Inner {
    connector: Connector,
    pool: legacy::Client<Connector, Full<Bytes>>,
    calls: Semaphore,
    /// The endpoints that have failed lately, and when.
    failed: Mutex<BTreeMap<Socket, Instant>>,
}

impl Client {
    /// Has no connections yet.
    pub fn new(route: Route, tls: Option<Tls>) -> Client {
        let connector = Connector { route, tls };
        let pool = legacy::Client::builder(TokioExecutor::new())
            .pool_timer(TokioTimer::new())
            .pool_idle_timeout(IDLE_TIMEOUT)
            .pool_max_idle_per_host(IDLE_MAX)
            .build(connector.clone());
        Client(Arc::new(Inner {
            connector,
            pool,
            calls: Semaphore::new(CALLS_MAX),
            failed: Mutex::default(),
        }))
    }

    /// Opens a connection that is not kept, to the first endpoint that accepts one.
    ///
    /// # Errors
    /// The error of the last endpoint.
    pub async fn connect(&self, sockets: Vec<Socket>) -> Result<Box<dyn Stream>, String> {
        let connector = &self.0.connector;
        let attempt = |socket: Socket| async move { Ok(connector.connect(&socket).await?) };
        self.0.first(sockets, &mut None, attempt).await.map_err(|failure| failure.why)
    }

    /// Connects to each endpoint, and sends nothing.
    ///
    /// # Errors
    /// Names the first endpoint that fails.
    pub async fn rehearse(&self, sockets: &[Socket], time_limit: Duration) -> Result<(), String> {
        let attempts = sockets.iter().map(|socket| async move {
            let connected = timeout(time_limit, self.0.connector.connect(socket)).await;
            let connected = connected.unwrap_or_else(|_| Err(DEADLINE_EXCEEDED.to_owned()));
            connected.map(drop).map_err(|why| format!("{socket}: {why}"))
        });
        super::concurrently(attempts).await.into_iter().collect()
    }

    /// Whether an endpoint has only ciphers or keys that we refuse. Programs in Go may accept them.
    pub async fn is_incompatible(&self, socket: &Socket) -> bool {
        let Connector { route, tls: Some(tls) } = &self.0.connector else { return false };
        match route.connect(socket, None, DIAL_TIMEOUT).await {
            Ok(stream) => tls.is_incompatible(stream).await,
            Err(_) => false,
        }
    }

    /// Sends a request whose URI is a path, and returns when the head of the response has arrived. Only a read is
    /// sent again if a kept connection ends without a response.
    ///
    /// # Errors
    /// When no endpoint answers.
    pub async fn send(
        &self,
        sockets: Vec<Socket>,
        request: Request<Bytes>,
    ) -> Result<Response<Incoming>, Failure> {
        let inner = Arc::clone(&self.0);
        thread::run(async move { inner.send(sockets, &request, &mut None).await }).await?
    }

    /// Like [`Client::send`], and reads the body too. Honours `Retry-After` within the time limit.
    ///
    /// # Errors
    /// When there is no complete response in time.
    pub async fn fetch(
        &self,
        sockets: Vec<Socket>,
        request: Request<Bytes>,
        time_limit: Duration,
    ) -> Result<Response<Bytes>, Failure> {
        let inner = Arc::clone(&self.0);
        thread::run(async move {
            let mut asked = None;
            let exchange = async {
                let mut response = inner.send(sockets.clone(), &request, &mut asked).await?;
                for _ in 0..INVITATIONS_MAX {
                    let Some(pause) = retry_after(&response) else { break };
                    sleep(pause).await;
                    response = inner.send(sockets.clone(), &request, &mut asked).await?;
                }
                let (head, body) = response.into_parts();
                let body = Limited::new(body, ANSWER_MAX).collect().await;
                let body = body.map_err(|error| format!("the answer cannot be read: {error}"))?;
                Ok(Response::from_parts(head, body.to_bytes()))
            };
            let answered = timeout(time_limit, exchange).await;
            answered.unwrap_or_else(|_| {
                inner.failed().extend(asked.map(|socket| (socket, Instant::now())));
                Err(DEADLINE_EXCEEDED.to_owned().into())
            })
        })
        .await?
    }
}

impl Inner {
    fn failed(&self) -> MutexGuard<'_, BTreeMap<Socket, Instant>> {
        self.failed.lock().ignore_poison()
    }

    /// Begins at a random endpoint, so that all share the calls.
    fn in_order(&self, mut sockets: Vec<Socket>) -> Vec<Socket> {
        let first = kube_model::random::jitter() as usize % sockets.len().max(1);
        sockets.rotate_left(first);
        let mut failed = self.failed();
        failed.retain(|_, time| time.elapsed() < AVOIDED_FOR);
        sockets.sort_by_key(|socket| failed.get(socket).copied());
        sockets
    }

    /// Returns the result of the first attempt that succeeds. The next endpoint is tried when one fails, or has had its
    /// head start. A slow attempt continues meanwhile, since all endpoints may be behind one slow tunnel. `asked` gets the
    /// endpoint that is being waited for.
    async fn first<T, A: Future<Output = Result<T, Failure>>>(
        &self,
        sockets: Vec<Socket>,
        asked: &mut Option<Socket>,
        attempt: impl Fn(Socket) -> A,
    ) -> Result<T, Failure> {
        let mut waiting = self.in_order(sockets).into_iter();
        let mut running: Vec<(Socket, Pin<Box<A>>)> = Vec::new();
        let mut last = Failure::from("there is no endpoint".to_owned());
        loop {
            running.extend(waiting.next().map(|socket| (socket.clone(), Box::pin(attempt(socket)))));
            let Some(newest) = running.last().map(|(socket, _)| socket.clone()) else { return Err(last) };
            *asked = Some(newest.clone());
            let next_result = poll_fn(|cx| {
                for (at, (_, attempt)) in running.iter_mut().enumerate() {
                    if let Poll::Ready(result) = attempt.as_mut().poll(cx) {
                        return Poll::Ready((at, result));
                    }
                }
                Poll::Pending
            });
            let Ok((at, result)) = timeout(HEAD_START, next_result).await else {
                self.failed().insert(newest, Instant::now());
                continue;
            };
            let (socket, _) = running.remove(at);
            match result {
                Ok(done) => {
                    self.failed().remove(&socket);
                    *asked = Some(socket);
                    return Ok(done);
                }
                Err(failure) => last = failure,
            }
            self.failed().insert(socket, Instant::now());
            if last.is_broken {
                return Err(last);
            }
        }
    }

    async fn send(
        &self,
        sockets: Vec<Socket>,
        request: &Request<Bytes>,
        asked: &mut Option<Socket>,
    ) -> Result<Response<Incoming>, Failure> {
        let _permit = self.calls.acquire().await;
        let response = self.first(sockets, asked, |socket| self.begin(socket, request.clone())).await?.await;
        if response.is_err() {
            self.failed().extend(asked.clone().map(|socket| (socket, Instant::now())));
        }
        response
    }

    /// Returns as soon as the request has a connection. The other attempts are then dropped before they are polled again, so
    /// only one endpoint gets the request.
    async fn begin(&self, socket: Socket, mut request: Request<Bytes>) -> Result<Sending<'_>, Failure> {
        let connection = capture_connection(&mut request);
        let mut sending: Sending<'_> = Box::pin(async move {
            let sent = self.send_to(&socket, &request).await?;
            let host = self.connector.tls.as_ref().map_or(&socket.host, |tls| &tls.name);
            requests::count(host, request.method(), sent.as_ref().ok().map(Response::status));
            sent.map_err(|error| {
                let causes = std::iter::successors(Some(&error as &dyn Error), |cause| (*cause).source());
                let why = causes.last().map(ToString::to_string).unwrap_or_default();
                Failure { why, is_broken: !error.is_connect() }
            })
        });
        let early = poll_fn(|cx| match sending.as_mut().poll(cx) {
            Poll::Pending if connection.connection_metadata().is_some() => Poll::Ready(None),
            polled => polled.map(Some),
        });
        match early.await {
            Some(response) => Ok(Box::pin(ready(Ok(response?)))),
            None => Ok(sending),
        }
    }

    async fn send_to(
        &self,
        socket: &Socket,
        request: &Request<Bytes>,
    ) -> Result<Result<Response<Incoming>, legacy::Error>, String> {
        // The connector adds TLS, so the scheme only has to be valid.
        let uri: Uri =
            format!("http://{socket}{}", request.uri()).parse().map_err(|_| "the address is invalid")?;
        // Each round uses up one kept connection that the server has closed.
        for _ in 0..IDLE_MAX {
            let mut copy = request.clone().map(Full::new);
            *copy.uri_mut() = uri.clone();
            copy.headers_mut().entry(header::USER_AGENT).or_insert_with(requests::user_agent);
            match self.pool.request(copy).await {
                Ok(response) => {
                    if let Some(HasServed(flag)) = response.extensions().get() {
                        flag.store(true, Relaxed);
                    }
                    return Ok(Ok(response));
                }
                // The pool itself repeats any request of which it has written nothing.
                Err(error) if request.method().is_safe() && was_kept(&error) => {}
                Err(error) => return Ok(Err(error)),
            }
        }
        Err("the server keeps closing its connections".to_owned())
    }
}

type Sending<'a> = Pin<Box<dyn Future<Output = Result<Response<Incoming>, Failure>> + Send + 'a>>;

/// The pause after which a server that is overloaded or failing wants the request again.
fn retry_after(response: &Response<Incoming>) -> Option<Duration> {
    let seconds: u16 = response.headers().get(header::RETRY_AFTER)?.to_str().ok()?.parse().ok()?;
    let status = response.status();
    (status.is_server_error() || status == StatusCode::TOO_MANY_REQUESTS)
        .then(|| Duration::from_secs(seconds.into()))
}

/// Whether a connection has had a response.
#[derive(Clone, Default)]
struct HasServed(Arc<AtomicBool>);

/// Whether a kept connection has ended without a response.
fn was_kept(error: &legacy::Error) -> bool {
    let mut extras = Extensions::new();
    error.connect_info().inspect(|connected| connected.get_extras(&mut extras));
    let is_malformed =
        error.source().and_then(|cause| cause.downcast_ref()).is_some_and(hyper::Error::is_parse);
    !is_malformed && extras.get().is_some_and(|HasServed(flag)| flag.load(Relaxed))
}

#[derive(Clone, Debug)]
struct Connector {
    route: Route,
    tls: Option<Tls>,
}

impl Connector {
    async fn connect(&self, socket: &Socket) -> Result<Box<dyn Stream>, String> {
        self.route.connect(socket, self.tls.as_ref(), DIAL_TIMEOUT).await
    }
}

impl tower::Service<Uri> for Connector {
    type Response = Kept;
    type Error = String;
    type Future = Pin<Box<dyn Future<Output = Result<Kept, String>> + Send>>;

    fn poll_ready(&mut self, _: &mut Context<'_>) -> Poll<Result<(), String>> {
        Poll::Ready(Ok(()))
    }

    fn call(&mut self, uri: Uri) -> Self::Future {
        let connector = self.clone();
        Box::pin(async move {
            let (socket, _) = socket_of(&uri).ok_or("the address is invalid")?;
            Ok(Kept(TokioIo::new(connector.connect(&socket).await?)))
        })
    }
}

/// A connection of the pool.
struct Kept(TokioIo<Box<dyn Stream>>);

impl Connection for Kept {
    fn connected(&self) -> Connected {
        Connected::new().extra(HasServed::default())
    }
}

impl Read for Kept {
    fn poll_read(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        buffer: ReadBufCursor<'_>,
    ) -> Poll<io::Result<()>> {
        Pin::new(&mut self.0).poll_read(cx, buffer)
    }
}

impl Write for Kept {
    fn poll_write(mut self: Pin<&mut Self>, cx: &mut Context<'_>, bytes: &[u8]) -> Poll<io::Result<usize>> {
        Pin::new(&mut self.0).poll_write(cx, bytes)
    }

    fn poll_flush(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.0).poll_flush(cx)
    }

    fn poll_shutdown(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.0).poll_shutdown(cx)
    }
}

/// Adds the headers of an exchange of JSON.
pub(super) fn json_request(request: Builder) -> Builder {
    request.header(header::CONTENT_TYPE, "application/json").header(header::ACCEPT, "application/json, */*")
}

/// The body of a successful response. Redirects are errors, too: they would lead to an address that is not in the
/// configuration.
pub(super) fn accepted(response: Response<Bytes>) -> Result<Bytes, String> {
    let status = response.status();
    if status.is_success() {
        return Ok(response.into_body());
    }
    let body = response.body();
    let start = &body[..body.len().min(REFUSAL_MAX * char::MAX_LEN_UTF8)];
    let said: String = String::from_utf8_lossy(start).chars().take(REFUSAL_MAX).collect();
    Err(format!("the webhook answered {status}: {}", said.trim()))
}

#[cfg(test)]
mod tests {
    use std::sync::atomic::AtomicUsize;

    use tokio::{
        io::{AsyncBufReadExt, AsyncWriteExt, BufReader},
        net::TcpListener,
    };

    use super::*;

    /// A server that answers `answers` requests on each connection, and closes it after the next one. Also returns its count of
    /// connections.
    async fn server(answers: usize) -> (Socket, Arc<AtomicUsize>) {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let socket = Socket { host: "127.0.0.1".into(), port: listener.local_addr().unwrap().port() };
        let count = Arc::<AtomicUsize>::default();
        let counted = Arc::clone(&count);
        tokio::spawn(async move {
            while let Ok((stream, _)) = listener.accept().await {
                counted.fetch_add(1, Relaxed);
                tokio::spawn(async move {
                    let mut lines = BufReader::new(stream).lines();
                    for answer in 0..=answers {
                        while lines.next_line().await.unwrap().is_some_and(|line| !line.is_empty()) {}
                        if answer < answers {
                            let _ = lines
                                .get_mut()
                                .write_all(b"HTTP/1.1 200 OK\r\ncontent-length: 0\r\n\r\n")
                                .await;
                        }
                    }
                });
            }
        });
        (socket, count)
    }

    async fn call(client: &Client, sockets: &[&Socket]) -> Result<Response<Bytes>, Failure> {
        let sockets = sockets.iter().copied().cloned().collect();
        client.fetch(sockets, Request::post("/").body(Bytes::new()).unwrap(), DIAL_TIMEOUT).await
    }

    #[tokio::test]
    async fn calls_use_all_endpoints_that_work_and_keep_their_connections() {
        let (first, first_count) = server(1000).await;
        let (second, second_count) = server(1000).await;
        // The port stays bound, and refuses connections.
        let closed = tokio::net::TcpSocket::new_v4().unwrap();
        closed.bind("127.0.0.1:0".parse().unwrap()).unwrap();
        let dead = Socket { port: closed.local_addr().unwrap().port(), ..first.clone() };
        let client = Client::new(Route::Direct, None);
        for _ in 0..100 {
            call(&client, &[&dead, &first, &second]).await.unwrap();
        }
        // A connection may return to the pool just after the next call has begun.
        assert!([first_count, second_count].iter().all(|count| (1..10).contains(&count.load(Relaxed))));
        assert_eq!(
            call(&client, &[&dead]).await.unwrap_err().why,
            format!("dial tcp {dead}: connect: connection refused")
        );
    }

    #[tokio::test]
    async fn only_a_read_on_a_kept_connection_is_repeated() {
        let client = Client::new(Route::Direct, None);
        let (closing, _) = server(1).await;
        for _ in 0..5 {
            client.fetch(vec![closing.clone()], Request::new(Bytes::new()), DIAL_TIMEOUT).await.unwrap();
        }
        let mut broken = 0;
        for _ in 0..20 {
            broken += usize::from(call(&client, &[&closing]).await.is_err_and(|failure| failure.is_broken));
        }
        assert!(broken > 0);
        let (mute, count) = server(0).await;
        assert!(call(&client, &[&mute]).await.unwrap_err().is_broken);
        assert_eq!(count.load(Relaxed), 1);
    }

    #[tokio::test]
    async fn behind_a_slow_tunnel_one_endpoint_gets_the_request() {
        let proxy = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let own = Socket { host: "127.0.0.1".into(), port: proxy.local_addr().unwrap().port() };
        let client = Client::new(Route::ConnectTcp { proxy: own.clone(), tls: None, login: None }, None);
        let endpoints = [&own, &Socket { port: own.port - 1, ..own.clone() }];
        let mut tunnels = Vec::new();
        // Neither tunnel opens before the head start of the first has ended.
        let serve = async {
            for _ in endpoints {
                let mut lines = BufReader::new(proxy.accept().await.unwrap().0).lines();
                while !lines.next_line().await.unwrap().unwrap().is_empty() {}
                tunnels.push(lines);
            }
            tunnels[0].get_mut().write_all(b"HTTP/1.1 200 OK\r\n\r\n").await.unwrap();
            while !tunnels[0].next_line().await.unwrap().unwrap().is_empty() {}
            assert_eq!(tunnels[1].next_line().await.unwrap(), None);
            tunnels[0].get_mut().write_all(b"HTTP/1.1 204 OK\r\n\r\n").await.unwrap();
        };
        assert_eq!(tokio::join!(call(&client, &endpoints), serve).0.unwrap().status(), 204);
    }

    #[tokio::test]
    async fn a_proxy_that_fails_is_not_bypassed() {
        let (socket, count) = server(1).await;
        for route in [Route::ConnectUnix("/nonexistent".into()), Route::Konnectivity("/nonexistent".into())] {
            let failure = call(&Client::new(route, None), &[&socket]).await.unwrap_err();
            assert!(failure.why.starts_with("dial unix /nonexistent"), "{failure:?}");
        }
        assert_eq!(count.load(Relaxed), 0);
    }
}
