//! Searches the history for deletions, lists them, and takes those that the user has chosen, or else the newest.

use std::{cmp::Reverse, collections::BTreeSet};

use advice::{advice, mainstay};
use backup::{
    Time,
    history::{Since, When},
    past::Source,
    undo::{
        History, Live, Undo,
        deletions::{Chosen, Deletion, Deletions, Ledger, Period, Scope},
        range_of,
    },
};
use bytes::Bytes;
use client::Reason;
use keyspace::Own;
use proto::{etcdserverpb as pb, mvccpb::KeyValue};
use types::KeyRange;

use super::{
    listing::{self, counted},
    moment::{Past, as_prefix},
    objects::Kubernetes,
    request::{Request, deletion_flags},
};
use crate::{
    commands::backup::{
        own,
        past::{self, Reading},
    },
    fail::{Done, Failed},
    flag,
    output::{self, shown},
    table::{self, Row, Screen},
};

/// The older part of a backup is read only if this many milliseconds have no deletion.
const RECENT: u64 = 3_600_000;
/// The number of the newest deletions in the list, of the largest ones, and of the newest overwrites.
const NEWEST_MAX: usize = 8;
const LARGEST_MAX: usize = 5;
const OVERWRITES_MAX: usize = 3;
/// Below a prefix, an overwrite is listed from this number of keys.
const LARGE_KEYS: u64 = 10;

/// The deletions to undo.
#[derive(Default)]
pub(super) struct Choice {
    pub(super) chosen: Chosen,
    /// The flags that choose them.
    pub(super) flags: String,
    /// What was deleted and when, if it is a namespace or one object in it.
    pub(super) title: Option<String>,
    pub(super) time: Option<Time>,
    /// The missing dependents outside the selection.
    pub(super) rest: Vec<Bytes>,
    /// The dependents that the garbage collector has not reached yet.
    pub(super) waiting: BTreeSet<Bytes>,
    /// Whether the deletions have taken any key outside the selection.
    pub(super) is_wider: bool,
    pub(super) not_checked: Vec<String>,
}

impl Choice {
    /// Says that a cascade is still running. It would go on after the undo, because the garbage collector remembers deleted
    /// owners.
    pub(super) fn unfinished(&self) -> Option<String> {
        let waiting = counted(self.waiting.iter().map(|key| shown(key)), "dependent")?;
        Some(format!("Kubernetes is still deleting, and has not reached {waiting}"))
    }
}

pub(super) struct Search<'a> {
    pub(super) request: &'a Request<'a>,
    pub(super) undo: &'a Undo<'a>,
    pub(super) kubernetes: &'a Kubernetes<'a>,
}

