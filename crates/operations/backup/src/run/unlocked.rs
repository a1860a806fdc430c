//! Keeps the backup running while the cluster cannot grant the writer lock, because its database is full or it has no
//! quorum.

use std::{
    hash::{BuildHasher, RandomState},
    pin::Pin,
    time::Duration,
};

use client::Session;
use tokio::time::{sleep, timeout};

use super::{Held, LOCK_SECS, Settings, blocking, lock, monitor::Monitor, resume, writer};
use crate::{
    Event, Report, Target,
    belonging::rival::Role,
    decide::{delta::Builder, names::DeltaName},
    error::{Error, Result},
    source::Source,
};

/// The heartbeat object of a writer without the lock. It holds the writer's random id and a counter.
const HEARTBEAT: &str = "checks/writer";
/// A writer whose heartbeat has not changed in this many intervals is gone.
const BEATS_MISSED: u32 = 3;
/// Timeout for a member without a quorum to send its next revision.
const TIMEOUT: Duration = Duration::from_secs(10);
/// While catching up, changes are stored whenever they reach this size.
const DELTA_BYTES: usize = 32 << 20;

/// Writes the backup of a cluster that refuses new leases and keys, until it accepts them again. The processes elect a
/// writer through the target. If two of them write briefly, their deltas overlap, which is harmless.
pub(super) async fn write(
    settings: &Settings,
    source: &Source,
    monitor: &Monitor,
    report: &Report,
    mut stop: Pin<&mut impl Future<Output = ()>>,
) -> Result<Held> {
    let beat = Heartbeat::new(&settings.target);
    tokio::select! {
        () = stop.as_mut() => return Ok(Held::Stopped),
        () = has_lock_again(source, beat.every) => return Ok(Held::Retry),
        won = beat.win(source, report) => won?,
    }
    let mut is_stopped = false;
    let ended = {
        let end = async {
            tokio::select! {
                () = stop.as_mut() => is_stopped = true,
                () = has_lock_again(source, beat.every) => {}
                () = beat.keep() => {}
            }
        };
        tokio::pin!(end);
        writer::write(settings, source, None, monitor, report, end).await
    };
    // If this fails, the next writer waits for three missed heartbeats.
    let _ = timeout(beat.every, beat.release()).await;
    ended.map(|()| if is_stopped { Held::Stopped } else { Held::Retry })
}

/// Waits until the cluster grants leases again.
async fn has_lock_again(source: &Source, every: Duration) {
    loop {
        sleep(every).await;
        if let Ok(session) = Session::open(&source.client, LOCK_SECS).await {
            // If closing fails, the lease expires by itself.
            let _ = session.close().await;
            return;
        }
    }
}

struct Heartbeat {
    target: Target,
    id: String,
    every: Duration,
}

impl Heartbeat {
    fn new(target: &Target) -> Heartbeat {
        let id = format!("{:016x}", RandomState::new().hash_one(0_u8));
        Heartbeat {
            target: target.clone(),
            id,
            every: Duration::from_millis(target.pace()).max(Duration::from_secs(1)),
        }
    }

    /// The heartbeat of another process, if the object has one.
    async fn other(&self) -> Result<Option<Vec<u8>>> {
        let target = self.target.clone();
        match blocking(move || target.read(HEARTBEAT)).await {
            Err(Error::Gone { .. }) => Ok(None),
            read => read.map(|bytes| Some(bytes).filter(|bytes| !bytes.starts_with(self.id.as_bytes()))),
        }
    }

    async fn beat(&self, number: u64) -> Result<()> {
        let target = self.target.clone();
        let text = format!("{} {number}\n", self.id);
        blocking(move || target.write(HEARTBEAT, text.as_bytes())).await
    }

    /// Waits until no other process is writing, with or without the lock, and the latest heartbeat is this process's
    /// own.
    async fn win(&self, source: &Source, report: &Report) -> Result<()> {
        let mut seen = None;
        let mut missed = 0;
        let mut has_waited = false;
        loop {
            let other = self.other().await?;
            missed = if other == seen { missed + 1 } else { 0 };
            seen = other;
            // A writer that acquired the lock before the database filled up still holds it.
            let is_free = (seen.is_none() || missed >= BEATS_MISSED)
                && !lock::is_held(&source.client, &self.target).await?;
            if is_free {
                self.beat(0).await?;
            } else if !std::mem::replace(&mut has_waited, true) {
                report(Event::Waits);
            }
            sleep(self.every).await;
            if is_free && self.other().await?.is_none() {
                return Ok(());
            }
        }
    }

    /// Writes heartbeats until another process has taken over.
    async fn keep(&self) {
        for number in 1.. {
            // Target errors are ignored here, because the writer reports them.
            if self.other().await.is_ok_and(|other| other.is_some()) {
                return;
            }
            let _ = self.beat(number).await;
            sleep(self.every).await;
        }
    }

    async fn release(&self) -> Result<()> {
        if self.other().await?.is_some() {
            return Ok(());
        }
        let target = self.target.clone();
        blocking(move || target.remove(HEARTBEAT)).await
    }
}

/// Reads the changes that the backup lacks from a member without a quorum, and stores them. Everything that the member
/// has applied is committed, so any number of processes may do this concurrently. No time is recorded, because other
/// members may have newer revisions.
pub(super) async fn catch_up(settings: &Settings, source: &Source, report: &Report) -> Result<()> {
    let source = source.without_quorum();
    let mut start = resume::start(&source, &settings.target, Role::Guest, None).await?;
    let known = start.state.map(|state| state.time).max(start.full.as_ref().map(crate::Full::time));
    // If the lineage cannot be resumed, this member may just be behind, so we do not begin a new lineage.
    let Some(time) = known.filter(|_| start.anew.is_none()) else { return Ok(()) };
    let newest = source.ask().await?.revision;
    let mut delta = Builder::default();
    for _ in start.next..=newest {
        let silent = |_| Error::Missing(format!("no member has sent the revisions up to {newest}"));
        let ((revision, rows), _) = timeout(TIMEOUT, start.watched.next()).await.map_err(silent)??;
        match &mut start.chain {
            Some(chain) => chain.add(&mut delta, revision, &rows),
            None => delta.revision(revision, &rows),
        }
        if let Some((first, last)) = delta.span.filter(|_| revision == newest || delta.len() >= DELTA_BYTES) {
            if let Some(chain) = &mut start.chain {
                chain.close(&mut delta);
            }
            let name = DeltaName { lineage: start.lineage, first, last, time, is_thinned: false };
            let target = start.target.clone();
            let delta = std::mem::take(&mut delta);
            blocking(move || target.write_delta(name, &delta)).await?;
            report(Event::CaughtUp { revision: last });
        }
    }
    Ok(())
}
