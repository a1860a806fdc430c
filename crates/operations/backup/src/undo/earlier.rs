//! The keys of a state in the backup.

use bolt::Db;
use bytes::Bytes;
use mvcc::{Keys, RowRef, Store};
use prost::Message;
use proto::mvccpb::KeyValue;
use types::{KeyRange, Revision, bucket};

use crate::{
    Target, Time, Until, database,
    error::{Error, Result},
    private::Private,
    restore,
};

/// An open database whose file has been unlinked, so that it disappears with the process.
pub(super) struct Earlier {
    pub(super) lineage: String,
    pub(super) revision: i64,
    pub(super) time: Option<Time>,
    db: Db,
}

/// The keys of an [`Earlier`] in their order.
pub(super) struct Index(Store);

/// Runs blocking reads of the target on another thread, so that the caller can be interrupted.
pub(super) async fn blocking<T: Send + 'static>(
    work: impl FnOnce() -> Result<T> + Send + 'static,
) -> Result<T> {
    let ended = tokio::task::spawn_blocking(work).await;
    ended.map_err(|error| Error::Damaged(format!("the backup cannot be read: {error}")))?
}

fn damaged(error: impl std::fmt::Display) -> Error {
    Error::Damaged(format!("the keys in the backup: {error}"))
}

impl Earlier {
    pub(super) async fn read(
        private: &Private,
        target: &Target,
        until: Until,
        lineage: Option<String>,
    ) -> Result<Earlier> {
        let scratch = private.scratch()?.guarded();
        let (target, staging) = (target.clone(), scratch.path.clone());
        let built = blocking(move || restore::database(target, until, lineage, &staging)).await?;
        let db = database::open(&built.file, false)?;
        Ok(Earlier { lineage: built.lineage, revision: built.revision, time: built.time, db })
    }

    pub(super) fn index(&self) -> Result<Index> {
        Ok(Index(Store::open(self.db.snapshot()).map_err(damaged)?.0))
    }

    /// The key and the value that a revision has written.
    pub(super) fn pair(&self, row: Revision) -> Result<KeyValue> {
        let found = self.db.snapshot().get(bucket::KEY, &row.encode()).map_err(damaged)?;
        let bytes = found.ok_or_else(|| damaged(format!("revision {} is missing", row.main)))?;
        KeyValue::decode(bytes).map_err(damaged)
    }
}

impl Index {
    /// The first `limit` keys from `from` (inclusive) to `end` (exclusive).
    pub(super) fn rows(&self, from: Bytes, end: Bytes, limit: usize) -> Result<Vec<RowRef>> {
        Ok(self.0.first_rows(&KeyRange::new(from, end), 0, limit, Keys::Include).map_err(damaged)?.rows)
    }
}
