//! Memory that a client can hold for as long as it likes, counted per user.
//!
//! A user may hold only a multiple of what remains free. So one user can take most of the budget, but however many
//! users take all that they can, some remains for the next.

use std::{
    collections::HashMap,
    sync::{
        Arc, Mutex, MutexGuard, Weak,
        atomic::{AtomicUsize, Ordering::Relaxed},
    },
    time::Duration,
};

use bytes::Bytes;
use os::IgnorePoison;
use tokio::time::{Instant, sleep};

use super::MIB;
use kube_model::status::{Result, Status};

/// The pauses between attempts to get memory. Thousands of watches can wait, so they are not woken by each release.
const PAUSE_MIN: Duration = Duration::from_millis(5);
const PAUSE_MAX: Duration = Duration::from_millis(500);

/// What memory is needed for. Work that has begun may use more, so that waiting work cannot keep it from finishing.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Stage {
    Begin,
    Finish,
}

impl Stage {
    /// How many times the free memory a user may hold.
    fn share(self) -> usize {
        match self {
            Stage::Begin => 3,
            Stage::Finish => 7,
        }
    }
}

/// The budget, and the accounts that hold a part of it.
#[derive(Debug)]
pub(crate) struct Accounts {
    size: usize,
    used: AtomicUsize,
    open: Mutex<HashMap<String, Weak<Account>>>,
}

impl Accounts {
    pub(super) fn new(size: usize) -> Arc<Accounts> {
        Arc::new(Accounts { size, used: AtomicUsize::new(0), open: Mutex::default() })
    }

    pub(crate) fn of(self: &Arc<Self>, user: &str) -> Arc<Account> {
        let mut open = self.open();
        if let Some(account) = open.get(user).and_then(Weak::upgrade) {
            return account;
        }
        let account =
            Arc::new(Account { all: Arc::clone(self), user: user.to_owned(), used: AtomicUsize::new(0) });
        open.insert(user.to_owned(), Arc::downgrade(&account));
        account
    }

    fn open(&self) -> MutexGuard<'_, HashMap<String, Weak<Account>>> {
        self.open.lock().ignore_poison()
    }
}

/// The memory of one user.
#[derive(Debug)]
pub(crate) struct Account {
    all: Arc<Accounts>,
    user: String,
    used: AtomicUsize,
}

impl Account {
    /// A hold of no bytes.
    pub(crate) fn empty(self: &Arc<Self>) -> Hold {
        Hold { account: Arc::clone(self), bytes: 0 }
    }

    /// # Errors
    /// As for [`Hold::grow_to`].
    pub(crate) fn hold(self: &Arc<Self>, bytes: usize, stage: Stage) -> Result<Hold> {
        let mut hold = self.empty();
        hold.grow_to(bytes, stage).map(|()| hold)
    }

    /// Like [`Account::hold`], and waits for the memory.
    pub(crate) async fn hold_by(
        self: &Arc<Self>,
        bytes: usize,
        stage: Stage,
        deadline: Instant,
    ) -> Result<Hold> {
        let mut pause = PAUSE_MIN;
        loop {
            match self.hold(bytes, stage) {
                Err(status) if status.code == 429 && Instant::now() + pause < deadline => sleep(pause).await,
                held => return held,
            }
            pause = PAUSE_MAX.min(pause * 2);
        }
    }

    /// Whether the user is within their share.
    pub(crate) fn has_room(&self, stage: Stage) -> bool {
        let free = self.all.size.saturating_sub(self.all.used.load(Relaxed));
        self.used.load(Relaxed) <= free.saturating_mul(stage.share()) && free > 0
    }

    /// Charges bytes that exist, until their last clone is dropped.
    pub(crate) fn attach(self: &Arc<Self>, bytes: Bytes) -> Bytes {
        let mut hold = self.empty();
        hold.set(bytes.len());
        Arc::new(hold).attach(compact(bytes))
    }

    /// The refusal for a user who is beyond their share.
    pub(crate) fn exhausted() -> Status {
        let message = "Too many requests: the server is short of memory for this user's open requests, replies and \
            watches. Send fewer at a time, read the replies, and try again later.";
        Status { message: message.to_owned(), ..Status::too_many_requests() }
    }
}

