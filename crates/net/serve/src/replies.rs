//! Runs a call in this process, step by step: it makes progress only while its caller waits for the next
//! reply.

use std::{
    cell::RefCell,
    future::Future,
    pin::Pin,
    rc::Rc,
    task::{Context, Poll},
};

use bytes::Bytes;

use crate::status::Status;

/// Holds the replies of a call, with gRPC framing, one part at a time.
#[derive(Debug, Default)]
pub struct ReplyBuffer {
    slot: RefCell<Slot>,
}

#[derive(Debug, Default)]
struct Slot {
    part: Option<Bytes>,
    end: Option<Ending>,
}

/// The status of a call that has ended; `None` if it ended in the middle of a reply.
type Ending = Option<Status>;

impl ReplyBuffer {
    /// Whether the buffer is empty, because the caller has taken the last part.
    pub fn is_free(&self) -> bool {
        self.slot.borrow().part.is_none()
    }

    /// Stores a part. The buffer must be free.
    pub fn put(&self, part: Bytes) {
        let before = self.slot.borrow_mut().part.replace(part);
        debug_assert!(before.is_none(), "the previous part has not been taken yet");
    }

    /// Marks the end of the replies; `status` is `None` if the last reply is incomplete.
    pub fn end(&self, status: Option<Status>) {
        self.slot.borrow_mut().end = Some(status);
    }
}

/// A call with its buffer.
pub struct Running {
    /// `None` after the call has ended.
    call: Option<Pin<Box<dyn Future<Output = ()>>>>,
    buffer: Rc<ReplyBuffer>,
}

impl Running {
    /// A call that writes its replies into `buffer`.
    pub fn new(call: Pin<Box<dyn Future<Output = ()>>>, buffer: Rc<ReplyBuffer>) -> Running {
        Running { call: Some(call), buffer }
    }

    /// The next part. After the last part, `Err` with the status.
    pub fn poll_part(&mut self, cx: &mut Context<'_>) -> Poll<Result<Bytes, Ending>> {
        loop {
            if let Some(part) = self.buffer.slot.borrow_mut().part.take() {
                return Poll::Ready(Ok(part));
            }
            let Some(call) = &mut self.call else {
                let end = self.buffer.slot.borrow().end.clone();
                return Poll::Ready(Err(end.flatten()));
            };
            if call.as_mut().poll(cx).is_ready() {
                self.call = None;
            } else if self.buffer.is_free() {
                return Poll::Pending;
            }
        }
    }
}
