//! How a member divides its memory limit among the things that grow with its log and its clients.

/// Limits in bytes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct MemoryShares {
    /// Entries that the database has, kept for members that are behind.
    pub kept_log: u64,
    /// The same on the leader. A follower that pauses at its `backlog` must not need a database for that.
    pub leader_log: u64,
    /// The same while a database is being sent. Further entries are read from the log on disk.
    pub sending_log: u64,
    /// Entries between two raft snapshots. A start with an outdated database holds them all.
    pub log_since_snapshot: u64,
    /// Entries in a follower's memory, beyond which it takes no more until its disk has caught up.
    /// Once they are applied, each is in memory about four times.
    pub backlog: Option<u64>,
    /// The positions of rows that slow readers have yet to read.
    pub detached_rows: u64,
    /// The replies to watchers for large revisions, which are built while a deletion still has its share.
    pub large_replies: u64,
    /// Deleted keys that the database does not have yet.
    pub deletions: Option<u64>,
}

impl MemoryShares {
    /// The shares of a process with this memory limit.
    pub fn of(limit: Option<u64>) -> MemoryShares {
        let share = |divisor: u64, max: u64| limit.map_or(max, |bytes| max.min(bytes / divisor));
        MemoryShares {
            kept_log: share(32, 64 << 20),
            leader_log: share(8, 64 << 20),
            sending_log: share(8, 64 << 20),
            log_since_snapshot: share(4, 256 << 20),
            backlog: limit.map(|bytes| bytes / 16),
            detached_rows: share(16, 256 << 20),
            large_replies: share(8, 256 << 20),
            deletions: limit.map(|bytes| bytes / 2),
        }
    }

    /// Entries that the database has, and that stay in memory although no member is known to lack them.
    pub fn spare_log(self) -> u64 {
        self.kept_log / 4
    }
}
