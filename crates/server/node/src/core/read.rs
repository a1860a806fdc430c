//! Reads the current state: for requests that need no read barrier, or have passed it.

use bytes::Bytes;
use proto::etcdserverpb as pb;
use quota::{Readable, Scan, Sources, Survey};
use state::{Failure, RangeAnswer, Rejection, State, Subject};
use types::{KeyRange, LeaseId};

use super::{
    Core,
    identity::{Identity, judge, judge_read},
    leases, limits,
    loans::Loans,
    member_changes, versions,
};
use crate::api::{
    Credentials, Error, MaybeCaller,
    call::{Reply, Request},
    port::ReplyTo,
    range_reply::RangeParts,
    write::Draft,
};
use crate::reader_thread::ReadJob;

/// A read. The variants are named like those of [`Request`].
#[derive(Debug)]
pub(super) enum Read {
    Range(pb::RangeRequest),
    RangeChunk(pb::RangeRequest),
    Weigh(pb::RangeRequest),
    Scan(Box<Scan>),
    Survey(Box<Survey>),
    /// A transaction without writes.
    Txn(pb::TxnRequest),
    MemberList(pb::MemberListRequest),
    /// A renewal only reads the leases, and is not logged.
    LeaseKeepAlive(pb::LeaseKeepAliveRequest),
    LeaseTimeToLive(pb::LeaseTimeToLiveRequest),
    /// Only validates the request against the current versions. The change itself is proposed.
    Downgrade(pb::DowngradeRequest),
    Credentials(String),
    /// Only reads the caller's permissions, for a request that [needs that](Request::needs_current_users).
    Users(Box<Request>),
}

impl From<Read> for Request {
    fn from(read: Read) -> Request {
        match read {
            Read::Range(request) => Request::Range(request),
            Read::RangeChunk(request) => Request::RangeChunk(request),
            Read::Weigh(request) => Request::Weigh(request),
            Read::Scan(scan) => Request::Scan(scan),
            Read::Survey(survey) => Request::Survey(survey),
            Read::Txn(request) => Request::ReadOnlyTxn(request),
            Read::MemberList(request) => Request::MemberList(request),
            Read::LeaseKeepAlive(request) => Request::LeaseKeepAlive(request),
            Read::LeaseTimeToLive(request) => Request::LeaseTimeToLive(request),
            Read::Downgrade(request) => Request::Downgrade(request),
            Read::Credentials(user) => Request::Credentials(user),
            Read::Users(request) => *request,
        }
    }
}

impl Read {
    fn judge(&self, state: &State, subject: &Subject) -> Result<(), Error> {
        match self {
            Read::Range(request) | Read::RangeChunk(request) | Read::Weigh(request) => {
                judge_read(state, subject, request)
            }
            Read::Scan(scan) => limits::judge_scan(state, subject, scan),
            // Like the status, it needs only valid credentials. The report leaves out what the user may not read.
            Read::Survey(_) => judge_read(state, subject, &pb::StatusRequest {}),
            Read::Txn(request) => judge_read(state, subject, request),
            Read::MemberList(request) => judge(state, subject, request),
            Read::LeaseKeepAlive(request) => judge(state, subject, request),
            Read::LeaseTimeToLive(request) => judge(state, subject, request),
            Read::Downgrade(request) => judge(state, subject, request),
            // Needed for logging in.
            Read::Credentials(_) => Ok(()),
            // Judged when it is dispatched.
            Read::Users(_) => Ok(()),
        }
    }
}

impl Core {
    /// Runs a read on the current state, if the caller has the permission.
    pub(super) fn run_read(&mut self, reply_to: ReplyTo, caller: MaybeCaller, read: Read) {
        if self.has_failed() {
            // The state may contain part of the entry that failed.
            return self.outbox.reply(reply_to, Err(Error::Stopped));
        }
        let subject = match self.identify(&caller) {
            Ok(Identity::Known(subject)) => subject,
            Ok(Identity::Later(index)) => return self.wait_for_token(index, reply_to, caller, read.into()),
            Err(error) => return self.outbox.reply(reply_to, Err(error)),
        };
        if !matches!(read, Read::Range(_)) {
            self.meters.other_work_begins(&self.local.clock);
        }
        if let Err(error) = read.judge(&self.state, &subject) {
            return self.outbox.reply(reply_to, Err(error));
        }
        let state = &mut self.state;
        let local = &self.local;
        let answer = match read {
            Read::Range(range) => return self.range(reply_to, subject, &range),
            Read::RangeChunk(range) => {
                range_chunk(&range, state, local.header(state), &mut self.large_reads.ranges.loans)
            }
            Read::Weigh(range) => weigh(range, state),
            Read::Scan(mut scan) => {
                self.limits.scan(&mut scan, &subject.user, state, local.now);
                Ok(Reply::Scan(scan))
            }
            Read::Survey(mut survey) => {
                let sources = Sources {
                    store: state.store(),
                    watches: &|user| self.watches.count_of(user),
                    now: local.now,
                    user: &subject.user,
                    readable: Readable::of(state.auth(), &subject.user),
                };
                survey.step(&mut self.limits.quotas, &sources);
                Ok(Reply::Survey(survey))
            }
            Read::Txn(txn) => {
                let answer = self.large_reads.txn(reply_to, txn, state, local);
                return self.answer_read(answer);
            }
            Read::MemberList(_) => Ok(member_changes::list(state, local)),
            Read::LeaseKeepAlive(renew) => return self.renew_lease(reply_to, &renew),
            Read::LeaseTimeToLive(query) => return self.time_to_live(reply_to, query),
            Read::Credentials(user) => credentials(&user, state),
            Read::Users(request) => return self.dispatch(reply_to, caller, subject, *request),
            Read::Downgrade(downgrade) => match versions::judge_downgrade(&downgrade, state) {
                Ok(Some(change)) => {
                    return self.propose(reply_to, &caller, Draft::new(change), Subject::default());
                }
                Ok(None) => Ok(versions::downgrade_reply(state, local)),
                Err(error) => Err(error),
            },
        };
        self.answer_read(Some((reply_to, answer)));
    }

