//! The files of the key index's checkpoint in `member/mainstay`. The database's meta page names the one that counts.
//!
//! Failures are only logged, because they cost no data: without a checkpoint, a start reads all rows.

use std::{io, path::PathBuf, sync::Arc};

use bolt::{BoltError, Db};
use mvcc::{Checkpoint, CheckpointName, Frame, Restored};
use telemetry::log;
use vfs::{Disk, OpenMode};

use crate::config::Config;

/// The beginning of the files' names.
pub(crate) const PREFIX: &str = "index-";

/// See the module.
pub(crate) struct CheckpointFiles {
    disk: Arc<dyn Disk>,
    dir: PathBuf,
}

impl CheckpointFiles {
    pub(crate) fn new(config: &Config, disk: Arc<dyn Disk>) -> CheckpointFiles {
        CheckpointFiles { disk, dir: config.side_dir() }
    }

    fn path(&self, name: CheckpointName) -> PathBuf {
        self.dir.join(format!("{PREFIX}{:016x}", name.id))
    }

    /// The checkpoint that the newly opened `db` names, if it is intact.
    pub(crate) fn load(&self, db: &Db) -> Option<(Checkpoint, Restored)> {
        let name = CheckpointName::decode(&db.found_note()?)?;
        let path = self.path(name);
        let file = cipher::open(&*self.disk, &path, OpenMode::Read).ok();
        // The length of the file then bounds what a damaged frame can allocate.
        let file = file.filter(|file| file.len().is_ok_and(|len| len >= name.len));
        let loaded = file.and_then(|file| {
            Checkpoint::load(name, &db.snapshot(), |len, offset| file.read_vec_at(len, offset).ok())
        });
        let path = path.display().to_string();
        if loaded.is_some() {
            log!(Info, "loaded the checkpoint of the key index", "path" => path, "bytes" => name.len);
        } else {
            log!(Info, "the checkpoint of the key index is missing or damaged; reading all rows", "path" => path);
        }
        loaded
    }

    /// Makes `frame` durable, and after the last of a segment, its name too. Returns `false` if the checkpoint was lost
    /// instead.
    ///
    /// # Errors
    /// When the commit fails.
    pub(crate) fn write(&self, frame: &Frame, db: &mut Db) -> Result<bool, BoltError> {
        if let Err(error) = self.append(frame) {
            self.warn(&error);
            self.discard(db);
            return Ok(false);
        }
        if frame.is_last {
            db.set_note(Some(frame.name.encode()));
            db.force_commit()?;
            self.keep_only(Some(frame.name), db);
        }
        Ok(true)
    }

    /// Each frame is synced, because one sync of a whole file would hold up those of the log.
    fn append(&self, frame: &Frame) -> io::Result<()> {
        let is_new = frame.offset() == 0;
        let mode = if is_new { OpenMode::Create } else { OpenMode::ReadWrite };
        let file = cipher::open(&*self.disk, &self.path(frame.name), mode)?;
        file.write_if_room_at(&frame.bytes, frame.offset())?;
        file.sync_data()?;
        if is_new { self.disk.sync_dir(&self.dir) } else { Ok(()) }
    }

    /// Removes all files, and lets later commits name none.
    pub(crate) fn discard(&self, db: &mut Db) {
        self.keep_only(None, db);
    }

    /// Lets later commits name `kept`, and removes all other files.
    pub(crate) fn keep_only(&self, kept: Option<CheckpointName>, db: &mut Db) {
        db.set_note(kept.map(CheckpointName::encode));
        let kept = kept.map(|name| self.path(name));
        let removed = self.disk.list(&self.dir).and_then(|entries| {
            let paths = entries
                .iter()
                .filter(|entry| entry.name.starts_with(PREFIX))
                .map(|entry| self.dir.join(&entry.name));
            paths.filter(|path| Some(path) != kept.as_ref()).try_for_each(|path| {
                self.disk.remove_file(&path)?;
                self.disk.sync_dir(&self.dir)
            })
        });
        removed.unwrap_or_else(|error| self.warn(&error));
    }

    fn warn(&self, error: &io::Error) {
        log!(Warn, "cannot keep the checkpoint of the key index; the next start may take longer",
            "directory" => self.dir.display().to_string(), "error" => error.to_string());
    }
}
