//! Databases that were sent to other members. A receiver then needs the entries that follow its database, so the log keeps
//! them (contract/semantics.md 15.7): some in memory, and the rest on disk (`backlogs`). Otherwise the receiver would need
//! another database, and under load this could repeat forever.

use std::{collections::VecDeque, time::Duration};

use types::{MemberId, Moment};

use crate::api::input::LogRead;

/// How long a member may still need the entries after a database once it has received that database, or was last seen
/// catching up.
const CATCH_UP: Duration = Duration::from_secs(30);

/// See the module.
#[derive(Debug, Default)]
pub(super) struct SentDatabases {
    /// At most one for each member.
    transfers: Vec<Transfer>,
    /// The number of transfers so far.
    count: u64,
}

/// A database for one member.
#[derive(Debug)]
pub(super) struct Transfer {
    pub(super) to: MemberId,
    number: u64,
    /// Set when the database has arrived.
    until: Option<Moment>,
    /// `None` once the entries after the database are no longer kept.
    supply: Option<Supply>,
    /// Whether that is for lack of space.
    is_outrun: bool,
    /// Whether that was so for the member's previous database, which it has received.
    is_repeated: bool,
}

/// The entries that are kept for one member.
#[derive(Debug)]
struct Supply {
    /// The member needs the entries after this index.
    after: u64,
    /// The groups of these entries that have left the memory: their last index, and their size.
    on_disk: VecDeque<(u64, u64)>,
    on_disk_bytes: u64,
    /// `None` while the reader thread has it.
    cursor: Option<wal::Cursor>,
}

impl Transfer {
    /// The member is still catching up.
    pub(super) fn prolong(&mut self, now: Moment) {
        self.until = self.until.map(|_| now + CATCH_UP);
    }

    /// The member needs no entries up to `held`. Returns the size of those that it needs from the disk.
    pub(super) fn acknowledge(&mut self, held: u64) -> u64 {
        let Some(supply) = &mut self.supply else { return 0 };
        supply.after = held;
        while let Some((_, bytes)) = supply.on_disk.pop_front_if(|(last, _)| *last <= held) {
            supply.on_disk_bytes -= bytes;
        }
        supply.on_disk_bytes
    }

    /// A job for the reader thread, unless it has one.
    pub(super) fn begin_read(&mut self, after: u64) -> Option<LogRead> {
        Some(LogRead { transfer: self.number, after, cursor: self.supply.as_mut()?.cursor.take()? })
    }

    /// Keeps no more entries for the member.
    pub(super) fn stop_supply(&mut self) {
        self.supply = None;
    }

    /// The same, because there are too many.
    pub(super) fn outrun(&mut self) {
        (self.supply, self.is_outrun) = (None, true);
    }
}

impl SentDatabases {
    /// Raft wants to send a member a database with at least everything up to `index`.
    pub(super) fn begin(&mut self, to: MemberId, index: u64) {
        let previous = self.transfers.extract_if(.., |transfer| transfer.to == to).next();
        let is_repeated = previous.is_some_and(|previous| previous.is_outrun && previous.until.is_some());
        let cursor = Some(wal::Cursor::default());
        let supply = Some(Supply { after: index, on_disk: VecDeque::new(), on_disk_bytes: 0, cursor });
        self.count += 1;
        self.transfers.push(Transfer {
            to,
            number: self.count,
            until: None,
            supply,
            is_outrun: false,
            is_repeated,
        });
    }

    /// The entries up to `last`, with these `bytes`, have left the memory.
    pub(super) fn dropped(&mut self, last: u64, bytes: u64) {
        let supplies = self.transfers.iter_mut().filter_map(|transfer| transfer.supply.as_mut());
        for supply in supplies.filter(|supply| last > supply.after) {
            supply.on_disk.push_back((last, bytes));
            supply.on_disk_bytes += bytes;
        }
    }

    /// The members that get a second database, because there was no room for the entries after the first.
    pub(super) fn repeated(&self, now: Moment) -> Vec<MemberId> {
        let current = self.transfers.iter().filter(|transfer| transfer.until.is_none_or(|until| until > now));
        current.filter(|transfer| transfer.is_repeated).map(|transfer| transfer.to).collect()
    }

