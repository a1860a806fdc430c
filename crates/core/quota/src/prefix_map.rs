//! A hash map for prefixes. A search in an ordered map of 10,000 prefixes would add a tenth to the cost of a put.

use std::hash::{BuildHasher, Hasher};

/// A map from prefixes.
#[allow(
    clippy::disallowed_types,
    reason = "the hasher is seeded by the caller, and the map is never iterated"
)]
pub(crate) type PrefixMap<T> = std::collections::HashMap<Box<[u8]>, T, PrefixHasher>;

/// Odd, with evenly spread bits: 2^64 divided by the golden ratio.
const MULTIPLIER: u64 = 0x9e37_79b9_7f4a_7c15;

/// Hashes a word at a time. It starts from a seed, so that clients cannot compute colliding names in advance.
#[derive(Clone, Copy, Debug)]
pub(crate) struct PrefixHasher(pub(crate) u64);

impl BuildHasher for PrefixHasher {
    type Hasher = PrefixHasher;

    fn build_hasher(&self) -> PrefixHasher {
        *self
    }
}

impl Hasher for PrefixHasher {
    #[inline]
    fn write(&mut self, bytes: &[u8]) {
        for word in bytes.as_chunks().0 {
            self.write_u64(u64::from_le_bytes(*word));
        }
        // The last word overlaps the others, which is cheaper than padding.
        let short = || bytes.iter().fold(0, |word, byte| word << 8 | u64::from(*byte));
        self.write_u64(bytes.last_chunk().map_or_else(short, |word| u64::from_le_bytes(*word)));
    }

    #[inline]
    fn write_u64(&mut self, word: u64) {
        let product = u128::from(self.0 ^ word) * u128::from(MULTIPLIER);
        self.0 = product as u64 ^ (product >> 64) as u64;
    }

    #[inline]
    fn write_usize(&mut self, len: usize) {
        self.write_u64(len as u64);
    }

    #[inline]
    fn finish(&self) -> u64 {
        self.0
    }
}
