//! Checks the members of a pool in the background. [`Roster`] decides when to check and how to act on the results.

use std::{
    sync::{
        Arc, Mutex, MutexGuard, PoisonError,
        atomic::{AtomicBool, Ordering},
    },
    time::Duration,
};

use tokio::{
    task::AbortHandle,
    time::{Instant, sleep},
};

use super::{check::check, pool::Member};
use crate::decide::health::{CHECK_INTERVAL, Health, Roster};

/// The health of the members, and the tasks that check it. Dropping the monitor stops the tasks.
#[derive(Debug)]
pub(super) struct Monitor {
    shared: Arc<Shared>,
    tasks: Mutex<Vec<AbortHandle>>,
}

#[derive(Debug)]
struct Shared {
    begun: Instant,
    roster: Mutex<Roster>,
    /// Whether members without calls are checked too.
    checks_all: AtomicBool,
}

impl Monitor {
    pub(super) fn new(members: usize) -> Monitor {
        let roster = Mutex::new(Roster::new(members));
        let shared = Shared { begun: Instant::now(), roster, checks_all: AtomicBool::new(false) };
        Monitor { shared: Arc::new(shared), tasks: Mutex::default() }
    }

    /// Starts the tasks unless they are running. They may need a restart, because a client can outlive the runtime that
    /// ran them.
    pub(super) fn start(&self, members: &[Arc<Member>]) {
        let mut tasks = self.tasks.lock().unwrap_or_else(PoisonError::into_inner);
        if tasks.iter().all(AbortHandle::is_finished) {
            let spawn = |(at, member)| tokio::spawn(run(Arc::clone(&self.shared), at, Arc::clone(member)));
            *tasks = members.iter().enumerate().map(spawn).map(|task| task.abort_handle()).collect();
        }
    }

    /// From now on, checks all members all the time.
    pub(super) fn check_all(&self) {
        self.shared.checks_all.store(true, Ordering::Relaxed);
    }

    /// Moves the best members to the front, and returns how many there are. The sort is stable.
    pub(super) fn sort(&self, members: &mut [usize]) -> usize {
        let (roster, now) = self.shared.roster();
        let rank = |at: &usize| roster.health(*at, now).rank();
        members.sort_by_key(rank);
        members.iter().take_while(|at| Some(rank(at)) == members.first().map(rank)).count()
    }

    pub(super) fn note_call(&self, member: usize) {
        let (mut roster, now) = self.shared.roster();
        roster.note_call(member, now);
    }

    pub(super) fn note(&self, member: usize, health: Health) {
        let (mut roster, now) = self.shared.roster();
        roster.note(member, health, now);
    }
}

impl Drop for Monitor {
    fn drop(&mut self) {
        self.tasks.get_mut().unwrap_or_else(PoisonError::into_inner).iter().for_each(AbortHandle::abort);
    }
}

impl Shared {
    /// The roster, and the current time on its clock.
    fn roster(&self) -> (MutexGuard<'_, Roster>, Duration) {
        (self.roster.lock().unwrap_or_else(PoisonError::into_inner), self.begun.elapsed())
    }

    fn is_due(&self, at: usize, member: &Member) -> bool {
        let (has_calls, has_streams) = member.activity();
        let (mut roster, now) = self.roster();
        if has_calls || self.checks_all.load(Ordering::Relaxed) {
            roster.note_call(at, now);
        }
        if has_streams {
            roster.note_stream(at, now);
        }
        roster.is_due(at, now)
    }
}

async fn run(shared: Arc<Shared>, at: usize, member: Arc<Member>) {
    loop {
        sleep(CHECK_INTERVAL).await;
        if !shared.is_due(at, &member) {
            continue;
        }
        let health = check(&member).await.unwrap_or_default();
        let must_leave = {
            let (mut roster, now) = shared.roster();
            roster.note(at, health, now);
            roster.must_leave(at, now)
        };
        // An idle connection that works is kept for the next check.
        if must_leave && (health == Health::Silent || member.activity() != (false, false)) {
            member.disconnect();
        }
    }
}
