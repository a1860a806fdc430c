//! Without the feature `kubernetes`, objects are recognised but never shown: any of them may be a Secret.

use std::collections::BTreeMap;

use serde::{Serialize, de::IgnoredAny};

use super::{CBOR, Decoded, PROTOBUF};

/// The first bytes of an object that the API server has encrypted.
const SEALED: &[u8] = b"k8s:enc:";
/// The first bytes of one that it has compressed.
const COMPRESSED: &[u8] = b"\0k8s";

#[derive(Clone, Debug, PartialEq, Serialize)]
pub(crate) enum Object {}

pub(crate) fn decode(value: &[u8]) -> Decoded {
    let has_head = |fields: BTreeMap<String, IgnoredAny>| {
        ["apiVersion", "kind", "metadata"].iter().all(|name| fields.contains_key(*name))
    };
    if [SEALED, COMPRESSED, PROTOBUF, CBOR].iter().any(|start| value.starts_with(start))
        || serde_json::from_slice(value).is_ok_and(has_head)
    {
        Decoded::Unreadable(usertext::needs_feature("whose decoding", "kubernetes"))
    } else {
        Decoded::Other
    }
}

pub(super) fn yaml(object: &Object) -> String {
    match *object {}
}

pub(super) fn title(object: &Object) -> String {
    match *object {}
}

#[derive(Debug, Default)]
pub(super) struct Redactor;

impl Redactor {
    pub(super) fn redact(&mut self, _: &[u8], object: &mut Object, _: bool) {
        match *object {}
    }
}
