//! Reads the input of `kv import`.

use std::{
    collections::HashMap,
    fs::File,
    io::{BufRead, BufReader, IsTerminal, Read},
};

use advice::{advice, mainstay};
use backup::{Spill, Spilled};
use base64::{Engine, engine::general_purpose::STANDARD};
use cmdline::words;
use serde_json::{Map, Value};
use usertext::encoding;

use super::unambiguous::{OF_ETCDCTL, Unambiguous, read_in_parts};
use crate::{
    fail::{Done, Failed},
    kv,
    output::{self, shown},
};

/// Maximum length of a line. A value of 1.5 MiB in base64 fits.
const LINE_BYTES: u64 = 16 << 20;

/// Size of a read from the input.
const READ_BYTES: usize = 256 << 10;

/// The fields of a pair in the output of `kv export`, `get`, `watch` and `history`.
const FIELDS: [&str; 12] = [
    "key",
    "key_base64",
    "value",
    "value_base64",
    "create_revision",
    "mod_revision",
    "version",
    "lease",
    "event",
    "time",
    "before",
    "or_earlier",
];

/// A pair to write.
#[derive(Default)]
pub(super) struct Wanted {
    pub(super) key: Vec<u8>,
    pub(super) value: Spilled,
    /// Its mod_revision at the time of the export, for `--cas`.
    pub(super) revision: Option<i64>,
    /// Whether it had a lease then.
    pub(super) is_leased: bool,
    /// Whether the file omits the value, as etcdctl does for an empty one and with `--keys-only`.
    pub(super) lacks_value: bool,
}

/// The pairs of a file. Only their keys are in memory.
#[derive(Default)]
pub(super) struct Input {
    pub(super) pairs: Vec<Wanted>,
    pub(super) values: Spill,
}

pub(super) fn read(path: &str) -> Done<Input> {
    let input: Box<dyn Read> = match path {
        "-" | "" => {
            if std::io::stdin().is_terminal() {
                output::eprint_text("reading JSON lines from the terminal; Ctrl-D ends the input\n");
            }
            Box::new(std::io::stdin())
        }
        path => Box::new(
            File::open(words::to_os(path))
                .map_err(|error| Failed::new(format!("{path} cannot be read: {error}")))?,
        ),
    };
    let all = read_documents(BufReader::with_capacity(READ_BYTES, encoding::utf8_input(input))).map_err(
        |reason| {
            Failed::new(reason)
                .next(advice!("lines as `{}` writes them; nothing was imported", mainstay!("kv export")))
        },
    )?;
    without_repetitions(all)
}

/// Reads JSON lines or multi-line documents, such as the output of `mainstay get -o json` and `jq`.
fn read_documents(mut input: impl BufRead) -> Result<Input, String> {
    let mut all = Input::default();
    let (mut number, mut line) = (0, String::new());
    loop {
        number += 1;
        let wrong = |reason: String| format!("line {number}: {reason}");
        line.clear();
        let mut limited = Read::take(&mut input, LINE_BYTES);
        if limited.read_line(&mut line).map_err(|error| wrong(error.to_string()))? == 0 {
            return Ok(all);
        }
        if line.len() as u64 == LINE_BYTES {
            return Err(wrong(format!("longer than {LINE_BYTES} bytes")));
        }
        if line.trim().is_empty() {
            continue;
        }
        match serde_json::from_str(&line) {
            Ok(Unambiguous(document)) => take(document, &mut all).map_err(wrong)?,
            Err(error) if !error.is_eof() => return Err(json_error(&error, number)),
            Err(_) => {
                let mut rest =
                    serde_json::Deserializer::from_reader(BufReader::new(line.as_bytes().chain(input)));
                while rest.end().is_err() {
                    let mut taken = Ok(());
                    let read = read_in_parts(&mut rest, &mut |part| {
                        if taken.is_ok() {
                            taken = take(part, &mut all);
                        }
                    });
                    read.map_err(|error| json_error(&error, number))?;
                    taken.map_err(wrong)?;
                }
                return Ok(all);
            }
        }
    }
}

/// Describes an error in a text that starts at `line` of the input.
fn json_error(error: &serde_json::Error, line: usize) -> String {
    let text = error.to_string();
    let reason = text.split(" at line ").next().unwrap_or(&text);
    let kind = if error.is_data() { "" } else { "this is not JSON: " };
    format!("line {}: {kind}{reason}", line + error.line().saturating_sub(1))
}

