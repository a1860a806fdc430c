//! Entries that are applied in parts, so that the caller can serve other requests in between. Such entries delete many
//! keys, have many operations, or depend on rows that are not in memory. The result is the same as in one step.
//!
//! Until the last part, readers see the store as it was before. Only the sets of keys attached to leases change
//! earlier. Clients cannot observe this: the lease itself still exists, and its keys are listed only after all
//! committed entries are applied.

use std::vec::IntoIter;

use bytes::Bytes;
use mvcc::{Change, Paused, Store};
use proto::etcdserverpb::{self as pb, request_op::Request, response_op::Response};
use types::{KeyRange, LeaseId};

use crate::{
    State,
    applied::{Applied, Effect, PutReply, Reply},
    branches::{Branches, Selected},
    counts::Counts,
    job::{Job, Step, Task},
    kv::{self, KvTxn},
    limits::RANGE_COST,
    read::decode,
    rejection::Failure,
    response::{header, respond},
    unread::Unread,
};

/// Writing this many bytes of a row takes as long as deleting a key.
const BYTES_PER_KEY: usize = 1 << 10;

/// A request that cannot be executed in one step.
pub(crate) enum Large {
    Txn(pb::TxnRequest),
    /// A put or a deletion.
    Single(Request),
    /// The revocation of a lease with many keys.
    Revoke(LeaseId),
}

/// An entry of which only a part is applied.
pub(crate) struct Partial {
    pub(crate) request_id: u64,
    /// The name of the request.
    pub(crate) operation: &'static str,
    shape: Shape,
    phase: Phase,
    /// Rows that still have to be read into the reply; `None` if no caller waits.
    unread: Option<Unread>,
    job: JobState,
}

/// The type of the reply.
#[derive(Clone, Copy)]
enum Shape {
    Txn,
    Single,
    Revoke(LeaseId),
}

enum Phase {
    Compare(Branches),
    /// Checks the operations from `next` on. `changes` estimates the number of changes made by the earlier operations.
    Check {
        selected: Vec<Selected>,
        next: usize,
        changes: usize,
    },
    Write(Writing),
}

enum JobState {
    None,
    Wanted(Job),
    /// Another thread is running the job.
    Taken,
    Finished(Job),
}

struct Writing {
    /// `None` only during a part.
    paused: Option<Paused>,
    rest: IntoIter<Selected>,
    /// The operation that the next part continues.
    begun: Option<Begun>,
    /// The replies of the transactions that have begun, innermost last. The first one is never removed.
    replies: Vec<pb::TxnResponse>,
    counts: Counts,
    /// The lowest and the highest changed key.
    span: Option<(Bytes, Bytes)>,
}

enum Begun {
    /// A put that waits for the row whose value or lease it reuses.
    Put(pb::PutRequest),
    /// The remaining part of the range, and the reply so far.
    Delete(KeyRange, pb::DeleteRangeResponse),
    Revoke(LeaseId),
}

impl Partial {
    pub(crate) fn new(request: Large, state: &mut State, is_awaited: bool) -> Box<Partial> {
        let store = &mut state.store;
        let compare = |txn| Phase::Compare(Branches::new(txn, store, store.hold(store.revision())));
        let (shape, phase) = match request {
            Large::Txn(txn) => (Shape::Txn, compare(txn)),
            Large::Single(request) => {
                let success = vec![pb::RequestOp { request: Some(request) }];
                (Shape::Single, compare(pb::TxnRequest { success, ..pb::TxnRequest::default() }))
            }
            Large::Revoke(id) => {
                let mut writing = Writing::new(store, Vec::new(), state.leases.key_count(id));
                writing.begun = Some(Begun::Revoke(id));
                (Shape::Revoke(id), Phase::Write(writing))
            }
        };
        let unread = is_awaited.then(Unread::default);
        Box::new(Partial { request_id: 0, operation: "", shape, phase, unread, job: JobState::None })
    }

