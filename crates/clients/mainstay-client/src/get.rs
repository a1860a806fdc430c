//! Reads one key.

use crate::{Answer, Client, Entry, Error, Key, Keys, Revision, call::Method, decide::retry::Class, wire};

/// A read of one key, created by [`Client::get`] and sent when awaited. Returns `None` if the key does not
/// exist.
///
/// ```no_run
/// # async fn example(client: mainstay_client::Client) -> Result<(), mainstay_client::Error> {
/// let now = client.get("a").await?;
/// let cheap = client.get("a").serializable().await?;
/// # Ok(())
/// # }
/// ```
#[derive(Clone, Debug)]
#[must_use = "the request is sent only when it is awaited"]
pub struct Get {
    client: Client,
    key: Key,
    at: Revision,
    serializable: bool,
}

impl Get {
    pub(crate) fn new(client: Client, key: Key) -> Get {
        Get { client, key, at: Revision(0), serializable: false }
    }

    /// Reads the entry at an earlier revision.
    pub fn at(mut self, revision: Revision) -> Get {
        self.at = revision;
        self
    }

    /// Reads from the local state of the responding member, which may be stale. This is cheaper and works without a
    /// leader.
    pub fn serializable(mut self) -> Get {
        self.serializable = true;
        self
    }
}

impl IntoFuture for Get {
    type Output = Result<Option<Entry>, crate::Error>;
    type IntoFuture = Answer<Option<Entry>>;

    fn into_future(self) -> Self::IntoFuture {
        Box::pin(async move { self.client.entry(&self.key, self.at, self.serializable).await })
    }
}

impl Client {
    /// Reads a key.
    #[must_use = "the request is sent only when it is awaited"]
    pub fn get(&self, key: impl Into<Key>) -> Get {
        Get::new(self.clone(), key.into())
    }

    /// The entry of a key at a revision; 0 means the current one.
    pub(crate) async fn entry(
        &self,
        key: &Key,
        at: Revision,
        serializable: bool,
    ) -> Result<Option<Entry>, Error> {
        let keys = Keys::from(key);
        let (key, range_end) = keys.to_wire(&self.namespace);
        let request =
            wire::RangeRequest { key, range_end, revision: at.0, serializable, ..Default::default() };
        let method = Method { needs_leader: !serializable, ..Method::new(crate::range::PATH, Class::Read) };
        match self.call::<wire::RangeResponse>(method, &request).await {
            Ok(reply) => {
                let mut kvs = reply.kvs.into_iter();
                Ok(kvs.next().map(|kv| Entry::from_wire(kv, self.namespace.len())))
            }
            Err(error) => Err(self.explain(error, &keys).await),
        }
    }
}
