//! The progress of a follower, as the leader knows it.

use std::fmt;

use super::inflights::Inflights;

/// How the leader sends entries to a follower.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Flow {
    /// The logs may differ, so one append at a time is sent until the follower accepts one.
    Probe,
    /// The logs match, so appends are sent without waiting, up to the limits of the window.
    Replicate,
    /// The follower needs compacted entries, and was sent a raft snapshot with the index `pending`. No appends are sent
    /// until there is no gap between its log and the leader's.
    Snapshot {
        /// The index of the sent snapshot.
        pending: u64,
    },
}

impl fmt::Display for Flow {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Flow::Probe => "StateProbe",
            Flow::Replicate => "StateReplicate",
            Flow::Snapshot { .. } => "StateSnapshot",
        })
    }
}

/// The progress of a follower, or of the leader itself. On other members, only `is_learner` is meaningful.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Progress {
    /// The highest index that the follower has acknowledged as durable.
    pub matched: u64,
    /// The index of the next entry to send. Invariant: `matched < next`; the entries between them are in flight.
    pub next: u64,
    /// How entries are sent.
    pub flow: Flow,
    /// Whether the member has responded since the last check of the quorum. Always true for the leader
    /// itself.
    pub recent_active: bool,
    /// Whether the member is a learner.
    pub is_learner: bool,
    /// The highest commit index that was sent. Decreases when messages are known to be lost.
    sent_commit: u64,
    /// Whether appends must wait for a response, because a probe is in flight or the window is full.
    flow_paused: bool,
    inflights: Inflights,
}

impl Progress {
    /// The progress of a new member. `next` must be at least 1.
    pub(crate) fn new(next: u64, is_learner: bool, recent_active: bool, window: Inflights) -> Progress {
        Progress {
            matched: 0,
            next: next.max(1),
            flow: Flow::Probe,
            recent_active,
            is_learner,
            sent_commit: 0,
            flow_paused: false,
            inflights: window,
        }
    }

    /// Resets the progress for a new term: `matched` is the last index known to match, and `next` is the index after
    /// the end of the log.
    pub(crate) fn reset(&mut self, matched: u64, next: u64) {
        self.switch(Flow::Probe);
        self.matched = matched;
        self.next = next;
        self.recent_active = false;
        self.sent_commit = 0;
    }

    fn switch(&mut self, flow: Flow) {
        self.flow = flow;
        self.flow_paused = false;
        self.inflights.clear();
    }

    /// Starts probing again, from the end of the snapshot if one was sent, otherwise from the last acknowledged entry.
    pub(crate) fn become_probe(&mut self) {
        let known = match self.flow {
            Flow::Snapshot { pending } => self.matched.max(pending),
            Flow::Probe | Flow::Replicate => self.matched,
        };
        self.probe_after(known);
    }

    /// Starts probing again after a failed snapshot, ignoring the snapshot's index.
    pub(crate) fn become_probe_after_failure(&mut self) {
        self.probe_after(self.matched);
    }

    fn probe_after(&mut self, known: u64) {
        self.switch(Flow::Probe);
        self.next = known + 1;
        self.sent_commit = self.sent_commit.min(known);
    }

    pub(crate) fn become_replicate(&mut self) {
        self.switch(Flow::Replicate);
        self.next = self.matched + 1;
    }

    pub(crate) fn become_snapshot(&mut self, index: u64) {
        self.switch(Flow::Snapshot { pending: index });
        self.next = index + 1;
        self.sent_commit = index;
    }

    /// Records that an append with `count` entries from `next` on was sent. Not allowed while a snapshot is
    /// pending.
    pub(crate) fn sent_entries(&mut self, count: usize, bytes: u64) {
        match self.flow {
            Flow::Replicate => {
                if count > 0 {
                    self.next += count as u64;
                    self.inflights.add(self.next - 1, bytes);
                }
                // If the window is full, only empty appends are sent as probes, one per response.
                self.flow_paused = self.inflights.full();
            }
            Flow::Probe => self.flow_paused |= count > 0,
            Flow::Snapshot { .. } => unreachable!("a follower that waits for a snapshot is paused"),
        }
    }

    /// Whether sending `commit` could increase the follower's commit index, because no commit index that high is in
    /// flight.
    pub(crate) fn can_bump_commit(&self, commit: u64) -> bool {
        commit > self.sent_commit && self.sent_commit < self.next - 1
    }

    pub(crate) fn sent_commit(&mut self, commit: u64) {
        self.sent_commit = commit;
    }

    /// Records an acknowledgement up to `index`. Returns `false` if it is outdated.
    pub(crate) fn acknowledge(&mut self, index: u64) -> bool {
        if index <= self.matched {
            return false;
        }
        self.matched = index;
        self.next = self.next.max(index + 1);
        self.flow_paused = false;
        true
    }

