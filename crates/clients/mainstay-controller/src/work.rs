//! The task that a reconciler gets: a key, and methods for writing.

use std::sync::{Mutex, MutexGuard, PoisonError};

use mainstay_client::{Client, Compare, Error, Key, Op, OpResult, Revision, Txn, TxnResult, Value};

use crate::own::Own;

/// A task for one key. If leader election is used, its writes succeed only while this process is the leader. The
/// informers receive these writes before the key is processed again.
#[derive(Debug)]
pub struct Work {
    key: Key,
    client: Client,
    /// A condition that is true while this process is the leader.
    fence: Option<Compare>,
    own: Mutex<Own>,
}

impl Work {
    pub(crate) fn new(key: Key, client: Client, fence: Option<Compare>) -> Work {
        Work { key, client, fence, own: Mutex::default() }
    }

    /// The key.
    #[must_use]
    pub fn key(&self) -> &Key {
        &self.key
    }

    /// The client of the informers. Use it for everything except writes.
    #[must_use]
    pub fn client(&self) -> &Client {
        &self.client
    }

    /// Writes a key, whether it exists or not.
    ///
    /// # Errors
    /// As for any write; `Lost` if another process is the leader.
    pub async fn put(&self, key: impl Into<Key>, value: impl Into<Value>) -> Result<Revision, Error> {
        let key = key.into();
        let done = self.send(self.client.txn().then(Op::put(&key, value))).await?;
        self.own().changed(key, done.revision);
        Ok(done.revision)
    }

    /// Writes a key if it does not exist.
    ///
    /// # Errors
    /// As for any write; `Conflict` if the key exists, and `Lost` if another process is the leader.
    pub async fn create(&self, key: impl Into<Key>, value: impl Into<Value>) -> Result<Revision, Error> {
        self.update_if(key, Revision(0), value).await
    }

    /// Writes a key if it has not changed since `mod_revision`.
    ///
    /// # Errors
    /// As for any write; `Conflict` if the key has changed, and `Lost` if another process is the leader.
    pub async fn update_if(
        &self,
        key: impl Into<Key>,
        mod_revision: Revision,
        value: impl Into<Value>,
    ) -> Result<Revision, Error> {
        let key = key.into();
        let put = Op::put(&key, value);
        self.write_if(key, mod_revision, put).await
    }

    /// Deletes a key. Returns whether it existed.
    ///
    /// # Errors
    /// As for any write; `Lost` if another process is the leader.
    pub async fn delete(&self, key: impl Into<Key>) -> Result<bool, Error> {
        let key = key.into();
        let done = self.send(self.client.txn().then(Op::delete(&key))).await?;
        let deleted = matches!(done.results.first(), Some(OpResult::Delete { deleted: 1.., .. }));
        if deleted {
            self.own().changed(key, done.revision);
        }
        Ok(deleted)
    }

    /// Deletes a key if it has not changed since `mod_revision`.
    ///
    /// # Errors
    /// As for any write; `Conflict` if the key has changed, and `Lost` if another process is the leader.
    pub async fn delete_if(&self, key: impl Into<Key>, mod_revision: Revision) -> Result<Revision, Error> {
        let key = key.into();
        let delete = Op::delete(&key);
        self.write_if(key, mod_revision, delete).await
    }

    /// Executes a transaction, which must be created by [`Work::client`] or a client with the same namespace.
    ///
    /// # Errors
    /// As for any write; `Lost` if another process is the leader. It is not an error if a condition of the
    /// transaction is false.
    pub async fn commit(&self, txn: Txn) -> Result<TxnResult, Error> {
        let done = self.send(txn).await?;
        self.own().changed_anything(done.revision);
        Ok(done)
    }

    /// Records another write for this key, for example by a separate client. The informers will receive it
    /// before the key is processed again.
    pub fn wrote(&self, revision: Revision) {
        self.own().changed_anything(revision);
    }

    async fn write_if(&self, key: Key, expected: Revision, write: Op) -> Result<Revision, Error> {
        let same = Compare::mod_revision(&key).equals(expected);
        let done = self.send(self.client.txn().when(same).then(write).otherwise(Op::get(&key))).await?;
        if done.succeeded {
            self.own().changed(key, done.revision);
            return Ok(done.revision);
        }
        let current = done.entries().next().cloned().map(Box::new);
        // The informers are behind. The next attempt waits until they have received the change.
        match &current {
            Some(entry) => self.own().changed(key, entry.mod_revision),
            None => self.own().changed_anything(done.revision),
        }
        Err(Error::Conflict { current })
    }

    /// Sends a transaction. It is not retried if the result is unknown: the second attempt would mistake the
    /// effect of the first one for a change by another process.
    async fn send(&self, txn: Txn) -> Result<TxnResult, Error> {
        let txn = match &self.fence {
            Some(fence) => self.client.txn().when(fence.clone()).then(Op::txn(txn)),
            None => txn,
        };
        // The write's result remains marked as unknown if the caller drops this future, or if the request fails with
        // `OutcomeUnknown`.
        self.own().begin();
        let answer = txn.commit().await;
        if !matches!(answer, Err(Error::OutcomeUnknown { .. })) {
            self.own().end();
        }
        let mut done = answer?;
        if self.fence.is_none() {
            return Ok(done);
        }
        match done.results.pop() {
            Some(OpResult::Txn(mut inner)) if done.succeeded => {
                // Only the outer result contains the revision.
                inner.revision = done.revision;
                Ok(inner)
            }
            _ => Err(Error::Lost { what: "leadership" }),
        }
    }

    fn own(&self) -> MutexGuard<'_, Own> {
        self.own.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// The writes of this task.
    pub(crate) fn into_own(self) -> Own {
        self.own.into_inner().unwrap_or_else(PoisonError::into_inner)
    }
}
