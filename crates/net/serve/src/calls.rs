//! Runs the calls of one connection.

use std::{
    cell::Cell,
    future::{Future, poll_fn},
    pin::Pin,
    rc::Rc,
    sync::{Arc, Mutex, MutexGuard},
    task::{Context, Poll, Wake, Waker},
    time::Duration,
};

use os::IgnorePoison;
use tokio::time::{Instant, Sleep, sleep_until};

use crate::{
    rare::Rare,
    thread::{Clock, earlier},
};

/// Maximum number of idle workers that a connection keeps. Streams may keep a connection open for days, and it must not
/// hold on to all the workers from its peak load.
const IDLE_MAX: usize = 64;
/// After this time without calls, a connection drops all its workers.
const IDLE_TIME: Duration = Duration::from_secs(10);
/// Maximum capacity that a connection retains for the list of calls to poll.
const DUE_MAX: usize = 256;

/// The calls of one connection. Each is polled when it starts, and again in the turn after each wake-up.
///
/// Every call has a slot in `slots`: a worker that serves one request after another, and its waker. Allocating these
/// per call, or even moving a new future into the slot, would be a large part of the cost of a small call.
pub(crate) struct Calls<R, F> {
    slots: Vec<Slot<F>>,
    /// Slots whose worker has no call.
    free: Vec<usize>,
    /// Slots without a worker.
    vacant: Vec<usize>,
    woken: Arc<Woken>,
    hand_over: Rc<HandOver<R>>,
    /// The slots of the calls that the next turn polls.
    due: Vec<usize>,
    /// The next time to check for call deadlines, or to free unused slots.
    alarm: Option<Instant>,
    timer: Option<Pin<Box<Sleep>>>,
    rare: Rare,
}

struct Slot<F> {
    worker: Option<Pin<Box<F>>>,
    /// Whether the worker has a call.
    is_busy: bool,
    waker: Waker,
    /// The call must be polled at this time.
    alarm: Option<Instant>,
}

/// The slot through which a connection hands requests to its workers. Only the worker that is being polled uses it.
pub(crate) struct HandOver<R> {
    request: Cell<Option<R>>,
    /// Whether that worker waits for its next request.
    is_free: Cell<bool>,
}

impl<R> HandOver<R> {
    /// The next request, and the verdict of `judge` on it. The worker is free until a request arrives. The
    /// worker should pass the request on without inspecting it, because a future reserves space for every
    /// value that it borrows.
    pub(crate) async fn next(&self, judge: impl Fn(&R) -> bool) -> (R, bool) {
        poll_fn(|_| match self.request.take() {
            Some(request) => {
                let verdict = judge(&request);
                Poll::Ready((request, verdict))
            }
            None => {
                self.is_free.set(true);
                Poll::Pending
            }
        })
        .await
    }
}

impl<R, F: Future<Output = ()>> Calls<R, F> {
    pub(crate) fn new() -> Calls<R, F> {
        Calls {
            slots: Vec::new(),
            free: Vec::new(),
            vacant: Vec::new(),
            woken: Arc::default(),
            hand_over: Rc::new(HandOver { request: Cell::new(None), is_free: Cell::new(false) }),
            due: Vec::new(),
            alarm: None,
            timer: None,
            rare: Rare::default(),
        }
    }

    /// Whether no call is in progress.
    pub(crate) fn is_empty(&self) -> bool {
        self.free.len() + self.vacant.len() == self.slots.len()
    }

    /// Serves a request until it must wait. If no worker is free, `hire` creates one. Workers never exit.
    pub(crate) fn start(&mut self, request: R, clock: &Clock, hire: impl FnOnce(Rc<HandOver<R>>) -> F) {
        let unused = self.free.pop().or_else(|| self.vacant.pop());
        let number = unused.unwrap_or_else(|| self.add_slot());
        let worker = &mut self.slots[number].worker;
        if worker.is_none() {
            *worker = Some(Box::pin(hire(Rc::clone(&self.hand_over))));
        }
        self.hand_over.request.set(Some(request));
        self.prefetch_worker(self.free.last());
        self.poll(number, clock);
    }

    /// Prefetches the data that a turn needs first into the CPU cache.
    pub(crate) fn prefetch(&self) {
        os::prefetch::value(&*self.slots);
        os::prefetch::value(&*self.free);
        os::prefetch::value(&*self.woken);
        os::prefetch::value(&*self.hand_over);
    }

    /// Prefetches the next worker to run into the CPU cache.
    fn prefetch_worker(&self, number: Option<&usize>) {
        if let Some(Slot { worker: Some(worker), .. }) = number.and_then(|number| self.slots.get(*number)) {
            os::prefetch::value::<F>(worker);
        }
    }

