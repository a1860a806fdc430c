//! One walk over a snapshot or a database. It reads the file once, from its beginning to its end, and meanwhile hashes
//! it, checks its pages and rows, copies it, and shows each row to its user.

use bolt::{ByteSink, Db, Layout, Snapshot};
use crypto::digest::{Context, SHA256};
use golang::path_error;
use types::bucket;

pub use crate::intact::Row;
use crate::{
    dbfile::{self, For},
    digest::{DIGEST_LEN, SnapshotFile},
    failure::Failure,
    intact::bad_pages,
    kind,
    local::LocalFile,
    progress::Progress,
    small_state::small_state,
};

/// Receives each row, **in the order of the file**, not of the revisions. What it has gathered counts only if the walk
/// then finds the file intact.
pub type Visit<'a> = &'a mut dyn FnMut(&Row<'_>);

/// What a walk does about the SHA-256 at the end of a file.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Digest {
    /// The file must have the right one.
    Required,
    /// It is compared if the file has one. Otherwise the file must consist of whole pages.
    IfPresent,
    /// Nothing is hashed.
    Ignored,
    /// The same, and one meta page may be invalid, because the file may be that of a member that has lost power.
    Skipped,
}

impl Digest {
    fn is_compared(self) -> bool {
        matches!(self, Digest::Required | Digest::IfPresent)
    }
}

/// The result of each check.
#[derive(Debug)]
pub struct Findings {
    /// The SHA-256 of the database; `None` if it was not compared.
    pub digest: Result<Option<[u8; 32]>, Failure>,
    /// Both meta pages, and every page in use.
    pub pages: Result<Layout, Failure>,
    /// The rows of keys. The error is about the first that cannot be read.
    pub rows: Result<(), String>,
}

/// A file that has passed all checks.
#[derive(Debug)]
pub struct Intact {
    /// The database, open for reading.
    pub db: Db,
    /// See [`Findings::digest`].
    pub sha256: Option<[u8; 32]>,
    /// With this, the file or its copy is opened for writing without another pass.
    pub layout: Layout,
}

/// Opens a file that no process writes, and checks all of it. `copy` gets the database, without the digest.
///
/// # Errors
/// With etcdutl's message. A wrong digest comes first, because it explains all other damage.
pub fn check(
    file: &LocalFile,
    digest: Digest,
    copy: Option<ByteSink<'_>>,
    visit: Visit<'_>,
) -> Result<Intact, Failure> {
    let stored = SnapshotFile::open(file)?;
    if digest == Digest::Required && !stored.has_digest {
        return Err(Failure::new(kind::explain("snapshot missing hash", &file.path)));
    }
    let opened = dbfile::open(file, For::ReadingCopy, None);
    if opened.is_err() && digest.is_compared() && stored.has_digest {
        let mut hash = Context::new(&SHA256);
        let read = stored.read_db(0, |piece| {
            hash.update(piece);
            Ok(())
        });
        read.map_err(|error| Failure::new(path_error("read", &file.path, &error)))?;
        stored.compare(&file.path, hash)?;
    }
    let db = opened?;
    findings(file, &db.snapshot(), digest, copy, visit)?.intact(db)
}

/// Walks over a file whose database is open, and leaves the verdict to the caller.
///
/// # Errors
/// When the file cannot be read, or `copy` fails.
pub fn findings(
    file: &LocalFile,
    snapshot: &Snapshot,
    digest: Digest,
    mut copy: Option<ByteSink<'_>>,
    visit: Visit<'_>,
) -> Result<Findings, Failure> {
    let unread = |error| Failure::new(path_error("read", &file.path, &error));
    let stored = SnapshotFile::open(file)?;
    let mut hash = (digest.is_compared() && stored.has_digest).then(|| Context::new(&SHA256));
    let needs_bytes = hash.is_some() || copy.is_some();
    let mut progress = Progress::new("checking", stored.db_len);
    let mut background = file.background();
    let mut at = 0;
    let mut sink = |piece: &[u8]| {
        at += piece.len() as u64;
        progress.moved_to(at);
        background.iter_mut().for_each(|background| background.passed(at));
        hash.iter_mut().for_each(|hash| hash.update(piece));
        copy.as_mut().map_or(Ok(()), |copy| copy(piece))
    };
    let mut bad_row: Option<(Vec<u8>, String)> = None;
    let swept =
        bolt::sweep(snapshot, bucket::KEY, if needs_bytes { Some(&mut sink) } else { None }, &mut |entry| {
            match Row::of(entry) {
                Ok(row) => visit(&row),
                Err(_) if bad_row.as_ref().is_some_and(|(first, _)| first[..] < *entry.key) => {}
                Err(what) => bad_row = Some((entry.key.to_vec(), what)),
            }
        });
    let swept = swept.map_err(unread)?;
    if needs_bytes {
        // A file may be longer than its state.
        stored.read_db(snapshot.size(), sink).map_err(unread)?;
    }
    let mut metas = bolt::check_metas(snapshot);
    if digest == Digest::Skipped && metas.len() == 1 {
        metas.clear();
    }
    let pages = match (metas, swept) {
        _ if snapshot.size() > stored.db_len => Err(broken("the file ends before its last page")),
        (metas, Ok(layout)) if metas.is_empty() => Ok(layout),
        (metas, swept) => Err(bad_pages(&[metas, swept.err().unwrap_or_default()].concat())),
    };
    // A digest is recognized by the file's length, so one byte more or less would switch its check off.
    let odd_bytes = stored.db_len % u64::from(snapshot.page_size());
    let digest = match hash {
        Some(hash) => stored.compare(&file.path, hash).map(Some),
        None if digest.is_compared() && odd_bytes > 0 && pages.is_ok() => Err(broken(&format!(
            "the file was cut or extended: it has {odd_bytes} bytes after its last page, where a SHA-256 has {DIGEST_LEN}; \
             copy it again"
        ))),
        None => Ok(None),
    };
    Ok(Findings { digest, pages, rows: bad_row.map_or(Ok(()), |(_, what)| Err(what)) })
}

