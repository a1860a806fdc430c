//! The secret with which a member proves that a request is its own.

use std::io;

use crypto::{digest, hmac, rand::SystemRandom};
use http::HeaderValue;
use types::MemberId;

/// The key from which a member derives its proofs.
#[derive(Clone, Debug)]
pub struct Secret(hmac::Key);

impl Secret {
    /// A new random key.
    ///
    /// # Errors
    /// Fails if the system provides no randomness.
    pub fn generate() -> io::Result<Secret> {
        let key = hmac::Key::generate(hmac::HMAC_SHA256, &SystemRandom::new());
        key.map(Secret).map_err(|_| io::Error::other("cannot get random numbers"))
    }

    /// The proof for requests to `receiver`. It must only be sent to that member's URLs.
    pub(crate) fn proof(&self, receiver: MemberId) -> HeaderValue {
        let tag = hmac::sign(&self.0, &receiver.0.to_be_bytes());
        let mut proof = HeaderValue::try_from(golang::hex(tag.as_ref())).expect("digits are printable ASCII");
        proof.set_sensitive(true);
        proof
    }
}

/// Proofs are compared by their hashes, so that the time of a comparison reveals nothing.
pub(crate) fn fingerprint(proof: &HeaderValue) -> Vec<u8> {
    digest::digest(&digest::SHA256, proof.as_bytes()).as_ref().to_vec()
}