    fn add_slot(&mut self) -> usize {
        let number = self.slots.len();
        let waker = Waker::from(Arc::new(SlotWaker { number, woken: Arc::clone(&self.woken) }));
        self.slots.push(Slot { worker: None, is_busy: false, waker, alarm: None });
        number
    }

    /// Polls the worker in a slot.
    fn poll(&mut self, number: usize, clock: &Clock) {
        let slot = &mut self.slots[number];
        let Some(worker) = &mut slot.worker else { return };
        let _ = worker.as_mut().poll(&mut Context::from_waker(&slot.waker));
        slot.is_busy = !self.hand_over.is_free.replace(false);
        slot.alarm = clock.take_alarm().filter(|_| slot.is_busy);
        if slot.is_busy {
            if let Some(time) = slot.alarm {
                self.alarm = earlier(self.alarm, time);
            }
        } else if self.free.len() < IDLE_MAX {
            self.free.push(number);
        } else {
            slot.worker = None;
            self.vacant.push(number);
        }
    }

    /// Polls the calls that were woken. `cx` is woken when more calls are woken.
    pub(crate) fn poll_woken(&mut self, cx: &mut Context<'_>, clock: &Clock) {
        let mut due = std::mem::take(&mut self.due);
        self.woken.collect(&mut due, cx.waker());
        self.prefetch_worker(due.first());
        for (position, &number) in due.iter().enumerate() {
            self.prefetch_worker(due.get(position + 1));
            // A waker may be used after its call has ended, or even after its slot was freed. The slot is
            // then empty, or its new call gets a spurious poll.
            if self.slots.get(number).is_some_and(|slot| slot.is_busy) {
                self.poll(number, clock);
            }
        }
        due.clear();
        due.shrink_to(DUE_MAX);
        self.due = due;
        if self.is_empty() && !self.slots.is_empty() {
            self.alarm = earlier(self.alarm, clock.now() + IDLE_TIME);
        }
        self.poll_alarm(cx, clock);
    }

    /// Marks calls as due once their alarm time has passed.
    fn poll_alarm(&mut self, cx: &mut Context<'_>, clock: &Clock) {
        while let Some(time) = self.alarm {
            let timer = self.timer.get_or_insert_with(|| Box::pin(sleep_until(time)));
            if timer.deadline() != time {
                timer.as_mut().reset(time);
                self.rare = Rare::default();
            }
            if self.rare.poll(timer.as_mut(), clock.now() >= time, cx).is_pending() {
                return;
            }
            self.alarm = None;
            for (number, slot) in self.slots.iter_mut().enumerate() {
                match slot.alarm {
                    Some(later) if later > time => self.alarm = earlier(self.alarm, later),
                    Some(_) => {
                        slot.alarm = None;
                        self.due.push(number);
                        cx.waker().wake_by_ref();
                    }
                    None => {}
                }
            }
            if self.is_empty() {
                (self.slots, self.free, self.vacant, self.due) = Default::default();
            }
        }
    }
}

/// Wakes the call in one slot.
struct SlotWaker {
    number: usize,
    woken: Arc<Woken>,
}

impl Wake for SlotWaker {
    fn wake(self: Arc<Self>) {
        self.wake_by_ref();
    }

    fn wake_by_ref(self: &Arc<Self>) {
        self.woken.add(self.number);
    }
}

/// The slots of calls that were woken since the last turn.
#[derive(Default)]
struct Woken {
    list: Mutex<List>,
}

#[derive(Default)]
struct List {
    slots: Vec<usize>,
    /// For each slot, whether it is in `slots`.
    is_woken: Vec<bool>,
    /// Whether the next slot that is added must wake the connection.
    wakes: bool,
    /// Wakes the connection.
    waker: Option<Waker>,
}

