//! Loads the keys of an earlier state into memory.

use std::collections::BTreeMap;

use bytes::Bytes;
use prost::Message;
use proto::mvccpb::KeyValue;
use snapshots::walk::Row;
use types::{KeyRange, Revision};

use super::{Progress, Source, damaged};
use crate::{
    Time, Until,
    error::Result,
    restore::view::{Collect, View},
};

/// The keys with a prefix at one revision.
pub struct Loaded {
    /// The revision.
    pub revision: i64,
    /// The last time at which that revision was the newest, if a time was asked for.
    pub time: Option<Time>,
    /// In the order of their keys.
    pub pairs: Vec<KeyValue>,
}

impl Source {
    /// Loads the keys with a prefix, which must not be empty.
    ///
    /// # Errors
    /// As [`Source::state`].
    pub async fn load(&self, until: Until, prefix: &[u8], report: &dyn Fn(Progress)) -> Result<Loaded> {
        let range = KeyRange::new(prefix.to_vec(), client::prefix_end(prefix));
        let View { collected: Newest(rows), revision, time, .. } =
            self.view(until, vec![range], report).await?;
        let pairs = rows
            .into_values()
            .filter_map(|(_, row)| row)
            .map(|row| KeyValue::decode(&row[..]).map_err(damaged));
        Ok(Loaded { revision, time, pairs: pairs.collect::<Result<_>>()? })
    }
}

/// The newest row of each key. Deletions are kept as `None`, because an older row may follow.
#[derive(Default)]
struct Newest(BTreeMap<Vec<u8>, (Revision, Option<Bytes>)>);

impl Collect for Newest {
    fn stored(&mut self, row: &Row<'_>) {
        if self.0.get(row.pair.key).is_none_or(|(known, _)| *known < row.at) {
            self.0.insert(
                row.pair.key.to_vec(),
                (row.at, (!row.is_tombstone).then(|| Bytes::copy_from_slice(row.bytes))),
            );
        }
    }

    fn later(&mut self, row: &Row<'_>) -> Result<()> {
        self.stored(row);
        Ok(())
    }
}
