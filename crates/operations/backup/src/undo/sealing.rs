//! Encrypts the keys in a journal with the journal's own data key. The data key is stored in the journal, encrypted
//! with the user's key, so that another process can resume the undo.

use std::collections::BTreeMap;

use cipher::{KeyBytes, KeySource, WrapError, WrappedKey};
use crypto::aead::{AES_256_GCM, Aad, LessSafeKey, NONCE_LEN, Nonce, UnboundKey};

use crate::error::{Error, Result};

/// The data key of a journal.
pub(super) struct Sealing(LessSafeKey);

/// The id of the user's key, the encrypted data key, and its annotations.
type Stored = (String, Vec<u8>, BTreeMap<String, Vec<u8>>);

fn failed(why: impl std::fmt::Display) -> Error {
    Error::Misused(format!("the key of the undo's journal: {why}"))
}

fn of_source((WrapError::WrongKey(why) | WrapError::Unavailable(why)): WrapError) -> Error {
    failed(why)
}

/// The nonce is the entry's position. It is never reused, because each position of a journal is written only once.
fn nonce(at: u64) -> Nonce {
    let mut nonce = [0; NONCE_LEN];
    nonce[..8].copy_from_slice(&at.to_be_bytes());
    Nonce::assume_unique_for_key(nonce)
}

impl Sealing {
    fn of(key: &KeyBytes) -> Result<Sealing> {
        Ok(Sealing(LessSafeKey::new(UnboundKey::new(&AES_256_GCM, key).map_err(failed)?)))
    }

    /// A new data key, and its stored form.
    pub(super) fn new(source: &KeySource) -> Result<(Sealing, Vec<u8>)> {
        let mut key = KeyBytes::default();
        source.random.fill(&mut key).map_err(failed)?;
        let WrappedKey { key_id, ciphertext, annotations } = source.wrapper.wrap(&key).map_err(of_source)?;
        let stored: Stored = (key_id, ciphertext, annotations);
        Ok((Sealing::of(&key)?, serde_json::to_vec(&stored).map_err(failed)?))
    }

    pub(super) fn load(stored: &[u8], source: Option<&KeySource>) -> Result<Sealing> {
        let source = source.ok_or_else(|| {
            failed("it is missing; give the --encryption-... flag that this undo was started with")
        })?;
        let (key_id, ciphertext, annotations): Stored = serde_json::from_slice(stored).map_err(failed)?;
        Sealing::of(
            &source.wrapper.unwrap(&WrappedKey { key_id, ciphertext, annotations }).map_err(of_source)?,
        )
    }

    /// Encrypts the key of the entry at a position.
    pub(super) fn seal(&self, at: u64, key: &mut Vec<u8>) -> Result<()> {
        self.0.seal_in_place_append_tag(nonce(at), Aad::empty(), key).map_err(failed)
    }

    /// `None` if the bytes were changed or moved.
    pub(super) fn open(&self, at: u64, mut sealed: Vec<u8>) -> Option<Vec<u8>> {
        let length = self.0.open_in_place(nonce(at), Aad::empty(), &mut sealed).ok()?.len();
        sealed.truncate(length);
        Some(sealed)
    }
}
