//! The connection of one client: turns its frames into requests.

use std::{
    cell::{Ref, RefCell, RefMut},
    collections::VecDeque,
    rc::Rc,
};

use http::HeaderValue;

use crate::{
    fault::Fault,
    frame::{self, Code, Head as FrameHead, WINDOW_DEFAULT, WINDOW_MAX},
    heads::{Head, Heads, Refusal},
    hpack::Malformed,
    input::{Counts, Input},
    limits::Limits,
    output::Output,
    probes::Probes,
    reply::{Body, Reply},
    shared::{OUT_MAX, Shared},
};

/// A request of the client.
#[derive(Debug)]
pub struct Request<T> {
    /// Method, path and header fields.
    pub head: Rc<Head<T>>,
    /// The field `grpc-timeout`.
    pub timeout: Option<HeaderValue>,
    /// The request body.
    pub body: Body,
    /// For sending the reply.
    pub reply: Reply,
}

/// The connection of one client, after the client has sent [`crate::PREFACE`].
#[derive(Debug)]
pub struct Connection<T> {
    input: Input,
    reader: Reader<T>,
}

/// Interprets frames.
#[derive(Debug)]
struct Reader<T> {
    shared: Rc<RefCell<Shared>>,
    heads: Heads<T>,
    limits: Limits,
    requests: VecDeque<Request<T>>,
    /// A header block whose CONTINUATION frames have not all arrived.
    block: Option<Block>,
    /// The highest stream that the client has opened; 0 for none.
    last_stream: u32,
    /// Whether the mandatory first frame, SETTINGS, has arrived.
    has_settings: bool,
    leaving: Leaving,
    probes: Probes,
}

#[derive(Debug)]
struct Block {
    stream: u32,
    ends_request: bool,
    bytes: Vec<u8>,
}

/// The steps of a graceful shutdown.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Leaving {
    No,
    /// The first GOAWAY has been sent. Requests that were already in transit are still served.
    Announced,
    /// No new requests are served.
    Final,
}

/// Payload of the ping that is sent during a graceful shutdown.
const LEAVING: &[u8; 8] = b"leaving!";

impl<T> Connection<T> {
    /// A new connection. Its output begins with our settings.
    pub fn new(limits: Limits) -> Connection<T> {
        let mut shared = Shared::new(&limits);
        let mut settings = vec![
            (frame::SET_INITIAL_WINDOW_SIZE, limits.stream_window),
            (frame::SET_MAX_HEADER_LIST_SIZE, limits.header_bytes_max),
        ];
        if limits.streams_max != u32::MAX {
            settings.push((frame::SET_MAX_CONCURRENT_STREAMS, limits.streams_max));
        }
        let payload: Vec<u8> = settings
            .iter()
            .flat_map(|(name, value)| name.to_be_bytes().into_iter().chain(value.to_be_bytes()))
            .collect();
        shared.output.frame(frame::SETTINGS, 0, 0, &payload);
        let more = limits.connection_window.saturating_sub(WINDOW_DEFAULT as u32);
        if more > 0 {
            shared.output.frame(frame::WINDOW_UPDATE, 0, 0, &more.to_be_bytes());
        }
        let reader = Reader {
            shared: Rc::new(RefCell::new(shared)),
            heads: Heads::new(limits.header_bytes_max as usize),
            limits,
            requests: VecDeque::new(),
            block: None,
            last_stream: 0,
            has_settings: false,
            leaving: Leaving::No,
            probes: Probes::new(),
        };
        Connection { input: Input::default(), reader }
    }

    /// Parses received bytes, which may begin and end anywhere in a frame.
    ///
    /// # Errors
    /// Fails if the client violates the protocol. The output then ends with the reason, and no more data
    /// should be read.
    pub fn receive(&mut self, bytes: &[u8]) -> Result<(), Fault> {
        let reader = &mut self.reader;
        self.input.feed(bytes, |head, payload| reader.frame(head, payload)).inspect_err(|fault| {
            reader.say_goodbye(fault.code, fault.text);
            reader.shared.borrow_mut().close();
        })
    }

