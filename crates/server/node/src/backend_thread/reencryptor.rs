//! Paces the rewriting of the database during a rotation of the data key.
//!
//! While clients write, each batch also rewrites a few old pages, which costs no additional sync. Only an idle
//! database gets dedicated commits, back to back.

use std::{path::PathBuf, sync::Arc};

use bolt::{BoltError, Db, Reencryption};
use cipher::Keys;
use vfs::Disk;

use crate::{
    received,
    space::{Gauge, Level},
};

/// Pages that are rewritten with a batch. More would delay the syncs of the log.
const PAGES_PER_BATCH: u64 = 128;
/// Pages that are rewritten by a commit without a batch.
const PAGES_PER_STEP: u64 = 256;

pub(crate) struct Reencryptor {
    keys: Option<Arc<Keys>>,
    disk: Arc<dyn Disk>,
    snap_dir: PathBuf,
    gauge: Gauge,
    /// Whether a batch has found pages to rewrite since the core last requested a step.
    batches_help: bool,
}

impl Reencryptor {
    pub(crate) fn new(disk: &Arc<dyn Disk>, snap_dir: PathBuf, gauge: Gauge) -> Reencryptor {
        let keys = cipher::keys_of(&**disk);
        let disk = Arc::clone(disk);
        Reencryptor { keys, disk, snap_dir, gauge, batches_help: false }
    }

    /// Adds some old pages to the batch that is about to be committed.
    pub(super) fn join_batch(&mut self, db: &mut Db) -> Result<(), BoltError> {
        if self.may_run() {
            self.batches_help = !matches!(db.reencrypt_step(PAGES_PER_BATCH)?, Reencryption::Done { .. });
        }
        Ok(())
    }

    /// Rewrites and commits some old pages, unless client batches are already rewriting them.
    pub(super) fn step(&mut self, db: &mut Db) -> Result<Reencryption, BoltError> {
        if std::mem::take(&mut self.batches_help) || !self.may_run() {
            return Ok(Reencryption::Waits);
        }
        let result = db.reencrypt_step(PAGES_PER_STEP)?;
        db.commit()?;
        let is_done = matches!(result, Reencryption::Done { .. });
        // List the directory twice. One listing can miss a file that is being renamed, but two cannot, because each
        // file is renamed only once.
        Ok(if is_done && (self.has_received() || self.has_received()) { Reencryption::Waits } else { result })
    }

    /// Rewritten pages take extra space until the old pages are freed, and a full disk cannot spare it.
    fn may_run(&self) -> bool {
        self.keys.as_ref().is_some_and(|keys| keys.rotating_to().is_some())
            && self.gauge.level() == Level::Ample
    }

    /// Whether a leader's database, which may have old keys, can still replace the current database.
    fn has_received(&self) -> bool {
        let Ok(entries) = self.disk.list(&self.snap_dir) else { return true };
        entries.iter().any(|entry| !entry.is_dir && received::is_received(&entry.name))
    }
}
