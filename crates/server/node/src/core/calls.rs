//! Handles a client's call: checks its permissions, then proposes it, queues it behind the read barrier, or
//! answers it immediately.

use proto::{Operation, etcdserverpb as pb};
use state::{Failure, Rejection, Subject, is_serializable};
use types::MemberId;

use super::{
    Core,
    after_flush::AfterFlush,
    apply_queue::AfterApply,
    barrier::PendingRead,
    compaction::AfterCompaction,
    contact::Contact,
    identity::{Identity, Unidentified, judge, judge_read},
    leases::{self, RenewAfter},
    maintenance, member_changes,
    proposals::Waiter,
    raft::lags,
    read::Read,
};
use crate::api::{
    AuthCall, Error, MaybeCaller, Outage,
    call::{Reply, Request},
    port::ReplyTo,
    write::Draft,
};

impl From<Failure> for Error {
    fn from(failure: Failure) -> Self {
        match failure {
            Failure::Rejected(rejection) => Error::Rejected(rejection),
            Failure::OverBudget => Error::SortTooLarge,
            Failure::Fatal(reason) => Error::Storage(reason),
        }
    }
}

impl Core {
    pub(super) fn call(&mut self, reply_to: ReplyTo, caller: MaybeCaller, request: Request) {
        let is_client = caller.as_ref().is_some_and(|caller| !caller.internal);
        let is_leaderless = self.leadership.outage == Some(Outage::NoLeader);
        match self.identify(&caller) {
            Ok(Identity::Known(subject))
                if is_client && !subject.user.is_empty() && request.needs_current_users(is_leaderless) =>
            {
                self.read_after_barrier(reply_to, caller, Read::Users(Box::new(request)));
            }
            Ok(Identity::Known(subject)) => self.dispatch(reply_to, caller, subject, request),
            Ok(Identity::Later(index)) => self.wait_for_token(index, reply_to, caller, request),
            Err(error) => self.outbox.reply(reply_to, Err(error)),
        }
    }

    /// Holds a call until the entry that creates its token is applied.
    pub(super) fn wait_for_token(
        &mut self,
        index: u64,
        reply_to: ReplyTo,
        caller: MaybeCaller,
        request: Request,
    ) {
        let call = Unidentified::Call(Box::new((reply_to, caller, request)));
        self.identities.wait(index, call, self.local.deadline());
    }

    /// Refuses callers whose token was not found in time.
    pub(super) fn refuse_unidentified(&mut self, callers: Vec<Unidentified>) {
        for caller in callers {
            match caller {
                Unidentified::Write(write) => self.outbox.reply(write.0, Err(Error::InvalidToken)),
                Unidentified::Call(call) => self.outbox.reply(call.0, Err(Error::InvalidToken)),
                Unidentified::Watch(stream) => self.watches.refuse(stream),
            }
        }
    }

    /// Resumes the calls that waited for their token's entry, if that entry is now applied.
    pub(super) fn resume_identified(&mut self) {
        for caller in self.identities.take_known(self.state.applied()) {
            match caller {
                Unidentified::Write(write) => {
                    let (reply_to, caller, draft) = *write;
                    self.write(reply_to, caller, draft);
                }
                Unidentified::Call(call) => {
                    let (reply_to, caller, request) = *call;
                    self.call(reply_to, caller, request);
                }
                Unidentified::Watch(stream) => {
                    self.watches.resume(
                        stream,
                        &mut self.identities,
                        &mut self.limits,
                        &self.state,
                        &self.local,
                    );
                }
            }
        }
    }

