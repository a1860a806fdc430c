//! A value that the core sets. Tasks on other threads can wait for it to change.

use std::{
    future::poll_fn,
    sync::{Mutex, MutexGuard},
    task::{Poll, Waker},
};

use os::IgnorePoison;

/// A value that changes rarely.
#[derive(Debug, Default)]
pub struct Signal<T>(Mutex<Current<T>>);

#[derive(Debug, Default)]
struct Current<T> {
    value: T,
    waiting: Vec<Waker>,
}

impl<T: Copy + PartialEq> Signal<T> {
    /// The value.
    pub fn current(&self) -> T {
        self.lock().value
    }

    /// Waits until the value differs from `seen`, and returns it. The waiting task is remembered until the next
    /// change, so this is for a few long-lived tasks, not for each call.
    pub async fn changed(&self, seen: T) -> T {
        poll_fn(|context| {
            let mut current = self.lock();
            if current.value != seen {
                return Poll::Ready(current.value);
            }
            if !current.waiting.iter().any(|waker| waker.will_wake(context.waker())) {
                current.waiting.push(context.waker().clone());
            }
            Poll::Pending
        })
        .await
    }

    pub(crate) fn set(&self, value: T) {
        let waiting = std::mem::replace(&mut *self.lock(), Current { value, waiting: Vec::new() }).waiting;
        waiting.into_iter().for_each(Waker::wake);
    }

    fn lock(&self) -> MutexGuard<'_, Current<T>> {
        self.0.lock().ignore_poison()
    }
}
