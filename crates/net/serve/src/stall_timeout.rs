//! A timeout for requests that a client has only partly sent and replies that it has only partly read. Both
//! occupy memory that other clients need.

use std::{
    future::{Future, poll_fn},
    pin::Pin,
    task::{Context, Poll},
    time::Duration,
};

use tokio::time::{Sleep, sleep};

/// The timeout for one transfer. It starts when the server first has to wait for the client. Until then it
/// costs nothing, not even a clock read.
#[derive(Debug)]
pub struct StallTimeout {
    time: Duration,
    alarm: Option<Pin<Box<Sleep>>>,
    /// Bytes transferred since the timer was last restarted.
    bytes: usize,
}

/// The timer restarts after this many bytes, so that a long message may take longer on a slow connection.
const PROGRESS: usize = 256 << 10;

impl StallTimeout {
    /// A timeout that has not started.
    pub fn new(time: Duration) -> StallTimeout {
        StallTimeout { time, alarm: None, bytes: 0 }
    }

    /// Restarts the timeout, for another message or reply.
    pub fn renew(&mut self) {
        self.alarm = None;
        self.bytes = 0;
    }

    /// Records that this many bytes were transferred.
    pub fn came(&mut self, bytes: usize) {
        self.bytes += bytes;
        if self.bytes >= PROGRESS {
            self.renew();
        }
    }

    /// Waits for the next part. Returns `None` on timeout. The future is passed pinned, so that the
    /// caller's state contains it only once.
    pub async fn wait<F: Future>(&mut self, mut part: Pin<&mut F>) -> Option<F::Output> {
        poll_fn(|cx| match part.as_mut().poll(cx) {
            Poll::Ready(output) => Poll::Ready(Some(output)),
            Poll::Pending => self.poll_alarm(cx).map(|()| None),
        })
        .await
    }

    fn poll_alarm(&mut self, cx: &mut Context<'_>) -> Poll<()> {
        let time = self.time;
        self.alarm.get_or_insert_with(|| Box::pin(sleep(time))).as_mut().poll(cx)
    }
}

#[cfg(test)]
mod tests {
    use std::{future::pending, pin::pin};

    use super::*;

    #[tokio::test]
    async fn parts_share_their_time() {
        let mut timeout = StallTimeout::new(Duration::from_millis(1));
        assert_eq!(timeout.wait(pin!(async { 1 })).await, Some(1));
        assert!(timeout.alarm.is_none(), "the timer has not started");
        assert_eq!(timeout.wait(pin!(pending::<()>())).await, None);
        // An available part is returned at once and does not change the timer.
        assert_eq!(timeout.wait(pin!(async { 2 })).await, Some(2));
        assert!(poll_fn(|cx| Poll::Ready(timeout.poll_alarm(cx))).await.is_ready());
        timeout.renew();
        assert!(timeout.alarm.is_none());
        assert_eq!(timeout.wait(pin!(pending::<()>())).await, None);
        timeout.came(PROGRESS - 1);
        assert!(timeout.alarm.is_some(), "a small part does not renew the time");
        timeout.came(1);
        assert!(timeout.alarm.is_none());
    }
}
