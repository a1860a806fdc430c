//! Sends replies as an HTTP response (upstream: grpc-gateway runtime/handler.go).

use std::{
    future::poll_fn,
    io,
    pin::Pin,
    rc::Rc,
    task::{Context, Poll, ready},
};

use bytes::{Buf, Bytes};
use http::{HeaderValue, Response, header::CONTENT_TYPE};
use hyper::body::{Body, Frame};
use proto::{
    Malformed,
    json::{Style, Type, Writer},
};

use super::{InTime, errors};
use crate::errors::{Code, Status};
use serve::{
    Running, Streamed,
    budget::{Hold, Overdraft, Share},
    message::PREFIX_LEN,
};

/// Up to this size, a reply is collected before anything is sent. It then has a `Content-Length`, and if the
/// call fails, the client gets the error.
const SMALL: usize = 32 << 10;

/// The answer to a call with one reply. If the call `writes`, a reply means that it can no longer be refused.
pub(super) async fn unary(
    running: Running,
    reply: Type,
    share: Rc<Share>,
    writes: bool,
) -> Response<Streamed> {
    let mut flow = Flow::new(running, reply, Style::Message, share);
    flow.writes = writes;
    let end = loop {
        if flow.ready.len() >= SMALL {
            break None;
        }
        match poll_fn(|cx| flow.poll_more(cx)).await {
            Ok(()) => {}
            Err(end) => break Some(end),
        }
    };
    match end {
        None => {
            let mut response = replied(Box::pin(flow));
            response.extensions_mut().insert(InTime);
            response
        }
        Some(Some(status)) if status.code == Code::Ok => replied(errors::whole(flow.ready)),
        Some(status) => failure(status),
    }
}

/// The answer to a call with a stream of replies.
pub(super) async fn stream(running: Running, reply: Type, share: Rc<Share>) -> Response<Streamed> {
    let mut flow = Flow::new(running, reply, Style::Within, share);
    while flow.messages == 0 {
        match poll_fn(|cx| flow.poll_more(cx)).await {
            Ok(()) => {}
            // An answer without any reply has no content type.
            Err(Some(status)) if status.code == Code::Ok => return Response::new(errors::whole(Vec::new())),
            Err(Some(status)) => {
                let mut response = errors::page(errors::http_status(status.code), &status);
                *response.body_mut() = errors::whole(errors::line(&status));
                // Errors that are sent as a line of a stream do not carry this header.
                response.headers_mut().remove(http::header::WWW_AUTHENTICATE);
                return response;
            }
            Err(None) => return failure(None),
        }
    }
    replied(Box::pin(flow))
}

fn replied(body: Streamed) -> Response<Streamed> {
    let mut response = Response::new(body);
    response.headers_mut().insert(CONTENT_TYPE, errors::JSON);
    // grpc-gateway returns the headers of the gRPC call, too.
    let grpc = HeaderValue::from_static("application/grpc");
    response.headers_mut().insert("grpc-metadata-content-type", grpc);
    response
}

fn failure(status: Option<Status>) -> Response<Streamed> {
    let status = status.unwrap_or_else(broken);
    errors::page(errors::http_status(status.code), &status)
}

/// The status for a call that was reset before anything was sent.
fn broken() -> Status {
    Status::new(Code::Internal, "stream terminated by RST_STREAM with error code: INTERNAL_ERROR")
}

/// On a stream, each reply up to this size is sent as one chunk, as in upstream, because some clients expect
/// exactly one JSON document in a chunk.
const WHOLE_MAX: usize = 4 << 20;

/// Typical ratio between the sizes of a reply in JSON and in protobuf. The JSON is larger because of base64
/// and the names of fields.
const JSON_FACTOR: usize = 2;

