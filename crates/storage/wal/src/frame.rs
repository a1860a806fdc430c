//! Frames and their records, byte by byte (docs/format/wal.md).
//!
//! A frame consists of a length word of 8 bytes, a `walpb.Record`, and zeros up to a multiple of 8. Only the
//! exact form that etcd writes is accepted. A strict reader thus also finds damage in bytes that no checksum
//! covers.

use cipher::RecordKey;
use proto::ShortBytes;

use crate::limits::RECORD_BYTES_MAX;

/// Bytes of the length word.
pub(crate) const WORD_BYTES: usize = 8;
/// Maximum size of a frame header: length word, type, crc, and tag and length of the data.
pub(crate) const HEAD_BYTES_MAX: usize = WORD_BYTES + 2 + 6 + 1 + 10;

/// The types of records (contract/semantics.md 14.9).
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[repr(u8)]
pub enum RecordKind {
    /// The member that wrote the log. It is the second record of each segment.
    Metadata = 1,
    /// A `raftpb.Entry`.
    Entry = 2,
    /// A `raftpb.HardState`.
    HardState = 3,
    /// The running checksum. It is the first record of each segment.
    Crc = 4,
    /// A `walpb.Snapshot`.
    Snapshot = 5,
    /// Names the key of the following records of its segment. Only in an encrypted log.
    Key = 6,
}

impl RecordKind {
    /// The kind with this number.
    pub fn from_number(number: u8) -> Option<RecordKind> {
        [
            RecordKind::Metadata,
            RecordKind::Entry,
            RecordKind::HardState,
            RecordKind::Crc,
            RecordKind::Snapshot,
            RecordKind::Key,
        ]
        .into_iter()
        .find(|kind| *kind as u8 == number)
    }
}

/// The content of a length word: the length of the record and of the padding, in bytes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Word {
    pub(crate) record: u64,
    pub(crate) pad: u64,
}

impl Word {
    /// The length word for a record of `record` bytes.
    pub(crate) fn for_record(record: u64) -> Word {
        Word { record, pad: record.wrapping_neg() % 8 }
    }

    /// Bytes of the whole frame.
    pub(crate) fn frame(self) -> u64 {
        WORD_BYTES as u64 + self.record + self.pad
    }

    fn number(self) -> u64 {
        let top = if self.pad == 0 { 0 } else { 0x80 | self.pad };
        top << 56 | self.record
    }

    /// Parses a length word other than 0; `None` if no writer could have produced it.
    pub(crate) fn parse(number: u64) -> Option<Word> {
        let word = Word::for_record(number & (u64::MAX >> 8));
        (number == word.number() && (1..=RECORD_BYTES_MAX).contains(&word.record)).then_some(word)
    }
}

/// The fields of a record, and the position of its data.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Head {
    pub(crate) kind: RecordKind,
    pub(crate) crc: u32,
    /// Bytes of the record before the data.
    pub(crate) data_start: usize,
    /// Bytes of the data.
    pub(crate) data_len: u64,
}

impl Head {
    /// Bytes of the record.
    pub(crate) fn record_len(&self) -> u64 {
        self.data_start as u64 + self.data_len
    }

    /// Parses the start of a record; the data need not be there. Because the data is the last field, this
    /// gives the length of the record independently of the length word.
    pub(crate) fn parse(record: &[u8]) -> Option<Head> {
        let [0x08, kind, 0x10, rest @ ..] = record else { return None };
        let kind = RecordKind::from_number(*kind)?;
        let (crc, crc_len) = varint(rest)?;
        let crc = u32::try_from(crc).ok()?;
        let mut data_start = 3 + crc_len;
        // Only crc records have no data.
        let data_len = if kind == RecordKind::Crc {
            0
        } else {
            let [0x1a, rest @ ..] = &record[data_start..] else { return None };
            let (data_len, len_len) = varint(rest)?;
            data_start += 1 + len_len;
            data_len
        };
        (data_len <= RECORD_BYTES_MAX).then_some(Head { kind, crc, data_start, data_len })
    }
}

/// Header and data of a complete frame; `None` when the bytes are not exactly one frame.
pub(crate) fn frame_parts(frame: &[u8]) -> Option<(Head, &[u8])> {
    let word = Word::parse(u64::from_le_bytes(frame.get(..WORD_BYTES)?.try_into().ok()?))?;
    let (record, pad) = frame[WORD_BYTES..].split_at_checked(word.record as usize)?;
    let head = Head::parse(&record[..record.len().min(HEAD_BYTES_MAX)])?;
    let whole =
        pad.len() as u64 == word.pad && pad.iter().all(|b| *b == 0) && head.record_len() == word.record;
    whole.then(|| (head, &record[head.data_start..]))
}

/// A varint in its shortest form, and its length.
pub(crate) fn varint(bytes: &[u8]) -> Option<(u64, usize)> {
    let mut value = 0;
    for (i, byte) in bytes.iter().take(10).enumerate() {
        value |= u64::from(byte & 0x7f) << (7 * i);
        if byte & 0x80 == 0 {
            let shortest = i == 0 || *byte != 0;
            let fits = i < 9 || *byte == 1;
            return (shortest && fits).then_some((value, i + 1));
        }
    }
    None
}

