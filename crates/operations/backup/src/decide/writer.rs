//! The writer of a backup, as a state machine: the caller carries out the work that the writer asks for, and reports
//! the results.

use std::{collections::VecDeque, sync::Arc};

use types::ClusterId;

use super::{
    catalogue::{FORMAT, Full, State},
    chain::{Chain, Link},
    coverage::Expected,
    delta::{Builder, HashRecord, Moments},
    follow::Whole,
    fulls::Fulls,
    jobs::{Content, Job, Queue},
    leases::Leases,
    names::{DeltaName, Lineage},
    schedule::Schedule,
    time::{SECOND, Time},
    users::{UsersVersion, recorder::Recorder},
};

/// Milliseconds of a monotonic clock.
pub type Millis = u64;

/// Maximum size of the changes that wait in memory for a slow target. When it is reached, the watch pauses.
const WAITING_BYTES_MAX: usize = 32 << 20;
/// Interval at which the progress of the backup is recorded while nothing changes.
pub(crate) const STATE_EVERY: Millis = 10_000;
/// Interval at which the version of users is read even if the cluster seems idle. Each read adds an entry to the
/// cluster's raft log.
const USERS_EVERY: Millis = 10_000;
/// A watch that has been behind for this long is reopened at another member.
const STALLED: Millis = 10_000;
/// The pause after a hash is at least this many times as long as the hash took, so that hashing does not slow members
/// down.
const HASH_SHARE: Millis = 20;

/// The state with which a writer begins.
#[derive(Clone, Debug)]
pub struct Begin {
    /// The lineage that it continues or begins.
    pub lineage: Lineage,
    /// The first revision that it will receive.
    pub next: i64,
    /// The last full backup of the lineage before `next`.
    pub full: Option<Full>,
    /// Whether to take a full backup immediately, because objects were lost, or are encrypted to other keys.
    pub repairs: bool,
    /// The progress that the previous writer recorded last.
    pub state: Option<State>,
    /// When full backups are taken.
    pub schedule: Schedule,
    /// How often a member's hash is recorded, which requires the member to read all keys.
    pub check_every: Millis,
    /// The current time.
    pub time: Time,
}

/// Work for the caller. Items must be started in the order in which they are returned, and may run in parallel.
#[derive(Debug)]
pub enum Work {
    /// Ask the cluster for its state.
    Ask(Question),
    /// Write an object. No other object may be written until this write has finished.
    Store(Job),
    /// Take a full backup, with this value for [`Seal::follows`](crate::Seal::follows).
    Full(Option<(i64, i64)>),
    /// Have a member hash all changes up to a revision.
    Hash(i64),
    /// Remove the objects that the retention policy does not keep.
    Prune,
    /// Reopen the watch at another member, because the current member is not sending anything.
    Reopen,
    /// Reports that the cluster's state at this time and revision is now stored.
    Safe(Time, i64),
}

/// A request for the state of the cluster.
#[derive(Clone, Debug)]
pub struct Question {
    /// The first revision that had not been received when the question was asked.
    pub next: i64,
    /// Leases whose TTL is needed.
    pub leases: Vec<i64>,
    /// Whether the version of users must be read even if the cluster seems idle.
    pub with_users: bool,
}

/// The state of the cluster.
#[derive(Clone, Debug)]
pub struct Answer {
    /// A time taken after the answer arrived, so the revision existed at that time.
    pub time: Time,
    /// Its newest revision, from a linearizable read.
    pub revision: i64,
    /// The id of the cluster.
    pub cluster: ClusterId,
    /// Copied from the question.
    pub next: i64,
    /// Leases with their granted TTL in seconds.
    pub leases: Vec<(i64, i64)>,
    /// The version of users. It is read after the revision, so it reflects every change to users before that revision.
    pub users: Option<UsersVersion>,
}

