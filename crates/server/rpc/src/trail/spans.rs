//! The spans of a call, with etcd's names and attributes: one for the gRPC call, and within it one for the
//! member's work on each request.

use std::{collections::VecDeque, sync::Arc, time::SystemTime};

use bytes::Bytes;
use prost::{Message, Name};
use proto::etcdserverpb::{
    CompactionRequest, DeleteRangeRequest, LeaseGrantRequest, LeaseKeepAliveRequest, LeaseRevokeRequest,
    PutRequest, RangeRequest, RequestOp, TxnRequest, WatchRequest, request_op::Request,
    watch_request::RequestUnion,
};
use telemetry::span::{Attribute, Parent, Scope, Span, SpanIds, Tracer, within};

use crate::{errors::Code, method::Method, origin::Origin, slow::reads_only};

/// Maximum number of open spans of a stream; further ones are omitted.
const OPEN_MAX: usize = 1024;
/// Maximum length of a key in an attribute, in bytes.
const KEY_BYTES_MAX: usize = 1024;

type Attributes = Vec<(&'static str, Attribute)>;

/// The spans of one call.
#[derive(Debug)]
pub(super) struct Trace {
    tracer: Arc<Tracer>,
    method: Method,
    ids: SpanIds,
    parent: Parent,
    start: SystemTime,
    /// The local address of the connection, if known.
    local: String,
    /// The member's work in progress, oldest first.
    open: VecDeque<Work>,
}

/// The member's work on one request.
#[derive(Debug)]
struct Work {
    name: &'static str,
    start: SystemTime,
    attributes: Attributes,
    /// Whether the request is written to the log.
    proposes: bool,
}

impl Trace {
    /// Returns `None` when the call is not traced.
    pub(super) fn begin(tracer: &Arc<Tracer>, method: Method, origin: &Origin<'_>) -> Option<Trace> {
        let (ids, parent) = tracer.follow(origin.traceparent)?;
        Some(Trace {
            tracer: Arc::clone(tracer),
            method,
            ids,
            parent,
            start: SystemTime::now(),
            local: origin.local.to_owned(),
            open: VecDeque::new(),
        })
    }

    pub(super) fn asked(&mut self, request: &[u8]) {
        if self.open.len() < OPEN_MAX
            && let Some((name, proposes, attributes)) =
                describe(self.method, &Bytes::copy_from_slice(request))
        {
            self.open.push_back(Work { name, start: SystemTime::now(), attributes, proposes });
        }
    }

    /// Ends the span of the answered request. The span of a watch or of a chunked range ends with its stream.
    pub(super) fn answered(&mut self) {
        if !matches!(self.method, Method::Watch | Method::RangeStream)
            && let Some(work) = self.open.pop_front()
        {
            self.finish(work, true);
        }
    }

    fn finish(&self, work: Work, answered: bool) {
        let (ids, parent) = within(self.ids);
        let end = SystemTime::now();
        let proposed = work.proposes.then_some(("Send raft proposal", work.start));
        let applied = (work.proposes && answered).then_some(("Receive raft result", end));
        self.tracer.finish(Span {
            scope: Scope::Member,
            ids,
            parent,
            name: work.name.into(),
            start: work.start,
            end,
            attributes: work.attributes,
            events: proposed.into_iter().chain(applied).collect(),
            error: None,
        });
    }

    pub(super) fn ended(mut self, code: Code, error: Option<&str>) {
        while let Some(work) = self.open.pop_front() {
            self.finish(work, false);
        }
        let name = format!("{}/{}", self.method.service(), self.method.name());
        let mut attributes: Attributes =
            vec![("rpc.method", text(name.as_bytes())), ("rpc.system.name", text(b"grpc"))];
        if let Some((host, port)) = self.local.rsplit_once(':') {
            attributes.push(("server.address", text(host.trim_matches(['[', ']']).as_bytes())));
            attributes.push(("server.port", Attribute::Number(port.parse().unwrap_or_default())));
        }
        attributes.push(("rpc.response.status_code", text(code_name(code).as_bytes())));
        let error = is_fault(code).then(|| error.unwrap_or_default().to_owned());
        self.tracer.finish(Span {
            scope: Scope::Calls,
            ids: self.ids,
            parent: self.parent,
            name,
            start: self.start,
            end: SystemTime::now(),
            attributes,
            events: Vec::new(),
            error,
        });
    }
}

/// Whether a code means that the server has failed, not the caller.
fn is_fault(code: Code) -> bool {
    matches!(
        code,
        Code::Unknown
            | Code::DeadlineExceeded
            | Code::Unimplemented
            | Code::Internal
            | Code::Unavailable
            | Code::DataLoss
    )
}

/// The name of a code in gRPC's specification, such as `DEADLINE_EXCEEDED`.
fn code_name(code: Code) -> String {
    // Go spells this code differently.
    if code == Code::Canceled {
        return "CANCELLED".into();
    }
    let mut name = String::new();
    for letter in code.name().chars() {
        if letter.is_uppercase() && !name.is_empty() && code != Code::Ok {
            name.push('_');
        }
        name.push(letter.to_ascii_uppercase());
    }
    name
}

fn text(bytes: &[u8]) -> Attribute {
    Attribute::Text(String::from_utf8_lossy(&bytes[..bytes.len().min(KEY_BYTES_MAX)]).into_owned())
}

fn decoded<M: Message + Name + Default>(request: &Bytes) -> M {
    // A malformed request ends the call, and needs no attributes.
    proto::decode(request.clone()).unwrap_or_default()
}

/// Name and attributes of the member's work on a request, and whether the request is written to the log.
fn describe(method: Method, request: &Bytes) -> Option<(&'static str, bool, Attributes)> {
    use Attribute::{Flag, Number};
    Some(match method {
        Method::Range | Method::RangeStream => {
            let range: RangeRequest = decoded(request);
            let mut attributes = vec![
                ("range_begin", text(&range.key)),
                ("range_end", text(&range.range_end)),
                ("rev", Number(range.revision)),
                ("limit", Number(range.limit)),
                ("count_only", Flag(range.count_only)),
            ];
            if method == Method::RangeStream {
                return Some(("range_streaming", false, attributes));
            }
            attributes.push(("keys_only", Flag(range.keys_only)));
            ("range", false, attributes)
        }
        Method::Put => ("put", true, vec![("key", text(&decoded::<PutRequest>(request).key))]),
        Method::DeleteRange => {
            let range: DeleteRangeRequest = decoded(request);
            let attributes = vec![("range_begin", text(&range.key)), ("range_end", text(&range.range_end))];
            ("delete_range", true, attributes)
        }
        Method::Txn => {
            let txn: TxnRequest = decoded(request);
            ("txn", !reads_only(&txn), describe_txn(&txn))
        }
        Method::Compact => {
            let compaction: CompactionRequest = decoded(request);
            let attributes =
                vec![("is_physical", Flag(compaction.physical)), ("rev", Number(compaction.revision))];
            ("compact", true, attributes)
        }
        Method::LeaseGrant => {
            let lease: LeaseGrantRequest = decoded(request);
            ("lease_grant", true, vec![("id", Number(lease.id)), ("ttl", Number(lease.ttl))])
        }
        Method::LeaseRevoke => {
            ("lease_revoke", true, vec![("id", Number(decoded::<LeaseRevokeRequest>(request).id))])
        }
        Method::LeaseKeepAlive => {
            ("lease_renew", false, vec![("id", Number(decoded::<LeaseKeepAliveRequest>(request).id))])
        }
        Method::Watch => {
            let Some(RequestUnion::CreateRequest(watch)) = decoded::<WatchRequest>(request).request_union
            else {
                return None;
            };
            let attributes = vec![
                ("key", text(&watch.key)),
                ("range_end", text(&watch.range_end)),
                ("start_rev", Number(watch.start_revision)),
                ("progress_notify", Flag(watch.progress_notify)),
                ("prev_kv", Flag(watch.prev_kv)),
                ("fragment", Flag(watch.fragment)),
            ];
            ("watch", false, attributes)
        }
        _ => return None,
    })
}

fn describe_txn(txn: &TxnRequest) -> Attributes {
    use Attribute::{Flag, Number};
    let key = |op: &RequestOp| match &op.request {
        Some(Request::RequestPut(put)) => put.key.clone(),
        Some(Request::RequestRange(range)) => range.key.clone(),
        Some(Request::RequestDeleteRange(range)) => range.key.clone(),
        Some(Request::RequestTxn(_)) | None => Bytes::new(),
    };
    let kind = txn.success.iter().find_map(|op| match op.request.as_ref()? {
        Request::RequestPut(_) => Some("put"),
        Request::RequestRange(_) => Some("range"),
        Request::RequestDeleteRange(_) => Some("delete_range"),
        Request::RequestTxn(_) => Some("txn"),
    });
    let lease = txn.success.iter().find_map(|op| match &op.request {
        Some(Request::RequestPut(put)) => Some(put.lease),
        _ => None,
    });
    let number = |len: usize| Number(i64::try_from(len).unwrap_or(i64::MAX));
    vec![
        ("compare_first_key", first(txn.compare.iter().map(|compare| compare.key.clone()))),
        ("success_first_key", first(txn.success.iter().map(key))),
        ("success_first_type", text(kind.unwrap_or_default().as_bytes())),
        ("success_first_lease", Number(lease.unwrap_or(-1))),
        ("compare_len", number(txn.compare.len())),
        ("success_len", number(txn.success.len())),
        ("failure_len", number(txn.failure.len())),
        ("read_only", Flag(reads_only(txn))),
    ]
}

/// The first key that is not empty.
fn first(mut keys: impl Iterator<Item = Bytes>) -> Attribute {
    text(&keys.find(|key| !key.is_empty()).unwrap_or_default())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn codes_have_the_names_of_the_specification() {
        for (code, name) in [
            (Code::Ok, "OK"),
            (Code::Canceled, "CANCELLED"),
            (Code::DeadlineExceeded, "DEADLINE_EXCEEDED"),
            (Code::DataLoss, "DATA_LOSS"),
        ] {
            assert_eq!(code_name(code), name);
        }
    }

    #[test]
    fn the_span_of_a_put_belongs_to_that_of_its_call() {
        let (tracer, finished) = Tracer::new(1_000_000);
        let put = PutRequest { key: "k".into(), ..Default::default() };
        let origin = Origin {
            remote: "[::1]:7".into(),
            local: "[::1]:2379",
            common_name: None,
            gateway: false,
            traceparent: None,
            open_requests: 1,
        };
        let mut trace = Trace::begin(&Arc::new(tracer), Method::Put, &origin).unwrap();
        trace.asked(&put.encode_to_vec());
        trace.answered();
        trace.ended(Code::Ok, None);
        let spans: Vec<Span> = finished.iter().collect();
        let [inner, outer] = &spans[..] else { panic!("{spans:?}") };
        assert_eq!((inner.name.as_str(), outer.name.as_str()), ("put", "etcdserverpb.KV/Put"));
        assert_eq!(inner.parent, Parent::Local(outer.ids.span));
        assert_eq!(inner.events.len(), 2);
        for (name, value) in [
            ("server.address", Attribute::Text("::1".into())),
            ("server.port", Attribute::Number(2379)),
            ("rpc.response.status_code", Attribute::Text("OK".into())),
        ] {
            assert!(outer.attributes.contains(&(name, value.clone())), "{name}: {outer:?}");
        }
    }
}
