//! Reads the configuration file in YAML or JSON. It replaces the command line and the environment.

use serde_json::{Map, Value as Json};
use serde_saphyr::DuplicateKeyPolicy;
use usertext::spelling;

use crate::{
    document,
    flag::{Flag, JsonError, Kind, Value},
    notice::Notice,
    table::{self, GONE, Named, RENAMED},
    values::Given,
};

/// Keys of older releases that are not listed in [`GONE`].
const GONE_KEYS: [&str; 3] = ["debug", "discovery-fallback", "log-package-levels"];

/// The reason why a file is not a valid configuration.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub(crate) enum FileError {
    #[error("error converting YAML to JSON: yaml: {0}")]
    Yaml(String),
    #[error(
        "error unmarshaling JSON: while decoding JSON: json: cannot unmarshal {found} into {location} of type {wanted}"
    )]
    Type { found: String, location: String, wanted: &'static str },
    #[error("{0}")]
    Value(String),
    /// Printed without a log line.
    #[error("unexpected error setting up {key}: {reason}")]
    Url { key: &'static str, reason: String },
}

/// Parses the contents of a file. Unknown keys cause warnings.
///
/// # Errors
/// See [`FileError`].
pub(crate) fn parse(bytes: &[u8], notices: &mut Vec<Notice>) -> Result<Given, FileError> {
    let mut given = Given::default();
    let root = match read_yaml(bytes, notices)? {
        Json::Null => {
            notices.push(Notice::ignored("the configuration file has no settings"));
            return Ok(given);
        }
        Json::Object(root) => root,
        other => return Err(wrong_type(&other, "the configuration".into(), "map")),
    };
    for flag in table::settings() {
        let Some(key) = flag.key else { continue };
        if let Some(json) = lookup(&root, key)? {
            given.set_value(flag, value(flag, key, json)?);
            given.written.push((Named::Flag(flag), json.as_str().map(String::from)));
        }
    }
    for old in RENAMED {
        if let Some(json) = lookup(&root, old.name)? {
            given.set_renamed(old, of_kind(old.kind(), old.name, json)?);
            given.written.push((Named::Renamed(old), json.as_str().map(String::from)));
        }
    }
    let mut gone = Vec::new();
    warn_unknown(&root, "", &mut gone, notices);
    if !gone.is_empty() {
        let message = "settings of older releases in the configuration file are ignored; remove them";
        notices.push(Notice::ignored(message).with("keys", gone));
    }
    Ok(given)
}

/// Parses YAML like etcd: only the first document is used, and the last duplicate of a key wins.
fn read_yaml(bytes: &[u8], notices: &mut Vec<Notice>) -> Result<Json, FileError> {
    let read = |policy| document::parse::<Json>(bytes, policy).map_err(FileError::Yaml);
    let documents = read(DuplicateKeyPolicy::LastWins)?;
    // A file that only etcd's rules can read is still read by them.
    let with_first_keys = read(DuplicateKeyPolicy::FirstWins).unwrap_or_default();
    for flag in table::flags().filter(|flag| flag.is_own) {
        check_own_key(flag, &documents, with_first_keys.first(), notices).map_err(FileError::Value)?;
    }
    Ok(documents.into_iter().next().unwrap_or(Json::Null))
}

/// Refuses what would silently drop the value of one of Mainstay's own keys, such as the key for backups.
/// `with_first_keys` is the first document as it is if the first duplicate of a key wins.
fn check_own_key(
    flag: &Flag,
    documents: &[Json],
    with_first_keys: Option<&Json>,
    notices: &mut Vec<Notice>,
) -> Result<(), String> {
    let name = flag.name;
    let Some((used, ignored)) = documents.split_first() else { return Ok(()) };
    if ignored.iter().any(|document| values_of(document, name).next().is_some()) {
        return Err(format!(
            "{name} is in a second document of the file, which is not read: remove the line `---`"
        ));
    }
    let Some(value) = values_of(used, name).next() else { return Ok(()) };
    if [used]
        .into_iter()
        .chain(with_first_keys)
        .flat_map(|one| values_of(one, name))
        .any(|other| other != value)
    {
        return Err(format!("{name} is in the file twice, with different values: keep one"));
    }
    match value {
        Json::String(text) => flag.check_value(text),
        // A template with an unset variable leaves this, and the member would write plaintext.
        Json::Null if flag.protects() => flag.check_value(""),
        Json::Null => {
            notices.push(
                Notice::ignored("a key in the configuration file has no value; it is ignored")
                    .with("key", name),
            );
            Ok(())
        }
        _ => Ok(()),
    }
}

/// The values of a key in all its spellings.
fn values_of<'a>(document: &'a Json, name: &'a str) -> impl Iterator<Item = &'a Json> {
    let entries = document.as_object().into_iter().flatten();
    entries.filter(move |(key, _)| key.eq_ignore_ascii_case(name)).map(|(_, value)| value)
}

/// The value at a path such as `a.b.c`. Null counts as missing.
fn lookup<'a>(root: &'a Map<String, Json>, path: &str) -> Result<Option<&'a Json>, FileError> {
    let mut map = root;
    let mut parts = path.split('.').peekable();
    let mut seen = String::new();
    while let Some(part) = parts.next() {
        seen = if seen.is_empty() { part.into() } else { format!("{seen}.{part}") };
        let Some(json) = child(map, part).filter(|json| !json.is_null()) else { return Ok(None) };
        if parts.peek().is_none() {
            return Ok(Some(json));
        }
        map = json.as_object().ok_or_else(|| wrong_type(json, format!("field {seen}"), "map"))?;
    }
    Ok(None)
}

