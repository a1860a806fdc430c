//! The reply to a transaction or a deletion with many rows, encoded piece by piece.
//!
//! The core sends it without these rows, but with their size. So the length of each nested message is known, and a
//! reply of any size can be sent in bounded memory, like a range reply.

use std::{collections::VecDeque, iter::Peekable, vec::IntoIter};

use bytes::Bytes;
use prost::{Message, encoding::encode_varint};
use proto::etcdserverpb::{self as pb, response_op::Response};
use state::RangeRows;

use super::{
    Error, Port,
    call::Reply,
    range_reply::{RangeId, RemainingRows, framed_len},
};

/// Wire keys of `TxnResponse.responses`, and of the variants of `ResponseOp`.
const KEY_RESPONSES: u8 = 0x1a;
const KEY_RANGE: u8 = 0x0a;
const KEY_PUT: u8 = 0x12;
const KEY_DELETE_RANGE: u8 = 0x1a;
const KEY_TXN: u8 = 0x22;
/// Wire key of `RangeResponse.kvs` and of `PutResponse.prev_kv`.
const KEY_KVS: u8 = 0x12;
/// Wire key of `DeleteRangeResponse.prev_kvs`.
const KEY_PREV_KVS: u8 = 0x1a;

/// A reply that may be too large for memory.
pub enum Answered<P> {
    /// The whole message.
    Whole(P),
    /// Its encoding, in pieces.
    Streamed(Box<StreamedReply>),
}

impl<P: Message + Default> Answered<P> {
    /// The whole message, however large it is.
    ///
    /// # Errors
    /// As [`StreamedReply::fill`].
    pub async fn collect(self) -> Result<P, Error> {
        let mut reply = match self {
            Answered::Whole(reply) => return Ok(reply),
            Answered::Streamed(reply) => reply,
        };
        let mut bytes = Vec::with_capacity(reply.encoded_len());
        Box::pin(reply.fill(&mut bytes, usize::MAX)).await?;
        P::decode(Bytes::from(bytes)).map_err(|why| Error::Storage(format!("a reply cannot be read: {why}")))
    }
}

/// The core's answer: a reply, and the rows that it lacks.
#[derive(Debug)]
pub(crate) struct Outline {
    pub(crate) reply: Reply,
    /// Sorted by operation.
    pub(crate) missing: Vec<MissingRows>,
    /// The range that supplies the remaining rows (`rest_bytes`) of all operations, in order.
    pub(crate) rest: Option<RangeId>,
    /// Whether the request was applied as an entry of the log.
    pub(crate) has_written: bool,
}

/// The rows of one operation.
#[derive(Debug)]
pub(crate) struct MissingRows {
    /// See [`state::Unread::into_answers`].
    pub(crate) operation: u32,
    pub(crate) rows: RangeRows,
    /// The encoded size of the rows that follow `rows`.
    pub(crate) rest_bytes: u64,
    pub(crate) more: bool,
    pub(crate) count: i64,
}

/// See the module.
pub struct StreamedReply {
    /// The encoded fields before the operations or the rows.
    head: Bytes,
    len: usize,
    /// The parts that have not been sent yet.
    parts: VecDeque<Part>,
    /// The size of the encoded parts.
    parts_memory: usize,
    /// The highest [`RangeRows::memory`] so far.
    rows_memory: usize,
    rest: Option<RemainingRows>,
    has_written: bool,
    port: Port,
}

enum Part {
    Encoded(Bytes),
    /// The rows from `next` on, each after `key` and its length.
    Rows {
        key: u8,
        missing: Box<MissingRows>,
        next: usize,
    },
}

impl StreamedReply {
    pub(super) fn new(port: &Port, outline: Outline) -> Box<StreamedReply> {
        let Outline { reply, missing, rest, has_written } = outline;
        let mut encoder =
            Encoder { parts: Vec::new(), missing: missing.into_iter().peekable(), operation: 0 };
        let len = match reply {
            Reply::Txn(txn) => encoder.txn(txn),
            Reply::DeleteRange(deletion) => encoder.operation(Response::ResponseDeleteRange(deletion)).1,
            other => unreachable!("{other:?} is never streamed"),
        };
        let head = match encoder.parts.first() {
            Some(Part::Encoded(head)) => head.clone(),
            Some(Part::Rows { .. }) | None => Bytes::new(),
        };
        let rest = rest.map(|id| RemainingRows::new(port, id));
        // Rows that are read from the store are sent one operation at a time.
        let rows_memory = |part: &Part| match part {
            Part::Encoded(_) => 0,
            Part::Rows { missing, .. } => missing.rows.memory(),
        };
        let encoded_len = |part: &Part| if let Part::Encoded(bytes) = part { bytes.len() } else { 0 };
        let parts_memory: usize = encoder.parts.iter().map(encoded_len).sum();
        let rows_memory = encoder.parts.iter().map(rows_memory).max().unwrap_or(0);
        Box::new(StreamedReply {
            head,
            len,
            parts: encoder.parts.into(),
            parts_memory,
            rows_memory,
            rest,
            has_written,
            port: port.clone(),
        })
    }

