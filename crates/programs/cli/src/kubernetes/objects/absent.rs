//! Without the feature `kubernetes`, objects are recognised but never shown: any of them may be a Secret.

use std::collections::BTreeMap;

use serde::{Serialize, de::IgnoredAny};

use super::{Decoded, is_binary_object};

#[derive(Clone, Debug, PartialEq, Serialize)]
pub(crate) enum Object {}

pub(crate) fn decode(value: &[u8]) -> Decoded {
    let has_head = |fields: BTreeMap<String, IgnoredAny>| {
        ["apiVersion", "kind", "metadata"].iter().all(|name| fields.contains_key(*name))
    };
    if is_binary_object(value) || serde_json::from_slice(value).is_ok_and(has_head) {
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
