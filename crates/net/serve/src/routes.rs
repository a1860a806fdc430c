//! Pages and gRPC services, selected by their paths.

use std::{
    cell::RefCell,
    future::{Future, poll_fn},
    pin::Pin,
    rc::Rc,
    sync::Arc,
    task::Poll,
};

use bytes::{BufMut, Bytes, BytesMut};
use http::{Request, StatusCode, request::Parts};
use http2::hpack::TIMEOUT;

use crate::{
    app::{Answer, App, RequestBody},
    budget::Hold,
    config::{Config, Traffic},
    deadline::Deadline,
    exchange::{self, End, Exchange, GrpcReply, ReplyTarget},
    head::{self, NotGrpc},
    message::{self, Encoding, Framed, PREFIX_LEN, ReadError},
    peer::Peer,
    server::{Server, StartError, start},
    sockets::Sockets,
    status::{Code, Status},
    thread::Thread,
};

/// Memory of an open call besides its headers and messages, in bytes.
const CALL_BYTES: usize = 2 << 10;
/// Replies up to this size are copied, so that each is sent in one piece with its prefix. Longer ones are
/// sent without copying.
const SMALL: usize = 16 << 10;

type PageFuture = Pin<Box<dyn Future<Output = Answer>>>;
type CallFuture = Pin<Box<dyn Future<Output = Result<(), End>>>>;

/// Handlers by path. Clones share them. Handlers run on network threads, so their futures need not be `Send`
/// and must not block.
#[derive(Clone, Default)]
pub struct Routes {
    pages: Vec<Page>,
    services: Vec<Service>,
}

#[derive(Clone)]
struct Page {
    listeners: Vec<Traffic>,
    path: String,
    answer: Arc<dyn Fn(Rc<Peer>, Request<RequestBody>) -> PageFuture + Send + Sync>,
}

#[derive(Clone)]
struct Service {
    name: String,
    call: Arc<dyn Fn(Call) -> CallFuture + Send + Sync>,
}

impl Page {
    /// Whether this page answers `path`. A page whose path ends in `/` answers everything below that path, except the root.
    fn fits(&self, traffic: Traffic, path: &str) -> bool {
        let fits = if self.path.ends_with('/') && self.path != "/" {
            path.starts_with(&self.path)
        } else {
            path == self.path
        };
        fits && self.listeners.contains(&traffic)
    }
}

impl Routes {
    /// Answers HTTP requests for `path` on the given kinds of listeners. A longer path than `/` that ends in `/` includes
    /// everything below it. If several pages match, the one with the longest path answers.
    #[must_use]
    pub fn page<F>(
        mut self,
        listeners: &[Traffic],
        path: &str,
        handler: impl Fn(Rc<Peer>, Request<RequestBody>) -> F + Send + Sync + 'static,
    ) -> Routes
    where
        F: Future<Output = Answer> + 'static,
    {
        let answer = Arc::new(move |peer, request| Box::pin(handler(peer, request)) as PageFuture);
        self.pages.push(Page { listeners: listeners.to_vec(), path: path.to_owned(), answer });
        self
    }

