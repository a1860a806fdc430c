//! `kv export` and `kv import`: keys and values as JSON lines.

mod file;
mod unambiguous;

use std::collections::BTreeSet;

use backup::Spill;
use client::{Client, Reason};
use keyspace::{Class, Included, Own, Selection};
use proto::etcdserverpb::{self as pb, compare, request_op::Request as Operation};
use serde_json::{Value, json};

use self::file::{Input, Wanted};
use crate::{
    change::{
        Goal, Plan,
        readable::{ApiServer, Needs, Store},
    },
    commands::room::{Put, Room},
    context::Context,
    fail::{Done, Failed},
    flag,
    kv::{self, Span},
    left_out::LeftOut,
    output::{self, Format, LongList, shown, size},
    progress::Progress,
    table::Row,
};

/// Maximum number and total size of the puts in one transaction, because servers limit both.
const BATCH: usize = 64;
const BATCH_BYTES: usize = 512 << 10;
/// Keys that an error names, at most.
const NAMED_MAX: usize = 10;

pub(crate) async fn export(context: Context) -> Done {
    let key = context.bytes(0);
    let all = Span { key: vec![0], end: vec![0] };
    let span = if key.is_empty() { all } else { Span { end: client::prefix_end(&key), key: key.clone() } };
    let selection = Selection { prefix: &key, with_leased: true };
    let mut left_out = LeftOut::default();
    let client = context.connect().await?;
    let request = pb::RangeRequest { revision: context.flags.get(flag::REVISION), ..span.request() };
    let mut progress = None;
    let mut count = 0;
    let revision = kv::pages(&client, request, 0, |pairs, total| {
        let mut text = String::new();
        for pair in &pairs {
            let class = Class::of(&pair.key, pair.lease != 0);
            if !class.is_included(|rules| rules.export, selection) {
                left_out.add(class, 1);
                continue;
            }
            count += 1;
            let row = kv::row(pair, false);
            text.push_str(&usertext::escape::controls(format!("{}\n", Value::Object(row.fields))));
        }

        progress
            .get_or_insert_with(|| Progress::beside_output(usize::try_from(total).unwrap_or(0)))
            .add(pairs.len());
        output::say(text)
    })
    .await?;
    drop(progress);
    left_out.tell("left out", how_to_copy);
    output::eprint_text(&format!("{} at revision {revision}\n", output::count(count, "key")));
    Ok(())
}

fn how_to_copy(own: Own) -> Option<String> {
    (own.rules().import == Included::WhenNamed)
        .then(|| format!("`mainstay kv export {}` writes a file of its own for them", own.prefix()))
}

/// A pair that differs from the cluster's, with the mod_revision of the key there; 0 if there is none.
type Difference = (Wanted, i64);

/// What has become of the pairs that differ.
#[derive(Default)]
struct Tally {
    written: usize,
    /// Changed by another client.
    refused: usize,
    /// The keys whose pairs are more than the members accept, with their size.
    too_large: Vec<(Vec<u8>, usize)>,
}

pub(crate) async fn import(context: Context) -> Done {
    let cas = context.flags.get(flag::CAS);
    let server = ApiServer::new(&context)?;
    let with_leased = context.flags.get(flag::INCLUDE_LEASED);
    let Input { pairs, values } = file::read(context.arg(0))?;
    let (wanted, mut left_out) = select(pairs, with_leased);
    let has_values = wanted.iter().any(|pair| !pair.lacks_value);
    let selected = wanted.len();
    let client = context.connect().await?;
    let (batches, claims) = differences(&client, &values, wanted, with_leased).await?;
    left_out.add(Class::Claim, claims as i64);
    let total = selected - claims;
    let differing = || batches.iter().flatten();
    if context.flags.get(flag::DRY_RUN) {
        list_planned(context.format, differing().map(|(pair, now)| (&pair.key[..], *now == 0)))?;
    }
    left_out.tell("left out", how_to_copy);
    let planned = differing().count();
    let changed = differing().filter(|(_, now)| *now != 0).count();
    if changed > 0 && !has_values {
        let what = format!(
            "not done: the file has no values, and would empty {}",
            output::count(changed as i64, "key")
        );
        return Err(Failed::new(what).next("a file that was made without --keys-only"));
    }
    let same = total - planned;
    let counts = format!("{} new, {changed} changed, {same} unchanged", planned - changed);
    let overwrites = changed > 0 && !context.flags.get(flag::DRY_RUN);
    let mut plan = Plan::new(if overwrites { format!("this overwrites values: {counts}") } else { counts });
    check_readable(&server, &client, &values, differing(), &mut plan).await?;
    check_room(&context, &client, differing(), &mut plan).await?;
    let Some(mut goal) = plan.asks_if(overwrites).ask(&context, Some(&client)).await? else { return Ok(()) };
    let mut tally = Tally::default();
    for batch in &batches {
        if let Err(failed) = write(&client, &values, batch, cas, &mut tally).await {
            let left = planned - tally.written - tally.refused - tally.too_large.len();
            let what =
                format!("stopped with {} to write: {}", output::count(left as i64, "key"), failed.what);
            goal.stopped(failed.about(what), "the same command again writes the rest");
            break;
        }
    }
    let row = Row::new(
        [
            ("written", json!(tally.written)),
            ("same", json!(same)),
            ("refused", json!(tally.refused)),
            ("left_out", json!(left_out.total())),
        ],
        vec![tally.written.to_string()],
    );
    let plain = format!("{} written, {same} unchanged\n", output::count(tally.written as i64, "key"));
    output::one(context.format, row, plain)?;
    tally.note_unwritten(cas, &mut goal);
    goal.reached()
}

