//! Parses the headers of a gRPC call (upstream: grpc-go internal/transport/http2_server.go, operateHeaders).

use std::time::Duration;

use http::{HeaderMap, HeaderValue, Method as HttpMethod, StatusCode, header::HOST, request::Parts};

use http2::hpack::TIMEOUT;

use crate::{
    message::Encoding,
    status::{Code, Status},
    timeout,
};

/// The headers that all services use.
#[derive(Clone, Debug, Default)]
pub struct Head {
    /// How long the client waits for the end of the call.
    pub timeout: Option<Duration>,
    /// The compression of the client's messages.
    pub encoding: Option<Encoding>,
    /// The content type of replies, with the subtype of the request; `None` when there is no subtype.
    pub content_type: Option<HeaderValue>,
}

/// The answer to a request that is not a valid gRPC call.
#[derive(Debug, PartialEq, Eq)]
pub struct NotGrpc {
    /// The HTTP status of the answer.
    pub http: StatusCode,
    /// The gRPC status of the answer.
    pub status: Status,
    /// Like [`Head::content_type`].
    pub content_type: Option<HeaderValue>,
}

/// The content type of gRPC. A subtype may follow it.
const GRPC: &[u8] = b"application/grpc";

/// The subtype in a content type of gRPC, which may be empty; `None` for other content types.
fn subtype(content_type: &[u8]) -> Option<&[u8]> {
    match content_type.strip_prefix(GRPC)? {
        [] => Some(&[]),
        [b'+' | b';', subtype @ ..] => Some(subtype),
        _ => None,
    }
}

/// The content type of replies to requests with this subtype.
fn reply_type(subtype: &[u8]) -> Option<HeaderValue> {
    match subtype {
        [] => None,
        _ => HeaderValue::from_bytes(&[GRPC, b"+", subtype].concat()).ok(),
    }
}

/// Memory of a header besides its name and value, in bytes.
const HEADER_BYTES: usize = 128;

/// About how much memory the headers of a request occupy, in bytes. Many short headers take much more memory
/// than their text.
pub(crate) fn memory(parts: &Parts) -> usize {
    let headers = parts.headers.iter().map(|(name, value)| HEADER_BYTES + name.as_str().len() + value.len());
    parts.uri.path_and_query().map_or(0, |path| path.as_str().len()) + headers.sum::<usize>()
}

/// Parses the timeout of a request, which is passed separately from its other headers.
///
/// # Errors
/// Returns the error response if the request is not a valid call.
pub fn timeout(parts: &Parts, value: Option<&HeaderValue>) -> Result<Option<Duration>, NotGrpc> {
    let Some(value) = value else { return Ok(None) };
    if let Ok(timeout) = timeout::parse(&String::from_utf8_lossy(value.as_bytes())) {
        return Ok(Some(timeout));
    }
    // Errors in other headers may take precedence.
    let mut parts = parts.clone();
    parts.headers.insert(TIMEOUT, value.clone());
    parse(&parts).map(|head| head.timeout)
}

/// Parses the headers in one pass.
///
/// # Errors
/// Returns the error response if the request is not a valid call.
pub fn parse(parts: &Parts) -> Result<Head, NotGrpc> {
    let mut head = Head::default();
    let mut content_type: &[u8] = b"";
    let mut malformed = None;
    let mut asked_encoding: &[u8] = b"";
    for (name, value) in &parts.headers {
        let bytes = value.as_bytes();
        match name.as_str() {
            "content-type" => content_type = bytes,
            TIMEOUT => match timeout::parse(&String::from_utf8_lossy(bytes)) {
                Ok(timeout) => head.timeout = Some(timeout),
                Err(text) => malformed = Some(format!("malformed grpc-timeout: {text}")),
            },
            "grpc-encoding" => asked_encoding = bytes,
            _ => {}
        }
    }
    let subtype = subtype(content_type);
    let reply_type = subtype.and_then(reply_type);
    let refused = |http, code, text| {
        let content_type = reply_type.clone();
        Err(NotGrpc { http, status: Status::new(code, text), content_type })
    };
    if subtype.is_none() {
        let text = format!("invalid gRPC request content-type {:?}", String::from_utf8_lossy(content_type));
        return refused(StatusCode::UNSUPPORTED_MEDIA_TYPE, Code::InvalidArgument, text);
    }
    if let Some(text) = malformed {
        return refused(StatusCode::BAD_REQUEST, Code::Internal, text);
    }
    if !parts.headers.contains_key(HOST) {
        let text = "no host or :authority header present".to_owned();
        return refused(StatusCode::BAD_REQUEST, Code::Internal, text);
    }
    if parts.method != HttpMethod::POST {
        let method = parts.method.as_str();
        let text = format!("Received a HEADERS frame with :method {method:?} which should be POST");
        return refused(StatusCode::METHOD_NOT_ALLOWED, Code::Internal, text);
    }
    head.encoding = match asked_encoding {
        b"" => None,
        b"identity" => Some(Encoding::Identity),
        b"gzip" => Some(Encoding::Gzip),
        other => {
            let name = String::from_utf8_lossy(other);
            let text = format!("grpc: Decompressor is not installed for grpc-encoding {name:?}");
            return refused(StatusCode::OK, Code::Unimplemented, text);
        }
    };
    head.content_type = reply_type;
    Ok(head)
}