/// Compares keys like Go's JSON decoder: exact matches first, then without regard to case.
pub(crate) fn child<'a>(map: &'a Map<String, Json>, key: &str) -> Option<&'a Json> {
    map.get(key).or_else(|| map.iter().find(|(name, _)| name.eq_ignore_ascii_case(key)).map(|(_, json)| json))
}

fn value(flag: &'static Flag, key: &'static str, json: &Json) -> Result<Value, FileError> {
    match (flag.kind, json) {
        (Kind::Urls | Kind::Hosts | Kind::Origins, Json::String(text)) if text.is_empty() => {
            Ok(flag.default_value())
        }
        (Kind::Urls, Json::String(_)) => of_kind(flag.kind, key, json).map_err(|e| match e {
            FileError::Value(reason) => FileError::Url { key, reason },
            other => other,
        }),
        // An invalid size or duration gets the error of any text in the place of a number.
        (kind, Json::String(text)) if flag.is_size || flag.is_own && kind == Kind::Duration => {
            flag.parse(text).or_else(|_| of_kind(flag.kind, key, json))
        }
        _ => of_kind(flag.kind, key, json),
    }
}

fn of_kind(kind: Kind, key: &str, json: &Json) -> Result<Value, FileError> {
    kind.read_json(json).map_err(|error| match error {
        JsonError::Type { found, wanted } => {
            FileError::Type { found, location: format!("field {key}"), wanted }
        }
        JsonError::Value(reason) => FileError::Value(reason),
    })
}

fn wrong_type(json: &Json, location: String, wanted: &'static str) -> FileError {
    let found = match json {
        Json::Array(_) => "array",
        Json::Object(_) => "object",
        Json::String(_) => "string",
        Json::Number(_) => "number",
        Json::Bool(_) => "bool",
        Json::Null => "null",
    };
    FileError::Type { found: found.into(), location, wanted }
}

/// All valid keys of the file.
fn known_keys() -> impl Iterator<Item = &'static str> {
    table::settings().filter_map(|flag| flag.key).chain(RENAMED.iter().map(|old| old.name))
}

