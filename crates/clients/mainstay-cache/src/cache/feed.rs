//! The task that receives changes from the store.

use std::{hash::BuildHasher, sync::Arc, time::Duration};

use mainstay_client::{Client, Error, Keys, Watch};
use tokio::time::sleep;

use crate::{
    Snapshot,
    cache::Shared,
    snapshot::{Map, alone},
};

/// Maximum random pause before the first relist. The maximum doubles with each failure.
const RELIST_PAUSE: Duration = Duration::from_millis(500);
const DOUBLINGS_MAX: u32 = 6;

/// Lists all keys, and opens a watch that continues from there.
pub(crate) async fn begin(client: &Client, keys: &Keys) -> Result<(Snapshot, Watch), Error> {
    let mut range = client.range(keys.clone());
    let mut map = Map::new_sync();
    while let Some(entry) = range.next().await? {
        let entry = alone(&entry);
        map.insert_mut(entry.key.clone(), Arc::new(entry));
    }
    let revision = range.revision().unwrap_or_default();
    let newest = map.values().max_by_key(|entry| entry.mod_revision).map(Arc::as_ref);
    let watch = client.watch(keys.clone()).after(revision, newest).with_progress();
    let watch = watch.await?;
    Ok((Snapshot { revision, restores: 0, map }, watch))
}

/// Why the keys have to be listed again.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Gap {
    Compaction,
    Restore,
}

/// Applies the changes from the watch, which handles broken connections itself. If the next revisions were
/// compacted, or the store was restored, the keys are listed again.
pub(crate) async fn feed(client: Client, keys: Keys, mut watch: Watch, shared: Arc<Shared>) {
    let error = loop {
        let gap = match apply(&mut watch, &shared).await {
            Ok(gap) => gap,
            Err(error) => break error,
        };
        shared.set_connected(false);
        match relist(&client, &keys).await {
            Ok((list, next)) => {
                watch = next;
                shared.change(|history, now| {
                    if gap == Gap::Restore || list.revision <= history.seen() {
                        history.restart(list);
                    } else {
                        history.replace(list, now);
                    }
                });
                shared.set_connected(true);
            }
            Err(error) => break error,
        }
    };
    shared.end(error);
}

/// Applies changes until the watch cannot deliver the next ones.
async fn apply(watch: &mut Watch, shared: &Shared) -> Result<Gap, Error> {
    let mut connectivity = watch.connectivity();
    loop {
        shared.trust(watch.tells_progress());
        tokio::select! {
            changes = watch.next() => match changes {
                Ok(changes) => shared.change(|history, now| history.apply(changes, now)),
                Err(Error::Compacted { oldest }) if oldest < watch.position() => return Ok(Gap::Restore),
                Err(Error::Compacted { .. }) => return Ok(Gap::Compaction),
                Err(error) => return Err(error),
            },
            connected = connectivity.changed() => shared.set_connected(connected),
            () = shared.ask.notified() => if shared.is_outdated() { return Ok(Gap::Restore) } else { watch.ask_progress() },
        }
    }
}

/// # Errors
/// Returns only errors that a retry would not fix.
async fn relist(client: &Client, keys: &Keys) -> Result<(Snapshot, Watch), Error> {
    let mut failures = 0;
    loop {
        // The random pause spreads the load, because many caches may need to relist at the same time.
        sleep(random(RELIST_PAUSE * (1 << failures))).await;
        match begin(client, keys).await {
            Err(Error::Compacted { .. } | Error::Unavailable { .. }) => {
                failures = (failures + 1).min(DOUBLINGS_MAX);
            }
            begun => return begun,
        }
    }
}

/// A random time below `max`.
fn random(max: Duration) -> Duration {
    // The random keys of the hasher are the only source of random numbers in the standard library.
    let part = std::hash::RandomState::new().hash_one(max) % 1024;
    max * u32::try_from(part).unwrap_or_default() / 1024
}
