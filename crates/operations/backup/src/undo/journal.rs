//! The file with the differences of an undo, and the outcome of each.
//!
//! It begins with [`Header`] as JSON, padded with spaces. Each entry then has one byte for its outcome and one for its
//! action, five big-endian 64-bit numbers (`shown`, the two parts of `row`, `lease`, the length of `key`), and the key.
//! The journal has no keys or values from the backup, because the backup may be encrypted. If the user supplies an
//! encryption key, the header is followed by a data key, which encrypts the keys of the entries (`sealing`).
//!
//! Outcomes are not synced. If an outcome is lost, its write is repeated, and finds that the key is already restored.

use std::{
    fs::{self, File, TryLockError},
    io::{self, BufRead, BufReader, BufWriter, ErrorKind, Read, Write},
    os::unix::fs::{FileExt, MetadataExt},
    path::{Path, PathBuf},
};

use bytes::Bytes;
use cipher::KeySource;
use serde::{Deserialize, Serialize};
use types::Revision;

use super::{Action, Outcome, sealing::Sealing};
use crate::{
    error::{Error, Result, file},
    private::{Private, create},
};

/// Indexed by their numbers in the file.
pub(super) const ACTIONS: [Action; 3] = [Action::BringBack, Action::ChangeBack, Action::Delete];
pub(super) const OUTCOMES: [Outcome; 9] = [
    Outcome::Pending,
    Outcome::Written,
    Outcome::LeaseExpired,
    Outcome::Leased,
    Outcome::Conflict,
    Outcome::LeaseLost,
    Outcome::TooLarge,
    Outcome::Stays,
    Outcome::Void,
];
const HEADER_BYTES: usize = 256;
/// Length of an entry without its key.
const ENTRY_BYTES: usize = 2 + 5 * 8;
/// Size of a read or a write of entries.
const BUFFER_BYTES: usize = 64 << 10;

/// What was compared.
#[derive(Clone, Debug, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub(super) struct Header {
    /// The state in the backup, or a word for another source.
    pub(super) lineage: String,
    pub(super) revision: i64,
    /// The cluster's revision at the beginning of the comparison.
    pub(super) live_revision: i64,
    /// Length of the stored data key; 0 if there is none.
    #[serde(default, skip_serializing_if = "is_zero")]
    pub(super) data_key_bytes: u64,
}

fn is_zero(number: &u64) -> bool {
    *number == 0
}

/// A key that differs.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Entry {
    pub(super) action: Action,
    pub(super) outcome: Outcome,
    /// The key's `mod_revision` in the cluster at the comparison; 0 if it did not exist.
    pub(super) shown: i64,
    /// The row of the earlier state with the key and the value to write. Unused for deletes.
    pub(super) row: Revision,
    /// The lease to write it with; 0 for none.
    pub(super) lease: i64,
    /// The key. Empty if the row has it.
    pub(super) key: Bytes,
    /// The position in the file; 0 until the entry was read from there.
    pub(super) at: u64,
}

/// A journal to which entries are added.
pub(super) struct Draft {
    file: BufWriter<File>,
    path: PathBuf,
    header: Header,
    sealing: Option<Sealing>,
    /// The position of the next entry.
    at: u64,
}

/// A complete journal. Its file has no name until [`Journal::keep`] is called, and is locked from then on.
pub(super) struct Journal {
    pub(super) header: Header,
    file: File,
    path: PathBuf,
    is_kept: bool,
    sealing: Option<Sealing>,
}

impl Draft {
    /// Returns the entry's position.
    pub(super) fn add(&mut self, entry: &Entry) -> Result<u64> {
        let mut key = entry.key.to_vec();
        if let Some(sealing) = self.sealing.as_ref().filter(|_| !key.is_empty()) {
            sealing.seal(self.at, &mut key)?;
        }
        let mut bytes = Vec::with_capacity(ENTRY_BYTES + key.len());
        bytes.extend([entry.outcome as u8, entry.action as u8]);
        for number in [entry.shown, entry.row.main, entry.row.sub, entry.lease, key.len() as i64] {
            bytes.extend(number.to_be_bytes());
        }
        bytes.extend_from_slice(&key);
        self.file.write_all(&bytes).map_err(file(&self.path))?;
        let next = self.at + bytes.len() as u64;
        Ok(std::mem::replace(&mut self.at, next))
    }

