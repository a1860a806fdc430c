//! Keeps a flood of one user from delaying the others (`docs/quota.md`).
//!
//! The core and the log serve requests in the order of their arrival. So while several users are active, each has only a
//! limited amount of work there, and the rest waits here, in the user's own queue. Long replies and events take turns
//! with the other connections of their thread. A member with one user runs without any of this.

use std::{
    cell::{Cell, RefCell},
    collections::HashMap,
    hash::{BuildHasher, RandomState},
    rc::{Rc, Weak},
    sync::{
        Arc,
        atomic::{AtomicU64, Ordering::Relaxed},
    },
    time::Duration,
};

use serve::BytePacer;
use tokio::{
    sync::{OwnedSemaphorePermit, Semaphore},
    time::{Instant, timeout},
};

use crate::errors::Reason;

/// How long the queues stay in force after calls of two users.
const CONTENTION_SECONDS: u64 = 60;
/// How many bytes of writes, and of lists, a user may have in the member, for each network thread. A larger request runs alone.
const IN_FLIGHT_BYTES_MAX: u32 = 1 << 20;
/// The least that a request counts.
const REQUEST_BYTES_MIN: u32 = 4 << 10;
/// How many bytes of long replies a user gets before the thread looks at its other connections.
const BYTES_PER_POLL: u32 = 64 << 10;
/// What a watch response counts besides its bytes, and what the creation of a watcher counts.
pub(crate) const WATCH_RESPONSE_BYTES: usize = 512;
pub(crate) const WATCH_CREATION_BYTES: usize = 4 << 10;
/// A request that has waited for this long is refused.
const QUEUE_TIMEOUT: Duration = Duration::from_secs(5);

/// Whether several users are active. All threads of a member share it, and write it at most once a second.
pub(crate) struct Contention {
    started: Instant,
    hasher: RandomState,
    /// The hash of a recent caller's name; 0 before the first call.
    last_user: AtomicU64,
    /// In seconds since `started`.
    until: AtomicU64,
}

impl Contention {
    pub(crate) fn new() -> Contention {
        let hasher = RandomState::new();
        Contention { started: Instant::now(), hasher, last_user: 0.into(), until: 0.into() }
    }

    fn seconds(&self, now: Instant) -> u64 {
        now.saturating_duration_since(self.started).as_secs()
    }

    fn note_call(&self, user: u64, now: Instant) {
        if self.last_user.load(Relaxed) == user {
            return;
        }
        let now = self.seconds(now);
        if self.until.load(Relaxed) < now + CONTENTION_SECONDS && self.last_user.swap(user, Relaxed) != 0 {
            self.until.store(now + CONTENTION_SECONDS, Relaxed);
        }
    }

    fn is_on(&self, now: Instant) -> bool {
        let until = self.until.load(Relaxed);
        until != 0 && self.seconds(now) < until
    }
}

/// The queues of one network thread, by user. A queue ends with the last connection that has used it.
pub(crate) struct Queues {
    contention: Arc<Contention>,
    by_user: RefCell<HashMap<String, Weak<Queue>>>,
}

impl Queues {
    pub(crate) fn new(contention: Arc<Contention>) -> Queues {
        Queues { contention, by_user: RefCell::default() }
    }

    pub(crate) fn of(&self, user: String) -> Rc<Queue> {
        let by_user = &mut *self.by_user.borrow_mut();
        if let Some(queue) = by_user.get(&user).and_then(Weak::upgrade) {
            return queue;
        }
        if by_user.len() == by_user.capacity() {
            by_user.retain(|_, queue| queue.strong_count() > 0);
        }
        let queue = Rc::new(Queue {
            contention: Arc::clone(&self.contention),
            user: self.contention.hasher.hash_one(&user),
            writes: Arc::new(Semaphore::new(IN_FLIGHT_BYTES_MAX as usize)),
            lists: Arc::new(Semaphore::new(IN_FLIGHT_BYTES_MAX as usize)),
            last_list_bytes: Cell::new(0),
            pacer: BytePacer::new(BYTES_PER_POLL),
        });
        by_user.insert(user, Rc::downgrade(&queue));
        queue
    }
}

/// The waiting work of one user on one network thread.
pub(crate) struct Queue {
    contention: Arc<Contention>,
    /// The hash of the name.
    user: u64,
    writes: Arc<Semaphore>,
    lists: Arc<Semaphore>,
    /// The size of a list is not known beforehand, so it counts as much as the previous one.
    last_list_bytes: Cell<usize>,
    pacer: BytePacer,
}

/// Lets a request go to the member. It must be dropped when the member has answered: it must not wait for a client.
pub(crate) type Permit = OwnedSemaphorePermit;

impl Queue {
    /// Must be called for each call of the user.
    pub(crate) fn note_call(&self, now: Instant) {
        self.contention.note_call(self.user, now);
    }

    /// Whether requests and replies must wait here.
    pub(crate) fn is_in_force(&self, now: Instant) -> bool {
        self.contention.is_on(now)
    }

    /// Waits until a write of this size may go to the member.
    ///
    /// # Errors
    /// `TooManyRequests`.
    pub(crate) async fn write_permit(&self, bytes: usize) -> Result<Permit, Reason> {
        permit(&self.writes, bytes).await
    }

    /// Waits until a list may go to the member.
    ///
    /// # Errors
    /// `TooManyRequests`.
    pub(crate) async fn list_permit(&self) -> Result<Permit, Reason> {
        permit(&self.lists, self.last_list_bytes.get()).await
    }

    /// The member has answered a list with this many bytes.
    pub(crate) fn listed(&self, bytes: usize) {
        self.last_list_bytes.set(bytes);
    }

    /// Waits until this many more bytes of a long reply may be sent.
    pub(crate) async fn pace(&self, bytes: usize) {
        self.pacer.wait(bytes).await;
    }
}

async fn permit(in_flight: &Arc<Semaphore>, bytes: usize) -> Result<Permit, Reason> {
    let counted = u32::try_from(bytes).unwrap_or(u32::MAX).clamp(REQUEST_BYTES_MIN, IN_FLIGHT_BYTES_MAX);
    if let Ok(permit) = Arc::clone(in_flight).try_acquire_many_owned(counted) {
        return Ok(permit);
    }
    let waited = timeout(QUEUE_TIMEOUT, Arc::clone(in_flight).acquire_many_owned(counted)).await;
    waited.ok().and_then(Result::ok).ok_or(Reason::TooManyRequests)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn queues_are_in_force_only_while_several_users_call() {
        let queues = Queues::new(Arc::new(Contention::new()));
        let at = |seconds| queues.contention.started + Duration::from_secs(seconds);
        let busy = queues.of("busy".into());
        let rare = queues.of("rare".into());
        let mut in_force = Vec::new();
        for second in 0..400 {
            if [100, 150, 200].contains(&second) {
                rare.note_call(at(second));
            }
            busy.note_call(at(second));
            in_force.extend(busy.is_in_force(at(second)).then_some(second));
        }
        assert_eq!((in_force[0], in_force[130]), (100, 230));
        assert!(in_force.last() < Some(&300), "{in_force:?}");
    }

    #[test]
    fn queues_end_with_their_connections() {
        let queues = Queues::new(Arc::new(Contention::new()));
        let kept = queues.of("kept".into());
        (0..10_000).for_each(|number| drop(queues.of(number.to_string())));
        assert!(queues.by_user.borrow().len() < 100);
        assert!(Rc::ptr_eq(&kept, &queues.of("kept".into())));
    }
}
