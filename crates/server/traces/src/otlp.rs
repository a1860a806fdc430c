//! The messages of OTLP 1 for spans (opentelemetry-proto: trace, common, resource and collector/trace), and
//! the conversion of spans.

use std::time::{SystemTime, UNIX_EPOCH};

use prost::{Message, Oneof};
use telemetry::span::{Attribute, Parent, Scope as From, Span as Finished};

use crate::Identity;

#[derive(Clone, PartialEq, Message)]
pub(crate) struct ExportTraceServiceRequest {
    #[prost(message, repeated, tag = "1")]
    pub(crate) resource_spans: Vec<ResourceSpans>,
}

#[derive(Clone, PartialEq, Message)]
pub(crate) struct ExportTraceServiceResponse {
    #[prost(message, optional, tag = "1")]
    pub(crate) partial_success: Option<PartialSuccess>,
}

#[derive(Clone, PartialEq, Message)]
pub(crate) struct PartialSuccess {
    #[prost(int64, tag = "1")]
    pub(crate) rejected_spans: i64,
    #[prost(string, tag = "2")]
    pub(crate) error_message: String,
}

#[derive(Clone, PartialEq, Message)]
pub(crate) struct ResourceSpans {
    #[prost(message, optional, tag = "1")]
    pub(crate) resource: Option<Resource>,
    #[prost(message, repeated, tag = "2")]
    pub(crate) scope_spans: Vec<ScopeSpans>,
}

#[derive(Clone, PartialEq, Message)]
pub(crate) struct Resource {
    #[prost(message, repeated, tag = "1")]
    pub(crate) attributes: Vec<KeyValue>,
}

#[derive(Clone, PartialEq, Message)]
pub(crate) struct ScopeSpans {
    #[prost(message, optional, tag = "1")]
    pub(crate) scope: Option<Scope>,
    #[prost(message, repeated, tag = "2")]
    pub(crate) spans: Vec<Span>,
}

#[derive(Clone, PartialEq, Message)]
pub(crate) struct Scope {
    #[prost(string, tag = "1")]
    pub(crate) name: String,
}

#[derive(Clone, PartialEq, Message)]
pub(crate) struct Span {
    #[prost(bytes = "vec", tag = "1")]
    pub(crate) trace_id: Vec<u8>,
    #[prost(bytes = "vec", tag = "2")]
    pub(crate) span_id: Vec<u8>,
    #[prost(bytes = "vec", tag = "4")]
    pub(crate) parent_span_id: Vec<u8>,
    #[prost(string, tag = "5")]
    pub(crate) name: String,
    #[prost(int32, tag = "6")]
    pub(crate) kind: i32,
    #[prost(fixed64, tag = "7")]
    pub(crate) start_time_unix_nano: u64,
    #[prost(fixed64, tag = "8")]
    pub(crate) end_time_unix_nano: u64,
    #[prost(message, repeated, tag = "9")]
    pub(crate) attributes: Vec<KeyValue>,
    #[prost(message, repeated, tag = "11")]
    pub(crate) events: Vec<Event>,
    #[prost(message, optional, tag = "15")]
    pub(crate) status: Option<Status>,
    #[prost(fixed32, tag = "16")]
    pub(crate) flags: u32,
}

#[derive(Clone, PartialEq, Message)]
pub(crate) struct Event {
    #[prost(fixed64, tag = "1")]
    pub(crate) time_unix_nano: u64,
    #[prost(string, tag = "2")]
    pub(crate) name: String,
}

#[derive(Clone, PartialEq, Message)]
pub(crate) struct Status {
    #[prost(string, tag = "2")]
    pub(crate) message: String,
    #[prost(int32, tag = "3")]
    pub(crate) code: i32,
}

#[derive(Clone, PartialEq, Message)]
pub(crate) struct KeyValue {
    #[prost(string, tag = "1")]
    pub(crate) key: String,
    #[prost(message, optional, tag = "2")]
    pub(crate) value: Option<AnyValue>,
}