    /// Answers a range, for which the user has the permission, from the current state.
    pub(super) fn range(&mut self, reply_to: ReplyTo, subject: Subject, request: &pb::RangeRequest) {
        let state = &mut self.state;
        let local = &self.local;
        let sinks = (&mut self.meters, &mut self.outbox);
        let answer = self.large_reads.range(reply_to, subject, request, state, local, sinks);
        if answer.is_some() {
            self.answer_read(answer);
        }
    }

    /// Answers with the remaining time of a lease. If it has many keys, the reader thread lists them.
    pub(super) fn time_to_live(&mut self, reply_to: ReplyTo, query: pb::LeaseTimeToLiveRequest) {
        let keys = query.keys.then(|| self.state.leases().shared_keys(LeaseId(query.id))).flatten();
        let many = keys.filter(|keys| keys.len() > self.local.config.work_limits.slice_rows);
        let query = pb::LeaseTimeToLiveRequest { keys: query.keys && many.is_none(), ..query };
        match (leases::time_to_live(&query, &self.state, &self.local), many) {
            (Ok(Reply::LeaseTimeToLive(reply)), Some(keys)) => {
                self.large_reads.send(ReadJob::LeaseKeys { reply_to, reply, keys });
            }
            (answer, _) => self.outbox.reply(reply_to, answer),
        }
    }

    /// Sends the answer to a read. Also handles any database damage that the read found.
    pub(super) fn answer_read(&mut self, answer: Option<(ReplyTo, Result<Reply, Error>)>) {
        let Some((reply_to, result)) = answer else { return };
        if let Err(Error::Storage(reason)) = &result {
            self.damaged(reason);
        }
        self.outbox.reply(reply_to, result);
    }

    /// The database returned different data than was written. If other members can provide a copy, this member
    /// stops and restarts, which repairs the file. Otherwise it continues with the undamaged part.
    pub(super) fn damaged(&mut self, reason: &str) {
        telemetry::log!(Error, "a read failed", "error" => reason);
        if self.mark_damaged() {
            self.fault(format!("the database is damaged: {reason}"));
        }
    }

    /// Marks the database so that the next start repairs it, if other members can provide a copy. Returns
    /// whether they can.
    pub(super) fn mark_damaged(&self) -> bool {
        self.persist.committed().report_damage();
        let others = self.local.config.donors.is_some() && self.state.cluster().members().nth(1).is_some();
        if others {
            self.local.summary.set_damaged();
        }
        others
    }
}

fn credentials(user: &str, state: &State) -> Result<Reply, Error> {
    let credential = state.auth().credential(user).map_err(Rejection::Auth)?;
    let hash = Bytes::copy_from_slice(credential.hash);
    Ok(Reply::Credentials(Credentials { hash, auth_revision: credential.revision }))
}

fn weigh(request: pb::RangeRequest, state: &State) -> Result<Reply, Error> {
    let range = KeyRange::new(request.key, request.range_end);
    Ok(Reply::Weigh(state.store().totals(&range, 0).map_err(Failure::from)?))
}

fn range_chunk(
    request: &pb::RangeRequest,
    state: &mut State,
    header: pb::ResponseHeader,
    loans: &mut Loans,
) -> Result<Reply, Error> {
    let RangeAnswer { mut rows, more, count, revision, rest: _ } = state.range_chunk(request)?;
    loans.lend_if_long(&mut rows);
    let header = pb::ResponseHeader { revision, ..header };
    Ok(Reply::RangeChunk(RangeParts { header, rows, more, count, rest: None }))
}
