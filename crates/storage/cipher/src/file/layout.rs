//! The positions and bytes of headers, blocks and trailers in an encrypted file.

use crate::{
    aead::{NONCE_BYTES, TAG_BYTES},
    key_ring::FORMAT,
};

/// Plaintext bytes in a block. Only the last block of a file can be shorter.
pub const BLOCK_BYTES: usize = 4096;
pub(super) const TRAILER_BYTES: usize = 8 + NONCE_BYTES + TAG_BYTES;
pub(super) const STRIDE: usize = BLOCK_BYTES + TRAILER_BYTES;

pub(super) const MAGIC: &[u8; 16] = b"mainstay blocks\n";
pub(super) const HEADER_BYTES: usize = 48;
/// The two copies of the header are in different sectors.
pub(super) const HEADER_OFFSETS: [u64; 2] = [0, 4096];
/// The space reserved for the two headers together, and for each of the first two blocks. Those blocks are a
/// database's meta pages, which must not be lost together, so they share no sector with anything.
pub(super) const SLOT_BYTES: u64 = 8192;
/// From this block on, blocks are stored without padding between them.
pub(super) const FIRST_PACKED: u64 = 2;

/// The position of `block` in the file.
pub(super) fn offset_of(block: u64) -> u64 {
    let packed = block.saturating_sub(FIRST_PACKED).saturating_mul(STRIDE as u64);
    packed.saturating_add(SLOT_BYTES * (1 + block.min(FIRST_PACKED)))
}

/// The number of plaintext bytes in a file of `raw` bytes.
pub(super) fn clear_len(raw: u64) -> u64 {
    let block = match raw.checked_sub(offset_of(FIRST_PACKED)) {
        Some(packed) => FIRST_PACKED + packed / STRIDE as u64,
        None => (raw / SLOT_BYTES).saturating_sub(1),
    };
    let stored = raw.saturating_sub(offset_of(block)).min(STRIDE as u64);
    block * BLOCK_BYTES as u64 + stored.saturating_sub(TRAILER_BYTES as u64)
}

/// The length of a file with exactly `blocks` whole blocks.
pub(super) fn raw_len(blocks: u64) -> u64 {
    blocks.checked_sub(1).map_or(SLOT_BYTES, |last| offset_of(last) + STRIDE as u64)
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Header {
    pub(super) ring: [u8; 8],
    /// Random. The file's keys depend on it, so blocks of other files are not accepted.
    pub(super) file: [u8; 16],
}

impl Header {
    pub(super) fn encode(self) -> Vec<u8> {
        let mut bytes = [&MAGIC[..], &FORMAT.to_le_bytes(), &self.ring, &self.file].concat();
        bytes.extend(crc32c::crc32c(&bytes).to_le_bytes());
        bytes
    }

    pub(super) fn decode(bytes: &[u8; HEADER_BYTES]) -> Option<Header> {
        let header = Header { ring: bytes[20..28].try_into().ok()?, file: bytes[28..44].try_into().ok()? };
        (header.encode() == bytes).then_some(header)
    }
}

/// The fields stored after the ciphertext of a block.
#[derive(Clone, Copy, Debug)]
pub(super) struct Trailer {
    pub(super) data_key: u32,
    pub(super) nonce: [u8; NONCE_BYTES],
    pub(super) tag: [u8; TAG_BYTES],
}

impl Trailer {
    pub(super) fn append_to(self, out: &mut Vec<u8>) {
        // The complement is stored too, so that a damaged number is not mistaken for a key that the ring lacks.
        out.extend_from_slice([self.data_key, !self.data_key].map(u32::to_le_bytes).as_flattened());
        out.extend_from_slice(&self.nonce);
        out.extend_from_slice(&self.tag);
    }

    /// Parses the end of a stored block.
    pub(super) fn decode(block: &[u8]) -> Option<Trailer> {
        let (rest, tag) = block.split_last_chunk()?;
        let (rest, nonce) = rest.split_last_chunk()?;
        let (rest, complement) = rest.split_last_chunk()?;
        let data_key = u32::from_le_bytes(*rest.last_chunk()?);
        (data_key == !u32::from_le_bytes(*complement)).then_some(Trailer {
            data_key,
            nonce: *nonce,
            tag: *tag,
        })
    }
}
