//! Refuses requests that other sites make through a user's browser, and calls that change anything.
//!
//! A browser adds credentials such as a client certificate to every request to a member, even if another site
//! caused it. Two checks prevent other sites from using these credentials. The `Host` must be a name of this
//! member, which defeats DNS rebinding. And a call must have a header that other origins can only add after a CORS
//! preflight, which never succeeds.

use std::net::IpAddr;

use advice::Cluster;
use base64::{Engine, engine::general_purpose::URL_SAFE_NO_PAD};
use bytes::Bytes;
use http::{
    HeaderMap, HeaderName, HeaderValue, Response, StatusCode,
    header::{CONTENT_TYPE, HOST, ORIGIN},
    request::Parts,
};
use routes::Route;

use crate::assets::protect;

/// The prefix of API calls. The rest of the path is the same as after `/v3/`.
const API: &str = Route::UiCalls.path();

/// The header that the page adds to every call. For `mainstay ui`, its value is the token.
pub const FROM_PAGE: &str = "x-mainstay-page";

/// The calls that the page makes. Except for the login, they only read.
const CALLS: [&str; 11] = [
    "auth/authenticate",
    "auth/role/get",
    "auth/status",
    "auth/user/get",
    "auth/user/list",
    "cluster/member/list",
    "kv/range",
    "lease/leases",
    "lease/timetolive",
    "maintenance/status",
    "watch",
];

/// The host names of a member, besides IP addresses and `localhost`.
#[derive(Clone, Debug, Default)]
pub struct Names(Vec<String>);

impl Names {
    /// The host names in URLs, for example in those of `--advertise-client-urls`.
    pub fn of<'a>(urls: impl IntoIterator<Item = &'a str>) -> Names {
        let hosts = urls
            .into_iter()
            .filter_map(|url| url.split("://").nth(1))
            .map(|rest| host_name(rest.split('/').next().unwrap_or(rest)));
        Names(hosts.filter(|host| !host.is_empty()).map(str::to_ascii_lowercase).collect())
    }

    /// IP addresses are always accepted, because DNS rebinding needs a name. Over TLS, any name is accepted, because
    /// the browser has checked it against the certificate.
    fn has(&self, host: &str, secure: bool) -> bool {
        let host = host_name(host).to_ascii_lowercase();
        secure || host == "localhost" || host.parse::<IpAddr>().is_ok() || self.0.contains(&host)
    }
}

/// The host in a `Host` header, without port and brackets.
fn host_name(host: &str) -> &str {
    match host.rsplit_once(':') {
        Some((name, port)) if !port.contains(']') => name.trim_start_matches('[').trim_end_matches(']'),
        _ => host.trim_start_matches('[').trim_end_matches(']'),
    }
}

/// The host that a request names.
fn host_of(request: &Parts) -> &str {
    // In HTTP/2 the host is part of the URI.
    let authority = request.uri.authority().map(http::uri::Authority::as_str);
    authority.or_else(|| text(&request.headers, HOST)).unwrap_or_default()
}

fn text(headers: &HeaderMap, name: HeaderName) -> Option<&str> {
    headers.get(name).and_then(|value| value.to_str().ok())
}

/// The refusal if a request names a host other than this member.
pub fn refuse_name(names: &Names, secure: bool, request: &Parts) -> Option<Response<Bytes>> {
    let text = "This member does not accept this host name. Use its address, localhost, or a name from --advertise-client-urls.";
    (!names.has(host_of(request), secure)).then(|| refusal(StatusCode::MISDIRECTED_REQUEST, text))
}

fn own_origin(secure: bool, request: &Parts) -> String {
    format!("{}://{}", if secure { "https" } else { "http" }, host_of(request))
}

/// Whether a page that this member serves has made the request. A foreign name that resolves to the member does not count.
pub fn is_from_own_page(names: &Names, secure: bool, request: &Parts) -> bool {
    text(&request.headers, ORIGIN) == Some(&own_origin(secure, request))
        && names.has(host_of(request), secure)
}

/// Leads a command to the address at which the browser has reached this member. Without it, a command that is copied from the
/// page would go to the user's current context. The query `user` has the name of the user who is logged in, in base64.
pub fn cluster_of(secure: bool, request: &Parts) -> Cluster {
    let endpoints = own_origin(secure, request);
    let cluster =
        Cluster::default().with_flag_or_variable("endpoints", "ETCDCTL_ENDPOINTS".into(), &endpoints);
    let user =
        request.uri.query().and_then(|query| URL_SAFE_NO_PAD.decode(query.strip_prefix("user=")?).ok());
    match user {
        Some(user) => {
            cluster.with_flag_or_variable("user", "ETCDCTL_USER".into(), &String::from_utf8_lossy(&user))
        }
        None => cluster,
    }
}

