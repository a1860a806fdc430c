//! Splits received bytes into frames, and counts the cost of control frames.

use crate::{
    fault::Fault,
    frame::{self, Code, HEAD_LEN, Head},
};

/// DATA frames that are shorter than this, and do not end their request, count as control frames. It is the length of
/// an empty gRPC message: a client may fill its whole window with renewals of leases before it gets a reply.
const DATA_SHORT: usize = 5;
/// Cost of a SETTINGS frame. It may affect all streams, and well-behaved clients send only a few.
const SETTINGS_COST: u64 = 16;

/// Counts of the frames that a client has sent.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Counts {
    /// All complete frames.
    pub frames: u32,
    /// Control frames, weighted by their cost; most count as one.
    pub idle: u64,
    /// Pings that need an answer.
    pub pings: u32,
}

/// Splits bytes into frames.
#[derive(Debug, Default)]
pub struct Input {
    /// The beginning of an incomplete frame. Most frames arrive complete and are never buffered.
    partial: Vec<u8>,
    /// Counts so far.
    pub counts: Counts,
    /// Number of header blocks begun so far.
    blocks: u32,
    /// Whether the last header block is incomplete.
    block_open: bool,
}

impl Input {
    /// Passes complete frames in the received bytes to `each`.
    ///
    /// # Errors
    /// Returns the errors of `each`, or an error for a frame that is too long.
    pub fn feed(
        &mut self,
        mut bytes: &[u8],
        mut each: impl FnMut(Head, &[u8]) -> Result<(), Fault>,
    ) -> Result<(), Fault> {
        while !bytes.is_empty() {
            if self.partial.is_empty()
                && let Some((head, rest)) = bytes.split_first_chunk()
            {
                let head = check(Head::read(head))?;
                if let Some((payload, rest)) = rest.split_at_checked(head.len) {
                    bytes = rest;
                    self.count(head);
                    each(head, payload)?;
                    continue;
                }
            }
            // The frame header comes first, because it has the length of the payload.
            let whole = match self.partial.first_chunk() {
                Some(head) => HEAD_LEN + check(Head::read(head))?.len,
                None => HEAD_LEN,
            };
            let (taken, rest) = bytes.split_at(bytes.len().min(whole - self.partial.len()));
            self.partial.extend_from_slice(taken);
            bytes = rest;
            if let Some((head, payload)) = self.partial.split_first_chunk()
                && let head = check(Head::read(head))?
                && payload.len() == head.len
            {
                // The buffer is released, so that an idle connection holds no memory.
                let frame = std::mem::take(&mut self.partial);
                self.count(head);
                each(head, &frame[HEAD_LEN..])?;
            }
        }
        Ok(())
    }

    fn count(&mut self, head: Head) {
        let Counts { frames, idle, pings } = &mut self.counts;
        *frames = frames.wrapping_add(1);
        *idle += match head.kind {
            frame::HEADERS => 0,
            frame::DATA if head.has(frame::END_STREAM) || head.len >= DATA_SHORT => 0,
            frame::SETTINGS if !head.has(frame::ACK) => SETTINGS_COST,
            _ => 1,
        };
        match head.kind {
            frame::PING if !head.has(frame::ACK) => *pings = pings.wrapping_add(1),
            frame::HEADERS => self.blocks = self.blocks.wrapping_add(1),
            _ => {}
        }
        if matches!(head.kind, frame::HEADERS | frame::CONTINUATION) {
            self.block_open = !head.has(frame::END_HEADERS);
        }
    }

    /// The sequence number of a header block that has begun but is incomplete.
    pub(crate) fn unfinished_headers(&self) -> Option<u32> {
        let partial = self.partial.first_chunk().map(|head| Head::read(head).kind);
        match partial {
            Some(frame::HEADERS) => Some(self.blocks.wrapping_add(1)),
            Some(frame::CONTINUATION) => Some(self.blocks),
            _ => self.block_open.then_some(self.blocks),
        }
    }
}

