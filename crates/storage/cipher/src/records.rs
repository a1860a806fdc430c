//! The keys of log records.
//!
//! The nonce of a record is its position, so that a repair can produce the same bytes again. A position is
//! used again after a crash and in a copy of the directory, but never with the same key: a log derives a new key from a
//! random salt whenever it is opened, and for each segment.

use std::{io, path::Path};

use crate::{
    aead::{Cipher, NONCE_BYTES, TAG_BYTES},
    error::KeyError,
    keys::Keys,
    random::draw,
};

/// The parameters from which a reader derives a [`RecordKey`]. They are not secret.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct RecordKeyName {
    /// The id of the key ring.
    pub ring: [u8; 8],
    /// The number of the data key.
    pub data_key: u32,
    /// Random.
    pub salt: [u8; 12],
}

/// The key of consecutive records in one segment.
pub struct RecordKey {
    name: RecordKeyName,
    cipher: Cipher,
}

impl Keys {
    /// The name of a record key derived from this ring.
    pub fn record_key_name(&self, data_key: u32, salt: [u8; 12]) -> RecordKeyName {
        RecordKeyName { ring: self.ring_id(), data_key, salt }
    }

    /// Whether `name` is derived from a key that has left this ring.
    pub fn has_retired(&self, name: RecordKeyName) -> bool {
        name.ring == self.ring_id() && name.data_key < self.oldest()
    }

    /// A key that was never used, for the segment with the number `sequence`.
    ///
    /// # Errors
    /// When there is no randomness.
    pub fn new_record_key(&self, sequence: u64) -> io::Result<RecordKey> {
        let name = self.record_key_name(self.current(), draw(self.random())?);
        self.record_key(name, sequence, Path::new("")).map_err(io::Error::other)
    }

    /// The key that the segment at `path` names.
    ///
    /// # Errors
    /// `Ring` when it is not derived from a key of this ring.
    pub fn record_key(&self, name: RecordKeyName, sequence: u64, path: &Path) -> Result<RecordKey, KeyError> {
        let refused = |what: String| KeyError::Ring { path: path.to_owned(), what };
        if name.ring != self.ring_id() {
            return Err(refused("the file was encrypted with another key ring".into()));
        }
        let context = [&sequence.to_le_bytes()[..], &name.salt].concat();
        match self.cipher(name.data_key, b"mainstay records", &context) {
            Some(cipher) => Ok(RecordKey { name, cipher }),
            None => {
                Err(refused(format!("the file needs data key {}, which the key ring lacks", name.data_key)))
            }
        }
    }
}

impl RecordKey {
    /// Its name.
    pub fn name(&self) -> RecordKeyName {
        self.name
    }

    /// The same key, for a repair that tries candidates and stores none of the results.
    #[must_use]
    pub fn for_trials(&self) -> RecordKey {
        RecordKey { name: self.name, cipher: self.cipher.unobserved() }
    }

    /// Encrypts `secret` in place, for the record of type `kind` at `offset`. The returned tag also covers
    /// `clear`.
    pub fn seal(&self, offset: u64, kind: u8, clear: &[u8], secret: &mut [u8]) -> [u8; TAG_BYTES] {
        self.cipher.seal(nonce(offset, kind), clear, secret)
    }

    /// Undoes [`RecordKey::seal`]. Returns whether the record is authentic; if not, `secret` must not be used.
    #[must_use]
    pub fn open(&self, offset: u64, kind: u8, clear: &[u8], secret: &mut [u8], tag: [u8; TAG_BYTES]) -> bool {
        self.cipher.open(nonce(offset, kind), clear, tag, secret, 0..)
    }
}

impl std::fmt::Debug for RecordKey {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        self.name.fmt(f)
    }
}

fn nonce(offset: u64, kind: u8) -> [u8; NONCE_BYTES] {
    let mut nonce = [0; NONCE_BYTES];
    nonce[..8].copy_from_slice(&offset.to_le_bytes());
    nonce[8] = kind;
    nonce
}