    /// Runs the next part. Returns the changes after the last one.
    fn step(&mut self, state: &mut State, mut finished: Option<Job>) -> Result<Step<Vec<Change>>, Failure> {
        let State { store, leases, limits, .. } = state;
        if let Phase::Compare(branches) = &mut self.phase {
            self.phase = match branches.step(store, limits, finished.take())? {
                Step::More => return Ok(Step::More),
                Step::Job(job) => return Ok(Step::Job(job)),
                Step::Done(selected) => Phase::Check { selected, next: 0, changes: 0 },
            };
        }
        if let Phase::Check { selected, next, changes } = &mut self.phase {
            let mut left = limits.part_keys;
            while let Some(element) = selected.get(*next) {
                if left == 0 {
                    return Ok(Step::More);
                }
                (left, *next) = (left - 1, *next + 1);
                match element {
                    Selected::Operation(Some(Request::RequestRange(range))) => {
                        store.check_txn_read(range.revision)?;
                    }
                    Selected::Operation(Some(Request::RequestPut(put))) => {
                        kv::check_put(store, leases, put.into())?;
                    }
                    Selected::Operation(Some(Request::RequestDeleteRange(delete))) => {
                        *changes += store.count(&kv::range_of(delete), 0)? as usize;
                        left = left.saturating_sub(RANGE_COST);
                    }
                    Selected::Operation(_) | Selected::Begin { .. } | Selected::End => {}
                }
            }
            // Deleted ranges may overlap, so the estimate is capped at the number of keys.
            let changes = (*changes).min(store.key_count() as usize) + selected.len();
            self.phase = Phase::Write(Writing::new(store, std::mem::take(selected), changes));
        }
        let Phase::Write(writing) = &mut self.phase else { unreachable!("the other phases have ended") };
        let paused = writing.paused.take().expect("each part pauses the transaction");
        let mut txn = KvTxn::new(store.resume(paused), leases, limits, self.unread.as_mut());
        txn.counts = writing.counts;
        let before = txn.keys.changes().len();
        let step = writing.write(&mut txn, limits.part_keys, finished)?;
        writing.counts = txn.counts;
        writing.widen(&txn.keys.changes()[before..]);
        let step = match step {
            Step::Done(()) => return Ok(Step::Done(txn.keys.finish())),
            Step::More => Step::More,
            Step::Job(job) => Step::Job(job),
        };
        writing.paused = Some(txn.keys.pause());
        Ok(step)
    }
}

impl Writing {
    fn new(store: &mut Store, selected: Vec<Selected>, changes: usize) -> Writing {
        Writing {
            paused: Some(store.begin_parts(changes)),
            rest: selected.into_iter(),
            begun: None,
            replies: Vec::new(),
            counts: Counts::default(),
            span: None,
        }
    }

    /// Executes operations until their cost has reached `left`.
    fn write(
        &mut self,
        txn: &mut KvTxn<'_>,
        mut left: usize,
        mut finished: Option<Job>,
    ) -> Result<Step<()>, Failure> {
        while left > 0 {
            let cost = match self.begun.take() {
                None => match self.rest.next() {
                    Some(selected) => self.begin(txn, selected)?,
                    None => return Ok(Step::Done(())),
                },
                Some(Begun::Put(put)) => {
                    let kept = match (finished.take().map(|job| *job.0), txn.kept_row((&put).into())) {
                        (Some(Task::Fetch(_, stored)), _) => stored,
                        (_, None) => None,
                        (_, Some(row)) => match txn.at_hand(&row)? {
                            Some(stored) => Some(stored),
                            None => {
                                self.begun = Some(Begun::Put(put));
                                return Ok(Step::Job(Job::new(Task::Fetch(txn.keys.detach(&[row]), None))));
                            }
                        },
                    };
                    let cost = 1 + (put.value.len() + kept.as_ref().map_or(0, Bytes::len)) / BYTES_PER_KEY;
                    let prev_kv = txn.put_keeping((&put).into(), kept.map(decode).transpose()?)?;
                    self.respond(Response::ResponsePut(pb::PutResponse {
                        header: header(txn.revision()),
                        prev_kv,
                    }));
                    cost
                }
                Some(Begun::Delete(range, mut reply)) => {
                    let (deleted, rest) = txn.delete_part(&range, left);
                    reply.deleted += deleted as i64;
                    if let Some(rest) = rest {
                        self.begun = Some(Begun::Delete(rest, reply));
                        break;
                    }
                    reply.header = header(txn.revision());
                    self.respond(Response::ResponseDeleteRange(reply));
                    deleted + if range.is_single() { 0 } else { RANGE_COST }
                }
                Some(Begun::Revoke(id)) => {
                    let deleted = txn.delete_attached(id, left);
                    self.begun = (deleted == left).then_some(Begun::Revoke(id));
                    deleted
                }
            };
            left = left.saturating_sub(cost);
        }
        Ok(Step::More)
    }

    /// Begins the next element, and returns its cost.
    fn begin(&mut self, txn: &mut KvTxn<'_>, selected: Selected) -> Result<usize, Failure> {
        match selected {
            Selected::Begin { succeeded } => {
                let header = Some(pb::ResponseHeader::default());
                self.replies.push(pb::TxnResponse { header, succeeded, responses: Vec::new() });
            }
            Selected::End if self.replies.len() > 1 => {
                let inner = self.replies.pop().unwrap_or_default();
                self.respond(Response::ResponseTxn(inner));
            }
            Selected::End => {}
            Selected::Operation(Some(Request::RequestRange(range))) => {
                self.respond(Response::ResponseRange(txn.range(&range)?));
            }
            Selected::Operation(Some(Request::RequestPut(put))) => self.begun = Some(Begun::Put(put)),
            Selected::Operation(Some(Request::RequestDeleteRange(delete))) => {
                let prev_kvs = txn.begin_deletion(&delete)?;
                let reply = pb::DeleteRangeResponse { header: None, deleted: 0, prev_kvs };
                self.begun = Some(Begun::Delete(kv::range_of(&delete), reply));
            }
            Selected::Operation(Some(Request::RequestTxn(_))) => {
                unreachable!("nested transactions are already flattened")
            }
            Selected::Operation(None) => self.push(pb::ResponseOp { response: None }),
        }
        Ok(1)
    }

