//! The connection of one network thread to the core.

use std::{
    any::Any,
    cell::{Cell, RefCell},
    future::{Future, poll_fn},
    pin::pin,
    rc::Rc,
    sync::{
        Arc,
        atomic::{AtomicU64, Ordering},
    },
    task::{Context, Poll, Wake, Waker},
    thread::{self, Thread},
};

use super::{
    Caller, Error,
    abandoned::Abandoned,
    call::{Reply, Request},
    mailbox::Mailbox,
    range_reply::RangeParts,
    watch::{StreamId, WatchFrame, WatchInput, WatchOutput, WatchStreams},
    write::Buffers,
};
use crate::{
    api::input::Input,
    inbox::{IfAsleep, Inbox},
};

/// A message from the core to a mailbox.
#[derive(Debug)]
pub(crate) enum Delivery {
    /// The answer to a call.
    Reply(SlotId, Answer),
    /// The next response on a watch stream.
    Watch(StreamId, WatchFrame),
    /// The end of a watch stream, after its responses.
    WatchEnded(StreamId, Error),
    /// The next responses on several watch streams.
    FanOut(watch::FanOut),
}

/// Identifies a waiting call of this port. The generation distinguishes it from earlier calls in the same
/// slot.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct SlotId {
    index: u32,
    generation: u32,
}

/// The mailbox for answers to a port.
pub(crate) type ReplyBox = Arc<Mailbox<Delivery>>;

/// Identifies a port of the member. Calls carry this number instead of the mailbox; otherwise the network thread
/// and the core would both update the mailbox's reference count on every call.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct PortId(u64);

/// The receiver of the answer to a call.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct ReplyTo {
    pub(crate) port: PortId,
    pub(crate) slot: SlotId,
}

/// Prefetch distance: how many messages are delivered in the time of one memory load.
const LETTERS_AHEAD: usize = 4;

type Answer = Result<Reply, Error>;

/// The answer is stored inline because slots are reused; a box would be allocated for every call.
#[allow(clippy::large_enum_variant)]
#[derive(Debug)]
enum SlotState {
    Free,
    Waiting(Option<Waker>),
    Done(Answer),
}

#[derive(Debug)]
struct Slot {
    generation: u32,
    state: SlotState,
}

#[derive(Debug, Default)]
struct Slots {
    slots: Vec<Slot>,
    free: Vec<u32>,
}

impl Slots {
    fn occupy(&mut self) -> SlotId {
        let index = self.free.pop().unwrap_or_else(|| {
            self.slots.push(Slot { generation: 0, state: SlotState::Free });
            u32::try_from(self.slots.len() - 1).expect("fewer than 2^32 calls in flight")
        });
        let slot = &mut self.slots[index as usize];
        slot.state = SlotState::Waiting(None);
        SlotId { index, generation: slot.generation }
    }

    /// Prefetches data for upcoming `deliveries` into the CPU cache: first the slot, and later the slot's waker.
    fn prefetch(&self, deliveries: &[Delivery]) {
        let slot = |ahead: usize| match deliveries.get(ahead)? {
            Delivery::Reply(id, _) => self.slots.get(id.index as usize),
            Delivery::Watch(..) | Delivery::WatchEnded(..) | Delivery::FanOut(_) => None,
        };
        slot(2 * LETTERS_AHEAD).into_iter().for_each(os::prefetch::value);
        if let Some(Slot { state: SlotState::Waiting(Some(waker)), .. }) = slot(LETTERS_AHEAD) {
            os::prefetch::line(waker.data());
        }
    }

    /// Whether the caller still waits.
    fn waits(&self, id: SlotId) -> bool {
        self.slots[id.index as usize].generation == id.generation
    }

    /// Stores the answer of a waiting call, and returns the waker of its task.
    fn fill(&mut self, id: SlotId, answer: Answer) -> Option<Waker> {
        let state = &mut self.slots[id.index as usize].state;
        let SlotState::Waiting(waker) = state else { unreachable!("a call is answered once") };
        let waker = waker.take();
        *state = SlotState::Done(answer);
        waker
    }

