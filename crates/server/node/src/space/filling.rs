//! The content of the reserve on file systems that do not allocate space in advance. With compression (the
//! default in ZFS since 2.2), zeros take no space, and with deduplication, equal blocks are stored only once.

use vfs::File;

/// Bytes that are read to check the content of a reserve.
const SAMPLE_BYTES: usize = 4096;

/// The `len` bytes at offset `at` of the reserve, both multiples of eight: the output of SplitMix64.
pub(super) fn bytes(at: u64, len: u64) -> Vec<u8> {
    let words = at / 8..(at + len).div_ceil(8);
    let mut bytes: Vec<u8> = words.flat_map(|word| mixed(word).to_le_bytes()).collect();
    bytes.truncate(len as usize);
    bytes
}

fn mixed(word: u64) -> u64 {
    let mut z = (word + 1).wrapping_mul(0x9e37_79b9_7f4a_7c15);
    z = (z ^ (z >> 30)).wrapping_mul(0xbf58_476d_1ce4_e5b9);
    z = (z ^ (z >> 27)).wrapping_mul(0x94d0_49bb_1331_11eb);
    z ^ (z >> 31)
}

/// Whether a reserve of that length consists of zeros, as earlier releases wrote it, and occupies no disk space.
pub(super) fn takes_no_room(file: &dyn File, len: u64) -> bool {
    let mut sample = vec![0; SAMPLE_BYTES.min(len as usize)];
    let read = file.read_exact_at(&mut sample, 0).is_ok();
    read && len > 0 && sample.iter().all(|byte| *byte == 0) && !file.allocate(0, len).is_ok_and(|taken| taken)
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use super::*;

    #[test]
    fn no_block_is_repeated_and_pieces_fit_together() {
        let whole = bytes(0, 1 << 20);
        assert_eq!(whole[4096..12_288], bytes(4096, 8192));
        let blocks: BTreeSet<&[u8]> = whole.chunks(512).collect();
        assert_eq!(blocks.len(), (1 << 20) / 512);
        // All byte values are about equally frequent, so the content cannot be compressed.
        let mut counts = [0_u32; 256];
        whole.iter().for_each(|byte| counts[usize::from(*byte)] += 1);
        assert!(counts.iter().all(|count| (3700..4500).contains(count)), "{counts:?}");
    }
}
