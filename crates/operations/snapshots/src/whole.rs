//! Lets other tools check that a snapshot file is intact.

use crate::{
    dbfile::{self, For},
    digest::SnapshotFile,
    failure::Failure,
    intact, kind,
    local::LocalFile,
    progress::Progress,
};

/// A snapshot file whose pages and rows have all been checked.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Whole {
    /// Length of the database, in bytes.
    pub database_bytes: u64,
    /// SHA-256 of the database, which follows it in the file.
    pub sha256: [u8; 32],
}

/// Checks the digest, the structure and each row of a snapshot that a member sent.
///
/// # Errors
/// With etcdutl's message.
pub fn check_whole(snapshot: &LocalFile) -> Result<Whole, Failure> {
    let path = &snapshot.path;
    let file = SnapshotFile::open(snapshot)?;
    if !file.has_digest {
        return Err(Failure::new(kind::explain("snapshot missing hash", path)));
    }
    let sha256 = file.verify(path, &mut Progress::new("checking", file.db_len))?;
    check_database(snapshot, file.db_len, |_| {})?;
    Ok(Whole { database_bytes: file.db_len, sha256 })
}

/// Checks the pages and rows of the database in a file, which has `db_len` bytes without its digest. `visit` sees
/// each row of a key.
pub(crate) fn check_database(
    snapshot: &LocalFile,
    db_len: u64,
    visit: impl FnMut(&mvcc::KeyValue<'_>),
) -> Result<(), Failure> {
    let db = dbfile::open(snapshot, For::ReadingCopy, None)?;
    let snapshot = db.snapshot();
    if snapshot.size() > db_len {
        return Err(Failure::new("snapshot file integrity check failed: the file ends before its last page"));
    }
    intact::check_pages(&snapshot)?;
    intact::check_and_visit_rows(&snapshot, visit)
}
