//! Transactions: first comparisons against the prior state, then checks, then all operations in order
//! (contract/semantics.md section 3). Small ones are executed here, without interruption. Others proceed in steps
//! (`branches`, `partial`).

use mvcc::Change;
use proto::etcdserverpb::{
    PutResponse, RequestOp, ResponseHeader, ResponseOp, TxnRequest, TxnResponse, request_op::Request,
    response_op::Response,
};
use types::mutant::{self, Mutant};

use crate::{
    State,
    branches::Comparing,
    compare::holds_at_once,
    counts::Counts,
    kv::{self, KvTxn},
    limits::RANGE_COST,
    rejection::Failure,
    response::{header, respond},
    unread::{Unread, View},
};

/// The result of starting a read-only transaction.
pub enum ReadOnly {
    /// The reply, and the rows that still have to be read into it.
    Reply(TxnResponse, Unread),
    /// Unfinished: continue it with [`State::compare_on`]. Other calls may run in between.
    Comparing(Box<Comparing>),
}

/// Whether all operations of both branches are ranges, so that nothing must be proposed. A nested transaction
/// always counts as a write.
pub fn is_read_only(txn: &TxnRequest) -> bool {
    both_branches(txn).all(|op| matches!(op.request, Some(Request::RequestRange(_))))
}

/// Whether a read-only transaction may be answered from local state, because all its ranges allow it. True if it has no
/// operations.
pub fn is_serializable(txn: &TxnRequest) -> bool {
    both_branches(txn)
        .all(|op| matches!(&op.request, Some(Request::RequestRange(range)) if range.serializable))
}

fn both_branches(txn: &TxnRequest) -> impl Iterator<Item = &RequestOp> {
    txn.success.iter().chain(&txn.failure)
}

/// The selected branch of each transaction: this one, then the nested ones in the selected branch, in order.
#[derive(Debug)]
struct Path {
    succeeded: bool,
    nested: Vec<Path>,
}

/// The work that a transaction may still do without interruption, in the unit of [`crate::Limits::part_keys`].
struct Allowance(usize);

impl Allowance {
    /// Returns `false` if `cost` is too much.
    fn spend(&mut self, cost: usize) -> bool {
        self.0.checked_sub(cost).map(|left| self.0 = left).is_some()
    }
}

impl Path {
    /// Evaluates all comparisons, including nested ones, against the state before the transaction. `None` if that would
    /// take too long.
    fn of(state: &State, txn: &TxnRequest, allowance: &mut Allowance) -> Result<Option<Path>, Failure> {
        let mut succeeded = true;
        for compare in &txn.compare {
            if !allowance.spend(if compare.range_end.is_empty() { 1 } else { RANGE_COST }) {
                return Ok(None);
            }
            let Some(holds) = holds_at_once(&state.store, &state.limits, compare)? else { return Ok(None) };
            if !holds {
                succeeded = false;
                break;
            }
        }
        let mut path = Path { succeeded, nested: Vec::new() };
        if !allowance.spend(path.ops(txn).len()) {
            return Ok(None);
        }
        for op in path.ops(txn) {
            if let Some(Request::RequestTxn(inner)) = &op.request {
                let Some(nested) = Path::of(state, inner, allowance)? else { return Ok(None) };
                path.nested.push(nested);
            }
        }
        Ok(Some(path))
    }

    fn ops<'a>(&self, txn: &'a TxnRequest) -> &'a [RequestOp] {
        if self.succeeded { &txn.success } else { &txn.failure }
    }
}

