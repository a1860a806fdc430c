//! The state of the backups for the member's web page: the content of the target, and recent errors.

use std::{
    collections::VecDeque,
    sync::{Arc, Mutex, PoisonError},
    thread,
    time::Duration,
};

use anyhow::Result;
use backup::{Archive, Catalogue, Full, History, Target, Time};
use serde_json::{Value, json};
use telemetry::metrics;
use tokio::{
    sync::{Mutex as AsyncMutex, oneshot},
    time::{Instant, timeout},
};

/// How long the result of reading the target is reused: this time, or `FRESH_TIMES` as long as reading took,
/// whichever is longer. Buckets are slow.
const FRESH: Duration = Duration::from_secs(5);
const FRESH_TIMES: u32 = 20;
/// Maximum age of a result.
const OLD: Duration = Duration::from_secs(60);
/// Maximum time that a request waits for the target.
const PATIENCE: Duration = Duration::from_secs(2);
/// Maximum number of full backups that are listed. The newest ones are listed.
const FULLS_MAX: usize = 50;
/// Maximum number of restorable ranges that are listed, likewise.
const SPANS_MAX: usize = 20;
/// Maximum number of errors that are kept.
const TROUBLES_MAX: usize = 10;

/// An error that has occurred once or several times in a row.
#[derive(Clone, Debug)]
struct Trouble {
    what: String,
    first: Time,
    last: Time,
    times: u64,
}

/// The last errors. Like the metrics, they are global, since a process writes at most one backup.
static TROUBLES: Mutex<VecDeque<Trouble>> = Mutex::new(VecDeque::new());

/// Records an error.
pub(super) fn note(what: &str, now: Time) {
    remember(&mut TROUBLES.lock().unwrap_or_else(PoisonError::into_inner), what, now);
}

fn remember(troubles: &mut VecDeque<Trouble>, what: &str, now: Time) {
    if let Some(last) = troubles.back_mut().filter(|last| last.what == what) {
        (last.last, last.times) = (now, last.times + 1);
        return;
    }
    if troubles.len() == TROUBLES_MAX {
        troubles.pop_front();
    }
    troubles.push_back(Trouble { what: what.to_owned(), first: now, last: now, times: 1 });
}

/// The target of a member's backups, with the last result of reading it.
pub(crate) struct Known {
    target: Target,
    schedule: String,
    keep: String,
    last: AsyncMutex<Last>,
}

#[derive(Default)]
struct Last {
    /// The time of the next read. `None` until the first one has ended.
    due: Option<Instant>,
    stock: Value,
    /// The running read, and when it began. There is never more than one: with a target that hangs, each
    /// would block a thread.
    look: Option<(Instant, oneshot::Receiver<Value>)>,
    /// When a request has last waited for the target in vain.
    waited: Option<Instant>,
}

impl Known {
    /// Does not read the target yet.
    ///
    /// # Errors
    /// Fails if the target cannot contain backups.
    pub(crate) fn new(to: &str, access: backup::Access, schedule: &str, keep: &str) -> Result<Arc<Known>> {
        Ok(Arc::new(Known {
            target: Target::open_with(to, access)?,
            schedule: schedule.to_owned(),
            keep: keep.to_owned(),
            last: AsyncMutex::default(),
        }))
    }

    /// The current state as JSON. Times are in milliseconds since 1970.
    pub(crate) async fn tell(&self) -> Value {
        let stock = self.stock().await;
        let troubles = TROUBLES.lock().unwrap_or_else(PoisonError::into_inner).clone();
        let trouble = |one: &Trouble| json!({ "what": one.what, "first": one.first.0, "last": one.last.0, "times": one.times });
        let m = metrics();
        // If this member writes the backups, it knows the time to the second. The target is only updated
        // every ten seconds.
        let written = u64::try_from(m.backup_safe_timestamp_seconds.value()).unwrap_or(0) * 1000;
        json!({
            "now": backup::clock().0,
            "target": self.target.url(),
            "schedule": self.schedule,
            "keep": self.keep,
            "writes": m.backup_writes.value() == 1,
            "safe": written.max(stock["safe"].as_u64().unwrap_or(0)),
            "stock": stock,
            "troubles": troubles.iter().rev().map(trouble).collect::<Value>(),
        })
    }

    async fn stock(&self) -> Value {
        let mut last = self.last.lock().await;
        let last = &mut *last;
        // Requests wait one after the other. If the target hangs, only the first one does.
        let has_waited = last.waited.is_some_and(|at| at.elapsed() < PATIENCE);
        if has_waited || last.due.is_some_and(|due| Instant::now() < due) {
            return last.stock.clone();
        }
        let (begun, look) = last.look.get_or_insert_with(|| (Instant::now(), look(self.target.clone())));
        let begun = *begun;
        let looked = timeout(PATIENCE, look).await;
        last.waited = looked.is_err().then(Instant::now);
        match looked {
            Ok(found) => {
                let fresh = (begun.elapsed() * FRESH_TIMES).clamp(FRESH, OLD);
                (last.look, last.due) = (None, Some(Instant::now() + fresh));
                last.stock =
                    found.unwrap_or_else(|_| json!({ "error": "no thread could look at the target" }));
            }
            // The previous result is still useful.
            Err(_) if last.due.is_some() && begun.elapsed() < OLD => {}
            Err(_) => last.stock = json!({ "error": "the target does not answer" }),
        }
        last.stock.clone()
    }
}