    /// Frees the slot. Returns the answer if the caller has not taken it.
    fn release(&mut self, id: SlotId) -> Option<Answer> {
        if !self.waits(id) {
            return None;
        }
        let slot = &mut self.slots[id.index as usize];
        slot.generation = slot.generation.wrapping_add(1);
        self.free.push(id.index);
        slot.state.take_answer().or_else(|| {
            slot.state = SlotState::Free;
            None
        })
    }
}

impl SlotState {
    /// The answer, if there is one. Otherwise the state is not moved at all, because it is as large as an answer.
    #[inline]
    fn take_answer(&mut self) -> Option<Answer> {
        let SlotState::Done(_) = self else { return None };
        match std::mem::replace(self, SlotState::Free) {
            SlotState::Done(answer) => Some(answer),
            SlotState::Waiting(_) | SlotState::Free => None,
        }
    }
}

pub(super) struct Shared {
    pub(super) id: PortId,
    inbox: Arc<Inbox<Input>>,
    mailbox: Arc<Mailbox<Delivery>>,
    slots: RefCell<Slots>,
    abandoned: RefCell<Abandoned>,
    pub(super) streams: RefCell<WatchStreams>,
    pub(super) buffers: RefCell<Buffers>,
    /// Inputs of this turn of the runtime. `drive` sends them together.
    outgoing: RefCell<Vec<Input>>,
    /// Whether any of these inputs is urgent enough to wake the core.
    urgent: Cell<bool>,
    /// The waker of `drive`, and whether it waits for inputs.
    driver: RefCell<(Waker, bool)>,
    stopped: Cell<bool>,
    /// The last id that this member assigned to a port or a watch stream.
    last_number: Arc<AtomicU64>,
}

impl Shared {
    /// A stream number that is unique within the member.
    pub(super) fn next_stream(&self) -> StreamId {
        StreamId(next_number(&self.last_number))
    }

    /// Queues an input for the core. It is sent after the tasks that are ready now have run.
    #[inline]
    pub(super) fn post(&self, input: Input) {
        self.urgent.set(true);
        self.post_report(input);
    }

    /// Like [`Shared::post`], but does not wake the core, which handles the input when it next runs.
    pub(super) fn post_report(&self, input: Input) {
        self.outgoing.borrow_mut().push(input);
        let (driver, waits) = &mut *self.driver.borrow_mut();
        if std::mem::take(waits) {
            driver.wake_by_ref();
        }
    }

    /// Wakes the task of `drive` when there is an input.
    fn await_inputs(&self, waker: &Waker) {
        let (driver, waits) = &mut *self.driver.borrow_mut();
        driver.clone_from(waker);
        *waits = true;
    }

    pub(super) fn is_stopped(&self) -> bool {
        self.stopped.get()
    }

    /// Handles an answer whose caller is gone. The core must be told immediately: it keeps the remaining rows of a
    /// large range, and they hold up compaction.
    fn abandon(&self, answer: Answer) {
        let rest = match answer {
            Ok(Reply::Range(RangeParts { rest, .. })) => rest.map(|(id, _)| id),
            Ok(Reply::Outline(outline)) => outline.rest,
            _ => None,
        };
        if let Some(id) = rest {
            self.post(Input::RangeDropped(id));
        }
    }

    fn stop(&self) {
        self.stopped.set(true);
        drop(self.abandoned.take());
        let mut wakers = Vec::new();
        for slot in &mut self.slots.borrow_mut().slots {
            if let SlotState::Waiting(waker) = &mut slot.state {
                wakers.extend(waker.take());
                slot.state = SlotState::Done(Err(Error::Stopped));
            }
        }
        wakers.extend(self.streams.borrow_mut().stop());
        wakers.into_iter().for_each(Waker::wake);
    }
}

