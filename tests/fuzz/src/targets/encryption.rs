//! Fuzzes the key ring. Blocks and records need no target, because they are authenticated before anything
//! else reads them.

use std::{path::Path, sync::Arc};

use cipher::{KeySource, Keys, LocalKeys};
use vfs::SimDisk;

use super::disk::disk;
use crate::{Target, meter};

const RING: &str = "/member/keyring";

pub(crate) const KEY_RING: Target = Target {
    name: "key-ring",
    what: "a key ring with a corrected checksum: read and unwrapped",
    run,
    seeds,
    memory,
    len_max: 4 << 10,
};

/// Covers the file, plus one annotation in a map for every eight bytes.
fn memory(input: &[u8]) -> usize {
    24 * input.len() + (64 << 10)
}

fn source() -> KeySource {
    KeySource::new(Arc::new(LocalKeys::new([1; 32], Vec::new(), cipher::system_randomness())))
}

fn run(input: &[u8]) {
    let disk = meter::unmeasured(|| disk(&[(RING, &[input, &crc32c::crc32c(input).to_le_bytes()].concat())]));
    if let Ok(Some(keys)) = Keys::load(Arc::new(disk), Path::new("/member"), source()) {
        assert_eq!(keys.status().data_key, keys.current());
    }
}

fn seeds() -> Vec<Vec<u8>> {
    let disk = SimDisk::new();
    let keys = Keys::generate(Arc::new(disk.clone()), Path::new("/member"), source(), 1).unwrap();
    keys.rotate(2).unwrap();
    let ring = disk.contents(Path::new(RING)).unwrap();
    vec![ring[..ring.len() - 4].to_vec()]
}