impl Drop for Account {
    fn drop(&mut self) {
        let mut open = self.all.open();
        // The user may have a new account by now.
        if open.get(&self.user).is_some_and(|account| account.strong_count() == 0) {
            open.remove(&self.user);
        }
    }
}

/// Memory that is charged to an account until this is dropped.
#[derive(Debug)]
pub(crate) struct Hold {
    account: Arc<Account>,
    bytes: usize,
}

impl Hold {
    pub(crate) fn bytes(&self) -> usize {
        self.bytes
    }

    /// # Errors
    /// `TooManyRequests` if the user would exceed their share, and `RequestEntityTooLarge` if no share is ever that
    /// large. The hold is unchanged then.
    pub(crate) fn grow_to(&mut self, bytes: usize, stage: Stage) -> Result<()> {
        let largest = self.account.all.size / (stage.share() + 1) * stage.share();
        if bytes > largest {
            let message = format!(
                "the request and its reply need more than the {} MiB of memory that one user may hold: ask for fewer \
                objects with limit or a selector, or raise the server's memory limit",
                largest / MIB
            );
            return Err(Status { message, ..Status::too_large(largest) });
        }
        let before = self.bytes;
        // Charging first means that concurrent callers cannot both take the last bytes.
        self.set(bytes.max(before));
        if self.account.has_room(stage) {
            return Ok(());
        }
        self.set(before);
        Err(Account::exhausted())
    }

    /// Changes the size, even beyond the user's share. This is for memory that cannot be refused any more.
    pub(crate) fn set(&mut self, bytes: usize) {
        // Adding the wrapped difference also subtracts.
        let difference = bytes.wrapping_sub(self.bytes);
        self.account.used.fetch_add(difference, Relaxed);
        self.account.all.used.fetch_add(difference, Relaxed);
        self.bytes = bytes;
    }

    /// Keeps the hold for as long as these bytes are in use.
    pub(crate) fn attach(self: Arc<Self>, bytes: Bytes) -> Bytes {
        struct Charged {
            bytes: Bytes,
            _hold: Arc<Hold>,
        }
        impl AsRef<[u8]> for Charged {
            fn as_ref(&self) -> &[u8] {
                &self.bytes
            }
        }
        Bytes::from_owner(Charged { bytes, _hold: self })
    }
}

impl Drop for Hold {
    fn drop(&mut self) {
        self.set(0);
    }
}

/// Frees the spare capacity of a large buffer. It can be as large as the content, which alone is charged.
pub(crate) fn compact(bytes: Bytes) -> Bytes {
    const SPARE_MAX: usize = 16 << 10;
    if bytes.len() <= SPARE_MAX {
        return bytes;
    }
    match bytes.try_into_mut() {
        // Shrinking would not help: the allocator keeps a block that is at least half full.
        Ok(buffer) if buffer.capacity() - buffer.len() > SPARE_MAX => Bytes::copy_from_slice(&buffer),
        Ok(buffer) => buffer.freeze(),
        Err(shared) => shared,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn take_all(account: &Arc<Account>, stage: Stage) -> Vec<Hold> {
        (0..1000).map_while(|_| account.hold(10, stage).ok()).collect()
    }

    #[test]
    fn a_user_who_takes_all_leaves_room_for_others_and_for_finishing() {
        let accounts = Accounts::new(800);
        let greedy = accounts.of("greedy");
        let begun = take_all(&greedy, Stage::Begin);
        assert_eq!(begun.len(), 60);
        assert_eq!(accounts.of("greedy").hold(1, Stage::Begin).unwrap_err().code, 429);
        let finishing = take_all(&greedy, Stage::Finish);
        assert_eq!(finishing.len(), 10);
        let other = take_all(&accounts.of("other"), Stage::Begin);
        assert_eq!(other.len(), 7);
        assert_eq!(greedy.hold(701, Stage::Finish).unwrap_err().code, 413);
        drop((begun, finishing, other, greedy));
        assert_eq!((accounts.used.load(Relaxed), accounts.open().len()), (0, 0));
    }

    #[test]
    fn bytes_are_charged_while_any_part_of_them_is_in_use() {
        let account = Accounts::new(100).of("jane");
        let part = account.attach(vec![0; 90].into()).slice(..1);
        assert!(!account.has_room(Stage::Finish));
        drop(part);
        assert!(account.has_room(Stage::Begin));
    }
}
