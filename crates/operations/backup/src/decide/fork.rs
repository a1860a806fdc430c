//! Finds objects of one lineage that belong to different histories, and sorts them into sides. This happens if a
//! machine is rolled back with its backup and a copy keeps the later objects, or if two clones start at once.

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
};

use super::{
    catalogue::History,
    chain::Link,
    follow::RevisionSum,
    names::{DeltaName, Lineage, Name},
    time::Time,
};

/// The links of the deltas that were read, each sorted by revision.
pub(crate) type Links = BTreeMap<DeltaName, Arc<[Link]>>;

/// The last time that each delta records. The time in its name may be one that it has inherited from the writer before,
/// which is the same on all sides of a fork.
pub(crate) type Ends = BTreeMap<DeltaName, Time>;

/// The place where a lineage splits into several histories.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Fork {
    /// The lineage.
    pub lineage: Lineage,
    /// The first revision at which objects are known to disagree.
    pub revision: i64,
    /// Two objects that disagree there.
    pub objects: [String; 2],
}

/// Two objects that should agree, because they share revisions or one follows the other.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Pair {
    /// A delta or a full backup.
    pub(crate) one: Name,
    pub(crate) other: DeltaName,
}

/// Two objects that disagree.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Conflict {
    pub(crate) pair: Pair,
    pub(crate) revision: i64,
}

/// One of the histories of a forked lineage.
#[derive(Clone, Debug)]
pub(crate) struct Side {
    /// Its newest revision that can be restored.
    pub(crate) last: i64,
    /// The time of its newest object.
    pub(crate) time: Time,
    /// The objects of the lineage that are not proven to belong to it.
    pub(crate) others: BTreeSet<Name>,
}

impl Fork {
    /// The fork at the earliest conflict.
    pub(crate) fn of(conflicts: &[Conflict]) -> Option<Fork> {
        let Conflict { pair, revision } = conflicts.iter().min_by_key(|conflict| conflict.revision)?;
        let objects = pair.names().map(|name| name.to_string());
        Some(Fork { lineage: pair.other.lineage, revision: *revision, objects })
    }

    /// The fork in words.
    #[must_use]
    pub fn text(&self) -> String {
        format!("lineage {} holds two histories, which differ at revision {}", self.lineage, self.revision)
    }
}

impl Pair {
    pub(crate) fn names(&self) -> [Name; 2] {
        [self.one.clone(), Name::Delta(self.other)]
    }

    /// The last revision whose rows both objects contain.
    pub(crate) fn last_shared(&self) -> Option<i64> {
        let (first, last) = revisions(&self.one);
        let is_thinned = self.other.is_thinned || matches!(self.one, Name::Delta(one) if one.is_thinned);
        Some(last.min(self.other.last)).filter(|last| !is_thinned && first.max(self.other.first) <= *last)
    }
}

fn revisions(name: &Name) -> (i64, i64) {
    match name {
        Name::Delta(delta) => (delta.first, delta.last),
        Name::Full(full, _) => (full.revision, full.revision),
        _ => (0, -1),
    }
}

/// The pairs to compare. Each delta is paired with the earlier delta that reaches furthest, which contains all that it
/// shares with earlier ones.
pub(crate) fn pairs(history: &History) -> BTreeSet<Pair> {
    let mut pairs = BTreeSet::new();
    let mut all: Vec<DeltaName> = history.deltas.iter().chain(&history.thinned).copied().collect();
    all.sort_unstable_by_key(|delta| (delta.first, std::cmp::Reverse(delta.last)));
    // A state has few links and no revisions to compare, so it must not hide the deltas that it covers.
    for with_thinned in [false, true] {
        let mut furthest: Option<DeltaName> = None;
        for delta in all.iter().filter(|delta| with_thinned || !delta.is_thinned) {
            let touched = furthest.filter(|earlier| delta.first <= earlier.last.saturating_add(1));
            pairs.extend(touched.map(|other| Pair { one: Name::Delta(*delta), other }));
            furthest = furthest.filter(|earlier| earlier.last >= delta.last).or(Some(*delta));
        }
    }
    for full in &history.fulls {
        let wanted = [Some(full.revision()), full.seal.link.map(|link| link.revision)];
        let holds =
            |delta: &&DeltaName| wanted.iter().flatten().any(|at| (delta.first..=delta.last).contains(at));
        pairs.extend(
            history.deltas.iter().filter(holds).map(|other| Pair { one: full.object(), other: *other }),
        );
    }
    pairs
}

/// The deltas that share revisions with another. Usually there are none.
pub(crate) fn overlapping(history: &History) -> BTreeSet<DeltaName> {
    let both = |pair: Pair| match pair.one {
        Name::Delta(one) => pair.last_shared().map(|_| [one, pair.other]),
        _ => None,
    };
    pairs(history).into_iter().filter_map(both).flatten().collect()
}

/// The links of an object; `None` if it was not read.
pub(crate) fn links_of<'a>(history: &'a History, links: &'a Links, name: &Name) -> Option<&'a [Link]> {
    match name {
        Name::Delta(delta) => links.get(delta).map(|links| &links[..]),
        _ => history.fulls.iter().find(|full| full.object() == *name).map(|full| full.seal.link.as_slice()),
    }
}

/// What the links of two objects prove.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Agreement {
    /// They have the same history up to this revision.
    SameUntil(i64),
    /// Their histories differ at this revision or before it.
    DifferAt(i64),
    /// They have no links that can be compared.
    Unknown,
}

