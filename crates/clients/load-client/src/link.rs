//! A minimal HTTP/2 client for load generation. It must be cheap, so that the server is measured and not the
//! client. All requests from one wake-up are sent in one write, and header blocks that were seen before are
//! not decoded again.

use std::{
    cell::RefCell,
    collections::HashMap,
    hash::{BuildHasherDefault, Hasher},
    pin::Pin,
    rc::Rc,
    task::{Context, Poll, Waker},
};

use bytes::BytesMut;
use http2::{
    Code, Fault, Input, PREFACE,
    frame::{self, Head},
    hpack::{Decoder, Encoder},
};
use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};

/// Maximum number of bytes that are read at a time.
const BUFFER: usize = 64 << 10;
/// A DATA frame of at least this length suggests that more follow, so a full buffer is reserved.
const LONG: usize = 8 << 10;

/// Number of header fields of a call without a token.
const FIELDS: usize = 6;

/// The status with which the server ended a call.
#[derive(Debug)]
pub(super) struct Status {
    pub(super) code: i32,
    pub(super) text: String,
}

/// Sees the data of a reply as it arrives, in pieces of any length.
pub(super) type Tap = Box<dyn FnMut(&[u8])>;

/// A call, and the part of its reply that has arrived.
#[derive(Default)]
pub(super) struct Stream {
    /// Data that the reader has not taken yet.
    pub(super) data: BytesMut,
    /// If set, receives the data, which is then not buffered for the reader.
    tap: Option<Tap>,
    pub(super) status: Option<Rc<Status>>,
    pub(super) ended: bool,
    /// Number of bytes that the server accepts.
    window: i64,
    /// Bytes that the reader has taken but that were not reported to the server yet.
    owed: u32,
    waker: Option<Waker>,
}

/// The state that the calls of a connection share with its driver.
pub(super) struct Link {
    authority: &'static str,
    scheme: &'static str,
    /// The server's limit for concurrent calls.
    streams_max: usize,
    out: Vec<u8>,
    encoder: Encoder,
    /// The path and the header block of the last call, if the block can be reused.
    repeated: Option<(&'static str, [u8; FIELDS])>,
    streams: HashMap<u32, Stream, BuildHasherDefault<StreamHasher>>,
    next_stream: u32,
    /// Number of bytes that the server accepts on the connection, and on a new stream.
    window: i64,
    window_initial: i64,
    /// The client's own windows, for each stream and for the connection.
    own_windows: (u32, u32),
    owed: u32,
    /// Calls that wait for a window, or for another call to end.
    waiting: Vec<Waker>,
    driver: Option<Waker>,
    /// The reason why the connection has ended.
    pub(super) gone: Option<String>,
}

/// Hashes the number of a stream. The default hasher would take 5% of the load generator's time.
#[derive(Default)]
struct StreamHasher(u64);

impl Hasher for StreamHasher {
    fn write(&mut self, bytes: &[u8]) {
        self.0 = bytes.iter().rev().fold(self.0, |number, byte| number << 8 | u64::from(*byte));
    }

    fn finish(&self) -> u64 {
        (self.0 >> 1).wrapping_mul(0x9e37_79b9_7f4a_7c15)
    }
}

/// Decodes replies.
struct Reader {
    input: Input,
    decoder: Decoder,
    /// Header blocks that were decoded before, with their results. Valid until the decoder's table changes.
    known: Vec<(Vec<u8>, Option<Rc<Status>>)>,
}

impl Link {
    /// Creates a connection with these windows, for each stream and for the whole connection.
    pub(super) fn new(authority: &'static str, secure: bool, stream_window: u32, window: u32) -> Link {
        let mut link = Link {
            authority,
            scheme: if secure { "https" } else { "http" },
            streams_max: usize::MAX,
            out: PREFACE.to_vec(),
            encoder: Encoder::default(),
            repeated: None,
            streams: HashMap::default(),
            next_stream: 1,
            window: frame::WINDOW_DEFAULT,
            window_initial: frame::WINDOW_DEFAULT,
            own_windows: (stream_window, window),
            owed: 0,
            waiting: Vec::new(),
            driver: None,
            gone: None,
        };
        let [n0, n1] = frame::SET_INITIAL_WINDOW_SIZE.to_be_bytes();
        let [v0, v1, v2, v3] = stream_window.to_be_bytes();
        link.frame(frame::SETTINGS, 0, 0, &[n0, n1, v0, v1, v2, v3]);
        link.frame(frame::WINDOW_UPDATE, 0, 0, &(window - frame::WINDOW_DEFAULT as u32).to_be_bytes());
        link
    }

