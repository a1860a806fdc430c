//! Values that are objects of Kubernetes: decodes them, and prepares them for showing.

use std::collections::BTreeMap;

use crypto::digest::{SHA256, digest};
use kube_json::{Value, json};
use kube_model::{
    codec::{self, Media},
    json,
    object::{self, DEPTH_MAX, text},
};
use proto::mvccpb::KeyValue;

use crate::{context::Context, flag, kv, output::shown, table::Row};

/// The first bytes of an object in protobuf.
const PROTOBUF: &[u8] = b"k8s\0";
/// The first bytes of an object in CBOR, in which kube-apiserver can store custom objects.
const CBOR: &[u8] = b"\xd9\xd9\xf7";
/// The fields of a Secret that are hidden. Tools such as `kubectl apply` copy the data into annotations.
const SECRET_FIELDS: [&str; 3] = ["/data", "/stringData", "/metadata/annotations"];

/// The path of the CRDs.
pub(crate) const DEFINITIONS: &str = "apiextensions.k8s.io/customresourcedefinitions";

/// Splits a key without the API server's prefix into the path of its resource and the rest. A path has two segments if the first is an API group or
/// `services`.
pub(crate) fn split(id: &str) -> (&str, &str) {
    let Some((first, rest)) = id.split_once('/') else { return (id, "") };
    if !first.contains('.') && first != "services" {
        return (first, rest);
    }
    rest.split_once('/').map_or((id, ""), |(second, rest)| (&id[..=first.len() + second.len()], rest))
}

/// Whether a value has a binary format that only the API server writes.
pub(crate) fn is_binary_object(value: &[u8]) -> bool {
    codec::is_sealed(value) || value.starts_with(PROTOBUF) || value.starts_with(CBOR)
}

/// What a value is.
#[derive(Clone, Debug, PartialEq)]
pub(crate) enum Decoded {
    Object(Value),
    /// An object that cannot be read, with the reason.
    Unreadable(String),
    /// It is not from Kubernetes.
    Other,
}

pub(crate) fn decode(value: &[u8]) -> Decoded {
    if codec::is_sealed(value) {
        return Decoded::Unreadable("encrypted by the API server".to_owned());
    }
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

/// Encodes an object in the format and the version of the stored value from which it was decoded.
pub(crate) fn encode(object: &Value, like: &[u8]) -> Result<Vec<u8>, String> {
    if codec::read_stored(like).is_ok() {
        return codec::rewrite_stored(like, object);
    }
    let media = if like.starts_with(PROTOBUF) { Media::Protobuf } else { Media::Json };
    codec::write(media, object, false).map_err(|status| status.message)
}

/// Shows values: objects as kubectl does, but without the data of Secrets.
#[derive(Debug, Default)]
pub(crate) struct Viewer {
    shows_secrets: bool,
    /// The digests of the values that each field of each Secret has had. A value is shown by its number in this list,
    /// so that a difference shows which fields have changed, and nothing else.
    hidden: BTreeMap<(Vec<u8>, String), Vec<Vec<u8>>>,
}

impl Viewer {
    pub(crate) fn new(context: &Context) -> Viewer {
        Viewer { shows_secrets: context.flags.get(flag::SHOW_SECRETS), ..Viewer::default() }
    }

    /// A viewer if `--decode` is given, or `--show-secrets`, which means nothing without it.
    pub(crate) fn if_asked(context: &Context) -> Option<Viewer> {
        (context.flags.get(flag::DECODE) || context.flags.get(flag::SHOW_SECRETS))
            .then(|| Viewer::new(context))
    }

    pub(crate) fn view(&mut self, pair: &KeyValue) -> Decoded {
        let mut decoded = decode(&pair.value);
        if let Decoded::Object(object) = &mut decoded {
            object::remove(object, "metadata.managedFields");
            if !self.shows_secrets && text(object, "kind") == "Secret" {
                self.hide(&pair.key, object);
            }
        }
        decoded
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

impl Decoded {
    /// The lines that show a value, safe for a terminal.
    pub(crate) fn text(&self, value: &[u8]) -> String {
        match self {
            Decoded::Object(object) => usertext::escape::controls(kube_model::yaml::write(object)),
            Decoded::Unreadable(why) => format!("# an object of {} bytes, {why}\n", value.len()),
            Decoded::Other if str::from_utf8(value).is_err() => format!("{}\n", shown(value)),
            Decoded::Other => {
                let lines = value.strip_suffix(b"\n").unwrap_or(value).split(|byte| *byte == b'\n');
                lines.map(|line| format!("{}\n", shown(line))).collect()
            }
        }
    }

    /// The row of a pair. An object takes the place of the value.
    pub(crate) fn row(&self, pair: &KeyValue) -> Row {
        let mut row = kv::row(pair, *self != Decoded::Other);
        match self {
            Decoded::Object(object) => {
                row.cells[1] = shown(format!("{} {}", text(object, "kind"), object::name(object)).as_bytes());
                row.fields.insert("object".into(), serde_json::json!(object));
            }
            Decoded::Unreadable(why) => {
                row.cells[1].clone_from(why);
                row.fields.insert("unreadable".into(), why.as_str().into());
            }
            Decoded::Other => {}
        }
        row
    }
}

#[cfg(test)]
mod tests {
    use super::*;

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
    fn a_damaged_object_shows_none_of_its_bytes() {
        let mut value = secret("b25l", PROTOBUF).value.to_vec();
        value.truncate(value.len() - 8);
        let text = decode(&value).text(&value);
        assert!(text.ends_with("or damaged\n") && !text.contains("one"), "{text}");
    }

    #[test]
    fn other_values_stay_text() {
        for (value, text) in [
            (&b"a\n\x1b[2J\n"[..], "a\n\\x1b[2J\n"),
            (b"\xff\n", "\\xff\\n\n"),
            (br#"{"kind":1}"#, "{\"kind\":1}\n"),
        ] {
            assert_eq!((decode(value), decode(value).text(value).as_str()), (Decoded::Other, text));
        }
    }
}
