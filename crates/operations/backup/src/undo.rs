//! Writes an earlier state of some keys into a running cluster: that of a moment, or that before some [`deletions`].
//!
//! [`Undo::compare`] lists the differences in a journal, each with the `mod_revision` that the key has in the cluster.
//! [`Changes::write`] writes a key only if it still has that revision. The guarantee therefore needs no history, so
//! compactions do not matter, and it also holds for writes that are repeated, delayed, or resumed by [`Undo::resume`].
//!
//! The values and the journal are in files. Memory holds the names of the earlier keys, and one batch. Objects of
//! Kubernetes have rules of their own: the caller [takes them out](Changes::take_objects).

mod changes;
mod cluster;
mod compare;
pub mod deletions;
mod earlier;
mod journal;
mod released;
mod sealing;

use std::{collections::BTreeSet, path::PathBuf};

use client::Client;
use keyspace::{Class, Own, Selection};
use proto::etcdserverpb as pb;
use types::KeyRange;

pub use self::{
    changes::{Change, Changes, Pending},
    cluster::End,
    compare::range_of,
    earlier::not_in_history,
};
use self::{
    deletions::Chosen,
    earlier::{Copied, Earlier},
    journal::{Header, Journal},
};
pub use crate::belonging::Live;
use crate::{
    Until,
    error::{Error, Result},
    history::{Event, Since},
    past::{self, Source},
    private::Private,
};

/// What a journal has in place of a lineage, if the state is not from a backup.
const OF_SNAPSHOT: &str = "snapshot";
const OF_CLUSTER: &str = "cluster";
const OF_DELETIONS: &str = "deletions";

/// All that is known of the past: a backup, the cluster's own history, or one after the other.
pub trait History {
    /// The error of reading it.
    type Error: From<Error>;

    /// Calls `visit` with the keys that a range had before `since`, and with all its changes from then on.
    fn read(
        &mut self,
        range: &KeyRange,
        since: Since,
        visit: &mut dyn FnMut(Event) -> std::result::Result<(), Self::Error>,
    ) -> impl Future<Output = std::result::Result<(), Self::Error>>;
}

/// Which keys to undo.
#[derive(Clone, Copy)]
pub struct Undo<'a> {
    /// The cluster.
    pub client: &'a Client,
    /// Only keys with one of these prefixes are compared.
    pub prefixes: &'a [Vec<u8>],
    /// Whether the only prefix is a whole key, so that longer keys are not compared.
    pub is_one_key: bool,
    /// Only these kinds of differences are listed.
    pub actions: &'a [Action],
    /// Whether to write the keys that are otherwise [`Outcome::LeaseExpired`] or [`Outcome::Leased`].
    pub include_leased: bool,
    /// Whether the backup may belong to another cluster.
    pub other_cluster: bool,
    /// The key that encrypts the names of keys in the journal; `None` leaves them unencrypted.
    pub key: Option<&'a cipher::KeySource>,
    /// Whether a key with a value is an object of Kubernetes.
    pub is_object: &'a dyn Fn(&[u8], &[u8]) -> bool,
}

/// What to go back to.
#[derive(Clone, Copy, Debug)]
pub enum Goal<'a> {
    /// A state of a backup or a snapshot.
    Stored(&'a Source, Until),
    /// A revision of the cluster's own history.
    Revision(i64),
    /// The versions before some deletions.
    Versions(&'a Chosen),
}

/// Where an unfinished undo has read its values.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Origin {
    /// In a backup.
    Backup,
    /// In a snapshot, or at a revision of the cluster.
    Other,
    /// In the [`History`].
    Deletions,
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
    /// Excluded from the start: it is an object of Kubernetes that was created since. Only the API server can delete it
    /// properly, with its finalizers.
    Stays,
    /// It is an object of Kubernetes that needs no write. [`Changes::iter`] omits it.
    Void,
}

/// The progress of a comparison.
#[derive(Clone, Debug)]
pub enum Progress {
    /// The backup is being read.
    Reading(past::Progress),
    /// This many keys were compared.
    Compared(u64),
}

