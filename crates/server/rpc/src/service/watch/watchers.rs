//! Charges the watchers of a stream to the memory budget, from their request until their end.
//!
//! Watchers may live for months. So that they cannot starve other calls, they leave a part of the budget free, and
//! those of one connection take no more than they leave for the watchers of others.

use std::{
    cell::RefCell,
    collections::{BTreeMap, VecDeque},
    rc::Rc,
};

use proto::etcdserverpb::{WatchCreateRequest, WatchResponse};
use serve::budget::Hold;
use tokio::sync::Notify;

use super::ANSWERS_WAITING_MAX;
use crate::thread::Thread;

/// Memory of a watcher besides its range, in bytes: its entries in the hub's tables and here.
const WATCHER_BYTES: usize = 512;
/// Watchers leave the budget divided by this to other calls.
const RESERVE_DIVISOR: usize = 4;
/// No more requests are read while the unanswered ones have this many bytes. They may be waiting for a token that does
/// not exist.
const UNANSWERED_BYTES_MAX: usize = 256 << 10;

/// The watchers of one stream.
pub(super) struct Watchers<'a> {
    thread: &'a Thread,
    remote: Rc<str>,
    charges: RefCell<Charges>,
    answered: Notify,
}

#[derive(Default)]
struct Charges {
    /// The sum of `unanswered` and `by_id`.
    hold: Option<Hold>,
    /// The charge of each request for a watcher that has no answer yet, oldest first.
    unanswered: VecDeque<usize>,
    unanswered_bytes: usize,
    by_id: BTreeMap<i64, usize>,
}

impl Charges {
    fn bytes(&self) -> usize {
        self.hold.as_ref().map_or(0, Hold::bytes)
    }

    fn has_room(&self) -> bool {
        self.unanswered.len() < ANSWERS_WAITING_MAX as usize && self.unanswered_bytes < UNANSWERED_BYTES_MAX
    }
}

impl<'a> Watchers<'a> {
    pub(super) fn new(thread: &'a Thread, remote: &str) -> Watchers<'a> {
        Watchers { thread, remote: remote.into(), charges: RefCell::default(), answered: Notify::new() }
    }

    /// Waits until the stream may make another request.
    pub(super) async fn room(&self) {
        while !self.charges.borrow().has_room() {
            self.answered.notified().await;
        }
    }

    /// Records a request for a watcher. Returns `false` if there is no memory, so that it must be refused.
    pub(super) fn request(&self, create: &WatchCreateRequest) -> bool {
        let charges = &mut *self.charges.borrow_mut();
        let bytes = WATCHER_BYTES + create.key.len() + create.range_end.len();
        let is_reserved = self.reserve(charges, bytes);
        let charged = if is_reserved { bytes } else { 0 };
        charges.unanswered.push_back(charged);
        charges.unanswered_bytes += charged;
        is_reserved
    }

    /// Records a response without events.
    pub(super) fn answer(&self, response: &WatchResponse) {
        let charges = &mut *self.charges.borrow_mut();
        let mut released = None;
        if response.created {
            let bytes = charges.unanswered.pop_front().unwrap_or(0);
            charges.unanswered_bytes -= bytes;
            self.answered.notify_one();
            released =
                if response.canceled { Some(bytes) } else { charges.by_id.insert(response.watch_id, bytes) };
        } else if response.compact_revision != 0 {
            // The hub drops the range, but keeps the id until the client cancels it.
            let charge = charges.by_id.get_mut(&response.watch_id);
            released =
                charge.map(|bytes| std::mem::replace(bytes, WATCHER_BYTES).saturating_sub(WATCHER_BYTES));
        } else if response.canceled {
            released = charges.by_id.remove(&response.watch_id);
        }
        if let Some(bytes) = released {
            self.release(charges, bytes);
        }
    }

    fn reserve(&self, charges: &mut Charges, bytes: usize) -> bool {
        let share = &self.thread.net.share;
        let mut connections = self.thread.connection_watchers.0.borrow_mut();
        let of_connection = connections.get(&self.remote).copied().unwrap_or(0) + bytes;
        let left = share.available().saturating_sub(share.total() / RESERVE_DIVISOR + bytes);
        let of_stream = charges.bytes() + bytes;
        if of_connection > left || !share.hold_in(&mut charges.hold, of_stream) {
            return false;
        }
        connections.insert(Rc::clone(&self.remote), of_connection);
        true
    }

    fn release(&self, charges: &mut Charges, bytes: usize) {
        if let Some(hold) = &mut charges.hold {
            hold.resize(hold.bytes() - bytes);
        }
        let mut connections = self.thread.connection_watchers.0.borrow_mut();
        if let Some(of_connection) = connections.get_mut(&self.remote) {
            *of_connection -= bytes;
            if *of_connection == 0 {
                connections.remove(&self.remote);
            }
        }
    }
}

impl Drop for Watchers<'_> {
    fn drop(&mut self) {
        let mut charges = self.charges.take();
        let bytes = charges.bytes();
        self.release(&mut charges, bytes);
    }
}
