//! Runs one call, from the request's headers to its final status.

use std::{
    pin::pin,
    rc::Rc,
    task::{Context, Poll, Waker},
    time::Duration,
};

use bytes::{BufMut, Bytes};
use http::request::Parts;
use node::Caller;
use prost::{Message, Name, encoding::encode_varint};
use proto::{
    EncodedPut, Malformed,
    etcdserverpb::{PutRequest, RangeRequest},
};
use tokio::time::Instant;

use crate::{
    body::Body,
    errors::{Code, Reason, Status},
    gateway::Documents,
    head::{self, Head},
    member::RangeReply,
    messages::Messages,
    method::{Kind, Method},
    metrics::ApiVersion,
    service, slow,
    thread::Thread,
    trail::{Observers, Origin, Trail},
    validate,
};
use serve::{
    Deadline, Peer, ReplyBuffer,
    budget::Hold,
    exchange::{self, End, Exchange, GrpcReply, ReplyTarget},
    head::NotGrpc,
    message::{self, Encoding, Framed, PREFIX_LEN, ReadError},
    patience::Patience,
};

/// Size of the pieces in which a streamed reply is read.
const PIECE: usize = 64 << 10;
/// A streamed reply lets other calls run after this many bytes.
const YIELD_BYTES: usize = 512 << 10;
/// Replies up to this size are sent as one piece.
const SMALL: usize = 16 << 10;
/// Memory of an open call besides its token and its messages, in bytes: its state here and in the core.
const CALL_BYTES: usize = 2 << 10;
/// Longer messages may need much more memory when they are decoded, so this is estimated before.
const WEIGHED_BYTES_MIN: usize = 512;
/// The operations of a transaction that needs more memory than this are counted before it is decoded.
const COUNTED_WEIGHT_MIN: usize = 4 << 20;
/// Wire key of `RangeStreamResponse.range_response`.
const KEY_RANGE_RESPONSE: u8 = 0x0a;

/// What the head of a request says, shared by all requests with the same head.
pub(crate) enum Opening {
    /// A service in [`crate::Config::routes`] answers.
    Mounted,
    /// It is not a valid call.
    Refused(NotGrpc),
    /// It is a call of a method, or of an unknown one.
    Call(Settings, Result<Method, Status>),
}

/// The metadata of a call.
pub(crate) struct Settings {
    head: Head,
    /// The client's API version; `None` if the header is not valid text.
    api_version: Option<ApiVersion>,
}

impl Opening {
    pub(crate) fn of(thread: &Thread, parts: &Parts) -> Opening {
        let path = parts.uri.path();
        if thread.common.routes.has_service(path) {
            return Opening::Mounted;
        }
        match head::parse(parts) {
            Ok(head) => Opening::Call(Settings::new(thread, head), Method::of_path(path)),
            Err(refusal) => Opening::Refused(refusal),
        }
    }
}

impl Settings {
    fn new(thread: &Thread, head: Head) -> Settings {
        let version = match &head.api_version {
            Some(value) => std::str::from_utf8(value.as_bytes()).ok(),
            None => Some("unknown"),
        };
        Settings { api_version: version.map(|version| thread.shard.version(version)), head }
    }
}

/// A request in the form for its handler, with its message if that is to be kept for the log of slow calls.
/// Otherwise, the handler passes the message to [`Call::keep_request`].
type Read<Q> = (Q, Option<Bytes>);

/// What a handler gets of a request.
pub(crate) struct Form<Q> {
    /// The name of the message type.
    name: fn() -> String,
    /// The memory that it needs besides the message, in bytes.
    weigh: fn(&[u8]) -> usize,
    read: fn(Bytes) -> Result<Read<Q>, Malformed>,
}

impl<Q: Message + Name + Default> Form<Q> {
    /// The decoded message.
    pub(crate) fn decoded() -> Form<Q> {
        Form {
            name: Q::full_name,
            weigh: weight_of::<Q>,
            read: |message| Ok((proto::decode(message.clone())?, Some(message))),
        }
    }
}

impl Form<RangeRequest> {
    /// A range request, which is decoded faster than others.
    pub(crate) fn range() -> Form<RangeRequest> {
        Form { read: |message| Ok((RangeRequest::read(&message)?, Some(message))), ..Form::decoded() }
    }
}

