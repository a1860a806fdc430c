//! Keys, prefixes and user names in messages and in JSON.

use std::fmt;

use base64::{Engine, engine::general_purpose::STANDARD};
use serde::{Deserialize, Deserializer, Serialize, Serializer, de::Error};

/// Maximum number of bytes of a name in a message. Messages travel in HTTP headers, and keys can be far longer.
const SHOWN_BYTES_MAX: usize = 200;

/// A key, a prefix or a user name. It is base64 in JSON, and displayed in quotes with control characters escaped.
#[derive(Clone, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub struct Name(pub Vec<u8>);

impl Name {
    /// The name as the last argument of a command that can be pasted into a shell.
    pub fn argument(&self) -> String {
        if self.0.len() > SHOWN_BYTES_MAX {
            return "PREFIX".to_owned();
        }
        let end_of_flags = if self.0.starts_with(b"-") { "-- " } else { "" };
        format!("{end_of_flags}{}", usertext::escape::shell_word(&self.0))
    }
}

impl fmt::Display for Name {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let shown = &self.0[..self.0.len().min(SHOWN_BYTES_MAX)];
        let cut = if shown.len() < self.0.len() { "..." } else { "" };
        match std::str::from_utf8(shown) {
            Ok(text) => write!(f, "{text:?}{cut}"),
            Err(_) => write!(f, "\"{}\"{cut}", shown.escape_ascii()),
        }
    }
}

impl Serialize for Name {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.serialize_str(&STANDARD.encode(&self.0))
    }
}

impl<'de> Deserialize<'de> for Name {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Name, D::Error> {
        STANDARD.decode(String::deserialize(deserializer)?).map(Name).map_err(D::Error::custom)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn names_stay_text() {
        assert_eq!(Name(b"a\x1b[2J".into()).to_string(), r#""a\u{1b}[2J""#);
        assert_eq!(Name(b"a\xff".into()).to_string(), r#""a\xff""#);
        assert!(Name(vec![b'a'; 1 << 20]).to_string().len() < 2 * SHOWN_BYTES_MAX);
        assert_eq!(Name(b"-a b".into()).argument(), "-- '-a b'");
    }
}