/// See the module.
#[derive(Debug)]
pub struct Writer {
    lineage: Lineage,
    schedule: Schedule,
    check_every: Millis,
    /// The first revision that this writer receives.
    begins: i64,
    /// The first revision that has not been received.
    next: i64,
    /// See [`State::since`]; `None` before the first full backup.
    since: Option<i64>,
    /// The last revision that is durable.
    stored: i64,
    open: Builder,
    /// The buffer of a stored delta, reused for the next delta: allocating new pages costs more than filling them.
    spare: Builder,
    queue: Queue,
    is_storing: bool,
    /// Times that are not stored yet. The last one may belong to a revision that has not been received.
    moments: VecDeque<Moments>,
    is_asking: bool,
    /// Whether the next answer is followed by a write.
    is_write_due: bool,
    /// The revision of the last answer, if the changes up to it have not arrived yet.
    awaited: Option<i64>,
    /// When the cluster answered last.
    heard: Time,
    fulls: Fulls,
    is_hashing: bool,
    hash_due: Millis,
    leases: Leases,
    /// `None` if the backup is encrypted, and the cluster has no secret to mask hashes with.
    chain: Option<Chain>,
    /// See [`State::writer`].
    lease: Option<i64>,
    /// The state that was recorded last.
    noted: Option<State>,
    pub(crate) users: Recorder,
    users_due: Millis,
    state_due: Millis,
    /// When the watch last made progress, or was up to date.
    moved: Millis,
    work: VecDeque<Work>,
}

impl Writer {
    /// Creates a writer. `now` is the time of a monotonic clock.
    #[must_use]
    pub fn new(begin: Begin, now: Millis) -> Writer {
        let Begin { lineage, next, full, repairs, state, schedule, check_every, time } = begin;
        let seen = |state: State| Moments { from: state.time, until: state.time, revision: state.revision };
        // If the previous writer has not reached the full backup, changes before that backup may be missing.
        let since = full.as_ref().map(|full| {
            let reached = state.filter(|state| state.revision >= full.revision());
            reached.and_then(|state| state.since).unwrap_or(full.revision())
        });
        Writer {
            lineage,
            schedule,
            check_every,
            begins: next,
            next,
            since,
            stored: next - 1,
            spare: Builder::default(),
            open: Builder::default(),
            queue: Queue::default(),
            is_storing: false,
            moments: state.filter(|state| state.revision == next - 1).map(seen).into_iter().collect(),
            is_asking: false,
            is_write_due: false,
            awaited: None,
            heard: time,
            users: Recorder::new(full.as_ref(), state),
            fulls: Fulls::new(full, repairs, now),
            is_hashing: false,
            hash_due: now + check_every,
            leases: Leases::default(),
            chain: Some(Chain::new(next, None, None)),
            lease: None,
            noted: state,
            users_due: now,
            state_due: now,
            moved: now,
            work: VecDeque::new(),
        }
    }

    /// Continues what earlier writers have stored: their chain, and `grown` bytes of changes since the last full backup.
    /// `lease` is that of the writer's lock.
    pub(crate) fn resuming(mut self, chain: Option<Chain>, grown: u64, lease: Option<i64>) -> Writer {
        self.fulls.grow(usize::try_from(grown).unwrap_or(usize::MAX));
        Writer { chain, lease, ..self }
    }

    /// Asks for the TTL of leases that earlier writers may not have recorded.
    pub(crate) fn add_leases(&mut self, ids: Vec<i64>) {
        self.leases.add(ids);
    }

    /// See [`Seal::link`](crate::Seal::link).
    pub(crate) fn link(&self) -> Option<Link> {
        self.chain.as_ref().map(Chain::link)
    }

    /// The next piece of work, if there is one.
    pub fn take_work(&mut self) -> Option<Work> {
        self.work.pop_front()
    }

    /// The data that the target must hold by now; `None` before the first full backup.
    #[must_use]
    pub fn expected(&self) -> Option<Expected> {
        let full = self.fulls.founded()?;
        let revision = self.stored.max(full.revision());
        Some(Expected {
            lineage: self.lineage,
            revision,
            full: (full.revision(), full.time()),
            users: self.users.expected(),
        })
    }

