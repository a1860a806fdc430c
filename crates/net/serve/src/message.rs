//! gRPC's length-prefixed messages: reads them from a request body, and frames replies.

use std::{io::Read, pin::pin, rc::Rc, time::Duration};

use bytes::{Buf, Bytes, BytesMut};
use flate2::{Compression, bufread::GzDecoder, write::GzEncoder};
use prost::Message;

use crate::{
    budget::{Hold, Share},
    stall_timeout::StallTimeout,
    status::{Code, Status},
};

/// A flag byte and a big-endian length.
pub const PREFIX_LEN: usize = 5;
/// Maximum number of bytes by which the buffer for a message grows at a time. A client therefore cannot force
/// an allocation just by declaring a large length.
const GROW_MAX: usize = 256 << 10;
/// Longest message that can be sent, in bytes.
const SEND_MAX: usize = i32::MAX as usize;
/// Replies of these sizes are compressed. For smaller ones it is not worthwhile, and larger ones would block
/// the thread for too long.
const COMPRESSED: std::ops::RangeInclusive<usize> = 1 << 10..=1 << 20;

/// The compression of one direction of a call.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Encoding {
    /// None.
    Identity,
    /// gzip.
    Gzip,
}

/// Why a message cannot be read.
#[derive(Debug, PartialEq, Eq)]
pub enum ReadError {
    /// The client or its connection is gone, so there is no one to answer.
    Gone,
    /// The body ended inside a message.
    Truncated,
    /// The client gets this status.
    Refused(Status),
}

/// Reads messages from one request body.
pub struct Framed {
    body: http2::Body,
    encoding: Encoding,
    /// Longest message, before and after decompression.
    len_max: usize,
    /// Received but not yet parsed.
    fresh: Bytes,
    /// Size of the buffer that `fresh` is a part of. Every message in it keeps all of it in memory.
    fresh_bytes: usize,
    /// A message that arrives in several frames.
    partial: BytesMut,
    /// Consumed bytes of the flow-control window that are not yet returned to the client.
    unreleased: usize,
    share: Rc<Share>,
    /// Memory reserved for the last message, or for the received part of the next one.
    hold: Option<Hold>,
    /// Timeout for the rest of `partial`.
    timeout: StallTimeout,
    /// Whether the timeout also applies before the first message begins.
    is_due: bool,
}

impl Framed {
    /// `timeout` is the timeout from the first to the last byte of each message.
    #[inline]
    pub fn new(
        body: http2::Body,
        encoding: Encoding,
        len_max: usize,
        share: Rc<Share>,
        timeout: Duration,
    ) -> Framed {
        Framed {
            body,
            encoding,
            len_max,
            fresh: Bytes::new(),
            fresh_bytes: 0,
            partial: BytesMut::new(),
            unreleased: 0,
            share,
            hold: None,
            timeout: StallTimeout::new(timeout),
            is_due: false,
        }
    }

    /// Sets whether the first message must also begin before the timeout. Clients normally send it with the headers.
    pub fn set_due(&mut self, is_due: bool) {
        self.is_due = is_due;
    }

    /// The first message, if all of it has arrived. Otherwise [`Framed::next`] returns it. Most messages
    /// arrive with the request headers, and creating a future would cost more than reading the message.
    pub fn first(&mut self) -> Result<Option<Bytes>, ReadError> {
        let Some(mut chunk) = self.body.arrived() else { return Ok(None) };
        if chunk.first() == Some(&0) && self.framed_len(&chunk)? == Some(chunk.len()) {
            // Nearly always: a frame with exactly one message, which is not compressed.
            self.hold(chunk.len())?;
            chunk.advance(PREFIX_LEN);
            return Ok(Some(chunk));
        }
        self.accept(chunk);
        self.take_framed()?.map(|framed| self.unwrap(framed)).transpose()
    }

    /// Keeps received data until [`Framed::take_framed`].
    fn accept(&mut self, chunk: Bytes) {
        if std::mem::take(&mut self.is_due) {
            // The first message has begun. Restart the timeout for the rest of it.
            self.timeout.renew();
        }
        self.timeout.came(chunk.len());
        self.fresh_bytes = chunk.len();
        self.fresh = chunk;
    }

    /// The next message, decompressed; `None` at the end of the body.
    pub async fn next(&mut self) -> Result<Option<Bytes>, ReadError> {
        loop {
            if let Some(framed) = self.take_framed()? {
                return self.unwrap(framed).map(Some);
            }
            self.release();
            let more = if self.partial.is_empty() && !self.is_due {
                self.body.data().await
            } else {
                let more = self.timeout.wait(pin!(self.body.data())).await;
                more.ok_or_else(|| ReadError::Refused(Status::unfinished()))?
            };
            match more {
                Some(Ok(chunk)) => {
                    self.unreleased += chunk.len();
                    self.accept(chunk);
                }
                Some(Err(_)) => return Err(ReadError::Gone),
                None if self.partial.is_empty() => return Ok(None),
                None => return Err(ReadError::Truncated),
            }
        }
    }

