//! The wire format of protobuf.

/// Wire types.
const VARINT: u64 = 0;
const FIXED64: u64 = 1;
const BYTES: u64 = 2;
const FIXED32: u64 = 5;

/// A decoded field.
#[derive(Clone, Copy, Debug, PartialEq)]
pub enum Wire<'a> {
    Number(u64),
    Fixed(u64),
    Bytes(&'a [u8]),
}

/// Iterates over the fields of a message, with their numbers. Ends after an error.
pub struct Fields<'a>(pub &'a [u8]);

impl<'a> Iterator for Fields<'a> {
    type Item = Result<(u32, Wire<'a>), String>;

    fn next(&mut self) -> Option<Self::Item> {
        if self.0.is_empty() {
            return None;
        }
        let field = self.field();
        if field.is_none() {
            self.0 = &[];
        }
        Some(field.ok_or_else(|| "unexpected EOF".to_owned()))
    }
}

impl<'a> Fields<'a> {
    fn field(&mut self) -> Option<(u32, Wire<'a>)> {
        let tag = self.varint()?;
        let value = match tag & 7 {
            VARINT => Wire::Number(self.varint()?),
            FIXED64 => Wire::Fixed(u64::from_le_bytes(self.take(8)?.try_into().ok()?)),
            FIXED32 => Wire::Fixed(u32::from_le_bytes(self.take(4)?.try_into().ok()?).into()),
            BYTES => {
                let len = usize::try_from(self.varint()?).ok()?;
                Wire::Bytes(self.take(len)?)
            }
            _ => return None,
        };
        Some((u32::try_from(tag >> 3).ok().filter(|number| *number > 0)?, value))
    }

    fn take(&mut self, len: usize) -> Option<&'a [u8]> {
        let (taken, rest) = self.0.split_at_checked(len)?;
        self.0 = rest;
        Some(taken)
    }

    pub(crate) fn varint(&mut self) -> Option<u64> {
        let mut value = 0u64;
        for shift in (0..64).step_by(7) {
            let byte = *self.take(1)?.first()?;
            value |= u64::from(byte & 0x7f) << shift;
            if byte < 0x80 {
                return Some(value);
            }
        }
        None
    }
}

pub fn put_varint(out: &mut Vec<u8>, mut value: u64) {
    while value >= 0x80 {
        out.push((value & 0x7f) as u8 | 0x80);
        value >>= 7;
    }
    out.push(value as u8);
}

pub(crate) fn put_number(out: &mut Vec<u8>, number: u32, value: u64) {
    put_varint(out, u64::from(number) << 3 | VARINT);
    put_varint(out, value);
}

pub(crate) fn put_fixed(out: &mut Vec<u8>, number: u32, value: u64) {
    put_varint(out, u64::from(number) << 3 | FIXED64);
    out.extend_from_slice(&value.to_le_bytes());
}

pub fn put_bytes(out: &mut Vec<u8>, number: u32, value: &[u8]) {
    put_varint(out, u64::from(number) << 3 | BYTES);
    put_varint(out, value.len() as u64);
    out.extend_from_slice(value);
}

/// Like [`put_bytes`], for the bytes that `write` appends.
pub(super) fn nested(out: &mut Vec<u8>, number: u32, write: impl FnOnce(&mut Vec<u8>)) {
    put_varint(out, u64::from(number) << 3 | BYTES);
    // Most lengths fit into one byte.
    out.push(0);
    let start = out.len();
    write(out);
    let length = out.len() - start;
    if length < 0x80 {
        out[start - 1] = length as u8;
    } else if length < 0x80 << 7 {
        out[start - 1] = length as u8 | 0x80;
        out.insert(start, (length >> 7) as u8);
    } else {
        let mut bytes = Vec::new();
        put_varint(&mut bytes, length as u64);
        out.splice(start - 1..start, bytes);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn nested_messages_of_any_length_are_written_like_bytes() {
        for length in [0, 1, 127, 128, 16383, 16384] {
            let content = vec![7; length];
            let mut direct = vec![1];
            let mut appended = vec![1];
            put_bytes(&mut direct, 20, &content);
            nested(&mut appended, 20, |out| out.extend_from_slice(&content));
            assert_eq!(appended, direct, "{length}");
        }
    }
}