impl Undo<'_> {
    /// Finds the differences. Changes nothing.
    ///
    /// # Errors
    /// `Misused` if the backup belongs to another cluster; the errors of a restore; `Cluster`.
    pub async fn compare<H: History>(
        &self,
        goal: Goal<'_>,
        history: &mut H,
        report: &dyn Fn(Progress),
    ) -> std::result::Result<Changes, H::Error> {
        let private = Private::open()?;
        let reading = |progress| report(Progress::Reading(progress));
        let (lineage, revision, time, earlier) = match goal {
            Goal::Stored(source, until) => {
                let state =
                    source.state_for(self.live(), self.other_cluster, until, self.ranges(), &reading).await?;
                let lineage = state.lineage.clone().unwrap_or_else(|| OF_SNAPSHOT.to_owned());
                (lineage, state.revision, state.time, Earlier::Stored(Box::new(state)))
            }
            Goal::Revision(revision) => {
                let copied = Copied::read(self.client, revision, self.ranges()).await?;
                (OF_CLUSTER.to_owned(), revision, None, copied.finish())
            }
            Goal::Versions(chosen) => {
                let mut copied = Copied::default();
                chosen.read(history, &self.ranges(), &mut |pair| copied.add(&pair)).await?;
                (OF_DELETIONS.to_owned(), chosen.revision, None, copied.finish())
            }
        };
        let live = self.live().header().await?;
        let header = Header { lineage, revision, live_revision: live.revision, data_key_bytes: 0 };
        let mut draft = Journal::draft(&private, self.journal(&private, &live), header, self.key)?;
        let mut compared = 0;
        let mut count = |keys| {
            compared += keys;
            report(Progress::Compared(compared));
        };
        let (mut own_left_out, mut released, mut has_objects) = (BTreeSet::new(), Vec::new(), false);
        for prefix in self.disjoint_prefixes() {
            let notes = compare::compare(self, prefix, &earlier, &mut draft, &mut count).await?;
            own_left_out.extend(notes.own_left_out);
            has_objects |= notes.has_objects;
            if !notes.claims.is_empty() {
                let claims = notes.claims.iter().map(|(pair, _)| pair);
                let spared = released::deleted_by_mistake(history, &range_of(prefix), revision, claims).await;
                let others = notes.claims.iter().filter(|(pair, _)| !spared.contains(&pair.key[..]));
                released.extend(others.map(|(_, at)| (*at, Outcome::Leased)));
            }
        }
        let journal = draft.finish()?;
        journal.settle(&released)?;
        let mut changes = Changes::new(earlier, journal);
        (changes.time, changes.own_left_out, changes.may_have_objects) = (time, own_left_out, has_objects);
        Ok(changes)
    }

    /// Whether the prefixes select a key. One of Mainstay's own needs a prefix of its own.
    #[must_use]
    pub fn names(&self, key: &[u8]) -> bool {
        let selects =
            |prefix: &&Vec<u8>| if self.is_one_key { key == *prefix } else { key.starts_with(prefix) };
        self.prefixes.iter().filter(selects).any(|prefix| {
            let selection = Selection { prefix, with_leased: false };
            Own::of(key).is_none_or(|own| Class::Own(own).is_included(|rules| rules.undo, selection))
        })
    }

    /// The prefixes in their order, without those that another one covers.
    fn disjoint_prefixes(&self) -> Vec<&[u8]> {
        let mut prefixes: Vec<&[u8]> = self.prefixes.iter().map(Vec::as_slice).collect();
        prefixes.sort_unstable();
        prefixes.dedup_by(|later, earlier| later.starts_with(earlier));
        prefixes
    }

    /// The ranges of the prefixes, in their order. They have no key in common.
    #[must_use]
    pub fn ranges(&self) -> Vec<KeyRange> {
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
    pub async fn unfinished(&self) -> Result<Option<Origin>> {
        Ok(self.kept().await?.map(|journal| origin(&journal.header)))
    }

    /// Forgets an unfinished undo. The keys that it has written stay.
    ///
    /// # Errors
    /// Like [`Undo::unfinished`].
    pub async fn abandon(&self) -> Result<()> {
        self.kept().await?.map_or(Ok(()), |journal| journal.remove())
    }

    async fn kept(&self) -> Result<Option<Journal>> {
        Journal::open(self.journal(&Private::open()?, &self.live().header().await?))
    }

    /// The differences of an unfinished undo, as they were confirmed.
    ///
    /// # Errors
    /// `Misused` if there is no unfinished undo; the errors of a restore; `Cluster`.
    pub async fn resume<H: History>(
        &self,
        source: Option<&Source>,
        history: &mut H,
        report: &dyn Fn(Progress),
    ) -> std::result::Result<Changes, H::Error> {
        let misused = |what: &str| Error::Misused(what.to_owned());
        let mut journal = self.kept().await?.ok_or_else(|| {
            misused(
                "there is no unfinished undo of this prefix in this cluster, for this user and TMPDIR; \
                 without --resume the keys are compared again",
            )
        })?;
        journal.unlock(self.key)?;
        let Header { lineage, revision, live_revision, .. } = journal.header.clone();
        if self.live().header().await?.revision < live_revision {
            let what = format!(
                "the cluster has gone back to before revision {live_revision}, so its keys differ from those \
                 shown; --restart compares them again"
            );
            return Err(misused(&what).into());
        }
        let source = match (source, lineage.as_str()) {
            (_, OF_DELETIONS) => {
                let rows = journal.entries().map(|entry| Ok(entry?.row)).collect::<Result<_>>()?;
                let mut copied = Copied::default();
                earlier::read_rows(history, &self.ranges(), revision, rows, &mut |pair| copied.add(&pair))
                    .await?;
                return Ok(Changes::new(copied.finish(), journal));
            }
            (None, OF_CLUSTER) => {
                let copied = Copied::read(self.client, revision, self.ranges()).await?;
                return Ok(Changes::new(copied.finish(), journal));
            }
            (Some(snapshot @ Source::Snapshot(_)), OF_SNAPSHOT) => snapshot.clone(),
            (Some(Source::Backup { target, .. }), name) if origin(&journal.header) == Origin::Backup => {
                Source::Backup { target: target.clone(), lineage: Some(name.to_owned()) }
            }
            _ => {
                let what = "the unfinished undo has read another source: give --from as it was given then, or \
                            compare the keys again with --restart";
                return Err(misused(what).into());
            }
        };
        let reading = |progress| report(Progress::Reading(progress));
        let state = source.state(Until::Revision(revision), self.ranges(), &reading).await?;
        Ok(Changes::new(Earlier::Stored(Box::new(state)), journal))
    }

    fn live(&self) -> Live<'_> {
        Live { client: self.client, prefix: self.prefixes.first().map_or(&[], Vec::as_slice) }
    }
}

fn origin(header: &Header) -> Origin {
    match header.lineage.as_str() {
        OF_DELETIONS => Origin::Deletions,
        OF_SNAPSHOT | OF_CLUSTER => Origin::Other,
        _ => Origin::Backup,
    }
}
