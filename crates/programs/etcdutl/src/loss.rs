//! Reports what a damaged data directory has lost (RELIABILITY.md, P8). Only reads. This is for members that
//! cannot get the data from other members.

use std::{collections::BTreeSet, fmt::Write, path::Path, sync::Arc};

use bolt::{Db, Gap, Options};
use snapshots::{Failure, Key, dbfile};
use types::{Revision, bucket};
use vfs::Disk;
use wal::{LostRecord, Recovered, WalError};

use crate::Survivor;

/// Type of the log records that contain entries (contract/semantics.md 14.9).
const ENTRY: u8 = 2;
/// Maximum number of gaps that are listed individually.
const LISTED_MAX: usize = 100;

/// The report as text, and whether anything is lost.
pub(crate) struct Loss {
    pub(crate) text: String,
    pub(crate) any: bool,
    /// What `mainstay recover` can make of the files, if anything.
    pub(crate) survivor: Option<Survivor>,
}

/// Reads the log and the database of a member that is not running.
///
/// # Errors
/// When there is nothing to read, or another process has the files open.
pub(crate) fn read(data_dir: &Path, wal_dir: Option<&Path>, key: Key<'_>) -> Result<Loss, Failure> {
    dbfile::check_data_dir(data_dir)?;
    let mut loss = Loss { text: String::new(), any: false, survivor: None };
    let member = crate::data_dir::member(data_dir, wal_dir);
    let disk = crate::data_dir::for_reading(&member, key)?;
    let applied = loss.database(&disk, data_dir)?;
    let survivor = Survivor::read_on(&member, Arc::clone(&disk));
    let reach = survivor.as_ref().map_or(0, |survivor| survivor.last().1);
    loss.log(&disk, &member, applied, reach)?;
    loss.outcome(&member, survivor);
    Ok(loss)
}

impl Loss {
    fn line(&mut self, text: &str) {
        // Writing to a string cannot fail.
        let _ = writeln!(self.text, "{text}");
    }

    fn lost(&mut self, text: &str) {
        self.any = true;
        self.line(text);
    }

    /// Lists the parts of the database that cannot be read. Returns the index of the last applied log entry,
    /// if it can be read.
    fn database(&mut self, disk: &Arc<dyn Disk>, data_dir: &Path) -> Result<Option<u64>, Failure> {
        let path = data_dir.join("member/snap/db");
        let side = data_dir.join("member/mainstay");
        let side_dir = side.exists().then_some(side);
        let witness = if side_dir.is_some() {
            "each page is compared with its checksum"
        } else {
            "there are no checksums for it, so changed values cannot be detected"
        };
        self.line(&format!("database {}: {witness}", path.display()));
        let options = Options { read_only: true, side_dir, ..Options::default() };
        let db = match Db::open(Arc::clone(disk), &path, options) {
            Ok(db) => db,
            Err(error @ bolt::BoltError::Locked { .. }) => return Err(Failure::new(error.to_string())),
            Err(error) => {
                self.lost(&format!("  all of it is lost: {error}"));
                return Ok(None);
            }
        };
        let snapshot = db.snapshot();
        let gaps = bolt::gaps(&snapshot);
        for gap in gaps.iter().take(LISTED_MAX) {
            self.lost(&format!("  {} ({})", stretch(gap), gap.what));
        }
        if gaps.len() > LISTED_MAX {
            self.line(&format!("  and {} more ranges", gaps.len() - LISTED_MAX));
        }
        let index = snapshot.get(bucket::META, bucket::meta::CONSISTENT_INDEX).ok().flatten();
        let applied = index.and_then(|bytes| <[u8; 8]>::try_from(&bytes[..]).ok()).map(u64::from_be_bytes);
        match applied {
            Some(applied) if gaps.is_empty() => {
                self.line(&format!("  all of it can be read; it holds the log up to index {applied}"));
            }
            Some(applied) => self.line(&format!("  the rest holds the log up to index {applied}")),
            None => self.lost("  the last applied log index is lost"),
        }
        Ok(applied)
    }

    /// `reach` is the index up to which the files give the state.
    fn log(
        &mut self,
        disk: &Arc<dyn Disk>,
        member: &node::Config,
        applied: Option<u64>,
        reach: u64,
    ) -> Result<(), Failure> {
        let wal_dir = member.wal_dir();
        self.line(&format!("log {}", wal_dir.display()));
        match dbfile::read_log(&**disk, &member.data_dir, &wal_dir) {
            Ok(recovered) => self.readable_log(&recovered, applied, reach),
            Err(error @ WalError::NotFound { .. }) => self.lost(&format!("  all of it is lost: {error}")),
            Err(error @ WalError::Unusable { .. }) => self.lost(&format!("  it cannot be used: {error}")),
            Err(WalError::Damaged { segment, offset, cause, first_lost_index, lost }) => {
                self.lost(&format!("  {} at byte {offset}: {cause}", segment.display()));
                self.records(&lost, first_lost_index, applied);
            }
            Err(error) => return Err(Failure::new(error.to_string())),
        }
        Ok(())
    }