impl Search<'_> {
    pub(super) async fn choose(&self, past: &mut Past<'_>, named: &BTreeSet<i64>) -> Done<Choice> {
        let (context, mut choice) = (self.request.context, Choice::default());
        let live = Live { client: self.undo.client, prefix: &self.request.prefixes[0] };
        if context.flags.changed(flag::FROM)
            && !self.undo.other_cluster
            && let Some(source) = past::source(context)?
        {
            let reading = Reading::new();
            source.check_owner(live, &|progress| reading.hear(progress)).await?;
        }
        if self.undo.other_cluster || context.flags.changed(flag::LINEAGE) {
            choice
                .not_checked
                .push("whether the keys were deleted again after the end of this backup".to_owned());
        }
        let ranges = self.ranges(&mut choice).await?;
        let mut since = match named.first() {
            Some(first) => Since::Revision(*first),
            None if past.timeline().await?.has_times() => {
                Since::Time(Time(backup::clock().0.saturating_sub(RECENT)))
            }
            None => Since::Ever,
        };
        let mut found = self.search(past, &ranges, since).await?;
        if matches!(since, Since::Time(_)) && self.newest(&found).is_none() {
            since = Since::Ever;
            found = self.search(past, &ranges, since).await?;
        }
        let mut revisions = named.clone();
        if named.is_empty() {
            // A backup in a bucket may be some seconds behind a compaction.
            if self.newest(&found).is_none_or(|newest| found.unknown_until > newest.period.last)
                && found.is_behind
                && let Some(source @ Source::Backup { .. }) =
                    past::source(&own::optional(context).await.unwrap_or_else(|| context.clone()))?
            {
                source.end(live, found.unknown_until, &|_| {}).await?;
                found = self.search(past, &ranges, since).await?;
            }
            output::eprint_text(&self.list(&found, since));
            revisions.insert(self.offer(&found)?);
        }
        for revision in &revisions {
            let deletion = found.at(*revision).ok_or_else(|| {
                Failed::misused(format!("no known deletion of these keys begins at revision {revision}"))
                    .next("the same command without --deletion lists them; --from names a backup that has older ones")
            })?;
            if !deletion.is_exact || found.unknown_until > deletion.period.last {
                let what = format!(
                    "what else happened to these keys: the history after revision {} has gaps",
                    revision - 1
                );
                choice.not_checked.push(what);
            }
            let unread = found.unread_after(deletion).filter(|key| !deletion.has(key));
            if let Some(names) =
                counted(Vec::from_iter(unread).into_iter().map(|key| shown(key)), "encrypted object")
            {
                let what = format!(
                    "whether the deletion also took {names}; --encryption-provider-config shows their owners"
                );
                choice.not_checked.push(what);
            }
            choice.rest.extend(deletion.rest.iter().cloned());
            choice.waiting.extend(deletion.waiting.iter().cloned());
            choice.is_wider |= deletion.is_wider;
            if revisions.len() == 1 {
                choice.title = self.title(deletion);
                choice.time = if let When::At(time) = deletion.period.when { Some(time) } else { None };
            }
        }
        (choice.chosen, choice.flags) = (found.choose(&revisions), deletion_flags(revisions));
        // Without a garbage collector the dependents stay for ever, so a deletion that the user names is not refused.
        if let Some(what) = choice.unfinished().filter(|_| named.is_empty()) {
            let command = self.request.again(&choice.flags);
            return Err(Failed::new(format!("not done: {what}")).next(format!(
                "again when they are gone; or, if kube-controller-manager is stopped: {command}"
            )));
        }
        Ok(choice)
    }

    /// A cascade may begin and end anywhere below the API server's prefix.
    async fn ranges(&self, choice: &mut Choice) -> Done<Vec<KeyRange>> {
        let mut ranges = Vec::new();
        for range in self.undo.ranges() {
            let Some(root) = self.kubernetes.root_of(&range.key) else {
                ranges.push(range);
                continue;
            };
            let all = range_of(root.as_bytes());
            let (key, range_end) = (all.key.clone(), all.end.clone());
            match self
                .undo
                .client
                .range(pb::RangeRequest { key, range_end, count_only: true, ..Default::default() })
                .await
            {
                Err(error) if error.reason() == Some(Reason::PermissionDenied) => {
                    choice
                        .not_checked
                        .push(format!("what else the deletion took: this user may not read all of {root}"));
                    ranges.push(range);
                }
                read => ranges.push(read.map(|_| all)?),
            }
        }
        ranges.dedup_by(|inner, outer| outer.contains(&inner.key));
        Ok(ranges)
    }

    async fn search(&self, past: &mut Past<'_>, ranges: &[KeyRange], since: Since) -> Done<Deletions> {
        let (selected, is_by_object) = (self.kubernetes.selected(), self.request.is_by_object);
        let names = |key: &[u8]| if is_by_object { self.kubernetes.names(key) } else { self.undo.names(key) };
        // The comparison says that Mainstay's own keys stay as they are.
        let accompanies = |key: &[u8]| match &selected {
            Some(selected) => selected.namespace.as_ref().is_some_and(|(own, _)| own == key),
            None => Own::of(key).is_some() && self.undo.ranges().iter().any(|range| range.contains(key)),
        };
        let overwritten_min = match (self.is_one(), is_by_object) {
            (true, _) => 1,
            (false, true) => u64::MAX,
            (false, false) => LARGE_KEYS,
        };
        let scope =
            Scope { names: &names, has_dependents: is_by_object, accompanies: &accompanies, overwritten_min };
        let links = |pair: &KeyValue| self.kubernetes.links(pair);
        let mut ledgers = Vec::new();
        for range in ranges {
            let mut ledger = Ledger::new(scope, &links);
            let mut hear = |event| {
                ledger.hear(event);
                Ok(())
            };
            past.read(range, since, &mut hear).await?;
            ledgers.push(ledger);
        }
        Ok(Deletions::new(ledgers, &scope))
    }

    /// Whether the user has named one key or one object.
    fn is_one(&self) -> bool {
        self.undo.is_one_key || self.kubernetes.selected().is_some_and(|own| own.object.is_some())
    }

    /// The deletion that is undone by default.
    fn newest<'d>(&self, found: &'d Deletions) -> Option<&'d Deletion> {
        let namespace = self.kubernetes.selected().and_then(|own| own.namespace).filter(|_| !self.is_one());
        found.newest(namespace.as_ref().map(|(key, _)| &key[..]))
    }

    fn title(&self, deletion: &Deletion) -> Option<String> {
        let selected = self.kubernetes.selected()?;
        let namespace = selected.namespace.filter(|(key, _)| deletion.has(key));
        let what = namespace.map(|(_, name)| format!("the namespace {name}")).or(selected.object)?;
        let when = match deletion.period.when {
            When::At(time) => format!(" at {time}"),
            When::Before(time) => format!(", which was before {time}"),
            When::Unknown => String::new(),
        };
        Some(format!("revision {}, just before {what} was deleted{when}", deletion.period.first - 1))
    }

    /// The revision of the newest deletion, with the commands for the other rows.
    fn offer(&self, found: &Deletions) -> Done<i64> {
        let request = self.request;
        let change_back = found.overwrites.last().map(|overwrite| {
            let only = if self.is_one() { "" } else { " --only changed" };
            request.again(&format!("--before {}{only}", overwrite.period.first))
        });
        let Some(newest) = self.newest(found) else { return Err(self.no_deletion(found, change_back)) };
        let first = newest.period.first;
        if found.unknown_until > newest.period.last || request.is_by_object && !newest.is_exact {
            let until = found.unknown_until;
            return Err(Failed::new(format!(
                "not done: revisions up to {until} are compacted and not in the backup, so the last deletion may be missing"
            ))
            .next(format!("again when the backup is current; or {}", request.again(&deletion_flags([first])))));
        }
        let mut others: Vec<&Deletion> = found.all.iter().filter(|one| one.period.first != first).collect();
        others.retain(|deletion| deletion.missing() > 0);
        let namespace = self.kubernetes.selected().and_then(|own| own.namespace);
        let is_named = self.undo.is_one_key
            || request.has_resources
            || namespace.is_some_and(|(key, _)| newest.has(&key));
        if newest.may_be_clean_up && !is_named && (newest.missing() > 0 || !others.is_empty()) {
            let likely = others.iter().rfind(|deletion| !deletion.may_be_clean_up).unwrap_or(&newest);
            let command = request.again(&deletion_flags([likely.period.first]));
            return Err(Failed::new(
                "not done: the newest deletion may be a controller's clean-up, and not the mistake",
            )
            .next(format!(
                "--resource with the object; or the revision of the mistake's row, as in: {command}"
            )));
        }
        // Going on to it by itself would make a repeated command bring back more each time.
        if let Some(largest) = others.into_iter().max_by_key(|deletion| deletion.missing()) {
            let command = request.again(&deletion_flags([largest.period.first]));
            output::eprint_text(&format!(
                "For other deletions, give --deletion once for each row: {command}\n"
            ));
        }
        if let Some(command) = change_back {
            output::eprint_text(&format!("To take back the last change: {command}\n"));
        }
        if !request.is_by_object {
            let keys = listing::keys(newest.keys().count() as u64);
            output::eprint_text(&format!("The newest deletion took {keys} at revision {first}.\n"));
        }
        Ok(first)
    }

    fn no_deletion(&self, found: &Deletions, change_back: Option<String>) -> Failed {
        let (compacted, from) = match found.unknown_until {
            0 => (String::new(), ""),
            last => {
                (format!("; revisions up to {last} are compacted"), "--from with a backup that has them; or ")
            }
        };
        if let Some(selected) = self.kubernetes.selected() {
            let namespace = selected.namespace.map(|(_, name)| format!("the namespace {name}, or in it"));
            let what = selected.object.or(namespace).unwrap_or_else(|| "these objects".to_owned());
            let state =
                || format!("{from}--revision N, or --at TIME with a backup, for the state to go back to");
            return Failed::new(format!("the history shows no deletion of {what}{compacted}")).next(
                change_back.map_or_else(state, |command| format!("to take back the last change: {command}")),
            );
        }
        let (place, wider) = if self.undo.is_one_key {
            ("of this key", format!("{}; or ", as_prefix(self.request.context)))
        } else {
            ("below this prefix", String::new())
        };
        let failed = Failed::misused(format!(
            "no deletion is known {place} (keys with a lease do not count){compacted}"
        ));
        match change_back {
            Some(command) => failed.next(format!("to take back the last change: {command}")),
            None => failed.next(advice!(
                "{wider}{from}--before REVISION or --at TIME, to undo changes. `{}` shows them",
                mainstay!("history --prefix PREFIX")
            )),
        }
    }

    /// The newest and the largest deletions, and the newest overwrites.
    fn list(&self, found: &Deletions, since: Since) -> String {
        let listed = found.notable(NEWEST_MAX, LARGEST_MAX);
        let cut = found.all.len() - listed.len();
        let mut rows: Vec<(Period, String, &Bytes)> = Vec::new();
        for deletion in listed {
            let (count, example) = (deletion.keys().count(), &deletion.root);
            let again = match count - deletion.missing() {
                0 => String::new(),
                back => format!(", {back} written again"),
            };
            rows.push((deletion.period, format!("{} deleted{again}", listing::keys(count as u64)), example));
        }
        let overwrites = found.overwrites.iter().rev().take(OVERWRITES_MAX);
        rows.extend(
            overwrites.map(|one| (one.period, format!("{} changed", listing::keys(one.keys)), &one.example)),
        );
        rows.sort_by_key(|(period, ..)| Reverse(period.first));
        let row = |(period, what, example): (Period, String, &Bytes)| {
            let time = match period.when {
                When::At(time) => time.to_string(),
                When::Before(time) => format!("before {time}"),
                When::Unknown => "-".to_owned(),
            };
            Row::new([], vec![period.first.to_string(), time, what, shown(example)])
        };
        let rows: Vec<Row> = rows.into_iter().map(row).collect();
        if rows.is_empty() {
            return String::new();
        }
        let mut text = table::write(&["REVISION", "TIME", "WHAT", "FIRST KEY"], &rows, Screen::NONE);
        if cut > 0 {
            let more = output::count(cut as i64, "older and smaller deletion");
            text.push_str(&format!("The list is cut: it lacks {more}. --deletion also takes the revisions that `history` prints.\n"));
        }
        if matches!(since, Since::Time(_)) {
            text.push_str("Deletions from more than an hour ago may be missing.\n");
        }
        text + "\n"
    }
}
