//! The objects of each node. Without this index, the first list of each kubelet would look at all pods.
//!
//! Writes do not maintain it. A list updates the index to the state that it reads, by applying the differences.

use std::{
    collections::{BTreeMap, HashMap, hash_map::Entry},
    time::Duration,
};

use kube_model::{catalog::Resource, codec::Projection, object::text};
use mainstay_client::Key;
use tokio::{sync::Mutex, task::yield_now, time::Instant};

use crate::{object::Object, raw, snapshot::Objects, tree::Tree, watchers::NODE};

/// Maximum number of changes that are applied before yielding.
const BATCH_MAX: usize = 200;
/// An index keeps the objects of its state in memory, so an unused index is dropped.
const UNUSED_TIME_MAX: Duration = Duration::from_secs(60);

/// The index of each resource, with the time of its last use, keyed by the resource's key prefix.
#[derive(Debug, Default)]
pub(super) struct Indexes(Mutex<BTreeMap<Key, (Index, Instant)>>);

#[derive(Debug, Default)]
struct Index {
    state: Objects,
    /// The key `None` holds the objects that cannot be decoded. No tree in the map is empty.
    by_node: HashMap<Option<String>, Tree>,
}

impl Indexes {
    /// The `objects` that are on a node. Returns all objects if any cannot be decoded, so that the list reports the
    /// error.
    pub(super) async fn on_node(
        &self,
        resource: &Resource,
        prefix: &[u8],
        objects: Objects,
        node: &str,
    ) -> Objects {
        let mut indexes = self.0.lock().await;
        // The index is taken out, so that a cancelled request leaves no half-updated index behind.
        let mut index = indexes.remove(prefix).map(|(index, _)| index).unwrap_or_default();
        index.move_to(resource, &objects).await;
        let tree = if index.by_node.contains_key(&None) {
            objects.tree
        } else {
            index.by_node.get(&Some(node.to_owned())).cloned().unwrap_or_default()
        };
        indexes.insert(prefix.into(), (index, Instant::now()));
        Objects { tree, last_change: objects.last_change }
    }

    pub(super) fn drop_unused(&self) {
        if let Ok(mut indexes) = self.0.try_lock() {
            indexes.retain(|_, (_, used)| used.elapsed() < UNUSED_TIME_MAX);
        }
    }
}

impl Index {
    async fn move_to(&mut self, resource: &Resource, state: &Objects) {
        let parts = Projection::new(resource, &["metadata.name", NODE]);
        let node_of = |object: &Object| parts.read(raw(object)).ok().map(|own| text(&own, NODE).to_owned());
        let mut changes = Vec::new();
        state.changes_since(&self.state, |old, new| changes.push((old, new)));
        for (count, (old, new)) in (1..).zip(changes) {
            if let Some(old) = old {
                // The object may have been unreadable when it was indexed.
                remove(&mut self.by_node, None, old);
                remove(&mut self.by_node, node_of(old), old);
            }
            if let Some(new) = new.and_then(|new| state.get(&new.key)) {
                self.by_node.entry(node_of(new)).or_default().insert(new.clone());
            }
            if count % BATCH_MAX == 0 {
                yield_now().await;
            }
        }
        self.state = state.clone();
        // Objects become readable without a change when their key service recovers.
        while let Some(object) = self.by_node.get(&None).and_then(|tree| tree.from(&[]).next()).cloned()
            && let node @ Some(_) = node_of(&object)
        {
            remove(&mut self.by_node, None, &object);
            self.by_node.entry(node).or_default().insert(object);
        }
    }
}

fn remove(by_node: &mut HashMap<Option<String>, Tree>, node: Option<String>, object: &Object) {
    if let Entry::Occupied(mut tree) = by_node.entry(node)
        && tree.get_mut().remove(&object.key).is_some()
        && tree.get().len() == 0
    {
        tree.remove();
    }
}
