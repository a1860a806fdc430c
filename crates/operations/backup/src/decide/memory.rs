//! What a cluster remembers of its backup location. A location cannot be trusted to tell its own past: an empty mount
//! point looks like a backup that has just begun.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

use super::{
    catalogue::{Catalogue, Documents, FORMAT},
    coverage::{Gap, Range},
    names::{FullName, Lineage, Name},
    retention::Retention,
    time::Time,
};

/// Maximum number of full backups that are remembered; the newest are preferred. This bounds the size of the etcd key.
const FULLS_MAX: usize = 512;

/// The value of the etcd key (docs/format/backup.md).
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Memory {
    pub(crate) format: u32,
    /// The id of the cluster, in hexadecimal. A restored cluster inherits the key, but may use another disk.
    pub(crate) cluster: String,
    /// The identity of the location: `key` in its owner document.
    pub(crate) owner: Option<String>,
    /// The URL of the location, by which a recovery finds it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) location: Option<String>,
    /// In ascending order.
    pub(crate) fulls: Vec<KnownFull>,
}

/// A full backup that was seen in the location, with the changes after it.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub(crate) struct KnownFull {
    pub(crate) lineage: Lineage,
    pub(crate) revision: i64,
    pub(crate) time: Time,
    /// The last revision that could be restored from it, up to the next full backup.
    pub(crate) reach: i64,
    /// When that revision was the newest.
    pub(crate) until: Time,
}

/// The part of the memory that the location no longer holds. The writer stores it there for commands that do not ask
/// the cluster.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Lost {
    pub(crate) format: u32,
    pub(crate) fulls: Vec<KnownFull>,
}

impl KnownFull {
    fn name(&self) -> FullName {
        FullName { lineage: self.lineage, revision: self.revision, time: self.time }
    }
}

/// Sorts the entries, and keeps the one that reaches furthest for each full backup.
fn merged(mut fulls: Vec<KnownFull>) -> Vec<KnownFull> {
    fulls.sort_unstable_by_key(|full| (full.name(), std::cmp::Reverse((full.reach, full.until))));
    fulls.dedup_by_key(|full| full.name());
    fulls
}

impl Memory {
    /// What to remember after an inspection. `catalogue` must have been built with the previous memory.
    pub(crate) fn new(cluster: String, catalogue: &Catalogue, ranges: &[Range]) -> Memory {
        let there = Vec::from_iter(catalogue.fulls().map(|full| full.name));
        let seen = there.iter().enumerate().filter_map(|(index, &FullName { lineage, revision, time })| {
            let holds =
                |range: &&Range| range.lineage == lineage && (range.first..=range.last).contains(&revision);
            let range = ranges.iter().find(holds)?;
            let next =
                there.get(index + 1).filter(|next| next.lineage == lineage && next.revision <= range.last);
            let (reach, until) =
                next.map_or((range.last, range.until.unwrap_or(time)), |next| (next.revision, next.time));
            Some(KnownFull { lineage, revision, time, reach, until })
        });
        let mut fulls = merged(seen.chain(catalogue.owed.iter().copied()).collect());
        fulls.drain(..fulls.len().saturating_sub(FULLS_MAX));
        Memory { format: FORMAT, cluster, owner: catalogue.owner_key.clone(), location: None, fulls }
    }

    /// Whether this memory differs from an earlier one only in that more changes are stored.
    pub(crate) fn only_extends(&self, earlier: &Memory) -> bool {
        let extends =
            |(new, old): (&KnownFull, &KnownFull)| new.name() == old.name() && new.reach >= old.reach;
        (&self.owner, &self.location, self.fulls.len())
            == (&earlier.owner, &earlier.location, earlier.fulls.len())
            && self.fulls.iter().zip(&earlier.fulls).all(extends)
    }
}

impl Catalogue {
    /// Compares the objects with what the cluster and the location remember, and fills `owed` and `vanished`.
    pub(crate) fn recall(&mut self, documents: &Documents) {
        let mut known = merged([&documents.remembered[..], &documents.lost.fulls].concat());
        known.retain(|full| !self.is_aside(&full.lineage.to_string()));
        let expired = documents.retention.map_or_else(Vec::new, |retention| self.expired(&known, retention));
        let spans =
            BTreeMap::from_iter(self.lineages.iter().map(|history| (history.lineage, history.spans())));
        for full in known {
            let is_set_aside = self
                .damaged
                .keys()
                .any(|name| matches!(name, Name::Full(name, _) | Name::Seal(name) if *name == full.name()));
            let history = self.lineages.iter_mut().find(|history| history.lineage == full.lineage);
            if spans
                .get(&full.lineage)
                .into_iter()
                .flatten()
                .any(|(first, last)| *first <= full.revision && full.reach <= *last)
            {
                continue;
            }
            match history.filter(|history| history.fulls.iter().any(|there| there.name == full.name())) {
                Some(history) if full.reach <= history.kept_from => continue,
                // Only changes are missing. They count like those that the location's own documents claim.
                Some(history) => history.claimed_by_fulls.push((full.revision, full.reach)),
                None if documents.pruned.released.contains(&full.time) || expired.contains(&full) => continue,
                None if is_set_aside => {}
                None => self.vanished.push(full),
            }
            self.owed.push(full);
        }
    }

    /// The entries that the retention policy would have removed by now, if they were all still in the location.
    fn expired(&self, known: &[KnownFull], retention: Retention) -> Vec<KnownFull> {
        let mut all =
            Vec::from_iter(self.fulls().map(|full| full.name).chain(known.iter().map(KnownFull::name)));
        all.sort_unstable();
        all.dedup();
        let times: Vec<Time> = all.iter().map(|full| full.time).collect();
        let kept = retention.kept(&times);
        let first_recent = retention.hourly(&times).first().copied().unwrap_or(0);
        let is_expired = |full: &&KnownFull| {
            let index = all.partition_point(|name| *name < full.name());
            !kept.contains(&index) && (index < first_recent || full.reach == full.revision)
        };
        known.iter().filter(is_expired).copied().collect()
    }

    /// The periods of the vanished full backups, the oldest first.
    pub(crate) fn vanished_gaps(&self) -> Vec<Gap> {
        let follows =
            |one: &KnownFull, next: &KnownFull| one.lineage == next.lineage && next.revision <= one.reach;
        let gap = |run: &[KnownFull]| {
            let first = run.first()?;
            let last = run.iter().max_by_key(|full| (full.reach, full.until))?;
            let revisions = Some((first.revision, last.reach));
            Some(Gap {
                revisions,
                from: Some(first.time),
                until: Some(last.until),
                is_lost: true,
                is_expired: false,
                is_last: false,
            })
        };
        self.vanished.chunk_by(follows).filter_map(gap).collect()
    }
}
