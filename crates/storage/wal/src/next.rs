//! Reads and verifies one frame.

use std::io;

use bytes::Bytes;
use cipher::{RecordKey, TAG_BYTES};
use types::raft::EntryKind;

use crate::{
    frame::{Head, RecordKind, Word, frame_parts},
    record::{Record, decode_entry},
    side::Row,
    window::Window,
};

/// The content of a segment at some position.
pub(crate) enum Next {
    /// No more records: zeros, or the end of the file.
    End,
    Frame(Frame),
    Bad(String),
}

pub(crate) struct Frame {
    pub(crate) end: u64,
    /// The running checksum.
    pub(crate) crc: u32,
    pub(crate) record: Record,
    /// CRC32C of the whole frame.
    frame_crc: u32,
}

/// Reads and verifies the frame at `offset`. `chain` is the running checksum before it, and `key` is the key from
/// the last key record.
pub(crate) fn next(
    window: &mut Window,
    offset: u64,
    chain: Option<u32>,
    key: Option<&RecordKey>,
) -> io::Result<Next> {
    next_after(window, offset, chain, key, None, 0)
}

/// Like [`next`], for a frame that `row` may describe. If it does, the checksum of the frame proves that it
/// is the one that was written, and the data is not checked separately. So pass `row` only if the previous frame was
/// also confirmed by a row. Normal entries up to index `known` are returned without their payload.
pub(crate) fn next_after(
    window: &mut Window,
    offset: u64,
    chain: Option<u32>,
    key: Option<&RecordKey>,
    row: Option<&Row>,
    known: u64,
) -> io::Result<Next> {
    let remaining = window.len() - offset;
    let Some(number) = window.number(offset)? else {
        let zeros = window.is_zero(offset, window.len())?;
        return Ok(if zeros {
            Next::End
        } else {
            Next::Bad("the file ends inside a length word".to_owned())
        });
    };
    if number == 0 {
        return Ok(Next::End);
    }
    let Some(word) = Word::parse(number) else {
        return Ok(Next::Bad(format!("the length word {number:016x} is invalid")));
    };
    if word.frame() > remaining {
        return Ok(Next::Bad(format!(
            "the frame needs {} bytes, but only {remaining} are left",
            word.frame()
        )));
    }
    let frame = window.bytes(offset, word.frame())?;
    let frame_crc = crc32c::crc32c(frame);
    let Some((head, data)) = frame_parts(frame) else {
        return Ok(Next::Bad("the frame does not contain a valid record".to_owned()));
    };
    let is_named = row
        .is_some_and(|row| (row.offset, u64::from(row.length), row.crc) == (offset, word.frame(), frame_crc));
    if !is_named && let Some(what) = mismatch(&head, data, chain) {
        return Ok(Next::Bad(what));
    }
    let record = match (head.kind, key) {
        (kind, Some(key)) if kind.is_content() => match decrypt(key, offset, kind, data, known) {
            None => {
                return Ok(Next::Bad(format!("the authentication tag of the {kind:?} record is invalid")));
            }
            record => record,
        },
        (RecordKind::Entry, _) => decode_entry(data, known).map(Record::Entry),
        (kind, _) => Record::decode(kind, head.crc, data),
    };
    let Some(record) = record else {
        return Ok(Next::Bad(format!("the record is not a valid {:?}", head.kind)));
    };
    Ok(Next::Frame(Frame { end: offset + word.frame(), crc: head.crc, record, frame_crc }))
}

/// Describes how the checksum of a record contradicts the running checksum; `None` if it does not.
fn mismatch(head: &Head, data: &[u8], chain: Option<u32>) -> Option<String> {
    let wanted = match (head.kind, chain) {
        // The first record begins the running checksum.
        (RecordKind::Crc, None) => return None,
        (RecordKind::Crc, Some(chain)) => chain,
        (_, None) => return Some("a record comes before the first checksum".to_owned()),
        (_, Some(chain)) => crc32c::crc32c_append(chain, data),
    };
    (wanted != head.crc)
        .then(|| format!("walpb: crc mismatch: expected: {:x} computed: {wanted:x}", head.crc))
}

pub(crate) fn row_of(frame: &Frame, offset: u64) -> Row {
    let (index, term) = frame.record.position();
    let length = (frame.end - offset) as u32;
    Row { offset, kind: frame.record.kind(), length, crc: frame.frame_crc, index, term }
}

/// Verifies and decodes the record with `data` at `offset`; `None` when it is not authentic. Normal entries up
/// to index `known` are returned without their payload, which is never used and therefore not verified.
pub(crate) fn decrypt(
    key: &RecordKey,
    offset: u64,
    kind: RecordKind,
    data: &[u8],
    known: u64,
) -> Option<Record> {
    let (body, tag) = data.split_last_chunk::<TAG_BYTES>()?;
    if kind != RecordKind::Entry {
        return key.open(offset, kind as u8, body, &mut [], *tag).then(|| Record::decode(kind, 0, body))?;
    }
    let mut entry = decode_entry(body, known)?;
    let payload = std::mem::take(&mut entry.data);
    if entry.index > known || entry.kind != EntryKind::Normal {
        let mut payload = Vec::from(payload);
        let clear = &body[..body.len() - payload.len()];
        entry.data = key.open(offset, kind as u8, clear, &mut payload, *tag).then(|| Bytes::from(payload))?;
    }
    Some(Record::Entry(entry))
}
