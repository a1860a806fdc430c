//! The contents of a target, and the choice of the objects that a restore needs.

mod build;
mod documents;
mod exact;
mod prune;
mod succession;
mod thin;

use std::collections::{BTreeMap, BTreeSet};

pub(crate) use self::documents::{Damage, DamagedObject, Documents, Owner, Pruned};
pub use self::documents::{Drill, FORMAT, Horizon, LookAhead, Plan, Seal, State, UsersDelta};
pub use self::prune::Pruning;
pub(crate) use self::succession::{Marker, View};
use self::thin::CoveredRanges;
use super::{
    memory::KnownFull,
    names::{DeltaName, Form, FullName, Lineage, Name},
    retention::Retention,
    stamp::Origin,
    time::Time,
    users::UsersVersion,
};

/// A full backup that can be restored.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Full {
    pub(crate) name: FullName,
    pub(crate) form: Form,
    /// The results of verifying the snapshot.
    pub seal: Seal,
}

impl Full {
    /// The last revision in it.
    #[must_use]
    pub fn revision(&self) -> i64 {
        self.name.revision
    }

    /// The lineage that it belongs to.
    #[must_use]
    pub fn lineage(&self) -> Lineage {
        self.name.lineage
    }

    /// When it was taken.
    #[must_use]
    pub fn time(&self) -> Time {
        self.name.time
    }

    /// The version of the users, roles and permissions in this backup.
    pub(crate) fn users(&self) -> UsersVersion {
        UsersVersion { revision: self.seal.auth_revision, is_enabled: self.seal.auth_enabled }
    }

    /// The object with the snapshot.
    pub(crate) fn object(&self) -> Name {
        Name::Full(self.name, self.form)
    }
}

/// The contents of one lineage.
#[derive(Clone, Debug)]
pub struct History {
    /// The lineage.
    pub lineage: Lineage,
    /// In ascending order.
    pub fulls: Vec<Full>,
    /// Sorted by first revision.
    pub(crate) deltas: Vec<DeltaName>,
    /// States that replace old changes, sorted by first revision.
    pub(crate) thinned: Vec<DeltaName>,
    /// The progress that the writer recorded last.
    pub state: Option<State>,
    /// The last restore drill of this lineage.
    pub drill: Option<Drill>,
    /// `None` if no document has a stamp.
    pub(crate) origin: Option<Origin>,
    /// The last revisions of all deltas, including damaged ones.
    pub(crate) claimed_deltas: Vec<i64>,
    /// Ranges of revisions that should be restorable, according to the names and seals of full backups.
    pub(crate) claimed_by_fulls: Vec<(i64, i64)>,
    /// Gaps before this revision do not count as data loss.
    pub(crate) kept_from: i64,
    /// The retention policy keeps no changes before this revision. At most `kept_from`.
    pub(crate) expired_before: i64,
}

/// The contents of a target.
#[derive(Clone, Debug, Default)]
pub struct Catalogue {
    /// The lineages in view, in ascending order: the newest is the last. See also [`Catalogue::all`].
    pub lineages: Vec<History>,
    /// The lineages of the owner's other clusters, such as a practice copy.
    aside: Vec<History>,
    view: View,
    markers: BTreeSet<Marker>,
    /// Plans of restores, by name.
    pub(crate) plans: BTreeMap<String, Plan>,
    /// Names of full backups whose snapshot is missing or has the wrong size, or whose seal cannot be read.
    pub broken: Vec<String>,
    /// All objects that cannot be used, with the reasons. They are not in `lineages`.
    pub(crate) damaged: BTreeMap<Name, String>,
    /// Lineages of other clusters that are not older than the owner's last lineage. They are not in `lineages`.
    pub(crate) foreign: Vec<Lineage>,
    /// The identity of the location: the name of its owner's key.
    pub(crate) owner_key: Option<String>,
    /// Full backups that are remembered, and that are not there with all their changes.
    pub(crate) owed: Vec<KnownFull>,
    /// Those of them that have left no trace.
    pub(crate) vanished: Vec<KnownFull>,
    /// Snapshots without a seal.
    stray: Vec<(Name, Time)>,
    /// Seals without a snapshot.
    lone_seals: Vec<Name>,
}

