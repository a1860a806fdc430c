//! Writes messages for another member: the endless response to its dial.

use std::{
    io,
    pin::Pin,
    sync::Arc,
    task::{Context, Poll},
};

use bytes::{Bytes, BytesMut};
use consensus::Message;
use hyper::body::{Body, Frame, SizeHint};
use telemetry::{log, metrics};
use tokio::time::{Interval, MissedTickBehavior, interval_at};

use crate::{
    READ_TIMEOUT, Stream,
    founding::Claims,
    peer::Peer,
    shared::Shared,
    wire::{MsgAppEncoder, encode_framed, encode_framed_heartbeat},
};

/// Messages are collected into pieces of about this size.
const PIECE_BYTES: usize = 256 << 10;
/// The buffer is reused after pieces up to this size.
const REUSED_BYTES_MAX: usize = 32 << 10;

enum Encoder {
    MsgApp(MsgAppEncoder),
    Message,
}

impl Encoder {
    fn encode(&mut self, message: &Message, out: &mut BytesMut) {
        match self {
            Encoder::MsgApp(encoder) => encoder.encode(message, out),
            Encoder::Message => encode_framed(message, out),
        }
    }

    fn heartbeat(&self, out: &mut BytesMut) {
        match self {
            Encoder::MsgApp(encoder) => encoder.heartbeat(out),
            Encoder::Message => encode_framed_heartbeat(out),
        }
    }
}

/// Takes messages from the peer's queue when the connection has room for them. Remains the queue's reader
/// until it is dropped or another stream takes over.
pub(crate) struct Writing {
    shared: Arc<Shared>,
    peer: Arc<Peer>,
    stream: Stream,
    /// What the receiver said when it dialed.
    founding: Claims,
    holder: u64,
    encoder: Encoder,
    buffer: BytesMut,
    beats: Interval,
    sent: Arc<telemetry::Counter>,
}

impl Writing {
    pub(crate) fn begin(shared: &Arc<Shared>, peer: Arc<Peer>, stream: Stream, founding: Claims) -> Writing {
        let (holder, replaced) = peer.queue(stream).attach();
        let local = shared.config.id.to_string();
        let remote = peer.id.to_string();
        if let Some(lost) = replaced {
            log!(Warn, "closed TCP streaming connection with remote peer", "stream-writer-type" => stream.name(),
                "local-member-id" => local.clone(), "remote-peer-id" => remote.clone());
            if lost > 0 {
                shared.report_unreachable(peer.id);
            }
        }
        peer.status.activate();
        log!(Info, "established TCP streaming connection with remote peer",
            "stream-writer-type" => stream.name(), "local-member-id" => local, "remote-peer-id" => remote.clone());
        let period = READ_TIMEOUT / 3;
        // All streams send their heartbeats at the same time, so that one wake-up serves them all.
        let periods = shared.started.elapsed().div_duration_f64(period) as u32;
        let mut beats = interval_at(shared.started + period * (periods + 1), period);
        beats.set_missed_tick_behavior(MissedTickBehavior::Skip);
        let encoder = match stream {
            Stream::MsgApp => Encoder::MsgApp(MsgAppEncoder::default()),
            Stream::Message => Encoder::Message,
        };
        let sent = metrics().network_peer_sent_bytes_total.with(&[&remote]);
        Writing {
            shared: Arc::clone(shared),
            peer,
            stream,
            founding,
            holder,
            encoder,
            buffer: BytesMut::new(),
            beats,
            sent,
        }
    }
}

impl Body for Writing {
    type Data = Bytes;
    type Error = io::Error;

    fn poll_frame(
        self: Pin<&mut Self>,
        cx: &mut Context<'_>,
    ) -> Poll<Option<Result<Frame<Bytes>, io::Error>>> {
        let this = self.get_mut();
        if this.shared.founding.differs_from(&mut this.founding) {
            return Poll::Ready(None);
        }
        let piece = &mut this.buffer;
        piece.reserve(this.peer.queue(this.stream).bytes().min(PIECE_BYTES));
        while piece.len() < PIECE_BYTES {
            match this.peer.queue(this.stream).poll_next(this.holder, cx) {
                Poll::Ready(Some(message)) => this.encoder.encode(&message, piece),
                Poll::Ready(None) if piece.is_empty() => return Poll::Ready(None),
                // The end is reported by the next call.
                Poll::Ready(None) | Poll::Pending => break,
            }
        }
        if this.beats.poll_tick(cx).is_ready() {
            this.encoder.heartbeat(piece);
        }
        if piece.is_empty() {
            return Poll::Pending;
        }
        this.sent.add(piece.len() as u64);
        let piece = if piece.len() <= REUSED_BYTES_MAX { piece.split() } else { std::mem::take(piece) };
        Poll::Ready(Some(Ok(Frame::data(piece.freeze()))))
    }

    /// The approximate size of the queued messages.
    fn size_hint(&self) -> SizeHint {
        let mut hint = SizeHint::new();
        hint.set_lower(self.peer.queue(self.stream).bytes() as u64);
        hint
    }
}

impl Drop for Writing {
    fn drop(&mut self) {
        let Some(lost) = self.peer.queue(self.stream).detach(self.holder) else {
            return;
        };
        self.peer.status.deactivate("write", self.stream.name(), &"connection closed");
        self.peer.count_failure();
        log!(Warn, "lost TCP streaming connection with remote peer", "stream-writer-type" => self.stream.name(),
            "local-member-id" => self.shared.config.id.to_string(), "remote-peer-id" => self.peer.id.to_string());
        if lost > 0 {
            self.shared.report_unreachable(self.peer.id);
        }
    }
}
