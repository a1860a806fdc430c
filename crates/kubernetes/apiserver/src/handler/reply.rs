//! Responses: complete replies, possibly built by a worker, and watch streams.

use std::{
    collections::{BTreeSet, VecDeque},
    io::{self, Write},
    pin::{Pin, pin},
    rc::Rc,
    task::{Context, Poll, ready},
};

use bytes::Bytes;
use flate2::{Compression, write::GzEncoder};
use http::{HeaderMap, HeaderName, HeaderValue, Response, StatusCode, header};
use hyper::body::{Body, Frame, SizeHint};
use kube_access::audit::Record;
use serve::{Answer, Streamed, Thread};

use crate::{
    engine::Watching,
    media::{self, Media},
    memory::compact,
    metrics::MeasuredWatch,
};
use kube_model::status::{Result, Status};

/// Limits for `Warning` headers, in characters: their total length, and the length of each if the total is exceeded.
const WARNINGS_LENGTH_MAX: usize = 4 << 10;
const WARNING_MAX: usize = 256;

/// Smaller responses are not worth compressing, as in Kubernetes.
const COMPRESSED_FROM: usize = 128 << 10;

/// A long response yields to the other requests on its thread after this many bytes.
const BURST_BYTES: usize = 256 << 10;

/// A complete response. Unlike an [`Answer`], it can move between threads.
#[derive(Debug)]
pub(super) struct Reply(Response<Vec<Bytes>>);

impl Reply {
    pub(super) fn new(code: u16, kind: &'static str, bytes: impl Into<Bytes>) -> Reply {
        Reply::of_pieces(code, kind, vec![bytes.into()])
    }

    pub(super) fn of_pieces(code: u16, kind: &'static str, pieces: Vec<Bytes>) -> Reply {
        let mut response = Response::new(pieces.into_iter().map(compact).collect::<Vec<_>>());
        *response.status_mut() = StatusCode::from_u16(code).unwrap_or(StatusCode::INTERNAL_SERVER_ERROR);
        Reply(response).with(header::CONTENT_TYPE, kind).with(header::CACHE_CONTROL, "no-cache, private")
    }

    /// An error as a `Status` object.
    pub(super) fn refusal(status: &Status) -> Reply {
        if *status == Status::nowhere() {
            return Reply::new(status.code, "text/plain; charset=utf-8", "404 page not found\n");
        }
        let mut reply = Reply::new(status.code, media::JSON, format!("{}\n", status.to_json()));
        let after = status.details.as_ref().map(|details| details.retry_after).filter(|after| *after > 0);
        if let Some(after) = after {
            reply.0.headers_mut().insert(header::RETRY_AFTER, after.into());
        }
        reply
    }

    /// Like `refusal`, for a request that may be audited.
    pub(super) fn recorded_refusal(status: &Status, record: Option<&Record>) -> Reply {
        record.inspect(|record| record.refused(status));
        Reply::refusal(status)
    }

    pub(super) fn with(mut self, name: HeaderName, value: &'static str) -> Reply {
        self.0.headers_mut().insert(name, HeaderValue::from_static(value));
        self
    }

    pub(super) fn warn(mut self, warnings: &[String]) -> Reply {
        add_warnings(self.0.headers_mut(), warnings);
        self
    }

    /// Compresses a large response for a client that accepts it.
    pub(super) fn compressed_for(self, request: &HeaderMap) -> Reply {
        let len = self.0.body().iter().map(Bytes::len).sum();
        if self.0.headers().contains_key(header::CONTENT_ENCODING) || !is_compressed(request, len) {
            return self;
        }
        Reply(self.0.map(gzip)).in_gzip()
    }

    /// Declares that the body is compressed.
    pub(super) fn in_gzip(self) -> Reply {
        let mut reply = self.with(header::CONTENT_ENCODING, "gzip");
        reply.0.headers_mut().append(header::VARY, HeaderValue::from_static("Accept-Encoding"));
        reply
    }

