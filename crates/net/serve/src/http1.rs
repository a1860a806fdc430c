//! Serves HTTP/1.1 connections, with hyper.

use std::{
    cell::{Cell, RefCell},
    convert::Infallible,
    future::poll_fn,
    io,
    pin::Pin,
    rc::Rc,
    task::{Context, Poll},
    time::Duration,
};

use bytes::Bytes;
use http::{Request, Response, header::EXPECT};
use http_body_util::BodyExt;
use hyper::{
    body::{Body, Frame, Incoming, SizeHint},
    server::conn::http1,
    service::service_fn,
};
use hyper_util::rt::TokioIo;
use tokio::{
    io::{AsyncRead, AsyncWrite, AsyncWriteExt, ReadBuf},
    time::{Instant, Sleep, sleep_until, timeout},
};

use crate::{
    app::{App, RequestBody, Streamed, Upgrade},
    config::Traffic,
    direct, idle,
    peer::Peer,
    thread::{Phase, Thread},
    wire::Rewound,
};

/// Timeout from the first byte of a request to the end of its headers, which occupy memory.
/// Scripts may write them line by line; etcd gives them five minutes. Between two
/// requests there is by default no timeout, because clients such as Prometheus keep idle connections open.
const HEADER_TIMEOUT: Duration = Duration::from_secs(60);
/// Timeout for closing a connection.
const CLOSE_TIMEOUT: Duration = Duration::from_secs(5);
/// Limits for discarding the rest of a body that was answered early. Beyond them, the connection is closed.
const DISCARD_TIMEOUT: Duration = Duration::from_secs(2);
const DISCARD_BYTES_MAX: usize = 16 << 20;
/// The smallest limit for hyper's buffer, which must hold all headers of a request.
const BUFFER_BYTES_MIN: usize = 64 << 10;
/// Hyper enlarges its buffer whenever a read fills it, and keeps it for the life of the connection. Reads are cut to
/// this size, so that a body does not take a buffer that is meant for the longest headers.
const READ_BYTES_MAX: usize = 16 << 10;

/// Serves requests until the client or the server ends the connection.
pub(crate) async fn serve<A: App>(thread: Rc<Thread>, app: Rc<A>, peer: Rc<Peer>, stream: Rewound) {
    let served = Rc::new(RequestCounts::default());
    let write_timeout = (peer.traffic == Traffic::Peer).then_some(thread.limits().peer_write_timeout);
    let mut stream = TimedStream::new(stream, HEADER_TIMEOUT, write_timeout, Rc::clone(&served));
    let buffer_bytes = BUFFER_BYTES_MIN.max(thread.limits().header_bytes_max as usize);
    stream.has_short_reads = buffer_bytes > BUFFER_BYTES_MIN;
    let upgrade = Rc::new(Cell::new(None));
    let time_limit = thread.limits().reader_timeout;
    let service = service_fn(|request: Request<Incoming>| {
        let serving = served.begin();
        let app = Rc::clone(&app);
        let peer = Rc::clone(&peer);
        let upgrade = Rc::clone(&upgrade);
        Box::pin(async move {
            Ok::<_, Infallible>(respond(app, peer, request, serving, &upgrade, time_limit).await)
        })
    });
    let mut buffered = thread.buffered();
    let mut builder = http1::Builder::new();
    // Writes header names like `Content-Type`, as Go does, because scripts search for that spelling.
    builder.header_read_timeout(None).title_case_headers(true).max_buf_size(buffer_bytes);
    if let Some(count) = thread.limits().http1_headers_max {
        builder.max_headers(count);
    }
    if buffered.is_some() {
        // Otherwise hyper copies answers into a buffer of its own, which nothing accounts for.
        builder.writev(true);
    }
    let mut connection = builder.serve_connection(TokioIo::new(stream), service);
    let mut phase = thread.phase.clone();
    let mut draining = false;
    let requests = || (served.under_way.get() == 0).then(|| served.count.get());
    loop {
        tokio::select! {
            is_open = poll_fn(|cx| {
                let polled = connection.poll_without_shutdown(cx);
                let head_bytes = served.longest_head.get();
                if buffered.as_mut().is_some_and(|buffered| buffered.update(cx, head_bytes).is_err()) {
                    return Poll::Ready(false);
                }
                match polled {
                    Poll::Pending if served.direct_head.get() == DirectHead::Sent => Poll::Ready(true),
                    polled => polled.map(|done| done.is_ok()),
                }
            }) => {
                if is_open {
                    break;
                }
                // Nothing can be sent to the client after an error.
                return;
            }
            () = idle::elapsed(thread.limits().idle_timeout, requests) => {
                if std::mem::replace(&mut draining, true) {
                    return;
                }
                Pin::new(&mut connection).graceful_shutdown();
            }
            // An error means that the server has stopped.
            _ = phase.wait_for(|phase| *phase >= Phase::Draining), if !draining => {
                draining = true;
                Pin::new(&mut connection).graceful_shutdown();
            }
        }
    }
    let parts = connection.into_parts();
    let mut stream = parts.io.into_inner().stream;
    match upgrade.take() {
        Some(Upgrade::Protocol(upgrade)) => upgrade(stream, parts.read_buf).await,
        Some(Upgrade::Direct(body)) => {
            let time_limit = write_timeout.unwrap_or(time_limit);
            if let Some(mut socket) = direct::send(stream.into_socket(), body, time_limit).await {
                drop(timeout(CLOSE_TIMEOUT, socket.shutdown()).await);
            }
        }
        // The connection ends in any case, so errors and timeouts are ignored.
        None => drop(timeout(CLOSE_TIMEOUT, stream.shutdown()).await),
    }
}

