//! The CRC-32C of each leaf's keys and values, in memory. With these, a hash over a bucket need not read the leaves.

use std::sync::{Mutex, MutexGuard};

use os::IgnorePoison;

use crate::{format::PageId, page::Page};

/// Leaves from this page on have no sum, so that the table takes at most 3 MiB.
const PAGES_MAX: PageId = 1 << 18;

/// The polynomial of CRC-32C. As in a CRC, the highest bit is the coefficient of x^0.
const POLYNOMIAL: u32 = 0x82f6_3b78;
/// Element `n` is x^(8 * 2^n), which moves a CRC past 2^n bytes.
const SHIFTS: [u32; 32] = {
    let mut shifts = [1 << (31 - 8); 32];
    let mut n = 1;
    while n < shifts.len() {
        shifts[n] = multiply(shifts[n - 1], shifts[n - 1]);
        n += 1;
    }
    shifts
};

/// The product of two polynomials, modulo [`POLYNOMIAL`].
const fn multiply(mut left: u32, mut right: u32) -> u32 {
    let mut product = 0;
    while left != 0 {
        product ^= right * (left >> 31);
        right = (right >> 1) ^ (POLYNOMIAL * (right & 1));
        left <<= 1;
    }
    product
}

/// Stands for the keys and values of a leaf: first key, first value, second key, and so on.
#[derive(Clone, Copy, Debug, Default)]
pub struct LeafSum {
    crc: u32,
    /// In bytes; 0 marks an unknown sum in the table.
    len: u32,
    entries: u16,
}

impl LeafSum {
    fn of(bytes: &[u8], entries: usize) -> Option<LeafSum> {
        let (len, entries) = (u32::try_from(bytes.len()).ok()?, u16::try_from(entries).ok()?);
        Some(LeafSum { crc: crc32c::crc32c(bytes), len, entries })
    }

    /// The number of keys.
    pub fn entries(self) -> usize {
        self.entries.into()
    }

    /// The length of the keys and values.
    pub fn bytes(self) -> usize {
        self.len as usize
    }

    /// What `crc32c_append` returns for these bytes. `crc32c_combine` does the same, but builds its tables in each call,
    /// which takes longer than to read a leaf.
    pub fn append_to(self, crc: u32) -> u32 {
        let shifts = SHIFTS.iter().enumerate().filter(|(n, _)| self.len >> n & 1 == 1);
        shifts.fold(crc, |crc, (_, shift)| multiply(crc, *shift)) ^ self.crc
    }
}

/// Sums by page number, usable on any thread. Like the cache, it relies on the writer to record each page that it
/// rewrites, before a reader can reach it.
#[derive(Debug, Default)]
pub(crate) struct LeafSums(Mutex<Vec<LeafSum>>);

impl LeafSums {
    fn table(&self) -> MutexGuard<'_, Vec<LeafSum>> {
        self.0.lock().ignore_poison()
    }

    pub(crate) fn has_room_for(id: PageId) -> bool {
        id < PAGES_MAX
    }

    pub(crate) fn find(&self, id: PageId) -> Option<LeafSum> {
        self.table().get(id as usize).copied().filter(|sum| sum.len > 0)
    }

    /// Replaces what was known about this page number. Returns the sum, if the page is a leaf that can have one.
    pub(crate) fn record(&self, page: &Page) -> Option<LeafSum> {
        if !LeafSums::has_room_for(page.id()) {
            return None;
        }
        let sum = page.entry_bytes().and_then(|bytes| LeafSum::of(bytes, page.count()));
        let (mut table, index) = (self.table(), page.id() as usize);
        let len = table.len().max(index + 1);
        table.resize(len, LeafSum::default());
        table[index] = sum.unwrap_or_default();
        sum
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_sum_is_appended_like_its_bytes() {
        let bytes: Vec<u8> = (0..300_000_u32).map(|n| (n.wrapping_mul(n) >> 3) as u8).collect();
        for len in (0..70).chain([4095, 4096, 65_537, bytes.len()]) {
            for crc in [0, 1, 0x8000_0000, 0xdead_beef] {
                let appended = LeafSum::of(&bytes[..len], 1).unwrap().append_to(crc);
                assert_eq!(appended, crc32c::crc32c_append(crc, &bytes[..len]), "{len} bytes after {crc:x}");
            }
        }
    }
}
