//! Requests a stream, and reads its response straight from the connection.
//!
//! Every message of raft arrives this way. Hyper would pass each message through a channel from the connection's task
//! to the reader, which costs more than decoding the message.

use std::{
    future::poll_fn,
    io,
    pin::Pin,
    task::{Context, Poll, ready},
};

use http::{Request, Response};
use tokio::io::{AsyncBufRead, AsyncBufReadExt, AsyncReadExt, AsyncWriteExt};

use crate::{
    dial::{Dialer, Io, REFUSAL_BYTES_MAX, refusal_text},
    urls::Url,
    wire::{Framing, HEAD_BYTES_MAX, parse_head},
};

/// The body of a response. Dropping it closes the connection.
pub(crate) struct Download {
    connection: Box<dyn Io>,
    framing: Framing,
}

impl Download {
    /// Sends `request` on a new connection, and waits for the response headers.
    pub(crate) async fn begin(
        dialer: &Dialer,
        url: &Url,
        request: &Request<()>,
    ) -> io::Result<Response<Download>> {
        let mut connection = dialer.connect(url).await?;
        let line =
            format!("{} {} HTTP/1.1\r\nhost: {}\r\n", request.method(), request.uri(), url.authority());
        let mut head = line.into_bytes();
        for (name, value) in request.headers() {
            head.extend([name.as_str().as_bytes(), b": ", value.as_bytes(), b"\r\n"].concat());
        }
        head.extend(b"\r\n");
        connection.write_all(&head).await?;
        connection.flush().await?;

        head.clear();
        loop {
            // Line by line, so that the body stays in the connection.
            if (&mut connection).take(HEAD_BYTES_MAX as u64).read_until(b'\n', &mut head).await? == 0 {
                return Err(io::Error::new(
                    io::ErrorKind::UnexpectedEof,
                    "connection closed before a response",
                ));
            }
            if let Some(response) = parse_head(&head)? {
                return Ok(response.map(|framing| Download { connection, framing }));
            }
        }
    }

    /// Decodes the next received bytes, and passes any body data in them to `take`. Returns the number of bytes
    /// consumed; 0 at the end of the body.
    pub(crate) fn poll_read(
        &mut self,
        cx: &mut Context<'_>,
        take: impl FnMut(&[u8]),
    ) -> Poll<io::Result<usize>> {
        if self.framing.has_ended() {
            return Poll::Ready(Ok(0));
        }
        let bytes = ready!(Pin::new(&mut self.connection).poll_fill_buf(cx))?;
        let len = bytes.len();
        if len == 0 && self.framing != Framing::UntilClosed {
            return Poll::Ready(Err(io::Error::new(io::ErrorKind::UnexpectedEof, "unexpected EOF")));
        }
        self.framing.decode(bytes, take)?;
        self.connection.consume(len);
        Poll::Ready(Ok(len))
    }

    /// Reads the body of an error response.
    pub(crate) async fn refusal(mut self) -> String {
        let mut text = Vec::new();
        while text.len() < REFUSAL_BYTES_MAX {
            match poll_fn(|cx| self.poll_read(cx, |bytes| text.extend_from_slice(bytes))).await {
                Ok(0) => break,
                Ok(_) => {}
                Err(error) => return error.to_string(),
            }
        }
        refusal_text(&text)
    }
}
