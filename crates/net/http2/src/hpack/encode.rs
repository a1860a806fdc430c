//! Encodes header blocks.

use super::table::{ENTRY_OVERHEAD, SIZE_DEFAULT, STATIC};

/// Remembers which fields are in the other end's table.
///
/// Only frequent fields are added to it ([`Encoder::known`]), and only while there is room, so an entry never
/// changes its position.
#[derive(Debug)]
pub struct Encoder {
    /// The entries in the other end's table, oldest first.
    entries: Vec<(&'static str, &'static str)>,
    /// Their size in that table, in bytes.
    size: usize,
    size_max: usize,
    /// Whether the other end has changed the size of its table. The next block must then confirm the change
    /// and empty the table.
    resized: bool,
    changes: u64,
}

impl Default for Encoder {
    fn default() -> Encoder {
        Encoder { entries: Vec::new(), size: 0, size_max: SIZE_DEFAULT, resized: false, changes: 0 }
    }
}

impl Encoder {
    /// Counts changes of the table. While the count is unchanged, equal known fields encode to equal blocks.
    pub(crate) fn changes(&self) -> u64 {
        self.changes
    }

    /// Applies a new limit for the other end's table, in bytes.
    pub fn resize(&mut self, size_max: u32) {
        // We never use more than the default size.
        let size_max = (size_max as usize).min(SIZE_DEFAULT);
        if size_max == self.size_max {
            return;
        }
        self.size_max = size_max;
        self.resized = true;
        self.changes += 1;
        self.entries.clear();
        self.size = 0;
    }

    /// Must be called at the beginning of each block.
    pub fn begin(&mut self, out: &mut Vec<u8>) {
        if std::mem::take(&mut self.resized) {
            self.changes += 1;
            // The smallest size since the last block must be announced. Zero is always allowed.
            out.push(0x20);
            integer(out, 0x20, 5, self.size_max);
        }
    }

    /// Encodes the status of a response.
    pub fn status(&mut self, status: u16, out: &mut Vec<u8>) {
        match status {
            200 => out.push(0x88),
            404 => out.push(0x8d),
            _ => {
                // A literal with the name of index 8.
                out.push(0x08);
                string(out, status.to_string().as_bytes());
            }
        }
    }

    /// Encodes a frequent field. Each repetition takes one byte.
    pub fn known(&mut self, name: &'static str, value: &'static str, out: &mut Vec<u8>) {
        if let Some(at) = self.position(name, value) {
            return integer(out, 0x80, 7, STATIC.len() + self.entries.len() - at);
        }
        let size = name.len() + value.len() + ENTRY_OVERHEAD;
        if self.size + size > self.size_max {
            return self.field(name.as_bytes(), value.as_bytes(), out);
        }
        self.size += size;
        self.changes += 1;
        self.entries.push((name, value));
        name_of(out, 0x40, 6, name.as_bytes());
        string(out, value.as_bytes());
    }

    /// The position of a field in `entries`, oldest first; `None` if it is not in the table.
    fn position(&self, name: &'static str, value: &'static str) -> Option<usize> {
        // Usually the entry and the arguments point to the same constants, so the bytes need not be compared.
        let same = |entry: &(&str, &str)| std::ptr::eq(entry.0, name) && std::ptr::eq(entry.1, value);
        let mut entries = self.entries.iter();
        entries.position(same).or_else(|| self.entries.iter().position(|entry| *entry == (name, value)))
    }

    /// Encodes any other field. The name must be in lower case.
    pub fn field(&mut self, name: &[u8], value: &[u8], out: &mut Vec<u8>) {
        name_of(out, 0, 4, name);
        string(out, value);
    }
}

/// Encodes the name of a literal, by its index if it has one.
fn name_of(out: &mut Vec<u8>, pattern: u8, prefix_bits: u32, name: &[u8]) {
    match STATIC.iter().position(|(known, _)| known.as_bytes() == name) {
        Some(at) => integer(out, pattern, prefix_bits, at + 1),
        None => {
            out.push(pattern);
            string(out, name);
        }
    }
}

fn string(out: &mut Vec<u8>, text: &[u8]) {
    integer(out, 0, 7, text.len());
    out.extend_from_slice(text);
}

fn integer(out: &mut Vec<u8>, pattern: u8, prefix_bits: u32, value: usize) {
    let mask = (1 << prefix_bits) - 1;
    if value < mask {
        return out.push(pattern | value as u8);
    }
    out.push(pattern | mask as u8);
    let mut rest = value - mask;
    while rest >= 0x80 {
        out.push(rest as u8 | 0x80);
        rest >>= 7;
    }
    out.push(rest as u8);
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::{super::Decoder, *};

    const KNOWN: [(&str, &str); 3] = [("content-type", "application/grpc"), ("grpc-status", "0"), ("x", "y")];

    fn read(decoder: &mut Decoder, block: &[u8]) -> Vec<(Vec<u8>, Vec<u8>)> {
        let mut fields = Vec::new();
        decoder.read(block, |field| fields.push((field.name.to_vec(), field.value.to_vec()))).unwrap();
        fields
    }

    #[test]
    fn known_fields_cost_a_byte() {
        let mut encoder = Encoder::default();
        let mut out = Vec::new();
        for _ in 0..2 {
            out.clear();
            encoder.begin(&mut out);
            encoder.status(200, &mut out);
            encoder.known("content-type", "application/grpc", &mut out);
            encoder.known("grpc-status", "0", &mut out);
        }
        assert_eq!(out, [0x88, 0xbf, 0xbe]);
    }

    proptest! {
            /// The other end decodes all fields, whatever table sizes it chooses.
            #[test]
            fn the_decoder_reads_encoded_fields(steps in prop::collection::vec((0..6_u32, 0..3_usize, "[a-z-]{1,20}", ".{0,200}"), 0..60)) {
    let mut encoder = Encoder::default();
    let mut decoder = Decoder::default();
                for (kind, known, name, value) in steps {
                    if kind == 0 {
                        encoder.resize([0, 40, 80, 105, 4096, 1 << 20][value.len() % 6]);
                        continue;
                    }
                    let mut out = Vec::new();
                    encoder.begin(&mut out);
                    encoder.status(200 + known as u16, &mut out);
                    encoder.known(KNOWN[known].0, KNOWN[known].1, &mut out);
                    encoder.field(name.as_bytes(), value.as_bytes(), &mut out);
                    let pair = |name: &[u8], value: &[u8]| (name.to_vec(), value.to_vec());
                    let expected = vec![
                        pair(b":status", (200 + known).to_string().as_bytes()),
                        pair(KNOWN[known].0.as_bytes(), KNOWN[known].1.as_bytes()),
                        pair(name.as_bytes(), value.as_bytes()),
                    ];
                    prop_assert_eq!(read(&mut decoder, &out), expected);
                }
            }
        }
}