/// Warns about unknown keys because most are mistakes; etcd ignores them silently. Keys of older releases are
/// added to `gone`, unless their value is `false`, empty or `off`.
fn warn_unknown(map: &Map<String, Json>, prefix: &str, gone: &mut Vec<String>, notices: &mut Vec<Notice>) {
    for (key, json) in map {
        let path = format!("{prefix}{}", key.to_ascii_lowercase());
        let below = format!("{path}.");
        if known_keys().any(|key| key == path) {
            continue;
        }
        match json {
            Json::Object(children) if known_keys().any(|key| key.starts_with(&below)) => {
                warn_unknown(children, &below, gone, notices);
            }
            json if GONE_KEYS.contains(&path.as_str()) || GONE.iter().any(|(name, _)| *name == path) => {
                if !matches!(json, Json::Null | Json::Bool(false))
                    && !matches!(json.as_str(), Some("" | "off"))
                {
                    gone.push(path);
                }
            }
            Json::Null if known_keys().any(|key| key.starts_with(&below)) => {}
            _ => notices.push(unknown(path)),
        }
    }
}

/// The warning about an unknown key. Suggests the correct key if `path` is a flag's name or a misspelled key.
fn unknown(path: String) -> Notice {
    let named = table::settings().find(|flag| flag.name == path).and_then(|flag| flag.key);
    let meant = named.or_else(|| spelling::nearest(&path, known_keys()));
    let notice = Notice::ignored("unknown key in the configuration file; it is ignored").with("key", path);
    match meant {
        Some(key) => notice.with("did-you-mean", key),
        None => notice,
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::values::Values;

    fn parse(text: &str) -> Result<(Values, Vec<Notice>), FileError> {
        let mut notices = Vec::new();
        let given = super::parse(text.as_bytes(), &mut notices)?;
        Ok((given.settle(&mut notices).unwrap(), notices))
    }

    #[test]
    fn yaml_json_nested_blocks_and_any_case() {
        let yaml = "name: a\nSnapshot-Count: 7\ngrpc-keepalive-timeout: 5000000000\nlog-outputs: [stderr, stdout]\n\
                    client-transport-security:\n  cert-file: c\n  client-cert-auth: yes\n\
                    discovery-config:\n  token: t\n  client:\n    secure: {insecure-transport: false}\n";
        let json = r#"{"name": "a", "snapshot-count": 7, "grpc-keepalive-timeout": 5000000000,
            "log-outputs": ["stderr", "stdout"], "client-transport-security": {"cert-file": "c", "client-cert-auth": true},
            "discovery-config": {"token": "t", "client": {"secure": {"insecure-transport": false}}}}"#;
        for text in [yaml, json] {
            let (values, notices) = parse(text).unwrap();
            assert_eq!((values.text("name"), values.unsigned("snapshot-count")), ("a".into(), 7));
            assert_eq!(values.nanos("grpc-keepalive-timeout"), 5_000_000_000);
            assert_eq!(values.list("log-outputs"), ["stderr", "stdout"]);
            assert_eq!((values.text("cert-file"), values.bool("client-cert-auth")), ("c".into(), true));
            assert_eq!(
                (values.text("discovery-token"), values.bool("discovery-insecure-transport")),
                ("t".into(), false)
            );
            assert_eq!(notices, []);
        }
    }

    #[test]
    fn nothing_and_null_leave_the_defaults() {
        for text in [
            "",
            "# only a comment\n",
            "{}",
            "name: ~\nlogger:\nsnapshot-count: null\n",
            "cors: ''\nlisten-peer-urls: ''\n",
        ] {
            let (values, _) = parse(text).unwrap();
            assert_eq!(
                (values.text("name"), values.text("logger")),
                ("default".into(), "zap".into()),
                "{text}"
            );
            assert_eq!((values.list("cors"), values.urls("listen-peer-urls").len()), (vec![], 1));
        }
    }

    #[test]
    fn unknown_keys_are_warned_about_and_the_last_duplicate_counts() {
        let (values, notices) =
            parse("bogus: 1\nname: a\nname: b\npeer-transport-security:\n  crl-file: x\n  cert-file: c\n")
                .unwrap();
        assert_eq!((values.text("name"), values.text("peer-cert-file")), ("b".into(), "c".into()));
        assert_eq!(
            parse("snapshot-count: 010\n---\nsnapshot-count: 9\n").unwrap().0.unsigned("snapshot-count"),
            8
        );
        let keys: Vec<_> = notices.iter().map(|notice| notice.fields[0].1.as_str().unwrap()).collect();
        assert_eq!(keys, ["bogus", "peer-transport-security.crl-file"]);
    }

    #[test]
    fn misspelled_keys_get_a_suggestion() {
        for (text, meant) in [
            ("snaphot-count: 5", "snapshot-count"),
            ("client-transport-security: {cert-flie: c}", "client-transport-security.cert-file"),
            ("cert-file: c", "client-transport-security.cert-file"),
        ] {
            let (_, notices) = parse(text).unwrap();
            assert_eq!(notices[0].fields[1], ("did-you-mean", meant.into()), "{text}");
        }
    }

    #[test]
    fn files_of_older_releases() {
        let text =
            "discovery:\ndiscovery-proxy:\nproxy: 'off'\nenable-v2: false\nstrict-reconfig-check: false\n";
        assert_eq!(parse(text).unwrap().1, []);
        let (_, notices) = parse("enable-v2: true\nproxy-read-timeout: 5\nlog-output: stderr\n").unwrap();
        assert_eq!(notices[0].fields[1], ("did-you-mean", "log-outputs".into()));
        assert_eq!(notices[1].fields, [("keys", vec!["enable-v2", "proxy-read-timeout"].into())]);
    }

    #[test]
    fn old_spellings() {
        let (values, notices) =
            parse("experimental-initial-corrupt-check: true\nexperimental-corrupt-check-time: 5\n").unwrap();
        assert_eq!(
            (values.gates().to_string(), values.nanos("corrupt-check-time")),
            ("InitialCorruptCheck=true".into(), 5)
        );
        assert_eq!(notices.len(), 2);
    }

    #[test]
    fn invalid_files_give_the_reason() {
        let json = "error unmarshaling JSON: while decoding JSON: json: cannot unmarshal ";
        for (text, error) in [
            ("snapshot-count: abc", format!("{json}string into field snapshot-count of type unsigned integer")),
            (
                "grpc-keepalive-timeout: 5s",
                format!("{json}string into field grpc-keepalive-timeout of type duration (integer nanoseconds)"),
            ),
            ("peer-transport-security: 5", format!("{json}number into field peer-transport-security of type map")),
            ("- 1", format!("{json}array into the configuration of type map")),
            ("feature-gates: Foo=true", "unrecognized feature gate: Foo".into()),
            (
                "listen-client-urls: ftp://x",
                "unexpected error setting up listen-client-urls: URL scheme must be http, https, unix, or unixs: ftp://x"
                    .into(),
            ),
        ] {
            assert_eq!(parse(text).unwrap_err().to_string(), error, "{text}");
        }
        // A few lines that expand to 59,049 values.
        let mut bomb = "a0: &a0 [x,x,x,x,x,x,x,x,x]\n".to_owned();
        for level in 1..5 {
            let below = format!("*a{}", level - 1);
            bomb.push_str(&format!("a{level}: &a{level} [{}]\n", vec![below; 9].join(",")));
        }
        let refused = parse(&bomb).unwrap_err().to_string();
        assert!(refused.contains("alias"), "{refused}");
        assert!(
            parse("a: b: c").unwrap_err().to_string().starts_with("error converting YAML to JSON: yaml: ")
        );
    }
}
