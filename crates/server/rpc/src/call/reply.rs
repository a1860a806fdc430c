//! Sends the replies of a call: small replies in one piece, large replies in several.

use std::{
    pin::pin,
    rc::Rc,
    task::{Context, Poll, Waker},
};

use bytes::{BufMut, Bytes};
use prost::{Message, encoding::encode_varint};
use serve::{
    exchange::End,
    message::{self, PREFIX_LEN},
    stall_timeout::StallTimeout,
};

use super::Call;
use crate::{
    body::{Body, RowsCharge},
    errors::Reason,
    method::{Kind, Method},
    port::RangeReply,
    slow,
};

/// Size of the pieces in which a streamed reply is read.
const PIECE: usize = 64 << 10;
/// A streamed reply lets other calls run after this many bytes.
const YIELD_BYTES: usize = 512 << 10;
/// Replies up to this size are sent as one piece.
const SMALL: usize = 16 << 10;
/// Wire key of `RangeStreamResponse.range_response`.
const KEY_RANGE_RESPONSE: u8 = 0x0a;

impl Call {
    /// An empty charge for the rows of this call's reply.
    pub(crate) fn rows_charge(&self) -> RowsCharge {
        RowsCharge::new(Rc::clone(&self.thread.net.share), self.writes)
    }

    /// Sends a reply. The client must read unary replies and snapshots within a timeout: an unread reply stays in
    /// memory, and a snapshot pins an old state of the store.
    ///
    /// # Errors
    /// Returns why the call must end.
    pub(crate) async fn send<P: Message>(&mut self, reply: &P) -> Result<(), End> {
        match self.answer(message::append, reply)? {
            Some(framed) => self.send_framed(framed).await,
            None => Ok(()),
        }
    }

    /// Sends the reply of a unary call if flow control allows all of it now. Otherwise returns the reply with its
    /// length prefix, for [`Call::send_framed`]. Most replies are sent here, so they are never stored in a future.
    /// `append` encodes the reply, whose length is known, into a buffer.
    ///
    /// # Errors
    /// Returns why the call must end.
    pub(crate) fn answer<P: Message>(
        &mut self,
        append: impl FnOnce(&P, usize, &mut Vec<u8>),
        reply: &P,
    ) -> Result<Option<Bytes>, End> {
        self.permit = None;
        let len = reply.encoded_len();
        let encoding = self.exchange.encoding();
        let at_once = !message::is_compressed(len, encoding) && self.takes_answer(PREFIX_LEN + len);
        if at_once {
            self.hold_reply(PREFIX_LEN + len)?;
        }
        let late = self.late();
        let trail = self.trail.as_deref();
        let remote = &self.remote;
        let look = |reply: &[u8]| {
            trail.into_iter().for_each(|trail| trail.answered(reply));
            let reply = slow::Reply { bytes: reply, len: reply.len(), count: 0 };
            late.into_iter().for_each(|late| late.write_log(remote, Some(reply), None));
        };
        if at_once {
            let prefix = message::prefix(len)?;
            let write = |out: &mut Vec<u8>| message::write(prefix, out, |out| append(reply, len, out), look);
            self.exchange.answer(PREFIX_LEN + len, write)?;
            self.count_sent(len);
            return Ok(None);
        }
        let framed = message::frame(reply, encoding, look)?;
        self.count_sent(framed.len() - PREFIX_LEN);
        self.hold_reply(framed.len())?;
        Ok(Some(framed))
    }

    /// Sends a reply with its prefix. See [`Call::send`].
    ///
    /// # Errors
    /// Returns why the call must end.
    pub(crate) async fn send_framed(&mut self, mut framed: Bytes) -> Result<(), End> {
        if self.method.kind() != Kind::Unary && self.method != Method::Snapshot {
            return self.exchange.send(framed).await;
        }
        while framed.len() > PIECE {
            self.send_in_time(framed.split_to(PIECE), false).await?;
        }
        self.send_in_time(framed, true).await
    }

    /// Like [`Call::answer`], for the body of a range. If the body cannot be sent now, it is returned for
    /// [`Call::send_body`].
    ///
    /// # Errors
    /// Returns why the call must end.
    pub(crate) fn answer_body(&mut self, mut body: RangeReply) -> Result<Option<RangeReply>, End> {
        let len = body.encoded_len();
        if !body.is_complete() || !self.takes_answer(PREFIX_LEN + len) {
            return Ok(Some(body));
        }
        if let Some(late) = self.late() {
            let reply = slow::Reply { bytes: &[], len, count: body.count() };
            late.write_log(&self.remote, Some(reply), None);
        }
        let mut framed = self.thread.spare.take();
        framed.clear();
        framed.extend_from_slice(&message::prefix(len)?);
        // Filling from a complete body never returns `Pending`.
        let filled =
            pin!(body.fill(&mut framed, PREFIX_LEN + len)).poll(&mut Context::from_waker(Waker::noop()));
        match filled {
            Poll::Ready(Ok(())) if framed.len() == PREFIX_LEN + len => {}
            Poll::Ready(Err(error)) => return Err(Reason::from(error).into()),
            _ => return Err(wrong_length().into()),
        }
        if let Some(trail) = &self.trail {
            trail.answered(&framed[PREFIX_LEN..]);
        }
        self.count_sent(len);
        self.hold_reply(framed.len())?;
        self.exchange.answer(framed.len(), |out| out.extend_from_slice(&framed))?;
        self.thread.spare.set(framed);
        Ok(None)
    }

