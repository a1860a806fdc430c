//! State shared by a connection and its streams: the windows and the output.

use std::{collections::BTreeMap, task::Waker};

use bytes::Bytes;

use crate::{
    blocks::{Blocks, Fields},
    fault::Fault,
    frame::{self, Code, WINDOW_DEFAULT, WINDOW_MAX},
    hpack::Encoder,
    limits::Limits,
    numbers::Slot,
    output::Output,
    streams::{Stream, Streams, Ticket},
};

/// If this many bytes are waiting to be written, replies must wait. A reply that was woken for its turn may fill the
/// output up to twice this limit.
pub(crate) const OUT_MAX: usize = 256 << 10;
/// Maximum number of bytes that a reply sends per turn, so that other replies are not starved.
const SEND_MAX: usize = 64 << 10;

#[derive(Debug)]
pub(crate) struct Shared {
    pub(crate) output: Output,
    pub(crate) encoder: Encoder,
    /// Cached header blocks for replies that are sent in one step.
    blocks: Blocks,
    pub(crate) streams: Streams,
    /// Bytes that the client accepts, on all streams together.
    pub(crate) send_window: i64,
    /// The initial window of a new stream.
    pub(crate) send_window_initial: i64,
    /// Longest payload of a frame to the client, in bytes.
    payload_max: usize,
    /// Bytes that the client may still send, on all streams together.
    window: i64,
    /// Bytes returned to `window` but not announced yet.
    owed: u32,
    limits: Limits,
    /// Streams that wait for shared capacity, in the order of their tickets, with the number of bytes that each
    /// wants to send.
    waiting: BTreeMap<u64, (Slot, usize)>,
    /// The last ticket number that was assigned.
    last_ticket: u64,
    /// How many streams are [`Ticket::Called`].
    called: usize,
    /// Frames sent for replies so far.
    pub(crate) replies: u64,
    /// Whether the connection has ended.
    pub(crate) is_gone: bool,
}

impl Shared {
    pub(crate) fn new(limits: &Limits) -> Shared {
        Shared {
            output: Output::default(),
            encoder: Encoder::default(),
            blocks: Blocks::default(),
            streams: Streams::default(),
            send_window: WINDOW_DEFAULT,
            send_window_initial: WINDOW_DEFAULT,
            payload_max: frame::PAYLOAD_MAX,
            window: limits.connection_window.into(),
            owed: 0,
            limits: limits.clone(),
            waiting: BTreeMap::new(),
            last_ticket: 0,
            called: 0,
            replies: 0,
            is_gone: false,
        }
    }

    /// Adds a stream that the client has opened.
    pub(crate) fn open(&mut self, id: u32, missing: Option<u64>, request_ended: bool) -> Slot {
        self.streams.insert(Stream {
            id,
            window: self.limits.stream_window.into(),
            send_window: self.send_window_initial,
            missing,
            request_ended,
            handles: 2,
            ..Stream::default()
        })
    }

    /// Processes a DATA frame. `len` includes the padding.
    pub(crate) fn data(&mut self, id: u32, len: usize, data: &[u8], ended: bool) -> Result<(), Fault> {
        self.window -= len as i64;
        if self.window < 0 {
            return Err(Fault::new(Code::FLOW_CONTROL_ERROR, "more data than the connection's window"));
        }
        let Some(slot) = self.streams.find(id).filter(|slot| !self.streams.get(*slot).request_ended) else {
            self.give_back(len as u32);
            self.refuse(id, Code::STREAM_CLOSED);
            return Ok(());
        };
        let stream = self.streams.get(slot);
        stream.window -= len as i64;
        let missing = stream.missing.map(|missing| missing.checked_sub(data.len() as u64));
        if stream.window < 0 || missing == Some(None) || ended && missing.is_some_and(|left| left != Some(0))
        {
            let code = if stream.window < 0 { Code::FLOW_CONTROL_ERROR } else { Code::PROTOCOL_ERROR };
            self.give_back(len as u32);
            self.reset(slot, code);
            return Ok(());
        }
        stream.missing = missing.flatten();
        stream.request_ended = ended;
        if stream.is_deaf {
            self.release(slot, len as u32, false);
        } else {
            stream.held += data.len() as u32;
            stream.data.push(data);
            stream.wake();
            // Padding is returned to the windows immediately.
            self.release(slot, (len - data.len()) as u32, false);
        }
        self.streams.tidy(slot);
        Ok(())
    }

    /// Marks the end of the request, when it comes without data.
    pub(crate) fn end_request(&mut self, slot: Slot) {
        let stream = self.streams.get(slot);
        if stream.missing.is_some_and(|missing| missing > 0) {
            return self.reset(slot, Code::PROTOCOL_ERROR);
        }
        stream.request_ended = true;
        stream.wake();
        self.streams.tidy(slot);
    }

