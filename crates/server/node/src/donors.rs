//! Fetches a member's lost data from its peers before the member starts, and supplies data to peers that have
//! lost theirs.
//!
//! No decision is made here: `wal::mend` checks that the fetched entries reproduce the lost bytes exactly,
//! and `boot::repair` checks that a fetched database is complete and that the log can continue from it.

use std::{fmt, path::Path};

use types::{ClusterId, MemberId, raft::Entry};

/// Identifies an entry. Two entries of a cluster with the same index and term are equal (raft's log matching
/// property).
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct EntryName {
    /// Its index in the log.
    pub index: u64,
    /// The term it was proposed in.
    pub term: u64,
}

impl EntryName {
    /// The index and term of an entry.
    pub fn of(entry: &Entry) -> EntryName {
        EntryName { index: entry.index, term: entry.term }
    }
}

/// A member that needs repair, and the members that it may ask.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct RepairRequest {
    /// The cluster of all these members.
    pub cluster: ClusterId,
    /// The member that asks.
    pub member: MemberId,
    /// Its founding. Members of another one give it no data.
    pub founding: Option<crate::founding_id::FoundingId>,
    /// Peer URLs of other members, from the readable part of this member's files. Some may be outdated.
    pub urls: Vec<String>,
}

/// Access to other members before this one starts.
pub trait Donors: fmt::Debug + Send + Sync {
    /// Fetches the entries in `named` that any member has, in any order.
    ///
    /// # Errors
    /// When no member could be asked. The text lists each attempt with its error.
    fn entries(&self, request: &RepairRequest, named: &[EntryName]) -> Result<Vec<Entry>, String>;

    /// Writes databases of other members to `to`, one after the other, until `judge` accepts one. That file
    /// is kept and synced; refused ones are removed.
    ///
    /// # Errors
    /// When none was accepted. The text lists each attempt with its error.
    fn database(
        &self,
        request: &RepairRequest,
        to: &Path,
        judge: &mut dyn FnMut() -> Result<(), String>,
    ) -> Result<(), String>;

    /// The voters, as reported by the cluster members that answer immediately.
    fn voters(&self, _request: &RepairRequest) -> Vec<MemberId> {
        Vec::new()
    }

    /// The URL of a member whose cluster was restored or recovered from the cluster in the request.
    fn successor(&self, _request: &RepairRequest) -> Option<String> {
        None
    }
}