    /// Prefetches the state of the streams into the CPU cache, before frames are read or written.
    pub fn prefetch(&self) {
        os::prefetch::value(&*self.reader.shared);
        self.reader.shared.borrow().streams.prefetch();
    }

    /// The next request.
    pub fn next_request(&mut self) -> Option<Request<T>> {
        self.reader.requests.pop_front()
    }

    /// The bytes to be written.
    pub fn output(&self) -> Ref<'_, Output> {
        Ref::map(self.reader.shared.borrow(), |shared| &shared.output)
    }

    /// Like [`Connection::output`], for removing written bytes.
    pub fn output_mut(&mut self) -> RefMut<'_, Output> {
        RefMut::map(self.reader.shared.borrow_mut(), |shared| &mut shared.output)
    }

    /// Whether there is too much unwritten output because the client does not read it. In this case, no more
    /// data should be read from the client.
    pub fn is_blocked(&self) -> bool {
        self.output().len() >= OUT_MAX
    }

    /// The bytes that wait in this connection: an unfinished header block, unread bodies, and unwritten output.
    pub fn buffered(&self) -> usize {
        let shared = self.reader.shared.borrow();
        let block = self.reader.block.as_ref().map_or(0, |block| block.bytes.len());
        block + shared.unread() + shared.output.len()
    }

    /// Wakes replies that wait for send capacity. Must be called after output was written and after replies have ended.
    pub fn make_room(&mut self) {
        self.reader.shared.borrow_mut().wake_waiting();
    }

    /// Counts of the frames received so far.
    pub fn counts(&self) -> Counts {
        self.input.counts
    }

    /// The number of frames sent for replies so far.
    pub fn replies(&self) -> u64 {
        self.reader.shared.borrow().replies
    }

    /// The sequence number of the header block that the client has begun but not finished. `None` while the connection
    /// is blocked, because the rest may have arrived without being read.
    pub fn unfinished_head(&self) -> Option<u32> {
        self.input.unfinished_headers().filter(|_| !self.is_blocked())
    }

    /// Sends a ping, to find out whether the client is still there.
    pub fn ping(&mut self) {
        self.reader.shared.borrow_mut().output.frame(frame::PING, 0, 0, b"are you?");
    }

    /// Answers the client's bandwidth probe if the answer is due; it may be held back for later replies. Must be called
    /// before the output is written. Returns the id of a probe that is still unanswered; the owner decides when it
    /// [times out](Connection::time_out_probe).
    pub fn answer_probe_if_due(&mut self) -> Option<u64> {
        let shared = &mut *self.reader.shared.borrow_mut();
        self.reader.probes.answer_if_due(&mut shared.output, shared.send_window_initial, shared.send_window)
    }

    /// Answers the waiting probe.
    pub fn time_out_probe(&mut self) {
        self.reader.probes.time_out(&mut self.reader.shared.borrow_mut().output);
    }

    /// Begins a graceful shutdown: requests in progress are served ([`Connection::is_over`]).
    pub fn leave(&mut self) {
        if self.reader.leaving == Leaving::No {
            self.reader.leaving = Leaving::Announced;
            let output = &mut self.reader.shared.borrow_mut().output;
            // New streams may be in transit. The answer to the ping arrives after them.
            let payload = [(WINDOW_MAX as u32).to_be_bytes(), Code::NO_ERROR.0.to_be_bytes()].concat();
            output.frame(frame::GOAWAY, 0, 0, &payload);
            output.frame(frame::PING, 0, 0, LEAVING);
        }
    }

    /// Whether a connection that is shutting down has finished.
    pub fn is_over(&self) -> bool {
        self.reader.leaving == Leaving::Final && self.reader.shared.borrow().streams.open_len() == 0
    }

    /// Drops all requests in progress without resetting each stream. Clients retry their calls if the
    /// connection closes, but not if the calls are cancelled.
    pub fn abandon(&mut self) {
        self.reader.shared.borrow_mut().close();
    }

    /// Closes the connection with a reason.
    pub fn send_away(&mut self, code: Code, why: &str) {
        self.reader.say_goodbye(code, why);
        self.reader.shared.borrow_mut().close();
    }
}

