//! The HTTP pages (contract/http.tsv). Each request is looked up in the table of routes, and passes its guard.

use std::{borrow::Cow, io::Write, rc::Rc, sync::atomic::Ordering::Relaxed};

use bytes::Bytes;
use flate2::{Compression, write::GzEncoder};
use golang::json::quote;
use http::{
    HeaderMap, HeaderName, HeaderValue, Method, Request, StatusCode,
    header::{
        ACCEPT_ENCODING, ACCESS_CONTROL_ALLOW_HEADERS, ACCESS_CONTROL_ALLOW_METHODS,
        ACCESS_CONTROL_ALLOW_ORIGIN, ALLOW, CONTENT_ENCODING, HOST, ORIGIN,
    },
    request::Parts,
};
use routes::{Port, Program, Route};
use serve::{Answer, Peer, RequestBody, Upgrade, whole};

use crate::{
    config::{Extent, Notice, Pages},
    documents::Inbound,
    gateway::{
        self, InTime,
        websocket::{self, Opening},
    },
    response::{Page, TEXT, error_page, page},
    thread::Thread,
};

mod calls;
mod guard;
mod health;
mod insight;
pub(crate) mod over_grpc;
mod peer;
mod profile;
#[cfg(test)]
mod tests;

const JSON: HeaderValue = HeaderValue::from_static("application/json");

/// Answers a request that is not a gRPC call.
pub(crate) async fn answer(thread: Rc<Thread>, peer: Rc<Peer>, request: Request<RequestBody>) -> Answer {
    let port = Port::of(peer.traffic);
    let (parts, body) = request.into_parts();
    if port == Port::Client
        && !peer.secure
        && let Some(refusal) = refuse_host(&thread.common.pages.host_whitelist, &parts.headers)
    {
        return refusal.into();
    }
    if !admits_origin(&thread.common.pages, &peer, &parts) {
        let text = "Requests from other sites are refused, unless --cors lists their origin.";
        return error_page(StatusCode::FORBIDDEN, text).into();
    }
    route(thread, peer, parts, body).await
}

async fn route(thread: Rc<Thread>, peer: Rc<Peer>, parts: Parts, body: RequestBody) -> Answer {
    let port = Port::of(peer.traffic);
    let Some(route) = Route::find(Program::Member, port, parts.uri.path()) else {
        return for_browsers(&thread, port, &parts, async { not_found() }).await.into();
    };
    let extent = match guard::admit(&thread, &peer, route, &parts).await {
        Ok(extent) => extent,
        Err(refusal) => return refusal,
    };
    let common = &thread.common;
    if route == Route::UiCalls
        && let Some(rules) = &common.page_calls
    {
        return calls::answer(&thread, &peer, parts, body, rules).await;
    }
    if let Some(insight) = &common.insight {
        if route == Route::Top {
            return insight::top(insight, &peer, &parts, extent);
        }
        if route == Route::Space {
            return insight::space(&thread, insight, &peer, &parts).await;
        }
        if route == Route::Usage {
            return insight::usage(&thread, insight, &peer, &parts).await;
        }
        if route == Route::Quotas {
            return insight::quotas(&thread, insight, &peer, &parts).await;
        }
    }
    if common.routes.has_page(peer.traffic, parts.uri.path()) {
        return common.routes.answer(peer, Request::from_parts(parts, body)).await;
    }
    if port == Port::Peer {
        return peer::page_of(&thread, route, &parts, peer::PeerBody(body)).await.into();
    }
    if common.pages.gateway && matches!(route, Route::Gateway | Route::GatewayBeta) {
        if let Some(text) = gateway::refuses(&thread, &peer) {
            return error_page(StatusCode::BAD_REQUEST, text).into();
        }
        if let Some(text) = gateway::refuses_site(&thread, &peer, &parts) {
            return error_page(StatusCode::FORBIDDEN, text).into();
        }
        if parts.method != Method::OPTIONS {
            let cors = cors_headers(&common.pages.cors, &parts.headers);
            return translated(Rc::clone(&thread), peer, parts, body, cors).await;
        }
    }
    // Pages ignore request bodies.
    for_browsers(&thread, port, &parts, built_in(&thread, route, &parts, extent)).await.into()
}

