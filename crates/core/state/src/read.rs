//! Range requests on a view (contract/semantics.md section 2): which rows they need, and how many at a time.

use bytes::Bytes;
use mvcc::{Keys, Listing, MvccError, RowRef, Rows, Store, Totals};
use proto::{etcdserverpb::RangeRequest, mvccpb::KeyValue};
use types::KeyRange;

use crate::{
    listed::{Listed, Wish, decode},
    rejection::Failure,
};

/// Reads and decodes a row.
pub(crate) fn key_value(store: &Store, row: &RowRef) -> Result<KeyValue, Failure> {
    decode(store.fetch(row)?)
}

/// Number of rows in a slice of a large range, and of index entries that it uses.
pub(crate) const SLICE_ROWS: usize = 4096;
pub(crate) const SLICE_LOOKS: usize = 16_384;
/// Approximate size of a slice, so that a slow client also requests the next slice from time to time.
const SLICE_BYTES: u64 = 4 << 20;

/// The number of rows for each slice of such a range.
pub(crate) fn slice_rows(totals: Totals) -> usize {
    let row_bytes = (totals.framed_bytes / totals.count.max(1)).max(1);
    usize::try_from(SLICE_BYTES / row_bytes).unwrap_or(usize::MAX).clamp(1, SLICE_ROWS)
}

/// Whether a reply contains the number of keys beyond its limit.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Count {
    /// All keys. At an older revision, this must read everything that has changed since.
    Whole,
    /// Only the rows of the reply, if the total is known.
    Answered,
}

/// Lists the rows for `request` without interruption.
pub(crate) fn choose(store: &Store, request: &RangeRequest, count: Count) -> Result<Listed, Failure> {
    let range = KeyRange::new(request.key.clone(), request.range_end.clone());
    let wish = Wish::of(request);
    if request.count_only {
        let count = store.count(&range, request.revision)?;
        return Ok(Listed::new(wish, Vec::new(), None, count, store.revision()));
    }
    let limit = Some(wish.rows_max()).filter(|max| *max < usize::MAX).unwrap_or(0);
    let keys = if wish.needs_keys() { Keys::Include } else { Keys::Skip };
    let Listing { rows: keys, count, .. } = match count {
        Count::Whole => store.range(&range, request.revision, limit, keys)?,
        Count::Answered => store.first_rows(&range, request.revision, limit, keys)?,
    };
    let rows = wish.needs_rows().then(|| store.detach(&keys));
    Ok(Listed::new(wish, keys, rows, count, store.revision()))
}

/// The rows of a range reply: encoded `KeyValue`s, most of which are not read yet. `Send`. Reading may access
/// the disk.
pub struct RangeRows(Source);

impl std::fmt::Debug for RangeRows {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "RangeRows({})", self.len())
    }
}

enum Source {
    /// Rows that are sent as stored.
    Stored(Rows),
    /// Rows that were encoded for the reply.
    Encoded(Vec<Bytes>),
}

impl RangeRows {
    /// Rows that are sent as stored.
    pub(crate) fn stored(rows: Rows) -> RangeRows {
        RangeRows(Source::Stored(rows))
    }

    /// Rows that were encoded for the reply.
    pub(crate) fn encoded(rows: Vec<Bytes>) -> RangeRows {
        RangeRows(Source::Encoded(rows))
    }

    /// The number of rows.
    pub fn len(&self) -> usize {
        match &self.0 {
            Source::Stored(rows) => rows.len(),
            Source::Encoded(rows) => rows.len(),
        }
    }

    /// Whether there are no rows.
    pub fn is_empty(&self) -> bool {
        self.len() == 0
    }

    /// The size of row `i`, which is known without reading it.
    pub fn row_len(&self, i: usize) -> usize {
        match &self.0 {
            Source::Stored(rows) => rows.row_len(i) as usize,
            Source::Encoded(rows) => rows[i].len(),
        }
    }

    /// The size of all rows as elements of a repeated field.
    pub fn framed_bytes(&self) -> u64 {
        match &self.0 {
            Source::Stored(rows) => rows.framed_bytes(),
            Source::Encoded(rows) => rows.iter().map(|row| mvcc::framed_len(row.len() as u32)).sum(),
        }
    }

    /// Reads row `i`, an encoded `KeyValue`.
    ///
    /// # Errors
    /// Fails if the disk is unreadable.
    pub fn fetch(&mut self, i: usize) -> Result<Bytes, MvccError> {
        match &mut self.0 {
            Source::Stored(rows) => rows.fetch_next_to(i),
            Source::Encoded(rows) => Ok(rows[i].clone()),
        }
    }

    /// Appends the rows at `positions` to `out`, each after what `begin` writes for its length. That costs less than
    /// [`RangeRows::fetch`].
    ///
    /// # Errors
    /// Fails if the disk is unreadable.
    pub fn append(
        &mut self,
        positions: std::ops::Range<usize>,
        out: &mut Vec<u8>,
        begin: impl Fn(usize, &mut Vec<u8>),
    ) -> Result<(), MvccError> {
        match &mut self.0 {
            Source::Stored(rows) => rows.append_all(positions, out, begin),
            Source::Encoded(rows) => {
                for row in &rows[positions] {
                    begin(row.len(), out);
                    out.extend_from_slice(row);
                }
                Ok(())
            }
        }
    }

    /// The key of the last row.
    ///
    /// # Errors
    /// Fails if the disk is unreadable.
    pub fn last_key(&self) -> Result<Option<Bytes>, MvccError> {
        let Some(last) = self.len().checked_sub(1) else { return Ok(None) };
        let row = match &self.0 {
            Source::Stored(rows) => rows.fetch(last)?,
            Source::Encoded(rows) => rows[last].clone(),
        };
        Ok(mvcc::KeyValue::decode(&row).map(|kv| Bytes::copy_from_slice(kv.key)))
    }
}
