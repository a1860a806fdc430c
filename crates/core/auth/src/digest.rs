//! A value that changes with a user's password, and may be shown to that user.

use crypto::hmac;

/// Tells whether a login was made with the user's current password.
///
/// It is a MAC whose key is the stored hash. That contains a random salt, which never leaves the members, so the digest
/// does not help to guess the password. It also differs when the same password is set again.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct PasswordDigest(pub [u8; 16]);

impl PasswordDigest {
    /// The digest of a stored hash.
    pub fn of(hash: &[u8]) -> PasswordDigest {
        let tag = hmac::sign(&hmac::Key::new(hmac::HMAC_SHA256, hash), b"mainstay-password-digest");
        PasswordDigest(std::array::from_fn(|position| tag.as_ref()[position]))
    }
}
