//! Reads the streams that another member writes for this one, and dials again when they end.

use std::{
    future::poll_fn,
    io,
    pin::pin,
    sync::Arc,
    task::{Context, Poll, ready},
    time::Duration,
};

use http::{Request, StatusCode};
use node::PeerInput;
use telemetry::log;
use tokio::time::{Instant, sleep, sleep_until, timeout};

use crate::{
    Stream,
    compat::{self, CLUSTER_ID, Mismatch, RAFT_TO},
    download::Download,
    founding,
    peer::Peer,
    permits::BatchPermits,
    rejection::Rejection,
    shared::{Received, Shared},
    stranger::Stranger,
    urls::Url,
    wire::{CodecError, Decoded, Framed, MESSAGE_BYTES_MAX, MsgAppDecoder},
};

/// Pause between two dials.
const DIAL_INTERVAL: Duration = Duration::from_millis(100);
/// Initial backoff after a long-lived stream ends; it doubles with each retry. An exiting process may close its
/// connections before its listener, so the first dial is not always refused.
const REDIAL_INTERVAL: Duration = Duration::from_millis(2);

/// How much of the reason for a refusal is kept.
const REASON_CHARS_MAX: usize = 300;
/// Approximate maximum size of a batch of received messages for the core.
const BATCH_BYTES: usize = 256 << 10;

/// A stream, and what its writer has said about its founding.
type Opened = (Download, founding::Claims);

