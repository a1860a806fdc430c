//! Large lists. A reply begins with its length, so the keys are first counted, measured or sorted, in slices. The rows
//! are then sent in slices too. Only a sorted list needs memory for each of its rows. All slices read the same state,
//! which is protected from compactions.

use mvcc::{RowRef, Store, Totals, Walk};
use proto::etcdserverpb::RangeRequest;
use types::KeyRange;

use crate::{
    Limits, RangeAnswer, RangeRows, State,
    job::{Job, Step, Task},
    rejection::Failure,
    row_options::RowOptions,
    sort::{Sorted, Sorter},
};

/// Approximate size of a slice in bytes.
const SLICE_BYTES: u64 = 4 << 20;

/// The result of starting a range request.
#[allow(
    clippy::large_enum_variant,
    reason = "the large variant is the common one, so boxing it would add allocations"
)]
pub enum Ranged {
    /// The reply. Most of its rows are not read yet.
    Answer(RangeAnswer),
    /// Unfinished: continue it with [`State::list_on`]. Other calls may run in between.
    Listing(Box<Listing>),
}

/// An incomplete list. It prevents the compaction of its revision.
pub struct Listing {
    options: RowOptions,
    /// The whole range, for sending its rows.
    all: Walk,
    /// The keys that were not visited yet.
    walk: Walk,
    plan: Plan,
    /// The number of visited keys, and the total size of the rows that the reply will contain for them.
    totals: Totals,
    /// Number of listed rows that have passed the filters.
    passed: usize,
    /// The revision for the header.
    revision: i64,
    /// Whether the answer includes its first rows. False in a transaction, which can have thousands of lists.
    is_alone: bool,
}

/// How the keys of the range are processed.
enum Plan {
    /// The key index provides their count and total size.
    Count,
    /// They are visited to add up their size.
    Measure,
    /// There are few keys, so they are kept.
    Keep(Vec<RowRef>),
    /// `None` before the first slice, and while a job holds the sorter.
    Sort(Option<Box<Sorter>>),
}

/// The rest of a large range. It prevents the compaction of its revision, so its owner must limit its
/// lifetime.
#[derive(Debug)]
pub struct RangeRest {
    options: RowOptions,
    walk: Walk,
    /// The remaining rows of a sorted list; `None` if the rows come from `walk`.
    sorted: Option<Sorted>,
    /// Maximum number of remaining rows.
    rows_left: usize,
    /// Number of rows per slice.
    slice_rows: usize,
    /// Size of the remaining rows, each with its tag and length in `RangeResponse`; 0 at the end.
    pub framed_bytes: u64,
}

impl RangeRest {
    /// Compactions beyond this revision wait for it.
    pub fn pinned(&self) -> i64 {
        self.walk.pinned()
    }
}

impl Listing {
    /// A list of the keys of `walk`, for a reply with `revision` in its header.
    pub(crate) fn new(options: RowOptions, walk: Walk, revision: i64) -> Box<Listing> {
        let plan = if options.is_count_only() || options.is_plain() {
            Plan::Count
        } else if options.leaves_order() {
            Plan::Measure
        } else {
            Plan::Sort(None)
        };
        let all = walk.clone();
        let totals = Totals::default();
        Box::new(Listing { options, all, walk, plan, totals, passed: 0, revision, is_alone: false })
    }

    fn wants_rows(&self) -> bool {
        !matches!(self.plan, Plan::Count) && self.passed < self.options.passing_max()
    }

    /// Counts the next keys, when the reply needs only their totals.
    fn count(&mut self, store: &Store, limits: &Limits) -> Result<(), Failure> {
        let Totals { count, framed_bytes } = store.count_on(&mut self.walk, limits.slice_looks())?;
        self.totals.count += count;
        if self.options.is_plain() {
            self.totals.framed_bytes += framed_bytes;
        }
        Ok(())
    }

