//! Charges the responses of a blocked watch stream to the memory budget.
//!
//! The hub limits the queues of all streams together, but lets each stream exceed that limit by one response, so that
//! fast readers never wait for slow ones. Thousands of streams that are not read could fill the memory in this way.

use std::{
    future::poll_fn,
    pin::pin,
    rc::Rc,
    task::{Poll, Waker},
};

use bytes::Bytes;
use serve::{
    budget::Hold,
    exchange::{End, Exchange},
};

use crate::{
    errors::{Code, Status},
    port::WatchOutput,
    thread::Thread,
    watch_memory::ChargedBody,
};

/// The newest queued responses are charged. The hub's limit covers those before them.
const NEWEST: usize = 16;
/// Memory of a queued response besides its body, in bytes.
const RESPONSE_BYTES: usize = 128;
/// The hub allows every stream about this many responses, however short they are.
const RESPONSES_MAX: usize = 128;
/// Shorter bodies are not worth an entry in `UnreadBodies`.
const SHARED_BYTES_MIN: usize = 1 << 10;
/// The most that one stream is charged for bodies. Only large revisions have more, and they have their own limit.
const BODIES_BYTES_MAX: usize = 16 << 20;
/// Unread responses leave the budget divided by this to other calls.
const RESERVE_DIVISOR: usize = 8;

fn reserve(thread: &Thread, bytes: usize) -> Option<Hold> {
    let share = &thread.net.share;
    if share.available() < share.total() / RESERVE_DIVISOR + bytes { None } else { share.hold(bytes) }
}

/// Sends `batch`, and then `body`, which completes its last message and may be empty.
///
/// # Errors
/// Like [`Exchange::send_part`]. Also fails if the client does not read at once, and there is no memory to wait for it.
pub(super) async fn send(
    thread: &Thread,
    exchange: &mut Exchange,
    output: &WatchOutput,
    batch: Vec<u8>,
    body: Bytes,
) -> Result<(), End> {
    let mut unread = Unread { batch_bytes: batch.len(), body: &body, hold: None, bodies: Vec::new() };
    let mut sending = pin!(async {
        exchange.send_part(batch.into(), body.is_empty()).await?;
        if body.is_empty() { Ok(()) } else { exchange.send_part(body.clone(), true).await }
    });
    poll_fn(|cx| match sending.as_mut().poll(cx) {
        Poll::Pending if unread.charge(thread, output, cx.waker()).is_none() => {
            Poll::Ready(Err(no_memory().into()))
        }
        polled => polled,
    })
    .await
}

/// Clients resume their watches after this code, so they miss no event.
fn no_memory() -> Status {
    let text = "mainstay: the server has no memory left for watch responses that are not read; resume the watch later";
    Status::new(Code::Unavailable, text)
}

/// The memory of a blocked stream.
struct Unread<'a> {
    batch_bytes: usize,
    body: &'a Bytes,
    /// For the batch, and for the queued responses without their shared bodies.
    hold: Option<Hold>,
    bodies: Vec<Rc<ChargedBody>>,
}

impl Unread<'_> {
    /// Charges what is waiting now, and wakes `waker` when more arrives. `None` if there is no memory.
    #[cold]
    fn charge(&mut self, thread: &Thread, output: &WatchOutput, waker: &Waker) -> Option<()> {
        let mut bodies = vec![self.body.clone()];
        let queued = output.peek_newest(NEWEST, waker, |body| bodies.push(body.clone()));
        let mut own_bytes = self.batch_bytes + RESPONSE_BYTES * queued.min(RESPONSES_MAX);
        let mut charged = Vec::new();
        let mut left = BODIES_BYTES_MAX;
        for body in &bodies {
            if body.len() < SHARED_BYTES_MIN {
                own_bytes += body.len();
            } else if left > 0 {
                let body = thread.unread_bodies.charge(body, || reserve(thread, body.len().min(left)))?;
                left = left.saturating_sub(body.hold.bytes());
                charged.push(body);
            }
        }
        self.bodies = charged;
        if self.hold.as_ref().is_none_or(|hold| hold.bytes() < own_bytes) {
            self.hold = None;
            self.hold = Some(reserve(thread, own_bytes)?);
        }
        Some(())
    }
}
