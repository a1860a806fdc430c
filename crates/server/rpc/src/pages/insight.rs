//! The pages that show the load of a member and the storage used by a key range.

use base64::{Engine, engine::general_purpose::URL_SAFE_NO_PAD};
use bytes::Bytes;
use http::{StatusCode, request::Parts};
use proto::etcdserverpb::RangeRequest;
use serve::{Answer, Peer};

use super::guard::{Extent, caller_of, refused};
use crate::{
    insight::{Insight, Shown},
    thread::Thread,
};

/// The page about the load.
pub(super) fn top(insight: &Insight, peer: &Peer, request: &Parts, extent: Extent) -> Answer {
    (insight.page)(peer, request, Shown::Busy { with_keys: extent == Extent::Whole }).into()
}

/// The page about the storage used by a range: `?key=…&range_end=…`, both in URL-safe base64 without padding.
pub(super) async fn space(thread: &Thread, insight: &Insight, peer: &Peer, request: &Parts) -> Answer {
    let Some(range) = range_of(request.uri.query().unwrap_or_default()) else {
        let text = "key and range_end are required, in URL-safe base64 without padding";
        return Answer::error(StatusCode::BAD_REQUEST, text);
    };
    match thread.member.port.weigh(caller_of(thread, peer, &request.headers), range).await {
        Ok(totals) => (insight.page)(peer, request, Shown::Space(totals)).into(),
        Err(error) => refused(error),
    }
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
