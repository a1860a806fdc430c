//! Shows which keys and clients cause the load, by sampling calls, and how much space the keys of a range
//! need.

use std::{rc::Rc, sync::Arc};

use base64::{Engine, engine::general_purpose::URL_SAFE_NO_PAD};
use bytes::Bytes;
use http::{Request, Response, StatusCode, request::Parts};
use node::{Caller, Totals};
use proto::etcdserverpb::{AuthUserListRequest, RangeRequest};
use serve::{Answer, Peer, RequestBody};

use crate::{call::Call, gateway, method::Method, thread::Thread};

/// One call in this many is sampled, for each method.
pub const SAMPLED_EVERY: u64 = 16;

/// The page about the load.
const TOP: &str = "/mainstay/top";
/// The page about the space of a range: `?key=…&range_end=…`, both in URL-safe base64 without padding.
const SPACE: &str = "/mainstay/space";

/// A sampled call. It represents [`SAMPLED_EVERY`] calls.
#[derive(Clone, Copy, Debug)]
pub struct Sampled<'a> {
    /// Its method.
    pub method: Method,
    /// Its request, encoded.
    pub request: &'a Bytes,
    /// `host:port` of the client.
    pub remote: &'a str,
    /// The user, if it is known without asking the core.
    pub user: Option<&'a str>,
}

/// The content of a page.
#[derive(Clone, Copy, Debug)]
pub enum Shown {
    /// The load of the member.
    Busy {
        /// Whether keys and clients are included, because the caller may read every key.
        with_keys: bool,
    },
    /// The space of the keys in a range that the caller may read.
    Space(Totals),
}

/// Renders a page.
pub type InsightPage = Arc<dyn Fn(&Peer, &Parts, Shown) -> Response<Bytes> + Send + Sync>;

/// Receives the samples and renders the page about them.
#[derive(Clone)]
pub struct Insight {
    /// Called when a sampled call begins. It runs on network threads, so it must be fast.
    pub sample: Arc<dyn Fn(&Sampled<'_>) + Send + Sync>,
    /// The pages at `/mainstay/top` and `/mainstay/space` for clients.
    pub page: InsightPage,
    /// The path of a page in [`crate::Config::routes`] that requires permission to read every key.
    pub guarded: &'static str,
    /// The path of one that requires the role root.
    pub for_root: &'static str,
}

impl Call {
    /// Passes the call on if it is to be sampled.
    pub(crate) fn sample(&self, request: &Bytes) {
        let Some(insight) = &self.thread.common.insight else { return };
        if !self.thread.shard.method(self.method).started.value().is_multiple_of(SAMPLED_EVERY) {
            return;
        }
        let token = self.caller().and_then(|caller| caller.token.as_ref());
        let holder = token.and_then(|token| self.thread.member.summary.user_of_token(token));
        let user = holder.as_deref().or(self.caller().and_then(|caller| caller.common_name.as_deref()));
        (insight.sample)(&Sampled { method: self.method, request, remote: self.remote(), user });
    }
}

/// The answer, if the request is for one of the pages, or for a guarded one without permission.
pub(crate) async fn answer(
    thread: &Rc<Thread>,
    peer: &Peer,
    request: &Request<RequestBody>,
) -> Option<Answer> {
    let path = request.uri().path();
    let insight = thread.common.insight.as_ref()?;
    if ![TOP, SPACE, insight.guarded, insight.for_root].contains(&path) {
        return None;
    }
    let mut parts = Request::new(()).into_parts().0;
    (parts.uri, parts.headers) = (request.uri().clone(), request.headers().clone());
    let token = gateway::token_of(&parts.headers);
    let caller =
        node::Caller { is_member: peer.is_member, ..thread.common.caller(token, peer.common_name.clone()) };
    if path == insight.guarded {
        // Without an error the route of the page answers.
        return check_sees_keys(thread, caller).await.err().map(refused);
    }
    if path == insight.for_root {
        // Only root may list users, which the cluster checks as it applies the request.
        let users = node::AuthCall::UserList(AuthUserListRequest {});
        return thread.member.port.auth(caller, users).await.err().map(refused);
    }
    let shown = if path == TOP {
        Shown::Busy { with_keys: check_sees_keys(thread, caller).await.is_ok() }
    } else {
        let Some(range) = range_of(parts.uri.query().unwrap_or_default()) else {
            let text = "key and range_end are required, in URL-safe base64 without padding";
            return Some(Answer::error(StatusCode::BAD_REQUEST, text));
        };
        match thread.member.port.weigh(caller, range).await {
            Ok(totals) => Shown::Space(totals),
            Err(error) => return Some(refused(error)),
        }
    };
    Some((insight.page)(peer, &parts, shown).into())
}

fn refused(error: node::Error) -> Answer {
    Answer { response: gateway::refused(error.into()), in_time: false, upgrade: None }
}

/// Fails unless the caller may read every key, and therefore also see which keys are in use. The core checks
/// this permission like that of any read.
async fn check_sees_keys(thread: &Thread, caller: Caller) -> Result<(), node::Error> {
    let everything = RangeRequest {
        key: Bytes::from_static(&[0]),
        range_end: Bytes::from_static(&[0]),
        limit: 1,
        keys_only: true,
        serializable: true,
        ..RangeRequest::default()
    };
    thread.member.port.range(caller, everything).await.map(drop)
}

/// The range that a query names.
fn range_of(query: &str) -> Option<RangeRequest> {
    let value = |name: &str| {
        let text = query.split('&').find_map(|pair| pair.strip_prefix(name)?.strip_prefix('='))?;
        URL_SAFE_NO_PAD.decode(text).ok().map(Bytes::from)
    };
    let key = value("key").filter(|key| !key.is_empty())?;
    Some(RangeRequest { key, range_end: value("range_end")?, ..RangeRequest::default() })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn ranges_are_any_bytes() {
        let range = range_of("range_end=YjA&key=Yv8_").unwrap();
        assert_eq!((&range.key[..], &range.range_end[..]), (&b"b\xff?"[..], &b"b0"[..]));
        assert!(range_of("key=YQ&range_end=").is_some_and(|range| range.range_end.is_empty()), "one key");
        for query in ["", "key=YQ", "key=&range_end=YQ", "key=Y%51&range_end=YQ", "key=YQ==&range_end=YQ"] {
            assert!(range_of(query).is_none(), "{query}");
        }
    }
}
