//! Runs the backup writer of the product on simulated watches, snapshots and answers.

use std::{
    future::Future,
    pin::{Pin, pin},
    task::{Context, Poll},
    time::Duration,
};

use backup::{
    Archive, Depth, HashRecord, Inspector, Lineage, Retention, Schedule, Target, Time,
    simulated::{self, Answer as RevisionSum, Begin, Feed, Job, Question, Work, Writer},
};
use node::{Caller, SnapshotImage, WatchInput, WatchOutput};
use prost::Message;
use proto::etcdserverpb::{
    HashKvRequest, SnapshotRequest, WatchRequest, WatchResponse, watch_request::RequestUnion,
};
use types::ClusterId;

use super::{BACKUP, newest_of_all, open};
use crate::{
    call::{Answer, Ask, Outcome},
    options::{MILLIS, SECOND},
    world::World,
};

/// The simulator has only one cluster, so the id is arbitrary.
const CLUSTER: ClusterId = ClusterId(7);
/// Full backups are frequent, so that some are taken during faults.
const FULL_EVERY: u64 = 20_000;
const CHECK_EVERY: u64 = 20_000;
const KEPT: Retention = Retention { last: 2, daily: 0, weekly: 0, points: Some(EXACT) };
/// Changes younger than this many milliseconds are all kept. For older changes, one state is kept per interval.
const EXACT: u64 = 10_000;
const STATE_EVERY: u64 = 5_000;
/// Interval at which members send changes.
const GATHERED: Duration = Duration::from_millis(100);
/// Interval at which changes are written, as for a backup in a folder.
const PACE: u64 = SECOND;
/// Interval at which the keeper inspects its target.
const LOOK: u64 = 10 * SECOND;
/// Time after which a keeper gives up on a member that has not proved that its history continues the backup.
const TIMEOUT: u64 = 10 * SECOND;

type Snapshot = Pin<Box<dyn Future<Output = Result<SnapshotImage, node::Error>>>>;

struct Stream {
    machine_index: usize,
    life: u64,
    /// Kept because dropping it would end the stream.
    _input: WatchInput,
    output: WatchOutput,
}

/// One run of the backup process, from start to exit.
pub(super) struct Keeper {
    target: Target,
    lineage: Lineage,
    born: u64,
    ticked: u64,
    looked: u64,
    inspector: Inspector,
    /// See `Work::Full`.
    follows: Option<(i64, i64)>,
    /// The cluster's revision in the last answer.
    heard: i64,
    /// The value of `heard` when the last snapshot was requested.
    reached: i64,
    feed: Feed,
    /// The arguments for `writer`, which starts once the cluster is known to contain the history in the
    /// backup.
    begin: Option<Begin>,
    writer: Option<Writer>,
    stream: Option<Stream>,
    asked: Option<Question>,
    is_hashing: bool,
    snapshot: Option<(usize, u64, Snapshot)>,
    storing: Option<(u64, Job)>,
}

/// The lineage cannot be continued.
pub(super) struct Ended;

fn millis(since: u64, now: u64) -> u64 {
    (now - since) / MILLIS
}

impl Keeper {
    /// Continues after the last stored revision, or begins a new lineage.
    pub(super) fn begin(
        target: &Target,
        revision: i64,
        (ended, repairs): (bool, bool),
        (time, now): (Time, u64),
    ) -> backup::Result<Keeper> {
        let archive = Archive::read(target)?.without_noted_damage();
        let last = archive.catalogue.lineages.last();
        let number = last.map_or(0, |last| last.lineage.number);
        let sums = match last {
            Some(history) if !ended => match simulated::last_sums(&archive, history) {
                Err(backup::Error::Object { .. }) => Vec::new(),
                sums => sums?,
            },
            _ => Vec::new(),
        };
        let goes_on = last.and_then(|history| Some((history, history.newest()?)));
        let goes_on = goes_on.filter(|(_, newest)| !sums.is_empty() && *newest <= revision);
        let schedule = Schedule::Every(FULL_EVERY);
        let begin = match goes_on {
            Some((history, newest)) => Begin {
                lineage: history.lineage,
                next: newest + 1,
                full: history.fulls.last().cloned(),
                repairs,
                state: history.state,
                schedule,
                check_every: CHECK_EVERY,
                time,
            },
            None => Begin {
                lineage: Lineage { number: number + 1, cluster: CLUSTER },
                next: revision + 1,
                full: None,
                repairs,
                state: None,
                schedule,
                check_every: CHECK_EVERY,
                time,
            },
        };
        let sums = if goes_on.is_some() { sums } else { Vec::new() };
        Ok(Keeper {
            target: target.clone(),
            lineage: begin.lineage,
            born: now,
            ticked: now,
            looked: now,
            inspector: simulated::inspector(target),
            follows: None,
            heard: revision,
            reached: revision,
            feed: Feed::new(begin.next, sums),
            begin: Some(begin),
            writer: None,
            stream: None,
            asked: None,
            is_hashing: false,
            snapshot: None,
            storing: None,
        })
    }