impl Findings {
    /// Also checks the members, leases and users of `db`, over which the walk went.
    ///
    /// # Errors
    /// The first check that has failed.
    pub fn intact(self, db: Db) -> Result<Intact, Failure> {
        let (sha256, layout) = (self.digest?, self.pages?);
        self.rows.and_then(|()| small_state(&db.snapshot())).map_err(|what| broken(&what))?;
        Ok(Intact { db, sha256, layout })
    }
}

fn broken(what: &str) -> Failure {
    Failure::new(format!("snapshot file integrity check failed: {what}"))
}

#[cfg(test)]
mod tests {
    use types::{Revision, Write};

    use super::*;

    #[test]
    fn another_length_does_not_switch_the_digest_off() {
        let dir = tempfile::tempdir().unwrap();
        let file = LocalFile::clear(dir.path().join("db"));
        dbfile::open(&file, For::Writing, None).unwrap().commit().unwrap();
        let db = std::fs::read(&file.path).unwrap();
        let whole = [&db[..], crypto::digest::digest(&SHA256, &db).as_ref(), &[0; 512]].concat();
        for (more, is_intact) in [(0, true), (32, true), (31, false), (33, false), (512, false), (544, false)]
        {
            std::fs::write(&file.path, &whole[..db.len() + more]).unwrap();
            assert_eq!(check(&file, Digest::IfPresent, None, &mut |_| {}).is_ok(), is_intact, "{more}");
            check(&file, Digest::Ignored, None, &mut |_| {}).unwrap();
        }
    }

    #[test]
    fn only_a_skipped_digest_excuses_a_meta_page() {
        let dir = tempfile::tempdir().unwrap();
        let file = LocalFile::clear(dir.path().join("db"));
        let page = dbfile::open(&file, For::Writing, None).unwrap().snapshot().page_size() as usize;
        let db = std::fs::read(&file.path).unwrap();
        for torn in [&[0][..], &[1], &[0, 1]] {
            let mut bytes = db.clone();
            torn.iter().for_each(|meta| bytes[meta * page + 64] ^= 1);
            std::fs::write(&file.path, bytes).unwrap();
            let passes = |digest| check(&file, digest, None, &mut |_| {}).is_ok();
            assert_eq!(
                [Digest::Skipped, Digest::IfPresent].map(passes),
                [torn.len() == 1, false],
                "{torn:?}"
            );
        }
    }

    #[test]
    fn a_bad_row_is_found_wherever_its_leaf_ends() {
        let dir = tempfile::tempdir().unwrap();
        let file = LocalFile::clear(dir.path().join("rows"));
        let mut db = dbfile::open(&file, For::Writing, None).unwrap();
        let mut row = Vec::new();
        mvcc::KeyValue { key: b"k", value: &[7; 3000], ..Default::default() }.encode(&mut row);
        let revisions = (2..14).map(|main| Revision::new(main, 0));
        revisions
            .clone()
            .for_each(|at| db.apply(&Write::put(bucket::KEY, at.encode().to_vec(), row.clone())).unwrap());
        let mut rows_after = |write: Write| {
            db.apply(&write).unwrap();
            db.commit().unwrap();
            let mut rows = 0;
            check(&file, Digest::IfPresent, None, &mut |_| rows += 1).map(|_| rows)
        };
        let repeated = revisions.map(|at| (at.encode_tombstone().to_vec(), row.clone(), "is repeated"));
        let others = [
            (b"name".to_vec(), row.clone(), "is not a revision"),
            (Revision::new(5, 1).encode().to_vec(), vec![0xff], "5.1 cannot be read"),
        ];
        for (key, value, what) in repeated.chain(others) {
            let found = rows_after(Write::put(bucket::KEY, key.clone(), value)).unwrap_err();
            assert!(found.text.contains(what), "{found}");
            assert_eq!(rows_after(Write::delete(bucket::KEY, key)), Ok(12));
        }
    }
}