impl Form<EncodedPut> {
    /// A put that goes into the log as it is.
    pub(crate) fn encoded_put() -> Form<EncodedPut> {
        Form {
            name: PutRequest::full_name,
            weigh: |_| 0,
            read: |message| Ok((EncodedPut::new(message)?, None)),
        }
    }
}

/// A call in progress.
pub(crate) struct Call {
    pub(crate) thread: Rc<Thread>,
    pub(crate) method: Method,
    /// `None` without credentials, as for most calls, or after [`Call::take_caller`]. Boxed to keep calls
    /// small.
    caller: Option<Box<Caller>>,
    pub(crate) messages: Messages,
    pub(crate) exchange: Exchange,
    /// Data for the audit log and for traces.
    pub(crate) trail: Option<Box<Trail>>,
    /// Memory reserved for the call and its replies; `None` when there was not enough.
    hold: Option<Hold>,
    /// The part of `hold` for the call itself, in bytes.
    cost: usize,
    needs_leader: bool,
    /// The interval at which a watch stream receives its events.
    pub(crate) gather: Option<Duration>,
    /// The client's API version; `None` if the header is not valid text.
    api_version: Option<ApiVersion>,
    /// When the handler began.
    started: Option<Instant>,
    /// `host:port` of the client.
    remote: Rc<str>,
    /// The request of a unary call, kept to log it if the call is slow.
    asked: Option<slow::Asked>,
    /// Whether a message to the client was counted.
    counted_sent: bool,
    /// Whether the handler of a stream is waiting for a request, or has seen the end of the requests.
    pub(crate) receiving: bool,
}

impl Call {
    /// Creates the call for a request. Returns `None` if the request was already answered.
    pub(crate) fn open(
        thread: Rc<Thread>,
        peer: &Rc<Peer>,
        request: http2::Request<Opening>,
    ) -> Option<Call> {
        let http2::Request { head, timeout, body, mut reply } = request;
        let traceparent = thread.common.tracer.as_ref().and_then(|_| head.parts.headers.get("traceparent"));
        let traceparent = traceparent.and_then(|value| value.to_str().ok());
        let timeout = match serve::head::timeout(&head.parts, timeout.as_ref()) {
            Ok(timeout) => timeout,
            Err(NotGrpc { http, status, content_type }) => {
                exchange::refuse(&mut reply, http, &status, content_type.as_ref());
                return None;
            }
        };
        let (settings, routed) = match head.note.get_or_init(|| Opening::of(&thread, &head.parts)) {
            Opening::Call(settings, routed) => (settings, routed),
            Opening::Refused(NotGrpc { http, status, content_type }) => {
                exchange::refuse(&mut reply, *http, status, content_type.as_ref());
                return None;
            }
            Opening::Mounted => return None,
        };
        let head = &settings.head;
        let timeout = head.timeout.or(timeout);
        let deadline = timeout.and_then(|timeout| Deadline::after(&thread.net, timeout));
        let encoding = head.encoding.unwrap_or(Encoding::Identity);
        let line = GrpcReply::new(reply, head.content_type.clone());
        let exchange = || Exchange::new(ReplyTarget::Grpc(line), encoding, deadline);
        let early = timeout.is_some_and(|timeout| timeout.is_zero());
        let method = match routed {
            Ok(method) if !early => *method,
            Ok(_) => {
                exchange().finish(Err(Reason::ContextDeadline.into()));
                return None;
            }
            Err(status) => {
                exchange().finish(Err(status.clone().into()));
                return None;
            }
        };
        let common_name = if head.from_gateway { None } else { peer.common_name.clone() };
        let (len_max, share) = (thread.common.message_bytes_max(), Rc::clone(&thread.net.share));
        let patience = thread.common.limits.sender_patience;
        let messages = || {
            let mut framed = Framed::new(body, encoding, len_max, share, patience);
            // A call without its request only takes memory. A stream of requests may begin with silence.
            framed.set_due(method.kind() != Kind::BidiStream);
            Messages::Framed(framed)
        };
        let origin = Origin {
            remote: Rc::clone(&peer.remote),
            local: &peer.local,
            gateway: false,
            traceparent,
            open_requests: peer.open_requests(),
        };
        Some(Call::new(thread, method, settings, common_name, origin, messages, exchange))
    }

