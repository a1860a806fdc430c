//! The watchers of one resource, indexed so that a change wakes only the watchers that it can affect.
//!
//! A watcher has no queue, only the numbers of its unread events in the history. So an idle watcher never falls behind,
//! and a stuck watcher holds no memory.

use std::{
    collections::{BTreeMap, BTreeSet},
    ops::Range,
    sync::Arc,
    task::Waker,
};

use kube_model::{catalog::Resource, selector::Selector};

use crate::{
    event::Event,
    keys::{hash, split},
    object::{Object, Selection},
};

/// The field by which kubelets select their objects.
pub const NODE: &str = "spec.nodeName";
/// Larger objects are not decoded for the index, because readers of the cache are blocked during decoding. All watchers
/// that select a node are woken instead.
const INDEXED_BYTES_MAX: usize = 64 << 10;

/// The node that a selector is restricted to, if any. Custom resources are not indexed, because their fields depend on
/// their version and definition.
pub(crate) fn selected_node<'s>(resource: &Resource, selector: &'s Selector) -> Option<&'s str> {
    selector.required(NODE).filter(|_| resource.definition.is_none())
}

/// The index key of a watcher. A watcher can also receive events outside its scope, so it still has to apply its
/// selector.
#[derive(Clone, Debug)]
pub struct Scope {
    index: Index,
    /// Used to determine an object's node, for watchers of a node.
    resource: Option<Arc<Resource>>,
}

#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum Index {
    All,
    Namespace(Vec<u8>),
    /// An empty namespace matches any. Names are hashed, so that a search of the history reads little memory.
    Name(Vec<u8>, u64),
    Node(u64),
}

impl Scope {
    /// The narrowest scope of a watch. `namespace` is empty for all namespaces.
    pub fn new(resource: &Arc<Resource>, namespace: &str, selector: &Selector) -> Scope {
        let selected = selector.required("metadata.namespace").filter(|_| resource.namespaced);
        let namespace = if namespace.is_empty() { selected.unwrap_or_default() } else { namespace };
        let index = match (selector.required("metadata.name"), selected_node(resource, selector)) {
            (Some(name), _) => Index::Name(namespace.into(), hash(name)),
            (None, Some(node)) => Index::Node(hash(node)),
            (None, None) if namespace.is_empty() => Index::All,
            (None, None) => Index::Namespace(namespace.into()),
        };
        Scope { resource: matches!(index, Index::Node(_)).then(|| Arc::clone(resource)), index }
    }
}

/// The state of a watcher.
#[derive(Debug)]
pub(crate) struct Slot {
    index: Index,
    /// From the first to the last unread event that can affect this watcher.
    pub(crate) unread: Range<u64>,
    pub(crate) waker: Option<Waker>,
}

#[derive(Debug, Default)]
pub(crate) struct Watchers {
    slots: BTreeMap<u64, Slot>,
    /// Invariant: contains the id of each slot under that slot's index, and no empty sets.
    by_index: BTreeMap<Index, BTreeSet<u64>>,
    nodes: Option<(Arc<Resource>, Selection)>,
}

impl Watchers {
    pub(crate) fn len(&self) -> usize {
        self.slots.len()
    }

    pub(crate) fn add(&mut self, id: u64, scope: Scope, unread: Range<u64>) {
        if let Some(resource) = scope.resource {
            let selection = Selection::new(&resource, Selector::default());
            self.nodes = Some((resource, selection));
        }
        self.by_index.entry(scope.index.clone()).or_default().insert(id);
        self.slots.insert(id, Slot { index: scope.index, unread, waker: None });
    }

    pub(crate) fn slot(&mut self, id: u64) -> Option<&mut Slot> {
        self.slots.get_mut(&id)
    }

    /// The number of the first event that a watcher has yet to read.
    pub(crate) fn first_unread(&self) -> Option<u64> {
        self.slots.values().filter(|slot| !slot.unread.is_empty()).map(|slot| slot.unread.start).min()
    }

    pub(crate) fn remove(&mut self, id: u64) {
        let Some(slot) = self.slots.remove(&id) else { return };
        if self.by_index.get_mut(&slot.index).is_some_and(|ids| ids.remove(&id) && ids.is_empty()) {
            self.by_index.remove(&slot.index);
        }
    }

    /// Wakes all watchers, which then find that they no longer exist.
    pub(crate) fn end(self) {
        self.slots.into_values().filter_map(|slot| slot.waker).for_each(Waker::wake);
    }

    /// Marks an event as unread for the watchers that it can affect, and returns how many there are. `rest` is the
    /// event's key after the prefix of the resource.
    pub(crate) fn notify(&mut self, number: u64, event: &Event, rest: &[u8]) -> usize {
        if self.slots.is_empty() {
            return 0;
        }
        let mut notified = 0;
        for index in self.indexes(event, rest) {
            for id in self.by_index.get(&index).into_iter().flatten() {
                let Some(slot) = self.slots.get_mut(id) else { continue };
                slot.unread = if slot.unread.is_empty() { number } else { slot.unread.start }..number + 1;
                slot.waker.take().into_iter().for_each(Waker::wake);
                notified += 1;
            }
        }
        notified
    }

    fn indexes(&self, event: &Event, rest: &[u8]) -> Vec<Index> {
        let (namespace, _) = split(rest);
        let mut indexes = vec![Index::All, Index::Name(Vec::new(), event.name)];
        if !namespace.is_empty() {
            indexes.extend([Index::Namespace(namespace.into()), Index::Name(namespace.into(), event.name)]);
        }
        let watched = || self.by_index.range(Index::Node(0)..).map(|(index, _)| index);
        if watched().next().is_some() {
            match self.nodes_of(event) {
                Some(nodes) => indexes.extend(nodes.map(Index::Node)),
                None => indexes.extend(watched().cloned()),
            }
        }
        indexes.dedup();
        indexes
    }

    fn nodes_of(&self, event: &Event) -> Option<[u64; 2]> {
        let (resource, selection) = self.nodes.as_ref()?;
        let objects = || event.object.iter().chain(&event.previous);
        let node = |object: Option<&Arc<Object>>| selection.field(resource, object?, NODE).map(hash);
        *event.nodes.get_or_init(|| {
            if event.bytes() <= INDEXED_BYTES_MAX {
                Some([node(objects().next())?, node(objects().next_back())?])
            } else {
                None
            }
        })
    }

    /// A cheap test of whether an event can affect a watcher. After a restart, thousands of watchers read the same
    /// history.
    pub(crate) fn filter(&self, id: u64) -> impl Fn(&Event) -> bool {
        let index = self.slots.get(&id).map(|slot| &slot.index);
        move |event| match index {
            Some(Index::Name(_, name)) => event.name == *name,
            Some(Index::Node(node)) => self.nodes_of(event).is_none_or(|nodes| nodes.contains(node)),
            _ => true,
        }
    }
}