/// Whether an HTTP/2 request is meant for a gRPC method rather than a web page.
pub fn wants_grpc(headers: &HeaderMap) -> bool {
    // As in etcd, `application/grpc` may appear anywhere in the value.
    headers
        .get(http::header::CONTENT_TYPE)
        .is_some_and(|value| value.as_bytes().windows(16).any(|window| window == b"application/grpc"))
}

#[cfg(test)]
mod tests {
    use http::Request;

    use super::*;

    fn parts(headers: &[(&str, &[u8])]) -> Parts {
        let mut builder = Request::post("/a.B/C").header("host", "h");
        for (name, value) in headers {
            builder = builder.header(*name, *value);
        }
        builder.body(()).unwrap().into_parts().0
    }

    #[test]
    fn common_headers_are_parsed() {
        let head = parse(&parts(&[
            ("content-type", b"application/grpc+proto"),
            ("grpc-timeout", b"5S"),
            ("grpc-encoding", b"gzip"),
        ]))
        .unwrap();
        assert_eq!(head.timeout, Some(Duration::from_secs(5)));
        assert_eq!(head.encoding, Some(Encoding::Gzip));
        assert_eq!(head.content_type.unwrap(), "application/grpc+proto");
    }

    #[test]
    fn replies_have_the_subtype_of_requests() {
        let reply = |kind: &'static [u8]| parse(&parts(&[("content-type", kind)])).unwrap().content_type;
        for plain in [&b"application/grpc"[..], b"application/grpc+", b"application/grpc;"] {
            assert_eq!(reply(plain), None);
        }
        assert_eq!(reply(b"application/grpc+json").unwrap(), "application/grpc+json");
        assert_eq!(reply(b"application/grpc;x=y").unwrap(), "application/grpc+x=y");
        let kind: (&str, &[u8]) = ("content-type", b"application/grpc+proto");
        let soon = HeaderValue::from_static("soon");
        assert_eq!(
            timeout(&parts(&[kind]), Some(&soon)),
            parse(&parts(&[kind, ("grpc-timeout", b"soon")])).map(|_| None)
        );
        let refused = parse(&parts(&[kind, ("grpc-timeout", b"soon")])).unwrap_err();
        assert_eq!(refused.content_type.unwrap(), "application/grpc+proto");
    }

    #[test]
    fn refusals() {
        let refused = |headers: &[(&str, &[u8])]| {
            let NotGrpc { http, status, .. } = parse(&parts(headers)).unwrap_err();
            (http.as_u16(), status.code, status.message.into_owned())
        };
        let grpc: (&str, &[u8]) = ("content-type", b"application/grpc");
        assert_eq!(
            refused(&[("content-type", b"application/grpcweb")]),
            (415, Code::InvalidArgument, "invalid gRPC request content-type \"application/grpcweb\"".into())
        );
        let mut nowhere = parts(&[grpc]);
        nowhere.headers.remove("host");
        let refusal = parse(&nowhere).unwrap_err();
        assert_eq!((refusal.http.as_u16(), refusal.status.code), (400, Code::Internal));
        assert_eq!(refusal.status.message, "no host or :authority header present");
        assert_eq!(refused(&[]).0, 415);
        assert_eq!(refused(&[("grpc-encoding", b"snappy")]).0, 415);
        assert_eq!(refused(&[grpc, ("grpc-timeout", b"soon")]).0, 400);
        assert_eq!(
            refused(&[grpc, ("grpc-encoding", b"snappy")]),
            (
                200,
                Code::Unimplemented,
                "grpc: Decompressor is not installed for grpc-encoding \"snappy\"".into()
            )
        );
    }
}
