//! Writes an earlier state of some keys into a running cluster, from a backup or from the cluster's own history.
//!
//! [`Undo::compare`] lists the differences in a journal, each with the `mod_revision` that the key has in the cluster.
//! [`Changes::write`] writes a key only if it still has that revision. The guarantee therefore needs no history, so
//! compactions do not matter, and it also holds for writes that are repeated, delayed, or resumed by [`Undo::resume`].
//!
//! The values and the journal are in files. Memory holds the names of the earlier keys, and one batch.

mod cluster;
mod compare;
mod earlier;
mod journal;
mod released;
mod sealing;
mod verify;
mod write;

use std::{collections::BTreeSet, path::PathBuf};

use bytes::Bytes;
use client::Client;
use keyspace::Own;
use proto::etcdserverpb as pb;
use types::KeyRange;

pub use self::compare::range_of;
pub use self::{
    cluster::{End, Live},
    earlier::not_in_history,
    write::{commit, is_rate_limit},
};
use self::{
    earlier::{Copied, Earlier},
    journal::{Entry, Header, Journal},
};
use crate::{
    Time, Until,
    error::{Error, Result},
    past::{self, Source},
    private::Private,
};

/// What a journal has in place of a lineage, if the state is not from a backup.
const OF_SNAPSHOT: &str = "snapshot";
const OF_CLUSTER: &str = "cluster";

/// What to undo.
#[derive(Clone, Debug)]
pub struct Undo {
    /// Where the state is; `None` for the cluster's own history, which needs a revision.
    pub source: Option<Source>,
    /// The state to go back to.
    pub until: Until,
    /// Only keys with one of these prefixes are compared.
    pub prefixes: Vec<Vec<u8>>,
    /// Whether the only prefix is a whole key, so that longer keys are not compared.
    pub is_one_key: bool,
    /// Only these kinds of differences are listed.
    pub actions: Vec<Action>,
    /// Whether to write the keys that are otherwise [`Outcome::LeaseExpired`] or [`Outcome::Leased`].
    pub include_leased: bool,
    /// Whether the backup may belong to another cluster.
    pub other_cluster: bool,
    /// The key that encrypts the names of keys in the journal; `None` leaves them unencrypted.
    pub key: Option<cipher::KeySource>,
}

/// The action that restores a key to its earlier state.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Action {
    /// The key was deleted since.
    BringBack,
    /// Its value or its lease was changed since.
    ChangeBack,
    /// It was created since.
    Delete,
}

/// The result of undoing a difference.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Outcome {
    /// It is not written yet.
    Pending,
    /// The key has its earlier state.
    Written,
    /// Excluded from the start: the key's lease has expired, and without a lease the key would stay forever.
    LeaseExpired,
    /// Excluded from the start: the key now has another lease, whose holder relies on the key; or its holder may have
    /// released it, as a lock or a leadership.
    Leased,
    /// Skipped: the key was changed after the comparison.
    Conflict,
    /// Skipped: its lease expired after the comparison.
    LeaseLost,
    /// Skipped: the server refuses a request of this size.
    TooLarge,
    /// Skipped: the caller has [held it back](Changes::hold_back). The journal does not store this, so a resumed undo
    /// decides again.
    HeldBack,
}

/// A write that is not done yet.
#[derive(Clone, Debug)]
pub struct Pending {
    /// The key.
    pub key: Bytes,
    /// `None` if the key is deleted.
    pub value: Option<Bytes>,
    /// Whether the key does not exist now.
    pub is_new: bool,
    /// Whether it is written with a lease.
    pub is_leased: bool,
}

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

/// The number of differences for each action and outcome.
#[derive(Clone, Copy, Debug, Default)]
pub struct Totals([[u64; Outcome::HeldBack as usize + 1]; journal::ACTIONS.len()]);

impl Totals {
    /// The number with this action and outcome.
    pub fn of(&self, action: Action, outcome: Outcome) -> u64 {
        self.0[action as usize][outcome as usize]
    }

    /// The number with this outcome.
    pub fn with(&self, outcome: Outcome) -> u64 {
        self.0.iter().map(|outcomes| outcomes[outcome as usize]).sum()
    }
}

