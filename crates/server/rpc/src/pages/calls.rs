//! Answers the API calls of built-in pages.

use std::rc::Rc;

use http::{Request, Uri};
use serve::{Answer, Peer, RequestBody};

use crate::{
    documents::Inbound,
    gateway::{self, InTime},
    page_calls::PageCalls,
    thread::Thread,
};

/// The rules for a request, if it is an API call from a built-in page.
pub(crate) fn of(calls: &Option<PageCalls>, request: &Request<RequestBody>) -> Option<PageCalls> {
    calls.clone().filter(|calls| request.uri().path().starts_with(calls.prefix))
}

/// Answers a request for which [`of`] has returned the rules.
pub(crate) async fn answer(
    thread: &Rc<Thread>,
    peer: &Peer,
    request: Request<RequestBody>,
    calls: PageCalls,
) -> Answer {
    let (mut parts, body) = request.into_parts();
    if let Some(refusal) = (calls.refuse)(peer, &parts) {
        return refusal.into();
    }
    let route = &parts.uri.path()[calls.prefix.len()..];
    match Uri::try_from(format!("/v3/{route}")) {
        Ok(uri) => parts.uri = uri,
        Err(error) => return Answer::error(http::StatusCode::BAD_REQUEST, &error.to_string()),
    }
    let common_name = peer.common_name.clone();
    let response = gateway::serve_as(thread, &peer.remote, common_name, &parts, Inbound::Http(body)).await;
    let in_time = response.extensions().get::<InTime>().is_some();
    Answer { response, in_time, upgrade: None }
}
