//! A gRPC client with minimal cost: its own HTTP/2, and requests encoded by hand.

mod link;

use std::{cell::RefCell, future::poll_fn, rc::Rc, sync::Arc, task::Poll};

use anyhow::{Context, Result, anyhow, bail, ensure};
use bytes::{BufMut, BytesMut};
use rustls_pki_types::ServerName;
use tokio::{
    io::{AsyncRead, AsyncWrite},
    net::TcpStream,
};
use tokio_rustls::TlsConnector;

use self::link::{Link, Status, drive};

/// The address of a server, and the client's TLS settings.
#[derive(Clone)]
pub(crate) struct Target {
    /// `host:port`.
    pub(crate) address: String,
    pub(crate) tls: Option<Arc<rustls::ClientConfig>>,
}

impl Target {
    /// A server without TLS.
    pub(crate) fn plain(address: &str) -> Target {
        Target { address: address.into(), tls: None }
    }
}

/// One connection, shared by all clones.
#[derive(Clone)]
pub(crate) struct Client {
    link: Rc<RefCell<Link>>,
    secure: bool,
    token: Option<Rc<str>>,
}

/// Flow control window, in bytes. Large enough that the server never waits for the client.
const WINDOW: u32 = 16 << 20;

impl Client {
    pub(crate) async fn connect(address: &str) -> Result<Client> {
        Client::with_windows(&Target::plain(address), WINDOW).await
    }

    pub(crate) async fn to(target: &Target) -> Result<Client> {
        Client::with_windows(target, WINDOW).await
    }

    /// Connects with this window for each stream, in bytes: the server may send that much ahead of the
    /// reader.
    pub(crate) async fn with_windows(target: &Target, stream: u32) -> Result<Client> {
        let address = &target.address;
        let socket = TcpStream::connect(address).await.with_context(|| format!("connecting to {address}"))?;
        socket.set_nodelay(true)?;
        let Some(tls) = &target.tls else { return Ok(Client::on(socket, false, stream)) };
        let name = ServerName::try_from("localhost")?;
        let secure = TlsConnector::from(Arc::clone(tls)).connect(name, socket).await?;
        Ok(Client::on(secure, true, stream))
    }

    fn on(socket: impl AsyncRead + AsyncWrite + Unpin + 'static, secure: bool, stream: u32) -> Client {
        let link = Rc::new(RefCell::new(Link::new(stream, WINDOW)));
        tokio::task::spawn_local(drive(Rc::clone(&link), socket));
        Client { link, secure, token: None }
    }

    /// Sends this token with all requests.
    pub(crate) fn with_token(self, token: &str) -> Result<Client> {
        Ok(Client { token: Some(token.into()), ..self })
    }

    /// Makes a unary call. Returns the bytes of all reply messages.
    pub(crate) async fn call(&self, path: &'static str, message: &[u8]) -> Result<BytesMut> {
        let mut body = self.begin(path, message, true).await?;
        let mut reply = body.chunk().await?.unwrap_or_default();
        while let Some(chunk) = body.chunk().await? {
            reply.extend_from_slice(&chunk);
        }
        Ok(reply)
    }

    /// Makes a call and returns only the length of the reply.
    pub(crate) async fn count(&self, path: &'static str, message: &[u8]) -> Result<usize> {
        let mut body = self.begin(path, message, true).await?;
        let mut len = 0;
        while let Some(chunk) = body.chunk().await? {
            len += chunk.len();
        }
        Ok(len)
    }

    /// Starts a call with its first message, which is the only one if it is also the `last`.
    pub(crate) async fn begin(&self, path: &'static str, message: &[u8], last: bool) -> Result<Body> {
        let id = self.link.borrow_mut().open(path, self.secure, self.token.as_deref());
        let body = Body { path, id, link: Rc::clone(&self.link) };
        body.send_last(message, last).await?;
        Ok(body)
    }
}

/// Length of the prefix of a message: a compression flag and the length.
pub(crate) const PREFIX: usize = 5;

/// The reply as it arrives. Dropping it cancels the call.
pub(crate) struct Body {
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
    pub(crate) async fn send(&mut self, message: &[u8]) -> Result<()> {
        self.send_last(message, false).await
    }

    async fn send_last(&self, message: &[u8], last: bool) -> Result<()> {
        let mut framed = Vec::with_capacity(PREFIX + message.len());
        framed.put_u8(0);
        framed.put_u32(u32::try_from(message.len())?);
        framed.put_slice(message);
        let mut rest = &framed[..];
        while !rest.is_empty() {
            let sent = poll_fn(|cx| self.link.borrow_mut().poll_send(cx, self.id, rest, last)).await;
            rest = &rest[sent..];
        }
        Ok(())
    }

    /// The next bytes, regardless of frames; `None` after a successful end.
    pub(crate) async fn chunk(&mut self) -> Result<Option<BytesMut>> {
        let taken = poll_fn(|cx| {
            let link = &mut *self.link.borrow_mut();
            let Poll::Ready(answer) = link.poll_answer(cx, self.id) else { return Poll::Pending };
            let stream = match answer {
                Ok(stream) => stream,
                Err(why) => return Poll::Ready(Err(anyhow!("{}: {why}", self.path))),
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
            Err(None) => bail!("{}: a reply without grpc-status", self.path),
            Err(Some(status)) => {
                let Status { code, text } = &*status;
                ensure!(code == "0", "{}: grpc-status {code}: {text}", self.path);
                Ok(None)
            }
        }
    }

    /// Passes the rest of the reply to `tap` as it arrives, without a copy. [`Body::chunk`] then waits for its end.
    pub(crate) fn tap(&self, tap: impl FnMut(&[u8]) + 'static) {
        self.link.borrow_mut().tap(self.id, Box::new(tap));
    }

    /// Reads until `buffer` starts with a complete message, and removes it from there; `None` at the end.
    pub(crate) async fn message(&mut self, buffer: &mut BytesMut) -> Result<Option<BytesMut>> {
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
