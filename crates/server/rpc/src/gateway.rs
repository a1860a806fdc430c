//! The JSON gateway: gRPC's methods as POST requests under `/v3/` (contract/http.tsv).
//!
//! A request becomes an ordinary call: its JSON becomes a message, and its headers become metadata. The call
//! runs in the connection's task, and only as fast as the client reads: its replies pass through a
//! [`ReplyBuffer`] one at a time and are sent as JSON. Only a token identifies the user of such a call. The
//! name in the client certificate is ignored, except for the built-in page ([`crate::PageCalls`]) and with
//! `--gateway-cert-auth`.

use std::rc::Rc;

use http::{
    HeaderName, Response, StatusCode,
    header::{HOST, ORIGIN},
    request::Parts,
};

use crate::{
    call::{self, Call},
    documents::{Documents, Inbound},
    errors::{Reason, Status},
    method::{Kind, Method},
    service,
    thread::Thread,
};
use serve::{Peer, ReplyBuffer, Running, Streamed};

mod answer;
mod errors;
pub(crate) mod fuzzing;
mod metadata;
mod routes;
pub(crate) mod websocket;

#[cfg(test)]
pub(crate) use routes::route_of;

/// Marks a response that pins an old state of the store. The client must therefore read each piece within a timeout.
#[derive(Clone, Copy, Debug)]
pub(crate) struct InTime;

/// Returns a reason to refuse the connection if authentication is enabled and the client's certificate names
/// a user. The client might expect to be logged in as that user, but the gateway ignores the name.
pub(crate) fn refuses(thread: &Thread, peer: &Peer) -> Option<&'static str> {
    let named = peer.secure && peer.common_name.as_ref().is_some_and(|name| !name.is_empty());
    (named && !thread.common.pages.gateway_cert_auth && thread.member.summary.auth_enabled()).then_some(
        "CommonName of client sending a request against gateway will be ignored and not used as expected",
    )
}

/// Returns a reason to refuse a browser's request if it is cross-site. Browsers attach their client
/// certificate to requests from any site, and any site can read from a WebSocket, but the certificate is
/// not meant for them. Sites in `--cors` are allowed, unless the certificate would log them in.
pub(crate) fn refuses_site(thread: &Thread, peer: &Peer, request: &Parts) -> Option<&'static str> {
    let logs_in = user_of(thread, peer).is_some();
    if !logs_in && thread.common.page_calls.is_none() || peer.certificate.is_none() {
        return None;
    }
    let text = |name: HeaderName| request.headers.get(name).and_then(|value| value.to_str().ok());
    // Browsers send this with every POST and WebSocket, and no other request becomes a call.
    let origin = request.headers.get(ORIGIN)?.to_str().unwrap_or_default();
    // In HTTP/2, the host may be part of the URI.
    let authority = request.uri.authority().map(http::uri::Authority::as_str);
    let host = authority.or_else(|| text(HOST)).unwrap_or_default();
    if origin.strip_prefix("https://") == Some(host) {
        return None;
    }
    if logs_in {
        return Some("Other sites may not log in with a browser's client certificate.");
    }
    let allowed = thread.common.pages.cors.iter().any(|allowed| allowed == origin);
    (!allowed).then_some("Other sites may not use a browser's client certificate unless --cors lists them.")
}

/// The user that the certificate names, with `--gateway-cert-auth`.
fn user_of<'a>(thread: &Thread, peer: &'a Peer) -> Option<&'a String> {
    peer.common_name.as_ref().filter(|name| thread.common.pages.gateway_cert_auth && !name.is_empty())
}

/// Answers a request that [`refuses_site`] has let pass. Dropping the answer cancels the call.
pub(crate) async fn serve(
    thread: &Rc<Thread>,
    peer: &Peer,
    request: &Parts,
    body: Inbound,
) -> Response<Streamed> {
    serve_as(thread, peer, user_of(thread, peer).cloned(), request, body).await
}

/// Like [`serve`], for a client that is identified by its certificate.
pub(crate) async fn serve_as(
    thread: &Rc<Thread>,
    peer: &Peer,
    common_name: Option<String>,
    request: &Parts,
    body: Inbound,
) -> Response<Streamed> {
    match translate(thread, peer, common_name, request, body).await {
        Ok((running, method)) => {
            let share = Rc::clone(&thread.net.share);
            let reply = types_of(method).1;
            match method.kind() {
                Kind::Unary => answer::unary(running, reply, share, method.writes()).await,
                Kind::ServerStream | Kind::BidiStream => {
                    let mut response = answer::stream(running, reply, share).await;
                    if method == Method::Snapshot {
                        // The response pins an old state of the database file until the client has read it.
                        response.extensions_mut().insert(InTime);
                    }
                    response
                }
            }
        }
        Err((http, status)) => errors::page(http, &status),
    }
}

async fn translate(
    thread: &Rc<Thread>,
    peer: &Peer,
    common_name: Option<String>,
    request: &Parts,
    body: Inbound,
) -> Result<(Running, Method), (StatusCode, Status)> {
    let method = routes::method_of(&request.method, request.uri.path())?;
    let refused = |status: Status| (errors::http_status(status.code), status);
    let head = metadata::parse(&request.headers).map_err(refused)?;
    // This reservation lasts until the body has arrived. The call then makes a separate reservation.
    let _hold = thread.net.share.hold(call::cost(&head)).ok_or_else(|| refused(Status::over_budget()))?;
    let mut documents = Documents::new(thread, types_of(method).0, body);
    if method.kind() != Kind::BidiStream {
        // The request is parsed completely before the call begins.
        documents.read_only(thread).await.map_err(refused)?;
    }
    if head.timeout.is_some_and(|timeout| timeout.is_zero()) {
        return Err(refused(Reason::ContextDeadline.into()));
    }
    let replies = Rc::new(ReplyBuffer::default());
    let mut call = Call::translated(thread, method, head, common_name, peer, documents, Rc::clone(&replies));
    let call = async move { service::run(&mut call).await };
    Ok((Running::new(Box::pin(call), replies), method))
}

/// The response to a page request that the member has refused.
pub(crate) fn refused(reason: Reason) -> Response<Streamed> {
    let status = Status::from(reason);
    errors::page(errors::http_status(status.code), &status)
}

/// The token in the headers of a browser or a tool.
pub(crate) fn token_of(headers: &http::HeaderMap) -> Option<String> {
    metadata::parse(headers).ok().and_then(|head| head.token)
}

/// The types of request and reply.
fn types_of(method: Method) -> (proto::json::Type, proto::json::Type) {
    let path = format!("/{}/{}", method.service(), method.name());
    proto::json::method(&path).expect("every method is in the JSON tables")
}
