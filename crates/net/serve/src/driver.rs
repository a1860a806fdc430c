//! Runs an HTTP/2 connection and its calls in one task.

use std::{
    future::Future,
    rc::Rc,
    task::{Context, Poll},
};

use tokio::time::Instant;

use crate::{
    buffers::Buffered,
    calls::{Calls, HandOver},
    frame_police::FramePolice,
    header_timeout::HeaderTimeout,
    heartbeat::{Beat, Heartbeat},
    link::{Ended, Link},
    pause::Pause,
    ping_police::PingPolice,
    probe_timer::ProbeTimer,
    thread::{Phase, Phases, Thread},
};

/// Why a connection has ended.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Verdict {
    Closed,
    /// The server is stopping, and every call has been answered.
    Left,
    TooManyPings,
    /// The client has sent too many control frames.
    Flood,
    /// The client has violated the protocol, and has been informed.
    Broken,
    /// Other connections need the memory in its buffers.
    Evicted,
}

impl From<Ended> for Verdict {
    fn from(ended: Ended) -> Verdict {
        match ended {
            Ended::Closed => Verdict::Closed,
            Ended::Broken => Verdict::Broken,
        }
    }
}

/// Drives one HTTP/2 connection and its calls as one task. Each wake-up reads all available frames, runs all
/// calls and sends their replies in one write.
pub(crate) struct Driver<T, S, F> {
    link: Link<T>,
    calls: Calls<http2::Request<T>, F>,
    hire: S,
    thread: Rc<Thread>,
    pings_seen: u32,
    replies_seen: u64,
    /// Counts pings; `None` where they are not limited.
    ping_police: Option<PingPolice>,
    frame_police: FramePolice,
    heartbeat: Heartbeat,
    probe_timer: ProbeTimer,
    header_timeout: HeaderTimeout,
    buffered: Option<Buffered>,
    phases: Phases,
    /// Set after a long read, to let other connections run.
    pause: Option<Pause>,
}