    /// Reserves `bytes` for the current message, until the next one begins.
    fn hold(&mut self, bytes: usize) -> Result<(), ReadError> {
        let held = self.share.hold_in(&mut self.hold, bytes);
        if held { Ok(()) } else { Err(ReadError::Refused(Status::over_budget())) }
    }

    /// Hands the memory reservation of the last message over to the caller.
    pub fn take_hold(&mut self) -> Option<Hold> {
        self.hold.take()
    }

    /// Returns the consumed bytes to the client's flow-control window. Dropping the body does the same.
    #[inline]
    pub fn release(&mut self) {
        let n = std::mem::take(&mut self.unreleased);
        if n > 0 {
            self.body.release(n);
        }
    }

    /// Returns a complete message with its prefix, if there is one. In the common case, a frame with exactly
    /// one message, nothing is copied.
    fn take_framed(&mut self) -> Result<Option<Bytes>, ReadError> {
        if self.partial.is_empty() {
            if let Some(len) = self.framed_len(&self.fresh)?
                && self.fresh.len() >= len
            {
                self.hold(self.fresh_bytes)?;
                return Ok(Some(self.fresh.split_to(len)));
            }
            if self.fresh.is_empty() {
                // The previous message is finished, so it needs no memory while the next one is awaited.
                if self.hold.take().is_some() {
                    self.fresh = Bytes::new();
                }
                return Ok(None);
            }
        }
        self.hold(self.partial.len() + self.fresh.len())?;
        self.grow();
        self.partial.extend_from_slice(&self.fresh);
        self.fresh = Bytes::new();
        match self.framed_len(&self.partial)? {
            Some(len) if self.partial.len() >= len => {
                // If the remaining bytes stayed in this buffer, all its memory would stay allocated.
                let mut whole = std::mem::take(&mut self.partial);
                let framed = whole.split_to(len).freeze();
                self.fresh = Bytes::copy_from_slice(&whole);
                self.fresh_bytes = whole.len();
                self.timeout.renew();
                Ok(Some(framed))
            }
            _ => Ok(None),
        }
    }

    fn grow(&mut self) {
        let expected = self.framed_len(&self.partial).ok().flatten().unwrap_or(0);
        let missing = expected.saturating_sub(self.partial.len()).min(GROW_MAX);
        if self.partial.capacity() - self.partial.len() < self.fresh.len() {
            self.partial.reserve(missing.max(self.fresh.len()));
        }
    }

    /// The length, with prefix, of the message at the start of `bytes`; `None` when more bytes are needed.
    fn framed_len(&self, bytes: &[u8]) -> Result<Option<usize>, ReadError> {
        let Some(&[_flag, l0, l1, l2, l3]) = bytes.first_chunk::<PREFIX_LEN>() else {
            return Ok(None);
        };
        let len = u32::from_be_bytes([l0, l1, l2, l3]) as usize;
        if len > self.len_max {
            return Err(ReadError::Refused(Status::message_too_large(len, self.len_max)));
        }
        Ok(Some(PREFIX_LEN + len))
    }

    fn unwrap(&mut self, mut message: Bytes) -> Result<Bytes, ReadError> {
        let flag = message[0];
        message.advance(PREFIX_LEN);
        let refused = |text: String| Err(ReadError::Refused(Status::new(Code::Internal, text)));
        match (flag, self.encoding) {
            (0, _) => Ok(message),
            (1, Encoding::Gzip) => {
                self.hold(self.len_max)?;
                let message = gunzip(&message, self.len_max).map_err(ReadError::Refused)?;
                self.hold(message.len() + self.fresh_bytes)?;
                Ok(message)
            }
            (1, Encoding::Identity) => {
                refused("grpc: compressed flag set with identity or empty encoding".into())
            }
            (other, _) => refused(format!("grpc: received unexpected payload format {other}")),
        }
    }
}

/// Decompresses at most `len_max` bytes.
pub fn gunzip(message: &[u8], len_max: usize) -> Result<Bytes, Status> {
    let mut out = Vec::new();
    let mut limited = GzDecoder::new(message).take(len_max as u64 + 1);
    if let Err(error) = limited.read_to_end(&mut out) {
        return Err(Status::new(Code::Internal, format!("grpc: failed to read decompressed data: {error}")));
    }
    if out.len() > len_max {
        let text = format!("grpc: received message after decompression larger than max {len_max}");
        return Err(Status::new(Code::ResourceExhausted, text));
    }
    Ok(out.into())
}