#[derive(Clone, PartialEq, Message)]
pub(crate) struct AnyValue {
    #[prost(oneof = "Value", tags = "1, 2, 3")]
    pub(crate) value: Option<Value>,
}

#[derive(Clone, PartialEq, Oneof)]
pub(crate) enum Value {
    #[prost(string, tag = "1")]
    Text(String),
    #[prost(bool, tag = "2")]
    Flag(bool),
    #[prost(int64, tag = "3")]
    Number(i64),
}

/// `SPAN_KIND_INTERNAL`.
const KIND_INTERNAL: i32 = 1;
/// `SPAN_KIND_SERVER`.
const KIND_SERVER: i32 = 2;
/// `STATUS_CODE_ERROR`.
const STATUS_ERROR: i32 = 2;
/// Flags of a span: it is sampled, and it is known whether the parent is remote.
const FLAGS: u32 = 0x101;
/// The parent is remote. Also set for calls without a parent.
const FLAG_REMOTE: u32 = 0x200;

/// Creates a request with a batch of spans, grouped by scope.
pub(crate) fn request(identity: &Identity, batch: &[Finished]) -> ExportTraceServiceRequest {
    let scopes = [
        (From::Member, "go.etcd.io/etcd"),
        (From::Calls, "go.opentelemetry.io/contrib/instrumentation/google.golang.org/grpc/otelgrpc"),
    ];
    let of_scope = |(scope, name): (From, &str)| ScopeSpans {
        scope: Some(Scope { name: name.into() }),
        spans: batch.iter().filter(|span| span.scope == scope).map(span).collect(),
    };
    let scope_spans = scopes.into_iter().map(of_scope).filter(|scope| !scope.spans.is_empty()).collect();
    let attributes =
        identity.attributes.iter().map(|(key, text)| pair(key, &Attribute::Text(text.clone()))).collect();
    ExportTraceServiceRequest {
        resource_spans: vec![ResourceSpans { resource: Some(Resource { attributes }), scope_spans }],
    }
}

fn span(finished: &Finished) -> Span {
    let (parent_span_id, remote) = match finished.parent {
        Parent::None => (Vec::new(), FLAG_REMOTE),
        Parent::Remote(id) => (id.to_vec(), FLAG_REMOTE),
        Parent::Local(id) => (id.to_vec(), 0),
    };
    Span {
        trace_id: finished.ids.trace.to_vec(),
        span_id: finished.ids.span.to_vec(),
        parent_span_id,
        name: finished.name.clone(),
        kind: match finished.scope {
            From::Calls => KIND_SERVER,
            From::Member => KIND_INTERNAL,
        },
        start_time_unix_nano: nanos(finished.start),
        end_time_unix_nano: nanos(finished.end),
        attributes: finished.attributes.iter().map(|(key, value)| pair(key, value)).collect(),
        events: finished
            .events
            .iter()
            .map(|(name, time)| Event { time_unix_nano: nanos(*time), name: (*name).into() })
            .collect(),
        status: Some(match &finished.error {
            Some(message) => Status { message: message.clone(), code: STATUS_ERROR },
            None => Status::default(),
        }),
        flags: FLAGS | remote,
    }
}

fn pair(key: &str, value: &Attribute) -> KeyValue {
    let value = match value {
        Attribute::Text(text) => Value::Text(text.clone()),
        Attribute::Number(number) => Value::Number(*number),
        Attribute::Flag(on) => Value::Flag(*on),
    };
    KeyValue { key: key.into(), value: Some(AnyValue { value: Some(value) }) }
}

fn nanos(time: SystemTime) -> u64 {
    let since = time.duration_since(UNIX_EPOCH).unwrap_or_default();
    u64::try_from(since.as_nanos()).unwrap_or(u64::MAX)
}
