//! The contents of records.

use bytes::Bytes;
use cipher::{RecordKeyName, TAG_BYTES};
use prost::Message;
use proto::{etcdserverpb, raftpb, walpb};
use types::{
    ClusterId, MemberId,
    raft::{ConfState, Entry, EntryKind, HardState},
};

use crate::frame::{Head, RecordKind, varint};

/// The member that the log belongs to.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Metadata {
    /// The local member.
    pub node_id: MemberId,
    /// Its cluster.
    pub cluster_id: ClusterId,
}

impl Metadata {
    pub(crate) fn encode(self) -> Bytes {
        let message =
            etcdserverpb::Metadata { node_id: Some(self.node_id.0), cluster_id: Some(self.cluster_id.0) };
        message.encode_to_vec().into()
    }

    fn decode(data: &[u8]) -> Option<Metadata> {
        let message = etcdserverpb::Metadata::decode(data).ok()?;
        Some(Metadata {
            node_id: MemberId(message.node_id.unwrap_or(0)),
            cluster_id: ClusterId(message.cluster_id.unwrap_or(0)),
        })
    }
}

/// A point from which raft can start: the database contains everything up to `index`.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct SnapshotRecord {
    /// The last index that the database includes.
    pub index: u64,
    /// The term of that index.
    pub term: u64,
    /// The configuration at that index; empty for index 0.
    pub conf_state: ConfState,
}

impl SnapshotRecord {
    /// Encodes the record. Index and term are always written, but the conf state only if the index is above 0
    /// (contract/semantics.md 14.23).
    pub(crate) fn encode(&self) -> Bytes {
        let message = walpb::Snapshot {
            index: Some(self.index),
            term: Some(self.term),
            conf_state: (self.index > 0).then(|| raftpb::ConfState::from(&self.conf_state)),
        };
        message.encode_to_vec().into()
    }

    fn decode(data: &[u8]) -> Option<SnapshotRecord> {
        let message = walpb::Snapshot::decode(data).ok()?;
        Some(SnapshotRecord {
            index: message.index.unwrap_or(0),
            term: message.term.unwrap_or(0),
            conf_state: message.conf_state.unwrap_or_default().into(),
        })
    }
}

/// A decoded record.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Record {
    /// The member that wrote the log, and the encoded record, which is repeated at the beginning of each
    /// segment.
    Metadata(Metadata, Bytes),
    /// An entry. It replaces an earlier one with the same index, and all later entries.
    Entry(Entry),
    /// A hard state. The last one written applies.
    HardState(HardState),
    /// The running checksum.
    Crc(u32),
    /// A point from which raft can start.
    Snapshot(SnapshotRecord),
    /// The key of the following records of the segment.
    Key(RecordKeyName),
}

impl Record {
    /// Decodes the data of a record; `None` when it does not match the type.
    pub(crate) fn decode(kind: RecordKind, crc: u32, data: &[u8]) -> Option<Record> {
        Some(match kind {
            RecordKind::Metadata => Record::Metadata(Metadata::decode(data)?, Bytes::copy_from_slice(data)),
            RecordKind::Entry => Record::Entry(decode_entry(data, 0)?),
            RecordKind::HardState => Record::HardState(decode_hard_state(data)?),
            RecordKind::Crc => Record::Crc(crc),
            RecordKind::Snapshot => Record::Snapshot(SnapshotRecord::decode(data)?),
            RecordKind::Key => Record::Key(decode_key(data)?),
        })
    }

    /// The type of this record.
    pub fn kind(&self) -> RecordKind {
        match self {
            Record::Metadata(..) => RecordKind::Metadata,
            Record::Entry(_) => RecordKind::Entry,
            Record::HardState(_) => RecordKind::HardState,
            Record::Crc(_) => RecordKind::Crc,
            Record::Snapshot(_) => RecordKind::Snapshot,
            Record::Key(_) => RecordKind::Key,
        }
    }

    /// The index and term with which the side file lists this record.
    pub(crate) fn position(&self) -> (u64, u64) {
        match self {
            Record::Entry(entry) => (entry.index, entry.term),
            Record::HardState(state) => (state.commit, state.term),
            Record::Snapshot(snapshot) => (snapshot.index, snapshot.term),
            Record::Key(name) => key_position(*name),
            Record::Metadata(..) | Record::Crc(_) => (0, 0),
        }
    }
}

/// Decodes an entry strictly. The type of a record is not covered by its checksum, so a lenient decoder could
/// mistake a hard state for an entry after one bit flip. An old-style conf change without a payload would be
/// ambiguous, but no member proposes one.
///
/// Normal entries up to index `known` may be returned without their payload.
pub(crate) fn decode_entry(data: &[u8], known: u64) -> Option<Entry> {
    if let Some(entry) = decode_plain_entry(data, known) {
        return Some(entry);
    }
    let entry = proto::raft::decode_entry(Bytes::copy_from_slice(data)).ok()?;
    let payload = entry.kind != EntryKind::ConfChange || !entry.data.is_empty();
    (payload && entry.index > 0).then_some(entry)
}

