//! The store in a cluster of Mainstay or etcd.

mod batches;

use std::time::Duration;

use mainstay_client::{Client, Compare, Entry, Key, Keys, LeaseId, Op, Revision, Value, Watch};

use self::batches::Batches;
use crate::{
    backend::{Answer, Backend, Feed, Next, Outcome, Span, Write},
    error::Error,
};

#[derive(Debug)]
pub(crate) struct Cluster {
    client: Client,
    batches: Batches,
}

impl Cluster {
    /// The current runtime must be the one that drives the client's connections.
    pub(crate) fn new(client: Client) -> Cluster {
        Cluster { client, batches: Batches::new() }
    }

    /// `lost` makes the error for a call that the server's shutdown has cut off.
    fn batched<T: Send + 'static>(&self, call: Answer<T>, lost: fn(String) -> Error) -> Answer<T> {
        let batches = self.batches.clone();
        Box::pin(async move {
            batches.run(call).await.ok_or_else(|| lost("the API server is stopping".to_owned()))?
        })
    }
}

impl Backend for Cluster {
    fn get(&self, key: &str) -> Answer<Option<Entry>> {
        let read = self.client.get(key).into_future();
        self.batched(Box::pin(async move { Ok(read.await?) }), |reason| Error::Unavailable { reason })
    }

    fn revision(&self, probe: &str) -> Answer<Revision> {
        let read = self.client.range(probe);
        Box::pin(async move { Ok(read.await?.revision) })
    }

    fn list(&self, span: Span) -> Answer<(Revision, Vec<Entry>)> {
        let range = self.client.range(Keys::range(span.start..span.end)).limit(span.limit);
        let mut range = range.at(span.at.unwrap_or_default());
        Box::pin(async move {
            let mut entries = Vec::new();
            while let Some(entry) = range.next().await? {
                entries.push(alone(&entry));
            }
            Ok((range.revision().unwrap_or_default(), entries))
        })
    }

    fn watch(&self, prefix: &str, after: Revision, with_previous: bool) -> Answer<Box<dyn Feed>> {
        let watch = self.client.watch(Keys::prefix(prefix)).after(after, None).with_progress();
        let watch = if with_previous { watch.with_previous() } else { watch };
        Box::pin(async move { Ok(Box::new(watch.await?) as Box<dyn Feed>) })
    }

    fn commit(&self, write: Write) -> Answer<Outcome> {
        self.batched(Box::pin(commit(self.client.clone(), write)), |reason| Error::OutcomeUnknown { reason })
    }

    fn delete_if(&self, key: &str, revision: Revision) -> Answer<Revision> {
        let client = self.client.clone();
        let key = Key::from(key);
        Box::pin(async move { Ok(client.delete_if(key, revision).await?) })
    }

    fn lease(&self, ttl: Duration) -> Answer<LeaseId> {
        let client = self.client.clone();
        Box::pin(async move { Ok(client.lease(ttl).await?.id()) })
    }

    fn compact(&self, revision: Revision) -> Answer<()> {
        let client = self.client.clone();
        Box::pin(async move { Ok(client.compact(revision).await?) })
    }
}

async fn commit(client: Client, write: Write) -> Result<Outcome, Error> {
    let is_strict = write.depends_on_itself();
    let expected = write.seen.1;
    let txn = || {
        let key = &write.seen.0;
        let mut put = Op::put(key, &write.value);
        if let Some(lease) = write.lease {
            put = put.with_lease(lease);
        }
        let mut txn = client.txn().then(put).otherwise(Op::get(key));
        for (key, revision) in [&write.seen].into_iter().chain(&write.others) {
            txn = txn.when(Compare::mod_revision(key).equals(*revision));
        }
        write.also.iter().fold(txn, |txn, (key, value)| txn.then(Op::put(key, value.clone())))
    };
    let (done, doubt) = match txn().commit().await {
        // An update can be retried, because the revision compare lets it succeed at most once. A retried create could
        // bring back an object that was deleted meanwhile.
        Err(doubt @ mainstay_client::Error::OutcomeUnknown { .. }) if expected != Revision(0) => {
            (txn().idempotent().commit().await.map_err(|_| doubt.clone())?, Some(doubt))
        }
        done => (done?, None),
    };
    if done.succeeded {
        return Ok(Outcome::Written(done.revision));
    }
    let current = done.entries().next().map_or(Revision(0), |entry| entry.mod_revision);
    match doubt {
        Some(doubt) if write.may_have_happened(current) => Err(doubt.into()),
        _ if is_strict || current == expected => Ok(Outcome::Outdated),
        _ => Ok(Outcome::Changed { exists: current != Revision(0) }),
    }
}

/// Copies an entry into its own memory. Otherwise it would keep the whole reply allocated.
pub(crate) fn alone(entry: &Entry) -> Entry {
    Entry { key: Key::from(&entry.key[..]), value: Value::from(&entry.value[..]), ..*entry }
}

impl Feed for Watch {
    fn next(&mut self) -> Next<'_> {
        Box::pin(async {
            let mut changes = Watch::next(self).await?;
            for event in &mut changes.events {
                if let mainstay_client::Event::Put { entry, .. } = event {
                    *entry = alone(entry);
                }
            }
            Ok(changes)
        })
    }

    fn ask_progress(&mut self) {
        Watch::ask_progress(self);
    }

    fn reports_progress(&self) -> bool {
        Watch::tells_progress(self)
    }
}

#[cfg(test)]
mod tests {
    use tokio::{
        io::{AsyncReadExt, AsyncWriteExt},
        net::TcpListener,
    };

    use super::*;

    /// The first frame that every HTTP/2 server sends: a SETTINGS frame, here empty.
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
        let client = client.unwrap();
        let key = "pods/default/web";
        let repeated = async {
            let mut sent = Vec::new();
            while !sent.windows(key.len()).any(|bytes| bytes == key.as_bytes()) {
                assert_ne!(socket.read_buf(&mut sent).await.unwrap(), 0, "nothing was written");
            }
            drop(socket);
            listener.accept().await.unwrap();
        };
        let write = Write::new((key.to_owned(), expected), "{}");
        tokio::select! {
            () = repeated => true,
            done = commit(client, write) => {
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
