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
//!
//! # The core
//!
//! `node::core::Core` passes each input to the structs that own the state, and has little state of its own. Each
//! owner has its own file, takes what it needs as arguments, and returns effects or puts answers into the `outbox`;
//! none of them knows `Core`.
//!
//! | input | files with methods of `Core` | owners |
//! |---|---|---|
//! | a client's write | `core` | `identity`, `proposals` |
//! | any other call | `calls`, `read` | `identity`, `proposals`, `barrier`, `large_reads`, `leases`, `watches` |
//! | a raft message, a completed log write | `raft` | `log_thread::Journal`, `leadership`, `apply_queue` |
//! | a committed entry | `apply` | `state::State`, `compaction`, `membership` |
//! | a report of the backend or reader thread | `workers` | `persist`, `compaction`, `watches` |
//! | a leader's snapshot | `install` | all |
//!
//! # Paths
//!
//! - A put is refused before it is proposed if the disk is full, the quota is used up, or too many requests are
//!   waiting. Permissions are checked when the put is applied. Its changes are committed to the backend later, in a
//!   batch with others (`core/persist.rs`): when writes pause, or the batch is full or almost a second old.
//! - Entries are applied in groups. Before each group, the leaf nodes that it needs from the key index are
//!   prefetched into the CPU cache (`State::prefetch`).
//! - The rows of a range come from a pinned `bolt` snapshot, or from memory when they are not committed yet. A
//!   large range is listed a slice at a time (`core/large_reads.rs`), and sorted on the reader thread
//!   (`docs/limits.md`).
//! - An entry that deletes or compares many keys, or needs a row from the disk, is applied a part at a time
//!   (`state/src/partial.rs`). The parts are written at the next revision, which stays invisible to readers until
//!   the last part is applied. Until then, later entries wait, and nothing is committed to the backend.
//! - A transaction or a deletion is applied first, and the rows for its reply are listed afterwards, from the state
//!   that each operation saw (`state/src/unread.rs`). They are streamed like those of a range. Watch responses for
//!   a large revision are built in parts (`watch/src/hub/large.rs`).
//! - For watchers that are behind, the reader thread reads history in bounded steps.
//! - A stream can ask to receive its events in batches, as backups do. Its watchers then fall behind on purpose,
//!   and catch up at intervals (`watch::hub::gather`).
//! - A linearizable read needs a quorum that confirms the leader. With three voters, the requesting follower and
//!   the leader already form a quorum, so a follower's read needs no heartbeats.
//! - The leader answers a keepalive immediately if a quorum has recently confirmed its leadership, and otherwise
//!   after the read barrier.
//! - A keepalive needs a log entry only if the lease has a checkpoint; that entry clears the checkpoint.
//! - A follower forwards a keepalive to the leader over the peer port: `rpc::MemberClient` → `peer::Questions` →
//!   the leader's HTTP endpoints for peers. An expired lease is revoked by a proposal of the leader.
//! - **a lost leader**: `peer` reports refused connections, `core/silence.rs` measures how long the leader has been
//!   silent → `core/succession.rs` lets the followers campaign one after another → `core/proposals/fate.rs`
//!   proposes lost writes again. `core/outage.rs` reports it if no leader is elected (`docs/failover.md`).
//! - **a broken connection to the leader**: `core/proposals/receipts.rs` finds the writes that have not arrived.
//! - **a slow reader**: `core/ranges.rs` detaches its rows from the key index when a compaction waits for it →
//!   `core/loans.rs` recalls its snapshot if writes need the pages.
//! - **the identity of a founding**: `boot/claim.rs` → `core/founding.rs` → `peer`, which refuses other foundings.
//! - **the choice of the leader**: `peer` measures round trips and exchanges each member's [`Standing`] →
//!   `core/ranking.rs` orders the successors → `core/preference.rs` hands over to a better member (`docs/two-sites.md`).
//! - **a start on damaged files**: `node::boot::repair` determines which data is lost and requests it through
//!   `node::Donors`. `peer::RepairSource` implements that trait, and `peer::Donor` serves the data on the other
//!   members, once they know that the caller is a member (`peer::confirm`). Repairs run only at a start: when a
//!   running member reads damaged data, it stops, and `mainstay_server::lifecycle` starts it again.
//! - **start**: `node::boot`: lock, WAL, db, checks of every directory invariant, then raft.
//! - **a checkpoint of the key index**: `core/checkpoints.rs` lets `mvcc::Checkpoint` list the index in slices → the
//!   backend thread writes them (`checkpoint_files`), and names the file in a commit → a start loads it.
//! - **encryption at rest**: `node::open_disk` attaches the unwrapped key ring to the disk, where `wal`, `bolt` and
//!   `peer` find it. A rotation begins with `cipher::Keys::rotate`; `core/rotation.rs` then has the backend thread
//!   rewrite old pages, and the log thread remove old segments. `node::boot::convert` converts a stopped member.

pub mod api;
mod backend_thread;
mod boot;
mod boot_error;
mod certain;
mod checkpoint_files;
mod clock;
mod config;
mod core;
mod database_facts;
mod displaced;
mod donation;
mod donors;
mod file_size;
mod fingerprint;
mod founding_id;
mod inbox;
mod lease_owners;
mod log_samples;
mod log_thread;
mod memory_shares;
mod reader_thread;
mod received;
mod release;
pub mod replace;
mod space;
mod standing;
pub mod stepping;
mod sync;
mod worker;

pub use api::SnapshotImage;
pub use api::events::Events;
pub use api::peers::{Alone, BatchPermit, PeerAddress, PeerInput, Peers};
pub use api::{
    Answered, AuthCall, AuthReply, Authenticated, Caller, Claims, Credentials, Error, Login, LoginClaim,
    NodeHandle, Outage, Outages, Port, RangeReply, RangeStream, Signal, SlowWatcher, StreamedReply, Subject,
    Summary, WatchFrame, WatchInput, WatchOutput,
};
pub use auth::{PasswordDigest, ROOT, Rejection as AuthRejection};
pub use boot::{
    Conversion, Repairs, RunningMember, check_founding, disable_encryption, enable_encryption, is_new,
    open_disk, plaintext_files, start, start_among,
};
pub use boot_error::BootError;
pub use certain::certain_index;
pub use cluster::{DowngradeRejection, Rejection as ClusterRejection};
pub use config::{AutoCompaction, Config, QUOTA_BYTES_DEFAULT, RunningCluster, TokenKind};
pub use database_facts::DbFacts;
pub use displaced::displaced_file;
pub use donation::find_entries;
pub use donors::{Donors, EntryName, RepairRequest};
pub use founding_id::{FoundingClaim, FoundingId, Origin};
pub use lease::LeaseError;
pub use log_samples::LogSamples;
pub use memory_shares::MemoryShares;
pub use mvcc::{KvHash, Totals};
pub use quota::{Breakdown, Report as QuotaReport};
pub use received::check_received;
pub use release::Release;
pub use standing::Standing;
pub use state::{Limits as WorkLimits, Rejection, is_read_only};

/// The version of etcd whose API, protocols and file formats this implements.
pub const SERVER_VERSION: &str = Release::V3_7.text();

/// Whether these are valid peer URLs for a member.
pub fn are_peer_urls(urls: &[String]) -> bool {
    cluster::parse_urls(urls).is_ok()
}