fn next_number(last: &AtomicU64) -> u64 {
    1 + last.fetch_add(1, Ordering::Relaxed)
}

/// The connection of one network thread to the core. Cheap to clone, bound to its thread. Calls are sent in the
/// order in which they are made, not the order in which their futures are polled.
#[derive(Clone)]
pub struct Port {
    pub(super) shared: Rc<Shared>,
}

impl Port {
    pub(crate) fn new(inbox: Arc<Inbox<Input>>, last_number: Arc<AtomicU64>) -> Port {
        let id = PortId(next_number(&last_number));
        let mailbox = ReplyBox::default();
        // If the core has stopped, `drive` will notice.
        let _ = inbox.send(Input::PortOpened(id, Arc::clone(&mailbox)));
        Port {
            shared: Rc::new(Shared {
                id,
                inbox,
                mailbox,
                slots: RefCell::default(),
                abandoned: RefCell::default(),
                streams: RefCell::default(),
                buffers: RefCell::default(),
                outgoing: RefCell::default(),
                urgent: false.into(),
                driver: RefCell::new((Waker::noop().clone(), false)),
                stopped: false.into(),
                last_number,
            }),
        }
    }

    /// Exchanges requests and answers with the core until the core stops. Each network thread must run exactly one
    /// instance of this future.
    pub async fn drive(&self) {
        self.exchange(IfAsleep::Wake).await;
    }

    /// Like [`Port::drive`], but while the core is idle, this thread runs the core's turn for small batches of
    /// requests. It needs a stack of [`proto::STACK_BYTES`].
    pub async fn drive_and_run_turns(&self) {
        self.exchange(IfAsleep::RunTurn).await;
    }

    /// Does `work` on this thread and drives the port meanwhile, for threads without a runtime. `work` may wait only
    /// for this port.
    ///
    /// # Errors
    /// The error of `work`, or [`Error::Stopped`] if the core stops first.
    pub fn block_on<T>(&self, work: impl Future<Output = Result<T, Error>>) -> Result<T, Error> {
        struct Unpark(Thread);
        impl Wake for Unpark {
            fn wake(self: Arc<Self>) {
                self.0.unpark();
            }
        }
        let waker = Waker::from(Arc::new(Unpark(thread::current())));
        let mut context = Context::from_waker(&waker);
        let mut work = pin!(work);
        let mut driver = pin!(self.drive());
        loop {
            if let Poll::Ready(result) = work.as_mut().poll(&mut context) {
                return result;
            }
            if driver.as_mut().poll(&mut context).is_ready() {
                return Err(Error::Stopped);
            }
            thread::park();
        }
    }

    async fn exchange(&self, if_asleep: IfAsleep) {
        let mut deliveries = Vec::new();
        poll_fn(|context| self.poll_deliveries(context, &mut deliveries, if_asleep)).await;
        self.shared.stop();
    }

    fn poll_deliveries(
        &self,
        context: &mut Context<'_>,
        deliveries: &mut Vec<Delivery>,
        if_asleep: IfAsleep,
    ) -> Poll<()> {
        let shared = &self.shared;
        let if_asleep = if shared.urgent.take() { if_asleep } else { IfAsleep::Leave };
        if !shared.inbox.send_all(&mut shared.outgoing.borrow_mut(), if_asleep) {
            return Poll::Ready(());
        }
        shared.await_inputs(context.waker());
        loop {
            if !shared.mailbox.collect(deliveries, context.waker()) {
                return Poll::Ready(());
            }
            if deliveries.is_empty() {
                return Poll::Pending;
            }
            let mut deliveries = deliveries.drain(..);
            while let Some(delivery) = deliveries.next() {
                shared.slots.borrow().prefetch(deliveries.as_slice());
                let waker = match delivery {
                    Delivery::Reply(slot, answer) => {
                        let mut slots = shared.slots.borrow_mut();
                        if slots.waits(slot) {
                            slots.fill(slot, answer)
                        } else {
                            shared.abandoned.borrow_mut().answered(slot);
                            shared.post_report(Input::DroppedCallEnded(ReplyTo { port: shared.id, slot }));
                            shared.abandon(answer);
                            None
                        }
                    }
                    Delivery::Watch(stream, frame) => shared.streams.borrow_mut().receive(stream, frame),
                    Delivery::WatchEnded(stream, why) => shared.streams.borrow_mut().end(stream, why),
                    Delivery::FanOut(events) => {
                        let receive = |(stream, frame)| shared.streams.borrow_mut().receive(stream, frame);
                        events.frames().filter_map(receive).for_each(Waker::wake);
                        None
                    }
                };
                if let Some(waker) = waker {
                    waker.wake();
                }
            }
        }
    }

