//! Reads a long range in pages, at a cost that is linear in its keys.
//!
//! A server counts all keys up to the end of the requested range, whatever the limit. Pages with an open end therefore
//! cost the square of the keys. So the names of the next keys are fetched in a few large requests, and each page then
//! asks for a range that ends with its own last key.

use std::collections::VecDeque;

use bytes::Bytes;
use proto::{etcdserverpb as pb, mvccpb::KeyValue};

/// Number of requests with an open end. A range with no more pages than this needs no list of names.
const OPEN_REQUESTS: i64 = 16;
/// Maximum number of names in one reply. A longer range needs more than [`OPEN_REQUESTS`].
const NAMES_MAX: i64 = 100_000;

/// The requests for a range at one revision, in key order. Send each [`Pages::request`], and pass its reply to
/// [`Pages::hear`].
#[derive(Clone, Debug)]
pub struct Pages {
    /// The keys that were not returned yet.
    rest: pb::RangeRequest,
    page_keys: i64,
    /// How many more keys are wanted.
    left: i64,
    /// See [`Pages::total`].
    total: Option<i64>,
    /// The ends of the next pages, exclusive.
    ends: VecDeque<Bytes>,
}

impl Pages {
    /// The request's limit applies to all pages together. Without a revision, that of the first reply is used.
    #[must_use]
    pub fn new(request: pb::RangeRequest, page_keys: i64) -> Pages {
        let left = if request.limit > 0 { request.limit } else { i64::MAX };
        Pages { rest: request, page_keys: page_keys.max(1), left, total: None, ends: VecDeque::new() }
    }

    /// The revision of all pages, once there is a reply.
    #[must_use]
    pub fn revision(&self) -> i64 {
        self.rest.revision
    }

    /// The number of keys in the range, once there is a reply.
    #[must_use]
    pub fn total(&self) -> i64 {
        self.total.unwrap_or(0)
    }

    /// The next request; `None` after the last page.
    #[must_use]
    pub fn request(&self) -> Option<pb::RangeRequest> {
        let page = pb::RangeRequest { limit: self.page_keys.min(self.left), ..self.rest.clone() };
        (self.left > 0).then(|| match (self.ends.front(), self.names()) {
            (Some(end), _) => pb::RangeRequest { range_end: end.clone(), ..page },
            (None, Some(limit)) => pb::RangeRequest { limit, keys_only: true, ..page },
            (None, None) => page,
        })
    }

    /// How many names to ask for, if that is more than a page.
    fn names(&self) -> Option<i64> {
        Some((self.total() / OPEN_REQUESTS).min(NAMES_MAX).min(self.left))
            .filter(|names| *names > self.page_keys)
    }

    /// Takes the reply to the last request, and returns the next pairs. There may be none, although more follow.
    pub fn hear(&mut self, reply: pb::RangeResponse) -> Vec<KeyValue> {
        let after = |pair: &KeyValue| Bytes::from([&pair.key[..], &[0]].concat());
        let is_open = self.ends.pop_front().is_none();
        if is_open && self.names().is_some() && !self.rest.keys_only && !reply.kvs.is_empty() {
            self.ends =
                reply.kvs.chunks(self.page_keys as usize).filter_map(<[_]>::last).map(after).collect();
            if !reply.more {
                self.left = self.left.min(reply.kvs.len() as i64);
            }
            return Vec::new();
        }
        if self.rest.revision <= 0 {
            self.rest.revision = reply.header.as_ref().map_or(0, |header| header.revision);
        }
        self.total.get_or_insert(reply.count);
        self.left -= reply.kvs.len() as i64;
        if let Some(last) = reply.kvs.last() {
            self.rest.key = after(last);
        }
        if is_open && (!reply.more || reply.kvs.is_empty()) {
            self.left = 0;
        }
        reply.kvs
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Reads from a server with this many keys, checks the result, and returns how many keys the server has counted.
    fn counted(keys: u32, limit: i64, keys_only: bool) -> usize {
        let pair = |number: u32, keys_only| KeyValue {
            key: number.to_be_bytes().to_vec().into(),
            value: if keys_only { "" } else { "v" }.into(),
            ..KeyValue::default()
        };
        let all = Vec::from_iter(0..keys);
        let position = |key: &[u8]| all.partition_point(|number| number.to_be_bytes()[..] < *key);
        let mut pages =
            Pages::new(pb::RangeRequest { range_end: "z".into(), limit, keys_only, ..Default::default() }, 5);
        let (mut read, mut counted) = (Vec::new(), 0);
        while let Some(request) = pages.request() {
            assert_eq!(request.revision, if read.is_empty() { 0 } else { 7 });
            assert!(request.limit > 0 && (request.keys_only || request.limit <= 5));
            let inside = &all[position(&request.key)..position(&request.range_end)];
            counted += inside.len();
            read.extend(
                pages.hear(pb::RangeResponse {
                    header: Some(pb::ResponseHeader {
                        revision: 7 + read.len() as i64,
                        ..Default::default()
                    }),
                    kvs: inside
                        .iter()
                        .take(request.limit as usize)
                        .map(|number| pair(*number, request.keys_only))
                        .collect(),
                    more: inside.len() as i64 > request.limit,
                    count: inside.len() as i64,
                }),
            );
        }
        let wanted = if limit > 0 { keys.min(limit as u32) } else { keys };
        assert!(read.into_iter().eq((0..wanted).map(|number| pair(number, keys_only))), "{keys} {limit}");
        assert_eq!(pages.total(), i64::from(keys));
        counted
    }

    #[test]
    fn every_key_is_read_once_and_counted_a_few_times() {
        for keys in (0..200).chain([2000, 20_000]) {
            for (limit, keys_only) in
                [(0, false), (0, true), (1, false), (13, false), (150, false), (150, true)]
            {
                assert!(counted(keys, limit, keys_only) <= 12 * keys as usize, "{keys} {limit}");
            }
        }
    }
}
