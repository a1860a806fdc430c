//! Replies that are encoded in pieces.

use std::rc::Rc;

use bytes::Bytes;
use node::{Error, StreamedReply};
use prost::{
    Message,
    encoding::{self, WireType},
};
use proto::etcdserverpb::LeaseTimeToLiveResponse;

use serve::{
    budget::{Hold, Overdraft, Share},
    exchange::End,
};

use crate::{errors::Status, port::RangeReply, slow};

/// Rows that take less memory than this are covered by the charge for the pieces of a reply.
const ROWS_BYTES_FREE: usize = 64 << 10;

/// A message of a known length that is read while it is sent.
pub(crate) trait Body {
    /// The message's length, and its summary for the log of slow calls.
    fn for_log(&self) -> slow::Reply<'_>;

    /// The memory that the body needs now besides pieces of the usual size, in bytes.
    fn memory(&mut self) -> usize;

    /// See [`node::RangeReply::fill`].
    fn fill(&mut self, piece: &mut Vec<u8>, full: usize) -> impl Future<Output = Result<(), Error>>;
}

impl Body for RangeReply {
    fn for_log(&self) -> slow::Reply<'_> {
        slow::Reply { bytes: &[], len: self.encoded_len(), count: self.count() }
    }

    fn memory(&mut self) -> usize {
        RangeReply::memory(self)
    }

    fn fill(&mut self, piece: &mut Vec<u8>, full: usize) -> impl Future<Output = Result<(), Error>> {
        RangeReply::fill(self, piece, full)
    }
}

impl Body for Box<StreamedReply> {
    fn for_log(&self) -> slow::Reply<'_> {
        slow::Reply { bytes: self.head(), len: self.encoded_len(), count: 0 }
    }

    fn memory(&mut self) -> usize {
        StreamedReply::memory(self)
    }

    fn fill(&mut self, piece: &mut Vec<u8>, full: usize) -> impl Future<Output = Result<(), Error>> {
        StreamedReply::fill(self, piece, full)
    }
}

/// A body whose rows are charged to the memory budget. One row can be far longer than a piece.
pub(crate) struct Charged<B> {
    body: B,
    charge: RowsCharge,
}

impl<B: Body> Charged<B> {
    /// # Errors
    /// As [`RowsCharge::raise_to`].
    pub(crate) fn new(mut body: B, mut charge: RowsCharge) -> Result<Charged<B>, End> {
        charge.raise_to(body.memory())?;
        Ok(Charged { body, charge })
    }
}

impl<B: Body> Body for Charged<B> {
    fn for_log(&self) -> slow::Reply<'_> {
        self.body.for_log()
    }

    fn memory(&mut self) -> usize {
        self.body.memory()
    }

    async fn fill(&mut self, piece: &mut Vec<u8>, full: usize) -> Result<(), Error> {
        self.body.fill(piece, full).await?;
        // The body may have received its next rows.
        self.charge.raise_to(self.body.memory()).map_err(|_| Error::TooManyRequests)
    }
}

/// The memory reserved for the rows of a reply. It never shrinks.
pub(crate) struct RowsCharge {
    share: Rc<Share>,
    bytes: usize,
    hold: Option<Hold>,
    /// The reply to a write may overdraw the budget.
    may_overdraw: bool,
    overdraft: Option<Box<Overdraft>>,
}

impl RowsCharge {
    pub(crate) fn new(share: Rc<Share>, may_overdraw: bool) -> RowsCharge {
        RowsCharge { share, bytes: 0, hold: None, may_overdraw, overdraft: None }
    }

    /// # Errors
    /// Fails if the budget is exhausted. `Call::end_of` replaces that error if the call has written.
    pub(crate) fn raise_to(&mut self, memory: usize) -> Result<(), End> {
        let bytes = memory.saturating_sub(ROWS_BYTES_FREE);
        let is_reserved = bytes <= self.bytes
            || self.share.hold_in(&mut self.hold, bytes)
            || self.may_overdraw && self.share.overdraw(&mut self.overdraft, bytes);
        if !is_reserved {
            return Err(Status::over_budget().into());
        }
        self.bytes = self.bytes.max(bytes);
        Ok(())
    }
}

/// A `LeaseTimeToLiveResponse` with its keys. Encoding a million keys in one go would delay other calls.
pub(crate) struct LeaseKeys {
    len: usize,
    /// Encoded, but not returned yet.
    encoded: Vec<u8>,
    keys: std::vec::IntoIter<Bytes>,
}

impl LeaseKeys {
    /// The number of `LeaseTimeToLiveResponse.keys`, its last field.
    const FIELD: u32 = 5;

    pub(crate) fn new(mut reply: LeaseTimeToLiveResponse) -> LeaseKeys {
        let len = reply.encoded_len();
        let keys = std::mem::take(&mut reply.keys).into_iter();
        LeaseKeys { len, encoded: reply.encode_to_vec(), keys }
    }
}

impl Body for LeaseKeys {
    fn for_log(&self) -> slow::Reply<'_> {
        slow::Reply { bytes: &[], len: self.len, count: 0 }
    }

    fn memory(&mut self) -> usize {
        self.keys.len() * size_of::<Bytes>() + self.encoded.len()
    }

    async fn fill(&mut self, piece: &mut Vec<u8>, full: usize) -> Result<(), Error> {
        let room = full.saturating_sub(piece.len());
        while self.encoded.len() < room
            && let Some(key) = self.keys.next()
        {
            encoding::encode_key(Self::FIELD, WireType::LengthDelimited, &mut self.encoded);
            encoding::encode_varint(key.len() as u64, &mut self.encoded);
            self.encoded.extend_from_slice(&key);
        }
        piece.extend(self.encoded.drain(..room.min(self.encoded.len())));
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn the_keys_of_a_lease_are_the_same_in_pieces_of_any_size() {
        let keys = (0..20).map(|n| Bytes::from(vec![n; 10 * usize::from(n)])).collect();
        let reply = LeaseTimeToLiveResponse { id: 7, ttl: 5, granted_ttl: 9, keys, ..Default::default() };
        let whole = reply.encode_to_vec();
        for size in [1, 3, 100, 5000] {
            let mut body = LeaseKeys::new(reply.clone());
            let mut joined = Vec::new();
            assert_eq!(body.for_log().len, whole.len());
            for _ in 0..whole.len().div_ceil(size) {
                let full = joined.len() + size;
                body.fill(&mut joined, full).await.unwrap();
                assert!(joined.len() <= full);
            }
            assert_eq!(joined, whole, "pieces of {size}");
        }
    }
}
