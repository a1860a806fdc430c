//! Passes a request on to another server, and its response back. After `101 Switching Protocols`, as for WebSocket and
//! SPDY, bytes are copied in both directions.
//!
//! A request with a body or an upgrade has a connection of its own, so a client can never send a second request with this
//! server's certificate.

pub(crate) mod links;
mod silence;

use std::{any::Any, io, time::Duration};

use bytes::Bytes;
use http::{
    HeaderMap, HeaderName, HeaderValue, Method, Request, Response, StatusCode, header, request::Parts,
};
use http_body_util::{BodyExt, Limited};
use hyper::{body::Incoming, client::conn::http1};
use hyper_util::rt::TokioIo;
use kube_access::{
    authentication::FrontProxy,
    outbound::{Client, Socket, user_agent},
};
use percent_encoding::{AsciiSet, NON_ALPHANUMERIC, utf8_percent_encode};
use serve::{Answer, Streamed};
use tokio::io::{AsyncWriteExt, copy_bidirectional};

use self::silence::UntilSilent;

/// How long a log, a terminal or a proxied request may be silent.
const SILENCE_MAX: Duration = Duration::from_secs(4 * 3600);
/// Hop-by-hop headers (RFC 9110, 7.6.1).
const OF_CONNECTION: [&str; 9] = [
    "connection",
    "keep-alive",
    "proxy-authenticate",
    "proxy-authorization",
    "proxy-connection",
    "te",
    "trailer",
    "transfer-encoding",
    "upgrade",
];
const RESERVED: &AsciiSet = &NON_ALPHANUMERIC.remove(b'-').remove(b'.').remove(b'_').remove(b'~');

/// Where a request goes.
#[derive(Clone, Debug)]
pub(crate) struct Backend {
    /// Those of an aggregated server are equal, and any other backend has one.
    pub(crate) sockets: Vec<Socket>,
    pub(crate) client: Client,
    /// Escaped, and including the query.
    pub(crate) path: String,
    /// Whether the client outlives this request, so that its connections are worth keeping.
    pub(crate) is_shared: bool,
}

impl Backend {
    pub(crate) fn authority(&self) -> String {
        self.sockets.first().map(Socket::to_string).unwrap_or_default()
    }

    /// Sends a request, and returns once the response headers have arrived.
    pub(crate) async fn send(
        &self,
        method: Method,
        headers: HeaderMap,
        body: Streamed,
    ) -> Result<Response<Incoming>, String> {
        let only_reads =
            method == Method::GET && !is_upgrade(&headers) && !headers.contains_key(header::CONTENT_LENGTH);
        let response = if self.is_shared && only_reads {
            self.read_only(headers).await?
        } else {
            let stream = self.client.connect(self.sockets.clone()).await?;
            let stream = TokioIo::new(UntilSilent::new(stream, SILENCE_MAX));
            let (mut sender, connection) =
                http1::handshake(stream).await.map_err(|error| error.to_string())?;
            // The task ends when the response is complete or dropped. Its errors surface through the response.
            tokio::task::spawn_local(connection.with_upgrades());
            sender
                .send_request(self.request(method, headers, body)?)
                .await
                .map_err(|error| error.to_string())?
        };
        // hyper compares the lengths only if the status allows a body, and the client would get all of them.
        let first = response.headers().get(header::CONTENT_LENGTH);
        if response.headers().get_all(header::CONTENT_LENGTH).iter().any(|length| Some(length) != first) {
            return Err("the response has several different Content-Length headers".to_owned());
        }
        Ok(response)
    }

    /// A `GET` that must succeed. Unlike [`Backend::send`], this works on any thread.
    pub(crate) async fn get(&self, headers: HeaderMap) -> Result<Response<Incoming>, String> {
        let response = self.read_only(headers).await?;
        match response.status() {
            status if status.is_success() => Ok(response),
            status => Err(format!("bad status: {}", status.as_u16())),
        }
    }

    async fn read_only(&self, headers: HeaderMap) -> Result<Response<Incoming>, String> {
        let request = self.request(Method::GET, headers, Bytes::new())?;
        self.client.send(self.sockets.clone(), request).await.map_err(|failure| failure.why)
    }

    fn request<B>(&self, method: Method, mut headers: HeaderMap, body: B) -> Result<Request<B>, String> {
        headers.insert(header::HOST, self.authority().parse().map_err(|_| "the host is invalid")?);
        headers.entry(header::USER_AGENT).or_insert_with(user_agent);
        let mut request = Request::builder()
            .method(method)
            .uri(&self.path)
            .body(body)
            .map_err(|error| error.to_string())?;
        *request.headers_mut() = headers;
        Ok(request)
    }
}

pub(crate) async fn read(response: Response<Incoming>, bytes_max: usize) -> Result<Bytes, String> {
    let body = Limited::new(response.into_body(), bytes_max).collect().await;
    Ok(body.map_err(|error| format!("the response cannot be read: {error}"))?.to_bytes())
}

/// Escapes a text for a path or a query.
pub(crate) fn escaped(text: &str) -> String {
    utf8_percent_encode(text, RESERVED).to_string()
}

fn connection_options(headers: &HeaderMap) -> Vec<String> {
    let lists = headers.get_all(header::CONNECTION).into_iter().filter_map(|value| value.to_str().ok());
    lists.flat_map(|list| list.split(',')).map(|word| word.trim().to_ascii_lowercase()).collect()
}