async fn respond<A: App>(
    app: Rc<A>,
    peer: Rc<Peer>,
    request: Request<Incoming>,
    serving: ActiveRequest,
    upgrade: &Cell<Option<Upgrade>>,
    reader_timeout: Duration,
) -> Response<Streamed> {
    let (head, body) = request.into_parts();
    // Such a client sends no body after a refusal, so its next request would be discarded instead.
    let waits_for_permission = head.headers.contains_key(EXPECT);
    let body = Rc::new(RefCell::new(body));
    let answer = app.answer(peer, Request::from_parts(head, RequestBody::http1(Rc::clone(&body)))).await;
    if let Some(rest) = Rc::into_inner(body).map(RefCell::into_inner)
        && !rest.is_end_stream()
        && !waits_for_permission
    {
        tokio::task::spawn_local(timeout(DISCARD_TIMEOUT, discard(rest, serving.0.begin())));
    }
    if matches!(answer.upgrade, Some(Upgrade::Direct(_))) {
        serving.0.direct_head.set(DirectHead::Buffered);
    }
    upgrade.set(answer.upgrade);
    let is_whole = answer.response.body().size_hint().exact().is_some();
    if is_whole && !answer.in_time {
        return answer.response;
    }
    let hurry = answer.in_time.then(|| serving.hurry(reader_timeout));
    answer.response.map(|body| Box::pin(AnswerBody { body, _serving: serving, _hurry: hurry }) as Streamed)
}

/// Reads the rest of a request while its answer is sent. Otherwise hyper would close the socket, the kernel would reset the
/// connection, and a client that is still sending would get an error instead of the answer.
async fn discard(mut body: Incoming, _serving: ActiveRequest) {
    let mut bytes = 0;
    while bytes <= DISCARD_BYTES_MAX
        && let Some(Ok(frame)) = body.frame().await
    {
        bytes += frame.data_ref().map_or(0, Bytes::len);
    }
}

/// A body that is produced while it is sent. The client may still be sending its request, so the request
/// counts as active until the end of this body.
struct AnswerBody {
    body: Streamed,
    _serving: ActiveRequest,
    _hurry: Option<WriteDeadline>,
}

impl Body for AnswerBody {
    type Data = Bytes;
    type Error = io::Error;

