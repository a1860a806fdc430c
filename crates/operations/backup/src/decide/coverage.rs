//! The answer to "can I restore?". It is computed only here, from what a target holds. A writer's own state can only
//! make the verdict worse.

mod ranges;
mod readers;
mod text;
pub(crate) mod users;

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};
use types::ClusterId;

pub use self::{
    ranges::{Gap, Range},
    readers::MemberAnswer,
    text::Summary,
};
use super::{
    catalogue::{Catalogue, Drill, History, UsersDelta},
    delta::check::Contents,
    fork::Fork,
    names::{DeltaName, Lineage},
    obstacle::Obstacle,
    time::Time,
};

/// The answer in one word. The variants are ordered from best to worst.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Verdict {
    /// Everything that the backup claims to cover is restorable, up to the present. This is the only healthy verdict.
    Current,
    /// The backup seems current, but the last drill failed.
    DrillFailed,
    /// The newest state can be restored, but this process cannot read some objects, which may be intact.
    Unreadable,
    /// The newest state can be restored, but objects are damaged, or older states are lost.
    Damaged,
    /// The cluster is backed up, but an operator has confirmed another one for its location.
    Contested,
    /// Recent writes are missing from the backup.
    Late,
    /// The location is probably not the one that was meant, and is lost with the member.
    Misplaced,
    /// Another member does not find what the writer has stored. Only clusters get this verdict, not single members.
    Unconfirmed,
    /// The newest lineage holds two histories, and a restore must be told which one to use.
    Forked,
    /// The newest changes that were stored cannot be restored.
    Incomplete,
    /// Nothing can be restored.
    Empty,
    /// The target holds the backup of another cluster.
    Foreign,
    /// The target cannot be read. Verdicts from later releases also map to this.
    #[serde(other)]
    Unknown,
}

/// The data that a writer has stored, and therefore expects to find in the target.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Expected {
    pub(crate) lineage: Lineage,
    /// The newest revision.
    pub(crate) revision: i64,
    /// The revision and the time of the newest full backup.
    pub(crate) full: (i64, Time),
    pub(crate) users: Option<UsersDelta>,
}

/// The changes of users that a lineage must hold: according to its state, and according to its writer.
pub(crate) fn stored_users(history: &History, expected: Option<Expected>) -> [Option<UsersDelta>; 2] {
    let expected = expected.filter(|expected| expected.lineage == history.lineage);
    [history.state.and_then(|state| state.users_delta), expected.and_then(|expected| expected.users)]
}

/// See the module.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Coverage {
    /// The answer in one word.
    pub verdict: Verdict,
    /// When the target was listed.
    pub checked: Time,
    /// The restorable ranges, oldest first. A restore without a time or revision uses the end of the last range.
    pub ranges: Vec<Range>,
    /// The periods that cannot be restored, between and after the ranges.
    pub gaps: Vec<Gap>,
    /// Objects and lineages that cannot be used, each with the reason.
    pub damaged: Vec<(String, String)>,
    /// Objects that could not be read, each with the reason.
    pub unreadable: Vec<(String, String)>,
    /// The lineages that hold two histories.
    pub forks: Vec<Fork>,
    /// The lineages between which a restore must be told to choose, because no successor is confirmed.
    pub candidates: Vec<Lineage>,
    /// Number of overlapping pairs of deltas that could not be compared without the private key.
    pub uncompared: usize,
    /// The last time at which users were known to match the backup; `None` if it has their last change.
    pub users_until: Option<Time>,
    /// Whether the last change of users was stored, and is gone.
    pub has_lost_users: bool,
    /// The deltas that follow an earlier change of users which is gone.
    pub(crate) after_lost_users: Vec<DeltaName>,
    /// The last drill.
    pub drill: Option<Drill>,
    /// Number of objects whose contents were not read.
    pub unread: usize,
    /// Whether changes are stored between full backups.
    pub is_continuous: bool,
    /// Why the target could not be read, belongs to another cluster, or is misplaced.
    pub error: Option<String>,
    /// The error that keeps this process from reading or writing the target, or some of its objects.
    pub obstacle: Option<Obstacle>,
    /// Why the writer must take a new full backup; `None` if the target holds everything that the writer expects.
    pub repair: Option<String>,
}

