//! The answer to a range request, encoded piece by piece.
//!
//! The length of every row is known before the row is read, and so is the length of the whole message. An
//! answer of any size can therefore be sent in bounded memory. The rows of a large range are fetched in
//! slices; each is requested from the core after the previous one was sent.

use bytes::{BufMut, Bytes};
use prost::{Message, encoding};
use proto::etcdserverpb::{RangeRequest, ResponseHeader};
use state::RangeRows;

use super::{
    Caller, Error, Port,
    call::{Reply, Request},
};
use crate::api::input::Input;

/// Identifies a large range. The core keeps its revision until all rows are sent.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct RangeId(pub(crate) u64);

/// The core's answer to a range.
#[derive(Debug)]
pub(crate) struct RangeParts {
    pub(crate) header: ResponseHeader,
    pub(crate) rows: RangeRows,
    pub(crate) more: bool,
    pub(crate) count: i64,
    /// The source of the remaining rows, and their size in the message, in bytes.
    pub(crate) rest: Option<(RangeId, u64)>,
}

/// The remaining rows of a range. Dropping it lets the core release the range.
pub(super) struct RemainingRows {
    port: Port,
    id: RangeId,
}

impl RemainingRows {
    pub(super) fn new(port: &Port, id: RangeId) -> RemainingRows {
        RemainingRows { port: port.clone(), id }
    }

    /// Requests the next rows, and subtracts their size from `framed_bytes`, which must not be 0.
    pub(super) async fn next_rows(&self, framed_bytes: &mut u64) -> Result<RangeRows, Error> {
        loop {
            // A slice may contain only deleted keys, or keys that a filter excludes.
            let rows = self.port.range_rows(Caller::internal(), self.id).await?;
            if !rows.is_empty() {
                *framed_bytes = framed_bytes.saturating_sub(rows.framed_bytes());
                return Ok(rows);
            }
        }
    }
}

impl Drop for RemainingRows {
    fn drop(&mut self) {
        self.port.shared.post(Input::RangeDropped(self.id));
    }
}

impl Port {
    /// Reads a range at one revision.
    ///
    /// # Errors
    /// See [`Error`].
    pub fn range(
        &self,
        caller: Caller,
        request: RangeRequest,
    ) -> impl Future<Output = Result<RangeReply, Error>> {
        self.call(caller, Request::Range(request)).map(move |reply| match reply {
            Reply::Range(parts) => self.range_reply(parts),
            other => unreachable!("the core answered a range with {other:?}"),
        })
    }

    /// Reads a range with a limit from the applied state, without the total count. Used for streams.
    ///
    /// # Errors
    /// See [`Error`].
    pub(super) async fn next_chunk(
        &self,
        caller: Caller,
        request: RangeRequest,
    ) -> Result<RangeReply, Error> {
        Ok(self.range_reply(self.range_chunk(caller, request).await?))
    }

    /// The error for the client. After `Compacted`, clients list the keys again.
    pub(super) fn read_failed(&self, error: &mvcc::MvccError) -> Error {
        match error {
            mvcc::MvccError::Recalled => state::Rejection::Compacted.into(),
            _ => self.report_damage(error.to_string()),
        }
    }

    /// Tells the core that a row cannot be read.
    fn report_damage(&self, reason: String) -> Error {
        self.shared.post(Input::ReadFailed(reason.clone()));
        Error::Storage(reason)
    }

    #[inline]
    fn range_reply(&self, parts: RangeParts) -> RangeReply {
        let RangeParts { header, rows, more, count, rest } = parts;
        let rest = rest.map(|(id, framed_bytes)| (RemainingRows::new(self, id), framed_bytes));
        let header = Some(header);
        let port = self.clone();
        let rows_bytes = rows.framed_bytes() as usize;
        RangeReply {
            header,
            rows,
            rows_bytes,
            memory: None,
            rest,
            more,
            count,
            next: 0,
            stage: Stage::Header,
            port,
        }
    }
}

/// Field numbers of `RangeResponse`, as wire keys.
const KEY_KVS: u8 = 0x12;
const KEY_MORE: u8 = 0x18;
const KEY_COUNT: u8 = 0x20;

/// A `RangeResponse` that encodes itself in pieces.
pub struct RangeReply {
    header: Option<ResponseHeader>,
    /// The rows received so far.
    rows: RangeRows,
    /// Their size in the message, in bytes.
    rows_bytes: usize,
    /// [`RangeRows::memory`] of `rows`, once it is known.
    memory: Option<usize>,
    /// The other rows, and their size.
    rest: Option<(RemainingRows, u64)>,
    more: bool,
    count: i64,
    /// Next row to encode.
    next: usize,
    stage: Stage,
    /// Used to report damage to the core.
    port: Port,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Stage {
    Header,
    Rows,
    Tail,
    Done,
}

impl RangeReply {
    /// The header; `None` for chunks of a stream other than the last.
    pub fn header(&self) -> Option<&ResponseHeader> {
        self.header.as_ref()
    }

    /// The number of keys in the range at that revision, regardless of the limit.
    pub fn count(&self) -> i64 {
        self.count
    }

    /// Whether the limit has cut off keys.
    pub fn more(&self) -> bool {
        self.more
    }

    /// The number of pairs received so far. That is all of them, unless the range is large.
    pub fn len(&self) -> usize {
        self.rows.len()
    }

