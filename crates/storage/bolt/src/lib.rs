//! A new implementation of bbolt's file format. This crate and etcd can open each other's files.
//!
//! A file contains named buckets of ordered keys. Each bucket is a B+tree of pages. There is one writer,
//! [`Db`]. It applies changes to tree nodes in memory ([`Db::apply`]), and from time to time writes all of
//! them as one new state ([`Db::commit`]). Pages are never changed in place. New pages are written to unused
//! positions, and finally one of the two meta pages is overwritten to refer to the new root. Readers have a
//! [`Snapshot`] of a committed state. Its pages are kept until the last clone is dropped, so readers and the
//! writer never wait for each other. Pages are read through a cache of limited size; the file is not mapped
//! into memory.
//!
//! - `format`, `meta`, `page`: the bytes (docs/format/bolt.md).
//! - `store`, `cache`, `branches`, `snapshot`, `cursor`: reading. Every page is checked once, when it is read
//!   from disk. `leaf_sums` lets a hash skip leaves.
//! - `node`, `tree`: changing. Ascending keys are appended without a search and fill pages completely, which
//!   makes etcd's `key` bucket about as cheap as a log.
//! - `settle`, `spill`, `commit`: writing. `space` tracks which pages may be reused, and `shrink` makes the
//!   file smaller.
//! - `sums`, `side`: a checksum for every page, in a separate file, because bbolt has none. Free pages have no
//!   checksum, so that file also lists them.
//! - `page_file`: the file itself, which is encrypted if the disk carries keys. `reencrypt` re-encrypts it
//!   with a new key.
//! - `inspect`, `inspect_pages`: tools for examining any bbolt file, including nested buckets and single
//!   pages.
//! - `open`, `walk`: finding the state and the free pages of any file. `check` verifies a whole file, and
//!   `check::sweep` does so in the order of the file.
//!
//! Intentionally missing: bbolt's freelist page (etcd writes none either),
//! changes of nested buckets (they are preserved), and several writers. This crate does not know the meaning
//! of keys.
#![cfg_attr(not(test), deny(clippy::disallowed_methods, clippy::disallowed_types))]

mod branches;
mod cache;
mod check;
mod commit;
mod cursor;
mod db;
mod error;
mod feed;
mod format;
mod gaps;
mod group;
mod image;
mod inspect;
mod inspect_pages;
mod leaf_sums;
mod meta;
mod node;
mod open;
mod page;
mod page_file;
mod settle;
mod side;
mod snapshot;
mod space;
mod spill;
mod store;
mod sums;
mod tree;
mod walk;

pub use check::sweep::{ByteSink, Layout, SweptEntry, sweep};
pub use check::{Problem, check, check_file, check_from, check_metas};
pub use cursor::{Cursor, EntryRef, Scan};
pub use db::reencrypt::Reencryption;
pub use db::shrink::Shrink;
pub use db::{CommitStats, Db, Lock, Options};
pub use error::BoltError;
pub use feed::{Feed, Feeder};
pub use gaps::{Gap, gaps};
pub use group::{GROUP_KEYS_MAX, Group};
pub use image::Image;
pub use inspect::{Bucket, BucketStats, Element, Elements, UnusedPages};
pub use inspect_pages::{BranchItem, LeafItem, MetaFields, PageKind, Pages, RawPage};
pub use leaf_sums::LeafSum;
pub use meta::Note;
pub use side::FILE_NAME as SUMS_FILE_NAME;
pub use snapshot::Snapshot;
/// A change of one key, for [`Db::apply`].
pub use types::Write as Op;
