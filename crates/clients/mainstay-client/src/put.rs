//! Writes and deletes keys, optionally only if they have not changed.

use std::time::Duration;

use crate::{
    Answer, Client, Entry, Error, Key, Keys, LeaseId, Revision, Value,
    call::Method,
    data::revision,
    decide::retry::Class,
    wire::{self, Operand, Request, Response},
};

/// A write of one key, created by [`Client::put`], [`Client::create`] or [`Client::update_if`] and sent when
/// awaited. Returns the revision of the write.
#[derive(Clone, Debug)]
#[must_use = "the request is sent only when it is awaited"]
pub struct Put {
    client: Client,
    key: Key,
    value: Value,
    lease: i64,
    /// The TTL of a lease that is granted for this write.
    ttl: Option<Duration>,
    /// The `mod_revision` that the key must have; 0 if it must not exist. `None` for no condition.
    expected: Option<Revision>,
}

impl Put {
    pub(crate) fn new(client: Client, key: Key, value: Value, expected: Option<Revision>) -> Put {
        Put { client, key, value, lease: 0, ttl: None, expected }
    }

    /// Attaches the key to a lease, which deletes the key when it expires.
    pub fn lease(mut self, lease: impl Into<LeaseId>) -> Put {
        self.lease = lease.into().0;
        self.ttl = None;
        self
    }

    /// Deletes the key after this time, unless it is written again. The key gets a lease of its own, which takes one
    /// more request; many keys should share a [`Put::lease`] instead. The later of the two calls applies.
    pub fn ttl(mut self, ttl: Duration) -> Put {
        self.ttl = Some(ttl);
        self
    }

    async fn send(mut self) -> Result<Revision, Error> {
        let Some(ttl) = self.ttl else { return self.write().await };
        let lease = self.client.lease(ttl).await?;
        self.lease = lease.id().0;
        let written = self.write().await;
        // After other errors the key may have been written, and a revocation would delete it.
        if matches!(written, Err(Error::Conflict { .. })) {
            // If this fails, the lease expires by itself.
            let _ = lease.revoke().await;
        }
        written
    }

    async fn write(self) -> Result<Revision, Error> {
        let (key, _) = Keys::from(&self.key).to_wire(&self.client.namespace);
        let value = self.value.clone().into_bytes();
        let put = wire::PutRequest { key, value, lease: self.lease, prev_kv: false };
        let Some(expected) = self.expected else {
            let method = Method::new("/etcdserverpb.KV/Put", Class::Write);
            let reply: wire::PutResponse = self.client.call(method, &put).await?;
            return Ok(revision(reply.header));
        };
        let tried = self.client.write_if(&self.key, expected, Request::Put(put)).await?;
        match tried {
            Tried::Written(revision) => Ok(revision),
            Tried::Changed { current, in_doubt: false } => Err(Error::Conflict { current }),
            Tried::Changed { current: Some(current), in_doubt: true } => {
                // An earlier attempt may have written the key. That is ruled out if the next write after
                // `expected` is not ours.
                let ours =
                    current.value == self.value && current.lease.map_or(0, |lease| lease.0) == self.lease;
                let before = Revision(current.mod_revision.0 - 1);
                let before = self.client.entry(&self.key, before, false).await;
                match before {
                    Ok(Some(before)) if !ours && before.mod_revision == expected => {
                        Err(Error::Conflict { current: Some(current) })
                    }
                    _ => Err(in_doubt()),
                }
            }
            Tried::Changed { .. } => Err(in_doubt()),
        }
    }
}

impl IntoFuture for Put {
    type Output = Result<Revision, Error>;
    type IntoFuture = Answer<Revision>;

    fn into_future(self) -> Self::IntoFuture {
        Box::pin(self.send())
    }
}

/// The result of a conditional write.
enum Tried {
    Written(Revision),
    Changed {
        current: Option<Box<Entry>>,
        /// Whether an earlier attempt of this write may have changed the key.
        in_doubt: bool,
    },
}

fn in_doubt() -> Error {
    Error::OutcomeUnknown { reason: "the connection broke, and the key has changed since".to_owned() }
}

impl Client {
    /// Writes a key, whether it exists or not. Returns the revision of the write.
    #[must_use = "the request is sent only when it is awaited"]
    pub fn put(&self, key: impl Into<Key>, value: impl Into<Value>) -> Put {
        Put::new(self.clone(), key.into(), value.into(), None)
    }

