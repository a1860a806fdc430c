//! The byte formats of the streams (contract/semantics.md 15.4, 15.5, 15.7).
//!
//! Encoders append to a buffer. Decoders are fed with received bytes and return complete messages. They hold
//! only what has arrived, whatever length a sender announces.

mod framed;
mod message;
mod msgapp;
mod response;

use bytes::{Buf, Bytes, BytesMut};
use proto::raft::WireError;

pub(crate) use framed::{Framed, encode_framed, encode_framed_heartbeat};
pub(crate) use message::{Decoded, decode_message, encode_message, message_len};
pub(crate) use msgapp::{MsgAppDecoder, MsgAppEncoder};
pub(crate) use response::{Framing, HEAD_BYTES_MAX, parse_head};

/// Maximum length of a message, and maximum memory of a decoded message, in bytes.
pub(crate) const MESSAGE_BYTES_MAX: u64 = 512 << 20;
/// Maximum length of the message before a snapshot file, in bytes.
pub(crate) const ENVELOPE_BYTES_MAX: u64 = 64 << 20;
/// Estimated memory of an entry besides its data. This limits messages with very many empty entries.
const ENTRY_COST: u64 = 64;
/// Smaller frames are copied out of the receive buffer. Otherwise an entry that stays in the log would keep
/// the whole buffer in memory.
const COPY_BYTES_MAX: usize = 64 << 10;

/// Why bytes cannot be decoded.
#[derive(Debug, thiserror::Error)]
pub(crate) enum CodecError {
    /// Longer than allowed.
    #[error("rafthttp: error limit exceeded")]
    TooLong,
    /// Not a valid protobuf message of the expected type.
    #[error("not a raft message: {0}")]
    Malformed(#[from] prost::DecodeError),
    /// An entry is invalid.
    #[error(transparent)]
    Entry(#[from] WireError),
    /// A frame has an unknown type.
    #[error("failed to parse type {0} in msgappv2 stream")]
    FrameType(u8),
}

/// Received bytes that are not decoded yet.
#[derive(Debug, Default)]
struct Input {
    bytes: BytesMut,
}

impl Input {
    fn push(&mut self, bytes: &[u8]) {
        self.bytes.extend_from_slice(bytes);
    }

    fn byte(&mut self) -> Option<u8> {
        self.bytes.try_get_u8().ok()
    }

    fn number(&self) -> Option<u64> {
        let bytes = self.bytes.get(..8)?;
        Some(u64::from_be_bytes(bytes.try_into().expect("eight bytes")))
    }

    fn take_number(&mut self) -> Option<u64> {
        self.bytes.try_get_u64().ok()
    }

    fn exactly(&mut self, len: u64) -> Option<Bytes> {
        let len = usize::try_from(len).ok().filter(|len| *len <= self.bytes.len())?;
        if len < COPY_BYTES_MAX {
            let frame = Bytes::copy_from_slice(&self.bytes[..len]);
            self.bytes.advance(len);
            return Some(frame);
        }
        let frame = self.bytes.split_to(len).freeze();
        // Releases the memory of a large frame.
        self.bytes = BytesMut::from(&self.bytes[..]);
        Some(frame)
    }

    /// Reads a length and that many bytes.
    fn frame(&mut self, max: u64) -> Result<Option<Bytes>, CodecError> {
        let Some(len) = self.number() else { return Ok(None) };
        if len > max {
            return Err(CodecError::TooLong);
        }
        if ((self.bytes.len() - 8) as u64) < len {
            return Ok(None);
        }
        self.bytes.advance(8);
        Ok(self.exactly(len))
    }

    fn into_rest(self) -> Bytes {
        self.bytes.freeze()
    }
}

/// Subtracts `cost` from the memory that a message may still take.
fn charge(left: &mut u64, cost: u64) -> Result<(), CodecError> {
    *left = left.checked_sub(cost).ok_or(CodecError::TooLong)?;
    Ok(())
}

#[cfg(test)]
mod golden;
#[cfg(test)]
mod tests;