impl<T> Drop for Connection<T> {
    fn drop(&mut self) {
        self.reader.requests.clear();
        self.reader.shared.borrow_mut().close();
    }
}

fn protocol(text: &'static str) -> Fault {
    Fault::new(Code::PROTOCOL_ERROR, text)
}

fn size(text: &'static str) -> Fault {
    Fault::new(Code::FRAME_SIZE_ERROR, text)
}

impl<T> Reader<T> {
    fn say_goodbye(&mut self, code: Code, why: &str) {
        let numbers = [self.last_stream.to_be_bytes(), code.0.to_be_bytes()].concat();
        let payload = [&numbers, why.as_bytes()].concat();
        self.shared.borrow_mut().output.frame(frame::GOAWAY, 0, 0, &payload);
    }

    fn frame(&mut self, head: FrameHead, payload: &[u8]) -> Result<(), Fault> {
        if let Some(block) = &self.block
            && (head.kind != frame::CONTINUATION || head.stream != block.stream)
        {
            return Err(protocol("another frame within a header block"));
        }
        if !self.has_settings && head.kind != frame::SETTINGS {
            return Err(protocol("the first frame is not SETTINGS"));
        }
        let of_connection = matches!(head.kind, frame::SETTINGS | frame::PING | frame::GOAWAY);
        let of_any = head.kind == frame::WINDOW_UPDATE || head.kind > frame::CONTINUATION;
        if !of_any && of_connection != (head.stream == 0) {
            return Err(protocol("invalid stream id for this frame type"));
        }
        match head.kind {
            frame::DATA => self.data(head, payload),
            frame::HEADERS => self.headers(head, payload),
            frame::CONTINUATION => self.continuation(head, payload),
            frame::PRIORITY => {
                self.priority(head.stream, payload);
                Ok(())
            }
            frame::RST_STREAM => self.rst_stream(head, payload),
            frame::SETTINGS => self.settings(head, payload),
            frame::PUSH_PROMISE => Err(protocol("clients cannot send PUSH_PROMISE")),
            frame::PING => self.ping(head, payload),
            frame::WINDOW_UPDATE => self.window_update(head, payload),
            // GOAWAY from a client needs no action, and unknown types must be ignored.
            _ => Ok(()),
        }
    }

    /// Only HEADERS and PRIORITY frames are allowed on a stream that the client has not opened.
    fn check_opened(&self, stream: u32) -> Result<(), Fault> {
        if stream > self.last_stream || stream.is_multiple_of(2) {
            return Err(protocol("a frame on an idle stream"));
        }
        Ok(())
    }

    fn data(&mut self, head: FrameHead, payload: &[u8]) -> Result<(), Fault> {
        self.check_opened(head.stream)?;
        let data = head.unpadded(payload).ok_or(protocol("more padding than payload"))?;
        self.shared.borrow_mut().data(head.stream, payload.len(), data, head.has(frame::END_STREAM))
    }

    fn headers(&mut self, head: FrameHead, payload: &[u8]) -> Result<(), Fault> {
        let mut block = head.unpadded(payload).ok_or(protocol("more padding than payload"))?;
        let mut depends_on_itself = false;
        if head.has(frame::PRIORITIZED) {
            let (priority, rest) =
                block.split_at_checked(5).ok_or(size("the priority fields are incomplete"))?;
            depends_on_itself = frame::number(priority) == Some(head.stream);
            block = rest;
        }
        let ends_request = head.has(frame::END_STREAM);
        if !head.has(frame::END_HEADERS) {
            self.block = Some(Block { stream: head.stream, ends_request, bytes: block.to_vec() });
            return Ok(());
        }
        self.head(head.stream, ends_request, block)?;
        if depends_on_itself && let Some(slot) = self.find(head.stream) {
            self.shared.borrow_mut().reset(slot, Code::PROTOCOL_ERROR);
        }
        Ok(())
    }

