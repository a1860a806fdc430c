//! Databases that were sent to other members. A receiver then needs the entries that follow its database, so
//! raft's log keeps them (contract/semantics.md 15.7). Otherwise the receiver would need another database,
//! and under load this could repeat forever.

use std::time::Duration;

use types::{MemberId, Moment};

/// How long a member may still need the entries after a database once it has received that database.
const CATCH_UP: Duration = Duration::from_secs(30);

/// See the module.
#[derive(Debug, Default)]
pub(super) struct SentDatabases {
    /// At most one for each member.
    transfers: Vec<Transfer>,
}

#[derive(Debug)]
struct Transfer {
    to: MemberId,
    /// The database contains the entries up to this index.
    index: u64,
    /// Set when the database has arrived.
    until: Option<Moment>,
    /// Whether entries after the database were dropped for lack of memory.
    is_outrun: bool,
    /// Whether that was so for the member's previous database, which it has received.
    is_repeated: bool,
}

impl SentDatabases {
    /// Raft wants to send a member a database with at least everything up to `index`.
    pub(super) fn begin(&mut self, to: MemberId, index: u64) {
        let previous = self.transfers.extract_if(.., |transfer| transfer.to == to).next();
        let is_repeated = previous.is_some_and(|previous| previous.is_outrun && previous.until.is_some());
        self.transfers.push(Transfer { to, index, until: None, is_outrun: false, is_repeated });
    }

    /// The log has dropped its entries up to `last`.
    pub(super) fn dropped(&mut self, last: u64) {
        self.transfers.iter_mut().for_each(|transfer| transfer.is_outrun |= last > transfer.index);
    }

    /// The members that get a second database, because the entries after the first did not fit into memory.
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

    /// Entries after this index are still needed; `None` when no database was sent recently.
    pub(super) fn needed_after(&mut self, now: Moment) -> Option<u64> {
        self.transfers.retain(|transfer| transfer.until.is_none_or(|until| until > now));
        self.transfers.iter().map(|transfer| transfer.index).min()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn entries_are_needed_until_a_while_after_the_arrival() {
        let a = MemberId(1);
        let b = MemberId(2);
        let after = |secs: u64| Moment(secs * 1_000_000_000);
        let mut sent = SentDatabases::default();
        assert_eq!(sent.needed_after(after(0)), None);
        sent.begin(a, 50);
        sent.begin(b, 40);
        assert_eq!(sent.needed_after(after(1000)), Some(40), "a transfer may take long");
        sent.end(b, false, after(1000));
        assert_eq!(sent.needed_after(after(1000)), Some(50));
        sent.end(a, true, after(1000));
        assert_eq!(sent.needed_after(after(1029)), Some(50));
        sent.begin(a, 70);
        assert_eq!(sent.needed_after(after(1031)), Some(70), "a second database for the same member");
        sent.end(a, true, after(1031));
        assert_eq!(sent.needed_after(after(1061)), None);
        sent.begin(a, 80);
        sent.end(a, true, after(1061));
        sent.forget(|id| id == b);
        assert_eq!(sent.needed_after(after(1061)), Some(80));
        sent.forget(|id| id == a);
        assert_eq!(sent.needed_after(after(1061)), None);
    }

    #[test]
    fn a_second_database_is_reported_only_if_dropped_entries_caused_it() {
        let (member, now) = (MemberId(1), Moment(0));
        for (dropped, delivered, is_reported) in [(51, true, true), (50, true, false), (51, false, false)] {
            let mut sent = SentDatabases::default();
            sent.begin(member, 50);
            sent.dropped(dropped);
            sent.end(member, delivered, now);
            assert_eq!(sent.repeated(now), []);
            sent.begin(member, 90);
            sent.end(member, true, now);
            assert_eq!(sent.repeated(now) == [member], is_reported);
            assert_eq!(sent.repeated(now + CATCH_UP), []);
        }
    }
}
