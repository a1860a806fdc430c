//! Collects the bytes to be written.

use std::{collections::VecDeque, io::IoSlice};

use bytes::Bytes;

use crate::frame::{self, HEAD_LEN, Head};

/// Shared buffers of at least this length are written without copying; shorter ones are copied.
pub(crate) const SHARED_MIN: usize = 4 << 10;
/// Maximum size of an empty buffer that is kept.
const KEPT_MAX: usize = 16 << 10;

/// Bytes in the order in which they are written.
#[derive(Debug, Default)]
pub struct Output {
    /// Frames and copied data.
    own: Vec<u8>,
    /// Bytes of `own` that were written already.
    written: usize,
    /// Buffers that are not copied, each with the position in `own` where it is inserted.
    shared: VecDeque<(usize, Bytes)>,
    /// Total length of `shared`, in bytes.
    shared_len: usize,
    /// Total number of bytes written and removed so far.
    removed: u64,
}

impl Output {
    /// Bytes to be written.
    pub fn len(&self) -> usize {
        self.own.len() - self.written + self.shared_len
    }

    /// Whether there is nothing to write.
    pub fn is_empty(&self) -> bool {
        self.len() == 0
    }

    /// Total number of bytes ever added.
    pub fn total(&self) -> u64 {
        self.removed + self.len() as u64
    }

    /// All bytes to be written as one slice; `None` if some are in shared buffers.
    pub fn in_one_piece(&self) -> Option<&[u8]> {
        self.shared.is_empty().then(|| &self.own[self.written..])
    }

