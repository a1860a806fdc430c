//! The reply half of a call: headers, messages under flow control, the final status, and all events that can
//! end a call early.

use std::{
    future::{Future, poll_fn},
    pin::Pin,
    rc::Rc,
    task::{Context, Poll, ready},
    time::Duration,
};

use bytes::Bytes;
use http::{HeaderValue, StatusCode};
use http2::hpack::Encoder;

use crate::{
    deadline::Deadline,
    message::{self, Encoding},
    replies::ReplyBuffer,
    status::{Code, Status},
};

/// Number of messages after which a stream that always has data to send checks whether it must end.
const END_CHECK_INTERVAL: u32 = 64;

/// How long after its deadline a call may continue to send an incomplete message. Clients normally cancel
/// such a call themselves. A client that neither cancels nor reads must not keep the message in memory.
const OVERTIME: Duration = Duration::from_secs(60);

/// The content type of replies if the request names no subtype.
const PLAIN: &str = "application/grpc";

/// The headers of ordinary replies, without and with compression, and the trailers.
static HEAD: http2::Fields = &[CONTENT_TYPE];
static HEAD_GZIP: http2::Fields = &[CONTENT_TYPE, GZIP];
static TAIL: http2::Fields = &[("grpc-status", "0")];
const CONTENT_TYPE: (&str, &str) = ("content-type", PLAIN);
const GZIP: (&str, &str) = ("grpc-encoding", "gzip");
/// Follows [`Status::over_budget`]. Earlier releases sent that status for executed writes too, so our client
/// repeats a write only if it sees this field.
const NOT_EXECUTED: (&[u8], &[u8]) = (b"mainstay-fate", b"not-executed");

/// Why a call ends before its handler has finished.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum End {
    /// The client or its connection is gone, so there is no one to answer.
    Gone,
    /// The client gets this status.
    Failed(Status),
}

impl From<http2::Gone> for End {
    fn from(_: http2::Gone) -> End {
        End::Gone
    }
}

impl From<Status> for End {
    fn from(status: Status) -> End {
        End::Failed(status)
    }
}

/// An external event that ends a stream with a status.
pub type Cut = Pin<Box<dyn Future<Output = Status>>>;

/// The reply half of one call.
pub struct Exchange {
    target: ReplyTarget,
    /// The compression that the client accepts.
    encoding: Encoding,
    deadline: Option<Deadline>,
    cut: Option<Cut>,
    /// The number of waits so far.
    waits: u32,
    /// Whether only part of a message was sent. The call can then end only with a reset.
    mid_message: bool,
    /// Whether [`Exchange::answer`] has sent everything.
    is_answered: bool,
}

/// The receiver of replies.
pub enum ReplyTarget {
    /// A gRPC client.
    Grpc(GrpcReply),
    /// A caller in this process, which takes the replies one by one.
    Local(Rc<ReplyBuffer>),
}

/// The reply half of an HTTP/2 stream.
pub struct GrpcReply {
    reply: http2::Reply,
    /// Whether the headers were sent.
    begun: bool,
    /// The content type; `None` for `application/grpc`. Boxed to keep calls small.
    content_type: Option<Box<HeaderValue>>,
}

impl Exchange {
    /// Creates the reply half of a call. The call ends at `deadline`, if there is one.
    pub fn new(target: ReplyTarget, encoding: Encoding, deadline: Option<Deadline>) -> Exchange {
        Exchange { target, encoding, deadline, cut: None, waits: 0, mid_message: false, is_answered: false }
    }

    /// The compression that the client accepts.
    pub fn encoding(&self) -> Encoding {
        self.encoding
    }

    /// When the client stops waiting.
    pub fn deadline(&self) -> Option<std::time::Instant> {
        self.deadline.as_ref().map(|deadline| deadline.at.into_std())
    }

    /// Sets an external event that ends the call.
    pub fn set_cut(&mut self, cut: Cut) {
        self.cut = Some(cut);
    }

    /// Waits for `future`. Returns `Err` if the call ends first: the client disconnects, the deadline passes,
    /// or the event of [`Exchange::set_cut`] occurs. The future is passed pinned, so that the call's state
    /// contains it only once.
    pub fn wait<'a, F: Future>(&'a mut self, future: Pin<&'a mut F>) -> Wait<'a, F> {
        self.waits = self.waits.wrapping_add(1);
        let end_first = self.waits.is_multiple_of(END_CHECK_INTERVAL);
        Wait { exchange: self, future, end_first }
    }

    fn poll_end(&mut self, cx: &mut Context<'_>) -> Poll<End> {
        if let ReplyTarget::Grpc(line) = &mut self.target
            && line.reply.poll_reset(cx).is_ready()
        {
            return Poll::Ready(End::Gone);
        }
        if let Some(cut) = &mut self.cut
            && let Poll::Ready(status) = cut.as_mut().poll(cx)
        {
            // A finished future must not be polled again, but the handler may wait again.
            *cut = Box::pin(std::future::ready(status.clone()));
            return Poll::Ready(End::Failed(status));
        }
        self.poll_deadline(cx, Duration::ZERO)
    }