    /// A call that the JSON gateway makes for a client. Its replies are written to `replies`.
    pub(crate) fn translated(
        thread: &Rc<Thread>,
        method: Method,
        (head, common_name): (Head, Option<String>),
        remote: &str,
        documents: Documents,
        replies: Rc<ReplyBuffer>,
    ) -> Call {
        let deadline = head.timeout.and_then(|timeout| Deadline::after(&thread.net, timeout));
        let exchange = || Exchange::new(ReplyTarget::Local(replies), Encoding::Identity, deadline);
        // The page that makes the call counts among those of its connection.
        let origin =
            Origin { remote: remote.into(), local: "", gateway: true, traceparent: None, open_requests: 1 };
        let (settings, messages) = (Settings::new(thread, head), || Messages::Json(Box::new(documents)));
        Call::new(Rc::clone(thread), method, &settings, common_name, origin, messages, exchange)
    }

    /// Always inline, so that the call is built where the caller needs it. Its large parts are created last, or
    /// they would be copied several times.
    #[inline(always)]
    fn new(
        thread: Rc<Thread>,
        method: Method,
        Settings { head, api_version }: &Settings,
        common_name: Option<String>,
        origin: Origin<'_>,
        messages: impl FnOnce() -> Messages,
        exchange: impl FnOnce() -> Exchange,
    ) -> Call {
        let cost = cost(head);
        let is_known = head.token.is_some() || common_name.is_some();
        let caller = is_known.then(|| Box::new(thread.common.caller(head.token.clone(), common_name)));
        let observers =
            Observers { audit: thread.common.audit.as_ref(), tracer: thread.common.tracer.as_ref() };
        let trail = Trail::new(observers, method, caller.as_deref(), &origin);
        let hold = thread.net.share.hold_request(cost, origin.open_requests);
        Call {
            method,
            caller,
            messages: messages(),
            exchange: exchange(),
            trail,
            hold,
            cost,
            needs_leader: head.needs_leader,
            api_version: *api_version,
            gather: head.gather,
            started: None,
            remote: origin.remote,
            asked: None,
            counted_sent: false,
            receiving: false,
            thread,
        }
    }

    /// Serves the call until it ends.
    pub(crate) async fn run(&mut self) {
        let result = if self.hold.is_some() {
            service::dispatch(self).await
        } else {
            Err(Status::over_budget().into())
        };
        let late = self.late();
        let error = match (&result, &self.trail, &late) {
            (Err(End::Failed(status)), Some(_), _) | (Err(End::Failed(status)), _, Some(_)) => {
                Some(status.message.clone())
            }
            _ => None,
        };
        if let Some(late) = late {
            late.write_log(&self.remote, None, error.as_deref());
        }
        let code = self.exchange.finish(result);
        self.count_end(code);
        self.leave_trail(code, error.as_deref());
    }

    /// Completes the entry in the audit log and the trace. Further calls have no effect.
    fn leave_trail(&mut self, code: Code, error: Option<&str>) {
        if let Some(trail) = self.trail.take() {
            trail.ended(&self.thread.member.summary, code, error);
        }
    }

    /// Reads the request of a unary call. Its handler begins with this.
    ///
    /// # Errors
    /// Returns why the call must end.
    pub(crate) fn unary_request<Q: Message + Name + Default>(
        &mut self,
    ) -> impl Future<Output = Result<Q, End>> {
        self.unary_request_as(Form::decoded())
    }

