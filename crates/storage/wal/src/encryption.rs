//! The records of an encrypted log (docs/format/encryption.md).
//!
//! Frames, checksums and side files are the same as in an unencrypted log, and cover the encrypted bytes. Entries, hard
//! states and snapshot records end with a tag, and the payload of entries is encrypted. The preceding key record in
//! the segment identifies their key. Indexes and terms stay readable, so that the end of a log can be classified as
//! torn or damaged when the key record is lost, and so that startup can skip decrypting entries that it does not need.

use std::sync::Arc;

use bytes::Bytes;
use cipher::{KeyError, Keys, RecordKey, RecordKeyName, TAG_BYTES};
use types::raft::EntryKind;
use vfs::Disk;

use crate::{
    error::{Context, WalError},
    frame::{Encoder, Head, RecordKind},
    next::{Next, next},
    record::{Record, decode_entry},
    side::Row,
    wal::Wal,
    walk::Segment,
    window::Window,
};

/// No protobuf message begins like this, so a corrupted type cannot turn another record into a key record, or the
/// reverse.
const KEY_MAGIC: &[u8; 8] = b"\0mstkey2";

impl RecordKind {
    /// Whether records of this kind have a tag in an encrypted log.
    pub(crate) fn is_content(self) -> bool {
        matches!(self, RecordKind::Entry | RecordKind::HardState | RecordKind::Snapshot)
    }
}

impl Wal {
    /// Begins a batch with a key record if it is the first batch since the log was opened, or if the data key is
    /// new. Nonces are derived from file offsets, and an earlier process may have written at the following
    /// offsets, so keeping that process's key could reuse a nonce.
    pub(crate) fn encode_key_if_due(&mut self) -> Result<(), WalError> {
        let Some(keys) = &self.keys else { return Ok(()) };
        if self.encoder.key.as_ref().is_some_and(|key| key.name().data_key == keys.current()) {
            return Ok(());
        }
        if let Some((start, name)) = self.encode_new_key(self.last_segment().name.sequence)? {
            self.name_record(start, RecordKind::Key, key_place(name));
        }
        Ok(())
    }

    /// In an encrypted log, generates a key for the segment `sequence`, and appends its record to the buffer.
    /// Returns the record's position in the buffer.
    pub(crate) fn encode_new_key(
        &mut self,
        sequence: u64,
    ) -> Result<Option<(usize, RecordKeyName)>, WalError> {
        let Some(keys) = &self.keys else { return Ok(None) };
        let key = keys.new_record_key(sequence).doing("make a key for", &self.dir)?;
        let name = key.name();
        self.encoder.key = Some(key);
        self.data_keys.insert(name.data_key, sequence);
        Ok(Some((self.encoder.key_record(name), name)))
    }
}

impl Encoder {
    /// Like [`Encoder::record`], but if there is a key, `secret` is encrypted and a tag follows. The buffer
    /// will be written at `base` in its segment.
    #[inline]
    pub(crate) fn content(&mut self, base: u64, kind: RecordKind, [clear, secret]: [&[u8]; 2]) -> usize {
        let Some(key) = &self.key else { return self.record(kind, [clear, secret]) };
        let mut encrypted = std::mem::take(&mut self.encrypted);
        encrypted.clear();
        encrypted.extend_from_slice(secret);
        let tag = key.seal(base + self.buffer.len() as u64, kind as u8, clear, &mut encrypted);
        encrypted.extend_from_slice(&tag);
        let start = self.record(kind, [clear, &encrypted]);
        self.encrypted = encrypted;
        start
    }

    pub(crate) fn key_record(&mut self, name: RecordKeyName) -> usize {
        let data = [&KEY_MAGIC[..], &name.ring, &name.data_key.to_le_bytes(), &name.salt].concat();
        self.record(RecordKind::Key, [&data, &[]])
    }
}

pub(crate) fn decode_key(data: &[u8]) -> Option<RecordKeyName> {
    let (ring, rest) = data.strip_prefix(KEY_MAGIC)?.split_first_chunk()?;
    let (data_key, salt) = rest.split_first_chunk()?;
    Some(RecordKeyName { ring: *ring, data_key: u32::from_le_bytes(*data_key), salt: salt.try_into().ok()? })
}

/// Packs `name` into the index and term fields of a side file row, so that the key record can be restored.
pub(crate) fn key_place(name: RecordKeyName) -> (u64, u64) {
    let mut bytes = [0; 16];
    bytes[..4].copy_from_slice(&name.data_key.to_le_bytes());
    bytes[4..].copy_from_slice(&name.salt);
    let number = u128::from_le_bytes(bytes);
    (number as u64, (number >> 64) as u64)
}

