//! Decides at the first invalid frame: was a write interrupted by a power loss, or were synced records
//! damaged?
//!
//! An interrupted write was never acknowledged, so it is removed, and no data is lost. Damage means that
//! synced records became unreadable; then nothing may be removed. Three kinds of evidence are checked, in
//! this order:
//!
//! 1. If the side file lists a record at or after the invalid frame, there is damage (in `walk`).
//! 2. Records after the invalid frame. The search looks at 8-byte boundaries for records whose checksum continues from
//!    the previous frame. A sequence of an entry, a hard state and any further record proves damage: after the hard
//!    state of a batch, nothing is written until the batch has been synced. This is also true for logs of etcd, which
//!    syncs every batch that has entries or changes term or vote, but not a batch that only changes the commit index.
//! 3. The invalid frame itself. An interrupted write leaves a 512-byte sector that is still zero, or a file
//!    that is too short, and the rest of the frame is consistent. Otherwise there is damage.
//!
//! One case cannot be decided without a side file: if the sectors of the last batch were zeroed after its
//! sync, it looks as if it had never been synced.

use std::io;

use types::{
    mutant::{self, Mutant},
    raft::HardState,
};

use crate::{
    error::DamageCause,
    frame::{HEAD_BYTES_MAX, Head, RecordKind, WORD_BYTES, Word},
    limits::{SEARCH_CANDIDATE_BYTES, SEARCH_FACTOR_MAX},
    record::{Record, decode_unverified},
    window::Window,
};

/// Size of the sectors that a disk writes as a whole, in bytes (upstream: server/storage/wal/wal.go,
/// minSectorSize).
const SECTOR_BYTES: u64 = 512;

/// Classifies the invalid frame at `offset` of the last segment. Returns `None` for an interrupted write. `what`
/// describes the fault, and `last` is the hard state before it.
pub(crate) fn judge(
    window: &mut Window,
    offset: u64,
    what: String,
    last: Option<HardState>,
    is_encrypted: bool,
) -> io::Result<Option<DamageCause>> {
    if mutant::is_on(Mutant::TailTruncated) {
        return Ok(None);
    }
    let Some(later) = later_records(window, offset, is_encrypted)? else {
        return Ok(Some(DamageCause::BadFrame(format!(
            "{what}, and searching the rest of the segment would take too long"
        ))));
    };
    if proves_sync(&later, last) {
        return Ok(Some(DamageCause::SyncedLater(what)));
    }
    Ok(if looks_torn(window, offset)? { None } else { Some(DamageCause::BadFrame(what)) })
}

/// A record after the invalid frame.
struct Later {
    kind: RecordKind,
    /// The hard state, if the record contains one with a valid checksum.
    hard_state: Option<HardState>,
}

fn proves_sync(later: &[Later], last: Option<HardState>) -> bool {
    let last = last.unwrap_or_default();
    let mut entry_before = false;
    for (i, record) in later.iter().enumerate() {
        entry_before |= record.kind == RecordKind::Entry;
        let election = record.hard_state.is_some_and(|s| (s.term, s.vote) != (last.term, last.vote));
        let batch_end = record.kind == RecordKind::HardState && (entry_before || election);
        if batch_end && i + 1 < later.len() {
            return true;
        }
    }
    false
}

/// A possible frame, according to its length word and header.
struct Candidate {
    word: Word,
    head: Head,
    end: u64,
}

/// All records from `offset` on whose checksum continues from the preceding frame, plus the frame that starts each
/// such chain.
/// `None` when the search would take too long.
fn later_records(window: &mut Window, offset: u64, is_encrypted: bool) -> io::Result<Option<Vec<Later>>> {
    let mut found = Vec::new();
    let mut budget = Budget::for_bytes(window.len() - offset);
    let mut at = offset;
    while let Some(nonzero) = window.first_nonzero(at, window.len())? {
        // Frames begin at multiples of 8, and a length word is never zero.
        at = (nonzero & !7).max(at);
        let Some(anchor) = candidate(window, at)? else {
            at += 8;
            continue;
        };
        if !budget.take(SEARCH_CANDIDATE_BYTES) {
            return Ok(None);
        }
        let mut previous = anchor;
        let mut chained = false;
        while let Some(next) = candidate(window, previous.end)? {
            if !budget.take(next.word.frame()) {
                return Ok(None);
            }
            let Some(record) = chained_record(window, &previous, &next, is_encrypted)? else { break };
            if !chained {
                found.push(Later { kind: previous.head.kind, hard_state: None });
            }
            chained = true;
            found.push(record);
            previous = next;
        }
        at = if chained { previous.end } else { at + 8 };
    }
    Ok(Some(found))
}