    /// Like [`Call::unary_request`], for a request in another form.
    ///
    /// # Errors
    /// Returns why the call must end.
    pub(crate) async fn unary_request_as<Q>(&mut self, form: Form<Q>) -> Result<Q, End> {
        let next = match self.messages.first() {
            Ok(None) => self.exchange.wait(pin!(self.messages.next())).await?,
            arrived => arrived,
        };
        let bytes = match next {
            Ok(Some(bytes)) => bytes,
            Ok(None) => return Err(Status::new(Code::Unknown, "EOF").into()),
            Err(ReadError::Truncated) => return Err(Status::new(Code::Unknown, "unexpected EOF").into()),
            Err(ReadError::Gone) => return Err(End::Gone),
            Err(ReadError::Refused(status)) => return Err(status.into()),
        };
        // The call may have to wait long, for the log or for a lock. Meanwhile, its request must not take up
        // the flow-control window of the connection.
        self.messages.release();
        if let Some(trail) = &self.trail {
            trail.asked(&(form.name)(), &bytes);
        }
        let weight = (form.weigh)(&bytes);
        if weight > 0 {
            if weight > COUNTED_WEIGHT_MIN && self.method == Method::Txn {
                validate::encoded_txn(&bytes, self.thread.common.limits.txn_ops_max)?;
            }
            self.hold_bytes(weight)?;
        }
        self.sample(&bytes);
        self.thread.shard.received_bytes.add(bytes.len() as u64);
        let (request, kept) = (form.read)(bytes).map_err(Status::unary_not_protobuf)?;
        if let Some(message) = kept {
            self.keep_request(message);
        }
        self.begin();
        Ok(request)
    }

    /// Keeps the request of a unary call until its end, for the log of slow calls.
    pub(crate) fn keep_request(&mut self, message: Bytes) {
        self.asked = Some(slow::Asked::new(self.method, message));
    }

    /// Begins the handler of a stream, with the checks before the first message.
    ///
    /// # Errors
    /// Returns why the call must end.
    pub(crate) fn begin_stream(&mut self) -> Result<(), End> {
        self.begin();
        self.admit(self.method == Method::Snapshot)?;
        self.exchange.set_cut(self.thread.stream_cut(self.needs_leader));
        Ok(())
    }

    /// The next message of a stream; `None` after the last one.
    ///
    /// # Errors
    /// Returns why the call must end.
    pub(crate) async fn next_request<Q: Message + Name + Default>(&mut self) -> Result<Option<Q>, End> {
        self.receiving = true;
        let next = self.exchange.wait(pin!(self.messages.next())).await?;
        let request = decode_next(&self.thread, self.trail.as_deref(), self.method, next)?;
        self.receiving = request.is_none();
        self.messages.release();
        Ok(request)
    }

    /// Reads the only message of a server-streaming call.
    ///
    /// # Errors
    /// Returns why the call must end.
    pub(crate) async fn stream_request<Q: Message + Name + Default>(&mut self) -> Result<Q, End> {
        match self.next_request().await? {
            Some(request) => Ok(request),
            None => Err(Status::new(Code::Unknown, "EOF").into()),
        }
    }

    /// The identity of the caller; `None` without credentials.
    pub(crate) fn caller(&self) -> Option<&Caller> {
        self.caller.as_deref()
    }

    /// Passes the identity of the caller to the handler.
    pub(crate) fn take_caller(&mut self) -> Caller {
        self.caller.take().map_or_else(Caller::default, |caller| *caller)
    }

    /// `host:port` of the client.
    pub(crate) fn remote(&self) -> &str {
        &self.remote
    }

    fn begin(&mut self) {
        let counts = self.thread.shard.method(self.method);
        counts.started.add(1);
        if self.method.kind() == Kind::Unary {
            counts.received.add(1);
        }
        self.started = Some(self.thread.net.now());
    }

    /// The data to log if a unary call took too long. Returned only once. Boxed, because most calls have none.
    #[inline]
    fn late(&mut self) -> Option<Box<slow::Late>> {
        // Asked several times for each call, but the answer is known after the first time.
        if self.asked.is_some() { self.find_late() } else { None }
    }

    fn find_late(&mut self) -> Option<Box<slow::Late>> {
        let started = self.started?;
        if !self.thread.is_late(started) && !slow::logs_all() {
            self.asked = None;
            return None;
        }
        let took = self.thread.net.now() - started;
        slow::Late::new(self.thread.common.slow, self.method, self.asked.take()?, took).map(Box::new)
    }