/// Encodes frames into a reused buffer, and updates the running checksum.
#[derive(Debug)]
pub(crate) struct Encoder {
    pub(crate) buffer: Vec<u8>,
    /// CRC32C of the data of all records so far, one after the other.
    pub(crate) crc: u32,
    /// The key of [`Encoder::content`]; `None` in an unencrypted log, and before the first key record.
    pub(crate) key: Option<RecordKey>,
    /// Reused for the encrypted part of a record.
    pub(crate) encrypted: Vec<u8>,
}

impl Encoder {
    pub(crate) fn new(crc: u32) -> Encoder {
        Encoder { buffer: Vec::new(), crc, key: None, encrypted: Vec::new() }
    }

    /// Appends a frame. Its data consists of two parts, which may be empty. Returns the position of the frame
    /// in the buffer.
    pub(crate) fn record(&mut self, kind: RecordKind, data: [&[u8]; 2]) -> usize {
        self.crc = data.iter().fold(self.crc, |crc, part| crc32c::crc32c_append(crc, part));
        let data_len = data[0].len() + data[1].len();
        let mut head = ShortBytes::new([0, 0, 0, 0, 0, 0, 0, 0, 0x08, kind as u8, 0x10]);
        head.push_varint(self.crc.into());
        if kind != RecordKind::Crc {
            head.push(0x1a);
            head.push_varint(data_len as u64);
        }
        let word = Word::for_record((head.len() - WORD_BYTES + data_len) as u64);
        head[..WORD_BYTES].copy_from_slice(&word.number().to_le_bytes());

        let start = self.buffer.len();
        let end = start + word.frame() as usize;
        self.buffer.reserve(end - start);
        self.buffer.extend_from_slice(&head);
        data.iter().for_each(|part| self.buffer.extend_from_slice(part));
        self.buffer.resize(end, 0);
        start
    }
}

#[cfg(test)]
mod tests {
    use prost::Message;
    use proto::walpb;

    use super::*;

    #[test]
    fn frames_equal_those_of_protobuf() {
        let mut encoder = Encoder::new(0);
        let mut short_crcs = 0;
        for i in 0..2000usize {
            let data = vec![i as u8; i % 40 + 1];
            let start = encoder.record(RecordKind::Entry, data.split_at(data.len().min(i % 3)).into());
            let frame = encoder.buffer[start..].to_vec();
            let message =
                walpb::Record { r#type: Some(2), crc: Some(encoder.crc), data: Some(data.clone().into()) };
            let record = message.encode_to_vec();
            let word = Word::parse(u64::from_le_bytes(frame[..8].try_into().unwrap())).unwrap();
            assert_eq!(word.frame(), frame.len() as u64);
            assert_eq!(frame.len() % 8, 0);
            assert_eq!(frame[8..8 + word.record as usize], record);
            let head = Head::parse(&frame[8..]).unwrap();
            assert_eq!(head.record_len(), record.len() as u64);
            assert_eq!((head.kind, head.crc), (RecordKind::Entry, encoder.crc));
            assert_eq!(record[head.data_start..], data);
            short_crcs += usize::from(encoder.crc < 1 << 28);
        }
        assert!(short_crcs > 20, "short checksums must be among the cases");
    }

    #[test]
    fn the_first_record_equals_that_of_etcd() {
        let mut encoder = Encoder::new(0);
        encoder.record(RecordKind::Crc, [&[], &[]]);
        assert_eq!(encoder.buffer[..], [4, 0, 0, 0, 0, 0, 0, 0x84, 0x08, 4, 0x10, 0, 0, 0, 0, 0]);
    }

    #[test]
    fn words_in_other_forms_are_refused() {
        for record in 1..100 {
            let word = Word::for_record(record);
            assert_eq!(Word::parse(word.number()), Some(word));
            for bit in 56..64 {
                assert_eq!(Word::parse(word.number() ^ 1 << bit), None, "bit {bit} of {record}");
            }
        }
        assert_eq!(Word::parse(Word::for_record(RECORD_BYTES_MAX + 8).number()), None);
    }

    #[test]
    fn heads_in_other_forms_are_refused() {
        for bad in [
            &[][..],
            &[0x08, 2],
            &[0x08, 7, 0x10, 0, 0x1a, 0],
            &[0x10, 0, 0x08, 2, 0x1a, 0],
            &[0x08, 2, 0x10, 0x80, 0x00, 0x1a, 0],
            &[0x08, 2, 0x10, 0xff, 0xff, 0xff, 0xff, 0x1f, 0x1a, 0],
            &[0x08, 2, 0x10, 0, 0x22, 0],
            &[0x08, 2, 0x10, 0, 0x1a, 0xff, 0xff, 0xff, 0xff, 0xff, 0xff, 0xff, 0xff, 0xff, 0x01],
        ] {
            assert_eq!(Head::parse(bad), None, "{bad:x?}");
        }
    }
}
