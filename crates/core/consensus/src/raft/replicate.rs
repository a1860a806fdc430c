//! Sends appends, snapshots and heartbeats to followers.

use bytes::Bytes;
use types::{
    mutant::{self, Mutant},
    raft::data_len,
};

use super::core::Core;
use crate::{LogStore, Message, MessageKind, StoreError, journal::note, tracker::Flow};

/// Whether to send an append without entries. It transmits the commit index and probes the log.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Appending {
    EvenIfEmpty,
    OnlyEntries,
}

impl<S: LogStore> Core<S> {
    /// Sends a follower as many entries as its window allows. The loop terminates, because each message consumes entries
    /// and window space.
    pub(crate) fn send_entries(&mut self, to: u64) {
        while self.append_to(to, Appending::OnlyEntries) {}
    }

    /// Sends a follower the entries that it lacks, or a snapshot if they were compacted and it has no backlog. Sends
    /// nothing while the follower is paused. Returns whether anything was sent.
    pub(super) fn append_to(&mut self, to: u64, appending: Appending) -> bool {
        let Some(progress) = self.tracker.progress.get(&to) else { return false };
        if progress.is_paused() {
            return false;
        }
        let next = progress.next;
        let replicating = progress.flow == Flow::Replicate;
        let full = progress.window_is_full();
        let prev = next - 1;
        let (log_term, backlog) = match self.log.term(prev) {
            Ok(term) => (term, None),
            Err(error) => {
                let backlog = self.backlogs.get(&to).filter(|_| error == StoreError::Compacted);
                let Some(term) = backlog.and_then(|backlog| backlog.term(prev)) else {
                    return self.snapshot_instead(to, error);
                };
                (term, backlog)
            }
        };
        // If the window is full, only empty appends are sent. If all messages in the window were lost, the rejection of
        // an empty append restarts replication.
        let read = if replicating && full {
            Ok(Vec::new())
        } else if let Some(backlog) = backlog {
            Ok(backlog.entries_from(next, self.config.message_bytes_max))
        } else {
            self.log.entries_from(next, self.config.message_bytes_max)
        };
        let entries = match read {
            Ok(entries) => entries,
            Err(StoreError::Compacted | StoreError::Unavailable) if appending == Appending::OnlyEntries => {
                return false;
            }
            Err(error) => return self.snapshot_instead(to, error),
        };
        if entries.is_empty() && appending == Appending::OnlyEntries {
            return false;
        }
        let commit = self.log.committed();
        if let Some(progress) = self.tracker.progress.get_mut(&to) {
            progress.sent_entries(entries.len(), data_len(&entries));
            progress.sent_commit(commit);
        }
        let append = Message::new(MessageKind::Append, to);
        self.send(Message { log_term, index: prev, entries, commit, ..append });
        true
    }

    /// The log no longer contains the entries for this follower, or cannot be read.
    fn snapshot_instead(&mut self, to: u64, error: StoreError) -> bool {
        match error {
            StoreError::Compacted | StoreError::Unavailable => self.snapshot_to(to),
            error => {
                self.fail(error);
                false
            }
        }
    }

    fn snapshot_to(&mut self, to: u64) -> bool {
        let id = self.id();
        let Some(progress) = self.tracker.progress.get_mut(&to) else { return false };
        if !progress.recent_active {
            note!(self.journal, Debug, "ignore sending snapshot to {to:x} since it is not recently active");
            return false;
        }
        let snapshot = match self.log.snapshot() {
            Ok(snapshot) if snapshot.meta.index > 0 => snapshot,
            Ok(_) | Err(StoreError::SnapshotUnavailable) => {
                note!(
                    self.journal,
                    Debug,
                    "{id:x} failed to send snapshot to {to:x} because snapshot is temporarily unavailable"
                );
                return false;
            }
            Err(error) => {
                self.fail(error);
                return false;
            }
        };
        let index = snapshot.meta.index;
        let term = snapshot.meta.term;
        note!(
            self.journal,
            Debug,
            "{id:x} [firstindex: {}, commit: {}] sent snapshot[index: {index}, term: {term}] to {to:x} [{progress}]",
            self.log.first_index(),
            self.log.committed()
        );
        progress.become_snapshot(index);
        note!(self.journal, Debug, "{id:x} paused sending replication messages to {to:x} [{progress}]");
        let message = Message::new(MessageKind::Snapshot, to);
        self.send(Message { snapshot: Some(Box::new(snapshot)), ..message });
        true
    }

    /// Sends a heartbeat to all other members. Their responses confirm the reads that `context` identifies.
    pub(super) fn broadcast_heartbeat(&mut self, context: &Bytes) {
        for to in self.tracker.others(self.id()) {
            let Some(progress) = self.tracker.progress.get_mut(&to) else { continue };
            // The commit index must not exceed the matching part of the follower's log, because later entries
            // may differ.
            let beyond = mutant::is_on(Mutant::CommitBeyondMatch);
            let matched = if beyond { u64::MAX } else { progress.matched };
            let commit = matched.min(self.log.committed());
            progress.sent_commit(commit);
            let heartbeat = Message::new(MessageKind::Heartbeat, to);
            self.send(Message { commit, context: context.clone(), ..heartbeat });
        }
    }
}
