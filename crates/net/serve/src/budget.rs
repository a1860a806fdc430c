//! Limits the memory of requests, replies and open calls, over all connections.
//!
//! Each thread takes memory from the budget in slabs of 1 MiB, so that most calls do not write to memory that all
//! threads share. A thread may therefore find the budget exhausted although other threads still have unused memory,
//! less than two slabs each.
//!
//! A write that was executed can no longer be refused. Its reply may therefore overdraw the budget ([`Overdraft`]).

use std::{
    cell::Cell,
    rc::Rc,
    sync::{
        Arc,
        atomic::{AtomicUsize, Ordering::Relaxed},
    },
};

/// Bytes that a thread takes from the common budget at once.
const SLAB: usize = 1 << 20;
/// All overdrafts together are at most the budget divided by this.
const OVERDRAFT_DIVISOR: usize = 8;

/// The common budget.
#[derive(Debug)]
pub struct Budget {
    total: usize,
    free: AtomicUsize,
    /// Bytes that are left for overdrafts.
    overdraft_free: AtomicUsize,
}

impl Budget {
    /// A budget of this many bytes.
    pub fn new(bytes: usize) -> Arc<Budget> {
        let overdraft_free = AtomicUsize::new(bytes / OVERDRAFT_DIVISOR);
        Arc::new(Budget { total: bytes, free: AtomicUsize::new(bytes), overdraft_free })
    }

    fn take(&self, bytes: usize) -> bool {
        self.free.try_update(Relaxed, Relaxed, |free| free.checked_sub(bytes)).is_ok()
    }

    fn give(&self, bytes: usize) {
        self.free.fetch_add(bytes, Relaxed);
    }
}

/// The share of one thread.
#[derive(Debug)]
pub struct Share {
    common: Arc<Budget>,
    /// Bytes taken from `common` but not in use; less than two slabs.
    free: Cell<usize>,
}

impl Share {
    /// An empty share for one thread.
    pub fn new(common: Arc<Budget>) -> Rc<Share> {
        Rc::new(Share { common, free: Cell::new(0) })
    }

    /// The size of the whole budget, in bytes.
    pub fn total(&self) -> usize {
        self.common.total
    }

    /// The bytes that this thread could reserve now.
    pub fn available(&self) -> usize {
        self.free.get() + self.common.free.load(Relaxed)
    }

    /// Reserves `bytes` until the `Hold` is dropped; `None` when the budget is exhausted.
    pub fn hold(self: &Rc<Self>, bytes: usize) -> Option<Hold> {
        let mut hold = Hold { share: Rc::clone(self), bytes: 0 };
        hold.resize(bytes).then_some(hold)
    }

    /// Like [`Share::hold`], for a new request of a connection with `open` requests in progress, including this one. A
    /// request may stay open for days without a message. One connection's requests may therefore hold only as
    /// much memory as remains free for other connections.
    pub fn hold_request(self: &Rc<Self>, bytes: usize, open: usize) -> Option<Hold> {
        // Assumes that every open request has headers of this size.
        let missing = bytes.saturating_mul(open).saturating_sub(self.free.get());
        if missing <= self.common.free.load(Relaxed) { self.hold(bytes) } else { None }
    }

    /// Resizes `hold` to this many bytes, or creates it. Returns `false`, and changes nothing, when the
    /// budget is exhausted.
    pub fn hold_in(self: &Rc<Self>, hold: &mut Option<Hold>, bytes: usize) -> bool {
        if let Some(hold) = hold {
            return hold.resize(bytes);
        }
        *hold = self.hold(bytes);
        hold.is_some()
    }

    /// Raises `overdraft` to this many bytes, or creates it. Returns `false`, and changes nothing, when the
    /// overdrafts have reached their limit.
    #[cold]
    pub fn overdraw(&self, overdraft: &mut Option<Box<Overdraft>>, bytes: usize) -> bool {
        let missing = bytes.saturating_sub(overdraft.as_ref().map_or(0, |overdraft| overdraft.bytes));
        let free = &self.common.overdraft_free;
        if free.try_update(Relaxed, Relaxed, |free| free.checked_sub(missing)).is_err() {
            return false;
        }
        let empty = || Box::new(Overdraft { common: Arc::clone(&self.common), bytes: 0 });
        overdraft.get_or_insert_with(empty).bytes += missing;
        true
    }

