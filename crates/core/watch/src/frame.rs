//! Encoded replies: a short per-watcher prefix (the head), and a body that many watchers share.

use bytes::Bytes;
use prost::encoding::encoded_len_varint;
use smallvec::SmallVec;
use types::{ClusterId, MemberId};

use crate::request::StreamId;

/// The fields of reply headers, except the revision (contract/semantics.md 11.1).
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct HeaderFacts {
    /// The id of the cluster.
    pub cluster_id: ClusterId,
    /// The id of this member.
    pub member_id: MemberId,
    /// The term of the last applied entry.
    pub raft_term: u64,
}

/// Maximum length of a header: three varints of maximum length and one of 9 bytes with their tags, and the
/// header's own tag and length.
const HEADER_LEN_MAX: usize = 2 + 11 + 11 + 10 + 11;
/// Maximum length of a head: header, a negative watch id, two flags and a compact revision.
const HEAD_LEN_MAX: usize = HEADER_LEN_MAX + 11 + 2 + 2 + 10;
/// Memory for each queued frame, besides its bytes.
const FRAME_OVERHEAD: usize = 64;

/// Tags of the fields of `WatchResponse`: number and wire type.
mod tag {
    pub(super) const HEADER: u8 = 1 << 3 | 2;
    pub(super) const WATCH_ID: u8 = 2 << 3;
    pub(super) const CREATED: u8 = 3 << 3;
    pub(super) const CANCELED: u8 = 4 << 3;
    pub(super) const COMPACT_REVISION: u8 = 5 << 3;
    pub(super) const CANCEL_REASON: u8 = 6 << 3 | 2;
    pub(super) const FRAGMENT: u8 = 7 << 3;

    pub(super) const CLUSTER_ID: u8 = 1 << 3;
    pub(super) const MEMBER_ID: u8 = 2 << 3;
    pub(super) const REVISION: u8 = 3 << 3;
    pub(super) const RAFT_TERM: u8 = 4 << 3;
}

/// The encoded fields before the events. Stored inline, so that replies to many watchers need no allocations.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Head {
    bytes: [u8; HEAD_LEN_MAX],
    /// Number of used bytes in `bytes`.
    len: u8,
}

impl Default for Head {
    fn default() -> Head {
        Head::begin(&HeaderFacts::default())
    }
}

impl Head {
    /// The common prefix of all headers with these fields, for [`Head::at`].
    pub(crate) fn begin(facts: &HeaderFacts) -> Head {
        let mut head = Head { bytes: [0; HEAD_LEN_MAX], len: 0 };
        head.push(tag::HEADER);
        head.push(0);
        head.field(tag::CLUSTER_ID, facts.cluster_id.0);
        head.field(tag::MEMBER_ID, facts.member_id.0);
        head
    }

    /// Completes a header. Revision 0 is omitted, as in replies about a compaction.
    pub(crate) fn at(mut self, revision: i64, raft_term: u64) -> Head {
        self.field(tag::REVISION, revision.cast_unsigned());
        self.field(tag::RAFT_TERM, raft_term);
        self.bytes[1] = self.len - 2;
        self
    }

    /// Adds the id of the watcher.
    pub(crate) fn watch_id(mut self, watch_id: i64) -> Head {
        self.field(tag::WATCH_ID, watch_id.cast_unsigned());
        self
    }

    /// Adds the flag for a created watcher.
    pub(crate) fn created(mut self) -> Head {
        self.field(tag::CREATED, 1);
        self
    }

    /// Adds the flag for a cancelled watcher.
    pub(crate) fn canceled(mut self) -> Head {
        self.field(tag::CANCELED, 1);
        self
    }

    /// Adds the revision up to which the history is compacted.
    pub(crate) fn compact_revision(mut self, revision: i64) -> Head {
        self.field(tag::COMPACT_REVISION, revision.cast_unsigned());
        self
    }