    fn frame(&mut self, kind: u8, flags: u8, stream: u32, payload: &[u8]) {
        self.out.extend_from_slice(&Head { len: payload.len(), kind, flags, stream }.bytes());
        self.out.extend_from_slice(payload);
        if let Some(driver) = self.driver.take() {
            driver.wake();
        }
    }

    /// Starts a call when the server allows another one.
    pub(super) fn poll_open(
        &mut self,
        cx: &mut Context<'_>,
        path: &'static str,
        token: Option<&str>,
    ) -> Poll<u32> {
        if self.streams.len() >= self.streams_max && self.gone.is_none() {
            self.waiting.push(cx.waker().clone());
            return Poll::Pending;
        }
        Poll::Ready(self.open(path, token))
    }

    fn open(&mut self, path: &'static str, token: Option<&str>) -> u32 {
        let id = self.next_stream;
        self.next_stream += 2;
        self.streams.insert(id, Stream { window: self.window_initial, ..Stream::default() });
        if let Some((_, block)) = self.repeated.filter(|(last, _)| *last == path && token.is_none()) {
            self.frame(frame::HEADERS, frame::END_HEADERS, id, &block);
            return id;
        }
        let mut block = Vec::with_capacity(64);
        let encoder = &mut self.encoder;
        encoder.begin(&mut block);
        let fields: [_; FIELDS] = [
            (":method", "POST"),
            (":scheme", self.scheme),
            (":path", path),
            (":authority", self.authority),
            ("content-type", "application/grpc"),
            ("te", "trailers"),
        ];
        for (name, value) in fields {
            encoder.known(name, value, &mut block);
        }
        if let Some(token) = token {
            encoder.field(b"token", token.as_bytes(), &mut block);
        }
        self.frame(frame::HEADERS, frame::END_HEADERS, id, &block);
        // A block with one byte per field only refers to the table and has not changed it.
        self.repeated = block.try_into().ok().map(|block| (path, block));
        id
    }

    /// Sends as much as the windows allow. Returns the number of bytes sent.
    pub(super) fn poll_send(
        &mut self,
        cx: &mut Context<'_>,
        id: u32,
        data: &[u8],
        last: bool,
    ) -> Poll<usize> {
        // A call that has ended accepts all data, and ignores it.
        let Some(stream) = self.streams.get_mut(&id) else { return Poll::Ready(data.len()) };
        let room = self.window.min(stream.window).max(0) as usize;
        let len = data.len().min(room).min(frame::PAYLOAD_MAX);
        if len == 0 && !data.is_empty() && self.gone.is_none() {
            self.waiting.push(cx.waker().clone());
            return Poll::Pending;
        }
        stream.window -= len as i64;
        self.window -= len as i64;
        let flags = if last && len == data.len() { frame::END_STREAM } else { 0 };
        self.frame(frame::DATA, flags, id, &data[..len]);
        Poll::Ready(len)
    }

    /// Returns the call when a new part of its reply has arrived.
    pub(super) fn poll_answer(&mut self, cx: &mut Context<'_>, id: u32) -> Poll<Result<&mut Stream, String>> {
        if let Some(why) = &self.gone {
            return Poll::Ready(Err(why.clone()));
        }
        let stream = self.streams.get_mut(&id).expect("calls exist until their reply is dropped");
        if stream.ended || !stream.data.is_empty() {
            return Poll::Ready(Ok(stream));
        }
        if stream.waker.as_ref().is_none_or(|known| !known.will_wake(cx.waker())) {
            stream.waker = Some(cx.waker().clone());
        }
        Poll::Pending
    }

    /// Passes all further data to `tap`, beginning with data that the reader has not taken.
    pub(super) fn tap(&mut self, id: u32, mut tap: Tap) {
        let Some(stream) = self.streams.get_mut(&id) else { return };
        let data = std::mem::take(&mut stream.data);
        tap(&data);
        stream.tap = Some(tap);
        self.release(id, data.len() as u32);
    }

