//! A member: a node, its disk, and the unfinished work of its threads.

use std::collections::VecDeque;

use bytes::Bytes;
use consensus::{
    AppendWork, ApplyWork, ConfChangeV2, Config, Divergence, Error, Level, LogStore, MemLog, Message,
    RawNode, Ready, RoleKind,
};
use types::raft::{ConfState, Entry, EntryKind, Snapshot, SnapshotMeta};

use crate::simulated::{checks::Checks, cluster::Scenario};

/// A waiting read.
pub(crate) struct Read {
    pub(crate) name: Bytes,
    /// The highest index that any member had applied at the time of the request.
    pub(crate) at_least: u64,
}

pub(crate) struct Member {
    config: Config,
    /// The state that survives a crash.
    disk: MemLog,
    /// `None` while the member is stopped.
    pub(crate) node: Option<RawNode<MemLog>>,
    appends: VecDeque<AppendWork>,
    applies: VecDeque<ApplyWork>,
    /// The last applied entry. A crash loses the applied state, so the entries are replayed at the next start.
    pub(crate) applied: u64,
    digest: u64,
    pub(crate) conf_state: ConfState,
    pub(crate) reads: Vec<Read>,
}

impl Member {
    pub(crate) fn new(id: u64, disk: MemLog, scenario: &Scenario) -> Member {
        let mut config = Config {
            async_storage_writes: scenario.asynchronous,
            check_quorum: scenario.guarded,
            pre_vote: scenario.guarded,
            step_down_on_removal: id.is_multiple_of(2),
            acknowledge_commits: id.is_multiple_of(3),
            reader_confirms: !id.is_multiple_of(4),
            log_level: Level::Off,
            seed: id,
            ..Config::new(id)
        };
        if scenario.tiny {
            config.message_bytes_max = 20;
            config.committed_bytes_max = 30;
            config.inflight_messages_max = 2;
            config.inflight_bytes_max = 40;
            config.uncommitted_bytes_max = 200;
        }
        let mut member = Member {
            config,
            disk,
            node: None,
            appends: VecDeque::new(),
            applies: VecDeque::new(),
            applied: 0,
            digest: 0,
            conf_state: ConfState::default(),
            reads: Vec::new(),
        };
        member.start();
        member
    }

    pub(crate) fn disk(&self) -> &MemLog {
        &self.disk
    }

    /// Starts from the disk: restores the state of the snapshot and replays the later entries.
    pub(crate) fn start(&mut self) {
        let snapshot = self.disk.last_snapshot();
        self.applied = snapshot.meta.index;
        self.digest = read_digest(&snapshot.data);
        self.conf_state = snapshot.meta.conf_state.clone();
        // The log may contain entries before the snapshot.
        self.config.applied = self.applied;
        // Timeouts differ after each start.
        self.config.seed += 100;
        let node = RawNode::new(self.config.clone(), self.disk.clone());
        self.node = Some(node.expect("written state is readable"));
    }

    /// Stops the member and discards everything that is not on its disk.
    pub(crate) fn crash(&mut self) {
        self.node = None;
        self.appends.clear();
        self.applies.clear();
        self.reads.clear();
    }

    /// Passes an input to the node if the member is running, and checks the node's new role.
    pub(crate) fn input(
        &mut self,
        checks: &mut Checks,
        input: impl FnOnce(&mut RawNode<MemLog>) -> Result<(), Error>,
    ) {
        let Some(node) = &mut self.node else { return };
        match input(node) {
            Ok(()) | Err(Error::ProposalDropped | Error::UnknownPeer) => {}
            Err(
                error @ Error::Diverged(
                    Divergence::CommitBeyondLog { .. } | Divergence::CommittedEntry { .. },
                ),
            ) => {
                panic!("members never diverge: {error}")
            }
            Err(error) => panic!("{error}"),
        }
        assert_eq!(node.fault(), None);
        if node.basic_status().soft_state.role == RoleKind::Leader {
            checks.leader(node);
        }
    }

    /// Takes one `Ready`. Returns the messages that can be sent immediately.
    pub(crate) fn take_ready(&mut self, checks: &mut Checks) -> Vec<Message> {
        let Some(node) = &mut self.node else { return Vec::new() };
        if !node.has_ready() {
            return Vec::new();
        }
        let Ready { read_states, mut messages, append, apply, .. } = node.ready();
        for state in read_states {
            if let Some(at) = self.reads.iter().position(|read| read.name == state.context) {
                let read = self.reads.swap_remove(at);
                assert!(state.index >= read.at_least, "the read would miss an earlier applied entry");
            }
        }
        self.appends.extend(append);
        self.applies.extend(apply);
        if !self.config.async_storage_writes {
            self.append_all(checks);
            while self.apply_one(checks) {}
            self.input(checks, |node| {
                node.advance();
                Ok(())
            });
        }
        for snapshot in messages.iter_mut().filter_map(|message| message.snapshot.as_mut()) {
            **snapshot = self.snapshot().unwrap_or_else(|| (**snapshot).clone());
        }
        messages
    }