    pub(super) fn dispatch(
        &mut self,
        reply_to: ReplyTo,
        caller: MaybeCaller,
        subject: Subject,
        request: Request,
    ) {
        /// Refuses a request if the caller lacks the permission for it.
        macro_rules! judged {
            ($request:expr) => {
                match judge(&self.state, &subject, &$request) {
                    Ok(()) => $request,
                    Err(error) => return self.outbox.reply(reply_to, Err(error)),
                }
            };
        }
        match request {
            Request::Compact(_)
            | Request::LeaseGrant(_)
            | Request::LeaseRevoke(_)
            | Request::LeaseKeepAlive(_)
            | Request::LeaseTimeToLive(_)
            | Request::MemberPromote(_)
            | Request::Alarm(_)
            | Request::Authenticate(_)
            | Request::Auth(_)
            | Request::MemberUpdate(_)
                if self.fails_fast(&caller) =>
            {
                self.outbox.reply(reply_to, Err(Error::NoLeader));
            }
            // Borrowed, because copying the request takes longer than checking it.
            Request::Range(ref range) if self.is_current() => {
                match judge_read(&self.state, &subject, range) {
                    Ok(()) => self.range(reply_to, subject, range),
                    Err(error) => self.outbox.reply(reply_to, Err(error)),
                }
            }
            // Permissions for reads are checked when the read is executed.
            Request::Range(range) if range.serializable => {
                self.run_read(reply_to, caller, Read::Range(range));
            }
            Request::Range(range) => self.read_after_barrier(reply_to, caller, Read::Range(range)),
            Request::RangeChunk(range) => self.run_read(reply_to, caller, Read::RangeChunk(range)),
            Request::Weigh(range) => self.run_read(reply_to, caller, Read::Weigh(range)),
            Request::Scan(scan) => self.run_read(reply_to, caller, Read::Scan(scan)),
            Request::Survey(survey) => self.run_read(reply_to, caller, Read::Survey(survey)),
            Request::ReadOnlyTxn(txn) if is_serializable(&txn) => {
                self.run_read(reply_to, caller, Read::Txn(txn));
            }
            Request::ReadOnlyTxn(txn) => self.read_after_barrier(reply_to, caller, Read::Txn(txn)),
            Request::MemberList(list) if !list.linearizable => {
                self.run_read(reply_to, caller, Read::MemberList(list));
            }
            Request::MemberList(list) => self.read_after_barrier(reply_to, caller, Read::MemberList(list)),
            Request::Credentials(user) => self.read_after_barrier(reply_to, caller, Read::Credentials(user)),
            // Permissions were checked when the range began. Check again if they have changed since.
            Request::RangeRows(id) => {
                let answer = self.large_reads.ranges.next_rows(id, &self.state, self.local.now);
                self.outbox.reply(reply_to, answer);
            }
            Request::Compact(compaction) => {
                let compaction = judged!(compaction);
                self.propose(reply_to, &caller, Draft::new(compaction), subject);
            }
            Request::LeaseGrant(grant) => {
                let mut grant = judged!(grant);
                if grant.id == 0 {
                    grant.id = self.proposals.new_lease_id();
                }
                self.propose(reply_to, &caller, Draft::new(grant), subject);
            }
            Request::LeaseRevoke(revoke) => {
                let revoke = judged!(revoke);
                self.propose(reply_to, &caller, Draft::new(revoke), subject);
            }
            Request::LeaseKeepAlive(renew) => {
                let renew = judged!(renew);
                match leases::renew_after(&renew, &self.raft, &self.barrier, &mut self.state, &self.local) {
                    RenewAfter::Nothing => self.renew_lease(reply_to, &renew),
                    RenewAfter::Applied => {
                        self.after_apply(reply_to, AfterApply::read(caller, Read::LeaseKeepAlive(renew)));
                    }
                    RenewAfter::Confirmed => {
                        self.read_after_barrier(reply_to, caller, Read::LeaseKeepAlive(renew));
                    }
                }
            }
            Request::LeaseTimeToLive(query) => {
                let query = judged!(query);
                if self.state.leases().is_primary() && lags(&self.raft, &self.state) {
                    let then = AfterApply::read(caller, Read::LeaseTimeToLive(query));
                    return self.after_apply(reply_to, then);
                }
                self.time_to_live(reply_to, query);
            }
            Request::LeaseLeases(query) => {
                judged!(query);
                self.outbox.reply(reply_to, Ok(leases::list(&self.state, &self.local)));
            }
            Request::MemberAdd(add) => {
                let change = member_changes::add(&judged!(add), self.contact());
                self.propose_change(reply_to, &caller, change);
            }
            Request::MemberRemove(remove) => {
                let change = member_changes::remove(MemberId(judged!(remove).id), self.contact());
                self.propose_change(reply_to, &caller, change);
            }
            Request::MemberUpdate(update) => {
                let change = member_changes::update(judged!(update));
                self.propose_change(reply_to, &caller, change);
            }
            Request::MemberPromote(promote) => {
                let id = MemberId(judged!(promote).id);
                if lags(&self.raft, &self.state) {
                    return self.after_apply(reply_to, AfterApply::Promote(id));
                }
                let change = member_changes::promote(id, &self.raft, self.contact());
                self.propose_change(reply_to, &caller, change);
            }
            Request::Alarm(alarm) => {
                let alarm = judged!(alarm);
                self.propose(reply_to, &caller, Draft::new(alarm), subject);
            }
            Request::Status(status) => {
                judged!(status);
                let reply = maintenance::status(&self.raft, &self.state, &self.persist, &self.local);
                self.outbox.reply(reply_to, Ok(reply));
            }
            Request::Defragment(defragment) => {
                judged!(defragment);
                // A defragmentation waits for the current compaction, so that it also reclaims the space that the
                // compaction frees.
                if self.compaction.defragmentation.ask(reply_to, self.persist.size(), &self.local) {
                    self.compaction.when_done(AfterCompaction::Defragment, &self.state, self.local.now);
                }
            }
            Request::Hash(hash) => {
                judged!(hash);
                self.after_flush(AfterFlush::Hash(reply_to));
            }
            Request::HashKv(hash) => {
                let revision = judged!(hash).revision;
                self.hash_kv(reply_to, revision);
            }
            Request::CompactionHashes(()) => {
                let hashes = self.state.store().compaction_hashes();
                self.outbox.reply(reply_to, Ok(Reply::CompactionHashes(hashes)));
            }
            Request::Database(()) => self.after_flush(AfterFlush::Database(reply_to)),
            Request::Snapshot(snapshot) => {
                judged!(snapshot);
                self.after_flush(AfterFlush::Snapshot(reply_to, caller));
            }
            Request::MoveLeader(transfer) => {
                let target = MemberId(judged!(transfer).target_id);
                let contact = Contact::new(&self.local, &self.state, &*self.peers);
                if target == self.local.member_id {
                    self.leadership.preference.hold(self.local.config.leader_hold, &self.raft, &self.local);
                }
                let transfers = &mut self.leadership.transfers;
                transfers.move_leader(reply_to, target, &mut self.raft, contact, &mut self.outbox);
            }
            Request::Downgrade(downgrade) => {
                let read = Read::Downgrade(judged!(downgrade));
                self.read_after_barrier(reply_to, caller, read);
            }
            Request::Authenticate(login) => {
                let authenticate = pb::InternalAuthenticateRequest {
                    name: login.user,
                    password: String::new(),
                    simple_token: login.token_prefix,
                };
                self.propose(reply_to, &caller, Draft::new(authenticate), Subject::default());
            }
            Request::Auth(call) => match check_new_name(&call) {
                Ok(()) => self.propose(reply_to, &caller, Draft::new(call), subject),
                Err(rejection) => self.outbox.reply(reply_to, Err(Rejection::Auth(rejection).into())),
            },
        }
    }

