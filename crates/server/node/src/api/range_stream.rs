//! RangeStream: reads a range in chunks, all at one revision. The number of keys per chunk depends on the size of the
//! rows (contract/semantics.md 2.13).

use bytes::{BufMut, Bytes, BytesMut};
use proto::etcdserverpb::{RangeRequest, range_request::SortTarget};

use super::{Caller, Error, Port, RangeReply};

/// Number of keys in the first chunk.
const CHUNK_KEYS_FIRST: i64 = 10;

/// The chunks of one RangeStream call.
pub struct RangeStream {
    port: Port,
    caller: Caller,
    /// The part that remains to be read. The first chunk determines the revision.
    request: RangeRequest,
    chunk_keys: i64,
    /// Target chunk size. After a larger chunk, the next has half as many keys; after a chunk of less than half
    /// this size, twice as many.
    chunk_bytes: usize,
    /// Number of keys in the whole range, from the first chunk.
    count: i64,
    /// The store's revision when the first chunk was read, for the header. A watch that starts at the next revision
    /// misses no event.
    revision: i64,
    sent: i64,
    state: State,
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum State {
    First,
    Middle,
    Done,
}

impl Port {
    /// Reads a range in chunks of about `chunk_bytes`, all at one revision.
    ///
    /// A range that is not sorted by key is sent as one chunk. Upstream sorts each chunk and continues after
    /// its last key, which repeats some keys and omits others.
    pub fn range_stream(&self, caller: Caller, request: RangeRequest, chunk_bytes: usize) -> RangeStream {
        RangeStream {
            port: self.clone(),
            caller,
            request,
            chunk_keys: CHUNK_KEYS_FIRST,
            chunk_bytes,
            count: 0,
            revision: 0,
            sent: 0,
            state: State::First,
        }
    }
}

impl RangeStream {
    /// The next chunk; `None` after the last one. Only the last chunk has the fields header, more and count.
    ///
    /// # Errors
    /// Like [`Port::range`]; also `Compacted` when the revision was compacted between two chunks.
    pub async fn next(&mut self) -> Result<Option<RangeReply>, Error> {
        if self.state == State::Done {
            return Ok(None);
        }
        let sorted = self.request.sort_target() != SortTarget::Key;
        let whole = sorted || self.request.count_only || self.request.range_end.is_empty();
        let remaining = (self.request.limit > 0).then(|| self.request.limit - self.sent);
        let limit = remaining.map_or(self.chunk_keys, |left| left.min(self.chunk_keys));
        let part =
            RangeRequest { limit: if whole { self.request.limit } else { limit }, ..self.request.clone() };
        let mut reply = match self.state {
            State::First => self.port.range(self.caller.clone(), part).await?,
            _ => self.port.next_chunk(self.caller.clone(), part).await?,
        };
        if self.state == State::First {
            self.count = reply.count();
            self.revision = reply.header().map_or(0, |header| header.revision);
            if self.request.revision <= 0 {
                self.request.revision = self.revision;
            }
            // Later chunks read the revision of the first one, so they need no read barrier.
            self.request.serializable = true;
            self.state = State::Middle;
        }
        self.sent += reply.len() as i64;
        let limit_reached = self.request.limit > 0 && self.sent >= self.request.limit;
        if whole || !reply.more() || limit_reached {
            let more = reply.more();
            reply.set_totals(self.revision, more, self.count);
            self.state = State::Done;
            return Ok(Some(reply));
        }
        self.request.key = after(&reply.last_key()?);
        self.resize(reply.encoded_len());
        reply.strip();
        Ok(Some(reply))
    }

    fn resize(&mut self, bytes: usize) {
        if bytes > self.chunk_bytes {
            self.chunk_keys = (self.chunk_keys / 2).max(1);
        } else if bytes < self.chunk_bytes / 2 {
            self.chunk_keys = self.chunk_keys.saturating_mul(2);
        }
    }
}

/// The smallest key above `key`.
fn after(key: &[u8]) -> Bytes {
    let mut next = BytesMut::with_capacity(key.len() + 1);
    next.extend_from_slice(key);
    next.put_u8(0);
    next.freeze()
}