/// The position of the first frame after `offset` whose checksum continues from the frame before it, and that frame's
/// checksum. `None` when there is none, or the search would take too long.
pub(crate) fn next_chain(
    window: &mut Window,
    offset: u64,
    budget: &mut Budget,
) -> io::Result<Option<(u64, u32)>> {
    let mut at = offset;
    while let Some(nonzero) = window.first_nonzero(at, window.len())? {
        at = (nonzero & !7).max(at);
        if let Some(anchor) = candidate(window, at)?
            && let Some(next) = candidate(window, anchor.end)?
        {
            if !budget.take(next.word.frame()) {
                return Ok(None);
            }
            if chained_record(window, &anchor, &next, false)?.is_some() {
                return Ok(Some((anchor.end, anchor.head.crc)));
            }
        }
        at += 8;
    }
    Ok(None)
}

/// The number of bytes that the search may still read.
pub(crate) struct Budget(u64);

impl Budget {
    /// The budget for searching that many bytes.
    pub(crate) fn for_bytes(bytes: u64) -> Budget {
        Budget((bytes + SEARCH_CANDIDATE_BYTES).saturating_mul(SEARCH_FACTOR_MAX))
    }

    fn take(&mut self, bytes: u64) -> bool {
        let left = self.0.checked_sub(bytes);
        self.0 = left.unwrap_or(0);
        left.is_some()
    }
}

fn candidate(window: &mut Window, at: u64) -> io::Result<Option<Candidate>> {
    let Some(word) = window.number(at)?.and_then(Word::parse) else { return Ok(None) };
    let end = at + word.frame();
    if end > window.len() {
        return Ok(None);
    }
    let head = Head::parse(window.bytes(at + WORD_BYTES as u64, word.record.min(HEAD_BYTES_MAX as u64))?);
    let fits = |head: &Head| head.record_len() == word.record && head.kind != RecordKind::Crc;
    Ok(head.filter(fits).map(|head| Candidate { word, head, end }))
}

/// The record in `next`, if its checksum continues from the checksum of `previous`.
fn chained_record(
    window: &mut Window,
    previous: &Candidate,
    next: &Candidate,
    is_encrypted: bool,
) -> io::Result<Option<Later>> {
    let data_at = previous.end + (WORD_BYTES + next.head.data_start) as u64;
    let data = window.bytes(data_at, next.head.data_len)?;
    if crc32c::crc32c_append(previous.head.crc, data) != next.head.crc {
        return Ok(None);
    }
    let hard_state = match decode_unverified(&next.head, data, is_encrypted) {
        Some(Record::HardState(state)) => Some(state),
        _ => None,
    };
    Ok(Some(Later { kind: next.head.kind, hard_state }))
}

/// Whether the frame at `offset` looks like an interrupted write to a file that contained zeros before.
fn looks_torn(window: &mut Window, offset: u64) -> io::Result<bool> {
    let len = window.len();
    let sector_end = (offset / SECTOR_BYTES + 1) * SECTOR_BYTES;
    let Some(number) = window.number(offset)? else { return Ok(true) };
    if number == 0 {
        // If this is an interrupted write, the whole sector of the length word is still zero.
        return window.is_zero(offset, sector_end);
    }
    let Some(word) = Word::parse(number) else { return Ok(false) };
    let head_at = offset + WORD_BYTES as u64;
    let head_end = offset + HEAD_BYTES_MAX as u64;
    let head_torn =
        head_end > len || (head_end > sector_end && window.is_zero(sector_end, sector_end + SECTOR_BYTES)?);
    let head = Head::parse(window.bytes(head_at, word.record.min(HEAD_BYTES_MAX as u64))?);
    if head.is_none_or(|head| head.record_len() != word.record) && !head_torn {
        return Ok(false);
    }
    let end = offset + word.frame();
    if end > len {
        return Ok(true);
    }
    let mut sector = sector_end;
    while sector < end {
        if window.is_zero(sector, sector + SECTOR_BYTES)? {
            return Ok(true);
        }
        sector += SECTOR_BYTES;
    }
    Ok(false)
}
