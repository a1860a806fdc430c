//! Which of the clusters in a location a restore means. Nothing tells a practice copy from a true successor, so each
//! writes lineages of its own, and only an operator confirms one.
//!
//! The facts are the names of empty objects (docs/format/backup.md). They are never replaced or read, so neither a
//! retention policy nor an archiving rule gets in their way.

use std::collections::BTreeSet;

use types::ClusterId;

use super::{Catalogue, Full, History};
use crate::decide::names::Lineage;

/// See the module.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Marker {
    /// The beginning of this lineage does not confirm its cluster. That of any other lineage does.
    Unconfirmed(Lineage),
    /// An operator has confirmed the cluster, after all lineages with lower numbers had begun.
    Successor(Lineage),
}

const UNCONFIRMED: &str = "owner/unconfirmed-";
const SUCCESSOR: &str = "owner/successor-";

impl Marker {
    pub(crate) fn name(self) -> String {
        match self {
            Marker::Unconfirmed(lineage) => format!("{UNCONFIRMED}{lineage}"),
            Marker::Successor(lineage) => format!("{SUCCESSOR}{lineage}"),
        }
    }

    pub(crate) fn parse(name: &str) -> Option<Marker> {
        let after = |prefix| Lineage::parse(name.strip_prefix(prefix)?);
        after(UNCONFIRMED).map(Marker::Unconfirmed).or_else(|| after(SUCCESSOR).map(Marker::Successor))
    }
}

/// Which lineages a catalogue works with. It sets the others aside.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) enum View {
    /// The cluster that is most likely in use, and those that it has succeeded.
    #[default]
    Current,
    /// This lineage, and the confirmed ones that go with it.
    Around(Lineage),
    /// One cluster, as its writer needs it.
    Only(ClusterId),
}

impl Catalogue {
    /// The lineages of all clusters, also those that are set aside, in ascending order.
    pub fn all(&self) -> impl DoubleEndedIterator<Item = &History> {
        let mut all = Vec::from_iter(self.lineages.iter().chain(&self.aside));
        all.sort_unstable_by_key(|history| history.lineage);
        all.into_iter()
    }

    fn successors(&self) -> impl Iterator<Item = Lineage> {
        self.markers.iter().filter_map(|marker| match marker {
            Marker::Successor(at) => Some(*at),
            Marker::Unconfirmed(_) => None,
        })
    }

    /// Each confirmation of a cluster, the oldest first.
    fn confirmations(&self) -> Vec<Lineage> {
        let begun = self.all().map(|history| history.lineage);
        let begun = begun.filter(|lineage| !self.markers.contains(&Marker::Unconfirmed(*lineage)));
        let mut all = Vec::from_iter(self.successors().chain(begun));
        all.sort_by_key(|lineage| lineage.number);
        all
    }

    /// The lineages that other clusters have begun since the last confirmation.
    fn claims(&self) -> impl DoubleEndedIterator<Item = &History> {
        let last = self.confirmations().pop();
        self.all().filter(move |History { lineage, .. }| {
            self.markers.contains(&Marker::Unconfirmed(*lineage))
                && last.is_none_or(|last| lineage.cluster != last.cluster && lineage.number >= last.number)
        })
    }

    fn restorable_of(&self, cluster: ClusterId) -> Option<&History> {
        self.all().rfind(|history| history.lineage.cluster == cluster && !history.fulls.is_empty())
    }

    /// The newest lineage of the last confirmed cluster that can be restored.
    #[must_use]
    pub fn confirmed(&self) -> Option<&History> {
        self.confirmations().iter().rev().find_map(|at| self.restorable_of(at.cluster))
    }

    /// The newest lineage of each cluster that a restore could mean, in ascending order. Empty if there is no doubt.
    #[must_use]
    pub fn candidates(&self) -> Vec<&History> {
        let clusters =
            self.confirmed().into_iter().chain(self.claims()).map(|history| history.lineage.cluster);
        let clusters = BTreeSet::from_iter(clusters);
        let mut found =
            Vec::from_iter(clusters.into_iter().filter_map(|cluster| self.restorable_of(cluster)));
        found.sort_unstable_by_key(|history| history.lineage);
        if found.len() < 2 { Vec::new() } else { found }
    }

