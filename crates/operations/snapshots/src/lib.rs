//! Snapshot and database files on this machine: opens and checks them, and builds a member's data directory from them.
//!
//! Backups and the commands of `etcdutl` share this crate. Errors have etcdutl's texts. Nothing here starts a member,
//! so the tests that start a member from restored files are in `etcdutl`.

mod background;
pub mod dbfile;
pub mod digest;
mod failure;
pub mod intact;
pub mod keys;
pub mod kind;
pub mod ledger;
mod local;
pub mod logs;
pub mod progress;
pub mod restore;
pub mod small_state;
mod staging;
mod uses;
pub mod walk;

pub use failure::{Code, Failure};
pub use keys::Key;
pub use local::{LocalFile, Stream};
pub use restore::NewMember;
pub use staging::StagingDir;
pub use uses::Uses;
