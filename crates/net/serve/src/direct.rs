//! Sends a long-lived HTTP/1.1 body from the threads that produce it ([`crate::Answer::direct`]).
//!
//! Waking the network thread for a small piece costs more than writing the piece, so the body's waker writes it
//! directly. The connection's task handles large pieces, a full socket, and the end of the body.

use std::{
    future::poll_fn,
    io::{self, Cursor, IoSlice},
    pin::Pin,
    sync::{Arc, Mutex},
    task::{Context, Poll, Wake, Waker, ready},
    time::Duration,
};

use bytes::{Buf, Bytes, buf::Chain};
use hyper::body::{Body, Frame};
use os::IgnorePoison;
use tokio::{
    io::{AsyncRead, AsyncWrite, ReadBuf},
    time::{Sleep, sleep},
};

use crate::wire::Socket;

/// A body that any thread may poll. The lower bound of its size hint is the number of bytes that are ready. The
/// producer must not call a waker while holding a lock that polling needs.
pub type DirectBody = Pin<Box<dyn Body<Data = Bytes, Error = io::Error> + Send>>;

/// If more than this many bytes are ready, the producer leaves the write to the network thread, so that both work in
/// parallel.
const SMALL_BYTES: u64 = 32 << 10;
const LINE_END: &[u8] = b"\r\n";
/// The longest first line of a chunk: 16 hexadecimal digits and the line end.
const SIZE_LINE_BYTES: usize = 18;

/// Sends `body` in chunks until it ends, the client disconnects, or nothing can be written for `timeout`. The
/// head of the response is already sent. Returns the socket if the body is complete.
pub(crate) async fn send(socket: Socket, body: DirectBody, timeout: Duration) -> Option<Socket> {
    let task = poll_fn(|cx| Poll::Ready(cx.waker().clone())).await;
    let writer =
        Writer { socket, body, unsent: chunk(None), has_ended: false, has_failed: false, written: 0 };
    let owner = Owner(Arc::new(Shared { writer: Mutex::new(Some(writer)), task }));
    let waker = Waker::from(Arc::clone(&owner.0));
    // The write timeout. It runs while the socket is full, and is stored with the number of bytes that had
    // been written when it started.
    let mut timer: Option<(u64, Pin<Box<Sleep>>)> = None;
    let sent = poll_fn(|cx| {
        let mut writer = owner.0.writer.lock().ignore_poison();
        let writer = writer.as_mut().expect("only the owner removes the writer");
        if writer.has_failed || writer.poll_closed(cx).is_ready() {
            return Poll::Ready(false);
        }
        match writer.poll_write(cx, &waker, u64::MAX) {
            Poll::Ready(Ok(())) if !writer.has_ended => Poll::Pending,
            Poll::Ready(result) => Poll::Ready(result.is_ok()),
            Poll::Pending => {
                timer.take_if(|(written, _)| *written != writer.written);
                let (_, timer) = timer.get_or_insert_with(|| (writer.written, Box::pin(sleep(timeout))));
                timer.as_mut().poll(cx).map(|()| false)
            }
        }
    });
    sent.await.then(|| owner.take()).flatten().map(|writer| writer.socket)
}

struct Shared {
    /// `None` after the task has ended.
    writer: Mutex<Option<Writer>>,
    task: Waker,
}

/// Drops the writer when the task ends. Otherwise the body and its waker would form a reference cycle.
struct Owner(Arc<Shared>);

impl Owner {
    fn take(&self) -> Option<Writer> {
        self.0.writer.lock().ignore_poison().take()
    }
}

impl Drop for Owner {
    fn drop(&mut self) {
        self.take();
    }
}

impl Wake for Shared {
    fn wake(self: Arc<Self>) {
        let Ok(mut writer) = self.writer.try_lock() else { return self.task.wake_by_ref() };
        let Some(open) = &mut *writer else { return };
        let waker = Waker::from(Arc::clone(&self));
        let result = open.poll_write(&mut Context::from_waker(&self.task), &waker, SMALL_BYTES);
        open.has_failed |= matches!(result, Poll::Ready(Err(_)));
        let needs_task = open.has_ended || open.has_failed || result.is_pending();
        drop(writer);
        if needs_task {
            self.task.wake_by_ref();
        }
    }
}

