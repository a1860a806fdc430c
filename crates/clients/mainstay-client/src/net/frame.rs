//! gRPC's message frames: each message follows a flag and its length.

use bytes::{Buf, BufMut, Bytes, BytesMut};
use prost::Message;

use crate::decide::retry::Failure;

/// Length of the flag and the message length, in bytes.
pub(crate) const PREFIX: usize = 5;

/// Frames a message of `length` bytes, which `write` appends.
pub fn frame(length: usize, write: impl FnOnce(&mut BytesMut)) -> Bytes {
    let mut frame = BytesMut::with_capacity(PREFIX + length);
    frame.put_u8(0);
    // Servers refuse requests long before they reach 4 GiB.
    frame.put_u32(u32::try_from(length).unwrap_or(u32::MAX));
    write(&mut frame);
    frame.freeze()
}

/// Encodes and frames a message.
pub(crate) fn framed(message: &impl Message) -> Bytes {
    // This cannot fail, because the buffer is large enough.
    frame(message.encoded_len(), |buffer| _ = message.encode(buffer))
}

/// Takes the first message from the buffer, if it is complete.
///
/// # Errors
/// `ReplyTooLarge`, or `Broken` for a compressed message, because this client does not request compression.
pub(crate) fn whole(buffer: &mut BytesMut, max: usize) -> Result<Option<Bytes>, Failure> {
    let Some(&[flag, a, b, c, d]) = buffer.first_chunk::<PREFIX>() else { return Ok(None) };
    if flag != 0 {
        return Err(Failure::Broken("the server sent a compressed reply".to_owned()));
    }
    let bytes = u32::from_be_bytes([a, b, c, d]) as usize;
    if bytes > max {
        return Err(Failure::ReplyTooLarge { bytes, max });
    }
    if buffer.len() < PREFIX + bytes {
        // Avoids copying a large message again and again while it grows.
        buffer.reserve(PREFIX + bytes - buffer.len());
        return Ok(None);
    }
    buffer.advance(PREFIX);
    Ok(Some(buffer.split_to(bytes).freeze()))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_complete_messages_are_taken() {
        let mut buffer = BytesMut::new();
        for byte in [0, 0, 0, 0, 2, 7] {
            buffer.put_u8(byte);
            assert_eq!(whole(&mut buffer, 10), Ok(None));
        }
        buffer.put_slice(&[8, 0]);
        assert_eq!(whole(&mut buffer, 10).unwrap().as_deref(), Some(&[7, 8][..]));
        assert_eq!(&buffer[..], [0]);
        buffer.put_slice(&[0, 0, 0, 11]);
        assert_eq!(whole(&mut buffer, 10), Err(Failure::ReplyTooLarge { bytes: 11, max: 10 }));
    }
}