    /// Whether no other cluster is confirmed, or waits for it.
    pub(crate) fn is_settled_on(&self, cluster: ClusterId) -> bool {
        self.confirmations().last().is_none_or(|last| last.cluster == cluster)
            && self.claims().next().is_none()
    }

    /// Whether another cluster was confirmed after the newest lineage in view began.
    pub(crate) fn is_superseded(&self) -> bool {
        let pair = self.lineages.last().map(|own| own.lineage).zip(self.confirmations().pop());
        matches!(self.view, View::Only(_))
            && pair.is_some_and(|(own, last)| last.cluster != own.cluster && last.number > own.number)
    }

    /// The number of a lineage that begins now.
    pub(crate) fn next_number(&self) -> u32 {
        let begun = self.all().map(|history| &history.lineage).chain(&self.foreign);
        let after = begun.map(|lineage| lineage.number.saturating_add(1));
        after.chain(self.successors().map(|at| at.number)).max().unwrap_or(1)
    }

    /// The marker that confirms a cluster now.
    pub(crate) fn confirming(&self, cluster: ClusterId) -> Marker {
        let after = self.successors().map(|at| at.number.saturating_add(1));
        Marker::Successor(Lineage { number: after.fold(self.next_number(), u32::max), cluster })
    }

    /// Whether all objects of a lineage must stay, because no other cluster is confirmed as the successor of its own.
    #[must_use]
    pub fn is_held(&self, lineage: Lineage) -> bool {
        let newest = self.restorable().map(|history| history.lineage.cluster);
        newest != Some(lineage.cluster) && newest != self.confirmed().map(|history| history.lineage.cluster)
    }

    /// The lineages of a cluster, and the earlier ones of confirmed clusters.
    fn line_of(&self, cluster: ClusterId) -> BTreeSet<Lineage> {
        let confirmed = BTreeSet::from_iter(self.confirmations().iter().map(|at| at.cluster));
        let all =
            self.all().rev().map(|history| history.lineage).skip_while(|other| other.cluster != cluster);
        all.filter(|other| other.cluster == cluster || confirmed.contains(&other.cluster)).collect()
    }

    /// The lineages of the view; `None` for all.
    fn in_view(&self) -> Option<BTreeSet<Lineage>> {
        let confirmed = self.confirmed();
        let line = |history: &History| self.line_of(history.lineage.cluster);
        match self.view {
            View::Only(cluster) => {
                Some(self.all().map(|history| history.lineage).filter(|own| own.cluster == cluster).collect())
            }
            View::Around(lineage) => {
                let usual = confirmed.map(line).filter(|line| line.contains(&lineage));
                Some(usual.unwrap_or_else(|| self.line_of(lineage.cluster)))
            }
            View::Current => {
                // A cluster that has written beside a later one is still in use.
                let is_in_use = |claim: &History| {
                    confirmed.is_none_or(|old| old.last_sign() <= claim.fulls.first().map(Full::time))
                };
                let claim = self.claims().rfind(|claim| !claim.fulls.is_empty());
                claim.filter(|claim| is_in_use(claim)).or(confirmed).map(line)
            }
        }
    }

    /// Sets the lineages outside the view aside, with all that is known about their objects.
    pub(super) fn narrow(&mut self) {
        let Some(kept) = self.in_view() else { return };
        (self.lineages, self.aside) = std::mem::take(&mut self.lineages)
            .into_iter()
            .partition(|history| kept.contains(&history.lineage));
        for lineage in self.aside.iter().map(|history| history.lineage) {
            self.damaged.retain(|name, _| name.lineage() != Some(lineage));
            self.stray.retain(|(name, _)| name.lineage() != Some(lineage));
            self.lone_seals.retain(|name| name.lineage() != Some(lineage));
            self.broken.retain(|name| !name.starts_with(&lineage.to_string()));
        }
    }

