//! Key-encryption keys: they wrap the data keys, and are never stored in the data directory.

use std::{collections::BTreeMap, fmt, sync::Arc};

use crate::{
    aead::{Cipher, KeyBytes, NONCE_BYTES, TAG_BYTES, derive, fingerprint},
    random::{Randomness, draw},
};

/// An encrypted data key, with the fields of Kubernetes' KMS v2.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct WrappedKey {
    /// Names the key-encryption key. It is not secret.
    pub key_id: String,
    /// The encrypted data key.
    pub ciphertext: Vec<u8>,
    /// Whatever else the wrapper needs to decrypt it.
    pub annotations: BTreeMap<String, Vec<u8>>,
}

/// Why a data key cannot be wrapped or unwrapped. The text is shown to the operator.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum WrapError {
    /// The source has answered, and does not have the right key.
    #[error("{0}")]
    WrongKey(String),
    /// The source has not answered. Another attempt may succeed.
    #[error("{0}")]
    Unavailable(String),
}

/// Wraps and unwraps data keys. Calls may block: they are made before a member starts and by
/// [`Keys::rotate`](crate::Keys::rotate), never by the threads of a running member.
pub trait KeyWrapper: fmt::Debug + Send + Sync {
    /// Encrypts `data_key` with the current key-encryption key.
    ///
    /// # Errors
    /// See [`WrapError`].
    fn wrap(&self, data_key: &KeyBytes) -> Result<WrappedKey, WrapError>;

    /// Decrypts a result of [`KeyWrapper::wrap`]. The caller verifies the key.
    ///
    /// # Errors
    /// See [`WrapError`].
    fn unwrap(&self, wrapped: &WrappedKey) -> Result<KeyBytes, WrapError>;
}

/// Key-encryption keys in memory, from a file or a command.
pub struct LocalKeys {
    /// The current one is first.
    keys: Vec<KeyBytes>,
    random: Arc<dyn Randomness>,
}

impl LocalKeys {
    /// `current` wraps; all keys unwrap.
    pub fn new(current: KeyBytes, mut older: Vec<KeyBytes>, random: Arc<dyn Randomness>) -> LocalKeys {
        older.insert(0, current);
        LocalKeys { keys: older, random }
    }

    /// The public name of `key`: `local:` and 16 hexadecimal digits.
    pub fn id_of(key: &KeyBytes) -> String {
        format!("local:{:016x}", u64::from_be_bytes(fingerprint(key)))
    }

    fn cipher(&self, key: &KeyBytes) -> Cipher {
        Cipher::new(&derive(key, &[], &[b"mainstay wrap"]), &self.random)
    }
}

impl KeyWrapper for LocalKeys {
    fn wrap(&self, data_key: &KeyBytes) -> Result<WrappedKey, WrapError> {
        let nonce = draw(&*self.random).map_err(|error| WrapError::Unavailable(error.to_string()))?;
        let mut encrypted = *data_key;
        let tag = self.cipher(&self.keys[0]).seal(nonce, &[], &mut encrypted);
        Ok(WrappedKey {
            key_id: LocalKeys::id_of(&self.keys[0]),
            ciphertext: [&nonce[..], &encrypted, &tag].concat(),
            annotations: BTreeMap::new(),
        })
    }

    fn unwrap(&self, wrapped: &WrappedKey) -> Result<KeyBytes, WrapError> {
        let Some(key) = self.keys.iter().find(|key| LocalKeys::id_of(key) == wrapped.key_id) else {
            let given: Vec<String> = self.keys.iter().map(LocalKeys::id_of).collect();
            return Err(WrapError::WrongKey(format!("the given key is {}", given.join(", "))));
        };
        let opened = || {
            let (nonce, rest) = wrapped.ciphertext.split_first_chunk::<NONCE_BYTES>()?;
            let (encrypted, tag) = rest.split_last_chunk::<TAG_BYTES>()?;
            let mut data_key = KeyBytes::try_from(encrypted).ok()?;
            self.cipher(key).open(*nonce, &[], *tag, &mut data_key, 0..).then_some(data_key)
        };
        opened().ok_or_else(|| WrapError::WrongKey("the wrapped data key was changed".into()))
    }
}

impl fmt::Debug for LocalKeys {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_list().entries(self.keys.iter().map(LocalKeys::id_of)).finish()
    }
}
