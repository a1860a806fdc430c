//! Builds the catalogue from the listing and the small documents of a target, and sets aside unusable objects.

use std::collections::{BTreeMap, BTreeSet};

use super::{Catalogue, Documents, Full, History};
use crate::decide::{
    names::{Form, FullName, Lineage, Name},
    stamp::Origin,
};

impl Catalogue {
    /// `objects` are the names and sizes of all objects.
    pub(crate) fn new(objects: &[(Name, u64)], documents: &Documents) -> Catalogue {
        let mut found = Catalogue {
            plans: documents.plans.clone(),
            damaged: documents.damaged.clone(),
            owner_key: documents.owner_key.clone(),
            markers: documents.markers.clone(),
            view: documents.view,
            ..Catalogue::default()
        };
        let mut by_lineage: BTreeMap<Lineage, Vec<&(Name, u64)>> = BTreeMap::new();
        for object in objects {
            if let Some(lineage) = object.0.lineage() {
                by_lineage.entry(lineage).or_default().push(object);
            }
        }
        let origins: Vec<Option<Origin>> =
            by_lineage.keys().map(|lineage| origin(*lineage, documents)).collect();
        let is_owned = |origin: Option<Origin>| origin.is_some() && origin == documents.owner;
        let owned = by_lineage.keys().zip(&origins).filter(|(_, origin)| is_owned(**origin));
        let last_owned = owned.map(|(lineage, _)| lineage.number).max();
        for ((lineage, objects), origin) in by_lineage.into_iter().zip(origins) {
            // Lineages with lower numbers can belong to a previous owner.
            if origin.is_some() && !is_owned(origin) && last_owned.is_some_and(|last| lineage.number >= last)
            {
                found.foreign.push(lineage);
                continue;
            }
            let history = found.history_of(lineage, origin, &objects, documents);
            found.lineages.push(history);
        }
        let newest = found.lineages.last().and_then(|history| history.origin);
        if newest.zip(documents.owner).is_some_and(|(newest, owner)| newest != owner) {
            let reason = "it names a cluster that did not write the newest lineage";
            found.damaged.insert(Name::Owner, reason.to_owned());
        }
        found.narrow();
        found.recall(documents);
        found
    }

    fn history_of(
        &mut self,
        lineage: Lineage,
        origin: Option<Origin>,
        objects: &[&(Name, u64)],
        documents: &Documents,
    ) -> History {
        for (name, _) in objects {
            if let Some(Err(reason)) = documents.stamps.get(name).map(|stamp| stamp.check_origin(origin)) {
                self.damaged.insert(name.clone(), reason);
            }
        }
        let is_usable = |name: Name| !self.damaged.contains_key(&name);
        let pruned = &documents.pruned;
        let kept_from = pruned.kept_from.get(&lineage.to_string()).copied().unwrap_or(0);
        let mut history = History {
            lineage,
            fulls: Vec::new(),
            deltas: Vec::new(),
            thinned: Vec::new(),
            state: documents.states.get(&lineage).copied().filter(|_| is_usable(Name::State(lineage))),
            drill: documents.drills.get(&lineage).cloned(),
            origin,
            claimed_deltas: Vec::new(),
            claimed_by_fulls: Vec::new(),
            kept_from,
            expired_before: pruned
                .expired_before
                .get(&lineage.to_string())
                .map_or(kept_from, |before| kept_from.min(*before)),
        };
        let mut snapshots = BTreeMap::new();
        let mut sealed = BTreeSet::new();
        for (name, bytes) in objects {
            match name {
                Name::Full(full, form) => drop(snapshots.insert(*full, (*bytes, *form))),
                Name::Seal(full) => drop(sealed.insert(*full)),
                Name::Delta(delta) => {
                    history.claimed_deltas.push(delta.last);
                    let kind = if delta.is_thinned { &mut history.thinned } else { &mut history.deltas };
                    kind.extend(is_usable(name.clone()).then_some(*delta));
                }
                _ => {}
            }
        }
        history.deltas.sort_unstable();
        history.thinned.sort_unstable();
        // If a snapshot has no seal, its writer is either still checking it or was killed before finishing.
        let stray = snapshots.iter().filter(|(full, _)| !sealed.contains(*full));
        self.stray.extend(stray.map(|(full, (_, form))| (Name::Full(*full, *form), full.time)));
        for name in sealed {
            self.add_full(&mut history, name, snapshots.get(&name).copied(), documents);
        }
        history
    }

    /// Adds a full backup that has a seal. `stored` holds the size and the form of its snapshot.
    fn add_full(
        &mut self,
        history: &mut History,
        name: FullName,
        stored: Option<(u64, Form)>,
        documents: &Documents,
    ) {
        let form = stored.map(|(_, form)| form).unwrap_or_default();
        let object = Name::Full(name, form);
        let seal = documents.seals.get(&name).filter(|_| !self.damaged.contains_key(&Name::Seal(name)));
        if let Some(seal) = seal {
            history.claimed_by_fulls.extend(seal.follows.into_iter().chain([(name.revision, name.revision)]));
        }
        match (stored, seal) {
            (None, _) => {
                self.lone_seals.push(Name::Seal(name));
                self.damaged.insert(object.clone(), "it is missing".to_owned());
            }
            (Some((bytes, _)), Some(seal)) if bytes != seal.bytes => {
                self.damaged
                    .insert(object.clone(), format!("it has {bytes} bytes instead of {}", seal.bytes));
            }
            (Some(_), Some(seal)) if !self.damaged.contains_key(&object) => {
                return history.fulls.push(Full { name, form, seal: seal.clone() });
            }
            // The snapshot or its seal is damaged.
            (Some(_), _) => {}
        }
        self.broken.push(object.to_string());
    }
}

/// The origin of a lineage: the owner's origin if any of its documents has that origin, otherwise the most frequent
/// origin.
fn origin(lineage: Lineage, documents: &Documents) -> Option<Origin> {
    let mut counts: BTreeMap<Origin, usize> = BTreeMap::new();
    let stamps = documents.stamps.iter().filter(|(name, _)| name.lineage() == Some(lineage));
    for origin in stamps.filter_map(|(_, stamp)| stamp.origin) {
        *counts.entry(origin).or_default() += 1;
    }
    let best = counts.into_iter().max_by_key(|(origin, count)| (Some(*origin) == documents.owner, *count));
    best.map(|(origin, _)| origin)
}

#[cfg(test)]
mod tests {
    use types::ClusterId;

    use super::*;
    use crate::decide::stamp::Stamp;

    #[test]
    fn only_lineages_before_those_of_the_owner_may_be_of_another_cluster() {
        let lineage = |number, cluster| Lineage { number, cluster: ClusterId(cluster) };
        let all = [
            (lineage(1, 9), 1),
            (lineage(2, 4), 1),
            (lineage(2, 5), 2),
            (lineage(2, 6), 1),
            (lineage(3, 1), 1),
        ];
        let mut documents = Documents { owner: Some(Origin(2)), ..Documents::default() };
        let objects = all.map(|(lineage, origin)| {
            let name = Name::State(lineage);
            documents.stamps.insert(name.clone(), Stamp::new(Some(Origin(origin)), &name));
            (name, 1)
        });
        let found = Catalogue::new(&objects, &documents);
        assert_eq!(found.foreign, [lineage(2, 4), lineage(2, 6), lineage(3, 1)]);
        assert_eq!((found.lineages.len(), found.damaged.len()), (2, 0));
        documents.owner = Some(Origin(3));
        assert!(Catalogue::new(&objects, &documents).damaged.contains_key(&Name::Owner));
    }
}