/// The objects that a restore reads.
#[derive(Clone, Debug)]
pub(crate) struct Choice {
    pub(crate) full: Full,
    /// All deltas with information about the revisions after the full backup, in ascending order.
    pub(crate) deltas: Vec<DeltaName>,
    /// The revision that is restored.
    pub(crate) revision: i64,
    /// Changes up to this revision were reduced to states, so the revisions between the states are lost.
    pub(crate) reduced: Option<i64>,
}

impl Catalogue {
    /// All full backups, the oldest first.
    pub fn fulls(&self) -> impl DoubleEndedIterator<Item = &Full> {
        self.lineages.iter().flat_map(|history| &history.fulls)
    }

    /// Number of full backups and deltas that can be used.
    #[must_use]
    pub fn objects(&self) -> usize {
        self.lineages
            .iter()
            .map(|history| history.fulls.len() + history.deltas.len() + history.thinned.len())
            .sum()
    }

    /// Finds a lineage by its name or number.
    ///
    /// # Errors
    /// A message with the names of all lineages.
    pub fn lineage(&self, text: &str) -> Result<&History, String> {
        let found = self.all().find(|history| {
            history.lineage.to_string() == text
                || text.parse().is_ok_and(|number: u32| number == history.lineage.number)
        });
        found.ok_or_else(|| {
            let all: Vec<String> = self.all().map(|history| history.lineage.to_string()).collect();
            format!("there is no lineage {text:?}; the backup has {}", all.join(", "))
        })
    }

    /// Finds a lineage.
    pub(crate) fn history(&self, lineage: Lineage) -> Option<&History> {
        self.lineages.iter().chain(&self.aside).find(|history| history.lineage == lineage)
    }

    /// The newest lineage that has a full backup.
    #[must_use]
    pub fn restorable(&self) -> Option<&History> {
        self.lineages.iter().rev().find(|history| !history.fulls.is_empty())
    }

    /// The retention policy of the last writer that has stored one.
    #[must_use]
    pub fn retention(&self) -> Option<Retention> {
        self.lineages.iter().rev().find_map(|history| history.state?.keep)
    }

    /// The name of the document with the last writer's progress and policy, if it is damaged or cannot be read.
    #[must_use]
    pub fn damaged_state(&self) -> Option<String> {
        let name = Name::State(self.lineages.last()?.lineage);
        self.damaged.contains_key(&name).then(|| name.to_string())
    }

    /// The newest state that can be restored.
    pub(crate) fn newest(&self) -> Option<Choice> {
        let history = self.restorable()?;
        history.choose(history.newest()?)
    }
}

impl History {
    /// The last revision up to which all changes after `revision` are stored.
    pub(crate) fn reach(&self, revision: i64) -> i64 {
        CoveredRanges::of(&self.deltas).reach(revision)
    }

    /// The last revision that can be restored; `None` without a full backup.
    #[must_use]
    pub fn newest(&self) -> Option<i64> {
        self.spans().last().map(|(_, last)| *last)
    }

    /// The last time at which a writer has stored something. Under a retention policy, the state stays as it was first
    /// written.
    pub(crate) fn last_time(&self) -> Option<Time> {
        self.state.map(|state| state.time).max(self.deltas.last().map(|delta| delta.time))
    }

    /// Like `last_time`, but full backups count too.
    #[must_use]
    pub fn last_sign(&self) -> Option<Time> {
        self.last_time().max(self.fulls.last().map(Full::time))
    }

    /// The newest version of users that its state and its last full backup know of.
    pub(crate) fn users(&self) -> UsersVersion {
        let noted =
            self.state.and_then(|state| state.users.max(state.users_delta.map(|delta| delta.version)));
        noted.map(UsersVersion::from_number).max(self.fulls.last().map(Full::users)).unwrap_or_default()
    }

    /// Whether the lineage ends with a full backup that has new users. A cluster that went back, and has changed its users as
    /// often since, has their version but not these users, and no key shows it.
    pub(crate) fn ends_with_users(&self) -> bool {
        matches!(&self.fulls[..], [.., before, last] if before.users() != last.users() && Some(last.revision()) == self.newest())
    }

