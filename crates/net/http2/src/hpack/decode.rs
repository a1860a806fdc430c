//! Decodes header blocks.

use std::collections::VecDeque;

use bytes::Bytes;

use super::{
    huffman,
    table::{ENTRY_OVERHEAD, SIZE_DEFAULT, STATIC},
};

/// A field with its name and value.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Field {
    /// In lower case if the sender follows the standard, which is not checked here.
    pub name: Bytes,
    /// Arbitrary bytes.
    pub value: Bytes,
}

impl Field {
    /// The field's size as RFC 7541 counts it, for the table and for header limits.
    pub fn size(&self) -> usize {
        self.name.len() + self.value.len() + ENTRY_OVERHEAD
    }
}

/// The block cannot be decoded. The tables of both ends now differ, so the connection must end.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error("a header block cannot be decoded")]
pub struct Malformed;

/// The decoder's table of earlier fields.
#[derive(Debug)]
pub struct Decoder {
    /// Newest first.
    entries: VecDeque<Field>,
    /// Size of all entries, in bytes.
    size: usize,
    size_max: usize,
    /// How many entries were ever added.
    added: u64,
    changes: u64,
}

impl Default for Decoder {
    fn default() -> Decoder {
        Decoder { entries: VecDeque::new(), size: 0, size_max: SIZE_DEFAULT, added: 0, changes: 0 }
    }
}

impl Decoder {
    /// Counts changes of the table. While the count is unchanged, equal blocks decode to equal fields.
    pub fn changes(&self) -> u64 {
        self.changes
    }

    /// Calls `each` with the fields of a block, in order.
    ///
    /// # Errors
    /// Fails if the block is malformed. `each` may already have been called for some fields.
    pub fn read(&mut self, block: &[u8], mut each: impl FnMut(Field)) -> Result<(), Malformed> {
        let mut rest = Cursor(block);
        let mut may_resize = true;
        while let Some(&first) = rest.0.first() {
            if first & 0xe0 == 0x20 {
                // A size update is allowed only before the first field.
                let size = rest.integer(5)?;
                if !may_resize || size > SIZE_DEFAULT {
                    return Err(Malformed);
                }
                self.size_max = size;
                self.changes += 1;
                self.evict(0);
                continue;
            }
            may_resize = false;
            if first & 0x80 != 0 {
                let index = rest.integer(7)?;
                each(self.entry(index)?);
                continue;
            }
            let enters = first & 0x40 != 0;
            let index = rest.integer(if enters { 6 } else { 4 })?;
            let name = if index == 0 { rest.string()? } else { self.entry(index)?.name };
            let field = Field { name, value: rest.string()? };
            if enters {
                self.insert(field.clone());
            }
            each(field);
        }
        Ok(())
    }

    /// The entry at this position (newest first), with a number that identifies it uniquely.
    pub(super) fn numbered(&self, at: usize) -> Option<(u64, &Field)> {
        let field = self.entries.get(at)?;
        Some((STATIC.len() as u64 + self.added - at as u64, field))
    }

    pub(super) fn entry(&self, index: usize) -> Result<Field, Malformed> {
        let index = index.checked_sub(1).ok_or(Malformed)?;
        if let Some((name, value)) = STATIC.get(index) {
            let [name, value] = [name, value].map(|text| Bytes::from_static(text.as_bytes()));
            return Ok(Field { name, value });
        }
        self.entries.get(index - STATIC.len()).cloned().ok_or(Malformed)
    }

    /// Adds a field. A field that is larger than the table empties the table.
    pub(crate) fn insert(&mut self, field: Field) {
        self.changes += 1;
        let size = field.size();
        self.evict(size);
        if size <= self.size_max {
            self.size += size;
            self.added += 1;
            self.entries.push_front(field);
        }
    }

    /// Removes entries until `size` bytes fit, or the table is empty.
    fn evict(&mut self, size: usize) {
        for _ in self.staying(size)..self.entries.len() {
            self.size -= self.entries.pop_back().map_or(0, |oldest| oldest.size());
        }
    }

    /// How many entries remain after a field of this size is added.
    pub(super) fn staying(&self, size: usize) -> usize {
        let mut staying = self.entries.len();
        let mut total = self.size + size;
        while total > self.size_max && staying > 0 {
            staying -= 1;
            total -= self.entries[staying].size();
        }
        staying
    }
}

/// The rest of a block.
pub(super) struct Cursor<'a>(pub(super) &'a [u8]);