    pub(super) fn finish(self) -> Result<Journal> {
        let Draft { file: buffered, path, header, sealing, .. } = self;
        let written = buffered.into_inner().map_err(|error| file(&path)(error.into_error()))?;
        Ok(Journal { header, file: written, path, is_kept: false, sealing })
    }
}

impl Drop for Journal {
    fn drop(&mut self) {
        os::file::unlock(&self.file);
    }
}

fn running() -> Error {
    Error::Misused("another undo of this prefix is running; wait until it finishes".to_owned())
}

fn lock(opened: &File, path: &Path) -> Result<()> {
    opened.try_lock().map_err(|error| match error {
        TryLockError::WouldBlock => running(),
        TryLockError::Error(error) => file(path)(error),
    })
}

fn damaged(path: &Path) -> Error {
    Error::Misused(format!(
        "the journal {} is damaged; remove it, and compare the keys again",
        path.display()
    ))
}

impl Journal {
    /// Begins a journal that will be kept at `path`.
    pub(super) fn draft(
        private: &Private,
        path: PathBuf,
        mut header: Header,
        key: Option<&KeySource>,
    ) -> Result<Draft> {
        let (sealing, stored) = key.map(Sealing::new).transpose()?.unzip();
        let beginning = [vec![0; HEADER_BYTES], stored.unwrap_or_default()].concat();
        header.data_key_bytes = (beginning.len() - HEADER_BYTES) as u64;
        let mut buffered = BufWriter::with_capacity(BUFFER_BYTES, private.unnamed()?);
        buffered.write_all(&beginning).map_err(file(&path))?;
        Ok(Draft { file: buffered, path, header, sealing, at: beginning.len() as u64 })
    }

    /// Opens a kept journal; `None` if there is none.
    pub(super) fn open(path: PathBuf) -> Result<Option<Journal>> {
        let opened = match File::options().read(true).write(true).open(&path) {
            Err(error) if error.kind() == ErrorKind::NotFound => return Ok(None),
            opened => opened.map_err(file(&path))?,
        };
        lock(&opened, &path)?;
        if opened.metadata().map_err(file(&path))?.nlink() == 0 {
            // The undo that owned the journal has just finished.
            return Ok(None);
        }
        let mut bytes = Vec::new();
        (&opened).take(HEADER_BYTES as u64).read_to_end(&mut bytes).map_err(file(&path))?;
        if bytes.iter().all(|byte| *byte == 0) {
            // The process exited during `keep`, before its first write to the cluster.
            return fs::remove_file(&path).map(|()| None).map_err(file(&path));
        }
        let header = serde_json::from_slice(&bytes).map_err(|_| damaged(&path))?;
        Ok(Some(Journal { header, file: opened, path, is_kept: true, sealing: None }))
    }

    /// Loads the data key of a kept journal, if it has one. The entries cannot be read before this call.
    pub(super) fn unlock(&mut self, key: Option<&KeySource>) -> Result<()> {
        if self.header.data_key_bytes > 0 {
            let mut stored = Vec::new();
            let reader = Positioned { file: &self.file, at: HEADER_BYTES as u64 };
            reader.take(self.header.data_key_bytes).read_to_end(&mut stored).map_err(file(&self.path))?;
            self.sealing = Some(Sealing::load(&stored, key)?);
        }
        Ok(())
    }

