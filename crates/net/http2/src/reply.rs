//! The two halves of a stream, for the handler of a request.

use std::{
    cell::RefCell,
    future::poll_fn,
    rc::Rc,
    task::{Context, Poll},
};

use bytes::Bytes;

use crate::{blocks::Fields, frame::Code, hpack::Encoder, numbers::Slot, output::SHARED_MIN, shared::Shared};

/// The client has reset the stream, or its connection has ended.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error("the client is gone")]
pub struct Gone;

/// The data that a client sends after the head of a request. Once the `Body` is dropped, further data is discarded.
#[derive(Debug)]
pub struct Body {
    pub(crate) shared: Rc<RefCell<Shared>>,
    pub(crate) slot: Slot,
}

impl Body {
    /// Returns all data that has arrived since the last call; `None` at the end. This does not reopen the
    /// client's window; [`Body::release`] does.
    ///
    /// # Errors
    /// Fails if the client has reset the stream.
    pub async fn data(&mut self) -> Option<Result<Bytes, Gone>> {
        poll_fn(|cx| self.poll_data(cx)).await
    }

    /// Like [`Body::data`].
    pub fn poll_data(&mut self, cx: &mut Context<'_>) -> Poll<Option<Result<Bytes, Gone>>> {
        let shared = &mut *self.shared.borrow_mut();
        let stream = shared.streams.get(self.slot);
        if shared.is_gone || stream.is_reset {
            return Poll::Ready(Some(Err(Gone)));
        }
        if let Some(data) = stream.data.take() {
            return Poll::Ready(Some(Ok(data)));
        }
        if stream.request_ended {
            return Poll::Ready(None);
        }
        shared.register(self.slot, cx.waker());
        Poll::Pending
    }

    /// Like [`Body::data`], but does not wait: `None` if nothing has arrived, or the client is gone. Also reopens the
    /// client's window by the returned length, like [`Body::release`].
    pub fn arrived(&mut self) -> Option<Bytes> {
        let shared = &mut *self.shared.borrow_mut();
        let stream = shared.streams.get(self.slot);
        if shared.is_gone || stream.is_reset {
            return None;
        }
        let data = stream.data.take()?;
        let held = stream.held.min(data.len() as u32);
        shared.release(self.slot, held, true);
        Some(data)
    }

    /// Allows the client to send this many more bytes. [`Body::data`] must already have returned that many.
    pub fn release(&mut self, len: usize) {
        let shared = &mut *self.shared.borrow_mut();
        // Resetting a stream has already returned all of its window.
        let held = shared.streams.get(self.slot).held;
        shared.release(self.slot, held.min(len as u32), true);
    }
}

impl Drop for Body {
    fn drop(&mut self) {
        self.shared.borrow_mut().drop_handle(self.slot, true);
    }
}

/// The reply to a request: headers, data, and optional trailers. Dropping both the `Body` and the `Reply` before the
/// reply ends cancels the request.
#[derive(Debug)]
pub struct Reply {
    pub(crate) shared: Rc<RefCell<Shared>>,
    pub(crate) slot: Slot,
}

impl Reply {
    /// Sends the fields that `write` encodes. The first block of fields begins with a status. `end` marks the
    /// end of the reply.
    ///
    /// # Errors
    /// Fails if the client is gone.
    pub fn fields(&mut self, end: bool, write: impl FnOnce(&mut Encoder, &mut Vec<u8>)) -> Result<(), Gone> {
        let shared = &mut *self.shared.borrow_mut();
        if !shared.is_writable(self.slot) {
            return Err(Gone);
        }
        shared.send_fields(self.slot, end, write);
        Ok(())
    }

    /// How many of `wanted` bytes may be sent now.
    pub fn capacity(&mut self, wanted: usize) -> usize {
        self.shared.borrow_mut().capacity(self.slot, wanted)
    }

    /// Like [`Reply::capacity`], but waits until it is not zero.
    ///
    /// # Errors
    /// Fails if the client is gone.
    pub fn poll_capacity(&mut self, cx: &mut Context<'_>, wanted: usize) -> Poll<Result<usize, Gone>> {
        let shared = &mut *self.shared.borrow_mut();
        if !shared.is_writable(self.slot) {
            return Poll::Ready(Err(Gone));
        }
        match shared.capacity(self.slot, wanted) {
            0 => {
                shared.wait_for_capacity(self.slot, wanted, cx.waker());
                Poll::Pending
            }
            n => Poll::Ready(Ok(n)),
        }
    }

    /// Sends data, at most as much as there is capacity for. `end` marks the end of the reply.
    ///
    /// # Errors
    /// Fails if the client is gone.
    pub fn data(&mut self, data: Bytes, end: bool) -> Result<(), Gone> {
        let shared = &mut *self.shared.borrow_mut();
        if !shared.is_writable(self.slot) {
            return Err(Gone);
        }
        debug_assert!(
            data.len() <= shared.capacity(self.slot, data.len()),
            "the data exceeds the stream's send capacity"
        );
        shared.send_data(self.slot, data, end);
        Ok(())
    }

    /// Whether a complete reply with this much data can be sent in one step: the client is still there, its windows
    /// have room for all the data, and the data is short enough to be copied.
    pub fn takes_whole(&mut self, len: usize) -> bool {
        let shared = &mut *self.shared.borrow_mut();
        len < SHARED_MIN && shared.is_writable(self.slot) && shared.capacity(self.slot, len) == len
    }

    /// Sends a complete reply in one step: the status 200 with the headers, `len` bytes that `data` writes, and the
    /// trailers. [`Reply::takes_whole`] must have returned `true`. Fields at the same static address as in the previous
    /// reply are not encoded again.
    ///
    /// # Errors
    /// Fails if the client is gone.
    pub fn whole(
        &mut self,
        fields: [Fields; 2],
        len: usize,
        data: impl FnOnce(&mut Vec<u8>),
    ) -> Result<(), Gone> {
        let shared = &mut *self.shared.borrow_mut();
        if !shared.is_writable(self.slot) {
            return Err(Gone);
        }
        debug_assert!(len <= shared.capacity(self.slot, len), "the data exceeds the stream's send capacity");
        shared.send_whole(self.slot, fields, len, data);
        Ok(())
    }

    /// Becomes ready when the client has reset the stream.
    pub fn poll_reset(&mut self, cx: &mut Context<'_>) -> Poll<()> {
        let shared = &mut *self.shared.borrow_mut();
        if shared.is_gone || shared.streams.get(self.slot).is_reset {
            return Poll::Ready(());
        }
        shared.register(self.slot, cx.waker());
        Poll::Pending
    }

    /// Resets the stream with a reason.
    pub fn reset(&mut self, code: Code) {
        self.shared.borrow_mut().reset(self.slot, code);
    }
}

impl Drop for Reply {
    fn drop(&mut self) {
        self.shared.borrow_mut().drop_handle(self.slot, false);
    }
}