    /// Serves the gRPC service with this full name, such as `package.Service`. The handler gets the calls of
    /// all its methods.
    #[must_use]
    pub fn service<F>(mut self, name: &str, handler: impl Fn(Call) -> F + Send + Sync + 'static) -> Routes
    where
        F: Future<Output = Result<(), End>> + 'static,
    {
        let call = Arc::new(move |call| Box::pin(handler(call)) as CallFuture);
        self.services.push(Service { name: name.to_owned(), call });
        self
    }

    /// Starts the threads that serve these routes on `sockets`.
    ///
    /// # Errors
    /// Like [`crate::start`].
    pub fn serve(self, config: Config, sockets: Sockets) -> Result<Server, StartError> {
        start(config, sockets, move |_| self.clone())
    }

    /// Whether listeners for `traffic` have a page at this path.
    pub fn has_page(&self, traffic: Traffic, path: &str) -> bool {
        self.pages.iter().any(|page| page.fits(traffic, path))
    }

    /// Whether there is a service for a gRPC path, `/package.Service/Method`.
    pub fn has_service(&self, path: &str) -> bool {
        self.service_of(path).is_some()
    }

    fn service_of(&self, path: &str) -> Option<&Service> {
        let (name, _) = path.strip_prefix('/')?.rsplit_once('/')?;
        self.services.iter().find(|service| service.name == name)
    }

    /// Answers a request. If there is no page for it, the answer is "not found".
    pub async fn answer(&self, peer: Rc<Peer>, request: Request<RequestBody>) -> Answer {
        let path = request.uri().path();
        let fitting = self.pages.iter().filter(|page| page.fits(peer.traffic, path));
        match fitting.max_by_key(|page| page.path.len()) {
            Some(page) => (page.answer)(peer, request).await,
            None => Answer::error(StatusCode::NOT_FOUND, "404 page not found"),
        }
    }

    /// Serves a gRPC call.
    pub async fn call<T>(&self, thread: Rc<Thread>, peer: Rc<Peer>, request: http2::Request<T>) {
        let service = self.service_of(request.head.parts.uri.path());
        Routes::call_handler(service.map(|service| &*service.call), thread, peer, request).await;
    }

    /// Serves a gRPC call with a handler that is not mounted, because it belongs to one thread. Without a handler, the
    /// service is unknown.
    pub async fn call_handler<T>(
        handler: Option<impl FnOnce(Call) -> CallFuture>,
        thread: Rc<Thread>,
        peer: Rc<Peer>,
        request: http2::Request<T>,
    ) {
        let http2::Request { head, timeout, body, mut reply } = request;
        let mut parts = head.parts.clone();
        if let Some(timeout) = timeout {
            parts.headers.insert(TIMEOUT, timeout);
        }
        let (parsed, handler) = match Routes::route(handler, &parts) {
            Ok(routed) => routed,
            Err(refusal) => {
                let NotGrpc { http, status, content_type } = refusal;
                return exchange::refuse(&mut reply, http, &status, content_type.as_ref());
            }
        };
        let limits = thread.limits();
        let deadline = parsed.timeout.and_then(|timeout| Deadline::after(&thread, timeout));
        let encoding = parsed.encoding.unwrap_or(Encoding::Identity);
        let line = GrpcReply::new(reply, parsed.content_type);
        // Replies are not compressed. Compression is optional for servers.
        let exchange =
            Rc::new(RefCell::new(Exchange::new(ReplyTarget::Grpc(line), Encoding::Identity, deadline)));
        let share = Rc::clone(&thread.share);
        let Some(hold) = share.hold_request(CALL_BYTES + head::memory(&parts), peer.open_requests()) else {
            exchange.borrow_mut().finish(Err(Status::over_budget().into()));
            return;
        };
        let framed = Framed::new(body, encoding, limits.message_bytes_max, share, limits.sender_timeout);
        let call = Call {
            parts,
            peer,
            thread: Rc::clone(&thread),
            requests: Requests(framed),
            replies: Replies { exchange: Rc::clone(&exchange), hold: None, thread },
        };
        run(handler(call), exchange, hold).await;
    }

    fn route<H>(handler: Option<H>, parts: &Parts) -> Result<(head::Head, H), NotGrpc> {
        let parsed = head::parse(parts)?;
        let path = parts.uri.path();
        match handler {
            Some(handler) => Ok((parsed, handler)),
            None => {
                let status = match path.strip_prefix('/').and_then(|path| path.rsplit_once('/')) {
                    Some((service, _)) => Status::unknown_service(service),
                    None => Status::malformed_method(path),
                };
                let content_type = parsed.content_type;
                Err(NotGrpc { http: StatusCode::OK, status, content_type })
            }
        }
    }
}

/// Runs a handler until it returns, the client disconnects or the deadline passes.
async fn run(mut handler: CallFuture, exchange: Rc<RefCell<Exchange>>, _hold: Hold) {
    let result = poll_fn(|cx| match handler.as_mut().poll(cx) {
        Poll::Ready(result) => Poll::Ready(result),
        Poll::Pending => exchange.borrow_mut().poll_ended(cx).map(Err),
    });
    let result = result.await;
    exchange.borrow_mut().finish(result);
}

impl App for Routes {
    type Note = ();

