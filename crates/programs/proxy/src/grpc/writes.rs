//! Tracks recent writes, to decide whether the reply to an in-flight read may be stale.

use std::{collections::VecDeque, time::Duration};

use bytes::Bytes;
use serve::{Fate, Status};

/// Time within which a write without a reply may still take effect.
pub(crate) const DOUBT: Duration = Duration::from_secs(10);
/// Maximum number of writes that are kept.
const KEPT: usize = 256;

/// See the module's documentation.
#[derive(Debug, Default)]
pub(crate) struct Writes {
    /// Keys and range ends, newest last.
    last: VecDeque<(Bytes, Bytes)>,
    /// Number of writes so far.
    count: u64,
}

/// A position in the sequence of writes, taken before a request is sent.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Ticket(u64);

impl Writes {
    /// Returns the current position. Must be called before a request is sent.
    pub(crate) fn ticket(&self) -> Ticket {
        Ticket(self.count)
    }

    /// Records a write of a key or a range. Called both when the write begins and when it has ended.
    pub(crate) fn record(&mut self, key: &Bytes, end: &Bytes) {
        self.count += 1;
        // Copied, so that the bytes do not keep whole messages in memory.
        self.last.push_back((Bytes::copy_from_slice(key), Bytes::copy_from_slice(end)));
        if self.last.len() > KEPT {
            self.last.pop_front();
        }
    }

    /// Whether any write after the ticket `since` overlaps the range. Also true if there were too many writes
    /// to know.
    pub(crate) fn touched(&self, since: Ticket, key: &Bytes, end: &Bytes) -> bool {
        let count = usize::try_from(self.count - since.0).unwrap_or(usize::MAX);
        count > self.last.len()
            || self.last.iter().rev().take(count).any(|(from, to)| overlap((key, end), (from, to)))
    }
}

/// Whether the result of a write is known. If not, the write may still take effect.
pub(crate) fn is_certain<T>(reply: &Result<T, Status>) -> bool {
    match reply {
        Ok(_) => true,
        Err(status) => status.fate() != Fate::Unknown,
    }
}

/// Whether two ranges overlap. Each is a `key` and a `range_end`, as in requests.
pub(crate) fn overlap(one: (&Bytes, &Bytes), other: (&Bytes, &Bytes)) -> bool {
    let begins_in = |(key, _): (&Bytes, &Bytes), (from, to): (&Bytes, &Bytes)| match &to[..] {
        [] => key == from,
        [0] => key >= from,
        to => key >= from && key[..] < *to,
    };
    begins_in(one, other) || begins_in(other, one)
}
