//! The options of a range request: which rows its reply has, in which order and in which form.

use bytes::Bytes;
use mvcc::{KeyValue, Keys, RowRef, Store};
use proto::etcdserverpb::{
    RangeRequest,
    range_request::{SortOrder, SortTarget},
};

use crate::{RangeAnswer, RangeRows};

/// The options of a request that affect its rows.
#[derive(Clone, Copy, Debug)]
pub(crate) struct RowOptions {
    form: Form,
    /// `usize::MAX` for no limit.
    limit: usize,
    order: SortOrder,
    target: SortTarget,
    /// The minimum and maximum `mod_revision`, then the minimum and maximum `create_revision`; 0 means no bound.
    bounds: [i64; 4],
}

/// The form of the rows in the reply.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Form {
    /// As stored.
    Whole,
    /// Without the value. Rows include the lease only if they were read to be sorted by value.
    KeyOnly,
    /// The reply has no rows.
    CountOnly,
}

impl RowOptions {
    /// All rows as they are stored, in key order.
    pub(crate) const PLAIN: RowOptions = RowOptions {
        form: Form::Whole,
        limit: usize::MAX,
        order: SortOrder::None,
        target: SortTarget::Key,
        bounds: [0; 4],
    };

    pub(crate) fn of(request: &RangeRequest) -> RowOptions {
        let form = match (request.count_only, request.keys_only) {
            (true, _) => Form::CountOnly,
            (false, true) => Form::KeyOnly,
            (false, false) => Form::Whole,
        };
        RowOptions {
            form,
            limit: usize::try_from(request.limit).ok().filter(|limit| *limit > 0).unwrap_or(usize::MAX),
            order: request.sort_order(),
            target: request.sort_target(),
            bounds: [
                request.min_mod_revision,
                request.max_mod_revision,
                request.min_create_revision,
                request.max_create_revision,
            ],
        }
    }

    /// Maximum number of rows in the reply.
    pub(crate) fn limit(self) -> usize {
        self.limit
    }

    /// Maximum number of rows to list. One extra row beyond the limit determines the `more` flag. As in etcd, if the
    /// request has a sort target but no sort order, the limit applies before sorting.
    pub(crate) fn rows_max(self) -> usize {
        let in_order = self.order == SortOrder::None || self.leaves_order();
        if in_order && !self.has_filters() { self.limit.saturating_add(1) } else { usize::MAX }
    }

    /// Like [`RowOptions::rows_max`], but counts only the rows that pass the filters.
    pub(crate) fn passing_max(self) -> usize {
        if self.leaves_order() { self.limit.saturating_add(1) } else { self.rows_max() }
    }

    /// Whether complete rows are requested, sorted by key and without a limit.
    pub(crate) fn is_plain(self) -> bool {
        self.limit == usize::MAX && self.sends_stored_rows() && !self.has_filters() && self.leaves_order()
    }

    pub(crate) fn is_count_only(self) -> bool {
        self.form == Form::CountOnly
    }

    /// Whether the reply has the rows as they are stored.
    pub(crate) fn sends_stored_rows(self) -> bool {
        self.form == Form::Whole
    }

    /// Whether keys must be listed, because the reply is built without reading the rows that contain them.
    pub(crate) fn keys(self) -> Keys {
        if self.form == Form::KeyOnly { Keys::Include } else { Keys::Skip }
    }

    /// Whether rows must be read before the first can be sent.
    pub(crate) fn sorts_by_value(self) -> bool {
        self.target == SortTarget::Value && !self.is_count_only()
    }

    pub(crate) fn is_descending(self) -> bool {
        self.order == SortOrder::Descend
    }

    pub(crate) fn has_filters(self) -> bool {
        self.bounds != [0; 4]
    }

    /// Whether the reply is in key order.
    pub(crate) fn leaves_order(self) -> bool {
        self.target == SortTarget::Key && !self.is_descending()
    }

    /// Removes the rows that the filters exclude.
    pub(crate) fn filter(self, rows: &mut Vec<RowRef>) {
        if !self.has_filters() {
            return;
        }
        let within =
            |value: i64, min: i64, max: i64| (min == 0 || value >= min) && (max == 0 || value <= max);
        let [min_mod, max_mod, min_create, max_create] = self.bounds;
        rows.retain(|row| {
            within(row.rev.main, min_mod, max_mod) && within(row.create_revision, min_create, max_create)
        });
    }

    /// Rows with a lower rank come first, unless they are sorted by value. `position` is the row's position in key
    /// order.
    pub(crate) fn rank(self, row: &RowRef, position: u64) -> i64 {
        let rank = match self.target {
            SortTarget::Key | SortTarget::Value => position.cast_signed(),
            SortTarget::Version => row.version,
            SortTarget::Create => row.create_revision,
            SortTarget::Mod => row.rev.main,
        };
        if self.is_descending() { !rank } else { rank }
    }

    /// The size of a row in the reply, with its tag and length.
    pub(crate) fn framed_len(self, row: &RowRef, lease: i64) -> u64 {
        let len =
            if self.sends_stored_rows() { row.row_len } else { key_only(row, lease).encoded_len() as u32 };
        mvcc::framed_len(len)
    }

    /// Rows in the form of the reply. `lease` returns the lease for a position in `rows`.
    pub(crate) fn rows(self, store: &Store, rows: &[RowRef], lease: impl Fn(usize) -> i64) -> RangeRows {
        if self.sends_stored_rows() {
            return RangeRows::stored(store.detach(rows));
        }
        let mut all = Vec::new();
        let mut lens = Vec::with_capacity(rows.len());
        for (position, row) in rows.iter().enumerate() {
            let before = all.len();
            key_only(row, lease(position)).encode(&mut all);
            lens.push(all.len() - before);
        }
        let mut all = Bytes::from(all);
        RangeRows::encoded(lens.into_iter().map(|len| all.split_to(len)).collect())
    }

    /// The reply for a short list. `rows` are in key order, and the request must not sort by value.
    pub(crate) fn answer(
        self,
        store: &Store,
        mut rows: Vec<RowRef>,
        count: u64,
        revision: i64,
    ) -> RangeAnswer {
        self.filter(&mut rows);
        match self.target {
            SortTarget::Key if self.is_descending() => rows.reverse(),
            SortTarget::Key => {}
            // Equal rows stay sorted by key.
            _ => rows.sort_by_key(|row| self.rank(row, 0)),
        }
        let more = rows.len() > self.limit;
        rows.truncate(self.limit);
        RangeAnswer {
            rows: self.rows(store, &rows, |_| 0),
            more,
            count: count.cast_signed(),
            revision,
            rest: None,
        }
    }
}

fn key_only(row: &RowRef, lease: i64) -> KeyValue<'_> {
    let RowRef { key, rev, create_revision, version, .. } = row;
    KeyValue {
        key,
        create_revision: *create_revision,
        mod_revision: rev.main,
        version: *version,
        value: &[],
        lease,
    }
}
