//! Refuses a location while a clone of the cluster writes there. Both have the same id, and would write the same lineage.
//!
//! A cluster that has seen the other write notes that in a key, and stays refused. Otherwise it would take the location
//! over as soon as the original falls silent.

use std::time::Duration;

use tokio::time::{Instant, sleep_until};

use crate::{
    Archive, History, State, Target,
    archive::document,
    decide::{names::Name, rival},
    error::{Error, Result},
    source::Source,
    task::blocking,
};

/// Prefix of the keys that bar a cluster from a location. The location's identity follows.
const BARRED: &str = "mainstay/backup/barred/";
/// The value of such a key, and what precedes the revision in it.
const CLONED: &str = "another cluster with the same id writes there";
const SINCE: &str = ", since revision ";
/// Seconds until another writer takes over after one was killed.
pub(crate) const LOCK_SECS: i64 = 10;
/// A writer of this cluster that has lost its lock stops within this time, except for one write that hangs.
const OWN_WRITER_STOPS: Duration = Duration::from_secs(LOCK_SECS.unsigned_abs());

/// Why a process wants to write to a location.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Role {
    /// It is the cluster's only writer. `lease` is that of its lock; `None` while the cluster grants no leases.
    Writer { lease: Option<i64> },
    /// It adds a full backup or some changes, maybe beside the cluster's writer.
    Guest,
}

/// Whether the cluster has seen a clone write to the location with this identity.
pub(crate) async fn is_barred(source: &Source, owner_key: &str) -> Result<bool> {
    let Some(pair) = source.pair(format!("{BARRED}{owner_key}").as_bytes()).await? else { return Ok(false) };
    let value = String::from_utf8_lossy(&pair.value);
    Ok(value.starts_with(CLONED) && !is_copy(&value, pair.create_revision))
}

/// Whether a tool has copied the key from another cluster. Its value names the revision that created it there, unless an
/// earlier release wrote it.
fn is_copy(value: &str, create_revision: i64) -> bool {
    value.rsplit_once(SINCE).is_some_and(|(_, revision)| revision.parse() != Ok(create_revision))
}

async fn bar(source: &Source, owner_key: &str) -> Result<()> {
    let key = format!("{BARRED}{owner_key}");
    source.put(&key, CLONED).await?;
    if let Some(pair) = source.pair(key.as_bytes()).await? {
        source.put(&key, &format!("{CLONED}{SINCE}{}", pair.create_revision)).await?;
    }
    Ok(())
}

/// Fails if the cluster has seen a clone write to the location.
pub(crate) async fn check_unbarred(source: &Source, archive: &Archive) -> Result<()> {
    match &archive.catalogue.owner_key {
        Some(key) if is_barred(source, key).await? => Err(barred(&archive.target)),
        _ => Ok(()),
    }
}

fn barred(target: &Target) -> Error {
    Error::Foreign {
        url: target.url().to_owned(),
        action: CLONED.to_owned(),
        reason: format!(
            "one of the two is a copy of the other, and each needs its own location. If this cluster has replaced the other permanently, stop the other, and rename {} there to owner/free",
            Name::Owner
        ),
    }
}

/// Whether the writer of a state holds a lease of this cluster; `None` if the state names no writer.
async fn is_own(source: &Source, state: &State) -> Result<Option<bool>> {
    match state.writer {
        Some(lease) => Ok(Some(source.granted(lease).await? > 0)),
        None => Ok(None),
    }
}

/// Waits until the state of a lineage has not changed for `silence`, or its writer has ended. Returns whether it has
/// waited, so that the archive may be out of date.
///
/// # Errors
/// `Foreign` if the state keeps changing.
pub(crate) async fn await_silence(
    source: &Source,
    archive: &Archive,
    history: &History,
    role: Role,
    silence: Duration,
) -> Result<bool> {
    let own = match role {
        Role::Writer { lease } => lease,
        Role::Guest => None,
    };
    let Some(mut seen) = history.state.filter(|state| rival::may_be_live(state, own)) else {
        return Ok(false);
    };
    if silence.is_zero() || source.is_without_quorum {
        return Ok(false);
    }
    if role == Role::Guest && is_own(source, &seen).await? != Some(false) {
        return Ok(false);
    }
    let begun = Instant::now();
    let pace = archive.target.pace();
    let mut deadline = begun + silence;
    let mut has_changed = false;
    while Instant::now() < deadline {
        sleep_until(deadline.min(Instant::now() + Duration::from_millis(pace))).await;
        let target = archive.target.clone();
        let name = Name::State(history.lineage);
        let state: State = match blocking(move || document(&target, &name)).await {
            Err(Error::Gone { .. } | Error::Object { .. }) => break,
            state => state?,
        };
        if state == seen {
            continue;
        }
        let is_own = is_own(source, &state).await?;
        if state.ended || role == Role::Guest && is_own != Some(false) {
            break;
        }
        if has_changed && begun.elapsed() >= OWN_WRITER_STOPS {
            return Err(refuse(source, archive, is_own).await);
        }
        (seen, has_changed) = (state, true);
        deadline = Instant::now() + Duration::from_millis(rival::silence_max(pace));
    }
    Ok(true)
}

async fn refuse(source: &Source, archive: &Archive, is_own: Option<bool>) -> Error {
    if is_own != Some(false) {
        return Error::Foreign {
            url: archive.target.url().to_owned(),
            action: "it is in use".to_owned(),
            reason: "another process writes there without this lock: it spells the location differently, or backs up a copy of this cluster"
                .to_owned(),
        };
    }
    if let Some(key) = &archive.catalogue.owner_key {
        // If this fails, the next attempt sees the other writer again.
        let _ = bar(source, key).await;
    }
    barred(&archive.target)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_bar_counts_only_where_it_was_written() {
        let value = format!("{CLONED}{SINCE}7");
        assert!(!is_copy(&value, 7) && is_copy(&value, 8) && !is_copy(CLONED, 8));
    }
}
