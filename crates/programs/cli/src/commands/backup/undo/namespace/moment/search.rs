//! Follows the versions of one object to its last deletion, and decides whether a backup has the last one.

use backup::{
    Time,
    history::{Change, Event, Version, When},
    undo::End,
};

use crate::commands::backup::undo::namespace::objects::Object;

/// The moment before a deletion began.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Found {
    pub(super) lineage: Option<String>,
    pub(super) revision: i64,
    pub(super) when: When,
}

/// The state of the object, with the revision at which it was created.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
enum Life {
    #[default]
    Absent,
    Alive(i64),
    Deleting(i64),
}

#[derive(Debug, Default)]
pub(super) struct Search {
    lineage: Option<String>,
    /// How often the reading of this lineage has reported its position. The first time is before its first full backup.
    steps: usize,
    life: Life,
    /// Versions may be missing up to this revision.
    pub(super) gap_end: i64,
    pub(super) found: Option<Found>,
    /// The revision before the first gap after `found` in which the object may have been created and deleted unseen.
    complete_until: Option<i64>,
}

/// What the cluster itself knows of the object.
#[derive(Debug, Default)]
pub(super) struct Present {
    /// The revision at which it was created, if it exists and is not being deleted.
    pub(super) created: Option<i64>,
    /// The last deletion in the cluster's history.
    pub(super) found: Option<Found>,
    /// The history has all changes after this revision.
    pub(super) compacted: i64,
}