    /// Length of the encoded message in bytes; the total of all pieces.
    pub fn encoded_len(&self) -> usize {
        self.len
    }

    /// The memory that sending the rows received so far takes, in bytes.
    pub fn memory(&self) -> usize {
        self.parts_memory + self.rows_memory
    }

    /// The message without its operations and rows, encoded.
    pub fn head(&self) -> &[u8] {
        &self.head
    }

    /// Like [`super::RangeReply::fill`].
    ///
    /// # Errors
    /// `Storage` when a row cannot be read; `Compacted` if the caller has waited for too long, or
    /// `AppliedButRowsGone` if the request was a write.
    pub async fn fill(&mut self, piece: &mut Vec<u8>, full: usize) -> Result<(), Error> {
        let filled = self.fill_parts(piece, full).await;
        if self.has_written { filled.map_err(Error::after_write) } else { filled }
    }

    async fn fill_parts(&mut self, piece: &mut Vec<u8>, full: usize) -> Result<(), Error> {
        let before = piece.len();
        while let Some(part) = self.parts.front_mut() {
            match part {
                Part::Encoded(bytes) => {
                    piece.extend_from_slice(
                        &bytes.split_to(bytes.len().min(full.saturating_sub(piece.len()))),
                    );
                    if !bytes.is_empty() {
                        return Ok(());
                    }
                }
                Part::Rows { key, missing, next } => {
                    let MissingRows { rows, rest_bytes, .. } = &mut **missing;
                    let mut end = *next;
                    let mut filled = piece.len();
                    while end < rows.len()
                        && (filled == before || filled + framed_len(rows.row_len(end)) <= full)
                    {
                        filled += framed_len(rows.row_len(end));
                        end += 1;
                    }
                    piece.reserve(filled - piece.len());
                    let appended = rows.append(*next..end, piece, |len, piece| begin_field(*key, len, piece));
                    appended.map_err(|error| self.port.read_failed(&error))?;
                    *next = end;
                    if end < rows.len() {
                        return Ok(());
                    }
                    if let Some(rest) = self.rest.as_ref().filter(|_| *rest_bytes > 0) {
                        (*rows, *next) = (rest.next_rows(rest_bytes).await?, 0);
                        self.rows_memory = self.rows_memory.max(rows.memory());
                        continue;
                    }
                }
            }
            self.parts.pop_front();
        }
        Ok(())
    }
}

/// Turns a reply into parts. Each method returns the length of the message that it encoded.
struct Encoder {
    parts: Vec<Part>,
    missing: Peekable<IntoIter<MissingRows>>,
    /// The number of the next operation.
    operation: u32,
}

impl Encoder {
    fn txn(&mut self, mut txn: pb::TxnResponse) -> usize {
        let responses = std::mem::take(&mut txn.responses);
        let mut total = self.message(&txn);
        for op in responses {
            // Length prefixes precede the content, but are only known afterwards.
            let index = self.parts.len();
            self.parts.push(Part::Encoded(Bytes::new()));
            let mut lengths = Vec::new();
            if let Some((key, len)) = op.response.map(|response| self.operation(response)) {
                begin_field(KEY_RESPONSES, framed_len(len), &mut lengths);
                begin_field(key, len, &mut lengths);
                total += len;
            } else {
                begin_field(KEY_RESPONSES, 0, &mut lengths);
            }
            total += lengths.len();
            self.parts[index] = Part::Encoded(lengths.into());
        }
        total
    }

    /// Also returns the wire key in `ResponseOp`.
    fn operation(&mut self, response: Response) -> (u8, usize) {
        match response {
            Response::ResponseTxn(txn) => (KEY_TXN, self.txn(txn)),
            Response::ResponsePut(put) => (KEY_PUT, self.message(&put) + self.rows(KEY_KVS).0),
            Response::ResponseDeleteRange(deletion) => {
                (KEY_DELETE_RANGE, self.message(&deletion) + self.rows(KEY_PREV_KVS).0)
            }
            Response::ResponseRange(range) => {
                let head = self.message(&range);
                let (rows, tail) = self.rows(KEY_KVS);
                (KEY_RANGE, head + rows + self.message(&tail))
            }
        }
    }

    /// Adds the missing rows of the next operation, if any. Also returns the fields that follow them in a range.
    fn rows(&mut self, key: u8) -> (usize, pb::RangeResponse) {
        let operation = self.operation;
        self.operation += 1;
        let Some(missing) = self.missing.next_if(|missing| missing.operation == operation) else {
            return (0, pb::RangeResponse::default());
        };
        let len = (missing.rows.framed_bytes() + missing.rest_bytes) as usize;
        let tail =
            pb::RangeResponse { more: missing.more, count: missing.count, ..pb::RangeResponse::default() };
        self.parts.push(Part::Rows { key, missing: Box::new(missing), next: 0 });
        (len, tail)
    }

    fn message(&mut self, message: &impl Message) -> usize {
        let encoded = message.encode_to_vec();
        let len = encoded.len();
        self.parts.push(Part::Encoded(encoded.into()));
        len
    }
}

fn begin_field(key: u8, len: usize, out: &mut Vec<u8>) {
    out.push(key);
    encode_varint(len as u64, out);
}
