//! The ciphers of the providers. A sealed value is a random nonce followed by the ciphertext.

use aes::{
    Aes128, Aes192, Aes256,
    cipher::{
        BlockCipherDecrypt, BlockCipherEncrypt, BlockModeDecrypt, BlockModeEncrypt, KeyInit, KeyIvInit,
        block_padding::Pkcs7,
        consts::{U12, U16},
    },
};
use aes_gcm::{
    AesGcm,
    aead::{Aead, Payload},
};
use crypto::rand::{SecureRandom, SystemRandom};

const BLOCK: usize = 16;
const WRONG_LENGTH: &str = "the key has the wrong length";
const CUT_OFF: &str = "it is cut off";
const TOO_LONG: &str = "it is too long";
const UNAUTHENTIC: &str = "it was encrypted with another key, or was changed or moved";

/// A cipher.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Mode {
    /// AES in CBC mode, which notices no changes.
    Cbc,
    /// The only mode that binds a value to its key in the store.
    Gcm,
    /// XSalsa20 with Poly1305.
    Secretbox,
}

/// # Errors
/// When the system's random number generator fails.
pub fn fill_randomly(bytes: &mut [u8]) -> Result<(), &'static str> {
    SystemRandom::new().fill(bytes).map_err(|_| "the system's random number generator failed")
}

impl Mode {
    /// The allowed lengths of a secret.
    pub(crate) fn secret_lengths(self) -> &'static [usize] {
        if self == Mode::Secretbox { &[32] } else { &[16, 24, 32] }
    }

    fn nonce_length(self) -> usize {
        match self {
            Mode::Cbc => BLOCK,
            Mode::Gcm => 12,
            Mode::Secretbox => 24,
        }
    }

    /// `store_key` is the key in the store.
    ///
    /// # Errors
    /// When the system's random number generator fails.
    pub fn seal(self, secret: &[u8], store_key: &[u8], plain: &[u8]) -> Result<Vec<u8>, &'static str> {
        let mut sealed = vec![0; self.nonce_length()];
        fill_randomly(&mut sealed)?;
        sealed.extend(self.apply(
            Direction::Encrypt,
            secret,
            &sealed,
            Payload { msg: plain, aad: store_key },
        )?);
        Ok(sealed)
    }

    /// # Errors
    /// When the value has another secret, or is damaged.
    pub fn open(self, secret: &[u8], store_key: &[u8], sealed: &[u8]) -> Result<Vec<u8>, &'static str> {
        let (nonce, msg) = sealed.split_at_checked(self.nonce_length()).ok_or(CUT_OFF)?;
        self.apply(Direction::Decrypt, secret, nonce, Payload { msg, aad: store_key })
    }

    fn apply(
        self,
        direction: Direction,
        secret: &[u8],
        nonce: &[u8],
        text: Payload<'_, '_>,
    ) -> Result<Vec<u8>, &'static str> {
        match (self, secret.len()) {
            (Mode::Cbc, 16) => cbc::<Aes128>(direction, secret, nonce, text.msg),
            (Mode::Cbc, 24) => cbc::<Aes192>(direction, secret, nonce, text.msg),
            (Mode::Cbc, _) => cbc::<Aes256>(direction, secret, nonce, text.msg),
            (Mode::Gcm, 16) => gcm::<Aes128>(direction, secret, nonce, text),
            (Mode::Gcm, 24) => gcm::<Aes192>(direction, secret, nonce, text),
            (Mode::Gcm, _) => gcm::<Aes256>(direction, secret, nonce, text),
            (Mode::Secretbox, _) => secretbox(direction, secret, nonce, text.msg),
        }
    }
}

#[derive(Clone, Copy)]
enum Direction {
    Encrypt,
    Decrypt,
}

fn gcm<Aes: BlockCipherEncrypt<BlockSize = U16> + KeyInit>(
    direction: Direction,
    secret: &[u8],
    nonce: &[u8],
    text: Payload<'_, '_>,
) -> Result<Vec<u8>, &'static str> {
    let cipher = AesGcm::<Aes, U12>::new_from_slice(secret).map_err(|_| WRONG_LENGTH)?;
    let nonce = nonce.try_into().map_err(|_| CUT_OFF)?;
    match direction {
        Direction::Encrypt => cipher.encrypt(nonce, text).map_err(|_| TOO_LONG),
        Direction::Decrypt => cipher.decrypt(nonce, text).map_err(|_| UNAUTHENTIC),
    }
}

fn secretbox(
    direction: Direction,
    secret: &[u8],
    nonce: &[u8],
    text: &[u8],
) -> Result<Vec<u8>, &'static str> {
    // This library has another version of these traits.
    use crypto_secretbox::{KeyInit, XSalsa20Poly1305, aead::Aead};
    let cipher = XSalsa20Poly1305::new_from_slice(secret).map_err(|_| WRONG_LENGTH)?;
    match direction {
        Direction::Encrypt => cipher.encrypt(nonce.into(), text).map_err(|_| TOO_LONG),
        Direction::Decrypt => cipher.decrypt(nonce.into(), text).map_err(|_| UNAUTHENTIC),
    }
}

/// With PKCS #7 padding.
fn cbc<Aes>(direction: Direction, secret: &[u8], vector: &[u8], text: &[u8]) -> Result<Vec<u8>, &'static str>
where
    Aes: BlockCipherEncrypt<BlockSize = U16> + BlockCipherDecrypt + KeyInit,
{
    match direction {
        Direction::Encrypt => {
            let mode = cbc::Encryptor::<Aes>::new_from_slices(secret, vector).map_err(|_| WRONG_LENGTH)?;
            Ok(mode.encrypt_padded_vec::<Pkcs7>(text))
        }
        Direction::Decrypt if text.is_empty() || !text.len().is_multiple_of(BLOCK) => Err(CUT_OFF),
        Direction::Decrypt => {
            let mode = cbc::Decryptor::<Aes>::new_from_slices(secret, vector).map_err(|_| WRONG_LENGTH)?;
            mode.decrypt_padded_vec::<Pkcs7>(text).map_err(|_| "it was encrypted with another key")
        }
    }
}