    /// A document that changes only with `tag`. `build` is not called if the client has it.
    pub(super) fn tagged(
        request: &HeaderMap,
        tag: &str,
        build: impl FnOnce() -> Result<Reply>,
    ) -> Result<Reply> {
        let quoted = format!("\"{tag}\"");
        let mut known = request.get_all(header::IF_NONE_MATCH).iter().filter_map(|value| value.to_str().ok());
        let is_known =
            known.any(|list| list.split(',').any(|own| own.trim().trim_start_matches("W/") == quoted));
        let mut reply = if is_known { Reply::of_pieces(304, media::JSON, Vec::new()) } else { build()? };
        if is_known {
            // A cache would replace the type that it has stored, by which kubectl tells the forms of discovery apart.
            reply.0.headers_mut().remove(header::CONTENT_TYPE);
        }
        reply.0.headers_mut().extend(HeaderValue::try_from(quoted).ok().map(|tag| (header::ETAG, tag)));
        // `build` may have added `Accept-Encoding`. Some clients read only the first value.
        let others: Vec<_> = reply.0.headers().get_all(header::VARY).iter().cloned().collect();
        let mut reply = reply.with(header::VARY, "Accept");
        others.into_iter().for_each(|other| _ = reply.0.headers_mut().append(header::VARY, other));
        Ok(reply)
    }

    /// The status and headers of the response to a watch.
    pub(super) fn of_watch(media: Media) -> Reply {
        let kind = match media {
            Media::Protobuf => "application/vnd.kubernetes.protobuf;stream=watch",
            Media::Json | Media::Yaml => media::JSON,
        };
        Reply::of_pieces(200, kind, Vec::new())
    }

    /// Sends the events of a watch as the body.
    pub(super) fn stream(
        self,
        thread: Rc<Thread>,
        watching: Watching,
        measured: MeasuredWatch,
        record: Option<Record>,
    ) -> Answer {
        let events =
            Events(Some(Box::pin(step(Box::new(Watch { watching, measured, _record: record, thread })))));
        // A client that does not read must not keep its events in memory.
        Answer { in_time: true, ..self.0.map(|_| Box::pin(events) as Streamed).into() }
    }
}

/// Whether a body of this size is compressed for this client.
pub(super) fn is_compressed(request: &HeaderMap, len: usize) -> bool {
    let mut codings = request.get_all(header::ACCEPT_ENCODING).iter().filter_map(|value| value.to_str().ok());
    len >= COMPRESSED_FROM && codings.any(|list| list.split(',').any(|coding| coding.trim() == "gzip"))
}

/// Each piece is freed once it is compressed.
pub(super) fn gzip(pieces: Vec<Bytes>) -> Vec<Bytes> {
    let mut encoder = GzEncoder::new(Vec::new(), Compression::fast());
    let mut compressed = Vec::new();
    for piece in pieces {
        encoder.write_all(&piece).expect("a vector takes all bytes");
        compressed.push(compact(std::mem::take(encoder.get_mut()).into()));
    }
    compressed.push(encoder.finish().expect("a vector takes all bytes").into());
    compressed.retain(|piece| !piece.is_empty());
    compressed
}

/// Adds `Warning` headers, one for each distinct text.
pub(super) fn add_warnings(headers: &mut HeaderMap, warnings: &[String]) {
    let mut seen = BTreeSet::new();
    let warnings: Vec<&String> = warnings.iter().filter(|warning| seen.insert(*warning)).collect();
    let length: usize = warnings.iter().map(|warning| warning.chars().count()).sum();
    let max = if length <= WARNINGS_LENGTH_MAX { length } else { WARNING_MAX };
    let mut sent = 0;
    for warning in warnings {
        if sent >= WARNINGS_LENGTH_MAX {
            break;
        }
        let text: String = warning.chars().filter(|letter| !letter.is_control()).take(max).collect();
        sent += text.chars().count();
        let text = text.replace('\\', "\\\\").replace('"', "\\\"");
        if let Ok(value) = HeaderValue::from_str(&format!("299 - \"{text}\"")) {
            headers.append(header::WARNING, value);
        }
    }
}

impl From<Reply> for Answer {
    fn from(Reply(response): Reply) -> Answer {
        if response.body().len() == 1 {
            return response.map(|mut pieces| pieces.remove(0)).into();
        }
        let left = response.body().iter().map(Bytes::len).sum();
        response.map(|pieces| Box::pin(Pieces { pieces: pieces.into(), left, burst: 0 }) as Streamed).into()
    }
}

