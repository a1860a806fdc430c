//! Events: created from applied changes or from rows of the history, and encoded for clients.

use std::ops::Range;

use bytes::{BufMut, Bytes};
use mvcc::{Change, ChangeKind, HistoryRow, KeyValue, MvccError, RowRef};
use prost::encoding::{encode_varint, encoded_len_varint};

use crate::rows::PrevRows;

/// `WatchResponse.events`.
const EVENTS_TAG: u8 = 11 << 3 | 2;
/// `Event.type` = DELETE. PUT is 0 and omitted.
const TYPE_DELETE: [u8; 2] = [1 << 3, 1];
/// `Event.kv`.
const KV_TAG: u8 = 2 << 3 | 2;
/// `Event.prev_kv`.
const PREV_KV_TAG: u8 = 3 << 3 | 2;
/// `KeyValue.mod_revision`.
const MOD_REVISION_TAG: u8 = 3 << 3;

/// The kind of a change.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Kind {
    /// A put of a new key, which has no previous pair (contract/semantics.md 5.10).
    Create,
    /// A put of an existing key.
    Update,
    /// A delete.
    Delete,
}

/// The pair before the change's revision.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Prev {
    /// Not looked up yet.
    Unknown,
    /// There is none, or it is compacted.
    Absent,
    /// The encoded `KeyValue`.
    Row(Bytes),
}

impl Prev {
    /// Discards a row, which can be read again.
    pub(crate) fn forget(&mut self) {
        if let Prev::Row(_) = self {
            *self = Prev::Unknown;
        }
    }

    /// Reads a previous pair immediately. It stays `Unknown` if it is not in memory.
    pub(crate) fn fetch(row: &RowRef, rows: &impl PrevRows) -> Result<Prev, MvccError> {
        match rows.fetch(row) {
            Ok(row) => Ok(row.map_or(Prev::Unknown, Prev::Row)),
            Err(MvccError::Compacted { .. }) => Ok(Prev::Absent),
            Err(error) => Err(error),
        }
    }
}

/// A change as watchers see it. Its main revision is that of its [`crate::slice::Batch`].
#[derive(Clone, Debug)]
pub(crate) struct Event {
    /// The position of the key in `row`. A separate `Bytes` slice would cost a reference count increment.
    key: Range<u32>,
    pub(crate) kind: Kind,
    /// The stored `KeyValue`. For a delete it contains only the key, and the revision is added when it is
    /// encoded.
    row: Bytes,
    /// Always `Absent` for `Kind::Create`.
    pub(crate) prev: Prev,
}

impl Event {
    /// Creates an event whose previous pair is not looked up yet.
    fn new(key: Range<u32>, kind: Kind, row: Bytes) -> Event {
        let prev = if kind == Kind::Create { Prev::Absent } else { Prev::Unknown };
        Event { key, kind, row, prev }
    }

    /// Creates an event from an applied change.
    pub(crate) fn from_change(change: &Change) -> Event {
        // If a revision creates a key and changes it again, clients see the second put as a creation too.
        let created_now = |prev: &RowRef| prev.create_revision == change.revision.main;
        let kind = match (change.kind, change.create || change.prev.as_ref().is_some_and(created_now)) {
            (ChangeKind::Delete, _) => Kind::Delete,
            (ChangeKind::Put, true) => Kind::Create,
            (ChangeKind::Put, false) => Kind::Update,
        };
        Event::new(span_of(change.key(), &change.row), kind, change.row.clone())
    }

    /// Creates an event from a row of the history; `None` if it is not a valid `KeyValue`.
    pub(crate) fn from_history(row: &HistoryRow) -> Option<Event> {
        let kv = KeyValue::decode(&row.row)?;
        let kind = match row.tombstone {
            true => Kind::Delete,
            false if kv.create_revision == kv.mod_revision => Kind::Create,
            false => Kind::Update,
        };
        Some(Event::new(span_of(kv.key, &row.row), kind, row.row.clone()))
    }

    /// The changed key.
    pub(crate) fn key(&self) -> &[u8] {
        &self.row[self.key.start as usize..self.key.end as usize]
    }

    /// Returns the row of the previous pair, if it must be looked up and exists. The event belongs to the
    /// revision `main`, and rows before `compacted` no longer exist.
    pub(crate) fn find_prev(&mut self, main: i64, compacted: i64, rows: &impl PrevRows) -> Option<RowRef> {
        if self.prev != Prev::Unknown {
            return None;
        }
        // The previous pair is what a read at the previous revision returns, so there is none if that revision is
        // compacted.
        let found = if main - 1 < compacted { None } else { rows.prev(self.key(), main) };
        if found.is_none() {
            self.prev = Prev::Absent;
        }
        found
    }

    /// Approximate memory of the event, without its previous row.
    pub(crate) fn footprint(&self) -> usize {
        self.row.len() + size_of::<Event>()
    }

