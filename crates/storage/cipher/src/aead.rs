//! The only calls into `ring`'s cipher and key derivation.

use std::{ops::RangeFrom, sync::Arc};

use crypto::{
    aead::{AES_256_GCM, Aad, LessSafeKey, Nonce, Tag, UnboundKey},
    hkdf::{HKDF_SHA256, Salt},
};

use crate::random::{NonceUse, Randomness};

/// Length of an authentication tag.
pub const TAG_BYTES: usize = 16;
pub(crate) const NONCE_BYTES: usize = 12;

/// HKDF-SHA256 with 32 bytes of output. The parts of `info` are concatenated.
pub(crate) fn derive(key: &KeyBytes, salt: &[u8], info: &[&[u8]]) -> KeyBytes {
    let mut derived = [0; 32];
    let extracted = Salt::new(HKDF_SHA256, salt).extract(key);
    let filled = extracted.expand(info, HKDF_SHA256).and_then(|output| output.fill(&mut derived));
    filled.expect("the output is as long as the hash");
    derived
}

/// A value that identifies `key` and reveals nothing about it.
pub(crate) fn fingerprint(key: &KeyBytes) -> [u8; 8] {
    *derive(key, &[], &[b"mainstay key id"]).first_chunk().expect("a key has 32 bytes")
}

/// An AES-256-GCM key.
pub(crate) struct Cipher {
    key: LessSafeKey,
    /// Notified of every nonce, along with the key's fingerprint.
    observer: Option<(Arc<dyn Randomness>, [u8; 8])>,
}

impl Cipher {
    pub(crate) fn new(key: &KeyBytes, random: &Arc<dyn Randomness>) -> Cipher {
        let observer = random.observes_nonces().then(|| (Arc::clone(random), fingerprint(key)));
        let key = UnboundKey::new(&AES_256_GCM, key).expect("the key has the length that AES-256 needs");
        Cipher { key: LessSafeKey::new(key), observer }
    }

    /// The same key, for results that are compared and never stored.
    pub(crate) fn unobserved(&self) -> Cipher {
        Cipher { key: self.key.clone(), observer: None }
    }

    /// Encrypts `data` in place. The caller must never store two different results for one nonce.
    pub(crate) fn seal(&self, nonce: [u8; NONCE_BYTES], aad: &[u8], data: &mut [u8]) -> [u8; TAG_BYTES] {
        let tag =
            self.key.seal_in_place_separate_tag(Nonce::assume_unique_for_key(nonce), Aad::from(aad), data);
        let tag = tag.expect("records and blocks are far below the limit of 64 GiB");
        let tag = tag.as_ref().try_into().expect("a tag of GCM has 16 bytes");
        if let Some((observer, key)) = &self.observer {
            observer.nonce_used(NonceUse { key: *key, nonce, tag });
        }
        tag
    }

    /// Decrypts `data[from]` to the beginning of `data`. Returns whether it is authentic; if not, `data` must
    /// not be used.
    #[must_use]
    pub(crate) fn open(
        &self,
        nonce: [u8; NONCE_BYTES],
        aad: &[u8],
        tag: [u8; TAG_BYTES],
        data: &mut [u8],
        from: RangeFrom<usize>,
    ) -> bool {
        let nonce = Nonce::assume_unique_for_key(nonce);
        self.key.open_in_place_separate_tag(nonce, Aad::from(aad), Tag::from(tag), data, from).is_ok()
    }
}

/// A key of 256 bits.
pub type KeyBytes = [u8; 32];
