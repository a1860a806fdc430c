//! What all outgoing requests share: how they name this server, and their metric.

use std::sync::LazyLock;

use http::{HeaderValue, Method, StatusCode};
use kube_model::release::Release;
use telemetry::{Counter, Declared};

static REQUESTS: LazyLock<Declared<Counter>> = LazyLock::new(|| {
    Declared::counter(
        "rest_client_requests_total",
        &["code", "host", "method"],
        "Requests to webhooks, issuers and aggregated servers.",
    )
});

/// The `User-Agent` of requests that have no other. Some firewalls refuse a request without one.
pub fn user_agent() -> HeaderValue {
    let agent =
        format!("kube-apiserver/{} mainstay/{}", Release::current().version(), env!("CARGO_PKG_VERSION"));
    HeaderValue::try_from(agent).expect("versions are ASCII")
}

/// `status` is `None` if there was no response.
pub(super) fn count(host: &str, method: &Method, status: Option<StatusCode>) {
    let code = status.as_ref().map_or("<error>", StatusCode::as_str);
    REQUESTS.with_open(&[code, host, method.as_str()], &["host"]).inc();
}

/// Appends the series of outgoing requests to a page of metrics.
pub fn write_metrics(page: &mut String) {
    REQUESTS.write(page);
}
