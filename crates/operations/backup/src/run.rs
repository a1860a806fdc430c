//! Runs a continuous backup. A lock in etcd ensures that each cluster has only one writer per target.

mod ask;
mod feed;
mod lock;
mod memory;
mod monitor;
mod obstacles;
mod resume;
mod store;
mod take_full;
mod unlocked;
mod writer;

use std::{
    future::poll_fn,
    path::Path,
    pin::{Pin, pin},
    sync::Arc,
    task::{Poll, ready},
    time::Duration,
};

use client::{Client, Reason, Session};
use tokio::sync::oneshot;

use self::monitor::Monitor;
pub use self::{ask::MemberDatabase, memory::locations};
use crate::{
    Inspection, Time,
    belonging::rival::{LOCK_SECS, Role},
    decide::{catalogue::Full, names::Lineage, retention::Retention, schedule::Schedule},
    error::{Error, Result, file},
    location::Target,
    source::Source,
    task::blocking,
};

/// Minimum and maximum pause before a failed writer starts again. The pause doubles after each failure.
const PAUSE_MIN: Duration = Duration::from_secs(1);
const PAUSE_MAX: Duration = Duration::from_secs(10);

/// The settings of a backup.
#[derive(Clone, Debug)]
pub struct Settings {
    /// How to reach the cluster. The user needs the role root.
    pub client: client::Settings,
    /// Where the backup is stored.
    pub target: Target,
    /// When full backups are taken.
    pub schedule: Schedule,
    /// How many full backups are kept.
    pub retention: Retention,
    /// How often a member's hash is recorded. The member reads all keys to compute it.
    pub check_every: Duration,
    /// The database of the member that `client` talks to, if the backup runs inside it.
    pub member: Option<MemberDatabase>,
    /// The peer URLs of that member, by which it knows its own lock after a restart.
    pub peer_urls: Option<String>,
}

impl Settings {
    /// Validates that the settings are consistent.
    ///
    /// # Errors
    /// `Misused`.
    pub fn check(&self) -> Result<()> {
        if self.retention.points.is_none() || self.target.reads(self.target.form()) {
            return Ok(());
        }
        Err(Error::Misused(
            "thinning out old changes needs the private key: encrypt to the file that holds the private key, or omit points=... here, \
             and prune on another machine, with this --keep and with --key-file"
                .to_owned(),
        ))
    }
}

/// An event during a backup.
#[derive(Debug)]
#[non_exhaustive]
pub enum Event {
    /// Another process writes this backup, and this one waits to take over.
    Waits,
    /// The writer has started.
    Begins {
        /// The lineage.
        lineage: Lineage,
        /// Changes after this revision are stored.
        revision: i64,
        /// Why a new lineage was begun; `None` if the last one continues.
        anew: Option<String>,
    },
    /// The writer has stopped.
    Ends,
    /// The target was inspected. This happens periodically, even while another process is the writer.
    Inspected(Arc<Inspection>),
    /// The cluster has no quorum. The remaining changes were read from a single member and stored.
    CaughtUp {
        /// The revision of the last stored change.
        revision: i64,
    },
    /// A full backup has started.
    FullBegins,
    /// A part of the full backup was received.
    FullGrows {
        /// Bytes received so far.
        bytes: u64,
        /// Bytes left.
        left: u64,
    },
    /// A full backup was verified and stored.
    Full {
        /// The last revision in it.
        revision: i64,
        /// Its size.
        bytes: u64,
        /// How long it took.
        took: Duration,
    },
    /// The backup now covers the cluster's state up to a point in time.
    Safe {
        /// The time.
        time: Time,
        /// The newest revision at that time.
        revision: i64,
    },
    /// This many objects were removed under the retention policy.
    Pruned(usize),
    /// The writer has stopped without storing the last changes that it had received, for this reason.
    Unfinished(String),
    /// An operation failed, and will be retried.
    Trouble(String),
}

/// Receives all events. Must not block.
pub type Report = Arc<dyn Fn(Event) + Send + Sync>;

