//! Objects sorted by key, in a weight-balanced tree whose copies share their unchanged parts.
//!
//! Unlike other persistent maps, it stores the size of each subtree, so it can count the rest of a list without walking
//! it. It also compares two versions without visiting their shared subtrees.

use std::{cmp::Ordering, sync::Arc};

use crate::object::Object;

/// A subtree may be this many times as heavy as its sibling.
const SKEW_MAX: usize = 3;
/// A double rotation is used if the inner grandchild is this many times as heavy as the outer grandchild.
const INNER_SKEW: usize = 2;

const LEFT: usize = 0;
const RIGHT: usize = 1;

type Link = Option<Arc<Node>>;

#[derive(Clone, Debug, Default)]
pub(crate) struct Tree(Link);

#[derive(Clone, Debug)]
struct Node {
    object: Arc<Object>,
    children: [Link; 2],
    /// The number of objects in this subtree.
    size: usize,
}

impl Node {
    fn key(&self) -> &[u8] {
        visit();
        &self.object.key
    }

    fn resize(&mut self) {
        self.size = size(&self.children[LEFT]) + 1 + size(&self.children[RIGHT]);
    }
}

impl Tree {
    pub(crate) fn len(&self) -> usize {
        size(&self.0)
    }

    /// The keys must be sorted and distinct.
    pub(crate) fn from_sorted(objects: &[Arc<Object>]) -> Tree {
        let (left, rest) = objects.split_at(objects.len() / 2);
        Tree(rest.split_first().map(|(object, right)| {
            let children = [left, right].map(|side| Tree::from_sorted(side).0);
            Arc::new(Node { object: Arc::clone(object), children, size: objects.len() })
        }))
    }

    pub(crate) fn is_same(&self, other: &Tree) -> bool {
        self.0.as_ref().map(Arc::as_ptr) == other.0.as_ref().map(Arc::as_ptr)
    }

    pub(crate) fn get(&self, key: &[u8]) -> Option<&Arc<Object>> {
        let mut node = self.0.as_deref()?;
        loop {
            match key.cmp(node.key()) {
                Ordering::Equal => return Some(&node.object),
                order => node = node.children[usize::from(order.is_gt())].as_deref()?,
            }
        }
    }

    /// The number of keys that are less than `key`.
    pub(crate) fn rank(&self, key: &[u8]) -> usize {
        let mut link = &self.0;
        let mut rank = 0;
        while let Some(node) = link {
            let is_before = node.key() < key;
            rank += if is_before { size(&node.children[LEFT]) + 1 } else { 0 };
            link = &node.children[usize::from(is_before)];
        }
        rank
    }

    /// The objects whose keys are `start` or greater.
    pub(crate) fn from<'a>(&'a self, start: &[u8]) -> Iter<'a> {
        let mut link = &self.0;
        let mut path = Vec::new();
        while let Some(node) = link {
            let is_before = node.key() < start;
            if !is_before {
                path.push(&**node);
            }
            link = &node.children[usize::from(is_before)];
        }
        Iter(path)
    }

    /// Returns the object that had this key.
    pub(crate) fn insert(&mut self, object: Arc<Object>) -> Option<Arc<Object>> {
        insert(&mut self.0, object)
    }

    pub(crate) fn remove(&mut self, key: &[u8]) -> Option<Arc<Object>> {
        remove(&mut self.0, key)
    }

    /// Calls `changed` with the old and the new object of each key that differs.
    pub(crate) fn compare<'a>(&'a self, older: &'a Tree, changed: &mut Changed<'a, '_>) {
        let mut sides = [older, self].map(|tree| Vec::from_iter(tree.0.as_deref().map(Item::Subtree)));
        loop {
            let tops = [sides[0].last().copied(), sides[1].last().copied()];
            let (old, new) = match tops {
                [None, None] => return,
                [Some(Item::Subtree(old)), Some(Item::Subtree(new))] if std::ptr::eq(old, new) => {
                    sides.iter_mut().for_each(|side| side.truncate(side.len() - 1));
                    continue;
                }
                [Some(Item::One(old)), Some(Item::One(new))] => {
                    let order = old.key().cmp(new.key());
                    (order.is_le().then_some(old), order.is_ge().then_some(new))
                }
                [Some(Item::One(old)), None] => (Some(old), None),
                [None, Some(Item::One(new))] => (None, Some(new)),
                // Expands the larger subtree: it cannot be the shared subtree, but it may start with one.
                [old, new] => {
                    open(&mut sides[usize::from(Item::size(new) > Item::size(old))]);
                    continue;
                }
            };
            for (side, node) in sides.iter_mut().zip([old, new]) {
                side.truncate(side.len() - usize::from(node.is_some()));
            }
            let [old, new] = [old, new].map(|node| node.map(|node| &*node.object));
            let is_same = match (old, new) {
                // After a restore of the store, a revision can have another value.
                (Some(old), Some(new)) => {
                    std::ptr::eq(old, new) || (old.mod_revision == new.mod_revision && old.value == new.value)
                }
                _ => old.is_none() && new.is_none(),
            };
            if !is_same {
                changed(old, new);
            }
        }
    }
}