    /// Whether the writer can receive more changes.
    #[must_use]
    pub fn has_room(&self) -> bool {
        self.open.len() < WAITING_BYTES_MAX
    }

    /// Adds a revision, and the leases in its rows.
    pub fn revision(&mut self, (revision, rows): &Whole, leases: Vec<i64>, now: Millis) {
        match &mut self.chain {
            Some(chain) => chain.add(&mut self.open, *revision, rows),
            None => self.open.revision(*revision, rows),
        }
        self.next = revision + 1;
        self.leases.add(leases);
        self.moved = now;
        // When its buffer is full, the writer receives no more changes until it has stored the open delta.
        let has_room = self.has_room();
        if self.awaited.take_if(|awaited| *awaited <= *revision || !has_room).is_some() {
            self.close(now);
            self.store();
        }
    }

    /// Must be called at the interval at which the target accepts writes.
    pub fn tick(&mut self, now: Millis) {
        if self.is_asking || self.awaited.take().is_some() {
            // The answer, and the changes up to it, can be slow to arrive. What was already received is stored without
            // waiting.
            self.close(now);
            self.store();
        }
        self.is_write_due = true;
        self.mark(now);
    }

    /// Asks for the cluster's revision, so that the next write has this time too. Must be called between ticks that are
    /// more than a second apart.
    pub fn mark(&mut self, now: Millis) {
        if !self.is_asking {
            self.ask(now);
        }
    }

    fn ask(&mut self, now: Millis) {
        self.is_asking = true;
        let leases = self.leases.ask();
        let with_users = now >= self.users_due;
        if with_users {
            self.users_due = now + USERS_EVERY;
        }
        self.work.push_back(Work::Ask(Question { next: self.next, leases, with_users }));
    }

    /// Processes the answer of the cluster; `None` if there was none.
    ///
    /// # Errors
    /// Explains why further changes do not belong to this lineage.
    pub fn answered(&mut self, answer: Option<Answer>, now: Millis) -> Result<(), String> {
        self.is_asking = false;
        let is_write_due = std::mem::take(&mut self.is_write_due);
        let Some(Answer { time, revision, cluster, next, leases, users }) = answer else {
            // Without a quorum there are no answers, but received changes must still be stored.
            if is_write_due {
                self.close(now);
                self.store();
            }
            return Ok(());
        };
        if cluster != self.lineage.cluster || revision < next - 1 {
            return Err(format!(
                "cluster {:x} at revision {revision} has replaced cluster {:x} at revision {}",
                cluster.0,
                self.lineage.cluster.0,
                next - 1
            ));
        }
        self.heard = time;
        match self.moments.back_mut() {
            Some(last) if last.revision == revision => last.until = time,
            _ => self.moments.push_back(Moments { from: time, until: time, revision }),
        }
        if revision < self.next || !self.has_room() {
            self.moved = now;
        } else if now > self.moved + STALLED {
            self.work.push_back(Work::Reopen);
            self.moved = now;
        }
        self.leases.answered();
        leases.into_iter().filter(|(_, ttl)| *ttl > 0).for_each(|(id, ttl)| self.open.lease(id, ttl));

        if self.leases.take_overflow() {
            self.fulls.want();
        }
        if let Some(users) = users
            && self.users.hear(users, revision, time, &mut self.open)
        {
            self.fulls.want_users(users);
        }
        if self.leases.is_behind() {
            self.ask(now);
        }
        if self.fulls.begin(&self.schedule, time, now) {
            let follows = self.since.map(|since| (since, self.stored));
            self.work.push_back(Work::Full(follows));
        }
        if !self.is_hashing && now >= self.hash_due && self.next > self.begins {
            self.is_hashing = true;
            self.work.push_back(Work::Hash(self.next - 1));
        }
        if !is_write_due {
            return Ok(());
        }
        if revision >= self.next && self.has_room() {
            // The watch delivers changes slightly after the answer. Waiting for them lets them be stored together with
            // the time of this answer.
            self.awaited = Some(revision);
            return Ok(());
        }
        self.close(now);
        self.store();
        Ok(())
    }

