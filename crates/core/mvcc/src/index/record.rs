//! The metadata of one change of a key, and how a key's newest change is packed into its leaf.

use std::ops::Deref;

use types::Revision;

/// One change of a key, without the key.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Record {
    /// The revision of its row. The sub revision is less than 2^32, which is validated when rows are read at startup.
    pub(crate) rev: Revision,
    /// Revision of the put that created the key; 0 for a tombstone.
    pub(crate) create_revision: i64,
    /// Number of puts since the key was created, up to this one; 0 for a tombstone.
    pub(crate) version: i64,
    /// Length of the encoded row in bytes; less than 2^31.
    pub(crate) row_len: u32,
    /// Whether the change deleted the key.
    pub(crate) tombstone: bool,
}

/// The payload of a leaf entry: the newest change, and the slot of the older ones.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Head {
    pub(super) record: Record,
    /// Slot of the older changes that are not compacted yet; `None` when there are none.
    pub(super) older: Option<u32>,
    /// The sum of [`stored_len`](crate::stored_len) over the older changes; 0 when there are none.
    pub(super) older_bytes: u64,
}

/// A packed [`Head`], stored on the stack.
pub(super) struct Payload {
    bytes: [u8; PAYLOAD_MAX],
    len: usize,
}

/// The last field of the longest payload begins after 40 bytes, and is written as a whole word.
const PAYLOAD_MAX: usize = 48;

impl Payload {
    /// Appends the lowest `width` bytes.
    #[inline]
    fn push(&mut self, value: u64, width: usize) {
        // The next number overwrites the rest of the word.
        let word = self.bytes[self.len..].first_chunk_mut().expect("there is room for the longest payload");
        *word = value.to_le_bytes();
        self.len += width;
    }
}

impl Deref for Payload {
    type Target = [u8];

    fn deref(&self) -> &[u8] {
        &self.bytes[..self.len]
    }
}

/// Removes a number of `width` bytes, at most 8, from the front of `bytes`.
#[inline]
fn take(bytes: &mut &[u8], width: usize) -> u64 {
    let word = bytes.first_chunk().map_or_else(|| last_word(bytes), |word| u64::from_le_bytes(*word));
    *bytes = &bytes[width..];
    word & u64::MAX.unbounded_shr(64 - 8 * width as u32)
}

/// The last bytes of a leaf, padded.
#[cold]
fn last_word(bytes: &[u8]) -> u64 {
    bytes.iter().rev().fold(0, |word, byte| word << 8 | u64::from(*byte))
}

/// Number of bytes that a number needs: 0 to 8.
#[inline]
fn width(value: u64) -> usize {
    (64 - value.leading_zeros() as usize).div_ceil(8)
}

// A payload begins with two bytes that describe the numbers after it: these flags, and three fields of four bits.
const TOMBSTONE: u64 = 1;
const HAS_OLDER: u64 = 1 << 1;
/// `sub` is not 0.
const HAS_SUB: u64 = 1 << 2;
/// `row_len` takes four bytes instead of two.
const LONG_ROW: u64 = 1 << 3;
/// Bit offset of the field with the width of the main revision.
const MAIN: u32 = 4;
/// Bit offset of the field with the width of the age: the main revision minus the create revision.
const AGE: u32 = 8;
/// Bit offset of the version field. A version up to [`VERSION_MAX`] is stored in the field itself; for a larger
/// version, the field holds that limit plus the version's width.
const VERSION: u32 = 12;
const VERSION_MAX: u64 = 7;
const FIELD_MASK: u64 = 15;
/// `older_bytes` takes two bytes after the slot. This value there means that it follows in a word of its own.
const LONG_HISTORY: u64 = u16::MAX as u64;

impl Head {
    /// The entry of a key without older changes.
    #[inline]
    pub(super) fn only(record: Record) -> Head {
        Head { record, older: None, older_bytes: 0 }
    }

