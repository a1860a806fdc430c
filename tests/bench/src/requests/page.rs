//! Reads a page of a list as it arrives, and keeps only what the request for the next page needs. Decoding
//! all rows would take longer than the server needs to send them.

use anyhow::{Result, ensure};
use prost::{Message, encoding::decode_varint};
use proto::etcdserverpb::RangeResponse;

use crate::client::PREFIX;

/// The tag of `RangeResponse.kvs`.
const ROW: u8 = 0x12;
/// The wire type of a field with a length. All other fields of a `RangeResponse` are varints.
const HAS_LENGTH: u8 = 2;

/// The part of a reply that has arrived.
#[derive(Default)]
pub(super) struct Page {
    /// The number of rows.
    pub(super) rows: usize,
    /// Bytes of the message's prefix that were skipped.
    skipped: usize,
    /// The beginning of an incomplete field.
    begun: Vec<u8>,
    last_row: Vec<u8>,
    /// The fields that are not rows.
    others: Vec<u8>,
}

impl Page {
    /// Parses the next bytes of the reply.
    pub(super) fn feed(&mut self, bytes: &[u8]) -> Result<()> {
        let (prefix, mut bytes) = bytes.split_at(bytes.len().min(PREFIX - self.skipped));
        self.skipped += prefix.len();
        while !self.begun.is_empty() && !bytes.is_empty() {
            let missing = field_len(&self.begun).map_or(1, |len| len - self.begun.len());
            let (more, rest) = bytes.split_at(missing.min(bytes.len()));
            let mut begun = std::mem::take(&mut self.begun);
            begun.extend_from_slice(more);
            self.take_fields(&begun)?;
            bytes = rest;
        }
        self.take_fields(bytes)
    }

    fn take_fields(&mut self, mut bytes: &[u8]) -> Result<()> {
        let mut last_row = None;
        while let Some((field, rest)) = field_len(bytes).and_then(|len| bytes.split_at_checked(len)) {
            ensure!([0, HAS_LENGTH].contains(&(field[0] & 7)), "a field of a list has the tag {}", field[0]);
            if field[0] == ROW {
                self.rows += 1;
                last_row = Some(field);
            } else {
                self.others.extend_from_slice(field);
            }
            bytes = rest;
        }
        if let Some(row) = last_row {
            row.clone_into(&mut self.last_row);
        }
        self.begun.extend_from_slice(bytes);
        Ok(())
    }

    /// The decoded reply, with only its last row.
    pub(super) fn with_last_row(self) -> Result<RangeResponse> {
        ensure!(self.begun.is_empty(), "a list ends in the middle of a field");
        Ok(RangeResponse::decode(&[self.others, self.last_row].concat()[..])?)
    }
}

/// The length of the first field in `bytes`; `None` if more bytes are needed to determine it.
fn field_len(bytes: &[u8]) -> Option<usize> {
    let (tag, mut rest) = bytes.split_first()?;
    let number = decode_varint(&mut rest).ok()?;
    let head = bytes.len() - rest.len();
    Some(if tag & 7 == HAS_LENGTH { head.saturating_add(number as usize) } else { head })
}

#[cfg(test)]
mod tests {
    use proto::{etcdserverpb::ResponseHeader, mvccpb::KeyValue};

    use super::*;

    #[test]
    fn pieces_of_any_size_give_the_same_page() {
        let row = |n: u8| KeyValue { key: vec![n].into(), value: vec![n; 200].into(), ..KeyValue::default() };
        let header = Some(ResponseHeader { revision: 700, ..ResponseHeader::default() });
        let whole = RangeResponse { header, kvs: (1..=5).map(row).collect(), more: true, count: 1000 };
        let bytes = [vec![0; PREFIX], whole.encode_to_vec()].concat();
        for size in [1, 2, 3, 100, 211, bytes.len()] {
            let mut page = Page::default();
            bytes.chunks(size).for_each(|piece| page.feed(piece).unwrap());
            assert_eq!(page.rows, 5);
            assert_eq!(page.with_last_row().unwrap(), RangeResponse { kvs: vec![row(5)], ..whole.clone() });
        }
    }
}