    /// Whether a linearizable read can run now, because this member is sure that its state is current.
    fn is_current(&mut self) -> bool {
        self.stopping.is_none() && self.barrier.is_open(&self.raft, self.state.applied())
    }

    /// Runs a linearizable read immediately if possible. Otherwise queues it behind the barrier.
    fn read_after_barrier(&mut self, reply_to: ReplyTo, caller: MaybeCaller, read: Read) {
        if self.is_current() {
            return self.run_read(reply_to, caller, read);
        }
        let deadline = self.local.deadline();
        self.barrier.push(PendingRead { reply_to, caller, read, deadline });
    }

    /// Runs `then` once all entries that are committed now are applied.
    fn after_apply(&mut self, reply_to: ReplyTo, then: AfterApply) {
        let committed = self.raft.basic_status().hard_state.commit;
        self.apply_queue.wait(reply_to, committed, self.local.now, then);
    }

    /// Raises the NOSPACE alarm if this member's database has reached the quota, whichever member proposed the writes.
    pub(super) fn check_quota(&mut self) {
        if self.local.config.quota_bytes.is_some_and(|quota| self.persist.size().total >= quota) {
            self.raise_no_space();
        }
    }

    pub(super) fn raise_no_space(&mut self) {
        if let Some(alarm) = self.proposals.space_alarm.due(&self.persist, &self.state, &self.local) {
            self.proposals.push_own(alarm, &self.state, self.persist.gauge());
        }
    }

    /// Proposes operations that only the leader may decide on.
    pub(super) fn propose_as_leader(&mut self, operations: impl IntoIterator<Item = Operation>) {
        for operation in operations {
            self.proposals.push_as_leader(operation, &self.raft, &self.state, self.persist.gauge());
        }
    }

    /// Proposes a change of membership if its check succeeded. The client gets its answer when it is applied.
    pub(super) fn propose_change(
        &mut self,
        reply_to: ReplyTo,
        caller: &MaybeCaller,
        change: Result<cluster::Change, Error>,
    ) {
        let gauge = self.persist.gauge();
        match change {
            Ok(_) if gauge.level() >= crate::space::Level::Starved => {
                gauge.look_soon();
                self.outbox.reply(reply_to, Err(Rejection::NoSpace.into()));
            }
            Ok(change) => {
                let committed = self.raft.basic_status().hard_state.commit;
                self.proposals.push_change(change, Waiter::new(reply_to, caller, &self.local), committed);
            }
            Err(error) => self.outbox.reply(reply_to, Err(error)),
        }
    }

    /// Renews a lease, if this member can do that.
    pub(super) fn renew_lease(&mut self, reply_to: ReplyTo, request: &pb::LeaseKeepAliveRequest) {
        let checkpoint = self.leases.renew(reply_to, request, &mut self.state, &self.local, &mut self.outbox);
        self.propose_as_leader(checkpoint);
    }
}

/// Checks the length of names before they are proposed. etcd members crash when they apply a name that is
/// too long for a row.
fn check_new_name(call: &AuthCall) -> Result<(), auth::Rejection> {
    match call {
        AuthCall::UserAdd(add) => auth::check_name(&add.name),
        AuthCall::RoleAdd(add) => auth::check_name(&add.name),
        _ => Ok(()),
    }
}
