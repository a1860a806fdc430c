//! Removes the objects that are not needed any more.

use std::collections::BTreeMap;

use super::Archive;
use crate::{
    Cause, Lineage, Retention, Time,
    decide::{
        catalogue::{FORMAT, Pruned, Pruning},
        names::Name,
    },
    error::{Error, ReadFailure, Result},
    full::write_document,
};

/// Maximum number of removed full backups that are recorded. The cluster forgets them within a minute.
const RELEASED_MAX: usize = 1024;
/// After this many objects that cannot be removed, the others are not tried: the cause is then the same for all.
const FAILURES_MAX: usize = 32;

impl Archive {
    /// The objects that the retention policy does not keep. Objects that are known to be damaged do not count as kept.
    ///
    /// # Errors
    /// `Target` if a document could not be read, unless it is archived. Pruning without it could remove the changes
    /// after an intact full backup.
    pub fn pruning(&self, retention: Retention, now: Time) -> Result<Pruning> {
        self.refuse_after(self.listing.blocks_pruning.as_ref())?;
        let readable = self.without_noted_damage();
        let pruning = readable.catalogue.pruning(retention, now);
        if self.listing.unread.is_none() {
            return Ok(pruning);
        }
        if readable.catalogue.restorable().is_none() {
            self.refuse_after(self.listing.unread.as_ref())?;
        }
        // An archived full backup may be intact, so it keeps its changes. But it cannot be restored now, so it must not
        // displace one that can.
        let trusted = readable.listing.trusting_seals().catalogue().pruning(retention, now);
        let is_archived = |name: &Name| match name {
            Name::Full(full, _) | Name::Seal(full) => self.is_unreadable(&Name::Seal(*full)),
            _ => false,
        };
        Ok(trusted.limited_to(&pruning, is_archived))
    }

    /// The objects to remove and the gaps to record, so that the backup no longer claims to cover lost or damaged data.
    ///
    /// # Errors
    /// `Target` if an object could not be read, because it may be intact.
    pub fn accepting_loss(&self, coverage: &crate::Coverage) -> Result<Pruning> {
        self.refuse_after(self.listing.unread.as_ref())?;
        let mut pruning = self.catalogue.accepting_loss();
        // Only an inspection finds lost changes of users.
        self.catalogue.accept_lost_users(&coverage.after_lost_users, &mut pruning);
        Ok(pruning)
    }

    fn refuse_after(&self, failure: Option<&ReadFailure>) -> Result<()> {
        failure
            .map_or(Ok(()), |failure| Err(failure.clone().prevents(self.target.url(), "nothing is removed")))
    }

    /// Removes the objects. Returns their number.
    ///
    /// # Errors
    /// `Target`: the first error. An object that cannot be removed does not keep the others.
    pub fn prune(&self, pruning: &Pruning) -> Result<usize> {
        self.record(pruning)?;
        let mut failures: Vec<(Name, Error)> = Vec::new();
        for name in &pruning.names {
            // A seal without its snapshot would count as damage.
            let has_seal = matches!(name, Name::Full(full, _) if failures.iter().any(|(name, _)| *name == Name::Seal(*full)));
            if !has_seal && let Err(error) = self.target.remove(&name.to_string()) {
                // Each further attempt would wait for its timeout.
                let is_away = error.is_caused_by(Cause::Timeout) || error.is_caused_by(Cause::Unreachable);
                failures.push((name.clone(), error));
                if is_away || failures.len() == FAILURES_MAX {
                    break;
                }
            }
        }
        failures.into_iter().next().map_or(Ok(pruning.names.len()), |(_, error)| Err(error))
    }

    /// Records that the gaps of a pruning are no loss.
    fn record(&self, pruning: &Pruning) -> Result<()> {
        let named = |(lineage, from): (&Lineage, &i64)| (lineage.to_string(), *from);
        let kept_from: BTreeMap<String, i64> = pruning.kept_from.iter().map(named).collect();
        let mut expired_before: BTreeMap<String, i64> = pruning.expired_before.iter().map(named).collect();
        expired_before.retain(|lineage, before| kept_from.get(lineage).is_some_and(|from| from > before));
        let mut released = self.listing.documents.pruned.released.clone();
        released.retain(|time| !pruning.released.contains(time));
        released.extend(&pruning.released);
        released.drain(..released.len().saturating_sub(RELEASED_MAX));
        let mut pruned = Pruned { format: FORMAT, kept_from, expired_before, released };
        let stored = &self.listing.documents.pruned;
        // Other clusters record their pruning here too.
        let of_others = |mut entries: BTreeMap<String, i64>| {
            entries.retain(|lineage, _| self.catalogue.is_aside(lineage));
            entries
        };
        pruned.kept_from.extend(of_others(stored.kept_from.clone()));
        pruned.expired_before.extend(of_others(stored.expired_before.clone()));
        if pruning.kept_from.is_empty() || pruned == *stored {
            return Ok(());
        }
        write_document(&self.target, &Name::Pruned, &pruned)
    }
}
