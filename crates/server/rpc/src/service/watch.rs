//! Watch.Watch. Requests are read as they arrive, and events are sent as fast as the client reads them.
//! Neither waits for the other.

use std::{
    cell::Cell,
    future::{Future, poll_fn},
    pin::pin,
    task::Poll,
    time::Instant,
};

use bytes::Bytes;
use node::{Caller, Error};
use proto::etcdserverpb::WatchRequest;
use tokio::sync::Notify;

use crate::{
    call::{Call, decode_next},
    errors::Reason,
    messages::Messages,
    method::Method,
    metrics::{Shard, WatchBatch},
    port::{WatchFrame, WatchInput, WatchOutput},
    thread::Thread,
    trail::Trail,
};
use serve::{
    exchange::{End, Exchange},
    message::{self, PREFIX_LEN},
};

/// Small messages are collected until they have this many bytes.
const BATCH: usize = 16 << 10;
/// Event data up to this size is copied after its header, so that both are sent as one frame.
const COPIED: usize = 4 << 10;
/// Once this many answers are queued for a client that does not read, further requests must wait.
pub(crate) const ANSWERS_WAITING_MAX: u32 = 256;

pub(super) async fn watch(call: &mut Call) -> Result<(), End> {
    call.begin_stream()?;
    call.receiving = true;
    let remote = Some(call.remote().to_owned());
    let caller = Caller { remote, ..call.take_caller() };
    let Call { thread, messages, exchange, trail, gather, .. } = call;
    let trail = trail.as_deref();
    let (input, output) = thread.member.port.open_watch(caller);
    if let Some(interval) = gather {
        input.gather(*interval);
    }
    let answers = Answers::default();
    tokio::select! {
        biased;
        end = take_requests(thread, trail, messages, input, &answers) => Err(end),
        end = give_events(thread, trail, exchange, output, &answers) => end,
    }
}

/// Counts requests whose answers were not sent yet. The count may be too high, because some requests get no
/// answer. It is reset whenever no answer is waiting.
#[derive(Default)]
struct Answers {
    waiting: Cell<u32>,
    fewer: Notify,
}

impl Answers {
    /// Counts a request. Waits while there are too many.
    async fn admit(&self) {
        while self.waiting.get() >= ANSWERS_WAITING_MAX {
            self.fewer.notified().await;
        }
        self.waiting.set(self.waiting.get() + 1);
    }

    fn set(&self, waiting: u32) {
        if self.waiting.replace(waiting) >= ANSWERS_WAITING_MAX && waiting < ANSWERS_WAITING_MAX {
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
    messages: &mut Messages,
    input: WatchInput,
    answers: &Answers,
) -> End {
    loop {
        let next = messages.next().await;
        match decode_next::<WatchRequest>(thread, trail, Method::Watch, next) {
            Ok(Some(request)) => {
                answers.admit().await;
                input.send(request);
            }
            Ok(None) => break,
            Err(end) => return end,
        }
    }
    drop(input);
    std::future::pending().await
}

async fn give_events(
    thread: &Thread,
    trail: Option<&Trail>,
    exchange: &mut Exchange,
    mut output: WatchOutput,
    answers: &Answers,
) -> Result<(), End> {
    let shard = &*thread.shard;
    loop {
        let mut next = match exchange.wait(pin!(answers.take(&mut output))).await? {
            Some(frame) => Some(frame.map_err(Reason::from)?),
            None => return Err(Reason::WatchCanceled.into()),
        };
        let began = Instant::now();
        let mut left = WatchBatch::default();
        // All available frames are sent in one write, because a stream often has many watchers.
        let mut batch = Vec::new();
        while let Some(frame) = next {
            left.count(frame.events());
            if let Some(trail) = trail
                && frame.events() == 0
            {
                trail.watch_answered(&thread.member.summary, &[frame.head(), frame.body()].concat());
            }
            let rest = append(&mut batch, &frame, shard)?;
            if !rest.is_empty() {
                exchange.send_part(std::mem::take(&mut batch).into(), false).await?;
                exchange.send_part(rest, true).await?;
            }
            next = if batch.len() < BATCH { answers.take_ready(&mut output) } else { None };
        }
        if !batch.is_empty() {
            exchange.send_part(batch.into(), true).await?;
        }
        shard.watch_sends.observe(left, began.elapsed());
    }
}

/// Appends a message. Returns its body when that is too long to copy.
fn append(batch: &mut Vec<u8>, frame: &WatchFrame, shard: &Shard) -> Result<Bytes, End> {
    let (head, body) = (frame.head(), frame.body());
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