    /// Must be called when a write has finished. A delta that is not durable is retried after the next tick.
    pub fn stored(&mut self, is_durable: bool, now: Millis) {
        self.is_storing = false;
        if !is_durable {
            if self.queue.give_up() {
                self.store();
            }
            return;
        }
        if let Some(Content::Delta { name, delta, safe }) = self.queue.done() {
            self.stored = name.last;
            self.users.stored();
            self.spare = Arc::into_inner(delta).map(Builder::emptied).unwrap_or_default();
            if let Some((time, revision)) = safe {
                self.report_safe(time, revision);
                // Records the progress. Without that record, the loss of this delta could not be detected.
                self.note_state(Moments { from: time, until: time, revision }, now);
            }
        }
        self.store();
    }

    /// Must be called when a full backup has ended, with `None` if it failed.
    pub fn full(&mut self, full: Option<Full>, now: Millis) {
        if full.is_some() {
            self.work.push_back(Work::Prune);
        }
        self.fulls.end(full, self.begins - 1, now);
        self.since = self.since.or(self.fulls.founded().map(Full::revision));
    }

    /// Must be called when a member has computed a hash, or has failed. `took` is the duration.
    pub fn hashed(&mut self, hash: Option<HashRecord>, took: Millis, now: Millis) {
        self.is_hashing = false;
        self.hash_due = now + self.check_every.max(took * HASH_SHARE);
        hash.into_iter().for_each(|hash| self.open.hash(hash));
    }

    fn report_safe(&mut self, time: Time, revision: i64) {
        if self.fulls.founded().is_some() {
            self.work.push_back(Work::Safe(time, revision));
        }
    }

    /// Queues the open delta, unless it is empty or other jobs are waiting.
    fn close(&mut self, now: Millis) {
        if !self.queue.is_empty() {
            return;
        }
        let come = self.next - 1;
        self.users.record(come, &mut self.open);
        if self.open.is_empty() {
            let Some(last) = self.moments.back().filter(|last| last.revision <= come).copied() else {
                return;
            };
            // If the state cannot be replaced, a delta without changes shows that the backup is up to date.
            if !self.queue.is_append_only() || now < self.state_due {
                self.report_safe(last.until, last.revision);
                if now >= self.state_due {
                    self.note_state(last, now);
                }
                return;
            }
        }
        let mut safe = None;
        while let Some(moments) = self.moments.pop_front_if(|moments| moments.revision <= come) {
            self.open.moments(moments);
            safe = Some((moments.until, moments.revision));
        }
        if let Some(chain) = &mut self.chain {
            chain.close(&mut self.open);
        }
        let delta = std::mem::replace(&mut self.open, std::mem::take(&mut self.spare));
        let (first, last) = delta.span.unwrap_or((come + 1, come));
        let mut time = delta.time.unwrap_or(self.heard);
        // The first delta repeats the last time of the writer before. After a rollback, it would get the name of the
        // other history's first delta, and replace that in a copy of the backup.
        if let Some(lease) = self.lease.filter(|_| first == self.begins) {
            time = Time(time.0.saturating_sub(u64::from(crc32c::crc32c(&lease.to_le_bytes())) % SECOND));
        }
        self.fulls.grow(delta.len());
        let name = DeltaName { lineage: self.lineage, first, last, time, is_thinned: false };
        self.users.closed(name);
        self.queue.push(Content::Delta { name, delta: Arc::new(delta), safe });
    }

    fn note_state(&mut self, at: Moments, now: Millis) {
        self.state_due = now + STATE_EVERY;
        let state = State {
            format: FORMAT,
            time: at.until,
            revision: at.revision,
            since: self.since,
            writer: self.lease,
            // The target adds the recipients.
            ..State::default()
        };
        self.push_state(self.users.note(state));
    }