    fn continuation(&mut self, head: FrameHead, payload: &[u8]) -> Result<(), Fault> {
        let Some(block) = &mut self.block else {
            return Err(protocol("CONTINUATION without a header block"));
        };
        // A compressed header block is hardly ever longer than its decoded fields.
        if block.bytes.len() + payload.len() > self.limits.header_bytes_max as usize + frame::PAYLOAD_MAX {
            return Err(Fault::new(Code::ENHANCE_YOUR_CALM, "the header block is too large"));
        }
        block.bytes.extend_from_slice(payload);
        if head.has(frame::END_HEADERS)
            && let Some(Block { stream, ends_request, bytes }) = self.block.take()
        {
            self.head(stream, ends_request, &bytes)?;
        }
        Ok(())
    }

    fn find(&mut self, stream: u32) -> Option<u32> {
        self.shared.borrow_mut().streams.find(stream)
    }

    /// Processes a complete header block.
    fn head(&mut self, id: u32, ends_request: bool, block: &[u8]) -> Result<(), Fault> {
        let broken = |_: Malformed| Fault::new(Code::COMPRESSION_ERROR, "the header block cannot be decoded");
        if id.is_multiple_of(2) {
            return Err(protocol("client stream ids must be odd"));
        }
        if id <= self.last_stream {
            let valid = self.heads.read_trailers(block).map_err(broken)?;
            return self.trailers(id, ends_request && valid);
        }
        self.last_stream = id;
        let head = match self.heads.read(block) {
            Err(Refusal::Broken) => return Err(broken(Malformed)),
            // The final GOAWAY has already told the client that this request is not served.
            _ if self.leaving == Leaving::Final => return Ok(()),
            head => head,
        };
        let shared = &mut *self.shared.borrow_mut();
        if shared.streams.open_len() >= self.limits.streams_max as usize {
            shared.refuse(id, Code::REFUSED_STREAM);
            return Ok(());
        }
        let (head, timeout) = match head {
            Ok(read) => read,
            Err(Refusal::TooLarge) => {
                shared.output.headers(id, true, frame::PAYLOAD_MAX, |out| {
                    shared.encoder.begin(out);
                    shared.encoder.status(431, out);
                });
                if !ends_request {
                    shared.refuse(id, Code::NO_ERROR);
                }
                return Ok(());
            }
            Err(_) => {
                shared.refuse(id, Code::PROTOCOL_ERROR);
                return Ok(());
            }
        };
        if ends_request && head.content_length.is_some_and(|length| length > 0) {
            shared.refuse(id, Code::PROTOCOL_ERROR);
            return Ok(());
        }
        let slot = shared.open(id, head.content_length, ends_request);
        let body = Body { shared: Rc::clone(&self.shared), slot };
        let reply = Reply { shared: Rc::clone(&self.shared), slot };
        self.requests.push_back(Request { head, timeout, body, reply });
        Ok(())
    }

    /// Handles request trailers. Their fields are ignored.
    fn trailers(&mut self, id: u32, valid: bool) -> Result<(), Fault> {
        let shared = &mut *self.shared.borrow_mut();
        match shared.streams.find(id) {
            Some(slot) if shared.streams.get(slot).request_ended => shared.reset(slot, Code::STREAM_CLOSED),
            Some(slot) if valid => shared.end_request(slot),
            Some(slot) => shared.reset(slot, Code::PROTOCOL_ERROR),
            None => shared.refuse(id, Code::STREAM_CLOSED),
        }
        Ok(())
    }

