//! Encryption at rest, with AES-256-GCM and HKDF from `ring` (docs/format/encryption.md has every byte).
//!
//! A data directory has a key ring: data keys, each wrapped by a key-encryption key that is kept elsewhere
//! ([`KeyWrapper`]). [`Keys`] holds them unwrapped, and [`with_keys`] attaches them to a [`vfs::Disk`].
//! `bolt` and `wal` take the keys from the `Disk`: with keys they open only encrypted files, and without keys
//! only unencrypted files.
//!
//! - `keys`, `key_ring`: the data keys in memory and on disk, and their rotation.
//! - `file`: databases and scratch files, encrypted in blocks.
//! - `records`: the keys with which the log encrypts its records.
//!
//! No nonce depends on anything that is stored. Each time it is opened for writing, a file starts from a random nonce,
//! and a log gets a random key. So a crash, a restore or a copy of the directory cannot repeat a nonce.
//!
//! Outside of this crate: where key-encryption keys come from, clocks, and the rewriting of old data.

mod aead;
mod disk;
mod error;
mod file;
mod key_ring;
mod keys;
mod random;
mod records;
#[cfg(test)]
mod tests;
mod wrapper;

pub use aead::KeyBytes;
pub use aead::TAG_BYTES;
pub use disk::{keys_of, open, scratch, with_keys};
pub use error::{KeyError, Unauthentic};
pub use file::{BLOCK_BYTES, EncryptedFile, Nonces, is_encrypted_file};
pub use key_ring::{copy_ring, has_ring, remove_ring};
pub use keys::{KeySource, Keys, Rotation, Status, stored_status};
pub use random::{NonceUse, Randomness, system_randomness};
pub use records::{RecordKey, RecordKeyName};
pub use wrapper::{KeyWrapper, LocalKeys, WrapError, WrappedKey};