    fn respond(&mut self, response: Response) {
        self.push(respond(response));
    }

    fn push(&mut self, response: pb::ResponseOp) {
        self.replies.last_mut().expect("operations belong to a transaction").responses.push(response);
    }

    fn widen(&mut self, changes: &[Change]) {
        let known = self.span.iter().flat_map(|(first, last)| [&first[..], &last[..]]);
        let keys = known.chain(changes.iter().map(Change::key));
        let copy = Bytes::copy_from_slice;
        self.span = keys.clone().min().map(copy).zip(keys.max().map(copy));
    }
}

impl State {
    /// Whether only a part of the next entry is applied. Then no batch may be created.
    pub fn is_mid_entry(&self) -> bool {
        self.partial.is_some()
    }

    /// Takes the job that the next part of an entry needs, for another thread. Until [`State::job_finished`], the entry
    /// makes no progress. If the job is not taken, the next part runs it.
    pub fn take_job(&mut self) -> Option<Job> {
        let partial = self.partial.as_mut()?;
        match std::mem::replace(&mut partial.job, JobState::Taken) {
            JobState::Wanted(job) => Some(job),
            other => {
                partial.job = other;
                None
            }
        }
    }

    /// Whether the next entry waits for [`State::job_finished`].
    pub fn awaits_job(&self) -> bool {
        self.partial.as_ref().is_some_and(|partial| matches!(partial.job, JobState::Taken))
    }

    /// Takes back the job for the entry at `index`. It is ignored if a different `State` handed it out.
    pub fn job_finished(&mut self, index: u64, job: Job) {
        if index == self.applied + 1
            && let Some(partial) =
                self.partial.as_mut().filter(|partial| matches!(partial.job, JobState::Taken))
        {
            partial.job = JobState::Finished(job);
        }
    }

    /// Runs the next part of an entry. Returns its result after the last one.
    pub(crate) fn apply_on(&mut self, mut partial: Box<Partial>) -> Result<Option<Applied>, String> {
        let step = match std::mem::replace(&mut partial.job, JobState::None) {
            JobState::None => partial.step(self, None),
            JobState::Wanted(job) => job.finish().and_then(|job| partial.step(self, Some(job))),
            JobState::Finished(job) => partial.step(self, Some(job)),
            JobState::Taken => {
                partial.job = JobState::Taken;
                Ok(Step::More)
            }
        };
        match step {
            Ok(Step::More) => {}
            Ok(Step::Job(job)) => partial.job = JobState::Wanted(job),
            Ok(Step::Done(changes)) => return self.end_parts(*partial, changes).map(Some),
            // All checks come before the first change.
            Err(Failure::Rejected(rejection)) if !matches!(partial.phase, Phase::Write(_)) => {
                let Partial { request_id, operation, .. } = *partial;
                let outcome = Err(rejection);
                let changes = Vec::new();
                let unread = Unread::default();
                return Ok(Some(Applied { request_id, outcome, changes, effect: None, operation, unread }));
            }
            Err(failure) => return Err(failure.to_string()),
        }
        self.partial = Some(partial);
        Ok(None)
    }

    fn end_parts(&mut self, partial: Partial, changes: Vec<Change>) -> Result<Applied, String> {
        let Partial { request_id, operation, shape, phase, unread, .. } = partial;
        let Phase::Write(Writing { mut replies, counts, span, .. }) = phase else {
            unreachable!("only the last phase ends an entry")
        };
        self.counts.add(counts);
        let revision = self.store.revision();
        let mut txn = pb::TxnResponse { header: header(revision), ..replies.pop().unwrap_or_default() };
        let reply = match shape {
            Shape::Txn => Reply::Txn(txn),
            Shape::Single => match txn.responses.pop().and_then(|op| op.response) {
                Some(Response::ResponsePut(put)) => {
                    Reply::Put(PutReply { revision, prev_kv: put.prev_kv.map(Box::new) })
                }
                Some(Response::ResponseDeleteRange(deletion)) => Reply::DeleteRange(deletion),
                other => unreachable!("a put or a deletion was answered with {other:?}"),
            },
            Shape::Revoke(id) => {
                let revoked = self.leases.revoke(id).map_err(|error| error.to_string())?;
                self.writes.extend(revoked.writes);
                self.counts.leases_revoked += 1;
                Reply::LeaseRevoke(pb::LeaseRevokeResponse { header: header(revision) })
            }
        };
        let effect = span.map(|span| Effect::ChangedBetween(Box::new(span)));
        Ok(Applied {
            request_id,
            outcome: Ok(reply),
            changes,
            effect,
            operation,
            unread: unread.unwrap_or_default(),
        })
    }
}