/// An answer of the JSON gateway, with additional headers.
async fn translated(
    thread: Rc<Thread>,
    peer: Rc<Peer>,
    parts: Parts,
    body: RequestBody,
    cors: HeaderMap,
) -> Answer {
    let mut response = if serve::websocket::is_asked_for(&parts) {
        match Opening::of(parts) {
            Ok(opening) => {
                let response = opening.response().map(whole);
                let upgrade = Upgrade::Protocol(Box::new(move |stream, early| {
                    Box::pin(async move {
                        websocket::run(&thread, &peer, opening, stream, early).await;
                    })
                }));
                return Answer { response, in_time: false, upgrade: Some(upgrade) };
            }
            Err(status) => websocket::refusal(status).map(whole),
        }
    } else {
        gateway::serve(&thread, &peer, &parts, Inbound::Http(body)).await
    };
    response.headers_mut().extend(cors);
    let in_time = response.extensions().get::<InTime>().is_some();
    Answer { response, in_time, upgrade: None }
}

/// At client listeners, answers preflight requests in place of `make`, and adds the headers of CORS.
async fn for_browsers(
    thread: &Thread,
    port: Port,
    request: &Parts,
    make: impl Future<Output = Page>,
) -> Page {
    if port != Port::Client {
        return make.await;
    }
    let mut page =
        if request.method == Method::OPTIONS { page(StatusCode::OK, None, "") } else { make.await };
    page.headers_mut().extend(cors_headers(&thread.common.pages.cors, &request.headers));
    page
}

/// The pages that etcd has at its client and metrics listeners.
async fn built_in(thread: &Thread, route: Route, request: &Parts, extent: Extent) -> Page {
    let pages = &thread.common.pages;
    let path = request.uri.path();
    let command_line = match extent {
        Extent::Whole => &pages.command_line,
        Extent::Public => &pages.public_command_line,
    };
    match route {
        Route::Metrics => metrics(thread, request, extent).await,
        Route::Health | Route::Live | Route::LiveCheck | Route::Ready | Route::ReadyCheck => {
            health::page(thread, request, path).await.unwrap_or_else(not_found)
        }
        Route::Version => get_only(request, || version(thread)),
        Route::Vars => get_only(request, || debug_vars(thread, command_line)),
        Route::CommandLine if pages.profiles => profile::respond(request, command_line).await,
        Route::Profiles if pages.profiles => profile::respond(request, &[]).await,
        _ => not_found(),
    }
}

async fn metrics(thread: &Thread, request: &Parts, extent: Extent) -> Page {
    let render = thread.common.pages.metrics.clone();
    let gzip = header(&request.headers, ACCEPT_ENCODING).contains("gzip");
    let task = tokio::task::spawn_blocking(move || {
        let rendered = render(extent);
        let body = if gzip { compress(rendered.body.as_bytes()) } else { rendered.body.into() };
        (rendered.content_type, body)
    });
    match task.await {
        Ok((content_type, body)) => {
            let mut page = page(StatusCode::OK, Some(HeaderValue::from_static(content_type)), body);
            if gzip {
                page.headers_mut().insert(CONTENT_ENCODING, HeaderValue::from_static("gzip"));
            }
            page
        }
        Err(panicked) => error_page(StatusCode::INTERNAL_SERVER_ERROR, &panicked.to_string()),
    }
}

fn compress(text: &[u8]) -> Bytes {
    let mut encoder = GzEncoder::new(Vec::new(), Compression::fast());
    encoder.write_all(text).expect("writing to memory");
    encoder.finish().expect("writing to memory").into()
}

fn version(thread: &Thread) -> Page {
    let versions = (thread.common.pages.versions)();
    let body = format!(
        r#"{{"etcdserver":{},"etcdcluster":{},"storage":{}}}"#,
        quote(&versions.server),
        quote(versions.cluster.as_deref().unwrap_or("not_decided")),
        quote(versions.storage.as_deref().unwrap_or("unknown")),
    );
    page(StatusCode::OK, Some(JSON), body)
}

fn debug_vars(thread: &Thread, command_line: &[String]) -> Page {
    let vars = (thread.common.pages.debug_vars)(command_line);
    let lines: Vec<_> = vars.iter().map(|(name, value)| format!("{}: {value}", quote(name))).collect();
    let body = format!("{{\n{}\n}}\n", lines.join(",\n"));
    page(StatusCode::OK, Some(HeaderValue::from_static("application/json; charset=utf-8")), body)
}

