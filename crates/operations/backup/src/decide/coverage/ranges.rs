//! Finds what can be restored, and distinguishes gaps caused by retention from data loss.

use super::CoverageInputs;
use crate::decide::{
    catalogue::{Catalogue, History},
    names::Lineage,
    time::Time,
};

/// A range in which every revision can be restored.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Range {
    /// The lineage of these revisions.
    pub lineage: Lineage,
    /// The first revision.
    pub first: i64,
    /// The last revision, inclusive.
    pub last: i64,
    /// The first time that can be restored, if it is known.
    pub from: Option<Time>,
    /// The last time that can be restored, if it is known.
    pub until: Option<Time>,
}

/// A period that cannot be restored.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Gap {
    /// The first and the last revision in it; `None` between lineages, whose revisions are not related.
    pub revisions: Option<(i64, i64)>,
    /// The end of the range before it.
    pub from: Option<Time>,
    /// The beginning of the range after it.
    pub until: Option<Time>,
    /// Whether part of the gap was once stored and was not pruned deliberately.
    pub is_lost: bool,
    /// Whether the retention policy keeps no changes from this period.
    pub is_expired: bool,
    /// Whether nothing after it can be restored.
    pub is_last: bool,
}

/// The ranges and gaps of all lineages, the oldest first.
pub(super) fn of(catalogue: &Catalogue, given: &CoverageInputs<'_>) -> (Vec<Range>, Vec<Gap>) {
    let mut ranges = Vec::<Range>::new();
    let mut gaps = Vec::new();
    let newest = catalogue.lineages.last().map(|history| history.lineage);
    let restorable = catalogue.restorable().map(|history| history.lineage);
    for history in catalogue.lineages.iter().filter(|history| !history.fulls.is_empty()) {
        let is_newest = Some(history.lineage) == newest;
        let own = timed(history, given);
        let claims = Claims::of(history, &own, is_newest, given);
        let (Some(first), Some(last)) = (own.first(), own.last()) else { continue };
        let before = ranges.last().map(|range| range.until);
        if let Some(lost) = claims.within(0, first.first - 1) {
            gaps.push(Gap { until: first.from, ..Gap::lost(lost.0, first.first - 1, before.flatten()) });
        } else if let Some(from) = before {
            let is_expired = ranges.last().is_some_and(|range| {
                catalogue.history(range.lineage).is_some_and(|earlier| earlier.expired_before > range.last)
            });
            gaps.push(Gap {
                revisions: None,
                from,
                until: first.from,
                is_lost: false,
                is_expired,
                is_last: false,
            });
        }
        gaps.extend(own.windows(2).filter(|pair| pair[0].last + 1 < pair[1].first).map(|pair| {
            let first = pair[0].last + 1;
            let last = pair[1].first - 1;
            let is_thinned = history.thinned.iter().any(|state| state.first <= first && last < state.last);
            let is_lost = !is_thinned && claims.within(first, last).is_some();
            let is_expired = is_thinned || !is_lost && last < history.expired_before;
            Gap { until: pair[1].from, is_lost, is_expired, ..Gap::lost(first, last, pair[0].until) }
        }));
        let is_last = Some(history.lineage) == restorable;
        if let Some((_, end)) = last.last.checked_add(1).and_then(|next| claims.within(next, i64::MAX)) {
            gaps.push(Gap { is_last, ..Gap::lost(last.last + 1, end, last.until) });
        }
        ranges.extend(own);
    }
    let is_expected = given.expected.is_none_or(|expected| restorable >= Some(expected.lineage));
    if let Some(last) = ranges.last().filter(|_| newest != restorable || !is_expected) {
        // Changes were stored in a lineage that has no full backup.
        gaps.push(Gap { revisions: None, is_last: true, ..Gap::lost(0, 0, last.until) });
    }
    // The location's own documents may show the same loss.
    let overlaps = |one: &Gap, other: &Gap| {
        let shared = one.revisions.zip(other.revisions);
        other.is_lost && shared.is_some_and(|(one, other)| one.0 <= other.1 && other.0 <= one.1)
    };
    let mut vanished = catalogue.vanished_gaps();
    vanished.retain(|gap| !gaps.iter().any(|other| overlaps(gap, other)));
    (ranges, [vanished, gaps].concat())
}

