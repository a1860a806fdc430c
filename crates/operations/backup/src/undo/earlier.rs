//! The keys of the earlier state, from a backup, from the cluster's own history, or from before some deletions.

use std::{
    cell::Cell,
    collections::{HashMap, HashSet},
    future::poll_fn,
    pin::pin,
    task::Poll,
};

use bytes::Bytes;
use client::{Client, Pages, Reason};
use crypto::digest::{SHA256, digest};
use prost::Message;
use proto::{etcdserverpb as pb, mvccpb::KeyValue};
use types::{KeyRange, Revision};

use super::{History, deletions::Chosen};
use crate::{
    Spill, Spilled,
    error::{Error, Result},
    history::{Change, Event, Since},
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

/// Keys from a history. They are copied, so that a compaction cannot remove them while the user reads the list.
#[derive(Default)]
pub(super) struct Copied {
    pairs: Spill,
    /// [`Copied::finish`] sorts them by their keys.
    slots: Vec<Slot>,
    /// The index of each row's slot.
    indexes: HashMap<Revision, usize>,
}

struct Slot {
    key: Bytes,
    row: Revision,
    span: Spilled,
}

impl Earlier {
    /// The first `limit` keys of a range.
    pub(super) fn rows(&self, range: &KeyRange, limit: usize) -> Vec<Row> {
        match self {
            Earlier::Stored(state) => state
                .rows(range)
                .take(limit)
                .map(|(key, at, bytes)| Row { key: Bytes::copy_from_slice(key), at, bytes })
                .collect(),
            Earlier::Copied(copied) => {
                let rest = &copied.slots[copied.slots.partition_point(|slot| slot.key < range.key)..];
                let inside = rest.iter().take_while(|slot| range.contains(&slot.key)).take(limit);
                inside.map(|slot| Row { key: slot.key.clone(), at: slot.row, bytes: slot.span.len }).collect()
            }
        }
    }

    /// The key of a row.
    pub(super) fn key(&self, row: Revision) -> Result<Bytes> {
        match self {
            Earlier::Stored(state) => Ok(state.pair(row)?.key),
            Earlier::Copied(copied) => Ok(copied.slot(&[], row)?.key.clone()),
        }
    }

    /// A key with its value. `key` is empty, except in a journal of release 1.1, which has no rows for a copy.
    pub(super) fn pair(&self, key: &[u8], row: Revision) -> Result<KeyValue> {
        let copied = match self {
            Earlier::Stored(state) => return state.pair(row),
            Earlier::Copied(copied) => copied,
        };
        KeyValue::decode(Bytes::from(copied.pairs.read(copied.slot(key, row)?.span)?)).map_err(|_| lacking())
    }
}

fn lacking() -> Error {
    Error::Missing(
        "the history no longer has a version that this undo needs: it was compacted or pruned".to_owned(),
    )
}

/// Identifies a version in any history without naming its key, which may come from an encrypted backup.
fn row_of(key: &[u8], mod_revision: i64) -> Revision {
    let hash = digest(&SHA256, key).as_ref()[..8].iter().fold(0, |hash, byte| hash << 8 | i64::from(*byte));
    Revision::new(mod_revision, hash & i64::MAX)
}

impl Copied {
    /// Copies the keys that some ranges of the cluster had at a revision.
    pub(super) async fn read(client: &Client, revision: i64, ranges: Vec<KeyRange>) -> Result<Copied> {
        let mut copied = Copied::default();
        for KeyRange { key, end: range_end } in ranges {
            let mut pages =
                Pages::new(pb::RangeRequest { key, range_end, revision, ..Default::default() }, PAGE_KEYS);
            while let Some(request) = pages.request() {
                let reply = client.range(request).await.map_err(|error| not_in_history(revision, error))?;
                pages.hear(reply).iter().try_for_each(|pair| copied.add(pair))?;
            }
        }
        Ok(copied)
    }

    pub(super) fn add(&mut self, pair: &KeyValue) -> Result<()> {
        let (key, row) = (Bytes::copy_from_slice(&pair.key), row_of(&pair.key, pair.mod_revision));
        self.slots.push(Slot { key, row, span: self.pairs.push(&pair.encode_to_vec())? });
        Ok(())
    }

    /// Each key must have been added once.
    pub(super) fn finish(mut self) -> Earlier {
        self.slots.sort_unstable_by(|one, other| one.key.cmp(&other.key));
        self.indexes = self.slots.iter().map(|slot| slot.row).zip(0..self.slots.len()).collect();
        Earlier::Copied(self)
    }

    fn slot(&self, key: &[u8], row: Revision) -> Result<&Slot> {
        let by_key = (!key.is_empty()).then(|| self.slots.binary_search_by(|slot| slot.key[..].cmp(key)));
        let index = by_key.and_then(|found| found.ok()).or_else(|| self.indexes.get(&row).copied());
        Ok(&self.slots[index.ok_or_else(lacking)?])
    }
}

impl Chosen {
    /// Calls `visit` with the version of each key. They must lie in these ranges.
    ///
    /// # Errors
    /// Those of the history and of `visit`; `Missing` if the history has lost a version.
    pub async fn read<H: History>(
        &self,
        history: &mut H,
        ranges: &[KeyRange],
        visit: &mut dyn FnMut(KeyValue) -> Result<()>,
    ) -> std::result::Result<(), H::Error> {
        let mut versions: HashMap<&[u8], i64> =
            self.keys.values().map(|taken| (&taken.key[..], taken.version)).collect();
        let count = versions.len();
        let is_wanted = |pair: &KeyValue| {
            versions.get(&pair.key[..]) == Some(&pair.mod_revision)
                && versions.remove(&pair.key[..]).is_some()
        };
        read_versions(history, ranges, self.revision, count, is_wanted, visit).await
    }
}

/// Finds the versions that a journal names.
pub(super) async fn read_rows<H: History>(
    history: &mut H,
    ranges: &[KeyRange],
    revision: i64,
    mut rows: HashSet<Revision>,
    visit: &mut dyn FnMut(KeyValue) -> Result<()>,
) -> std::result::Result<(), H::Error> {
    let count = rows.len();
    let is_wanted = |pair: &KeyValue| rows.remove(&row_of(&pair.key, pair.mod_revision));
    read_versions(history, ranges, revision, count, is_wanted, visit).await
}

/// Finds a number of versions that were the newest of their keys at a revision, or came later. `is_wanted` accepts each
/// of them only once. Most are at the beginning of the history, and the reading ends with the last of them.
async fn read_versions<H: History>(
    history: &mut H,
    ranges: &[KeyRange],
    revision: i64,
    count: usize,
    mut is_wanted: impl FnMut(&KeyValue) -> bool,
    visit: &mut dyn FnMut(KeyValue) -> Result<()>,
) -> std::result::Result<(), H::Error> {
    let missing = Cell::new(count);
    for range in ranges {
        let mut hear = |event| match event {
            Event::Version(version) if version.change == Change::Written && is_wanted(&version.pair) => {
                missing.update(|missing| missing - 1);
                Ok(visit(version.pair)?)
            }
            _ => Ok(()),
        };
        let mut reading = pin!(history.read(range, Since::Revision(revision + 1), &mut hear));
        poll_fn(|context| match reading.as_mut().poll(context) {
            Poll::Pending if missing.get() == 0 => Poll::Ready(Ok(())),
            polled => polled,
        })
        .await?;
    }
    if missing.get() == 0 { Ok(()) } else { Err(lacking().into()) }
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

#[cfg(test)]
mod tests {
    use std::task::{Context, Waker};

    use super::*;
    use crate::history::{Version, When};

    /// A history that has one version, and then never ends.
    struct Endless;

    impl History for Endless {
        type Error = Error;

        async fn read(
            &mut self,
            _: &KeyRange,
            _: Since,
            visit: &mut dyn FnMut(Event) -> Result<()>,
        ) -> Result<()> {
            let pair = KeyValue::default();
            visit(Event::Version(Version { pair, change: Change::Written, when: When::Unknown }))?;
            std::future::pending().await
        }
    }

    #[test]
    fn the_reading_ends_with_the_last_wanted_version() {
        for (count, ends) in [(1, true), (2, false)] {
            let (mut history, ranges, mut visit) = (Endless, [KeyRange::new("a", "b")], |_| Ok(()));
            let reading = pin!(read_versions(&mut history, &ranges, 1, count, |_| true, &mut visit));
            let polled = reading.poll(&mut Context::from_waker(Waker::noop()));
            assert_eq!(matches!(polled, Poll::Ready(Ok(()))), ends, "{polled:?}");
        }
    }
}
