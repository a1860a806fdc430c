//! Reduces old changes to the newest row of each key in every hour. One state per hour can then still be restored, but
//! the revisions between the states cannot.

use std::collections::{BTreeMap, VecDeque};

use mvcc::KeyValue;
use types::Revision;

use super::{
    chain::Link,
    delta::{Builder, Moments, Record},
    time::Time,
    users::UsersVersion,
};

/// Maximum size of the rows in memory. An hour with more changes gets several states.
const KEPT_BYTES_MAX: usize = 64 << 20;
/// Maximum number of leases whose TTL is repeated in later states. Each is in the state of its own time.
const LEASES_MAX: usize = 100_000;

/// A change that may be the newest of its key.
#[derive(Clone, Debug)]
struct Change {
    at: Revision,
    is_tombstone: bool,
    row: Vec<u8>,
}

/// A state that can still be restored.
#[derive(Debug)]
pub(crate) struct State {
    /// The first revision after the previous state.
    pub(crate) first: i64,
    /// Its revision.
    pub(crate) last: i64,
    /// The newest row of each key that changed from `first` to `last`.
    pub(crate) delta: Builder,
}

/// A change of users.
#[derive(Clone, Debug)]
struct Users {
    /// The last revision before this record.
    recorded_after: i64,
    since: i64,
    auth_revision: u64,
    /// See [`Record::UsersChange`].
    details: Option<(Time, UsersVersion)>,
    /// The size of the copy of that version, and its pieces so far.
    copy: Option<(u64, Vec<u8>)>,
}

/// Which changes are reduced.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Limits {
    /// Changes from this time on are not reduced.
    pub(crate) until: Time,
    /// Changes after this revision are not reduced.
    pub(crate) last: i64,
    /// Length in milliseconds of the periods that keep one state each.
    pub(crate) every: u64,
}

/// See the module documentation. A thinner receives the records of deltas in order. Deltas may overlap, so it ignores
/// repeated revisions.
#[derive(Debug)]
pub(crate) struct Thinner {
    limits: Limits,
    /// The first revision of the next state.
    first: i64,
    /// The first revision that has not been received.
    next: i64,
    /// Changes after the last known time.
    waiting: VecDeque<Change>,
    /// The newest change of each key, up to the last known time.
    newest: BTreeMap<Vec<u8>, Change>,
    bytes: usize,
    /// When the revision of the previous state was the newest.
    before: Option<Moments>,
    /// When the last revision of the next state was the newest.
    last: Option<Moments>,
    leases: BTreeMap<i64, i64>,
    /// Leases since the previous state. All are stored with the next state, because later changes may refer to them.
    new_leases: BTreeMap<i64, i64>,
    users: Vec<Users>,
    /// Links at which a state may begin or end.
    links: Vec<Link>,
    /// Whether no further changes can be reduced.
    pub(crate) is_over: bool,
}

impl Thinner {
    /// Begins with revision `first`. A full backup or a state has everything before it.
    pub(crate) fn new(first: i64, limits: Limits) -> Thinner {
        Thinner {
            limits,
            first,
            next: first,
            waiting: VecDeque::new(),
            newest: BTreeMap::new(),
            bytes: 0,
            before: None,
            last: None,
            leases: BTreeMap::new(),
            new_leases: BTreeMap::new(),
            users: Vec::new(),
            links: Vec::new(),
            is_over: false,
        }
    }

    /// Processes a record. Returns a state once it is complete.
    pub(crate) fn hear(&mut self, record: &Record<'_>) -> Option<State> {
        match *record {
            // Revisions are missing. The changes after them can only follow another full backup.
            Record::Revision { revision, .. } if revision > self.next => self.is_over = true,
            Record::Revision { revision, rows } if revision == self.next => {
                self.next += 1;
                self.waiting.extend(rows.enumerate().map(|(sub, (is_tombstone, row))| Change {
                    at: Revision::new(revision, i64::try_from(sub).unwrap_or(i64::MAX)),
                    is_tombstone,
                    row: row.to_vec(),
                }));
            }
            Record::Moments(moments) if !self.is_over => return self.moment(moments),
            Record::Lease { id, ttl } => {
                if self.leases.len() < LEASES_MAX || self.leases.contains_key(&id) {
                    self.leases.insert(id, ttl);
                }
                self.new_leases.insert(id, ttl);
            }
            Record::Link(link) if !self.links.contains(&link) => {
                let first = self.first;
                let last = self.last.map_or(i64::MIN, |last| last.revision);
                self.links.retain(|link| link.revision == first - 1 || link.revision >= last);
                self.links.push(link);
            }
            Record::Users { since, auth_revision } => {
                self.users.push(Users {
                    recorded_after: self.next - 1,
                    since,
                    auth_revision,
                    details: None,
                    copy: None,
                });
            }
            Record::UsersChange { unchanged, version } => {
                self.users.last_mut()?.details = Some((unchanged, version));
            }
            Record::UsersCopy { bytes, .. } => {
                self.drop_old_copies();
                self.users.last_mut()?.copy = Some((bytes, Vec::new()));
            }
            Record::Piece(piece) => {
                let (bytes, copy) = self.users.last_mut()?.copy.as_mut()?;
                copy.extend(piece);
                copy.truncate(*bytes as usize);
            }
            _ => {}
        }
        None
    }