    /// The transfer of a database has ended.
    pub(super) fn end(&mut self, to: MemberId, delivered: bool, now: Moment) {
        if delivered {
            let transfers = self.transfers.iter_mut().filter(|transfer| transfer.to == to);
            transfers.for_each(|transfer| transfer.until = Some(now + CATCH_UP));
        } else {
            self.transfers.retain(|transfer| transfer.to != to);
        }
    }

    /// Removes the members that have caught up with the log.
    pub(super) fn forget(&mut self, has_caught_up: impl Fn(MemberId) -> bool) {
        self.transfers.retain(|transfer| transfer.until.is_none() || !has_caught_up(transfer.to));
    }

    /// Removes the transfers that have expired, and returns those for which entries are kept.
    pub(super) fn supplied(&mut self, now: Moment) -> impl Iterator<Item = &mut Transfer> {
        self.transfers.retain(|transfer| transfer.until.is_none_or(|until| until > now));
        self.transfers.iter_mut().filter(|transfer| transfer.supply.is_some())
    }

    /// Whether entries are kept for that member.
    pub(super) fn is_supplied(&self, to: MemberId) -> bool {
        self.transfers.iter().any(|transfer| transfer.to == to && transfer.supply.is_some())
    }

    /// Takes the cursor back. Returns its transfer, unless that needs no more entries.
    pub(super) fn end_read(&mut self, read: LogRead) -> Option<&mut Transfer> {
        let transfer = self.transfers.iter_mut().find(|transfer| transfer.number == read.transfer)?;
        transfer.supply.as_mut()?.cursor = Some(read.cursor);
        Some(transfer)
    }

    /// Entries after this index are still needed; `None` when no database was sent recently.
    pub(super) fn needed_after(&self) -> Option<u64> {
        self.transfers.iter().filter_map(|transfer| Some(transfer.supply.as_ref()?.after)).min()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn needed_after(sent: &mut SentDatabases, now: Moment) -> Option<u64> {
        sent.supplied(now).for_each(drop);
        sent.needed_after()
    }

    #[test]
    fn entries_are_needed_until_a_while_after_the_arrival() {
        let a = MemberId(1);
        let b = MemberId(2);
        let after = |secs: u64| Moment(secs * 1_000_000_000);
        let mut sent = SentDatabases::default();
        assert_eq!(needed_after(&mut sent, after(0)), None);
        sent.begin(a, 50);
        sent.begin(b, 40);
        assert_eq!(needed_after(&mut sent, after(1000)), Some(40), "a transfer may take long");
        sent.end(b, false, after(1000));
        assert_eq!(needed_after(&mut sent, after(1000)), Some(50));
        sent.end(a, true, after(1000));
        assert_eq!(needed_after(&mut sent, after(1029)), Some(50));
        sent.begin(a, 70);
        assert_eq!(needed_after(&mut sent, after(1031)), Some(70), "a second database for the same member");
        sent.end(a, true, after(1031));
        assert_eq!(needed_after(&mut sent, after(1061)), None);
        sent.begin(a, 80);
        sent.end(a, true, after(1061));
        sent.forget(|id| id == b);
        assert_eq!(needed_after(&mut sent, after(1061)), Some(80));
        sent.forget(|id| id == a);
        assert_eq!(needed_after(&mut sent, after(1061)), None);
    }

    #[test]
    fn a_second_database_is_reported_only_if_dropped_entries_caused_it() {
        let (member, now) = (MemberId(1), Moment(0));
        for (dropped, delivered, is_reported) in [(51, true, true), (50, true, false), (51, false, false)] {
            let mut sent = SentDatabases::default();
            sent.begin(member, 50);
            sent.dropped(dropped, 100);
            let transfer = sent.supplied(now).next().unwrap();
            if transfer.acknowledge(50) > 0 {
                transfer.outrun();
            }
            sent.end(member, delivered, now);
            assert_eq!(sent.repeated(now), []);
            sent.begin(member, 90);
            sent.end(member, true, now);
            assert_eq!(sent.repeated(now) == [member], is_reported);
            assert_eq!(sent.repeated(now + CATCH_UP), []);
        }
    }
}
