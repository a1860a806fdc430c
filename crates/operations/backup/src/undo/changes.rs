//! The differences of an undo: lists them, writes them, and reads them again.

use std::collections::{BTreeMap, BTreeSet};

use batch::Write;
use bytes::Bytes;
use client::{Client, Pages};
use keyspace::Own;
use proto::{etcdserverpb as pb, mvccpb::KeyValue};

use super::{
    Action, Outcome, Undo,
    compare::after,
    earlier::Earlier,
    journal::{Entry, Journal},
};
use crate::{Time, error::Result};

/// Number of written keys that are verified together, and of the names in one reply.
const VERIFIED_KEYS: usize = 2000;

/// A key that differs.
#[derive(Clone, Debug)]
pub struct Change {
    /// The key.
    pub key: Bytes,
    /// The action that restores it.
    pub action: Action,
    /// Whether the action was carried out.
    pub outcome: Outcome,
}

/// An object of Kubernetes that differs, and is not written yet.
#[derive(Clone, Debug)]
pub struct Pending {
    /// Its earlier version, with the lease that it is to get.
    pub pair: KeyValue,
    /// Its `mod_revision` at the comparison; 0 if it did not exist.
    pub shown: i64,
}

/// The differences between an earlier state and the cluster.
pub struct Changes {
    /// The revision of the state.
    pub revision: i64,
    /// The last time at which that revision was the newest, if known.
    pub time: Option<Time>,
    /// The kinds of Mainstay's own keys that differ, and that only a prefix of their own would undo.
    pub own_left_out: BTreeSet<Own>,
    /// Only a comparison shows that there are none.
    pub(super) may_have_objects: bool,
    earlier: Earlier,
    journal: Journal,
    /// The keys of the objects that were taken out, by the positions of their entries. The journal does not store this,
    /// so a resumed undo decides about them again.
    objects: BTreeMap<u64, Bytes>,
}

impl Changes {
    pub(super) fn new(earlier: Earlier, journal: Journal) -> Changes {
        let revision = journal.header.revision;
        Changes {
            revision,
            time: None,
            own_left_out: BTreeSet::new(),
            may_have_objects: true,
            earlier,
            journal,
            objects: BTreeMap::new(),
        }
    }

    fn entries(&self, is_wanted: fn(&Entry) -> bool) -> impl Iterator<Item = Result<Entry>> {
        let is_listed = move |entry: &Entry| is_wanted(entry) && !self.objects.contains_key(&entry.at);
        self.journal.entries().filter(move |entry| entry.as_ref().map_or(true, is_listed))
    }

    fn writes(&self) -> impl Iterator<Item = Result<(u64, Write)>> {
        self.entries(|entry| entry.outcome == Outcome::Pending).map(|entry| {
            let Entry { action, shown, row, lease, key, at, .. } = entry?;
            let pair = (action != Action::Delete).then(|| self.earlier.pair(&key, row)).transpose()?;
            let (key, value) = pair.map_or((key, None), |pair| (pair.key, Some(pair.value)));
            Ok((at, Write { key, value, lease, shown }))
        })
    }

    /// The writes that are not done yet, in the order of their keys.
    pub fn pending(&self) -> impl Iterator<Item = Result<Write>> {
        self.writes().map(|write| Ok(write?.1))
    }

    /// Leaves the pending puts of objects to the caller.
    ///
    /// # Errors
    /// `File` and `Damaged`.
    pub fn take_objects(&mut self, is_object: &dyn Fn(&[u8], &[u8]) -> bool) -> Result<Vec<Pending>> {
        if !self.may_have_objects {
            return Ok(Vec::new());
        }
        let (mut objects, mut taken) = (BTreeMap::new(), Vec::new());
        for entry in self.entries(|entry| entry.outcome == Outcome::Pending && entry.action != Action::Delete)
        {
            let Entry { shown, row, lease, key, at, .. } = entry?;
            let pair = self.earlier.pair(&key, row)?;
            if is_object(&pair.key, &pair.value) {
                objects.insert(at, pair.key.clone());
                taken.push(Pending { pair: KeyValue { lease, ..pair }, shown });
            }
        }
        self.objects = objects;
        Ok(taken)
    }

    /// Notes which objects the user is shown, so that a resumed undo writes no others.
    ///
    /// # Errors
    /// `File`.
    pub fn keep_objects(&self, shown: &BTreeSet<&Bytes>) -> Result<()> {
        let others = self.objects.iter().filter(|(_, key)| !shown.contains(key));
        self.journal.settle(&Vec::from_iter(others.map(|(at, _)| (*at, Outcome::Void))))
    }

