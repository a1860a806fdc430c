//! A consistent image of the backend file, for snapshots.

use bolt::Image;
use mvcc::{Lender, Loan};

use crate::api::Error;

/// The whole file as of one backend commit, not affected by later writes. While it exists, the pages of that
/// commit are not reused, so the file may grow.
pub struct SnapshotImage {
    image: Loan<Image>,
    len: u64,
    version: String,
}

impl std::fmt::Debug for SnapshotImage {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "SnapshotImage({} bytes)", self.len())
    }
}

impl SnapshotImage {
    pub(crate) fn new(image: Image, version: String) -> SnapshotImage {
        SnapshotImage { len: image.len(), image: Loan::new(image.into()), version }
    }

    pub(crate) fn lender(&self) -> Lender {
        self.image.lender()
    }

    /// Length in bytes.
    pub fn len(&self) -> u64 {
        self.len
    }

    /// Always `false`: a file has at least its meta pages.
    pub fn is_empty(&self) -> bool {
        self.len() == 0
    }

    /// The storage version, `X.Y.0`; empty before 3.6.
    pub fn version(&self) -> &str {
        &self.version
    }

    /// Reads from `offset` into `buf`; fills it except at the end of the file. Blocks.
    ///
    /// # Errors
    /// `Storage` when the file cannot be read or fails its checksum; `SnapshotRecalled`.
    pub fn read_at(&self, offset: u64, buf: &mut [u8]) -> Result<usize, Error> {
        let image = self.image.get().ok_or(Error::SnapshotRecalled)?;
        image.read_at(offset, buf).map_err(|e| Error::Storage(e.to_string()))
    }
}
