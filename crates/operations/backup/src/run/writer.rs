//! Drives the `Writer` of a backup: runs its jobs in parallel tasks, and feeds the results back to it.

use std::{pin::Pin, time::Duration};

use tokio::{
    task::JoinSet,
    time::{Instant, MissedTickBehavior, interval, timeout},
};

use crate::{
    Cause, Event, HashRecord, Report, Retention, Time,
    archive::Archive,
    belonging::rival::Role,
    decide::{
        catalogue::Full,
        feed::Broken,
        jobs::Job,
        names::Lineage,
        retention::judged_at,
        writer::{Begin, Millis, Work, Writer},
    },
    error::{Error, Result},
    run::take_full,
    run::{
        Settings,
        ask::{Asked, Asker},
        feed::{self, Watched},
        monitor::{Loss, Monitor},
        obstacles::Task,
        resume::{self, DeadEnd},
    },
    source::{Source, UsersSeen},
};

/// Timeout for writing the last changes at shutdown, because a target can hang.
const LAST: Duration = Duration::from_secs(30);

/// Timeout for the last questions at shutdown, because the cluster may have lost its quorum.
const LAST_QUESTIONS: Duration = Duration::from_secs(2);

/// Maximum milliseconds between two records of the cluster's revision, so that each second has one.
const MARK_EVERY: Millis = 900;

/// The result of a task.
enum Done {
    Asked(Result<Asked>),
    Stored(Task, Result<()>),
    Full(Result<Full>),
    Hashed(Result<Option<HashRecord>>, Duration),
    Pruned(Result<usize>),
    Leases(Result<Vec<i64>>),
}

struct Shell<'a> {
    settings: Settings,
    source: Source,
    monitor: &'a Monitor,
    report: &'a Report,
    lineage: Lineage,
    watched: Watched,
    writer: Writer,
    tasks: JoinSet<Done>,
    begun: Instant,
    /// The latest known time before `begun`.
    known: Time,
    /// The revision of the last answer, and the users at that time.
    seen: Option<(i64, UsersSeen)>,
    /// Whether anything was stored yet.
    is_safe: bool,
}

/// Why a writer has stopped by itself.
enum Ended {
    /// Data that the writer had stored is missing from the target.
    Loss(Loss),
    /// The cluster has the next revision, but will not send it. Only a new lineage gets past it.
    Impassable(Broken),
    Failed(Error),
}

impl<E: Into<Error>> From<E> for Ended {
    fn from(error: E) -> Ended {
        Ended::Failed(error.into())
    }
}

/// Writes the backup until `stop` completes. After data loss in the target, the writer restarts from the remaining
/// data: it stores the lost changes again if the cluster still has them, and takes a full backup. `lease` is that of the
/// writer's lock, if it has one.
///
/// # Errors
/// If a new writer must start, because further changes do not continue this lineage.
pub(super) async fn write(
    settings: &Settings,
    source: &Source,
    lease: Option<i64>,
    monitor: &Monitor,
    report: &Report,
    mut stop: Pin<&mut impl Future<Output = ()>>,
) -> Result<()> {
    let mut repairs = false;
    let mut dead_end = None;
    loop {
        let start = tokio::select! {
            () = stop.as_mut() => return Ok(()),
            start = resume::start(source, &settings.target, Role::Writer { lease }, dead_end.take()) => start,
        };
        monitor.hear(&start);
        monitor.note(Task::Start, &settings.target, &start);
        let mut shell = Shell::new(settings, source.clone(), monitor, report, start?, repairs, lease);
        let lineage = shell.lineage;
        let ended = tokio::select! {
            () = stop.as_mut() => Ok(()),
            ended = shell.run() => ended,
        };
        if ended.is_ok() {
            // Without an answer, the backup keeps the time of the last one as its end.
            let _ = timeout(LAST_QUESTIONS, shell.ask_last()).await;
        }
        match timeout(LAST, shell.finish()).await {
            Ok(Ok(())) => {}
            Ok(Err(error)) => report(Event::Unfinished(error.to_string())),
            Err(_) => report(Event::Unfinished(format!(
                "{} does not answer; the next writer stores the last changes again",
                settings.target.url()
            ))),
        }
        match ended {
            Ok(()) => return Ok(()),
            Err(Ended::Failed(error)) => return Err(error),
            Err(Ended::Loss(loss)) => {
                let url = settings.target.url();
                let reason = &loss.reason;
                report(Event::Trouble(format!(
                    "the backup at {url}: {reason}; a new full backup repairs it"
                )));
                repairs = true;
                dead_end = loss.fork.map(|fork| DeadEnd { lineage: fork.lineage, reason: fork.text() });
            }
            Err(Ended::Impassable(broken)) => {
                report(Event::Trouble(format!("{broken}; the backup continues with a new full backup")));
                dead_end = Some(DeadEnd { lineage, reason: broken.to_string() });
            }
        }
    }
}

