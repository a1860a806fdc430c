//! Runs large reads in slices, one per turn, so that other calls need not wait long. The reads run round-robin, so
//! a short read does not wait for a long read either. The reader thread does the parts that need no state: reading
//! rows and sorting.

use std::collections::{BTreeMap, VecDeque};

use mvcc::{HashPlan, HashStep};
use proto::etcdserverpb::{RangeRequest, ResponseHeader, TxnRequest};
use state::{Comparing, Failure, Job, Listing, RangeAnswer, Ranged, ReadOnly, State, Step, Subject, Unread};

use super::{
    local::Local,
    meters::Meters,
    outbox::Outbox,
    ranges::{OldState, Ranges, Reader, with_state},
};
use crate::{
    api::{
        Error,
        call::Reply,
        input::JobOwner,
        port::ReplyTo,
        range_reply::RangeParts,
        streamed_reply::{MissingRows, Outline},
    },
    reader_thread::ReadJob,
    worker::Worker,
};

/// Keys visited in one step of planning a hash.
const HASH_KEYS_PER_STEP: usize = 4096;

/// The answer to a call.
type Answer = (ReplyTo, Result<Reply, Error>);

/// Owns the large reads. Plans are processed one at a time, in order.
pub(super) struct LargeReads {
    thread: Worker<ReadJob>,
    /// Replies whose rows are sent in slices.
    pub(super) ranges: Ranges,
    /// Reads that can run their next step.
    ready: VecDeque<Reading>,
    /// Reads that wait for the reader thread, by the number of their job.
    waiting: BTreeMap<u64, Reading>,
    last_job: u64,
    plans: VecDeque<(ReplyTo, Box<HashPlan>)>,
    /// Whether the reader thread runs jobs for entries. During startup the core runs them, because nothing else is
    /// waiting.
    pub(super) helps_entries: bool,
}

/// A read in progress.
struct Reading {
    reply_to: ReplyTo,
    work: Work,
    /// The finished job whose result the next step needs.
    finished: Option<Job>,
    /// The original state, if it was replaced meanwhile.
    state: Option<OldState>,
}

enum Work {
    /// The keys of a range are being listed.
    Range(Reader, Box<Listing>),
    /// The comparisons of a read-only transaction are being evaluated.
    Compare(Box<Comparing>),
    /// The rows that a reply lacks are being listed.
    Unread { reply: Box<Reply>, unread: Unread, has_written: bool },
}

impl LargeReads {
    pub(super) fn new(thread: Worker<ReadJob>) -> LargeReads {
        LargeReads {
            thread,
            ranges: Ranges::default(),
            ready: VecDeque::new(),
            waiting: BTreeMap::new(),
            last_job: 0,
            plans: VecDeque::new(),
            helps_entries: false,
        }
    }

    /// Whether another slice should run after the next turn.
    pub(super) fn go_on(&self) -> bool {
        !self.ready.is_empty() || !self.plans.is_empty() || self.ranges.is_detaching()
    }

    /// Gives the reader thread a job.
    pub(super) fn send(&self, job: ReadJob) {
        self.thread.send(job);
    }

    /// Drops a large value on the reader thread.
    pub(super) fn discard(&self, garbage: impl Send + 'static) {
        self.thread.send(ReadJob::Discard(Box::new(garbage)));
    }

    /// Gives the reader thread the job that the next part of an entry needs, if any.
    pub(super) fn help_entry(&self, state: &mut State) {
        if self.helps_entries
            && let Some(job) = state.take_job()
        {
            self.thread.send(ReadJob::Step { owner: JobOwner::Entry(state.applied() + 1), job });
        }
    }

    /// Begins to answer a range. The caller's permission was already checked. Returns the answer, unless it was
    /// sent or will follow.
    pub(super) fn range(
        &mut self,
        reply_to: ReplyTo,
        subject: Subject,
        request: &RangeRequest,
        state: &mut State,
        local: &Local,
        (meters, outbox): (&mut Meters, &mut Outbox),
    ) -> Option<Answer> {
        let is_key = request.range_end.is_empty();
        meters.range_begins(is_key, &local.clock);
        let ranged = state.begin_range(request);
        meters.range_ended(is_key, ranged.is_ok(), &local.clock);
        let reader = || Reader { subject, request: request.clone(), auth_revision: state.auth().revision() };
        match ranged {
            // Nearly all ranges are answered in one piece, so no `Reader` needs to be stored.
            Ok(Ranged::Answer(RangeAnswer { mut rows, more, count, revision, rest: None })) => {
                self.ranges.loans.lend_if_long(&mut rows);
                let header = ResponseHeader { revision, ..local.header(state) };
                let parts = RangeParts { header, rows, more, count, rest: None };
                outbox.reply(reply_to, Ok(Reply::Range(parts)));
                None
            }
            Ok(Ranged::Answer(answer)) => {
                Some((reply_to, Ok(self.range_reply(reader(), answer, None, state, local))))
            }
            Ok(Ranged::Listing(listing)) => self.queue(reply_to, Work::Range(reader(), listing), None),
            Err(failure) => Some((reply_to, Err(failure.into()))),
        }
    }

