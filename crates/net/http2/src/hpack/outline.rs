//! Recognises header blocks that have the same fields as an earlier block.

use super::{
    Decoder, Field,
    decode::Cursor,
    table::{STATIC, TIMEOUT},
};

/// Heads with more fields than this are not recognised.
const FIELDS_MAX: usize = 24;
/// Placeholder for the timeout in the list of numbers.
const OWN: u64 = 0;

/// The fields of a block, by number. A number always means the same field, even after the table has changed,
/// so blocks with the same numbers have the same fields. Only the timeout is not numbered, because clients
/// send a different timeout with each request.
#[derive(Debug, Default)]
pub(crate) struct Outline {
    numbers: [u64; FIELDS_MAX],
    len: usize,
    /// The timeout, and whether it still has to be added to the table.
    pub(crate) timeout: Option<(Field, bool)>,
}

impl Outline {
    pub(crate) fn numbers(&self) -> &[u64] {
        &self.numbers[..self.len]
    }

    fn push(&mut self, number: u64) -> Option<()> {
        *self.numbers.get_mut(self.len)? = number;
        self.len += 1;
        Some(())
    }

    fn set_timeout(&mut self, field: Field, enters: bool) -> Option<()> {
        if self.timeout.replace((field, enters)).is_some() {
            return None;
        }
        self.push(OWN)
    }
}

impl Decoder {
    /// The outline of a block. `None` if it has fields that are not in the table, or may not be valid. Does not modify
    /// the table.
    pub(crate) fn outline(&self, block: &[u8]) -> Option<Outline> {
        let mut rest = Cursor(block);
        let mut outline = Outline::default();
        // Adding the timeout to the table shifts the earlier entries by one for the fields that follow, and
        // may evict the oldest entries.
        let mut entered = 0;
        let mut staying = usize::MAX;
        while let Some(&first) = rest.0.first() {
            if first & 0x80 != 0 {
                let index = rest.integer(7).ok()?;
                match index.checked_sub(STATIC.len() + 1) {
                    None if index == 0 => return None,
                    None => outline.push(index as u64)?,
                    Some(at) => {
                        let at = at.checked_sub(entered).filter(|at| *at < staying)?;
                        let (number, field) = self.numbered(at)?;
                        if field.name == TIMEOUT {
                            outline.set_timeout(field.clone(), false)?;
                        } else {
                            outline.push(number)?;
                        }
                    }
                }
                continue;
            }
            if first & 0xe0 == 0x20 {
                return None;
            }
            let enters = first & 0x40 != 0;
            let index = rest.integer(if enters { 6 } else { 4 }).ok()?;
            let name = if index == 0 { rest.string().ok()? } else { self.entry(index).ok()?.name };
            if name != TIMEOUT {
                return None;
            }
            let field = Field { name, value: rest.string().ok()? };
            if enters {
                (entered, staying) = (1, self.staying(field.size()));
            }
            outline.set_timeout(field, enters)?;
        }
        Some(outline)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn numbers_stay_the_same() {
        let mut decoder = Decoder::default();
        decoder.read(b"\x82\x40\x01a\x01x", drop).unwrap();
        let first = decoder.outline(b"\x82\xbe").unwrap();
        assert!(first.timeout.is_none());
        // The name of the timeout is spelled out once, and then taken from the table.
        let blocks: [&[u8]; 3] =
            [b"\x82\xbe\x40\x0cgrpc-timeout\x025S", b"\x82\xbf\x7e\x024S", b"\x82\xc0\x0f\x2f\x023S"];
        let mut numbers = Vec::new();
        for (block, value) in blocks.into_iter().zip(["5S", "4S", "3S"]) {
            let outline = decoder.outline(block).unwrap();
            let (field, enters) = outline.timeout.as_ref().unwrap();
            assert_eq!((&field.value[..], *enters), (value.as_bytes(), value != "3S"));
            numbers.push(outline.numbers().to_vec());
            decoder.read(block, drop).unwrap();
        }
        assert_eq!(numbers, vec![[first.numbers(), &[OWN]].concat(); 3]);
        // A repeated timeout is taken from the table.
        assert_eq!(decoder.outline(b"\x82\xc0\xbe").unwrap().timeout.unwrap().0.value, "4S");
    }

    #[test]
    fn a_timeout_moves_the_fields_after_it() {
        let mut decoder = Decoder::default();
        decoder.read(b"\x40\x01a\x01x", drop).unwrap();
        let blocks: [&[u8]; 3] =
            [b"\x82\x40\x0cgrpc-timeout\x025S\xbf", b"\x82\x7e\x024S\xc0", b"\x82\xbe\xc0"];
        for block in blocks {
            assert_eq!(decoder.outline(block).unwrap().numbers(), [2, OWN, 62], "{block:x?}");
            decoder.read(block, drop).unwrap();
        }
        // A table of 70 bytes cannot hold both the field and the timeout.
        let mut decoder = Decoder::default();
        decoder.read(b"\x3f\x27\x40\x01a\x01x", drop).unwrap();
        assert!(decoder.outline(blocks[0]).is_none());
        assert!(decoder.read(blocks[0], drop).is_err());
    }

    #[test]
    fn other_blocks_have_no_outline() {
        let mut decoder = Decoder::default();
        decoder.read(b"\x40\x0cgrpc-timeout\x025S", drop).unwrap();
        let others: [&[u8]; 7] =
            [b"\x80", b"\xbf", b"\x40\x01a\x01x", b"\x44\x01/", b"\x20\x82", b"\xbe\xbe", b"\x7e\x05S"];
        for block in others {
            assert!(decoder.outline(block).is_none(), "{block:x?}");
        }
        assert!(decoder.outline(&[0x82; FIELDS_MAX + 1]).is_none());
    }
}
