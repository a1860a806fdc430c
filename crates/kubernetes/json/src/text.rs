//! Writes a tree as JSON, byte for byte as `serde_json` does.

use std::fmt;

use crate::Value;

impl Value {
    /// Appends the value as JSON without spaces.
    pub fn write(&self, out: &mut Vec<u8>) {
        match self {
            Value::Null => out.extend_from_slice(b"null"),
            Value::Bool(true) => out.extend_from_slice(b"true"),
            Value::Bool(false) => out.extend_from_slice(b"false"),
            Value::Number(number) => write_by_library(number, out),
            Value::String(text) => write_string(text, out),
            Value::Array(list) => {
                out.push(b'[');
                for (index, element) in list.iter().enumerate() {
                    if index > 0 {
                        out.push(b',');
                    }
                    element.write(out);
                }
                out.push(b']');
            }
            Value::Object(map) => {
                if let Some(packed) = map.packed() {
                    return out.extend_from_slice(packed.text().as_bytes());
                }
                out.push(b'{');
                for (index, (name, value)) in map.iter().enumerate() {
                    if index > 0 {
                        out.push(b',');
                    }
                    write_string(name, out);
                    out.push(b':');
                    value.write(out);
                }
                out.push(b'}');
            }
        }
    }

    /// The value as JSON without spaces.
    #[must_use]
    pub fn to_vec(&self) -> Vec<u8> {
        let mut out = Vec::with_capacity(128);
        self.write(&mut out);
        out
    }
}

/// Appends a text as a JSON string.
pub fn write_string(text: &str, out: &mut Vec<u8>) {
    if needs_escapes(text) {
        return write_by_library(text, out);
    }
    out.reserve(text.len() + 2);
    out.push(b'"');
    out.extend_from_slice(text.as_bytes());
    out.push(b'"');
}

/// From this length on, the compiler's code checks many bytes at once. Below it, a table is faster.
const VECTOR_BYTES: usize = 32;

const fn is_escaped(byte: u8) -> bool {
    matches!(byte, b'"' | b'\\' | ..0x20)
}

static IS_ESCAPED: [bool; 256] = {
    let mut table = [false; 256];
    let mut byte = 0;
    while byte < table.len() {
        table[byte] = is_escaped(byte as u8);
        byte += 1;
    }
    table
};

fn needs_escapes(text: &str) -> bool {
    if text.len() < VECTOR_BYTES {
        return text.bytes().any(|byte| IS_ESCAPED[usize::from(byte)]);
    }
    // An early exit would keep the compiler from using vectors.
    text.bytes().fold(false, |found, byte| found | is_escaped(byte))
}

fn write_by_library(scalar: &(impl serde::Serialize + ?Sized), out: &mut Vec<u8>) {
    serde_json::to_writer(out, scalar).expect("a scalar can be written to memory");
}

/// `{}` writes JSON without spaces, and `{:#}` indents it.
impl fmt::Display for Value {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let text = if f.alternate() {
            serde_json::to_vec_pretty(self).map_err(|_| fmt::Error)?
        } else {
            self.to_vec()
        };
        f.write_str(str::from_utf8(&text).map_err(|_| fmt::Error)?)
    }
}
