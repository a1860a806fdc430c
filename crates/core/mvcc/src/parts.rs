//! Write transactions in parts, with other work in between.
//!
//! All changes of a transaction have the next main revision, but while it is paused, the store has its old revision.
//! So reads, hashes and history do not see the changes, just as a read at an older revision does not see later changes.

use crate::{
    Store,
    txn::{Paused, WriteTxn},
};

impl Store {
    /// Prepares a transaction of about `count` changes, for [`Store::resume`].
    pub fn begin_parts(&mut self, count: usize) -> Paused {
        self.outbox.reserve(count);
        Paused { main: self.revision + 1, changes: Vec::with_capacity(count) }
    }

    /// Continues a transaction until [`WriteTxn::pause`] or [`WriteTxn::finish`].
    ///
    /// # Panics
    /// Panics if something else was written since the transaction began.
    pub fn resume(&mut self, paused: Paused) -> WriteTxn<'_> {
        let Paused { main, changes } = paused;
        assert_eq!(main, self.revision + 1, "nothing else is written while a transaction is paused");
        if !changes.is_empty() {
            self.revision = main;
        }
        WriteTxn::resume(self, main, changes)
    }
}
