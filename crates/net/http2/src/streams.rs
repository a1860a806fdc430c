//! The streams of a connection: their windows, and data that has not been read yet.

use std::task::Waker;

use bytes::{Bytes, BytesMut};

use crate::numbers::{Numbers, Slot};

/// A reply's place in the queue for the send capacity that all streams share. Lower numbers come first.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) enum Ticket {
    /// The reply is not waiting, or is only waiting for its own window.
    #[default]
    None,
    Waits(u64),
    /// The reply was woken because there is capacity, but has not sent anything since.
    Called(u64),
}

/// One stream.
#[derive(Debug, Default)]
pub(crate) struct Stream {
    pub(crate) id: u32,
    pub(crate) data: Data,
    /// Bytes that the client may still send.
    pub(crate) window: i64,
    /// Received data that still counts against the connection's window.
    pub(crate) held: u32,
    /// Bytes returned to `window` but not announced yet.
    pub(crate) owed: u32,
    /// Bytes that the client accepts.
    pub(crate) send_window: i64,
    /// The reply's position in the queue for send capacity. Always `None` after the reply was dropped.
    pub(crate) ticket: Ticket,
    /// Bytes that are still missing from a body of known length.
    pub(crate) missing: Option<u64>,
    /// Whether the client has finished its request.
    pub(crate) request_ended: bool,
    /// Whether the reply is finished.
    pub(crate) reply_ended: bool,
    /// Whether either end has reset the stream.
    pub(crate) is_reset: bool,
    /// Whether the body was dropped, so that its data is discarded.
    pub(crate) is_deaf: bool,
    /// Whether the stream is in `Streams::open`, where incoming frames look it up.
    pub(crate) is_listed: bool,
    /// The number of halves, body and reply, that still exist.
    pub(crate) handles: u8,
    /// Whether a task waits for this stream.
    pub(crate) is_awaited: bool,
    /// The waker of the task that polled last. Cloning wakers is slow, so the waker is kept for the next stream in this
    /// slot, which often belongs to the same task.
    pub(crate) waker: Option<Waker>,
}

impl Stream {
    pub(crate) fn is_closed(&self) -> bool {
        self.is_reset || self.request_ended && self.reply_ended
    }

    pub(crate) fn wake(&mut self) {
        if std::mem::take(&mut self.is_awaited)
            && let Some(waker) = &self.waker
        {
            waker.wake_by_ref();
        }
    }
}

/// Received data of a body. Usually a single frame, which is copied into an exactly sized allocation.
#[derive(Debug, Default)]
pub(crate) enum Data {
    #[default]
    Nothing,
    One(Bytes),
    More(BytesMut),
}

impl Data {
    pub(crate) fn push(&mut self, data: &[u8]) {
        if data.is_empty() {
            return;
        }
        *self = match std::mem::take(self) {
            Data::Nothing => Data::One(Bytes::copy_from_slice(data)),
            Data::One(first) => {
                let mut all = BytesMut::with_capacity(2 * (first.len() + data.len()));
                all.extend_from_slice(&first);
                all.extend_from_slice(data);
                Data::More(all)
            }
            Data::More(mut all) => {
                all.extend_from_slice(data);
                Data::More(all)
            }
        };
    }

    pub(crate) fn take(&mut self) -> Option<Bytes> {
        match std::mem::take(self) {
            Data::Nothing => None,
            Data::One(data) => Some(data),
            Data::More(data) => Some(data.freeze()),
        }
    }
}

/// All streams of a connection.
#[derive(Debug, Default)]
pub(crate) struct Streams {
    slots: Vec<Stream>,
    free: Vec<Slot>,
    /// Streams that are not closed.
    open: Numbers,
}

impl Streams {
    /// The number of open streams.
    pub(crate) fn open_len(&self) -> usize {
        self.open.len()
    }

    /// Adds an open stream with two handles. Its number must be higher than all previous numbers.
    #[inline]
    pub(crate) fn insert(&mut self, mut stream: Stream) -> Slot {
        let id = stream.id;
        stream.is_listed = true;
        let slot = match self.free.pop() {
            Some(slot) => {
                let entry = &mut self.slots[slot as usize];
                stream.waker = entry.waker.take();
                *entry = stream;
                slot
            }
            None => {
                self.slots.push(stream);
                // A client can open fewer than 2^31 streams.
                (self.slots.len() - 1) as Slot
            }
        };
        self.open.push(id, slot);
        slot
    }

    /// Prefetches the streams into the CPU cache.
    pub(crate) fn prefetch(&self) {
        os::prefetch::value(&*self.slots);
        os::prefetch::value(&*self.free);
    }

    /// The slot of an open stream.
    pub(crate) fn find(&mut self, id: u32) -> Option<Slot> {
        self.open.find(id)
    }

    pub(crate) fn get(&mut self, slot: Slot) -> &mut Stream {
        &mut self.slots[slot as usize]
    }

    /// The slots of all open streams.
    pub(crate) fn open_slots(&self) -> Vec<Slot> {
        self.open.slots().collect()
    }

    /// Removes a finished stream: frames no longer find it, and its slot becomes free when no handle refers to it.
    pub(crate) fn tidy(&mut self, slot: Slot) {
        let stream = &mut self.slots[slot as usize];
        if !stream.is_closed() {
            return;
        }
        if std::mem::take(&mut stream.is_listed) {
            self.open.remove(stream.id);
        }
        if stream.handles == 0 {
            // The stream holds no data, because its body was dropped. The stream stays in its slot until the slot is
            // reused.
            debug_assert!(
                matches!(stream.data, Data::Nothing),
                "a stream still holds data after its body was dropped"
            );
            (stream.is_reset, stream.request_ended) = (false, false);
            self.free.push(slot);
            if self.open.len() == 0 && self.free.len() == self.slots.len() {
                self.give_back();
            }
        }
    }

    /// Frees the slots after a burst of concurrent streams. Such bursts are too rare to keep the memory for them.
    fn give_back(&mut self) {
        const KEPT_MAX: usize = 64;
        if self.slots.len() > KEPT_MAX {
            (self.slots, self.free, self.open) = Default::default();
        }
    }
}
