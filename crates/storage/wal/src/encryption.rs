//! The records of an encrypted log (docs/format/encryption.md).
//!
//! Frames, checksums and side files are the same as in an unencrypted log, and cover the encrypted bytes. Entries, hard
//! states and snapshot records end with a tag, and the payload of entries is encrypted. The preceding key record in
//! the segment identifies their key. Indexes and terms stay readable, so that the end of a log can be classified as
//! torn or damaged when the key record is lost, and so that startup can skip decrypting entries that it does not need.

use cipher::RecordKeyName;

use crate::{
    frame::{Encoder, RecordKind},
    record::KEY_MAGIC,
};

impl RecordKind {
    /// Whether records of this kind have a tag in an encrypted log.
    pub(crate) fn is_content(self) -> bool {
        matches!(self, RecordKind::Entry | RecordKind::HardState | RecordKind::Snapshot)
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
