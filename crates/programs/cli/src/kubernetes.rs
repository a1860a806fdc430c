//! Values that are objects of Kubernetes: decodes them, and prepares them for showing.

#[cfg_attr(not(feature = "kubernetes"), path = "kubernetes/objects/absent.rs")]
mod objects;

use proto::mvccpb::KeyValue;

pub(crate) use self::objects::decode;
#[cfg(feature = "kubernetes")]
pub(crate) use self::objects::describe;
use self::objects::{Object, Redactor};
use crate::{
    context::Context,
    fail::{Done, Failed},
    flag, kv,
    output::shown,
    table::Row,
};

/// The first bytes of an object in protobuf.
const PROTOBUF: &[u8] = b"k8s\0";
/// The first bytes of an object in CBOR, in which kube-apiserver can store custom objects.
const CBOR: &[u8] = b"\xd9\xd9\xf7";
/// Refuses a request in a build without the feature `kubernetes`.
pub(crate) fn require(request: &str) -> Done {
    if cfg!(feature = "kubernetes") {
        Ok(())
    } else {
        Err(Failed::misused(usertext::needs_feature(request, "kubernetes")))
    }
}

/// What a value is.
#[derive(Clone, Debug, PartialEq)]
pub(crate) enum Decoded {
    #[cfg_attr(not(feature = "kubernetes"), allow(dead_code, reason = "nothing is decoded"))]
    Object(Object),
    /// An object that cannot be read, with the reason.
    Unreadable(String),
    /// It is not from Kubernetes.
    Other,
}

/// Shows values: objects as kubectl does, but without the data of Secrets.
#[derive(Debug, Default)]
pub(crate) struct Viewer {
    shows_secrets: bool,
    redactor: Redactor,
}

impl Viewer {
    pub(crate) fn new(context: &Context) -> Done<Viewer> {
        let shows_secrets = context.flags.get(flag::SHOW_SECRETS);
        if shows_secrets {
            require("--show-secrets")?;
        }
        Ok(Viewer { shows_secrets, ..Viewer::default() })
    }

    /// A viewer if `--decode` is given, or `--show-secrets`, which means nothing without it.
    pub(crate) fn if_asked(context: &Context) -> Done<Option<Viewer>> {
        if context.flags.get(flag::DECODE) {
            require("--decode")?;
        }
        (context.flags.get(flag::DECODE) || context.flags.get(flag::SHOW_SECRETS))
            .then(|| Viewer::new(context))
            .transpose()
    }

    pub(crate) fn view(&mut self, pair: &KeyValue) -> Decoded {
        let mut decoded = decode(&pair.value);
        if let Decoded::Object(object) = &mut decoded {
            self.redactor.redact(&pair.key, object, self.shows_secrets);
        }
        decoded
    }
}

impl Decoded {
    /// The lines that show a value, safe for a terminal.
    pub(crate) fn text(&self, value: &[u8]) -> String {
        match self {
            Decoded::Object(object) => usertext::escape::controls(objects::yaml(object)),
            Decoded::Unreadable(why) => format!("# an object of {} bytes, {why}\n", value.len()),
            Decoded::Other => match str::from_utf8(value) {
                Ok(text) => {
                    let lines = text.strip_suffix('\n').unwrap_or(text).split('\n');
                    lines.map(|line| shown(line.as_bytes()) + "\n").collect()
                }
                Err(_) => shown(value) + "\n",
            },
        }
    }

    /// The row of a pair. An object takes the place of the value.
    pub(crate) fn row(&self, pair: &KeyValue) -> Row {
        let mut row = kv::row(pair, *self != Decoded::Other);
        match self {
            Decoded::Object(object) => {
                row.cells[1] = shown(objects::title(object).as_bytes());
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