    fn poll_frame(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<Option<io::Result<Frame<Bytes>>>> {
        self.body.as_mut().poll_frame(cx)
    }

    fn is_end_stream(&self) -> bool {
        self.body.is_end_stream()
    }

    fn size_hint(&self) -> SizeHint {
        self.body.size_hint()
    }
}

/// The requests of one connection.
#[derive(Debug, Default)]
struct RequestCounts {
    /// All requests so far, including active ones.
    count: Cell<u64>,
    under_way: Cell<u64>,
    /// The write timeout, while there is one ([`crate::Answer::in_time`]).
    timeout: Cell<Option<Duration>>,
    direct_head: Cell<DirectHead>,
    /// The most bytes that were read for the head of one request. The read buffer keeps that size.
    longest_head: Cell<usize>,
}

/// Whether the head of a direct answer is buffered or sent. Hyper flushes the stream only after it has
/// written all that it holds.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
enum DirectHead {
    #[default]
    None,
    Buffered,
    Sent,
}

impl RequestCounts {
    fn begin(self: &Rc<Self>) -> ActiveRequest {
        self.count.set(self.count.get() + 1);
        self.under_way.set(self.under_way.get() + 1);
        ActiveRequest(Rc::clone(self))
    }
}

/// A request that is being answered. The handler may still read its body.
struct ActiveRequest(Rc<RequestCounts>);

impl Drop for ActiveRequest {
    fn drop(&mut self) {
        self.0.under_way.set(self.0.under_way.get() - 1);
    }
}

impl ActiveRequest {
    /// Sets the write timeout until the result is dropped.
    fn hurry(&self, timeout: Duration) -> WriteDeadline {
        self.0.timeout.set(Some(timeout));
        WriteDeadline(Rc::clone(&self.0))
    }
}

/// A guard that clears the write timeout when dropped. At most one exists at a time, because answers are sent
/// one after the other.
struct WriteDeadline(Rc<RequestCounts>);

impl Drop for WriteDeadline {
    fn drop(&mut self) {
        self.0.timeout.set(None);
    }
}

/// A stream with timeouts for incomplete request headers and for writes.
struct TimedStream {
    stream: Rewound,
    timeout: Duration,
    write_timeout: Option<Duration>,
    /// Runs from the first byte of a request until its headers are complete.
    timer: Option<Pin<Box<Sleep>>>,
    /// Runs while nothing can be written.
    write_timer: Option<Pin<Box<Sleep>>>,
    served: Rc<RequestCounts>,
    /// The number of requests at the last read.
    seen: u64,
    /// The bytes that were read for the head of the next request.
    head_bytes: usize,
    /// Whether reads are cut to [`READ_BYTES_MAX`].
    has_short_reads: bool,
}

impl TimedStream {
    fn new(
        stream: Rewound,
        timeout: Duration,
        write_timeout: Option<Duration>,
        served: Rc<RequestCounts>,
    ) -> TimedStream {
        TimedStream {
            stream,
            timeout,
            write_timeout,
            timer: None,
            write_timer: None,
            served,
            seen: 0,
            head_bytes: 0,
            has_short_reads: false,
        }
    }

    /// Reads from the stream, and returns the number of bytes.
    fn read_some(&mut self, cx: &mut Context<'_>, buf: &mut ReadBuf<'_>) -> Poll<io::Result<usize>> {
        if !self.has_short_reads || buf.remaining() <= READ_BYTES_MAX {
            let before = buf.filled().len();
            return Pin::new(&mut self.stream).poll_read(cx, buf).map_ok(|()| buf.filled().len() - before);
        }
        let mut part = ReadBuf::new(buf.initialize_unfilled_to(READ_BYTES_MAX));
        let polled = Pin::new(&mut self.stream).poll_read(cx, &mut part);
        let len = part.filled().len();
        buf.advance(len);
        polled.map_ok(|()| len)
    }

    /// Returns the result of a write, or an error when the write timeout has passed.
    fn timed<T>(&mut self, cx: &mut Context<'_>, written: Poll<io::Result<T>>) -> Poll<io::Result<T>> {
        if written.is_ready() {
            self.write_timer = None;
        } else if let Some(timeout) = self.write_timeout.or(self.served.timeout.get()) {
            let timer =
                self.write_timer.get_or_insert_with(|| Box::pin(sleep_until(Instant::now() + timeout)));
            return timer.as_mut().poll(cx).map(|()| Err(io::ErrorKind::TimedOut.into()));
        }
        written
    }
}

impl AsyncRead for TimedStream {
    fn poll_read(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        buf: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        let served = self.served.count.get();
        // The handler that reads a request's body applies its own timeout.
        let is_body = self.served.under_way.get() > 0;
        if self.seen != served || is_body {
            self.seen = served;
            self.timer = None;
            self.head_bytes = 0;
        }
        if let Poll::Ready(result) = self.read_some(cx, buf) {
            if !is_body {
                self.head_bytes += *result.as_ref().unwrap_or(&0);
                self.served.longest_head.set(self.served.longest_head.get().max(self.head_bytes));
                let timeout = self.timeout;
                self.timer.get_or_insert_with(|| Box::pin(sleep_until(Instant::now() + timeout)));
            }
            return Poll::Ready(result.map(drop));
        }
        match &mut self.timer {
            Some(timer) => timer.as_mut().poll(cx).map(|()| Err(io::ErrorKind::TimedOut.into())),
            None => Poll::Pending,
        }
    }
}

impl AsyncWrite for TimedStream {
    fn poll_write(mut self: Pin<&mut Self>, cx: &mut Context<'_>, buf: &[u8]) -> Poll<io::Result<usize>> {
        let written = Pin::new(&mut self.stream).poll_write(cx, buf);
        self.timed(cx, written)
    }