    async fn call(self: Rc<Self>, thread: Rc<Thread>, peer: Rc<Peer>, request: http2::Request<()>) {
        Routes::call(&self, thread, peer, request).await;
    }

    async fn answer(self: Rc<Self>, peer: Rc<Peer>, request: Request<RequestBody>) -> Answer {
        Routes::answer(&self, peer, request).await
    }
}

/// A gRPC call. The handler returns its status; `Ok` means success.
pub struct Call {
    /// The path, `/package.Service/Method`, and the metadata.
    pub parts: Parts,
    /// The client.
    pub peer: Rc<Peer>,
    /// The network thread of the call. A long-lived stream should end when [`Thread::draining`] completes.
    pub thread: Rc<Thread>,
    /// The messages from the client.
    pub requests: Requests,
    /// The messages to the client.
    pub replies: Replies,
}

impl Call {
    /// The name of the method, without its service.
    pub fn method(&self) -> &str {
        self.parts.uri.path().rsplit_once('/').map_or("", |(_, method)| method)
    }
}

/// The messages from a client.
pub struct Requests(Framed);

impl Requests {
    /// The next message; `None` after the last one.
    ///
    /// # Errors
    /// Returns why the call has ended.
    pub async fn next(&mut self) -> Result<Option<Bytes>, End> {
        let next = self.0.next().await;
        self.0.release();
        next.map_err(|error| match error {
            ReadError::Gone => End::Gone,
            ReadError::Truncated => Status::new(Code::Internal, "unexpected EOF").into(),
            ReadError::Refused(status) => status.into(),
        })
    }

    /// The message of a call that takes exactly one.
    ///
    /// # Errors
    /// Returns why the call has ended, for example because there is no message.
    pub async fn only(&mut self) -> Result<Bytes, End> {
        self.0.set_due(true);
        self.next().await?.ok_or_else(|| Status::new(Code::Internal, "EOF").into())
    }
}

/// The messages to a client.
pub struct Replies {
    exchange: Rc<RefCell<Exchange>>,
    /// Memory reserved for the message that is being sent.
    hold: Option<Hold>,
    thread: Rc<Thread>,
}

impl Replies {
    /// Sends a message as fast as the client accepts it.
    ///
    /// # Errors
    /// Returns why the call has ended.
    pub async fn send(&mut self, message: impl Into<Bytes>) -> Result<(), End> {
        let message = message.into();
        if !self.thread.share.hold_in(&mut self.hold, PREFIX_LEN + message.len()) {
            return Err(Status::over_budget().into());
        }
        self.send_reserved(message).await
    }

    /// Like [`Replies::send`], for the reply to a write that was executed, which must not be refused.
    ///
    /// # Errors
    /// Returns why the call has ended; never a status that means "not executed".
    pub async fn send_executed(&mut self, message: Bytes) -> Result<(), End> {
        let share = &self.thread.share;
        let bytes = PREFIX_LEN + message.len();
        let mut overdraft = None;
        if !share.hold_in(&mut self.hold, bytes) && !share.overdraw(&mut overdraft, bytes) {
            return Err(Status::reply_lost().into());
        }
        self.send_reserved(message).await
    }

    async fn send_reserved(&mut self, message: Bytes) -> Result<(), End> {
        let prefix = message::prefix(message.len())?;
        if message.len() <= SMALL {
            let mut framed = BytesMut::with_capacity(PREFIX_LEN + message.len());
            framed.put_slice(&prefix);
            framed.put_slice(&message);
            self.send_part(framed.freeze(), true).await?;
        } else {
            self.send_part(Bytes::copy_from_slice(&prefix), false).await?;
            self.send_part(message, true).await?;
        }
        self.hold = None;
        Ok(())
    }

    async fn send_part(&mut self, mut part: Bytes, last: bool) -> Result<(), End> {
        poll_fn(|cx| self.exchange.borrow_mut().poll_send(cx, &mut part, last)).await
    }
}
