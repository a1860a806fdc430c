//! Makes a call from the head of a request.

use std::{cell::OnceCell, rc::Rc};

use http::request::Parts;
use node::Caller;
use serve::{
    Deadline, Peer, ReplyBuffer,
    exchange::{self, Exchange, GrpcReply, ReplyTarget},
    head::NotGrpc,
    message::{Encoding, Framed},
};

use super::{AUDIT_BYTES, Call, cost};
use crate::{
    documents::Documents,
    errors::{Reason, Status},
    fairness::Queue,
    head::{self, Head},
    messages::Messages,
    method::{Kind, Method},
    metrics::ApiVersion,
    origin::Origin,
    thread::Thread,
    trail::{Observers, Trail},
};

/// The parsed head of a request, shared by all requests with the same head.
pub(crate) enum Opening {
    /// The request is for a service in [`crate::Config::routes`], or for a page.
    Mounted,
    /// It is not a valid call.
    Refused(NotGrpc),
    /// A gRPC call. The method may be unknown.
    Call(Settings, Result<Method, Status>),
}

/// The metadata of a call.
pub(crate) struct Settings {
    head: Head,
    /// The client's API version; `None` if the header is not valid text.
    api_version: Option<ApiVersion>,
    /// The queue of the user, once this member knows who that is.
    queue: OnceCell<Rc<Queue>>,
}

impl Opening {
    pub(crate) fn of(thread: &Thread, parts: &Parts) -> Opening {
        let path = parts.uri.path();
        if thread.common.routes.has_service(path) || proto::pages::has_method(path) {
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
        Settings {
            api_version: version.map(|version| thread.shard.version(version)),
            head,
            queue: OnceCell::new(),
        }
    }

    /// Counts a call as activity of its user, and returns the user's queue.
    fn queue_of(&self, caller: &Caller, thread: &Thread) -> Option<Rc<Queue>> {
        let queue = match self.queue.get() {
            Some(known) => known,
            None => {
                let user = match (&caller.claims, &caller.token) {
                    (Some(claims), _) => claims.subject.user.clone(),
                    (None, Some(token)) => thread.member.summary.user_of_token(token)?,
                    (None, None) => caller.common_name.clone()?,
                };
                self.queue.get_or_init(|| thread.queues.of(user))
            }
        };
        queue.note_call(thread.net.now());
        Some(Rc::clone(queue))
    }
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
        let len_max = thread.common.message_bytes_max();
        let share = Rc::clone(&thread.net.share);
        let time_limit = thread.common.limits.sender_timeout;
        let messages = || {
            let mut framed = Framed::new(body, encoding, len_max, share, time_limit);
            // A call with a single request just wastes memory until the request arrives, so it gets a timeout. A stream
            // of requests may be idle at first.
            framed.set_due(method.kind() != Kind::BidiStream);
            Messages::Framed(framed)
        };
        let origin = Origin {
            remote: Rc::clone(&peer.remote),
            local: &peer.local,
            common_name: peer.common_name.as_deref(),
            gateway: false,
            traceparent,
            open_requests: peer.open_requests(),
        };
        let is_member = peer.is_member && !head.from_gateway;
        Some(Call::new(thread, method, settings, (common_name, is_member), origin, messages, exchange))
    }

    /// A call that the JSON gateway makes for a client. Its replies are written to `replies`.
    pub(crate) fn translated(
        thread: &Rc<Thread>,
        method: Method,
        head: Head,
        common_name: Option<String>,
        peer: &Peer,
        documents: Documents,
        replies: Rc<ReplyBuffer>,
    ) -> Call {
        let deadline = head.timeout.and_then(|timeout| Deadline::after(&thread.net, timeout));
        let exchange = || Exchange::new(ReplyTarget::Local(replies), Encoding::Identity, deadline);
        // The HTTP request that makes this call is already counted as an open request of its connection.
        let origin = Origin {
            remote: Rc::clone(&peer.remote),
            local: "",
            common_name: peer.common_name.as_deref(),
            gateway: true,
            traceparent: None,
            open_requests: 1,
        };
        let settings = Settings::new(thread, head);
        let messages = || Messages::Json(Box::new(documents));
        Call::new(Rc::clone(thread), method, &settings, (common_name, false), origin, messages, exchange)
    }

    /// Always inlined, so that the `Call` is built in place. Its large fields are created last; otherwise they would be
    /// copied several times.
    #[inline(always)]
    fn new(
        thread: Rc<Thread>,
        method: Method,
        settings: &Settings,
        (common_name, is_member): (Option<String>, bool),
        origin: Origin<'_>,
        messages: impl FnOnce() -> Messages,
        exchange: impl FnOnce() -> Exchange,
    ) -> Call {
        let head = &settings.head;
        let cost = cost(head) + if thread.common.audit.is_some() { AUDIT_BYTES } else { 0 };
        let is_known = head.token.is_some() || common_name.is_some() || is_member;
        let mut caller = is_known
            .then(|| Box::new(Caller { is_member, ..thread.common.caller(head.token.clone(), common_name) }));
        let observers = Observers {
            audit: thread.common.audit.as_ref(),
            tracer: thread.common.tracer.as_ref(),
            summary: &thread.member.summary,
        };
        let trail = Trail::new(observers, method, caller.as_deref_mut(), &origin);
        let hold = thread.net.share.hold_request(cost, origin.open_requests);
        let queue = caller.as_deref().and_then(|caller| settings.queue_of(caller, &thread));
        if head.fails_fast {
            caller.get_or_insert_default().fails_fast = true;
        }
        Call {
            method,
            queue,
            permit: None,
            caller,
            messages: messages(),
            exchange: exchange(),
            trail,
            hold,
            cost,
            overdraft: None,
            writes: method.writes(),
            needs_leader: head.needs_leader,
            api_version: settings.api_version,
            gather: head.gather,
            started: None,
            remote: origin.remote,
            asked: None,
            counted_sent: false,
            receiving: false,
            thread,
        }
    }
}
