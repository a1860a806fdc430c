//! Inspects the target periodically, even if this process is not the writer or the cluster does not answer. Reports
//! what can be restored, and notifies the writer when data that it stored is missing from the target.

use std::{
    convert::Infallible,
    sync::{Arc, Mutex, MutexGuard},
    time::Duration,
};

use os::IgnorePoison;
use tokio::{sync::Notify, time::timeout};
use types::ClusterId;

use super::{
    Settings, in_background,
    memory::{Recalled, Recorder, try_recall},
    obstacles::{Obstacles, Task},
};
use crate::{
    Cause, Coverage, Depth, Event, Expected, Fork, Inspection, Inspector, Obstacle, Report, Target,
    decide::obstacle::Operation,
    error::{Error, Result},
    source::Source,
};

/// An inspection that exceeds both this time and the inspection interval counts as failed until it finishes.
const TIMEOUT: Duration = Duration::from_secs(20);

/// Maximum time that the first inspection waits for the cluster.
const FIRST_ANSWER: Duration = Duration::from_secs(5);

/// While the backup is not current, the cluster's memory is read at this interval, to learn of a new full backup.
const MEMORY_EVERY: Duration = Duration::from_secs(1);

/// Why the writer must repair the backup.
#[derive(Clone, Debug)]
pub(super) struct Loss {
    pub(super) reason: String,
    /// If set, the lineage cannot be continued.
    pub(super) fork: Option<Fork>,
}

/// See the module.
#[derive(Debug, Default)]
pub(super) struct Monitor {
    shared: Mutex<Shared>,
    is_due: Notify,
    has_found_loss: Notify,
}

#[derive(Debug, Default)]
struct Shared {
    /// Counts the starts and stops of writers, so that a writer never gets findings about a different writer.
    writer: u64,
    is_writing: bool,
    expected: Option<Expected>,
    loss: Option<Loss>,
    /// Why this cluster may not write to the target.
    refusal: Option<String>,
    obstacles: Obstacles,
    /// The cluster that is backed up, once it has answered.
    cluster: Option<ClusterId>,
    source: Option<Source>,
}