    fn moment(&mut self, moments: Moments) -> Option<State> {
        let later = |known: Moments| Moments { until: known.until.max(moments.until), ..known };
        if let Some(before) = self.before.as_mut().filter(|before| before.revision == moments.revision) {
            *before = later(*before);
            return None;
        }
        // Skips times for revisions that have not been received yet: the next delta repeats this record.
        if !(self.first..self.next).contains(&moments.revision) {
            return None;
        }
        if let Some(last) = self.last.as_mut().filter(|last| last.revision >= moments.revision) {
            if last.revision == moments.revision {
                *last = later(*last);
            }
            return None;
        }
        let Limits { until, last, every } = self.limits;
        self.is_over = moments.until >= until || moments.revision > last;
        let is_next = |known: &Moments| {
            // If the known revision is from an earlier period, it was the newest at the end of that period, and so
            // becomes that period's state.
            known.from.0 / every != moments.from.0 / every
                || self.bytes >= KEPT_BYTES_MAX
                // Changes after the last full backup are not reduced, so no further changes belong to this period.
                || moments.until < until && moments.revision > last
        };
        let state = self.last.filter(is_next).map(|last| self.take(last));
        if self.is_over {
            return state;
        }
        while let Some(change) = self.waiting.pop_front_if(|change| change.at.main <= moments.revision) {
            self.keep(change);
        }
        self.last = Some(moments);
        state
    }

    /// Of the versions of users from before the next state, only the newest can be restored.
    fn drop_old_copies(&mut self) {
        let reached = self.last.map_or(i64::MIN, |last| last.revision);
        let version = |users: &Users| users.details.map(|(_, version)| version);
        let before = self.users.iter().filter(|users| users.copy.is_some() && users.recorded_after < reached);
        let newest = before.filter_map(version).max();
        self.users.iter_mut().filter(|users| version(users) < newest).for_each(|users| users.copy = None);
    }

    fn keep(&mut self, change: Change) {
        // Decoding cannot fail: the record's checksum was verified.
        let key = KeyValue::decode(&change.row).unwrap_or_default().key.to_vec();
        self.bytes += change.row.len();
        if let Some(old) = self.newest.insert(key, change) {
            self.bytes -= old.row.len();
        }
    }

