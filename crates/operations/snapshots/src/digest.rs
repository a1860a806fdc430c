//! The SHA-256 at the end of a snapshot file.

use std::{io, path::Path, sync::Arc};

use crypto::digest::Context;
use golang::{byte_list, path_error};
use vfs::{File, OpenMode};

use crate::{
    dbfile::{self, For},
    failure::Failure,
    local::LocalFile,
};

/// Length of the digest in bytes.
pub const DIGEST_LEN: u64 = 32;
/// Size of a sector in bytes. A snapshot from a server consists of whole sectors, followed by the digest.
const SECTOR: u64 = 512;
/// Number of bytes per read.
const PIECE: usize = 256 << 10;

/// An open snapshot file.
pub struct SnapshotFile {
    contents: Contents,
    /// Length of the database, in bytes.
    pub db_len: u64,
    /// Whether a digest follows the database.
    pub has_digest: bool,
}

/// The source of a snapshot file's bytes.
enum Contents {
    File(Arc<dyn File>),
    Image(Box<bolt::Image>),
}

impl Contents {
    fn read_exact_at(&self, buffer: &mut [u8], at: u64) -> io::Result<()> {
        match self {
            Contents::File(file) => file.read_exact_at(buffer, at),
            Contents::Image(image) => image.read_at(at, buffer).map(drop).map_err(io::Error::other),
        }
    }
}

impl SnapshotFile {
    /// Opens a file to restore from. In a member's encrypted database, only the pages in use are read, because a
    /// crash can leave the other pages unreadable.
    ///
    /// # Errors
    /// As [`SnapshotFile::open`].
    pub fn open_to_restore(snapshot: &LocalFile) -> Result<SnapshotFile, Failure> {
        if snapshot.is_clear() {
            return SnapshotFile::open(snapshot);
        }
        let image = dbfile::open(snapshot, For::ReadingCopy, None)?.snapshot().image();
        Ok(SnapshotFile { db_len: image.len(), has_digest: false, contents: Contents::Image(image.into()) })
    }

    /// Opens a snapshot file.
    ///
    /// # Errors
    /// With Go's message. A file shorter than a digest is refused.
    pub fn open(snapshot: &LocalFile) -> Result<SnapshotFile, Failure> {
        let path = &snapshot.path;
        let failed = |doing| move |e: io::Error| Failure::new(path_error(doing, path, &e));
        let file = snapshot.open_as(OpenMode::Read).map_err(failed("open"))?;
        if path.is_dir() {
            return Err(Failure::new(format!("read {}: is a directory", path.display())));
        }
        let len = file.len().map_err(failed("stat"))?;
        if len < DIGEST_LEN {
            return Err(Failure::new(format!("seek {}: invalid argument", path.display())));
        }
        let has_digest = len % SECTOR == DIGEST_LEN;
        let db_len = if has_digest { len - DIGEST_LEN } else { len };
        Ok(SnapshotFile { contents: Contents::File(file), db_len, has_digest })
    }

    /// Reads the database from an offset on, and passes each chunk to `each`.
    ///
    /// # Errors
    /// When the file cannot be read, or `each` fails.
    pub(crate) fn read_db(
        &self,
        mut at: u64,
        mut each: impl FnMut(&[u8]) -> io::Result<()>,
    ) -> io::Result<()> {
        let mut piece = vec![0; PIECE];
        while at < self.db_len {
            let wanted = (self.db_len - at).min(PIECE as u64) as usize;
            self.contents.read_exact_at(&mut piece[..wanted], at)?;
            each(&piece[..wanted])?;
            at += wanted as u64;
        }
        Ok(())
    }

    /// Compares the stored digest with the hash of the database, and returns the digest.
    ///
    /// # Errors
    /// With etcdutl's message if they differ, or when the file cannot be read.
    pub(crate) fn compare(&self, path: &Path, hash: Context) -> Result<[u8; 32], Failure> {
        let mut found = [0; 32];
        found.copy_from_slice(hash.finish().as_ref());
        let mut expected = [0; 32];
        self.contents
            .read_exact_at(&mut expected, self.db_len)
            .map_err(|e| Failure::new(path_error("read", path, &e)))?;
        if found == expected {
            Ok(found)
        } else {
            Err(Failure::new(format!("expected sha256 {}, got {}", byte_list(&expected), byte_list(&found))))
        }
    }
}
