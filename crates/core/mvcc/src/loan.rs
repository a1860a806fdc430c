//! Values that another thread may use until their owner recalls them.
//!
//! A reply is read as fast as its client likes, and its snapshot keeps pages of the file from being reused. The thread
//! that sends it may never run again for that reply, so the owner must be able to release the snapshot alone.

use std::sync::{
    Arc, Mutex, Weak,
    atomic::{AtomicBool, Ordering::Relaxed},
};

use os::IgnorePoison;

/// The borrower's end. The value is released when this is dropped, or when it is recalled.
pub struct Loan<T> {
    value: Weak<T>,
    slot: Arc<Slot>,
}

/// The owner's end.
#[derive(Clone)]
pub struct Lender(Weak<Slot>);

struct Slot {
    value: Mutex<Option<Arc<dyn Send + Sync>>>,
    was_used: AtomicBool,
}

impl<T: Send + Sync + 'static> Loan<T> {
    /// Lends `value`.
    pub fn new(value: Arc<T>) -> Loan<T> {
        let weak = Arc::downgrade(&value);
        Loan { value: weak, slot: Arc::new(Slot { value: Mutex::new(Some(value)), was_used: false.into() }) }
    }

    /// The owner's end.
    pub fn lender(&self) -> Lender {
        Lender(Arc::downgrade(&self.slot))
    }

    /// The value, for one short use; `None` once a recall has released it.
    pub fn get(&self) -> Option<Arc<T>> {
        self.slot.was_used.store(true, Relaxed);
        self.value.upgrade()
    }
}

impl Lender {
    /// Whether the borrower still has its end.
    pub fn is_out(&self) -> bool {
        self.0.strong_count() > 0
    }

    /// Whether the borrower has used the value since the last call.
    pub fn take_use(&self) -> bool {
        self.0.upgrade().is_some_and(|slot| slot.was_used.swap(false, Relaxed))
    }

    /// Releases the value, at the latest when a use in progress has ended. Never waits for the borrower.
    pub fn recall(&self) {
        if let Some(slot) = self.0.upgrade() {
            slot.value.lock().ignore_poison().take();
        }
    }
}