/// Converts a stream of framed replies into JSON.
struct Flow {
    running: Running,
    reply: Type,
    style: Style,
    /// The received part of a message's prefix.
    prefix: Vec<u8>,
    /// The current message, and the number of bytes that are missing.
    writer: Option<(Writer, usize)>,
    /// Received bytes that follow the last complete message.
    rest: Bytes,
    /// JSON that is ready to be sent.
    ready: Vec<u8>,
    /// The number of complete messages so far.
    messages: u64,
    share: Rc<Share>,
    /// Memory reserved for `ready` and for the writer's buffer.
    hold: Option<Hold>,
    /// Whether the reply is that of a write, which may overdraw the budget.
    writes: bool,
    overdraft: Option<Box<Overdraft>>,
    over: bool,
}

impl Flow {
    fn new(running: Running, reply: Type, style: Style, share: Rc<Share>) -> Flow {
        Flow {
            running,
            reply,
            style,
            prefix: Vec::with_capacity(PREFIX_LEN),
            writer: None,
            rest: Bytes::new(),
            ready: Vec::new(),
            messages: 0,
            share,
            hold: None,
            writes: false,
            overdraft: None,
            over: false,
        }
    }

    /// Converts the next part of the replies, at most up to the end of a message. After the last part,
    /// returns the final status.
    fn poll_more(&mut self, cx: &mut Context<'_>) -> Poll<Result<(), Option<Status>>> {
        let mut part = std::mem::take(&mut self.rest);
        if part.is_empty() {
            part = match ready!(self.running.poll_part(cx)) {
                Ok(part) => part,
                Err(end) => return Poll::Ready(Err(end)),
            };
        }
        if !self.hold(JSON_FACTOR * part.len()) {
            let status = if self.writes { Status::reply_lost() } else { Status::over_budget() };
            return Poll::Ready(Err(Some(status)));
        }
        let translated = self.translate(part);
        self.hold(0);
        let wrong = |why: Malformed| Some(Status::new(Code::Internal, why.to_string()));
        Poll::Ready(translated.map_err(wrong))
    }

    fn translate(&mut self, mut part: Bytes) -> Result<(), Malformed> {
        while part.has_remaining() {
            let Some((writer, missing)) = &mut self.writer else {
                let n = (PREFIX_LEN - self.prefix.len()).min(part.len());
                self.prefix.extend_from_slice(&part.split_to(n));
                if let Some([_, length @ ..]) = self.prefix.first_chunk::<PREFIX_LEN>() {
                    let missing = u32::from_be_bytes(*length) as usize;
                    self.prefix.clear();
                    self.begin(missing)?;
                    if self.writer.is_none() {
                        break;
                    }
                }
                continue;
            };
            let piece = part.split_to(part.len().min(*missing));
            writer.push(&piece, &mut self.ready)?;
            *missing -= piece.len();
            if *missing == 0 {
                self.end()?;
                break;
            }
        }
        self.rest = part;
        Ok(())
    }

    fn begin(&mut self, len: usize) -> Result<(), Malformed> {
        if self.style == Style::Within {
            self.ready.extend_from_slice(br#"{"result":"#);
        }
        self.writer = Some((Writer::new(self.reply, self.style), len));
        if len == 0 { self.end() } else { Ok(()) }
    }

    fn end(&mut self) -> Result<(), Malformed> {
        if let Some((writer, _)) = self.writer.take() {
            writer.finish(&mut self.ready)?;
            self.messages += 1;
            if self.style == Style::Within {
                self.ready.extend_from_slice(b"}\n");
            }
        }
        Ok(())
    }

    /// Reserves memory for the buffered bytes and `more`.
    fn hold(&mut self, more: usize) -> bool {
        let held = self.writer.as_ref().map_or(0, |(writer, _)| writer.held());
        let bytes = self.ready.capacity() + held + more;
        self.share.hold_in(&mut self.hold, bytes)
            || (self.writes && self.share.overdraw(&mut self.overdraft, bytes))
    }

    /// Whether the buffered bytes should be sent now.
    fn is_due(&self) -> bool {
        let whole = self.style == Style::Message || self.writer.is_none() || self.over;
        !self.ready.is_empty() && (whole || self.ready.len() >= WHOLE_MAX)
    }

    /// The last bytes, after the replies have ended.
    fn farewell(&self, end: Option<Status>) -> io::Result<Option<Vec<u8>>> {
        match end {
            Some(status) if status.code == Code::Ok => Ok(None),
            // An error line can only be appended between replies, not after a partly sent line.
            Some(status) if self.style == Style::Within && self.writer.is_none() => {
                Ok(Some(errors::line(&status)))
            }
            Some(status) => Err(io::Error::other(status.message)),
            None => Err(io::ErrorKind::ConnectionAborted.into()),
        }
    }
}

impl Body for Flow {
    type Data = Bytes;
    type Error = io::Error;

