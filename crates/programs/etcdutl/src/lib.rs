//! Offline tools for the files of a member that is not running.
//!
//! There are four command lines:
//! - [`run`] is etcdutl, with the output, exit codes and files of version 3.7.5.
//! - `etcdutl bbolt ...` contains the read-only commands of bbolt's tool.
//! - [`migrate_check`] reports what a data directory or snapshot contains, and what may surprise the operator
//!   when another server uses it.
//! - `mainstay repair` reports what a damaged data directory has lost.
//!
//! They are built on the crate `snapshots`.
//!
//! Some commands of upstream's etcdutl write to files that they should only read, or write before all checks are done.
//! Here, read commands never write, and the other commands write only after all checks have passed
//! (contract/deviations.tsv).
//!
//! # Paths
//!
//! - **a lost majority** (`mainstay recover`): `cli` chooses among the directories that `etcdutl::Survivor` reads;
//!   `etcdutl::Renewal` applies the rest of the log to a copy of the database and creates a new cluster from that
//!   copy.

mod bbolt;
mod cli;
mod data_dir;
mod defrag;
mod flag;
mod hashkv;
mod loss;
mod migrate;
mod print;
mod report;
mod survivor;
#[cfg(test)]
mod tests;

pub use cli::{check_words, database_problems, migrate_check, repair, run, run_bbolt};
pub use data_dir::{Conversion, convert, plaintext_files, stored_status};
pub use report::{release_for_users, version_warning};
pub use snapshots::{Code, Failure};
pub use survivor::{Backups, Peer, Renewal, Survivor, are_alike};
