//! Supplies data to members that have lost theirs.
//!
//! This does not disclose anything new. The peer listener has already checked the caller, in particular its
//! client certificate, and such a caller could propose any change to the leader anyway.

use std::{io, sync::Arc};

use bytes::Bytes;
use http::{HeaderValue, Method, Response, StatusCode, header::TRAILER, request::Parts};
use http_body_util::{BodyExt, Limited};
use telemetry::log;
use tokio::time::timeout;

use super::{ANSWER_DATA_MAX, DATABASE, ENTRIES, answer, asked};
use crate::{
    Body, READ_TIMEOUT,
    compat::{self, FILE_SUM, SERVER_FROM},
    config::Donor,
    outgoing,
    pipeline::body_of,
    refusal::{Refusal, refuse},
    server::{Posted, allow_only},
    shared::Shared,
};

/// Maximum size of a request body, in bytes.
const QUESTION_BYTES_MAX: usize = 512 << 10;

/// Answers a request under [`super::PREFIX`] from a member of this cluster.
pub(crate) async fn page(
    shared: &Arc<Shared>,
    head: &Parts,
    body: Posted,
) -> Result<Response<Body>, Refusal> {
    let not_found = || refuse(StatusCode::NOT_FOUND, "404 page not found");
    let donor = shared.config.donor.clone().ok_or_else(not_found)?;
    compat::check(&shared.config, &head.headers)
        .map_err(|mismatch| refuse(StatusCode::PRECONDITION_FAILED, mismatch.to_string()))?;
    let from = compat::text(&head.headers, SERVER_FROM);
    if compat::parse_id(from).is_none_or(|id| shared.peer(id).is_none()) {
        return Err(refuse(StatusCode::FORBIDDEN, "the sender is not a member of the cluster"));
    }
    let path = head.uri.path();
    log!(Info, "another member is requesting data that it lost", "remote-peer-id" => from, "path" => path);
    match path {
        ENTRIES => {
            allow_only(head, Method::POST, "POST")?;
            entries(shared, donor, body).await
        }
        DATABASE => {
            allow_only(head, Method::GET, "GET")?;
            database(shared, donor).await
        }
        _ => Err(not_found()),
    }
}

async fn entries(shared: &Shared, donor: Arc<dyn Donor>, body: Posted) -> Result<Response<Body>, Refusal> {
    let unread = || refuse(StatusCode::BAD_REQUEST, "invalid request");
    let whole = timeout(READ_TIMEOUT, Limited::new(body, QUESTION_BYTES_MAX).collect()).await;
    let whole = whole.map_err(|_| unread())?.map_err(|_| unread())?.to_bytes();
    let named = asked(&whole).ok_or_else(unread)?;
    // Only one transfer runs at a time, as with databases, because each one causes heavy disk reads.
    let place = Arc::clone(&shared.donations).acquire_owned().await;
    let found = shared.runtime.spawn_blocking(move || {
        let _place = place;
        donor.entries(&named, ANSWER_DATA_MAX)
    });
    let found = found.await.map_err(|error| broken(error.to_string()))?.map_err(broken)?;
    Ok(Response::new(body_of(answer(&found))))
}

async fn database(shared: &Shared, donor: Arc<dyn Donor>) -> Result<Response<Body>, Refusal> {
    let Ok(place) = Arc::clone(&shared.donations).try_acquire_owned() else {
        return Err(refuse(StatusCode::SERVICE_UNAVAILABLE, "another member is already being repaired"));
    };
    let image = shared.runtime.spawn_blocking(move || donor.database().inspect(outgoing::prepare));
    let image = image.await.map_err(|error| broken(error.to_string()))?.map_err(broken)?;
    let mut page = Response::new(outgoing::stream(&shared.runtime, image, Bytes::new(), place));
    page.headers_mut().insert(TRAILER, HeaderValue::from_static(FILE_SUM));
    Ok(page)
}

fn broken(why: String) -> Refusal {
    let why = io::Error::other(why);
    log!(Warn, "cannot send repair data to another member", "error" => why.to_string());
    refuse(StatusCode::INTERNAL_SERVER_ERROR, why.to_string())
}