    /// A member has exited. Its unanswered calls may or may not have been executed.
    pub(super) fn unanswered(&mut self, now: u64) {
        let now = millis(self.born, now);
        let Some(writer) = &mut self.writer else { return };
        if self.asked.take().is_some() {
            // A missing answer cannot contradict the backup, so there is no error.
            let _ = writer.answered(None, now);
        }
        if std::mem::take(&mut self.is_hashing) {
            writer.hashed(None, 1, now);
        }
    }

    pub(super) fn record(&mut self, ask: &Ask, outcome: &Outcome, time: Time, now: u64) -> Result<(), Ended> {
        let now = millis(self.born, now);
        let Some(writer) = &mut self.writer else { return Ok(()) };
        match (ask, outcome) {
            (Ask::HashKv(request), outcome) => {
                let hash = match outcome {
                    Ok(Answer::HashKv(reply)) => Some(HashRecord {
                        time,
                        revision: request.revision,
                        compacted: reply.compact_revision,
                        hash: reply.hash,
                    }),
                    _ => None,
                };
                if std::mem::take(&mut self.is_hashing) {
                    writer.hashed(hash, 1, now);
                }
            }
            (_, outcome) => {
                let Some(question) = self.asked.take() else { return Ok(()) };
                let answer = outcome.as_ref().ok().map(|answer| RevisionSum {
                    time,
                    revision: answer.revision(),
                    cluster: CLUSTER,
                    next: question.next,
                    leases: Vec::new(),
                    users: None,
                });
                self.heard = answer.as_ref().map_or(self.heard, |answer| answer.revision);
                writer.answered(answer, now).map_err(|_| Ended)?;
            }
        }
        Ok(())
    }

    /// Processes the frames of the watch stream.
    fn hear(&mut self, frames: Vec<Vec<u8>>) -> Result<(), Ended> {
        for frame in frames {
            let Ok(reply) = WatchResponse::decode(&frame[..]) else { return Err(Ended) };
            if reply.canceled {
                self.stream = None;
                if reply.compact_revision != 0 {
                    self.feed.compacted().map_err(|_| Ended)?;
                }
                return Ok(());
            }
            self.feed.hear(reply).map_err(|_| Ended)?;
        }
        Ok(())
    }

    /// Whether the timeout has passed without proof that the cluster continues the stored history. Another
    /// member may still be able to prove it.
    fn is_late(&self, now: u64) -> bool {
        !self.feed.is_proved() && now > self.born + TIMEOUT
    }

    /// Passes new revisions to the writer, once the stream is known to continue the stored history.
    fn advance(&mut self, now: u64) -> Result<(), Ended> {
        if !self.feed.is_proved() {
            return if self.is_late(now) { Err(Ended) } else { Ok(()) };
        }
        if let Some(begin) = self.begin.take() {
            self.writer = Some(Writer::new(begin, millis(self.born, now)));
        }
        let Some(writer) = &mut self.writer else { return Ok(()) };
        while writer.has_room()
            && let Some((whole, leases)) = self.feed.take()
        {
            writer.revision(&whole, leases, millis(self.born, now));
        }
        if now >= self.ticked + PACE {
            self.ticked = now;
            writer.tick(millis(self.born, now));
        }
        if let Some((_, job)) = self.storing.take_if(|(due, _)| now >= *due) {
            writer.stored(job.run(&self.target).is_ok(), millis(self.born, now));
        }
        Ok(())
    }