    /// Like [`LargeReads::range`], for a read-only transaction.
    pub(super) fn txn(
        &mut self,
        reply_to: ReplyTo,
        txn: TxnRequest,
        state: &State,
        local: &Local,
    ) -> Option<Answer> {
        match state.read_only_txn(txn) {
            Ok(ReadOnly::Reply(mut reply, unread)) => {
                local.complete(&mut reply.header, state);
                if unread.is_empty() {
                    return Some((reply_to, Ok(Reply::Txn(reply))));
                }
                let reply = self.complete(reply_to, Box::new(Reply::Txn(reply)), unread, false, local)?;
                Some((reply_to, Ok(reply)))
            }
            Ok(ReadOnly::Comparing(txn)) => self.queue(reply_to, Work::Compare(txn), None),
            Err(failure) => Some((reply_to, Err(failure.into()))),
        }
    }

    /// Like [`LargeReads::range`], for a reply that lacks rows of the current state.
    pub(super) fn complete(
        &mut self,
        reply_to: ReplyTo,
        reply: Box<Reply>,
        unread: Unread,
        has_written: bool,
        local: &Local,
    ) -> Option<Reply> {
        if unread.is_listed() {
            return self.send_listed(reply_to, reply, unread, has_written, None, local);
        }
        self.queue(reply_to, Work::Unread { reply, unread, has_written }, None);
        None
    }

    /// Queues the next step of a read. There is no answer yet.
    fn queue(&mut self, reply_to: ReplyTo, work: Work, state: Option<OldState>) -> Option<Answer> {
        self.ready.push_back(Reading { reply_to, work, finished: None, state });
        None
    }

    /// Runs one step of the next read.
    pub(super) fn step(&mut self, current: &State, local: &Local) -> Option<Answer> {
        let Reading { reply_to, mut work, finished, state: old } = self.ready.pop_front()?;
        /// Yields the result if this was the final step. Otherwise returns from the function.
        macro_rules! last {
            ($step:expr) => {
                match $step {
                    Ok(Step::Done(result)) => result,
                    Ok(Step::More) => return self.queue(reply_to, work, old),
                    Ok(Step::Job(job)) => {
                        self.last_job += 1;
                        self.waiting
                            .insert(self.last_job, Reading { reply_to, work, finished: None, state: old });
                        self.thread.send(ReadJob::Step { owner: JobOwner::Read(self.last_job), job });
                        return None;
                    }
                    Err(failure) => return Some((reply_to, Err(work.error(failure)))),
                }
            };
        }
        match &mut work {
            Work::Range(reader, listing) => {
                let answer = last!(with_state(&old, current, |state| state.list_on(listing, finished)));
                let judged = reader.judge_again(current);
                Some((
                    reply_to,
                    judged.map(|()| self.range_reply(reader.clone(), answer, old, current, local)),
                ))
            }
            Work::Compare(txn) => {
                let (mut reply, unread) =
                    last!(with_state(&old, current, |state| state.compare_on(txn, finished)));
                local.complete(&mut reply.header, current);
                self.queue(
                    reply_to,
                    Work::Unread { reply: Box::new(Reply::Txn(reply)), unread, has_written: false },
                    old,
                )
            }
            Work::Unread { unread, .. } => {
                last!(with_state(&old, current, |state| state.list_unread(unread, finished)));
                let Work::Unread { reply, unread, has_written } = work else {
                    unreachable!("it was just matched")
                };
                let reply = self.send_listed(reply_to, reply, unread, has_written, old, local)?;
                Some((reply_to, Ok(reply)))
            }
        }
    }

    /// The reader thread has finished a job for a read.
    pub(super) fn job_ended(&mut self, number: u64, result: Result<Job, Failure>) -> Option<Answer> {
        let Some(reading) = self.waiting.remove(&number) else {
            self.discard(result);
            return None;
        };
        match result {
            Ok(job) => {
                self.ready.push_back(Reading { finished: Some(job), ..reading });
                None
            }
            Err(failure) => Some((reading.reply_to, Err(reading.work.error(failure)))),
        }
    }

