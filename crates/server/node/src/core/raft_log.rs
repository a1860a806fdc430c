//! Decides how much of raft's log is kept in memory, for members that are slightly behind.
//!
//! A member that is further behind gets the database instead, so no entry is dropped before the backend contains
//! it, except in a single-member cluster. Entries that every member has are not kept.

use bytes::Bytes;
use consensus::{LogStore, MemLog, Message, MessageKind};
use state::State;
use telemetry::log;
use types::raft::{ConfState, Entry, SnapshotMeta, data_len};

use super::{Raft, local::Local, raft::leads, sent_databases::SentDatabases};

/// A log that still has its first entry is kept for members that may join, up to this size.
const WHOLE_BYTES_MAX: u64 = 4 << 20;
/// Entries are dropped in groups of this size (contract/semantics.md 14.12).
const STEP: u64 = 100;
/// About the size of an entry on disk without its data.
const RECORD_BYTES: u64 = 40;

/// The index up to which every member has the log; 0 if that is unknown. The leader tells the others in a field of
/// its heartbeats that raft does not use, because each of them may be the next leader.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct HeldByAll(u64);

impl HeldByAll {
    /// Recomputes the index from the members' progress. Has no effect on a follower.
    pub(super) fn count(&mut self, raft: &Raft) {
        self.0 = raft.matched_by_all().unwrap_or(self.0);
    }

    pub(super) fn announce(&mut self, raft: &Raft, messages: &mut [Message]) {
        for heartbeat in messages.iter_mut().filter(|message| message.kind == MessageKind::Heartbeat) {
            self.count(raft);
            heartbeat.index = self.0;
        }
    }

    /// Reads the index from a heartbeat. If it is wrong, a member merely gets a database instead of entries.
    pub(super) fn hear(&mut self, message: &mut Message) {
        if message.kind == MessageKind::Heartbeat {
            self.0 = std::mem::take(&mut message.index);
        }
    }
}

/// Tells raft that the backend contains everything up to the index of `snapshot`: raft can then send that snapshot to
/// other members, and drops much older entries. If `is_saved`, the raft snapshot is also written to disk, and the log
/// is always shortened.
///
/// # Errors
/// When the log refuses the snapshot.
pub(super) fn trim(
    raft: &mut Raft,
    meta: &SnapshotMeta,
    data: &Bytes,
    is_saved: bool,
    HeldByAll(held): HeldByAll,
    sent: &mut SentDatabases,
    local: &Local,
) -> Result<(), String> {
    let SnapshotMeta { index, conf_state, .. } = meta;
    let index = *index;
    let memory = local.config.memory;
    let kept_bytes = if leads(raft) { memory.leader_log } else { memory.kept_log };
    let log = raft.store_mut();
    let step = if is_saved || log.bytes() > memory.spare_log() { 0 } else { STEP };
    if index <= log.last_snapshot().meta.index.saturating_add(step) {
        return Ok(());
    }
    log.create_snapshot(index, Some(conf_state.clone()), data.clone())
        .map_err(|error| format!("raft's log does not accept a snapshot at {index}: {error}"))?;
    let (entries_max, bytes_max) = match sent.needed_after() {
        None if serves_nobody(log, conf_state) => (0, 0),
        None => {
            let lacking = if serves_new_members(log) { u64::MAX } else { index.saturating_sub(held) };
            (local.config.snapshot_catchup_entries.min(lacking), kept_bytes)
        }
        Some(_) if log.bytes() <= memory.sending_log => return Ok(()),
        Some(_) => (u64::MAX, memory.sending_log),
    };
    let Some(last) = last_needless(log.iter(), log.bytes(), index, entries_max, bytes_max) else {
        return Ok(());
    };
    let (entries_before, bytes_before) = (last + 1 - log.first_index(), log.bytes());
    log.compact(last).map_err(|error| format!("raft's log cannot be compacted up to {last}: {error}"))?;
    sent.dropped(last, bytes_before - log.bytes() + entries_before * RECORD_BYTES);
    log!(Debug, "compacted Raft logs", "compact-index" => last);
    Ok(())
}

