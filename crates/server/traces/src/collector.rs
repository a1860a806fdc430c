//! The gRPC call to a collector. It uses HTTP/2 directly, because the decision to retry needs the `details`
//! field of the gRPC status. etcd never sends that field, so our client library drops it.

use std::{fmt::Display, time::Duration};

use base64::{Engine, engine::general_purpose::STANDARD_NO_PAD};
use bytes::Bytes;
use h2::client::SendRequest;
use http::{HeaderMap, HeaderValue, Request};
use mainstay_client::{
    Tls,
    raw::{Endpoint, Unconnected, connect, frame},
};
use prost::Message;
use tokio::{task::JoinSet, time::timeout};

use crate::otlp::{ExportTraceServiceRequest, ExportTraceServiceResponse};

const METHOD: &str = "/opentelemetry.proto.collector.trace.v1.TraceService/Export";
/// Maximum size of a reply, which has only a count and a text.
const REPLY_BYTES_MAX: usize = 1 << 20;
/// Size of the flag and the length before a gRPC message.
const PREFIX: usize = 5;

// Codes of gRPC.
const UNKNOWN: u32 = 2;
const DEADLINE_EXCEEDED: u32 = 4;
const RESOURCE_EXHAUSTED: u32 = 8;
const UNAVAILABLE: u32 = 14;

/// Why a batch was not accepted.
#[derive(Debug)]
pub(crate) struct Refusal {
    code: u32,
    pub(crate) message: String,
    /// The delay that the collector asks for, if it asks for a retry.
    delay: Option<Duration>,
}

impl Refusal {
    fn new(code: u32, message: impl Display) -> Refusal {
        Refusal { code, message: message.to_string(), delay: None }
    }

    fn broken(reason: impl Display) -> Refusal {
        Refusal::new(UNAVAILABLE, reason)
    }

    /// The time before the next attempt, at least `pause`; `None` if the batch must not be sent again.
    pub(crate) fn wait(&self, pause: Duration) -> Option<Duration> {
        match self.code {
            // The batch itself may be too large.
            RESOURCE_EXHAUSTED => self.delay.map(|delay| delay.max(pause)),
            // The other retryable codes in OTLP: cancelled, aborted, out of range, data loss.
            DEADLINE_EXCEEDED | UNAVAILABLE | 1 | 10 | 11 | 15 => {
                Some(self.delay.unwrap_or_default().max(pause))
            }
            _ => None,
        }
    }
}

/// A collector, and the connection to it.
pub(crate) struct Collector {
    endpoint: Endpoint,
    /// Each request has the same.
    head: Request<()>,
    /// The task drives the connection, and is aborted when the `JoinSet` is dropped.
    connection: Option<(SendRequest<Bytes>, JoinSet<()>)>,
}

impl Collector {
    /// Does not connect yet. `address` is a target of gRPC; `None` if it is invalid, or names a server for DNS.
    pub(crate) fn new(address: &str, headers: HeaderMap) -> Option<Collector> {
        let (endpoint, authority) = if address.starts_with("unix:") {
            (Endpoint::parse(address, false).ok()?, "localhost")
        } else {
            let host = ["dns:///", "passthrough:///"].iter().find_map(|scheme| address.strip_prefix(scheme));
            let host = Some(host.unwrap_or(address)).filter(|host| !host.contains('/'))?;
            (Endpoint::parse(&format!("http://{host}"), false).ok()?, host)
        };
        let mut head = Request::post(format!("http://{authority}{METHOD}")).body(()).ok()?;
        *head.headers_mut() = headers;
        head.headers_mut().insert("content-type", HeaderValue::from_static("application/grpc"));
        head.headers_mut().insert("te", HeaderValue::from_static("trailers"));
        Some(Collector { endpoint, head, connection: None })
    }

