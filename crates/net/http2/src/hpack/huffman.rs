//! The Huffman code of RFC 7541, appendix B. It is canonical: codes of the same length are consecutive, in
//! the order of their bytes, so the lengths define the whole code.

/// Length of the code of each byte, in bits.
#[rustfmt::skip]
const BITS: [u8; 256] = [
    13, 23, 28, 28, 28, 28, 28, 28, 28, 24, 30, 28, 28, 30, 28, 28, 28, 28, 28, 28, 28, 28, 30, 28, 28, 28, 28, 28, 28, 28, 28, 28,
    6, 10, 10, 12, 13, 6, 8, 11, 10, 10, 8, 11, 8, 6, 6, 6, 5, 5, 5, 6, 6, 6, 6, 6, 6, 6, 7, 8, 15, 6, 12, 10,
    13, 6, 7, 7, 7, 7, 7, 7, 7, 7, 7, 7, 7, 7, 7, 7, 7, 7, 7, 7, 7, 7, 7, 7, 8, 7, 8, 13, 19, 13, 14, 6,
    15, 5, 6, 5, 6, 5, 6, 6, 6, 5, 7, 7, 6, 6, 6, 5, 6, 7, 6, 5, 5, 6, 7, 7, 7, 7, 7, 15, 11, 14, 13, 28,
    20, 22, 20, 20, 22, 22, 22, 23, 22, 23, 23, 23, 23, 23, 24, 23, 24, 24, 22, 23, 24, 23, 23, 23, 23, 21, 22, 23, 22, 23, 23, 24,
    22, 21, 20, 22, 22, 23, 23, 21, 23, 22, 22, 24, 21, 22, 23, 23, 21, 21, 22, 21, 23, 22, 23, 23, 20, 22, 22, 22, 23, 22, 22, 23,
    26, 26, 20, 19, 22, 23, 22, 25, 26, 26, 26, 27, 27, 26, 24, 25, 19, 21, 26, 27, 27, 26, 27, 24, 21, 21, 26, 26, 28, 27, 27, 27,
    20, 24, 20, 21, 22, 21, 21, 23, 22, 22, 25, 25, 24, 24, 26, 23, 26, 27, 26, 26, 27, 27, 27, 27, 27, 28, 27, 27, 27, 27, 27, 26,
];

const BITS_MAX: usize = 30;

/// All codes of one length.
#[derive(Clone, Copy)]
struct Class {
    bits: u32,
    /// The first code and the end of the range (exclusive), both left-aligned in 32 bits.
    start: u32,
    end: u32,
    /// Position of their bytes in [`ORDERED`].
    first: usize,
}

/// All bytes, ordered by their codes.
const ORDERED: [u8; 256] = {
    let mut ordered = [0; 256];
    let mut at = 0;
    let mut bits = 1;
    while bits <= BITS_MAX {
        let mut byte = 0;
        while byte < 256 {
            if BITS[byte] as usize == bits {
                ordered[at] = byte as u8;
                at += 1;
            }
            byte += 1;
        }
        bits += 1;
    }
    ordered
};

/// Classes by length. A length without codes has an empty range.
const CLASSES: [Class; BITS_MAX] = {
    let mut classes = [Class { bits: 0, start: 0, end: 0, first: 0 }; BITS_MAX];
    let mut start = 0_u32;
    let mut first = 0;
    let mut bits = 1;
    while bits <= BITS_MAX {
        let mut count = 0;
        let mut byte = 0;
        while byte < 256 {
            if BITS[byte] as usize == bits {
                count += 1;
            }
            byte += 1;
        }
        let end = start + (count << (32 - bits));
        classes[bits - 1] = Class { bits: bits as u32, start, end, first };
        start = end;
        first += count as usize;
        bits += 1;
    }
    classes
};

/// Appends the decoded bytes, at most `8 / 5` times as many. Returns `false` when the code is invalid.
#[must_use]
pub(super) fn decode(coded: &[u8], out: &mut Vec<u8>) -> bool {
    out.reserve(coded.len() * 8 / 5);
    // Unread bits, aligned to the top, and their number.
    let mut bits = 0_u64;
    let mut have = 0_u32;
    let mut rest = coded.iter();
    loop {
        while have <= 56
            && let Some(byte) = rest.next()
        {
            bits |= u64::from(*byte) << (56 - have);
            have += 8;
        }
        let window = (bits >> 32) as u32;
        // The shortest code has five bits.
        match CLASSES[4..].iter().find(|class| window < class.end) {
            Some(class) if class.bits <= have => {
                let number = (window - class.start) >> (32 - class.bits);
                out.push(ORDERED[class.first + number as usize]);
                bits <<= class.bits;
                have -= class.bits;
            }
            // Valid padding consists of fewer than eight 1 bits.
            _ => return have < 8 && bits.count_ones() == have && bits.leading_ones() == have,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// A simple encoder for the tests, which works bit by bit.
    fn encode(text: &[u8]) -> Vec<u8> {
        let mut bits = Vec::new();
        for byte in text {
            let len = u32::from(BITS[usize::from(*byte)]);
            let class = CLASSES[len as usize - 1];
            let index = ORDERED[class.first..].iter().position(|other| other == byte).unwrap() as u32;
            let code = (class.start >> (32 - len)) + index;
            bits.extend((0..len).rev().map(|bit| code >> bit & 1));
        }
        bits.resize(bits.len().next_multiple_of(8), 1);
        bits.chunks(8).map(|byte| byte.iter().fold(0, |all, bit| all << 1 | *bit as u8)).collect()
    }

    fn decoded(coded: &[u8]) -> Option<Vec<u8>> {
        let mut out = Vec::new();
        decode(coded, &mut out).then_some(out)
    }

    #[test]
    fn examples_of_the_rfc() {
        // RFC 7541, C.4.1, C.6.1 and C.6.3.
        let host = [0xf1, 0xe3, 0xc2, 0xe5, 0xf2, 0x3a, 0x6b, 0xa0, 0xab, 0x90, 0xf4, 0xff];
        assert_eq!(decoded(&host).unwrap(), b"www.example.com");
        assert_eq!(decoded(&[0x64, 0x02]).unwrap(), b"302");
        assert_eq!(decoded(&[0x9b, 0xd9, 0xab]).unwrap(), b"gzip");
        assert_eq!(decoded(&[]).unwrap(), b"");
    }

    #[test]
    fn every_byte_round_trips() {
        let all: Vec<u8> = (0..=255).collect();
        assert_eq!(decoded(&encode(&all)).unwrap(), all);
        for byte in 0..=255 {
            assert_eq!(decoded(&encode(&[byte])).unwrap(), [byte]);
        }
    }

    #[test]
    fn invalid_codes_are_refused() {
        // A whole byte of padding, padding with a zero in it, and the end-of-string code.
        for broken in [&[0xff][..], &[0b0000_0110], &[0xff, 0xff, 0xff, 0xff, 0xff]] {
            assert_eq!(decoded(broken), None, "{broken:?}");
        }
    }
}