    /// Inspects the target if that is due. Returns whether the target lacks something that the writer has stored.
    fn finds_loss(&mut self, time: Time, now: u64) -> bool {
        let Some(writer) = self.writer.as_ref().filter(|_| now >= self.looked + LOOK) else { return false };
        self.looked = now;
        let found = self.inspector.answer(Depth::Newest, writer.expected(), time);
        // If this fails, the next inspection retries it.
        let _ = self.inspector.note_damage(&found);
        found.coverage.repair.is_some()
    }

    /// Stores a member's database as a full backup. `None` when the member did not send one.
    fn store_full(&mut self, image: Option<Vec<u8>>, time: Time, now: u64) {
        let full = image.and_then(|file| {
            let order = (self.lineage, self.follows);
            simulated::store_full(&self.target, order, self.reached, time, &open(&file), &file).ok()
        });
        if let Some(writer) = &mut self.writer {
            writer.full(full, millis(self.born, now));
        }
    }

    /// Removes the files that the retention rules no longer need. Returns the number of states to which old changes were
    /// reduced.
    fn prune(&self, time: Time) -> backup::Result<usize> {
        let archive = Archive::read(&self.target)?.without_noted_damage();
        let states = simulated::thin(&archive, Time(time.0 - EXACT), STATE_EVERY, time)?;
        let archive = Archive::read(&self.target)?;
        archive.prune(&archive.pruning(KEPT, time)?)?;
        Ok(states)
    }
}

fn read(image: &SnapshotImage) -> Option<Vec<u8>> {
    let mut file = vec![0; usize::try_from(image.len()).ok()?];
    let read = image.read_at(0, &mut file).ok()?;
    (read == file.len()).then_some(file)
}

impl World {
    /// Processes pending input, and does the work that the writer requests.
    pub(super) fn keep(&mut self) {
        let time = self.backup_time();
        let now = self.now;
        let frames = self.backup_frames();
        let image = self.backup_image();
        let Some(backups) = &mut self.backups else { return };
        let Some(keeper) = &mut backups.keeper else { return };
        if let Some(image) = image {
            keeper.store_full(image, time, now);
        }
        if keeper.hear(frames).and_then(|()| keeper.advance(now)).is_err() {
            // If the writer had already started, the next keeper decides whether the lineage can be
            // continued.
            backups.ended = keeper.writer.is_none() && !keeper.is_late(now);
            backups.keeper = None;
            return self.count("backup broke off");
        }
        if keeper.finds_loss(time, now) {
            (backups.keeper, backups.repairs) = (None, true);
            return self.count("backup repaired");
        }
        while let Some(work) = self.backup_work() {
            self.begin_work(work, time);
        }
        self.watch_for_backup();
    }

    fn backup_keeper(&mut self) -> Option<&mut Keeper> {
        self.backups.as_mut()?.keeper.as_mut()
    }

    fn backup_work(&mut self) -> Option<Work> {
        self.backup_keeper()?.writer.as_mut()?.take_work()
    }

    fn begin_work(&mut self, work: Work, time: Time) {
        let machine_index = self.any_machine();
        let now = self.now;
        match work {
            Work::Ask(question) => {
                if let Some(keeper) = self.backup_keeper() {
                    keeper.asked = Some(question);
                }
                self.ask_for_backup(machine_index, newest_of_all());
            }
            Work::Hash(revision) => {
                if let Some(keeper) = self.backup_keeper() {
                    keeper.is_hashing = true;
                }
                self.ask_for_backup(machine_index, Ask::HashKv(HashKvRequest { revision }));
            }
            Work::Store(job) => {
                let Some(backups) = &mut self.backups else { return };
                let due = now + backups.chance.around(300 * MILLIS);
                if let Some(keeper) = &mut backups.keeper {
                    keeper.storing = Some((due, job));
                }
            }
            Work::Full(follows) => {
                if let Some(keeper) = self.backup_keeper() {
                    (keeper.follows, keeper.reached) = (follows, keeper.heard);
                }
                self.ask_for_snapshot(machine_index, time);
            }
            Work::Prune => {
                // If this fails, it is retried after the next full backup.
                if let Some(Ok(1..)) = self.backup_keeper().map(|keeper| keeper.prune(time)) {
                    self.count("backup reduced");
                }
            }
            Work::Reopen => {
                if let Some(keeper) = self.backup_keeper() {
                    keeper.stream = None;
                }
            }
            Work::Safe(..) => self.count("backup safe"),
        }
    }

