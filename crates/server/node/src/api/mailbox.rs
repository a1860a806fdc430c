//! Carries answers from the core to one network thread.

use std::{
    sync::{Mutex, MutexGuard},
    task::Waker,
};

use os::IgnorePoison;

use crate::inbox::move_all;

/// Answers waiting for the network thread that owns the port.
#[derive(Debug)]
pub(crate) struct Mailbox<T> {
    inner: Mutex<Inner<T>>,
}

#[derive(Debug)]
struct Inner<T> {
    deliveries: Vec<T>,
    waker: Option<Waker>,
    closed: bool,
}

impl<T> Default for Mailbox<T> {
    fn default() -> Self {
        Mailbox { inner: Mutex::new(Inner { deliveries: Vec::new(), waker: None, closed: false }) }
    }
}

impl<T> Mailbox<T> {
    fn lock(&self) -> MutexGuard<'_, Inner<T>> {
        self.inner.lock().ignore_poison()
    }

    /// Adds `deliveries` with a single wake-up, and leaves the vector empty.
    pub(crate) fn deliver(&self, deliveries: &mut Vec<T>) {
        if deliveries.is_empty() {
            return;
        }
        let mut inner = self.lock();
        move_all(deliveries, &mut inner.deliveries);
        let waker = inner.waker.take();
        drop(inner);
        if let Some(waker) = waker {
            waker.wake();
        }
    }

    /// Moves all items into `into`. Registers `waker` when there are none. Returns `false` when the mailbox
    /// is closed and empty.
    pub(crate) fn collect(&self, into: &mut Vec<T>, waker: &Waker) -> bool {
        let mut inner = self.lock();
        move_all(&mut inner.deliveries, into);
        if into.is_empty() {
            match &mut inner.waker {
                Some(known) => known.clone_from(waker),
                none => *none = Some(waker.clone()),
            }
            return !inner.closed;
        }
        true
    }

    /// Closes the mailbox: nothing more will be delivered.
    pub(crate) fn close(&self) {
        let mut inner = self.lock();
        inner.closed = true;
        let waker = inner.waker.take();
        drop(inner);
        if let Some(waker) = waker {
            waker.wake();
        }
    }
}
