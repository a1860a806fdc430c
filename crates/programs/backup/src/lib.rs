//! Backup and restore of clusters that serve etcd's v3 API.
//!
//! A *full backup* is the snapshot that a member's `Snapshot` call sends, so every version of etcdutl can read it.
//! Between full backups, a watch over all keys provides *deltas*: complete revisions with their rows as members store
//! them (docs/format/backup.md). Together they can restore any revision and any point in time in the period for which
//! deltas are kept.
//!
//! [`run`] backs up continuously, [`now`] takes one full backup, [`restore`] creates a data directory, and [`Archive`]
//! lists the contents of a backup. [`Inspector`] answers whether it can be restored. All decisions are made in
//! `decide`, which uses no files, sockets or clocks.

mod age;
mod archive;
mod database;
mod decide;
mod error;
mod full;
#[doc(hidden)]
pub mod fuzzing;
mod inspect;
mod restore;
mod run;
pub mod simulated;
mod source;
mod target;
pub mod undo;

pub use age::{Identity, Recipient};
pub use archive::{Archive, Found};
pub use decide::{
    catalogue::{Catalogue, Drill, FORMAT, Full, History, Plan, Pruning, Seal, State},
    coverage::{Coverage, Expected, Gap, MemberAnswer, Range, Summary, Verdict},
    delta::{HashRecord, Moments, Record, Row, Rows, read as read_delta},
    names::Lineage,
    retention::Retention,
    schedule::Schedule,
    time::Time,
};
pub use error::{Error, Result};
pub use inspect::{Depth, Inspection, Inspector};
pub use restore::{Restore, Restored, Until, restore};
pub use run::{Event, Report, Settings, now, run};
pub use source::now as clock;
pub use target::{Access, Packing, Target};