    /// Lists the next keys. Returns the job that sorts them.
    fn list(&mut self, state: &State) -> Result<Option<Job>, Failure> {
        let options = self.options;
        let limits = &state.limits;
        let missing = options.passing_max() - self.passed;
        let wanted = if options.has_filters() { limits.slice_rows } else { limits.slice_rows.min(missing) };
        let mut rows = state.store.walk_on(&mut self.walk, wanted, limits.slice_looks(), options.keys())?;
        self.totals.count += rows.len() as u64;
        options.filter(&mut rows);
        rows.truncate(missing);
        let room = options.limit().saturating_sub(self.passed);
        self.passed += rows.len();
        let is_last = self.walk.is_done() || !self.wants_rows();
        match &mut self.plan {
            Plan::Count => {}
            Plan::Measure => {
                self.totals.framed_bytes +=
                    rows.iter().take(room).map(|row| options.framed_len(row, 0)).sum::<u64>();
            }
            Plan::Keep(kept) => kept.extend(rows),
            Plan::Sort(sorter) => {
                let new = || Sorter::new(options, state.budget.charge(limits.sorted_bytes));
                let mut sorter = sorter.take().map_or_else(new, |sorter| *sorter);
                let values = options.sorts_by_value().then(|| state.store.detach(&rows));
                sorter.add(rows, values, is_last);
                return Ok(Some(Job::new(Task::Sort(sorter))));
            }
        }
        Ok(None)
    }

    fn answer(&mut self, state: &State) -> Result<RangeAnswer, Failure> {
        let Listing { options, totals, passed, revision, .. } = *self;
        let sorted = match &mut self.plan {
            Plan::Keep(kept) => {
                return Ok(options.answer(&state.store, std::mem::take(kept), totals.count, revision));
            }
            Plan::Sort(sorter) => sorter.take().map(|sorter| sorter.finish()),
            Plan::Count | Plan::Measure => None,
        };
        let framed_bytes = sorted.as_ref().map_or(totals.framed_bytes, |sorted| sorted.framed_bytes);
        let len = if options.is_plain() { totals.count } else { passed.min(options.limit()) as u64 };
        let row_bytes = (framed_bytes / len.max(1)).max(1);
        let slice_rows = ((SLICE_BYTES / row_bytes) as usize).clamp(1, state.limits.slice_rows);
        let walk = self.all.clone();
        let rows_left = options.limit();
        let mut rest = Box::new(RangeRest { options, walk, sorted, rows_left, slice_rows, framed_bytes });
        let rows =
            if self.is_alone && framed_bytes > 0 { state.next_rows(&mut rest)? } else { RangeRows::none() };
        let rest = (rest.framed_bytes > 0).then_some(rest);
        Ok(RangeAnswer {
            rows,
            more: passed > options.limit(),
            count: totals.count.cast_signed(),
            revision,
            rest,
        })
    }
}

impl State {
    /// Starts to answer a range request from the current state. Visits at most one slice of keys, so that other calls
    /// do not wait long.
    ///
    /// # Errors
    /// Like [`State::range`].
    pub fn begin_range(&mut self, request: &RangeRequest) -> Result<Ranged, Failure> {
        self.counts.ranges += 1;
        let options = RowOptions::of(request);
        if request.range_end.is_empty() && options.is_plain() {
            return self.get(request);
        }
        self.begin_list(request, options)
    }

    /// The reply with the pair of one key, which needs no list.
    fn get(&self, request: &RangeRequest) -> Result<Ranged, Failure> {
        let row = self.store.get(&request.key, request.revision)?;
        Ok(Ranged::Answer(RangeAnswer {
            more: false,
            count: i64::from(row.is_some()),
            revision: self.store.revision(),
            rows: RangeRows::stored(self.store.detach(row.as_slice())),
            rest: None,
        }))
    }