    /// Builds the state for the last known time.
    fn take(&mut self, last: Moments) -> State {
        let mut delta = Builder::default();
        let mut changes: Vec<Change> = std::mem::take(&mut self.newest).into_values().collect();
        changes.sort_unstable_by_key(|change| change.at);
        let mut leases = std::mem::take(&mut self.new_leases);
        for Change { at, is_tombstone, row } in &changes {
            delta.newest(*at, *is_tombstone, row);
            let lease = KeyValue::decode(row).unwrap_or_default().lease;
            leases.extend(self.leases.get(&lease).map(|ttl| (lease, *ttl)));
        }
        leases.into_iter().for_each(|(id, ttl)| delta.lease(id, ttl));
        self.drop_old_copies();
        for users in &self.users {
            delta.users(users.since, users.auth_revision);
            if let Some((unchanged, version)) = users.details {
                delta.users_change(unchanged, version);
                users.copy.iter().for_each(|(_, copy)| delta.users_copy(version, copy));
            }
        }
        // A change of users may have come after this state, so the next states need the record, too.
        self.users.retain(|users| users.recorded_after > last.revision);
        self.before.into_iter().chain([last]).for_each(|moments| delta.moments(moments));
        let ends = [self.first - 1, last.revision];
        self.links.iter().filter(|link| ends.contains(&link.revision)).for_each(|link| delta.link(*link));
        let first = std::mem::replace(&mut self.first, last.revision + 1);
        (self.before, self.last, self.bytes) = (Some(last), None, 0);
        State { first, last: last.revision, delta }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{Row, decide::time::HOUR, read_delta};

    const LIMITS: Limits = Limits { until: Time(4 * HOUR), last: 100, every: HOUR };

    /// A put of a key, or its deletion.
    fn row(key: &[u8], revision: i64, tombstone: bool) -> Row {
        let fields = if tombstone {
            KeyValue { key, ..KeyValue::default() }
        } else {
            KeyValue { key, mod_revision: revision, lease: 7, ..KeyValue::default() }
        };
        let mut row = Vec::new();
        fields.encode(&mut row);
        Row { tombstone, row }
    }

    #[test]
    fn the_newest_rows_of_an_hour_stay() {
        let at = |minute: u64, revision| {
            let time = Time(minute * HOUR / 60);
            Moments { from: time, until: time, revision }
        };
        let mut delta = Builder::default();
        delta.revision(5, &[row(b"a", 5, false), row(b"b", 5, false)]);
        delta.revision(6, &[row(b"a", 6, false)]);
        delta.lease(7, 60);
        delta.moments(at(10, 6));
        delta.revision(7, &[row(b"b", 7, true), row(b"c", 7, false)]);
        delta.moments(at(50, 7));
        // After the last known time of the hour.
        delta.revision(8, &[row(b"a", 8, false)]);
        delta.users(6, 2);
        delta.revision(9, &[row(b"d", 9, false)]);
        delta.moments(at(70, 9));
        delta.moments(at(130, 9));
        delta.revision(10, &[row(b"d", 10, false)]);
        delta.moments(at(190, 10));
        delta.revision(11, &[row(b"d", 11, false)]);
        delta.moments(at(250, 11));
        let file = delta.finish();
        let mut thinner = Thinner::new(5, LIMITS);
        // Deltas overlap.
        let records = [read_delta(&file).unwrap(), read_delta(&file).unwrap()].concat();
        let states: Vec<State> = records.iter().filter_map(|record| thinner.hear(record)).collect();
        assert!(thinner.is_over);
        let spans: Vec<_> = states.iter().map(|state| (state.first, state.last)).collect();
        assert_eq!(spans, [(5, 7), (8, 9), (10, 10)]);
        let first = states[0].delta.finish();
        let first = read_delta(&first).unwrap();
        let newest = |main, sub, tombstone| (Revision::new(main, sub), tombstone);
        let rows: Vec<_> = first
            .iter()
            .filter_map(|record| match record {
                Record::Newest { at, tombstone, .. } => Some((*at, *tombstone)),
                _ => None,
            })
            .collect();
        assert_eq!(rows, [newest(6, 0, false), newest(7, 0, true), newest(7, 1, false)]);
        assert!(
            first.contains(&Record::Lease { id: 7, ttl: 60 }) && first.contains(&Record::Moments(at(50, 7)))
        );
        // Users changed at some point between revisions 6 and 8.
        for state in &states[..2] {
            let file = state.delta.finish();
            assert!(read_delta(&file).unwrap().contains(&Record::Users { since: 6, auth_revision: 2 }));
        }
    }

    #[test]
    fn every_hour_has_a_state_when_little_changes() {
        let mut delta = Builder::default();
        for (hour, revision) in (0..).zip(5..=8) {
            // Each revision is written at half past the hour, and stays the newest for an hour.
            let from = Time(hour * HOUR + HOUR / 2);
            let until = Time((hour + 1) * HOUR + HOUR / 2 - 1);
            delta.revision(revision, &[row(b"a", revision, false)]);
            delta.moments(Moments { from, until: from, revision });
            delta.moments(Moments { from: until, until, revision });
        }
        delta.revision(9, &[row(b"a", 9, false)]);
        delta.moments(Moments { from: Time(5 * HOUR), until: Time(5 * HOUR), revision: 9 });
        let file = delta.finish();
        let mut thinner = Thinner::new(5, LIMITS);
        let records = read_delta(&file).unwrap();
        let states = records.iter().filter_map(|record| thinner.hear(record));
        let spans: Vec<_> = states.map(|state| (state.first, state.last)).collect();
        assert_eq!(spans, [(5, 5), (6, 6), (7, 7), (8, 8)]);
    }

    #[test]
    fn a_state_keeps_the_copies_of_users_that_it_can_restore() {
        let version = |revision: i64| UsersVersion { revision: revision as u64, is_enabled: true };
        let mut delta = Builder::default();
        for revision in 5..=8 {
            delta.revision(revision, &[row(b"a", revision, false)]);
            let time = Time(if revision < 8 { 0 } else { HOUR });
            delta.moments(Moments { from: time, until: time, revision });
            delta.users(revision, revision as u64);
            delta.users_change(time, version(revision));
            delta.users_copy(version(revision), &[revision as u8; 20]);
        }
        let mut thinner = Thinner::new(5, LIMITS);
        let state =
            read_delta(&delta.finish()).unwrap().iter().find_map(|record| thinner.hear(record)).unwrap();
        let file = state.delta.finish();
        let copy =
            |revision| crate::decide::delta::users_copy(&read_delta(&file).unwrap(), version(revision));
        assert_eq!([5, 6, 7].map(copy), [None, Some(vec![6; 20]), Some(vec![7; 20])]);
    }

    #[test]
    fn no_states_follow_a_gap() {
        let mut delta = Builder::default();
        delta.revision(5, &[row(b"a", 5, false)]);
        delta.revision(7, &[row(b"a", 7, false)]);
        delta.moments(Moments { from: Time(0), until: Time(0), revision: 7 });
        let file = delta.finish();
        let mut thinner = Thinner::new(5, LIMITS);
        assert!(read_delta(&file).unwrap().iter().all(|record| thinner.hear(record).is_none()));
        assert!(thinner.is_over);
    }
}