    /// Tells the server that `len` bytes were taken, so that it may send as many more.
    pub(super) fn release(&mut self, id: u32, len: u32) {
        self.owed += len;
        if self.owed > self.own_windows.1 / 2 {
            let owed = std::mem::take(&mut self.owed);
            self.frame(frame::WINDOW_UPDATE, 0, 0, &owed.to_be_bytes());
        }
        let Some(stream) = self.streams.get_mut(&id).filter(|stream| !stream.ended) else { return };
        stream.owed += len;
        if stream.owed > self.own_windows.0 / 2 {
            let owed = std::mem::take(&mut stream.owed);
            self.frame(frame::WINDOW_UPDATE, 0, id, &owed.to_be_bytes());
        }
    }

    /// Called when the reply is no longer read.
    pub(super) fn forget(&mut self, id: u32) {
        if self.streams.len() >= self.streams_max {
            self.waiting.drain(..).for_each(Waker::wake);
        }
        if let Some(stream) = self.streams.remove(&id) {
            self.owed += stream.data.len() as u32;
            if !stream.ended && self.gone.is_none() {
                self.frame(frame::RST_STREAM, 0, id, &Code::CANCEL.0.to_be_bytes());
            }
        }
    }

    fn settings(&mut self, payload: &[u8]) {
        for &[n0, n1, v0, v1, v2, v3] in payload.as_chunks::<6>().0 {
            let value = u32::from_be_bytes([v0, v1, v2, v3]);
            match u16::from_be_bytes([n0, n1]) {
                frame::SET_HEADER_TABLE_SIZE => {
                    self.encoder.resize(value);
                    self.repeated = None;
                }
                frame::SET_MAX_CONCURRENT_STREAMS => self.streams_max = value as usize,
                frame::SET_INITIAL_WINDOW_SIZE => {
                    let by = i64::from(value) - self.window_initial;
                    self.window_initial += by;
                    self.streams.values_mut().for_each(|stream| stream.window += by);
                }
                _ => {}
            }
        }
        self.frame(frame::SETTINGS, frame::ACK, 0, &[]);
    }

    fn end(&mut self, why: &str) {
        self.gone.get_or_insert(why.to_owned());
        self.waiting.drain(..).for_each(Waker::wake);
        for stream in self.streams.values_mut() {
            stream.waker.take().into_iter().for_each(Waker::wake);
        }
    }
}

impl Reader {
    /// The status in a header block, if it contains one.
    fn status(&mut self, block: &[u8]) -> Result<Option<Rc<Status>>, Fault> {
        if let Some((_, status)) = self.known.iter().find(|(known, _)| known == block) {
            return Ok(status.clone());
        }
        let mut code = None;
        let mut text = String::new();
        let string = |bytes: &[u8]| String::from_utf8_lossy(bytes).into_owned();
        let before = self.decoder.changes();
        let read = self.decoder.read(block, |field| match &field.name[..] {
            b"grpc-status" => code = string(&field.value).parse().ok(),
            b"grpc-message" => text = string(&field.value),
            _ => {}
        });
        read.map_err(|_| Fault::new(Code::COMPRESSION_ERROR, "undecodable headers in a reply"))?;
        let status = code.map(|code| Rc::new(Status { code, text }));
        if before != self.decoder.changes() {
            self.known.clear();
        } else if self.known.len() < 16 {
            self.known.push((block.to_vec(), status.clone()));
        }
        Ok(status)
    }

    fn receive(&mut self, link: &mut Link, bytes: &[u8]) -> Result<(), Fault> {
        let mut input = std::mem::take(&mut self.input);
        let fed = input.feed(bytes, |head, payload| self.frame(link, head, payload));
        self.input = input;
        fed
    }