/// Prints the keys of a dry run, each with whether it is new.
fn list_planned<'a>(format: Format, mut keys: impl Iterator<Item = (&'a [u8], bool)>) -> Done {
    let action = |is_new: bool| if is_new { "new" } else { "changed" };
    if format == Format::Plain {
        return keys
            .try_for_each(|(key, is_new)| output::say(format!("{}  {}\n", action(is_new), shown(key))));
    }
    let mut list = LongList::new(format, &["KEY", "ACTION"]);
    for (key, is_new) in keys {
        let mut row =
            Row::new([("action", json!(action(is_new)))], vec![shown(key), action(is_new).to_owned()]);
        kv::put_bytes(&mut row.fields, "key", key);
        list.add(row)?;
    }
    list.finish()
}

/// # Errors
/// The objects of Kubernetes that the cluster's API server may be unable to read.
async fn check_readable(
    server: &ApiServer,
    client: &Client,
    values: &Spill,
    writes: impl Iterator<Item = &Difference>,
    plan: &mut Plan,
) -> Done {
    let mut needs = Needs::default();
    for (pair, _) in writes {
        server.add(&mut needs, &pair.key, &values.read(pair.value)?);
    }
    let mut findings = server.check(&needs, Store { client, prefixes: &[] }).await?;
    findings.accept_without_evidence();
    findings.not_checked.iter().for_each(|what| plan.not_checked(what));
    let mut goal = Goal::new();
    findings.problems().for_each(|(what, cure)| goal.left(what, cure));
    goal.reached()
}

/// # Errors
/// What would stop the import halfway: a limit, a quota, or the size of a value.
async fn check_room(
    context: &Context,
    client: &Client,
    writes: impl Iterator<Item = &Difference> + Clone,
    plan: &mut Plan,
) -> Done {
    let mut room = Room::survey(context, client).await;
    for (pair, now) in writes.clone() {
        room.put(Put { key: &pair.key, value_len: pair.value.len, is_new: *now == 0, is_leased: false });
    }
    let verdict = room.check().await;
    verdict.not_checked.iter().for_each(|what| plan.not_checked(what));
    verdict.fits()?;
    let too_large: BTreeSet<&[u8]> = verdict.too_large.iter().map(|key| &key[..]).collect();
    let too_large =
        writes.filter(|(pair, _)| too_large.contains(&pair.key[..])).map(|(pair, _)| key_and_size(pair));
    let mut goal = Goal::new();
    Tally { too_large: too_large.collect(), ..Tally::default() }.note_unwritten(false, &mut goal);
    goal.reached()
}

fn key_and_size(pair: &Wanted) -> (Vec<u8>, usize) {
    (pair.key.clone(), pair.key.len() + pair.value.len)
}

impl Tally {
    fn note_unwritten(&self, cas: bool, goal: &mut Goal) {
        if self.refused > 0 {
            let what = format!(
                "{} not written: changed by another client{}",
                output::count(self.refused as i64, "key"),
                if cas { " since the export" } else { " at the same time" }
            );
            goal.left(what, "the same command with --dry-run shows them");
        }
        for (key, bytes) in self.too_large.iter().take(NAMED_MAX) {
            goal.left(
                format!("{} for key {} is more than the members accept", size(*bytes as i64), shown(key)),
                "a larger --max-request-bytes on every member, then the same command again",
            );
        }
        if let Some(more) = self.too_large.len().checked_sub(NAMED_MAX).filter(|more| *more > 0) {
            goal.left(format!("so are {more} more"), "");
        }
    }
}

/// Separates the pairs that an import writes from those that it leaves out. A file selects a kind of Mainstay's own keys
/// by having no others.
fn select(mut all: Vec<Wanted>, with_leased: bool) -> (Vec<Wanted>, LeftOut) {
    let first = all.first().and_then(|pair| Own::of(&pair.key));
    let named = first.filter(|_| all.iter().all(|pair| Own::of(&pair.key) == first));
    let selection = Selection { prefix: named.map_or("", Own::prefix).as_bytes(), with_leased };
    let mut left_out = LeftOut::default();
    all.retain(|pair| {
        let class = Class::of(&pair.key, pair.is_leased);
        let is_included = class.is_included(|rules| rules.import, selection);
        left_out.add(class, i64::from(!is_included));
        is_included
    });
    (all, left_out)
}