/// The refusal if a request names another host, or comes from another site.
pub fn refuse_site(names: &Names, secure: bool, request: &Parts) -> Option<Response<Bytes>> {
    if let Some(refusal) = refuse_name(names, secure, request) {
        return Some(refusal);
    }
    let own = own_origin(secure, request);
    let origin = text(&request.headers, ORIGIN).is_none_or(|origin| origin == own);
    let site =
        request.headers.get("sec-fetch-site").is_none_or(|site| site == "same-origin" || site == "none");
    (!origin || !site).then(|| refusal(StatusCode::FORBIDDEN, "Requests from other sites are refused."))
}

/// Like [`refuse_site`]; also refuses requests that the page's own scripts have not made.
pub fn refuse_script(names: &Names, secure: bool, request: &Parts) -> Option<Response<Bytes>> {
    if let Some(refusal) = refuse_site(names, secure, request) {
        return Some(refusal);
    }
    let text = "Only the page at /ui/ may use this path. Programs should use /v3/.";
    (!request.headers.contains_key(FROM_PAGE)).then(|| refusal(StatusCode::FORBIDDEN, text))
}

/// The refusal of a call below `/ui/api/`; `None` if the call is allowed.
pub fn refuse_call(names: &Names, secure: bool, request: &Parts) -> Option<Response<Bytes>> {
    if let Some(refusal) = refuse_script(names, secure, request) {
        return Some(refusal);
    }
    let route = request.uri.path().strip_prefix(API).unwrap_or_default();
    (!CALLS.contains(&route))
        .then(|| refusal(StatusCode::FORBIDDEN, "The page at /ui/ may not make this call."))
}

fn refusal(status: StatusCode, text: &str) -> Response<Bytes> {
    let mut response = Response::new(Bytes::from(format!("{text}\n")));
    *response.status_mut() = status;
    protect(response.headers_mut());
    response.headers_mut().insert(CONTENT_TYPE, HeaderValue::from_static("text/plain; charset=utf-8"));
    response
}

#[cfg(test)]
mod tests {
    use http::Request;

    use super::*;

    fn ask(secure: bool, headers: &[(&str, &str)]) -> Result<(), StatusCode> {
        let names = Names::of(["http://db1.example:2379", "http://[::1]:2379"]);
        let mut request = Request::get("/ui/");
        for (name, value) in headers {
            request = request.header(*name, *value);
        }
        let request = request.body(()).unwrap().into_parts().0;
        refuse_site(&names, secure, &request).map_or(Ok(()), |refusal| Err(refusal.status()))
    }

    #[test]
    fn only_names_of_the_member_are_accepted() {
        for host in
            ["localhost:2379", "127.0.0.1:2379", "[::1]:2379", "10.0.0.7", "db1.example:80", "DB1.example"]
        {
            assert_eq!(ask(false, &[("host", host)]), Ok(()), "{host}");
        }
        for host in [
            "evil.example:2379",
            "db1.example.evil.example",
            "localhost.evil.example",
            "",
            "127.0.0.1.evil.example",
        ] {
            assert_eq!(ask(false, &[("host", host)]), Err(StatusCode::MISDIRECTED_REQUEST), "{host}");
        }
        assert_eq!(
            ask(true, &[("host", "any.example")]),
            Ok(()),
            "the browser has seen a certificate for it"
        );
    }

    #[test]
    fn calls_that_the_page_does_not_make_are_refused() {
        let call = |route: &str| {
            let request =
                Request::post(format!("{API}{route}")).header("host", "localhost").header(FROM_PAGE, "1");
            refuse_call(&Names::default(), false, &request.body(()).unwrap().into_parts().0).is_none()
        };
        assert!(CALLS.iter().all(|route| call(route)));
        for route in
            ["kv/put", "kv/txn", "maintenance/snapshot", "auth/user/add", "", "kv/range/", "../v3/kv/put"]
        {
            assert!(!call(route), "{route}");
        }
    }

    #[test]
    fn requests_of_other_sites_are_refused() {
        let host = ("host", "localhost:2379");
        assert_eq!(ask(false, &[host, ("origin", "http://localhost:2379")]), Ok(()));
        for origin in ["https://localhost:2379", "http://localhost:80", "http://evil.example", "null"] {
            assert_eq!(ask(false, &[host, ("origin", origin)]), Err(StatusCode::FORBIDDEN), "{origin}");
        }
        assert_eq!(ask(false, &[host, ("sec-fetch-site", "same-origin")]), Ok(()));
        assert_eq!(ask(false, &[host, ("sec-fetch-site", "none")]), Ok(()));
        assert_eq!(ask(false, &[host, ("sec-fetch-site", "cross-site")]), Err(StatusCode::FORBIDDEN));
        assert_eq!(ask(false, &[host, ("sec-fetch-site", "same-site")]), Err(StatusCode::FORBIDDEN));
    }
}
