//! Parses the metadata that etcd's services use (upstream: server/auth/store.go,
//! server/etcdserver/api/v3rpc/interceptor.go).

use std::time::Duration;

use http::{HeaderValue, request::Parts};
use serve::{head::NotGrpc, message::Encoding};

/// The metadata of a call that etcd's services use.
#[derive(Clone, Debug, Default)]
pub(crate) struct Head {
    pub(crate) timeout: Option<Duration>,
    pub(crate) encoding: Option<Encoding>,
    /// From the header `token`, or otherwise `authorization`, without `Bearer `.
    pub(crate) token: Option<String>,
    /// `hasleader: true`: the call must fail when there is no leader.
    pub(crate) needs_leader: bool,
    /// `hasleader: recent`: see [`node::Caller::fails_fast`]. Not in etcd.
    pub(crate) fails_fast: bool,
    /// `watch-gather-ms`: the interval at which a watch stream receives its events. Not in etcd.
    pub(crate) gather: Option<Duration>,
    /// The client's API version, as received; `None` when absent.
    pub(crate) api_version: Option<HeaderValue>,
    /// The content type of replies, with the subtype of the request; `None` for the default.
    pub(crate) content_type: Option<HeaderValue>,
    /// Whether the call came through etcd's JSON gateway. Then a client certificate does not identify the
    /// user.
    pub(crate) from_gateway: bool,
}

/// Reads the headers.
///
/// # Errors
/// Returns the error response if the headers are invalid.
pub(crate) fn parse(parts: &Parts) -> Result<Head, NotGrpc> {
    let serve::head::Head { timeout, encoding, content_type } = serve::head::parse(parts)?;
    let mut head = Head { timeout, encoding, content_type, ..Head::default() };
    let mut authorization = None;
    for (name, value) in &parts.headers {
        let bytes = value.as_bytes();
        match name.as_str() {
            "token" if head.token.is_none() => head.token = Some(token(bytes)),
            "authorization" if authorization.is_none() => authorization = Some(bytes),
            "hasleader" if bytes == b"recent" => head.fails_fast = true,
            "hasleader" => head.needs_leader |= bytes == b"true",
            "watch-gather-ms" => head.gather = milliseconds(bytes),
            "client-api-version" if head.api_version.is_none() => head.api_version = Some(value.clone()),
            "grpcgateway-accept" => head.from_gateway = true,
            _ => {}
        }
    }
    if head.token.is_none() {
        head.token = authorization.map(token);
    }
    Ok(head)
}

/// The token in a header.
pub(crate) fn token(value: &[u8]) -> String {
    String::from_utf8_lossy(value.strip_prefix(b"Bearer ").unwrap_or(value)).into_owned()
}

fn milliseconds(value: &[u8]) -> Option<Duration> {
    std::str::from_utf8(value).ok()?.parse().ok().map(Duration::from_millis)
}

#[cfg(test)]
mod tests {
    use http::Request;

    use super::*;

    fn head(headers: &[(&str, &str)]) -> Head {
        let mut builder = Request::post("/etcdserverpb.KV/Put")
            .header("host", "h")
            .header("content-type", "application/grpc");
        for (name, value) in headers {
            builder = builder.header(*name, *value);
        }
        parse(&builder.body(()).unwrap().into_parts().0).unwrap()
    }

    #[test]
    fn metadata() {
        let head = head(&[
            ("grpc-timeout", "5S"),
            ("authorization", "Bearer abc.1"),
            ("hasleader", "true"),
            ("client-api-version", "3.7"),
            ("watch-gather-ms", "100"),
        ]);
        assert_eq!(head.gather, Some(Duration::from_millis(100)));
        assert_eq!(head.timeout, Some(Duration::from_secs(5)));
        assert_eq!(head.token.as_deref(), Some("abc.1"));
        assert!(head.needs_leader && !head.from_gateway);
        assert_eq!(head.api_version.unwrap(), "3.7");
    }

    #[test]
    fn token_wins_over_authorization() {
        assert_eq!(head(&[("authorization", "other"), ("token", "one")]).token.as_deref(), Some("one"));
        assert_eq!(head(&[]).token, None);
    }
}
