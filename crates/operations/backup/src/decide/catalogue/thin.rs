//! Old changes that were reduced to states, and the restore of those states.

use super::{Catalogue, History, Plan};
use crate::decide::{
    names::{DeltaName, Lineage},
    retention::judged_at,
    time::{DAY, Time},
};

/// Milliseconds for which all objects of a restore plan are kept, because other members may still have to restore from
/// them.
const PLAN_HOLDS: u64 = 7 * DAY;
/// Plans can be newer than the last recorded time if there was no writer for a while. If a plan is further ahead than
/// this, its time came from a wrong clock, and the plan would never expire.
const PLAN_AHEAD: u64 = 366 * DAY;

/// Ranges of revisions that deltas cover without gaps.
#[derive(Debug)]
pub(super) struct CoveredRanges(Vec<(i64, i64)>);

impl CoveredRanges {
    /// `deltas` must be sorted by first revision.
    pub(super) fn of(deltas: &[DeltaName]) -> CoveredRanges {
        let mut all: Vec<(i64, i64)> = Vec::new();
        for delta in deltas {
            match all.last_mut() {
                Some((_, last)) if delta.first <= last.saturating_add(1) => *last = delta.last.max(*last),
                _ => all.push((delta.first, delta.last)),
            }
        }
        CoveredRanges(all)
    }

    /// The last revision up to which everything after `revision` is covered.
    pub(super) fn reach(&self, revision: i64) -> i64 {
        let holds = |(first, last): &&(i64, i64)| *first <= revision.saturating_add(1) && *last > revision;
        self.0.iter().find(holds).map_or(revision, |(_, last)| *last)
    }

    /// Whether one of the ranges covers a delta.
    pub(super) fn hold(&self, delta: &DeltaName) -> bool {
        self.0.iter().any(|(first, last)| {
            *first <= delta.first.min(delta.last) && delta.first.max(delta.last) <= *last
        })
    }
}

impl Catalogue {
    /// Plans for this lineage that members may still have to restore.
    pub(super) fn plans_of(&self, lineage: Lineage, now: Time) -> impl Iterator<Item = &Plan> {
        let lineage = lineage.to_string();
        let now = self.judged_at(now);
        let holds = move |plan: &&Plan| {
            plan.lineage == lineage && now.since(plan.time) < PLAN_HOLDS && plan.time.since(now) < PLAN_AHEAD
        };
        self.plans.values().filter(holds)
    }

    /// The time against which the age of plans is measured: `now`, capped at the last time that a writer recorded.
    fn judged_at(&self, now: Time) -> Time {
        let known = self.lineages.iter().filter_map(|history| history.state).map(|state| state.time).max();
        judged_at(now, known, 0)
    }

    /// Whether members may still have to restore a plan for this lineage.
    pub(crate) fn is_planned(&self, lineage: Lineage, now: Time) -> bool {
        self.plans_of(lineage, now).next().is_some()
    }
}

impl History {
    /// The states to apply after revision `from` to get as close to `to` as possible.
    pub(super) fn steps(&self, from: i64, to: i64) -> Vec<DeltaName> {
        let covered = CoveredRanges::of(&self.deltas);
        let mut at = covered.reach(from);
        let mut steps = Vec::new();
        for state in &self.thinned {
            if state.first <= at.saturating_add(1) && at < state.last && state.last <= to {
                steps.push(*state);
                at = covered.reach(state.last);
            }
        }
        steps
    }

    /// The first revision of each run of changes that could be reduced. A run begins after a full backup and any states
    /// that follow it.
    pub(crate) fn thinnable(&self) -> Vec<i64> {
        let all = CoveredRanges::of(&self.deltas);
        let thinned = CoveredRanges::of(&self.thinned);
        let firsts = self.fulls.iter().map(|full| thinned.reach(full.revision()));
        firsts.filter(|from| all.reach(*from) > *from).map(|from| from.saturating_add(1)).collect()
    }

    /// Deltas that contain revisions from `first` on.
    pub(crate) fn since(&self, first: i64) -> impl Iterator<Item = DeltaName> {
        self.deltas.iter().filter(move |delta| delta.last >= first).copied()
    }
}

#[cfg(test)]
mod tests {
    use super::super::tests::catalogue;
    use crate::decide::{
        catalogue::History,
        names::DeltaName,
        retention::Retention,
        time::{DAY, Time},
    };

    /// A lineage with full backups at revisions 10 and 100, and states between them.
    fn reduced(deltas: &[(u32, i64, i64)], states: &[(i64, i64)]) -> crate::Catalogue {
        let mut found = catalogue(&[(1, 10, 1), (1, 100, 2)], deltas);
        let history = &mut found.lineages[0];
        let state = |(first, last): &(i64, i64)| DeltaName {
            lineage: history.lineage,
            first: *first,
            last: *last,
            time: Time(0),
            is_thinned: true,
        };
        history.thinned = states.iter().map(state).collect();
        found
    }

    fn restorable(history: &History) -> Vec<i64> {
        (0..130).filter(|revision| history.choose(*revision).is_some()).collect()
    }

    #[test]
    fn states_can_be_restored_and_nothing_between_them() {
        let states = [(11, 30), (31, 60)];
        let found = reduced(&[(1, 55, 70), (1, 71, 120)], &states);
        let history = &found.lineages[0];
        assert_eq!(history.spans(), [(10, 10), (30, 30), (60, 120)]);
        let inside: Vec<i64> = [10, 30].into_iter().chain(60..=120).collect();
        assert_eq!(restorable(history), inside);
        let choice = history.choose(65).unwrap();
        assert_eq!((choice.full.revision(), choice.reduced, choice.deltas.len()), (10, Some(60), 3));
        assert_eq!(history.choose(110).unwrap().reduced, None, "from the newer full");
        assert_eq!(history.newest(), Some(120));
        assert_eq!(history.thinnable(), [61, 101]);
    }

    #[test]
    fn the_state_at_a_full_is_read_for_its_users() {
        let found = reduced(&[(1, 101, 120)], &[(11, 60), (61, 100)]);
        let choice = found.lineages[0].choose(110).unwrap();
        let firsts: Vec<i64> = choice.deltas.iter().map(|delta| delta.first).collect();
        assert_eq!(firsts, [61, 101]);
    }

    #[test]
    fn changes_are_removed_once_states_replace_them() {
        let all = [(1, 11, 40), (1, 41, 65), (1, 66, 120)];
        let states = [(11, 30), (31, 60)];
        // While all changes are stored, any revision can be restored.
        let found = reduced(&all, &states);
        assert_eq!(restorable(&found.lineages[0]), (10..=120).collect::<Vec<_>>());
        assert_eq!(found.lineages[0].choose(60).unwrap().reduced, None);
        // A retention without `points` removes no changes, even if states exist.
        assert_eq!(found.prunable(Retention::default(), Time(1)), []);
        let reduce = Retention { points: Some(0), ..Retention::default() };
        let gone = found.prunable(reduce, Time(1));
        assert_eq!(gone.iter().map(ToString::to_string).filter(|name| name.contains("delta-")).count(), 1);
        assert!(gone[0].to_string().contains("delta-0000000000000000011"), "{gone:?}");
        // If the clock jumps ahead, the changes of the last day stay.
        let day = Retention { points: Some(DAY), ..Retention::default() };
        assert_eq!(found.prunable(day, Time(400 * DAY)), []);
        // If the process is killed while it removes changes, some of them are left.
        let found = reduced(&all[1..], &states);
        let inside: Vec<i64> = [10, 30].into_iter().chain(60..=120).collect();
        assert_eq!(restorable(&found.lineages[0]), inside);
    }
}
