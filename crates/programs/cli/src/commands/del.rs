//! `del`: deletes a key or a range, but none of Mainstay's own keys that the range merely contains.

use std::collections::HashSet;

use advice::{advice, mainstay};
use client::Client;
use keyspace::{Class, Own, Selection};
use proto::etcdserverpb::{self as pb, request_op::Request, response_op::Response};
use serde_json::json;

use crate::{
    change::Plan,
    context::Context,
    fail::{Done, FAILED, Failed},
    flag,
    kv::{self, Span},
    left_out::LeftOut,
    output::{self, shown},
    table::Row,
};

pub(crate) async fn run(context: Context) -> Done {
    let span = Span::of(&context)?;
    let client = context.connect().await?;
    let parts = split(&span);
    let mut count = 0;
    let mut kept = LeftOut::default();
    for (part, spared) in &parts {
        let counted = client.range(pb::RangeRequest { count_only: true, ..part.request() }).await;
        let keys = counted.map_err(|error| span.needs("readwrite", error))?.count;
        match spared {
            Some(own) => kept.add(Class::Own(*own), keys),
            None => count += keys,
        }
    }
    kept.tell("this keeps", |own| {
        Some(context.suggest(advice!("only `{}` deletes them", mainstay!("del {} --prefix", own.prefix()))))
    });
    if count == 0 {
        output::eprint_text("nothing to delete: there is no such key\n");
        return Err(Failed::quietly(FAILED));
    }
    let keys = output::count(count, "key");
    let what = match (span.is_one(), context.flags.get(flag::PREFIX)) {
        (true, _) => format!("the key {:?}", shown(&span.key)),
        (false, true) if context.arg(0).is_empty() => format!("all keys ({count})"),
        (false, true) => format!("{keys} with the prefix {:?}", shown(&context.bytes(0))),
        (false, false) => format!("{keys} from {:?} to {:?}", shown(&span.key), shown(&span.end)),
    };
    let taken: Vec<Span> =
        parts.into_iter().filter(|(_, spared)| spared.is_none()).map(|(part, _)| part).collect();
    let mut summary = format!("this deletes {what}");
    // It takes a pass over the keys, and with --yes nobody sees the plan.
    if context.flags.get(flag::DRY_RUN) || !context.flags.get(flag::YES) {
        summary += &match first_lock(&client, &taken).await {
            Ok(None) => String::new(),
            Ok(Some(lock)) => {
                format!(";\nthe lock {:?} is in use, and could then have two holders", shown(&lock))
            }
            Err(failed) => format!(";\nit is not known whether a lock is among them: {}", failed.what),
        };
    }
    let Some(goal) = Plan::new(summary).ask(&context, Some(&client)).await? else { return Ok(()) };
    // The deletion is atomic, so its reply is the check.
    let (deleted, revision) =
        delete(&client, taken).await.map_err(|failed| span.needs("readwrite", failed))?;
    let row = Row::new(
        [("deleted", json!(deleted)), ("revision", json!(revision))],
        vec![deleted.to_string(), revision.to_string()],
    );
    let plain = format!("deleted {} at revision {revision}\n", output::count(deleted, "key"));
    output::one(context.format, row, plain)?;
    goal.reached()
}

/// The name of the first lock or election that has a key of a living lease in these spans.
async fn first_lock(client: &Client, spans: &[Span]) -> Done<Option<Vec<u8>>> {
    // A list without values has no leases, but such a key is called NAME/LEASE.
    let leases = client.lease_leases(pb::LeaseLeasesRequest {}).await?.leases;
    let leases: HashSet<Vec<u8>> = leases.iter().map(|lease| kv::lease_text(lease.id).into_bytes()).collect();
    let name_of = |key: &[u8]| {
        let slash = key.iter().rposition(|byte| *byte == b'/')?;
        leases.contains(&key[slash + 1..]).then(|| key[..slash].to_vec())
    };
    let mut first = None;
    for span in spans.iter().filter(|_| !leases.is_empty()) {
        kv::pages(client, pb::RangeRequest { keys_only: true, ..span.request() }, 0, |pairs, _| {
            first = first.take().or_else(|| pairs.iter().find_map(|pair| name_of(&pair.key)));
            Ok(())
        })
        .await?;
    }
    Ok(first)
}

/// Deletes the spans at one revision. Returns the number of keys, and that revision.
async fn delete(client: &Client, spans: Vec<Span>) -> Done<(i64, i64)> {
    let request = |span: Span| pb::DeleteRangeRequest {
        key: span.key.into(),
        range_end: span.end.into(),
        prev_kv: false,
    };
    let requests: Vec<_> = spans.into_iter().map(request).collect();
    if let [only] = &requests[..] {
        let reply = client.delete(only.clone()).await?;
        return Ok((reply.deleted, reply.header.unwrap_or_default().revision));
    }
    let operation = |delete| pb::RequestOp { request: Some(Request::RequestDeleteRange(delete)) };
    let success = requests.into_iter().map(operation).collect();
    let reply = client.txn(pb::TxnRequest { success, ..Default::default() }).await?;
    let deleted = reply.responses.iter().map(|one| match &one.response {
        Some(Response::ResponseDeleteRange(reply)) => reply.deleted,
        _ => 0,
    });
    Ok((deleted.sum(), reply.header.unwrap_or_default().revision))
}

/// The parts of a span in their order. Those that the deletion spares have the kind of their keys.
fn split(span: &Span) -> Vec<(Span, Option<Own>)> {
    let is_below_end = |key: &[u8]| span.end == [0] || key < &span.end[..];
    let selection = Selection { prefix: &span.key, with_leased: true };
    let mut parts = Vec::new();
    let mut from = span.key.clone();
    for own in Own::ALL {
        let start = own.prefix().as_bytes();
        if Class::Own(own).is_included(|rules| rules.delete_all, selection)
            || start < &from[..]
            || !is_below_end(start)
        {
            continue;
        }
        parts.push((Span { key: from, end: start.to_vec() }, None));
        from = own.end().into_bytes();
        if !is_below_end(&from) {
            parts.push((Span { key: start.to_vec(), end: span.end.clone() }, Some(own)));
            return parts;
        }
        parts.push((Span { key: start.to_vec(), end: from.clone() }, Some(own)));
    }
    parts.push((Span { key: from, end: span.end.clone() }, None));
    parts
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn own_keys_are_deleted_only_by_their_own_prefix() {
        let keys = ["a", "mainstay/backup/1", "mainstay/mine", "mainstay/quota/1", "mainstay/removed/1", "z"];
        for (key, end, deleted) in [
            ("\0", "\0", "a mainstay/mine z"),
            ("mainstay/", "mainstay0", "mainstay/mine"),
            ("a", "mainstay/quota/5", "a mainstay/mine"),
            ("mainstay/quota/", "mainstay/quota0", "mainstay/quota/1"),
            ("mainstay/quota/", "\0", "mainstay/quota/1 z"),
            ("mainstay/removed/1", "", "mainstay/removed/1"),
            ("a", "", "a"),
            ("a", "b", "a"),
            ("z", "a", ""),
        ] {
            let parts = split(&Span { key: key.into(), end: end.into() });
            let has = |span: &Span, key: &[u8]| match &span.end[..] {
                [] => span.key == key,
                end => &span.key[..] <= key && (end == [0] || key < end),
            };
            let is_taken =
                |key: &&str| parts.iter().any(|(part, spared)| spared.is_none() && has(part, key.as_bytes()));
            assert_eq!(
                keys.into_iter().filter(is_taken).collect::<Vec<_>>().join(" "),
                deleted,
                "{key} {end}"
            );
        }
    }
}
