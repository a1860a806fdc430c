//! Sends a snapshot to another member: the message, then the file.

use std::{
    io,
    pin::Pin,
    sync::Arc,
    task::{Context, Poll},
    time::Duration,
};

use bytes::{Bytes, BytesMut};
use consensus::Message;
use http_body_util::BodyExt;
use hyper::{
    body::{Body, Frame},
    header::{HeaderMap, HeaderName, HeaderValue, TRAILER},
};
use node::{PeerInput, SnapshotImage};
use telemetry::{log, metrics};
use tokio::{
    runtime,
    sync::{mpsc, watch},
    time::{Instant, timeout_at},
};
use types::MemberId;

use crate::{
    compat::FILE_SUM,
    peer::Peer,
    pipeline::{self, PostError},
    shared::Shared,
    wire::encode_framed,
};

/// Size of the pieces that are read and sent.
const PIECE_BYTES: usize = 1 << 20;
/// Number of pieces that are read ahead of the connection.
const PIECES_AHEAD: usize = 2;
/// A receiver that accepts no further piece for this long is considered dead.
const TIMEOUT: Duration = Duration::from_secs(30);
/// Timeout for the answer. It is long because the receiver syncs the file first.
const ANSWER_TIMEOUT: Duration = Duration::from_secs(600);

/// A file to be sent, unchanged since the moment it was opened.
pub trait Image: Send + 'static {
    /// Its size in bytes.
    fn len(&self) -> u64;

    /// Whether it has no bytes.
    fn is_empty(&self) -> bool {
        self.len() == 0
    }

    /// Reads from `offset` into `buf`; fills it except at the end of the file. May block.
    ///
    /// # Errors
    /// Fails if the file cannot be read.
    fn read_at(&self, offset: u64, buf: &mut [u8]) -> Result<usize, String>;
}

impl Image for SnapshotImage {
    fn len(&self) -> u64 {
        SnapshotImage::len(self)
    }

    fn read_at(&self, offset: u64, buf: &mut [u8]) -> Result<usize, String> {
        SnapshotImage::read_at(self, offset, buf).map_err(|error| error.to_string())
    }
}

/// Reads a file in pieces as fast as the receiver accepts them, then sends its checksum. The file itself has no
/// checksum of the values in it, so the receiver could not notice damage in transit.
fn read_pieces(image: &impl Image, head: Bytes, pieces: &mpsc::Sender<io::Result<Frame<Bytes>>>) {
    // Hyper treats an empty piece as the end of the body.
    if !head.is_empty() && pieces.blocking_send(Ok(Frame::data(head))).is_err() {
        return;
    }
    let len = image.len();
    let mut offset = 0;
    let mut sum = 0;
    while offset < len {
        let want = usize::try_from(len - offset).unwrap_or(usize::MAX).min(PIECE_BYTES);
        let mut piece = BytesMut::zeroed(want);
        let piece = match image.read_at(offset, &mut piece) {
            Ok(read) if read == want => Ok(piece.freeze()),
            Ok(_) => Err(io::ErrorKind::UnexpectedEof.into()),
            Err(error) => Err(io::Error::other(error)),
        };
        let failed = piece.is_err();
        offset += want as u64;
        sum = piece.as_ref().map_or(sum, |piece| crc32c::crc32c_append(sum, piece));
        // Fails when the connection is gone.
        if pieces.blocking_send(piece.map(Frame::data)).is_err() || failed {
            return;
        }
    }
    let value = HeaderValue::try_from(format!("{sum:08x}")).expect("digits");
    let trailers = HeaderMap::from_iter([(HeaderName::from_static(FILE_SUM), value)]);
    let _ = pieces.blocking_send(Ok(Frame::trailers(trailers)));
}

/// A file as the body of a response, with its checksum in a trailer. `held` is dropped after the last piece
/// has been read.
pub(crate) fn stream(
    runtime: &runtime::Handle,
    image: impl Image,
    head: Bytes,
    held: impl Send + 'static,
) -> crate::Body {
    let (sender, pieces) = mpsc::channel(PIECES_AHEAD);
    // Stops by itself when the body is dropped.
    runtime.spawn_blocking(move || {
        let _held = held;
        read_pieces(&image, head, &sender);
    });
    Pieces { pieces, progress: watch::channel(0).0 }.boxed_unsync()
}

/// The request body, sent in chunks: the final chunk tells the receiver that the file is complete.
struct Pieces {
    pieces: mpsc::Receiver<io::Result<Frame<Bytes>>>,
    /// The number of pieces sent.
    progress: watch::Sender<u64>,
}

impl Body for Pieces {
    type Data = Bytes;
    type Error = io::Error;