/// Why a stream could not be opened.
#[derive(Debug, thiserror::Error)]
enum DialError {
    #[error(transparent)]
    Io(#[from] io::Error),
    #[error("unsupported stream type")]
    Unsupported,
    #[error("the member has been permanently removed from the cluster")]
    Removed,
    #[error("peer {peer} failed to find local node {local}")]
    Unknown { peer: String, local: String },
    #[error(transparent)]
    Mismatch(Mismatch),
    #[error(transparent)]
    Rejected(Rejection),
    #[error("unhandled error {0:?} when precondition failed")]
    Precondition(String),
    #[error("unhandled http status {0}")]
    Status(u16),
}

impl DialError {
    /// Whether the connection was refused, meaning that nothing listens at the address.
    fn is_refusal(&self) -> bool {
        matches!(self, DialError::Io(error) if error.kind() == io::ErrorKind::ConnectionRefused)
    }
}

/// Why a stream has ended.
#[derive(Debug, thiserror::Error)]
enum Ended {
    #[error("EOF")]
    Closed,
    #[error("i/o timeout")]
    Silent,
    #[error("{0}")]
    Broken(io::Error),
    #[error(transparent)]
    Codec(#[from] CodecError),
    #[error("the member is stopping")]
    Stopped,
    #[error("{}", founding::MISMATCH)]
    OtherFounding,
}

/// Keeps one kind of stream open until the peer is removed.
pub(crate) async fn run(shared: Arc<Shared>, peer: Arc<Peer>, stream: Stream) {
    log!(Info, "started stream reader with remote peer", "stream-reader-type" => stream.name(),
        "local-member-id" => shared.config.id.to_string(), "remote-peer-id" => peer.id.to_string());
    // Members that start together begin to listen at slightly different times, so the first retries are quick.
    let mut pause = REDIAL_INTERVAL;
    // The URLs that have refused connections since the last dial that was not refused.
    let mut refusing = Vec::new();
    loop {
        let begun = Instant::now();
        let url = peer.picker.pick();
        let dialed = dial(&shared, &peer, stream, &url).await;
        if !dialed.as_ref().is_err_and(DialError::is_refusal) {
            refusing.clear();
        } else if !refusing.contains(&url) {
            refusing.push(url);
        }
        if refusing.len() >= peer.picker.pick_all().len() && peer.status.refused() {
            (shared.config.deliver)(PeerInput::Refused(peer.id));
        }
        pause = DIAL_INTERVAL.min(2 * pause);
        match dialed {
            Ok(opened) => {
                peer.status.activate();
                log!(Info, "established TCP streaming connection with remote peer",
                    "stream-reader-type" => stream.name(), "local-member-id" => shared.config.id.to_string(),
                    "remote-peer-id" => peer.id.to_string());
                let ended = read(&shared, &peer, stream, opened).await;
                peer.status.closed(stream);
                if begun.elapsed() > DIAL_INTERVAL {
                    pause = REDIAL_INTERVAL;
                }
                log!(Warn, "lost TCP streaming connection with remote peer",
                    "stream-reader-type" => stream.name(), "local-member-id" => shared.config.id.to_string(),
                    "remote-peer-id" => peer.id.to_string(), "error" => ended.to_string());
                match ended {
                    Ended::Closed => {}
                    Ended::Stopped => return,
                    _ => peer.status.deactivate("read", stream.name(), &ended),
                }
            }
            Err(DialError::Unsupported) => {}
            Err(error) => {
                if matches!(error, DialError::Removed) {
                    (shared.config.on_removed)();
                }
                peer.status.deactivate("dial", stream.name(), &error);
            }
        }
        sleep_until(begun + pause).await;
    }
}

async fn dial(shared: &Shared, peer: &Peer, stream: Stream, url: &Url) -> Result<Opened, DialError> {
    let result =
        match timeout(shared.dialer.timeout + shared.config.read_timeout, ask(shared, peer, stream, url))
            .await
        {
            Ok(result) => result,
            Err(_) => Err(io::Error::from(io::ErrorKind::TimedOut).into()),
        };
    if !matches!(result, Err(DialError::Mismatch(Mismatch::Cluster))) {
        peer.set_stranger(None);
    }
    match &result {
        Err(DialError::Rejected(why)) => peer.status.set_rejection(Some(why.clone())),
        // Otherwise it would look like a dead member, whose replacement gives up its data.
        Err(_) if peer.status.rejection().is_some_and(|why| why.is_about_data()) => {}
        _ => peer.status.set_rejection(None),
    }
    if result.is_err() {
        peer.picker.unreachable(url);
    }
    result
}

async fn ask(shared: &Shared, peer: &Peer, stream: Stream, url: &Url) -> Result<Opened, DialError> {
    let local = shared.config.id;
    let request = Request::get(format!("{}/{local}", stream.path())).header(RAFT_TO, peer.id.to_string());
    let request = request.header(compat::PROOF, shared.config.secret.proof(peer.id));
    let asked_at = std::time::Instant::now();
    let mut request = compat::introduce(&shared.config, request).body(()).map_err(io::Error::other)?;
    shared.founding.add_to(request.headers_mut());
    let response = Download::begin(&shared.dialer, url, &request).await?;
    if matches!(response.status(), StatusCode::UNAUTHORIZED | StatusCode::FORBIDDEN) {
        let why = response
            .into_body()
            .refusal()
            .await
            .chars()
            .filter(|c| !c.is_control())
            .take(REASON_CHARS_MAX)
            .collect();
        return Err(DialError::Rejected(Rejection::Unconfirmed(why)));
    }
    let mut claim = founding::Claims::of(response.headers());
    if let Some(conflict) = shared.founding.conflict(&mut claim)
        && response.status() != StatusCode::GONE
        && compat::text(response.headers(), CLUSTER_ID) == shared.config.cluster.to_string()
    {
        return Err(DialError::Rejected(conflict));
    }
    if !compat::can_stream(response.headers()) {
        return Err(DialError::Unsupported);
    }
    let (head, body) = response.into_parts();
    match head.status {
        StatusCode::OK => {
            let is_mainstay = head.headers.contains_key(compat::FAILOVER);
            peer.status.opened(stream, is_mainstay);
            peer.status.set_founding(claim.founding, asked_at);
            Ok((body, claim))
        }
        StatusCode::GONE => Err(DialError::Removed),
        StatusCode::NOT_FOUND => {
            Err(DialError::Unknown { peer: peer.id.to_string(), local: local.to_string() })
        }
        StatusCode::PRECONDITION_FAILED => {
            let text = body.refusal().await;
            let (mismatch, message) = if text == Mismatch::Version.to_string() {
                let message = "request sent was ignored by remote peer due to server version incompatibility";
                (Mismatch::Version, message)
            } else if text == Mismatch::Cluster.to_string() {
                peer.set_stranger(Some(Stranger::of(peer.id, url.to_string(), &head.headers)));
                (Mismatch::Cluster, "request sent was ignored by remote peer due to cluster ID mismatch")
            } else {
                return Err(DialError::Precondition(text));
            };
            log!(Warn, message,
                "remote-peer-id" => peer.id.to_string(),
                "remote-peer-cluster-id" => compat::text(&head.headers, CLUSTER_ID),
                "local-member-id" => local.to_string(),
                "local-member-cluster-id" => shared.config.cluster.to_string(),
                "error" => mismatch.to_string());
            Err(DialError::Mismatch(mismatch))
        }
        status => Err(DialError::Status(status.as_u16())),
    }
}

enum Decoder {
    MsgApp(MsgAppDecoder),
    Message(Framed),
}

impl Decoder {
    fn push(&mut self, bytes: &[u8]) {
        match self {
            Decoder::MsgApp(decoder) => decoder.push(bytes),
            Decoder::Message(decoder) => decoder.push(bytes),
        }
    }