    /// Sends a batch within `time`.
    pub(crate) async fn export(
        &mut self,
        request: &ExportTraceServiceRequest,
        time: Duration,
    ) -> Result<ExportTraceServiceResponse, Refusal> {
        let message = frame(request.encoded_len(), |buffer| _ = request.encode(buffer));
        let attempts = async {
            // The collector may have closed an idle connection. Resending is safe, because it recognizes
            // duplicate spans by their ids.
            if let Some((sender, task)) = self.connection.take()
                && let Ok(reply) = call(sender.clone(), self.head.clone(), message.clone()).await
            {
                self.connection = Some((sender, task));
                return reply;
            }
            let stream = connect(&self.endpoint, &Tls::default(), b"h2", time)
                .await
                .map_err(|(Unconnected::Tls(reason) | Unconnected::Gone(reason))| Refusal::broken(reason))?;
            let (sender, connection) = h2::client::handshake(stream).await.map_err(Refusal::broken)?;
            let mut task = JoinSet::new();
            // The call reports errors of the connection.
            task.spawn(async { drop(connection.await) });
            let reply = call(sender.clone(), self.head.clone(), message).await?;
            self.connection = Some((sender, task));
            reply
        };
        timeout(time, attempts)
            .await
            .unwrap_or_else(|_| Err(Refusal::new(DEADLINE_EXCEEDED, "no answer in time")))
    }
}

/// Makes one call. The outer error is a connection error.
async fn call(
    sender: SendRequest<Bytes>,
    head: Request<()>,
    message: Bytes,
) -> Result<Result<ExportTraceServiceResponse, Refusal>, Refusal> {
    let mut sender = sender.ready().await.map_err(Refusal::broken)?;
    let (response, mut request) = sender.send_request(head, false).map_err(Refusal::broken)?;
    request.send_data(message, true).map_err(Refusal::broken)?;
    let (head, mut body) = response.await.map_err(Refusal::broken)?.into_parts();
    if !head.status.is_success() {
        let is_busy = matches!(head.status.as_u16(), 429 | 502..=504);
        let code = if is_busy { UNAVAILABLE } else { UNKNOWN };
        return Ok(Err(Refusal::new(code, format!("the server answers {}", head.status))));
    }
    if head.headers.contains_key("grpc-status") {
        return Ok(status(&head.headers).map(|()| ExportTraceServiceResponse::default()));
    }
    let mut reply = Vec::new();
    while let Some(part) = body.data().await.transpose().map_err(Refusal::broken)? {
        if reply.len() + part.len() > REPLY_BYTES_MAX {
            return Ok(Err(Refusal::new(UNKNOWN, "the reply is too large")));
        }
        body.flow_control().release_capacity(part.len()).map_err(Refusal::broken)?;
        reply.extend_from_slice(&part);
    }
    let trailers = body.trailers().await.map_err(Refusal::broken)?.unwrap_or_default();
    let reply = ExportTraceServiceResponse::decode(reply.get(PREFIX..).unwrap_or_default());
    Ok(status(&trailers).map(|()| reply.unwrap_or_default()))
}

/// The outcome of a call, according to its trailers.
fn status(trailers: &HeaderMap) -> Result<(), Refusal> {
    let value = |name| trailers.get(name).map_or(&b""[..], HeaderValue::as_bytes);
    match String::from_utf8_lossy(value("grpc-status")).parse() {
        Ok(0) => Ok(()),
        Ok(code) => Err(Refusal {
            code,
            message: percent_encoding::percent_decode(value("grpc-message")).decode_utf8_lossy().into_owned(),
            delay: delay(value("grpc-status-details-bin")),
        }),
        Err(_) => Err(Refusal::new(UNKNOWN, "the server does not speak gRPC")),
    }
}

/// The delay in the `RetryInfo` of a status, which is in base64 with or without padding.
fn delay(details: &[u8]) -> Option<Duration> {
    let details = STANDARD_NO_PAD.decode(details.split(|byte| *byte == b'=').next()?).ok()?;
    let details = Status::decode(&*details).ok()?.details;
    let info = details.iter().find(|detail| detail.type_url.ends_with("/google.rpc.RetryInfo"))?;
    let Span { seconds, nanos } = RetryInfo::decode(&*info.value).ok()?.retry_delay.unwrap_or_default();
    let nanos = Duration::from_nanos(u64::try_from(nanos).unwrap_or(0));
    Some(Duration::from_secs(u64::try_from(seconds).unwrap_or(0)) + nanos)
}

