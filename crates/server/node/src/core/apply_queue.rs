//! Committed entries that are not applied yet, and the calls that wait for them.
//!
//! Most entries are applied at once. A conf change waits until a hard state with its commit index is durable,
//! and later entries wait with it: a member that restarts with an older configuration may count votes of
//! members that were removed (`consensus`, "Duties of the driver"). While a leader's snapshot is being
//! installed, all later entries wait. They also wait for a large entry, which is applied in
//! parts: other calls are served in between.

use std::{collections::VecDeque, time::Duration};

use consensus::ApplyWork;
use state::Mark;
use types::{MemberId, Moment, Write};

use super::{Raft, apply::needed_commit, local::Local, read::Read};
use crate::api::{MaybeCaller, port::ReplyTo};

/// How long calls usually wait for entries to be applied (upstream: `applyTimeout`).
const TIMEOUT: Duration = Duration::from_secs(1);

/// See the module.
#[derive(Debug, Default)]
pub(super) struct ApplyQueue {
    /// Entries that must wait, in order.
    works: VecDeque<ApplyWork>,
    /// If an entry is partly applied: the position of its first write, and when it began. The entry is in the first
    /// element of `works`.
    pub(super) begun: Option<(Mark, Moment)>,
    /// Whether entries wait until the backend has committed a large deletion, or many kept values.
    pub(super) awaits_backend: bool,
    calls: Vec<WaitingCall>,
    /// The writes of each applied entry, by index, for a simulator that compares members; `None` in a server.
    pub(super) written: Option<Vec<(u64, Vec<Write>)>>,
}

/// A call that waits until all entries committed at its arrival are applied. Before that, this member may not
/// have the requested data.
#[derive(Debug)]
struct WaitingCall {
    reply_to: ReplyTo,
    committed: u64,
    /// When it arrived.
    since: Moment,
    then: AfterApply,
}

/// What to do once the entries are applied.
#[derive(Debug)]
pub(super) enum AfterApply {
    Promote(MemberId),
    /// Permissions are checked again at that time, because more keys may have been attached to the lease.
    Read(Box<(MaybeCaller, Read)>),
}

impl AfterApply {
    pub(super) fn read(caller: MaybeCaller, read: Read) -> AfterApply {
        AfterApply::Read(Box::new((caller, read)))
    }

    /// Whether it may list the keys of a lease.
    fn lists_keys(&self) -> bool {
        matches!(self, AfterApply::Read(read) if matches!(read.1, Read::LeaseTimeToLive(_)))
    }

    /// Whether it renews a lease.
    fn renews(&self) -> bool {
        matches!(self, AfterApply::Read(read) if matches!(read.1, Read::LeaseKeepAlive(_)))
    }
}

impl ApplyQueue {
    /// Whether no entries are waiting.
    pub(super) fn is_empty(&self) -> bool {
        self.works.is_empty()
    }

    pub(super) fn push(&mut self, work: ApplyWork) {
        self.works.push_back(work);
    }

    /// The next entries that can be applied when the commit index `durable_commit` is durable.
    pub(super) fn pop(&mut self, durable_commit: u64) -> Option<ApplyWork> {
        self.works.pop_front_if(|work| needed_commit(work) <= durable_commit)
    }

    /// Requeues the entries that were popped last, because not all of them are applied.
    pub(super) fn put_back(&mut self, work: ApplyWork) {
        self.works.push_front(work);
    }

    /// Drops the waiting entries, because a leader's snapshot replaces them.
    pub(super) fn drop_works(&mut self, raft: &mut Raft) {
        self.begun = None;
        self.awaits_backend = false;
        for work in std::mem::take(&mut self.works) {
            if let Some(ack) = work.ack {
                raft.applied(&ack);
            }
        }
    }

    /// Makes a call wait until the entries up to `committed` are applied.
    pub(super) fn wait(&mut self, reply_to: ReplyTo, committed: u64, now: Moment, then: AfterApply) {
        self.calls.push(WaitingCall { reply_to, committed, since: now, then });
    }

    /// Takes the calls that waited for entries up to `applied`. If the next entry is partly applied, some of the keys
    /// that it deletes are already detached from their leases, so calls that list a lease's keys must wait until that
    /// entry is fully applied.
    pub(super) fn take_calls(&mut self, applied: u64, is_mid_entry: bool) -> Vec<(ReplyTo, AfterApply)> {
        let is_due =
            |call: &mut WaitingCall| call.committed <= applied && !(is_mid_entry && call.then.lists_keys());
        let due = self.calls.extract_if(.., is_due);
        due.map(|call| (call.reply_to, call.then)).collect()
    }

    /// Takes the calls that have timed out. An entry that is applied in parts may take longer than [`TIMEOUT`], so
    /// while one is in progress, calls get the same timeout as writes. Renewals keep the short timeout, because they
    /// hold up later answers on their stream.
    pub(super) fn take_late(&mut self, local: &Local) -> Vec<ReplyTo> {
        let is_mid_entry = self.begun.is_some();
        let is_late = |call: &mut WaitingCall| {
            let waits_on = is_mid_entry && !call.then.renews();
            let timeout = if waits_on { local.config.request_timeout() } else { TIMEOUT };
            call.since + timeout <= local.now
        };
        self.calls.extract_if(.., is_late).map(|call| call.reply_to).collect()
    }

    /// Takes all calls.
    pub(super) fn drain(&mut self) -> Vec<ReplyTo> {
        self.calls.drain(..).map(|call| call.reply_to).collect()
    }
}
