//! etcd's write-ahead log and `.snap` files.
//!
//! The log consists of segments in `member/wal`. A segment consists of frames, and each frame contains a
//! `walpb.Record`: an entry, a hard state or a snapshot record. Each segment begins with a checksum and the
//! metadata (docs/format/wal.md describes every byte). A running checksum covers the data of all records,
//! across segments.
//!
//! Each call of [`Wal::append`] writes one batch, and [`Wal::sync`] calls `fdatasync`
//! once. Every batch ends with a hard state, and no batch begins before the previous one with entries or a vote
//! is durable. Because of this order, a reader can distinguish two kinds of faults at the end of a log:
//!
//! - **torn**: the power failed during a write. That batch was never acknowledged, so it is removed, and the
//!   log is usable.
//! - **damaged**: synced records are unreadable or missing. They may have been acknowledged, so nothing is
//!   removed. Opening the log fails, with a description of what is lost.
//!
//! etcd reads a length word of zero as the end of the log, and so treats many kinds of damage as a torn write.
//! Mainstay also searches for later records after the invalid frame, checks whether the frame looks like an
//! interrupted write, and has a side file that lists every synced record with a checksum of its whole frame
//! (`tail`, `side`).
//!
//! Reading is one pass over all segments, beginning with the oldest (`walk`). It verifies everything and
//! passes the records to `collect`, which determines the state from which raft starts. After a failed write
//! or sync the log is poisoned, and the process must exit.
//!
//! If the side file still lists the lost records of a damaged log, the log can be repaired byte by byte with
//! the same entries from other members ([`mend`]). Otherwise tools can read what is left of it ([`salvage`]).
//! A [`Cursor`] reads a log while it is written.
//!
//! If the disk carries keys, the payload of entries is encrypted, and all content is authenticated
//! (`encryption`, `rotate`, `guard`; docs/format/encryption.md).
//!
//! This crate does not handle threads (the [`SegmentPreparer`] runs on a thread of the caller), clocks, retries of
//! failed syncs, or fetching entries from other members.
#![cfg_attr(not(test), deny(clippy::disallowed_methods, clippy::disallowed_types))]

mod ahead;
mod collect;
mod cursor;
mod encryption;
mod error;
mod frame;
mod guard;
pub mod limits;
mod mend;
mod name;
mod next;
mod open;
mod options;
mod prepare;
mod purge;
mod record;
mod rotate;
mod salvage;
mod side;
pub mod snap;
mod tail;
mod wal;
mod walk;
mod window;

pub use collect::{Payloads, Recovered, Report, TornTail};
pub use cursor::Cursor;
pub use error::{DamageCause, LostRecord, WalError};
pub use frame::RecordKind;
pub use guard::set_guard;
pub use mend::{Spare, mend};
pub use name::SegmentName;
pub use open::{read, read_keeping, scan};
pub use options::WalOptions;
pub use prepare::SegmentPreparer;
pub use purge::Retired;
pub use record::{Metadata, Record, SnapshotRecord};
pub use rotate::OldSegments;
pub use salvage::{Salvaged, salvage};
pub use wal::Wal;
pub use wal::cut::exists;
pub use wal::side_sync::SideSync;
pub use walk::Located;

/// The log runs on its own thread, and its segments are created and removed on a different thread.
const _: fn() = || {
    fn can_move<T: Send>() {}
    can_move::<Wal>();
    can_move::<SegmentPreparer>();
    can_move::<Retired>();
};