    /// Copies the file to its path. The header is written last, so that a partial copy is invalid.
    pub(super) fn keep(&mut self) -> Result<()> {
        if self.is_kept {
            return Ok(());
        }
        let mut kept = match create(&self.path) {
            Err(error) if error.kind() == ErrorKind::AlreadyExists => return Err(running()),
            created => created.map_err(file(&self.path))?,
        };
        lock(&kept, &self.path)?;
        let mut copy = || {
            io::copy(&mut Positioned { file: &self.file, at: 0 }, &mut kept)?;
            kept.sync_data()?;
            let header = serde_json::to_string(&self.header)?;
            kept.write_all_at(format!("{header:HEADER_BYTES$}").as_bytes(), 0)?;
            kept.sync_data()
        };
        copy().map_err(file(&self.path))?;
        (self.file, self.is_kept) = (kept, true);
        Ok(())
    }

    pub(super) fn remove(self) -> Result<()> {
        if self.is_kept { fs::remove_file(&self.path).map_err(file(&self.path)) } else { Ok(()) }
    }

    /// Records the outcomes of the entries at some positions. The bytes between them are written as they were, so a
    /// write that is cut short damages nothing.
    pub(super) fn settle(&self, outcomes: &[(u64, Outcome)]) -> Result<()> {
        let block = |at: &u64| at / BUFFER_BYTES as u64;
        for run in outcomes.chunk_by(|(one, _), (next, _)| one < next && block(one) == block(next)) {
            let (first, last) = (run[0].0, run[run.len() - 1].0);
            let mut bytes = vec![0; (last - first) as usize + 1];
            self.file.read_exact_at(&mut bytes, first).map_err(file(&self.path))?;
            run.iter().for_each(|(at, outcome)| bytes[(at - first) as usize] = *outcome as u8);
            self.file.write_all_at(&bytes, first).map_err(file(&self.path))?;
        }
        Ok(())
    }

    pub(super) fn entries(&self) -> impl Iterator<Item = Result<Entry>> {
        let mut at = self.header.data_key_bytes.saturating_add(HEADER_BYTES as u64);
        let mut reader = BufReader::with_capacity(BUFFER_BYTES, Positioned { file: &self.file, at });
        std::iter::from_fn(move || self.read(&mut reader, &mut at).transpose())
    }

    /// Reads the entry at `position`, and advances `position` to the next entry.
    fn read(&self, reader: &mut impl BufRead, position: &mut u64) -> Result<Option<Entry>> {
        let at = *position;
        let failed = |error: io::Error| match error.kind() {
            ErrorKind::UnexpectedEof => damaged(&self.path),
            _ => file(&self.path)(error),
        };
        if reader.fill_buf().map_err(failed)?.is_empty() {
            return Ok(None);
        }
        let mut fixed = [0; ENTRY_BYTES];
        reader.read_exact(&mut fixed).map_err(failed)?;
        let [outcome, action, numbers @ ..] = &fixed;
        let numbers: [i64; 5] = std::array::from_fn(|index| i64::from_be_bytes(numbers.as_chunks().0[index]));
        let outcome = OUTCOMES.get(usize::from(*outcome));
        let action = ACTIONS.get(usize::from(*action));
        let (Some(&outcome), Some(&action), [shown, main @ (0..), sub @ (0..), lease, length @ (0..)]) =
            (outcome, action, numbers)
        else {
            return Err(damaged(&self.path));
        };
        let mut key = Vec::new();
        reader.take(length.unsigned_abs()).read_to_end(&mut key).map_err(failed)?;
        if key.len() as i64 != length {
            return Err(damaged(&self.path));
        }
        *position += (ENTRY_BYTES + key.len()) as u64;
        let key = if self.header.data_key_bytes > 0 && !key.is_empty() {
            self.sealing.as_ref().and_then(|sealing| sealing.open(at, key))
        } else {
            Some(key)
        };
        let key = key.ok_or_else(|| damaged(&self.path))?;
        Ok(Some(Entry { action, outcome, shown, row: Revision::new(main, sub), lease, key: key.into(), at }))
    }
}

/// Reads a file without moving its position.
struct Positioned<'a> {
    file: &'a File,
    at: u64,
}

