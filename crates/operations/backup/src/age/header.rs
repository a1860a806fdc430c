//! The header of an encrypted file. It contains the file's key, encrypted to each recipient.

use std::io::{self, BufRead, Read, Write};

use base64::{Engine, engine::general_purpose::STANDARD_NO_PAD};
use crypto::{
    aead::{Aad, Nonce},
    hmac,
};
use x25519_dalek::{X25519_BASEPOINT_BYTES, x25519};

use super::{FileKey, Identity, Recipient, cipher, damaged, derive, random};

const VERSION: &str = "age-encryption.org/v1";
/// The kind of stanzas that this program writes and reads.
const KIND: &str = "X25519";
const LABEL: &[u8] = b"age-encryption.org/v1/X25519";
/// Length of the lines in a stanza's body. Only the last line is shorter.
const COLUMNS: usize = 64;
/// Maximum size of a header, which is enough for thousands of recipients.
const HEADER_MAX: u64 = 1 << 20;

/// Derives the key that wraps the file key. `None` if the public key is a low-order point, for which the shared secret
/// is zero.
fn wrapping(
    shared: &[u8; 32],
    share: &[u8; 32],
    recipient: &[u8; 32],
) -> io::Result<Option<crypto::aead::LessSafeKey>> {
    if *shared == [0; 32] {
        return Ok(None);
    }
    let key = derive(shared, &[&share[..], recipient].concat(), LABEL)?;
    cipher(&key).map(Some)
}

/// Each key encrypts only one message, so a constant nonce is safe.
fn nonce() -> Nonce {
    Nonce::assume_unique_for_key([0; 12])
}

fn signature(key: &FileKey) -> io::Result<hmac::Key> {
    Ok(hmac::Key::new(hmac::HMAC_SHA256, &derive(key, &[], b"header")?))
}

pub(super) fn write(out: &mut impl Write, key: &FileKey, recipients: &[Recipient]) -> io::Result<()> {
    let mut text = format!("{VERSION}\n");
    for Recipient(recipient) in recipients {
        let secret = random()?;
        let share = x25519(secret, X25519_BASEPOINT_BYTES);
        let unfit = || {
            io::Error::new(io::ErrorKind::InvalidInput, "one of the public keys is not a usable X25519 key")
        };
        let wrapping = wrapping(&x25519(secret, *recipient), &share, recipient)?.ok_or_else(unfit)?;
        let mut body = key.to_vec();
        wrapping.seal_in_place_append_tag(nonce(), Aad::empty(), &mut body).map_err(|_| unfit())?;
        let [share, body] = [&share[..], &body].map(|bytes| STANDARD_NO_PAD.encode(bytes));
        text.push_str(&format!("-> {KIND} {share}\n{body}\n"));
    }
    text.push_str("---");
    let sum = hmac::sign(&signature(key)?, text.as_bytes());
    text.push_str(&format!(" {}\n", STANDARD_NO_PAD.encode(sum)));
    out.write_all(text.as_bytes())
}

/// Reads the header by line, and keeps the text that was read: the header's MAC covers it.
struct Lines<R> {
    input: io::Take<R>,
    text: Vec<u8>,
}

impl<R: BufRead> Lines<R> {
    fn next(&mut self) -> io::Result<String> {
        let begin = self.text.len();
        self.input.read_until(b'\n', &mut self.text)?;
        let line =
            self.text[begin..].strip_suffix(b"\n").ok_or_else(|| damaged("its header is incomplete"))?;
        String::from_utf8(line.to_vec()).map_err(|_| damaged("its header is not text"))
    }
}

fn decode(text: &str) -> io::Result<Vec<u8>> {
    STANDARD_NO_PAD.decode(text).map_err(|_| damaged("its header is not base64"))
}

/// Reads the header and returns the file's key.
///
/// # Errors
/// `PermissionDenied` if none of the private keys can decrypt it.
pub(super) fn read(input: &mut impl BufRead, identities: &[Identity]) -> io::Result<FileKey> {
    let mut lines = Lines { input: input.take(HEADER_MAX), text: Vec::new() };
    if lines.next()? != VERSION {
        return Err(damaged("it is not in version 1 of the age format"));
    }
    let mut key = None;
    let sum = loop {
        let line = lines.next()?;
        if let Some(sum) = line.strip_prefix("--- ") {
            break decode(sum)?;
        }
        let words: Vec<&str> = line.strip_prefix("-> ").unwrap_or_default().split(' ').collect();
        if words.iter().any(|word| word.is_empty() || !word.bytes().all(|byte| byte.is_ascii_graphic())) {
            return Err(damaged("its header has an unknown line"));
        }
        let body = body(&mut lines)?;
        if words[0] == KIND {
            let found = open(&words[1..], &body, identities)?;
            key = key.or(found);
        }
    };
    let key = key.ok_or_else(|| {
        let what = match identities {
            [] => "it is encrypted, and no private key was given",
            _ => "it is not encrypted to any of the given keys",
        };
        io::Error::new(io::ErrorKind::PermissionDenied, what)
    })?;
    let signed = lines.text.len() - " \n".len() - STANDARD_NO_PAD.encode(&sum).len();
    let is_right = hmac::verify(&signature(&key)?, &lines.text[..signed], &sum).is_ok();
    is_right.then_some(key).ok_or_else(|| damaged("its header was changed"))
}

/// Reads the body of a stanza: the lines after its first one.
fn body<R: BufRead>(lines: &mut Lines<R>) -> io::Result<Vec<u8>> {
    let mut bytes = Vec::new();
    loop {
        let line = lines.next()?;
        if line.len() > COLUMNS {
            return Err(damaged("its header has a line that is too long"));
        }
        bytes.extend(decode(&line)?);
        if line.len() < COLUMNS {
            return Ok(bytes);
        }
    }
}

/// Decrypts a stanza. `None` if it is not encrypted to any of these keys.
fn open(arguments: &[&str], body: &[u8], identities: &[Identity]) -> io::Result<Option<FileKey>> {
    let unfit = || damaged("its header has a stanza of the wrong length");
    let [share] = arguments else { return Err(unfit()) };
    let share: [u8; 32] = decode(share)?.try_into().map_err(|_| unfit())?;
    if body.len() != 32 {
        return Err(unfit());
    }
    for identity in identities {
        let shared = x25519(*identity.secret.expose(), share);
        let wrapping = wrapping(&shared, &share, &identity.public)?;
        let wrapping = wrapping.ok_or_else(|| damaged("its header has an invalid public key"))?;
        let mut body = body.to_vec();
        if let Ok(key) = wrapping.open_in_place(nonce(), Aad::empty(), &mut body) {
            return Ok(FileKey::try_from(&*key).ok());
        }
    }
    Ok(None)
}
