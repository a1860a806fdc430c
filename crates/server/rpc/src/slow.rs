//! Logs slow calls with etcd's texts (upstream: server/etcdserver/api/v3rpc/interceptor.go and txn/util.go).

use std::time::{Duration, SystemTime};

use bytes::Bytes;
use prost::{Message, Name};
use proto::{
    etcdserverpb::{RequestOp, ResponseOp, TxnRequest, TxnResponse, request_op, response_op},
    text,
};
use telemetry::{
    log,
    log::{Level, local_timestamp},
    metrics,
};

use crate::method::Method;

/// Longer requests are not kept until the end of their call.
const HELD_BYTES_MAX: usize = 16 << 10;

/// The limits above which a call is logged as slow.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Slow {
    /// `--warning-unary-request-duration`, for calls with one request and one reply.
    pub unary: Duration,
    /// `--warning-apply-duration`, for reads.
    pub read: Duration,
}

impl Default for Slow {
    /// The defaults of the flags.
    fn default() -> Slow {
        Slow { unary: Duration::from_millis(300), read: Duration::from_millis(100) }
    }
}

pub(crate) fn logs_all() -> bool {
    log::enabled(Level::Debug)
}

/// The data about a reply that the log shows.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Reply<'a> {
    /// The encoded reply; empty for a range.
    pub(crate) bytes: &'a [u8],
    /// Its length in bytes.
    pub(crate) len: usize,
    /// `RangeResponse.count`.
    pub(crate) count: i64,
}

/// A request, for the log.
#[derive(Debug)]
pub(crate) enum Asked {
    /// It is decoded only if the call turns out to be slow.
    Later(Bytes),
    /// A long request is summarised immediately, so that its bytes are not kept for the whole call. `None` for a
    /// request that is not shown.
    Already(Option<Box<Summary>>),
}

impl Asked {
    pub(crate) fn new(method: Method, request: Bytes) -> Asked {
        match type_of(method) {
            None => Asked::Already(None),
            Some(_) if request.len() > HELD_BYTES_MAX => {
                Asked::Already(Some(Box::new(Summary::of(method, &request))))
            }
            Some(_) => Asked::Later(request),
        }
    }
}

/// The form in which the log shows a request.
#[derive(Debug, Default)]
pub(crate) struct Summary {
    /// The request without values.
    text: String,
    len: usize,
    /// Whether it is a transaction without writes.
    only_reads: bool,
    /// Number of operations in a transaction, and their size in bytes.
    success: (usize, usize),
    failure: (usize, usize),
}

impl Summary {
    fn of(method: Method, request: &Bytes) -> Summary {
        let text = type_of(method).map_or_else(String::new, |name| text::request(name, request));
        let summary = Summary { text, len: request.len(), ..Summary::default() };
        if method != Method::Txn {
            return summary;
        }
        let txn: TxnRequest = decoded(request.clone());
        let size = |ops: &[RequestOp]| (ops.len(), ops.iter().map(RequestOp::encoded_len).sum());
        Summary {
            only_reads: reads_only(&txn),
            success: size(&txn.success),
            failure: size(&txn.failure),
            ..summary
        }
    }
}

/// The message type of requests that are shown; `None` for other methods.
fn type_of(method: Method) -> Option<&'static str> {
    Some(match method {
        Method::Range => "etcdserverpb.RangeRequest",
        Method::Put => "etcdserverpb.PutRequest",
        Method::DeleteRange => "etcdserverpb.DeleteRangeRequest",
        Method::Txn => "etcdserverpb.TxnRequest",
        _ => return None,
    })
}

fn decoded<M: Message + Name + Default>(bytes: Bytes) -> M {
    // The message was decoded or encoded before, so this cannot fail.
    proto::decode(bytes).unwrap_or_default()
}

/// A slow call with one request and one reply.
#[derive(Debug)]
pub(crate) struct Late {
    slow: Slow,
    method: Method,
    asked: Asked,
    took: Duration,
}

impl Late {
    /// Returns `None` for a fast call. At log level debug, all calls are logged.
    pub(crate) fn new(slow: Slow, method: Method, asked: Asked, took: Duration) -> Option<Late> {
        let late = took > slow.unary.min(slow.read) || logs_all();
        late.then_some(Late { slow, method, asked, took })
    }

    /// Writes the log lines. A failed call has no reply.
    pub(crate) fn write_log(self, remote: &str, reply: Option<Reply<'_>>, error: Option<&str>) {
        let Late { slow, method, asked, took } = self;
        let request = match asked {
            Asked::Later(request) => Summary::of(method, &request),
            Asked::Already(summary) => summary.map_or_else(Summary::default, |summary| *summary),
        };
        Call { method, remote, request, reply, error, took }.write_log(slow);
    }
}

struct Call<'a> {
    method: Method,
    remote: &'a str,
    request: Summary,
    reply: Option<Reply<'a>>,
    error: Option<&'a str>,
    took: Duration,
}

