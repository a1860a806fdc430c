//! Recognises clusters that were created from the data in a target, by a restore or by `recover`: some of their keys still
//! have the rows that the target contains.

use std::collections::{BTreeMap, BTreeSet};

use keyspace::Own;
use mvcc::KeyValue;

use super::Archive;
use crate::{Record, decide::names::DeltaName};

/// Maximum number of deltas to read in each of the two passes: finding keys, and comparing their rows.
const DELTAS_MAX: usize = 32;
/// Maximum number of keys from each delta.
const KEYS_MAX: usize = 16;
/// Number of equal rows that count as proof. A row contains the revisions and the version of its key.
const EQUAL: usize = 3;
/// Restores and recoveries raise revisions by twice this number, so a cluster must be at least this far ahead of the
/// backup. Without that check, a new cluster that was set up by the same script could match, because it has equal rows.
const RAISED: i64 = 500_000_000;

/// A revision, and the row that it wrote for a key.
type Put = (i64, Vec<u8>);

impl Archive {
    /// Keys that changed during the period that the backup covers. Empty unless a cluster at `revision` could have been
    /// created from this backup.
    pub(crate) fn changed_keys(&self, revision: i64) -> BTreeSet<Vec<u8>> {
        let mut keys = BTreeSet::new();
        let deltas = self.newest_deltas();
        let fulls = self.catalogue.fulls().map(|full| full.revision());
        let newest = fulls.chain(deltas.iter().map(|delta| delta.last)).max().unwrap_or(i64::MAX);
        if revision.saturating_sub(newest) < RAISED {
            return keys;
        }
        for name in deltas.iter().step_by(deltas.len().div_ceil(DELTAS_MAX).max(1)) {
            // Deltas that cannot be read, such as encrypted ones, prove nothing.
            let _ = self.read_records(*name, |records| {
                add_keys(records, &mut keys);
                Ok(())
            });
        }
        keys
    }

    /// Whether the target contains enough of a cluster's rows, and no conflicting rows for their revisions. Clusters
    /// that were set up by the same script have equal rows only in their early revisions. `keys` is the number of keys
    /// that were compared.
    pub(crate) fn has_rows(&self, puts: &[Put], keys: usize) -> bool {
        let mut equal = BTreeSet::<&Put>::new();
        let mut compared = BTreeSet::<&Put>::new();
        let is_in = |delta: &DeltaName, put: &Put| (delta.first..=delta.last).contains(&put.0);
        let is_named = |delta: &DeltaName| puts.iter().any(|put| is_in(delta, put));
        for name in self.newest_deltas().into_iter().filter(is_named).take(DELTAS_MAX) {
            let _ = self.read_records(name, |records| {
                compared.extend(puts.iter().filter(|put| is_in(&name, put)));
                for record in records {
                    let Record::Revision { revision, rows } = *record else { continue };
                    for (_, row) in rows {
                        equal.extend(puts.iter().filter(|put| put.0 == revision && put.1 == row));
                    }
                }
                Ok(())
            });
        }
        equal.len() >= EQUAL.min(keys).max(1) && equal == compared
    }

    /// All deltas, the newest first.
    fn newest_deltas(&self) -> Vec<DeltaName> {
        self.catalogue
            .lineages
            .iter()
            .rev()
            .flat_map(|history| history.deltas.iter().rev())
            .copied()
            .collect()
    }
}

/// Adds the keys that changed least often, because they are the most likely to be unchanged in the cluster.
fn add_keys(records: &[Record<'_>], keys: &mut BTreeSet<Vec<u8>>) {
    let mut versions = BTreeMap::new();
    for record in records {
        let Record::Revision { rows, .. } = *record else { continue };
        for (tombstone, row) in rows {
            // A restore leaves out some of Mainstay's own keys, and writes others anew.
            let Some(fields) = KeyValue::decode(row).filter(|fields| Own::of(fields.key).is_none()) else {
                continue;
            };
            // Deleted keys sort last, because they only exist in clusters that were restored to an earlier time.
            versions.insert(fields.key, if tombstone { i64::MAX } else { fields.version });
        }
    }
    let mut new: Vec<(i64, &[u8])> = versions.into_iter().map(|(key, version)| (version, key)).collect();
    new.retain(|(_, key)| !keys.contains(*key));
    new.sort_unstable();
    keys.extend(new.into_iter().take(KEYS_MAX).map(|(_, key)| key.to_vec()));
}

#[cfg(test)]
mod tests {
    use types::ClusterId;

    use super::*;
    use crate::{
        Row, Target, Time,
        decide::{delta::Builder, names::Lineage},
    };

    fn put(key: &[u8], revision: i64) -> Put {
        let mut row = Vec::new();
        KeyValue { key, mod_revision: revision, ..KeyValue::default() }.encode(&mut row);
        (revision, row)
    }

    #[test]
    fn restored_clusters_have_the_rows_of_the_target() {
        let dir = tempfile::tempdir().unwrap();
        let target = Target::open(dir.path().to_str().unwrap()).unwrap();
        let lineage = Lineage { number: 1, cluster: ClusterId(1) };
        let ours = [put(b"a", 5), put(b"b", 6), put(b"c", 7), put(b"a", 8)];
        for (revision, row) in &ours {
            let mut delta = Builder::default();
            delta.revision(*revision, &[Row { tombstone: false, row: row.clone() }]);
            let first = *revision;
            let last = *revision;
            let name = DeltaName { lineage, first, last, time: Time(5), is_thinned: false };
            target.write_delta(name, &delta).unwrap();
        }
        let archive = Archive::read(&target).unwrap();
        let keys = archive.changed_keys(1_000_000_008);
        assert_eq!(keys.iter().map(Vec::as_slice).collect::<Vec<_>>(), [b"a", b"b", b"c"]);
        assert!(archive.changed_keys(9).is_empty(), "its revisions were not raised");
        // Restored to revision 7.
        assert!(archive.has_rows(&ours[..3], 3));
        // One of the keys was changed since.
        assert!(!archive.has_rows(&[ours[1].clone(), ours[2].clone(), put(b"a", 1_000_000_009)], 3));
        assert!(!archive.has_rows(&[put(b"x", 5), put(b"b", 7), put(b"c", 6)], 3), "another cluster");
        let begun_alike = [ours[0].clone(), ours[1].clone(), ours[2].clone(), put(b"x", 8)];
        assert!(!archive.has_rows(&begun_alike, 4), "another cluster that was set up by the same script");
        assert!(archive.has_rows(&ours[3..], 1) && !archive.has_rows(&[], 0));
    }

    #[test]
    fn a_busy_key_does_not_replace_others() {
        let mut delta = Builder::default();
        for revision in 1..=40 {
            let (key, version) = if revision == 40 { (b"quiet", 41) } else { (b"often", revision) };
            let mut row = Vec::new();
            KeyValue { key, version, ..KeyValue::default() }.encode(&mut row);
            delta.revision(revision, &[Row { tombstone: false, row }]);
        }
        let bytes = delta.finish();
        let mut keys = BTreeSet::new();
        add_keys(&crate::read_delta(&bytes).unwrap(), &mut keys);
        assert_eq!(keys.iter().map(Vec::as_slice).collect::<Vec<_>>(), [b"often", b"quiet"]);
    }
}