/// Compares two sorted lists of links.
pub(crate) fn compare_links(one: &[Link], other: &[Link]) -> Agreement {
    let mut agreement = Agreement::Unknown;
    let end = other.last().map_or(i64::MIN, |last| last.revision);
    for link in one.iter().take_while(|link| link.revision <= end) {
        match other.binary_search_by_key(&(link.revision, link.chain), |link| (link.revision, link.chain)) {
            Ok(index) if other[index].hash != link.hash => return Agreement::DifferAt(link.revision),
            Ok(_) => agreement = Agreement::SameUntil(link.revision),
            Err(_) => {}
        }
    }
    agreement
}

/// The first revision for which two sorted lists have different checksums.
pub(crate) fn first_difference(one: &[RevisionSum], other: &[RevisionSum]) -> Option<i64> {
    let differs = |sum: &&RevisionSum| {
        other.binary_search_by_key(&sum.revision, |sum| sum.revision).is_ok_and(|index| other[index] != **sum)
    };
    one.iter().find(differs).map(|sum| sum.revision)
}

/// A newest object, and all objects that its links lead back to.
struct Ancestry {
    time: Time,
    names: BTreeSet<Name>,
    links: BTreeSet<Link>,
}

impl Ancestry {
    /// `deltas` must be sorted by descending last revision.
    fn of(tip: Name, time: Time, own: &[Link], deltas: &[(&DeltaName, &Arc<[Link]>)]) -> Ancestry {
        let mut found = Ancestry { time, names: [tip].into(), links: own.iter().copied().collect() };
        for (name, links) in deltas {
            if links.last().is_some_and(|end| end.revision == name.last && found.links.contains(end)) {
                found.names.insert(Name::Delta(**name));
                found.links.extend(links.iter());
            }
        }
        found
    }

    fn contradicts(&self, other: &Ancestry, conflicts: &[Conflict]) -> bool {
        conflicts.iter().map(|conflict| conflict.pair.names()).any(|[a, b]| {
            self.names.contains(&a) && other.names.contains(&b)
                || self.names.contains(&b) && other.names.contains(&a)
        })
    }
}

/// The histories of a forked lineage, in the order in which they began. Empty if the objects have no links to tell which
/// of them belong together.
pub(crate) fn sides(history: &History, links: &Links, ends: &Ends, conflicts: &[Conflict]) -> Vec<Side> {
    let end = |delta: &DeltaName| ends.get(delta).copied().unwrap_or(delta.time);
    let in_conflict: BTreeSet<Name> = conflicts.iter().flat_map(|conflict| conflict.pair.names()).collect();
    // The objects that end before this revision are shared by all sides.
    let Some(floor) = in_conflict.iter().map(|name| revisions(name).0).min() else { return Vec::new() };
    let mut deltas = Vec::from_iter(links.iter().filter(|(_, links)| !links.is_empty()));
    deltas.sort_unstable_by_key(|(name, _)| (std::cmp::Reverse(name.last), name.first));
    let tips = deltas.iter().filter(|(name, _)| name.last >= floor);
    let tips = tips.map(|(name, links)| (Name::Delta(**name), end(name), &links[..]));
    let fulls = history.fulls.iter().map(|full| (full.object(), full.time(), full.seal.link.as_slice()));

    let mut found = Vec::<Ancestry>::new();
    let mut visited = BTreeSet::new();
    for (tip, time, own) in tips.chain(fulls.filter(|(name, ..)| in_conflict.contains(name))) {
        if visited.contains(&tip) {
            continue;
        }
        let ancestry = Ancestry::of(tip, time, own, &deltas);
        visited.extend(ancestry.names.iter().cloned());
        let is_new = found.iter().all(|known| known.contradicts(&ancestry, conflicts));
        if is_new && !ancestry.names.is_disjoint(&in_conflict) {
            found.push(ancestry);
        }
    }
    if found.len() < 2 {
        return Vec::new();
    }
    let is_exclusive = |link: &Link| found.iter().filter(|side| side.links.contains(link)).count() == 1;
    let side = |ancestry: &Ancestry| {
        // A full backup that began at a shared link may contain later revisions of any side.
        let is_own = |link: Link| ancestry.links.contains(&link) && is_exclusive(&link);
        let fulls = history.fulls.iter().filter(|full| !full.seal.link.is_some_and(is_own));
        let deltas = history.deltas.iter().chain(&history.thinned).map(|delta| Name::Delta(*delta));
        let others = fulls.map(super::catalogue::Full::object).chain(deltas);
        let others: BTreeSet<Name> =
            others.filter(|name| revisions(name).1 >= floor && !ancestry.names.contains(name)).collect();
        let mut left = history.clone();
        left.fulls.retain(|full| !others.contains(&full.object()));
        left.deltas.retain(|delta| !others.contains(&Name::Delta(*delta)));
        left.thinned.retain(|delta| !others.contains(&Name::Delta(*delta)));
        // The order must stay the same while a side grows: the members of a cluster are restored one by one.
        let own = ancestry
            .names
            .iter()
            .filter(|name| found.iter().filter(|side| side.names.contains(name)).count() == 1);
        let began = own.filter_map(|name| match name {
            Name::Delta(delta) if delta.last >= floor => Some(end(delta)),
            _ => None,
        });
        (
            began.min().unwrap_or(ancestry.time),
            Side { last: left.newest().unwrap_or(0), time: ancestry.time, others },
        )
    };
    let mut sides: Vec<(Time, Side)> = found.iter().map(side).collect();
    sides.sort_by_key(|(began, _)| *began);
    sides.into_iter().map(|(_, side)| side).collect()
}