    fn poll_frame(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<Option<io::Result<Frame<Bytes>>>> {
        self.pieces.poll_recv(cx).map(|piece| {
            let piece = piece?;
            self.progress.send_modify(|count| *count += 1);
            Some(piece)
        })
    }
}

/// Reads the first piece ahead of time, which may be slow because the pages that lead to it must be loaded.
/// Called before a receiver waits for that piece: etcd's members close the connection after five seconds of
/// silence.
pub(crate) fn prepare(image: &impl Image) {
    // Any error recurs when the piece is sent, and is handled there.
    let _ = image.read_at(0, &mut vec![0; PIECE_BYTES]);
}

/// Sends a snapshot. `report` reports the result when it is dropped: on return, or when the task is aborted.
pub(crate) async fn send(
    shared: Arc<Shared>,
    peer: Arc<Peer>,
    message: Message,
    image: impl Image,
    report: Report,
) {
    let start = Instant::now();
    let to = peer.id.to_string();
    let index = message.snapshot.as_ref().map_or(0, |snapshot| snapshot.meta.index);
    let mut head = BytesMut::new();
    encode_framed(&message, &mut head);
    let bytes = image.len() + head.len() as u64 - 8;
    log!(Info, "sending database snapshot", "snapshot-index" => index, "remote-peer-id" => to.clone(),
        "bytes" => bytes, "size" => telemetry::log::size(bytes));
    let prepared = tokio::task::spawn_blocking(move || {
        prepare(&image);
        image
    });
    let Ok(image) = prepared.await else { return };
    let url = peer.picker.pick();
    let result = post(&shared, &peer, &url, head.freeze(), image).await;
    let Err(error) = result else {
        peer.status.activate();
        report.delivered();
        log!(Info, "sent database snapshot", "snapshot-index" => index, "remote-peer-id" => to.clone(),
            "bytes" => bytes, "size" => telemetry::log::size(bytes));
        peer.count_sent(bytes);
        metrics().network_snapshot_send_success.with(&[&to]).inc();
        let seconds = start.elapsed().as_secs_f64();
        return metrics().network_snapshot_send_total_duration_seconds.with(&[&to]).observe(seconds);
    };
    log!(Warn, "failed to send database snapshot", "snapshot-index" => index, "remote-peer-id" => to,
        "bytes" => bytes, "size" => telemetry::log::size(bytes), "error" => error.to_string());
    if matches!(error, PostError::Removed) {
        (shared.config.on_removed)();
    }
    peer.picker.unreachable(&url);
    peer.status.deactivate("post", "sendMsgSnap", &error);
    drop(report);
}

async fn post(
    shared: &Shared,
    peer: &Peer,
    url: &crate::urls::Url,
    head: Bytes,
    image: impl Image,
) -> Result<(), PostError> {
    let (sender, pieces) = mpsc::channel(PIECES_AHEAD);
    let (progress, mut moved) = watch::channel(0);
    let body = Pieces { pieces, progress }.boxed_unsync();
    let mut request = pipeline::request(shared, "/raft/snapshot", "application/octet-stream", body)?;
    request.headers_mut().insert(TRAILER, HeaderValue::from_static(FILE_SUM));
    // Stops by itself when the body is dropped.
    tokio::task::spawn_blocking(move || read_pieces(&image, head, &sender));
    let mut link = None;
    let mut work = std::pin::pin!(async {
        let response = shared.dialer.request(&mut link, url, request).await?;
        pipeline::judge(&shared.config, peer.id, response).await
    });
    let mut deadline = Instant::now() + shared.dialer.timeout + TIMEOUT;
    let mut sending = true;
    loop {
        tokio::select! {
            result = timeout_at(deadline, work.as_mut()) => return result.unwrap_or(Err(PostError::TimedOut)),
            change = moved.changed(), if sending => {
                // The progress sender is dropped with the body, after the last piece.
                sending = change.is_ok();
                deadline = Instant::now() + if sending { TIMEOUT } else { ANSWER_TIMEOUT };
            }
        }
    }
}

/// Reports to raft how the transfer ended: as failed, unless success was recorded before it is dropped.
pub(crate) struct Report {
    shared: Arc<Shared>,
    to: MemberId,
    delivered: bool,
}

impl Report {
    pub(crate) fn new(shared: &Arc<Shared>, to: MemberId) -> Report {
        metrics().network_snapshot_send_inflights_total.with(&[&to.to_string()]).add(1);
        Report { shared: Arc::clone(shared), to, delivered: false }
    }

    fn delivered(mut self) {
        self.delivered = true;
    }
}

impl Drop for Report {
    fn drop(&mut self) {
        let to = self.to.to_string();
        metrics().network_snapshot_send_inflights_total.with(&[&to]).add(-1);
        if !self.delivered {
            metrics().network_snapshot_send_failures.with(&[&to]).inc();
            metrics().network_peer_sent_failures_total.with(&[&to]).inc();
            self.shared.report_unreachable(self.to);
        }
        let ended = PeerInput::SnapshotSent { to: self.to, delivered: self.delivered };
        (self.shared.config.deliver)(ended);
    }
}
