//! Decides when raft snapshots are made. The log on disk only needs the entries after a snapshot.

/// Indexes of raft snapshots.
#[derive(Debug)]
pub(super) struct RaftSnapshots {
    /// The last one that was requested.
    last: u64,
    /// The index at which the next one is made.
    next_at: u64,
    /// The last one that is durable.
    saved: u64,
    /// A snapshot must be made with the first batch that contains this index, even if the last one was
    /// recent.
    forced: Option<u64>,
    /// The entry that lowered the cluster version. The storage version may be lowered once a raft snapshot at
    /// this index is durable. Earlier entries may belong to a cluster version that the older release does not
    /// know, and that release reads the log from its last snapshot.
    lowered_at: Option<u64>,
}

impl RaftSnapshots {
    pub(super) fn new(last: u64) -> RaftSnapshots {
        RaftSnapshots { last, next_at: last, saved: last, forced: None, lowered_at: None }
    }

    pub(super) fn last(&self) -> u64 {
        self.last
    }

    pub(super) fn saved(&self) -> u64 {
        self.saved
    }

    /// Records that the snapshot at `index` is durable.
    pub(super) fn set_saved(&mut self, index: u64) {
        self.saved = index;
    }

    /// Requests a snapshot with the batch that contains `index`.
    pub(super) fn force(&mut self, index: u64) {
        self.forced = Some(index);
    }

    /// Whether a requested snapshot still waits for its batch.
    pub(super) fn is_forced(&self) -> bool {
        self.forced.is_some()
    }

    /// Records that the entry at `index` has lowered the cluster version.
    pub(super) fn version_lowered(&mut self, index: u64) {
        self.lowered_at = Some(index);
        self.force(index);
    }

    /// Whether the log still contains the entry that lowered the cluster version.
    pub(super) fn log_is_newer(&self) -> bool {
        self.lowered_at.is_some_and(|at| self.saved < at)
    }

    /// Whether more than `count` entries were applied since the last snapshot, made or planned. `applied` is
    /// the newest entry.
    pub(super) fn wants_batch(&self, applied: u64, count: u64) -> bool {
        applied.saturating_sub(self.last.max(self.next_at)) > count
    }

    /// Plans the next snapshot at `index`.
    pub(super) fn placed(&mut self, index: u64) {
        self.next_at = index;
    }

    /// Whether a requested snapshot must be made now that the backend contains `index`. Returns `true` only
    /// once.
    pub(super) fn take_forced(&mut self, index: u64) -> bool {
        self.forced.take_if(|at| *at <= index).is_some()
    }

    /// Records that a snapshot was requested at `index`.
    pub(super) fn begun(&mut self, index: u64) {
        self.last = index;
    }
}