impl Gap {
    fn lost(first: i64, last: i64, from: Option<Time>) -> Gap {
        Gap {
            revisions: Some((first, last)),
            from,
            until: None,
            is_lost: true,
            is_expired: false,
            is_last: false,
        }
    }
}

/// The ranges of a lineage, with their times.
fn timed(history: &History, given: &CoverageInputs<'_>) -> Vec<Range> {
    // Revisions, each with a time at which it was the newest.
    let mut known: Vec<(i64, Time)> = Vec::new();
    let fulls = history.fulls.iter().filter(|full| !full.seal.without_quorum);
    known.extend(fulls.map(|full| (full.revision(), full.time())));
    known.extend(history.state.map(|state| (state.revision, state.time)));
    for delta in history.deltas.iter().chain(&history.thinned) {
        known.extend(match given.contents.get(delta) {
            Some(contents) => contents.last.map(|last| (last.revision, last.until)),
            // The time in a delta's name belongs to one of its revisions, so it counts only if all those revisions can
            // be restored.
            None => (!delta.is_thinned).then_some((delta.last, delta.time)),
        });
    }
    known.sort_unstable();
    let range = |(first, last): (i64, i64)| {
        let inside = &known
            [known.partition_point(|(at, _)| *at < first)..known.partition_point(|(at, _)| *at <= last)];
        let begins = history.fulls.iter().find(|full| full.revision() == first).map(|full| full.time());
        let from = begins.or(inside.first().map(|(_, time)| *time));
        // A delta may end at a full backup's revision, and record times from before that backup.
        let taken = inside.iter().map(|(_, time)| *time).filter(|time| Some(*time) == begins).max();
        // If the clock was set back since, that backup must not make the range end in the future.
        let taken = taken.filter(|time| time.since(given.now) <= given.lag_max);
        Range {
            lineage: history.lineage,
            first,
            last,
            from,
            until: inside.last().map(|(_, time)| *time).max(taken),
        }
    };
    history.spans().into_iter().map(range).collect()
}

/// Ranges of revisions that were stored, according to the objects that are left.
struct Claims(Vec<(i64, i64)>);

impl Claims {
    fn of(history: &History, ranges: &[Range], is_newest: bool, given: &CoverageInputs<'_>) -> Claims {
        let (first, last) =
            ranges.first().zip(ranges.last()).map_or((0, 0), |(one, other)| (one.first, other.last));
        // A writer stores changes while it takes the first full backup. Changes up to that backup's revision are not
        // needed afterwards.
        let deltas = history.claimed_deltas.iter().filter(|revision| **revision > first);
        let mut all: Vec<(i64, i64)> = deltas.map(|revision| (*revision, *revision)).collect();
        all.extend(&history.claimed_by_fulls);
        // The first release removed the changes of old lineages without recording that.
        let state = history.state.filter(|_| is_newest || history.origin.is_some());
        all.extend(state.and_then(|state| Some((state.since?, state.revision))));
        let expected = given.expected.filter(|expected| expected.lineage == history.lineage);
        let newest = state.map(|state| state.revision).max(expected.map(|expected| expected.revision));
        all.extend(newest.filter(|newest| *newest > last).map(|newest| (newest, newest)));
        // Losing the newest changes always counts as data loss.
        let kept_from = if is_newest { history.kept_from.min(last) } else { history.kept_from };
        all.retain(|(_, last)| *last >= kept_from);
        Claims(all.into_iter().map(|(first, last)| (first.max(kept_from), last)).collect())
    }

    /// The lowest and the highest claimed revision from `first` to `last`.
    fn within(&self, first: i64, last: i64) -> Option<(i64, i64)> {
        let parts = self.0.iter().map(|claim| (claim.0.max(first), claim.1.min(last)));
        parts.filter(|part| part.0 <= part.1).reduce(|one, other| (one.0.min(other.0), one.1.max(other.1)))
    }
}
