//! Packs a certificate and its key into a PKCS#12 file (RFC 7292), which browsers import.

use crypto::rand::{SecureRandom, SystemRandom};
use p12_keystore::{Certificate, KeyStore, KeyStoreEntry, PrivateKey, PrivateKeyChain};

use crate::fail::{Done, Failed};

/// The characters of a password, without look-alikes. There are 32, so each carries five random bits.
const LETTERS: &[u8; 32] = b"abcdefghijkmnpqrstuvwxyz23456789";
const PASSWORD_LETTERS: usize = 24;

/// A PKCS#12 file, and the password that opens it.
pub(super) struct Bundle {
    pub(super) bytes: Vec<u8>,
    pub(super) password: String,
}

/// Packs a key in PKCS#8 and its chain under a new random password. The key has the name `name`.
///
/// # Errors
/// When the system provides no randomness, or the key or a certificate is malformed.
pub(super) fn bundle(name: &str, chain: &[impl AsRef<[u8]>], key: &[u8]) -> Done<Bundle> {
    let mut random = [0; PASSWORD_LETTERS];
    SystemRandom::new().fill(&mut random).map_err(|_| Failed::new("cannot get random numbers"))?;
    let letters = random.map(|byte| char::from(LETTERS[usize::from(byte) % LETTERS.len()]));
    let password = letters.chunks(6).map(String::from_iter).collect::<Vec<_>>().join("-");
    let encode = || {
        let chain =
            chain.iter().map(|der| Certificate::from_der(der.as_ref())).collect::<Result<Vec<_>, _>>()?;
        // The name is a BMP string, with 16 bits per character.
        let alias: String = name.chars().map(|c| if c < '\u{ffff}' { c } else { '?' }).collect();
        let entry = PrivateKeyChain::new(name, PrivateKey::from_der(key)?, chain);
        let mut store = KeyStore::new();
        store.add_entry(&alias, KeyStoreEntry::PrivateKeyChain(entry));
        store.writer(&password).write()
    };
    let bytes =
        encode().map_err(|error| Failed::new(format!("the PKCS#12 file cannot be encoded: {error}")))?;
    Ok(Bundle { bytes, password })
}