/// Runs a backup until `stop` completes. Before it returns, it stores the changes received so far.
///
/// # Errors
/// `Misused`. All other errors are reported as events, and the operation is retried.
pub async fn run(settings: Settings, report: Report, stop: impl Future<Output = ()>) -> Result<()> {
    settings.check()?;
    let monitor = Monitor::default();
    tokio::select! {
        ended = keep(&settings, &monitor, &report, stop) => ended,
        never = monitor.run(&settings, &report) => match never {},
    }
}

/// How an attempt to write the backup has ended.
enum Held {
    Stopped,
    /// The lock was lost.
    CutOff,
    /// The cluster can grant the lock again, or this process has lost its place in the queue.
    Retry,
}

/// Stays complete once `stop` has completed. A writer that is stopping can still fail or lose its lock, and is then asked
/// again whether to stop.
fn lasting(stop: impl Future<Output = ()>) -> impl Future<Output = ()> {
    let mut stop = Some(Box::pin(stop));
    poll_fn(move |context| {
        if let Some(pending) = &mut stop {
            ready!(pending.as_mut().poll(context));
        }
        stop = None;
        Poll::Ready(())
    })
}

/// Tries to be the writer until `stop` completes.
async fn keep(
    settings: &Settings,
    monitor: &Monitor,
    report: &Report,
    stop: impl Future<Output = ()>,
) -> Result<()> {
    let mut stop = pin!(lasting(stop));
    let mut pause = PAUSE_MIN;
    loop {
        // While a call to the target hangs, a new writer would hang too, and would keep the lock from other processes.
        while settings.target.is_busy() {
            tokio::select! {
                () = stop.as_mut() => return Ok(()),
                () = tokio::time::sleep(PAUSE_MIN) => {}
            }
        }
        let begun = tokio::time::Instant::now();
        match attempt(settings, monitor, report, stop.as_mut()).await {
            Ok(Held::Stopped) => return Ok(()),
            Ok(Held::Retry) => pause = PAUSE_MIN,
            Ok(Held::CutOff) => {
                report(Event::Trouble("the lock was lost: this writer was cut off".to_owned()));
            }
            Err(error @ Error::Misused(_)) => return Err(error),
            Err(error) => report(Event::Trouble(error.to_string())),
        }
        if begun.elapsed() > PAUSE_MAX {
            pause = PAUSE_MIN;
        }
        tokio::select! {
            () = stop.as_mut() => return Ok(()),
            () = tokio::time::sleep(pause) => pause = (pause * 2).min(PAUSE_MAX),
        }
    }
}

/// Writes the backup with or without the lock, depending on the state of the cluster.
async fn attempt(
    settings: &Settings,
    monitor: &Monitor,
    report: &Report,
    mut stop: Pin<&mut impl Future<Output = ()>>,
) -> Result<Held> {
    let connect = async {
        let source = Source::new(Client::open(&settings.client).await?);
        monitor.set_cluster(&source, source.without_quorum().ask().await?.cluster);
        Ok::<_, Error>(source)
    };
    let source = tokio::select! {
        () = stop.as_mut() => return Ok(Held::Stopped),
        source = connect => source?,
    };
    match hold(settings, &source, monitor, report, stop.as_mut()).await {
        Err(Error::Cluster(error)) if error.reason() == Some(Reason::NoSpace) => {
            unlocked::write(settings, &source, monitor, report, stop).await
        }
        Err(Error::Cluster(error)) if error.is_unanswered() => tokio::select! {
            () = stop.as_mut() => Ok(Held::Stopped),
            // If catching up fails too, the first error is the more informative one.
            _ = unlocked::catch_up(settings, &source, report) => Err(error.into()),
        },
        ended => ended,
    }
}