    fn poll_frame(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<Option<io::Result<Frame<Bytes>>>> {
        loop {
            if self.is_due() {
                let ready = std::mem::take(&mut self.ready);
                return Poll::Ready(Some(Ok(Frame::data(ready.into()))));
            }
            if self.over {
                return Poll::Ready(None);
            }
            if let Err(end) = ready!(self.poll_more(cx)) {
                self.over = true;
                match self.farewell(end) {
                    Ok(last) => self.ready = last.unwrap_or_default(),
                    Err(error) => return Poll::Ready(Some(Err(error))),
                }
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use serve::{ReplyBuffer, budget::Budget};

    /// A watch reply in gRPC's framing.
    fn framed(watch_id: i64) -> Vec<u8> {
        use prost::Message;
        let reply = proto::etcdserverpb::WatchResponse { watch_id, ..Default::default() }.encode_to_vec();
        [&[0][..], &(reply.len() as u32).to_be_bytes(), &reply].concat()
    }

    #[tokio::test]
    async fn a_lack_of_memory_for_json_refuses_only_reads() {
        for (writes, http) in [(false, 429), (true, 503)] {
            let replies = Rc::new(ReplyBuffer::default());
            replies.put(framed(0).into());
            replies.end(Some(Status::OK));
            let running = Running::new(Box::pin(async {}), replies);
            let (_, reply) = proto::json::method("/etcdserverpb.KV/Put").unwrap();
            assert_eq!(unary(running, reply, Share::new(Budget::new(0)), writes).await.status(), http);
        }
    }

    /// Each reply is sent as one chunk, however its parts arrive.
    #[tokio::test]
    async fn each_reply_of_a_stream_is_one_chunk() {
        let bytes: Vec<u8> = [0, 1, 300].into_iter().flat_map(framed).collect();
        for size in 1..=bytes.len() {
            let replies = Rc::new(ReplyBuffer::default());
            let parts = bytes.clone();
            let source = Rc::clone(&replies);
            let call = async move {
                for part in parts.chunks(size) {
                    poll_fn(|_| if source.is_free() { Poll::Ready(()) } else { Poll::Pending }).await;
                    source.put(Bytes::copy_from_slice(part));
                }
                poll_fn(|_| if source.is_free() { Poll::Ready(()) } else { Poll::Pending }).await;
                source.end(Some(Status::OK));
            };
            let running = Running::new(Box::pin(call), replies);
            let (_, reply) = proto::json::method("/etcdserverpb.Watch/Watch").unwrap();
            let share = Share::new(Budget::new(1 << 20));
            let mut body = stream(running, reply, share).await.into_body();
            let mut chunks = Vec::new();
            while let Some(frame) = poll_fn(|cx| body.as_mut().poll_frame(cx)).await {
                let data = frame.unwrap().into_data().unwrap();
                chunks.push(String::from_utf8(data.to_vec()).unwrap());
            }
            let expected = [
                "{\"result\":{}}\n",
                "{\"result\":{\"watch_id\":\"1\"}}\n",
                "{\"result\":{\"watch_id\":\"300\"}}\n",
            ];
            assert_eq!(chunks, expected, "in parts of {size}");
        }
    }
}
