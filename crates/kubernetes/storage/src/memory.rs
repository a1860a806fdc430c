//! The store in memory, for tests. It keeps every revision until it is compacted.

use std::{
    collections::{BTreeMap, BTreeSet},
    future::ready,
    sync::Arc,
    time::Duration,
};

use mainstay_client::{Changes, Entry, Event, Key, LeaseId, Revision, Value};
use tokio::sync::watch;

use crate::{
    backend::{Answer, Backend, Feed, Next, Outcome, Span, Write},
    error::Error,
};

/// A cluster's default limit on the size of a request, in bytes.
const REQUEST_BYTES_MAX: usize = 3 << 19;

#[derive(Debug, Default)]
pub(crate) struct Memory(Arc<watch::Sender<Data>>);

#[derive(Debug, Default)]
struct Data {
    entries: BTreeMap<Key, Entry>,
    /// The changes of revision 2 and all later ones, with the previous entries. An empty store has revision 1.
    log: Vec<Changes>,
    compacted: Revision,
    leases: BTreeSet<i64>,
    leases_granted: i64,
}

#[cfg(test)]
impl Memory {
    /// Undoes the writes after a revision, as the restore of a snapshot does. Watches are not told.
    pub(crate) fn restore(&self, revision: Revision) {
        self.0.send_modify(|data| {
            let all = Span { start: Vec::new(), end: vec![0xff], at: Some(revision), limit: usize::MAX };
            let (_, entries) = data.list(&all).unwrap();
            data.entries = entries.into_iter().map(|entry| (entry.key.clone(), entry)).collect();
            data.log.retain(|changes| changes.revision <= revision);
        });
    }
}

impl Data {
    fn revision(&self) -> Revision {
        self.log.last().map_or(Revision(1), |changes| changes.revision)
    }

    fn written(&self, key: &str) -> Revision {
        self.entries.get(key.as_bytes()).map_or(Revision(0), |entry| entry.mod_revision)
    }

    /// # Errors
    /// When the state at this revision has been compacted, or does not exist yet.
    fn check(&self, revision: Revision) -> Result<(), Error> {
        if revision < self.compacted {
            return Err(Error::Compacted { oldest: self.compacted });
        }
        if revision > self.revision() {
            let message = "etcdserver: mvcc: required revision is a future revision".to_owned();
            return Err(Error::Other(message));
        }
        Ok(())
    }

    fn after(&self, revision: Revision) -> &[Changes] {
        &self.log[self.log.partition_point(|changes| changes.revision <= revision)..]
    }

    fn list(&self, span: &Span) -> Result<(Revision, Vec<Entry>), Error> {
        let revision = span.at.unwrap_or(self.revision());
        self.check(revision)?;
        let mut entries = self.entries.clone();
        for event in self.after(revision).iter().flat_map(|changes| &changes.events).rev() {
            let (Event::Put { previous, .. } | Event::Delete { previous, .. }) = event;
            match previous {
                Some(previous) => entries.insert(previous.key.clone(), previous.clone()),
                None => entries.remove(event.key()),
            };
        }
        let is_inside = |entry: &Entry| (&span.start[..]..&span.end[..]).contains(&&entry.key[..]);
        Ok((revision, entries.into_values().filter(is_inside).take(span.limit).collect()))
    }

    fn commit(&mut self, write: Write) -> Result<Outcome, Error> {
        let also: usize = write.also.iter().map(|(_, value)| value.len()).sum();
        if write.value.len() + also > REQUEST_BYTES_MAX {
            return Err(Error::TooLarge { reason: "etcdserver: request is too large".to_owned() });
        }
        let is_strict = write.depends_on_itself();
        let (key, expected) = write.seen;
        if self.written(&key) != expected && !is_strict {
            return Ok(Outcome::Changed { exists: self.entries.contains_key(key.as_bytes()) });
        }
        if write.others.iter().any(|(key, expected)| self.written(key) != *expected) {
            return Ok(Outcome::Outdated);
        }
        if write.lease.is_some_and(|lease| !self.leases.contains(&lease.0)) {
            return Err(Error::LeaseNotFound);
        }
        let revision = self.revision().next();
        let mut events = vec![self.put(key, write.value, write.lease, revision)];
        events.extend(write.also.into_iter().map(|(key, value)| self.put(key, value, None, revision)));
        self.log.push(Changes { revision, events });
        Ok(Outcome::Written(revision))
    }

