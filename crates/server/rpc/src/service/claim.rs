//! Keys that wait for a lock or an election. They are removed if the caller disconnects
//! (contract/semantics.md 12.2).
//!
//! The caller's token may expire while a key waits. The key is therefore removed under the user's name
//! instead of the token, with the permissions that the user has at that time.

use std::{
    future::{Future, poll_fn},
    pin::Pin,
    sync::Arc,
    task::Poll,
};

use bytes::Bytes;
use proto::etcdserverpb::{TxnRequest, TxnResponse};

use super::{
    effects::Effects,
    inner::{Inner, REQUEST_COPIES, claimed_at},
};
use crate::errors::Reason;

impl Inner {
    /// Runs the transaction that creates `key`. If the caller disconnects before the answer, a background task waits
    /// for the transaction, and removes the key if it was created.
    pub(super) async fn create_key(&self, request: TxnRequest, key: Bytes) -> Result<TxnResponse, Reason> {
        let inner = self.clone();
        let permit = Arc::clone(&self.thread.key_reads).acquire_owned().await;
        let txn = Box::pin(async move {
            let reply = inner.txn(request).await;
            drop(permit);
            reply
        });
        let mut creation = KeyCreation { inner: self, key, txn: Some(txn) };
        let reply = poll_fn(|cx| match &mut creation.txn {
            Some(txn) => txn.as_mut().poll(cx),
            None => Poll::Pending,
        })
        .await;
        creation.txn = None;
        reply
    }
}

type TxnUnderWay = Pin<Box<dyn Future<Output = Result<TxnResponse, Reason>>>>;

/// The creation of a key, while the caller waits for it.
struct KeyCreation<'a> {
    inner: &'a Inner,
    key: Bytes,
    /// `None` once the transaction has finished.
    txn: Option<TxnUnderWay>,
}

impl Drop for KeyCreation<'_> {
    fn drop(&mut self) {
        let Some(txn) = self.txn.take() else { return };
        let inner = self.inner.clone();
        let key = self.key.clone();
        self.inner.thread.net.run_detached(REQUEST_COPIES * key.len(), async move {
            // If the key existed before, it belongs to another call of the same session.
            if let Ok(reply) = txn.await
                && reply.succeeded
                && let Ok(revision) = claimed_at(&reply)
            {
                // An error cannot be reported, because the caller is gone. The lease will remove the key.
                let _ = inner.by_name().remove(key, revision).await;
            }
        });
    }
}

/// A key that waits for its turn. It is removed if the caller disconnects meanwhile.
pub(super) struct Claim {
    /// Makes calls on behalf of the caller's user.
    inner: Inner,
    key: Bytes,
    /// The create revision of the key.
    revision: i64,
    kept: bool,
}

impl Claim {
    pub(super) fn new(inner: &Inner, key: Bytes, revision: i64) -> Claim {
        Claim { inner: inner.by_name(), key, revision, kept: false }
    }

    /// Keeps the key permanently.
    pub(super) fn keep(mut self) {
        self.kept = true;
    }

    /// Removes the key, if possible.
    pub(super) async fn give_up(mut self) {
        // If this fails, the caller is told that the key may exist. The lease will remove it.
        let is_gone = self.inner.remove(self.key.clone(), self.revision).await.is_ok();
        // Only now, because the removal is cancelled if the caller disconnects meanwhile.
        self.kept = true;
        self.inner.effects.set(if is_gone { Effects::Harmless } else { Effects::Key });
    }
}

impl Drop for Claim {
    fn drop(&mut self) {
        if self.kept {
            return;
        }
        let inner = self.inner.clone();
        let key = self.key.clone();
        let revision = self.revision;
        self.inner.thread.net.run_detached(REQUEST_COPIES * key.len(), async move {
            let _ = inner.remove(key, revision).await;
        });
    }
}