    /// Adds the flag that says more fragments follow.
    pub(crate) fn fragment(mut self) -> Head {
        self.field(tag::FRAGMENT, 1);
        self
    }

    /// Length so far.
    pub(crate) fn len(&self) -> usize {
        usize::from(self.len)
    }

    /// Appends a varint field. A value of 0 is omitted, as always in proto3.
    fn field(&mut self, tag: u8, mut value: u64) {
        if value == 0 {
            return;
        }
        self.push(tag);
        while value >= 0x80 {
            self.push((value & 0x7f) as u8 | 0x80);
            value >>= 7;
        }
        self.push(value as u8);
    }

    fn push(&mut self, byte: u8) {
        self.bytes[usize::from(self.len)] = byte;
        self.len += 1;
    }
}

/// An encoded `WatchResponse`, which consists of [`Frame::head`] and [`Frame::body`].
#[derive(Clone)]
pub struct Frame {
    head: Head,
    body: Bytes,
    events: u32,
}

impl Frame {
    /// Creates a reply without events.
    pub(crate) fn control(head: Head) -> Frame {
        Frame { head, body: Bytes::new(), events: 0 }
    }

    /// Creates a reply without events, with a reason for the cancellation.
    pub(crate) fn with_reason(head: Head, reason: &str) -> Frame {
        let mut body = Vec::with_capacity(1 + encoded_len_varint(reason.len() as u64) + reason.len());
        body.push(tag::CANCEL_REASON);
        prost::encoding::encode_varint(reason.len() as u64, &mut body);
        body.extend_from_slice(reason.as_bytes());
        Frame { head, body: body.into(), events: 0 }
    }

    /// Creates a reply with this number of encoded events.
    pub(crate) fn with_events(head: Head, body: Bytes, events: u32) -> Frame {
        Frame { head, body, events }
    }

    /// The encoded fields 1 to 5 and 7.
    pub fn head(&self) -> &[u8] {
        &self.head.bytes[..self.head.len()]
    }

    /// The encoded events (field 11), which other frames may share, or the encoded cancel reason (field 6).
    pub fn body(&self) -> &Bytes {
        &self.body
    }

    /// Number of events in the body.
    pub fn events(&self) -> usize {
        self.events as usize
    }

    /// Length of the encoded message.
    pub fn encoded_len(&self) -> usize {
        self.head.len() + self.body.len()
    }

    /// The size that counts towards the limit of the stream, in bytes.
    pub(crate) fn charge(&self) -> usize {
        self.encoded_len() + FRAME_OVERHEAD
    }
}

impl std::fmt::Debug for Frame {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Frame").field("bytes", &self.encoded_len()).field("events", &self.events).finish()
    }
}

/// The same events for several watchers. The sending threads build the frames.
#[derive(Clone, Debug)]
pub struct FanOut {
    /// The reply without the id of a watcher.
    shared: Frame,
    /// The stream and the id of each watcher.
    watchers: SmallVec<(StreamId, i64), 1>,
}

impl FanOut {
    pub(crate) fn new(header: Head, body: Bytes, events: u32) -> FanOut {
        FanOut { shared: Frame::with_events(header, body, events), watchers: SmallVec::new() }
    }

    /// Whether this `FanOut` has the same header, and its body is the same buffer as `body`.
    pub(crate) fn has(&self, header: &Head, body: &Bytes) -> bool {
        std::ptr::eq(&self.shared.body[..], &body[..]) && self.shared.head() == &header.bytes[..header.len()]
    }

    /// Adds a watcher. Returns the [charge](Frame::charge) of its frame.
    pub(crate) fn add(&mut self, stream: StreamId, watch_id: i64) -> usize {
        self.watchers.push((stream, watch_id));
        let id_len = if watch_id == 0 { 0 } else { 1 + encoded_len_varint(watch_id.cast_unsigned()) };
        self.shared.charge() + id_len
    }