    /// Returns `len` bytes to the windows of a stream and the connection. `held` says whether the bytes are included in
    /// `Stream::held`.
    pub(crate) fn release(&mut self, slot: Slot, len: u32, held: bool) {
        if len == 0 {
            return;
        }
        let stream = self.streams.get(slot);
        if held {
            stream.held -= len;
        }
        stream.owed += len;
        if !stream.request_ended && !stream.is_reset && stream.owed > self.limits.stream_window / 2 {
            let owed = std::mem::take(&mut stream.owed);
            stream.window += i64::from(owed);
            self.output.frame(frame::WINDOW_UPDATE, 0, stream.id, &owed.to_be_bytes());
        }
        self.give_back(len);
    }

    /// The bytes of request bodies that have arrived, and that their handlers have not released.
    pub(crate) fn unread(&self) -> usize {
        let unread = i64::from(self.limits.connection_window) - self.window - i64::from(self.owed);
        usize::try_from(unread).unwrap_or(0)
    }

    /// Returns bytes to the window of the connection.
    fn give_back(&mut self, len: u32) {
        self.owed += len;
        if self.owed > self.limits.connection_window / 2 {
            let owed = std::mem::take(&mut self.owed);
            self.window += i64::from(owed);
            self.output.frame(frame::WINDOW_UPDATE, 0, 0, &owed.to_be_bytes());
        }
    }

    /// Answers a frame for a stream that no longer exists.
    pub(crate) fn refuse(&mut self, id: u32, code: Code) {
        self.output.frame(frame::RST_STREAM, 0, id, &code.0.to_be_bytes());
    }

    /// Resets a stream and informs the client.
    pub(crate) fn reset(&mut self, slot: Slot, code: Code) {
        let stream = self.streams.get(slot);
        if !stream.is_closed() {
            let id = stream.id;
            if !self.is_gone {
                self.refuse(id, code);
            }
            self.forget(slot);
        }
    }

    /// Marks a stream as reset, after RST_STREAM was sent or received.
    pub(crate) fn forget(&mut self, slot: Slot) {
        let stream = self.streams.get(slot);
        stream.is_reset = true;
        let _ = stream.data.take();
        let held = std::mem::take(&mut stream.held);
        stream.wake();
        self.give_back(held);
        self.streams.tidy(slot);
    }

    /// Records that one half of the stream was dropped. Dropping the last half ends the stream, in any state.
    pub(crate) fn drop_handle(&mut self, slot: Slot, is_body: bool) {
        if !is_body {
            self.drop_ticket(slot);
        }
        let stream = self.streams.get(slot);
        stream.handles -= 1;
        if is_body {
            stream.is_deaf = true;
            let _ = stream.data.take();
            let held = stream.held;
            self.release(slot, held, true);
        }
        let stream = self.streams.get(slot);
        if stream.handles == 0 && !stream.is_closed() {
            // A client that has its answer need not finish its request.
            let code = if stream.reply_ended { Code::NO_ERROR } else { Code::CANCEL };
            self.reset(slot, code);
        } else {
            self.streams.tidy(slot);
        }
    }

    /// How many of `wanted` bytes a reply may send now.
    pub(crate) fn capacity(&mut self, slot: Slot, wanted: usize) -> usize {
        let stream = self.streams.get(slot);
        let out_max = match stream.ticket {
            // Other replies may have filled the output since this reply was woken, so it gets a higher limit.
            Ticket::Called(_) => 2 * OUT_MAX,
            // Replies that were woken go first. Otherwise a long reply that always has more to send would starve them.
            _ if self.called > 0 => 0,
            _ => OUT_MAX,
        };
        if self.output.len() >= out_max {
            return 0;
        }
        let window = self.send_window.min(stream.send_window);
        wanted.min(SEND_MAX).min(usize::try_from(window).unwrap_or(0))
    }

    /// Wakes `waker` when the reply may send some of `wanted` bytes.
    pub(crate) fn wait_for_capacity(&mut self, slot: Slot, wanted: usize, waker: &Waker) {
        self.register(slot, waker);
        let stream = self.streams.get(slot);
        if stream.send_window <= 0 {
            // A WINDOW_UPDATE for this stream will wake the reply.
            return self.drop_ticket(slot);
        }
        let number = match stream.ticket {
            Ticket::None => {
                self.last_ticket += 1;
                self.last_ticket
            }
            Ticket::Waits(number) => number,
            // The reply was woken but found too little capacity. It keeps its position in the queue.
            Ticket::Called(number) => {
                self.called -= 1;
                number
            }
        };
        stream.ticket = Ticket::Waits(number);
        self.waiting.insert(number, (slot, wanted));
    }

    /// Drops the ticket of a reply that has sent data or no longer waits for shared capacity. If it waits again, it joins
    /// the back of the queue.
    fn drop_ticket(&mut self, slot: Slot) {
        match std::mem::take(&mut self.streams.get(slot).ticket) {
            Ticket::None => {}
            Ticket::Waits(number) => {
                self.waiting.remove(&number);
            }
            Ticket::Called(_) => self.called -= 1,
        }
    }

