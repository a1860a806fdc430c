//! A core's state, exposed for checks by a simulator.

use quota::{Breakdown, CHILDREN_MAX, Readable, Report, Scan, Sources, Survey};
use types::{Write, raft::Entry};

use super::{Core, compaction};

/// The state of raft and of the store.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct RaftFigures {
    /// Raft's term.
    pub term: u64,
    /// The member it voted for in that term; 0 = none.
    pub vote: u64,
    /// Highest committed index it knows, inclusive.
    pub commit: u64,
    /// Last index of its log, durable or not.
    pub last_index: u64,
    /// The leader it knows; 0 = none.
    pub leader: u64,
    /// Highest applied index, inclusive.
    pub applied: u64,
    /// The store's revision.
    pub revision: i64,
    /// The store's compacted revision.
    pub compacted: i64,
    /// The term of the last applied entry.
    pub applied_term: u64,
    /// Whether it has the deadlines of leases, so that it answers renewals.
    pub renews_leases: bool,
    /// The last entry that the database file has.
    pub flushed: u64,
    /// Size of that file.
    pub database_bytes: u64,
}

/// The space of keys and the use of limits, at one revision.
#[derive(Debug)]
pub struct SpaceFigures {
    /// The store's revision.
    pub revision: i64,
    /// The store's compacted revision; `None` while a compaction is running.
    pub compacted: Option<i64>,
    /// The children of the prefix that was asked for.
    pub breakdown: Breakdown,
    /// All limits.
    pub report: Report,
}

impl Core {
    /// `None` while an entry is partly applied.
    pub(crate) fn space_figures(&mut self, prefix: &[u8]) -> Option<SpaceFigures> {
        if self.state.is_mid_entry() {
            return None;
        }
        let store = self.state.store();
        let mut scan = Scan::new(prefix, CHILDREN_MAX);
        while !scan.is_done() {
            scan.step(store, Readable::All);
        }
        let watches = |user: &str| self.watches.count_of(user);
        let sources =
            Sources { store, watches: &watches, now: self.local.now, user: "", readable: Readable::All };
        let mut survey = Survey::default();
        while !survey.is_done() {
            survey.step(&mut self.limits.quotas, &sources);
        }
        let compacted = (!compaction::is_running(&self.state)).then(|| store.compacted());
        Some(SpaceFigures {
            revision: store.revision(),
            compacted,
            breakdown: scan.finish(),
            report: survey.finish(),
        })
    }

    pub(crate) fn figures(&self) -> RaftFigures {
        let status = self.raft.basic_status();
        RaftFigures {
            term: status.hard_state.term,
            vote: status.hard_state.vote,
            commit: status.hard_state.commit,
            last_index: status.last_index,
            leader: status.soft_state.leader,
            applied: self.state.applied(),
            revision: self.state.store().revision(),
            compacted: self.state.store().compacted(),
            applied_term: self.state.term(),
            renews_leases: self.state.leases().is_primary(),

            flushed: self.persist.base().meta.index,
            database_bytes: self.persist.size().total,
        }
    }

    /// Entries in the in-memory log from `low` to `high`, both inclusive. Missing ones are skipped.
    pub(crate) fn entries(&self, low: u64, high: u64) -> Vec<Entry> {
        let low = low.max(self.raft.basic_status().first_index);
        let mut entries = self.raft.entries_from(low).unwrap_or_default();
        entries.retain(|entry| entry.index <= high);
        entries
    }

    /// Begins or ends recording the writes of applied entries.
    pub(crate) fn keep_written(&mut self, keep: bool) {
        self.apply_queue.written = keep.then(Vec::new);
    }

    /// The writes of the entries applied since the last call, by index.
    pub(crate) fn take_written(&mut self) -> Vec<(u64, Vec<Write>)> {
        self.apply_queue.written.as_mut().map(std::mem::take).unwrap_or_default()
    }
}
