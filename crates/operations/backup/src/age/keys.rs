//! Public and private keys, and their text form.

use std::{fmt, io};

use bech32::{Bech32, Hrp, primitives::decode::CheckedHrpstring};
use x25519_dalek::{X25519_BASEPOINT_BYTES, x25519};

use super::random;

/// Prefixes of public and private keys, before the `1` that separates them from the data.
const PUBLIC: &str = "age";
const PRIVATE: &str = "age-secret-key-";

/// A public key. Data that is encrypted to it can only be read with its private key. The text form begins with `age1`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Recipient(pub(super) [u8; 32]);

/// A private key. The text form begins with `AGE-SECRET-KEY-1`.
#[derive(Clone)]
pub struct Identity {
    pub(super) secret: usertext::secret::Secret<[u8; 32]>,
    pub(super) public: [u8; 32],
}

impl fmt::Debug for Identity {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_tuple("Identity").field(&self.recipient().to_string()).finish()
    }
}

/// Decodes a key with the prefix `name`.
fn parse(text: &str, name: &str) -> Option<[u8; 32]> {
    let checked = CheckedHrpstring::new::<Bech32>(text).ok()?;
    let bytes: Vec<u8> = checked.byte_iter().collect();
    (checked.hrp().to_lowercase() == name).then(|| bytes.try_into().ok()).flatten()
}

impl Recipient {
    /// Reads `age1...`.
    ///
    /// # Errors
    /// Describes what is wrong with the text. The message never contains a private key.
    pub fn parse(text: &str) -> Result<Recipient, String> {
        if text.to_lowercase().starts_with(PRIVATE) {
            return Err("this is a private key: write it to a file, and give the file name".to_owned());
        }
        parse(text, PUBLIC).map(Recipient).ok_or_else(|| {
            format!("{text:?} is not a public key: public keys begin with age1 and have 62 characters")
        })
    }
}

impl fmt::Display for Recipient {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let name = Hrp::parse(PUBLIC).map_err(|_| fmt::Error)?;
        bech32::encode_lower_to_fmt::<Bech32, _>(f, name, &self.0).map_err(|_| fmt::Error)
    }
}

impl Identity {
    /// Generates a key.
    ///
    /// # Errors
    /// If the system provides no random numbers.
    pub fn new() -> io::Result<Identity> {
        random().map(Identity::of)
    }

    fn of(secret: [u8; 32]) -> Identity {
        Identity { secret: secret.into(), public: x25519(secret, X25519_BASEPOINT_BYTES) }
    }

    /// Reads `AGE-SECRET-KEY-1...`.
    ///
    /// # Errors
    /// Describes what is wrong, without repeating the text.
    pub fn parse(text: &str) -> Result<Identity, String> {
        let secret = parse(text, PRIVATE);
        secret.map(Identity::of).ok_or_else(|| {
            "this is not a private key: private keys begin with AGE-SECRET-KEY-1 and have 74 characters"
                .to_owned()
        })
    }

    /// The public key.
    #[must_use]
    pub fn recipient(&self) -> Recipient {
        Recipient(self.public)
    }

    /// The private key as text. Store it only in files that no other user can read.
    ///
    /// # Errors
    /// Never fails for keys that were created by this type.
    pub fn secret_text(&self) -> Result<String, String> {
        let name = Hrp::parse(PRIVATE).map_err(|error| error.to_string())?;
        bech32::encode_upper::<Bech32>(name, self.secret.expose()).map_err(|error| error.to_string())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn keys_are_read_as_they_are_written() {
        let key = Identity::new().unwrap();
        let text = key.secret_text().unwrap();
        assert!(text.starts_with("AGE-SECRET-KEY-1") && text.len() == 74, "{}", text.len());
        let again = Identity::parse(&text).unwrap();
        assert_eq!((again.secret.expose(), again.recipient()), (key.secret.expose(), key.recipient()));
        let public = key.recipient().to_string();
        assert!(public.starts_with("age1") && public.len() == 62, "{public}");
        assert_eq!(Recipient::parse(&public), Ok(key.recipient()));
        assert!(!format!("{key:?}").contains(&text));
        let error = Recipient::parse(&text).unwrap_err();
        assert!(error.contains("private key") && !error.contains(&text[20..]), "{error}");
        for wrong in ["", "age1", "age1qqqq", &public[1..], &public.replace('1', "2")] {
            assert!(Recipient::parse(wrong).is_err() && Identity::parse(wrong).is_err(), "{wrong}");
        }
    }
}
