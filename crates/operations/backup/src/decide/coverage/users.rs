//! Whether a backup has the changes of users, roles and permissions.

use std::collections::{BTreeMap, BTreeSet};

use crate::decide::{
    catalogue::{Full, History, UsersDelta},
    delta::check::Contents,
    names::DeltaName,
    time::Time,
    users::{References, UsersVersion},
};

/// What a backup without that change lacks.
pub(crate) const LOST: &str = "the last change of users, roles or permissions";

/// See [`Coverage::users_until`](super::Coverage::users_until).
pub(super) fn until(history: &History, contents: &BTreeMap<DeltaName, Contents>) -> Option<Time> {
    let copied = history.deltas.iter().filter_map(|delta| contents.get(delta)?.users_copied);
    let stored = history.fulls.iter().map(Full::users).chain(copied).max()?;
    let changes = history.deltas.iter().filter_map(|delta| contents.get(delta)?.users);
    changes.filter(|(_, version)| *version > stored).map(|(unchanged, _)| unchanged).min()
}

/// The deltas that can hold a change: its own, or else those into which that may have been merged. `None` if a full
/// backup has made it needless.
pub(crate) fn holders(history: &History, stored: UsersDelta) -> Option<Vec<DeltaName>> {
    let UsersDelta { version, first, last, time, .. } = stored;
    if history.fulls.iter().any(|full| full.users().number() >= version) {
        return None;
    }
    let own = DeltaName { lineage: history.lineage, first, last, time, is_thinned: false };
    if history.deltas.contains(&own) {
        return Some(vec![own]);
    }
    let covers = |delta: &DeltaName| delta.first <= first && last <= delta.last && delta.time <= time;
    Some(history.deltas.iter().copied().filter(covers).collect())
}

/// Whether a change was stored, and is gone. Its [`holders`] must have been read.
pub(super) fn is_lost(
    history: &History,
    stored: UsersDelta,
    contents: &BTreeMap<DeltaName, Contents>,
) -> bool {
    let newest = |delta| {
        let found: &Contents = contents.get(delta)?;
        if stored.has_copy { found.users_copied } else { found.users.map(|(_, version)| version) }
    };
    holders(history, stored).is_some()
        && history.deltas.iter().filter_map(newest).all(|version| version.number() < stored.version)
}

/// The deltas that are the first to name an earlier change which is gone. Empty also if a delta was not read.
pub(super) fn after_losses(history: &History, contents: &BTreeMap<DeltaName, Contents>) -> Vec<DeltaName> {
    let read = history.deltas.iter().map(|delta| Some((*delta, &contents.get(delta)?.users_references)));
    let read: Vec<_> = read.collect::<Option<_>>().unwrap_or_default();
    let mut known: BTreeSet<UsersVersion> =
        read.iter().flat_map(|(_, found)| &found.recorded).copied().collect();
    let follows_loss = |(delta, found): (DeltaName, &References)| {
        let missing = found.named.iter().filter(|version| known.insert(**version)).max()?;
        let base = history.fulls.iter().rfind(|full| full.revision() < delta.first)?;
        // Otherwise retention has removed the change, its loss was accepted, or it is in a gap that is reported anyway.
        let is_lost = *missing > base.users()
            && base.revision() >= history.kept_from
            && history.thinned.iter().all(|state| state.last < base.revision())
            && history.reach(base.revision()) >= delta.last;
        is_lost.then_some(delta)
    };
    read.into_iter().filter_map(follows_loss).collect()
}