/// Decodes the common case: a normal entry with a payload, encoded the way members write it. `None` for
/// everything else.
fn decode_plain_entry(data: &[u8], known: u64) -> Option<Entry> {
    // Up to etcd 3.6, the type was always written.
    let fields = match data {
        [0x08, 0, fields @ ..] => fields,
        fields => fields,
    };
    let (term, fields) = number_field(fields, 0x10)?;
    let (index, fields) = number_field(fields, 0x18)?;
    let (len, payload) = number_field(fields, 0x22)?;
    if index == 0 || len == 0 || len != payload.len() as u64 {
        return None;
    }
    let data = if index > known { Bytes::copy_from_slice(payload) } else { Bytes::new() };
    Some(Entry { term, index, kind: EntryKind::Normal, data })
}

/// The number after `tag` at the start of `bytes`, and the rest.
fn number_field(bytes: &[u8], tag: u8) -> Option<(u64, &[u8])> {
    let after = bytes.strip_prefix(&[tag])?;
    let (number, len) = varint(after)?;
    Some((number, &after[len..]))
}

/// Decodes a hard state strictly: refuses unknown fields, and a non-empty state without a term.
fn decode_hard_state(data: &[u8]) -> Option<HardState> {
    let message = raftpb::HardState::decode(data).ok()?;
    let known = message.encoded_len() == data.len();
    (known && (message.term.is_some() || data.is_empty())).then(|| message.into())
}

pub(crate) fn encode_hard_state(state: HardState) -> Vec<u8> {
    raftpb::HardState::from(state).encode_to_vec()
}

/// No protobuf message begins like this, so a corrupted type cannot turn another record into a key record, or the
/// reverse.
pub(crate) const KEY_MAGIC: &[u8; 8] = b"\0mstkey2";

pub(crate) fn decode_key(data: &[u8]) -> Option<RecordKeyName> {
    let (ring, rest) = data.strip_prefix(KEY_MAGIC)?.split_first_chunk()?;
    let (data_key, salt) = rest.split_first_chunk()?;
    Some(RecordKeyName { ring: *ring, data_key: u32::from_le_bytes(*data_key), salt: salt.try_into().ok()? })
}

/// Packs `name` into the index and term fields of a side file row, so that the key record can be restored.
pub(crate) fn key_position(name: RecordKeyName) -> (u64, u64) {
    let mut bytes = [0; 16];
    bytes[..4].copy_from_slice(&name.data_key.to_le_bytes());
    bytes[4..].copy_from_slice(&name.salt);
    let number = u128::from_le_bytes(bytes);
    (number as u64, (number >> 64) as u64)
}

/// Decodes a record without its key, for its index, term and vote. The payload of an entry stays encrypted.
pub(crate) fn decode_unverified(head: &Head, data: &[u8], is_encrypted: bool) -> Option<Record> {
    let tag = if is_encrypted && head.kind.is_content() { TAG_BYTES } else { 0 };
    Record::decode(head.kind, head.crc, &data[..data.len().checked_sub(tag)?])
}

#[cfg(test)]
mod tests {
    use bytes::BytesMut;

    use super::*;

    #[test]
    fn entries_and_hard_states_are_distinguished() {
        let entry = Entry { term: 3, index: 7, data: Bytes::from_static(b"x"), ..Entry::default() };
        let mut data = BytesMut::new();
        proto::raft::encode_entry(&entry, &mut data);
        assert_eq!(Record::decode(RecordKind::HardState, 0, &data), None);
        assert_eq!(Record::decode(RecordKind::Entry, 0, &data), Some(Record::Entry(entry.clone())));
        let typed = [&[0x08, 0][..], &data[..]].concat();
        assert_eq!(Record::decode(RecordKind::Entry, 0, &typed), Some(Record::Entry(entry)));
        let empty = Entry { term: 3, index: 7, ..Entry::default() };
        data.clear();
        proto::raft::encode_entry(&empty, &mut data);
        assert_eq!(Record::decode(RecordKind::HardState, 0, &data), None);
        let data = encode_hard_state(HardState { term: 1, vote: 5, commit: 9 });
        assert_eq!(Record::decode(RecordKind::Entry, 0, &data), None);
    }

    #[test]
    fn snapshot_records_always_have_index_and_term() {
        assert_eq!(SnapshotRecord::default().encode()[..], [0x08, 0, 0x10, 0]);
        let conf_state = ConfState { voters: vec![5], ..ConfState::default() };
        let record = SnapshotRecord { index: 300, term: 2, conf_state };
        assert_eq!(SnapshotRecord::decode(&record.encode()), Some(record));
    }
}