/// Acquires the lock, and writes the backup while the lock is held.
async fn hold(
    settings: &Settings,
    source: &Source,
    monitor: &Monitor,
    report: &Report,
    mut stop: Pin<&mut impl Future<Output = ()>>,
) -> Result<Held> {
    let session = tokio::select! {
        () = stop.as_mut() => return Ok(Held::Stopped),
        session = Session::open(&source.client, LOCK_SECS) => session?,
    };
    let waits = async {
        tokio::time::sleep(PAUSE_MIN).await;
        report(Event::Waits);
        // If the target rejected the lock holder, the holder would release the lock before this pause ends. So if we
        // are still waiting afterwards, any earlier refusal is out of date.
        tokio::time::sleep(PAUSE_MAX).await;
        monitor.forget_refusal();
        std::future::pending::<()>().await;
    };
    let ended = tokio::select! {
        () = stop.as_mut() => Ok(Held::Stopped),
        () = session.expired() => Ok(Held::Retry),
        () = waits => Ok(Held::Retry),
        lock = lock::acquire(settings, &session, report) => match lock {
            Ok(lock) => tokio::select! {
                () = lock.lost() => Ok(Held::CutOff),
                ended = writer::write(settings, source, Some(session.lease()), monitor, report, stop.as_mut()) => ended.map(|()| Held::Stopped),
            },
            Err(Error::Cluster(client::Error::Lost(_))) => Ok(Held::Retry),
            Err(error) => Err(error),
        },
    };
    // Releases the lock now, so that another writer does not have to wait until the lease expires.
    let _ = tokio::time::timeout(PAUSE_MIN, session.close()).await;
    ended
}

/// Takes one full backup now. Works even while another process writes the backup, or if the member has no quorum.
///
/// # Errors
/// If no full backup could be taken.
pub async fn now(settings: Settings, report: Report) -> Result<Full> {
    let mut source = Source::new(Client::open(&settings.client).await?);
    match source.ask().await {
        Err(Error::Cluster(error)) if error.is_unanswered() => {
            source = source.without_quorum();
            source.ask().await.map_err(|_| error)?;
            let what = "the cluster has no quorum: this is the data of one member, and others may have newer changes";
            report(Event::Trouble(what.to_owned()));
        }
        asked => drop(asked?),
    }
    let start = resume::start(&source, &settings.target, Role::Guest, None).await?;
    let lineage = start.lineage;
    let target = start.target;
    let without_quorum = source.is_without_quorum;
    // A new lineage would hide the last one: restores use the newest.
    if let Some(reason) = start.anew.filter(|_| lineage.number > 1) {
        if without_quorum {
            return Err(Error::Missing(format!(
                "the member may be behind this backup, so its older data would hide newer data ({reason}): use --to with another location"
            )));
        }
        if lock::is_held(&source.client, &settings.target).await? {
            return Err(Error::Missing(
                "another process writes this backup, and has not yet stored the changes that precede this full backup: try again in a minute"
                    .to_owned(),
            ));
        }
    }
    let follows = start.full.map(|full| (full.revision(), start.next - 1));
    let order =
        take_full::Order { lineage, follows, without_quorum, link: start.chain.map(|chain| chain.link()) };
    in_background("full-backup", move || take_full::take(&settings.client, &target, order, &report)).await
}

/// Runs long work on a thread with this name. The process can exit even if the work hangs.
async fn in_background<T: Send + 'static>(
    name: &str,
    work: impl FnOnce() -> Result<T> + Send + 'static,
) -> Result<T> {
    let (ends, ended) = oneshot::channel();
    let body = move || {
        // The receiver is gone if the backup was stopped.
        let _ = ends.send(work());
    };
    std::thread::Builder::new().name(name.into()).spawn(body).map_err(file(Path::new("a thread")))?;
    ended.await.map_err(|_| Error::Damaged("a task of the backup has failed".to_owned()))?
}

#[cfg(test)]
mod tests {
    use std::task::{Context, Waker};

    use super::*;

    #[test]
    fn a_stop_can_be_awaited_again() {
        let (send, receive) = oneshot::channel();
        let mut stop = pin!(lasting(async { receive.await.unwrap() }));
        let mut is_stopped = || stop.as_mut().poll(&mut Context::from_waker(Waker::noop())).is_ready();
        assert!(!is_stopped());
        send.send(()).unwrap();
        assert!(is_stopped() && is_stopped());
    }
}
