//! The differences of an undo: lists them, writes them, and reads them again.

use std::collections::{BTreeMap, BTreeSet};

use batch::{Read, Write};
use bytes::Bytes;
use client::Client;
use keyspace::Own;
use proto::mvccpb::KeyValue;

use super::{
    Action, Outcome,
    earlier::Earlier,
    journal::{Entry, Journal},
};
use crate::{Time, error::Result};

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
        let mut others = self.objects.iter().filter(|(_, key)| !shown.contains(key));
        others.try_for_each(|(at, _)| self.journal.settle(*at, Outcome::Void))
    }

    fn change_of(&self, Entry { action, outcome, row, key, .. }: Entry) -> Result<Change> {
        let key = if key.is_empty() { self.earlier.pair(&key, row)?.key } else { key };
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
        let settle = |at, outcome: batch::Outcome| {
            report();
            self.journal.settle(at, outcome.into())
        };
        batch::write(client, groups, settle).await
    }

    /// Reads the keys that [`Changes::write`] has written, and calls `lost` for each that is missing again, or that
    /// exists again after its deletion. A key that has another value since is in use, and not lost.
    ///
    /// # Errors
    /// `Cluster`, `File` and `Damaged`.
    pub async fn verify(&self, client: &Client, lost: &mut dyn FnMut(&[u8])) -> Result<()> {
        // A key with a lease may end at any time.
        let reads =
            self.entries(|entry| entry.outcome == Outcome::Written && entry.lease == 0).map(|entry| {
                let change = self.change_of(entry?)?;
                let key = Bytes::copy_from_slice(&change.key);
                Ok(((key.clone(), change.action), Read { key, value_bytes: None }))
            });
        let check = |(key, action): (Bytes, Action), live: Option<KeyValue>| {
            if live.is_none() != (action == Action::Delete) {
                lost(&key);
            }
            Ok(())
        };
        batch::read(client, reads, check).await
    }

    /// Removes the stored journal.
    ///
    /// # Errors
    /// `File`.
    pub fn finish(self) -> Result<()> {
        self.journal.remove()
    }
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
