//! Reads certificates, keys and revocation lists from files, and explains what is wrong with invalid files.
//!
//! The existing PEM libraries are unsuitable. `pem` silently drops a block without its END line, so a truncated
//! chain or revocation list would pass. `rustls-pki-types` skips unknown labels, such as `TRUSTED CERTIFICATE` and
//! `ENCRYPTED PRIVATE KEY`.

use std::{
    borrow::Cow,
    fs, io,
    path::{Path, PathBuf},
};

use base64::{Engine, engine::general_purpose::STANDARD};
use rustls_pki_types::{CertificateDer, CertificateRevocationListDer, PrivateKeyDer};

use crate::der;

/// Minimum length of RSA keys, in bits.
#[doc(hidden)]
pub const RSA_BITS_MIN: usize = 2048;

/// The reason why a file is unusable.
#[derive(Debug, thiserror::Error)]
pub enum FileError {
    /// The file cannot be read.
    #[error("cannot read {0}: {1}")]
    Read(PathBuf, #[source] io::Error),
    /// The file has the wrong content.
    #[error("{0}: {1}")]
    Content(PathBuf, String),
}

/// A block of a PEM file.
struct Block {
    label: String,
    /// Whether its headers mark it as encrypted, as in older versions of OpenSSL.
    encrypted: bool,
    content: Vec<u8>,
}

impl Block {
    fn is_certificate(&self) -> bool {
        // OpenSSL uses the label "trusted" for certificates with additional data.
        matches!(self.label.as_str(), "CERTIFICATE" | "TRUSTED CERTIFICATE" | "X509 CERTIFICATE")
    }

    fn is_key(&self) -> bool {
        self.label == "PRIVATE KEY" || self.label.ends_with(" PRIVATE KEY")
    }
}

/// PowerShell saves output in UTF-16. PEM is ASCII, so half of such a file consists of zeros.
fn text_of(bytes: &[u8]) -> Cow<'_, str> {
    match bytes {
        [0xff, 0xfe, rest @ ..] | [0xfe, 0xff, rest @ ..] => {
            rest.iter().filter(|byte| **byte != 0).map(|byte| char::from(*byte)).collect()
        }
        _ => String::from_utf8_lossy(bytes),
    }
}

/// The blocks of a file. Text around them is ignored.
fn blocks(bytes: &[u8]) -> Result<Vec<Block>, String> {
    let text = text_of(bytes);
    let mut blocks = Vec::new();
    let mut lines = text.trim_start_matches('\u{feff}').split(['\n', '\r']).map(str::trim);
    while let Some(line) = lines.next() {
        let Some(label) = line.strip_prefix("-----BEGIN ").and_then(|rest| rest.strip_suffix("-----")) else {
            continue;
        };
        // The error messages below quote the label, which here would contain the whole key.
        if label.contains("-----") {
            return Err("the text is all on one line: BEGIN and END need their own lines".to_owned());
        }
        let end = format!("-----END {label}-----");
        let mut encoded = String::new();
        let mut encrypted = false;
        loop {
            match lines.next() {
                None => return Err(format!("there is no {end:?}")),
                Some(line) if line == end => break,
                Some(header) if header.contains(':') => encrypted |= header.contains("ENCRYPTED"),
                Some(line) => encoded.push_str(line),
            }
        }
        let content = STANDARD.decode(&encoded).unwrap_or_default();
        if content.is_empty() {
            return Err(format!("the text after \"BEGIN {label}\" is not base64"));
        }
        blocks.push(Block { label: label.to_owned(), encrypted, content });
    }
    Ok(blocks)
}

fn read<T>(path: &Path, parse: impl FnOnce(&[u8]) -> Result<T, String>) -> Result<T, FileError> {
    let bytes = fs::read(path).map_err(|error| FileError::Read(path.to_owned(), error))?;
    parse(&bytes).map_err(|what| FileError::Content(path.to_owned(), what))
}

