//! Spans of distributed traces, which describe the parts of a call.
//!
//! [`Tracer`] decides which calls are traced, and passes finished spans through a queue of limited size to
//! the sender. If the queue is full, spans are dropped and counted, so that requests never wait.

use std::{
    collections::hash_map::RandomState,
    hash::BuildHasher,
    sync::{
        atomic::{AtomicU64, Ordering},
        mpsc::{Receiver, SyncSender, sync_channel},
    },
    time::SystemTime,
};

/// Maximum number of queued spans.
const QUEUE_SPANS: usize = 2048;
/// Sampling rates are relative to this number.
const MILLION: u32 = 1_000_000;

/// The ids of a span and its trace. Both differ from zero.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct SpanIds {
    /// The id of the trace.
    pub trace: [u8; 16],
    /// The id of the span.
    pub span: [u8; 8],
}

/// The parent of a span.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Parent {
    /// There is none: the trace starts here.
    None,
    /// A span of the caller.
    Remote([u8; 8]),
    /// A span of this process.
    Local([u8; 8]),
}

/// The value of an attribute.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Attribute {
    /// A text.
    Text(String),
    /// A number.
    Number(i64),
    /// A boolean.
    Flag(bool),
}

/// The instrumentation scope: the part of the server that created a span.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Scope {
    /// The gRPC server, with one span per call.
    Calls,
    /// The member, with the steps of a call.
    Member,
}

