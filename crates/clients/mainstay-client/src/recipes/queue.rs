//! Queues: each item goes to exactly one consumer.

use std::{
    collections::VecDeque,
    sync::{Arc, Mutex, MutexGuard, PoisonError},
};

use super::lock::{folder, unique};
use crate::{
    Client, Compare, Entry, Error, Key, Keys, Op, OpResult, Revision, Value, call::Method, data::revision,
    decide::retry::Class, wire,
};

/// Maximum number of items per list request. The server sorts the whole queue for each request, so a consumer of a long
/// queue fetches many items at a time.
const LISTED_MAX: i64 = 4096;
/// The limit of each list request grows by this factor.
const GROWTH: i64 = 8;
/// The list counts as stale once this many items in a row were already removed by other consumers.
const MISSES_MAX: u32 = 8;

/// A queue, created by [`Client::queue`]. Compatible with `recipe.NewQueue` in Go.
///
/// ```no_run
/// # async fn example(client: mainstay_client::Client) -> Result<(), mainstay_client::Error> {
/// let queue = client.queue("mails");
/// queue.push("hello").await?;
/// println!("{}", queue.pop().await?);
/// # Ok(())
/// # }
/// ```
#[derive(Clone, Debug)]
pub struct Queue {
    client: Client,
    folder: Key,
    /// Shared by all clones, so that they do not compete for the same item.
    listed: Arc<Mutex<Listed>>,
}

impl Client {
    /// The queue with this name.
    #[must_use]
    pub fn queue(&self, name: impl Into<Key>) -> Queue {
        Queue { client: self.clone(), folder: folder(&name.into()), listed: Arc::default() }
    }
}

impl Queue {
    /// Adds an item to the end.
    ///
    /// # Errors
    /// As for any write.
    pub async fn push(&self, value: impl Into<Value>) -> Result<(), Error> {
        let value = value.into();
        loop {
            match self.client.create(unique(&self.folder), value.clone()).await {
                Err(Error::Conflict { .. }) => {}
                written => return written.map(drop),
            }
        }
    }

    /// Removes and returns the oldest item. Waits if the queue is empty. The future can be dropped safely
    /// while it waits; if it is dropped during a removal, the item may be lost.
    ///
    /// # Errors
    /// As for any write. After `OutcomeUnknown`, an item may be lost.
    pub async fn pop(&self) -> Result<Value, Error> {
        loop {
            while let Some(mut first) = self.first() {
                let removed = self.remove(&first.key, first.revision).await?;
                first.gone = true;
                self.listed().removed(removed.is_some());
                if let Some(value) = removed {
                    return Ok(value);
                }
            }
            if let Some(empty) = self.list().await? {
                self.wait(empty).await?;
            }
        }
    }

    fn listed(&self) -> MutexGuard<'_, Listed> {
        self.listed.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Takes the oldest item from the list.
    fn first(&self) -> Option<Taken<'_>> {
        let (key, revision) = self.listed().items.pop_front()?;
        Some(Taken { queue: self, key, revision, gone: false })
    }

    /// Removes an item from the server. `None` if another consumer has already done so.
    async fn remove(&self, key: &Key, revision: Revision) -> Result<Option<Value>, Error> {
        let same = Compare::mod_revision(key).equals(revision);
        let txn = self.client.txn().when(same).then(Op::delete(key).with_previous());
        let (done, in_doubt) = txn.idempotent().send().await?;
        if in_doubt && !done.succeeded {
            let reason = "the connection broke, and the item no longer exists".to_owned();
            return Err(Error::OutcomeUnknown { reason });
        }
        Ok(match done.results.into_iter().next() {
            Some(OpResult::Delete { previous, .. }) => previous.into_iter().next().map(|entry| entry.value),
            _ => None,
        })
    }

    /// Lists the oldest items. Returns the revision if there are none.
    async fn list(&self) -> Result<Option<Revision>, Error> {
        let (key, range_end) = Keys::prefix(&self.folder).to_wire(&self.client.namespace);
        let limit = self.listed().next_limit();
        let request = wire::RangeRequest {
            key,
            range_end,
            limit,
            sort_order: 1,
            sort_target: 3,
            keys_only: true,
            ..Default::default()
        };
        let method = Method::new(crate::range::PATH, Class::Read);
        let reply: wire::RangeResponse = self.client.call(method, &request).await?;
        let entries = reply.kvs.into_iter().map(|kv| Entry::from_wire(kv, self.client.namespace.len()));
        let items: VecDeque<_> = entries.map(|entry| (entry.key, entry.mod_revision)).collect();
        let empty = items.is_empty().then(|| revision(reply.header));
        self.listed().items = items;
        Ok(empty)
    }

    /// Waits for a change after this revision.
    async fn wait(&self, empty: Revision) -> Result<(), Error> {
        let changed = match self.client.watch(Keys::prefix(&self.folder)).after(empty, None).await {
            Ok(mut watch) => watch.next().await.map(drop),
            Err(error) => Err(error),
        };
        match changed {
            Err(Error::Compacted { .. }) => Ok(()),
            changed => changed,
        }
    }
}

/// The oldest items, cached from the last list request.
#[derive(Debug, Default)]
struct Listed {
    /// The keys and their last revisions, oldest first.
    items: VecDeque<(Key, Revision)>,
    /// The item limit of the last list request; 0 before the first request.
    limit: i64,
    /// Number of items in a row that other consumers had removed.
    misses: u32,
}

impl Listed {
    /// The maximum number of items in the next list.
    fn next_limit(&mut self) -> i64 {
        self.limit = (self.limit * GROWTH).clamp(1, LISTED_MAX);
        self.limit
    }

    /// Records whether the item was removed by us or by another consumer.
    fn removed(&mut self, by_us: bool) {
        self.misses = if by_us { 0 } else { self.misses + 1 };
        if self.misses == MISSES_MAX {
            *self = Listed::default();
        }
    }
}

/// An item that a task is removing. If the task gives up, the item returns to the list.
struct Taken<'a> {
    queue: &'a Queue,
    key: Key,
    revision: Revision,
    /// Whether the item no longer exists on the server.
    gone: bool,
}

impl Drop for Taken<'_> {
    fn drop(&mut self) {
        if !self.gone {
            let item = (std::mem::take(&mut self.key), self.revision);
            self.queue.listed().items.push_front(item);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_long_queue_needs_few_lists() {
        let mut listed = Listed::default();
        let mut left = 100_000;
        let mut lists = 0;
        while left > 0 {
            left -= listed.next_limit();
            lists += 1;
        }
        assert!(lists < 30, "{lists}");
    }
}
