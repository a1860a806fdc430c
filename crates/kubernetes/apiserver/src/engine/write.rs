//! Stores an object only if the objects that it was validated against, such as its namespace, are unchanged.

use mainstay_client::{Client, Compare, Error, Lease, Op, Revision, Value};

use super::addresses::Gift;
use crate::admission::Charge;

/// A key with the revision of its last write, or 0 if it does not exist.
pub(super) type Seen = (String, Revision);

/// A conditional write of one object.
#[derive(Debug)]
pub(super) struct Write {
    /// The key of the object with the revision that the write replaces.
    pub(super) seen: Seen,
    pub(super) value: Value,
    pub(super) lease: Option<Lease>,
    /// Other keys that must be unchanged.
    pub(super) others: Vec<Seen>,
    /// Other keys that are written in the same transaction.
    pub(super) also: Vec<(String, Value)>,
}

/// The result of a write.
#[derive(Debug, PartialEq, Eq)]
pub(super) enum Outcome {
    Written(Revision),
    /// Another request has written or deleted the key.
    Changed {
        exists: bool,
    },
    /// The key is unchanged, but one of the others is not. The object has to be validated again.
    Outdated,
}

impl Write {
    /// The allocation, and the quotas that the write is charged to, are written in the same transaction. Their keys must be
    /// unchanged.
    pub(super) fn new(
        seen: Seen,
        value: Vec<u8>,
        lease: Option<Lease>,
        gift: Option<&Gift<'_>>,
        charge: Option<&Charge<'_>>,
    ) -> Write {
        let (mut others, mut also) = (Vec::new(), Vec::new());
        if let Some(gift) = gift {
            others.push(gift.seen.clone());
            also.extend_from_slice(&gift.also);
        }
        for (key, revision, value) in charge.into_iter().flat_map(|charge| &charge.quotas) {
            others.push((key.clone(), *revision));
            also.push((key.clone(), value.clone()));
        }
        Write { seen, value: value.into(), lease, others, also }
    }

    pub(super) async fn commit(self, client: &Client) -> Result<Outcome, Error> {
        let (key, expected) = self.seen;
        let mut put = Op::put(&key, &self.value);
        if let Some(lease) = &self.lease {
            put = put.with_lease(lease);
        }
        let mut txn = client.txn().when(Compare::mod_revision(&key).equals(expected));
        for (other, revision) in self.others {
            txn = txn.when(Compare::mod_revision(other).equals(revision));
        }
        txn = txn.then(put).otherwise(Op::get(&key));
        for (other, value) in self.also {
            txn = txn.then(Op::put(other, value));
        }
        // An update can be repeated, because the compare of the revision lets it succeed at most once. A repeated
        // creation could bring back an object that was deleted meanwhile.
        if expected != Revision(0) {
            txn = txn.idempotent();
        }
        let done = txn.commit().await?;
        if done.succeeded {
            return Ok(Outcome::Written(done.revision));
        }
        Ok(match done.entries().next() {
            // An earlier attempt has written the value, but its response was lost.
            Some(entry) if entry.value == self.value => Outcome::Written(entry.mod_revision),
            entry if entry.map_or(Revision(0), |entry| entry.mod_revision) == expected => Outcome::Outdated,
            entry => Outcome::Changed { exists: entry.is_some() },
        })
    }
}

#[cfg(test)]
mod tests {
    use tokio::{
        io::{AsyncReadExt, AsyncWriteExt},
        net::TcpListener,
    };

    use super::*;

    /// The first frame of each HTTP/2 server: its settings, here without any.
    const SETTINGS: [u8; 9] = [0, 0, 0, 4, 0, 0, 0, 0, 0];

    /// Whether a write is sent again if its connection breaks before the reply.
    async fn is_repeated(expected: Revision) -> bool {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let address = listener.local_addr().unwrap().to_string();
        let accepted = async {
            let (mut socket, _) = listener.accept().await.unwrap();
            socket.write_all(&SETTINGS).await.unwrap();
            socket
        };
        let (client, mut socket) = tokio::join!(Client::connect(address), accepted);
        let (client, key) = (client.unwrap(), "pods/default/web");
        let repeated = async {
            let mut sent = Vec::new();
            while !sent.windows(key.len()).any(|bytes| bytes == key.as_bytes()) {
                assert_ne!(socket.read_buf(&mut sent).await.unwrap(), 0, "nothing was written");
            }
            drop(socket);
            listener.accept().await.unwrap();
        };
        let write = Write {
            seen: (key.to_owned(), expected),
            value: "{}".into(),
            lease: None,
            others: Vec::new(),
            also: Vec::new(),
        };
        tokio::select! {
            () = repeated => true,
            done = write.commit(&client) => {
                assert!(matches!(done, Err(Error::OutcomeUnknown { .. })), "{done:?}");
                false
            }
        }
    }

    #[test]
    fn updates_are_repeated_and_creations_are_not() {
        let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build().unwrap();
        runtime.block_on(async {
            assert!(is_repeated(Revision(7)).await);
            assert!(!is_repeated(Revision(0)).await);
        });
    }
}