fn check(head: Head) -> Result<Head, Fault> {
    if head.len > frame::PAYLOAD_MAX {
        return Err(Fault::new(Code::FRAME_SIZE_ERROR, "a frame is longer than 16384 bytes"));
    }
    Ok(head)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn frame(kind: u8, flags: u8, payload: &[u8]) -> Vec<u8> {
        let head = Head { len: payload.len(), kind, flags, stream: 5 };
        [&head.bytes()[..], payload].concat()
    }

    #[test]
    fn frames_are_found_however_the_bytes_are_split() {
        let ping = frame(frame::PING, 0, b"12345678");
        let frames =
            [frame(frame::HEADERS, 4, b"abc"), ping.clone(), frame(frame::PING, 1, b"12345678"), ping];
        let bytes = frames.concat();
        for step in 1..=bytes.len() {
            let mut input = Input::default();
            let mut seen = Vec::new();
            for part in bytes.chunks(step) {
                let each = |head: Head, payload: &[u8]| {
                    seen.push([&head.bytes()[..], payload].concat());
                    Ok(())
                };
                input.feed(part, each).unwrap();
            }
            assert_eq!(seen, frames, "step {step}");
            assert_eq!(input.counts, Counts { frames: 4, idle: 3, pings: 2 });
            assert!(input.partial.is_empty());
        }
    }

    #[test]
    fn control_frames_are_counted() {
        let mut input = Input::default();
        let mut cost = |kind: u8, flags: u8, len: usize| {
            let before = input.counts.idle;
            input.feed(&frame(kind, flags, &vec![0; len]), |_, _| Ok(())).unwrap();
            input.counts.idle - before
        };
        assert_eq!([cost(frame::HEADERS, frame::END_HEADERS, 9), cost(frame::DATA, 0, 5)], [0, 0]);
        assert_eq!(
            [cost(frame::DATA, frame::END_STREAM, 0), cost(frame::DATA, 0, 4), cost(frame::DATA, 0, 0)],
            [0, 1, 1]
        );
        assert_eq!([cost(frame::SETTINGS, 0, 6), cost(frame::SETTINGS, frame::ACK, 0)], [SETTINGS_COST, 1]);
        for kind in [2, 3, frame::PING, 7, 8, frame::CONTINUATION, 10, 255] {
            assert_eq!(cost(kind, 0, 8), 1, "{kind}");
        }
    }

    #[test]
    fn headers_are_unfinished_until_their_last_byte() {
        let mut input = Input::default();
        let mut feed = |bytes: &[u8]| {
            input.feed(bytes, |_, _| Ok(())).unwrap();
            input.unfinished_headers()
        };
        assert_eq!(feed(&[0, 0, 2, frame::HEADERS, 0, 0, 0, 0]), None, "its type is not known yet");
        assert_eq!(feed(&[1, 1]), Some(1));
        assert_eq!(feed(&[1]), Some(1), "more must follow");
        assert_eq!(feed(&[0, 0, 2, frame::CONTINUATION, frame::END_HEADERS, 0, 0, 0, 1]), Some(1));
        assert_eq!(feed(&[1, 1]), None);
        assert_eq!(feed(&[0, 0, 2, frame::HEADERS, frame::END_HEADERS, 0, 0, 0, 3, 1]), Some(2));
        assert_eq!(feed(&[1, 0, 0, 1, 0, 0, 0, 0, 0, 3]), None, "data has no time limit");
    }

    #[test]
    fn long_frames_are_refused_by_their_header() {
        let head = Head { len: frame::PAYLOAD_MAX + 1, kind: frame::DATA, flags: 0, stream: 1 }.bytes();
        for step in [1, 9] {
            let mut input = Input::default();
            let refused = head.chunks(step).any(|part| input.feed(part, |_, _| Ok(())).is_err());
            assert!(refused);
        }
    }
}
