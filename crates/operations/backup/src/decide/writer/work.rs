//! What a writer and its caller tell each other.

use types::ClusterId;

use crate::decide::{
    catalogue::{Full, State},
    jobs::Job,
    names::Lineage,
    schedule::Schedule,
    time::Time,
    users::UsersVersion,
};

/// Milliseconds of a monotonic clock.
pub type Millis = u64;

/// The state with which a writer begins.
#[derive(Clone, Debug)]
pub struct Begin {
    /// The lineage that it continues or begins.
    pub lineage: Lineage,
    /// The first revision that it will receive.
    pub next: i64,
    /// The last full backup of the lineage before `next`.
    pub full: Option<Full>,
    /// Whether to take a full backup immediately, because objects were lost, or are encrypted to other keys.
    pub repairs: bool,
    /// The progress that the previous writer recorded last.
    pub state: Option<State>,
    /// When full backups are taken.
    pub schedule: Schedule,
    /// How often a member's hash is recorded, which requires the member to read all keys.
    pub check_every: Millis,
    /// The current time.
    pub time: Time,
}

/// Work for the caller. Items must be started in the order in which they are returned, and may run in parallel.
#[derive(Debug)]
pub enum Work {
    /// Ask the cluster for its state.
    Ask(Question),
    /// Write an object. No other object may be written until this write has finished.
    Store(Job),
    /// Take a full backup, with this value for [`Seal::follows`](crate::Seal::follows).
    Full(Option<(i64, i64)>),
    /// Have a member hash all changes up to a revision.
    Hash(i64),
    /// Remove the objects that the retention policy does not keep.
    Prune,
    /// Reopen the watch at another member, because the current member is not sending anything.
    Reopen,
    /// Reports that the cluster's state at this time and revision is now stored.
    Safe(Time, i64),
}

/// A request for the state of the cluster.
#[derive(Clone, Debug)]
pub struct Question {
    /// The first revision that had not been received when the question was asked.
    pub next: i64,
    /// Leases whose TTL is needed.
    pub leases: Vec<i64>,
    /// Whether the version of users must be read even if the cluster seems idle.
    pub with_users: bool,
}

/// The state of the cluster.
#[derive(Clone, Debug)]
pub struct Answer {
    /// A time taken after the answer arrived, so the revision existed at that time.
    pub time: Time,
    /// Its newest revision, from a linearizable read.
    pub revision: i64,
    /// The id of the cluster.
    pub cluster: ClusterId,
    /// Copied from the question.
    pub next: i64,
    /// Leases with their granted TTL in seconds.
    pub leases: Vec<(i64, i64)>,
    /// The version of users. It is read after the revision, so it reflects every change to users before that revision.
    pub users: Option<UsersVersion>,
}