/// The progress of a comparison.
#[derive(Clone, Debug)]
pub enum Progress {
    /// The backup is being read.
    Reading(past::Progress),
    /// This many keys were compared.
    Compared(u64),
}

/// The differences between a state in the backup and the cluster.
pub struct Changes {
    /// The revision of the state.
    pub revision: i64,
    /// The last time at which that revision was the newest, if known.
    pub time: Option<Time>,
    /// The kinds of Mainstay's own keys that differ, and that only a prefix of their own would undo.
    pub own_left_out: BTreeSet<Own>,
    earlier: Earlier,
    journal: Journal,
    /// The positions of the entries that are [`Outcome::HeldBack`].
    held_back: BTreeSet<u64>,
}

impl Undo {
    /// Finds the differences. Changes nothing.
    ///
    /// # Errors
    /// `Misused` if the backup belongs to another cluster; the errors of a restore; `Cluster`.
    pub async fn compare(&self, client: &Client, report: &dyn Fn(Progress)) -> Result<Changes> {
        let private = Private::open()?;
        let reading = |progress| report(Progress::Reading(progress));
        let (lineage, revision, time, earlier) = match (&self.source, self.until) {
            (Some(source), until) => {
                let state = source
                    .state_for(self.live(client), self.other_cluster, until, self.ranges(), &reading)
                    .await?;
                let lineage = state.lineage.clone().unwrap_or_else(|| OF_SNAPSHOT.to_owned());
                (lineage, state.revision, state.time, Earlier::Stored(Box::new(state)))
            }
            (None, Until::Revision(revision)) => {
                let copied = Copied::read(client, revision, self.ranges()).await?;
                (OF_CLUSTER.to_owned(), revision, None, Earlier::Copied(copied))
            }
            (None, _) => return Err(Error::Misused("the cluster's own history has no times".to_owned())),
        };
        let live = self.header(client).await?;
        let header = Header { lineage, revision, live_revision: live.revision, data_key_bytes: 0 };
        let mut draft = Journal::draft(&private, self.journal(&private, &live), header, self.key.as_ref())?;
        let mut compared = 0;
        let mut own_left_out = BTreeSet::new();
        for prefix in self.disjoint_prefixes() {
            let mut count = |keys| {
                compared += keys;
                report(Progress::Compared(compared));
            };
            own_left_out
                .extend(compare::compare(self, prefix, &earlier, client, &mut draft, &mut count).await?);
        }
        Ok(Changes { time, own_left_out, ..Changes::new(earlier, draft.finish()?) })
    }

    /// The prefixes in their order, without those that another one covers.
    fn disjoint_prefixes(&self) -> Vec<&[u8]> {
        let mut prefixes: Vec<&[u8]> = self.prefixes.iter().map(Vec::as_slice).collect();
        prefixes.sort_unstable();
        prefixes.dedup_by(|later, earlier| later.starts_with(earlier));
        prefixes
    }

    fn ranges(&self) -> Vec<KeyRange> {
        self.disjoint_prefixes().into_iter().map(|prefix| self.range(prefix)).collect()
    }

    fn range(&self, prefix: &[u8]) -> KeyRange {
        if self.is_one_key {
            KeyRange::new(prefix.to_vec(), compare::after(prefix))
        } else {
            range_of(prefix)
        }
    }

    fn journal(&self, private: &Private, live: &pb::ResponseHeader) -> PathBuf {
        let name = match self.disjoint_prefixes()[..] {
            [only] if self.is_one_key => compare::after(only).to_vec(),
            [only] => only.to_vec(),
            ref several => format!("{several:?}").into_bytes(),
        };
        private.journal(live.cluster_id, &name)
    }

    /// Whether an undo of this prefix in this cluster was confirmed on this machine, and has not finished.
    ///
    /// # Errors
    /// `Misused` if it is still running; `Cluster` and `File`.
    pub async fn is_unfinished(&self, client: &Client) -> Result<bool> {
        Ok(self.unfinished(client).await?.is_some())
    }

