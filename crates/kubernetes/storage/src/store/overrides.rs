//! Resources that are kept in other stores. Each store has its own revisions and cache, and no transaction spans two
//! stores.

use std::{future::poll_fn, mem::take, sync::Arc, task::Poll};

use mainstay_client::Entry;

use super::Store;
use crate::{Error, Event, Follower, Outcome, Snapshot, Write, keys::resource_prefix};

impl Store {
    /// Assigns resources, named by their paths, to other stores with the same prefix. Reads and writes of single keys
    /// are routed to the right store automatically.
    #[must_use]
    pub fn with_overrides(self, overrides: Vec<(Vec<String>, Store)>) -> Store {
        Store { overrides: overrides.into(), ..self }
    }

    /// This store, and then the others.
    pub fn all(&self) -> impl Iterator<Item = &Store> {
        std::iter::once(self).chain(self.overrides.iter().map(|(_, store)| store))
    }

    /// The position of a key's store in [`Store::all`].
    fn number_of(&self, key: &[u8]) -> usize {
        let root = self.options.prefix.len() + 1;
        let is_own = |own: &String| {
            resource_prefix(root, key).get(root..).and_then(|path| path.strip_suffix(b"/"))
                == Some(own.as_bytes())
        };
        self.overrides.iter().position(|(paths, _)| paths.iter().any(is_own)).map_or(0, |at| at + 1)
    }

    /// The store that keeps a key, or the keys below a prefix.
    pub fn of(&self, key: &str) -> &Store {
        self.all().nth(self.number_of(key.as_bytes())).unwrap_or(self)
    }

    /// Whether another store keeps a key.
    pub fn is_elsewhere(&self, key: &str) -> bool {
        self.number_of(key.as_bytes()) > 0
    }

    /// The content of the cache that holds a key. It can be slightly stale.
    pub fn cached(&self, key: &str) -> Snapshot {
        self.of(key).cache.any()
    }

    /// For a write to another store, splits off the keys that belong to this store and commits them first. If the main
    /// write then fails, a quota is overcharged until it is recounted, as in Kubernetes. Returns `false` if one of
    /// these keys had changed.
    pub(super) async fn commit_others(&self, write: &mut Write) -> Result<bool, Error> {
        let others = take(&mut write.others);
        let mut also = take(&mut write.also);
        let Some((key, value)) = also.pop() else { return Ok(true) };
        // Two servers that charge the same amount write the same value. The key therefore stays in `others`, so that a
        // conflict is reported as `Outdated` and not mistaken for this server's own write.
        let Some(seen) = others.iter().find(|(other, _)| *other == key).cloned() else {
            return Err(Error::Other(format!(
                "{key} cannot be written together with an object in another store"
            )));
        };
        let commit = self.backend.commit(Write { seen, value, lease: None, others, also });
        Ok(matches!(self.observed("update", &key, commit).await?, Outcome::Written(_)))
    }

    /// Calls `each` with the current entries of all stores, and follows their changes as [`crate::Cache::follow`] does.
    pub fn follow(&self, skipped: &[&str], mut each: impl FnMut(&Entry)) -> Followers {
        let (states, all): (Vec<_>, _) = self.all().map(|store| store.cache.follow(skipped)).unzip();
        for (number, state) in states.iter().enumerate() {
            let is_skipped =
                |prefix: &[u8]| skipped.contains(&self.path_of(&String::from_utf8_lossy(prefix)));
            let wanted = state.resources.iter().filter(|(prefix, _)| !is_skipped(prefix));
            let objects = wanted.flat_map(|(_, objects)| objects.tree.from(&[]));
            objects.filter(|object| self.number_of(&object.key) == number).for_each(|object| each(object));
        }
        Followers { store: self.clone(), all, next_index: 0 }
    }

    /// Follows the changes of all stores from now on.
    pub fn follow_changes(&self, skipped: &[&str]) -> Followers {
        Followers {
            store: self.clone(),
            all: self.all().map(|store| store.cache.follow(skipped).1).collect(),
            next_index: 0,
        }
    }
}

/// Reads the changes of all stores. Changes are only ordered within a store.
#[derive(Debug)]
pub struct Followers {
    store: Store,
    all: Vec<Follower>,
    /// The store that was read last, so that a busy store does not starve the others.
    next_index: usize,
}

impl Followers {
    /// Like [`Follower::next`], but the result can be empty: events are dropped if their keys are assigned to a
    /// different store.
    ///
    /// # Errors
    /// As for [`Follower::next`].
    pub async fn next(&mut self) -> Result<Vec<Arc<Event>>, Error> {
        tokio::task::consume_budget().await;
        let mut events = poll_fn(|context| {
            for _ in 0..self.all.len() {
                self.next_index = (self.next_index + 1) % self.all.len();
                if let ready @ Poll::Ready(_) = self.all[self.next_index].poll(context) {
                    return ready;
                }
            }
            Poll::Pending
        })
        .await?;
        events.retain(|event| self.store.number_of(&event.key) == self.next_index);
        Ok(events)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{Options, Revision};

    const POD: &str = "/registry/pods/a/web";
    const QUOTA: &str = "/registry/resourcequotas/a/q";

    /// Each of the two stores on its own, and both combined.
    async fn stores() -> [Store; 3] {
        let main = Store::in_memory(Options::default()).await;
        let other = Store::in_memory(Options::default()).await;
        [main.clone(), other.clone(), main.with_overrides(vec![(vec!["pods".to_owned()], other)])]
    }

    #[tokio::test]
    async fn only_one_of_two_equal_charges_lets_its_object_in() {
        let [main, other, both] = stores().await;
        let seen = both.update_if(QUOTA.to_owned(), Revision(0), "0").await.unwrap();
        let charged = |key: &str| Write {
            others: vec![(QUOTA.to_owned(), seen)],
            also: vec![(QUOTA.to_owned(), "1".into())],
            ..Write::new((key.to_owned(), Revision(0)), "pod")
        };
        assert!(matches!(both.commit(charged(POD)).await, Ok(Outcome::Written(_))));
        assert_eq!(both.commit(charged("/registry/pods/a/second")).await.unwrap(), Outcome::Outdated);
        let keys = async |store: &Store| {
            store
                .cache
                .latest()
                .await
                .unwrap()
                .iter()
                .map(|entry| format!("{}={}", entry.key, entry.value))
                .collect::<Vec<_>>()
        };
        assert_eq!([keys(&main).await, keys(&other).await], [[format!("{QUOTA}=1")], [format!("{POD}=pod")]]);
    }

    #[tokio::test]
    async fn keys_in_the_wrong_store_are_not_followed() {
        let [main, other, both] = stores().await;
        let put = async |round: &str| {
            for (store, name) in [(&main, "main"), (&other, "other")] {
                for key in [POD, QUOTA] {
                    store.update_if(format!("{key}{round}"), Revision(0), name).await.unwrap();
                }
                store.cache.latest().await.unwrap();
            }
        };
        put("").await;
        let mut seen = Vec::new();
        let mut changes = both.follow(&[], |entry| seen.push(format!("{}={}", entry.key, entry.value)));
        put("2").await;
        for _ in 0..4 {
            for event in changes.next().await.unwrap() {
                seen.push(format!("{}={}", event.key, event.object.as_ref().unwrap().value));
            }
        }
        seen.sort();
        assert_eq!(
            seen,
            [
                format!("{POD}2=other"),
                format!("{POD}=other"),
                format!("{QUOTA}2=main"),
                format!("{QUOTA}=main")
            ]
        );
    }
}
