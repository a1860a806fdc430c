//! Random numbers that spread load. They are not secret.

use std::hash::{BuildHasher, RandomState};

pub(crate) fn number() -> u32 {
    RandomState::new().hash_one(()) as u32
}
