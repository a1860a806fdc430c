//! Reads changes from before the cache was filled, and those that a brief history has left to the store.
//!
//! After a restart of the server, each informer resumes at a revision that the new cache has never seen. If those
//! watches were refused, all informers would relist at the same time. Instead, the first watch of each resource makes
//! the store replay that resource's changes. The changes are then undone one by one, starting from the listed state.

use std::{collections::VecDeque, sync::Arc, time::Duration};

use mainstay_client::{Entry, Key, Revision};
use tokio::{task::spawn_blocking, time::timeout};

use super::{feed::Source, shared::Shared, state::HISTORY_BYTES_MAX};
use crate::{
    cluster::alone,
    error::Error,
    event::Event,
    history::{Earlier, Gap, step_bytes},
    keys::resource_prefix,
    object::Object,
};

/// Timeout for a replay. Beyond this time, it is faster for clients to relist.
const TIME_MAX: Duration = Duration::from_secs(10);
/// The store reports no progress while it replays, so the progress request is repeated.
const ASK_AGAIN: Duration = Duration::from_millis(20);
/// The first attempt may only find out where the store's history begins, and a compaction can happen between attempts.
const ATTEMPTS: usize = 3;

/// The changes of a [`Gap`], or the newest of them.
struct Replayed {
    /// The revision after which they are complete.
    after: Revision,
    /// The changes, oldest first, each with the entry that it replaced.
    changes: VecDeque<(Revision, Key, Option<Entry>)>,
    bytes: usize,
}

/// A failure leaves the history as it is, and the caller then finds the revision too old.
pub(super) async fn run(source: &Source, shared: &Arc<Shared>, prefix: &str, revision: Revision) {
    let key = resource_prefix(source.root, prefix.as_bytes());
    let gap = || shared.state().resource(key).history.gap(revision);
    // A private cache, which serves a single watch, may hold the keys of only one namespace.
    let Some(prefix) =
        prefix.get(..key.len()).filter(|own| own.starts_with(&source.prefix) && gap().is_some())
    else {
        return;
    };
    // This runs as a task on the cache's runtime: the request's thread is very busy after a restart, and other watches
    // still need the changes if this client disconnects.
    let filled = shared.runtime.spawn(fill(source.clone(), Arc::clone(shared), prefix.to_owned(), revision));
    // A panic was already reported by its thread.
    let _ = filled.await;
}

/// `prefix` is the prefix of a whole resource.
async fn fill(source: Source, shared: Arc<Shared>, prefix: String, revision: Revision) {
    let key = prefix.as_bytes();
    let lock = Arc::clone(&shared.state().resource(key).backfill);
    let _guard = lock.lock().await;
    for _ in 0..ATTEMPTS {
        let Some(gap) = shared.state().resource(key).history.gap(revision) else { return };
        let wanted = gap.after;
        let until = gap.until;
        shared.state().resource(key).statistics.backfills += 1;
        let floor = match timeout(TIME_MAX, replay(&source, &prefix, &gap)).await {
            Ok(Ok(replayed)) => {
                let after = replayed.after;
                // A panic was already reported by its thread.
                let Ok(earlier) = spawn_blocking(move || undo(gap, replayed)).await else { return };
                shared.change(|state, now| {
                    state.resource(key).history.prepend(until, earlier, now);
                    state.limit_histories();
                });
                if after == wanted {
                    continue;
                }
                after
            }
            Ok(Err(Error::Compacted { oldest })) => oldest,
            // Gives up on the whole gap. Otherwise each waiting watch would retry the replay in turn.
            Ok(Err(_)) | Err(_) => until,
        };
        shared.state().resource(key).history.raise_floor(floor);
    }
}

async fn replay(source: &Source, prefix: &str, gap: &Gap) -> Result<Replayed, Error> {
    let mut watch = source.backend.watch(prefix, gap.after, true).await?;
    let mut replayed = Replayed { after: gap.after, changes: VecDeque::new(), bytes: gap.bytes };
    loop {
        if !watch.reports_progress() {
            return Err(Error::Unsupported { reason: "the store does not report watch progress".to_owned() });
        }
        let Ok(changes) = timeout(ASK_AGAIN, watch.next()).await else {
            watch.ask_progress();
            continue;
        };
        let changes = changes?;
        if changes.revision <= gap.until {
            changes.events.iter().for_each(|event| replayed.add(gap, changes.revision, event));
        }
        if changes.revision >= gap.until {
            return Ok(replayed);
        }
    }
}

impl Replayed {
    fn add(&mut self, gap: &Gap, revision: Revision, event: &mainstay_client::Event) {
        let (mainstay_client::Event::Put { previous, .. } | mainstay_client::Event::Delete { previous, .. }) =
            event;
        let is_creation = event.entry().is_some_and(|entry| entry.create_revision == revision);
        if previous.is_none() && !is_creation {
            // The store has compacted the previous entry in the meantime.
            self.after = revision;
        }
        self.bytes += step_bytes(previous.as_ref(), &gap.objects);
        self.changes.push_back((revision, Key::from(&event.key()[..]), previous.as_ref().map(alone)));
        while let Some((oldest, _, previous)) =
            self.changes.pop_front_if(|(oldest, ..)| *oldest <= self.after || self.bytes > HISTORY_BYTES_MAX)
        {
            self.after = self.after.max(oldest);
            self.bytes -= step_bytes(previous.as_ref(), &gap.objects);
        }
    }
}

fn undo(gap: Gap, replayed: Replayed) -> Earlier {
    let mut objects = gap.objects;
    let mut events = Vec::with_capacity(replayed.changes.len());
    for (revision, key, previous) in replayed.changes.into_iter().rev() {
        objects.last_change = revision;
        let after = objects.clone();
        let previous = previous.map(Object::new);
        let object = match &previous {
            Some(previous) => objects.tree.insert(Arc::clone(previous)),
            None => objects.tree.remove(&key),
        };
        events.push((Arc::new(Event::new(revision, key, object, previous)), after));
    }
    objects.last_change = replayed.after;
    Earlier { oldest: (replayed.after, objects), events }
}