    fn poll_write_vectored(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        slices: &[io::IoSlice<'_>],
    ) -> Poll<io::Result<usize>> {
        let written = Pin::new(&mut self.stream).poll_write_vectored(cx, slices);
        self.timed(cx, written)
    }

    fn poll_flush(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        let flushed = Pin::new(&mut self.stream).poll_flush(cx);
        if flushed.is_ready() && self.served.direct_head.get() == DirectHead::Buffered {
            self.served.direct_head.set(DirectHead::Sent);
        }
        self.timed(cx, flushed)
    }

    fn poll_shutdown(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.stream).poll_shutdown(cx)
    }
}

#[cfg(test)]
mod tests {
    use tokio::{
        io::{AsyncReadExt, AsyncWriteExt},
        net::{TcpListener, TcpStream},
    };

    use super::*;
    use crate::wire::Socket;

    #[tokio::test]
    async fn only_an_unfinished_request_head_times_out() {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let mut client = TcpStream::connect(listener.local_addr().unwrap()).await.unwrap();
        let socket = Socket::Tcp(listener.accept().await.unwrap().0);
        let served = Rc::new(RequestCounts::default());
        let stream = Rewound::new("first".into(), socket);
        let timeout = Duration::from_millis(5);
        let mut prompt = TimedStream::new(stream, timeout, None, Rc::clone(&served));
        let mut buf = [0; 10];
        assert_eq!(prompt.read(&mut buf).await.unwrap(), 5);
        assert_eq!(prompt.read(&mut buf).await.unwrap_err().kind(), io::ErrorKind::TimedOut);
        drop(served.begin());
        tokio::time::timeout(timeout * 10, prompt.read(&mut buf))
            .await
            .expect_err("a client may pause between requests");
        client.write_all(b"next").await.unwrap();
        assert_eq!(prompt.read(&mut buf).await.unwrap(), 4);
        assert_eq!(prompt.read(&mut buf).await.unwrap_err().kind(), io::ErrorKind::TimedOut);
    }

    #[tokio::test]
    async fn the_read_timeout_does_not_apply_during_a_request() {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let mut client = TcpStream::connect(listener.local_addr().unwrap()).await.unwrap();
        let socket = Socket::Tcp(listener.accept().await.unwrap().0);
        let served = Rc::new(RequestCounts::default());
        let timeout = Duration::from_millis(5);
        let mut prompt =
            TimedStream::new(Rewound::new("head".into(), socket), timeout, None, Rc::clone(&served));
        let mut buf = [0; 10];
        assert_eq!(prompt.read(&mut buf).await.unwrap(), 4);
        let serving = served.begin();
        client.write_all(b"body").await.unwrap();
        assert_eq!(prompt.read(&mut buf).await.unwrap(), 4);
        tokio::time::timeout(timeout * 10, prompt.read(&mut buf))
            .await
            .expect_err("the body has no timeout here");
        drop(serving);
        client.write_all(b"next").await.unwrap();
        assert_eq!(prompt.read(&mut buf).await.unwrap(), 4);
        assert_eq!(prompt.read(&mut buf).await.unwrap_err().kind(), io::ErrorKind::TimedOut);
    }

    #[tokio::test]
    async fn clients_that_do_not_read_are_disconnected() {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let _client = TcpStream::connect(listener.local_addr().unwrap()).await.unwrap();
        let socket = Socket::Tcp(listener.accept().await.unwrap().0);
        let timeout = Duration::from_millis(50);
        let stream = Rewound::new("".into(), socket);
        let mut prompt = TimedStream::new(stream, timeout, Some(timeout), Rc::default());
        let piece = vec![0; 1 << 20];
        // This is more than the kernel buffers at both ends.
        for _ in 0..100 {
            if let Err(error) = prompt.write_all(&piece).await {
                return assert_eq!(error.kind(), io::ErrorKind::TimedOut);
            }
        }
        panic!("100 MiB were accepted for a client that does not read");
    }
}
