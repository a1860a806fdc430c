//! The versions of some keys in a backup or a snapshot file. Nothing is restored: the oldest full backup is scanned,
//! and then the deltas, one at a time. A later full backup is read only where no deltas lead up to it.

use std::collections::{BTreeMap, HashMap};

use bolt::Db;
use bytes::Bytes;
use proto::mvccpb::KeyValue;
use types::KeyRange;

use crate::{
    Archive, Full, History, Moments, Record, Target, Time,
    database::compare::Extent,
    decide::names::DeltaName,
    error::{Error, Result},
    past::{self, Row, Source},
};

/// A change has a time if the backup's writer had asked for the revision at most this many milliseconds earlier.
const BLUR_MAX: u64 = 5000;
/// How often the target is listed again because its writer has merged or removed an object.
const RELISTS_MAX: u32 = 5;

/// From where on changes are wanted. Earlier versions may be reported, too: a caller needs them to show differences.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Since {
    /// All changes.
    Ever,
    /// This revision and later ones.
    Revision(i64),
    /// This time and later ones.
    Time(Time),
}

/// When a change was made.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum When {
    /// In the seconds up to this time.
    At(Time),
    /// At any time up to this one.
    Before(Time),
    /// No time was recorded.
    Unknown,
}

/// What has happened to a key.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Change {
    /// It was created or changed.
    Written,
    /// It was deleted.
    Deleted,
    /// It was deleted in a [gap](Event::Gap), at the version's revision or before.
    Vanished,
}

/// A version of a key, or its deletion.
#[derive(Clone, Debug, PartialEq)]
pub struct Version {
    /// A deletion has only a key and a `mod_revision`.
    pub pair: KeyValue,
    /// What has happened.
    pub change: Change,
    /// When it has happened.
    pub when: When,
}

/// A finding of [`read`]. Within a lineage, the versions of each key are in the order of their revisions.
#[derive(Clone, Debug, PartialEq)]
pub enum Event {
    /// The following versions are from this lineage. Its revisions may repeat those of the one before.
    Lineage(String),
    /// Of the changes in these revisions, only the last of each key is known for sure.
    Gap {
        /// The first revision.
        first: i64,
        /// The last revision.
        last: i64,
    },
    /// A version.
    Version(Version),
    /// The reading has reached this revision, and goes on.
    Reached(i64),
}

/// The keys that are known to exist, and the last revision whose changes were reported. Whoever reads changes after a
/// gap needs them to find the keys that were deleted in it.
#[derive(Debug, Default)]
pub struct Position {
    /// The last revision whose changes were reported.
    pub revision: i64,
    /// With their `mod_revision`.
    keys: HashMap<Bytes, i64>,
}

impl Position {
    /// Notes a version, and returns its event.
    pub fn version(&mut self, pair: KeyValue, change: Change, when: When) -> Event {
        match change {
            // A key that shares memory with its value would keep that allocated.
            Change::Written => self.keys.insert(Bytes::copy_from_slice(&pair.key), pair.mod_revision),
            Change::Deleted | Change::Vanished => self.keys.remove(&pair.key),
        };
        Event::Version(Version { pair, change, when })
    }

    /// The gap that a compaction at a revision leaves after this position, if any.
    #[must_use]
    pub fn gap(&self, compacted: i64) -> Option<Event> {
        // An empty store is at revision 1.
        (compacted > self.revision.max(1)).then_some(Event::Gap { first: self.revision + 1, last: compacted })
    }

    /// The keys that exist, with their `mod_revision`.
    #[must_use]
    pub fn keys(&self) -> BTreeMap<Bytes, i64> {
        self.keys.iter().map(|(key, revision)| (key.clone(), *revision)).collect()
    }

    /// Notes that a key was deleted at some time up to a revision, and returns the event.
    pub fn vanished(&mut self, key: Bytes, revision: i64, when: When) -> Event {
        self.version(KeyValue { key, mod_revision: revision, ..KeyValue::default() }, Change::Vanished, when)
    }
}

