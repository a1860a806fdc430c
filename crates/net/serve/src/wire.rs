//! Byte streams of clients: sockets with and without TLS.

use std::{
    io::{self, IoSlice},
    net::SocketAddr,
    os::fd::AsFd,
    pin::Pin,
    task::{Context, Poll},
};

use bytes::Bytes;
use rustix::net::{RecvFlags, recv};
use tokio::{
    io::{AsyncRead, AsyncWrite, Interest, ReadBuf},
    net::{TcpStream, UnixStream},
};
use tokio_rustls::server::TlsStream;

use crate::config::Keepalive;

/// A client's connection, with or without TLS.
#[derive(Debug)]
pub(crate) enum Socket {
    Tcp(TcpStream),
    Unix(UnixStream),
    TlsTcp(Box<TlsStream<TcpStream>>),
    TlsUnix(Box<TlsStream<UnixStream>>),
}

impl Socket {
    /// The local address of the connection as `host:port`; empty for a Unix socket.
    pub(crate) fn local_address(&self) -> String {
        let address = match self {
            Socket::Tcp(stream) => stream.local_addr(),
            Socket::TlsTcp(stream) => stream.get_ref().0.local_addr(),
            Socket::Unix(_) | Socket::TlsUnix(_) => return String::new(),
        };
        address.map_or_else(
            |_| String::new(),
            |address| SocketAddr::new(address.ip().to_canonical(), address.port()).to_string(),
        )
    }

    /// Makes the kernel close the connection if sent data is not acknowledged within the timeout for pings
    /// (upstream: grpc-go, SetTCPUserTimeout). This also disconnects clients that stop reading, so it must
    /// not be used where clients may pause.
    pub(crate) fn demand_acknowledgement(&self, keepalive: Keepalive) {
        let tcp = match self {
            Socket::Tcp(stream) => stream,
            Socket::TlsTcp(stream) => stream.get_ref().0,
            Socket::Unix(_) | Socket::TlsUnix(_) => return,
        };
        if !keepalive.interval.is_zero() {
            // A socket that refuses options still works.
            let _ = os::net::limit_unacknowledged(tcp, keepalive.timeout);
        }
    }
}

/// The first byte of a TLS handshake (RFC 8446, 5.1).
pub(crate) const HANDSHAKE: u8 = 0x16;

impl Socket {
    /// Whether the client's first byte begins a TLS handshake. The byte is not consumed. Fails if the connection ends
    /// without one.
    pub(crate) async fn begins_tls(&self) -> io::Result<bool> {
        match self {
            Socket::Tcp(stream) => loop {
                stream.readable().await?;
                match stream.try_io(Interest::READABLE, || peek(stream)) {
                    Err(error) if error.kind() == io::ErrorKind::WouldBlock => {}
                    first => return Ok(first?.ok_or(io::ErrorKind::UnexpectedEof)? == HANDSHAKE),
                }
            },
            Socket::Unix(stream) => loop {
                stream.readable().await?;
                match stream.try_io(Interest::READABLE, || peek(stream)) {
                    Err(error) if error.kind() == io::ErrorKind::WouldBlock => {}
                    first => return Ok(first?.ok_or(io::ErrorKind::UnexpectedEof)? == HANDSHAKE),
                }
            },
            Socket::TlsTcp(_) | Socket::TlsUnix(_) => Ok(false),
        }
    }
}

/// The next byte, which is not consumed; `None` at the end.
fn peek(socket: impl AsFd) -> io::Result<Option<u8>> {
    let mut first = [0];
    let (read, _) = recv(socket, &mut first, RecvFlags::PEEK)?;
    Ok(first[..read].first().copied())
}

macro_rules! delegate {
    ($self:ident, $stream:ident => $call:expr) => {
        match $self.get_mut() {
            Socket::Tcp($stream) => $call,
            Socket::Unix($stream) => $call,
            Socket::TlsTcp($stream) => $call,
            Socket::TlsUnix($stream) => $call,
        }
    };
}

impl AsyncRead for Socket {
    fn poll_read(self: Pin<&mut Self>, cx: &mut Context<'_>, buf: &mut ReadBuf<'_>) -> Poll<io::Result<()>> {
        delegate!(self, stream => Pin::new(stream).poll_read(cx, buf))
    }
}

impl AsyncWrite for Socket {
    fn poll_write(self: Pin<&mut Self>, cx: &mut Context<'_>, buf: &[u8]) -> Poll<io::Result<usize>> {
        delegate!(self, stream => Pin::new(stream).poll_write(cx, buf))
    }

    fn poll_write_vectored(
        self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        slices: &[IoSlice<'_>],
    ) -> Poll<io::Result<usize>> {
        delegate!(self, stream => Pin::new(stream).poll_write_vectored(cx, slices))
    }

    fn is_write_vectored(&self) -> bool {
        true
    }

    fn poll_flush(self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        delegate!(self, stream => Pin::new(stream).poll_flush(cx))
    }

    fn poll_shutdown(self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        delegate!(self, stream => Pin::new(stream).poll_shutdown(cx))
    }
}

/// A socket whose first bytes were already read to detect the protocol.
#[derive(Debug)]
pub struct Rewound {
    /// The data that was read; returned first.
    prefix: Bytes,
    socket: Socket,
}

impl Rewound {
    pub(crate) fn new(prefix: Bytes, socket: Socket) -> Rewound {
        Rewound { prefix, socket }
    }

    /// Returns the socket and discards the bytes that were already read.
    pub(crate) fn into_socket(self) -> Socket {
        self.socket
    }
}

impl AsyncRead for Rewound {
    fn poll_read(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        buf: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        if self.prefix.is_empty() {
            return Pin::new(&mut self.socket).poll_read(cx, buf);
        }
        let n = self.prefix.len().min(buf.remaining());
        buf.put_slice(&self.prefix.split_to(n));
        Poll::Ready(Ok(()))
    }
}

impl AsyncWrite for Rewound {
    fn poll_write(mut self: Pin<&mut Self>, cx: &mut Context<'_>, buf: &[u8]) -> Poll<io::Result<usize>> {
        Pin::new(&mut self.socket).poll_write(cx, buf)
    }

    fn poll_write_vectored(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        slices: &[io::IoSlice<'_>],
    ) -> Poll<io::Result<usize>> {
        Pin::new(&mut self.socket).poll_write_vectored(cx, slices)
    }

    fn poll_flush(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.socket).poll_flush(cx)
    }

    fn poll_shutdown(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.socket).poll_shutdown(cx)
    }
}