    /// Length of the encoded event in `WatchResponse.events`, including its tag.
    pub(crate) fn entry_len(&self, main: i64, with_prev: bool) -> usize {
        self.entry_len_with(main, self.prev_wanted(with_prev).map(Bytes::len))
    }

    /// Like [`Event::entry_len`], with a previous row of this length.
    pub(crate) fn entry_len_with(&self, main: i64, prev_len: Option<usize>) -> usize {
        let len = self.message_len(main, prev_len);
        1 + encoded_len_varint(len as u64) + len
    }

    /// Appends the encoded event for `WatchResponse.events`. If the previous pair is included, it must have
    /// been looked up.
    pub(crate) fn encode_entry(&self, main: i64, with_prev: bool, out: &mut Vec<u8>) {
        out.put_u8(EVENTS_TAG);
        let prev = self.prev_wanted(with_prev);
        encode_varint(self.message_len(main, prev.map(Bytes::len)) as u64, out);
        if self.kind == Kind::Delete {
            out.put_slice(&TYPE_DELETE);
        }
        out.put_u8(KV_TAG);
        encode_varint(self.kv_len(main) as u64, out);
        out.put_slice(&self.row);
        if self.kind == Kind::Delete {
            out.put_u8(MOD_REVISION_TAG);
            encode_varint(main.cast_unsigned(), out);
        }
        if let Some(prev) = prev {
            out.put_u8(PREV_KV_TAG);
            encode_varint(prev.len() as u64, out);
            out.put_slice(prev);
        }
    }

    fn prev_wanted(&self, with_prev: bool) -> Option<&Bytes> {
        match &self.prev {
            Prev::Row(row) if with_prev => Some(row),
            Prev::Unknown if with_prev => unreachable!("previous pairs are looked up before encoding"),
            _ => None,
        }
    }

    fn kv_len(&self, main: i64) -> usize {
        let mod_revision =
            if self.kind == Kind::Delete { 1 + encoded_len_varint(main.cast_unsigned()) } else { 0 };
        self.row.len() + mod_revision
    }

    fn message_len(&self, main: i64, prev_len: Option<usize>) -> usize {
        let kind = if self.kind == Kind::Delete { TYPE_DELETE.len() } else { 0 };
        let field = |len: usize| 1 + encoded_len_varint(len as u64) + len;
        kind + field(self.kv_len(main)) + prev_len.map_or(0, field)
    }
}

/// The position of `key` in the row that contains it.
fn span_of(key: &[u8], row: &[u8]) -> Range<u32> {
    // Rows begin with the key, after its tag and length. Rows written by other programs may differ.
    let usual = 1 + encoded_len_varint(key.len() as u64);
    let start = match row.get(usual..) {
        Some(rest) if rest.starts_with(key) => usual,
        _ if key.is_empty() => 0,
        _ => row.windows(key.len()).position(|part| part == key).expect("a row contains its key"),
    };
    start as u32..(start + key.len()) as u32
}

/// The offset of an encoded event, and the number of events before it.
pub(crate) type Mark = (usize, u32);

/// Splits encoded events into parts that stay below `limit` when `head_len` bytes are added. Each part
/// contains at least one event. Returns the parts with their numbers of events.
///
/// `marks` must be in ascending order. They are only an optimization: scanning a million events takes 50 ms.
pub(crate) fn split(body: &Bytes, marks: &[Mark], head_len: usize, limit: usize) -> Vec<(Bytes, u32)> {
    let mut parts = Vec::new();
    let mut marks = marks.iter().peekable();
    let mut start = 0;
    let mut count = 0;
    let mut at = 0;
    let mut earlier = 0;
    while at < body.len() {
        if let Some(&(offset, events)) =
            marks.next_if(|(offset, _)| *offset <= at || head_len + offset - start < limit)
        {
            if offset > at {
                (at, count) = (offset, events - earlier);
            }
            continue;
        }
        let next = at + entry_len_at(&body[at..]);
        if count > 0 && head_len + next - start >= limit {
            parts.push((body.slice(start..at), count));
            (start, count, earlier) = (at, 0, earlier + count);
        }
        count += 1;
        at = next;
    }
    parts.push((body.slice(start..), count));
    parts
}

/// Length of the first event in `entries`, including its tag. The entries were encoded by this crate, so they are
/// valid.
fn entry_len_at(entries: &[u8]) -> usize {
    let mut rest = &entries[1..];
    let len = prost::encoding::decode_varint(&mut rest).expect("this module encoded the entry");
    entries.len() - rest.len() + usize::try_from(len).expect("the entry is in memory, so its length fits")
}

#[cfg(test)]
mod tests {
    use prost::Message;
    use proto::{
        etcdserverpb::WatchResponse,
        mvccpb::{self, KeyValue, event::EventType},
    };
    use types::Revision;

