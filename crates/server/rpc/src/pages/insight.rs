//! The pages that show the load of a member, the storage that keys use, and their limits.

use base64::{Engine, engine::general_purpose::URL_SAFE_NO_PAD};
use bytes::Bytes;
use http::{StatusCode, request::Parts};
use proto::etcdserverpb::RangeRequest;
use serve::{Answer, Peer};

use super::guard::{caller_of, refused};
use crate::{
    config::Extent,
    insight::{Insight, Shown},
    thread::Thread,
};

/// The number of children in the page about a prefix, unless the query has `max`.
const CHILDREN: usize = 50;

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

/// The page about the children of a prefix: `?prefix=…&max=N`. Both are optional, and the prefix is in URL-safe base64
/// without padding.
pub(super) async fn usage(thread: &Thread, insight: &Insight, peer: &Peer, request: &Parts) -> Answer {
    let query = request.uri.query().unwrap_or_default();
    let prefix = URL_SAFE_NO_PAD.decode(parameter(query, "prefix").unwrap_or_default());
    let (Ok(prefix), Ok(max)) = (prefix, parameter(query, "max").map_or(Ok(CHILDREN), str::parse)) else {
        let text = "prefix must be in URL-safe base64 without padding, and max must be a number";
        return Answer::error(StatusCode::BAD_REQUEST, text);
    };
    match thread.member.port.usage(caller_of(thread, peer, &request.headers), &prefix, max).await {
        Ok(breakdown) => (insight.page)(peer, request, Shown::Usage(breakdown)).into(),
        Err(error) => refused(error),
    }
}

/// The page about the limits of prefixes and users.
pub(super) async fn quotas(thread: &Thread, insight: &Insight, peer: &Peer, request: &Parts) -> Answer {
    match thread.member.port.quotas(caller_of(thread, peer, &request.headers)).await {
        Ok(report) => (insight.page)(peer, request, Shown::Quotas(report)).into(),
        Err(error) => refused(error),
    }
}

fn parameter<'a>(query: &'a str, name: &str) -> Option<&'a str> {
    query.split('&').find_map(|pair| pair.strip_prefix(name)?.strip_prefix('='))
}

/// The range that a query names.
fn range_of(query: &str) -> Option<RangeRequest> {
    let value = |name: &str| URL_SAFE_NO_PAD.decode(parameter(query, name)?).ok().map(Bytes::from);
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