/// Refuses a Host header that is not on the list, as protection from DNS rebinding (CVE-2018-5702).
fn refuse_host(whitelist: &[String], headers: &HeaderMap) -> Option<Page> {
    let host = header(headers, HOST);
    let name = host_name(&host);
    if whitelist.is_empty() || whitelist.iter().any(|allowed| allowed == "*" || allowed == name) {
        return None;
    }
    let text = format!(
        "\netcd received your request, but the Host header was unrecognized.\n\n\
         To fix this, choose one of the following options:\n\
         - Enable TLS, then any HTTPS request will be allowed.\n\
         - Add the hostname you want to use to the whitelist in settings.\n  \
         - e.g. etcd --host-whitelist {name:?}\n\n\
         This requirement has been added to help prevent \"DNS Rebinding\" attacks (CVE-2018-5702).\n"
    );
    Some(error_page(StatusCode::MISDIRECTED_REQUEST, &text))
}

/// The name in a Host header, without its port and brackets.
fn host_name(host: &str) -> &str {
    match host.rsplit_once(':') {
        Some((name, port)) if !port.contains(']') => name.trim_start_matches('[').trim_end_matches(']'),
        _ => host,
    }
}

/// A browser sends a form or opens a WebSocket without asking first, so to leave out the headers of CORS would not protect
/// the store. Members send no `Origin` to each other.
fn admits_origin(pages: &Pages, peer: &Peer, request: &Parts) -> bool {
    let Some(origin) = request.headers.get(ORIGIN) else { return true };
    let is_listed = pages.cors.iter().any(|allowed| allowed == "*" || origin == allowed);
    Port::of(peer.traffic) != Port::Peer
        && (is_listed || webpage::guard::is_from_own_page(&pages.names, peer.secure, request))
}

fn cors_headers(allowed: &[String], headers: &HeaderMap) -> HeaderMap {
    let is_allowed = |origin: &str| allowed.iter().any(|a| a == "*" || a == origin);
    let origin = headers.get(ORIGIN);
    let answer = if is_allowed("*") {
        Some(HeaderValue::from_static("*"))
    } else {
        origin.filter(|origin| origin.to_str().is_ok_and(is_allowed)).cloned()
    };
    let mut cors = HeaderMap::new();
    if let Some(origin) = answer {
        let methods = HeaderValue::from_static("POST, GET, OPTIONS, PUT, DELETE");
        cors.insert(ACCESS_CONTROL_ALLOW_METHODS, methods);
        cors.insert(ACCESS_CONTROL_ALLOW_ORIGIN, origin);
        let headers = HeaderValue::from_static("accept, content-type, authorization");
        cors.insert(ACCESS_CONTROL_ALLOW_HEADERS, headers);
    }
    cors
}

fn get_only(request: &Parts, make: impl FnOnce() -> Page) -> Page {
    if request.method == Method::GET { make() } else { method_not_allowed() }
}

fn method_not_allowed() -> Page {
    let mut page = error_page(StatusCode::METHOD_NOT_ALLOWED, "Method Not Allowed");
    page.headers_mut().insert(ALLOW, HeaderValue::from_static("GET"));
    page
}

fn not_found() -> Page {
    error_page(StatusCode::NOT_FOUND, "404 page not found")
}

fn header(headers: &HeaderMap, name: HeaderName) -> Cow<'_, str> {
    headers.get(name).map_or(Cow::Borrowed(""), |value| String::from_utf8_lossy(value.as_bytes()))
}

/// Parses the parameters of a page.
pub(crate) fn fuzz_query(request: &Parts) {
    let _ = query_values(request, "exclude");
    let _ = health::checks_of(request.uri.path());
}

/// Parses the JSON body of a member's request.
pub(crate) fn fuzz_revision(json: &[u8]) {
    let _ = peer::checks::asked_revision(json);
}

/// The values of a query parameter, decoded, in order.
fn query_values(request: &Parts, name: &str) -> Vec<String> {
    let query = request.uri.query().unwrap_or("");
    let pairs = form_urlencoded::parse(query.as_bytes());
    pairs.filter(|(key, _)| key == name).map(|(_, value)| value.into_owned()).collect()
}

fn report_unhealthy(thread: &Thread, path: &str, output: &str) {
    (thread.common.notify)(Notice::Unhealthy { path: path.to_owned(), output: output.to_owned() });
}

fn count_health(thread: &Thread, ok: bool) {
    let metrics = &thread.metrics;
    if ok { &metrics.health_success } else { &metrics.health_failures }.fetch_add(1, Relaxed);
}
