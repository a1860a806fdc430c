//! Removes old data keys from a log. Records are not re-encrypted: their segments are closed, and removed as soon
//! as a snapshot allows it.

use crate::{
    error::WalError,
    purge::Retired,
    wal::{Wal, cut::cut},
};

/// The segments that have records encrypted with old data keys.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct OldSegments {
    /// How many there are; never 0.
    pub count: u64,
    /// They can be removed when there is a snapshot record with at least this index.
    pub snapshot_index: u64,
}

impl Wal {
    /// Begins a new segment if the last one uses a key older than `data_key`. Returns the segments with such keys;
    /// `None` when there are none.
    ///
    /// # Errors
    /// Every error poisons the log.
    pub fn leave_old_keys(&mut self, data_key: u32) -> Result<Option<OldSegments>, WalError> {
        if self.old_count(data_key) == self.segments.len() {
            self.guarded(|wal| {
                wal.sync_now()?;
                cut(wal)
            })?;
        }
        let old = self.old_count(data_key);
        let count = (old + self.left.len()) as u64;
        let followers = self.segments.iter().skip(1).take(old);
        let snapshot_index = followers.map(|segment| segment.name.index).max().unwrap_or(0);
        Ok((count > 0).then_some(OldSegments { count, snapshot_index }))
    }

    /// Like [`Wal::retire`], for the segments with a key older than `data_key`, regardless of how few segments remain.
    ///
    /// # Errors
    /// Like [`Wal::retire`].
    pub fn retire_old_keys(&mut self, data_key: u32, below: u64) -> Result<Option<Retired>, WalError> {
        self.retire((self.segments.len() - self.old_count(data_key)).max(1), below)
    }

    /// The number of segments up to the last one with a key older than `data_key`.
    fn old_count(&self, data_key: u32) -> usize {
        let last = self.data_keys.range(..data_key).map(|(_, sequence)| *sequence).max();
        last.map_or(0, |last| self.segments.partition_point(|segment| segment.name.sequence <= last))
    }
}
