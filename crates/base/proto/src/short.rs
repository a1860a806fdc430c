//! The first bytes of a message, before its data.

use std::ops::{Deref, DerefMut};

use crate::schema::VARINT;

/// Maximum number of bytes: enough for a response header with four long numbers.
const LEN_MAX: usize = 46;
/// Maximum length of a varint, in bytes.
const NUMBER_MAX: usize = 10;
/// The continuation bit of each of eight varint bytes.
const CONTINUED: u64 = 0x8080_8080_8080_8080;

/// A few bytes on the stack. Appending them to a growing buffer one by one would be slower than appending
/// them all at once.
#[derive(Clone, Copy, Debug)]
pub struct ShortBytes {
    /// Has room for a full varint beyond `LEN_MAX`, so that a varint can be written in one step.
    bytes: [u8; LEN_MAX + NUMBER_MAX],
    len: usize,
}

impl ShortBytes {
    /// Begins with `start`.
    ///
    /// # Panics
    /// May panic if there are more than 46 bytes. So may all functions that append bytes.
    #[inline]
    pub fn new<const N: usize>(start: [u8; N]) -> ShortBytes {
        let mut bytes = [0; LEN_MAX + NUMBER_MAX];
        bytes[..N].copy_from_slice(&start);
        ShortBytes { bytes, len: N }
    }

    /// Appends a byte.
    #[inline]
    pub fn push(&mut self, byte: u8) {
        self.bytes[self.len] = byte;
        self.len += 1;
    }

    /// Appends a number as a protobuf varint.
    #[inline]
    pub fn push_varint(&mut self, number: u64) {
        if number < 0x80 {
            return self.push(number as u8);
        }
        // Writing all ten bytes is faster than a loop. The length only grows by the bytes that the number needs.
        let [ninth, tenth] = [(number >> 56) as u8 | 0x80, (number >> 63) as u8];
        let spare = &mut self.bytes[self.len..self.len + NUMBER_MAX];
        spare[..8].copy_from_slice(&(split_sevens(number) | CONTINUED).to_le_bytes());
        spare[8..].copy_from_slice(&[ninth, tenth]);
        let len = (u64::BITS - number.leading_zeros()).div_ceil(7) as usize;
        spare[len - 1] &= 0x7f;
        self.len += len;
    }

    /// Appends a field with a number, which is omitted if it is 0.
    #[inline]
    pub(crate) fn push_field(&mut self, field: u32, number: u64) {
        if number != 0 {
            self.push_varint(u64::from(field) << 3 | u64::from(VARINT));
            self.push_varint(number);
        }
    }
}

/// Spreads the low 56 bits of a number over eight bytes, seven bits each, by halving the groups three times.
#[inline]
fn split_sevens(number: u64) -> u64 {
    let by_28 = number & 0x0fff_ffff | (number & 0x00ff_ffff_f000_0000) << 4;
    let by_14 = by_28 & 0x0000_3fff_0000_3fff | (by_28 & 0x0fff_c000_0fff_c000) << 2;
    by_14 & 0x007f_007f_007f_007f | (by_14 & 0x3f80_3f80_3f80_3f80) << 1
}

impl Deref for ShortBytes {
    type Target = [u8];

    #[inline]
    fn deref(&self) -> &[u8] {
        &self.bytes[..self.len]
    }
}

impl DerefMut for ShortBytes {
    #[inline]
    fn deref_mut(&mut self) -> &mut [u8] {
        &mut self.bytes[..self.len]
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn numbers_equal_those_of_prost() {
        for shift in 0..64 {
            for number in [1 << shift, (1 << shift) - 1, u64::MAX >> shift, 0x9e37_79b9_7f4a_7c15 >> shift] {
                let mut short = ShortBytes::new(*b"ab");
                short.push_varint(number);
                short.push(b'c');
                let mut wanted = b"ab".to_vec();
                prost::encoding::encode_varint(number, &mut wanted);
                wanted.push(b'c');
                assert_eq!(short[..], wanted);
            }
        }
    }
}