    /// Forgets an unfinished undo. The keys that it has written stay.
    ///
    /// # Errors
    /// Like [`Undo::is_unfinished`].
    pub async fn abandon(&self, client: &Client) -> Result<()> {
        self.unfinished(client).await?.map_or(Ok(()), |journal| journal.remove())
    }

    async fn unfinished(&self, client: &Client) -> Result<Option<Journal>> {
        Journal::open(self.journal(&Private::open()?, &self.header(client).await?))
    }

    /// The differences of an unfinished undo, as they were confirmed. Only the fields `source`, `prefixes`, `is_one_key` and
    /// `key` are used.
    ///
    /// # Errors
    /// `Misused` if there is no unfinished undo; the errors of a restore; `Cluster`.
    pub async fn resume(&self, client: &Client, report: &dyn Fn(Progress)) -> Result<Changes> {
        let mut journal = self.unfinished(client).await?.ok_or_else(|| {
            let what = "there is no unfinished undo of this prefix in this cluster, for this user and TMPDIR; \
                        without --resume the keys are compared again";
            Error::Misused(what.to_owned())
        })?;
        journal.unlock(self.key.as_ref())?;
        let Header { lineage, revision, live_revision, .. } = journal.header.clone();
        if self.header(client).await?.revision < live_revision {
            return Err(Error::Misused(format!(
                "the cluster has gone back to before revision {live_revision}, so its keys differ from those \
                 shown; --restart compares them again"
            )));
        }
        let source = match (&self.source, lineage.as_str()) {
            (None, OF_CLUSTER) => {
                let earlier = copy_pending(client, &journal, self.ranges()).await?;
                return Ok(Changes::new(earlier, journal));
            }
            (Some(snapshot @ Source::Snapshot(_)), OF_SNAPSHOT) => snapshot.clone(),
            (Some(Source::Backup { target, .. }), name) if ![OF_SNAPSHOT, OF_CLUSTER].contains(&name) => {
                Source::Backup { target: target.clone(), lineage: Some(name.to_owned()) }
            }
            _ => return Err(other_source()),
        };
        let state = source
            .state(Until::Revision(revision), self.ranges(), &|progress| report(Progress::Reading(progress)))
            .await?;
        Ok(Changes::new(Earlier::Stored(Box::new(state)), journal))
    }

    /// Whether an unfinished undo of these prefixes has read a backup.
    ///
    /// # Errors
    /// If the cluster or the journal cannot be read.
    pub async fn resumes_from_backup(&self, client: &Client) -> Result<bool> {
        let journal = self.unfinished(client).await?;
        Ok(journal
            .is_some_and(|journal| ![OF_SNAPSHOT, OF_CLUSTER].contains(&journal.header.lineage.as_str())))
    }

    fn live<'a>(&'a self, client: &'a Client) -> Live<'a> {
        Live { client, prefix: self.prefixes.first().map_or(&[], Vec::as_slice) }
    }

    async fn header(&self, client: &Client) -> Result<pb::ResponseHeader> {
        self.live(client).header().await
    }
}

fn other_source() -> Error {
    let what = "the unfinished undo has read another source: give --from as it was given then, or compare the keys again \
                with --restart";
    Error::Misused(what.to_owned())
}

/// Reads the values that a journal has yet to write from the cluster's history.
async fn copy_pending(client: &Client, journal: &Journal, ranges: Vec<KeyRange>) -> Result<Earlier> {
    // In each range, from the first key that is needed to the last.
    let mut needed: Vec<Option<KeyRange>> = vec![None; ranges.len()];
    for entry in journal.entries() {
        let entry = entry?;
        if entry.outcome == Outcome::Pending
            && entry.action != Action::Delete
            && let Some(position) = ranges.iter().position(|range| range.contains(&entry.key))
        {
            let end = compare::after(&entry.key);
            needed[position].get_or_insert(KeyRange::single(entry.key)).end = end;
        }
    }
    let needed = needed.into_iter().flatten().collect();
    Ok(Earlier::Copied(Copied::read(client, journal.header.revision, needed).await?))
}

impl Changes {
    fn new(earlier: Earlier, journal: Journal) -> Changes {
        Changes {
            revision: journal.header.revision,
            time: None,
            own_left_out: BTreeSet::new(),
            earlier,
            journal,
            held_back: BTreeSet::new(),
        }
    }