    /// Ranges of revisions that can be restored.
    #[must_use]
    pub fn spans(&self) -> Vec<(i64, i64)> {
        let covered = CoveredRanges::of(&self.deltas);
        let states = |full: &Full| {
            let steps = self.steps(full.revision(), i64::MAX);
            steps.into_iter().map(|state| state.last).chain([full.revision()])
        };
        let begins: BTreeSet<i64> = self.fulls.iter().flat_map(states).collect();
        let mut spans: Vec<(i64, i64)> = Vec::new();
        for begin in begins {
            let reach = covered.reach(begin);
            match spans.last_mut() {
                Some((_, last)) if begin <= *last => *last = reach.max(*last),
                _ => spans.push((begin, reach)),
            }
        }
        spans
    }

    /// The revisions at which changes are missing only because a full backup came before the next writer, the oldest
    /// first. Each is the last revision of a range.
    pub(crate) fn interruptions(&self) -> Vec<i64> {
        let stored = self.state.map(|state| state.revision).or(self.deltas.last().map(|delta| delta.last));
        // Without a writer, the backup is meant to consist of full backups.
        let Some(stored) = stored else { return Vec::new() };
        let is_open = |pair: &&[(i64, i64)]| pair[1].0 > stored && pair[0].1 >= self.kept_from;
        self.spans().windows(2).filter(is_open).map(|pair| pair[0].1).collect()
    }

    /// The lineage without the full backups after a revision.
    pub(crate) fn up_to(&self, revision: i64) -> History {
        let mut history = self.clone();
        history.fulls.retain(|full| full.revision() <= revision);
        history
    }

    /// Whether another delta contains this delta's revisions. After deltas were merged, a stale listing can still
    /// contain the originals.
    pub(crate) fn is_joined(&self, delta: &DeltaName) -> bool {
        let holds = |other: &DeltaName| other.first <= delta.first && other.last >= delta.last;
        self.deltas.iter().any(|other| other != delta && holds(other))
    }

    /// The objects that restore a revision, starting from the newest full backup at or before that revision.
    pub(crate) fn choose(&self, revision: i64) -> Option<Choice> {
        let full = self.fulls.iter().rev().find(|full| full.revision() <= revision)?;
        self.follow(full, revision)
    }

    /// Like `choose`, for a point in time at which the revision was the newest. A later full backup can have the same
    /// revision but different users.
    pub(crate) fn choose_at(&self, revision: i64, time: Time) -> Option<Choice> {
        let full = self.fulls.iter().rev().find(|full| full.revision() <= revision && full.time() <= time);
        full.and_then(|full| self.follow(full, revision)).or_else(|| self.choose(revision))
    }

    /// The objects that restore a revision from a given full backup.
    pub(crate) fn follow(&self, full: &Full, revision: i64) -> Option<Choice> {
        let from = full.revision();
        let mut deltas = self.deltas_between(from, revision);
        let mut reduced = None;
        if self.reach(from) < revision {
            let steps = self.steps(from, revision);
            reduced = steps.last().map(|state| state.last);
            if self.reach(reduced?) < revision {
                return None;
            }
            deltas.extend(steps);
            deltas.sort_unstable();
        }
        Some(Choice { full: full.clone(), deltas, revision, reduced })
    }

    /// Deltas that may have information about the revisions after `from`, up to `to`.
    fn deltas_between(&self, from: i64, to: i64) -> Vec<DeltaName> {
        let wanted = |delta: &&DeltaName| delta.last >= from && delta.first <= to.saturating_add(1);
        // The state that ends at the full backup's revision may record a later change to users.
        let here = self.thinned.iter().filter(|state| state.last == from);
        here.chain(self.deltas.iter().filter(wanted)).copied().collect()
    }
}

#[cfg(test)]
pub(crate) mod tests {
    use types::ClusterId;

    use super::*;
    use crate::decide::{retention::Retention, time::DAY};

    pub(crate) fn lineage(number: u32) -> Lineage {
        Lineage { number, cluster: ClusterId(7) }
    }

    fn seal() -> Seal {
        Seal {
            format: FORMAT,
            bytes: 100,
            unpacked: None,
            sha256: String::new(),
            compacted: -1,
            auth_revision: 1,
            hash: None,
            ..Seal::default()
        }
    }

