//! Limits how many sockets or threads one user, and all users together, can occupy.

use std::{
    collections::HashMap,
    sync::{Arc, Mutex, Weak},
    time::Duration,
};

use kube_access::MASTERS;
use kube_model::{
    status::{Result, Status},
    user::User,
};
use os::IgnorePoison;
use tokio::{
    sync::{OwnedSemaphorePermit, Semaphore},
    time::timeout,
};

#[derive(Debug)]
pub(crate) struct Slots {
    /// What is counted, for the refusal.
    what: &'static str,
    per_user: usize,
    all: Arc<Semaphore>,
    users: Mutex<HashMap<String, Weak<Semaphore>>>,
}

/// Is given back when it is dropped.
#[derive(Debug)]
pub(crate) struct Slot {
    _own: OwnedSemaphorePermit,
    _shared: Option<OwnedSemaphorePermit>,
}

impl Slots {
    /// One user gets a quarter of `total`.
    pub(super) fn new(what: &'static str, total: usize) -> Slots {
        Slots { what, per_user: total / 4, all: Arc::new(Semaphore::new(total)), users: Mutex::default() }
    }

    /// Administrators do not compete with other users.
    ///
    /// # Errors
    /// `TooManyRequests` if no slot becomes free within `patience`.
    pub(crate) async fn take(&self, user: &User, patience: Duration) -> Result<Slot> {
        let taken = async {
            let own = self.of(&user.name).acquire_owned().await.ok()?;
            let is_exempt = user.groups.iter().any(|group| group == MASTERS);
            let shared =
                if is_exempt { None } else { Some(Arc::clone(&self.all).acquire_owned().await.ok()?) };
            Some(Slot { _own: own, _shared: shared })
        };
        timeout(patience, taken).await.ok().flatten().ok_or_else(|| {
            let Slots { what, per_user, .. } = self;
            let message =
                format!("Too many requests: too many {what} at once; one user may have {per_user}.");
            Status { message, ..Status::too_many_requests() }
        })
    }

    fn of(&self, user: &str) -> Arc<Semaphore> {
        let mut users = self.users.lock().ignore_poison();
        users.get(user).and_then(Weak::upgrade).unwrap_or_else(|| {
            if users.len() == users.capacity() {
                users.retain(|_, slots| slots.strong_count() > 0);
            }
            let slots = Arc::new(Semaphore::new(self.per_user));
            users.insert(user.to_owned(), Arc::downgrade(&slots));
            slots
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn a_user_leaves_room_for_others_and_all_leave_room_for_administrators() {
        let slots = Slots::new("streams", 4);
        let take = async |name: &str, group: &str| {
            let user = User { name: name.to_owned(), groups: vec![group.to_owned()], ..User::default() };
            slots.take(&user, Duration::ZERO).await
        };
        let mut held = Vec::new();
        for name in ["a", "b", "c", "d"] {
            held.push(take(name, "").await.unwrap());
            assert_eq!(take(name, "").await.unwrap_err().code, 429);
        }
        assert!(take("e", "").await.is_err() && take("root", MASTERS).await.is_ok());
        held.pop();
        assert!(take("e", "").await.is_ok());
    }
}