/// Describes what a file contains instead of the expected blocks.
fn instead(bytes: &[u8], blocks: &[Block], wanted: &str) -> String {
    let found = if blocks.iter().any(Block::is_certificate) {
        "a certificate"
    } else if blocks.iter().any(Block::is_key) {
        "a private key"
    } else if let Some(block) = blocks.first() {
        return format!("this file has no {wanted}; found a \"{}\" block", block.label);
    } else if bytes.is_empty() {
        return format!("the file is empty: no {wanted} found");
    } else if der::element(bytes).is_some_and(|(tag, _, rest)| tag == der::SEQUENCE && rest.is_empty()) {
        return format!(
            "this is DER, and a {wanted} has to be PEM: openssl converts it with -inform DER -outform PEM"
        );
    } else {
        return format!("no {wanted} found");
    };
    format!("this is {found}, not a {wanted}")
}

/// The certificates in a file, at least one.
///
/// # Errors
/// If the file has no certificate, the error describes what it has instead.
pub fn certificates(path: &Path) -> Result<Vec<CertificateDer<'static>>, FileError> {
    read(path, certificates_in)
}

pub(crate) fn certificates_in(bytes: &[u8]) -> Result<Vec<CertificateDer<'static>>, String> {
    let blocks = blocks(bytes)?;
    let certificates: Vec<_> = blocks
        .iter()
        .filter(|block| block.is_certificate())
        .map(|block| CertificateDer::from(first_element(&block.content).to_vec()))
        .collect();
    if certificates.is_empty() { Err(instead(bytes, &blocks, "certificate")) } else { Ok(certificates) }
}

/// OpenSSL adds data after a "trusted" certificate, which is removed here.
fn first_element(content: &[u8]) -> &[u8] {
    match der::element(content) {
        Some((_, _, rest)) => &content[..content.len() - rest.len()],
        None => content,
    }
}

/// The first private key in a file.
///
/// # Errors
/// If the file has no key, the error describes what it has instead. If the key is unusable, the error says why.
pub fn key(path: &Path) -> Result<PrivateKeyDer<'static>, FileError> {
    read(path, key_in)
}

pub(crate) fn key_in(bytes: &[u8]) -> Result<PrivateKeyDer<'static>, String> {
    let mut blocks = blocks(bytes)?;
    let Some(at) = blocks.iter().position(Block::is_key) else {
        return Err(instead(bytes, &blocks, "private key"));
    };
    let Block { label, encrypted, content } = blocks.swap_remove(at);
    if encrypted || label == "ENCRYPTED PRIVATE KEY" {
        return Err("the private key is encrypted: `openssl pkey -in KEY -out PLAIN` decrypts it".to_owned());
    }
    let key = match label.as_str() {
        "RSA PRIVATE KEY" => PrivateKeyDer::Pkcs1(content.into()),
        "EC PRIVATE KEY" => PrivateKeyDer::Sec1(content.into()),
        _ => PrivateKeyDer::Pkcs8(content.into()),
    };
    match der::rsa_bits_of_key(&key) {
        Some(bits) if bits < RSA_BITS_MIN => Err(short_rsa(bits)),
        _ => Ok(key),
    }
}

pub(crate) fn short_rsa(bits: usize) -> String {
    format!("the RSA key has {bits} bits, and at least {RSA_BITS_MIN} are needed")
}

/// The revocation lists in a PEM file, or a single one in DER.
///
/// # Errors
/// If the file has no revocation list, the error describes what it has instead.
#[doc(hidden)]
pub fn revocations(path: &Path) -> Result<Vec<CertificateRevocationListDer<'static>>, FileError> {
    read(path, revocations_in)
}

pub(crate) fn revocations_in(bytes: &[u8]) -> Result<Vec<CertificateRevocationListDer<'static>>, String> {
    // Go ignores what follows a list, such as the newline that a template has added.
    if der::RevocationList::parse(bytes).is_some()
        || der::element(bytes).is_some_and(|(tag, _, rest)| tag == der::SEQUENCE && rest.is_empty())
    {
        return Ok(vec![first_element(bytes).to_vec().into()]);
    }
    let blocks = blocks(bytes)?;
    let lists: Vec<_> = blocks
        .iter()
        .filter(|block| block.label == "X509 CRL")
        .map(|block| CertificateRevocationListDer::from(block.content.clone()))
        .collect();
    // Accepting another kind of file would mean that no certificate is revoked.
    if lists.is_empty() { Err(instead(bytes, &blocks, "revocation list")) } else { Ok(lists) }
}