/// The prefix of an uncompressed message of `len` bytes.
///
/// # Errors
/// Fails if the message is too long for gRPC.
pub fn prefix(len: usize) -> Result<[u8; PREFIX_LEN], Status> {
    match u32::try_from(len) {
        Ok(small) if len <= SEND_MAX => {
            let [l0, l1, l2, l3] = small.to_be_bytes();
            Ok([0, l0, l1, l2, l3])
        }
        _ => {
            let text = format!("grpc: trying to send message larger than max ({len} vs. {SEND_MAX})");
            Err(Status::new(Code::ResourceExhausted, text))
        }
    }
}

/// Whether a reply of `len` bytes is compressed for a client that accepts `encoding`.
#[inline]
pub fn is_compressed(len: usize, encoding: Encoding) -> bool {
    encoding == Encoding::Gzip && COMPRESSED.contains(&len)
}

/// Writes the prefix and then the reply. `append` adds the message, and `look` is called with its bytes.
pub fn write(
    prefix: [u8; PREFIX_LEN],
    out: &mut Vec<u8>,
    append: impl FnOnce(&mut Vec<u8>),
    look: impl FnOnce(&[u8]),
) {
    out.extend_from_slice(&prefix);
    let begin = out.len();
    append(out);
    look(&out[begin..]);
}

/// Appends a message of `len` bytes.
pub fn append(message: &impl Message, len: usize, out: &mut Vec<u8>) {
    // Encode into a slice: prost then writes each byte of an integer with a single store, whereas with a
    // `Vec` it makes a function call per byte.
    let begin = out.len();
    out.resize(begin + len, 0);
    message.encode(&mut &mut out[begin..]).expect("it has this length");
}

/// A reply with its prefix. `look` is called with the uncompressed message.
///
/// # Errors
/// Like [`prefix`].
pub fn frame(message: &impl Message, encoding: Encoding, look: impl FnOnce(&[u8])) -> Result<Bytes, Status> {
    let len = message.encoded_len();
    let prefix = prefix(len)?;
    let mut framed = Vec::with_capacity(PREFIX_LEN + len);
    write(prefix, &mut framed, |out| append(message, len, out), look);
    if is_compressed(len, encoding) {
        return gzip(&framed[PREFIX_LEN..]);
    }
    Ok(framed.into())
}

fn gzip(message: &[u8]) -> Result<Bytes, Status> {
    let mut encoder = GzEncoder::new(vec![0; PREFIX_LEN], Compression::fast());
    std::io::Write::write_all(&mut encoder, message).expect("writing to memory");
    let mut framed = encoder.finish().expect("writing to memory");
    let mut head = prefix(framed.len() - PREFIX_LEN)?;
    head[0] = 1;
    framed[..PREFIX_LEN].copy_from_slice(&head);
    Ok(framed.into())
}

/// Percent-encodes a `grpc-message`. Escapes the percent sign and every byte that is not printable ASCII.
pub fn percent_encode(text: &str) -> std::borrow::Cow<'_, str> {
    let plain = |b: u8| (b' '..=b'~').contains(&b) && b != b'%';
    if text.bytes().all(plain) {
        return text.into();
    }
    let mut out = String::with_capacity(text.len() + 16);
    for byte in text.bytes() {
        if plain(byte) {
            out.push(char::from(byte));
        } else {
            out.push('%');
            for nibble in [byte >> 4, byte & 15] {
                out.push(char::from_digit(u32::from(nibble), 16).unwrap_or('0').to_ascii_uppercase());
            }
        }
    }
    out.into()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn messages_are_percent_encoded() {
        assert_eq!(percent_encode("plain text, 1 = 2"), "plain text, 1 = 2");
        assert_eq!(percent_encode("100% é\n"), "100%25 %C3%A9%0A");
    }

    #[test]
    fn gzip_round_trip_and_limit() {
        let message = vec![7u8; 5000];
        let framed = gzip(&message).unwrap();
        assert_eq!(framed[0], 1);
        assert!(framed.len() < 200);
        let body = &framed[PREFIX_LEN..];
        assert_eq!(gunzip(body, 5000).unwrap(), message);
        let refused = gunzip(body, 4999).unwrap_err();
        assert_eq!(refused.message, "grpc: received message after decompression larger than max 4999");
        assert_eq!(gunzip(b"noise", 10).unwrap_err().code, Code::Internal);
    }
}
