//! `kv export` and `kv import`: keys and values as JSON lines.

use std::{
    collections::HashMap,
    fs::File,
    io::{BufRead, BufReader, IsTerminal, Read},
};

use base64::{Engine, engine::general_purpose::STANDARD};
use client::Client;
use cmdline::words;
use proto::etcdserverpb::{self as pb, compare, request_op::Request as Operation};
use serde_json::{Map, Value, json};
use usertext::encoding;

use crate::{
    context::Context,
    fail::{Done, Failed},
    flag,
    kv::{self, Span},
    output::{self, shown},
    progress::Progress,
    table::Row,
};

/// Maximum number and total size of the puts in one transaction, because servers limit both.
const BATCH: usize = 64;
const BATCH_BYTES: usize = 512 << 10;
/// Maximum length of a line. A value of 1.5 MiB in base64 fits.
const LINE_BYTES: u64 = 16 << 20;

pub(crate) async fn export(context: Context) -> Done {
    let key = context.bytes(0);
    let all = Span { key: vec![0], end: vec![0] };
    let span = if key.is_empty() { all } else { Span { end: client::prefix_end(&key), key } };
    let client = context.connect().await?;
    let request = pb::RangeRequest { revision: context.flags.get(flag::REV), ..span.request() };
    let mut progress = None;
    let mut count = 0;
    let revision = kv::pages(&client, request, 0, |pairs, left| {
        let mut text = String::new();
        for pair in &pairs {
            let row = kv::row(pair, false);
            text.push_str(&usertext::escape::controls(format!("{}\n", Value::Object(row.fields))));
        }
        count += pairs.len() as i64;
        // On the first page, `left` is the total number of keys.
        progress
            .get_or_insert_with(|| Progress::beside_output(usize::try_from(left).unwrap_or(0)))
            .add(pairs.len());
        output::say(text)
    })
    .await?;
    drop(progress);
    output::eprint_text(&format!("{} at revision {revision}\n", output::count(count, "key")));
    Ok(())
}

/// A pair to write.
struct Wanted {
    key: Vec<u8>,
    value: Vec<u8>,
    /// Its mod_revision at the time of the export, for `--cas`.
    revision: Option<i64>,
}

/// The differences between the file and the cluster.
#[derive(Default)]
struct Tally {
    new: usize,
    changed: usize,
    same: usize,
    refused: usize,
}

pub(crate) async fn import(context: Context) -> Done {
    let dry = context.flags.get(flag::DRY_RUN);
    let cas = context.flags.get(flag::CAS);
    let wanted = read(context.arg(0))?;
    let client = context.connect().await?;
    let mut tally = Tally::default();
    let mut batches = Vec::new();
    for batch in batches_of(wanted) {
        let there = lookup(&client, &batch).await?;
        let mut writes = Vec::new();
        for (pair, there) in batch.into_iter().zip(there) {
            match &there {
                None => tally.new += 1,
                Some(now) if now.value == pair.value => {
                    tally.same += 1;
                    continue;
                }
                Some(_) => tally.changed += 1,
            }
            if dry {
                let what = if there.is_none() { "new" } else { "changed" };
                output::say(format!("{what}  {}\n", shown(&pair.key)))?;
            }
            let now = there.map_or(0, |now| now.mod_revision);
            writes.push((pair, now));
        }
        if !writes.is_empty() {
            batches.push(writes);
        }
    }
    let plan = format!("{} new, {} changed, {} unchanged", tally.new, tally.changed, tally.same);
    if dry {
        output::eprint_text(&format!("dry run: {plan}\n"));
        return Ok(());
    }
    if tally.changed > 0 {
        output::confirm(context.flags.get(flag::YES), &format!("this overwrites values: {plan}"))?;
    }
    for batch in batches {
        write(&client, batch, cas, &mut tally).await?;
    }
    let written = tally.new + tally.changed - tally.refused;
    let row = Row::new(
        [("written", json!(written)), ("same", json!(tally.same)), ("refused", json!(tally.refused))],
        vec![written.to_string()],
    );
    output::one(
        context.format,
        row,
        format!("{} written, {} unchanged\n", output::count(written as i64, "key"), tally.same),
    )?;
    if tally.refused > 0 {
        let what = format!(
            "{} not written: changed by another client{}",
            output::count(tally.refused as i64, "key"),
            if cas { " since the export" } else { " at the same time" }
        );
        return Err(Failed::new(what).next("the same command with --dry-run shows them"));
    }
    Ok(())
}