/// Whether a client asks for another protocol.
pub(crate) fn is_upgrade(headers: &HeaderMap) -> bool {
    headers.contains_key(header::UPGRADE) && connection_options(headers).iter().any(|word| word == "upgrade")
}

/// The end-to-end headers, plus the headers of an upgrade.
fn passed_on(headers: &HeaderMap, is_secret: impl Fn(&HeaderName) -> bool) -> HeaderMap {
    let options = connection_options(headers);
    let is_kept = |name: &HeaderName| {
        !OF_CONNECTION.contains(&name.as_str())
            && !options.iter().any(|own| own == name.as_str())
            && !is_secret(name)
    };
    let mut kept: HeaderMap = headers
        .iter()
        .filter(|(name, _)| is_kept(name))
        .map(|(name, value)| (name.clone(), value.clone()))
        .collect();
    if is_upgrade(headers) {
        kept.insert(header::CONNECTION, HeaderValue::from_static("Upgrade"));
        kept.insert(header::UPGRADE, headers[header::UPGRADE].clone());
    }
    kept
}

/// The headers of a request for the next server. They contain no credentials and name no user.
pub(crate) fn headers_for(parts: &Parts, remote: &str, front_proxy: &FrontProxy) -> HeaderMap {
    let mut headers = passed_on(&parts.headers, |name| {
        name == header::AUTHORIZATION
            || name.as_str().starts_with("impersonate-")
            || front_proxy.names_user(name)
    });
    let address = remote.rsplit_once(':').map_or(remote, |(host, _)| host.trim_matches(['[', ']']));
    let earlier =
        parts.headers.get_all("x-forwarded-for").into_iter().filter_map(|value| value.to_str().ok());
    let host = parts
        .headers
        .get(header::HOST)
        .and_then(|value| value.to_str().ok())
        .or(parts.uri.authority().map(|own| own.as_str()));
    for (name, value) in [
        ("x-forwarded-for", earlier.chain([address]).collect::<Vec<_>>().join(", ").as_str()),
        ("x-forwarded-host", host.unwrap_or_default()),
        ("x-forwarded-proto", "https"),
        ("x-forwarded-uri", parts.uri.path()),
    ] {
        if let Ok(value) = HeaderValue::from_str(value) {
            headers.insert(name, value);
        }
    }
    headers
}

/// Why the client does not get the response of a backend.
#[derive(Debug, PartialEq, Eq, thiserror::Error)]
pub(crate) enum Failure {
    /// There is no usable response.
    #[error("{0}")]
    Unreachable(String),
    /// The backend has neither accepted nor refused an upgrade. A client would follow a redirect with its credentials.
    #[error("invalid upgrade response: status code {}", .0.as_u16())]
    InvalidUpgrade(StatusCode),
}

/// Passes a response on. `kept` is dropped when the whole response has been sent, or when the upgraded connection ends.
pub(crate) fn relay(
    mut response: Response<Incoming>,
    was_upgrade: bool,
    kept: impl Any,
) -> Result<Answer, Failure> {
    let status = response.status();
    if was_upgrade && status != StatusCode::SWITCHING_PROTOCOLS && status < StatusCode::BAD_REQUEST {
        return Err(Failure::InvalidUpgrade(status));
    }
    *response.headers_mut() = passed_on(response.headers(), |_| false);
    *response.version_mut() = http::Version::HTTP_11;
    if status != StatusCode::SWITCHING_PROTOCOLS {
        let keep = move |error| {
            let _kept = &kept;
            io::Error::other(error)
        };
        return Ok(response.map(|body| Box::pin(body.map_err(keep)) as Streamed).into());
    }
    if !was_upgrade {
        return Err(Failure::Unreachable(
            "the backend has switched protocols without being asked".to_owned(),
        ));
    }
    let upgraded = hyper::upgrade::on(&mut response);
    let mut answer = Answer::from(response.map(|_| Bytes::new()));
    answer.upgrade = Some(serve::Upgrade::Protocol(Box::new(|mut client, early| {
        Box::pin(async move {
            let _kept = kept;
            let Ok(mut backend) = upgraded.await.map(TokioIo::new) else { return };
            // After an error on one side, both connections are closed, which notifies the other side.
            if backend.write_all(&early).await.is_ok() {
                let _ = copy_bidirectional(&mut client, &mut backend).await;
            }
        })
    })));
    Ok(answer)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn credentials_and_headers_of_the_connection_are_not_passed_on() {
        let mut request = Request::get("/a?b");
        let dropped = [
            "authorization",
            "impersonate-user",
            "x-remote-user",
            "x-remote-extra-k",
            "my-user",
            "my-extra-k",
            "te",
            "hop",
        ];
        for name in dropped.into_iter().chain(["accept", "upgrade", "x-forwarded-for"]) {
            request = request.header(name, "x");
        }
        let (parts, ()) = request.header("connection", "Hop, Upgrade").body(()).unwrap().into_parts();
        let proxy = FrontProxy {
            name_headers: vec!["My-User".into()],
            extra_prefixes: vec!["My-Extra-".into()],
            ..FrontProxy::default()
        };
        let headers = headers_for(&parts, "[::1]:5", &proxy);
        assert_eq!(dropped.iter().find(|name| headers.contains_key(**name)), None);
        let kept = ["accept", "upgrade", "connection", "x-forwarded-for"]
            .map(|name| headers[name].to_str().unwrap());
        assert_eq!(kept, ["x", "x", "Upgrade", "x, ::1"]);
    }
}
