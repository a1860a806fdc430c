//! Reads a location from the point of view of one of its clusters, and records which of them is the successor.

use std::{
    thread,
    time::{Duration, Instant},
};

use types::ClusterId;

use super::{Archive, Listing, document};
use crate::{
    History, State,
    decide::{catalogue::View, names::Name, rival},
    error::Result,
    location::Target,
};

impl Archive {
    /// Whether a writer still adds to a lineage. If one did in the last seconds, this waits until it would do so again.
    ///
    /// # Errors
    /// `Target`.
    pub fn is_written(&self, history: &History) -> Result<bool> {
        let Some(seen) = history.state.filter(|state| rival::may_be_live(state, None)) else {
            return Ok(false);
        };
        let pace = self.target.pace();
        let end =
            Instant::now() + Duration::from_millis(rival::remaining_silence(&seen, crate::clock(), pace));
        while let Some(left) = end.checked_duration_since(Instant::now()) {
            thread::sleep(left.min(Duration::from_millis(pace)));
            let state: State = document(&self.target, &Name::State(history.lineage))?;
            if state != seen {
                return Ok(!state.ended);
            }
        }
        Ok(false)
    }

    pub(crate) fn viewed(&self, view: View) -> Archive {
        Archive::new(&self.target.viewed(view), Listing::clone(&self.listing))
    }

    /// The same archive, as a reader of this lineage needs it. The caller reports a lineage that does not exist.
    pub(crate) fn around(self, lineage: Option<&str>) -> Archive {
        match lineage.and_then(|text| self.catalogue.lineage(text).ok()) {
            Some(history) => self.viewed(View::Around(history.lineage)),
            None => self,
        }
    }
}

/// Confirms the cluster whose state a restore from this location gives. `made_from` is the cluster whose data it has
/// got: restores give that one's state until the successor has stored its own.
///
/// # Errors
/// `Target`.
pub fn confirm_successor(target: &Target, cluster: ClusterId, made_from: Option<ClusterId>) -> Result<()> {
    let mut catalogue = Archive::read(target)?.catalogue;
    if catalogue.is_settled_on(cluster) {
        return Ok(());
    }
    if let Some(earlier) = made_from.filter(|earlier| !catalogue.is_settled_on(*earlier)) {
        target.create(&catalogue.confirming(earlier).name(), b"")?;
        catalogue = Archive::read(target)?.catalogue;
    }
    target.create(&catalogue.confirming(cluster).name(), b"")?;
    Ok(())
}
