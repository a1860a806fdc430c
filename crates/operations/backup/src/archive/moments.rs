//! Finds the newest revision at a given time.

use super::Archive;
use crate::{
    History, Time,
    decide::{catalogue::Choice, delta::Moments, names::DeltaName, time::SECOND},
    error::{Error, Result},
};

/// The newest revision at a requested time.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Found {
    /// The revision.
    pub revision: i64,
    /// The last time, at or before the requested time, at which this revision was known to be the newest.
    pub time: Time,
}

impl Found {
    /// Whether notes are missing between this one and the requested `time`. The revision may then lack writes from well
    /// before that time.
    pub(crate) fn is_before_gap(self, time: Time) -> bool {
        time.since(self.time) > GAP
    }
}

/// The writer notes the revision once a second. After this many milliseconds without a note, it was not merely late.
const GAP: u64 = 3000;
/// Maximum milliseconds between a requested time and the last known time before it. Gaps of this length occur when another
/// writer takes over.
const BLUR: u64 = 30_000;

impl Archive {
    /// The newest revision at a given time, and the full backup and deltas that restore it.
    pub(crate) fn at_time(&self, time: Time, lineage: Option<&str>) -> Result<(Found, Choice)> {
        let histories = self.histories(lineage)?;
        if self.catalogue.fulls().next().is_none() {
            return Err(self.nothing());
        }
        for history in histories.iter().rev() {
            let Some(found) = self.moment(history, time)? else { continue };
            let near = time.since(found.time) <= BLUR;
            match history.choose_at(found.revision, time) {
                Some(choice) if near => return Ok((found, choice)),
                _ => {
                    // Messages show whole seconds. Rounded up, so that a restore to the printed time finds this revision.
                    let shown = found.time.rounded_up();
                    let known = format!("revision {} at {shown}", found.revision);
                    let next = self.after(history, &histories, found.time)?;
                    return Err(Error::Missing(format!(
                        "the backup does not cover {time}: the last known state before it is {known}, {next}"
                    )));
                }
            }
        }
        let oldest = histories.iter().flat_map(|history| &history.fulls).map(|full| full.time()).min();
        let begins = oldest.map_or(String::new(), |oldest| format!("; it begins at {oldest}"));
        Err(Error::Missing(format!("the backup has nothing from {time} or before{begins}")))
    }

    /// The newest revision at a given time.
    ///
    /// # Errors
    /// `Missing` if the backup does not cover this time.
    pub fn find(&self, time: Time) -> Result<Found> {
        self.at_time(time, None).map(|(found, _)| found)
    }

    /// Describes the next state that can be restored, for an error message.
    fn after(&self, history: &History, all: &[&History], time: Time) -> Result<String> {
        let later = history
            .fulls
            .iter()
            .chain(all.iter().filter(|other| other.lineage > history.lineage).flat_map(|other| &other.fulls));
        let next = later.filter(|full| full.time() > time).map(|full| full.time()).min();
        Ok(match next {
            Some(next) => format!("and the next is the full backup at {next}"),
            None => "and no later state is known; omit the time to get the newest".to_owned(),
        })
    }

    /// The last known revision of a lineage at or before `time`.
    fn moment(&self, history: &History, time: Time) -> Result<Option<Found>> {
        let mut best: Option<Found> = None;
        let mut consider = |moments: Moments| {
            let found = Found { revision: moments.revision, time: moments.until.min(time) };
            if moments.from <= time
                && best.is_none_or(|best| (best.revision, best.time) < (found.revision, found.time))
            {
                best = Some(found);
            }
        };
        for full in &history.fulls {
            consider(Moments { from: full.time(), until: full.time(), revision: full.revision() });
        }
        if let Some(state) = history.state {
            consider(Moments { from: state.time, until: state.time, revision: state.revision });
        }
        // Where old changes were reduced to states, the revisions between two states can no longer be restored.
        let is_lost = |revision: i64| {
            history.thinned.iter().any(|state| (state.first..state.last).contains(&revision))
                && history.choose(revision).is_none()
        };
        let mut names: Vec<DeltaName> = history.deltas.iter().chain(&history.thinned).copied().collect();
        names.sort_unstable();
        for name in names.iter().rev().filter(|name| name.time <= time) {
            let mut found = false;
            let moments = self.moments(*name)?.into_iter();
            for moments in moments.filter(|moments| !is_lost(moments.revision)) {
                // A delta may also record times for the revision before its first revision. Other deltas may record
                // more times for that revision, so the search must continue.
                found |= moments.from <= time && moments.revision >= name.first;
                // An idle cluster can have thousands of deltas without changes.
                found |= name.first > name.last && moments.from <= time && time.since(moments.until) < SECOND;
                consider(moments);
            }
            if found {
                break;
            }
        }
        Ok(best.map(|best| if self.outlasts(history, best, time) { Found { time, ..best } } else { best }))
    }

    /// Whether a revision was still the newest after `time`, and so also at `time`. No deltas are written while nothing
    /// changes, so the next note may be that of a later writer.
    fn outlasts(&self, history: &History, found: Found, time: Time) -> bool {
        let proves = |revision: i64, until: Time| revision == found.revision && until >= time;
        let next = history.deltas.iter().filter(|name| name.time > time).min_by_key(|name| name.time);
        // Damage to a later delta must not hide the state before it.
        let noted = |name: &DeltaName| self.moments(*name).unwrap_or_default();
        history.state.is_some_and(|state| proves(state.revision, state.time))
            || history.fulls.iter().any(|full| proves(full.revision(), full.time()))
            || found.is_before_gap(time)
                && next
                    .iter()
                    .flat_map(|name| noted(name))
                    .any(|moments| proves(moments.revision, moments.until))
    }
}