    /// Checks that apply to all calls (upstream: server/etcdserver/api/v3rpc/interceptor.go).
    ///
    /// # Errors
    /// `NotSupportedForLearner`, `InvalidClientApiVersion`, `NoLeader`.
    pub(crate) fn admit(&self, learner_serves: bool) -> Result<(), Reason> {
        let summary = &self.thread.member.summary;
        if !learner_serves && summary.is_learner() {
            return Err(Reason::NotSupportedForLearner);
        }
        let version = self.api_version.ok_or(Reason::InvalidClientApiVersion)?;
        self.thread.shard.count_request(version, self.method.kind());
        if self.needs_leader && summary.leader().is_none() {
            return Err(Reason::NoLeader);
        }
        Ok(())
    }

    /// Reserves memory for replies until the call ends, `bytes` in total. The reservation never shrinks: a
    /// small reply may be part of a larger buffer, which stays allocated with it.
    ///
    /// # Errors
    /// Fails if the budget is exhausted.
    pub(crate) fn hold_bytes(&mut self, bytes: usize) -> Result<(), Status> {
        let bytes = self.cost + bytes;
        let held = self.hold.as_mut().is_some_and(|hold| hold.bytes() >= bytes || hold.resize(bytes));
        if held { Ok(()) } else { Err(Status::over_budget()) }
    }

    /// Sends a reply. There is a timeout for reading the reply to a unary call, because it stays in memory
    /// until then, and for reading a snapshot, because it keeps an old state of the store alive.
    ///
    /// # Errors
    /// Returns why the call must end.
    pub(crate) async fn send<P: Message>(&mut self, reply: &P) -> Result<(), End> {
        match self.answer(message::append, reply)? {
            Some(framed) => self.send_framed(framed).await,
            None => Ok(()),
        }
    }

    /// Sends the reply of a unary call if the client accepts all of it now, and otherwise returns it with its
    /// prefix, for [`Call::send_framed`]. Most replies are sent here, where no future keeps them. `append` adds
    /// the reply, of a known length, to a buffer.
    ///
    /// # Errors
    /// Returns why the call must end.
    pub(crate) fn answer<P: Message>(
        &mut self,
        append: impl FnOnce(&P, usize, &mut Vec<u8>),
        reply: &P,
    ) -> Result<Option<Bytes>, End> {
        let (len, encoding) = (reply.encoded_len(), self.exchange.encoding());
        let at_once = !message::is_compressed(len, encoding) && self.takes_answer(PREFIX_LEN + len);
        if at_once {
            self.hold_bytes(PREFIX_LEN + len)?;
        }
        let late = self.late();
        let (trail, remote) = (self.trail.as_deref(), &self.remote);
        let look = |reply: &[u8]| {
            trail.into_iter().for_each(|trail| trail.answered(reply));
            let reply = slow::Reply { bytes: reply, len: reply.len(), count: 0 };
            late.into_iter().for_each(|late| late.write_log(remote, Some(reply), None));
        };
        if at_once {
            let prefix = message::prefix(len)?;
            let write = |out: &mut Vec<u8>| message::write(prefix, out, |out| append(reply, len, out), look);
            self.exchange.answer(PREFIX_LEN + len, write)?;
            self.count_sent(len);
            return Ok(None);
        }
        let framed = message::frame(reply, encoding, look)?;
        self.count_sent(framed.len() - PREFIX_LEN);
        self.hold_bytes(framed.len())?;
        Ok(Some(framed))
    }

    /// Sends a reply with its prefix. See [`Call::send`].
    ///
    /// # Errors
    /// Returns why the call must end.
    pub(crate) async fn send_framed(&mut self, mut framed: Bytes) -> Result<(), End> {
        if self.method.kind() != Kind::Unary && self.method != Method::Snapshot {
            return self.exchange.send(framed).await;
        }
        while framed.len() > PIECE {
            self.send_in_time(framed.split_to(PIECE), false).await?;
        }
        self.send_in_time(framed, true).await
    }

