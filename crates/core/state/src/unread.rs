//! Rows that are initially left out of the reply to a write or a transaction, because there are many of them or they
//! are not in memory.
//!
//! Rows never change, so they can be listed and read after the entry, from the state that their operation saw. The
//! entry and all later ones need not wait for that.

use std::{fmt, iter::Peekable, vec::IntoIter};

use mvcc::{At, Store, Walk};
use proto::{
    etcdserverpb::{DeleteRangeResponse, RangeRequest, RangeResponse, TxnResponse, response_op::Response},
    mvccpb::KeyValue,
};
use types::KeyRange;

use crate::{
    Limits, RangeAnswer, State,
    job::{Job, Step, run_steps},
    limits::RANGE_COST,
    listing::{Listing, short_answer},
    rejection::Failure,
    response::header,
    row_options::RowOptions,
};

/// This many bytes of a row cost as much time as one additional row.
const BYTES_PER_ROW: u64 = 256;
/// Missing rows up to this number and size are read into the reply. Beyond that, they are streamed as they are read.
const FEW_ROWS: usize = 256;
const FEW_BYTES: u64 = 256 << 10;

/// The missing rows of a reply. This type is `Send`.
#[derive(Default)]
pub struct Unread {
    /// Number of operations so far: puts, deletes and ranges, including nested ones.
    operations: u32,
    /// The work for the reply so far, in rows. Once it reaches one slice, everything else is deferred.
    spent: u32,
    /// Usually `None`. Boxed, because every applied entry has an `Unread`.
    gaps: Option<Box<Gaps>>,
}

#[derive(Default)]
struct Gaps {
    /// Sorted by the number of the operation.
    list: Vec<(u32, Gap)>,
    /// The gaps before this position are [`Gap::Rows`].
    listed: usize,
}

/// The rows of a range, or the previous rows of a put or a delete.
enum Gap {
    Listing(Box<Listing>),
    Rows(Box<RangeAnswer>),
}

impl fmt::Debug for Unread {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "Unread({})", self.gaps.as_ref().map_or(0, |gaps| gaps.list.len()))
    }
}

