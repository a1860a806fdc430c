//! Refusals of requests, and the empty response to successful ones.

use http::{
    HeaderValue, Response, StatusCode,
    header::{ALLOW, CONTENT_TYPE, X_CONTENT_TYPE_OPTIONS},
};

use crate::{Body, pipeline::body_of, shared::Unwanted};

/// Why a request is refused.
#[derive(Debug)]
pub(crate) enum Refusal {
    /// The method is not allowed. Holds the only allowed method.
    Method(&'static str),
    /// A refusal with this status and text.
    Text(StatusCode, String),
    /// A valid message that is not for this member.
    Unwanted(Unwanted),
}

pub(crate) fn refuse(status: StatusCode, text: impl Into<String>) -> Refusal {
    Refusal::Text(status, text.into())
}

impl Refusal {
    /// The response, formatted as Go's HTTP server would.
    pub(crate) fn page(self) -> Response<Body> {
        match self {
            Refusal::Method(allowed) => {
                let mut page = error_page(StatusCode::METHOD_NOT_ALLOWED, "Method Not Allowed");
                page.headers_mut().insert(ALLOW, HeaderValue::from_static(allowed));
                page
            }
            Refusal::Text(status, text) => error_page(status, &text),
            // The status must not be 403: etcd's members treat that as their removal from the cluster, and
            // stop.
            Refusal::Unwanted(Unwanted::Mismatch) => {
                error_page(StatusCode::INTERNAL_SERVER_ERROR, "error processing raft message")
            }
            Refusal::Unwanted(reason @ Unwanted::Removed) => {
                let mut page = Response::new(body_of(format!("{{\"message\":\"{}\"}}", reason.text())));
                *page.status_mut() = StatusCode::FORBIDDEN;
                page.headers_mut().insert(CONTENT_TYPE, HeaderValue::from_static("application/json"));
                page
            }
        }
    }
}

fn error_page(status: StatusCode, text: &str) -> Response<Body> {
    let mut page = Response::new(body_of(format!("{text}\n")));
    *page.status_mut() = status;
    let headers = page.headers_mut();
    headers.insert(CONTENT_TYPE, HeaderValue::from_static("text/plain; charset=utf-8"));
    headers.insert(X_CONTENT_TYPE_OPTIONS, HeaderValue::from_static("nosniff"));
    page
}

/// The empty response to a successful request.
pub(crate) fn no_content() -> Response<Body> {
    let mut page = Response::new(body_of(""));
    *page.status_mut() = StatusCode::NO_CONTENT;
    page
}