/// Reads the target on a separate thread. If the target hangs, the thread does not prevent the process from
/// ending.
fn look(target: Target) -> oneshot::Receiver<Value> {
    let (sender, receiver) = oneshot::channel();
    let read = move || {
        let found = Archive::read(&target).map(|archive| stock(&archive.catalogue));
        // The receiver may have been dropped.
        let _ = sender.send(found.unwrap_or_else(|error| json!({ "error": error.to_string() })));
    };
    // If the thread cannot be started, the channel is closed, and the receiver reports an error.
    let _ = thread::Builder::new().name("backups".into()).spawn(read);
    receiver
}

/// Describes the content of a target.
fn stock(catalogue: &Catalogue) -> Value {
    let full = |full: &Full| {
        json!({
            "time": full.time().0,
            "revision": full.revision(),
            "bytes": full.seal.bytes,
            "compared": full.seal.hash.is_some(),
        })
    };
    let newest = catalogue.restorable();
    let drill = newest.and_then(|history| history.drill.as_ref()).map(|drill| {
        json!({
            "time": drill.time.0,
            "revision": drill.revision,
            "took": drill.took,
            "equal": drill.equal,
            "failed": drill.failed,
        })
    });
    json!({
        "fulls": catalogue.fulls().rev().take(FULLS_MAX).map(full).collect::<Value>(),
        "count": catalogue.fulls().count(),
        "bytes": catalogue.fulls().map(|full| full.seal.bytes).sum::<u64>(),
        "broken": catalogue.broken,
        "drill": drill,
        "safe": newest.and_then(|history| history.state).map(|state| state.time.0),
        "spans": catalogue.lineages.iter().rev().flat_map(spans).take(SPANS_MAX).collect::<Value>(),
    })
}

/// The ranges of a history that can be restored, newest first.
fn spans(history: &History) -> Vec<Value> {
    let span = |(first, last): (i64, i64)| {
        let inside = |revision: i64| (first..=last).contains(&revision);
        let fulls = history.fulls.iter().filter(|full| inside(full.revision())).map(|full| full.time().0);
        let state = history.state.filter(|state| inside(state.revision)).map(|state| state.time.0);
        let until = fulls.clone().chain(state).max();
        json!({ "first": first, "last": last, "from": fulls.min(), "until": until })
    };
    history.spans().into_iter().rev().map(span).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn equal_errors_are_merged_and_the_oldest_are_dropped() {
        let mut troubles = VecDeque::new();
        for at in 0..3 {
            remember(&mut troubles, "the disk is full", Time(at));
        }
        let Trouble { first, last, times, .. } = troubles[0];
        assert_eq!((troubles.len(), first, last, times), (1, Time(0), Time(2), 3));
        for at in 0..20 {
            remember(&mut troubles, &at.to_string(), Time(at));
        }
        assert_eq!((troubles.len(), &*troubles[0].what), (TROUBLES_MAX, "10"));
    }

    #[tokio::test]
    async fn an_empty_target_has_no_backups_and_an_unreadable_one_an_error() {
        let dir = tempfile::tempdir().unwrap();
        let at = |to: &str| Known::new(to, backup::Access::default(), "every 12h", "last=5");
        let folder = dir.path().join("backups");
        let told = at(folder.to_str().unwrap()).unwrap().tell().await;
        assert_eq!(told["stock"]["count"], 0, "{told}");
        std::fs::write(dir.path().join("file"), "x").unwrap();
        let told = at(dir.path().join("file").to_str().unwrap()).unwrap().tell().await;
        assert!(told["stock"]["error"].is_string(), "{told}");
        assert!(at("ftp://host/folder").is_err());
    }

    #[tokio::test]
    async fn a_target_that_hangs_does_not_delay_each_request() {
        let dir = tempfile::tempdir().unwrap();
        let known =
            Known::new(dir.path().to_str().unwrap(), backup::Access::default(), "every 12h", "last=5")
                .unwrap();
        let (_hangs, look) = oneshot::channel();
        known.last.lock().await.look = Some((Instant::now(), look));
        let first = known.stock().await;
        assert!(first["error"].is_string(), "{first}");
        // The next one is answered at once.
        assert_eq!(timeout(Duration::ZERO, known.stock()).await.unwrap(), first);
    }
}