    /// Priorities are ignored, but invalid ones are reported.
    fn priority(&mut self, id: u32, payload: &[u8]) {
        let code = match payload.len() {
            5 if frame::number(payload) != Some(id) => return,
            5 => Code::PROTOCOL_ERROR,
            _ => Code::FRAME_SIZE_ERROR,
        };
        let shared = &mut *self.shared.borrow_mut();
        match shared.streams.find(id) {
            Some(slot) => shared.reset(slot, code),
            None => shared.refuse(id, code),
        }
    }

    fn rst_stream(&mut self, head: FrameHead, payload: &[u8]) -> Result<(), Fault> {
        if payload.len() != 4 {
            return Err(size("RST_STREAM must have four bytes"));
        }
        self.check_opened(head.stream)?;
        if let Some(slot) = self.find(head.stream) {
            self.shared.borrow_mut().forget(slot);
        }
        Ok(())
    }

    fn settings(&mut self, head: FrameHead, payload: &[u8]) -> Result<(), Fault> {
        self.has_settings = true;
        if head.has(frame::ACK) {
            return if payload.is_empty() {
                Ok(())
            } else {
                Err(size("an acknowledgement must have no payload"))
            };
        }
        if !payload.len().is_multiple_of(6) {
            return Err(size("each setting must have six bytes"));
        }
        let shared = &mut *self.shared.borrow_mut();
        let mut initial_window = None;
        for &[n0, n1, v0, v1, v2, v3] in payload.as_chunks::<6>().0 {
            let value = u32::from_be_bytes([v0, v1, v2, v3]);
            match u16::from_be_bytes([n0, n1]) {
                frame::SET_HEADER_TABLE_SIZE => shared.encoder.resize(value),
                frame::SET_ENABLE_PUSH if value > 1 => {
                    return Err(protocol("SETTINGS_ENABLE_PUSH must be 0 or 1"));
                }
                frame::SET_INITIAL_WINDOW_SIZE if i64::from(value) > WINDOW_MAX => {
                    return Err(Fault::new(Code::FLOW_CONTROL_ERROR, "a window larger than 2^31 - 1"));
                }
                frame::SET_INITIAL_WINDOW_SIZE => initial_window = Some(value),
                frame::SET_MAX_FRAME_SIZE if !(1 << 14..1 << 24).contains(&value) => {
                    return Err(protocol("SETTINGS_MAX_FRAME_SIZE must be 2^14 to 2^24 - 1"));
                }
                frame::SET_MAX_FRAME_SIZE => shared.set_payload_max(value as usize),
                _ => {}
            }
        }
        // Changing the initial window updates every stream, and a frame can hold thousands of changes, so only the last
        // value is applied.
        if let Some(size) = initial_window {
            shared.set_initial_window(size.into())?;
        }
        shared.output.frame(frame::SETTINGS, frame::ACK, 0, &[]);
        Ok(())
    }

    fn ping(&mut self, head: FrameHead, payload: &[u8]) -> Result<(), Fault> {
        if payload.len() != 8 {
            return Err(size("PING must have eight bytes"));
        }
        if !head.has(frame::ACK) {
            self.probes.ping(payload, &mut self.shared.borrow_mut().output);
        } else if self.leaving == Leaving::Announced && payload == LEAVING {
            self.leaving = Leaving::Final;
            self.say_goodbye(Code::NO_ERROR, "");
        }
        Ok(())
    }

    fn window_update(&mut self, head: FrameHead, payload: &[u8]) -> Result<(), Fault> {
        let by = frame::number(payload).filter(|_| payload.len() == 4);
        let by = by.ok_or(size("WINDOW_UPDATE must have four bytes"))?;
        if head.stream == 0 {
            return match by {
                0 => Err(protocol("WINDOW_UPDATE must not be 0")),
                by => self.shared.borrow_mut().widen(None, by.into()),
            };
        }
        self.check_opened(head.stream)?;
        let Some(slot) = self.find(head.stream) else { return Ok(()) };
        let shared = &mut *self.shared.borrow_mut();
        if by == 0 {
            shared.reset(slot, Code::PROTOCOL_ERROR);
            return Ok(());
        }
        shared.widen(Some(slot), by.into())
    }
}
