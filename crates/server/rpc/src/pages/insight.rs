//! The pages that show the load of a member and the storage used by a key range.

use std::rc::Rc;

use base64::{Engine, engine::general_purpose::URL_SAFE_NO_PAD};
use bytes::Bytes;
use http::{Request, StatusCode};
use node::Caller;
use proto::etcdserverpb::{AuthUserListRequest, RangeRequest};
use serve::{Answer, Peer, RequestBody};

use crate::{gateway, insight::Shown, thread::Thread};

/// The page about the load.
const TOP: &str = "/mainstay/top";
/// The page about the storage used by a range: `?key=…&range_end=…`, both in URL-safe base64 without padding.
const SPACE: &str = "/mainstay/space";

/// The answer, if the request is for one of these pages, or for a guarded page that the caller may not see.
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
        // If the check passes, the page's own route answers.
        return check_sees_keys(thread, caller).await.err().map(refused);
    }
    if path == insight.for_root {
        // Listing users serves as the check for root: only root may do it, which is verified at apply time.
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

/// Fails unless the caller may read every key, which also entitles it to see which keys are in use. The core
/// checks this permission as for any read.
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