    /// Groups the watchers by the thread of their stream, in order. Watchers whose stream has no thread are dropped.
    pub fn split<T: PartialEq>(
        self,
        thread_of: impl Fn(StreamId) -> Option<T>,
    ) -> impl Iterator<Item = (T, FanOut)> {
        let mut parts: SmallVec<(T, FanOut), 1> = SmallVec::new();
        for (stream, watch_id) in self.watchers {
            let Some(thread) = thread_of(stream) else { continue };
            let at = parts.iter().position(|(known, _)| *known == thread).unwrap_or_else(|| {
                parts.push((thread, FanOut { shared: self.shared.clone(), watchers: SmallVec::new() }));
                parts.len() - 1
            });
            parts[at].1.watchers.push((stream, watch_id));
        }
        parts.into_iter()
    }

    /// The frame for each watcher, in order.
    pub fn frames(&self) -> impl ExactSizeIterator<Item = (StreamId, Frame)> {
        let frame = |watch_id| Frame { head: self.shared.head.watch_id(watch_id), ..self.shared.clone() };
        self.watchers.iter().map(move |(stream, watch_id)| (*stream, frame(*watch_id)))
    }
}

#[cfg(test)]
mod tests {
    use prost::Message;
    use proto::etcdserverpb::{ResponseHeader, WatchResponse};

    use super::*;

    #[test]
    fn a_fan_out_is_split_in_order_and_charged_like_its_frames() {
        let mut all = FanOut::new(Head::default().at(7, 2), "events".into(), 1);
        let watchers = [(1, 0), (2, 127), (3, 5), (1, 128), (4, -2)];
        let charges = watchers.map(|(stream, watch_id)| all.add(StreamId(stream), watch_id));
        assert_eq!(all.frames().map(|(_, frame)| frame.charge()).collect::<Vec<_>>(), charges);
        let parts = all.split(|stream| (stream.0 != 3).then_some(stream.0 % 2));
        let parts: Vec<_> = parts.map(|(thread, part)| (thread, part.watchers.to_vec())).collect();
        let [first, second, _, fourth, fifth] = watchers.map(|(stream, id)| (StreamId(stream), id));
        assert_eq!(parts, [(1, vec![first, fourth]), (0, vec![second, fifth])]);
    }

    #[test]
    fn the_encoding_equals_that_of_prost() {
        let cases = [(0, 0, 0, 0, 0), (1, 2, 3, 4, 5), (u64::MAX, u64::MAX, u64::MAX, i64::MAX, -1)];
        for (cluster_id, member_id, raft_term, revision, watch_id) in cases {
            let facts =
                HeaderFacts { cluster_id: ClusterId(cluster_id), member_id: MemberId(member_id), raft_term };
            let head = Head::begin(&facts).at(revision, raft_term).watch_id(watch_id);
            let mut expected = WatchResponse {
                header: Some(ResponseHeader { cluster_id, member_id, revision, raft_term }),
                watch_id,
                ..WatchResponse::default()
            };
            let bytes = |frame: &Frame| [frame.head(), frame.body()].concat();
            assert_eq!(bytes(&Frame::control(head)), expected.encode_to_vec());

            let full = Frame::control(head.created().canceled().compact_revision(i64::MAX));
            (expected.created, expected.canceled, expected.compact_revision) = (true, true, i64::MAX);
            assert_eq!(bytes(&full), expected.encode_to_vec());
            assert_eq!(full.encoded_len(), expected.encoded_len());

            expected.compact_revision = 0;
            expected.cancel_reason = "why".repeat(60);
            let refused = Frame::with_reason(head.created().canceled(), &expected.cancel_reason);
            assert_eq!(bytes(&refused), expected.encode_to_vec());
        }
        let part = Frame::control(Head::begin(&HeaderFacts::default()).at(9, 0).fragment());
        assert!(WatchResponse::decode(part.head()).unwrap().fragment);
    }
}