/// A span.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Span {
    /// The part that has created it.
    pub scope: Scope,
    /// Its ids.
    pub ids: SpanIds,
    /// Its parent.
    pub parent: Parent,
    /// Describes the step.
    pub name: String,
    /// The start time.
    pub start: SystemTime,
    /// The end time.
    pub end: SystemTime,
    /// Details.
    pub attributes: Vec<(&'static str, Attribute)>,
    /// Events during the span, with their times.
    pub events: Vec<(&'static str, SystemTime)>,
    /// The error, if the call failed through a fault of the server.
    pub error: Option<String>,
}

/// Decides which calls are traced, and queues finished spans.
#[derive(Debug)]
pub struct Tracer {
    /// A new trace is sampled if the last 63 bits of its id are below this number.
    bound: u64,
    queue: SyncSender<Span>,
    dropped: AtomicU64,
}

impl Tracer {
    /// Creates a tracer with this sampling rate for new traces, and the receiver of its queue.
    #[must_use]
    pub fn new(samples_per_million: u32) -> (Tracer, Receiver<Span>) {
        let (queue, finished) = sync_channel(QUEUE_SPANS);
        let part = u128::from(samples_per_million.min(MILLION));
        let bound = ((part << 63) / u128::from(MILLION)) as u64;
        (Tracer { bound, queue, dropped: AtomicU64::new(0) }, finished)
    }

    /// The ids and the parent for the span of a call with this `traceparent` header; `None` if it is not
    /// traced. If the caller started the trace, its sampling decision applies.
    #[must_use]
    pub fn follow(&self, traceparent: Option<&str>) -> Option<(SpanIds, Parent)> {
        if let Some((parent, sampled)) = traceparent.and_then(parse) {
            let ids = SpanIds { trace: parent.trace, span: number() };
            return sampled.then_some((ids, Parent::Remote(parent.span)));
        }
        if self.bound == 0 {
            return None;
        }
        let first = number();
        let last = number();
        let mut trace = [0; 16];
        trace[..8].copy_from_slice(&first);
        trace[8..].copy_from_slice(&last);
        (u64::from_be_bytes(last) >> 1 < self.bound)
            .then(|| (SpanIds { trace, span: number() }, Parent::None))
    }

    /// Queues a finished span if there is room.
    pub fn finish(&self, span: Span) {
        if self.queue.try_send(span).is_err() {
            self.dropped.fetch_add(1, Ordering::Relaxed);
        }
    }

    /// Number of dropped spans since the last call.
    pub fn take_dropped(&self) -> u64 {
        self.dropped.swap(0, Ordering::Relaxed)
    }
}

/// The ids and the parent for a child of the span at `ids`.
#[must_use]
pub fn within(ids: SpanIds) -> (SpanIds, Parent) {
    (SpanIds { span: number(), ..ids }, Parent::Local(ids.span))
}

/// Eight random bytes, not all zero. Ids need not be secret, so the random keys of the standard library's
/// hash maps are sufficient.
fn number() -> [u8; 8] {
    (RandomState::new().hash_one(0_u8) | 1).to_be_bytes()
}

/// Parses `00-TRACE-SPAN-FLAGS` (W3C Trace Context). Returns the ids and whether the trace is sampled.
fn parse(text: &str) -> Option<(SpanIds, bool)> {
    let mut parts = text.split('-');
    let [version] = hex(parts.next()?)?;
    let (trace, span, [flags]) = (hex(parts.next()?)?, hex(parts.next()?)?, hex(parts.next()?)?);
    // Later versions may contain more fields.
    let whole = version != 0 || (parts.next().is_none() && flags <= 2);
    let valid = whole && version != 0xff && trace != [0; 16] && span != [0; 8];
    valid.then_some((SpanIds { trace, span }, flags & 1 == 1))
}

/// Parses exactly `N` bytes in lower-case hexadecimal.
fn hex<const N: usize>(text: &str) -> Option<[u8; N]> {
    let digit = |byte: u8| match byte {
        b'0'..=b'9' => Some(byte - b'0'),
        b'a'..=b'f' => Some(byte - b'a' + 10),
        _ => None,
    };
    let mut bytes = [0; N];
    let text = text.as_bytes();
    if text.len() != 2 * N {
        return None;
    }
    for (byte, pair) in bytes.iter_mut().zip(text.as_chunks::<2>().0) {
        *byte = digit(pair[0])? << 4 | digit(pair[1])?;
    }
    Some(bytes)
}

#[cfg(test)]
mod tests {
    use super::*;

    const TRACE: &str = "0af7651916cd43dd8448eb211c80319c";

    #[test]
    fn the_callers_sampling_decision_is_used() {
        let (never, _queue) = Tracer::new(0);
        let (ids, parent) = never.follow(Some(&format!("00-{TRACE}-b7ad6b7169203331-01"))).unwrap();
        assert_eq!(ids.trace[..2], [0x0a, 0xf7]);
        assert_eq!(parent, Parent::Remote([0xb7, 0xad, 0x6b, 0x71, 0x69, 0x20, 0x33, 0x31]));
        let (always, _queue) = Tracer::new(MILLION);
        assert_eq!(always.follow(Some(&format!("00-{TRACE}-b7ad6b7169203331-00"))), None);
    }

    #[test]
    fn an_invalid_traceparent_starts_a_new_trace() {
        let (always, _queue) = Tracer::new(MILLION);
        let span = "b7ad6b7169203331";
        for text in [
            "",
            "00",
            &format!("00-{TRACE}-{span}"),
            &format!("00-{TRACE}-{span}-01-more"),
            &format!("ff-{TRACE}-{span}-01"),
            &format!("00-{}-{span}-01", "0".repeat(32)),
            &format!("00-{}-{span}-01", TRACE.to_uppercase()),
            &format!("00-{TRACE}-{span}é-01"),
        ] {
            assert!(matches!(always.follow(Some(text)), Some((_, Parent::None))), "{text}");
        }
        let later = format!("01-{TRACE}-{span}-01-more");
        assert!(matches!(always.follow(Some(&later)), Some((_, Parent::Remote(_)))));
    }

    #[test]
    fn the_sampling_rate_is_about_as_configured() {
        let (tracer, _queue) = Tracer::new(250_000);
        let followed = (0..4000).filter(|_| tracer.follow(None).is_some()).count();
        assert!((800..1200).contains(&followed), "{followed} of 4000");
    }

    #[test]
    fn a_full_queue_drops_and_counts() {
        let (tracer, finished) = Tracer::new(MILLION);
        let (ids, parent) = tracer.follow(None).unwrap();
        let now = SystemTime::UNIX_EPOCH;
        let span = Span {
            scope: Scope::Calls,
            ids,
            parent,
            name: "x".into(),
            start: now,
            end: now,
            attributes: Vec::new(),
            events: Vec::new(),
            error: None,
        };
        (0..QUEUE_SPANS + 3).for_each(|_| tracer.finish(span.clone()));
        assert_eq!((tracer.take_dropped(), tracer.take_dropped()), (3, 0));
        assert_eq!(finished.try_iter().count(), QUEUE_SPANS);
    }
}