    /// Ready when `overtime` has passed since the deadline.
    fn poll_deadline(&mut self, cx: &mut Context<'_>, overtime: Duration) -> Poll<End> {
        let Some(deadline) = &mut self.deadline else { return Poll::Pending };
        deadline.poll(cx, overtime).map(|()| Status::deadline_exceeded().into())
    }

    /// Whether [`Exchange::answer`] can send a message of this length: nothing was sent before, the message is
    /// short, its content type is the usual one, and the client accepts all of it now.
    pub fn takes_answer(&mut self, len: usize) -> bool {
        match &mut self.target {
            ReplyTarget::Grpc(GrpcReply { reply, begun: false, content_type: None }) => {
                reply.takes_whole(len)
            }
            ReplyTarget::Grpc(_) | ReplyTarget::Local(_) => false,
        }
    }

    /// Sends the only message of a call together with its status, which is OK. `write` adds `len` bytes: the
    /// message with its prefix. [`Exchange::takes_answer`] must have allowed it.
    ///
    /// # Errors
    /// Fails if the client is gone.
    pub fn answer(&mut self, len: usize, write: impl FnOnce(&mut Vec<u8>)) -> Result<(), End> {
        let ReplyTarget::Grpc(GrpcReply { reply, .. }) = &mut self.target else {
            unreachable!("callers in this process get their replies one by one");
        };
        let head = if self.encoding == Encoding::Gzip { HEAD_GZIP } else { HEAD };
        reply.whole([head, TAIL], len, write)?;
        self.is_answered = true;
        Ok(())
    }

    /// Sends one framed message, as fast as the client accepts it.
    ///
    /// # Errors
    /// Like [`Exchange::wait`].
    pub async fn send(&mut self, framed: Bytes) -> Result<(), End> {
        self.send_part(framed, true).await
    }

    /// Sends a part of a message; `last` marks the final part.
    ///
    /// # Errors
    /// Like [`Exchange::wait`].
    pub async fn send_part(&mut self, mut part: Bytes, last: bool) -> Result<(), End> {
        poll_fn(|cx| self.poll_send(cx, &mut part, last)).await
    }

    /// Sends the rest of `part`. Ready when all of it was sent. See [`Exchange::send_part`].
    pub(crate) fn poll_send(
        &mut self,
        cx: &mut Context<'_>,
        part: &mut Bytes,
        last: bool,
    ) -> Poll<Result<(), End>> {
        while !part.is_empty() {
            let n = ready!(self.poll_capacity(cx, part.len()))?;
            let chunk = part.split_to(n.min(part.len()));
            self.mid_message = !(last && part.is_empty());
            match &mut self.target {
                ReplyTarget::Grpc(line) => line.reply.data(chunk, false)?,
                ReplyTarget::Local(buffer) => buffer.put(chunk),
            }
        }
        if last {
            self.mid_message = false;
        }
        Poll::Ready(Ok(()))
    }

    /// How many of `wanted` bytes the client accepts now. Ready when it accepts any.
    fn poll_capacity(&mut self, cx: &mut Context<'_>, wanted: usize) -> Poll<Result<usize, End>> {
        let capacity = match &mut self.target {
            ReplyTarget::Grpc(line) => {
                line.send_head(self.encoding)?;
                match line.reply.capacity(wanted) {
                    0 => line.reply.poll_capacity(cx, wanted).map_err(End::from),
                    n => return Poll::Ready(Ok(n)),
                }
            }
            // The buffer's reader polls this call right after it empties the buffer, so no waker is needed.
            ReplyTarget::Local(buffer) if buffer.is_free() => Poll::Ready(Ok(wanted)),
            ReplyTarget::Local(_) => Poll::Pending,
        };
        match capacity {
            Poll::Ready(capacity) => Poll::Ready(capacity),
            Poll::Pending => self.poll_ended(cx).map(Err),
        }
    }

    /// Ready when the call must end. A call that has sent only part of a message could only be reset, and the
    /// client would not learn the reason. So it continues until [`OVERTIME`] after its deadline. As with Go's
    /// server, the client then reports the deadline by its own clock.
    pub(crate) fn poll_ended(&mut self, cx: &mut Context<'_>) -> Poll<End> {
        if self.mid_message { self.poll_deadline(cx, OVERTIME) } else { self.poll_end(cx) }
    }

