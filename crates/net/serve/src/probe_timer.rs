//! The answer to a client's bandwidth probe is held back so that it can go out together with replies. This
//! timer limits the delay.

use std::{pin::Pin, task::Context, time::Duration};

use tokio::time::{Instant, Sleep, sleep_until};

use crate::rare::Rare;

const WAIT_MAX: Duration = Duration::from_secs(1);

#[derive(Debug, Default)]
pub(crate) struct ProbeTimer {
    /// The id of the waiting probe, and its deadline.
    waiting: Option<(u64, Instant)>,
    /// May still be set for an earlier probe. Letting it run is cheaper than starting a timer for each probe.
    timer: Option<(Pin<Box<Sleep>>, Rare)>,
}

impl ProbeTimer {
    /// Adds the answer to the output if it is due. Must be called before the output is written.
    pub(crate) fn poll<T>(&mut self, cx: &mut Context<'_>, frames: &mut http2::Connection<T>, now: Instant) {
        let Some(probe) = frames.answer_probe_if_due() else { return };
        self.waiting.take_if(|(earlier, _)| *earlier != probe);
        let (_, deadline) = *self.waiting.get_or_insert_with(|| (probe, now + WAIT_MAX));
        loop {
            let (timer, rare) =
                self.timer.get_or_insert_with(|| (Box::pin(sleep_until(deadline)), Rare::default()));
            let ends = timer.deadline();
            if rare.poll(timer.as_mut(), now >= ends, cx).is_pending() {
                return;
            }
            self.timer = None;
            if ends >= deadline {
                return frames.time_out_probe();
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use std::{future::poll_fn, task::Poll};

    use super::*;

    const SETTINGS: &[u8] = b"\0\0\0\x04\0\0\0\0\0";
    const PROBE: &[u8] = b"\0\0\x08\x06\0\0\0\0\0\x02\x04\x10\x10\x09\x0e\x07\x07";

    #[tokio::test]
    async fn a_probe_is_answered_at_its_own_deadline() {
        let limits =
            http2::Limits { stream_window: 1, connection_window: 1, header_bytes_max: 1, streams_max: 1 };
        let mut frames = http2::Connection::<()>::new(limits);
        let mut timer = ProbeTimer::default();
        frames.receive(&[SETTINGS, &PROBE.repeat(300)].concat()).unwrap();
        let begun = Instant::now();
        let task = poll_fn(|cx| Poll::Ready(cx.waker().clone())).await;
        // The timer starts for an earlier probe.
        timer.poll(&mut Context::from_waker(&task), &mut frames, begun - WAIT_MAX / 2);
        frames.receive(&PROBE.repeat(300)).unwrap();
        let answered = poll_fn(|cx| {
            timer.poll(cx, &mut frames, Instant::now());
            if frames.answer_probe_if_due().is_some() { Poll::Pending } else { Poll::Ready(()) }
        });
        tokio::select! {
            biased;
            () = sleep_until(begun + 60 * WAIT_MAX) => panic!("the timer has not woken the task"),
            () = answered => {}
        }
        assert!(begun.elapsed() >= WAIT_MAX);
    }
}
