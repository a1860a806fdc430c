//! An HTTP/2 connection with its socket.

use std::{
    io::{self, IoSlice},
    pin::Pin,
    task::{Context, Poll, ready},
};

use tokio::{
    io::{AsyncRead, AsyncWrite, ReadBuf},
    time::Instant,
};

use crate::{frame_police::Totals, wire::Socket};

/// Maximum number of pieces that one system call writes.
const SLICES: usize = 128;

/// Buffer size for data that is read and discarded.
const REST_BYTES: usize = 4096;

/// Why reading from a client has ended.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Ended {
    /// The client closed the connection.
    Closed,
    /// The client has violated the protocol, and has been informed.
    Broken,
}

/// Moves bytes between a socket and the HTTP/2 frames. Output is collected until [`Link::poll_drain`], so
/// that all replies of a wake-up are sent in one write.
pub(crate) struct Link<T> {
    pub(crate) frames: http2::Connection<T>,
    socket: Socket,
    /// The time when data last arrived from the client.
    pub(crate) last_read: Instant,
    /// Whether the TLS layer may still hold written data.
    unflushed: bool,
}

impl<T> Link<T> {
    /// `socket` is a connection whose preface was already read.
    pub(crate) fn new(frames: http2::Connection<T>, socket: Socket) -> Link<T> {
        Link { frames, socket, last_read: Instant::now(), unflushed: false }
    }

    /// Reads once, at most as much as `buffer` holds.
    pub(crate) fn poll_read(&mut self, cx: &mut Context<'_>, buffer: &mut [u8]) -> Poll<Result<(), Ended>> {
        let mut buffer = ReadBuf::new(buffer);
        let read = ready!(Pin::new(&mut self.socket).poll_read(cx, &mut buffer));
        if read.is_err() || buffer.filled().is_empty() {
            return Poll::Ready(Err(Ended::Closed));
        }
        Poll::Ready(self.frames.receive(buffer.filled()).map_err(|_| Ended::Broken))
    }

    /// Writes all pending output.
    pub(crate) fn poll_drain(&mut self, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        let socket = &mut self.socket;
        let mut output = self.frames.output_mut();
        while !output.is_empty() {
            let written = if let Some(all) = output.in_one_piece() {
                ready!(Pin::new(&mut *socket).poll_write(cx, all))?
            } else {
                let mut slices = [IoSlice::new(&[]); SLICES];
                let filled = output.slices(&mut slices);
                ready!(Pin::new(&mut *socket).poll_write_vectored(cx, &slices[..filled]))?
            };
            if written == 0 {
                return Poll::Ready(Err(io::ErrorKind::WriteZero.into()));
            }
            output.advance(written);
            self.unflushed = true;
        }
        drop(output);
        if self.unflushed {
            ready!(Pin::new(socket).poll_flush(cx))?;
            self.unflushed = false;
        }
        Poll::Ready(Ok(()))
    }

    /// Writes all pending output and closes our side of the connection.
    pub(crate) fn poll_shutdown(&mut self, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        ready!(self.poll_drain(cx))?;
        Pin::new(&mut self.socket).poll_shutdown(cx)
    }

    /// Reads and discards data until the client has closed its side too. If the socket were closed earlier,
    /// the client could lose output that it has not read yet.
    pub(crate) fn poll_end(&mut self, cx: &mut Context<'_>) -> Poll<()> {
        let mut buffer = [0; REST_BYTES];
        loop {
            let mut buffer = ReadBuf::new(&mut buffer);
            let read = ready!(Pin::new(&mut self.socket).poll_read(cx, &mut buffer));
            if read.is_err() || buffer.filled().is_empty() {
                return Poll::Ready(());
            }
        }
    }

    /// The traffic so far, for [`crate::frame_police`].
    pub(crate) fn totals(&self) -> Totals {
        Totals { idle: self.frames.counts().idle, sent: self.frames.output().total() }
    }
}
