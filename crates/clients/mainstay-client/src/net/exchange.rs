//! A single gRPC call: sends requests and receives replies.

use std::{
    future::poll_fn,
    sync::atomic::{AtomicUsize, Ordering},
};

use bytes::{Bytes, BytesMut};
use h2::{
    Reason, RecvStream, SendStream,
    client::{ResponseFuture, SendRequest},
};
use http::{HeaderMap, Request, StatusCode, Uri};
use prost::Message;
use tokio::task::AbortHandle;

use super::{
    connection::Connection,
    ending::{end, foreign},
    frame::{framed, whole},
};
use crate::decide::retry::Failure;

/// The properties of a call before its first message.
#[derive(Clone, Debug)]
pub(crate) struct Head {
    pub(crate) url: Uri,
    pub(crate) headers: HeaderMap,
    /// Maximum size of a reply in bytes.
    pub(crate) bytes_max: usize,
    pub(crate) shape: Shape,
}

/// Which messages may follow the first request and the first reply.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Shape {
    /// No further messages.
    Single,
    /// No further messages, but the request stream stays open until the reply. Otherwise etcd's gRPC proxy
    /// would cancel the call.
    Held,
    /// Further replies.
    Replies,
    /// Further requests and replies. Such a call may stay silent for a long time.
    Both,
    /// Like `Both`, but the server may send nothing before it gets further requests.
    Open,
}

impl Shape {
    fn stays_open(self) -> bool {
        matches!(self, Shape::Both | Shape::Open)
    }
}

/// An open call. Dropping it cancels the call on the server.
#[derive(Debug)]
pub(crate) struct Exchange {
    /// `None` if a task of the caller sends the requests.
    requests: Option<Requests>,
    /// The task of the caller that sends the requests.
    sender: Option<Sender>,
    head: Option<ResponseFuture>,
    replies: Option<RecvStream>,
    buffer: BytesMut,
    bytes_max: usize,
    url: Uri,
    under_way: UnderWay,
}

/// Sends the requests of a call.
#[derive(Debug)]
pub struct Requests(SendStream<Bytes>);

/// A task that sends requests. It is stopped when the call ends.
#[derive(Debug)]
struct Sender(AbortHandle);

impl Drop for Sender {
    fn drop(&mut self) {
        self.0.abort();
    }
}

#[derive(Debug)]
struct UnderWay {
    /// Keeps the connection open, because it closes when its last owner is dropped.
    connection: Connection,
    stays_open: bool,
}

impl UnderWay {
    fn new(connection: Connection, stays_open: bool) -> UnderWay {
        let under_way = UnderWay { connection, stays_open };
        under_way.counter().fetch_add(1, Ordering::Relaxed);
        under_way
    }

    fn counter(&self) -> &AtomicUsize {
        let load = &self.connection.load;
        if self.stays_open { &load.open } else { &load.waiting }
    }
}

impl Drop for UnderWay {
    fn drop(&mut self) {
        self.counter().fetch_sub(1, Ordering::Relaxed);
    }
}

impl Requests {
    /// Sends frames when the flow control allows it. Returns `false` if the call has ended.
    pub async fn send(&mut self, frames: Bytes) -> bool {
        self.0.reserve_capacity(frames.len());
        // Data beyond the flow-control window is buffered until the window allows it.
        while self.0.capacity() < frames.len().min(WAITING_MAX) {
            if !matches!(poll_fn(|cx| self.0.poll_capacity(cx)).await, Some(Ok(_))) {
                return false;
            }
        }
        self.0.send_data(frames, false).is_ok()
    }

    /// Ends the request stream.
    pub fn finish(mut self) {
        // An error means that the call has already ended.
        let _ = self.0.send_data(Bytes::new(), true);
    }
}

/// A message is sent once the flow-control window has room for all of it, or for this many bytes.
const WAITING_MAX: usize = 16 << 10;

