//! The times at which calls must end.

use std::{
    pin::Pin,
    rc::Rc,
    task::{Context, Poll},
    time::Duration,
};

use tokio::time::{Instant, Sleep, sleep_until};

use crate::thread::Thread;

/// The time at which a call must end. Most calls end long before, so a connection needs only one timer for all
/// of its calls. Calls that do not belong to an HTTP/2 connection have their own timer.
pub struct Deadline {
    pub(crate) at: Instant,
    thread: Rc<Thread>,
    timer: Option<Pin<Box<Sleep>>>,
}

impl Deadline {
    /// The time after `timeout`; `None` if that overflows the clock.
    pub fn after(thread: &Rc<Thread>, timeout: Duration) -> Option<Deadline> {
        // The thread's cached time may be older than the request. The call would then end before its client's deadline, and
        // etcd's Go client would repeat it, even a write that takes effect.
        let at = Instant::now().checked_add(timeout)?;
        Some(Deadline { at, thread: Rc::clone(thread), timer: None })
    }

    /// Ready when `overtime` has passed since the deadline.
    pub(crate) fn poll(&mut self, cx: &mut Context<'_>, overtime: Duration) -> Poll<()> {
        let Some(latest) = self.at.checked_add(overtime) else { return Poll::Pending };
        match self.thread.clock.has_passed(latest) {
            Some(true) => return Poll::Ready(()),
            Some(false) => return Poll::Pending,
            None => {}
        }
        let timer = self.timer.get_or_insert_with(|| Box::pin(sleep_until(latest)));
        if timer.deadline() != latest {
            timer.as_mut().reset(latest);
        }
        timer.as_mut().poll(cx)
    }
}