    /// Cancels the read of a caller that is gone. It might take minutes, and would block compactions. The
    /// call is still answered, because its port keeps its memory reserved until then.
    pub(super) fn abandon(&mut self, reply_to: ReplyTo, outbox: &mut Outbox) {
        let is_it = |reading: &Reading| reading.reply_to == reply_to;
        let ready = self.ready.iter().position(is_it).and_then(|position| self.ready.remove(position));
        let found =
            ready.or_else(|| Some(self.waiting.extract_if(.., |_, reading| is_it(reading)).next()?.1));
        if let Some(Reading { work, finished, .. }) = found {
            self.discard((work, finished));
            outbox.reply(reply_to, Err(Error::Timeout));
        }
    }

    fn range_reply(
        &mut self,
        reader: Reader,
        answer: RangeAnswer,
        old: Option<OldState>,
        state: &State,
        local: &Local,
    ) -> Reply {
        let RangeAnswer { mut rows, more, count, revision, rest } = answer;
        let reading = Vec::from_iter(self.ranges.loans.lend(&mut rows, old.is_some()));
        let header = ResponseHeader { revision, ..local.header(state) };
        let rest = rest.map(|rest| {
            let framed_bytes = rest.framed_bytes;
            (self.ranges.keep([rest].into(), reading, Some(reader), old, local.now), framed_bytes)
        });
        Reply::Range(RangeParts { header, rows, more, count, rest })
    }

    /// If there are few rows, reads them into the reply. Otherwise they are read while the reply is sent.
    fn send_listed(
        &mut self,
        reply_to: ReplyTo,
        reply: Box<Reply>,
        unread: Unread,
        has_written: bool,
        old: Option<OldState>,
        local: &Local,
    ) -> Option<Reply> {
        if unread.is_small() {
            self.thread.send(ReadJob::Fill { reply_to, reply, unread });
            return None;
        }
        let mut rests = VecDeque::new();
        let mut reading = Vec::new();
        let split = |(operation, RangeAnswer { mut rows, more, count, rest, .. })| {
            reading.extend(self.ranges.loans.lend(&mut rows, old.is_some()));
            let rest_bytes = rest.as_deref().map_or(0, |rest| rest.framed_bytes);
            rests.extend(rest);
            MissingRows { operation, rows, rest_bytes, more, count }
        };
        let missing = unread.into_answers().map(split).collect();
        let rest = (!rests.is_empty()).then(|| self.ranges.keep(rests, reading, None, old, local.now));
        Some(Reply::Outline(Box::new(Outline { reply: *reply, missing, rest, has_written })))
    }

    /// Plans a hash. Its steps visit keys that were superseded since the last compaction; the reader thread
    /// then reads the rows.
    pub(super) fn plan_hash(&mut self, reply_to: ReplyTo, plan: Box<HashPlan>) {
        self.plans.push_back((reply_to, plan));
    }

    /// Runs one slice of the first plan. Returns the plan if it must wait until a compaction is written to the file.
    pub(super) fn step_plan(&mut self, state: &State) -> Option<(ReplyTo, Box<HashPlan>)> {
        let (reply_to, plan) = self.plans.pop_front()?;
        match state.store().hash_step(plan, HASH_KEYS_PER_STEP) {
            HashStep::Working(rest) => self.plans.push_front((reply_to, rest)),
            HashStep::Waiting { plan, .. } => return Some((reply_to, plan)),
            HashStep::Ready(job) => self.thread.send(ReadJob::HashKv { reply_to, job }),
        }
        None
    }

    /// The state was replaced: reads continue with `old`, which is dropped when the last of them finishes. Returns the
    /// plans, which the caller must start again.
    pub(super) fn keep_state(&mut self, old: State) -> VecDeque<(ReplyTo, Box<HashPlan>)> {
        let old = OldState::new(old.into());
        self.ranges.keep_state(&old);
        for reading in self.ready.iter_mut().chain(self.waiting.values_mut()) {
            reading.state.get_or_insert_with(|| old.clone());
        }
        std::mem::take(&mut self.plans)
    }

    /// Stops the reader thread. Returns `false` when it has panicked.
    pub(super) fn stop(&mut self) -> bool {
        self.thread.send(ReadJob::Stop);
        self.thread.join()
    }
}

impl Work {
    fn error(&self, failure: Failure) -> Error {
        let error = Error::from(failure);
        if matches!(self, Work::Unread { has_written: true, .. }) { error.after_write() } else { error }
    }
}
