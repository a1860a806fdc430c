//! Runs one call, from the request's headers to its final status.

mod fate;
mod open;
mod queue;
mod reply;
mod request;
mod sample;

use std::{rc::Rc, time::Duration};

use node::Caller;
use serve::{
    budget::{Hold, Overdraft},
    exchange::{End, Exchange},
};
use tokio::time::Instant;

pub(crate) use self::{
    fate::{Failure, Unproposed},
    open::Opening,
    request::{Form, decode_next},
};
use crate::{
    audit::Record,
    errors::{Code, Reason, Status},
    fairness::{Permit, Queue},
    head::Head,
    messages::Messages,
    method::{Kind, Method},
    metrics::ApiVersion,
    slow,
    thread::Thread,
    trail::Trail,
};

/// Memory of an open call besides its token and its messages, in bytes: its state here and in the core.
const CALL_BYTES: usize = 2 << 10;
/// A reply up to this size fits into the memory that the call had in the core.
const SHORT_REPLY_BYTES: usize = 256;
/// Further memory of a call while the audit log is on: its record, with the request as it is shown.
const AUDIT_BYTES: usize = 4 << 10;
/// Number of copies of a call's token: in its headers, here, and in the requests that it makes of the core.
const TOKEN_COPIES: usize = 4;

/// A call in progress.
pub(crate) struct Call {
    pub(crate) thread: Rc<Thread>,
    pub(crate) method: Method,
    /// `None` without credentials, as for most calls, or after [`Call::take_caller`]. Boxed to keep calls
    /// small.
    caller: Option<Box<Caller>>,
    /// The queue of the caller; `None` without credentials.
    pub(crate) queue: Option<Rc<Queue>>,
    /// Held by a write from that queue until its reply begins.
    permit: Option<Permit>,
    pub(crate) messages: Messages,
    pub(crate) exchange: Exchange,
    /// Data for the audit log and for traces.
    pub(crate) trail: Option<Box<Trail>>,
    /// Memory reserved for the call and its replies; `None` when there was not enough.
    hold: Option<Hold>,
    /// The part of `hold` for the call itself, in bytes.
    cost: usize,
    /// Memory for the reply to a write, if the budget had too little.
    overdraft: Option<Box<Overdraft>>,
    /// Whether the request may change anything.
    pub(crate) writes: bool,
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
    /// Whether there was enough memory for the call.
    pub(crate) fn has_memory(&self) -> bool {
        self.hold.is_some()
    }

    /// Sends the final status, and records the call.
    pub(crate) fn finish(&mut self, result: Result<(), End>) {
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

    /// Completes the entry in the audit log and the trace. Does nothing the second time.
    fn leave_trail(&mut self, code: Code, error: Option<&str>) {
        if self.thread.member.port.has_abandoned_calls() {
            return self.leave_to_core(code, error);
        }
        if let Some(trail) = self.trail.take() {
            drop(trail.ended(code, error));
        }
    }

    /// Ends a call whose request the core still holds. Its memory stays reserved until the core has answered. If its
    /// user is not known yet, its line in the audit log waits as well, because the request may still take effect.
    #[cold]
    fn leave_to_core(&mut self, code: Code, error: Option<&str>) {
        let record = self.trail.take().and_then(|trail| trail.ended(code, error));
        let kept = (self.hold.take(), self.messages.take_hold(), record.filter(Record::lacks_user));
        self.thread.member.port.keep_until_answered(kept);
    }

    /// The identity of the caller; `None` without credentials.
    pub(crate) fn caller(&self) -> Option<&Caller> {
        self.caller.as_deref()
    }

    /// Passes the identity of the caller to the handler.
    pub(crate) fn take_caller(&mut self) -> Caller {
        self.caller.take().map_or_else(Caller::default, |caller| *caller)
    }

    /// Like [`Call::take_caller`], with the deadline of a write. Not for work that must go on after the call.
    pub(crate) fn take_writer(&mut self) -> Caller {
        Caller { deadline: self.exchange.deadline().filter(|_| self.writes), ..self.take_caller() }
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
        // This runs several times per call, but the answer is known after the first time.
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
        if self.needs_leader && summary.leader().is_none() && !summary.is_handing_over() {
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

    /// Like [`Call::hold_bytes`], for a reply. The reply to a write may overdraw the budget.
    ///
    /// # Errors
    /// Fails if the budget is exhausted.
    #[inline]
    fn hold_reply(&mut self, bytes: usize) -> Result<(), Status> {
        self.hold_bytes(bytes).or_else(|refusal| if self.overdraw(bytes) { Ok(()) } else { Err(refusal) })
    }

    #[cold]
    fn overdraw(&mut self, bytes: usize) -> bool {
        self.writes
            && (bytes <= SHORT_REPLY_BYTES || self.thread.net.share.overdraw(&mut self.overdraft, bytes))
    }

    /// Counts the end of a call if its handler has begun. Does nothing the second time (upstream:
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
    /// A call that is dropped before it finishes has lost its connection.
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
    CALL_BYTES + TOKEN_COPIES * head.token.as_ref().map_or(0, String::len)
}
