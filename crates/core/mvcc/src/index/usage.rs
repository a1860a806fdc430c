//! The space that ranges of keys occupy, from the totals of subtrees.

use std::ops::{AddAssign, ControlFlow, SubAssign};

use types::KeyRange;

use super::{Head, Key, KeyIndex, tree::Stats};
use crate::row::{ROW_OVERHEAD, stored_len};

/// The rows of a key's history that count as one visited entry.
const ROWS_PER_LOOK: usize = 16;

/// The space that some keys occupy. Bytes are those of [`stored_len`].
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Usage {
    /// Keys that exist.
    pub keys: u64,
    /// Bytes of their newest rows.
    pub live_bytes: u64,
    /// Bytes of older rows and tombstones, which a compaction would remove.
    pub history_bytes: u64,
    /// The part of all these bytes that was written after a given revision.
    pub recent_bytes: u64,
}

impl Usage {
    /// Live bytes and history together.
    pub fn bytes(&self) -> u64 {
        self.live_bytes + self.history_bytes
    }

    fn of(stats: &Stats) -> Usage {
        let live_bytes = stats.framed + stats.live * ROW_OVERHEAD;
        Usage { keys: stats.live, live_bytes, history_bytes: stats.history, recent_bytes: 0 }
    }
}

impl AddAssign for Usage {
    fn add_assign(&mut self, more: Usage) {
        self.keys += more.keys;
        self.live_bytes += more.live_bytes;
        self.history_bytes += more.history_bytes;
        self.recent_bytes += more.recent_bytes;
    }
}

/// Saturates at zero.
impl SubAssign for Usage {
    fn sub_assign(&mut self, part: Usage) {
        self.keys = self.keys.saturating_sub(part.keys);
        self.live_bytes = self.live_bytes.saturating_sub(part.live_bytes);
        self.history_bytes = self.history_bytes.saturating_sub(part.history_bytes);
        self.recent_bytes = self.recent_bytes.saturating_sub(part.recent_bytes);
    }
}

impl KeyIndex {
    /// See [`crate::Store::usage_in_part`].
    pub(crate) fn usage_in_part(
        &self,
        range: &KeyRange,
        since: i64,
        looks: &mut usize,
    ) -> (Usage, Option<Vec<u8>>) {
        let mut whole = Usage::default();
        let mut take_unchanged = |stats: &Stats| {
            let is_unchanged = stats.newest <= since;
            if is_unchanged {
                whole += Usage::of(stats);
            }
            is_unchanged
        };
        let mut single = Usage::default();
        let mut next = None;
        let _ = self.walk(range, &mut take_unchanged, &mut |entry| {
            if *looks == 0 {
                next = Some(Key { index: self, entry: &entry }.to_vec());
                return ControlFlow::Break(());
            }
            single += self.usage_of(&entry.head, since, looks);
            ControlFlow::Continue(())
        });
        whole += single;
        (whole, next)
    }

    /// See [`crate::Store::usage_by_key`].
    pub(crate) fn usage_by_key<T>(
        &self,
        range: &KeyRange,
        since: i64,
        looks: &mut usize,
        mut each: impl FnMut(&[u8], Usage, usize) -> ControlFlow<T>,
    ) -> Option<T> {
        let mut key = Vec::new();
        let mut stopped = None;
        let _ = self.walk(range, &mut |_| false, &mut |entry| {
            entry.read_key(&mut key);
            let left = *looks;
            let usage = self.usage_of(&entry.head, since, looks);
            each(&key, usage, left).map_break(|value| stopped = Some(value))
        });
        stopped
    }

    /// The usage of one key. Reduces `looks` by the work.
    fn usage_of(&self, head: &Head, since: i64, looks: &mut usize) -> Usage {
        let mut usage = Usage::of(&Stats::of(head));
        let mut summed = 0;
        if head.record.rev.main > since {
            let changes = self.changes(head);
            let old = changes.count_up_to(since);
            let all = changes.older_len() + 1;
            let bytes = |position| stored_len(changes.record(position).row_len);
            // The total is known, so only the shorter part of a long history is read.
            summed = old.min(all - old);
            usage.recent_bytes = if summed == old {
                usage.bytes() - (0..old).map(bytes).sum::<u64>()
            } else {
                (old..all).map(bytes).sum()
            };
        }
        *looks = looks.saturating_sub(1 + summed / ROWS_PER_LOOK);
        usage
    }
}