    /// Records that the follower rejected the entries after index `rejected`. `hint` is where the logs may match.
    /// Returns `false` if the rejection is outdated.
    pub(crate) fn retreat(&mut self, rejected: u64, hint: u64) -> bool {
        if self.flow == Flow::Replicate {
            if rejected <= self.matched {
                return false;
            }
            self.next = self.matched + 1;
            self.sent_commit = self.sent_commit.min(self.next - 1);
            return true;
        }
        // Probes are sent one at a time, so a rejection is outdated unless it refers to the last probe.
        if self.next - 1 != rejected {
            return false;
        }
        self.next = rejected.min(hint.saturating_add(1)).max(self.matched + 1);
        self.sent_commit = self.sent_commit.min(self.next - 1);
        self.flow_paused = false;
        true
    }

    /// Allows one more append after a response from the follower.
    pub(crate) fn resume(&mut self) {
        self.flow_paused = false;
    }

    pub(crate) fn pause(&mut self) {
        self.flow_paused = true;
    }

    pub(crate) fn window_is_full(&self) -> bool {
        self.inflights.full()
    }

    pub(crate) fn free_through(&mut self, index: u64) {
        self.inflights.free_through(index);
    }

    /// Whether appends to this follower must wait.
    pub fn is_paused(&self) -> bool {
        match self.flow {
            Flow::Probe | Flow::Replicate => self.flow_paused,
            Flow::Snapshot { .. } => true,
        }
    }

    /// Number of append messages that were sent but not acknowledged.
    pub fn inflight(&self) -> usize {
        self.inflights.count()
    }
}

impl fmt::Display for Progress {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} match={} next={}", self.flow, self.matched, self.next)?;
        if self.is_learner {
            f.write_str(" learner")?;
        }
        if self.is_paused() {
            f.write_str(" paused")?;
        }
        if let Flow::Snapshot { pending } = self.flow {
            write!(f, " pendingSnap={pending}")?;
        }
        if !self.recent_active {
            f.write_str(" inactive")?;
        }
        if self.inflight() > 0 {
            write!(f, " inflight={}", self.inflight())?;
            if self.inflights.full() {
                f.write_str("[full]")?;
            }
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn follower(flow: Flow, matched: u64, next: u64) -> Progress {
        let mut progress = Progress::new(next, false, true, Inflights::new(2, u64::MAX));
        progress.flow = flow;
        progress.matched = matched;
        progress
    }

    #[test]
    fn retreat_ignores_old_rejections() {
        for (flow, matched, next, rejected, hint, expected) in [
            (Flow::Replicate, 5, 10, 5, 5, None),
            (Flow::Replicate, 5, 10, 4, 4, None),
            (Flow::Replicate, 5, 10, 9, 9, Some(6)),
            (Flow::Probe, 0, 0, 0, 0, Some(1)),
            (Flow::Probe, 0, 10, 5, 5, None),
            (Flow::Probe, 0, 10, 9, 9, Some(9)),
            (Flow::Probe, 0, 2, 1, 1, Some(1)),
            (Flow::Probe, 0, 1, 0, 0, Some(1)),
            (Flow::Probe, 0, 10, 9, 2, Some(3)),
            (Flow::Probe, 0, 10, 9, 0, Some(1)),
            (Flow::Probe, 3, 10, 9, u64::MAX, Some(9)),
            (Flow::Probe, 3, 10, 9, 1, Some(4)),
        ] {
            let mut progress = follower(flow, matched, next);
            let case = format!("{progress} rejected={rejected} hint={hint}");
            assert_eq!(progress.retreat(rejected, hint), expected.is_some(), "{case}");
            assert_eq!(progress.next, expected.unwrap_or(next.max(1)), "{case}");
        }
    }

    #[test]
    fn probing_resumes_after_the_snapshot_unless_it_failed() {
        let mut progress = follower(Flow::Replicate, 1, 5);
        progress.become_snapshot(10);
        assert!(progress.is_paused());
        let mut failed = progress.clone();
        progress.become_probe();
        assert_eq!((progress.flow, progress.next), (Flow::Probe, 11));
        failed.become_probe_after_failure();
        assert_eq!((failed.flow, failed.next), (Flow::Probe, 2));
    }

    #[test]
    fn a_full_window_pauses_and_an_acknowledgement_resumes() {
        let mut progress = follower(Flow::Replicate, 0, 1);
        progress.sent_entries(3, 30);
        assert!(!progress.is_paused());
        progress.sent_entries(1, 10);
        assert!(progress.is_paused() && progress.window_is_full());
        assert_eq!(progress.next, 5);
        assert!(progress.acknowledge(3));
        progress.free_through(3);
        assert!(!progress.is_paused() && !progress.window_is_full());
        assert!(!progress.acknowledge(2), "old news");
    }
}
