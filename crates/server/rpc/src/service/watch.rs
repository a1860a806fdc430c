//! Watch.Watch. Requests are read as they arrive, and events are sent as fast as the client reads them.
//! Neither waits for the other.

mod unread;
mod watchers;

use std::{
    cell::{Cell, RefCell},
    future::{Future, poll_fn},
    pin::pin,
    task::Poll,
    time::Instant,
};

use bytes::{Buf, Bytes};
use node::{Caller, Error};
use prost::Message;
use proto::etcdserverpb::{
    WatchCreateRequest, WatchRequest, WatchResponse, watch_create_request::FilterType,
    watch_request::RequestUnion,
};
use tokio::sync::Notify;

use self::watchers::Watchers;
use crate::{
    call::{Call, decode_next},
    errors::Reason,
    fairness::{Queue, WATCH_CREATION_BYTES, WATCH_RESPONSE_BYTES},
    messages::Messages,
    method::Method,
    metrics::{Shard, WatchBatch},
    port::{WatchFrame, WatchInput, WatchOutput},
    thread::Thread,
    trail::Trail,
};
use serve::{
    budget::Hold,
    exchange::{End, Exchange},
    message::{self, PREFIX_LEN},
};

/// Small messages are collected until they have this many bytes.
const BATCH: usize = 16 << 10;
/// The same while half of the memory budget is in use: a stream that is not read keeps its batch.
const BATCH_SCARCE: usize = 2 << 10;
/// Event data up to this size is copied after its header, so that both are sent as one frame.
const COPIED: usize = 4 << 10;
/// Once this many answers are queued for a client that does not read, further requests must wait.
pub(crate) const ANSWERS_WAITING_MAX: u32 = 256;
/// This many answers may always wait. More need memory from the budget.
const ANSWERS_WAITING_MIN: u32 = 4;
/// Memory of a request on its way to the core, or of its queued answer, in bytes.
const ANSWER_BYTES: usize = 256;

pub(super) async fn watch(call: &mut Call) -> Result<(), End> {
    call.begin_stream()?;
    call.receiving = true;
    let remote = call.remote().to_owned();
    let caller = Caller { remote: Some(remote.clone()), ..call.take_caller() };
    let Call { thread, messages, exchange, trail, gather, queue, .. } = call;
    let queue = queue.as_deref();
    let trail = trail.as_deref();
    let (input, output) = thread.member.port.open_watch(caller);
    if let Some(interval) = gather {
        input.gather(*interval);
    }
    let answers = Answers::new();
    let watchers = Watchers::new(thread, &remote);
    tokio::select! {
        biased;
        end = take_requests(thread, trail, queue, messages, input, &answers, &watchers) => Err(end),
        end = give_events(thread, trail, queue, exchange, output, &answers, &watchers) => end,
    }
}

/// Counts requests whose answers were not sent yet. The count may be too high, because some requests get no
/// answer. It is reset whenever no answer is waiting.
struct Answers {
    waiting: Cell<u32>,
    /// The current limit for `waiting`. It never shrinks, and neither do the queues that it pays for.
    waiting_max: Cell<u32>,
    hold: RefCell<Option<Hold>>,
    fewer: Notify,
}

impl Answers {
    fn new() -> Answers {
        Answers {
            waiting: Cell::new(0),
            waiting_max: Cell::new(ANSWERS_WAITING_MIN),
            hold: RefCell::default(),
            fewer: Notify::new(),
        }
    }

    /// Counts a request. Waits while there are too many.
    async fn admit(&self, thread: &Thread) {
        while self.waiting.get() >= self.waiting_max.get() && !self.raise_limit(thread) {
            self.fewer.notified().await;
        }
        self.waiting.set(self.waiting.get() + 1);
    }

    fn raise_limit(&self, thread: &Thread) -> bool {
        let doubled = 2 * self.waiting_max.get();
        let is_raised = doubled <= ANSWERS_WAITING_MAX
            && !is_memory_scarce(thread)
            && thread.net.share.hold_in(&mut self.hold.borrow_mut(), doubled as usize * ANSWER_BYTES);
        if is_raised {
            self.waiting_max.set(doubled);
        }
        is_raised
    }

    fn set(&self, waiting: u32) {
        let max = self.waiting_max.get();
        if self.waiting.replace(waiting) >= max && waiting < max {
            self.fewer.notify_one();
        }
    }

    /// The next frame of `output`; counts it.
    async fn take(&self, output: &mut WatchOutput) -> Option<Result<WatchFrame, Error>> {
        let mut next = pin!(output.next());
        poll_fn(|cx| {
            let polled = next.as_mut().poll(cx);
            match &polled {
                Poll::Pending => self.set(0),
                Poll::Ready(Some(Ok(frame))) => self.count(frame),
                Poll::Ready(_) => {}
            }
            polled
        })
        .await
    }

    /// Like [`Answers::take`], but only if the frame has arrived.
    fn take_ready(&self, output: &mut WatchOutput) -> Option<WatchFrame> {
        output.ready().inspect(|frame| self.count(frame))
    }

