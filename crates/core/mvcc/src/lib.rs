//! A multi-version key-value store over the `key` bucket.
//!
//! Every change of a key is stored as a *row*: the encoded `mvccpb.KeyValue`, with its revision
//! ([`types::Revision`]) as the storage key. Rows are never modified. The backend stores them in revision
//! order. This crate keeps the *key index* in memory, which maps each key to its revisions, and decides which
//! rows are written and deleted.
//!
//! It does not write to disk itself. Changes, and the deletes of compaction, become *ops*
//! ([`Store::take_ops`]), which another thread applies to the backend. Until that thread reports that they
//! are in a snapshot ([`Store::committed`]), the rows are read from memory. Changes that are lost in a crash
//! are replayed from the log. So the content of a store depends only on the requests applied to it, and is
//! equal on every member.
//!
//! Because rows never change, a range at a fixed revision does not change either, until it is compacted. So
//! reads can run outside of the thread that owns the store: [`Rows`], [`History`] and [`HashJob`] have a
//! snapshot of the backend and the few rows that it lacks. A [`Walk`] reads a long range in slices, protected
//! by a [`Pin`].
//!
//! The modules, from the top down: opening (`restore`, `checkpoint`), compaction (`compact`), hashes (`hash`), history (`history`),
//! writes (`parts`, `txn`) and reads (`rows`, `read`, `usage`) work on the [`Store`] (`store`). It owns the index (`index`: a
//! counted B+tree of packed leaves, and the older changes), the operations that are not written yet (`outbox`), `pins`
//! and `compactions`. `row` has the format of rows.
//!
//! Not here: requests with their compares and limits (`state`), leases, watches, permissions, the log.
#![cfg_attr(not(test), deny(clippy::disallowed_methods, clippy::disallowed_types))]

mod change;
mod checkpoint;
mod compact;
mod compactions;
mod error;
mod hash;
mod history;
mod index;
pub mod limits;
mod loan;
mod outbox;
mod parts;
mod pins;
mod read;
mod restore;
mod revision_set;
mod row;
mod rows;
mod store;
mod stored;
mod txn;
mod usage;
mod varint;

#[cfg(test)]
mod tests;

pub use change::{Change, ChangeKind, RowRef};
pub use checkpoint::{Checkpoint, CheckpointName, CheckpointStep, Frame};
pub use compact::CompactStep;
pub use compactions::KvHash;
pub use error::{Corruption, MvccError};
pub use hash::{HashAll, HashJob, HashKv, HashPlan, HashStep, hash_all};
pub use history::{History, HistoryRow};
pub use index::{At, Totals, Usage};
pub use loan::{Lender, Loan};
pub use outbox::Released;
pub use pins::Pin;
pub use read::{Keys, Listing, Walk};
pub use restore::Restored;
pub use row::{KeyValue, framed_len, stored_len};
pub use rows::Rows;
pub use store::Store;
pub use txn::{Paused, WriteTxn};
