//! The replicated state machine.
//!
//! [`State::apply`] applies committed entries in order. For each it returns a reply or a [`Rejection`], the
//! changes for watchers, and further work for the caller. It never depends on the clock, the load or the disk
//! space, so it has the same result on every member. The changes are kept in memory (`mvcc`, `lease`, `auth`,
//! `cluster`, alarms) and collected as writes. [`State::seal`] returns these writes as one batch with the
//! consistent index. The caller can commit the batch at any later time, because the log provides durability.
//!
//! No call takes long. Small requests are executed in one call. Larger ones proceed in [`Step`]s, bounded by
//! [`Limits`]. Entries are applied in parts (`partial`), comparisons (`branches`) and lists (`listing`) are evaluated
//! in slices, and the rows of a reply are read after its entry is applied (`unread`). Disk reads and sorting are
//! [`Job`]s for another thread.
//!
//! Proposals, waiting for other members and tokens are outside of this crate. So are quotas: they are checked before an
//! entry is proposed, because the disk of one member must not affect the result of an entry.
#![cfg_attr(not(test), deny(clippy::disallowed_methods, clippy::disallowed_types))]

mod alarms;
mod applied;
mod apply;
mod authorize;
mod branches;
mod compare;
mod counts;
mod job;
mod kv;
mod limits;
mod listing;
mod open;
mod partial;
mod read;
mod rejection;
mod response;
mod row_options;
mod seal;
mod sort;
mod txn;
mod unread;
mod users;

use std::collections::VecDeque;

use alarms::Alarms;
use auth::Auth;
use bytes::Bytes;
use cluster::{Cluster, Version};
use lease::Leases;
use mvcc::Store;
use types::Write;

pub use applied::{Applied, AuthReply, Effect, PutReply, Reply};
pub use auth::{Authorized, Guarded, Subject};
pub use branches::Comparing;
pub use counts::Counts;
pub use job::{Job, Step};
pub use limits::Limits;
pub use listing::{Listing, RangeRest, Ranged};
pub use open::{OpenError, Settings};
pub use read::RangeRows;
pub use rejection::{Failure, Rejection};
pub use seal::{Mark, Sealed};
pub use txn::{ReadOnly, is_read_only, is_serializable};
pub use unread::{PartialReply, Unread};

/// The replicated state.
pub struct State {
    store: Store,
    leases: Leases,
    auth: Auth,
    cluster: Cluster,
    alarms: Alarms,
    settings: Settings,
    /// The index of the last applied entry.
    applied: u64,
    /// Term of that entry.
    term: u64,
    /// The storage version in the file, or the version that the next batch will write.
    storage_version: Option<Version>,
    /// Writes that are not in a batch yet, except the writes that `store` queues itself.
    writes: Vec<Write>,
    /// Whether the consistent index has changed since the last batch, because an entry was applied.
    touched: bool,
    /// The part of the next entry that is already applied, if the whole entry would take too long.
    partial: Option<Box<partial::Partial>>,
    limits: Limits,
    /// The memory budget for sorted lists.
    budget: limits::Budget,
    /// Batches that were not reported as committed, oldest first.
    sealed: VecDeque<seal::InFlight>,
    /// Number of the store's operations that are in batches.
    store_ops_sealed: u64,
    /// Number of the store's operations that are durable.
    store_ops_committed: u64,
    /// Number of the last batch.
    batch: u64,
    /// The last generated v2 membership, and the `Cluster` that it was generated from. Cached, because it rarely
    /// changes.
    membership: Option<(Cluster, Bytes)>,
    counts: Counts,
}

impl std::fmt::Debug for State {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("State")
            .field("applied", &self.applied)
            .field("term", &self.term)
            .finish_non_exhaustive()
    }
}

/// The result of a range request.
#[derive(Debug)]
pub struct RangeAnswer {
    /// The rows, most of which are not read yet.
    pub rows: RangeRows,
    /// Whether the limit has truncated the result.
    pub more: bool,
    /// Number of keys in the range at the requested revision, regardless of limit and filters.
    pub count: i64,
    /// The store's revision during the request.
    pub revision: i64,
    /// The rows after `rows`, in slices; `None` if there are none. Boxed, because nearly all
    /// answers are complete.
    pub rest: Option<Box<RangeRest>>,
}

impl State {
    /// Answers a range request from the current state without interruption; see [`State::begin_range`].
    ///
    /// # Errors
    /// Returns `Compacted` or `FutureRevision`, `OverBudget`, or a fatal error if the backend fails.
    pub fn range(&mut self, request: &proto::etcdserverpb::RangeRequest) -> Result<RangeAnswer, Failure> {
        match self.begin_range(request)? {
            Ranged::Answer(answer) => Ok(answer),
            Ranged::Listing(mut listing) => job::run_steps(|finished| self.list_on(&mut listing, finished)),
        }
    }

    /// Like [`State::range`], for a subsequent chunk of a range stream. The request has a limit and is in key order.
    /// [`RangeAnswer::count`] only counts the rows of this chunk.
    ///
    /// # Errors
    /// Like [`State::range`].
    pub fn range_chunk(
        &mut self,
        request: &proto::etcdserverpb::RangeRequest,
    ) -> Result<RangeAnswer, Failure> {
        self.counts.ranges += 1;
        let options = row_options::RowOptions::of(request);
        let range = types::KeyRange::new(request.key.clone(), request.range_end.clone());
        let listing = self.store.first_rows(&range, request.revision, options.rows_max(), options.keys())?;
        Ok(options.answer(&self.store, listing.rows, listing.count, self.store.revision()))
    }

    /// Sets how much work is done at a time.
    ///
    /// # Panics
    /// Panics if `limits` do not allow any progress.
    pub fn set_limits(&mut self, limits: Limits) {
        assert!(limits.slice_rows > 0 && limits.part_keys > 0, "a step must do something");
        self.limits = limits;
    }

    /// The counts since the state was opened.
    pub fn counts(&self) -> Counts {
        self.counts
    }

    /// The keys and their history.
    pub fn store(&self) -> &Store {
        &self.store
    }

    /// The keys and their history, for compactions and commits.
    pub fn store_mut(&mut self) -> &mut Store {
        &mut self.store
    }

    /// The leases.
    pub fn leases(&self) -> &Leases {
        &self.leases
    }

    /// Mutable access to the leases, for managing their deadlines. Deadlines exist only on the leader and are never
    /// logged.
    pub fn leases_mut(&mut self) -> &mut Leases {
        &mut self.leases
    }

    /// The users, roles and permissions.
    pub fn auth(&self) -> &Auth {
        &self.auth
    }

    /// The members and versions.
    pub fn cluster(&self) -> &Cluster {
        &self.cluster
    }

    /// The active alarms of a type, or all for `None`.
    pub fn alarms(
        &self,
        alarm: proto::etcdserverpb::AlarmType,
    ) -> impl Iterator<Item = proto::etcdserverpb::AlarmMember> {
        self.alarms.of(alarm)
    }

    /// The index of the last applied entry.
    pub fn applied(&self) -> u64 {
        self.applied
    }

    /// The term of the last applied entry.
    pub fn term(&self) -> u64 {
        self.term
    }

    /// The storage version; `None` if it is unknown.
    pub fn storage_version(&self) -> Option<Version> {
        self.storage_version
    }
}