    fn begin_list(&self, request: &RangeRequest, options: RowOptions) -> Result<Ranged, Failure> {
        let State { store, limits, .. } = self;
        let range = KeyRange::new(request.key.clone(), request.range_end.clone());
        let at = store.check_read(request.revision)?;
        // For a plain list, the key index can tell cheaply whether it exceeds one slice.
        let is_long = options.is_plain()
            && store.totals_in_part(&range, at, limits.slice_looks())?.0.count > limits.slice_rows as u64;
        if !is_long && let Some(answer) = short_answer(store, &range, at, options, limits.slice_rows)? {
            return Ok(Ranged::Answer(answer));
        }
        let mut listing =
            Listing::new(options, Walk::new(range, at.into(), store.hold(at)), store.revision());
        listing.is_alone = true;
        if matches!(listing.plan, Plan::Measure) && options.limit() <= limits.slice_rows {
            listing.plan = Plan::Keep(Vec::new());
        }
        if is_long && let Step::Done(answer) = self.list_on(&mut listing, None)? {
            return Ok(Ranged::Answer(answer));
        }
        Ok(Ranged::Listing(listing))
    }

    /// Continues a list by one slice. `finished` is the job of the last step.
    ///
    /// # Errors
    /// Like [`State::range`].
    pub fn list_on(
        &self,
        listing: &mut Listing,
        finished: Option<Job>,
    ) -> Result<Step<RangeAnswer>, Failure> {
        if let Some(Task::Sort(sorter)) = finished.map(|job| *job.0) {
            listing.plan = Plan::Sort(Some(Box::new(sorter)));
        }
        if listing.walk.is_done() || !listing.wants_rows() {
            listing.count(&self.store, &self.limits)?;
        } else if let Some(job) = listing.list(self)? {
            return Ok(Step::Job(job));
        }
        Ok(if listing.walk.is_done() { Step::Done(listing.answer(self)?) } else { Step::More })
    }

    /// The next rows of a large range. There may be none even if [`RangeRest::framed_bytes`] is not 0 yet.
    ///
    /// # Errors
    /// Like [`State::range`].
    pub fn next_rows(&self, rest: &mut RangeRest) -> Result<RangeRows, Failure> {
        let RangeRest { options, walk, sorted, rows_left, slice_rows, framed_bytes } = rest;
        let looks = self.limits.slice_looks();
        let (rows, is_last) = if let Some(Sorted { rows: left, .. }) = sorted {
            let next = left.drain(left.len().saturating_sub(*slice_rows)..).rev();
            let (rows, leases): (Vec<RowRef>, Vec<i64>) =
                next.map(|chosen| (chosen.row, chosen.lease)).unzip();
            (options.rows(&self.store, &rows, |position| leases[position]), left.is_empty())
        } else if options.sends_stored_rows() && !options.has_filters() {
            let rows = self.store.walk_rows(walk, (*slice_rows).min(*rows_left), looks)?;
            (RangeRows::stored(rows), walk.is_done())
        } else {
            let wanted = if options.has_filters() { self.limits.slice_rows } else { *slice_rows };
            let mut rows = self.store.walk_on(walk, wanted, looks, options.keys())?;
            options.filter(&mut rows);
            rows.truncate(*rows_left);
            (options.rows(&self.store, &rows, |_| 0), walk.is_done())
        };
        *rows_left = rows_left.saturating_sub(rows.len());
        *framed_bytes = framed_bytes.saturating_sub(rows.framed_bytes());
        if is_last && *framed_bytes > 0 {
            return Err(Failure::Fatal("a range has fewer rows than were counted".into()));
        }
        Ok(rows)
    }
}

/// The reply for a range at a readable revision. `None` if that requires visiting more than `max_looks` index entries,
/// or sorting by value.
pub(crate) fn short_answer(
    store: &Store,
    range: &KeyRange,
    at: i64,
    options: RowOptions,
    max_looks: usize,
) -> Result<Option<RangeAnswer>, Failure> {
    let (rows, count) = if options.is_count_only() {
        let (totals, None) = store.totals_in_part(range, at, max_looks)? else { return Ok(None) };
        (Vec::new(), totals.count)
    } else if options.sorts_by_value() {
        return Ok(None);
    } else if range.is_single() {
        let listing = store.first_rows(range, at, 0, options.keys())?;
        (listing.rows, listing.count)
    } else {
        let Some(listing) = store.range_in_part(range, at, options.rows_max(), options.keys(), max_looks)?
        else {
            return Ok(None);
        };
        (listing.rows, listing.count)
    };
    Ok(Some(options.answer(store, rows, count, store.revision())))
}