    /// Ends the call. Returns the status code for the metrics.
    pub fn finish(&mut self, result: Result<(), End>) -> Code {
        let status = match result {
            Ok(()) => Some(Status::OK),
            Err(End::Failed(status)) => Some(status),
            Err(End::Gone) => None,
        };
        let code = status.as_ref().map_or(Code::Canceled, |status| status.code);
        if self.is_answered {
            return code;
        }
        match &mut self.target {
            ReplyTarget::Grpc(line) => line.finish(status, self.mid_message),
            ReplyTarget::Local(buffer) => buffer.end(status.filter(|_| !self.mid_message)),
        }
        code
    }
}

impl GrpcReply {
    /// Replies get `content_type`, or `application/grpc` if it is `None`.
    pub fn new(reply: http2::Reply, content_type: Option<HeaderValue>) -> GrpcReply {
        GrpcReply { reply, begun: false, content_type: content_type.map(Box::new) }
    }

    /// Sends the headers if they were not sent before. They do not wait for flow control, so the client soon
    /// sees that the stream exists.
    fn send_head(&mut self, encoding: Encoding) -> Result<(), End> {
        if self.begun {
            return Ok(());
        }
        self.begun = true;
        let content_type = self.content_type.take();
        self.reply
            .fields(false, |encoder, out| write_head(content_type.as_deref(), encoding, encoder, out))?;
        Ok(())
    }

    /// Ends the stream with a status. Without a status, the stream is reset.
    fn finish(&mut self, status: Option<Status>, mid_message: bool) {
        // Dropping the reply resets the stream.
        let Some(status) = status else { return };
        if mid_message {
            return self.reply.reset(http2::Code::INTERNAL_ERROR);
        }
        if !self.begun {
            return refuse(&mut self.reply, StatusCode::OK, &status, self.content_type.as_deref());
        }
        // An error means that the client is gone.
        let _ = self.reply.fields(true, |encoder, out| write_status(&status, encoder, out));
    }
}

/// Answers with headers only. Without a content type, `application/grpc` is used.
pub fn refuse(
    reply: &mut http2::Reply,
    http: StatusCode,
    status: &Status,
    content_type: Option<&HeaderValue>,
) {
    // An error means that the client is gone.
    let _ = reply.fields(true, |encoder, out| {
        encoder.status(http.as_u16(), out);
        write_content_type(content_type, encoder, out);
        write_status(status, encoder, out);
    });
}

/// Writes the fields before the first message.
fn write_head(
    content_type: Option<&HeaderValue>,
    encoding: Encoding,
    encoder: &mut Encoder,
    out: &mut Vec<u8>,
) {
    encoder.status(StatusCode::OK.as_u16(), out);
    write_content_type(content_type, encoder, out);
    if encoding == Encoding::Gzip {
        encoder.known(GZIP.0, GZIP.1, out);
    }
}

fn write_content_type(content_type: Option<&HeaderValue>, encoder: &mut Encoder, out: &mut Vec<u8>) {
    match content_type {
        None => encoder.known(CONTENT_TYPE.0, CONTENT_TYPE.1, out),
        Some(other) => encoder.field(b"content-type", other.as_bytes(), out),
    }
}

/// Writes the fields that report the status of a call.
fn write_status(status: &Status, encoder: &mut Encoder, out: &mut Vec<u8>) {
    encoder.known("grpc-status", status.code.digits(), out);
    if !status.message.is_empty() {
        encoder.field(b"grpc-message", message::percent_encode(&status.message).as_bytes(), out);
    }
    if *status == Status::over_budget() {
        encoder.field(NOT_EXECUTED.0, NOT_EXECUTED.1, out);
    }
}

/// See [`Exchange::wait`].
pub struct Wait<'a, F> {
    exchange: &'a mut Exchange,
    future: Pin<&'a mut F>,
    end_first: bool,
}

impl<F: Future> Future for Wait<'_, F> {
    type Output = Result<F::Output, End>;

    fn poll(self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<Self::Output> {
        let wait = self.get_mut();
        if wait.end_first
            && let Poll::Ready(end) = wait.exchange.poll_end(cx)
        {
            return Poll::Ready(Err(end));
        }
        match wait.future.as_mut().poll(cx) {
            Poll::Ready(output) => Poll::Ready(Ok(output)),
            Poll::Pending => wait.exchange.poll_end(cx).map(Err),
        }
    }
}

#[cfg(test)]
mod tests {
    use std::{future::pending, pin::pin};

    use super::*;

    #[tokio::test]
    async fn every_wait_after_a_cut_ends_with_its_status() {
        let mut exchange = Exchange::new(ReplyTarget::Local(Rc::default()), Encoding::Identity, None);
        let status = || Status::new(Code::Unavailable, "stopped");
        exchange.set_cut(Box::pin(async move { status() }));
        for _ in 0..3 {
            assert_eq!(exchange.wait(pin!(pending::<()>())).await, Err(End::Failed(status())));
        }
    }
}
