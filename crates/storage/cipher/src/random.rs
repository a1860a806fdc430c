//! The source of keys and nonces. It is a parameter, so that the simulator can repeat a run.

use std::{fmt::Debug, io, sync::Arc};

use crypto::rand::{SecureRandom, SystemRandom};

/// A source of unpredictable bytes.
pub trait Randomness: Debug + Send + Sync {
    /// Fills `bytes`.
    ///
    /// # Errors
    /// When the operating system provides no randomness.
    fn fill(&self, bytes: &mut [u8]) -> io::Result<()>;

    /// Whether [`Randomness::nonce_used`] should be called.
    fn observes_nonces(&self) -> bool {
        false
    }

    /// Called for each encryption whose result may be stored, so that a test can find repeated nonces.
    fn nonce_used(&self, _used: NonceUse) {}
}

/// One encryption. Two encryptions with the same key and nonce must have the same tag, that is, the same content.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct NonceUse {
    /// A fingerprint of the key.
    pub key: [u8; 8],
    /// The nonce.
    pub nonce: [u8; 12],
    /// The authentication tag.
    pub tag: [u8; 16],
}

/// The randomness of the operating system.
pub fn system_randomness() -> Arc<dyn Randomness> {
    Arc::new(System(SystemRandom::new()))
}

#[derive(Debug)]
struct System(SystemRandom);

impl Randomness for System {
    fn fill(&self, bytes: &mut [u8]) -> io::Result<()> {
        self.0.fill(bytes).map_err(|_| io::Error::other("the operating system provides no random numbers"))
    }
}

pub(crate) fn draw<const N: usize>(random: &dyn Randomness) -> io::Result<[u8; N]> {
    let mut bytes = [0; N];
    random.fill(&mut bytes)?;
    Ok(bytes)
}
