//! Whole responses to HTTP requests.

use bytes::Bytes;
use http::{
    HeaderValue, Response, StatusCode,
    header::{CONTENT_TYPE, X_CONTENT_TYPE_OPTIONS},
};

pub(crate) const TEXT: HeaderValue = HeaderValue::from_static("text/plain; charset=utf-8");

pub(crate) type Page = Response<Bytes>;

pub(crate) fn page(status: StatusCode, content_type: Option<HeaderValue>, body: impl Into<Bytes>) -> Page {
    let mut page = Response::new(body.into());
    *page.status_mut() = status;
    if let Some(content_type) = content_type {
        page.headers_mut().insert(CONTENT_TYPE, content_type);
    }
    page
}

/// An error page like that of Go's server: the text and a newline.
pub(crate) fn error_page(status: StatusCode, text: &str) -> Page {
    let mut page = page(status, Some(TEXT), format!("{text}\n"));
    page.headers_mut().insert(X_CONTENT_TYPE_OPTIONS, HeaderValue::from_static("nosniff"));
    page
}
