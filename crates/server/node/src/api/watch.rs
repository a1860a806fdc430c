//! Watch streams, as used by a network thread.

use std::{
    cell::RefCell,
    collections::{BTreeMap, VecDeque},
    future::poll_fn,
    rc::Rc,
    task::{Poll, Waker},
    time::Duration,
};

use bytes::Bytes;
use proto::etcdserverpb::WatchRequest;
use types::KeyRange;

use super::{Caller, Error, port::Shared};
use crate::api::input::Input;

/// Identifies a watch stream. Numbers are never reused by a member.
pub(crate) use watch::StreamId;

/// One `WatchResponse`: its encoding is [`watch::Frame::head`] followed by [`watch::Frame::body`].
pub use watch::Frame as WatchFrame;

/// A watcher that has not received the newest changes yet.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct SlowWatcher {
    /// The watched keys.
    pub range: KeyRange,
    /// Number of revisions that it has not received yet.
    pub behind: i64,
    /// The user of its stream, if known.
    pub user: Option<String>,
    /// `host:port` of the client; empty for a watcher of the member itself.
    pub remote: String,
}

#[derive(Debug, Default)]
struct Stream {
    frames: VecDeque<WatchFrame>,
    end: Option<Error>,
    /// Whether `end` was returned.
    is_over: bool,
    waker: Option<Waker>,
    /// Frames that the network has taken but not yet reported to the core.
    unreported: usize,
    /// Their size in bytes.
    unreported_bytes: usize,
}

/// The open watch streams of a port.
#[derive(Debug, Default)]
pub(super) struct WatchStreams {
    /// Shared with the outputs, so that they need not look up their own stream.
    open: BTreeMap<StreamId, Rc<RefCell<Stream>>>,
}

impl WatchStreams {
    pub(super) fn receive(&mut self, id: StreamId, frame: WatchFrame) -> Option<Waker> {
        // The stream is missing when the network side has dropped it but the core does not know that yet.
        let mut stream = self.open.get(&id)?.borrow_mut();
        stream.frames.push_back(frame);
        stream.waker.take()
    }

    pub(super) fn end(&mut self, id: StreamId, why: Error) -> Option<Waker> {
        let mut stream = self.open.get(&id)?.borrow_mut();
        stream.end.get_or_insert(why);
        stream.waker.take()
    }

    pub(super) fn stop(&mut self) -> Vec<Waker> {
        self.open
            .values()
            .filter_map(|stream| {
                let mut stream = stream.borrow_mut();
                stream.end.get_or_insert(Error::Stopped);
                stream.waker.take()
            })
            .collect()
    }
}

/// The client's half of a watch stream. Dropping it closes only this half: events are still sent.
pub struct WatchInput {
    shared: Rc<Shared>,
    id: StreamId,
}

impl WatchInput {
    /// Requests that events be sent in batches at this interval, or sooner if many are waiting.
    /// Must be called before the first request.
    pub fn gather(&self, interval: Duration) {
        self.shared.post(Input::WatchGathers { stream: self.id, interval });
    }

    /// Passes a request to the core. Requests keep their order.
    pub fn send(&self, request: WatchRequest) {
        self.shared.post(Input::Watch { stream: self.id, request });
    }

    /// Takes the place of a request to create a watcher, which is refused with "too many requests".
    pub fn send_over_budget(&self) {
        self.shared.post(Input::WatchOverBudget { stream: self.id });
    }
}

/// The server's half of a watch stream. Dropping it ends all its watchers.
pub struct WatchOutput {
    shared: Rc<Shared>,
    id: StreamId,
    stream: Rc<RefCell<Stream>>,
}

/// Taken frames are reported to the core once their total size reaches this many bytes.
const REPORT_BYTES: usize = 64 << 10;
/// A report whose frame count and size are below these two limits need not wake the core. The limits are less than half
/// of the smallest queue size at which the core holds events back (`watch::Limits::stream_bytes_floor`).
const SHORT_FRAMES: usize = 32;
const SHORT_BYTES: usize = 6 << 10;

impl WatchOutput {
    /// The next response. Returns `None` only after an error. Call it only when the transport can
    /// accept more: a stream whose frames are not taken falls back to reading history.
    pub async fn next(&mut self) -> Option<Result<WatchFrame, Error>> {
        poll_fn(|context| {
            if let Some(frame) = self.ready() {
                return Poll::Ready(Some(Ok(frame)));
            }
            let stream = &mut *self.stream.borrow_mut();
            if stream.is_over {
                return Poll::Ready(None);
            }
            if let Some(error) = stream.end.take() {
                stream.is_over = true;
                return Poll::Ready(Some(Err(error)));
            }
            stream.waker = Some(context.waker().clone());
            Poll::Pending
        })
        .await
    }

    /// Calls `each` with the bodies of the newest responses that were not taken, at most `count`. Returns how many
    /// responses are waiting in all. `waker` is woken when another one arrives.
    pub fn peek_newest(&self, count: usize, waker: &Waker, each: impl FnMut(&Bytes)) -> usize {
        let stream = &mut *self.stream.borrow_mut();
        stream.waker = Some(waker.clone());
        stream.frames.iter().rev().take(count).map(WatchFrame::body).for_each(each);
        stream.frames.len()
    }

    /// The next response, if it has arrived.
    pub fn ready(&mut self) -> Option<WatchFrame> {
        let stream = &mut *self.stream.borrow_mut();
        let frame = stream.frames.pop_front()?;
        stream.unreported += 1;
        stream.unreported_bytes += frame.encoded_len();
        if stream.unreported_bytes >= REPORT_BYTES || stream.frames.is_empty() {
            let frames = std::mem::take(&mut stream.unreported);
            let bytes = std::mem::take(&mut stream.unreported_bytes);
            let report = Input::WatchTaken { stream: self.id, frames };
            if frames < SHORT_FRAMES && bytes < SHORT_BYTES {
                self.shared.post_report(report);
            } else {
                self.shared.post(report);
            }
        }
        Some(frame)
    }
}

impl Drop for WatchOutput {
    fn drop(&mut self) {
        self.shared.streams.borrow_mut().open.remove(&self.id);
        self.shared.post(Input::WatchClosed { stream: self.id });
    }
}

pub(super) fn open(shared: &Rc<Shared>, caller: Caller) -> (WatchInput, WatchOutput) {
    let id = shared.next_stream();
    let end = shared.is_stopped().then_some(Error::Stopped);
    let stream = Rc::new(RefCell::new(Stream { end, ..Stream::default() }));
    shared.streams.borrow_mut().open.insert(id, Rc::clone(&stream));
    shared.post(Input::WatchOpened { port: shared.id, stream: id, caller: caller.pack() });
    (WatchInput { shared: Rc::clone(shared), id }, WatchOutput { shared: Rc::clone(shared), id, stream })
}