impl<T, S, F> Driver<T, S, F>
where
    S: Fn(Rc<HandOver<http2::Request<T>>>) -> F,
    F: Future<Output = ()>,
{
    /// `hire` creates a worker future, which serves the requests from a `HandOver` one after the other. As in etcd, pings
    /// are limited only on connections that carry nothing but gRPC (`counts_pings`).
    pub(crate) fn new(
        link: Link<T>,
        hire: S,
        thread: Rc<Thread>,
        counts_pings: bool,
        frame_police: FramePolice,
    ) -> Driver<T, S, F> {
        let keepalive = thread.common.keepalive;
        Driver {
            link,
            calls: Calls::new(),
            hire,
            pings_seen: 0,
            replies_seen: 0,
            ping_police: counts_pings.then(|| PingPolice::new(keepalive.min_time)),
            frame_police,
            heartbeat: Heartbeat::new(keepalive),
            probe_timer: ProbeTimer::default(),
            header_timeout: HeaderTimeout::default(),
            buffered: thread.buffered(),
            phases: Phases::new(thread.phase.clone()),
            thread,
            pause: None,
        }
    }

    /// Drops all calls and returns the connection.
    pub(crate) fn into_link(mut self) -> Link<T> {
        self.link.frames.abandon();
        self.link
    }

    /// Sends GOAWAY. The connection ends after its last request.
    pub(crate) fn leave(&mut self, cx: &Context<'_>) {
        self.link.frames.leave();
        cx.waker().wake_by_ref();
    }

    /// Ready when the connection has ended.
    pub(crate) fn poll(&mut self, cx: &mut Context<'_>) -> Poll<Verdict> {
        let thread = Rc::clone(&self.thread);
        thread.clock.cached(|| self.poll_connection(cx))
    }

    fn poll_connection(&mut self, cx: &mut Context<'_>) -> Poll<Verdict> {
        if self.pause.as_ref().is_some_and(|pause| pause.poll().is_pending()) {
            return Poll::Pending;
        }
        self.pause = None;
        self.calls.prefetch();
        self.link.frames.prefetch();
        let was_blocked = self.link.frames.is_blocked();
        if let Poll::Ready(ended) = self.poll_requests(cx) {
            return Poll::Ready(ended.into());
        }
        // Replies to what was read may have filled the output buffer.
        let was_blocked = was_blocked || self.link.frames.is_blocked();
        self.calls.poll_woken(cx, &self.thread.clock);
        if self.judge_pings() {
            return Poll::Ready(Verdict::TooManyPings);
        }
        if self.frame_police.judge(self.link.totals(), Instant::now) {
            return Poll::Ready(Verdict::Flood);
        }
        self.probe_timer.poll(cx, &mut self.link.frames, self.thread.now());
        if let Poll::Ready(Err(_)) = self.link.poll_drain(cx) {
            return Poll::Ready(Verdict::Closed);
        }
        if let Some(buffered) = &mut self.buffered
            && buffered.update(cx, self.link.frames.buffered()).is_err()
        {
            return Poll::Ready(Verdict::Evicted);
        }
        self.link.frames.make_room();
        if self.link.frames.is_over() && self.link.frames.output().is_empty() {
            return Poll::Ready(Verdict::Left);
        }
        if was_blocked && !self.link.frames.is_blocked() {
            // Reading has stopped because of the full output buffer. It continues in the next turn.
            cx.waker().wake_by_ref();
        }
        self.poll_outside(cx)
    }

    /// Reads available frames and runs the calls in them until they must wait. Ready when the connection has
    /// ended.
    fn poll_requests(&mut self, cx: &mut Context<'_>) -> Poll<Ended> {
        let thread = Rc::clone(&self.thread);
        let buffer = &mut *thread.buffer.borrow_mut();
        let budget = self.frame_police.read_budget();
        let begun = self.link.frames.counts().frames;
        // While a client does not read its replies, nothing more is read from it.
        while !self.link.frames.is_blocked() {
            if self.link.frames.counts().frames.wrapping_sub(begun) >= budget.frames {
                self.pause = Some(Pause::begin(cx));
                break;
            }
            let len = buffer.len().min(budget.bytes);
            match self.link.poll_read(cx, &mut buffer[..len]) {
                Poll::Ready(Ok(())) => {}
                Poll::Ready(Err(ended)) => return Poll::Ready(ended),
                Poll::Pending => break,
            }
            self.link.last_read = thread.now();
            while let Some(request) = self.link.frames.next_request() {
                self.calls.start(request, &thread.clock, &self.hire);
            }
        }
        Poll::Pending
    }

    /// Whether the client pings too often.
    fn judge_pings(&mut self) -> bool {
        let Some(police) = &mut self.ping_police else { return false };
        let replies = self.link.frames.replies();
        if std::mem::replace(&mut self.replies_seen, replies) != replies {
            police.pardon();
        }
        let pings = self.link.frames.counts().pings;
        let mut offended = false;
        while self.pings_seen != pings {
            self.pings_seen = self.pings_seen.wrapping_add(1);
            offended |= police.ping(Instant::now(), !self.calls.is_empty());
        }
        offended
    }

    /// Handles shutdown, silent clients, and header timeouts.
    fn poll_outside(&mut self, cx: &mut Context<'_>) -> Poll<Verdict> {
        loop {
            match self.phases.poll_next(cx) {
                Poll::Ready(Phase::Closing) => return Poll::Ready(Verdict::Closed),
                Poll::Ready(Phase::Draining) => self.leave(cx),
                Poll::Ready(Phase::Serving) => {}
                Poll::Pending => break,
            }
        }
        if self.header_timeout.poll(cx, self.link.frames.unfinished_head()).is_ready() {
            return Poll::Ready(Verdict::Closed);
        }
        while let Poll::Ready(beat) = self.heartbeat.poll(cx, self.link.last_read, self.thread.now()) {
            match beat {
                Beat::Ask => {
                    self.link.frames.ping();
                    cx.waker().wake_by_ref();
                }
                Beat::Dead => return Poll::Ready(Verdict::Closed),
            }
        }
        Poll::Pending
    }
}
