//! Takes back what clients hold of the file, before that keeps others from writing.
//!
//! A reply that is being read keeps the pages of one commit from being reused. That costs nothing until a compaction frees
//! them, and harms nobody while the file may grow. So readers are ended by their cost, and only when space is short.

use mvcc::Lender;
use proto::etcdserverpb::AlarmType;
use state::{RangeRows, State};
use telemetry::log;
use types::mutant::{self, Mutant};

use super::{local::Local, persist::Persist};
use crate::space::Level;

/// The rows of a shorter reply are read at once, whatever its client does.
const READ_AT_ONCE_BYTES: u64 = 8 << 10;
/// What the next commits may write before recalled pages are free.
const AHEAD_BYTES: u64 = 16 << 20;
/// Readers that hold less than this part of the file are not what fills it. A full database can still be backed up.
const HELD_PART: u64 = 32;

/// The snapshots that clients hold, each with the number of its commit; 0 for those of a file that was replaced.
#[derive(Default)]
pub(super) struct Loans(Vec<(Lender, u64)>);

/// How near a member is to refusing writes.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Shortage {
    None,
    /// There is still time for a compaction.
    Near,
    Imminent,
}

impl Shortage {
    pub(super) fn now(persist: &Persist, state: &State, local: &Local, is_defragmenting: bool) -> Shortage {
        let put = state.counts().put_bytes;
        if is_disk_short(persist, put) {
            return Shortage::Imminent;
        }
        let Some(quota) = local.config.quota_bytes else { return Shortage::None };
        // Under the alarm no write is accepted, so readers are only in the way of a defragmentation.
        if !is_defragmenting && state.alarms(AlarmType::Nospace).next().is_some() {
            return Shortage::None;
        }
        let size = persist.size();
        let margin = (quota / 16).max(AHEAD_BYTES.min(quota / 3));
        // Free pages may be too scattered for the next rows, so only half of them count.
        let free = size.total.saturating_sub(size.in_use + size.held);
        match (quota + free / 2).saturating_sub(size.total + 2 * persist.unflushed_bytes(put)) {
            room if room < margin => Shortage::Imminent,
            room if room < margin + quota / 8 => Shortage::Near,
            _ => Shortage::None,
        }
    }
}

fn is_disk_short(persist: &Persist, put: u64) -> bool {
    persist.gauge().level() > Level::Ample || !persist.gauge().has_room_for(put + AHEAD_BYTES)
}

impl Loans {
    pub(super) fn add(&mut self, lender: Lender, commit: u64) {
        if self.0.len() == self.0.capacity() {
            self.0.retain(|(lender, _)| lender.is_out());
            self.0.reserve(self.0.len());
        }
        self.0.push((lender, commit));
    }

    /// Lends rows. `is_replaced` if they are from a state that was replaced.
    pub(super) fn lend(&mut self, rows: &mut RangeRows, is_replaced: bool) -> Option<Lender> {
        let (lender, commit) = rows.lend()?;
        self.add(lender.clone(), if is_replaced { 0 } else { commit });
        Some(lender)
    }

    /// Lends all rows of a reply from the current state, unless they are few.
    #[inline]
    pub(super) fn lend_if_long(&mut self, rows: &mut RangeRows) {
        if rows.framed_bytes() > READ_AT_ONCE_BYTES {
            self.lend(rows, false);
        }
    }

    /// A leader's database has replaced the file, which stays on the disk for its readers.
    pub(super) fn file_replaced(&mut self) {
        self.0.iter_mut().for_each(|(_, commit)| *commit = 0);
    }

    /// Whether no client holds a snapshot.
    pub(super) fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// Recalls the most costly snapshot and all older ones, which share its pages, if they hold much. Returns whether it
    /// has ended a read.
    pub(super) fn recall_costly(&mut self, persist: &Persist, state: &State) -> bool {
        if mutant::is_on(Mutant::ReaderHoldsPages) {
            return false;
        }
        let size = persist.size();
        let oldest = u64::from(!is_disk_short(persist, state.counts().put_bytes));
        let newest = if size.held >= size.total / HELD_PART { size.most_held_by } else { 0 };
        let mut is_any = false;
        for (lender, _) in self.0.extract_if(.., |(_, commit)| (oldest..=newest).contains(commit)) {
            is_any |= lender.is_out();
            lender.recall();
        }
        if is_any {
            log!(Warn, "ended slow reads, because writes need the space that they hold",
                "held-bytes" => size.held, "current-db-size-bytes" => size.total);
        }
        is_any
    }
}
