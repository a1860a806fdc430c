//! The rows of the reply to a range request (contract/semantics.md section 2).

use bytes::Bytes;
use mvcc::{MvccError, Rows};
use prost::Message;
use proto::{etcdserverpb::RangeResponse, mvccpb::KeyValue};

use crate::{RangeAnswer, State, rejection::Failure, response::header};

/// Decodes a row.
pub(crate) fn decode(row: Bytes) -> Result<KeyValue, Failure> {
    KeyValue::decode(row).map_err(|e| Failure::Fatal(format!("a row is not a valid KeyValue: {e}")))
}

/// Like [`decode`], but borrows the fields.
pub(crate) fn fields(row: &[u8]) -> Result<mvcc::KeyValue<'_>, Failure> {
    mvcc::KeyValue::decode(row).ok_or_else(|| Failure::Fatal("a row is not a valid KeyValue".into()))
}

impl RangeAnswer {
    /// Reads the rows of a complete answer into one message.
    pub(crate) fn into_response(self) -> Result<RangeResponse, Failure> {
        let RangeAnswer { mut rows, more, count, revision, rest } = self;
        assert!(rest.is_none(), "the answer has all its rows");
        let mut kvs = Vec::with_capacity(rows.len());
        rows.decode_into(&mut kvs)?;
        Ok(RangeResponse { header: header(revision), kvs, more, count })
    }
}

impl State {
    /// Reads all rows of an answer into one message, however many there are.
    pub(crate) fn whole_response(&self, mut answer: RangeAnswer) -> Result<RangeResponse, Failure> {
        let mut rest = answer.rest.take();
        let mut response = answer.into_response()?;
        while let Some(rest) = rest.as_mut().filter(|rest| rest.framed_bytes > 0) {
            self.next_rows(rest)?.decode_into(&mut response.kvs)?;
        }
        Ok(response)
    }
}

/// The rows of a range reply: encoded `KeyValue`s, most of which are not read yet. This type is `Send`, and reading
/// from it may access the disk.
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

    /// No rows.
    pub fn none() -> RangeRows {
        RangeRows::encoded(Vec::new())
    }

    /// See [`Rows::lend`]. `None` for rows that need no snapshot.
    pub fn lend(&mut self) -> Option<(mvcc::Lender, u64)> {
        match &mut self.0 {
            Source::Stored(rows) => rows.lend(),
            Source::Encoded(_) => None,
        }
    }

    /// The memory of these rows while they wait to be sent.
    pub fn waiting_memory(&self) -> usize {
        match &self.0 {
            Source::Stored(rows) => rows.memory(),
            Source::Encoded(_) => self.memory(),
        }
    }

    /// Loads the rows that are available in memory. Returns whether that covers all rows.
    pub(crate) fn take_at_hand(&mut self) -> Result<bool, MvccError> {
        match &mut self.0 {
            Source::Stored(rows) => rows.take_at_hand(),
            Source::Encoded(_) => Ok(true),
        }
    }

    fn decode_into(&mut self, kvs: &mut Vec<KeyValue>) -> Result<(), Failure> {
        for position in 0..self.len() {
            kvs.push(decode(self.fetch(position)?)?);
        }
        Ok(())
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

    /// The memory that sending these rows takes: their list, and the longest row that must be read for it.
    pub fn memory(&self) -> usize {
        const ENTRY_BYTES: usize = 40;
        let rows_bytes = match &self.0 {
            Source::Stored(rows) => (0..rows.len()).map(|i| rows.row_len(i) as usize).max().unwrap_or(0),
            Source::Encoded(rows) => rows.iter().map(Bytes::len).sum(),
        };
        ENTRY_BYTES * self.len() + rows_bytes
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

    /// Appends the rows at `positions` to `out`, each preceded by the header that `begin` writes for its length. That
    /// costs less than [`RangeRows::fetch`].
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