impl Exchange {
    /// # Errors
    /// `NotSent` if the call cannot be started.
    pub(crate) async fn open(connection: Connection, head: Head, first: Bytes) -> Result<Exchange, Failure> {
        let under_way = UnderWay::new(connection, head.shape.stays_open());
        let not_sent = |error: h2::Error| Failure::NotSent(error.to_string());
        let mut request = Request::new(());
        *request.method_mut() = http::Method::POST;
        *request.uri_mut() = head.url.clone();
        *request.headers_mut() = head.headers;
        let mut ready: SendRequest<Bytes> =
            under_way.connection.requests.clone().ready().await.map_err(not_sent)?;
        let (answer, mut requests) = ready.send_request(request, false).map_err(not_sent)?;
        let ended = !head.shape.stays_open() && head.shape != Shape::Held;
        if ended || !first.is_empty() {
            requests.send_data(first, ended).map_err(not_sent)?;
        }
        Ok(Exchange {
            requests: Some(Requests(requests)),
            sender: None,
            head: Some(answer),
            replies: None,
            buffer: BytesMut::new(),
            bytes_max: head.bytes_max,
            url: head.url,
            under_way,
        })
    }

    /// The connection and URL, for another call to the same member.
    pub(crate) fn origin(&self) -> (Connection, Uri) {
        (self.under_way.connection.clone(), self.url.clone())
    }

    /// Starts a task that sends the requests.
    pub(crate) fn hand_over(&mut self, send: &(dyn Fn(Requests) -> AbortHandle + Send + Sync)) {
        self.sender = self.requests.take().map(|requests| Sender(send(requests)));
    }

    /// Sends another request. If the call has ended, the request is lost, and [`Exchange::next`] returns the
    /// reason.
    pub(crate) fn send(&mut self, message: &impl Message) {
        self.send_frames(framed(message));
    }

    /// Like [`Exchange::send`], for encoded frames.
    pub(crate) fn send_frames(&mut self, frames: Bytes) {
        if let Some(requests) = &mut self.requests {
            let _ = requests.0.send_data(frames, false);
        }
    }

    /// Ends the request stream.
    pub(crate) fn finish(&mut self) {
        if let Some(requests) = self.requests.take() {
            requests.finish();
        }
    }

    /// Waits until the server accepts the call. Cancel-safe.
    ///
    /// # Errors
    /// Fails if the server returns an error or the connection breaks.
    pub(crate) async fn begun(&mut self) -> Result<(), Failure> {
        let Some(head) = &mut self.head else { return Ok(()) };
        let answer = head.await.map_err(broken)?;
        self.head = None;
        // A response without messages has its status in the first headers.
        if answer.headers().contains_key("grpc-status") {
            return end(answer.headers());
        }
        if answer.status() != StatusCode::OK {
            return Err(foreign(answer.status()));
        }
        self.replies = Some(answer.into_body());
        Ok(())
    }

    /// The next reply and its size in bytes; `None` after the last. Cancel-safe.
    ///
    /// # Errors
    /// Fails if the server returns an error or the connection breaks.
    pub(crate) async fn next<A: Message + Default>(&mut self) -> Result<Option<(A, usize)>, Failure> {
        let Some(message) = self.next_message().await? else { return Ok(None) };
        Ok(Some((decoded(&message)?, message.len())))
    }

    /// Like [`Exchange::next`], without decoding the message.
    pub(crate) async fn next_message(&mut self) -> Result<Option<Bytes>, Failure> {
        self.begun().await?;
        let Some(replies) = &mut self.replies else { return Ok(None) };
        loop {
            if let Some(message) = whole(&mut self.buffer, self.bytes_max)? {
                return Ok(Some(message));
            }
            match replies.data().await {
                Some(data) => {
                    let data = data.map_err(broken)?;
                    // An error means that the stream has ended, which the next read reports.
                    let _ = replies.flow_control().release_capacity(data.len());
                    self.buffer.extend_from_slice(&data);
                }
                None => {
                    let trailers = replies.trailers().await.map_err(broken)?;
                    return end(&trailers.unwrap_or_default()).map(|()| None);
                }
            }
        }
    }
}

/// Decodes a reply. Decoding from a slice copies the fields, so that a single field does not keep the whole
/// reply allocated.
pub(crate) fn decoded<A: Message + Default>(reply: &[u8]) -> Result<A, Failure> {
    A::decode(reply).map_err(|error| Failure::Broken(error.to_string()))
}

fn broken(error: h2::Error) -> Failure {
    // After REFUSED_STREAM or GOAWAY, the server has not processed the request. GOAWAY names the last stream that the
    // server has processed, and only later streams fail with that error.
    let untouched =
        error.reason() == Some(Reason::REFUSED_STREAM) || (error.is_go_away() && error.is_remote());
    if untouched { Failure::NotSent(error.to_string()) } else { Failure::Broken(error.to_string()) }
}