    #[inline]
    fn take(&self, bytes: usize) -> bool {
        match self.free.get().checked_sub(bytes) {
            Some(left) => {
                self.free.set(left);
                true
            }
            None => self.take_slab(bytes),
        }
    }

    /// Takes from the common budget when this thread's share has too little free.
    fn take_slab(&self, bytes: usize) -> bool {
        let missing = bytes - self.free.get();
        // Takes a whole slab if there is one, otherwise exactly what is needed.
        let slab = missing.next_multiple_of(SLAB);
        let taken = if self.common.take(slab) {
            slab
        } else if self.common.take(missing) {
            missing
        } else {
            return false;
        };
        self.free.set(taken - missing);
        true
    }

    #[inline]
    fn give(&self, bytes: usize) {
        let free = self.free.get() + bytes;
        if free < 2 * SLAB {
            self.free.set(free);
        } else {
            self.common.give(free - SLAB);
            self.free.set(SLAB);
        }
    }
}

impl Drop for Share {
    fn drop(&mut self) {
        self.common.give(self.free.get());
    }
}

/// The memory reserved by one call.
#[derive(Debug)]
pub struct Hold {
    share: Rc<Share>,
    bytes: usize,
}

impl Hold {
    /// The reserved bytes.
    pub fn bytes(&self) -> usize {
        self.bytes
    }

    /// Changes the reservation. Returns `false`, and changes nothing, when the budget is exhausted.
    #[inline]
    pub fn resize(&mut self, bytes: usize) -> bool {
        if bytes <= self.bytes {
            self.share.give(self.bytes - bytes);
        } else if !self.share.take(bytes - self.bytes) {
            return false;
        }
        self.bytes = bytes;
        true
    }
}

impl Drop for Hold {
    fn drop(&mut self) {
        self.share.give(self.bytes);
    }
}

/// Memory beyond the budget, for the reply to a write.
#[derive(Debug)]
pub struct Overdraft {
    common: Arc<Budget>,
    bytes: usize,
}

impl Drop for Overdraft {
    fn drop(&mut self) {
        self.common.overdraft_free.fetch_add(self.bytes, Relaxed);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn overdrafts_are_limited_and_never_feed_the_budget() {
        let share = Share::new(Budget::new(800));
        let _all = share.hold(800).unwrap();
        let mut first = None;
        let mut second = None;
        assert!(share.overdraw(&mut first, 40));
        assert!(share.overdraw(&mut first, 60));
        assert!(!share.overdraw(&mut second, 41));
        drop(first);
        assert!(share.hold(1).is_none());
        assert!(share.overdraw(&mut second, 100));
    }

    #[test]
    fn never_more_than_the_budget() {
        let budget = Budget::new(3 * SLAB);
        let one = Share::new(Arc::clone(&budget));
        let two = Share::new(Arc::clone(&budget));
        let small = one.hold(10).unwrap();
        let mut large = two.hold(2 * SLAB).unwrap();
        assert!(two.hold(1).is_none(), "the first thread keeps one free slab, two are in use");
        assert!(one.hold(SLAB - 10).is_some());
        assert!(!large.resize(2 * SLAB + 1));
        assert!(large.resize(5));
        assert!(two.hold(2 * SLAB - 5).is_some());
        drop((small, large, one, two));
        assert_eq!(budget.free.load(Relaxed), 3 * SLAB);
    }

    #[test]
    fn open_requests_leave_as_much_as_they_take() {
        let share = Share::new(Budget::new(100));
        let requests: Vec<Hold> = (1..=10).map_while(|open| share.hold_request(10, open)).collect();
        assert_eq!(requests.len(), 5);
        assert!(share.hold_request(50, 1).is_some(), "another connection gets the rest");
    }

    #[test]
    fn the_last_bytes_are_usable() {
        let budget = Budget::new(100);
        let share = Share::new(Arc::clone(&budget));
        let all = share.hold(100).unwrap();
        assert!(share.hold(1).is_none());
        drop(all);
        assert!(share.hold(100).is_some());
    }
}