    /// Each of `fulls` is (lineage, revision, day); each of `deltas` is (lineage, first revision, last revision).
    pub(crate) fn catalogue(fulls: &[(u32, i64, u64)], deltas: &[(u32, i64, i64)]) -> Catalogue {
        let mut objects = Vec::new();
        let mut documents = Documents::default();
        for (number, revision, day) in fulls {
            let name = FullName { lineage: lineage(*number), revision: *revision, time: Time(day * DAY) };
            objects.extend([(Name::Full(name, Form::default()), 100), (Name::Seal(name), 10)]);
            documents.seals.insert(name, seal());
        }
        for (number, first, last) in deltas {
            let delta = DeltaName {
                lineage: lineage(*number),
                first: *first,
                last: *last,
                time: Time(0),
                is_thinned: false,
            };
            objects.push((Name::Delta(delta), 10));
        }
        Catalogue::new(&objects, &documents)
    }

    #[test]
    fn revisions_between_fulls_are_found() {
        let found = catalogue(
            &[(1, 10, 1), (1, 30, 2), (1, 60, 3), (2, 20, 4)],
            &[(1, 11, 20), (1, 18, 35), (1, 36, 35), (1, 36, 50), (2, 21, 22)],
        );
        assert_eq!(found.lineages[0].spans(), [(10, 50), (60, 60)]);
        let choice = |revision| {
            let choice = found.lineages.iter().rev().find_map(|history| history.choose(revision))?;
            Some((choice.full.name.lineage.number, choice.full.revision(), choice.deltas.len()))
        };
        assert_eq!(choice(9), None);
        assert_eq!(choice(15), Some((1, 10, 1)));
        assert_eq!(choice(22), Some((2, 20, 1)), "the newer lineage");
        assert_eq!(choice(25), Some((1, 10, 2)));
        assert_eq!(choice(36), Some((1, 30, 3)));
        assert_eq!((choice(51), choice(59), choice(60)), (None, None, Some((1, 60, 0))));
        let newest = found.newest().unwrap();
        assert_eq!((newest.full.revision(), newest.revision), (20, 22));
        assert!(found.lineage("1").is_ok() && found.lineage("000002-0000000000000007").is_ok());
        assert!(found.lineage("3").unwrap_err().contains("000001-0000000000000007, 000002"));
    }

    #[test]
    fn only_full_backups_after_the_last_writer_interrupt_the_changes() {
        let fulls = [(1, 3, 1), (1, 20, 2), (1, 30, 3)];
        assert_eq!(catalogue(&fulls, &[]).lineages[0].interruptions(), [0; 0], "there never was a writer");
        let mut history = catalogue(&fulls, &[(1, 4, 10)]).lineages.remove(0);
        assert_eq!(history.interruptions(), [10, 20]);
        assert_eq!(history.up_to(10).newest(), Some(10));
        history.kept_from = 20;
        assert_eq!(history.interruptions(), [20], "the older changes would be pruned again");
        history.state = Some(State { revision: 30, ..State::default() });
        assert_eq!(history.interruptions(), [0; 0], "a writer has gone on after the newest");
    }

    #[test]
    fn incomplete_fulls_are_not_listed() {
        let name = |revision| FullName { lineage: lineage(1), revision, time: Time(0) };
        let mut documents = Documents::default();
        for revision in [1, 2, 3] {
            documents.seals.insert(name(revision), seal());
        }
        let objects = [
            (Name::Full(name(1), Form::default()), 100),
            (Name::Seal(name(1)), 10),
            (Name::Full(name(2), Form::default()), 99),
            (Name::Seal(name(2)), 10),
            (Name::Seal(name(3)), 10),
            (Name::Full(name(4), Form::default()), 100),
        ];
        let found = Catalogue::new(&objects, &documents);
        assert_eq!(found.fulls().map(Full::revision).collect::<Vec<_>>(), [1]);
        assert_eq!(
            found.broken,
            [
                Name::Full(name(2), Form::default()).to_string(),
                Name::Full(name(3), Form::default()).to_string()
            ]
        );
        // The full backup without a seal is removed after a day.
        let one = Retention { last: 1, daily: 0, weekly: 0, points: None };
        assert_eq!(found.prunable(one, Time(DAY)), []);
        assert_eq!(found.prunable(one, Time(2 * DAY)), [Name::Full(name(4), Form::default())]);
    }
}