impl Cursor<'_> {
    /// Decodes an integer from the low bits of the next byte and the bytes after it (RFC 7541, 5.1).
    pub(super) fn integer(&mut self, prefix_bits: u32) -> Result<usize, Malformed> {
        let mask = (1 << prefix_bits) - 1;
        let mut value = self.byte()? & mask;
        if value < mask {
            return Ok(value);
        }
        // Three more bytes are enough for any block length.
        for shift in [0, 7, 14] {
            let byte = self.byte()?;
            value += (byte & 0x7f) << shift;
            if byte & 0x80 == 0 {
                return Ok(value);
            }
        }
        Err(Malformed)
    }

    fn byte(&mut self) -> Result<usize, Malformed> {
        let (&first, rest) = self.0.split_first().ok_or(Malformed)?;
        self.0 = rest;
        Ok(first.into())
    }

    /// Decodes a string, which may be Huffman-coded (RFC 7541, 5.2).
    pub(super) fn string(&mut self) -> Result<Bytes, Malformed> {
        let is_coded = self.0.first().is_some_and(|first| first & 0x80 != 0);
        let len = self.integer(7)?;
        let (string, rest) = self.0.split_at_checked(len).ok_or(Malformed)?;
        self.0 = rest;
        if !is_coded {
            return Ok(Bytes::copy_from_slice(string));
        }
        let mut text = Vec::new();
        if huffman::decode(string, &mut text) { Ok(text.into()) } else { Err(Malformed) }
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    fn read(decoder: &mut Decoder, block: &[u8]) -> Result<Vec<(String, String)>, Malformed> {
        let mut fields = Vec::new();
        let text = |bytes: Bytes| String::from_utf8_lossy(&bytes).into_owned();
        decoder.read(block, |field| fields.push((text(field.name), text(field.value))))?;
        Ok(fields)
    }

    fn pairs(pairs: &[(&str, &str)]) -> Vec<(String, String)> {
        pairs.iter().map(|(name, value)| ((*name).to_owned(), (*value).to_owned())).collect()
    }

    /// RFC 7541, C.4: three requests on one connection.
    #[test]
    fn requests_of_the_rfc() {
        let mut decoder = Decoder::default();
        let host = b"\x8c\xf1\xe3\xc2\xe5\xf2\x3a\x6b\xa0\xab\x90\xf4\xff";
        let first = [&b"\x82\x86\x84\x41"[..], host].concat();
        let known = [(":method", "GET"), (":scheme", "http"), (":path", "/")];
        let host = (":authority", "www.example.com");
        assert_eq!(read(&mut decoder, &first), Ok(pairs(&[&known[..], &[host]].concat())));
        let second = b"\x82\x86\x84\xbe\x58\x86\xa8\xeb\x10\x64\x9c\xbf";
        let more = [host, ("cache-control", "no-cache")];
        assert_eq!(read(&mut decoder, second), Ok(pairs(&[&known[..], &more].concat())));
        let third = b"\x82\x87\x85\xbf\x40\x88\x25\xa8\x49\xe9\x5b\xa9\x7d\x7f\x89\x25\xa8\x49\xe9\x5b\xb8\xe8\xb4\xbf";
        let fields = [
            (":method", "GET"),
            (":scheme", "https"),
            (":path", "/index.html"),
            host,
            ("custom-key", "custom-value"),
        ];
        assert_eq!(read(&mut decoder, third), Ok(pairs(&fields)));
        assert_eq!((decoder.entries.len(), decoder.size, decoder.added), (3, 164, 3));
    }

    #[test]
    fn old_entries_are_evicted() {
        let mut decoder = Decoder::default();
        // There is room for one entry.
        assert_eq!(
            read(&mut decoder, b"\x3f\x0b\x40\x01a\x01x\x40\x01b\x01y"),
            Ok(pairs(&[("a", "x"), ("b", "y")]))
        );
        assert_eq!(read(&mut decoder, b"\xbe"), Ok(pairs(&[("b", "y")])));
        assert_eq!(read(&mut decoder, b"\xbf"), Err(Malformed));
        // A field that is too large empties the table.
        assert!(read(&mut decoder, b"\x40\x01c\x0b01234567890").is_ok());
        assert_eq!((decoder.entries.len(), decoder.size), (0, 0));
    }

    #[test]
    fn malformed_blocks_are_refused() {
        let broken: [&[u8]; 8] = [
            // Index zero, an index beyond the table, and blocks cut off in a number, a name and a value.
            b"\x80",
            b"\xbe",
            b"\xff",
            b"\x40\x05ab",
            b"\x41\x02a",
            // A table larger than allowed, a size update after a field, and a number without an end.
            b"\x3f\xe2\x1f",
            b"\x82\x20",
            b"\xff\x80\x80\x80\x80\x01",
        ];
        for block in broken {
            assert_eq!(read(&mut Decoder::default(), block), Err(Malformed), "{block:x?}");
        }
    }

    proptest! {
        #[test]
        fn tables_keep_their_size(blocks in prop::collection::vec(prop::collection::vec(any::<u8>(), 0..60), 0..20)) {
            let mut decoder = Decoder::default();
            for block in blocks {
                let _ = read(&mut decoder, &block);
                prop_assert_eq!(decoder.size, decoder.entries.iter().map(Field::size).sum::<usize>());
                prop_assert!(decoder.size <= decoder.size_max);
            }
        }
    }
}