    fn entries(&self) -> impl Iterator<Item = Result<Entry>> {
        self.journal.entries().map(|entry| {
            let entry = entry?;
            let is_held = self.held_back.contains(&entry.at);
            Ok(if is_held { Entry { outcome: Outcome::HeldBack, ..entry } } else { entry })
        })
    }

    fn pending_entries(&self) -> impl Iterator<Item = Result<Entry>> {
        self.entries().filter(|entry| !entry.as_ref().is_ok_and(|entry| entry.outcome != Outcome::Pending))
    }

    fn write_of(&self, entry: &Entry) -> Result<Pending> {
        let (key, value) = match entry.action {
            Action::Delete => (entry.key.clone(), None),
            Action::BringBack | Action::ChangeBack => {
                let pair = self.earlier.pair(&entry.key, entry.row)?;
                (pair.key, Some(pair.value))
            }
        };
        Ok(Pending { key, value, is_new: entry.shown == 0, is_leased: entry.lease != 0 })
    }

    /// The writes that are not done yet, in the order of their keys.
    pub fn pending(&self) -> impl Iterator<Item = Result<Pending>> {
        self.pending_entries().map(|entry| self.write_of(&entry?))
    }

    /// Leaves out the pending writes that `is_held` selects.
    ///
    /// # Errors
    /// `File` and `Damaged`.
    pub fn hold_back(&mut self, is_held: impl Fn(&Pending) -> bool) -> Result<()> {
        let mut held = Vec::new();
        for entry in self.pending_entries() {
            let entry = entry?;
            if is_held(&self.write_of(&entry)?) {
                held.push(entry.at);
            }
        }
        self.held_back.extend(held);
        Ok(())
    }

    fn change_of(&self, entry: Entry) -> Result<Change> {
        let key =
            if entry.key.is_empty() { self.earlier.pair(&entry.key, entry.row)?.key } else { entry.key };
        Ok(Change { key, action: entry.action, outcome: entry.outcome })
    }

    /// Counts the differences.
    ///
    /// # Errors
    /// `File` and `Damaged`, for the journal.
    pub fn totals(&self) -> Result<Totals> {
        let mut totals = Totals::default();
        for entry in self.entries() {
            let entry = entry?;
            totals.0[entry.action as usize][entry.outcome as usize] += 1;
        }
        Ok(totals)
    }

    /// The differences, in the order of their keys.
    pub fn iter(&self) -> impl Iterator<Item = Result<Change>> {
        self.entries().map(|entry| self.change_of(entry?))
    }

    /// Stores the journal, so that [`Undo::resume`] finds it until [`Changes::finish`] is called.
    ///
    /// # Errors
    /// `Misused` if another undo of the prefix was confirmed meanwhile; `File`.
    pub fn confirm(&mut self) -> Result<()> {
        self.journal.keep()
    }

    /// Writes the pending differences. Calls `report` with the number of keys in each finished batch.
    ///
    /// # Errors
    /// `Cluster`, `File` and `Damaged`. The undo can be resumed after any of them, or if the future is dropped.
    pub async fn write(&mut self, client: &Client, report: &mut dyn FnMut(usize)) -> Result<()> {
        write::write(self, client, report).await
    }

    /// Reads the keys that [`Changes::write`] has written, and calls `lost` for each that is missing again, or that
    /// exists again after its deletion. A key that has another value since is in use, and not lost.
    ///
    /// # Errors
    /// `Cluster`, `File` and `Damaged`.
    pub async fn verify(&self, client: &Client, lost: &mut dyn FnMut(Change)) -> Result<()> {
        // A key with a lease may end at any time.
        let is_checked = |entry: &Entry| entry.outcome == Outcome::Written && entry.lease == 0;
        let entries = self.entries().filter(|entry| entry.as_ref().map_or(true, is_checked));
        verify::verify(entries.map(|entry| self.change_of(entry?)), client, lost).await
    }

    /// Removes the stored journal.
    ///
    /// # Errors
    /// `File`.
    pub fn finish(self) -> Result<()> {
        self.journal.remove()
    }
}