/// Lets the only member of a cluster drop applied entries, so that the next requests reuse their memory. A
/// member added later gets a database that contains these entries, because a database is only sent once it
/// contains all applied entries.
///
/// # Errors
/// As [`trim`].
pub(super) fn trim_applied(
    raft: &mut Raft,
    state: &mut State,
    sent: &mut SentDatabases,
    local: &Local,
) -> Result<(), String> {
    let index = state.applied();
    let is_due = index > raft.store().last_snapshot().meta.index.saturating_add(STEP);
    // After a start, raft still needs the entries that it has not yet returned for replay.
    if !is_due || state.cluster().members().nth(1).is_some() || raft.basic_status().applied != index {
        return Ok(());
    }
    let meta = SnapshotMeta { index, term: state.term(), conf_state: state.cluster().conf_state() };
    let log = raft.store_mut();
    if log.term(index) != Ok(meta.term) || !serves_nobody(log, &meta.conf_state) {
        return Ok(());
    }
    trim(raft, &meta, &state.membership(), false, HeldByAll::default(), sent, local)
}

/// Whether a new member gets entries, as in etcd. Once the first entry is gone, it needs the database anyway.
fn serves_new_members(log: &MemLog) -> bool {
    log.first_index() <= 1 && log.bytes() <= WHOLE_BYTES_MAX
}

/// Whether no other member can use the entries.
fn serves_nobody(log: &MemLog, members: &ConfState) -> bool {
    members.voters.len() + members.learners.len() + members.voters_outgoing.len() == 1
        && !serves_new_members(log)
}

/// The last entry that can be dropped, so that at most `entries_max` entries and about `bytes_max` bytes
/// remain up to `index`; `None` when all must stay. `bytes` is the size of all entries. Only visits entries that
/// are newer than `index` or can be dropped.
fn last_needless<'a>(
    entries: impl DoubleEndedIterator<Item = &'a Entry> + Clone,
    bytes: u64,
    index: u64,
    entries_max: u64,
    bytes_max: u64,
) -> Option<u64> {
    let newer = entries.clone().rev().take_while(|entry| entry.index > index);
    let mut bytes = bytes - data_len(newer);
    let mut last = None;
    for entry in entries.take_while(|entry| entry.index <= index) {
        if index - entry.index < entries_max && bytes <= bytes_max {
            break;
        }
        bytes -= entry.data.len() as u64;
        last = Some(entry.index);
    }
    last
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_large_log_is_not_kept_for_members_that_do_not_exist() {
        let alone = ConfState { voters: vec![1], ..ConfState::default() };
        let entry = |index| Entry { index, term: 1, data: vec![0; 1 << 20].into(), ..Entry::default() };
        let mut log = MemLog::new();
        log.append((1..=4).map(entry).collect()).unwrap();
        assert!(!serves_nobody(&log, &alone));
        log.append(vec![entry(5)]).unwrap();
        assert!(serves_nobody(&log, &alone));
        assert!(!serves_nobody(&log, &ConfState { learners: vec![2], ..alone }));
    }

    #[test]
    fn keeps_few_entries_and_few_bytes() {
        let entries: Vec<Entry> =
            (11..=20).map(|index| Entry { index, data: vec![0; 10].into(), ..Entry::default() }).collect();
        let last = |index, entries_max, bytes_max| {
            last_needless(entries.iter(), data_len(&entries), index, entries_max, bytes_max)
        };
        assert_eq!(last(20, 10, 100), None);
        assert_eq!(last(20, 9, 100), Some(11));
        assert_eq!(last(20, 100, 99), Some(11));
        assert_eq!(last(20, 100, 30), Some(17));
        assert_eq!(last(20, 0, 100), Some(20));
        assert_eq!(last(15, 0, 0), Some(15), "entries that the backend lacks are kept");
        assert_eq!(last(15, 2, 100), Some(13));
        assert_eq!(last(10, 0, 0), None);
    }
}
