//! A store that never changes: the keys of one revision, in memory. Its leases never expire.

use std::{
    fmt,
    future::{pending, ready},
    sync::Arc,
    time::Duration,
};

use mainstay_client::{Entry, LeaseId, Revision};

use crate::{
    backend::{Answer, Backend, Feed, Next, Outcome, Span, Write},
    error::Error,
};

/// The keys of a store at one revision. Clones share them.
#[derive(Clone, PartialEq, Eq)]
pub struct Frozen {
    revision: Revision,
    /// Sorted by key.
    entries: Arc<[Entry]>,
}

impl Frozen {
    /// `entries` must have distinct keys.
    pub fn new(revision: Revision, mut entries: Vec<Entry>) -> Frozen {
        entries.sort_by(|one, other| one.key.cmp(&other.key));
        Frozen { revision, entries: entries.into() }
    }

    /// The revision of the keys.
    pub fn revision(&self) -> Revision {
        self.revision
    }

    /// The entries whose keys are not less than `key`.
    fn from(&self, key: &[u8]) -> &[Entry] {
        &self.entries[self.entries.partition_point(|entry| &entry.key[..] < key)..]
    }

    fn refuse<T: Send + 'static>(&self) -> Answer<T> {
        let reason = format!("the store is read-only: it shows revision {}", self.revision);
        Box::pin(ready(Err(Error::Unsupported { reason })))
    }
}

/// Omits the values, which may be secret.
impl fmt::Debug for Frozen {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Frozen").field("revision", &self.revision).finish_non_exhaustive()
    }
}

impl Backend for Frozen {
    fn get(&self, key: &str) -> Answer<Option<Entry>> {
        let entry = self.from(key.as_bytes()).first().filter(|entry| &entry.key[..] == key.as_bytes());
        Box::pin(ready(Ok(entry.cloned())))
    }

    fn revision(&self, _probe: &str) -> Answer<Revision> {
        Box::pin(ready(Ok(self.revision)))
    }

    fn list(&self, span: Span) -> Answer<(Revision, Vec<Entry>)> {
        if span.at.is_some_and(|at| at != self.revision) {
            return Box::pin(ready(Err(Error::Compacted { oldest: self.revision })));
        }
        let inside = self.from(&span.start).iter().take_while(|entry| entry.key[..] < span.end[..]);
        Box::pin(ready(Ok((self.revision, inside.take(span.limit).cloned().collect()))))
    }

    fn watch(&self, _prefix: &str, after: Revision, _with_previous: bool) -> Answer<Box<dyn Feed>> {
        Box::pin(ready(if after < self.revision {
            Err(Error::Compacted { oldest: self.revision })
        } else {
            Ok(Box::new(Silence) as Box<dyn Feed>)
        }))
    }

    fn commit(&self, _write: Write) -> Answer<Outcome> {
        self.refuse()
    }

    fn delete_if(&self, _key: &str, _revision: Revision) -> Answer<Revision> {
        self.refuse()
    }

    fn lease(&self, _ttl: Duration) -> Answer<LeaseId> {
        self.refuse()
    }

    fn compact(&self, _revision: Revision) -> Answer<()> {
        self.refuse()
    }
}

/// A watch without changes.
struct Silence;

impl Feed for Silence {
    fn next(&mut self) -> Next<'_> {
        Box::pin(pending())
    }

    fn ask_progress(&mut self) {}

    fn reports_progress(&self) -> bool {
        true
    }
}
