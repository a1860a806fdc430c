//! Pings silent clients, and detects those that have disappeared.

use std::{
    pin::Pin,
    task::{Context, Poll, ready},
};

use tokio::time::{Instant, Sleep, sleep_until};

use crate::{config::Keepalive, rare::Rare};

/// What to do about a silent client.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Beat {
    /// Send a ping.
    Ask,
    /// Close the connection: the last ping was not answered in time.
    Dead,
}

/// Schedules the pings to one client.
pub(crate) struct Heartbeat {
    keepalive: Keepalive,
    /// `None` when pings are disabled.
    timer: Option<Pin<Box<Sleep>>>,
    rare: Rare,
    asked: Option<Instant>,
}

impl Heartbeat {
    pub(crate) fn new(keepalive: Keepalive) -> Heartbeat {
        let on = !keepalive.interval.is_zero();
        let timer = on.then(|| Box::pin(sleep_until(Instant::now() + keepalive.interval)));
        Heartbeat { keepalive, timer, rare: Rare::default(), asked: None }
    }

    /// The next action. `last_read` is the time when data last arrived from the client, and `poll_time` the time of
    /// this turn of the connection.
    pub(crate) fn poll(
        &mut self,
        cx: &mut Context<'_>,
        last_read: Instant,
        poll_time: Instant,
    ) -> Poll<Beat> {
        let Some(timer) = &mut self.timer else {
            return Poll::Pending;
        };
        loop {
            let may_be_ready = poll_time >= timer.deadline();
            ready!(self.rare.poll(timer.as_mut(), may_be_ready, cx));
            match self.asked {
                Some(asked) if last_read < asked => return Poll::Ready(Beat::Dead),
                _ => self.asked = None,
            }
            let due = last_read + self.keepalive.interval;
            let now = Instant::now();
            if due > now {
                timer.as_mut().reset(due);
                continue;
            }
            self.asked = Some(now);
            timer.as_mut().reset(now + self.keepalive.timeout);
            return Poll::Ready(Beat::Ask);
        }
    }
}
