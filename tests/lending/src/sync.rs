//! What the inbox needs of `std::sync`, on top of the model checker's locks.

use std::{
    ops::{Deref, DerefMut},
    sync::LockResult,
    time::Duration,
};

pub(crate) use loom::sync::atomic::AtomicBool;

/// A wait of at least this length never times out, so a lost wake-up is a deadlock. A shorter one times out at any moment.
pub(crate) const FOREVER: Duration = Duration::from_secs(3600);

#[derive(Debug)]
pub(crate) struct Mutex<T>(loom::sync::Mutex<T>);

pub(crate) struct MutexGuard<'a, T> {
    mutex: &'a Mutex<T>,
    guard: loom::sync::MutexGuard<'a, T>,
}

impl<T> Mutex<T> {
    pub(crate) fn new(value: T) -> Mutex<T> {
        Mutex(loom::sync::Mutex::new(value))
    }

    pub(crate) fn lock(&self) -> LockResult<MutexGuard<'_, T>> {
        Ok(MutexGuard { mutex: self, guard: self.0.lock().expect("no thread has panicked") })
    }
}

impl<T> Deref for MutexGuard<'_, T> {
    type Target = T;

    fn deref(&self) -> &T {
        &self.guard
    }
}

impl<T> DerefMut for MutexGuard<'_, T> {
    fn deref_mut(&mut self) -> &mut T {
        &mut self.guard
    }
}

#[derive(Debug)]
pub(crate) struct Condvar(loom::sync::Condvar);

impl Condvar {
    pub(crate) fn new() -> Condvar {
        Condvar(loom::sync::Condvar::new())
    }

    pub(crate) fn notify_one(&self) {
        self.0.notify_one();
    }

    pub(crate) fn wait_while<'a, T>(
        &self,
        mut held: MutexGuard<'a, T>,
        mut waits: impl FnMut(&mut T) -> bool,
    ) -> LockResult<MutexGuard<'a, T>> {
        while waits(&mut held) {
            held.guard = self.0.wait(held.guard).expect("no thread has panicked");
        }
        Ok(held)
    }

    pub(crate) fn wait_timeout_while<'a, T>(
        &self,
        held: MutexGuard<'a, T>,
        timeout: Duration,
        waits: impl FnMut(&mut T) -> bool,
    ) -> LockResult<(MutexGuard<'a, T>, ())> {
        let held = if timeout >= FOREVER {
            self.wait_while(held, waits)
        } else {
            // The checker runs any steps of the other threads between these two lines.
            let mutex = held.mutex;
            drop(held);
            mutex.lock()
        };
        Ok((held.unwrap_or_else(std::sync::PoisonError::into_inner), ()))
    }
}
