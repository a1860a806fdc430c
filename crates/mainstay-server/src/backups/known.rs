//! The state of the member's backup: the last inspection of the target, and recent errors. It provides the
//! metrics, the answer for `status`, `doctor` and other members, and the data for the web page.

use std::{
    collections::VecDeque,
    sync::{Arc, Mutex, MutexGuard},
};

use backup::{Coverage, Full, Inspection, MemberAnswer, Range, Target, Time, Verdict};
use os::IgnorePoison;
use serde_json::{Value, json};
use telemetry::metrics;

/// Maximum number of full backups that are listed. The newest are preferred.
const FULLS_MAX: usize = 50;
/// The same limit for restorable ranges and for damaged objects.
const SPANS_MAX: usize = 20;
/// Maximum number of errors that are kept.
const TROUBLES_MAX: usize = 10;

/// An error that has occurred once or several times in a row.
#[derive(Clone, Debug)]
struct Trouble {
    what: String,
    first: Time,
    last: Time,
    times: u64,
}

#[derive(Debug, Default)]
struct State {
    /// `None` until the first inspection has finished.
    inspection: Option<Arc<Inspection>>,
    /// The time up to which this member has backed up every write. Only set while it is the writer.
    stored: Option<Time>,
    writes: bool,
    /// A member that stops has no answer, so that it does not contradict the others.
    is_stopping: bool,
    troubles: VecDeque<Trouble>,
}

/// The state of the backup: the last inspection of the target, and recent errors.
#[derive(Debug)]
pub(crate) struct Known {
    member: String,
    target: Target,
    schedule: String,
    keep: String,
    state: Mutex<State>,
}

pub(super) fn seconds(time: Time) -> i64 {
    i64::try_from(time.0 / 1000).unwrap_or(i64::MAX)
}

impl State {
    /// The time up to which every write is in the backup. Between inspections, the writer's own value is preferred,
    /// unless the last inspection found a problem.
    fn safe(&self) -> Option<Time> {
        let coverage = &self.inspection.as_ref()?.coverage;
        let is_trusted = !coverage.verdict.loses_writes() && coverage.repair.is_none();
        coverage.until().max(self.stored.filter(|_| is_trusted))
    }
}

impl Known {
    pub(crate) fn new(member: &str, target: &Target, wanted: &config::Backup) -> Arc<Known> {
        let schedule = wanted.schedule.clone();
        let keep = wanted.keep.clone();
        Arc::new(Known {
            member: member.to_owned(),
            target: target.clone(),
            schedule,
            keep,
            state: Mutex::default(),
        })
    }

    fn state(&self) -> MutexGuard<'_, State> {
        self.state.lock().ignore_poison()
    }

    fn change(&self, change: impl FnOnce(&mut State)) {
        let mut state = self.state();
        change(&mut state);
        metrics().backup_writes.set(state.writes.into());
        metrics().backup_safe_timestamp_seconds.set(state.safe().filter(|_| state.writes).map_or(0, seconds));
    }

    pub(super) fn set_writes(&self, writes: bool) {
        self.change(|state| (state.writes, state.stored) = (writes, None));
    }

    pub(super) fn set_stopping(&self, is_stopping: bool) {
        self.state().is_stopping = is_stopping;
    }

    /// Forgets the last inspection of an earlier run in this process.
    pub(super) fn restart(&self) {
        self.change(|state| (state.is_stopping, state.inspection) = (false, None));
    }

    pub(super) fn set_stored(&self, time: Time) {
        self.change(|state| state.stored = Some(time));
    }

    pub(super) fn set_inspection(&self, inspection: Arc<Inspection>) {
        export(&inspection.coverage);
        self.change(|state| state.inspection = Some(inspection));
    }

    /// The directory of the backup, if a group that nobody may have chosen can read it.
    pub(crate) fn loosely_shared(&self) -> Option<std::path::PathBuf> {
        let inspection = self.state().inspection.clone()?;
        let target = &inspection.archive.as_ref()?.target;
        target.directory().filter(|_| target.is_loosely_shared()).map(Into::into)
    }

    pub(super) fn target(&self) -> &str {
        self.target.url()
    }

    pub(crate) fn location(&self) -> &Target {
        &self.target
    }

    /// Why the location is misplaced, unless the last inspection has found the same.
    pub(super) fn new_doubt<'a>(&self, coverage: &'a Coverage) -> Option<&'a str> {
        let is_known =
            self.state().inspection.as_ref().is_some_and(|last| last.coverage.error == coverage.error);
        let has_contents = ![Verdict::Unknown, Verdict::Foreign].contains(&coverage.verdict);
        coverage.error.as_deref().filter(|_| has_contents && !is_known)
    }

    /// Records an error.
    pub(super) fn note(&self, what: &str, now: Time) {
        remember(&mut self.state().troubles, what, now);
    }

    /// Whether the backup can be restored; `None` until the first inspection has finished.
    pub(crate) fn answer(&self) -> Option<MemberAnswer> {
        let state = self.state();
        let mut summary = state.inspection.as_ref().filter(|_| !state.is_stopping)?.coverage.summary();
        summary.until = state.safe();
        summary.details.push(format!("the location was last checked at {}", summary.checked));
        let location_id = Some(self.target.id());
        Some(MemberAnswer { writes: state.writes, member: self.member.clone(), location_id, summary })
    }

    /// The data of the page, as JSON. Times are in milliseconds since 1970.
    pub(crate) fn to_json(&self) -> Value {
        let answer = self.answer().map(|answer| answer.summary);
        let state = self.state();
        let trouble = |one: &Trouble| json!({ "what": one.what, "first": one.first.0, "last": one.last.0, "times": one.times });
        json!({
            "now": backup::clock().0,
            "target": self.target(),
            "schedule": self.schedule,
            "keep": self.keep,
            "writes": state.writes,
            "answer": answer,
            "safe": state.safe().map_or(0, |time| time.0),
            "stock": state.inspection.as_deref().map_or_else(|| json!({ "error": "it has not been read yet" }), stock),
            "troubles": state.troubles.iter().rev().map(trouble).collect::<Value>(),
        })
    }
}

