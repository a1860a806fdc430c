//! The page's calls, in the JSON of etcd's gateway. They go to the cluster over gRPC, which takes certificates and is always
//! there. Only reading calls exist here.

use std::{
    io,
    pin::Pin,
    task::{Context, Poll},
};

use bytes::Bytes;
use client::{Client, Code, Reason, Watches};
use http::StatusCode;
use hyper::body::{Body, Frame};
use prost::Message;
use proto::{
    etcdserverpb::{self as pb, watch_request::RequestUnion},
    json::{Style, Type, Writer},
};
use serde_json::{Value, json};
use serve::{Answer, RequestBody, Streamed};
use tokio::sync::mpsc;
use webpage::data::{data, page};

use crate::fail::{Done, Failed};

/// A request has at most two keys.
const REQUEST_BYTES_MAX: usize = 8 << 20;

pub(super) async fn answer(client: &Client, name: &str, body: RequestBody) -> Done<Answer> {
    macro_rules! unary {
        ($method:literal, $call:ident) => {{
            let (request, kind) = read($method, body).await?;
            Ok(page(encode(kind, &client.$call(request).await?)?.into()).into())
        }};
    }
    match name {
        "auth/role/get" => unary!("Auth/RoleGet", role_get),
        "auth/status" => unary!("Auth/AuthStatus", auth_status),
        "auth/user/get" => unary!("Auth/UserGet", user_get),
        "auth/user/list" => unary!("Auth/UserList", user_list),
        "cluster/member/list" => unary!("Cluster/MemberList", member_list),
        "kv/range" => unary!("KV/Range", range),
        "lease/leases" => unary!("Lease/LeaseLeases", lease_leases),
        "lease/timetolive" => unary!("Lease/LeaseTimeToLive", lease_time_to_live),
        "maintenance/status" => unary!("Maintenance/Status", status),
        "watch" => watch(client, body).await,
        _ => Ok(Answer::error(StatusCode::FORBIDDEN, "The page may not make this call.")),
    }
}

fn invalid(error: impl ToString) -> Failed {
    Failed::new(error.to_string())
}

/// The request, and the type of its reply.
async fn read<R: Message + Default>(method: &str, mut body: RequestBody) -> Done<(R, Type)> {
    let (request, reply) =
        proto::json::method(&format!("/etcdserverpb.{method}")).ok_or_else(|| invalid("no such method"))?;
    let mut json = Vec::new();
    while let Some(piece) = body.next().await.map_err(invalid)? {
        if json.len() + piece.len() > REQUEST_BYTES_MAX {
            return Err(invalid("the request is too large"));
        }
        json.extend_from_slice(&piece);
    }
    Ok((R::decode(&*request.read(&json).map_err(invalid)?).map_err(invalid)?, reply))
}

fn encode(kind: Type, reply: &impl Message) -> Done<Vec<u8>> {
    let mut json = Vec::new();
    let mut writer = Writer::new(kind, Style::Message);
    writer.push(&reply.encode_to_vec(), &mut json).map_err(invalid)?;
    writer.finish(&mut json).map_err(invalid)?;
    Ok(json)
}

async fn watch(client: &Client, body: RequestBody) -> Done<Answer> {
    let (request, kind) = read::<pb::WatchRequest>("Watch/Watch", body).await?;
    let Some(RequestUnion::CreateRequest(create)) = request.request_union else {
        return Err(invalid("create_request is missing"));
    };
    let mut watches = Watches::new(client, true);
    let (sender, lines) = mpsc::channel(1);
    tokio::spawn(async move {
        watches.add(create).await;
        loop {
            let next = tokio::select! {
                () = sender.closed() => return,
                next = watches.next() => next.map_err(Failed::from).and_then(|next| encode(kind, &next.reply)),
            };
            let line = match &next {
                Ok(reply) => [&b"{\"result\":"[..], reply, b"}\n"].concat(),
                Err(failed) => format!("{}\n", json!({ "error": status(failed).1 })).into_bytes(),
            };
            if sender.send(line.into()).await.is_err() || next.is_err() || watches.is_over() {
                return;
            }
        }
    });
    Ok(page(Bytes::new()).map(|_| Box::pin(Lines(lines)) as Streamed).into())
}

struct Lines(mpsc::Receiver<Bytes>);

impl Body for Lines {
    type Data = Bytes;
    type Error = io::Error;

    fn poll_frame(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<Option<io::Result<Frame<Bytes>>>> {
        self.0.poll_recv(cx).map(|line| line.map(|line| Ok(Frame::data(line))))
    }
}

/// The page acts on two codes. It must never ask for a login, since the credentials are the command's.
fn status(failed: &Failed) -> (StatusCode, Value) {
    let (status, code) = match failed.reason {
        Some(Reason::PermissionDenied) => (StatusCode::FORBIDDEN, Code::PermissionDenied),
        _ if failed.unanswered => (StatusCode::SERVICE_UNAVAILABLE, Code::Unavailable),
        _ => (StatusCode::BAD_REQUEST, Code::Unknown),
    };
    (status, json!({ "code": code as i32, "message": failed.what }))
}

pub(super) fn refusal(failed: Failed) -> Answer {
    error(status(&failed))
}

pub(super) fn without_token() -> Answer {
    let body =
        json!({ "code": Code::FailedPrecondition as i32, "message": "The token is missing or out of date." });
    error((StatusCode::UNAUTHORIZED, body))
}

fn error((status, body): (StatusCode, Value)) -> Answer {
    let mut response = data(&body);
    *response.status_mut() = status;
    response.into()
}
