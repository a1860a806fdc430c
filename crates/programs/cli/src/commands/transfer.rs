//! `kv export` and `kv import`: keys and values as JSON lines.

mod file;
mod unambiguous;

use std::collections::BTreeSet;

use advice::{advice, mainstay};
use backup::Spill;
use batch::{Outcome, Read, Write};
use client::Client;
use keyspace::{Class, Included, Own, Selection};
use proto::{etcdserverpb as pb, mvccpb::KeyValue};
use serde_json::json;

use self::file::{Input, Wanted};
use crate::{
    change::{
        Goal, Plan,
        readable::{ApiServer, Needs, Store, api_server},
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
        for pair in &pairs {
            let class = Class::of(&pair.key, pair.lease != 0);
            if !class.is_included(|rules| rules.export, selection) {
                left_out.add(class, 1);
                continue;
            }
            count += 1;
            output::queue_one(Format::Jsonl, kv::row_in(Format::Jsonl, pair, false), "")?;
        }
        progress
            .get_or_insert_with(|| Progress::beside_output(usize::try_from(total).unwrap_or(0)))
            .add(pairs.len());
        output::flush()
    })
    .await?;
    drop(progress);
    left_out.tell("left out", |own| how_to_copy(&context, own));
    output::eprint_text(&format!("{} at revision {revision}\n", output::count(count, "key")));
    Ok(())
}

fn how_to_copy(context: &Context, own: Own) -> Option<String> {
    let how = advice!("`{}` writes a file of its own for them", mainstay!("kv export {}", own.prefix()));
    (own.rules().import == Included::WhenNamed).then(|| context.suggest(how))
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
    // A file does not say which cluster it is from.
    let server = api_server(&context, true)?;
    let with_leased = context.flags.get(flag::INCLUDE_LEASED);
    let Input { pairs, values } = file::read(context.arg(0))?;
    let (wanted, mut left_out) = select(pairs, with_leased);
    let has_values = wanted.iter().any(|pair| !pair.lacks_value);
    let selected = wanted.len();
    let client = context.connect().await?;
    let (differences, claims) = differences(&client, &values, wanted, with_leased).await?;
    left_out.add(Class::Claim, claims as i64);
    let total = selected - claims;
    let differing = || differences.iter();
    if context.flags.get(flag::DRY_RUN) {
        list_planned(context.format, differing().map(|(pair, now)| (&pair.key[..], *now == 0)))?;
    }
    left_out.tell("left out", |own| how_to_copy(&context, own));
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
    if let Err(failed) = write(&client, &values, &differences, cas, &mut tally).await {
        let left = planned - tally.written - tally.refused - tally.too_large.len();
        let what = format!("stopped with {} to write: {}", output::count(left as i64, "key"), failed.what);
        goal.stopped(failed.about(what), "the same command again writes the rest");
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
        keys.try_for_each(|(key, is_new)| output::queue(format!("{}  {}\n", action(is_new), shown(key))))?;
        return output::flush();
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

/// The pairs that differ from the cluster's, and the number of those that are left out because a process has
/// claimed their key meanwhile.
async fn differences(
    client: &Client,
    values: &Spill,
    wanted: Vec<Wanted>,
    with_leased: bool,
) -> Done<(Vec<Difference>, usize)> {
    let takes_claims = Class::Claim.is_included(|rules| rules.import, Selection { prefix: &[], with_leased });
    let (mut differing, mut claims) = (Vec::new(), 0);
    let reads = wanted.into_iter().map(|pair| {
        let read = Read { key: pair.key.clone().into(), value_bytes: Some(pair.value.len) };
        Ok((pair, read))
    });
    let compare = |pair: Wanted, there: Option<KeyValue>| -> Done {
        match there {
            Some(there) if there.value == values.read(pair.value)? => {}
            Some(there) if there.lease != 0 && !takes_claims => claims += 1,
            there => differing.push((pair, there.map_or(0, |there| there.mod_revision))),
        }
        Ok(())
    };
    batch::read(client, reads, compare).await?;
    Ok((differing, claims))
}

/// Writes the pairs whose keys have not changed since the lookup. With `cas`, they must also be unchanged since the export.
async fn write(client: &Client, values: &Spill, all: &[Difference], cas: bool, tally: &mut Tally) -> Done {
    let (fresh, stale): (Vec<_>, Vec<_>) = all
        .iter()
        .partition(|(pair, now)| !cas || *now == 0 || pair.revision.is_none_or(|exported| exported == *now));
    tally.refused += stale.len();
    let groups = fresh.into_iter().map(|(pair, now)| {
        let value = Some(values.read(pair.value)?.into());
        Ok((pair, Write { key: pair.key.clone().into(), value, lease: 0, shown: *now }.into()))
    });
    let settle = |pair: &Wanted, outcome| -> Done {
        match outcome {
            Outcome::Written => tally.written += 1,
            Outcome::Conflict | Outcome::LeaseLost => tally.refused += 1,
            Outcome::TooLarge => tally.too_large.push(key_and_size(pair)),
        }
        Ok(())
    };
    batch::write(client, groups, settle).await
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
}