    /// The packed form, which has 7 to 13 bytes for a store with up to a billion changes, and 6 more with older changes.
    ///
    /// Values read from disk may be arbitrary, so the age is computed with wrapping arithmetic, which `decode`
    /// reverses.
    pub(super) fn encode(&self) -> Payload {
        let record = &self.record;
        let main = record.rev.main as u64;
        let sub = record.rev.sub as u64;
        let age = main.wrapping_sub(record.create_revision as u64);
        let version = record.version as u64;
        let row_len = u64::from(record.row_len);
        let main_width = width(main);
        let age_width = width(age);
        let version_width = if version <= VERSION_MAX { 0 } else { width(version) };
        let version_field = if version <= VERSION_MAX { version } else { VERSION_MAX + version_width as u64 };
        let flag = |flag, is_set| if is_set { flag } else { 0 };
        let flags = flag(TOMBSTONE, record.tombstone)
            | flag(HAS_OLDER, self.older.is_some())
            | flag(HAS_SUB, sub != 0)
            | flag(LONG_ROW, row_len > u64::from(u16::MAX));
        let head = flags | (main_width as u64) << MAIN | (age_width as u64) << AGE | version_field << VERSION;
        let mut payload = Payload { bytes: [0; PAYLOAD_MAX], len: 0 };
        payload.push(head, 2);
        payload.push(row_len, row_len_width(flags));
        payload.push(main, main_width);
        payload.push(age, age_width);
        payload.push(version, version_width);
        if sub != 0 {
            payload.push(sub, 4);
        }
        if let Some(slot) = self.older {
            payload.push(u64::from(slot) | self.older_bytes.min(LONG_HISTORY) << 32, 6);
            if self.older_bytes >= LONG_HISTORY {
                payload.push(self.older_bytes, 8);
            }
        }
        payload
    }

    /// Reads what [`encode`](Head::encode) wrote. More bytes may follow.
    #[inline]
    pub(super) fn decode(payload: &[u8]) -> Head {
        let mut bytes = payload;
        let head = take(&mut bytes, 2);
        let field = |position: u32| head >> position & FIELD_MASK;
        let row_len = take(&mut bytes, row_len_width(head)) as u32;
        let main = take(&mut bytes, field(MAIN) as usize) as i64;
        let age = take(&mut bytes, field(AGE) as usize) as i64;
        let version = match field(VERSION).checked_sub(VERSION_MAX) {
            Some(width) if width > 0 => take(&mut bytes, width as usize),
            _ => field(VERSION),
        };
        let sub = if head & HAS_SUB == 0 { 0 } else { take(&mut bytes, 4) as i64 };
        let record = Record {
            rev: Revision { main, sub },
            create_revision: main.wrapping_sub(age),
            version: version as i64,
            row_len,
            tombstone: head & TOMBSTONE != 0,
        };
        if head & HAS_OLDER == 0 {
            return Head::only(record);
        }
        let word = take(&mut bytes, 6);
        let older_bytes = if word >> 32 == LONG_HISTORY { take(&mut bytes, 8) } else { word >> 32 };
        Head { record, older: Some(word as u32), older_bytes }
    }
}

fn row_len_width(flags: u64) -> usize {
    if flags & LONG_ROW == 0 { 2 } else { 4 }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    proptest! {
        #[test]
        fn comes_back(
            main in 0..=i64::MAX, sub in 0..=i64::from(u32::MAX), create_revision in any::<i64>(), version in any::<i64>(),
            row_len in 0..1_u32 << 31, tombstone in any::<bool>(), older in proptest::option::of(any::<u32>()),
            older_bytes in prop_oneof![0..LONG_HISTORY, LONG_HISTORY - 1..LONG_HISTORY + 2, any::<u64>()],
        ) {
            let rev = Revision { main, sub };
            let older_bytes = older.map_or(0, |_| older_bytes);
            let head = Head { record: Record { rev, create_revision, version, row_len, tombstone }, older, older_bytes };
            let payload = head.encode();
            prop_assert_eq!(Head::decode(&payload), head);
            prop_assert_eq!(Head::decode(&[&payload, &[0xff; 9][..]].concat()), head);
        }
    }

    #[test]
    fn the_common_case_is_small() {
        let rev = Revision { main: 1_000_000, sub: 0 };
        let record = Record { rev, create_revision: 900_000, version: 3, row_len: 600, tombstone: false };
        let len = Head::only(record).encode().len();
        assert!(len <= 10, "{len}");
    }
}
