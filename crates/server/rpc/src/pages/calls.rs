//! Answers the API calls of built-in pages.

use std::rc::Rc;

use http::{Uri, request::Parts};
use routes::Route;
use serve::{Answer, Peer, RequestBody};

use crate::{
    documents::Inbound,
    gateway::{self, InTime},
    page_calls::PageCalls,
    thread::Thread,
};

/// Answers a request for [`Route::UiCalls`].
pub(crate) async fn answer(
    thread: &Rc<Thread>,
    peer: &Peer,
    mut parts: Parts,
    body: RequestBody,
    calls: &PageCalls,
) -> Answer {
    if let Some(refusal) = (calls.refuse)(peer, &parts) {
        return refusal.into();
    }
    let route = &parts.uri.path()[Route::UiCalls.path().len()..];
    match Uri::try_from(format!("/v3/{route}")) {
        Ok(uri) => parts.uri = uri,
        Err(error) => return Answer::error(http::StatusCode::BAD_REQUEST, &error.to_string()),
    }
    let common_name = peer.common_name.clone();
    let response = gateway::serve_as(thread, peer, common_name, &parts, Inbound::Http(body)).await;
    let in_time = response.extensions().get::<InTime>().is_some();
    Answer { response, in_time, upgrade: None }
}
