//! A gRPC client for benchmarks. It must use less CPU than the server that it measures, so it has its own HTTP/2
//! implementation, runs on one thread, and neither retries calls nor reconnects. Messages are bytes.

mod link;

use std::{cell::RefCell, future::poll_fn, rc::Rc, task::Poll};

use bytes::BytesMut;
use tokio::io::{AsyncRead, AsyncWrite};

use self::link::{Link, Status, drive};

/// Flow control window, in bytes. Large enough that the server never waits for the client.
pub const WINDOW: u32 = 16 << 20;
/// The gRPC status for a broken connection.
const UNAVAILABLE: i32 = 14;

/// Why a call has failed.
#[derive(Debug, thiserror::Error)]
#[error("{path}: grpc-status {code}: {text}")]
pub struct Error {
    /// The method.
    pub path: &'static str,
    /// The gRPC status.
    pub code: i32,
    /// The server's message, or why the connection has ended.
    pub text: String,
}

type Result<T> = std::result::Result<T, Error>;

/// One connection, shared by all clones.
#[derive(Clone)]
pub struct Client {
    link: Rc<RefCell<Link>>,
    token: Option<Rc<str>>,
}

impl Client {
    /// Uses `socket`, which is connected to `authority`. The server may send up to `window` unread bytes on
    /// each stream. Must be called in a `LocalSet`.
    pub fn new(
        socket: impl AsyncRead + AsyncWrite + Unpin + 'static,
        authority: &'static str,
        secure: bool,
        window: u32,
    ) -> Client {
        let link = Rc::new(RefCell::new(Link::new(authority, secure, window, WINDOW)));
        tokio::task::spawn_local(drive(Rc::clone(&link), socket));
        Client { link, token: None }
    }

    /// Sends this token with all requests.
    #[must_use]
    pub fn with_token(self, token: &str) -> Client {
        Client { token: Some(token.into()), ..self }
    }

    /// Makes a unary call. Returns the bytes of all reply messages.
    ///
    /// # Errors
    /// Fails if the server refuses the call, or the connection ends.
    pub async fn call(&self, path: &'static str, message: &[u8]) -> Result<BytesMut> {
        let mut body = self.begin(path, message, true).await?;
        let mut reply = body.chunk().await?.unwrap_or_default();
        while let Some(chunk) = body.chunk().await? {
            reply.extend_from_slice(&chunk);
        }
        Ok(reply)
    }

    /// Makes a call and returns only the length of the reply.
    ///
    /// # Errors
    /// Fails if the server refuses the call, or the connection ends.
    pub async fn count(&self, path: &'static str, message: &[u8]) -> Result<usize> {
        let mut body = self.begin(path, message, true).await?;
        let mut len = 0;
        while let Some(chunk) = body.chunk().await? {
            len += chunk.len();
        }
        Ok(len)
    }

    /// Starts a call with its first message. If `last` is set, no more messages follow.
    ///
    /// # Errors
    /// Fails if the server refuses the call, or the connection ends.
    pub async fn begin(&self, path: &'static str, message: &[u8], last: bool) -> Result<Body> {
        let id = poll_fn(|cx| self.link.borrow_mut().poll_open(cx, path, self.token.as_deref())).await;
        let body = Body { path, id, link: Rc::clone(&self.link) };
        body.send_last(message, last).await?;
        Ok(body)
    }
}

/// Size of the prefix of a message, which holds a compression flag and the message's length.
pub const PREFIX: usize = 5;

/// The reply as it arrives. Dropping it cancels the call.
pub struct Body {
    path: &'static str,
    id: u32,
    link: Rc<RefCell<Link>>,
}

impl Drop for Body {
    fn drop(&mut self) {
        self.link.borrow_mut().forget(self.id);
    }
}

impl Body {
    /// Sends another message of a call that was started with more to follow.
    ///
    /// # Errors
    /// Fails if the server refuses the call, or the connection ends.
    pub async fn send(&mut self, message: &[u8]) -> Result<()> {
        self.send_last(message, false).await
    }

    fn broken(&self, why: &str) -> Error {
        Error { path: self.path, code: UNAVAILABLE, text: why.to_owned() }
    }

    async fn send_last(&self, message: &[u8], last: bool) -> Result<()> {
        let Ok(len) = u32::try_from(message.len()) else {
            return Err(self.broken("the message is too long"));
        };
        let framed = [&[0][..], &len.to_be_bytes(), message].concat();
        let mut rest = &framed[..];
        while !rest.is_empty() {
            let sent = poll_fn(|cx| self.link.borrow_mut().poll_send(cx, self.id, rest, last)).await;
            rest = &rest[sent..];
        }
        Ok(())
    }

    /// The next bytes, regardless of frames; `None` after a successful end.
    ///
    /// # Errors
    /// Fails if the server refuses the call, or the connection ends.
    pub async fn chunk(&mut self) -> Result<Option<BytesMut>> {
        let taken = poll_fn(|cx| {
            let link = &mut *self.link.borrow_mut();
            let Poll::Ready(answer) = link.poll_answer(cx, self.id) else { return Poll::Pending };
            let stream = match answer {
                Ok(stream) => stream,
                Err(why) => return Poll::Ready(Err(self.broken(&why))),
            };
            if stream.data.is_empty() {
                return Poll::Ready(Ok(Err(stream.status.take())));
            }
            let data = std::mem::take(&mut stream.data);
            link.release(self.id, data.len() as u32);
            Poll::Ready(Ok(Ok(data)))
        });
        match taken.await? {
            Ok(data) => Ok(Some(data)),
            Err(None) => Err(self.broken("a reply without grpc-status")),
            Err(Some(status)) => {
                let Status { code, text } = &*status;
                if *code == 0 {
                    Ok(None)
                } else {
                    Err(Error { path: self.path, code: *code, text: text.clone() })
                }
            }
        }
    }

    /// Passes the rest of the reply to `tap` as it arrives, without a copy. [`Body::chunk`] then only waits for the end
    /// of the reply.
    pub fn tap(&self, tap: impl FnMut(&[u8]) + 'static) {
        self.link.borrow_mut().tap(self.id, Box::new(tap));
    }

    /// Reads until `buffer` starts with a complete message, then removes and returns that message; `None` at the end of
    /// the reply.
    ///
    /// # Errors
    /// Fails if the server refuses the call, or the connection ends.
    pub async fn message(&mut self, buffer: &mut BytesMut) -> Result<Option<BytesMut>> {
        loop {
            if let Some(head) = buffer.first_chunk::<PREFIX>() {
                let [_, a, b, c, d] = *head;
                let whole = PREFIX + u32::from_be_bytes([a, b, c, d]) as usize;
                if buffer.len() >= whole {
                    let mut message = buffer.split_to(whole);
                    let _ = message.split_to(PREFIX);
                    return Ok(Some(message));
                }
            }
            match self.chunk().await? {
                Some(chunk) if buffer.is_empty() => *buffer = chunk,
                Some(chunk) => buffer.extend_from_slice(&chunk),
                None => return Ok(None),
            }
        }
    }
}