    fn frame(&mut self, link: &mut Link, head: Head, payload: &[u8]) -> Result<(), Fault> {
        let id = head.stream;
        if matches!(head.kind, frame::HEADERS | frame::DATA) && head.has(frame::PADDED | frame::PRIORITIZED) {
            return Err(Fault::new(
                Code::INTERNAL_ERROR,
                "replies with padding or a priority are not supported",
            ));
        }
        match head.kind {
            frame::HEADERS => {
                if !head.has(frame::END_HEADERS) {
                    return Err(Fault::new(Code::INTERNAL_ERROR, "the reply's headers are too long"));
                }
                let status = self.status(payload)?;
                let Some(stream) = link.streams.get_mut(&id) else { return Ok(()) };
                stream.status = status.or(stream.status.take());
                stream.ended |= head.has(frame::END_STREAM);
                if stream.ended {
                    stream.waker.take().into_iter().for_each(Waker::wake);
                }
            }
            frame::DATA => {
                let Some(stream) = link.streams.get_mut(&id) else {
                    link.owed += payload.len() as u32;
                    return Ok(());
                };
                if let Some(tap) = &mut stream.tap
                    && !head.has(frame::END_STREAM)
                {
                    tap(payload);
                    link.release(id, payload.len() as u32);
                    return Ok(());
                }
                if stream.data.is_empty() && payload.len() >= LONG {
                    stream.data.reserve(BUFFER);
                }
                stream.data.extend_from_slice(payload);
                stream.ended |= head.has(frame::END_STREAM);
                // The trailers with the status usually follow immediately.
                stream.waker.take().into_iter().for_each(Waker::wake);
            }
            frame::RST_STREAM => {
                if let Some(stream) = link.streams.get_mut(&id) {
                    let text = format!("reset by the server: {payload:?}");
                    stream.status = Some(Rc::new(Status { code: crate::UNAVAILABLE, text }));
                    stream.ended = true;
                    stream.waker.take().into_iter().for_each(Waker::wake);
                }
            }
            frame::SETTINGS if !head.has(frame::ACK) => link.settings(payload),
            frame::PING if !head.has(frame::ACK) => link.frame(frame::PING, frame::ACK, 0, payload),
            frame::WINDOW_UPDATE => {
                let by = i64::from(frame::number(payload).unwrap_or(0));
                match link.streams.get_mut(&id) {
                    Some(stream) => stream.window += by,
                    None if id == 0 => link.window += by,
                    None => {}
                }
                link.waiting.drain(..).for_each(Waker::wake);
            }
            frame::GOAWAY => {
                let text = String::from_utf8_lossy(payload.get(8..).unwrap_or_default()).into_owned();
                link.end(&format!("the server is closing the connection: {text}"));
            }
            _ => {}
        }
        Ok(())
    }
}

/// Transfers data between a connection and its socket until one of them ends.
pub(super) async fn drive(link: Rc<RefCell<Link>>, mut socket: impl AsyncRead + AsyncWrite + Unpin) {
    let mut reader = Reader { input: Input::default(), decoder: Decoder::default(), known: Vec::new() };
    let mut buffer = vec![0; BUFFER];
    let mut out = Vec::new();
    let mut written = 0;
    std::future::poll_fn(|cx| {
        let done = poll_socket(&link, &mut socket, &mut reader, &mut buffer, &mut out, &mut written, cx);
        if let Poll::Ready(why) = &done {
            link.borrow_mut().end(why);
        }
        done.map(drop)
    })
    .await;
}

fn poll_socket(
    link: &RefCell<Link>,
    socket: &mut (impl AsyncRead + AsyncWrite + Unpin),
    reader: &mut Reader,
    buffer: &mut [u8],
    out: &mut Vec<u8>,
    written: &mut usize,
    cx: &mut Context<'_>,
) -> Poll<String> {
    loop {
        let mut read = ReadBuf::new(buffer);
        match Pin::new(&mut *socket).poll_read(cx, &mut read) {
            Poll::Pending => break,
            Poll::Ready(Err(error)) => return Poll::Ready(error.to_string()),
            Poll::Ready(Ok(())) if read.filled().is_empty() => {
                return Poll::Ready("the server has closed the connection".into());
            }
            Poll::Ready(Ok(())) => {
                if let Err(fault) = reader.receive(&mut link.borrow_mut(), read.filled()) {
                    return Poll::Ready(fault.to_string());
                }
                if read.remaining() == 0 {
                    // Lets the calls take their data while it is still in the CPU cache, before more is read.
                    cx.waker().wake_by_ref();
                    break;
                }
            }
        }
    }
    loop {
        if *written == out.len() {
            out.clear();
            *written = 0;
            let link = &mut *link.borrow_mut();
            std::mem::swap(out, &mut link.out);
            if out.is_empty() {
                link.driver = Some(cx.waker().clone());
                // TLS may hold back the last bytes until they are flushed.
                return match Pin::new(socket).poll_flush(cx) {
                    Poll::Ready(Err(error)) => Poll::Ready(error.to_string()),
                    _ => Poll::Pending,
                };
            }
        }
        match Pin::new(&mut *socket).poll_write(cx, &out[*written..]) {
            Poll::Pending => return Poll::Pending,
            Poll::Ready(Err(error)) => return Poll::Ready(error.to_string()),
            Poll::Ready(Ok(len)) => *written += len,
        }
    }
}