/// Adds the pairs of a document: an exported pair, a list of pairs, or a response that etcdctl has printed.
fn take(document: Value, all: &mut Input) -> Result<(), String> {
    match document {
        Value::Array(documents) => documents.into_iter().try_for_each(|document| take(document, all)),
        Value::Object(mut fields) if fields.contains_key("header") => match fields.remove("kvs") {
            Some(Value::Array(pairs)) => pairs.iter().try_for_each(|pair| from_etcdctl(pair, all)),
            // The response has no pairs.
            _ => Ok(()),
        },
        Value::Object(fields) => from_fields(&fields, all),
        other => Err(format!("an object with \"key\" and \"value\" is expected, not {other}")),
    }
}

/// Reads a pair from `etcdctl get -w json`, which prints bytes as base64 and omits empty fields.
fn from_etcdctl(pair: &Value, all: &mut Input) -> Result<(), String> {
    let bytes = |name: &str| match pair.get(name).and_then(Value::as_str) {
        None => Ok(Vec::new()),
        Some(text) => STANDARD.decode(text).map_err(|error| format!("\"{name}\" is not base64: {error}")),
    };
    add(all, bytes("key")?, &bytes("value")?, |name| pair.get(name))
}

fn from_fields(fields: &Map<String, Value>, all: &mut Input) -> Result<(), String> {
    let is_twice = |names: &[&str; 2]| names.iter().all(|name| fields.contains_key(*name));
    if let Some([encoded, name]) =
        [["key_base64", "key"], ["value_base64", "value"]].into_iter().find(is_twice)
    {
        return Err(format!("it has both \"{name}\" and \"{encoded}\""));
    }
    let key = kv::take_bytes(fields, "key").ok_or("there is no \"key\"")??;
    let value = kv::take_bytes(fields, "value").ok_or("there is no \"value\"")??;
    if fields.contains_key(OF_ETCDCTL) && [&key, &value].iter().all(|text| STANDARD.decode(text).is_ok()) {
        return Err("this seems to be a pair of etcdctl, in base64; import the whole output of `etcdctl get -w json`, or \
                    rename its fields to \"key_base64\" and \"value_base64\""
            .into());
    }
    // Another tool's record may mean something else by "value", or say when the key expires.
    if let Some(name) = fields.keys().find(|name| !FIELDS.contains(&name.as_str()) && *name != OF_ETCDCTL) {
        return Err(format!(
            "the field {name:?} is unknown, and would be lost; a value in base64 belongs in \"value_base64\""
        ));
    }
    add(all, key, &value, |name| fields.get(name))
}

fn add<'a>(
    all: &mut Input,
    key: Vec<u8>,
    value: &[u8],
    field: impl Fn(&str) -> Option<&'a Value>,
) -> Result<(), String> {
    if key.is_empty() {
        return Err("the key is empty".into());
    }
    let lacks_value = field("value").or(field("value_base64")).is_none();
    let is_leased =
        field("lease").is_some_and(|lease| !lease.is_null() && *lease != 0 && *lease != "" && *lease != "0");
    let value = all.values.push(value).map_err(|error| error.to_string())?;
    all.pairs.push(Wanted {
        key,
        value,
        revision: field("mod_revision").and_then(Value::as_i64),
        is_leased,
        lacks_value,
    });
    Ok(())
}

/// # Errors
/// When a key has two different values, because either could be correct.
fn without_repetitions(Input { mut pairs, values }: Input) -> Done<Input> {
    let mut seen: HashMap<&[u8], Spilled> = HashMap::with_capacity(pairs.len());
    let mut is_first = Vec::with_capacity(pairs.len());
    for pair in &pairs {
        let before = seen.insert(&pair.key, pair.value);
        if let Some(before) = before
            && values.read(before)? != values.read(pair.value)?
        {
            let what = format!("the key {:?} appears twice, with different values", shown(&pair.key));
            return Err(Failed::new(what).next("remove one of them; nothing was imported"));
        }
        is_first.push(before.is_none());
    }
    let mut is_first = is_first.into_iter();
    pairs.retain(|_| is_first.next() == Some(true));
    Ok(Input { pairs, values })
}

#[cfg(test)]
mod tests {
    use super::*;

