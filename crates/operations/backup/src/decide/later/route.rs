//! Chooses the objects that show what happened after a restored moment, and the order in which they are read.

use crate::decide::{
    catalogue::{Catalogue, Full, History, Horizon},
    names::{DeltaName, Lineage},
};

/// How far the later changes have been read.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Position {
    pub(crate) lineage: Lineage,
    pub(crate) revision: i64,
    /// Whether revisions were skipped, and no full backup has shown their result yet.
    pub(crate) is_after_gap: bool,
}

/// An object to read.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Source<'a> {
    Changes(DeltaName),
    Full(&'a Full),
}

/// The rows of `source` after the revision `after`, up to the position `to`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Step<'a> {
    pub(crate) source: Source<'a>,
    pub(crate) after: i64,
    pub(crate) to: Position,
}

/// The end of what the backup has now.
pub(crate) fn horizon(catalogue: &Catalogue, from: Lineage) -> Horizon {
    let last = successors(catalogue, from).last();
    let revisions = last.into_iter().flat_map(|history| {
        let changes = history.deltas.iter().chain(&history.thinned).map(|delta| delta.last);
        changes.chain(history.fulls.iter().map(Full::revision))
    });
    Horizon {
        lineage: last.map_or(from.number, |history| history.lineage.number),
        revision: revisions.max().unwrap_or(0),
        full_time: catalogue.fulls().map(Full::time).max().unwrap_or_default(),
    }
}

/// The steps from a position to the horizon. Full backups are large, so they are only read where changes are missing.
pub(crate) fn steps(catalogue: &Catalogue, from: Position, horizon: Horizon) -> Vec<Step<'_>> {
    let mut route = Route { at: from, steps: Vec::new() };
    for history in successors(catalogue, from.lineage) {
        let Some(last) = horizon.last_of(history.lineage) else { break };
        let mut fulls = history.fulls.iter().filter(|full| horizon.has(full));
        if history.lineage != route.at.lineage {
            match fulls.next() {
                Some(full) => route.full(full),
                None => route.at = Position { lineage: history.lineage, revision: 0, is_after_gap: true },
            }
        }
        // Complete changes come first, and so are preferred.
        let mut changes = [&history.deltas[..], &history.thinned[..]];
        for full in fulls {
            route.changes(&mut changes, full.revision(), Some(full));
            let at = route.at;
            if at.revision < full.revision() || at.revision == full.revision() && at.is_after_gap {
                route.full(full);
            }
        }
        route.changes(&mut changes, last, None);
    }
    route.steps
}

/// The newest full backup after a position, up to the horizon.
pub(crate) fn newest_full(catalogue: &Catalogue, after: Position, horizon: Horizon) -> Option<&Full> {
    let is_later = |full: &Full| (full.name.lineage, full.revision()) > (after.lineage, after.revision);
    let fulls = successors(catalogue, after.lineage).flat_map(|history| &history.fulls);
    fulls.filter(|full| horizon.has(full) && is_later(full)).last()
}

/// A lineage, and the later ones of its cluster and of the clusters that were made from its data, which serve the same
/// processes. An operator may also have given the location to a cluster that has nothing to do with it.
fn successors(catalogue: &Catalogue, from: Lineage) -> impl Iterator<Item = &History> {
    let origin = catalogue.history(from).and_then(|history| history.origin);
    let is_related = move |history: &History| match origin.zip(history.origin) {
        Some((one, other)) => one == other,
        None => history.lineage.cluster == from.cluster,
    };
    catalogue.lineages.iter().filter(move |history| history.lineage >= from && is_related(history))
}

impl Horizon {
    /// The last revision of a lineage that counts; `None` if the lineage is too new.
    fn last_of(self, lineage: Lineage) -> Option<i64> {
        let last = if lineage.number == self.lineage { self.revision } else { i64::MAX };
        (lineage.number <= self.lineage).then_some(last)
    }

    fn has(self, full: &Full) -> bool {
        full.time() <= self.full_time
            && self.last_of(full.name.lineage).is_some_and(|last| full.revision() <= last)
    }
}

struct Route<'a> {
    at: Position,
    steps: Vec<Step<'a>>,
}

impl<'a> Route<'a> {
    fn full(&mut self, full: &'a Full) {
        let to = Position { lineage: full.name.lineage, revision: full.revision(), is_after_gap: false };
        self.push(Source::Full(full), to);
    }

    /// Follows the changes up to the revision `last`, which is that of `full`, if there is one. Each list is sorted by
    /// first revision, and loses the deltas that have been passed.
    fn changes(&mut self, lists: &mut [&[DeltaName]; 2], last: i64, full: Option<&Full>) {
        while self.at.revision < last {
            let at = self.at;
            for list in lists.iter_mut() {
                let is_passed = |delta: &&DeltaName| delta.last <= at.revision || delta.last < delta.first;
                *list = &list[list.iter().take_while(is_passed).count()..];
            }
            let firsts = lists.iter().filter_map(|list| list.first().copied());
            let next = firsts.min_by_key(|delta| delta.first.max(at.revision + 1));
            let Some(name) = next.filter(|delta| delta.first <= last) else { return };
            let is_gap = name.first > at.revision + 1;
            // The full backup still has the missing revisions.
            if is_gap && full.is_some_and(|full| full.seal.compacted <= at.revision) {
                return;
            }
            let to =
                Position { revision: name.last.min(last), is_after_gap: at.is_after_gap || is_gap, ..at };
            self.push(Source::Changes(name), to);
        }
    }

    fn push(&mut self, source: Source<'a>, to: Position) {
        self.steps.push(Step { source, after: self.at.revision, to });
        self.at = to;
    }
}
