//! Sends the requests of `object_store`: TLS, proxies, timeouts and retries. All requests are idempotent, so all are retried.

use std::{
    collections::BTreeMap,
    error::Error,
    fmt, io,
    path::PathBuf,
    sync::{Arc, Mutex},
    time::Duration,
};

use async_trait::async_trait;
use base64::{Engine, engine::general_purpose::STANDARD};
use bytes::Bytes;
use http::{
    HeaderName, HeaderValue, Method, Response, StatusCode, Uri,
    header::{CONTENT_LENGTH, CONTENT_RANGE},
};
use http_body_util::BodyExt;
use md5::{Digest, Md5};
use object_store::{
    ClientOptions, RetryConfig,
    client::{HttpClient, HttpConnector, HttpError, HttpErrorKind, HttpRequest, HttpResponse, HttpService},
};
use os::IgnorePoison;
use reqwest::{Client, NoProxy, Proxy, Url, redirect};
use tokio::time::timeout;

use super::{
    address::is_loopback,
    listing::Format,
    refusal::{Failure, Refusal},
    variables::{Variables, one_line},
};

/// Timeout for a new connection.
const CONNECT: Duration = Duration::from_secs(10);
/// Timeout for a new connection to an instance-local service. Outside a cloud, nothing answers at those addresses.
const CONNECT_LOCAL: Duration = Duration::from_secs(2);
/// Maximum time without received data.
const SILENCE: Duration = Duration::from_secs(15);
/// With this variable, tests shorten [`SILENCE`].
const SILENCE_VARIABLE: &str = "MAINSTAY_TEST_SILENCE_MILLIS";
/// Maximum time without received data while the server joins the parts of an upload.
const SILENCE_COMPLETING: Duration = Duration::from_secs(600);
/// Minimum speed in bytes per second. Slower connections count as stalled.
const SLOWEST: u64 = 128 << 10;
/// Maximum size of a response: a piece of an object, or a page of a listing.
const RESPONSE_BYTES_MAX: usize = 32 << 20;
/// Pauses before a request is retried.
const PAUSES: [Duration; 4] =
    [Duration::ZERO, Duration::from_millis(300), Duration::from_secs(1), Duration::from_secs(3)];
/// The variables that name a proxy, for HTTP and for HTTPS.
const PROXIES: [[&str; 4]; 2] = [
    ["HTTP_PROXY", "http_proxy", "ALL_PROXY", "all_proxy"],
    ["HTTPS_PROXY", "https_proxy", "ALL_PROXY", "all_proxy"],
];

fn silence() -> Duration {
    let millis = std::env::var(SILENCE_VARIABLE).ok().and_then(|text| text.parse().ok());
    millis.map_or(SILENCE, Duration::from_millis).min(SILENCE)
}

/// Provider-specific processing of the requests and responses of `object_store`.
#[async_trait]
pub(super) trait Hook: Send + Sync {
    /// Adjusts a request before each attempt. The request's body is one contiguous buffer.
    async fn prepare(&self, _request: &mut HttpRequest) -> Result<(), Failure> {
        Ok(())
    }

    /// Inspects each response, including errors, and may correct or reject it.
    fn inspect(&self, _response: &mut Response<Bytes>) -> Result<(), Failure> {
        Ok(())
    }
}

/// A hook that does nothing.
pub(super) struct Unchanged;

impl Hook for Unchanged {}

/// How servers are reached.
#[derive(Clone)]
pub(super) struct Network {
    /// The file with trusted certificates; `None` for the system's trust store.
    ca: Option<PathBuf>,
    /// The variable that messages suggest for such a file.
    ca_variable: &'static str,
    /// For HTTP and for HTTPS.
    proxies: [Option<Url>; 2],
    /// The tools of object stores read `NO_PROXY` either as curl or as Go does, so a host is exempt if it is for either.
    no_proxy: Option<NoProxy>,
    no_proxy_in_go: dial::NoProxy,
    connect: Duration,
}