/// The inputs of [`Coverage::of`] other than the catalogue.
#[derive(Clone, Copy, Debug)]
pub(crate) struct CoverageInputs<'a> {
    /// The contents of the deltas that were read.
    pub(crate) contents: &'a BTreeMap<DeltaName, Contents>,
    pub(crate) unread: usize,
    /// The data that the writer had stored before the target was listed.
    pub(crate) expected: Option<Expected>,
    /// When the target was listed.
    pub(crate) now: Time,
    /// Milliseconds by which a current backup can be behind.
    pub(crate) lag_max: u64,
    /// Like `lag_max`, for a backup that consists only of full backups.
    pub(crate) full_age_max: u64,
}

impl Coverage {
    pub(crate) fn of(catalogue: &Catalogue, given: &CoverageInputs<'_>) -> Coverage {
        let (ranges, gaps) = ranges::of(catalogue, given);
        let newest = catalogue.restorable();
        let objects = catalogue.damaged.iter().map(|(name, reason)| (name.to_string(), reason.clone()));
        let foreign = "another cluster has written this lineage; move it away";
        let lineages = catalogue.foreign.iter().map(|lineage| (lineage.to_string(), foreign.to_owned()));
        let [lacks_noted, lacks_expected] = newest.map_or([false; 2], |history| {
            let is_lost = |stored| users::is_lost(history, stored, given.contents);
            stored_users(history, given.expected).map(|stored| stored.is_some_and(is_lost))
        });
        // A damaged or unreadable object may be the one that a delta misses.
        let after_losses = catalogue.lineages.iter().filter(|_| catalogue.damaged.is_empty());
        let repair = given.expected.and_then(|expected| repair(catalogue, expected));
        let mut found = Coverage {
            ranges,
            gaps,
            damaged: objects.chain(lineages).collect(),
            users_until: newest.and_then(|history| users::until(history, given.contents)),
            has_lost_users: lacks_noted || lacks_expected,
            after_lost_users: after_losses
                .flat_map(|history| users::after_losses(history, given.contents))
                .collect(),
            drill: catalogue.lineages.iter().rev().find_map(|history| history.drill.clone()),
            unread: given.unread,
            candidates: catalogue.candidates().iter().map(|history| history.lineage).collect(),
            is_continuous: newest
                .is_some_and(|history| history.state.is_some() || !history.deltas.is_empty()),
            repair: repair
                .or_else(|| lacks_expected.then(|| format!("{} is missing or damaged", users::LOST))),
            ..Coverage::without_contents(Verdict::Empty, None, given.now)
        };
        found.verdict = found.judge(if found.is_continuous { given.lag_max } else { given.full_age_max });
        if catalogue.is_superseded() {
            found.verdict = found.verdict.max(Verdict::Contested);
        }
        found
    }

    /// Stops calling these objects damaged. The gaps that they leave may be no loss either.
    pub(crate) fn set_unreadable(&mut self, names: &[String]) {
        (self.unreadable, self.damaged) =
            std::mem::take(&mut self.damaged).into_iter().partition(|(name, _)| names.contains(name));
        if self.verdict == Verdict::Damaged && self.damaged.is_empty() && !self.unreadable.is_empty() {
            self.verdict = Verdict::Unreadable;
        }
    }

    /// Adds a fork. A writer whose own lineage has one must begin a new lineage.
    pub(crate) fn add_fork(&mut self, fork: Fork, expected: Option<Expected>) {
        let is_newest = self.ranges.last().is_some_and(|range| range.lineage == fork.lineage);
        self.verdict = self.verdict.max(if is_newest { Verdict::Forked } else { Verdict::Damaged });
        if expected.is_some_and(|expected| expected.lineage == fork.lineage) {
            self.repair = Some(fork.text());
        }
        self.forks.push(fork);
    }

    /// Records why the location is probably not the one that was meant.
    pub(crate) fn set_misplaced(&mut self, reason: &str) {
        self.verdict = self.verdict.max(Verdict::Misplaced);
        self.error = Some(reason.to_owned());
    }