    use super::*;

    fn from_row(tombstone: bool, row: impl Into<Bytes>) -> Option<Event> {
        Event::from_history(&HistoryRow { revision: Revision::new(300, 0), tombstone, row: row.into() })
    }

    fn key_value(key: &str, create: i64, modified: i64, value: &str) -> KeyValue {
        KeyValue {
            key: Bytes::copy_from_slice(key.as_bytes()),
            create_revision: create,
            mod_revision: modified,
            version: 1,
            value: Bytes::copy_from_slice(value.as_bytes()),
            lease: 0,
        }
    }

    fn entry(event: &Event, main: i64, with_prev: bool) -> Bytes {
        let mut out = Vec::new();
        event.encode_entry(main, with_prev, &mut out);
        assert_eq!(out.len(), event.entry_len(main, with_prev));
        out.into()
    }

    #[test]
    fn the_encoding_equals_that_of_prost() {
        let old = key_value("k", 3, 4, "old");
        let new = key_value("k", 3, 300, &"new".repeat(100));
        let mut put = from_row(false, new.encode_to_vec()).unwrap();
        let grave = KeyValue { key: "k".into(), ..KeyValue::default() };
        let mut delete = from_row(true, grave.encode_to_vec()).unwrap();
        assert_eq!((put.kind, delete.kind), (Kind::Update, Kind::Delete));
        put.prev = Prev::Row(old.encode_to_vec().into());
        delete.prev = Prev::Row(old.encode_to_vec().into());
        let message = |kind: EventType, kv: &KeyValue, prev: Option<&KeyValue>| WatchResponse {
            events: vec![mvccpb::Event { r#type: kind.into(), kv: Some(kv.clone()), prev_kv: prev.cloned() }],
            ..WatchResponse::default()
        };
        let deleted = KeyValue { mod_revision: 300, ..grave };
        for (event, kind, kv) in [(&put, EventType::Put, &new), (&delete, EventType::Delete, &deleted)] {
            assert_eq!(entry(event, 300, false), message(kind, kv, None).encode_to_vec());
            assert_eq!(entry(event, 300, true), message(kind, kv, Some(&old)).encode_to_vec());
        }
    }

    #[test]
    fn a_put_that_creates_has_no_previous_pair() {
        let event = from_row(false, key_value("k", 7, 7, "v").encode_to_vec()).unwrap();
        assert_eq!((event.kind, event.prev.clone()), (Kind::Create, Prev::Absent));
        assert_eq!(entry(&event, 7, true), entry(&event, 7, false));
    }

    #[test]
    fn keys_are_found_in_unusual_rows() {
        let key = |row: &'static [u8]| from_row(false, row).unwrap().key().to_vec();
        assert_eq!(key(b"\x10\x01\x0a\x02ab"), b"ab");
        assert_eq!(key(b"\x10\x01"), b"");
        assert_eq!(key(b""), b"");
    }

    #[test]
    fn invalid_rows_are_refused() {
        assert!(from_row(false, &b"\x0a\x7f"[..]).is_none());
    }

    #[test]
    fn split_keeps_parts_below_the_limit() {
        let event = Event::new(0..1, Kind::Create, Bytes::from(vec![0; 96]));
        let len = event.entry_len(2, false);
        let mut body = Vec::new();
        for _ in 0..5 {
            event.encode_entry(2, false, &mut body);
        }
        let body = Bytes::from(body);
        let counts = |head, limit| split(&body, &[], head, limit).iter().map(|(_, n)| *n).collect::<Vec<_>>();
        assert_eq!(counts(0, usize::MAX), [5]);
        assert_eq!(counts(10, 10 + 2 * len), [1, 1, 1, 1, 1], "a part of exactly the limit is too large");
        assert_eq!(counts(10, 11 + 2 * len), [2, 2, 1]);
        assert_eq!(counts(10, 1), [1, 1, 1, 1, 1], "one entry always fits");
        let whole: Vec<u8> =
            split(&body, &[], 10, 11 + 2 * len).iter().flat_map(|(part, _)| part.to_vec()).collect();
        assert_eq!(whole, body);
    }

    #[test]
    fn marks_do_not_change_the_parts() {
        let mut body = Vec::new();
        let mut marks = Vec::new();
        for events in 1..=30 {
            let row = Bytes::from(vec![0; 1 + events as usize * 37 % 50]);
            Event::new(0..1, Kind::Create, row).encode_entry(2, false, &mut body);
            marks.push((body.len(), events));
        }
        let body = Bytes::from(body);
        for step in [1, 2, 7] {
            let marks: Vec<Mark> = marks.iter().copied().step_by(step).collect();
            for limit in 0..body.len() + 20 {
                assert_eq!(split(&body, &marks, 10, limit), split(&body, &[], 10, limit), "{step} {limit}");
            }
        }
    }
}