impl Network {
    pub(super) fn new(variables: &Variables) -> Result<Network, String> {
        let proxy = |names: &[&str; 4]| {
            let Some(text) = variables.first(names)? else { return Ok(None) };
            let url =
                if text.contains("://") { Url::parse(text) } else { Url::parse(&format!("http://{text}")) };
            match url.ok().filter(|url| ["http", "https"].contains(&url.scheme())) {
                Some(url) => Ok(Some(url)),
                // An unsupported `ALL_PROXY` is ignored: it often names a SOCKS proxy for other programs.
                None if variables.first(&names[..2])?.is_none() => Ok(None),
                None => Err(format!("{} is not an HTTP proxy: write it as http://HOST:PORT", names[0])),
            }
        };
        let exempt = variables.first(&["NO_PROXY", "no_proxy"])?;
        Ok(Network {
            proxies: [proxy(&PROXIES[0])?, proxy(&PROXIES[1])?],
            no_proxy: exempt.and_then(NoProxy::from_string),
            no_proxy_in_go: exempt.map(dial::NoProxy::parse).unwrap_or_default(),
            connect: CONNECT,
            ..Network::local()
        })
    }

    /// For services of the instance or the container, which a proxy must never see.
    pub(super) fn local() -> Network {
        Network {
            ca: None,
            ca_variable: "SSL_CERT_FILE",
            proxies: [None, None],
            no_proxy: None,
            no_proxy_in_go: dial::NoProxy::default(),
            connect: CONNECT_LOCAL,
        }
    }

    pub(super) fn trusting(self, ca: Option<PathBuf>, ca_variable: &'static str) -> Network {
        Network { ca, ca_variable, ..self }
    }

    fn proxy(&self, route: Route) -> Option<&Url> {
        self.proxies[usize::from(route.is_secure)].as_ref().filter(|_| !route.is_direct)
    }

    fn client(&self, route: Route) -> Result<Client, String> {
        let proxy = self.proxy(route);
        // The system's CA certificates are slow to load.
        let tls = if route.is_secure || proxy.is_some_and(|proxy| proxy.scheme() == "https") {
            tls::ClientTls { ca: self.ca.clone(), ..tls::ClientTls::default() }.config()?
        } else {
            rustls::ClientConfig::builder_with_provider(Arc::new(tls::provider()))
                .with_safe_default_protocol_versions()
                .map_err(|error| error.to_string())?
                .with_root_certificates(rustls::RootCertStore::empty())
                .with_no_client_auth()
        };
        let mut builder = Client::builder()
            .tls_backend_preconfigured(tls)
            .connect_timeout(self.connect)
            // A redirect would take credentials and data to a server that the user has not named.
            .redirect(redirect::Policy::none())
            .user_agent(concat!("mainstay/", env!("CARGO_PKG_VERSION")))
            .no_proxy();
        if let Some(proxy) = proxy {
            let proxy = Proxy::all(proxy.clone()).map_err(|error| error.without_url().to_string())?;
            builder = builder.proxy(proxy.no_proxy(self.no_proxy.clone()));
        }
        builder.build().map_err(|error| error.to_string())
    }

    /// Describes an error without its URL, which may contain a token.
    fn failure(&self, route: Route, uri: &Uri, error: &reqwest::Error) -> Failure {
        let last = std::iter::successors(error.source(), |error| (*error).source()).last();
        let mut io = last.and_then(|last| last.downcast_ref::<io::Error>());
        while let Some(inner) = io.and_then(io::Error::get_ref).and_then(|inner| inner.downcast_ref()) {
            io = Some(inner);
        }
        let reason = io.map(tls::explain).or_else(|| last.map(ToString::to_string)).unwrap_or_default();
        let host = uri.authority().map(ToString::to_string).unwrap_or_default();
        let text = match io.and_then(io::Error::get_ref).and_then(|inner| inner.downcast_ref()) {
            Some(rustls::Error::InvalidCertificate(rustls::CertificateError::UnknownIssuer)) => format!(
                "the certificate of {host} is not signed by a trusted authority: install the system's ca-certificates, or specify \
                 a CA file in {}",
                self.ca_variable
            ),
            Some(rustls::Error::InvalidMessage(_)) => {
                format!("{host} does not speak TLS: write its URL with http://")
            }
            Some(_) => format!("{host}: {reason}"),
            None if !error.is_connect() => {
                return Failure::Broken(io::ErrorKind::Other, format!("{host}: {reason}"));
            }
            None => {
                let proxy = match self.proxy(route) {
                    Some(_) => format!(
                        "; {} is set; to bypass the proxy, add the host to NO_PROXY",
                        PROXIES[usize::from(route.is_secure)][0]
                    ),
                    None => String::new(),
                };
                return Failure::Broken(
                    io::ErrorKind::NotConnected,
                    format!("cannot connect to {host}: {reason}{proxy}"),
                );
            }
        };
        Failure::Invalid(text)
    }
}