type Chunk = Chain<Chain<Cursor<[u8; SIZE_LINE_BYTES]>, Bytes>, &'static [u8]>;

/// A piece with its framing (RFC 9112, 7.1). An empty piece ends the body; `None` gives no bytes.
fn chunk(piece: Option<Bytes>) -> Chunk {
    // The size line is filled in backwards; only `line[start..]` is sent.
    let mut line = [0; SIZE_LINE_BYTES];
    let mut start = SIZE_LINE_BYTES;
    let mut end = &[][..];
    if let Some(piece) = &piece {
        (start, end) = (start - LINE_END.len(), LINE_END);
        line[start..].copy_from_slice(LINE_END);
        for digit in 0..=piece.len().max(1).ilog(16) {
            start -= 1;
            line[start] = b"0123456789ABCDEF"[(piece.len() >> (4 * digit)) % 16];
        }
    }
    let mut line = Cursor::new(line);
    line.set_position(start as u64);
    Buf::chain(line, piece.unwrap_or_default()).chain(end)
}

struct Writer {
    socket: Socket,
    body: DirectBody,
    unsent: Chunk,
    /// Whether the last chunk is in `unsent`, or sent.
    has_ended: bool,
    has_failed: bool,
    written: u64,
}

impl Writer {
    /// Writes the bytes that the body has ready. Pending if the socket is full, or more than `bytes_max` are ready.
    fn poll_write(&mut self, cx: &mut Context<'_>, waker: &Waker, bytes_max: u64) -> Poll<io::Result<()>> {
        let before = self.written;
        loop {
            while self.unsent.has_remaining() {
                if self.unsent.remaining() as u64 > bytes_max {
                    return Poll::Pending;
                }
                let mut slices = [IoSlice::new(&[]); 3];
                let count = self.unsent.chunks_vectored(&mut slices);
                let written = ready!(Pin::new(&mut self.socket).poll_write_vectored(cx, &slices[..count]))?;
                if written == 0 {
                    return Poll::Ready(Err(io::ErrorKind::WriteZero.into()));
                }
                self.unsent.advance(written);
                self.written += written as u64;
            }
            self.unsent = chunk(None);
            ready!(Pin::new(&mut self.socket).poll_flush(cx))?;
            if self.has_ended || self.has_failed {
                return Poll::Ready(Ok(()));
            }
            if self.written - before + self.body.size_hint().lower() > bytes_max {
                return Poll::Pending;
            }
            match self.body.as_mut().poll_frame(&mut Context::from_waker(waker))? {
                Poll::Ready(Some(frame)) => {
                    self.unsent = chunk(frame.into_data().ok().filter(|piece| !piece.is_empty()));
                }
                Poll::Ready(None) => (self.unsent, self.has_ended) = (chunk(Some(Bytes::new())), true),
                Poll::Pending => return Poll::Ready(Ok(())),
            }
        }
    }

    /// Ready when the client has disconnected. Any data from the client is ignored, because no other request follows.
    fn poll_closed(&mut self, cx: &mut Context<'_>) -> Poll<()> {
        loop {
            let mut ignored = [0; 256];
            let mut ignored = ReadBuf::new(&mut ignored);
            if ready!(Pin::new(&mut self.socket).poll_read(cx, &mut ignored)).is_err()
                || ignored.filled().is_empty()
            {
                return Poll::Ready(());
            }
        }
    }
}

/// A placeholder for a direct body while hyper writes the head.
pub(crate) struct Withheld;

impl Body for Withheld {
    type Data = Bytes;
    type Error = io::Error;

    fn poll_frame(self: Pin<&mut Self>, _: &mut Context<'_>) -> Poll<Option<io::Result<Frame<Bytes>>>> {
        Poll::Pending
    }
}

#[cfg(test)]
mod tests {
    use std::{collections::VecDeque, io::Read, net::TcpStream};