    /// Sends a reply that is encoded in pieces, using a limited amount of memory.
    ///
    /// # Errors
    /// Returns why the call must end.
    pub(crate) fn send_body(&mut self, body: impl Body) -> impl Future<Output = Result<(), End>> {
        self.send_pieces(&[], body)
    }

    /// Sends a body as `RangeStreamResponse.range_response`.
    ///
    /// # Errors
    /// Returns why the call must end.
    pub(crate) async fn send_wrapped(&mut self, body: RangeReply) -> Result<(), End> {
        let mut wrapper = vec![KEY_RANGE_RESPONSE];
        encode_varint(body.encoded_len() as u64, &mut wrapper);
        self.send_pieces(&wrapper, body).await
    }

    /// Sends `wrapper` and the body as one message.
    async fn send_pieces(&mut self, wrapper: &[u8], mut body: impl Body) -> Result<(), End> {
        self.permit = None;
        let mut left = body.for_log().len;
        if let Some(late) = self.late() {
            late.write_log(&self.remote, Some(body.for_log()), None);
        }
        let total = wrapper.len() + left;
        let mut first = Vec::with_capacity(PREFIX_LEN + wrapper.len() + left.min(SMALL));
        first.put_slice(&message::prefix(total)?);
        first.put_slice(wrapper);
        let full = first.capacity();
        next_piece(&mut body, &mut first, full, &mut left).await?;
        if let Some(trail) = &self.trail {
            trail.answered(&first[PREFIX_LEN + wrapper.len()..]);
        }
        self.count_sent(total);
        if left == 0 {
            self.hold_reply(first.len())?;
            // Released before the client has read the reply, which may take long.
            drop(body);
            return self.send_in_time(first.into(), true).await;
        }
        // Up to three pieces are in memory: one here, one on its way to the client, and one that is being
        // read from the store.
        self.hold_reply(3 * PIECE)?;
        self.send_in_time(first.into(), false).await?;
        let mut left_at_yield = left;
        while left > 0 {
            if let Some(queue) = self.queue_in_force() {
                queue.pace(left.min(PIECE)).await;
            } else if left_at_yield - left >= YIELD_BYTES {
                // A fast client may accept many megabytes without a pause, while other calls of this thread wait.
                tokio::task::yield_now().await;
                left_at_yield = left;
            }
            let mut next = Vec::with_capacity(left.min(PIECE));
            next_piece(&mut body, &mut next, PIECE, &mut left).await?;
            self.send_in_time(next.into(), left == 0).await?;
        }
        Ok(())
    }

    /// Whether this is a unary call whose reply, of `len` bytes including its prefix, can be sent immediately.
    fn takes_answer(&mut self, len: usize) -> bool {
        self.method.kind() == Kind::Unary && self.exchange.takes_answer(len)
    }

    /// Sends a part of a message. Fails if the client reads it too slowly.
    async fn send_in_time(&mut self, part: Bytes, last: bool) -> Result<(), End> {
        if last && self.takes_answer(part.len()) {
            return self.exchange.answer(part.len(), |out| out.extend_from_slice(&part));
        }
        // A snapshot is often piped into an upload, which pauses, and it cannot be resumed.
        let times = if self.method == crate::method::Method::Snapshot { 10 } else { 1 };
        let mut timeout = StallTimeout::new(self.thread.common.limits.reader_timeout * times);
        match timeout.wait(pin!(self.exchange.send_part(part, last))).await {
            Some(sent) => sent,
            None => Err(Reason::Timeout.into()),
        }
    }

    /// Counts a message to the client with `len` bytes, not including its prefix.
    fn count_sent(&mut self, len: usize) {
        self.counted_sent = true;
        let shard = &self.thread.shard;
        shard.method(self.method).sent.add(1);
        shard.sent_bytes.add(len as u64);
    }
}

/// Appends the next piece of a body, so that `piece` has at most `full` bytes. `left` is the number of
/// announced bytes that the body has yet to produce.
async fn next_piece(
    body: &mut impl Body,
    piece: &mut Vec<u8>,
    full: usize,
    left: &mut usize,
) -> Result<(), Reason> {
    let before = piece.len();
    if *left > 0 {
        body.fill(piece, full).await?;
    }
    match left.checked_sub(piece.len() - before) {
        Some(rest) if rest < *left || rest == 0 => {
            *left = rest;
            Ok(())
        }
        _ => Err(wrong_length()),
    }
}

fn wrong_length() -> Reason {
    Reason::Other("the length of a reply differs from the announced length".into())
}