/// A reply with missing rows.
pub enum PartialReply<'a> {
    /// To a put: only the previous pair.
    Put(&'a mut Option<KeyValue>),
    /// To a deletion.
    DeleteRange(&'a mut DeleteRangeResponse),
    /// To a transaction.
    Txn(&'a mut TxnResponse),
}

/// The store as an operation sees it.
#[derive(Clone, Copy)]
pub(crate) struct View<'a> {
    pub(crate) store: &'a Store,
    /// The point in the store's history that deferred reads must see.
    pub(crate) at: At,
    pub(crate) limits: &'a Limits,
}

impl Unread {
    /// Whether no rows are missing.
    pub fn is_empty(&self) -> bool {
        self.gaps.is_none()
    }

    /// Whether it is known which rows are missing. Otherwise, [`State::list_unread`] must follow.
    pub fn is_listed(&self) -> bool {
        self.answers().count() == self.gaps.as_ref().map_or(0, |gaps| gaps.list.len())
    }

    /// Whether the rows are listed, and few enough for [`Unread::fill`]. A single row always counts as few enough.
    pub fn is_small(&self) -> bool {
        let rows: usize = self.answers().map(|answer| answer.rows.len()).sum();
        let bytes: u64 = self.answers().map(|answer| answer.rows.framed_bytes()).sum();
        let is_complete = self.is_listed() && self.answers().all(|answer| answer.rest.is_none());
        is_complete && (rows <= 1 || rows <= FEW_ROWS && bytes <= FEW_BYTES)
    }

    fn answers(&self) -> impl Iterator<Item = &RangeAnswer> {
        self.gaps.iter().flat_map(|gaps| &gaps.list).filter_map(|(_, gap)| match gap {
            Gap::Listing(_) => None,
            Gap::Rows(answer) => Some(&**answer),
        })
    }

    /// The missing rows, each with the number of its operation. Puts, deletes and ranges count from 0, in the order
    /// of the reply, including nested ones.
    ///
    /// # Panics
    /// Panics unless [`Unread::is_listed`].
    pub fn into_answers(self) -> impl Iterator<Item = (u32, RangeAnswer)> {
        self.gaps.into_iter().flat_map(|gaps| gaps.list).map(|(operation, gap)| match gap {
            Gap::Listing(_) => unreachable!("the caller has listed the rows"),
            Gap::Rows(answer) => (operation, *answer),
        })
    }

    /// Reads the rows and inserts them into the reply.
    ///
    /// # Errors
    /// Fails if the disk is unreadable.
    ///
    /// # Panics
    /// Panics unless [`Unread::is_small`], or if `reply` belongs to another request.
    pub fn fill(self, reply: PartialReply<'_>) -> Result<(), Failure> {
        let read = |(operation, answer): (u32, RangeAnswer)| Ok((operation, answer.into_response()?));
        fill(reply, self.into_answers().map(read).collect::<Result<_, Failure>>()?);
        Ok(())
    }

    /// The pairs that an operation is about to replace or delete. Empty if reading them is deferred.
    pub(crate) fn previous(&mut self, view: View<'_>, range: KeyRange) -> Result<Vec<KeyValue>, Failure> {
        Ok(self.read(view, range, 0, RowOptions::PLAIN)?.kvs)
    }

    /// Executes a range. The reply has only its header if reading the rows is deferred.
    pub(crate) fn range(&mut self, view: View<'_>, request: &RangeRequest) -> Result<RangeResponse, Failure> {
        let range = KeyRange::new(request.key.clone(), request.range_end.clone());
        self.read(view, range, request.revision, RowOptions::of(request))
    }

    fn read(
        &mut self,
        view: View<'_>,
        range: KeyRange,
        revision: i64,
        options: RowOptions,
    ) -> Result<RangeResponse, Failure> {
        let View { store, at, limits } = view;
        let has_time = (self.spent as usize) < limits.slice_rows;
        let short = if has_time || range.is_single() {
            short_answer(store, &range, revision, options, limits.inline_looks())?
        } else {
            None
        };
        self.spend(if range.is_single() { 0 } else { RANGE_COST as u64 });
        let Some(mut answer) = short else {
            let at = if revision > 0 { store.check_read(revision)?.into() } else { at };
            let walk = Walk::new(range, at, store.hold(at.revision()));
            return Ok(self.list_later(options, walk, store.revision()));
        };
        let len = answer.rows.len();
        let cost = len as u64 + answer.rows.framed_bytes() / BYTES_PER_ROW;
        self.spend(cost);
        let are_few = has_time && len <= limits.inline_rows && (len == 1 || cost <= limits.slice_rows as u64);
        if len == 0 || are_few && answer.rows.take_at_hand()? {
            self.pass();
            return answer.into_response();
        }
        Ok(self.lack(Gap::Rows(Box::new(answer)), store.revision()))
    }

    /// Defers reading a whole range. Returns its reply without rows.
    pub(crate) fn list_later(&mut self, options: RowOptions, walk: Walk, revision: i64) -> RangeResponse {
        self.lack(Gap::Listing(Listing::new(options, walk, revision)), revision)
    }

    /// Counts an operation whose reply lacks no rows.
    pub(crate) fn pass(&mut self) {
        self.operations += 1;
    }

    fn spend(&mut self, cost: u64) {
        self.spent = self.spent.saturating_add(u32::try_from(cost).unwrap_or(u32::MAX));
    }

    fn lack(&mut self, gap: Gap, revision: i64) -> RangeResponse {
        self.gaps.get_or_insert_default().list.push((self.operations, gap));
        self.pass();
        RangeResponse { header: header(revision), ..RangeResponse::default() }
    }
}

impl State {
    /// Lists one slice of the missing rows. `finished` is the job of the last step.
    ///
    /// # Errors
    /// Like [`State::range`].
    pub fn list_unread(&self, unread: &mut Unread, finished: Option<Job>) -> Result<Step<()>, Failure> {
        let Some(gaps) = &mut unread.gaps else { return Ok(Step::Done(())) };
        while let Some((_, gap)) = gaps.list.get_mut(gaps.listed) {
            let Gap::Listing(listing) = gap else {
                gaps.listed += 1;
                continue;
            };
            match self.list_on(listing, finished)? {
                Step::More => {}
                Step::Job(job) => return Ok(Step::Job(job)),
                Step::Done(answer) => *gap = Gap::Rows(Box::new(answer)),
            }
            return Ok(Step::More);
        }
        Ok(Step::Done(()))
    }

    /// Inserts all missing rows into a reply without interruption, however many there are.
    ///
    /// # Errors
    /// Like [`State::range`].
    pub fn fill(&self, mut unread: Unread, reply: PartialReply<'_>) -> Result<(), Failure> {
        run_steps(|finished| self.list_unread(&mut unread, finished))?;
        let read = |(operation, answer)| Ok((operation, self.whole_response(answer)?));
        fill(reply, unread.into_answers().map(read).collect::<Result<_, Failure>>()?);
        Ok(())
    }
}

fn fill(reply: PartialReply<'_>, read: Vec<(u32, RangeResponse)>) {
    let mut read = read.into_iter().peekable();
    match reply {
        PartialReply::Put(prev_kv) => {
            if let Some((_, mut rows)) = read.next() {
                *prev_kv = rows.kvs.pop();
            }
        }
        PartialReply::DeleteRange(deletion) => {
            if let Some((_, rows)) = read.next() {
                deletion.prev_kvs = rows.kvs;
            }
        }
        PartialReply::Txn(txn) => fill_txn(txn, &mut 0, &mut read),
    }
    assert!(read.next().is_none(), "each gap has an operation");
}

fn fill_txn(txn: &mut TxnResponse, operation: &mut u32, read: &mut Peekable<IntoIter<(u32, RangeResponse)>>) {
    for response in txn.responses.iter_mut().filter_map(|response| response.response.as_mut()) {
        if let Response::ResponseTxn(nested) = response {
            fill_txn(nested, operation, read);
            continue;
        }
        let gap = read.next_if(|(number, _)| number == operation);
        *operation += 1;
        let Some((_, mut rows)) = gap else { continue };
        match response {
            Response::ResponsePut(put) => put.prev_kv = rows.kvs.pop(),
            Response::ResponseDeleteRange(deletion) => deletion.prev_kvs = rows.kvs,
            Response::ResponseRange(range) => *range = rows,
            Response::ResponseTxn(_) => {}
        }
    }
}