    /// Like [`Call::answer`], for the body of a range. Returns a body that [`Call::send_body`] must send.
    ///
    /// # Errors
    /// Returns why the call must end.
    pub(crate) fn answer_body(&mut self, mut body: RangeReply) -> Result<Option<RangeReply>, End> {
        let len = body.encoded_len();
        if !body.is_complete() || !self.takes_answer(PREFIX_LEN + len) {
            return Ok(Some(body));
        }
        if let Some(late) = self.late() {
            let reply = slow::Reply { bytes: &[], len, count: body.count() };
            late.write_log(&self.remote, Some(reply), None);
        }
        let mut framed = self.thread.spare.take();
        framed.clear();
        framed.extend_from_slice(&message::prefix(len)?);
        // A complete body is never pending.
        let filled =
            pin!(body.fill(&mut framed, PREFIX_LEN + len)).poll(&mut Context::from_waker(Waker::noop()));
        match filled {
            Poll::Ready(Ok(())) if framed.len() == PREFIX_LEN + len => {}
            Poll::Ready(Err(error)) => return Err(Reason::from(error).into()),
            _ => return Err(wrong_length().into()),
        }
        if let Some(trail) = &self.trail {
            trail.answered(&framed[PREFIX_LEN..]);
        }
        self.count_sent(len);
        self.hold_bytes(framed.len())?;
        self.exchange.answer(framed.len(), |out| out.extend_from_slice(&framed))?;
        self.thread.spare.set(framed);
        Ok(None)
    }

    /// Sends a reply that is encoded in pieces, using a limited amount of memory.
    ///
    /// # Errors
    /// Returns why the call must end.
    pub(crate) fn send_body(&mut self, body: impl Body) -> impl Future<Output = Result<(), End>> {
        self.send_pieces(&[], body)
    }

    /// Sends a body as `RangeStreamResponse.range_response`.
    ///
    /// # Errors
    /// Returns why the call must end.
    pub(crate) async fn send_wrapped(&mut self, body: RangeReply) -> Result<(), End> {
        let mut wrapper = vec![KEY_RANGE_RESPONSE];
        encode_varint(body.encoded_len() as u64, &mut wrapper);
        self.send_pieces(&wrapper, body).await
    }

    /// Sends `wrapper` and the body as one message.
    async fn send_pieces(&mut self, wrapper: &[u8], mut body: impl Body) -> Result<(), End> {
        let mut left = body.for_log().len;
        if let Some(late) = self.late() {
            late.write_log(&self.remote, Some(body.for_log()), None);
        }
        let total = wrapper.len() + left;
        let mut first = Vec::with_capacity(PREFIX_LEN + wrapper.len() + left.min(SMALL));
        first.put_slice(&message::prefix(total)?);
        first.put_slice(wrapper);
        let full = first.capacity();
        next_piece(&mut body, &mut first, full, &mut left).await?;
        if let Some(trail) = &self.trail {
            trail.answered(&first[PREFIX_LEN + wrapper.len()..]);
        }
        self.count_sent(total);
        if left == 0 {
            self.hold_bytes(first.len())?;
            // Released before the client has read the reply, which may take long.
            drop(body);
            return self.send_in_time(first.into(), true).await;
        }
        // Up to three pieces are in memory: one here, one on its way to the client, and one that is being
        // read from the store.
        self.hold_bytes(3 * PIECE)?;
        self.send_in_time(first.into(), false).await?;
        let mut left_at_yield = left;
        while left > 0 {
            if left_at_yield - left >= YIELD_BYTES {
                // A fast client may accept many megabytes without a pause, while other calls of this thread wait.
                tokio::task::yield_now().await;
                left_at_yield = left;
            }
            let mut next = Vec::with_capacity(left.min(PIECE));
            next_piece(&mut body, &mut next, PIECE, &mut left).await?;
            self.send_in_time(next.into(), left == 0).await?;
        }
        Ok(())
    }

    /// Whether this is a unary call whose reply, of `len` bytes with its prefix, can be sent at once.
    fn takes_answer(&mut self, len: usize) -> bool {
        self.method.kind() == Kind::Unary && self.exchange.takes_answer(len)
    }

    /// Sends a part of a message. Fails if the client reads it too slowly.
    async fn send_in_time(&mut self, part: Bytes, last: bool) -> Result<(), End> {
        if last && self.takes_answer(part.len()) {
            return self.exchange.answer(part.len(), |out| out.extend_from_slice(&part));
        }
        let mut patience = Patience::new(self.thread.common.limits.reader_patience);
        match patience.wait(pin!(self.exchange.send_part(part, last))).await {
            Some(sent) => sent,
            None => Err(Reason::Timeout.into()),
        }
    }