/// The properties that determine the settings of a connection.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
struct Route {
    is_secure: bool,
    is_direct: bool,
}

/// See the module.
#[derive(Clone)]
pub(super) struct Transport {
    network: Network,
    hook: Arc<dyn Hook>,
    /// Created on first use. Each client keeps its connections.
    clients: Arc<Mutex<BTreeMap<Route, Client>>>,
}

impl fmt::Debug for Transport {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Transport")
    }
}

/// Disables the retries of `object_store`: they reuse a request's old signature, and do not cover every error.
pub(super) fn no_retries() -> RetryConfig {
    RetryConfig { max_retries: 0, ..RetryConfig::default() }
}

impl Transport {
    pub(super) fn new(network: Network, hook: impl Hook + 'static) -> Transport {
        Transport { network, hook: Arc::new(hook), clients: Arc::default() }
    }

    /// Sends a bodyless request that `object_store` does not support.
    pub(super) async fn request(&self, method: Method, url: &Url) -> Result<Bytes, Failure> {
        let request = http::Request::builder().method(method).uri(url.as_str()).body(Bytes::new().into());
        let request = request.map_err(|error| Failure::Invalid(error.to_string()))?;
        self.send(request).await.map(Response::into_body)
    }

    /// Returns the whole response, if it is a success.
    async fn send(&self, request: HttpRequest) -> Result<Response<Bytes>, Failure> {
        let (head, body) = request.into_parts();
        let body = body.collect().await.map_err(|error| Failure::Invalid(error.to_string()))?.to_bytes();
        let request = HttpRequest::from_parts(head, body.into());
        let mut pauses = PAUSES.into_iter();
        loop {
            let failure = match self.attempt(request.clone()).await {
                Ok(response) => return Ok(response),
                Err(failure) => failure,
            };
            let pause = pauses.next().filter(|_| failure.may_pass()).ok_or(failure)?;
            tokio::time::sleep(pause).await;
        }
    }

    async fn attempt(&self, mut request: HttpRequest) -> Result<Response<Bytes>, Failure> {
        let listing = Format::of(request.uri());
        let is_completion = is_completion(&request);
        self.hook.prepare(&mut request).await?;
        let mut response =
            self.exchange(request, if is_completion { SILENCE_COMPLETING } else { silence() }).await?;
        self.hook.inspect(&mut response)?;
        // Completing an upload can fail after the server has sent the status. The error is then in the body.
        let is_late = is_completion && response.body().windows(7).any(|part| part == b"<Error>");
        if is_late || !response.status().is_success() {
            return Err(Failure::Refused(Refusal::new(&response)));
        }
        if let Some(format) = listing {
            *response.body_mut() = format.check(response.body()).map_err(Failure::Invalid)?;
        }
        // rclone answers a range request with 200 instead of 206.
        if response.status() == StatusCode::OK && response.headers().contains_key(CONTENT_RANGE) {
            *response.status_mut() = StatusCode::PARTIAL_CONTENT;
        }
        // `object_store` needs `Content-Length`, which is missing if a proxy has sent the body in chunks.
        let length = response.body().len();
        response.headers_mut().insert(CONTENT_LENGTH, length.into());
        Ok(response)
    }

