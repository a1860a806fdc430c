//! Finds the last deletions and large changes in the history of some keys. Keys with a lease come and go by themselves, and do
//! not count.

use std::collections::{BTreeMap, BTreeSet, VecDeque};

use backup::history::{Change, Event, Version, When};

const DELETIONS_MAX: usize = 8;
const CHANGES_MAX: usize = 3;
/// A change is large from this number of keys.
const LARGE_KEYS: u64 = 10;
/// A script writes one key after the other. Its steps are at most this far apart: in milliseconds, or else in revisions.
const PAUSE_MAX: u64 = 5000;
const REVISIONS_APART_MAX: i64 = 100;

/// One request that has deleted or changed several keys, or a run of requests with one key each.
#[derive(Clone, Debug)]
pub(super) struct Incident {
    pub(super) is_deletion: bool,
    /// The state before this revision has the keys as they were.
    pub(super) first: i64,
    pub(super) last: i64,
    /// The time of `last`.
    pub(super) when: When,
    pub(super) keys: u64,
    pub(super) example: Vec<u8>,
    /// The deleted keys that were not written again.
    pub(super) missing: BTreeSet<Vec<u8>>,
    /// The newest revision at which one of its keys was written before.
    written: i64,
    is_run: bool,
}

impl Incident {
    fn is_continued_by(&self, next: &Incident) -> bool {
        let is_near = match (self.when, next.when) {
            (When::At(last), When::At(time)) => time.since(last) <= PAUSE_MAX,
            _ => next.first - self.last <= REVISIONS_APART_MAX,
        };
        self.is_run && next.is_run && is_near && next.written < self.first
    }

    pub(super) fn absorb(&mut self, next: Incident) {
        (self.last, self.when) = (next.last, next.when);
        self.keys += next.keys;
        self.written = self.written.max(next.written);
        self.missing.extend(next.missing);
    }
}

/// The incidents of one kind, the oldest first.
#[derive(Default)]
struct Series {
    closed: VecDeque<Incident>,
    /// That of the revision which is being read.
    open: Option<Incident>,
}

impl Series {
    fn add(&mut self, next: Incident) {
        if let Some(open) = self.open.as_mut().filter(|open| open.first == next.first) {
            open.absorb(next);
            open.is_run = false;
        } else {
            self.close();
            self.open = Some(next);
        }
    }

    fn close(&mut self) {
        let Some(next) = self.open.take() else { return };
        if let Some(last) = self.closed.back_mut().filter(|last| last.is_continued_by(&next)) {
            return last.absorb(next);
        }
        self.closed.retain(is_notable);
        if self.closed.len() >= if next.is_deletion { DELETIONS_MAX } else { CHANGES_MAX } {
            self.closed.pop_front();
        }
        self.closed.push_back(next);
    }
}

fn is_notable(incident: &Incident) -> bool {
    incident.is_deletion || incident.keys >= LARGE_KEYS
}

/// Reads events in order.
#[derive(Default)]
pub(super) struct Finder {
    /// The keys that exist: when each was written, and whether it has a lease.
    live: BTreeMap<Vec<u8>, (i64, bool)>,
    deletions: Series,
    changes: Series,
    /// The last revisions whose changes are not known.
    pub(super) gap: Option<(i64, i64)>,
}

impl Finder {
    pub(super) fn hear(&mut self, event: Event) {
        match event {
            // The revisions of an earlier lineage are not those of this cluster.
            Event::Lineage(_) => *self = Finder::default(),
            Event::Gap { first, last } => self.gap = Some((first, last)),
            Event::Version(version) => self.version(version),
            Event::Reached(_) => {}
        }
    }

    fn version(&mut self, Version { pair, change, when }: Version) {
        let (key, last) = (pair.key.to_vec(), pair.mod_revision);
        let is_deletion = change != Change::Written;
        let before = if is_deletion {
            self.live.remove(&key)
        } else {
            for deletion in self.deletions.closed.iter_mut().chain(&mut self.deletions.open) {
                deletion.missing.remove(&key);
            }
            self.live.insert(key.clone(), (last, pair.lease != 0))
        };
        let Some((written, false)) = before else { return };
        let gap = self.gap.filter(|(_, end)| change == Change::Vanished || last <= *end);
        let first = gap.map_or(last, |(first, _)| first.max(written + 1));
        let missing = is_deletion.then(|| key.clone()).into_iter().collect();
        let series = if is_deletion { &mut self.deletions } else { &mut self.changes };
        series.add(Incident {
            is_deletion,
            first,
            last,
            when,
            keys: 1,
            example: key,
            missing,
            written,
            is_run: gap.is_none(),
        });
    }

    pub(super) fn finish(mut self) -> impl Iterator<Item = Incident> {
        self.deletions.close();
        self.changes.close();
        self.deletions.closed.into_iter().chain(self.changes.closed).filter(is_notable)
    }
}

#[cfg(test)]
mod tests {
    use proto::mvccpb::KeyValue;

    use super::*;

    /// Each word is a revision, from 1 on: `+` writes its letters as keys, `~` with a lease, and `-` deletes them. Returns the
    /// first revision, the keys and the missing keys of each incident.
    fn incidents(script: &str, seconds_apart: u64) -> Vec<(i64, u64, usize)> {
        let mut finder = Finder::default();
        for (mod_revision, word) in (1_i64..).zip(script.split(' ')) {
            let change = if word.starts_with('-') { Change::Deleted } else { Change::Written };
            let when = When::At(backup::Time(mod_revision.unsigned_abs() * seconds_apart * 1000));
            for key in word.bytes().skip(1) {
                let pair = KeyValue {
                    key: vec![key].into(),
                    mod_revision,
                    lease: word.starts_with('~').into(),
                    ..Default::default()
                };
                finder.hear(Event::Version(Version { pair, change, when }));
            }
        }
        finder.finish().map(|one| (one.first, one.keys, one.missing.len())).collect()
    }

    #[test]
    fn the_steps_of_a_script_are_one_incident_and_nothing_else_is() {
        assert_eq!(incidents("+abc -a +x -b -c", 1), [(2, 3, 3)]);
        assert_eq!(incidents("+abc -a -b", 60), [(2, 1, 1), (3, 1, 1)]);
        assert_eq!(incidents("+abcd -a -bc -d", 1), [(2, 1, 1), (3, 2, 2), (4, 1, 1)]);
        assert_eq!(incidents("+ab -a +b -b", 1), [(2, 1, 1), (4, 1, 1)], "b must get its last value");
        assert_eq!(incidents("+ab ~l -ab -l +a", 1), [(3, 2, 1)]);
    }

    #[test]
    fn only_large_changes_and_the_last_deletions_are_kept() {
        assert_eq!(incidents("+abcdefghij +ab +abcdefghij +a +a +a", 1), [(3, 10, 0)]);
        let many = incidents(&["+a -a"; 50].join(" "), 1);
        assert_eq!((many.len(), many.last()), (DELETIONS_MAX, Some(&(100, 1, 1))));
    }
}
