//! Gives a restored database the size that its data needs. Replaying changes brings back history that the cluster had
//! long compacted, so the file could exceed the quota, and the new cluster would refuse all writes.

use bolt::{BoltError, Db, Element};
use bytes::Bytes;
use snapshots::{LocalFile, ledger::Entry};
use types::bucket;

use super::{COMMIT_BYTES, compact::broken};
use crate::error::{Result, file};

/// Maximum number of pages that one commit moves.
const STEP_PAGES: u64 = 1024;
/// A file is rewritten if more than one part in this many is free.
const FREE_SHARE: u64 = 16;

/// Whether a rewrite is worth the time, if this share of the pages in use is not needed either.
pub(crate) fn is_bloated(db: &Db, superseded: f64) -> bool {
    let needed = (db.size_in_use() as f64 * (1.0 - superseded)) as u64;
    db.size().saturating_sub(needed) > db.size() / FREE_SHARE
}

/// Rewrites the database without its free pages, and with only these rows of keys, which are in their order. Returns the
/// file, and the database in it.
pub(crate) fn shrink(db: Db, at: &LocalFile, kept: &[Entry]) -> Result<(Db, LocalFile)> {
    let to = at.beside("shrunk");
    let mut new = super::open(&to, true)?;
    copy(&db, &mut new, kept).map_err(broken)?;
    drop(db);
    std::fs::remove_file(&at.path).map_err(file(&at.path))?;
    Ok((new, to))
}

fn copy(old: &Db, new: &mut Db, kept: &[Entry]) -> std::result::Result<(), BoltError> {
    let mut waiting = 0;
    let mut buckets = old.snapshot().top().elements();
    while let Some(element) = buckets.next()? {
        // Members never read keys outside of buckets.
        let Element::Bucket(name, _) = element else { continue };
        new.create_bucket_named(&name)?;
        let mut rows = old.snapshot().cursor(&String::from_utf8_lossy(&name))?;
        let mut kept = kept.iter();
        loop {
            let mut next = rows.next_ref()?;
            if name == bucket::KEY {
                let Some(wanted) = kept.next().map(Entry::name) else { break };
                // Leaves that have only superseded rows are not read. A seek for every row would prevent reading ahead.
                if next.is_none_or(|(key, _)| key != wanted) {
                    rows.seek(&wanted)?;
                    next = rows.next_ref()?;
                }
            }
            let Some((key, value)) = next else { break };
            waiting += key.len() + value.len();
            new.change(&name, Bytes::copy_from_slice(key), Some(Bytes::copy_from_slice(value)))?;
            if waiting >= COMMIT_BYTES {
                waiting = 0;
                new.commit()?;
            }
        }
    }
    new.commit()?;
    while !new.shrink_step(STEP_PAGES)?.done {
        new.commit()?;
    }
    Ok(())
}
