//! The contents of a simulated file.

use std::{collections::BTreeMap, ops::Deref, sync::Arc};

use bytes::Bytes;

use crate::ZEROS;

/// Size of a chunk, in bytes. Contents are stored in chunks, which a disk shares with its crash images.
const CHUNK_LEN: usize = 4096;
/// Size of the units in which a power loss tears a write, in bytes. Disks write them atomically.
pub(super) const SECTOR_LEN: u64 = 512;

/// [`CHUNK_LEN`] bytes, which clones share.
#[derive(Clone, Debug)]
enum Chunk {
    /// A part of a single write. The whole write stays in memory as long as any of its chunks does.
    Written(Bytes),
    /// Combined from smaller writes.
    Mended(Arc<[u8; CHUNK_LEN]>),
}

impl Chunk {
    fn zeros() -> Chunk {
        Chunk::Mended(Arc::new([0; CHUNK_LEN]))
    }

    fn to_mut(&mut self) -> &mut [u8; CHUNK_LEN] {
        if let Chunk::Written(bytes) = self {
            let mut copy = Arc::new([0; CHUNK_LEN]);
            Arc::make_mut(&mut copy).copy_from_slice(bytes);
            *self = Chunk::Mended(copy);
        }
        match self {
            Chunk::Mended(bytes) => Arc::make_mut(bytes),
            Chunk::Written(_) => unreachable!("replaced above"),
        }
    }
}

impl Deref for Chunk {
    type Target = [u8];

    fn deref(&self) -> &[u8] {
        match self {
            Chunk::Written(bytes) => bytes,
            Chunk::Mended(bytes) => &bytes[..],
        }
    }
}

/// Sparse contents. A missing chunk contains zeros, so that preallocated files use no memory. Clones share
/// chunks until they are written, so that a crash image after each call is cheap.
#[derive(Clone, Debug, Default)]
pub(super) struct Content {
    len: u64,
    /// Keyed by `offset / CHUNK_LEN`. Invariant: bytes after `len` are zero.
    chunks: BTreeMap<u64, Chunk>,
}

impl Content {
    pub(super) fn len(&self) -> u64 {
        self.len
    }

    /// The end of the last stored chunk within the file.
    pub(super) fn stored_end(&self) -> u64 {
        let end = self.chunks.last_key_value().map_or(0, |(number, _)| (number + 1) * CHUNK_LEN as u64);
        end.min(self.len)
    }

    /// Reads up to `buf.len()` bytes and returns their number.
    pub(super) fn read(&self, buf: &mut [u8], offset: u64) -> usize {
        let wanted = (buf.len() as u64).min(self.len.saturating_sub(offset)) as usize;
        for (number, within, range) in pieces(offset, wanted) {
            match self.chunks.get(&number) {
                Some(chunk) => buf[range.clone()].copy_from_slice(&chunk[within..within + range.len()]),
                None => buf[range].fill(0),
            }
        }
        wanted
    }

    /// Writes `data`. Gaps are filled with zeros.
    pub(super) fn write(&mut self, data: &Bytes, offset: u64) {
        for (number, within, range) in pieces(offset, data.len()) {
            let part = &data[range.clone()];
            if is_zero(part) && !self.chunks.contains_key(&number) {
                continue;
            }
            if part.len() == CHUNK_LEN {
                self.chunks.insert(number, Chunk::Written(data.slice(range)));
                continue;
            }
            let chunk = self.chunks.entry(number).or_insert_with(Chunk::zeros);
            chunk.to_mut()[within..within + part.len()].copy_from_slice(part);
        }
        if !data.is_empty() {
            self.len = self.len.max(offset + data.len() as u64);
        }
    }

    /// Writes zeros by removing the stored data.
    pub(super) fn write_zeros(&mut self, len: u64, offset: u64) {
        let end = offset + len;
        let numbers = offset / CHUNK_LEN as u64..end.div_ceil(CHUNK_LEN as u64);
        for (number, chunk) in self.chunks.range_mut(numbers) {
            let first = number * CHUNK_LEN as u64;
            let from = offset.max(first) - first;
            let to = end.min(first + CHUNK_LEN as u64) - first;
            chunk.to_mut()[from as usize..to as usize].fill(0);
        }
        if len > 0 {
            self.len = self.len.max(end);
        }
    }

    /// Truncates or extends with zeros.
    pub(super) fn set_len(&mut self, len: u64) {
        if len < self.len {
            let last = len / CHUNK_LEN as u64;
            self.chunks.split_off(&(last + 1));
            if let Some(chunk) = self.chunks.get_mut(&last) {
                chunk.to_mut()[(len % CHUNK_LEN as u64) as usize..].fill(0);
            }
        }
        self.len = len;
    }

    pub(super) fn to_vec(&self) -> Vec<u8> {
        let mut all = vec![0; self.len as usize];
        self.read(&mut all, 0);
        all
    }
}

fn is_zero(bytes: &[u8]) -> bool {
    *bytes == ZEROS[..bytes.len()]
}

/// Splits `[offset, offset + len)` at the boundaries of chunks: number of the chunk, offset in it, and range
/// of the buffer.
fn pieces(offset: u64, len: usize) -> impl Iterator<Item = (u64, usize, std::ops::Range<usize>)> {
    let mut done = 0;
    std::iter::from_fn(move || {
        if done == len {
            return None;
        }
        let at = offset + done as u64;
        let within = (at % CHUNK_LEN as u64) as usize;
        let count = (CHUNK_LEN - within).min(len - done);
        let piece = (at / CHUNK_LEN as u64, within, done..done + count);
        done += count;
        Some(piece)
    })
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    #[derive(Clone, Debug)]
    enum Op {
        Write(u64, Vec<u8>),
        SetLen(u64),
        Zeros(u64, u64),
    }

    fn op() -> impl Strategy<Value = Op> {
        prop_oneof![
            3 => (0..20_000u64, proptest::collection::vec(any::<u8>(), 0..6000)).prop_map(|(o, d)| Op::Write(o, d)),
            1 => (0..20_000u64, 0..9000usize).prop_map(|(o, n)| Op::Write(o, vec![0; n])),
            1 => (0..20_000u64).prop_map(Op::SetLen),
            1 => (0..20_000u64, 0..20_000u64).prop_map(|(o, n)| Op::Zeros(o, n)),
        ]
    }

    proptest! {
            #[test]
            fn behaves_like_a_vector(ops in proptest::collection::vec(op(), 0..12)) {
    let mut content = Content::default();
    let mut model = Vec::new();
                for op in ops {
                    match op {
                        Op::Write(offset, data) => {
                            let end = offset as usize + data.len();
                            if !data.is_empty() && model.len() < end {
                                model.resize(end, 0);
                            }
                            if !data.is_empty() {
                                model[offset as usize..end].copy_from_slice(&data);
                            }
                            content.write(&data.into(), offset);
                        }
                        Op::Zeros(offset, len) => {
                            let end = (offset + len) as usize;
                            if len > 0 {
                                let size = model.len().max(end);
                                model.resize(size, 0);
                                model[offset as usize..end].fill(0);
                            }
                            content.write_zeros(len, offset);
                        }
                        Op::SetLen(len) => {
                            model.resize(len as usize, 0);
                            content.set_len(len);
                        }
                    }
                    prop_assert_eq!(content.to_vec(), model.clone());
                }
                let mut buf = [7; 100];
                let n = content.read(&mut buf, 3000);
                prop_assert_eq!(&buf[..n], model.get(3000..).map_or(&[][..], |m| &m[..m.len().min(100)]));
            }
        }
}