impl Woken {
    fn lock(&self) -> MutexGuard<'_, List> {
        self.list.lock().ignore_poison()
    }

    fn add(&self, slot: usize) {
        let list = &mut *self.lock();
        if list.is_woken.len() <= slot {
            list.is_woken.resize(slot + 1, false);
        }
        if std::mem::replace(&mut list.is_woken[slot], true) {
            return;
        }
        list.slots.push(slot);
        if std::mem::take(&mut list.wakes)
            && let Some(waker) = &list.waker
        {
            waker.wake_by_ref();
        }
    }

    /// Moves all woken slots to `into`. Adding the next slot wakes `waker`.
    fn collect(&self, into: &mut Vec<usize>, waker: &Waker) {
        let list = &mut *self.lock();
        for slot in &list.slots {
            list.is_woken[*slot] = false;
        }
        into.append(&mut list.slots);
        match &mut list.waker {
            Some(known) => known.clone_from(waker),
            none => *none = Some(waker.clone()),
        }
        list.wakes = true;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Counts wake-ups of the connection.
    #[derive(Default)]
    struct Count(std::sync::atomic::AtomicUsize);

    impl Wake for Count {
        fn wake(self: Arc<Self>) {
            self.0.fetch_add(1, std::sync::atomic::Ordering::AcqRel);
        }
    }

    #[test]
    fn only_woken_calls_are_polled() {
        let wakers = Cell::new(None);
        let polls = Cell::new(0);
        let goal = Cell::new(3);
        // Here, a request is a flag: whether the call keeps its waker.
        let hire = |hand_over: Rc<HandOver<bool>>| {
            let wakers = &wakers;
            let polls = &polls;
            let goal = &goal;
            async move {
                loop {
                    let (keeps_waker, _) = hand_over.next(|_| true).await;
                    poll_fn(|cx| {
                        polls.set(polls.get() + 1);
                        if keeps_waker {
                            wakers.set(Some(cx.waker().clone()));
                        }
                        if polls.get() < goal.get() { Poll::Pending } else { Poll::Ready(()) }
                    })
                    .await;
                }
            }
        };
        let count = Arc::new(Count::default());
        let mut calls = Calls::new();
        let clock = Clock::default();
        let waker = Waker::from(Arc::clone(&count));
        let poll_woken = |calls: &mut Calls<_, _>| {
            calls.poll_woken(&mut Context::from_waker(&waker), &clock);
            (polls.get(), count.0.load(std::sync::atomic::Ordering::Acquire))
        };
        calls.start(true, &clock, hire);
        calls.start(false, &clock, hire);
        assert_eq!(poll_woken(&mut calls), (2, 0));
        assert_eq!(poll_woken(&mut calls), (2, 0), "nothing was woken");
        let waker_of_call: Waker = wakers.take().unwrap();
        waker_of_call.wake_by_ref();
        waker_of_call.wake_by_ref();
        assert_eq!(poll_woken(&mut calls), (3, 1));
        // The call has ended. Its slot is reused, and its old waker does no harm.
        waker_of_call.wake_by_ref();
        goal.set(5);
        calls.start(false, &clock, hire);
        assert_eq!((poll_woken(&mut calls), calls.slots.len()), ((5, 2), 2));
        assert!(!calls.is_empty());
    }

    #[tokio::test]
    async fn calls_are_polled_at_their_deadlines() {
        let clock = Clock::default();
        let mut calls = Calls::new();
        let begin = Instant::now();
        let hire = |hand_over: Rc<HandOver<Instant>>| {
            let clock = &clock;
            async move {
                loop {
                    let (time, _) = hand_over.next(|_| true).await;
                    poll_fn(|_| match clock.has_passed(time) {
                        Some(true) => Poll::Ready(()),
                        _ => Poll::Pending,
                    })
                    .await;
                }
            }
        };
        clock.cached(|| {
            for millis in [3, 1, 2, 1] {
                calls.start(begin + Duration::from_millis(millis), &clock, hire);
            }
        });
        poll_fn(|cx| {
            clock.cached(|| calls.poll_woken(cx, &clock));
            if calls.is_empty() { Poll::Ready(()) } else { Poll::Pending }
        })
        .await;
        assert!(begin.elapsed() >= Duration::from_millis(3));
    }

    #[tokio::test]
    async fn connections_keep_few_workers() {
        // Here, a request is just a flag that says whether the call is long-lived. Short calls yield once, so
        // that all of them are open together.
        let hire = |hand_over: Rc<HandOver<bool>>| async move {
            loop {
                if hand_over.next(|_| true).await.0 {
                    std::future::pending::<()>().await;
                }
                let mut has_waited = false;
                poll_fn(|cx| {
                    if std::mem::replace(&mut has_waited, true) {
                        return Poll::Ready(());
                    }
                    cx.waker().wake_by_ref();
                    Poll::Pending
                })
                .await;
            }
        };
        let clock = Clock::default();
        let begin = |lasts: bool| {
            let mut calls = Calls::new();
            calls.start(lasts, &clock, hire);
            for _ in 0..3 * IDLE_MAX {
                calls.start(false, &clock, hire);
            }
            calls.poll_woken(&mut Context::from_waker(Waker::noop()), &clock);
            let workers = calls.slots.iter().filter(|slot| slot.worker.is_some()).count();
            assert_eq!((calls.is_empty(), workers), (!lasts, IDLE_MAX + usize::from(lasts)));
            calls
        };
        drop(begin(true));
        let mut calls = begin(false);
        calls.alarm = Some(Instant::now());
        poll_fn(|cx| {
            calls.poll_woken(cx, &clock);
            if calls.slots.is_empty() { Poll::Ready(()) } else { Poll::Pending }
        })
        .await;
        calls.start(false, &clock, hire);
        assert!(!calls.is_empty());
    }
}