    use hyper::body::SizeHint;
    use tokio::task::JoinHandle;

    use super::*;

    /// The pieces of a body, with `None` marking the end, and the body's waker.
    type Waiting = (VecDeque<Option<Bytes>>, Option<Waker>);

    #[derive(Clone, Default)]
    struct Pieces(Arc<Mutex<Waiting>>);

    impl Pieces {
        fn push(&self, piece: Option<Vec<u8>>) {
            self.0.lock().unwrap().0.push_back(piece.map(Bytes::from));
            let waker = self.0.lock().unwrap().1.take();
            waker.into_iter().for_each(Waker::wake);
        }
    }

    impl Body for Pieces {
        type Data = Bytes;
        type Error = io::Error;

        fn poll_frame(self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<Option<io::Result<Frame<Bytes>>>> {
            let (pieces, waker) = &mut *self.0.lock().unwrap();
            *waker = Some(cx.waker().clone());
            pieces.pop_front().map_or(Poll::Pending, |piece| Poll::Ready(piece.map(Frame::data).map(Ok)))
        }

        fn size_hint(&self) -> SizeHint {
            let mut hint = SizeHint::new();
            hint.set_lower(self.0.lock().unwrap().0.iter().flatten().map(|piece| piece.len() as u64).sum());
            hint
        }
    }

    #[test]
    fn a_chunk_begins_with_its_size() {
        for len in [0, 1, 15, 16, 255, 256, 0xabcde] {
            let mut framed = chunk(Some(vec![b'x'; len].into()));
            let expected = format!("{len:X}\r\n{}\r\n", "x".repeat(len));
            assert!(framed.copy_to_bytes(framed.remaining()) == expected, "{len}");
        }
        assert_eq!(chunk(None).remaining(), 0);
    }

    /// The task returns whether the body was complete.
    async fn start(timeout: Duration) -> (Pieces, TcpStream, JoinHandle<bool>) {
        let listener = tokio::net::TcpListener::bind("127.0.0.1:0").await.unwrap();
        let client = TcpStream::connect(listener.local_addr().unwrap()).unwrap();
        client.set_read_timeout(Some(Duration::from_secs(60))).unwrap();
        let (socket, _) = listener.accept().await.unwrap();
        socket.writable().await.unwrap();
        let pieces = Pieces::default();
        let body = Box::pin(pieces.clone());
        let task = tokio::spawn(async move { send(Socket::Tcp(socket), body, timeout).await.is_some() });
        tokio::task::yield_now().await;
        (pieces, client, task)
    }

    #[tokio::test]
    async fn the_producer_writes_small_pieces_and_the_task_large_ones() {
        let (pieces, mut client, task) = start(Duration::from_secs(60)).await;
        // The task cannot run before the next `await`.
        pieces.push(Some(b"hello, member".to_vec()));
        let mut small = [0; 18];
        client.read_exact(&mut small).unwrap();
        assert_eq!(&small, b"D\r\nhello, member\r\n");
        for piece in [Some(vec![b'x'; 0x9000]), Some(Vec::new()), Some(b"y".to_vec()), None] {
            pieces.push(piece);
        }
        assert_eq!(pieces.0.lock().unwrap().0.len(), 4);
        let rest = std::thread::spawn(|| io::read_to_string(client).unwrap());
        assert!(task.await.unwrap());
        assert_eq!(rest.join().unwrap(), format!("9000\r\n{}\r\n1\r\ny\r\n0\r\n\r\n", "x".repeat(0x9000)));
    }

    #[tokio::test]
    async fn a_client_that_leaves_or_does_not_read_ends_the_body() {
        let (pieces, client, task) = start(Duration::from_secs(60)).await;
        drop(client);
        assert!(!task.await.unwrap());
        assert_eq!(Arc::strong_count(&pieces.0), 1, "the body is dropped");
        let (pieces, _client, task) = start(Duration::from_millis(20)).await;
        // This is more than the kernel buffers at both ends.
        (0..4000).for_each(|_| pieces.push(Some(vec![0; 16 << 10])));
        assert!(!task.await.unwrap());
    }
}
