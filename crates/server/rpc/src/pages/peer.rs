//! Pages that members request from each other (upstream: server/etcdserver/api/etcdhttp/peer.go): this
//! member's view of the cluster, and answers that only the leader can give. Raft's streams are not here.

pub(super) mod checks;
mod leader;

use std::time::{Duration, SystemTime};

use bytes::Bytes;
use golang::json::quote;
use http::{HeaderName, HeaderValue, StatusCode, header::ALLOW, request::Parts};
use http_body_util::{BodyExt, LengthLimitError, Limited};
use node::Caller;
use proto::etcdserverpb::{Member as Listed, MemberListRequest};
use routes::Route;
use serve::RequestBody;

use super::{JSON, Page, TEXT, error_page, get_only, method_not_allowed, not_found, page, version};
use crate::{errors::Reason, thread::Thread};

const CLUSTER_ID: HeaderName = HeaderName::from_static("x-etcd-cluster-id");
/// Longest request body (upstream: `maxLeaseHTTPRequestSize`).
const BODY_BYTES_MAX: usize = 64 << 10;
/// Timeout for receiving a body.
const BODY_TIMEOUT: Duration = Duration::from_secs(5);

/// The unread body of a request.
pub(super) struct PeerBody(pub(super) RequestBody);

/// Why a body cannot be read.
enum BodyError {
    TooLarge,
    Broken,
}

impl BodyError {
    fn into_page(self) -> Page {
        match self {
            BodyError::TooLarge => error_page(StatusCode::PAYLOAD_TOO_LARGE, "request body too large"),
            BodyError::Broken => error_page(StatusCode::BAD_REQUEST, "error reading body"),
        }
    }
}

impl PeerBody {
    async fn collect(self) -> Result<Bytes, BodyError> {
        let whole = Limited::new(self.0, BODY_BYTES_MAX).collect();
        match tokio::time::timeout(BODY_TIMEOUT, whole).await {
            Ok(Ok(whole)) => Ok(whole.to_bytes()),
            Ok(Err(error)) if error.is::<LengthLimitError>() => Err(BodyError::TooLarge),
            Ok(Err(_)) | Err(_) => Err(BodyError::Broken),
        }
    }
}

/// The answer to a request.
pub(super) async fn page_of(thread: &Thread, route: Route, request: &Parts, body: PeerBody) -> Page {
    match route {
        Route::Promote => leader::promote(thread, request, &request.uri.path()[route.path().len()..]).await,
        Route::RenewLease => leader::renew(thread, request, body).await,
        Route::LeaseKeys => leader::time_to_live(thread, request, body).await,
        Route::Hash => checks::hash_kv(thread, request, body).await,
        Route::Downgrade => checks::downgrade_enabled(thread, request).await,
        Route::Version => get_only(request, || version(thread)),
        Route::Members if request.method != http::Method::GET => method_not_allowed(),
        Route::Members => members(thread).await,
        Route::Probing => page(StatusCode::OK, Some(TEXT), probe(SystemTime::now())),
        _ => not_found(),
    }
}

fn probe(now: SystemTime) -> String {
    format!("{{\"OK\":true,\"Now\":\"{}\"}}\n", telemetry::log::timestamp(now))
}

async fn members(thread: &Thread) -> Page {
    // Uses this member's local view, because other members need an answer even when there is no leader.
    let request = MemberListRequest { linearizable: false };
    let reply = match thread.member.port.member_list(Caller::internal(), request).await {
        Ok(reply) => reply,
        Err(error) => {
            return error_page(StatusCode::INTERNAL_SERVER_ERROR, &Reason::from(error).to_string());
        }
    };
    let mut members = reply.members;
    members.sort_by_key(|member| member.id);
    let members: Vec<_> = members.iter().map(member_json).collect();
    let page = page(StatusCode::OK, Some(JSON), format!("[{}]\n", members.join(",")));
    let cluster = reply.header.map_or(0, |header| header.cluster_id);
    with_id(page, &format!("{cluster:x}"))
}

fn with_id(mut page: Page, cluster: &str) -> Page {
    let cluster = HeaderValue::from_str(cluster).expect("digits are printable ASCII");
    page.headers_mut().insert(CLUSTER_ID, cluster);
    page
}

/// Adds the header with the cluster id.
async fn with_cluster(thread: &Thread, page: Page) -> Page {
    with_id(page, &cluster_id(thread).await)
}

/// The cluster id in hexadecimal.
async fn cluster_id(thread: &Thread) -> String {
    let list =
        thread.member.port.member_list(Caller::internal(), MemberListRequest { linearizable: false }).await;
    let cluster = list.ok().and_then(|reply| reply.header).map_or(0, |header| header.cluster_id);
    format!("{cluster:x}")
}

/// Refuses a method. `allow` is the allowed method.
fn refuse_method(allow: Option<&'static str>) -> Page {
    let mut page = error_page(StatusCode::METHOD_NOT_ALLOWED, "Method Not Allowed");
    if let Some(allow) = allow {
        page.headers_mut().insert(ALLOW, HeaderValue::from_static(allow));
    }
    page
}

/// The JSON of a member, with the same fields as in membership files. Empty and `false` fields are omitted.
fn member_json(member: &Listed) -> String {
    let list = |urls: &[String]| urls.iter().map(|url| quote(url)).collect::<Vec<_>>().join(",");
    let mut text = format!("{{\"id\":{},\"peerURLs\":[{}]", member.id, list(&member.peer_ur_ls));
    if member.is_learner {
        text.push_str(",\"isLearner\":true");
    }
    if !member.name.is_empty() {
        text.push_str(&format!(",\"name\":{}", quote(&member.name)));
    }
    if !member.client_ur_ls.is_empty() {
        text.push_str(&format!(",\"clientURLs\":[{}]", list(&member.client_ur_ls)));
    }
    text.push('}');
    text
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn empty_fields_are_left_out() {
        let mut member = Listed { id: u64::MAX, peer_ur_ls: vec!["http://a:1".into()], ..Default::default() };
        assert_eq!(member_json(&member), r#"{"id":18446744073709551615,"peerURLs":["http://a:1"]}"#);
        member.is_learner = true;
        member.name = "m\"1".into();
        member.client_ur_ls = vec!["http://a:2".into(), "http://b:2".into()];
        assert_eq!(
            member_json(&member),
            r#"{"id":18446744073709551615,"peerURLs":["http://a:1"],"isLearner":true,"name":"m\"1","clientURLs":["http://a:2","http://b:2"]}"#
        );
    }

    #[test]
    fn probes_are_answered_with_the_time() {
        assert_eq!(probe(SystemTime::UNIX_EPOCH), "{\"OK\":true,\"Now\":\"1970-01-01T00:00:00.000000Z\"}\n");
    }
}