    /// Counts a message to the client with `len` bytes, not including its prefix.
    fn count_sent(&mut self, len: usize) {
        self.counted_sent = true;
        let shard = &self.thread.shard;
        shard.method(self.method).sent.add(1);
        shard.sent_bytes.add(len as u64);
    }
}

impl Call {
    /// Counts the end of a call if its handler has begun. Further calls have no effect (upstream:
    /// go-grpc-middleware interceptors/server.go).
    fn count_end(&mut self, code: Code) {
        let Some(started) = self.started.take() else { return };
        let counts = self.thread.shard.method(self.method);
        if self.method.kind() == Kind::Unary && !self.counted_sent {
            // A failure counts as a message.
            counts.sent.add(1);
        }
        if self.receiving {
            // The end of the requests on a stream counts as a message, too.
            counts.received.add(1);
        }
        counts.handled[code as usize].add(1);
        if self.thread.common.handling_histogram {
            counts.observe(self.thread.net.now() - started);
        }
    }
}

impl Drop for Call {
    /// A call that is dropped before its end has lost its connection.
    fn drop(&mut self) {
        if self.started.is_none() && self.trail.is_none() {
            return;
        }
        if let Some(late) = self.late() {
            late.write_log(&self.remote, None, Some("context canceled"));
        }
        self.count_end(Code::Canceled);
        self.leave_trail(Code::Canceled, None);
    }
}

/// Memory of an open call with this head, in bytes. The token may be long.
pub(crate) fn cost(head: &Head) -> usize {
    CALL_BYTES + head.token.as_ref().map_or(0, String::len)
}

/// Decodes a result of [`Messages::next`] for a stream.
///
/// # Errors
/// Returns why the call must end.
pub(crate) fn decode_next<Q: Message + Name + Default>(
    thread: &Thread,
    trail: Option<&Trail>,
    method: Method,
    next: Result<Option<Bytes>, ReadError>,
) -> Result<Option<Q>, End> {
    if let (Some(trail), Ok(Some(message))) = (trail, &next) {
        trail.asked(&Q::full_name(), message);
    }
    let refused = match next {
        Ok(Some(bytes)) if thread.net.share.hold(weight_of::<Q>(&bytes)).is_none() => Status::over_budget(),
        Ok(Some(bytes)) => match decode(thread, bytes) {
            Ok(request) => {
                thread.shard.method(method).received.add(1);
                return Ok(Some(request));
            }
            Err(why) => Status::stream_not_protobuf(why),
        },
        Ok(None) => return Ok(None),
        Err(ReadError::Gone) => return Err(End::Gone),
        Err(ReadError::Truncated) => Status::new(Code::Internal, "unexpected EOF"),
        Err(ReadError::Refused(status)) => status,
    };
    thread.shard.count_receive_failure(method);
    Err(refused.into())
}

/// The additional memory that a message needs when it is decoded. For small messages it is negligible and
/// counts as zero.
fn weight_of<Q: Name>(bytes: &[u8]) -> usize {
    if bytes.len() > WEIGHED_BYTES_MIN { proto::weight(&Q::full_name(), bytes) } else { 0 }
}

fn decode<Q: Message + Name + Default>(thread: &Thread, bytes: Bytes) -> Result<Q, Malformed> {
    thread.shard.received_bytes.add(bytes.len() as u64);
    proto::decode(bytes)
}

/// Appends the next piece of a body, so that `piece` has at most `full` bytes. `left` is the number of
/// announced bytes that were not returned yet.
async fn next_piece(
    body: &mut impl Body,
    piece: &mut Vec<u8>,
    full: usize,
    left: &mut usize,
) -> Result<(), Reason> {
    let before = piece.len();
    if *left > 0 {
        body.fill(piece, full).await?;
    }
    match left.checked_sub(piece.len() - before) {
        Some(rest) if rest < *left || rest == 0 => {
            *left = rest;
            Ok(())
        }
        _ => Err(wrong_length()),
    }
}

fn wrong_length() -> Reason {
    Reason::Other("the length of a reply differs from the announced length".into())
}
