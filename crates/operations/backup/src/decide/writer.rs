//! The writer of a backup, as a state machine: the caller carries out the work that the writer asks for, and reports
//! the results. This file decides what to ask of the cluster; `storing` decides what to write.

mod storing;
mod work;

use std::collections::VecDeque;

pub use self::work::{Answer, Begin, Millis, Question, Work};
use super::{
    catalogue::{Full, State},
    chain::{Chain, Link},
    coverage::Expected,
    delta::{Builder, HashRecord, Moments},
    follow::Whole,
    fulls::Fulls,
    jobs::Queue,
    leases::Leases,
    names::Lineage,
    retention::Retention,
    schedule::Schedule,
    time::Time,
    users::recorder::Recorder,
};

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
    /// See [`State::keep`].
    keep: Option<Retention>,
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
            keep: None,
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

    /// Records the retention policy in its states.
    pub(crate) fn keeping(self, retention: Retention) -> Writer {
        Writer { keep: Some(retention), ..self }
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

    /// The question of a writer that is stopping. The answer to an earlier one must be dropped.
    pub(crate) fn last_question(&mut self) -> Question {
        Question { next: self.next, leases: self.leases.ask(), with_users: true }
    }

    /// Whether it can receive more changes, and lacks some up to this revision.
    pub(crate) fn lacks(&self, revision: i64) -> bool {
        self.next <= revision && self.has_room()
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
        if users.is_some() && users < self.users.version() {
            return Err("the users of the cluster went back to an earlier state: it was restored".to_owned());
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
}

#[cfg(test)]
mod tests;