    pub(crate) fn register(&mut self, slot: Slot, waker: &Waker) {
        let stream = self.streams.get(slot);
        if stream.waker.as_ref().is_none_or(|known| !known.will_wake(waker)) {
            stream.waker = Some(waker.clone());
        }
        stream.is_awaited = true;
    }

    /// Wakes waiting replies in order, as many as there is room for.
    pub(crate) fn wake_waiting(&mut self) {
        let mut room = self.send_window.min(OUT_MAX as i64 - self.output.len() as i64);
        while room > 0
            && let Some((number, (slot, wanted))) = self.waiting.pop_first()
        {
            let stream = self.streams.get(slot);
            stream.ticket = Ticket::Called(number);
            stream.wake();
            self.called += 1;
            room -= wanted.min(SEND_MAX) as i64;
        }
    }

    /// Enlarges the client's window, for one stream or for the connection.
    pub(crate) fn widen(&mut self, slot: Option<Slot>, by: i64) -> Result<(), Fault> {
        let Some(slot) = slot else {
            self.send_window += by;
            if self.send_window > WINDOW_MAX {
                return Err(Fault::new(Code::FLOW_CONTROL_ERROR, "a window larger than 2^31 - 1"));
            }
            self.wake_waiting();
            return Ok(());
        };
        let stream = self.streams.get(slot);
        stream.send_window += by;
        if stream.send_window > WINDOW_MAX {
            self.reset(slot, Code::FLOW_CONTROL_ERROR);
        } else if stream.send_window > 0 {
            stream.wake();
        }
        Ok(())
    }

    /// Changes the window size of all current and future streams.
    pub(crate) fn set_initial_window(&mut self, size: i64) -> Result<(), Fault> {
        let by = size - self.send_window_initial;
        if by == 0 {
            return Ok(());
        }
        self.send_window_initial = size;
        for slot in self.streams.open_slots() {
            let stream = self.streams.get(slot);
            stream.send_window += by;
            if stream.send_window > WINDOW_MAX {
                return Err(Fault::new(Code::FLOW_CONTROL_ERROR, "a window larger than 2^31 - 1"));
            }
            if by > 0 && stream.send_window > 0 {
                stream.wake();
            }
        }
        Ok(())
    }

    pub(crate) fn set_payload_max(&mut self, bytes: usize) {
        // Longer frames would only make other replies wait.
        self.payload_max = bytes.min(SEND_MAX);
    }

    /// Whether a reply can still be sent.
    pub(crate) fn is_writable(&mut self, slot: Slot) -> bool {
        let stream = self.streams.get(slot);
        !self.is_gone && !stream.is_reset && !stream.reply_ended
    }

    /// Sends the headers or trailers of a reply.
    pub(crate) fn send_fields(
        &mut self,
        slot: Slot,
        end: bool,
        write: impl FnOnce(&mut Encoder, &mut Vec<u8>),
    ) {
        let stream = self.streams.get(slot);
        stream.reply_ended = end;
        let encoder = &mut self.encoder;
        self.output.headers(stream.id, end, self.payload_max, |out| {
            encoder.begin(out);
            write(encoder, out);
        });
        self.replies += 1;
        self.streams.tidy(slot);
    }

    /// Sends data for which the windows have room.
    pub(crate) fn send_data(&mut self, slot: Slot, data: Bytes, end: bool) {
        self.drop_ticket(slot);
        let stream = self.streams.get(slot);
        stream.reply_ended = end;
        stream.send_window -= data.len() as i64;
        self.send_window -= data.len() as i64;
        self.output.data(stream.id, data, end, self.payload_max);
        self.replies += 1;
        self.streams.tidy(slot);
    }

    /// See [`crate::Reply::whole`].
    pub(crate) fn send_whole(
        &mut self,
        slot: Slot,
        fields: [Fields; 2],
        len: usize,
        data: impl FnOnce(&mut Vec<u8>),
    ) {
        self.drop_ticket(slot);
        let stream = self.streams.get(slot);
        stream.reply_ended = true;
        stream.send_window -= len as i64;
        self.send_window -= len as i64;
        let id = stream.id;
        let [head, tail] = self.blocks.encode(&mut self.encoder, fields);
        self.output.frame(frame::HEADERS, frame::END_HEADERS, id, head);
        self.output.written_data(id, len, data);
        self.output.frame(frame::HEADERS, frame::END_HEADERS | frame::END_STREAM, id, tail);
        self.replies += 3;
        self.streams.tidy(slot);
    }

    /// Ends the connection and wakes all waiting tasks.
    pub(crate) fn close(&mut self) {
        self.is_gone = true;
        for slot in self.streams.open_slots() {
            self.streams.get(slot).wake();
        }
    }
}