/// A long body. Each piece is freed when it is sent.
struct Pieces {
    pieces: VecDeque<Bytes>,
    /// Bytes that are not sent yet.
    left: usize,
    /// Bytes that were sent since the last pause.
    burst: usize,
}

impl Body for Pieces {
    type Data = Bytes;
    type Error = io::Error;

    fn poll_frame(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<Option<io::Result<Frame<Bytes>>>> {
        if self.burst >= BURST_BYTES {
            self.burst = 0;
            cx.waker().wake_by_ref();
            return Poll::Pending;
        }
        let Some(piece) = self.pieces.pop_front() else { return Poll::Ready(None) };
        self.left -= piece.len();
        self.burst += piece.len();
        Poll::Ready(Some(Ok(Frame::data(piece))))
    }

    fn is_end_stream(&self) -> bool {
        self.pieces.is_empty()
    }

    fn size_hint(&self) -> SizeHint {
        SizeHint::with_exact(self.left as u64)
    }
}

/// Dropping this reports the end of the watch to the metrics and the audit log.
struct Watch {
    watching: Watching,
    measured: MeasuredWatch,
    _record: Option<Record>,
    thread: Rc<Thread>,
}

type Step = Pin<Box<dyn Future<Output = Option<(Box<Watch>, Bytes)>>>>;

async fn step(mut watch: Box<Watch>) -> Option<(Box<Watch>, Bytes)> {
    let events = watch.thread.relayed(pin!(watch.watching.next())).await?;
    events.iter().for_each(|event| watch.measured.event(event.len()));
    let piece = watch.watching.join(events);
    Some((watch, piece))
}

/// The body of a watch. `None` after its end.
struct Events(Option<Step>);

impl Body for Events {
    type Data = Bytes;
    type Error = io::Error;

    fn poll_frame(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<Option<io::Result<Frame<Bytes>>>> {
        let Some(running) = &mut self.0 else { return Poll::Ready(None) };
        let (watch, piece) = ready!(running.as_mut().poll(cx)).unzip();
        self.0 = watch.map(|watch| Box::pin(step(watch)) as Step);
        Poll::Ready(piece.map(|piece| Ok(Frame::data(piece))))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_large_responses_are_compressed_and_only_on_request() {
        let sent = |bytes: usize, accepted: &'static str| {
            let request =
                HeaderMap::from_iter([(header::ACCEPT_ENCODING, HeaderValue::from_static(accepted))]);
            let pieces = vec![Bytes::from(vec![b'a'; bytes - 1]), Bytes::from_static(b"z")];
            let Reply(response) = Reply::of_pieces(200, media::JSON, pieces).compressed_for(&request);
            let body = response.body().concat();
            let is_compressed = response.headers().contains_key(header::CONTENT_ENCODING);
            let text = if is_compressed {
                io::read_to_string(flate2::read::GzDecoder::new(&body[..])).unwrap()
            } else {
                String::from_utf8(body).unwrap()
            };
            assert!(text.len() == bytes && text.ends_with("az"));
            is_compressed
        };
        assert!(sent(COMPRESSED_FROM, "br, gzip"));
        assert!(
            !sent(COMPRESSED_FROM - 1, "gzip")
                && !sent(COMPRESSED_FROM, "gzip;q=0")
                && !sent(COMPRESSED_FROM, "br")
        );
    }

    #[test]
    fn warnings_are_cut_only_if_they_are_too_long_together() {
        let sent = |count: usize| {
            let reply = Reply::new(200, media::JSON, "")
                .warn(&(0..count).map(|number| number.to_string().repeat(1000)).collect::<Vec<_>>());
            reply.0.headers()[header::WARNING].len() - "299 - \"\"".len()
        };
        assert_eq!((sent(4), sent(5)), (1000, WARNING_MAX));
        let count = |warnings: usize, length: usize| {
            let warnings: Vec<String> = (0..warnings).map(|number| format!("{number:length$}")).collect();
            Reply::new(200, media::JSON, "")
                .warn(&warnings)
                .0
                .headers()
                .get_all(header::WARNING)
                .iter()
                .count()
        };
        assert_eq!((count(40, 100), count(40, 300)), (40, WARNINGS_LENGTH_MAX / WARNING_MAX));
    }
}