    /// The applied state as a snapshot. As in etcd, it is sent instead of an older snapshot, whose configuration may
    /// not include the receiver yet.
    fn snapshot(&self) -> Option<Snapshot> {
        let index = self.applied;
        let conf_state = self.conf_state.clone();
        let term = self.node.as_ref()?.term(index).ok()?;
        let data = Bytes::copy_from_slice(&self.digest.to_le_bytes());
        Some(Snapshot { meta: SnapshotMeta { index, term, conf_state }, data })
    }

    fn append_all(&mut self, checks: &mut Checks) {
        while let Some(rest) = self.append_one(checks) {
            assert!(rest.is_empty(), "synchronous writes have no responses");
        }
    }

    /// Finishes the oldest write. Returns the messages that may now be sent, or `None` if there was no write.
    pub(crate) fn append_one(&mut self, checks: &mut Checks) -> Option<Vec<Message>> {
        let work = self.appends.pop_front()?;
        let node = self.node.as_mut()?;
        for log in [&mut self.disk, node.store_mut()] {
            if let Some(state) = work.hard_state {
                log.set_hard_state(state);
            }
            if let Some(snapshot) = &work.snapshot {
                log.apply_snapshot(snapshot.clone()).expect("snapshots only move forward");
            }
            log.append(work.entries.clone()).expect("entries follow the log");
        }
        let state = self.disk.hard_state();
        assert!(state.commit <= self.disk.last_index(), "the commit index is durable before its entries");
        if let Some(snapshot) = &work.snapshot {
            let stale: Vec<ApplyWork> = self.applies.drain(..).collect();
            stale.iter().filter_map(|work| work.ack.as_ref()).for_each(|ack| node.applied(ack));
            self.applied = snapshot.meta.index;
            self.digest = read_digest(&snapshot.data);
            self.conf_state = snapshot.meta.conf_state.clone();
            checks.snapshot(self.applied, self.digest);
        }
        let mut messages = Vec::new();
        self.input(checks, |node| {
            messages = node.persisted(work.responses, work.ack);
            Ok(())
        });
        Some(messages)
    }

    /// Applies the oldest batch of committed entries. Returns `false` if there is none that may be applied.
    pub(crate) fn apply_one(&mut self, checks: &mut Checks) -> bool {
        let durable_commit = self.disk.hard_state().commit;
        let may_apply = |entry: &Entry| entry.kind == EntryKind::Normal || entry.index <= durable_commit;
        let Some(work) = self.applies.pop_front_if(|work| work.entries.iter().all(may_apply)) else {
            return false;
        };
        for entry in &work.entries {
            self.apply_entry(entry, checks);
        }
        self.input(checks, |node| {
            work.ack.iter().for_each(|ack| node.applied(ack));
            Ok(())
        });
        true
    }

    fn apply_entry(&mut self, entry: &Entry, checks: &mut Checks) {
        assert_eq!(entry.index, self.applied + 1, "entries are applied in order, each once");
        let node = self.node.as_mut().expect("a member that is down does not apply");
        if let Some(change) =
            ConfChangeV2::from_entry(entry).expect("only conf changes were proposed as such")
            && let Ok(conf_state) = node.apply_conf_change(change)
        {
            self.conf_state = conf_state;
        }
        self.applied = entry.index;
        let payload = entry.data.iter().fold(entry.term ^ entry.index << 32, |sum, &byte| {
            (sum ^ u64::from(byte)).wrapping_mul(0x0100_0000_01b3)
        });
        self.digest = (self.digest ^ payload).wrapping_mul(0x9e37_79b9_7f4a_7c15).rotate_left(17);
        checks.applied(entry, self.digest);
    }

    /// Creates a snapshot of the applied state and compacts the log, except the last `keep` entries.
    pub(crate) fn compact(&mut self, keep: u64) {
        let Some(node) = &mut self.node else { return };
        // Entries are applied before their commit index is durable, but a snapshot must not be ahead of the durable
        // commit index.
        let index = self.applied;
        if index > self.disk.hard_state().commit || index <= self.disk.last_snapshot().meta.index {
            return;
        }
        let data = Bytes::copy_from_slice(&self.digest.to_le_bytes());
        for log in [&mut self.disk, node.store_mut()] {
            log.create_snapshot(index, Some(self.conf_state.clone()), data.clone()).expect("a newer state");
            let _ = log.compact(index.saturating_sub(keep));
        }
    }

    pub(crate) fn is_idle(&self) -> bool {
        let ready = self.node.as_ref().is_some_and(RawNode::has_ready);
        !ready && self.appends.is_empty() && self.applies.is_empty()
    }
}

fn read_digest(data: &[u8]) -> u64 {
    data.try_into().map_or(0, u64::from_le_bytes)
}