    /// Writes a key if it does not exist; otherwise returns `Conflict`.
    #[must_use = "the request is sent only when it is awaited"]
    pub fn create(&self, key: impl Into<Key>, value: impl Into<Value>) -> Put {
        Put::new(self.clone(), key.into(), value.into(), Some(Revision(0)))
    }

    /// Writes a key if it has not changed since `mod_revision`; otherwise returns `Conflict`.
    ///
    /// ```no_run
    /// # async fn example(client: mainstay_client::Client) -> Result<(), Box<dyn std::error::Error>> {
    /// use mainstay_client::Error;
    /// // Increments a counter that other clients also change.
    /// while let Some(entry) = client.get("counter").await? {
    ///     let count: u64 = entry.value.to_str()?.parse()?;
    ///     match client.update_if("counter", entry.mod_revision, (count + 1).to_string()).await {
    ///         Err(Error::Conflict { .. }) => continue,
    ///         written => {
    ///             written?;
    ///             break;
    ///         }
    ///     }
    /// }
    /// # Ok(())
    /// # }
    /// ```
    #[must_use = "the request is sent only when it is awaited"]
    pub fn update_if(&self, key: impl Into<Key>, mod_revision: Revision, value: impl Into<Value>) -> Put {
        Put::new(self.clone(), key.into(), value.into(), Some(mod_revision))
    }

    /// Deletes keys and returns their number.
    ///
    /// # Errors
    /// As for any write.
    pub async fn delete(&self, keys: impl Into<Keys>) -> Result<u64, Error> {
        let (key, range_end) = keys.into().to_wire(&self.namespace);
        let request = wire::DeleteRangeRequest { key, range_end, prev_kv: false };
        let method = Method::new("/etcdserverpb.KV/DeleteRange", Class::Write);
        let reply: wire::DeleteRangeResponse = self.call(method, &request).await?;
        Ok(u64::try_from(reply.deleted).unwrap_or_default())
    }

    /// Deletes a key if it has not changed since `mod_revision`. Returns the revision of the deletion.
    ///
    /// # Errors
    /// `Conflict` if the key has changed or no longer exists.
    pub async fn delete_if(&self, key: impl Into<Key>, mod_revision: Revision) -> Result<Revision, Error> {
        let key = key.into();
        let (wire_key, range_end) = Keys::from(&key).to_wire(&self.namespace);
        let delete = wire::DeleteRangeRequest { key: wire_key, range_end, prev_kv: false };
        match self.write_if(&key, mod_revision, Request::Delete(delete)).await? {
            Tried::Written(revision) => Ok(revision),
            // If the key was created no later than `mod_revision` and still exists, no earlier attempt has deleted it.
            Tried::Changed { current, in_doubt: doubt } => {
                let lives_on = current.as_ref().is_some_and(|entry| entry.create_revision <= mod_revision);
                Err(if !doubt || lives_on { Error::Conflict { current } } else { in_doubt() })
            }
        }
    }

    /// Executes `write` if the key's `mod_revision` is `expected`, where 0 means that the key must not exist.
    async fn write_if(&self, key: &Key, expected: Revision, write: Request) -> Result<Tried, Error> {
        let (key, _) = Keys::from(key).to_wire(&self.namespace);
        let compare = wire::Compare {
            key: key.clone(),
            target: 2,
            operand: Some(Operand::ModRevision(expected.0)),
            ..Default::default()
        };
        let read = Request::Range(wire::RangeRequest { key, ..Default::default() });
        let request = wire::TxnRequest {
            compare: vec![compare],
            success: vec![wire::RequestOp { request: Some(write) }],
            failure: vec![wire::RequestOp { request: Some(read) }],
        };
        let class = match expected {
            // Not safe to retry: if the key is created and then deleted, a delayed first attempt would create it again.
            Revision(0) => Class::Write,
            // A key never returns to an earlier revision, so at most one attempt can succeed.
            _ => Class::Repeatable,
        };
        let answered = self.open::<wire::TxnResponse>(Method::new(crate::txn::PATH, class), &request).await?;
        let reply = answered.first;
        let in_doubt = answered.in_doubt;
        if reply.succeeded {
            return Ok(Tried::Written(revision(reply.header)));
        }
        let current = reply.responses.into_iter().find_map(|response| match response.response {
            Some(Response::Range(range)) => range.kvs.into_iter().next(),
            _ => None,
        });
        let current = current.map(|kv| Box::new(Entry::from_wire(kv, self.namespace.len())));
        Ok(Tried::Changed { current, in_doubt })
    }
}
