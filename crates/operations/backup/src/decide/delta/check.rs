//! Checks that the records of a delta match its name, and summarizes them.

use std::sync::Arc;

use super::{Moments, Record};
use crate::decide::{
    chain::Link,
    names::{DeltaName, Name},
    stamp::Stamp,
    time::Time,
    users::{References, UsersVersion},
};

/// The metadata in a delta, which is everything except its changes. No private key is needed to read it.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct Contents {
    pub(crate) stamp: Option<Stamp>,
    /// The last times recorded in the delta.
    pub(crate) last: Option<Moments>,
    /// If users change in the delta: the last time they were seen unchanged before the first change, and their version
    /// after the last change.
    pub(crate) users: Option<(Time, UsersVersion)>,
    /// The newest version of users that the delta has a copy of.
    pub(crate) users_copied: Option<UsersVersion>,
    pub(crate) users_references: References,
    /// Sorted by revision.
    pub(crate) links: Arc<[Link]>,
}

/// Summarizes the records, and checks the stamp record against the name.
///
/// # Errors
/// Describes the damage.
pub(crate) fn contents(name: DeltaName, records: &[Record<'_>]) -> Result<Contents, String> {
    let mut found = Contents::default();
    let mut links = Vec::new();
    for record in records {
        found.users_references.add(record);
        match *record {
            Record::Stamp(stamp) => {
                stamp.check_name(&Name::Delta(name))?;
                found.stamp = Some(stamp);
            }
            Record::Moments(moments) if moments.revision > name.last => {
                return Err(format!("it has a timestamp for revision {}, past its end", moments.revision));
            }
            Record::Moments(moments) => {
                let is_later =
                    |last: &Moments| (last.revision, last.until) > (moments.revision, moments.until);
                found.last = found.last.filter(is_later).or(Some(moments));
            }
            Record::UsersCopy { version, .. } => found.users_copied = found.users_copied.max(Some(version)),
            Record::Link(link) => links.push(link),
            Record::UsersChange { unchanged, version } => {
                // A copy repeats its change, and can follow a later one.
                let (first, newest) = found.users.unwrap_or((unchanged, version));
                found.users = Some((first, newest.max(version)));
            }
            _ => {}
        }
    }
    links.sort_unstable();
    links.dedup();
    Ok(Contents { links: links.into(), ..found })
}

/// Checks that the records contain exactly the revisions in the name, each once and in order.
///
/// # Errors
/// Describes the damage.
pub(crate) fn revisions(name: DeltaName, records: &[Record<'_>]) -> Result<(), String> {
    // Tracks the last revision reached rather than the next one expected, which could overflow.
    let mut reached = name.first.saturating_sub(1);
    for record in records {
        match *record {
            Record::Revision { revision, .. }
                if !name.is_thinned && reached.checked_add(1) == Some(revision) =>
            {
                reached = revision;
            }
            Record::Newest { at, .. } if name.is_thinned && (name.first..=name.last).contains(&at.main) => {}
            Record::Revision { revision, .. } => return Err(misplaced(revision)),
            Record::Newest { at, .. } => return Err(misplaced(at.main)),
            _ => {}
        }
    }
    if name.is_thinned || reached == name.last {
        Ok(())
    } else {
        Err(format!("it ends with revision {reached}, but its name says {}", name.last))
    }
}

fn misplaced(revision: i64) -> String {
    format!("it has revision {revision}, which does not match its name")
}

#[cfg(test)]
mod tests {
    use types::ClusterId;

    use super::*;
    use crate::{
        Lineage, Row,
        decide::delta::{Builder, read},
    };

    fn name(first: i64, last: i64) -> DeltaName {
        let lineage = Lineage { number: 1, cluster: ClusterId(1) };
        DeltaName { lineage, first, last, time: Time(5), is_thinned: false }
    }

    #[test]
    fn a_delta_fits_only_its_own_name() {
        let mut delta = Builder::default();
        for revision in [7, 8] {
            delta.revision(revision, &[Row { tombstone: true, row: vec![1] }]);
        }
        let unstamped = delta.finish();
        let records = read(&unstamped).unwrap();
        revisions(name(7, 8), &records).unwrap();
        for other in
            [name(6, 8), name(7, 9), name(8, 8), name(7, 7), DeltaName { is_thinned: true, ..name(7, 8) }]
        {
            revisions(other, &records).unwrap_err();
        }
        let stamped = delta.finish_stamped(Stamp::new(None, &Name::Delta(name(7, 8))));
        let records = read(&stamped).unwrap();
        assert!(contents(name(7, 8), &records).unwrap().stamp.is_some());
        contents(DeltaName { time: Time(6), ..name(7, 8) }, &records).unwrap_err();
    }
}