/// Calls `visit` with the history of the keys from `key` to `end`, which mean what they mean in a range request.
///
/// # Errors
/// The errors of `visit`, and those of a restore.
pub fn read<E: From<Error>>(
    source: &Source,
    key: &[u8],
    end: &[u8],
    since: Since,
    visit: &mut dyn FnMut(Event) -> std::result::Result<(), E>,
) -> std::result::Result<(), E> {
    let range = KeyRange::new(key.to_vec(), end.to_vec());
    let mut reader = Reader { range: &range, position: Position::default(), clock: Clock::default(), visit };
    let (target, lineage) = match (source, since) {
        (Source::Backup { target, lineage }, _) => (target, lineage),
        (Source::Snapshot(path), Since::Time(_)) => return Err(past::no_times(path).into()),
        (Source::Snapshot(path), _) => {
            return reader.scan(&past::open_snapshot(path, &mut |_| {})?, 0, When::Unknown);
        }
    };
    let archive = Archive::read(target)?.around(lineage.as_deref()).without_noted_damage();
    let mut histories: Vec<&History> = match lineage {
        Some(text) => vec![archive.catalogue.lineage(text).map_err(Error::Misused)?],
        None => archive.catalogue.lineages.iter().collect(),
    };
    histories.retain(|history| !history.fulls.is_empty());
    if histories.is_empty() {
        return Err(archive.nothing().into());
    }
    let is_earlier = |full: &Full| match since {
        Since::Ever => false,
        Since::Revision(revision) => full.revision() < revision,
        Since::Time(time) => full.time() < time,
    };
    let first = histories.iter().rposition(|history| history.fulls.iter().any(is_earlier)).unwrap_or(0);
    for &history in &histories[first..] {
        let full = &history.fulls[history.fulls.iter().rposition(is_earlier).unwrap_or(0)];
        archive.check_unforked(history.lineage, i64::MAX)?;
        (reader.visit)(Event::Lineage(history.lineage.to_string()))?;
        reader.full(target, full, 0)?;
        reader.follow(archive.clone(), history.clone())?;
    }
    Ok(())
}

/// Gives times to changes. The writer of a backup asks for the cluster's revision every second, so a change was made
/// between the last answer without it and the first answer with it.
#[derive(Debug, Default)]
struct Clock {
    /// The rows whose revision no answer has reached yet.
    waiting: Vec<Row>,
    /// The time of the last answer.
    last: Time,
}

impl Clock {
    /// Returns the rows that an answer covers.
    fn hear(&mut self, moments: Moments) -> Vec<(Row, When)> {
        let when = if moments.from.since(self.last) <= BLUR_MAX {
            When::At(moments.from.rounded_up())
        } else {
            When::Before(moments.from.rounded_up())
        };
        self.last = self.last.max(moments.until);
        let covered = self.waiting.partition_point(|row| row.pair.mod_revision <= moments.revision);
        self.waiting.drain(..covered).map(|row| (row, when)).collect()
    }
}

struct Reader<'a, E> {
    range: &'a KeyRange,
    position: Position,
    clock: Clock,
    visit: &'a mut dyn FnMut(Event) -> std::result::Result<(), E>,
}

/// What a delta says about the keys.
#[derive(Default)]
struct Found {
    rows: Vec<Row>,
    moments: Vec<Moments>,
}