fn remember(troubles: &mut VecDeque<Trouble>, what: &str, now: Time) {
    if let Some(last) = troubles.back_mut().filter(|last| last.what == what) {
        (last.last, last.times) = (now, last.times + 1);
        return;
    }
    if troubles.len() == TROUBLES_MAX {
        troubles.pop_front();
    }
    troubles.push_back(Trouble { what: what.to_owned(), first: now, last: now, times: 1 });
}

/// Exports the backup's coverage as metrics.
fn export(coverage: &Coverage) {
    let m = metrics();
    for verdict in Verdict::ALL {
        m.backup_state.with(&[verdict.name()]).set((verdict == coverage.verdict).into());
    }
    let count = |number: usize| i64::try_from(number).unwrap_or(i64::MAX);
    let oldest = coverage.ranges.first().and_then(|range| range.from);
    m.backup_oldest_timestamp_seconds.set(oldest.map(Time::rounded_up).map_or(0, seconds));
    m.backup_newest_timestamp_seconds.set(coverage.until().map_or(0, seconds));
    m.backup_newest_revision.set(coverage.ranges.last().map_or(0, |range| range.last));
    m.backup_lost_gaps.set(count(coverage.gaps.iter().filter(|gap| gap.is_lost).count()));
    m.backup_damaged_objects.set(count(coverage.damaged.len()));
    let passed = coverage.drill.as_ref().filter(|drill| drill.failed.is_none());
    m.backup_drill_timestamp_seconds.set(passed.map_or(0, |drill| seconds(drill.time)));
}

/// Describes the content of a target.
fn stock(Inspection { coverage, archive }: &Inspection) -> Value {
    let Some(catalogue) = archive.as_ref().map(|archive| &archive.catalogue) else {
        return json!({ "error": coverage.error });
    };
    let full = |full: &Full| {
        json!({
            "time": full.time().0,
            "revision": full.revision(),
            "bytes": full.seal.bytes,
            "compared": full.seal.hash.is_some(),
        })
    };
    let drill = coverage.drill.as_ref().map(|drill| {
        json!({
            "time": drill.time.0,
            "revision": drill.revision,
            "took": drill.took,
            "equal": drill.equal,
            "compared": drill.compared,
            "failed": drill.failed,
        })
    });
    let span = |range: &Range| json!({ "first": range.first, "last": range.last, "from": range.from.map(Time::rounded_up), "until": range.until });
    let damaged = |(name, reason): &(String, String)| json!({ "name": name, "reason": reason });
    json!({
        "fulls": catalogue.fulls().rev().take(FULLS_MAX).map(full).collect::<Value>(),
        "count": catalogue.fulls().count(),
        "bytes": catalogue.fulls().map(|full| full.seal.bytes).sum::<u64>(),
        "broken": catalogue.broken,
        "damaged": coverage.damaged.iter().chain(&coverage.unreadable).rev().take(SPANS_MAX).map(damaged).collect::<Value>(),
        "drill": drill,
        "safe": coverage.until(),
        "spans": coverage.ranges.iter().rev().take(SPANS_MAX).map(span).collect::<Value>(),
    })
}

#[cfg(test)]
mod tests {
    use backup::{Depth, Inspector, Target};

    use super::*;

    #[test]
    fn equal_errors_are_merged_and_the_oldest_are_dropped() {
        let mut troubles = VecDeque::new();
        for at in 0..3 {
            remember(&mut troubles, "the disk is full", Time(at));
        }
        let Trouble { first, last, times, .. } = troubles[0];
        assert_eq!((troubles.len(), first, last, times), (1, Time(0), Time(2), 3));
        for at in 0..20 {
            remember(&mut troubles, &at.to_string(), Time(at));
        }
        assert_eq!((troubles.len(), &*troubles[0].what), (TROUBLES_MAX, "10"));
    }

    #[test]
    fn what_the_writer_has_stored_is_not_safe_in_a_target_that_is_empty_or_unreadable() {
        let dir = tempfile::tempdir().unwrap();
        std::fs::write(dir.path().join("file"), "x").unwrap();
        let look = |name: &str| {
            let target = Target::open(dir.path().join(name).to_str().unwrap()).unwrap();
            let inspection = Some(Arc::new(Inspector::new(&target).answer(Depth::Newest, None, Time(9))));
            State { inspection, stored: Some(Time(9)), writes: true, ..State::default() }
        };
        let empty = look("backups");
        let unreadable = look("file");
        assert_eq!((empty.safe(), unreadable.safe()), (None, None));
        assert_eq!(stock(&empty.inspection.unwrap())["count"], 0);
        assert!(stock(&unreadable.inspection.unwrap())["error"].is_string());
    }
}
