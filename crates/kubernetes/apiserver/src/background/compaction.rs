//! Compacts the history of each store regularly, as Kubernetes does. Every renewal of a lease adds a revision,
//! and a full store refuses writes.

use std::{fs, path::Path};

use kube_access::files;
use kube_storage::{Error, Revision};
use telemetry::log;
use tokio::{
    task::spawn_blocking,
    time::{MissedTickBehavior, interval},
};

use crate::engine::Engine;

/// The file below `--data-dir` that holds the revision of the last tick. Without it, a server that never runs for a
/// whole interval would never compact.
const MARK: &str = "kubernetes/next-compaction";

/// Runs until it is cancelled. The history of the last interval is kept.
pub(super) async fn run(engine: &Engine) {
    if engine.settings.compaction.is_zero() {
        return std::future::pending().await;
    }
    let mut ticks = interval(engine.settings.compaction);
    ticks.set_missed_tick_behavior(MissedTickBehavior::Delay);
    let mark = engine.settings.data_dir.as_ref().map(|dir| dir.join(MARK));
    let mut stores: Vec<_> = engine.store.all().map(|store| (store, None)).collect();
    // A higher revision is from before the directory was restored from a backup.
    stores[0].1 =
        mark.as_deref().and_then(read_mark).filter(|own| *own <= engine.store.cache.any().revision());
    loop {
        ticks.tick().await;
        for (store, last) in &mut stores {
            let Some(revision) = last.replace(store.cache.any().revision()) else { continue };
            match store.compact(revision).await {
                // Another server has compacted the store, or nothing has changed.
                Ok(()) | Err(Error::Compacted { .. }) => {}
                Err(error) => log!(Warn, "the store cannot be compacted", "error" => error.to_string()),
            }
        }
        if let (Some(path), Some(revision)) = (mark.clone(), stores[0].1) {
            // A panic was already reported by its thread.
            let _ = spawn_blocking(move || write_mark(&path, revision)).await;
        }
    }
}

fn read_mark(path: &Path) -> Option<Revision> {
    fs::read_to_string(path).ok()?.trim().parse::<i64>().ok().filter(|number| *number > 0).map(Revision)
}

fn write_mark(path: &Path, revision: Revision) {
    if read_mark(path) != Some(revision)
        && let Err(error) = files::write(path, &format!("{revision}\n"), 0o600)
    {
        log!(Warn, "the next start will not compact the store", "error" => error.to_string());
    }
}
