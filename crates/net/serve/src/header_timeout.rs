//! A timeout for incomplete request headers, because they occupy memory.

use std::{
    future::Future,
    pin::Pin,
    task::{Context, Poll},
    time::Duration,
};

use tokio::time::{Sleep, sleep};

/// Timeout from the first to the last byte of a request's headers. It allows for several lost packets, because expiry
/// closes the connection, and with it all its watches.
const HEADERS_TIMEOUT: Duration = Duration::from_secs(20);

/// The timer for an incomplete block of headers.
#[derive(Debug)]
pub(crate) struct HeaderTimeout {
    /// Timeout from the block's first byte to its last.
    time: Duration,
    /// The sequence number of the incomplete header block, and its deadline. Most blocks arrive complete and
    /// need no timer.
    waiting: Option<(u32, Pin<Box<Sleep>>)>,
}

impl Default for HeaderTimeout {
    fn default() -> Self {
        HeaderTimeout { time: HEADERS_TIMEOUT, waiting: None }
    }
}

impl HeaderTimeout {
    /// Ready when block number `unfinished` has been incomplete for too long.
    pub(crate) fn poll(&mut self, cx: &mut Context<'_>, unfinished: Option<u32>) -> Poll<()> {
        let Some(block) = unfinished else {
            self.waiting = None;
            return Poll::Pending;
        };
        if self.waiting.as_ref().is_none_or(|(other, _)| *other != block) {
            self.waiting = Some((block, Box::pin(sleep(self.time))));
        }
        match &mut self.waiting {
            Some((_, alarm)) => alarm.as_mut().poll(cx),
            None => Poll::Pending,
        }
    }
}

#[cfg(test)]
mod tests {
    use std::future::poll_fn;

    use super::*;

    #[tokio::test]
    async fn only_an_unfinished_header_block_times_out() {
        let mut endless = HeaderTimeout { time: Duration::from_millis(1), waiting: None };
        poll_fn(|cx| endless.poll(cx, Some(1))).await;
        // Each block has its own timeout.
        assert!(poll_fn(|cx| Poll::Ready(endless.poll(cx, Some(2)))).await.is_pending());
        assert!(poll_fn(|cx| Poll::Ready(endless.poll(cx, None))).await.is_pending());
        assert!(endless.waiting.is_none());
    }
}