impl State {
    /// Starts to answer a transaction for which [`is_read_only`] is true, from the current state.
    ///
    /// # Errors
    /// Like [`State::range`].
    pub fn read_only_txn(&self, txn: TxnRequest) -> Result<ReadOnly, Failure> {
        let State { store, limits, .. } = self;
        let mut allowance = Allowance(limits.part_keys);
        let Some(path) = Path::of(self, &txn, &mut allowance)? else {
            return Ok(ReadOnly::Comparing(Comparing::new(txn, store)));
        };
        // `check` charges nothing for ranges.
        check(self, &txn, &path, &mut allowance)?;
        let view = View { store, at: store.revision().into(), limits };
        let mut responses = Vec::new();
        let mut unread = Unread::default();
        for op in path.ops(&txn) {
            let Some(Request::RequestRange(range)) = &op.request else {
                unreachable!("the caller has checked that every operation is a range");
            };
            responses.push(respond(Response::ResponseRange(unread.range(view, range)?)));
        }
        let response = TxnResponse { header: header(store.revision()), succeeded: path.succeeded, responses };
        Ok(ReadOnly::Reply(response, unread))
    }
}

/// Executes a transaction that may write. Returns `None` if it would take too long. In that case, or if it is refused,
/// nothing changes. A reply is created only if `unread` is present, which then records the rows that still have to be
/// read into the reply.
///
/// # Errors
/// Returns `Compacted`, `FutureRevision` or `KeyNotFound`, or an error about a lease.
pub(crate) fn run(
    state: &mut State,
    txn: &TxnRequest,
    unread: Option<&mut Unread>,
) -> Result<Option<(TxnResponse, Vec<Change>, Counts)>, Failure> {
    let mut allowance = Allowance(state.limits.part_keys);
    let Some(path) = Path::of(state, txn, &mut allowance)? else { return Ok(None) };
    if !mutant::is_on(Mutant::HalfTxn) && !check(state, txn, &path, &mut allowance)? {
        return Ok(None);
    }
    let mut kv_txn = state.kv_txn(unread);
    let mut response = execute(&mut kv_txn, txn, &path)?;
    response.header = header(kv_txn.revision());
    let (changes, counts) = kv_txn.finish();
    Ok(Some((response, changes, counts)))
}

/// Refuses the whole transaction if any operation in the selected branches is impossible. Returns `false` as soon as
/// their execution would take too long.
fn check(state: &State, txn: &TxnRequest, path: &Path, allowance: &mut Allowance) -> Result<bool, Failure> {
    let State { store, leases, limits, .. } = state;
    let mut nested = path.nested.iter();
    for op in path.ops(txn) {
        let is_short = match &op.request {
            Some(Request::RequestRange(range)) => store.check_txn_read(range.revision).map(|()| true)?,
            Some(Request::RequestPut(put)) => {
                kv::check_put(store, leases, put.into())?;
                kv::put_cost(store, limits, put.into())?.is_some_and(|cost| allowance.spend(cost))
            }
            Some(Request::RequestDeleteRange(delete)) => allowance.spend(kv::deletion_cost(store, delete)?),
            Some(Request::RequestTxn(inner)) => {
                check(state, inner, nested.next().expect("one path per nested transaction"), allowance)?
            }
            None => true,
        };
        if !is_short {
            return Ok(false);
        }
    }
    Ok(true)
}

fn execute(kv_txn: &mut KvTxn<'_>, txn: &TxnRequest, path: &Path) -> Result<TxnResponse, Failure> {
    let mut nested = path.nested.iter();
    let mut responses = Vec::with_capacity(path.ops(txn).len());
    for op in path.ops(txn) {
        let response = match &op.request {
            Some(Request::RequestRange(range)) => Response::ResponseRange(kv_txn.range(range)?),
            Some(Request::RequestPut(put)) => {
                let prev_kv = kv_txn.put(put.into())?;
                Response::ResponsePut(PutResponse { header: header(kv_txn.revision()), prev_kv })
            }
            Some(Request::RequestDeleteRange(delete)) => {
                Response::ResponseDeleteRange(kv_txn.delete_range(delete)?)
            }
            Some(Request::RequestTxn(inner)) => {
                let inner_path = nested.next().expect("one path per nested transaction");
                Response::ResponseTxn(execute(kv_txn, inner, inner_path)?)
            }
            None => {
                responses.push(ResponseOp { response: None });
                continue;
            }
        };
        responses.push(respond(response));
    }
    Ok(TxnResponse { header: Some(ResponseHeader::default()), succeeded: path.succeeded, responses })
}