impl Drop for Shell<'_> {
    fn drop(&mut self) {
        self.monitor.set_writing(false);
        (self.report)(Event::Ends);
    }
}

impl Shell<'_> {
    fn new<'a>(
        settings: &'a Settings,
        source: Source,
        monitor: &'a Monitor,
        report: &'a Report,
        start: resume::Start,
        repairs: bool,
        lease: Option<i64>,
    ) -> Shell<'a> {
        let resume::Start { target, lineage, next, watched, anew, full, state, chain, grown, doubts_users } =
            start;
        monitor.set_writing(true);
        report(Event::Begins { lineage, revision: next - 1, anew });
        let known = state.map_or_else(crate::clock, |state| state.time);
        // Otherwise the newest state would need the private keys of both writers.
        let earlier =
            [full.as_ref().and_then(|full| full.seal.recipients), state.and_then(|state| state.recipients)];
        let has_other_keys = earlier.iter().any(|sum| sum.is_some() && *sum != target.recipients_sum());
        let begin = Begin {
            lineage,
            next,
            full,
            repairs: repairs || has_other_keys || doubts_users,
            state,
            schedule: settings.schedule.clone(),
            check_every: millis(settings.check_every),
            time: crate::clock(),
        };
        Shell {
            settings: Settings { target, ..settings.clone() },
            source,
            monitor,
            report,
            lineage,
            watched,
            writer: Writer::new(begin, 0).resuming(chain, grown, lease).keeping(settings.retention),
            tasks: JoinSet::new(),
            begun: Instant::now(),
            known,
            seen: None,
            is_safe: false,
        }
    }

    fn now(&self) -> Millis {
        millis(self.begun.elapsed())
    }

    async fn run(&mut self) -> std::result::Result<(), Ended> {
        if self.writer.expected().is_some() {
            // The previous writer may have stopped between a key and the TTL of its lease.
            let source = self.source.clone();
            self.tasks.spawn(async move { Done::Leases(source.leases().await) });
        }
        let pace = self.settings.target.pace();
        let marks = pace.div_ceil(MARK_EVERY);
        let mut ticks = interval(Duration::from_millis(pace / marks));
        let mut marked = 0;
        ticks.set_missed_tick_behavior(MissedTickBehavior::Delay);
        loop {
            tokio::select! {
                next = self.watched.next(), if self.writer.has_room() => {
                    let now = self.now();
                    if let Err(feed::Ended::Broken(broken @ Broken::TooLarge(_))) = next {
                        return Err(Ended::Impassable(broken));
                    }
                    let mut next = Some(next?);
                    // Takes all revisions that were already received.
                    while let Some((whole, leases)) = next {
                        self.writer.revision(&whole, leases, now);
                        next = if self.writer.has_room() { self.watched.ready() } else { None };
                    }
                }
                _ = ticks.tick() => {
                    let now = self.now();
                    if marked == 0 {
                        self.writer.tick(now);
                    } else {
                        self.writer.mark(now);
                    }
                    marked = (marked + 1) % marks;
                }
                Some(done) = self.tasks.join_next() => {
                    let done = done.map_err(|error| Error::Damaged(format!("a task of the backup has failed: {error}")))?;
                    self.hear(done)?;
                    self.monitor.expect(self.writer.expected());
                }
                loss = self.monitor.loss() => return Err(Ended::Loss(loss)),
            }
            while let Some(work) = self.writer.take_work() {
                self.begin(work);
            }
        }
    }

    /// Returns the result, or reports its error.
    fn good<T>(&self, result: Result<T>) -> Option<T> {
        result.map_err(|error| (self.report)(Event::Trouble(error.to_string()))).ok()
    }

    /// Like [`Shell::good`], for work in the location, whose error becomes part of the verdict.
    fn noted<T>(&self, task: Task, result: Result<T>) -> Option<T> {
        let is_new = self.monitor.note(task, &self.settings.target, &result);
        match result {
            // Under a retention policy this recurs for ever, and the backup works all the same.
            Err(error) if task == Task::Upkeep && error.is_caused_by(Cause::RetentionPolicy) && !is_new => {
                None
            }
            result => self.good(result),
        }
    }

    fn hear(&mut self, done: Done) -> Result<()> {
        let now = self.now();
        match done {
            Done::Asked(answer) => {
                let mut asked = self.good(answer);
                self.seen = asked.as_ref().map(|asked| (asked.answer.revision, asked.users));
                if let Some(copy) = asked.as_mut().and_then(|asked| asked.copy.take()) {
                    self.writer.users.offer(copy);
                }
                self.writer.answered(asked.map(|asked| asked.answer), now).map_err(Error::Missing)?;
            }
            Done::Stored(task, stored) => {
                let is_durable = self.noted(task, stored).is_some();
                self.writer.stored(is_durable, now);
            }
            Done::Full(full) => {
                let full = self.noted(Task::Full, full);
                self.writer.full(full, now);
            }
            Done::Hashed(hash, took) => {
                let hash = self.good(hash).flatten();
                self.writer.hashed(hash, millis(took), now);
            }
            Done::Leases(leases) => {
                let leases = self.good(leases).unwrap_or_default();
                self.writer.add_leases(leases);
            }
            Done::Pruned(pruned) => {
                if let Some(number @ 1..) = self.noted(Task::Prune, pruned) {
                    (self.report)(Event::Pruned(number));
                }
                self.monitor.look_now();
            }
        }
        Ok(())
    }

    fn begin(&mut self, work: Work) {
        let settings = self.settings.clone();
        let lineage = self.lineage;
        match work {
            Work::Ask(question) => {
                let asker = self.asker();
                self.tasks.spawn(async move { Done::Asked(asker.ask(question).await) });
            }
            Work::Store(job) => {
                let task = if job.is_needed() { Task::Delta } else { Task::Upkeep };
                self.tasks.spawn_blocking(move || Done::Stored(task, job.run(&settings.target)));
            }
            Work::Full(follows) => {
                let report = self.report.clone();
                let link = self.writer.link();
                let take = move || {
                    // Nobody waits for this one, unlike for `backup now`.
                    os::process::lower_thread_priority();
                    let order = take_full::Order { lineage, follows, without_quorum: false, link };
                    let full = take_full::take(&settings.client, &settings.target, order, &report);
                    if full.is_err() {
                        // Leftover files of killed processes may occupy the space that the full backup needs. Errors
                        // are ignored: they would occur again with the next full backup.
                        let _ = settings.target.tidy();
                    }
                    full
                };
                self.tasks.spawn(async move { Done::Full(super::in_background("full-backup", take).await) });
            }
            Work::Hash(revision) => {
                self.tasks.spawn(async move {
                    let begun = Instant::now();
                    let hash = match Source::without_timeout(&settings.client).await {
                        Ok(source) => source.hash(revision).await,
                        Err(error) => Err(error),
                    };
                    Done::Hashed(hash, begun.elapsed())
                });
            }
            Work::Prune => {
                let now = judged_at(crate::clock(), Some(self.known), self.now());
                self.tasks.spawn_blocking(move || Done::Pruned(prune(&settings, lineage, now)));
            }
            Work::Reopen => self.watched.reopen(),
            Work::Safe(time, revision) => {
                (self.report)(Event::Safe { time, revision });
                // The last inspection may have found the backup late.
                if !std::mem::replace(&mut self.is_safe, true) {
                    self.monitor.look_now();
                }
            }
        }
    }

    fn asker(&self) -> Asker {
        Asker {
            source: self.source.clone(),
            member: self.settings.member.clone(),
            seen: self.seen,
            known: self.writer.users.version(),
        }
    }

    /// Receives what has happened up to the stop. The second question asks for the leases in the changes that the first has
    /// brought.
    async fn ask_last(&mut self) -> std::result::Result<(), Ended> {
        for _ in 0..2 {
            let question = self.writer.last_question();
            let asked = self.asker().ask(question).await?;
            let revision = asked.copy.as_ref().map_or(asked.answer.revision, |copy| copy.revision);
            self.hear(Done::Asked(Ok(asked)))?;
            while self.writer.lacks(revision) {
                let (whole, leases) = self.watched.next().await?;
                let now = self.now();
                self.writer.revision(&whole, leases, now);
            }
        }
        Ok(())
    }

    /// Stores all changes received so far.
    async fn finish(mut self) -> Result<()> {
        while let Some(work) = self.writer.take_work() {
            if matches!(work, Work::Store(_) | Work::Safe(..)) {
                self.begin(work);
            }
        }
        // A running write must finish before the same job is started again.
        while self.writer.is_storing()
            && let Some(done) = self.tasks.join_next().await
        {
            if let Ok(Done::Stored(_, stored)) = done {
                self.writer.stored(stored.is_ok(), self.now());
                break;
            }
        }
        while self.writer.end(self.now()) {
            while let Some(work) = self.writer.take_work() {
                match work {
                    Work::Store(job) => self.store_now(job).await?,
                    Work::Safe(time, revision) => (self.report)(Event::Safe { time, revision }),
                    _ => {}
                }
            }
        }
        Ok(())
    }

    async fn store_now(&mut self, job: Job) -> Result<()> {
        let target = self.settings.target.clone();
        let is_needed = job.is_needed();
        let stored = super::blocking(move || job.run(&target)).await;
        let is_durable =
            if is_needed { stored.map(|()| true)? } else { self.noted(Task::Upkeep, stored).is_some() };
        self.writer.stored(is_durable, self.now());
        Ok(())
    }
}

fn millis(time: Duration) -> Millis {
    Millis::try_from(time.as_millis()).unwrap_or(Millis::MAX)
}

/// Removes the objects that the retention policy no longer keeps. `lineage` is the writer's own.
fn prune(settings: &Settings, lineage: Lineage, now: Time) -> Result<usize> {
    let read = || Archive::read(&settings.target);
    let archive = read()?;
    // Another writer has begun.
    if archive.catalogue.lineages.last().is_some_and(|newest| newest.lineage > lineage) {
        return Ok(0);
    }
    let mut removed = sweep(&archive, settings.retention, now)?;
    if settings.retention.points.is_some()
        && read()?.without_noted_damage().thin(settings.retention, now)? > 0
    {
        removed += sweep(&read()?, settings.retention, now)?;
    }
    settings.target.tidy()?;
    // Probes the delete permission. Otherwise a missing permission would only be noticed when the first full backup
    // expires.
    settings.target.remove("probes/delete")?;
    Ok(removed)
}

fn sweep(archive: &Archive, retention: Retention, now: Time) -> Result<usize> {
    archive.prune(&archive.pruning(retention, now)?)
}