    /// The gaps that the listing alone shows.
    pub(crate) fn gaps_of(catalogue: &Catalogue) -> Vec<Gap> {
        let contents = &BTreeMap::new();
        let given =
            CoverageInputs { contents, unread: 0, expected: None, now: Time(0), lag_max: 0, full_age_max: 0 };
        ranges::of(catalogue, &given).1
    }

    /// The answer for a target that cannot be read.
    #[must_use]
    pub fn unknown(error: String, now: Time) -> Coverage {
        Coverage::without_contents(Verdict::Unknown, Some(error), now)
    }

    /// The answer for a cluster whose target holds another cluster's backup.
    #[must_use]
    pub fn foreign(error: String, now: Time) -> Coverage {
        Coverage::without_contents(Verdict::Foreign, Some(error), now)
    }

    fn without_contents(verdict: Verdict, error: Option<String>, checked: Time) -> Coverage {
        Coverage {
            verdict,
            checked,
            ranges: Vec::new(),
            gaps: Vec::new(),
            damaged: Vec::new(),
            unreadable: Vec::new(),
            forks: Vec::new(),
            candidates: Vec::new(),
            uncompared: 0,
            users_until: None,
            has_lost_users: false,
            after_lost_users: Vec::new(),
            drill: None,
            unread: 0,
            is_continuous: false,
            error,
            obstacle: None,
            repair: None,
        }
    }

    fn judge(&self, lag_max: u64) -> Verdict {
        if self.ranges.is_empty() {
            return Verdict::Empty;
        }
        // A time far in the future does not count as recent, because one of the clocks must be wrong.
        let is_recent = |time: Time| time.0.abs_diff(self.checked.0) <= lag_max;
        if self.has_lost_users || self.gaps.last().is_some_and(|gap| gap.is_lost && gap.is_last) {
            Verdict::Incomplete
        } else if !self.until().is_some_and(is_recent) || !self.users_until.is_none_or(is_recent) {
            Verdict::Late
        } else if !self.is_intact() {
            Verdict::Damaged
        } else if self.drill.as_ref().is_some_and(|drill| drill.failed.is_some()) {
            Verdict::DrillFailed
        } else {
            Verdict::Current
        }
    }

    /// Whether there is something to restore, and everything that the backup claims to cover can be restored,
    /// regardless of how old the backup is.
    #[must_use]
    pub fn is_intact(&self) -> bool {
        let is_sound = self.damaged.is_empty() && self.unreadable.is_empty() && self.forks.is_empty();
        is_sound
            && self.lost_users().is_none()
            && !self.ranges.is_empty()
            && self.gaps.iter().all(|gap| !gap.is_lost)
    }

    /// The time until which every write can be restored.
    #[must_use]
    pub fn until(&self) -> Option<Time> {
        self.ranges.last()?.until
    }

    /// The cluster whose state is the newest one.
    #[must_use]
    pub fn cluster(&self) -> Option<ClusterId> {
        self.ranges.last().map(|range| range.lineage.cluster)
    }
}

/// See [`Coverage::repair`].
fn repair(catalogue: &Catalogue, Expected { lineage, revision, full, .. }: Expected) -> Option<String> {
    let history = catalogue.history(lineage);
    // Clusters with the same owner write beside each other.
    let origin = history.and_then(|history| history.origin);
    let hides = |other: &&History| {
        other.lineage > lineage && (other.lineage.cluster == lineage.cluster || other.origin != origin)
    };
    if let Some(other) = catalogue.all().rfind(hides) {
        return Some(format!("another process started {} while {lineage} was being written", other.lineage));
    }
    let newest = history.and_then(|history| history.fulls.last());
    if newest.is_none_or(|newest| (newest.revision(), newest.time()) < full) {
        return Some(format!(
            "the full backup of revision {}, taken at {}, is missing or damaged",
            full.0, full.1
        ));
    }
    let reached = history?.newest().filter(|reached| *reached < revision)?;
    Some(format!("revision {} is missing or damaged, so nothing after it can be restored", reached + 1))
}

#[cfg(test)]
mod tests;
