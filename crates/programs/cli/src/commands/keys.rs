//! `get` and `put`.

use std::io::{IsTerminal, Read};

use advice::{advice, mainstay};
use cmdline::words;
use proto::etcdserverpb::{
    self as pb, compare, request_op::Request as Operation, response_op::Response as Answer,
};
use serde_json::json;

use super::{
    backup::{own, past::Keys},
    leases,
};
use crate::{
    context::Context,
    fail::{Done, Failed},
    flag,
    kubernetes::Viewer,
    kv::{self, Span},
    output::{self, Format, shown, size},
    table::Row,
};

pub(crate) async fn get(context: Context) -> Done {
    let span = Span::of(&context)?;
    let is_raw = context.flags.get(flag::OUTPUT) == Format::RAW;
    if is_raw
        && (!span.is_one()
            || [flag::KEYS_ONLY, flag::COUNT_ONLY, flag::DECODE].iter().any(|flag| context.flags.get(*flag)))
    {
        return Err(Failed::misused("-o raw prints the stored value of one key")
            .next("one key without other options; or -o jsonl"));
    }
    let mut context = own::if_implied(context).await?;
    // Without a context, a compacted revision remains the error on which scripts rely.
    if context.named().is_some() {
        let revision = context.flags.get(flag::REVISION);
        context = own::if_compacted(context, &span.key, revision).await?;
    }
    let keys = Keys::open(&context, &span).await?;
    let keys_only = context.flags.get(flag::KEYS_ONLY);
    let limit = context.flags.get(flag::LIMIT);
    let request = pb::RangeRequest {
        revision: context.flags.get(flag::REVISION),
        serializable: context.flags.get(flag::STALE),
        keys_only,
        ..span.request()
    };
    let range = async |request| keys.range(request).await.map_err(|failed| span.needs("read", failed));
    if context.flags.get(flag::COUNT_ONLY) {
        let reply = range(pb::RangeRequest { count_only: true, ..request }).await?;
        let row = Row::new([("count", json!(reply.count))], vec![reply.count.to_string()]);
        return output::one(context.format, row, format!("{}\n", reply.count));
    }
    // A single value is printed without changes, so that it can be piped.
    let bare = span.is_one() && !keys_only;
    let mut list = output::LongList::new(context.format, kv::HEADS);
    let mut found = false;
    let mut viewer = Viewer::if_asked(&context)?.filter(|_| !keys_only);
    kv::pages_of(range, request, limit, |pairs, _| {
        found |= !pairs.is_empty();
        for pair in pairs {
            let decoded = viewer.as_mut().map(|viewer| viewer.view(&pair));
            let row = || {
                decoded.as_ref().map_or_else(
                    || kv::row_in(context.format, &pair, keys_only),
                    |decoded| decoded.row(&pair),
                )
            };
            match context.format {
                Format::Plain if let Some(decoded) = &decoded => {
                    let head = if bare { String::new() } else { format!("---\n# {}\n", shown(&pair.key)) };
                    output::queue(head + &decoded.text(&pair.value))?;
                }
                Format::Plain if is_raw => output::say(&pair.value)?,
                Format::Plain if bare => {
                    output::say(plain_value(&pair.value, std::io::stdout().is_terminal()))?;
                }
                Format::Plain if keys_only => output::queue(shown(&pair.key) + "\n")?,
                Format::Jsonl | Format::Name => output::queue_one(context.format, row(), "")?,
                _ => list.add(row())?,
            }
        }
        output::flush()
    })
    .await?;
    if !found && bare {
        let what = format!("there is no key {:?}", shown(&span.key));
        let end_of_flags = if span.key.starts_with(b"-") { "-- " } else { "" };
        let key = format!("{end_of_flags}{}", usertext::escape::shell_word(&span.key));
        let next = match keys {
            Keys::Cluster(_) => advice!(
                "{}\n       if it was deleted: {}\n       to bring it back:  {}",
                mainstay!("get --prefix {key}"),
                mainstay!("history {key}"),
                mainstay!("undo {key}")
            ),
            Keys::Stored(_) => "--prefix; or another --at or --revision".into(),
        };
        return Err(Failed::new(what).next(next));
    }
    if !found
        && context.flags.get(flag::PREFIX)
        && context.format == Format::Plain
        && matches!(keys, Keys::Cluster(_))
    {
        let undo = context.suggest(mainstay!("undo --prefix {}", output::quoted(context.arg(0))));
        output::eprint_text(&format!("no key has this prefix; if keys were deleted: {undo}\n"));
    }
    let written = matches!(context.format, Format::Jsonl | Format::Name)
        || context.format == Format::Plain && (bare || keys_only || viewer.is_some());
    if written { Ok(()) } else { list.finish() }
}

/// A value with a line feed. It must not control a terminal.
fn plain_value(value: &[u8], is_terminal: bool) -> Vec<u8> {
    match str::from_utf8(value) {
        _ if !is_terminal => [value, b"\n"].concat(),
        Ok(text) => usertext::escape::controls(text.replace("\r\n", "\n") + "\n").into_bytes(),
        Err(_) => (shown(value) + "\n").into_bytes(),
    }
}