    fn put(&mut self, key: String, value: Value, lease: Option<LeaseId>, revision: Revision) -> Event {
        let previous = self.entries.get(key.as_bytes()).cloned();
        let (create_revision, version) =
            previous.as_ref().map_or((revision, 1), |old| (old.create_revision, old.version + 1));
        let entry = Entry { key: key.into(), value, create_revision, mod_revision: revision, version, lease };
        self.entries.insert(entry.key.clone(), entry.clone());
        Event::Put { entry, previous }
    }

    fn delete(&mut self, keys: Vec<Key>) -> Revision {
        let revision = self.revision().next();
        let delete = |key: Key| Event::Delete { previous: self.entries.remove(&key), key };
        let events: Vec<Event> = keys.into_iter().map(delete).collect();
        if !events.is_empty() {
            self.log.push(Changes { revision, events });
        }
        self.revision()
    }

    fn expire(&mut self, lease: LeaseId) {
        self.leases.remove(&lease.0);
        let attached = self.entries.values().filter(|entry| entry.lease == Some(lease));
        self.delete(attached.map(|entry| entry.key.clone()).collect());
    }
}

impl Memory {
    /// Changes the data, and wakes the feeds.
    fn change<T: Send + 'static>(&self, change: impl FnOnce(&mut Data) -> Result<T, Error>) -> Answer<T> {
        let mut result = Err(Error::LeaseNotFound);
        self.0.send_modify(|data| result = change(data));
        Box::pin(async move {
            // Calls to a real cluster always yield, so other requests can run between them.
            tokio::task::yield_now().await;
            result
        })
    }
}

impl Backend for Memory {
    fn get(&self, key: &str) -> Answer<Option<Entry>> {
        Box::pin(ready(Ok(self.0.borrow().entries.get(key.as_bytes()).cloned())))
    }

    fn revision(&self, _probe: &str) -> Answer<Revision> {
        Box::pin(ready(Ok(self.0.borrow().revision())))
    }

    fn list(&self, span: Span) -> Answer<(Revision, Vec<Entry>)> {
        Box::pin(ready(self.0.borrow().list(&span)))
    }

    fn watch(&self, prefix: &str, after: Revision, _with_previous: bool) -> Answer<Box<dyn Feed>> {
        let feed = Following { data: self.0.subscribe(), prefix: prefix.to_owned(), position: after };
        Box::pin(ready(Ok(Box::new(feed) as Box<dyn Feed>)))
    }

    fn commit(&self, write: Write) -> Answer<Outcome> {
        self.change(|data| data.commit(write))
    }

    fn delete_if(&self, key: &str, revision: Revision) -> Answer<Revision> {
        self.change(|data| match data.entries.get(key.as_bytes()) {
            Some(entry) if entry.mod_revision == revision => Ok(data.delete(vec![key.into()])),
            current => Err(Error::Conflict { current: current.cloned().map(Box::new) }),
        })
    }

    fn lease(&self, ttl: Duration) -> Answer<LeaseId> {
        let owner = Arc::downgrade(&self.0);
        self.change(|data| {
            data.leases_granted += 1;
            let lease = LeaseId(data.leases_granted);
            data.leases.insert(lease.0);
            tokio::spawn(async move {
                tokio::time::sleep(ttl).await;
                if let Some(data) = owner.upgrade() {
                    data.send_modify(|data| data.expire(lease));
                }
            });
            Ok(lease)
        })
    }

    fn compact(&self, revision: Revision) -> Answer<()> {
        self.change(|data| {
            data.check(revision)?;
            if revision == data.compacted {
                return Err(Error::Compacted { oldest: revision });
            }
            data.compacted = revision;
            Ok(())
        })
    }
}

struct Following {
    data: watch::Receiver<Data>,
    prefix: String,
    position: Revision,
}

impl Following {
    /// A revision without changes below the prefix is reported as progress.
    fn take(&mut self) -> Result<Option<Changes>, Error> {
        let data = self.data.borrow_and_update();
        if self.position.next() < data.compacted {
            return Err(Error::Compacted { oldest: data.compacted });
        }
        let Some(mut changes) = data.after(self.position).first().cloned() else { return Ok(None) };
        changes.events.retain(|event| event.key().starts_with(self.prefix.as_bytes()));
        self.position = changes.revision;
        Ok(Some(changes))
    }
}

impl Feed for Following {
    fn next(&mut self) -> Next<'_> {
        Box::pin(async {
            loop {
                if let Some(changes) = self.take()? {
                    return Ok(changes);
                }
                let reason = || "the store has been dropped".to_owned();
                self.data.changed().await.map_err(|_| Error::Unavailable { reason: reason() })?;
            }
        })
    }

    fn ask_progress(&mut self) {}

    fn reports_progress(&self) -> bool {
        true
    }
}