/// The pairs that differ from the cluster's, in batches, and the number of those that are left out because a process has
/// claimed their key meanwhile.
async fn differences(
    client: &Client,
    values: &Spill,
    wanted: Vec<Wanted>,
    with_leased: bool,
) -> Done<(Vec<Vec<Difference>>, usize)> {
    let takes_claims = Class::Claim.is_included(|rules| rules.import, Selection { prefix: &[], with_leased });
    let mut batches = Vec::new();
    let mut claims = 0;
    for batch in batches_of(wanted) {
        let there = lookup(client, &batch).await?;
        let mut differing = Vec::new();
        for (pair, there) in batch.into_iter().zip(there) {
            match there {
                Some(there) if there.value == values.read(pair.value)? => {}
                Some(there) if there.lease != 0 && !takes_claims => claims += 1,
                there => differing.push((pair, there.map_or(0, |there| there.mod_revision))),
            }
        }
        batches.push(differing);
    }
    Ok((batches, claims))
}

/// Splits the pairs into batches that fit into a transaction.
fn batches_of(all: Vec<Wanted>) -> Vec<Vec<Wanted>> {
    let mut batches = vec![Vec::<Wanted>::new()];
    let mut bytes = 0;
    for pair in all {
        let size = pair.key.len() + pair.value.len;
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
async fn write(client: &Client, values: &Spill, batch: &[Difference], cas: bool, tally: &mut Tally) -> Done {
    let (batch, stale): (Vec<_>, Vec<_>) = batch
        .iter()
        .partition(|(pair, now)| !cas || *now == 0 || pair.revision.is_none_or(|exported| exported == *now));
    tally.refused += stale.len();
    let is_too_large = |failed: &Failed| failed.reason == Some(Reason::TooLarge);
    if batch.len() > 1 {
        match put(client, values, &batch).await {
            Ok(true) => {
                tally.written += batch.len();
                return Ok(());
            }
            Err(failed) if !is_too_large(&failed) => return Err(failed),
            Ok(false) | Err(_) => {}
        }
    }
    for one in batch {
        match put(client, values, &[one]).await {
            Ok(true) => tally.written += 1,
            Ok(false) => tally.refused += 1,
            Err(failed) if is_too_large(&failed) => {
                tally.too_large.push(key_and_size(&one.0));
            }
            Err(failed) => return Err(failed),
        }
    }
    Ok(())
}

async fn put(client: &Client, values: &Spill, batch: &[&Difference]) -> Done<bool> {
    let compare = |(pair, now): &&Difference| pb::Compare {
        result: compare::CompareResult::Equal.into(),
        target: compare::CompareTarget::Mod.into(),
        key: pair.key.clone().into(),
        target_union: Some(compare::TargetUnion::ModRevision(*now)),
        ..Default::default()
    };
    let write = |(pair, _): &&Difference| {
        Ok(operation(Operation::RequestPut(pb::PutRequest {
            key: pair.key.clone().into(),
            value: values.read(pair.value)?.into(),
            ..Default::default()
        })))
    };
    let request = pb::TxnRequest {
        compare: batch.iter().map(compare).collect(),
        success: batch.iter().map(write).collect::<Done<_>>()?,
        failure: Vec::new(),
    };
    Ok(client.txn(request).await?.succeeded)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn claims_and_own_keys_are_left_out() {
        let selected = |keys: &str, with_leased| {
            let pair =
                |key: &str| Wanted { key: key.into(), is_leased: key.contains("lock"), ..Wanted::default() };
            let (kept, left_out) = select(keys.split(' ').map(pair).collect(), with_leased);
            (kept.iter().map(|pair| shown(&pair.key)).collect::<Vec<_>>().join(" "), left_out.total())
        };
        let all = "a lock/1 mainstay/backup/lock/1 mainstay/quota/a mainstay/removed/a mainstay/restart/hold";
        assert_eq!(selected(all, false), ("a".into(), 5));
        assert_eq!(selected(all, true), ("a lock/1".into(), 4));
        assert_eq!(selected("mainstay/quota/a", false), ("mainstay/quota/a".into(), 0));
        assert_eq!(selected("mainstay/quota/a z", false), ("z".into(), 1));
        assert_eq!(selected("mainstay/backup/lock/1", true), (String::new(), 1));
    }

    #[test]
    fn batches_are_small() {
        let pair = |key: u32, size: usize| Wanted {
            key: key.to_be_bytes().to_vec(),
            value: Spill::default().push(&vec![0; size]).unwrap(),
            ..Wanted::default()
        };
        let sizes = |all: Vec<Wanted>| batches_of(all).iter().map(Vec::len).collect::<Vec<_>>();
        assert_eq!(sizes((0..130).map(|n| pair(n, 1)).collect()), [64, 64, 2]);
        assert_eq!(sizes(vec![pair(1, BATCH_BYTES + 1), pair(2, 3)]), [1, 1]);
    }
}