    /// Whether no pair was received yet.
    pub fn is_empty(&self) -> bool {
        self.rows.len() == 0
    }

    /// The key of the last pair.
    ///
    /// # Errors
    /// `Storage` when it cannot be read.
    pub(crate) fn last_key(&self) -> Result<Bytes, Error> {
        let key = self.rows.last_key().map_err(|error| self.port.read_failed(&error))?;
        key.ok_or_else(|| self.port.report_damage("the last row of a range is not a valid KeyValue".into()))
    }

    /// Whether all rows were received, so that [`RangeReply::fill`] need not wait. Even a short reply may be
    /// incomplete, if it is for a large range in which most keys were deleted.
    pub fn is_complete(&self) -> bool {
        self.rest.is_none()
    }

    /// The memory that sending the rows received so far takes, in bytes.
    pub fn memory(&mut self) -> usize {
        *self.memory.get_or_insert_with(|| self.rows.memory())
    }

    /// Turns this into a chunk that is followed by others.
    pub(crate) fn strip(&mut self) {
        self.header = None;
        self.more = false;
        self.count = 0;
    }

    /// Sets the fields that only the last chunk of a stream carries.
    pub(crate) fn set_totals(&mut self, revision: i64, more: bool, count: i64) {
        if let Some(header) = &mut self.header {
            header.revision = revision;
        }
        self.more = more;
        self.count = count;
    }

    /// Length of the encoded message in bytes; the total of all pieces.
    pub fn encoded_len(&self) -> usize {
        let rest = self.rest.as_ref().map_or(0, |(_, framed_bytes)| *framed_bytes as usize);
        self.header_len() + self.rows_bytes + rest + self.tail_len()
    }

    fn header_len(&self) -> usize {
        self.header.as_ref().map_or(0, |header| framed_len(header.encoded_len()))
    }

    fn tail_len(&self) -> usize {
        let more = if self.more { 2 } else { 0 };
        let count = if self.count == 0 { 0 } else { 1 + encoding::encoded_len_varint(self.count as u64) };
        more + count
    }

    /// The next piece of the message, of at most `max_bytes`; a row larger than that is returned as a piece
    /// of its own. `None` at the end.
    ///
    /// # Errors
    /// As [`RangeReply::fill`].
    pub async fn next_piece(&mut self, max_bytes: usize) -> Result<Option<Bytes>, Error> {
        let mut piece = Vec::new();
        self.fill(&mut piece, max_bytes).await?;
        Ok((!piece.is_empty()).then(|| piece.into()))
    }

    /// Appends as much of the message as fits, so that `piece` has at most `full` bytes. A row that is larger
    /// than that is appended alone. Appends nothing only at the end.
    ///
    /// # Errors
    /// `Storage` when a row cannot be read. The length was already announced, so the caller can only reset
    /// the stream.
    pub async fn fill(&mut self, piece: &mut Vec<u8>, full: usize) -> Result<(), Error> {
        let before = piece.len();
        let has_room = |filled: usize, len: usize| filled + len <= full || filled == before;
        if self.stage == Stage::Header {
            self.put_header(piece);
            self.stage = Stage::Rows;
        }
        while self.stage == Stage::Rows {
            if self.next == self.rows.len() && !self.next_slice().await? {
                self.stage = Stage::Tail;
                break;
            }
            let mut end = self.next;
            let mut filled = piece.len();
            while end < self.rows.len() && has_room(filled, framed_len(self.rows.row_len(end))) {
                filled += framed_len(self.rows.row_len(end));
                end += 1;
            }
            if end == self.next {
                return Ok(());
            }
            self.put_rows(end, filled - piece.len(), piece)?;
        }
        if self.stage == Stage::Tail && has_room(piece.len(), self.tail_len()) {
            self.put_tail(piece);
            self.stage = Stage::Done;
        }
        Ok(())
    }

    /// Requests more rows; returns `false` when there are none.
    async fn next_slice(&mut self) -> Result<bool, Error> {
        let Some((rest, framed_bytes)) = &mut self.rest else { return Ok(false) };
        self.rows = rest.next_rows(framed_bytes).await?;
        self.next = 0;
        self.memory = None;
        self.rows_bytes = self.rows.framed_bytes() as usize;
        self.rest.take_if(|(_, framed_bytes)| *framed_bytes == 0);
        Ok(true)
    }

    fn put_header(&self, piece: &mut Vec<u8>) {
        if let Some(header) = &self.header {
            header.push_field(piece);
        }
    }

    /// Appends the next rows up to `end`, which take `len` bytes.
    fn put_rows(&mut self, end: usize, len: usize, piece: &mut Vec<u8>) -> Result<(), Error> {
        piece.reserve(len);
        let appended = self.rows.append(self.next..end, piece, |row_len, piece| {
            piece.push(KEY_KVS);
            encoding::encode_varint(row_len as u64, piece);
        });
        appended.map_err(|error| self.port.read_failed(&error))?;
        self.next = end;
        Ok(())
    }

    fn put_tail(&self, piece: &mut Vec<u8>) {
        if self.more {
            piece.extend_from_slice(&[KEY_MORE, 1]);
        }
        if self.count != 0 {
            piece.put_u8(KEY_COUNT);
            encoding::encode_varint(self.count as u64, piece);
        }
    }
}

/// The encoded length of a length-delimited field with a one-byte key.
pub(super) fn framed_len(len: usize) -> usize {
    1 + encoding::encoded_len_varint(len as u64) + len
}
