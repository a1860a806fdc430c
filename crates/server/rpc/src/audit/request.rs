//! Shows a decoded request as JSON.

use prost::{Message, Name};
use proto::outline::Outline;

use super::AuditLog;

/// The request fields that are shown. Values, passwords and tokens must never be added.
const FIELDS: &[&str] = &[
    "key",
    "range_end",
    "revision",
    "limit",
    "serializable",
    "count_only",
    "keys_only",
    "prev_kv",
    "lease",
    "ignore_value",
    "ignore_lease",
    "result",
    "target",
    "request_range",
    "request_put",
    "request_delete_range",
    "physical",
    "create_request",
    "start_revision",
    "watch_id",
    "ID",
    "TTL",
    "keys",
    "peerURLs",
    "isLearner",
    "linearizable",
    "action",
    "memberID",
    "alarm",
    "targetID",
    "version",
    "name",
    "user",
    "role",
    "options",
    "no_password",
    "perm",
    "permType",
    "leader",
    "rev",
];
/// A list takes no more elements once it has this many bytes in the line.
const LIST_BYTES_MAX: usize = 2 << 10;
/// Maximum length of keys, and of other texts that come from a client or a certificate, in bytes.
const TEXT_BYTES_MAX: usize = 512;

impl AuditLog {
    /// Appends a message that contains no transaction. It is encoded again, because the client's encoding may contain
    /// fields that the decoder has merged or replaced.
    pub(super) fn show_message<M: Message + Name>(&self, message: &M, out: &mut Vec<u8>) {
        self.show_encoded(&M::full_name(), &message.encode_to_vec(), out);
    }

    /// Appends a message of type `name` that this server has encoded.
    pub(super) fn show_encoded(&self, name: &str, message: &[u8], out: &mut Vec<u8>) {
        let show = |key: &[u8], out: &mut Vec<u8>| self.show_key(clip(key), out);
        let outline = Outline {
            fields: FIELDS,
            bytes: &show,
            list_bytes_max: LIST_BYTES_MAX,
            text_bytes_max: TEXT_BYTES_MAX,
        };
        outline.write(name, message, out);
    }
}

pub(super) fn clip(text: &[u8]) -> &[u8] {
    &text[..text.len().min(TEXT_BYTES_MAX)]
}