    /// Whether a lineage, or the object with this name, is outside the view.
    pub(crate) fn is_aside(&self, name: &str) -> bool {
        self.aside.iter().any(|history| name.starts_with(&history.lineage.to_string()))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::decide::{
        catalogue::{Documents, Seal},
        names::{Form, FullName, Name},
        retention::Retention,
        time::{DAY, Time},
    };

    /// A location in which clusters take a full backup a day.
    #[derive(Default)]
    struct Location {
        objects: Vec<(Name, u64)>,
        documents: Documents,
    }

    impl Location {
        fn seen(&self, view: View) -> Catalogue {
            Catalogue::new(&self.objects, &Documents { view, ..self.documents.clone() })
        }

        fn begin(&mut self, cluster: u64) -> Lineage {
            let found = self.seen(View::Current);
            let lineage = Lineage { number: found.next_number(), cluster: ClusterId(cluster) };
            if !found.is_settled_on(lineage.cluster) {
                self.documents.markers.extend(Marker::parse(&Marker::Unconfirmed(lineage).name()));
            }
            self.full(lineage);
            lineage
        }

        fn full(&mut self, lineage: Lineage) {
            let day = self.objects.len() as u64;
            let name = FullName { lineage, revision: day.cast_signed(), time: Time(day * DAY) };
            self.objects.extend([(Name::Full(name, Form::default()), 0), (Name::Seal(name), 0)]);
            self.documents.seals.insert(name, Seal::default());
        }

        fn confirm(&mut self, cluster: u64) {
            let marker = self.seen(View::Current).confirming(ClusterId(cluster));
            self.documents.markers.extend(Marker::parse(&marker.name()));
        }

        fn candidates(&self) -> Vec<u64> {
            self.seen(View::Current).candidates().iter().map(|history| history.lineage.cluster.0).collect()
        }

        fn clusters(&self, view: View) -> Vec<u64> {
            self.seen(view).lineages.iter().map(|history| history.lineage.cluster.0).collect()
        }

        fn pruned(&self, view: View) -> BTreeSet<u64> {
            let one = Retention { last: 1, daily: 0, weekly: 0, points: None };
            self.seen(view)
                .prunable(one, Time(0))
                .iter()
                .map(|name| name.lineage().unwrap().cluster.0)
                .collect()
        }
    }

    #[test]
    fn only_an_operator_ends_the_doubt() {
        let mut location = Location::default();
        let original = location.begin(1);
        assert_eq!(location.candidates(), [0; 0]);
        let copy = location.begin(2);
        location.full(copy);
        assert_eq!((location.candidates(), location.clusters(View::Current)), (vec![1, 2], vec![1, 2]));
        assert_eq!(location.clusters(View::Around(original)), [1]);
        location.full(original);
        assert_eq!(location.clusters(View::Current), [1]);
        location.begin(1);
        assert_eq!(location.candidates(), [2, 1], "a new lineage of the original decides nothing");
        location.confirm(1);
        location.full(copy);
        assert_eq!((location.candidates(), location.clusters(View::Current)), (vec![], vec![1, 1]));
        assert_eq!(location.clusters(View::Around(copy)), [1, 2]);
        assert_eq!([1, 2].map(|id| location.seen(View::Only(ClusterId(id))).is_superseded()), [false, true]);
        location.begin(3);
        assert_eq!((location.candidates(), location.clusters(View::Current)), (vec![1, 3], vec![1, 1, 3]));
    }

    #[test]
    fn a_successor_counts_once_it_has_a_backup() {
        let mut location = Location::default();
        let original = location.begin(1);
        location.confirm(2);
        assert_eq!(location.clusters(View::Current), [1]);
        assert_eq!(location.begin(2).number, 2);
        location.full(original);
        assert_eq!((location.candidates(), location.clusters(View::Current)), (vec![], vec![1, 2]));
    }

    #[test]
    fn lineages_without_markers_are_confirmed() {
        let mut location = Location::default();
        location.begin(1);
        location.begin(2);
        location.documents.markers.clear();
        assert_eq!((location.candidates(), location.clusters(View::Current)), (vec![], vec![1, 2]));
    }

    #[test]
    fn a_writer_prunes_only_its_own_and_a_command_only_confirmed_predecessors() {
        let mut location = Location::default();
        for cluster in [1, 2] {
            let lineage = location.begin(cluster);
            location.full(lineage);
        }
        assert_eq!(location.pruned(View::Current), [2].into());
        location.confirm(2);
        assert_eq!(location.pruned(View::Current), [1, 2].into());
        assert_eq!([1, 2].map(|id| location.pruned(View::Only(ClusterId(id)))), [[1].into(), [2].into()]);
    }
}
