//! The keys and the codecs of objects, and what is left out when one is shown.

use std::collections::BTreeMap;

use crypto::digest::{SHA256, digest};
use kube_json::{Value, json};
use kube_model::{
    codec, json,
    object::{self, DEPTH_MAX, text},
};
use kube_undo::Field;

use super::{CBOR, Decoded, PROTOBUF};

pub(super) type Object = Value;

/// The fields of a Secret that are hidden. Tools such as `kubectl apply` copy the data into annotations.
const SECRET_FIELDS: [&str; 3] = ["/data", "/stringData", "/metadata/annotations"];

/// The number of fields that a line names, at most.
const FIELDS_MAX: usize = 6;

pub(crate) fn decode(value: &[u8]) -> Decoded {
    if codec::is_sealed(value) {
        return Decoded::Unreadable("encrypted by the API server".to_owned());
    }
    let Ok(value) = &codec::decompressed(value) else {
        return Decoded::Unreadable("compressed in an unknown way, or damaged".to_owned());
    };
    if value.starts_with(CBOR) {
        return Decoded::Unreadable("in CBOR".to_owned());
    }
    if value.starts_with(PROTOBUF) {
        return match codec::read_stored(value) {
            Ok(object) => Decoded::Object(object),
            // The decoder's message quotes the value, which may be a secret.
            Err(_) => Decoded::Unreadable("of a kind that this release does not know, or damaged".to_owned()),
        };
    }
    let is_object = |tree: &Value| {
        !text(tree, "kind").is_empty() && !text(tree, "apiVersion").is_empty() && tree["metadata"].is_object()
    };
    let tree = value.starts_with(b"{").then(|| json::value(value, DEPTH_MAX).ok()).flatten();
    tree.filter(is_object).map_or(Decoded::Other, Decoded::Object)
}

pub(super) fn yaml(object: &Object) -> String {
    kube_model::yaml::write(object)
}

pub(super) fn title(object: &Object) -> String {
    format!("{} {}", text(object, "kind"), object::name(object))
}

/// The fields that differ, in one line. `None` if there are none.
pub(crate) fn describe<'a>(fields: impl ExactSizeIterator<Item = &'a Field>) -> Option<String> {
    let more = fields.len().saturating_sub(FIELDS_MAX);
    let mut texts = Vec::from_iter(fields.take(FIELDS_MAX).map(Field::to_string));
    texts.extend((more > 0).then(|| format!("and {more} more")));
    (!texts.is_empty()).then(|| texts.join(", "))
}

/// Removes managed fields, and the data of Secrets.
#[derive(Debug, Default)]
pub(super) struct Redactor {
    /// The digests of the values that each field of each Secret has had. A value is shown by its number in this list,
    /// so that a difference shows which fields have changed, and nothing else.
    hidden: BTreeMap<(Vec<u8>, String), Vec<Vec<u8>>>,
}

impl Redactor {
    pub(super) fn redact(&mut self, key: &[u8], object: &mut Object, shows_secrets: bool) {
        object::remove(object, "metadata.managedFields");
        if !shows_secrets && text(object, "kind") == "Secret" {
            self.hide(key, object);
        }
    }

    fn hide(&mut self, key: &[u8], secret: &mut Value) {
        for path in SECRET_FIELDS {
            for (name, value) in secret.pointer_mut(path).and_then(Value::as_object_mut).into_iter().flatten()
            {
                let known = self.hidden.entry((key.to_vec(), format!("{path}/{name}"))).or_default();
                let own = digest(&SHA256, value.to_string().as_bytes()).as_ref().to_vec();
                let index = known.iter().position(|other| *other == own).unwrap_or_else(|| {
                    known.push(own);
                    known.len() - 1
                });
                *value = json!(format!("(hidden value {})", index + 1));
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use base64::{Engine, engine::general_purpose::STANDARD};
    use kube_undo::encode;
    use proto::mvccpb::KeyValue;

    use super::*;
    use crate::kubernetes::Viewer;

    fn secret(password: &str, like: &[u8]) -> KeyValue {
        let object = json!({"apiVersion": "v1", "kind": "Secret", "data": {"password": password, "user": "cm9vdA=="},
            "metadata": {"name": "login", "annotations": {"last-applied": password}}});
        KeyValue { key: "k".into(), value: encode(&object, like).unwrap().into(), ..KeyValue::default() }
    }

    #[test]
    fn secrets_are_hidden_and_their_changes_are_not() {
        for like in [PROTOBUF, b"{"] {
            let mut viewer = Viewer::default();
            let texts = ["b25l", "dHdv", "b25l"].map(|password| {
                let pair = secret(password, like);
                let view = viewer.view(&pair);
                let all = format!("{}{:?}", view.text(&pair.value), view.row(&pair));
                assert!(!all.contains(password) && !all.contains("cm9vdA"), "{all}");
                view.text(&pair.value)
            });
            assert!(
                texts[1].contains("password: \"(hidden value 2)\"\n  user: \"(hidden value 1)\""),
                "{}",
                texts[1]
            );
            assert_eq!(texts[0], texts[2]);
            let view = Viewer { shows_secrets: true, ..Viewer::default() }.view(&secret("b25l", like));
            assert!(view.text(b"").contains("password: b25l"));
        }
    }

    #[test]
    fn a_compressed_secret_is_shown_like_a_plain_one() {
        let recorded = include_str!("../../../../kubernetes/model/src/codec/compressed.tsv");
        let row = recorded.lines().find_map(|line| line.strip_prefix("secret")).unwrap();
        let [stored, plain] = [1, 2].map(|at| STANDARD.decode(row.split('\t').nth(at).unwrap()).unwrap());
        assert!(matches!(decode(&stored), Decoded::Object(_)));
        assert_eq!(decode(&stored), decode(&plain));
        assert!(matches!(decode(&stored[..50]), Decoded::Unreadable(_)));
    }

    #[test]
    fn a_damaged_object_shows_none_of_its_bytes() {
        let mut value = secret("b25l", PROTOBUF).value.to_vec();
        value.truncate(value.len() - 8);
        let text = decode(&value).text(&value);
        assert!(text.ends_with("or damaged\n") && !text.contains("one"), "{text}");
    }
}