    pub(super) fn call(&self, caller: Caller, request: Request) -> Call {
        self.ask(|reply_to| Input::Call { reply_to, caller: caller.pack(), request })
    }

    /// Sends an input that the core answers.
    pub(super) fn ask(&self, input: impl FnOnce(ReplyTo) -> Input) -> Call {
        let slot = self.shared.slots.borrow_mut().occupy();
        if self.shared.is_stopped() {
            self.shared.slots.borrow_mut().fill(slot, Err(Error::Stopped));
        } else {
            self.shared.post(input(ReplyTo { port: self.shared.id, slot }));
        }
        Call { shared: Rc::clone(&self.shared), slot }
    }

    /// Whether a call was dropped before its answer since the last [`Port::keep_until_answered`].
    #[inline]
    pub fn has_abandoned_calls(&self) -> bool {
        self.shared.abandoned.borrow().has_recent()
    }

    /// Keeps `value` until the core has answered those calls, and so has released their requests.
    pub fn keep_until_answered(&self, value: impl Any) {
        let value: Rc<dyn Any> = Rc::new(value);
        self.shared.abandoned.borrow_mut().keep(&value);
    }

    /// Opens a stream that can carry many watchers.
    pub fn open_watch(&self, caller: Caller) -> (WatchInput, WatchOutput) {
        super::watch::open(&self.shared, caller)
    }
}

/// A call in progress. Dropping it discards the answer. A write that is not proposed by then never will be.
pub(super) struct Call {
    shared: Rc<Shared>,
    slot: SlotId,
}

impl Call {
    /// Waits for the answer, and converts the reply at once. Replies are large, and each future between the core and
    /// the user of a reply would copy it.
    pub(super) fn map<T>(self, convert: impl Fn(Reply) -> T) -> impl Future<Output = Result<T, Error>> {
        poll_fn(move |context| self.poll(context, &convert))
    }

    #[inline]
    fn poll<T>(&self, context: &Context<'_>, convert: impl Fn(Reply) -> T) -> Poll<Result<T, Error>> {
        let mut slots = self.shared.slots.borrow_mut();
        let state = &mut slots.slots[self.slot.index as usize].state;
        if let Some(answer) = state.take_answer() {
            drop(slots);
            return Poll::Ready(answer.map(convert));
        }
        match state {
            SlotState::Waiting(Some(known)) => known.clone_from(context.waker()),
            other => *other = SlotState::Waiting(Some(context.waker().clone())),
        }
        Poll::Pending
    }
}

impl Drop for Call {
    fn drop(&mut self) {
        let mut slots = self.shared.slots.borrow_mut();
        let is_unanswered = matches!(slots.slots[self.slot.index as usize].state, SlotState::Waiting(_));
        let answer = slots.release(self.slot);
        drop(slots);
        if let Some(answer) = answer {
            self.shared.abandon(answer);
        } else if is_unanswered {
            self.shared.abandoned.borrow_mut().add(self.slot);
            self.shared.post_report(Input::CallDropped(ReplyTo { port: self.shared.id, slot: self.slot }));
        }
    }
}