pub(crate) type Changed<'a, 'f> = dyn FnMut(Option<&'a Object>, Option<&'a Object>) + 'f;

/// A part of a tree that a comparison has not visited yet.
#[derive(Clone, Copy)]
enum Item<'a> {
    Subtree(&'a Node),
    One(&'a Node),
}

impl Item<'_> {
    /// Zero if the item cannot be expanded.
    fn size(item: Option<Item<'_>>) -> usize {
        if let Some(Item::Subtree(node)) = item { node.size } else { 0 }
    }
}

/// Replaces the subtree at the top by its parts.
fn open(items: &mut Vec<Item<'_>>) {
    visit();
    if let Some(Item::Subtree(node)) = items.pop() {
        let [left, right] = node.children.each_ref().map(|child| child.as_deref().map(Item::Subtree));
        items.extend(right.into_iter().chain([Item::One(node)]).chain(left));
    }
}

/// Holds the nodes whose left subtrees have been returned, but which have not been returned themselves.
pub(crate) struct Iter<'a>(Vec<&'a Node>);

impl<'a> Iterator for Iter<'a> {
    type Item = &'a Arc<Object>;

    fn next(&mut self) -> Option<&'a Arc<Object>> {
        visit();
        let node = self.0.pop()?;
        let first = node.children[RIGHT].as_deref();
        self.0.extend(std::iter::successors(first, |node| node.children[LEFT].as_deref()));
        Some(&node.object)
    }
}

fn size(link: &Link) -> usize {
    link.as_ref().map_or(0, |node| node.size)
}

fn insert(link: &mut Link, object: Arc<Object>) -> Option<Arc<Object>> {
    let Some(node) = link else {
        *link = Some(Arc::new(Node { object, children: [None, None], size: 1 }));
        return None;
    };
    let node = Arc::make_mut(node);
    let previous = match object.key[..].cmp(node.key()) {
        Ordering::Equal => Some(std::mem::replace(&mut node.object, object)),
        order => insert(&mut node.children[usize::from(order.is_gt())], object),
    };
    if previous.is_none() {
        balance(link);
    }
    previous
}

fn remove(link: &mut Link, key: &[u8]) -> Option<Arc<Object>> {
    let node = Arc::make_mut(link.as_mut()?);
    let removed = match key.cmp(node.key()) {
        Ordering::Equal => match remove_first(&mut node.children[RIGHT]) {
            Some(next) => std::mem::replace(&mut node.object, next),
            None => {
                let removed = Arc::clone(&node.object);
                *link = node.children[LEFT].take();
                return Some(removed);
            }
        },
        order => remove(&mut node.children[usize::from(order.is_gt())], key)?,
    };
    balance(link);
    Some(removed)
}

fn remove_first(link: &mut Link) -> Option<Arc<Object>> {
    let node = Arc::make_mut(link.as_mut()?);
    let Some(first) = remove_first(&mut node.children[LEFT]) else {
        let first = Arc::clone(&node.object);
        *link = node.children[RIGHT].take();
        return Some(first);
    };
    balance(link);
    Some(first)
}

/// Restores size and balance of a node after one object was added to or removed from a subtree.
fn balance(link: &mut Link) {
    let Some(node) = link.as_mut().map(Arc::make_mut) else { return };
    node.resize();
    let weights = |node: &Node| node.children.each_ref().map(|child| size(child) + 1);
    let own = weights(node);
    let Some(heavy) = [LEFT, RIGHT].into_iter().find(|side| own[*side] > SKEW_MAX * own[1 - side]) else {
        return;
    };
    let below = node.children[heavy].as_deref().map(weights);
    if below.is_some_and(|below| below[1 - heavy] >= INNER_SKEW * below[heavy]) {
        raise(&mut node.children[heavy], 1 - heavy);
    }
    raise(link, heavy);
}

/// Rotates a subtree, so that the child on one side becomes its root.
fn raise(link: &mut Link, side: usize) {
    let Some(parent) = link.as_mut().map(Arc::make_mut) else { return };
    let Some(mut root) = parent.children[side].take() else { return };
    let child = Arc::make_mut(&mut root);
    parent.children[side] = child.children[1 - side].take();
    parent.resize();
    child.children[1 - side] = link.take();
    child.resize();
    *link = Some(root);
}

/// Tests count the nodes that an operation looks at.
fn visit() {
    #[cfg(test)]
    tests::VISITS.set(tests::VISITS.get() + 1);
}

#[cfg(test)]
pub(crate) mod tests;