    fn ask_for_backup(&mut self, machine_index: Option<usize>, ask: Ask) {
        match machine_index {
            Some(machine_index) => self.call(BACKUP, machine_index, ask),
            None => self.backup_lost(),
        }
    }

    fn ask_for_snapshot(&mut self, machine_index: Option<usize>, time: Time) {
        let now = self.now;
        let life = machine_index
            .and_then(|machine_index| Some((machine_index, self.machines[machine_index].life.as_ref()?)));
        let asked = life.map(|(machine_index, life)| {
            let port = life.port.clone();
            let asked = async move { port.snapshot(Caller::internal(), SnapshotRequest {}).await };
            life.wake();
            let snapshot: Snapshot = Box::pin(asked);
            (machine_index, life.number, snapshot)
        });
        let Some(keeper) = self.backup_keeper() else { return };
        match asked {
            Some(asked) => keeper.snapshot = Some(asked),
            None => keeper.store_full(None, time, now),
        }
    }

    /// Opens a watch stream, if there is none.
    fn watch_for_backup(&mut self) {
        let Some(machine_index) = self.any_machine() else { return };
        let Some(keeper) = self.backups.as_mut().and_then(|backups| backups.keeper.as_mut()) else { return };
        let Some(life) = self.machines[machine_index].life.as_ref().filter(|_| keeper.stream.is_none())
        else {
            return;
        };
        let (input, output) = life.port.open_watch(Caller::internal());
        input.gather(GATHERED);
        input.send(WatchRequest { request_union: Some(RequestUnion::CreateRequest(keeper.feed.open())) });
        keeper.stream = Some(Stream { machine_index, life: life.number, _input: input, output });
        life.wake();
        self.poll(machine_index);
        self.touch(machine_index);
    }

    fn backup_frames(&mut self) -> Vec<Vec<u8>> {
        let mut frames = Vec::new();
        let Some(keeper) = self.backups.as_mut().and_then(|backups| backups.keeper.as_mut()) else {
            return frames;
        };
        let Some(stream) = &mut keeper.stream else { return frames };
        let machine_index = stream.machine_index;
        let life = self.machines[machine_index].life.as_ref().filter(|life| life.number == stream.life);
        let Some(life) = life else {
            keeper.stream = None;
            return frames;
        };
        let waker = life.waker();
        let mut context = Context::from_waker(&waker);
        let has_ended = loop {
            match pin!(stream.output.next()).poll(&mut context) {
                Poll::Ready(Some(Ok(frame))) => frames.push([frame.head(), frame.body()].concat()),
                Poll::Ready(Some(Err(_)) | None) => break true,
                Poll::Pending => break false,
            }
        };
        if has_ended {
            keeper.stream = None;
        }
        life.wake();
        self.poll(machine_index);
        self.touch(machine_index);
        frames
    }

    /// The member's answer to the request for a snapshot. The outer `None` means that it has not arrived.
    fn backup_image(&mut self) -> Option<Option<Vec<u8>>> {
        let keeper = self.backups.as_mut()?.keeper.as_mut()?;
        let (machine_index, number, snapshot) = keeper.snapshot.as_mut()?;
        let machine_index = *machine_index;
        let Some(life) = self.machines[machine_index].life.as_ref().filter(|life| life.number == *number)
        else {
            keeper.snapshot = None;
            return Some(None);
        };
        let waker = life.waker();
        let Poll::Ready(answer) = snapshot.as_mut().poll(&mut Context::from_waker(&waker)) else {
            life.wake();
            self.poll(machine_index);
            self.touch(machine_index);
            return None;
        };
        keeper.snapshot = None;
        Some(answer.ok().and_then(|image| read(&image)))
    }
}
