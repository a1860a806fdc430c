//! Lists keys in pages that all have the same revision.

use std::collections::VecDeque;

use futures_core::Stream;

use crate::{
    Answer, Client, Entry, Error, Keys, Revision,
    call::Method,
    data::revision,
    decide::{pages::Pages, retry::Class},
    stream::Unfold,
    wire,
};

pub(crate) const PATH: &str = "/etcdserverpb.KV/Range";

/// Keys and their values at one revision.
#[derive(Clone, Debug, Default)]
#[non_exhaustive]
pub struct Listing {
    /// The revision. A watch that starts at the next revision misses nothing.
    pub revision: Revision,
    /// The entries, sorted by key.
    pub entries: Vec<Entry>,
}

/// A list of keys, created by [`Client::range`]. Await it to read the whole list, or use [`Range::next`] or
/// [`Range::into_stream`] for one entry at a time. Reading entry by entry needs only a few MiB of memory for any number
/// of keys.
///
/// ```no_run
/// # async fn example(client: mainstay_client::Client) -> Result<(), mainstay_client::Error> {
/// use mainstay_client::Keys;
///
/// let few = client.range(Keys::prefix("app/")).await?;
/// println!("{} keys at revision {}", few.entries.len(), few.revision);
///
/// let mut many = client.range(Keys::all());
/// while let Some(entry) = many.next().await? {
///     println!("{}", entry.key);
/// }
/// # Ok(())
/// # }
/// ```
#[derive(Clone, Debug)]
#[must_use = "the request is sent only when it is awaited"]
pub struct Range {
    client: Client,
    /// Keys that have not been requested yet; `None` after the last page.
    rest: Option<Keys>,
    /// The revision of the first page; 0 until that page is read.
    revision: Revision,
    serializable: bool,
    keys_only: bool,
    /// Maximum number of remaining keys.
    limit: usize,
    pages: Pages,
    page: VecDeque<Entry>,
}

impl Range {
    pub(crate) fn new(client: Client, keys: Keys) -> Range {
        Range {
            client,
            rest: Some(keys),
            revision: Revision(0),
            serializable: false,
            keys_only: false,
            limit: usize::MAX,
            pages: Pages::new(),
            page: VecDeque::new(),
        }
    }

    /// Reads the keys at an earlier revision.
    pub fn at(mut self, revision: Revision) -> Range {
        self.revision = revision;
        self
    }

    /// Returns only the first `keys` entries.
    pub fn limit(mut self, keys: usize) -> Range {
        self.limit = keys;
        self
    }

    /// Returns the keys without their values.
    pub fn keys_only(mut self) -> Range {
        self.keys_only = true;
        self
    }

    /// Reads from the local state of the responding member, which may be stale. This is cheaper and works without a
    /// leader.
    pub fn serializable(mut self) -> Range {
        self.serializable = true;
        self
    }

    /// The revision of all entries; `None` before the first call of [`Range::next`].
    #[must_use]
    pub fn revision(&self) -> Option<Revision> {
        (self.revision.0 != 0).then_some(self.revision)
    }

    /// The next entry; `None` after the last. Cancel-safe.
    ///
    /// # Errors
    /// `Compacted` if the revision was compacted in the meantime.
    pub async fn next(&mut self) -> Result<Option<Entry>, Error> {
        while self.page.is_empty() && self.rest.is_some() && self.limit > 0 {
            self.read_page().await?;
        }
        Ok(self.page.pop_front())
    }

    /// The number of keys.
    ///
    /// # Errors
    /// As for any read.
    pub async fn count(self) -> Result<u64, Error> {
        let Some(keys) = &self.rest else { return Ok(0) };
        let request = wire::RangeRequest { count_only: true, ..self.request(keys) };
        match self.client.call::<wire::RangeResponse>(self.method(), &request).await {
            Ok(reply) => Ok(u64::try_from(reply.count).unwrap_or_default()),
            Err(error) => Err(self.client.explain(error, keys).await),
        }
    }

    /// The entries as a stream, which ends after an error.
    pub fn into_stream(self) -> impl Stream<Item = Result<Entry, Error>> + Send + Unpin {
        Unfold::new(self, |mut range| {
            Box::pin(async move {
                let next = range.next().await.transpose();
                (range, next)
            })
        })
    }

    fn request(&self, keys: &Keys) -> wire::RangeRequest {
        let (key, range_end) = keys.to_wire(&self.client.namespace);
        wire::RangeRequest {
            key,
            range_end,
            revision: self.revision.0,
            serializable: self.serializable,
            keys_only: self.keys_only,
            ..Default::default()
        }
    }

    fn method(&self) -> Method<'static> {
        let needs_leader = !self.serializable;
        Method { needs_leader, bytes_max: self.pages.bytes_max(), ..Method::new(PATH, Class::Read) }
    }

    async fn read_page(&mut self) -> Result<(), Error> {
        let Some(keys) = &self.rest else { return Ok(()) };
        let limit = i64::try_from(self.pages.keys().min(self.limit)).unwrap_or(i64::MAX);
        let request = wire::RangeRequest { limit, ..self.request(keys) };
        let answered = match self.client.open::<wire::RangeResponse>(self.method(), &request).await {
            Ok(answered) => answered,
            Err(Error::TooLarge { bytes: Some(bytes), .. }) if self.pages.keys() > 1 => {
                self.pages.was_too_large(bytes);
                return Ok(());
            }
            Err(error) => return Err(self.client.explain(error, keys).await),
        };
        let reply = answered.first;
        let namespace = self.client.namespace.len();
        self.pages.came(reply.kvs.len(), answered.bytes);
        if self.revision.0 == 0 {
            self.revision = revision(reply.header);
        }
        // The next page starts after the last key.
        let behind = reply.kvs.last().filter(|_| reply.more).map(|last| {
            let last = &last.key[namespace.min(last.key.len())..];
            keys.starting_at([last, b"\0"].concat().into())
        });
        self.rest = behind;
        self.limit -= reply.kvs.len().min(self.limit);
        self.page.extend(reply.kvs.into_iter().map(|kv| Entry::from_wire(kv, namespace)));
        Ok(())
    }
}

impl IntoFuture for Range {
    type Output = Result<Listing, Error>;
    type IntoFuture = Answer<Listing>;

    fn into_future(mut self) -> Self::IntoFuture {
        Box::pin(async move {
            let mut entries = Vec::new();
            while let Some(entry) = self.next().await? {
                entries.push(entry);
            }
            Ok(Listing { revision: self.revision, entries })
        })
    }
}

impl Client {
    /// Lists keys at a single revision. Await it for the whole list, or call [`Range::next`] for one entry at
    /// a time.
    #[must_use = "the request is sent only when it is awaited"]
    pub fn range(&self, keys: impl Into<Keys>) -> Range {
        Range::new(self.clone(), keys.into())
    }
}
