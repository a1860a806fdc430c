//! Removes the objects that are not needed any more.

use super::Archive;
use crate::{
    Retention, Time,
    decide::{
        catalogue::{FORMAT, Pruned, Pruning},
        names::Name,
    },
    error::{Error, Result},
    full::write_document,
};

/// Maximum number of removed full backups that are recorded. The cluster forgets them within a minute.
const RELEASED_MAX: usize = 1024;

impl Archive {
    /// The objects that the retention policy does not keep. Objects that are known to be damaged do not count as kept.
    ///
    /// # Errors
    /// `Target` if a document could not be read. Pruning without it could remove the changes after an intact full
    /// backup.
    pub fn pruning(&self, retention: Retention, now: Time) -> Result<Pruning> {
        self.check_read()?;
        Ok(self.without_noted_damage().catalogue.pruning(retention, now))
    }

    /// The objects to remove and the gaps to record, so that the backup no longer claims to cover lost or damaged data.
    ///
    /// # Errors
    /// As for [`Archive::pruning`].
    pub fn accepting_loss(&self) -> Result<Pruning> {
        self.check_read()?;
        Ok(self.catalogue.accepting_loss())
    }

    fn check_read(&self) -> Result<()> {
        let Some(reason) = self.listing.unread.clone() else { return Ok(()) };
        let url = self.target.url().to_owned();
        Err(Error::Target { url, action: "nothing is removed".to_owned(), reason })
    }

    /// Removes the objects. Returns their number.
    ///
    /// # Errors
    /// `Target`.
    pub fn prune(&self, pruning: &Pruning) -> Result<usize> {
        let kept_from =
            pruning.kept_from.iter().map(|(lineage, from)| (lineage.to_string(), *from)).collect();
        let mut released = self.listing.documents.pruned.released.clone();
        released.retain(|time| !pruning.released.contains(time));
        released.extend(&pruning.released);
        released.drain(..released.len().saturating_sub(RELEASED_MAX));
        let pruned = Pruned { format: FORMAT, kept_from, released };
        if !pruned.kept_from.is_empty() && pruned != self.listing.documents.pruned {
            write_document(&self.target, &Name::Pruned, &pruned)?;
        }
        pruning.names.iter().try_for_each(|name| self.target.remove(&name.to_string()))?;
        Ok(pruning.names.len())
    }
}