impl<E: From<Error>> Reader<'_, E> {
    /// Reads everything of a lineage that comes after the position.
    fn follow(&mut self, mut archive: Archive, mut history: History) -> std::result::Result<(), E> {
        let mut next = 0;
        let mut relists = 0;
        loop {
            let reached = self.position.revision;
            let continues = |name: &&DeltaName| name.first <= reached + 1;
            let name = match history.deltas.get(next).filter(continues) {
                Some(name) => {
                    next += 1;
                    Some(name)
                }
                None => history.thinned.iter().filter(continues).find(|name| name.last > reached),
            };
            match name.copied() {
                // A delta that ends at the position may still have its time.
                Some(name) if name.last < reached => {}
                Some(name) => match archive.delta(name, |records| self.find(records)) {
                    Err(Error::Gone { .. }) if relists < RELISTS_MAX => {
                        (next, relists) = (0, relists + 1);
                        archive = Archive::read(&archive.target)?.without_noted_damage();
                        history = archive.catalogue.history(history.lineage).cloned().unwrap_or(history);
                    }
                    found => self.delta(name, found?)?,
                },
                None => {
                    self.settle(&history)?;
                    let Some(full) = history.fulls.iter().find(|full| full.revision() > reached) else {
                        return Ok(());
                    };
                    self.full(&archive.target, full, reached)?;
                }
            }
        }
    }

    fn find(&self, records: &[Record<'_>]) -> Result<Found> {
        let mut found = Found::default();
        let mut add = |revision: i64, is_deletion: bool, row: &[u8]| {
            if revision > self.position.revision
                && let Some(pair) = past::pair_in(self.range, row)?
            {
                found.rows.push(Row { pair: KeyValue { mod_revision: revision, ..pair }, is_deletion });
            }
            Ok::<(), Error>(())
        };
        for record in records {
            match *record {
                Record::Revision { revision, mut rows } => {
                    rows.try_for_each(|(is_deletion, row)| add(revision, is_deletion, row))?;
                }
                Record::Newest { at, tombstone, row } => add(at.main, tombstone, row)?,
                Record::Moments(moments) => found.moments.push(moments),
                _ => {}
            }
        }
        found.rows.sort_by_key(|row| row.pair.mod_revision);
        Ok(found)
    }

    fn delta(&mut self, name: DeltaName, found: Found) -> std::result::Result<(), E> {
        if name.is_thinned {
            self.position.gap(name.last).map_or(Ok(()), &mut *self.visit)?;
            // The times between two states are gone, too.
            self.clock.last = Time(0);
        }
        self.clock.waiting.extend(found.rows);
        for moments in found.moments {
            self.clock.hear(moments).into_iter().try_for_each(|(row, when)| self.report(row, when))?;
        }
        self.position.revision = self.position.revision.max(name.last);
        (self.visit)(Event::Reached(self.position.revision))
    }

    /// Reports the rows for which no delta has a time.
    fn settle(&mut self, history: &History) -> std::result::Result<(), E> {
        for row in std::mem::take(&mut self.clock.waiting) {
            let state = history.state.filter(|state| state.revision >= row.pair.mod_revision);
            let full = history.fulls.iter().find(|full| full.revision() >= row.pair.mod_revision);
            let time = full.map(Full::time).or(state.map(|state| state.time));
            self.report(row, time.map_or(When::Unknown, |time| When::Before(time.rounded_up())))?;
        }
        Ok(())
    }

    fn full(&mut self, target: &Target, full: &Full, after: i64) -> std::result::Result<(), E> {
        (self.visit)(Event::Reached(self.position.revision))?;
        self.scan(&past::open_full(target, full)?, after, When::Before(full.time().rounded_up()))?;
        self.position.revision = full.revision();
        self.clock.last = full.time();
        Ok(())
    }

    /// Reports the rows of a database that come after a revision, and the known keys that it lacks.
    fn scan(&mut self, db: &Db, after: i64, when: When) -> std::result::Result<(), E> {
        let Extent { revision, compacted, .. } = Extent::of(db)?;
        self.position.gap(compacted).map_or(Ok(()), &mut *self.visit)?;
        let mut unseen = self.position.keys();
        for row in past::rows_in(db, self.range)? {
            let row = row?;
            let KeyValue { key, create_revision, mod_revision, .. } = &row.pair;
            let known = unseen.remove(key);
            if *mod_revision <= after || known == Some(*mod_revision) {
                continue;
            }
            if known.is_some_and(|known| known < *create_revision) {
                (self.visit)(self.position.vanished(key.clone(), create_revision - 1, when))?;
            }
            self.report(row, when)?;
        }
        // Without a gap, they were lost by a restore.
        let last = if compacted > self.position.revision { compacted } else { revision };
        unseen.into_keys().try_for_each(|key| (self.visit)(self.position.vanished(key, last, when)))
    }

    fn report(&mut self, row: Row, when: When) -> std::result::Result<(), E> {
        let change = if row.is_deletion { Change::Deleted } else { Change::Written };
        (self.visit)(self.position.version(row.pair, change, when))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_change_has_the_time_of_the_first_answer_that_covers_it() {
        let row =
            |mod_revision| Row { pair: KeyValue { mod_revision, ..KeyValue::default() }, is_deletion: false };
        let mut clock = Clock { waiting: vec![row(5), row(6), row(9)], last: Time(10_000) };
        let mut hear = |from, until, revision| -> Vec<(i64, When)> {
            let covered = clock.hear(Moments { from: Time(from), until: Time(until), revision });
            covered.into_iter().map(|(row, when)| (row.pair.mod_revision, when)).collect()
        };
        assert_eq!(hear(10_500, 60_000, 4), []);
        assert_eq!(hear(60_900, 61_900, 7), [(5, When::At(Time(61_000))), (6, When::At(Time(61_000)))]);
        // The writer was down.
        assert_eq!(hear(90_000, 90_000, 9), [(9, When::Before(Time(90_000)))]);
    }
}
