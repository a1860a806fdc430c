//! The keys of the earlier state, from a backup or from the cluster's own history.

use std::collections::BTreeMap;

use bytes::Bytes;
use client::{Client, Reason};
use prost::Message;
use proto::{etcdserverpb as pb, mvccpb::KeyValue};
use snapshots::LocalFile;
use types::{KeyRange, Revision};

use crate::{
    error::{Error, Result, file},
    past::State,
    private::Private,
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
/// list. Their file is encrypted and has no name.
pub(super) struct Copied {
    revision: i64,
    file: std::sync::Arc<dyn vfs::File>,
    length: u64,
    /// The offset and the length of each pair in the file.
    spans: BTreeMap<Bytes, (u64, usize)>,
}

impl Earlier {
    /// The first `limit` keys of a range.
    pub(super) fn rows(&self, range: &KeyRange, limit: usize) -> Result<Vec<Row>> {
        Ok(match self {
            Earlier::Stored(state) => {
                let rows = state.rows(range, limit)?.into_iter();
                rows.map(|row| Row { key: row.key, at: row.rev, bytes: row.row_len as usize }).collect()
            }
            Earlier::Copied(copied) => {
                let spans = copied.spans.range(range.key.clone()..);
                let inside = spans.take_while(|(key, _)| range.contains(key)).take(limit);
                inside
                    .map(|(key, (_, bytes))| Row { key: key.clone(), at: Revision::new(0, 0), bytes: *bytes })
                    .collect()
            }
        })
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

fn unusable(error: impl std::fmt::Display) -> Error {
    Error::Misused(format!("the temporary copy of the keys: {error}; set TMPDIR to another directory"))
}

impl Copied {
    pub(super) fn new(private: &Private, revision: i64) -> Result<Copied> {
        let scratch = private.scratch()?;
        let path = scratch.path.join("keys");
        let opened = LocalFile::scratch(&path).and_then(|local| local.open_as(vfs::OpenMode::Create));
        Ok(Copied { revision, file: opened.map_err(file(&path))?, length: 0, spans: BTreeMap::new() })
    }

    /// Copies the keys of a range.
    pub(super) async fn add(&mut self, client: &Client, range: KeyRange) -> Result<()> {
        let mut request = pb::RangeRequest {
            key: range.key,
            range_end: range.end,
            revision: self.revision,
            limit: PAGE_KEYS,
            ..Default::default()
        };
        loop {
            let page =
                client.range(request.clone()).await.map_err(|error| not_in_history(self.revision, error))?;
            let mut bytes = Vec::new();
            for pair in &page.kvs {
                let span = (self.length + bytes.len() as u64, pair.encoded_len());
                self.spans.insert(Bytes::copy_from_slice(&pair.key), span);
                bytes.extend(pair.encode_to_vec());
            }
            self.file.write_all_at(&bytes, self.length).map_err(unusable)?;
            self.length += bytes.len() as u64;
            match page.kvs.last().filter(|_| page.more) {
                Some(last) => request.key = [&last.key[..], &[0]].concat().into(),
                None => return Ok(()),
            }
        }
    }

    fn pair(&self, key: &[u8]) -> Result<KeyValue> {
        let missing =
            || Error::Missing(format!("revision {} of the cluster lacks a key that it had", self.revision));
        let (offset, length) = *self.spans.get(key).ok_or_else(missing)?;
        let mut bytes = vec![0; length];
        self.file.read_exact_at(&mut bytes, offset).map_err(unusable)?;
        KeyValue::decode(Bytes::from(bytes)).map_err(unusable)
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
