//! Waits for rare events at little cost.

use std::{
    future::Future,
    pin::Pin,
    task::{Context, Poll},
};

use tokio::task::coop;

/// Polls the future of a rare event only when it may be ready. A connection waits for several such events in
/// each turn, and tokio's timers and channels need several atomic operations for each poll.
#[derive(Debug, Default)]
pub(crate) struct Rare {
    /// Whether the event will wake the task.
    is_registered: bool,
}

impl Rare {
    /// `may_be_ready` must be true once the event has occurred. All polls must come from the same task.
    pub(crate) fn poll<F: Future + ?Sized>(
        &mut self,
        event: Pin<&mut F>,
        may_be_ready: bool,
        cx: &mut Context<'_>,
    ) -> Poll<F::Output> {
        if self.is_registered && !may_be_ready {
            return Poll::Pending;
        }
        let polled = event.poll(cx);
        // If the task has used up tokio's coop budget, it is only rescheduled, and the event will not wake it.
        self.is_registered = polled.is_pending() && coop::has_budget_remaining();
        polled
    }
}

#[cfg(test)]
mod tests {
    use std::{future::poll_fn, pin::pin, task::Waker};

    use super::*;

    #[test]
    fn a_pending_event_is_polled_only_when_it_may_be_ready() {
        let mut rare = Rare::default();
        let mut polls = 0;
        let mut event = pin!(poll_fn(|_| {
            polls += 1;
            if polls < 3 { Poll::Pending } else { Poll::Ready(polls) }
        }));
        let poll = |may| rare.poll(event.as_mut(), may, &mut Context::from_waker(Waker::noop()));
        assert_eq!(
            [false, false, true, false, true].map(poll),
            [Poll::Pending, Poll::Pending, Poll::Pending, Poll::Pending, Poll::Ready(3)]
        );
    }
}