    /// Fills `slices` with the next bytes to be written. Returns the number of slices used.
    pub fn slices<'a>(&'a self, slices: &mut [IoSlice<'a>]) -> usize {
        let mut at = self.written;
        let mut filled = 0;
        let room = slices.len();
        let mut add = |bytes: &'a [u8]| {
            if !bytes.is_empty()
                && let Some(slice) = slices.get_mut(filled)
            {
                *slice = IoSlice::new(bytes);
                filled += 1;
            }
        };
        for (position, bytes) in self.shared.iter().take(room) {
            add(&self.own[at..*position]);
            add(bytes);
            at = *position;
        }
        add(&self.own[at..]);
        filled
    }

    /// Removes the first `written` bytes, after they were written to the socket.
    pub fn advance(&mut self, mut written: usize) {
        self.removed += written as u64;
        while written > 0 {
            let end = self.shared.front().map_or(self.own.len(), |(position, _)| *position);
            let taken = written.min(end - self.written);
            self.written += taken;
            written -= taken;
            let Some((_, bytes)) = self.shared.front_mut().filter(|_| written > 0) else { break };
            let taken = written.min(bytes.len());
            let _ = bytes.split_to(taken);
            self.shared_len -= taken;
            written -= taken;
            if bytes.is_empty() {
                self.shared.pop_front();
            }
        }
        if self.is_empty() {
            self.own.clear();
            self.own.shrink_to(KEPT_MAX);
            self.written = 0;
        } else if self.written > KEPT_MAX.max(self.own.len() / 2) {
            self.own.drain(..self.written);
            self.shared.iter_mut().for_each(|(position, _)| *position -= self.written);
            self.written = 0;
        }
    }

    /// Adds a frame with a short payload.
    pub(crate) fn frame(&mut self, kind: u8, flags: u8, stream: u32, payload: &[u8]) {
        self.own.extend_from_slice(&Head { len: payload.len(), kind, flags, stream }.bytes());
        self.own.extend_from_slice(payload);
    }

    /// Adds a DATA frame whose payload of `len` bytes is written by `write`.
    pub(crate) fn written_data(&mut self, stream: u32, len: usize, write: impl FnOnce(&mut Vec<u8>)) {
        self.own.extend_from_slice(&Head { len, kind: frame::DATA, flags: 0, stream }.bytes());
        let before = self.own.len();
        write(&mut self.own);
        debug_assert_eq!(self.own.len() - before, len, "payload length differs from `len`");
    }

    /// Adds DATA frames with payloads of at most `payload_max` bytes.
    pub(crate) fn data(&mut self, stream: u32, mut data: Bytes, end: bool, payload_max: usize) {
        loop {
            let payload = data.split_to(data.len().min(payload_max));
            let flags = if end && data.is_empty() { frame::END_STREAM } else { 0 };
            if payload.len() < SHARED_MIN {
                self.frame(frame::DATA, flags, stream, &payload);
            } else {
                let head = Head { len: payload.len(), kind: frame::DATA, flags, stream };
                self.own.extend_from_slice(&head.bytes());
                self.shared_len += payload.len();
                self.shared.push_back((self.own.len(), payload));
            }
            if data.is_empty() {
                return;
            }
        }
    }

    /// Adds a HEADERS frame with the block that `write` produces, and CONTINUATION frames if it is long.
    pub(crate) fn headers(
        &mut self,
        stream: u32,
        end: bool,
        payload_max: usize,
        write: impl FnOnce(&mut Vec<u8>),
    ) {
        let before = self.own.len();
        self.own.extend_from_slice(&[0; HEAD_LEN]);
        write(&mut self.own);
        let len = self.own.len() - before - HEAD_LEN;
        let end_stream = if end { frame::END_STREAM } else { 0 };
        if len <= payload_max {
            let flags = frame::END_HEADERS | end_stream;
            let head = Head { len, kind: frame::HEADERS, flags, stream };
            self.own[before..before + HEAD_LEN].copy_from_slice(&head.bytes());
            return;
        }
        let block = self.own.split_off(before + HEAD_LEN);
        self.own.truncate(before);
        let mut kind = frame::HEADERS;
        let mut flags = end_stream;
        let mut pieces = block.chunks(payload_max).peekable();
        while let Some(piece) = pieces.next() {
            if pieces.peek().is_none() {
                flags |= frame::END_HEADERS;
            }
            self.frame(kind, flags, stream, piece);
            (kind, flags) = (frame::CONTINUATION, 0);
        }
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    /// Writes everything, at most `step` bytes at a time.
    fn drain(output: &mut Output, step: usize) -> Vec<u8> {
        let mut bytes = Vec::new();
        while !output.is_empty() {
            let mut slices = [IoSlice::new(&[]); 3];
            let filled = output.slices(&mut slices);
            let some: Vec<u8> =
                slices[..filled].iter().flat_map(|slice| slice.iter()).copied().take(step).collect();
            bytes.extend_from_slice(&some);
            output.advance(some.len());
        }
        bytes
    }

    #[test]
    fn long_blocks_continue_in_further_frames() {
        let mut output = Output::default();
        output.headers(3, true, 4, |own| own.extend_from_slice(b"abcdefghij"));
        let expected = [
            &b"\0\0\x04\x01\x01\0\0\0\x03abcd"[..],
            b"\0\0\x04\x09\0\0\0\0\x03efgh",
            b"\0\0\x02\x09\x04\0\0\0\x03ij",
        ];
        assert_eq!(drain(&mut output, 7), expected.concat());
    }

    proptest! {
            #[test]
            fn bytes_leave_in_order(lens in prop::collection::vec(0..40_000_usize, 1..20), step in 1000..50_000_usize) {
    let mut output = Output::default();
    let mut copy = Output::default();
    let mut expected = Vec::new();
                for (number, len) in lens.iter().enumerate() {
                    let data = Bytes::from(vec![number as u8; *len]);
                    output.data(1, data.clone(), false, 16_384);
                    copy.data(1, data, false, 16_384);
                    expected.extend(drain(&mut copy, usize::MAX));
                }
                prop_assert_eq!((output.len(), output.total()), (expected.len(), expected.len() as u64));
                prop_assert!(drain(&mut output, step) == expected);
                prop_assert!(output.own.capacity() <= KEPT_MAX && output.shared.is_empty());
            }
        }
}