    fn next(&mut self) -> Result<Option<(Decoded, usize)>, CodecError> {
        match self {
            Decoder::MsgApp(decoder) => decoder.next(),
            Decoder::Message(decoder) => decoder.next(),
        }
    }
}

async fn read(shared: &Shared, peer: &Peer, stream: Stream, (mut body, mut claim): Opened) -> Ended {
    let mut decoder = match stream {
        Stream::MsgApp => Decoder::MsgApp(MsgAppDecoder::new(shared.config.id.0, peer.id.0)),
        Stream::Message => Decoder::Message(Framed::new(MESSAGE_BYTES_MAX)),
    };
    let permits = BatchPermits::new();
    let mut received = Received::default();
    // The timer is only reset when it expires, which is cheaper than a timer for each message.
    let mut silence = pin!(sleep(shared.config.read_timeout));
    loop {
        let mut has_content = false;
        let mut read = |cx: &mut Context<'_>| {
            body.poll_read(cx, |bytes| {
                has_content = true;
                decoder.push(bytes);
            })
        };
        let ends = Instant::now() + shared.config.read_timeout;
        let ended = poll_fn(|cx| {
            let mut len = 0;
            while len < BATCH_BYTES {
                match read(cx) {
                    Poll::Ready(Ok(0)) => return Poll::Ready(Some(Ended::Closed)),
                    Poll::Ready(Ok(more)) => len += more,
                    Poll::Ready(Err(error)) => return Poll::Ready(Some(Ended::Broken(error))),
                    Poll::Pending if len > 0 => break,
                    Poll::Pending => {
                        ready!(silence.as_mut().poll(cx));
                        if Instant::now() >= ends {
                            return Poll::Ready(Some(Ended::Silent));
                        }
                        silence.as_mut().reset(ends);
                    }
                }
            }
            Poll::Ready(None)
        })
        .await;
        if shared.founding.differs_from(&mut claim) {
            return Ended::OtherFounding;
        }
        // A request to an old address can fail long after the streams were opened, and mark the peer inactive. The
        // streams stay open, so no new dial would reactivate it.
        if has_content
            && stream == Stream::Message
            && !peer.status.is_active()
            && peer.queue(stream).is_open()
        {
            peer.status.activate();
        }
        let mut batch = Vec::new();
        // Messages that arrived completely before the failure are still valid.
        let error = loop {
            match decoder.next() {
                Ok(Some((decoded, len))) => batch.extend(shared.take_in(decoded, len, &mut received)),
                Ok(None) => break None,
                Err(error) => break Some(error),
            }
        };
        if !batch.is_empty() {
            permits.come().await;
            if !shared.hand_over(batch, permits.next()) {
                return Ended::Stopped;
            }
        }
        if let Some(ended) = error.map(Ended::Codec).or(ended) {
            return ended;
        }
    }
}