impl Monitor {
    fn shared(&self) -> MutexGuard<'_, Shared> {
        self.shared.lock().ignore_poison()
    }

    /// Must be called when a writer starts, and when it stops.
    pub(super) fn set_writing(&self, is_writing: bool) {
        let mut shared = self.shared();
        let refusal = shared.refusal.take().filter(|_| !is_writing);
        *shared = Shared {
            writer: shared.writer + 1,
            is_writing,
            expected: None,
            loss: None,
            refusal,
            obstacles: Obstacles::default(),
            cluster: shared.cluster,
            source: shared.source.take(),
        };
    }

    /// Must be called with the result of each attempt to become the writer.
    pub(super) fn hear<T>(&self, result: &Result<T>) {
        if let Err(error @ Error::Foreign { .. }) = result {
            self.shared().refusal = Some(error.to_string());
            self.look_now();
        }
    }

    /// Must be called with the result of each task of the writer. Returns whether the location's error, or its absence,
    /// is new.
    pub(super) fn note<T>(&self, task: Task, target: &Target, result: &Result<T>) -> bool {
        let obstacle = result.as_ref().err().and_then(|error| target.obstacle_to_writing(error));
        let is_new = self.shared().obstacles.set(task, obstacle);
        if is_new {
            self.look_now();
        }
        is_new
    }

    /// Must be called when another process of this cluster is the writer.
    pub(super) fn forget_refusal(&self) {
        let mut shared = self.shared();
        shared.refusal = None;
        shared.obstacles = Obstacles::default();
    }

    /// Sets the cluster that is backed up.
    pub(super) fn set_cluster(&self, source: &Source, cluster: ClusterId) {
        self.shared().source = Some(source.clone());
        if self.shared().cluster.replace(cluster) != Some(cluster) {
            self.look_now();
        }
    }

    /// Records how much the writer has stored so far.
    pub(super) fn expect(&self, expected: Option<Expected>) {
        self.shared().expected = expected;
    }

    pub(super) fn look_now(&self) {
        self.is_due.notify_one();
    }

    /// Waits until the target lacks something that the writer has stored. Cancel-safe.
    pub(super) async fn loss(&self) -> Loss {
        loop {
            if let Some(loss) = self.shared().loss.take() {
                return loss;
            }
            self.has_found_loss.notified().await;
        }
    }

    /// Inspects the target forever.
    pub(super) async fn run(&self, settings: &Settings, report: &Report) -> Infallible {
        let target = &settings.target;
        let mut recorder = Recorder::default();
        let mut inspector = Inspector::new(target);
        let every = Duration::from_millis(inspector.every());
        // Wait for the cluster's id, because without it another cluster's backup could pass the inspection. The wait
        // has a timeout, because the cluster may be down.
        let _ = timeout(FIRST_ANSWER, self.is_due.notified()).await;
        let mut inspected = None;
        let mut reported = None;
        let mut on_report = |found: Inspection| {
            // A loss persists across inspections, and counts as one failure.
            let problem = found.problem().filter(|_| found.coverage.verdict != crate::Verdict::Foreign);
            if let Some(problem) = problem.clone().filter(|_| is_news(&mut reported, &found)) {
                report(Event::Trouble(problem));
            }
            if problem.is_none() {
                reported = None;
            }
            report(Event::Inspected(Arc::new(found)));
        };
        let failed = |error, obstacle| Inspection::failed(error, obstacle, crate::clock());
        loop {
            let begun = tokio::time::Instant::now();
            let (writer, is_writing, expected, cluster) = {
                let shared = self.shared();
                (shared.writer, shared.is_writing, shared.expected, shared.cluster)
            };
            let own = cluster.map_or_else(|| target.clone(), |cluster| target.of_cluster(cluster));
            if std::mem::replace(&mut inspected, cluster) != cluster {
                inspector = Inspector::new(&own);
            }
            let recalled = self.recall(target, is_writing).await;
            if let Some((_, _, recalled)) = &recalled {
                inspector.remember(recalled.memory.fulls.clone(), settings.retention);
            }
            let knows_memory = recalled.is_some();
            let shared = target.clone();
            let look = in_background("backup-look", move || {
                os::process::lower_thread_priority();
                // Every process does this, because only the owner of a file can share it.
                shared.share();
                let depth = if is_writing { Depth::Needed } else { Depth::Newest };
                let found = inspector.answer(depth, expected, crate::clock());
                if is_writing {
                    // If this write fails, the writer's own writes fail too, and report the error.
                    let _ = inspector.note_damage(&found);
                }
                if is_writing && knows_memory {
                    let _ = inspector.note_loss(&found);
                }
                Ok((inspector, found))
            });
            tokio::pin!(look);
            let looked = loop {
                match timeout(TIMEOUT.max(every), look.as_mut()).await {
                    Ok(looked) => break looked,
                    Err(_) => on_report(failed(
                        format!("the backup at {} does not answer", target.url()),
                        Some(Obstacle::new(Operation::List, Cause::Timeout, "")),
                    )),
                }
            };
            let found;
            (inspector, found) =
                looked.unwrap_or_else(|error| (Inspector::new(&own), failed(error.to_string(), None)));
            let found = self.pass_on(writer, found);
            let is_settled = is_writing || found.coverage.verdict == crate::Verdict::Current;
            on_report(found.clone());
            let is_same_writer = self.shared().writer == writer;
            if let Some((source, cluster, recalled)) =
                recalled.as_ref().filter(|_| is_writing && is_same_writer)
            {
                recorder.record(source, *cluster, recalled, &found).await;
            }
            let written = recalled.map_or(0, |(_, _, recalled)| recalled.written);
            tokio::select! {
                () = tokio::time::sleep_until(begun + every) => {}
                () = self.is_due.notified() => {}
                () = self.memory_changes(target, written), if !is_settled => {}
            }
        }
    }

    /// Reads what the cluster remembers. The writer needs the newest value, because it replaces it.
    async fn recall(&self, target: &Target, is_writing: bool) -> Option<(Source, ClusterId, Recalled)> {
        let (source, cluster) = {
            let shared = self.shared();
            shared.source.clone().zip(shared.cluster)?
        };
        let source = if is_writing { source } else { source.without_quorum() };
        let recalled = try_recall(&source, cluster, target).await?;
        Some((source, cluster, recalled))
    }

    /// Waits until the memory is newer than revision `written`.
    async fn memory_changes(&self, target: &Target, written: i64) {
        loop {
            tokio::time::sleep(MEMORY_EVERY).await;
            if self.recall(target, false).await.is_some_and(|(_, _, recalled)| recalled.written > written) {
                return;
            }
        }
    }

    /// Notifies the writer of a loss. Returns the findings from this cluster's point of view.
    fn pass_on(&self, writer: u64, mut found: Inspection) -> Inspection {
        let mut shared = self.shared();
        // An old object that cannot be read does not explain why new ones are missing.
        let own = found.coverage.obstacle.take();
        let of_writer = shared.obstacles.worst().cloned();
        found.coverage.obstacle = if found.coverage.verdict == crate::Verdict::Late {
            of_writer.or(own)
        } else {
            own.or(of_writer)
        };
        if let Some(reason) = found.coverage.repair.clone().filter(|_| shared.writer == writer) {
            shared.loss = Some(Loss { reason, fork: found.coverage.forks.first().cloned() });
            self.has_found_loss.notify_one();
        }
        match shared.refusal.clone() {
            Some(reason) => {
                Inspection { coverage: Coverage::foreign(reason, found.coverage.checked), archive: None }
            }
            None => found,
        }
    }
}

/// Identifies a problem. It includes only the number of gaps, because the end of a gap moves while the writer stores
/// changes.
type Problem = (crate::Verdict, usize, usize);

fn is_news(reported: &mut Option<Problem>, found: &Inspection) -> bool {
    let Coverage { verdict, gaps, damaged, .. } = &found.coverage;
    let problem = (*verdict, gaps.iter().filter(|gap| gap.is_lost).count(), damaged.len());
    reported.replace(problem) != Some(problem) || *verdict == crate::Verdict::Unknown
}
