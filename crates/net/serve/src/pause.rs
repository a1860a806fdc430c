//! Lets a task wait until the thread has polled all sockets once.
//!
//! A task cannot simply wake itself: the runtime runs up to 61 such tasks before it polls the sockets again.
//! `yield_now` alone is not enough either, because any other wake-up ends the yield, such as one from a call
//! that the client has reset.

use std::{
    future::{Future, poll_fn},
    pin::pin,
    sync::{
        Arc,
        atomic::{AtomicBool, Ordering::Relaxed},
    },
    task::{Context, Poll, Wake, Waker},
};

/// A pause that ends when the thread has polled its sockets.
#[derive(Debug)]
pub(crate) struct Pause(Arc<PauseEnd>);

#[derive(Debug)]
struct PauseEnd {
    rang: AtomicBool,
    task: Waker,
}

impl Wake for PauseEnd {
    fn wake(self: Arc<Self>) {
        self.rang.store(true, Relaxed);
        self.task.wake_by_ref();
    }
}

impl Pause {
    /// Begins a pause. The task of `cx` is woken when the pause ends.
    pub(crate) fn begin(cx: &Context<'_>) -> Pause {
        let bell = Arc::new(PauseEnd { rang: AtomicBool::new(false), task: cx.waker().clone() });
        let waker = Waker::from(Arc::clone(&bell));
        // The first poll registers the waker with the runtime. The future is not needed after that.
        let _ = pin!(tokio::task::yield_now()).poll(&mut Context::from_waker(&waker));
        Pause(bell)
    }

    /// Waits for one pause.
    pub(crate) async fn take() {
        let mut pause = None;
        poll_fn(|cx| pause.get_or_insert_with(|| Pause::begin(cx)).poll()).await;
    }

    /// Ready at the end of the pause. Other wake-ups do not end it.
    pub(crate) fn poll(&self) -> Poll<()> {
        if self.0.rang.load(Relaxed) { Poll::Ready(()) } else { Poll::Pending }
    }
}

#[cfg(test)]
mod tests {
    use std::{cell::Cell, rc::Rc, time::Duration};

    use tokio::task::LocalSet;

    use super::*;

    #[tokio::test]
    async fn tasks_of_other_sockets_run_first() {
        let polls = Rc::new(Cell::new(0));
        let counted = Rc::clone(&polls);
        let work = async move {
            let mut pause = None::<Pause>;
            let mut pauses = 0;
            poll_fn(|cx| {
                counted.set(counted.get() + 1);
                // Extra wake-ups, as from calls that were reset.
                if counted.get() % 3 != 0 {
                    cx.waker().wake_by_ref();
                }
                if pause.as_ref().is_some_and(|pause| pause.poll().is_pending()) {
                    return Poll::Pending;
                }
                pauses += 1;
                pause = Some(Pause::begin(cx));
                if pauses == 100 { Poll::Ready(()) } else { Poll::Pending }
            })
            .await;
        };
        let local = LocalSet::new();
        local.spawn_local(work);
        tokio::time::timeout(Duration::from_secs(10), local).await.expect("each pause ends");
        assert!(polls.get() >= 100);
    }
}