/// Where the last deletion is.
#[derive(Debug, PartialEq, Eq)]
pub(super) enum Choice<'a> {
    Backup(&'a Found),
    Cluster(&'a Found),
    /// It may be after this revision, where neither shows it.
    Behind {
        until: i64,
    },
    None,
}

impl Present {
    /// Whether the cluster would show a deletion after a revision of the backup.
    pub(super) fn is_covered(&self, revision: i64, end: End) -> bool {
        revision >= end.without_skipped(self.compacted)
            || self.created.is_some_and(|created| created <= revision)
    }
}

impl Search {
    pub(super) fn hear(&mut self, event: Event) {
        match event {
            Event::Lineage(name) => (self.lineage, self.gap_end, self.steps) = (Some(name), 0, 0),
            Event::Reached(_) => self.steps += 1,
            Event::Gap { first, last } => {
                self.gap_end = last;
                // A lineage begins with a gap: the revisions that its restore has skipped.
                if self.steps > 1 && !matches!(self.life, Life::Alive(_)) {
                    self.complete_until.get_or_insert(first - 1);
                }
            }
            Event::Version(version) => self.version(version),
        }
    }

    fn version(&mut self, Version { pair, change, when }: Version) {
        let (revision, created) = (pair.mod_revision, pair.create_revision);
        let object = Object::new(String::new(), pair);
        let life = match change {
            Change::Written if object.is_deleting() => Life::Deleting(created),
            Change::Written => Life::Alive(created),
            Change::Deleted | Change::Vanished => Life::Absent,
        };
        let is_exact = revision > self.gap_end && change != Change::Vanished;
        match (std::mem::replace(&mut self.life, life), life) {
            (Life::Alive(before), Life::Alive(now)) | (Life::Deleting(before), Life::Deleting(now))
                if before == now => {}
            (Life::Absent | Life::Deleting(_), Life::Alive(_)) | (Life::Deleting(_), Life::Absent) => {}
            (Life::Alive(_), Life::Deleting(_) | Life::Absent) if is_exact => {
                let noted = Time::parse(object.text("metadata.deletionTimestamp"), Time(0)).ok();
                let when = if let When::At(_) = when { when } else { noted.map_or(when, When::At) };
                self.found = Some(Found { lineage: self.lineage.clone(), revision: revision - 1, when });
                self.complete_until = None;
            }
            // A deletion began in a gap. An earlier one must not be taken for the last.
            _ => self.found = None,
        }
    }

    /// For the search of a backup that ends at `end`.
    pub(super) fn choose<'a>(&'a self, end: End, present: &'a Present) -> Choice<'a> {
        if let Some(newest) = &present.found {
            // A full backup shows older revisions than it can restore.
            let is_stored = end.is_own && newest.revision >= end.since;
            let same = self.found.as_ref().filter(|found| is_stored && found.revision == newest.revision);
            return same.map_or(Choice::Cluster(newest), Choice::Backup);
        }
        let until = self.complete_until.filter(|_| self.found.is_some()).unwrap_or(end.revision);
        let has_ended_since = matches!(self.life, Life::Alive(created) if present.created != Some(created));
        if has_ended_since || !present.is_covered(until, end) {
            return Choice::Behind { until };
        }
        self.found.as_ref().map_or(Choice::None, Choice::Backup)
    }
}

#[cfg(test)]
mod tests {
    use proto::mvccpb::KeyValue;

    use super::*;

    fn version(create_revision: i64, mod_revision: i64, change: Change, metadata: &str) -> Event {
        let value = format!(r#"{{"apiVersion":"v1","kind":"Namespace","metadata":{{{metadata}}}}}"#).into();
        let pair = KeyValue { create_revision, mod_revision, value, ..KeyValue::default() };
        Event::Version(Version { pair, change, when: When::Unknown })
    }

    fn alive(created: i64, revision: i64) -> Event {
        version(created, revision, Change::Written, "")
    }

    fn ending(created: i64, revision: i64) -> Event {
        version(created, revision, Change::Written, r#""deletionTimestamp":"2026-01-01T00:00:00Z""#)
    }

    fn gone(revision: i64) -> Event {
        version(0, revision, Change::Deleted, "")
    }

    fn gap(first: i64, last: i64) -> Event {
        Event::Gap { first, last }
    }

    fn searched(events: &[Event]) -> Search {
        let mut search = Search::default();
        [Event::Reached(0), Event::Reached(1)]
            .iter()
            .chain(events)
            .for_each(|event| search.hear(event.clone()));
        search
    }

    #[test]
    fn the_last_deletion_is_found_where_it_began() {
        for (events, expected) in [
            (vec![alive(2, 2), alive(2, 3)], None),
            (vec![alive(2, 2), ending(2, 7), ending(2, 8), gone(9)], Some(6)),
            (vec![alive(2, 2), gone(4), alive(5, 5), ending(5, 7), gone(9), alive(11, 11)], Some(6)),
            (vec![gap(1, 8), ending(2, 8), gone(9)], None),
            (vec![alive(2, 2), gone(4), alive(5, 5), gap(6, 8), ending(5, 8), gone(9)], None),
            (vec![alive(2, 2), gone(4), gap(5, 8), ending(6, 8), gone(9)], None),
            (vec![alive(2, 2), gone(4), gap(5, 8), gone(8)], None),
            (vec![alive(2, 2), gone(4), alive(5, 5), gap(6, 8), alive(7, 8)], None),
        ] {
            assert_eq!(searched(&events).found.map(|found| found.revision), expected, "{events:?}");
        }
        let when = searched(&[alive(2, 2), ending(2, 7)]).found.unwrap().when;
        assert!(matches!(when, When::At(time) if time.to_string() == "2026-01-01T00:00:00Z"), "{when:?}");
    }

    /// The backup ends at revision 20.
    #[test]
    fn the_end_of_a_backup_is_not_the_present() {
        let once = || vec![alive(2, 2), gone(4)];
        let and = |more: &[Event]| [once(), more.to_vec()].concat();
        let restored = [Event::Lineage("2".into()), Event::Reached(5), gap(6, 15)];
        for (events, created, in_cluster, compacted, expected) in [
            (once(), None, Some(3), 0, "backup 3"),
            (once(), None, None, 20, "backup 3"),
            (once(), None, Some(30), 0, "cluster 30"),
            (vec![alive(2, 2), gone(3)], None, Some(2), 0, "cluster 2"),
            (and(&[alive(9, 9)]), None, Some(30), 25, "cluster 30"),
            (vec![alive(2, 2)], None, Some(30), 0, "cluster 30"),
            // It may have been made and deleted again in the revisions 21 to 25.
            (once(), None, None, 25, "behind 20"),
            (once(), Some(24), None, 25, "behind 20"),
            (and(&[alive(9, 9)]), None, None, 25, "behind 20"),
            (and(&[alive(9, 9)]), Some(24), None, 25, "behind 20"),
            (and(&[alive(9, 9)]), None, None, 0, "behind 20"),
            (and(&[alive(9, 9)]), Some(9), None, 25, "backup 3"),
            (and(&[gap(8, 15)]), None, None, 20, "behind 7"),
            (and(&[gap(8, 15)]), None, None, 7, "backup 3"),
            (and(&restored), None, None, 20, "backup 3"),
            (vec![alive(2, 2)], Some(2), None, 25, "none"),
        ] {
            let found = in_cluster.map(|revision| Found { lineage: None, revision, when: When::Unknown });
            let present = Present { created, found, compacted };
            let chosen =
                match searched(&events).choose(End { revision: 20, since: 3, is_own: true }, &present) {
                    Choice::Backup(found) => format!("backup {}", found.revision),
                    Choice::Cluster(found) => format!("cluster {}", found.revision),
                    Choice::Behind { until } => format!("behind {until}"),
                    Choice::None => "none".to_owned(),
                };
            assert_eq!(chosen, expected, "{events:?} {present:?}");
        }
    }
}