/// `DeleteRangeResponse.deleted`, or `TxnResponse.succeeded`.
#[derive(Clone, Copy, PartialEq, Message)]
struct Outcome {
    #[prost(int64, tag = "2")]
    number: i64,
}

impl Call<'_> {
    fn write_log(&self, slow: Slow) {
        if self.took > slow.read {
            self.log_read(slow);
        }
        if self.took <= slow.unary && !logs_all() {
            return;
        }
        let [request_count, request_size, response_count, response_size] = self.stats();
        let fields = [
            ("start time", local_timestamp(SystemTime::now() - self.took).into()),
            ("time spent", log::duration(self.took).into()),
            ("remote", self.remote.into()),
            ("response type", format!("/{}/{}", self.method.service(), self.method.name()).into()),
            ("request count", request_count.into()),
            ("request size", request_size.into()),
            ("response count", response_count.into()),
            ("response size", response_size.into()),
            ("request content", self.request.text.as_str().into()),
        ];
        let level = if logs_all() { Level::Debug } else { Level::Warn };
        if log::enabled(level) {
            log::write(level, file!(), line!(), "request stats", &fields);
        }
    }

    /// The count and size of the request, then of the reply, as etcd logs them; -1 for missing values.
    fn stats(&self) -> [i64; 4] {
        let size = self.reply.map_or(0, |reply| reply.len);
        let (asked, found) = match self.method {
            Method::Range => ((0, self.request.len), self.reply.map_or(0, |reply| reply.count)),
            Method::Put => ((1, self.request.len), 0),
            Method::DeleteRange => ((0, self.request.len), self.outcome()),
            // For a transaction, only the executed branch counts.
            Method::Txn if self.reply.is_none() => ((0, 0), 0),
            Method::Txn if self.outcome() == 0 => (self.request.failure, 0),
            Method::Txn => (self.request.success, 0),
            _ => return [-1; 4],
        };
        [asked.0 as i64, asked.1 as i64, found, size as i64]
    }

    fn outcome(&self) -> i64 {
        let reply = self.reply.and_then(|reply| Outcome::decode(reply.bytes).ok());
        reply.map_or(0, |outcome| outcome.number)
    }

    /// Logs a slow read in the same way as an entry that was applied slowly.
    fn log_read(&self, slow: Slow) {
        let size = self.reply.map_or(0, |reply| reply.len);
        let (prefix, response) = match self.method {
            Method::Range => {
                let count = self.reply.map_or(0, |reply| reply.count);
                ("read-only range ", format!("range_response_count:{count} size:{size}"))
            }
            Method::Txn if self.request.only_reads => {
                let counts = self.counts().join(" ");
                ("read-only txn ", format!("responses:<{counts}> size:{size}"))
            }
            _ => return,
        };
        metrics().server_slow_apply_total.inc();
        let response = if self.reply.is_some() { response } else { String::new() };
        log!(Warn, "apply request took too long",
            "took" => log::duration(self.took),
            "expected-duration" => log::duration(slow.read),
            "prefix" => prefix,
            "request" => self.request.text.as_str(),
            "response" => response,
            "error" => self.error);
    }

    /// The number of pairs that each range of a transaction has returned.
    fn counts(&self) -> Vec<String> {
        let reply = self.reply.map_or(&[][..], |reply| reply.bytes);
        let reply: TxnResponse = decoded(Bytes::copy_from_slice(reply));
        let count = |op: &ResponseOp| match &op.response {
            Some(response_op::Response::ResponseRange(range)) => {
                Some(format!("range_response_count:{}", range.kvs.len()))
            }
            _ => None,
        };
        reply.responses.iter().filter_map(count).collect()
    }
}

/// Whether a transaction has only ranges, so that it is not written to the log.
pub(crate) fn reads_only(request: &TxnRequest) -> bool {
    let reads = |op: &RequestOp| match &op.request {
        Some(request_op::Request::RequestRange(_)) => true,
        Some(request_op::Request::RequestTxn(inner)) => reads_only(inner),
        _ => false,
    };
    request.success.iter().chain(&request.failure).all(reads)
}

#[cfg(test)]
mod tests {
    use proto::etcdserverpb::PutRequest;

    use super::*;

    #[test]
    fn long_requests_are_not_kept() {
        let put = |len| PutRequest { key: "k".into(), value: vec![0; len].into(), ..Default::default() };
        let asked = |len| Asked::new(Method::Put, put(len).encode_to_vec().into());
        assert!(matches!(asked(100), Asked::Later(_)));
        let Asked::Already(Some(summary)) = asked(1 << 20) else { panic!("it is kept") };
        assert_eq!(summary.text, "key:\"k\" value_size:1048576 ");
        assert!(matches!(
            Asked::new(Method::Authenticate, Bytes::from_static(b"secret")),
            Asked::Already(None)
        ));
    }
}