    fn pairs(input: &str) -> Result<String, String> {
        let Input { pairs, values } = read_documents(input.as_bytes())?;
        let pair =
            |pair: &Wanted| format!("{}={}", shown(&pair.key), shown(&values.read(pair.value).unwrap()));
        Ok(pairs.iter().map(pair).collect::<Vec<_>>().join(" "))
    }

    #[test]
    fn all_json_formats_of_the_tools_are_read() {
        for (input, expected) in [
            ("{\"key\":\"a\",\"value_base64\":\"/w==\",\"mod_revision\":7}\r\n\r\n", "a=\\xff"),
            ("{\"key\":\"a\",\"value\":\"1\"}\n{\"key\":\"b\",\"value\":\"2\"}", "a=1 b=2"),
            ("[\n  {\n    \"key\": \"a\",\n    \"value\": \"1\"\n  }\n]\n", "a=1"),
            (
                "{\"header\":{},\"kvs\":[{\"key\":\"YQ==\",\"value\":\"MQ==\"},{\"key\":\"Yg==\"}],\"count\":2}\n",
                "a=1 b=",
            ),
            ("{\"header\":{}}\n", ""),
            ("{\n\"key\":\"a\",\"value\":\"1\"}\n[\n{\"key\":\"b\",\"value\":\"2\"}]\n", "a=1 b=2"),
            (
                r#"{"create_revision":2,"key":"abcd","mod_revision":2,"value":"test","version":1}"#,
                "abcd=test",
            ),
            (r#"{"key":"a/b","create_revision":2,"value":"1"}"#, "a/b=1"),
            ("", ""),
        ] {
            assert_eq!(pairs(input).as_deref(), Ok(expected), "{input}");
        }
    }

    #[test]
    fn errors_name_the_line() {
        for (input, reason) in [
            ("{\"key\":\"a\",\"value\":\"1\"}\n{", "line 2: this is not JSON: EOF"),
            ("{\n\"key\": x\n}", "line 2: this is not JSON: expected value"),
            ("key,value\n", "line 1: this is not JSON"),
            ("{\"value\":\"x\"}", "line 1: there is no \"key\""),
            ("{\"key\":\"x\"}", "line 1: there is no \"value\""),
            ("{\"key\":\"\",\"value\":\"x\"}", "the key is empty"),
            ("{\"key\":1,\"value\":\"x\"}", "\"key\" must be a quoted string"),
            ("1", "an object with"),
            (
                r#"{"key":"YQ==","create_revision":2,"mod_revision":2,"version":1,"value":"MQ=="}"#,
                "pair of etcdctl",
            ),
            (r#"[{"key":"a","flags":0,"value":"MQ=="}]"#, "the field \"flags\" is unknown"),
            (r#"{"key":"a","value":"1","ttl":60}"#, "the field \"ttl\" is unknown"),
            (r#"{"key":"a","value":"1","key":"b"}"#, "line 1: the field \"key\" is repeated"),
            ("[\n{\"value\":\"1\",\n\"value\":\"2\"}]", "line 3: the field \"value\" is repeated"),
            (r#"{"key":"a","value":"1","value_base64":"Mg=="}"#, "it has both"),
        ] {
            let error = pairs(input).unwrap_err();
            assert!(error.contains(reason), "{input}: {error}");
        }
    }

    #[test]
    fn a_key_has_one_value() {
        let twice = |value: &str| {
            without_repetitions(
                read_documents(
                    format!(r#"[{{"key":"k","value":"1"}},{{"key":"k","value":"{value}"}}]"#).as_bytes(),
                )
                .unwrap(),
            )
        };
        assert_eq!(twice("1").unwrap().pairs.len(), 1);
        let failed = twice("2").err().unwrap();
        assert!(failed.text().contains("twice"), "{}", failed.text());
    }

    #[test]
    fn a_lease_is_read_as_each_tool_writes_it() {
        for (input, is_leased) in [
            (r#"{"key":"a","value":"","lease":"694d"}"#, true),
            (r#"{"header":{},"kvs":[{"key":"YQ==","lease":26957}]}"#, true),
            (r#"{"header":{},"kvs":[{"key":"YQ==","lease":"0"}]}"#, false),
            (r#"{"key":"a","value":"","lease":0}"#, false),
            (r#"{"key":"a","value":"","lease":null}"#, false),
            (r#"{"key":"a","value":""}"#, false),
        ] {
            assert_eq!(read_documents(input.as_bytes()).unwrap().pairs[0].is_leased, is_leased, "{input}");
        }
    }
}
