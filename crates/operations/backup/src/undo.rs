//! Writes an earlier state of some keys into a running cluster, from a backup or from the cluster's own history.
//!
//! [`Undo::compare`] lists the differences in a journal, each with the `mod_revision` that the key has in the cluster.
//! [`Changes::write`] writes a key only if it still has that revision. The guarantee therefore needs no history, so
//! compactions do not matter, and it also holds for writes that are repeated, delayed, or resumed by [`Undo::resume`].
//!
//! The keys and the journal are in files. Memory holds the key index of the backup's database, and one batch.

mod compare;
mod earlier;
mod journal;
mod sealing;
mod write;

use std::path::PathBuf;

use bytes::Bytes;
use client::Client;
use proto::etcdserverpb as pb;
use types::KeyRange;

pub use self::earlier::not_in_history;
use self::{
    earlier::{Copied, Earlier},
    journal::{Header, Journal},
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
    /// Excluded from the start: the key now has another lease, whose holder relies on the key.
    Leased,
    /// Skipped: the key was changed after the comparison.
    Conflict,
    /// Skipped: its lease expired after the comparison.
    LeaseLost,
    /// Skipped: the server refuses a request of this size.
    TooLarge,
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
pub struct Totals([[u64; journal::OUTCOMES.len()]; journal::ACTIONS.len()]);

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
    earlier: Earlier,
    journal: Journal,
}

impl Undo {
    /// Finds the differences. Changes nothing.
    ///
    /// # Errors
    /// `Misused` if the backup belongs to another cluster; the errors of a restore; `Cluster`.
    pub async fn compare(&self, client: &Client, report: &dyn Fn(Progress)) -> Result<Changes> {
        let live = self.header(client).await?;
        let private = Private::open()?;
        let reading = |progress| report(Progress::Reading(progress));
        let (lineage, revision, time, earlier) = match (&self.source, self.until) {
            (Some(source), until) => {
                let state = match self.other_cluster {
                    true => source.state(until, &reading).await?,
                    false => source.state_of(&live, until, &reading).await?,
                };
                let lineage = state.lineage.clone().unwrap_or_else(|| OF_SNAPSHOT.to_owned());
                (lineage, state.revision, state.time, Earlier::Stored(Box::new(state)))
            }
            (None, Until::Revision(revision)) => {
                let mut copied = Copied::new(&private, revision)?;
                for prefix in self.disjoint_prefixes() {
                    copied.add(client, compare::range_of(prefix)).await?;
                }
                (OF_CLUSTER.to_owned(), revision, None, Earlier::Copied(copied))
            }
            (None, _) => return Err(Error::Misused("the cluster's own history has no times".to_owned())),
        };
        let live = self.header(client).await?;
        let header = Header { lineage, revision, live_revision: live.revision, data_key_bytes: 0 };
        let mut draft = Journal::draft(&private, self.journal(&private, &live), header, self.key.as_ref())?;
        let mut compared = 0;
        for prefix in self.disjoint_prefixes() {
            let mut count = |keys| {
                compared += keys;
                report(Progress::Compared(compared));
            };
            compare::compare(self, prefix, &earlier, client, &mut draft, &mut count).await?;
        }
        Ok(Changes { revision, time, earlier, journal: draft.finish()? })
    }

    /// The prefixes in their order, without those that another one covers.
    fn disjoint_prefixes(&self) -> Vec<&[u8]> {
        let mut prefixes: Vec<&[u8]> = self.prefixes.iter().map(Vec::as_slice).collect();
        prefixes.sort_unstable();
        prefixes.dedup_by(|later, earlier| later.starts_with(earlier));
        prefixes
    }

    fn journal(&self, private: &Private, live: &pb::ResponseHeader) -> PathBuf {
        let name = match self.disjoint_prefixes()[..] {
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

    /// The differences of an unfinished undo, as they were confirmed. Only the fields `source`, `prefixes` and `key` are
    /// used.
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
                let earlier = copy_pending(client, &journal).await?;
                return Ok(Changes { revision, time: None, earlier, journal });
            }
            (Some(snapshot @ Source::Snapshot(_)), OF_SNAPSHOT) => snapshot.clone(),
            (Some(Source::Backup { target, .. }), name) if ![OF_SNAPSHOT, OF_CLUSTER].contains(&name) => {
                Source::Backup { target: target.clone(), lineage: Some(name.to_owned()) }
            }
            _ => return Err(other_source()),
        };
        let state =
            source.state(Until::Revision(revision), &|progress| report(Progress::Reading(progress))).await?;
        let earlier = Earlier::Stored(Box::new(state));
        Ok(Changes { revision, time: None, earlier, journal })
    }

    /// Gets a response header with a read inside the prefix, because the user may have no other read permission.
    async fn header(&self, client: &Client) -> Result<pb::ResponseHeader> {
        let request = pb::RangeRequest {
            key: compare::range_of(self.prefixes.first().map_or(&[], Vec::as_slice)).key,
            count_only: true,
            ..Default::default()
        };
        Ok(client.range(request).await?.header.unwrap_or_default())
    }
}

fn other_source() -> Error {
    let what = "the unfinished undo has read another source: give --from as it was given then, or compare the keys again \
                with --restart";
    Error::Misused(what.to_owned())
}

/// Reads the values that a journal has yet to write from the cluster's history.
async fn copy_pending(client: &Client, journal: &Journal) -> Result<Earlier> {
    let mut copied = Copied::new(&Private::open()?, journal.header.revision)?;
    for entry in journal.entries() {
        let entry = entry?;
        if entry.outcome == Outcome::Pending && entry.action != Action::Delete {
            copied.add(client, KeyRange::single(entry.key)).await?;
        }
    }
    Ok(Earlier::Copied(copied))
}

impl Changes {
    /// Counts the differences.
    ///
    /// # Errors
    /// `File` and `Damaged`, for the journal.
    pub fn totals(&self) -> Result<Totals> {
        let mut totals = Totals::default();
        for entry in self.journal.entries() {
            let entry = entry?;
            totals.0[entry.action as usize][entry.outcome as usize] += 1;
        }
        Ok(totals)
    }

    /// The differences, in the order of their keys.
    pub fn iter(&self) -> impl Iterator<Item = Result<Change>> {
        self.journal.entries().map(|entry| {
            let entry = entry?;
            let key = match entry.key.is_empty() {
                true => self.earlier.pair(&entry.key, entry.row)?.key,
                false => entry.key,
            };
            Ok(Change { key, action: entry.action, outcome: entry.outcome })
        })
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
    pub async fn write(&self, client: &Client, report: &mut dyn FnMut(usize)) -> Result<()> {
        write::write(&self.journal, &self.earlier, client, report).await
    }

    /// Removes the stored journal.
    ///
    /// # Errors
    /// `File`.
    pub fn finish(self) -> Result<()> {
        self.journal.remove()
    }
}
