//! The provider and the key with which the API server has stored a value. Their names are in the clear:
//! `k8s:enc:PROVIDER:VERSION:NAME:` and then the ciphertext.

use std::fmt;

use prost::Message;

/// The providers whose keys are in the API server's file.
pub(super) const WITH_KEYS: [&str; 3] = ["aescbc", "aesgcm", "secretbox"];

/// What is needed to read a stored value.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Provider {
    /// It is not encrypted.
    Identity,
    Key {
        kind: &'static str,
        name: String,
    },
    KmsV1 {
        name: String,
    },
    KmsV2 {
        name: String,
        key_id: String,
    },
    /// It is encrypted in a format that this release does not know.
    Unknown,
}

/// The field of KMS v2's `EncryptedObject` that names the plugin's key.
#[derive(Clone, PartialEq, Message)]
struct Envelope {
    #[prost(string, tag = "2")]
    key_id: String,
}

impl Provider {
    pub(super) fn of(value: &[u8]) -> Provider {
        let Some(rest) = value.strip_prefix(b"k8s:enc:") else { return Provider::Identity };
        Provider::of_encrypted(rest).unwrap_or(Provider::Unknown)
    }

    fn of_encrypted(value: &[u8]) -> Option<Provider> {
        let (kind, rest) = field(value)?;
        let (version, rest) = field(rest)?;
        match (kind, version) {
            ("kms", "v1") => {
                // The name may have colons. The length of a key follows, whose first byte is no text.
                let text = rest.split(u8::is_ascii_control).next()?;
                Some(Provider::KmsV1 { name: str::from_utf8(text.strip_suffix(b":")?).ok()?.to_owned() })
            }
            ("kms", "v2") => {
                let (name, rest) = field(rest)?;
                let key_id = Some(Envelope::decode(rest).ok()?.key_id).filter(|id| !id.is_empty())?;
                Some(Provider::KmsV2 { name: name.to_owned(), key_id })
            }
            (_, "v1") => {
                let kind = WITH_KEYS.into_iter().find(|known| *known == kind)?;
                let (name, mut rest) = field(rest)?;
                let mut name = name.to_owned();
                // k3s names its keys after a time of day, with colons. Ciphertext hardly ever looks like that.
                while let Some((more, after)) = field(rest).filter(|(more, _)| is_part_of_time(more)) {
                    name = format!("{name}:{more}");
                    rest = after;
                }
                Some(Provider::Key { kind, name })
            }
            _ => None,
        }
    }
}

/// The text up to the next colon, and what follows that.
fn field(bytes: &[u8]) -> Option<(&str, &[u8])> {
    let end = bytes.iter().position(|byte| *byte == b':')?;
    Some((str::from_utf8(&bytes[..end]).ok()?, &bytes[end + 1..]))
}

fn is_part_of_time(text: &str) -> bool {
    let is_allowed = |byte: &u8| byte.is_ascii_digit() || b"Z+-.".contains(byte);
    matches!(text.as_bytes(), [b'0'..=b'5', b'0'..=b'9', rest @ ..] if rest.iter().all(is_allowed))
}

/// The word for `--assume-readable`.
impl fmt::Display for Provider {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Provider::Identity => f.write_str("identity"),
            Provider::Key { kind, name } => write!(f, "{kind}:{name}"),
            Provider::KmsV1 { name } => write!(f, "kms:{name}"),
            Provider::KmsV2 { name, key_id } => write!(f, "kms:{name}:{key_id}"),
            Provider::Unknown => f.write_str("unknown"),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_names_are_read_from_the_value() {
        for (value, word) in [
            (&b"k8s\0\x0a"[..], "identity"),
            (b"k8s:enc:aescbc:v1:first:\xf0:ab:", "aescbc:first"),
            (b"k8s:enc:aesgcm:v1:k:ab:\x01", "aesgcm:k"),
            (b"k8s:enc:secretbox:v1:key-2026-12-08T22:54:34Z:\x9c", "secretbox:key-2026-12-08T22:54:34Z"),
            (b"k8s:enc:kms:v1:arn:aws:kms:\x00\x20:", "kms:arn:aws:kms"),
            (b"k8s:enc:kms:v2:vault:\x0a\x02::\x12\x03a:1\x1a\x01s\x28\x01", "kms:vault:a:1"),
            (b"k8s:enc:kms:v2:vault:\x0a\x02ab", "unknown"),
            (b"k8s:enc:kms:v3:vault:", "unknown"),
            (b"k8s:enc:rot13:v1:k:", "unknown"),
            (b"k8s:enc:aescbc:v1:first", "unknown"),
        ] {
            assert_eq!(Provider::of(value).to_string(), word, "{}", value.escape_ascii());
        }
    }
}
