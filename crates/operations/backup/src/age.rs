//! Encryption in version 1 of the age format. Files are encrypted to one or more public keys, and each matching private
//! key can decrypt them. The files are compatible with all other programs that use this format.
//!
//! `ring` and `x25519-dalek` do the cryptography. The crate `age` needs 2.3 times the CPU time to encrypt, and 1.6 times
//! to decrypt, and would add 46 crates to the build. CI runs the format's own test suite against this module.

mod header;
mod keys;
mod stream;

use std::io;

use crypto::rand::{SecureRandom, SystemRandom};

pub use self::keys::{Identity, Recipient};
pub(crate) use self::stream::{Reader, Writer};

/// The key of one file.
type FileKey = [u8; 16];

/// Random bytes for keys.
pub(crate) fn random<const N: usize>() -> io::Result<[u8; N]> {
    let mut bytes = [0; N];
    let failed = |_| io::Error::other("cannot generate random numbers");
    SystemRandom::new().fill(&mut bytes).map_err(failed).map(|()| bytes)
}

fn damaged(what: &str) -> io::Error {
    io::Error::new(io::ErrorKind::InvalidData, format!("the encrypted file is damaged: {what}"))
}

/// Derives a key of 32 bytes, by HKDF with SHA-256.
fn derive(secret: &[u8], salt: &[u8], label: &[u8]) -> io::Result<[u8; 32]> {
    use crypto::hkdf::{HKDF_SHA256, Salt};
    let mut key = [0; 32];
    let labels = [label];
    let derived = Salt::new(HKDF_SHA256, salt).extract(secret);
    let filled = derived.expand(&labels, HKDF_SHA256).and_then(|bytes| bytes.fill(&mut key));
    filled.map_err(|_| io::Error::other("no key can be derived")).map(|()| key)
}

/// A key for ChaCha20-Poly1305.
fn cipher(key: &[u8; 32]) -> io::Result<crypto::aead::LessSafeKey> {
    let key = crypto::aead::UnboundKey::new(&crypto::aead::CHACHA20_POLY1305, key);
    key.map(crypto::aead::LessSafeKey::new).map_err(|_| io::Error::other("a key has the wrong length"))
}

#[cfg(test)]
mod tests {
    use std::io::{Read, Write};

    use super::*;
    use crate::location::packing::hexadecimal;

    fn encrypt(plain: &[u8], recipients: &[Recipient]) -> Vec<u8> {
        let mut writer = Writer::new(Vec::new(), recipients).unwrap();
        // Writes that are not aligned with the boundaries of encrypted pieces.
        plain.chunks(7001).for_each(|piece| writer.write_all(piece).unwrap());
        writer.finish().unwrap()
    }

    fn decrypt(file: &[u8], identities: &[Identity]) -> io::Result<Vec<u8>> {
        let mut plain = Vec::new();
        Reader::new(file, identities)?.read_to_end(&mut plain).map(|_| plain)
    }

    #[test]
    fn a_failed_read_is_not_damage() {
        struct Failing;
        impl Read for Failing {
            fn read(&mut self, _: &mut [u8]) -> io::Result<usize> {
                Err(io::ErrorKind::TimedOut.into())
            }
        }
        let identities = [Identity::new().unwrap()];
        let file = encrypt(b"text", &[identities[0].recipient()]);
        for length in 0..file.len() {
            let part = &file[..length];
            let read = Reader::new(part.chain(Failing), &identities).and_then(io::read_to_string);
            assert_eq!(read.unwrap_err().kind(), io::ErrorKind::TimedOut, "{length}");
            assert_eq!(
                decrypt(part, &identities).unwrap_err().kind(),
                io::ErrorKind::InvalidData,
                "{length}"
            );
        }
    }

    #[test]
    fn each_private_key_reads_what_was_written() {
        let one = Identity::new().unwrap();
        let other = Identity::new().unwrap();
        let third = Identity::new().unwrap();
        let recipients = [one.recipient(), other.recipient()];
        for length in [0, 1, 65_535, 65_536, 65_537, 131_072, 200_000] {
            let plain: Vec<u8> = (0..length).map(|at| (at % 251) as u8).collect();
            let file = encrypt(&plain, &recipients);
            for identity in [&one, &other] {
                assert!(decrypt(&file, std::slice::from_ref(identity)).unwrap() == plain, "{length}");
            }
            let error = decrypt(&file, std::slice::from_ref(&third)).unwrap_err();
            assert_eq!(error.kind(), io::ErrorKind::PermissionDenied);
            assert_eq!(decrypt(&file, &[]).unwrap_err().kind(), io::ErrorKind::PermissionDenied);
        }
    }

    #[test]
    fn a_full_disk_is_an_error() {
        let mut disk = [0_u8; 1000];
        let key = Identity::new().unwrap();
        let mut writer = Writer::new(&mut disk[..], &[key.recipient()]).unwrap();
        assert!(writer.write_all(&[7; 70_000]).is_err());
        assert_eq!(writer.write(b"more").unwrap(), 4);
    }

    #[test]
    fn damage_is_found() {
        let key = Identity::new().unwrap();
        let keys = std::slice::from_ref(&key);
        let file = encrypt(&[7; 70_000], &[key.recipient()]);
        let header = file.windows(4).position(|part| part == b"\n---").unwrap() + 60;
        // Every byte of the header, and some positions inside and between the pieces after it.
        let indexes = (0..header).chain([header + 10, 65_536, 65_800, file.len() - 17, file.len() - 1]);
        for at in indexes {
            assert!(decrypt(&file[..at], keys).is_err(), "cut at {at}");
            let mut changed = file.clone();
            changed[at] ^= 1;
            assert!(decrypt(&changed, keys).is_err(), "changed at {at}");
        }
        assert!(decrypt(&[&file[..], b"x"].concat(), keys).is_err());
    }

    /// Runs the format's own test suite. Each of its files has lines `NAME: VALUE`, an empty line, and the encrypted file.
    #[test]
    fn the_formats_own_tests_pass() {
        let Some(folder) = std::env::var_os("AGE_VECTORS") else {
            assert!(std::env::var_os("CI").is_none(), "AGE_VECTORS is needed when CI is set");
            return eprintln!("skipped: AGE_VECTORS does not name the test files of c2sp.org/CCTV/age");
        };
        let mut checked = 0;
        for entry in std::fs::read_dir(folder).unwrap() {
            let path = entry.unwrap().path();
            let vector = std::fs::read(&path).unwrap();
            let Some(end) = vector.windows(2).position(|part| part == b"\n\n") else { continue };
            let head = String::from_utf8_lossy(&vector[..end]);
            let file = &vector[end + 2..];
            let value = |name: &str| head.lines().find_map(|line| line.strip_prefix(name)).map(str::trim);
            let (Some(wanted), Some(identity)) = (value("expect:"), value("identity:")) else { continue };
            let Ok(identity) = Identity::parse(identity) else { continue };
            if value("armored:").is_some() || value("compressed:").is_some() {
                continue;
            }
            checked += 1;
            let found = decrypt(file, &[identity]);
            assert_eq!(found.is_ok(), wanted == "success", "{}: {found:?}", path.display());
            if let (Ok(plain), Some(payload)) = (found, value("payload:")) {
                let digest = crypto::digest::digest(&crypto::digest::SHA256, &plain);
                assert_eq!(hexadecimal(digest.as_ref()), payload, "{}", path.display());
            }
        }
        assert!(checked > 40, "only {checked} tests were found");
    }
}