    async fn exchange(&self, request: HttpRequest, silence: Duration) -> Result<Response<Bytes>, Failure> {
        let uri = request.uri().clone();
        let body = body(&request);
        let is_secure = uri.scheme_str() == Some("https");
        let port = uri.port_u16().unwrap_or(if is_secure { 443 } else { 80 });
        let is_exempt = |host| is_loopback(host) || self.network.no_proxy_in_go.covers(host, port);
        let route = Route { is_secure, is_direct: uri.host().is_some_and(is_exempt) };
        let broken = |error: reqwest::Error| {
            if error.is_connect() {
                // The next attempt reloads the CA certificates: they may have been renewed.
                self.clients.lock().ignore_poison().remove(&route);
            }
            self.network.failure(route, &uri, &error)
        };
        let limit = silence + Duration::from_secs(body.len() as u64 / SLOWEST);
        let request = reqwest::Request::try_from(request.map(|_| body))
            .map_err(|error| Failure::Invalid(error.without_url().to_string()))?;
        let sending = self.client(route)?.execute(request);
        let mut answer = within(limit, sending).await?.map_err(broken)?;
        let mut bytes = Vec::new();
        while let Some(chunk) = within(silence, answer.chunk()).await?.map_err(broken)? {
            if bytes.len() + chunk.len() > RESPONSE_BYTES_MAX {
                return Err(Failure::Invalid(format!(
                    "the response has more than {RESPONSE_BYTES_MAX} bytes"
                )));
            }
            bytes.extend_from_slice(&chunk);
        }
        let mut response = Response::new(Bytes::from(bytes));
        *response.status_mut() = answer.status();
        *response.headers_mut() = std::mem::take(answer.headers_mut());
        Ok(response)
    }

    fn client(&self, route: Route) -> Result<Client, Failure> {
        let mut clients = self.clients.lock().ignore_poison();
        if let Some(client) = clients.get(&route) {
            return Ok(client.clone());
        }
        let client = self.network.client(route).map_err(Failure::Invalid)?;
        clients.insert(route, client.clone());
        Ok(client)
    }
}

#[async_trait]
impl HttpService for Transport {
    async fn call(&self, request: HttpRequest) -> Result<HttpResponse, HttpError> {
        let response =
            self.send(request).await.map_err(|failure| HttpError::new(HttpErrorKind::Unknown, failure))?;
        Ok(response.map(Into::into))
    }
}

impl HttpConnector for Transport {
    fn connect(&self, _: &ClientOptions) -> object_store::Result<HttpClient> {
        Ok(HttpClient::new(self.clone()))
    }
}

async fn within<T>(limit: Duration, work: impl Future<Output = T>) -> Result<T, Failure> {
    let late =
        |_| Failure::Broken(io::ErrorKind::TimedOut, format!("no answer within {} seconds", limit.as_secs()));
    timeout(limit, work).await.map_err(late)
}

/// Whether a request completes a multipart upload.
fn is_completion(request: &HttpRequest) -> bool {
    let mut parameters = request.uri().query().unwrap_or_default().split('&');
    parameters.any(|one| {
        one == "comp=blocklist" || (request.method() == Method::POST && one.starts_with("uploadId="))
    })
}

/// The body of a request that a [`Hook`] gets.
pub(super) fn body(request: &HttpRequest) -> Bytes {
    request.body().as_bytes().cloned().unwrap_or_default()
}

/// Adds `Content-MD5` to an upload. Buckets with Object Lock require a checksum, and all servers support this kind.
pub(super) fn add_checksum(request: &mut HttpRequest) -> Result<(), Failure> {
    if request.method() != Method::PUT {
        return Ok(());
    }
    let checksum = STANDARD.encode(Md5::digest(body(request)));
    set_header(request, HeaderName::from_static("content-md5"), &checksum)
}

/// Sets a header to a value that may come from a user or a server.
pub(super) fn set_header(request: &mut HttpRequest, name: HeaderName, value: &str) -> Result<(), Failure> {
    let value = one_line(&format!("the value for the header {name}"), value).map_err(Failure::Invalid)?;
    let value = HeaderValue::from_str(value).map_err(|error| Failure::Invalid(error.to_string()))?;
    request.headers_mut().insert(name, value);
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_completions_may_take_long() {
        for (method, uri, expected) in [
            (Method::POST, "/b/a?uploadId=1", true),
            (Method::PUT, "/c/a?comp=blocklist&sig=1", true),
            (Method::PUT, "/b/a?partNumber=1&uploadId=1", false),
            (Method::POST, "/b/a?uploads=", false),
            (Method::GET, "/b/a", false),
        ] {
            let request = http::Request::builder().method(method).uri(uri).body(Bytes::new().into()).unwrap();
            assert_eq!(is_completion(&request), expected, "{uri}");
        }
    }
}
