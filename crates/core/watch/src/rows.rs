//! The hub's access to previous pairs in the store.

use bytes::Bytes;
use mvcc::{MvccError, RowRef, Store};

/// The part of the store that the hub uses directly: pairs before a change. Tests use a naive implementation.
pub trait PrevRows {
    /// The position of the last pair of `key` before revision `before_main`. Uses only memory.
    fn prev(&self, key: &[u8], before_main: i64) -> Option<RowRef>;

    /// Reads the encoded `KeyValue` of such a pair, or returns `None` instead of waiting for the disk. The hub uses it
    /// for only a few rows ([`crate::Limits::prev_rows_inline_max`]); another thread reads the rest.
    ///
    /// # Errors
    /// Returns `Compacted` if the pair no longer exists. After other errors, the store can no longer be
    /// trusted.
    fn fetch(&self, row: &RowRef) -> Result<Option<Bytes>, MvccError>;
}

impl PrevRows for Store {
    fn prev(&self, key: &[u8], before_main: i64) -> Option<RowRef> {
        Store::prev(self, key, before_main)
    }

    fn fetch(&self, row: &RowRef) -> Result<Option<Bytes>, MvccError> {
        self.fetch_cached(row)
    }
}
