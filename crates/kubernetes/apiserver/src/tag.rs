//! Hashes that stand for a text, as in `ETag`.

use crypto::digest::{SHA256, digest};

pub(crate) fn tag_of(text: &[u8]) -> String {
    golang::hex(digest(&SHA256, text).as_ref())
}
