//! Random names, identifiers and numbers.

use std::hash::{BuildHasher, RandomState};

use crate::status::{Result, Status};

/// Letters of generated names. There are no vowels, so that names do not spell words.
const LETTERS: &[u8; 27] = b"bcdfghjklmnpqrstvwxz2456789";
const GENERATED: usize = 5;
/// Longest prefix of a generated name. Longer prefixes are truncated.
const PREFIX_MAX: usize = 63 - GENERATED;

/// Appends random letters to a prefix.
///
/// # Errors
/// When the system's random number generator fails.
pub fn generated(prefix: &str) -> Result<String> {
    let letters = random::<GENERATED>()?.map(|byte| char::from(LETTERS[usize::from(byte) % LETTERS.len()]));
    Ok(prefix[..prefix.floor_char_boundary(PREFIX_MAX)].to_owned() + &String::from_iter(letters))
}

/// A random identifier (RFC 9562, version 4).
///
/// # Errors
/// When the system's random number generator fails.
pub fn new_uid() -> Result<String> {
    let mut bytes = random::<16>()?;
    bytes[6] = bytes[6] & 0x0f | 0x40;
    bytes[8] = bytes[8] & 0x3f | 0x80;
    let hex = format!("{:032x}", u128::from_be_bytes(bytes));
    Ok(format!("{}-{}-{}-{}-{}", &hex[..8], &hex[8..12], &hex[12..16], &hex[16..20], &hex[20..]))
}

/// A random number for spreading load. It is not secret.
pub fn jitter() -> u32 {
    RandomState::new().hash_one(()) as u32
}

fn random<const N: usize>() -> Result<[u8; N]> {
    let mut bytes = [0; N];
    let filled = crypto::rand::SecureRandom::fill(&crypto::rand::SystemRandom::new(), &mut bytes);
    filled.map(|()| bytes).map_err(|_| Status::internal("the system's random number generator failed"))
}
