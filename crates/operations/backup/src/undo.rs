//! Writes an earlier state of some keys from a backup into a running cluster.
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

use bytes::Bytes;
use client::Client;
use proto::etcdserverpb as pb;

use self::{
    earlier::Earlier,
    journal::{Header, Journal},
};
use crate::{
    Archive, Target, Time, Until,
    error::{Error, Result},
    private::Private,
};

/// What to undo.
#[derive(Clone, Debug)]
pub struct Undo {
    /// Where the backup is.
    pub target: Target,
    /// The state to go back to.
    pub until: Until,
    /// The lineage that contains that state; `None` for the newest lineage.
    pub lineage: Option<String>,
    /// Only keys with this prefix are compared.
    pub prefix: Vec<u8>,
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
#[derive(Clone, Copy, Debug)]
pub enum Progress {
    /// The backup is being read.
    Reading,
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
        report(Progress::Reading);
        if !self.other_cluster {
            let target = self.target.clone();
            let archive = earlier::blocking(move || Archive::read(&target)).await?;
            let lineages = &archive.catalogue.lineages;
            if !lineages.is_empty()
                && lineages.iter().all(|history| history.lineage.cluster.0 != live.cluster_id)
            {
                return Err(self.foreign(&format!("it has nothing from the cluster {:x}", live.cluster_id)));
            }
        }
        let earlier = Earlier::read(&private, &self.target, self.until, self.lineage.clone()).await?;
        let live = self.header(client).await?;
        if live.revision < earlier.revision && !self.other_cluster {
            let why = format!(
                "the cluster is at revision {}, behind the backup's revision {}",
                live.revision, earlier.revision
            );
            return Err(self.foreign(&why));
        }
        let header = Header {
            lineage: earlier.lineage.clone(),
            revision: earlier.revision,
            live_revision: live.revision,
            data_key_bytes: 0,
        };
        let path = private.journal(live.cluster_id, &self.prefix);
        let mut draft = Journal::draft(&private, path, header, self.key.as_ref())?;
        compare::compare(self, &earlier, client, &mut draft, report).await?;
        Ok(Changes { revision: earlier.revision, time: earlier.time, earlier, journal: draft.finish()? })
    }

    fn foreign(&self, why: &str) -> Error {
        Error::Misused(format!(
            "the backup at {} seems to belong to another cluster: {why}. Check --from and --endpoints; \
             --other-cluster compares them anyway",
            self.target.url()
        ))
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
        Journal::open(Private::open()?.journal(self.header(client).await?.cluster_id, &self.prefix))
    }

    /// The differences of an unfinished undo, as they were confirmed. Only the fields `target`, `prefix` and `key` are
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
        report(Progress::Reading);
        let earlier =
            Earlier::read(&Private::open()?, &self.target, Until::Revision(revision), Some(lineage)).await?;
        Ok(Changes { revision, time: None, earlier, journal })
    }

    /// Gets a response header with a read inside the prefix, because the user may have no other read permission.
    async fn header(&self, client: &Client) -> Result<pb::ResponseHeader> {
        let request = pb::RangeRequest {
            key: compare::first_key(&self.prefix),
            count_only: true,
            ..Default::default()
        };
        Ok(client.range(request).await?.header.unwrap_or_default())
    }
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
            let key = match entry.action {
                Action::Delete => entry.key,
                Action::BringBack | Action::ChangeBack => self.earlier.pair(entry.row)?.key,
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