/// Verifies and decodes the record with `data` at `offset`; `None` when it is not authentic. Normal entries up
/// to index `known` are returned without their payload, which is never used and therefore not verified.
pub(crate) fn decrypt(
    key: &RecordKey,
    offset: u64,
    kind: RecordKind,
    data: &[u8],
    known: u64,
) -> Option<Record> {
    let (body, tag) = data.split_last_chunk::<TAG_BYTES>()?;
    if kind != RecordKind::Entry {
        return key.open(offset, kind as u8, body, &mut [], *tag).then(|| Record::decode(kind, 0, body))?;
    }
    let mut entry = decode_entry(body, known)?;
    let payload = std::mem::take(&mut entry.data);
    if entry.index > known || entry.kind != EntryKind::Normal {
        let mut payload = Vec::from(payload);
        let clear = &body[..body.len() - payload.len()];
        entry.data = key.open(offset, kind as u8, clear, &mut payload, *tag).then(|| Bytes::from(payload))?;
    }
    Some(Record::Entry(entry))
}

/// Decodes a record without its key, for its index, term and vote. The payload of an entry stays encrypted.
pub(crate) fn decode_unverified(head: &Head, data: &[u8], is_encrypted: bool) -> Option<Record> {
    let tag = if is_encrypted && head.kind.is_content() { TAG_BYTES } else { 0 };
    Record::decode(head.kind, head.crc, &data[..data.len().checked_sub(tag)?])
}

/// Whether `segment` begins with a key that was retired from the key ring. Keys are only retired after their
/// segments were removed, so such a segment is a leftover.
pub(crate) fn has_retired_key(disk: &dyn Disk, segment: &Segment) -> bool {
    let Some(keys) = cipher::keys_of(disk) else { return false };
    let Ok(mut window) = Window::new(segment.file.clone()) else { return false };
    let (mut offset, mut chain) = (0, None);
    while let Ok(Next::Frame(frame)) = next(&mut window, offset, chain, None) {
        match frame.record {
            Record::Key(name) => return keys.has_retired(name),
            Record::Crc(_) | Record::Metadata(..) => (offset, chain) = (frame.end, Some(frame.crc)),
            Record::Entry(_) | Record::HardState(_) | Record::Snapshot(_) => break,
        }
    }
    false
}

/// Follows the key records of a segment that is being read.
pub(crate) struct SegmentKeys<'a> {
    segment: &'a Segment,
    keys: Option<Arc<Keys>>,
    current: Option<RecordKey>,
}

impl<'a> SegmentKeys<'a> {
    pub(crate) fn new(disk: &dyn Disk, segment: &'a Segment) -> SegmentKeys<'a> {
        SegmentKeys { segment, keys: cipher::keys_of(disk), current: None }
    }

    pub(crate) fn is_encrypted(&self) -> bool {
        self.keys.is_some()
    }

    /// The key of the next record.
    pub(crate) fn current(&self) -> Option<&RecordKey> {
        self.current.as_ref()
    }

    /// Must be called with each valid record, before it is used.
    ///
    /// # Errors
    /// `Keys` when the record needs keys other than the disk's, or is unencrypted although the disk has keys.
    #[inline]
    pub(crate) fn follow(&mut self, record: &Record) -> Result<(), WalError> {
        let Segment { name, path, .. } = self.segment;
        match (record, &self.keys) {
            (Record::Key(key), Some(keys)) => {
                self.current = Some(keys.record_key(*key, name.sequence, path)?);
            }
            (Record::Key(_), None) => return Err(KeyError::KeyRequired { path: path.clone() }.into()),
            (_, Some(_)) if self.current.is_none() && record.kind().is_content() => {
                return Err(KeyError::NotEncrypted { path: path.clone() }.into());
            }
            _ => {}
        }
        Ok(())
    }

    /// The content of the key record that `row` lists; `None` for other rows.
    pub(crate) fn name_in(&self, row: &Row) -> Option<RecordKeyName> {
        let keys = self.keys.as_ref().filter(|_| row.kind == RecordKind::Key)?;
        let bytes = (u128::from(row.term) << 64 | u128::from(row.index)).to_le_bytes();
        Some(keys.record_key_name(row.index as u32, *bytes.last_chunk()?))
    }
}
