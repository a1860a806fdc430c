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
//!
//! # Paths
//!
//! - **backup**: `mainstay_server::backups`, or `mainstay backup run` → `backup::run`: a lock in the cluster, a
//!   watch over all keys for deltas, the `Snapshot` call for full backups → `Target`, a folder or a bucket.
//!   `backup::restore` builds a database from a full backup and deltas; `decide::later` says which keys the later
//!   changes take out or carry forward; `snapshots::NewMember` makes the directory, and `Restored::check` opens it.
//!   `decide::jump` gives every new cluster its first revision. A loss that a restore can see is a `RestoreDoubt`.
//! - **the past**: `backup::past` walks over the full backup and the deltas of a moment, and keeps the wanted keys.
//!   `backup::history` scans full backups and deltas for the versions of some keys, and builds nothing.
//! - **undo**: `backup::undo` compares such a state, or one from the cluster's own history, with the cluster, lists the
//!   differences in a journal, and writes them by compare-and-put. `undo::deletions` finds the deletions in a history.
//! - **"can I restore?"**: `backup::Inspector` lists and reads a backup target → `decide::coverage` computes the
//!   answer. `run::monitor` does that at intervals, and restarts the backup writer if backup data was lost.
//!   `mainstay_server::backups::known` keeps the last answer for the metrics, the page, and `/mainstay/backup`,
//!   which `status`, `doctor` and `fleet` read. `MemberAnswer::of_cluster` lets the other members confirm the
//!   writer's answer. An error of the location travels with the answer as an `Obstacle`, and chooses the advice.
//! - **whose backup?**: `belonging` decides for writers, for commands and for a recovery. Restored clusters write
//!   beside the original; `decide::catalogue::succession` says which of them readers see, and which is confirmed.
//! - **one history**: `decide::chain` links each object to the revisions before it, and `decide::fork` finds objects
//!   that disagree. `belonging::rival` refuses a second live writer. `decide::memory` compares the location with what the
//!   cluster remembers of it.

mod age;
mod archive;
mod belonging;
mod database;
mod decide;
mod doubt;
mod error;
mod full;
#[doc(hidden)]
pub mod fuzzing;
pub mod history;
mod inspect;
mod location;
pub mod past;
mod plaintext;
mod private;
mod restore;
mod run;
pub mod simulated;
#[cfg(test)]
mod situations;
mod source;
mod spill;
mod task;
pub mod undo;
mod writers;

pub use age::{Identity, Recipient};
pub use archive::{Archive, Found, confirm_successor};
pub use belonging::{Belonging, Beyond, Survived, belonging, is_owned};
pub use decide::{
    catalogue::{
        Catalogue, Drill, FORMAT, Full, History, Horizon, LookAhead, Plan, Pruning, Seal, State, UsersDelta,
    },
    chain::Link,
    coverage::{Coverage, Expected, Gap, MemberAnswer, Range, Summary, Verdict},
    delta::{HashRecord, Moments, Record, Row, Rows, read as read_delta},
    fork::Fork,
    jump::raised_revision,
    later::Fate,
    names::Lineage,
    obstacle::{Cause, Obstacle},
    retention::Retention,
    schedule::Schedule,
    time::Time,
};
pub use doubt::RestoreDoubt;
pub use error::{Error, Result};
pub use inspect::{Depth, Inspection, Inspector};
pub use location::{Access, Doubt, Packing, Target};
pub use restore::{
    Amendment, Restore, Restored, SnapshotRestore, Until, UsersChoice, restore, restore_snapshot,
};
pub use run::{Event, MemberDatabase, Report, Settings, locations, now, run};
pub use source::now as clock;
pub use spill::{Spill, Spilled};
pub use writers::Writers;