    fn push_state(&mut self, state: State) {
        self.noted = Some(state);
        self.queue.push(Content::State { lineage: self.lineage, state });
    }

    /// Starts the first job, unless one is running.
    fn store(&mut self) {
        if !self.is_storing
            && let Some(job) = self.queue.first()
        {
            self.is_storing = true;
            self.work.push_back(Work::Store(Job(job.clone())));
        }
    }

    /// Whether a write is running.
    #[must_use]
    pub fn is_storing(&self) -> bool {
        self.is_storing
    }

    /// Stores the remaining changes and the progress, when no more changes will follow. Call this again after each
    /// write finishes, until it returns `false`.
    pub fn end(&mut self, now: Millis) -> bool {
        if self.queue.is_empty() {
            let last = self.moments.iter().rev().find(|moments| moments.revision < self.next).copied();
            self.close(now);
            last.into_iter().for_each(|last| self.note_state(last, now));
            self.moments.clear();
        }
        // Spares the next writer the wait for silence.
        let is_last = |state: &State| self.queue.is_empty() && !state.ended && state.writer == self.lease;
        if let Some(state) = self.noted.filter(is_last) {
            self.push_state(State { ended: true, ..state });
        }
        self.store();
        self.is_storing
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::Row;

    const LINEAGE: Lineage = Lineage { number: 1, cluster: ClusterId(1) };

    /// A writer that has asked for the state of the cluster. It begins with revision 5.
    fn writer() -> Writer {
        let begin = Begin {
            lineage: LINEAGE,
            next: 5,
            full: None,
            repairs: false,
            state: None,
            schedule: Schedule::Every(1),
            check_every: 1000,
            time: Time(0),
        };
        let mut writer = Writer::new(begin, 0);
        writer.tick(0);
        assert!(matches!(writer.take_work(), Some(Work::Ask(_))));
        writer
    }

    fn receive(writer: &mut Writer, revision: i64, now: Millis) {
        writer.revision(&(revision, vec![Row { tombstone: true, row: vec![1] }]), Vec::new(), now);
    }

    fn answer(revision: i64) -> Option<Answer> {
        let time = Time(7);
        let cluster = LINEAGE.cluster;
        Some(Answer { time, revision, cluster, next: 5, leases: Vec::new(), users: None })
    }

    fn stores(writer: &mut Writer) -> bool {
        std::iter::from_fn(|| writer.take_work()).any(|work| matches!(work, Work::Store(_)))
    }

    #[test]
    fn changes_that_come_after_the_answer_are_stored_with_its_time() {
        let mut writer = writer();
        receive(&mut writer, 5, 1);
        writer.answered(answer(6), 1).unwrap();
        assert!(matches!(writer.take_work(), Some(Work::Full(None))));
        assert!(writer.take_work().is_none(), "revision 6 is missing");
        receive(&mut writer, 6, 2);
        let Some(Work::Store(Job(Content::Delta { name, safe, .. }))) = writer.take_work() else {
            panic!("nothing")
        };
        assert_eq!((name.first, name.last, safe), (5, 6, Some((Time(7), 6))));
        writer.stored(true, 3);
        let Some(Work::Store(Job(Content::State { state, .. }))) = writer.take_work() else {
            panic!("no progress")
        };
        assert_eq!((state.time, state.revision), (Time(7), 6));
        writer.stored(true, 3);

        writer.tick(4);
        receive(&mut writer, 7, 5);
        writer.answered(answer(9), 5).unwrap();
        writer.tick(1004);
        assert!(stores(&mut writer), "revision 7 does not wait any longer");
    }

    #[test]
    fn a_writer_without_room_does_not_wait_for_more_changes() {
        let mut writer = writer();
        writer.answered(answer(9), 1).unwrap();
        receive(&mut writer, 5, 2);
        assert!(!stores(&mut writer));
        let large = Row { tombstone: false, row: vec![0; WAITING_BYTES_MAX] };
        writer.revision(&(6, vec![large]), Vec::new(), 3);
        assert!(stores(&mut writer) && writer.has_room());
    }

    #[test]
    fn only_a_watch_that_stays_behind_is_reopened() {
        for (revision, now, is_reopened) in
            [(5, STALLED + 1, true), (5, STALLED, false), (4, STALLED + 1, false)]
        {
            let mut writer = writer();
            writer.answered(answer(revision), now).unwrap();
            let reopens = std::iter::from_fn(|| writer.take_work()).any(|work| matches!(work, Work::Reopen));
            assert_eq!(reopens, is_reopened, "revision {revision} after {now} ms");
        }
    }

    /// Lets a second pass, at the end of which the cluster has this revision. Returns the jobs that were run.
    fn pass(writer: &mut Writer, second: u64, revision: i64, stores: fn(&Content) -> bool) -> Vec<Content> {
        let now = second * 1000;
        (writer.next..=revision).for_each(|revision| receive(writer, revision, now));
        if second.is_multiple_of(10) {
            writer.tick(now);
        } else {
            writer.mark(now);
        }
        let answer = answer(revision).map(|answer| Answer { time: Time(now), ..answer });
        writer.answered(answer, now).unwrap();
        let mut jobs = Vec::new();
        while let Some(work) = writer.take_work() {
            if let Work::Store(Job(job)) = work {
                writer.stored(stores(&job), now);
                jobs.push(job);
            }
        }
        jobs
    }

    fn moments_in(job: &Content) -> Vec<(u64, i64)> {
        let Content::Delta { delta, .. } = job else { return Vec::new() };
        let file = delta.finish();
        let moments = |record| match record {
            crate::Record::Moments(Moments { until, revision, .. }) => Some((until.0 / 1000, revision)),
            _ => None,
        };
        crate::read_delta(&file).unwrap().into_iter().filter_map(moments).collect()
    }

    #[test]
    fn one_write_has_a_time_for_each_second() {
        let mut writer = writer();
        pass(&mut writer, 0, 5, |_| true);
        for second in 1..10 {
            assert!(pass(&mut writer, second, 5 + second as i64, |_| true).is_empty());
        }
        let jobs = pass(&mut writer, 10, 15, |_| true);
        assert_eq!(moments_in(&jobs[0]), Vec::from_iter((0..=10).zip(5..=15)));
    }

    #[test]
    fn a_state_that_cannot_be_replaced_holds_up_neither_changes_nor_times() {
        let mut writer = writer();
        let mut names = std::collections::BTreeSet::new();
        let mut newest = (0, 0);
        // The cluster is idle in the second half.
        for second in 0..=2000 {
            let revision = 5 + second.min(1000) as i64;
            for job in pass(&mut writer, second, revision, |job| !matches!(job, Content::State { .. })) {
                newest = moments_in(&job).into_iter().fold(newest, Ord::max);
                match job {
                    Content::Delta { name, .. } => assert!(names.insert(name), "{name:?} is replaced"),
                    Content::Joined { .. } => panic!("its parts could not be removed"),
                    Content::State { .. } => {}
                }
            }
            assert!(newest.0 + 10 >= second, "at {second}, the backup ends at {newest:?}");
        }
        assert_eq!(newest, (2000, 1005));
    }

    #[test]
    fn a_burst_of_leases_does_not_wait_for_ticks() {
        let mut writer = writer();
        writer.add_leases((1..=120_000).collect());
        let mut asked = 0;
        loop {
            writer.answered(answer(4), 1).unwrap();
            let question = |work| if let Work::Ask(question) = work { Some(question) } else { None };
            let Some(question) = std::iter::from_fn(|| writer.take_work()).find_map(question) else { break };
            assert!(!question.leases.is_empty());
            asked += question.leases.len();
        }
        assert_eq!(asked, 120_000);
    }

    #[test]
    fn received_changes_are_stored_without_a_quorum() {
        let mut writer = writer();
        receive(&mut writer, 5, 1);
        writer.answered(None, 5000).unwrap();
        assert!(matches!(writer.take_work(), Some(Work::Store(_))));
    }
}