fn read(path: &str) -> Done<Vec<Wanted>> {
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
    let broken = |error: std::io::Error| Failed::new(format!("the input cannot be read: {error}"));
    let input = encoding::utf8_input(BufReader::new(input)).map_err(broken)?;
    let all = read_documents(input).map_err(|reason| {
        Failed::new(reason).next("lines as `mainstay kv export` writes them; nothing was imported")
    })?;
    without_repetitions(all)
}

/// Reads JSON lines or multi-line documents, such as the output of `mainstay get -o json` and `jq`.
fn read_documents(mut input: impl BufRead) -> Result<Vec<Wanted>, String> {
    let mut all = Vec::new();
    let mut number = 0;
    loop {
        number += 1;
        let wrong = |reason: String| format!("line {number}: {reason}");
        let mut line = String::new();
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
        match serde_json::from_str::<Value>(&line) {
            Ok(document) => take(document, &mut all).map_err(wrong)?,
            Err(error) if !error.is_eof() => return Err(json_error(&error, number)),
            Err(_) => {
                input.read_to_string(&mut line).map_err(|error| wrong(error.to_string()))?;
                for document in serde_json::Deserializer::from_str(&line).into_iter::<Value>() {
                    take(document.map_err(|error| json_error(&error, number))?, &mut all).map_err(wrong)?;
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
    format!("line {}: this is not JSON: {reason}", line + error.line().saturating_sub(1))
}

/// Adds the pairs of a document: an exported pair, a list of pairs, or a response that etcdctl has printed.
fn take(document: Value, all: &mut Vec<Wanted>) -> Result<(), String> {
    match document {
        Value::Array(documents) => documents.into_iter().try_for_each(|document| take(document, all)),
        Value::Object(mut fields) if fields.contains_key("header") => match fields.remove("kvs") {
            Some(Value::Array(pairs)) => {
                all.extend(pairs.iter().map(from_etcdctl).collect::<Result<Vec<_>, _>>()?);
                Ok(())
            }
            // The response has no pairs.
            _ => Ok(()),
        },
        Value::Object(fields) => {
            all.push(from_fields(&fields)?);
            Ok(())
        }
        other => Err(format!("an object with \"key\" and \"value\" is expected, not {other}")),
    }
}

/// Reads a pair from `etcdctl get -w json`, which prints bytes as base64 and omits empty fields.
fn from_etcdctl(pair: &Value) -> Result<Wanted, String> {
    let bytes = |name: &str| match pair.get(name).and_then(Value::as_str) {
        None => Ok(Vec::new()),
        Some(text) => STANDARD.decode(text).map_err(|error| format!("\"{name}\" is not base64: {error}")),
    };
    wanted(bytes("key")?, bytes("value")?, pair.get("mod_revision"))
}

fn from_fields(fields: &Map<String, Value>) -> Result<Wanted, String> {
    let key = kv::take_bytes(fields, "key").ok_or("there is no \"key\"")??;
    let value = kv::take_bytes(fields, "value").ok_or("there is no \"value\"")??;
    wanted(key, value, fields.get("mod_revision"))
}

fn wanted(key: Vec<u8>, value: Vec<u8>, revision: Option<&Value>) -> Result<Wanted, String> {
    if key.is_empty() {
        return Err("the key is empty".into());
    }
    Ok(Wanted { key, value, revision: revision.and_then(Value::as_i64) })
}

/// # Errors
/// When a key has two different values, because either could be correct.
fn without_repetitions(all: Vec<Wanted>) -> Done<Vec<Wanted>> {
    // The position of each key in `kept`.
    let mut seen: HashMap<Vec<u8>, usize> = HashMap::new();
    let mut kept: Vec<Wanted> = Vec::with_capacity(all.len());
    for pair in all {
        match seen.get(&pair.key) {
            None => {
                seen.insert(pair.key.clone(), kept.len());
                kept.push(pair);
            }
            Some(index) if kept[*index].value == pair.value => {}
            Some(_) => {
                let what = format!("the key {:?} appears twice, with different values", shown(&pair.key));
                return Err(Failed::new(what).next("remove one of them; nothing was imported"));
            }
        }
    }
    Ok(kept)
}

/// Splits the pairs into batches that fit into a transaction.
fn batches_of(all: Vec<Wanted>) -> Vec<Vec<Wanted>> {
    let mut batches = vec![Vec::<Wanted>::new()];
    let mut bytes = 0;
    for pair in all {
        let size = pair.key.len() + pair.value.len();
        let last = batches.last_mut().expect("there is always one");
        if last.len() == BATCH || (bytes + size > BATCH_BYTES && !last.is_empty()) {
            batches.push(vec![pair]);
            bytes = size;
        } else {
            last.push(pair);
            bytes += size;
        }
    }
    batches
}

fn operation(request: Operation) -> pb::RequestOp {
    pb::RequestOp { request: Some(request) }
}

/// The current pair of each key.
async fn lookup(client: &Client, batch: &[Wanted]) -> Done<Vec<Option<proto::mvccpb::KeyValue>>> {
    let get = |pair: &Wanted| pb::RangeRequest { key: pair.key.clone().into(), ..Default::default() };
    let success = batch.iter().map(|pair| operation(Operation::RequestRange(get(pair)))).collect();
    let reply = client.txn_repeatable(pb::TxnRequest { success, ..Default::default() }).await?;
    let answers = reply.responses.into_iter().map(|one| match one.response {
        Some(pb::response_op::Response::ResponseRange(range)) => range.kvs.into_iter().next(),
        _ => None,
    });
    Ok(answers.collect())
}

/// Writes a batch if none of its keys has changed since the lookup. Otherwise writes the unchanged keys
/// individually. With `cas`, keys must also be unchanged since the export.
async fn write(client: &Client, batch: Vec<(Wanted, i64)>, cas: bool, tally: &mut Tally) -> Done {
    let (batch, stale): (Vec<_>, Vec<_>) = batch
        .into_iter()
        .partition(|(pair, now)| !cas || *now == 0 || pair.revision.is_none_or(|exported| exported == *now));
    tally.refused += stale.len();
    if batch.is_empty() || put(client, &batch).await? {
        return Ok(());
    }
    for pair in batch {
        if !put(client, &[pair]).await? {
            tally.refused += 1;
        }
    }
    Ok(())
}

async fn put(client: &Client, batch: &[(Wanted, i64)]) -> Done<bool> {
    let compare = |(pair, now): &(Wanted, i64)| pb::Compare {
        result: compare::CompareResult::Equal.into(),
        target: compare::CompareTarget::Mod.into(),
        key: pair.key.clone().into(),
        target_union: Some(compare::TargetUnion::ModRevision(*now)),
        ..Default::default()
    };
    let write = |(pair, _): &(Wanted, i64)| {
        operation(Operation::RequestPut(pb::PutRequest {
            key: pair.key.clone().into(),
            value: pair.value.clone().into(),
            ..Default::default()
        }))
    };
    let request = pb::TxnRequest {
        compare: batch.iter().map(compare).collect(),
        success: batch.iter().map(write).collect(),
        failure: Vec::new(),
    };
    Ok(client.txn(request).await?.succeeded)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn pairs(input: &str) -> Result<String, String> {
        let pair = |pair: &Wanted| format!("{}={}", shown(&pair.key), shown(&pair.value));
        Ok(read_documents(input.as_bytes())?.iter().map(pair).collect::<Vec<_>>().join(" "))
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
        ] {
            let error = pairs(input).unwrap_err();
            assert!(error.contains(reason), "{input}: {error}");
        }
    }

    #[test]
    fn a_key_has_one_value() {
        let pair = |value: &str| Wanted { key: b"k".to_vec(), value: value.into(), revision: None };
        assert_eq!(without_repetitions(vec![pair("1"), pair("1")]).unwrap().len(), 1);
        let failed = without_repetitions(vec![pair("1"), pair("2")]).err().unwrap();
        assert!(failed.text().contains("twice"), "{}", failed.text());
    }

    #[test]
    fn batches_are_small() {
        let pair = |key: u32, size: usize| Wanted {
            key: key.to_be_bytes().to_vec(),
            value: vec![0; size],
            revision: None,
        };
        let sizes = |all: Vec<Wanted>| batches_of(all).iter().map(Vec::len).collect::<Vec<_>>();
        assert_eq!(sizes((0..130).map(|n| pair(n, 1)).collect()), [64, 64, 2]);
        assert_eq!(sizes(vec![pair(1, BATCH_BYTES + 1), pair(2, 3)]), [1, 1]);
    }
}
