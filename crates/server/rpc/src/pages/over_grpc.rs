//! The service [`proto::pages`]. A call becomes the request for a page, and passes that route's guard.

use std::rc::Rc;

use http::{HeaderValue, Method, Request, Uri, header};
use http_body_util::BodyExt;
use prost::Message;
use proto::pages::{POST, PageReply, PageRequest, SERVICE};
use routes::{Port, Program, Route};
use serve::{Call, Code, RequestBody, Status, exchange::End};

use crate::thread::Thread;

pub(crate) async fn serve(thread: Rc<Thread>, mut call: Call) -> Result<(), End> {
    if Port::of(call.peer.traffic) != Port::Client {
        return Err(Status::unknown_service(SERVICE).into());
    }
    let wanted = PageRequest::decode(call.requests.only().await?).map_err(Status::unary_not_protobuf)?;
    let uri = wanted.path.parse::<Uri>().ok().filter(|uri| uri.authority().is_none());
    let (mut parts, ()) = Request::new(()).into_parts();
    parts.uri = uri.ok_or_else(|| Status::new(Code::InvalidArgument, "the path is not that of a URL"))?;
    parts.method = if call.parts.uri.path() == POST { Method::POST } else { Method::GET };
    // No name is needed against DNS rebinding: browsers speak HTTP/2 only with TLS, and their calls have an origin.
    parts.headers.insert(header::HOST, HeaderValue::from_static("localhost"));
    for (from, to) in [
        ("origin", header::ORIGIN),
        ("authorization", header::AUTHORIZATION),
        ("token", header::AUTHORIZATION),
    ] {
        if let Some(value) = call.parts.headers.get(from) {
            parts.headers.insert(to, value.clone());
        }
    }
    let answer =
        if Route::find(Program::Member, Port::Client, parts.uri.path()).is_some_and(Route::is_over_grpc) {
            super::route(thread, Rc::clone(&call.peer), parts, RequestBody::empty()).await
        } else {
            super::not_found().into()
        };
    let status = answer.response.status().as_u16().into();
    let body = answer
        .response
        .into_body()
        .collect()
        .await
        .map_err(|error| Status::new(Code::Internal, error.to_string()))?;
    call.replies.send_executed(PageReply { status, body: body.to_bytes() }.encode_to_vec().into()).await
}