impl Read for Positioned<'_> {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        let length = self.file.read_at(buffer, self.at)?;
        self.at += length as u64;
        Ok(length)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn entries() -> Vec<Entry> {
        let entry = |(n, outcome): (usize, &Outcome)| Entry {
            action: ACTIONS[n % ACTIONS.len()],
            outcome: *outcome,
            shown: n as i64,
            row: Revision::new(7, n as i64),
            lease: -5,
            key: vec![0xee; 4 * n].into(),
            at: 0,
        };
        OUTCOMES.iter().enumerate().map(entry).collect()
    }

    fn journal(private: &Private) -> Journal {
        journal_with(private, None)
    }

    fn journal_with(private: &Private, key: Option<&KeySource>) -> Journal {
        let header =
            Header { lineage: "one".into(), revision: i64::MAX, live_revision: i64::MAX, data_key_bytes: 0 };
        let mut draft = Journal::draft(private, private.journal(1, b""), header, key).unwrap();
        entries().iter().for_each(|entry| _ = draft.add(entry).unwrap());
        draft.finish().unwrap()
    }

    #[test]
    fn only_a_kept_journal_is_found_again_with_its_outcomes() {
        let dir = tempfile::tempdir().unwrap();
        let private = Private::within(dir.path()).unwrap();
        let open = || Journal::open(private.journal(1, b""));
        let mut first = journal(&private);
        assert!(open().unwrap().is_none());
        first.keep().unwrap();
        assert!(open().err().unwrap().to_string().contains("is running"));
        assert!(journal(&private).keep().unwrap_err().to_string().contains("is running"));
        let at = |index| first.entries().nth(index).unwrap().unwrap().at;
        first
            .settle(&[(at(3), Outcome::Conflict), (at(6), Outcome::Void), (at(0), Outcome::Written)])
            .unwrap();
        drop(first);

        let again = open().unwrap().unwrap();
        let mut expected = entries();
        (expected[3].outcome, expected[6].outcome) = (Outcome::Conflict, Outcome::Void);
        expected[0].outcome = Outcome::Written;
        assert_eq!(
            again.entries().map(|entry| Entry { at: 0, ..entry.unwrap() }).collect::<Vec<_>>(),
            expected
        );
        again.remove().unwrap();
        assert!(open().unwrap().is_none());
    }

    #[test]
    fn with_a_key_no_name_is_in_clear_and_only_that_key_resumes() {
        let dir = tempfile::tempdir().unwrap();
        let private = Private::within(dir.path()).unwrap();
        let path = private.journal(1, b"");
        let [right, wrong] = [1, 2].map(|byte| {
            KeySource::new(std::sync::Arc::new(cipher::LocalKeys::new(
                [byte; 32],
                vec![],
                cipher::system_randomness(),
            )))
        });
        for key in [None, Some(&right)] {
            journal_with(&private, key).keep().unwrap();
            assert_eq!(fs::read(&path).unwrap().windows(8).any(|bytes| bytes == [0xee; 8]), key.is_none());
            let mut again = Journal::open(path.clone()).unwrap().unwrap();
            assert_eq!([None, Some(&wrong)].map(|other| again.unlock(other).is_ok()), [key.is_none(); 2]);
            again.unlock(key).unwrap();
            assert_eq!(
                again.entries().map(|entry| Entry { at: 0, ..entry.unwrap() }).collect::<Vec<_>>(),
                entries()
            );
            again.remove().unwrap();
        }
    }

    #[test]
    fn a_journal_that_was_cut_is_damaged_unless_it_was_never_valid() {
        let dir = tempfile::tempdir().unwrap();
        let private = Private::within(dir.path()).unwrap();
        let path = private.journal(1, b"");
        journal(&private).keep().unwrap();
        let mut bytes = fs::read(&path).unwrap();
        fs::write(&path, &bytes[..bytes.len() - 1]).unwrap();
        let read = Journal::open(path.clone()).unwrap().unwrap().entries().collect::<Result<Vec<_>>>();
        assert!(read.unwrap_err().to_string().contains("is damaged"));

        bytes[..HEADER_BYTES].fill(0);
        fs::write(&path, bytes).unwrap();
        assert!(Journal::open(path.clone()).unwrap().is_none() && !path.exists());
    }
}
