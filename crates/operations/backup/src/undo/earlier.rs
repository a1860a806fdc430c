//! The keys of the earlier state, from a backup or from the cluster's own history.

use std::collections::BTreeMap;

use bytes::Bytes;
use client::{Client, Pages, Reason};
use prost::Message;
use proto::{etcdserverpb as pb, mvccpb::KeyValue};

use types::{KeyRange, Revision};

use crate::{
    Spill, Spilled,
    error::{Error, Result},
    past::State,
};

/// Number of keys in a page of the cluster's history.
const PAGE_KEYS: i64 = 128;

/// See the module.
pub(super) enum Earlier {
    Stored(Box<State>),
    Copied(Copied),
}

/// A key of the earlier state, without its value.
pub(super) struct Row {
    pub(super) key: Bytes,
    /// The row in a database.
    pub(super) at: Revision,
    pub(super) bytes: usize,
}

/// Keys from the cluster's history. They are copied, so that a compaction cannot remove them while the user reads the
/// list.
pub(super) struct Copied {
    revision: i64,
    pairs: Spill,
    spans: BTreeMap<Bytes, Spilled>,
}

impl Earlier {
    pub(super) fn revision(&self) -> i64 {
        match self {
            Earlier::Stored(state) => state.revision,
            Earlier::Copied(copied) => copied.revision,
        }
    }

    /// The first `limit` keys of a range.
    pub(super) fn rows(&self, range: &KeyRange, limit: usize) -> Vec<Row> {
        match self {
            Earlier::Stored(state) => state
                .rows(range)
                .take(limit)
                .map(|(key, at, bytes)| Row { key: Bytes::copy_from_slice(key), at, bytes })
                .collect(),
            Earlier::Copied(copied) => {
                let spans = copied.spans.range(range.key.clone()..);
                let inside = spans.take_while(|(key, _)| range.contains(key)).take(limit);
                inside
                    .map(|(key, span)| Row { key: key.clone(), at: Revision::new(0, 0), bytes: span.len })
                    .collect()
            }
        }
    }

    /// Whether [`Earlier::pair`] needs the key, and not the row.
    pub(super) fn finds_by_key(&self) -> bool {
        matches!(self, Earlier::Copied(_))
    }

    /// A key with its value.
    pub(super) fn pair(&self, key: &[u8], row: Revision) -> Result<KeyValue> {
        match self {
            Earlier::Stored(state) => state.pair(row),
            Earlier::Copied(copied) => copied.pair(key),
        }
    }
}

impl Copied {
    /// Copies the keys of some ranges.
    pub(super) async fn read(client: &Client, revision: i64, ranges: Vec<KeyRange>) -> Result<Copied> {
        let mut copied = Copied { revision, pairs: Spill::default(), spans: BTreeMap::new() };
        for KeyRange { key, end: range_end } in ranges {
            let mut pages =
                Pages::new(pb::RangeRequest { key, range_end, revision, ..Default::default() }, PAGE_KEYS);
            while let Some(request) = pages.request() {
                let reply = client.range(request).await.map_err(|error| not_in_history(revision, error))?;
                for pair in pages.hear(reply) {
                    copied
                        .spans
                        .insert(Bytes::copy_from_slice(&pair.key), copied.pairs.push(&pair.encode_to_vec())?);
                }
            }
        }
        Ok(copied)
    }

    fn pair(&self, key: &[u8]) -> Result<KeyValue> {
        let missing =
            || Error::Missing(format!("revision {} of the cluster lacks a key that it had", self.revision));
        let bytes = self.pairs.read(*self.spans.get(key).ok_or_else(missing)?)?;
        KeyValue::decode(Bytes::from(bytes)).map_err(|_| missing())
    }
}

/// Explains why the cluster has refused to read at a revision.
#[must_use]
pub fn not_in_history(revision: i64, error: client::Error) -> Error {
    match error.reason() {
        Some(Reason::Compacted) => Error::Missing(format!(
            "the cluster has compacted revision {revision}; a backup may still have it: add --from with its location"
        )),
        Some(Reason::FutureRevision) => {
            Error::Missing(format!("the cluster has not reached revision {revision}"))
        }
        _ => Error::Cluster(error),
    }
}