    fn count(&self, frame: &WatchFrame) {
        if frame.events() == 0 {
            self.set(self.waiting.get().saturating_sub(1));
        }
    }
}

/// Passes on the requests. The end of the requests does not end the stream, so this returns only after an
/// error.
async fn take_requests(
    thread: &Thread,
    trail: Option<&Trail>,
    queue: Option<&Queue>,
    messages: &mut Messages,
    input: WatchInput,
    answers: &Answers,
    watchers: &Watchers<'_>,
) -> End {
    loop {
        watchers.room().await;
        answers.admit(thread).await;
        let next = messages.next().await;
        match decode_next::<WatchRequest>(thread, trail, Method::Watch, next) {
            Ok(Some(WatchRequest { request_union: Some(RequestUnion::CreateRequest(create)) })) => {
                create_watcher(create, trail, &input, watchers);
                if let Some(queue) = in_force(queue, thread) {
                    Box::pin(queue.pace(WATCH_CREATION_BYTES)).await;
                }
            }
            Ok(Some(request)) => input.send(request),
            Ok(None) => break,
            Err(end) => return end,
        }
    }
    drop(input);
    std::future::pending().await
}

fn create_watcher(
    mut create: WatchCreateRequest,
    trail: Option<&Trail>,
    input: &WatchInput,
    watchers: &Watchers<'_>,
) {
    let known = [FilterType::Noput, FilterType::Nodelete].map(i32::from);
    create.filters = known.into_iter().filter(|filter| create.filters.contains(filter)).collect();
    if let Some(record) = trail.and_then(Trail::record) {
        record.watch_create(&create);
    }
    if !watchers.request(&create) {
        return input.send_over_budget();
    }
    // Copied, because a slice would keep the whole message in memory, with its unknown fields.
    create.key = Bytes::copy_from_slice(&create.key);
    create.range_end = Bytes::copy_from_slice(&create.range_end);
    input.send(WatchRequest { request_union: Some(RequestUnion::CreateRequest(create)) });
}

fn in_force<'a>(queue: Option<&'a Queue>, thread: &Thread) -> Option<&'a Queue> {
    queue.filter(|queue| queue.is_in_force(thread.net.now()))
}

fn is_memory_scarce(thread: &Thread) -> bool {
    let share = &thread.net.share;
    share.available() < share.total() / 2
}

async fn give_events(
    thread: &Thread,
    trail: Option<&Trail>,
    queue: Option<&Queue>,
    exchange: &mut Exchange,
    mut output: WatchOutput,
    answers: &Answers,
    watchers: &Watchers<'_>,
) -> Result<(), End> {
    let shard = &*thread.shard;
    loop {
        let mut next = match exchange.wait(pin!(answers.take(&mut output))).await? {
            Some(frame) => Some(frame.map_err(Reason::from)?),
            None => return Err(Reason::WatchCanceled.into()),
        };
        let queue = in_force(queue, thread);
        let began = Instant::now();
        let mut left = WatchBatch::default();
        // All available frames are sent in one write, because a stream often has many watchers.
        let mut batch = Vec::new();
        while let Some(frame) = next {
            if let Some(queue) = queue {
                Box::pin(queue.pace(WATCH_RESPONSE_BYTES + frame.body().len())).await;
            }
            left.count(frame.events());
            if frame.events() == 0 {
                record_answer(&frame, trail, watchers);
            }
            let rest = append(&mut batch, &frame, shard)?;
            if !rest.is_empty() {
                unread::send(thread, exchange, &output, std::mem::take(&mut batch), rest).await?;
            }
            let has_room = batch.len() < BATCH_SCARCE || batch.len() < BATCH && !is_memory_scarce(thread);
            next = if has_room { answers.take_ready(&mut output) } else { None };
        }
        if !batch.is_empty() {
            unread::send(thread, exchange, &output, batch, Bytes::new()).await?;
        }
        shard.watch_sends.observe(left, began.elapsed());
    }
}

/// Tells the stream's accounts and the audit log about a response without events.
fn record_answer(frame: &WatchFrame, trail: Option<&Trail>, watchers: &Watchers<'_>) {
    let Ok(response) = WatchResponse::decode(Buf::chain(frame.head(), &frame.body()[..])) else { return };
    watchers.answer(&response);
    if let Some(record) = trail.and_then(Trail::record)
        && response.created
    {
        record.watch_answered(&response);
    }
}

/// Appends a message. Returns its body when that is too long to copy.
fn append(batch: &mut Vec<u8>, frame: &WatchFrame, shard: &Shard) -> Result<Bytes, End> {
    let head = frame.head();
    let body = frame.body();
    let len = head.len() + body.len();
    shard.method(Method::Watch).sent.add(1);
    shard.sent_bytes.add(len as u64);
    let copied = if body.len() <= COPIED { body.len() } else { 0 };
    batch.reserve(PREFIX_LEN + head.len() + copied);
    batch.extend_from_slice(&message::prefix(len)?);
    batch.extend_from_slice(head);
    batch.extend_from_slice(&body[..copied]);
    Ok(if copied < body.len() { body.clone() } else { Bytes::new() })
}