    /// Checks that the log and the database match. Even if both are intact, there can be a gap between them. A server
    /// does not start with such files.
    fn readable_log(&mut self, log: &Recovered, applied: Option<u64>, reach: u64) {
        let start = log.start.index;
        let last = log.entries.last().map_or(start, |entry| entry.index);
        let applied = applied.unwrap_or(0);
        let reach = reach.max(applied);
        if applied > last {
            self.lost(&format!(
                "  its end is lost: entries {}, which the database holds, and all entries after them",
                run(last + 1, applied)
            ));
        } else if start > reach {
            self.lost(&format!(
                "  lost from the database: entries {}, which the log cannot replace",
                run(reach + 1, start)
            ));
        } else {
            self.line(&format!("  nothing is lost; {} entries from {} to {last}", last - start, start + 1));
        }
    }

    /// Says what `mainstay recover` and `--force-new-cluster` make of the files.
    fn outcome(&mut self, member: &node::Config, survivor: Result<Survivor, Failure>) {
        self.line("together");
        let survivor = match survivor {
            Ok(survivor) => survivor,
            Err(error) => return self.lost(&format!("  nothing can be recovered: {error}")),
        };
        let Survivor { revision, keys, committed, dropped, .. } = survivor;
        let last = survivor.last().1;
        let keys = if keys == 1 { "1 key".to_owned() } else { format!("{keys} keys") };
        self.line(&format!("  they give the log up to index {last}: revision {revision}, with {keys}"));
        if dropped > 0 {
            self.lost(&format!("  a recovery drops {}: {}", entries(dropped), run(last + 1, last + dropped)));
        } else if survivor.complete {
            self.line("  a recovery drops no entry");
        } else {
            self.lost("  whether the log had later entries is unknown");
        }
        if !survivor.damage.is_empty() {
            let key = if survivor.encrypted { ", with the flag for the key" } else { "" };
            let command = member.recover_plan_command();
            self.line(&format!("  {}: to continue with what is left, run `{command}`{key}", survivor.damage));
        } else if committed < last {
            self.line(&format!(
                "  etcd's --force-new-cluster drops {} not known to be committed, which Mainstay keeps: {}",
                entries(last - committed),
                run(committed + 1, last)
            ));
        }
        self.survivor = Some(survivor);
    }

    fn records(&mut self, lost: &[LostRecord], first_lost: u64, applied: Option<u64>) {
        let entries: BTreeSet<u64> =
            lost.iter().filter(|record| record.kind == ENTRY).map(|record| record.index).collect();
        if entries.is_empty() && !lost.is_empty() {
            return self.line("  the side file lists no entry in the damaged part");
        }
        if entries.is_empty() {
            self.lost(&format!(
                "  the contents of the damaged part are unknown: entries from index {first_lost} on are lost or in doubt"
            ));
            return;
        }
        let applied = applied.unwrap_or(0);
        let (held, gone): (Vec<u64>, Vec<u64>) = entries.iter().partition(|index| **index <= applied);
        if !held.is_empty() {
            self.line(&format!("  lost here, but applied to the database: entries {}", runs(&held)));
        }
        if !gone.is_empty() {
            self.lost(&format!("  lost, and possibly acknowledged: entries {}", runs(&gone)));
        }
    }
}

fn entries(count: u64) -> String {
    if count == 1 { "1 entry".to_owned() } else { format!("{count} entries") }
}

/// Formats the lost keys of a bucket.
fn stretch(gap: &Gap) -> String {
    let Some(name) = &gap.bucket else { return "any bucket may be lost".to_owned() };
    let shown = |key: &[u8]| match Revision::decode(key) {
        Some((revision, _)) if name == bucket::KEY => format!("revision {}.{}", revision.main, revision.sub),
        _ => format!("key {}", golang::quote(&String::from_utf8_lossy(key))),
    };
    match (&gap.from, &gap.to) {
        (None, None) => format!("bucket {name}: everything is lost"),
        (Some(from), None) => format!("bucket {name}: everything from {} on is lost", shown(from)),
        (None, Some(to)) => format!("bucket {name}: everything before {} is lost", shown(to)),
        (Some(from), Some(to)) => {
            format!(
                "bucket {name}: everything from {} up to but excluding {} is lost",
                shown(from),
                shown(to)
            )
        }
    }
}

fn run(first: u64, last: u64) -> String {
    if first == last { first.to_string() } else { format!("{first}-{last}") }
}

/// Formats ascending numbers. Consecutive ones are written as `FIRST-LAST`.
fn runs(numbers: &[u64]) -> String {
    let mut runs: Vec<(u64, u64)> = Vec::new();
    for &number in numbers {
        match runs.last_mut() {
            Some((_, last)) if *last + 1 == number => *last = number,
            _ => runs.push((number, number)),
        }
    }
    runs.iter().map(|(first, last)| run(*first, *last)).collect::<Vec<_>>().join(", ")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_wrong_path_is_an_error() {
        let dir = tempfile::tempdir().unwrap();
        let said = |path: &Path| read(path, None, None).map(|loss| loss.text).unwrap_err().text;
        assert!(
            said(&dir.path().join("nosuch")).ends_with("nosuch is not a data directory: it does not exist")
        );
        assert!(said(dir.path()).ends_with("is not a data directory: there is no directory `member` in it"));
    }

    #[test]
    fn consecutive_numbers_are_joined() {
        assert_eq!(runs(&[]), "");
        assert_eq!(runs(&[3, 4, 5, 9, 11, 12]), "3-5, 9, 11-12");
    }
}
