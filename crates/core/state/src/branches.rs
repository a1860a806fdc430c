//! Selects the branches of a transaction in steps, if its comparisons have many keys or need rows from the disk.

use std::vec::IntoIter;

use mvcc::{At, Keys, Pin, Store, Walk};
use proto::etcdserverpb::{
    Compare, RequestOp, TxnRequest, TxnResponse, request_op::Request, response_op::Response,
};
use types::KeyRange;

use crate::{
    Limits, Rejection, State,
    compare::{ValueCheck, holds_in_memory, holds_without_keys},
    job::{Job, Step, Task},
    rejection::Failure,
    response::{header, respond},
    row_options::RowOptions,
    unread::Unread,
};

/// An element of the selected branches, in the order of execution.
pub(crate) enum Selected {
    /// A transaction begins, with the result of its comparisons.
    Begin { succeeded: bool },
    /// An operation other than a transaction.
    Operation(Option<Request>),
    /// The innermost transaction ends.
    End,
}

/// The state of branch selection. All comparisons, including nested ones, see the state before the transaction.
pub(crate) struct Branches {
    at: At,
    pin: Pin,
    /// The transaction whose comparisons are being evaluated.
    undecided: Option<Undecided>,
    /// The remaining operations of the selected branches, innermost last.
    rest: Vec<IntoIter<RequestOp>>,
    selected: Vec<Selected>,
}

struct Undecided {
    compares: IntoIter<Compare>,
    scan: Option<Scan>,
    success: Vec<RequestOp>,
    failure: Vec<RequestOp>,
}

/// A comparison that holds for the keys so far.
struct Scan {
    compare: Compare,
    walk: Walk,
    has_keys: bool,
}

impl From<TxnRequest> for Undecided {
    fn from(TxnRequest { compare, success, failure }: TxnRequest) -> Undecided {
        Undecided { compares: compare.into_iter(), scan: None, success, failure }
    }
}

impl Branches {
    /// Starts branch selection at the current state, which `pin` protects.
    pub(crate) fn new(txn: TxnRequest, store: &Store, pin: Pin) -> Branches {
        let at = store.revision().into();
        Branches { at, pin, undecided: Some(txn.into()), rest: Vec::new(), selected: Vec::new() }
    }

    /// Runs a step. `finished` is the previous step's job.
    pub(crate) fn step(
        &mut self,
        store: &Store,
        limits: &Limits,
        finished: Option<Job>,
    ) -> Result<Step<Vec<Selected>>, Failure> {
        if let Some(Task::Compare(ValueCheck { holds: false, .. })) = finished.map(|job| *job.0) {
            self.decide(false);
        }
        for _ in 0..limits.part_keys {
            let Some(undecided) = &mut self.undecided else {
                if self.rest.is_empty() {
                    return Ok(Step::Done(std::mem::take(&mut self.selected)));
                }
                self.select_next();
                continue;
            };
            let Some(scan) = &mut undecided.scan else {
                let Some(compare) = undecided.compares.next() else {
                    self.decide(true);
                    continue;
                };
                let range = KeyRange::new(compare.key.clone(), compare.range_end.clone());
                let walk = Walk::new(range, self.at, self.pin.clone());
                undecided.scan = Some(Scan { compare, walk, has_keys: false });
                continue;
            };
            if scan.walk.is_done() {
                if scan.has_keys || holds_without_keys(&scan.compare) {
                    undecided.scan = None;
                } else {
                    self.decide(false);
                }
                continue;
            }
            let rows = store.walk_on(&mut scan.walk, limits.slice_rows, limits.slice_looks(), Keys::Skip)?;
            scan.has_keys |= !rows.is_empty();
            let was_slice = !scan.compare.range_end.is_empty();
            let Some(holds) = holds_in_memory(store, limits, &scan.compare, &rows)? else {
                let check = ValueCheck::new(scan.compare.clone(), store.detach(&rows));
                return Ok(Step::Job(Job::new(Task::Compare(check))));
            };
            if !holds {
                self.decide(false);
            }
            if was_slice {
                break;
            }
        }
        Ok(Step::More)
    }

    fn decide(&mut self, succeeded: bool) {
        let Some(Undecided { success, failure, .. }) = self.undecided.take() else { return };
        self.selected.push(Selected::Begin { succeeded });
        self.rest.push(if succeeded { success } else { failure }.into_iter());
    }

    fn select_next(&mut self) {
        match self.rest.last_mut().and_then(Iterator::next).map(|op| op.request) {
            Some(Some(Request::RequestTxn(inner))) => self.undecided = Some(inner.into()),
            Some(other) => self.selected.push(Selected::Operation(other)),
            None => {
                self.rest.pop();
                self.selected.push(Selected::End);
            }
        }
    }
}

/// A read-only transaction whose comparisons take several steps. It prevents the compaction of the revisions that it
/// reads, and its result reflects the state when it began.
pub struct Comparing {
    branches: Branches,
    /// The compacted revision when the transaction began.
    compacted: i64,
}

impl Comparing {
    pub(crate) fn new(txn: TxnRequest, store: &Store) -> Box<Comparing> {
        let revisions = txn.success.iter().chain(&txn.failure).filter_map(|op| match &op.request {
            Some(Request::RequestRange(range)) => store.check_read(range.revision).ok(),
            _ => None,
        });
        let pin = store.hold(revisions.min().unwrap_or(store.revision()));
        Box::new(Comparing { branches: Branches::new(txn, store, pin), compacted: store.compacted() })
    }

    fn reply(&self, selected: Vec<Selected>) -> Result<(TxnResponse, Unread), Rejection> {
        let Branches { at, pin, .. } = &self.branches;
        let revision = at.revision();
        let mut reply = TxnResponse { header: header(revision), ..TxnResponse::default() };
        let mut unread = Unread::default();
        for selected in selected {
            let request = match selected {
                Selected::Operation(Some(Request::RequestRange(request))) => request,
                Selected::Operation(_) => {
                    unreachable!("the caller has checked that every operation is a range")
                }
                Selected::Begin { succeeded } => {
                    reply.succeeded = succeeded;
                    continue;
                }
                Selected::End => continue,
            };
            // The same rules as in `Store::check_txn_read`.
            let at = match request.revision {
                0 => *at,
                wanted if wanted > revision => return Err(Rejection::FutureRevision),
                wanted if wanted < self.compacted => return Err(Rejection::Compacted),
                ..0 => *at,
                wanted => wanted.into(),
            };
            let options = RowOptions::of(&request);
            let walk = Walk::new(KeyRange::new(request.key, request.range_end), at, pin.clone());
            reply
                .responses
                .push(respond(Response::ResponseRange(unread.list_later(options, walk, revision))));
        }
        Ok((reply, unread))
    }
}

impl State {
    /// Continues a read-only transaction by one step. `finished` is the previous step's job.
    ///
    /// # Errors
    /// Like [`State::range`].
    pub fn compare_on(
        &self,
        txn: &mut Comparing,
        finished: Option<Job>,
    ) -> Result<Step<(TxnResponse, Unread)>, Failure> {
        Ok(match txn.branches.step(&self.store, &self.limits, finished)? {
            Step::More => Step::More,
            Step::Job(job) => Step::Job(job),
            Step::Done(selected) => Step::Done(txn.reply(selected)?),
        })
    }
}