/// `google.rpc.Status`
#[derive(Message)]
struct Status {
    #[prost(message, repeated, tag = "3")]
    details: Vec<Any>,
}

/// `google.protobuf.Any`
#[derive(Message)]
struct Any {
    #[prost(string, tag = "1")]
    type_url: String,
    #[prost(bytes = "vec", tag = "2")]
    value: Vec<u8>,
}

/// `google.rpc.RetryInfo`
#[derive(Message)]
struct RetryInfo {
    #[prost(message, optional, tag = "1")]
    retry_delay: Option<Span>,
}

/// `google.protobuf.Duration`
#[derive(Message)]
struct Span {
    #[prost(int64, tag = "1")]
    seconds: i64,
    #[prost(int32, tag = "2")]
    nanos: i32,
}

#[cfg(test)]
mod tests {
    use tokio::net::TcpListener;

    use super::*;

    /// A status with the code 8 and a `RetryInfo` of 7.5 seconds, as Go's library encodes it.
    const RETRY: &str = "CAgaNgoodHlwZS5nb29nbGVhcGlzLmNvbS9nb29nbGUucnBjLlJldHJ5SW5mbxIKCggIBxCAyrXuAQ";

    #[test]
    fn addresses_are_targets_of_grpc() {
        let reached = |address| {
            let endpoint = Collector::new(address, HeaderMap::new())?.endpoint;
            Some(endpoint.socket.map_or(endpoint.authority, |path| path.display().to_string()))
        };
        for address in ["otel:4317", "dns:///otel:4317", "passthrough:///otel:4317"] {
            assert_eq!(reached(address).as_deref(), Some("otel:4317"));
        }
        for address in ["unix:/run/otel", "unix:///run/otel"] {
            assert_eq!(reached(address).as_deref(), Some("/run/otel"));
        }
        for address in ["otel", "dns://resolver:53/otel:4317", "http://otel:4317", "unix:"] {
            assert_eq!(reached(address), None, "{address}");
        }
    }

    #[tokio::test]
    async fn retries_follow_the_status_of_the_collector() {
        let seconds = |seconds| Some(Duration::from_secs_f64(seconds));
        let cases = [
            ("8", "", None),
            ("8", RETRY, seconds(7.5)),
            ("8", "damaged!", None),
            ("14", "", seconds(5.0)),
            ("14", RETRY, seconds(7.5)),
            ("3", RETRY, None),
        ];
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let mut collector =
            Collector::new(&listener.local_addr().unwrap().to_string(), HeaderMap::new()).unwrap();
        tokio::spawn(async move {
            // Each connection serves two calls, and breaks with the third.
            for pair in cases.chunks(2) {
                let mut connection = h2::server::handshake(listener.accept().await.unwrap().0).await.unwrap();
                let mut open = Vec::new();
                for (code, details, _) in pair {
                    let (request, mut respond) = connection.accept().await.unwrap().unwrap();
                    let head = http::Response::builder()
                        .header("grpc-status", *code)
                        .header("grpc-message", "too%20much");
                    respond
                        .send_response(
                            head.header("grpc-status-details-bin", *details).body(()).unwrap(),
                            true,
                        )
                        .unwrap();
                    open.push(request);
                }
                drop(connection.accept().await);
            }
        });
        for (code, details, wait) in cases {
            let sent = collector.export(&ExportTraceServiceRequest::default(), Duration::from_secs(60)).await;
            let refusal = sent.unwrap_err();
            assert_eq!(
                (refusal.wait(Duration::from_secs(5)), &*refusal.message),
                (wait, "too much"),
                "{code} {details}"
            );
        }
    }
}
