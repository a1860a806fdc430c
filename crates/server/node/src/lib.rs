//! Runs the deterministic core in threads, and connects it to the network threads.
//!
//! There are three main threads, and each is the only owner of its state:
//! - the *core thread* (`core`) runs consensus, apply, leases and watches over batches of inputs;
//! - the *log thread* (`log_thread`) appends batches to the WAL, with one `fdatasync` for all that have
//!   queued up;
//! - the *backend thread* (`backend_thread`) commits sealed batches of operations to the bbolt file.
//!
//! Each network thread has a [`Port`]. Requests go to the core's inbox in batches, and replies return to the
//! port's mailbox with one wake-up for all that are ready. A simulator runs the same workers without threads,
//! in steps that it chooses ([`stepping`]). Nothing here makes decisions about data; that is the task of
//! `state`, `consensus` and `watch`. Nothing here speaks a network protocol; that is the task of `serve` and
//! `rpc`.

pub mod api;
mod backend_thread;
mod boot;
mod clock;
mod config;
mod core;
mod database_facts;
mod donors;
mod file_size;
mod inbox;
mod input;
mod log_thread;
mod peers;
mod reader_thread;
mod received;
mod release;
pub mod replace;
mod space;
pub mod stepping;
mod worker;

pub use api::{
    Answered, AuthCall, AuthReply, Authenticated, Caller, Claims, Credentials, Error, Login, NodeHandle,
    Outage, Outages, Port, RangeReply, RangeStream, Signal, SlowWatcher, SnapshotImage, StreamedReply,
    Subject, Summary, WatchFrame, WatchInput, WatchOutput,
};
pub use auth::{ROOT, Rejection as AuthRejection};
pub use boot::{
    BootError, Conversion, Repairs, RunningMember, check_founding, disable_encryption, enable_encryption,
    is_new, open_disk, plaintext_files, start, start_among,
};
pub use cluster::{DowngradeRejection, Rejection as ClusterRejection};
pub use config::{AutoCompaction, Config, QUOTA_BYTES_DEFAULT, RunningCluster, TokenKind};
pub use core::{Cause, Event, EventKind, Events};
pub use database_facts::DbFacts;
pub use donors::{Donors, EntryName, RepairRequest, find_entries};
pub use lease::LeaseError;
pub use mvcc::{KvHash, Totals};
pub use peers::{Alone, PeerAddress, PeerInput, Peers, Turn};
pub use received::check_received;
pub use release::Release;
pub use state::{Limits as WorkLimits, Rejection, is_read_only};

/// The version of etcd whose API, protocols and file formats this implements.
pub const SERVER_VERSION: &str = Release::V3_7.text();

/// Whether these are valid peer URLs for a member.
pub fn are_peer_urls(urls: &[String]) -> bool {
    cluster::parse_urls(urls).is_ok()
}