    fn change_of(&self, Entry { action, outcome, row, key, .. }: Entry) -> Result<Change> {
        let key = if key.is_empty() { self.earlier.key(row)? } else { key };
        Ok(Change { key, action, outcome })
    }

    /// The actions and the outcomes of the differences. Unlike [`Changes::iter`], this reads no values.
    pub fn outcomes(&self) -> impl Iterator<Item = Result<(Action, Outcome)>> {
        let entries = self.entries(|entry| entry.outcome != Outcome::Void);
        entries.map(|entry| entry.map(|entry| (entry.action, entry.outcome)))
    }

    /// The differences, in the order of their keys.
    pub fn iter(&self) -> impl Iterator<Item = Result<Change>> {
        self.entries(|entry| entry.outcome != Outcome::Void).map(|entry| self.change_of(entry?))
    }

    /// Stores the journal, so that [`super::Undo::resume`] finds it until [`Changes::finish`] is called.
    ///
    /// # Errors
    /// `Misused` if another undo of the prefix was confirmed meanwhile; `File`.
    pub fn confirm(&mut self) -> Result<()> {
        self.journal.keep()
    }

    /// Writes the pending differences, and calls `report` after each.
    ///
    /// # Errors
    /// `Cluster`, `File` and `Damaged`. The undo can be resumed after any of them, or if the future is dropped.
    pub async fn write(&self, client: &Client, report: &mut dyn FnMut()) -> Result<()> {
        let groups = self.writes().map(|write| write.map(|(at, write)| (at, write.into())));
        let settle = |outcomes: Vec<(u64, batch::Outcome)>| {
            outcomes.iter().for_each(|_| report());
            self.journal
                .settle(&Vec::from_iter(outcomes.into_iter().map(|(at, outcome)| (at, outcome.into()))))
        };
        batch::write_noting_batches(client, groups, settle).await
    }

    /// Reads the keys that [`Changes::write`] has written, and calls `lost` for each that is missing again, or that
    /// exists again after its deletion. A key that has another value since is in use, and not lost.
    ///
    /// # Errors
    /// `Cluster`, `File` and `Damaged`.
    pub async fn verify(&self, undo: &Undo<'_>, lost: &mut dyn FnMut(&[u8])) -> Result<()> {
        let ranges = undo.ranges();
        // The user may lack the right to read what lies between two prefixes.
        let are_together = |one: &Change, next: &Change| {
            ranges.iter().any(|range| range.contains(&one.key) && range.contains(&next.key))
        };
        // A key with a lease may end at any time.
        let written = self.entries(|entry| entry.outcome == Outcome::Written && entry.lease == 0);
        let mut written = written.map(|entry| {
            // The key would keep its value in memory.
            self.change_of(entry?).map(|change| Change { key: Bytes::copy_from_slice(&change.key), ..change })
        });
        loop {
            let some = written.by_ref().take(VERIFIED_KEYS).collect::<Result<Vec<_>>>()?;
            if some.is_empty() {
                return Ok(());
            }
            for changes in some.chunk_by(are_together) {
                for (change, exists) in changes.iter().zip(existing(undo.client, changes).await?) {
                    if exists == (change.action == Action::Delete) {
                        lost(&change.key);
                    }
                }
            }
        }
    }

    /// Removes the stored journal.
    ///
    /// # Errors
    /// `File`.
    pub fn finish(self) -> Result<()> {
        self.journal.remove()
    }
}

/// Whether each of some sorted keys exists. Listing their range costs far less than a read for each, and never more than
/// the comparison has.
async fn existing(client: &Client, changes: &[Change]) -> Result<Vec<bool>> {
    let mut exists = vec![false; changes.len()];
    let (Some(first), Some(last)) = (changes.first(), changes.last()) else { return Ok(exists) };
    let (key, range_end) = (first.key.clone(), after(&last.key));
    let names = pb::RangeRequest { key, range_end, keys_only: true, ..Default::default() };
    let (mut pages, mut next) = (Pages::new(names, VERIFIED_KEYS as i64), 0);
    while let Some(request) = pages.request() {
        for live in pages.hear(client.range(request).await?) {
            next += changes[next..].iter().take_while(|change| change.key < live.key).count();
            if changes.get(next).is_some_and(|change| change.key == live.key) {
                exists[next] = true;
            }
        }
    }
    Ok(exists)
}

impl From<batch::Outcome> for Outcome {
    fn from(outcome: batch::Outcome) -> Outcome {
        match outcome {
            batch::Outcome::Written => Outcome::Written,
            batch::Outcome::Conflict => Outcome::Conflict,
            batch::Outcome::TooLarge => Outcome::TooLarge,
            batch::Outcome::LeaseLost => Outcome::LeaseLost,
        }
    }
}