pub(crate) async fn put(context: Context) -> Done {
    let key = context.bytes(0);
    let value = match context.args.get(1).map(String::as_str) {
        given @ (Some("-") | None) => {
            let typed = std::io::stdin().is_terminal();
            if typed {
                output::eprint_text("type the value, then press Ctrl-D at the beginning of a line\n");
            }
            let mut bytes = Vec::new();
            let read = std::io::stdin().lock().read_to_end(&mut bytes);
            read.map_err(|error| {
                Failed::new(format!("the value cannot be read from standard input: {error}"))
            })?;
            if typed && !bytes.ends_with(b"\n") {
                output::eprint_text("\n");
            }
            // This is what a script does whose variable for the value is not set.
            if given.is_none() && bytes.is_empty() {
                return Err(Failed::misused("the value is missing, and standard input is empty").next(
                    "the value after the key; '' for an empty one, or - for an input that may be empty",
                ));
            }
            bytes
        }
        Some(text) => words::to_bytes(text),
    };
    let lease = match context.flags.get(flag::LEASE) {
        "" => 0,
        text => kv::lease_id(text)?,
    };
    let wanted = match (context.flags.get(flag::IF_ABSENT), context.flags.changed(flag::IF_REVISION)) {
        (true, true) => return Err(Failed::misused("--if-absent and --if-revision cannot be used together")),
        (true, false) => Some(0),
        (false, true) => Some(context.flags.get(flag::IF_REVISION)),
        (false, false) => None,
    };
    let ttl = ttl(&context)?;
    let client = context.connect().await?;
    let granted = match ttl {
        Some(ttl) => Some(client.lease_grant(pb::LeaseGrantRequest { ttl, id: 0 }).await?),
        None => None,
    };
    let lease = granted.as_ref().map_or(lease, |granted| granted.id);
    let bytes = key.len() + value.len();
    let put = pb::PutRequest { key: key.clone().into(), value: value.into(), lease, ..Default::default() };
    let written = match wanted {
        None => client
            .put(put)
            .await
            .map(|reply| reply.header.map_or(0, |header| header.revision))
            .map_err(Failed::from),
        Some(wanted) => put_if(&client, &key, put, wanted).await,
    };
    if written.as_ref().is_err_and(|failed| !failed.unanswered) && granted.is_some() {
        revoke_if_unused(&client, lease).await;
    }
    let revision = written.map_err(|failed| {
        if failed.reason == Some(client::Reason::TooLarge) {
            failed.about(format!(
                "{} ({bytes} bytes) for key {} is more than the members accept",
                size(bytes as i64),
                shown(&key)
            ))
        } else {
            let permission = if wanted.is_some() { "readwrite" } else { "write" };
            Span { key: key.clone(), end: Vec::new() }.needs(permission, failed)
        }
    })?;
    let mut row = Row::new([("revision", json!(revision))], vec![revision.to_string()]);
    let mut plain = format!("put {} at revision {revision}", shown(&key));
    if let Some(granted) = granted {
        row.fields.insert("lease".into(), json!(kv::lease_text(granted.id)));
        row.fields.insert("ttl".into(), json!(granted.ttl));
        plain.push_str(&format!(", for {} s, with the lease {}", granted.ttl, kv::lease_text(granted.id)));
    }
    output::one(context.format, row, plain + "\n")
}

/// The seconds in `--ttl`.
fn ttl(context: &Context) -> Done<Option<i64>> {
    if !context.flags.changed(flag::TTL_TEXT) {
        return Ok(None);
    }
    match leases::seconds(context.flags.get(flag::TTL_TEXT))? {
        _ if context.flags.changed(flag::LEASE) => {
            Err(Failed::misused("--ttl and --lease cannot be used together"))
        }
        ..=0 => Err(Failed::misused("--ttl must be more than 0")),
        seconds => Ok(Some(seconds)),
    }
}

/// Removes the lease of a put that has failed. It stays if only the reply was lost. After an error it expires by itself.
async fn revoke_if_unused(client: &client::Client, id: i64) {
    let asked = client.lease_time_to_live(pb::LeaseTimeToLiveRequest { id, keys: true }).await;
    if asked.is_ok_and(|lease| lease.keys.is_empty()) {
        let _ = client.lease_revoke(pb::LeaseRevokeRequest { id }).await;
    }
}

/// Puts a value only if the key's mod_revision is `wanted`; 0 means that the key must not exist.
async fn put_if(client: &client::Client, key: &[u8], put: pb::PutRequest, wanted: i64) -> Done<i64> {
    let compare = pb::Compare {
        result: compare::CompareResult::Equal.into(),
        target: compare::CompareTarget::Mod.into(),
        key: key.to_vec().into(),
        target_union: Some(compare::TargetUnion::ModRevision(wanted)),
        ..Default::default()
    };
    let get = pb::RangeRequest { key: key.to_vec().into(), keys_only: true, ..Default::default() };
    let operation = |request| pb::RequestOp { request: Some(request) };
    let request = pb::TxnRequest {
        compare: vec![compare],
        success: vec![operation(Operation::RequestPut(put))],
        failure: vec![operation(Operation::RequestRange(get))],
    };
    let reply = client.txn(request).await?;
    if reply.succeeded {
        return Ok(reply.header.map_or(0, |header| header.revision));
    }
    let there = match reply.responses.first().and_then(|one| one.response.as_ref()) {
        Some(Answer::ResponseRange(range)) => range.kvs.first().map(|pair| pair.mod_revision),
        _ => None,
    };
    let key = shown(key);
    Err(match there {
        Some(revision) => Failed::new(format!("not put: {key:?} is at revision {revision}"))
            .next(format!("read it again, then put with --if-revision {revision}")),
        None => Failed::new(format!("not put: there is no key {key:?}")).next("--if-absent to create it"),
    })
}

#[cfg(test)]
mod tests {
    #[test]
    fn only_a_terminal_gets_escapes() {
        let printed = |value, is_terminal| super::plain_value(value, is_terminal);
        assert_eq!(printed(b"a\x1b[2J\nb", true), b"a\\u001b[2J\nb\n");
        assert_eq!(printed(b"\xff\x1b", true), b"\\xff\\x1b\n");
        assert_eq!(printed(b"\xff\x1b", false), b"\xff\x1b\n");
    }
}
