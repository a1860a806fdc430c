//! Supplies data to members that have lost theirs.
//!
//! These pages give away all data. The owner of the listener must have checked that the caller is a member
//! ([`routes::Access::MemberAlways`]).

use std::{io, sync::Arc};

use bytes::Bytes;
use http::{HeaderValue, Method, Response, StatusCode, header::TRAILER, request::Parts};
use http_body_util::{BodyExt, Limited};
use telemetry::log;
use tokio::time::timeout;

use super::{ANSWER_DATA_MAX, answer, asked};
use crate::{
    Body, READ_TIMEOUT,
    compat::FILE_SUM,
    config::Donor,
    outgoing,
    pipeline::body_of,
    posted::{Posted, allow_only},
    refusal::{Refusal, refuse},
    shared::Shared,
};

/// Maximum size of a request body, in bytes.
const QUESTION_BYTES_MAX: usize = 512 << 10;

fn donor(shared: &Shared) -> Result<Arc<dyn Donor>, Refusal> {
    shared.config.donor.clone().ok_or_else(|| refuse(StatusCode::NOT_FOUND, "404 page not found"))
}

/// Answers a request for entries of the log.
pub(crate) async fn entries(shared: &Shared, head: &Parts, body: Posted) -> Result<Response<Body>, Refusal> {
    let donor = donor(shared)?;
    allow_only(head, Method::POST, "POST")?;
    let unread = || refuse(StatusCode::BAD_REQUEST, "invalid request");
    let whole = timeout(READ_TIMEOUT, Limited::new(body, QUESTION_BYTES_MAX).collect()).await;
    let whole = whole.map_err(|_| unread())?.map_err(|_| unread())?.to_bytes();
    let named = asked(&whole).ok_or_else(unread)?;
    // Only one transfer runs at a time, as with databases, because each one causes heavy disk reads.
    let permit = Arc::clone(&shared.donations).acquire_owned().await;
    let found = shared.runtime.spawn_blocking(move || {
        let _permit = permit;
        donor.entries(&named, ANSWER_DATA_MAX)
    });
    let found = found.await.map_err(|error| broken(error.to_string()))?.map_err(broken)?;
    Ok(Response::new(body_of(answer(&found))))
}

/// Answers a request for the database.
pub(crate) async fn database(shared: &Shared, head: &Parts) -> Result<Response<Body>, Refusal> {
    let donor = donor(shared)?;
    allow_only(head, Method::GET, "GET")?;
    let Ok(permit) = Arc::clone(&shared.donations).try_acquire_owned() else {
        return Err(refuse(StatusCode::SERVICE_UNAVAILABLE, "another member is already being repaired"));
    };
    let image = shared.runtime.spawn_blocking(move || donor.database().inspect(outgoing::prepare));
    let image = image.await.map_err(|error| broken(error.to_string()))?.map_err(broken)?;
    let mut page = Response::new(outgoing::stream(&shared.runtime, image, Bytes::new(), permit));
    page.headers_mut().insert(TRAILER, HeaderValue::from_static(FILE_SUM));
    Ok(page)
}

fn broken(why: String) -> Refusal {
    let why = io::Error::other(why);
    log!(Warn, "cannot send repair data to another member", "error" => why.to_string());
    refuse(StatusCode::INTERNAL_SERVER_ERROR, why.to_string())
}
