//! Finds the watchers of a key.
//!
//! A *group* contains all watchers of the same range in two lists: one for synced watchers and one for those
//! that are behind. Each watcher knows its position in the list, so after the group is found in O(log n),
//! adding, removing and moving a watcher is O(1).

mod tree;

use std::{collections::BTreeMap, ops::Bound};

use bytes::Bytes;
use types::KeyRange;

use self::tree::IntervalTree;
use crate::slab::{Slab, Slot};

/// The id of a group.
pub(crate) type GroupId = Slot;

/// The watchers of one range.
#[derive(Debug)]
pub(crate) struct Group {
    /// The watched range, never empty.
    pub(crate) range: KeyRange,
    /// Synced watchers, in no particular order.
    pub(crate) synced: Vec<Slot>,
    /// Watchers that are behind, in no particular order.
    pub(crate) lagging: Vec<Slot>,
}

/// The list of its group that a watcher is in.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum List {
    /// Watchers that receive applied changes.
    Synced,
    /// Watchers that are behind.
    Lagging,
}

impl Group {
    /// Returns one of the two lists.
    pub(crate) fn list(&mut self, list: List) -> &mut Vec<Slot> {
        match list {
            List::Synced => &mut self.synced,
            List::Lagging => &mut self.lagging,
        }
    }
}

/// All groups by range.
#[derive(Debug, Default)]
pub(crate) struct Index {
    /// Groups of single keys.
    exact: BTreeMap<Bytes, GroupId>,
    /// All other groups.
    ranges: IntervalTree,
    groups: Slab<Group>,
}

impl Index {
    /// The group of `range`, which must not be empty. It is created if necessary.
    pub(crate) fn group_for(&mut self, range: KeyRange) -> GroupId {
        let known =
            if range.is_single() { self.exact.get(&range.key).copied() } else { self.ranges.find(&range) };
        if let Some(group) = known {
            return group;
        }
        let group =
            self.groups.insert(Group { range: range.clone(), synced: Vec::new(), lagging: Vec::new() });
        if range.is_single() {
            self.exact.insert(range.key, group);
        } else {
            self.ranges.insert(&range, group);
        }
        group
    }

    /// Removes the group if it has no watchers.
    pub(crate) fn drop_if_empty(&mut self, group: GroupId) {
        let Group { synced, lagging, .. } = &self.groups[group];
        if !synced.is_empty() || !lagging.is_empty() {
            return;
        }
        let range = self.groups.remove(group).range;
        if range.is_single() {
            self.exact.remove(&range.key);
        } else {
            self.ranges.remove(&range);
        }
    }

    /// Calls `found` once for each group that watches `key`, always in the same order.
    pub(crate) fn matches(&self, key: &[u8], mut found: impl FnMut(GroupId, &Group)) {
        if let Some(group) = self.exact.get(key) {
            found(*group, &self.groups[*group]);
        }
        self.ranges.stab(key, &mut |group| found(group, &self.groups[group]));
    }

    /// Whether any group watches any key between `first` and `last`, both inclusive.
    pub(crate) fn touches(&self, first: &[u8], last: &[u8]) -> bool {
        let between = (Bound::Included(first), Bound::Included(last));
        self.exact.range::<[u8], _>(between).next().is_some() || self.ranges.touches(first, last)
    }

    /// Returns a group.
    pub(crate) fn group(&self, group: GroupId) -> &Group {
        &self.groups[group]
    }

    /// Returns a group for changing its lists.
    pub(crate) fn group_mut(&mut self, group: GroupId) -> &mut Group {
        &mut self.groups[group]
    }

    /// Number of different watched ranges.
    #[cfg(test)]
    pub(crate) fn len(&self) -> usize {
        self.groups.len()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn equal_ranges_share_a_group_and_groups_go_when_empty() {
        let mut index = Index::default();
        let single = KeyRange::single("k/1");
        let prefix = KeyRange::new("k/", "k0");
        let a = index.group_for(single.clone());
        let b = index.group_for(prefix.clone());
        assert_ne!(a, b);
        assert_eq!((index.group_for(single), index.group_for(prefix)), (a, b));
        let all = index.group_for(KeyRange::all());
        let found = |index: &Index, key: &[u8]| {
            let mut groups = Vec::new();
            index.matches(key, |group, _| groups.push(group));
            groups
        };
        assert_eq!(found(&index, b"k/1"), [a, all, b]);
        assert_eq!(found(&index, b"k/2"), [all, b]);
        assert!(index.touches(b"x", b"y"), "all keys are watched");
        index.group_mut(a).list(List::Lagging).push(7);
        for group in [a, b, all] {
            index.drop_if_empty(group);
        }
        assert_eq!((found(&index, b"k/1"), index.len()), (vec![a], 1));
        assert!(index.touches(b"k", b"k/1") && !index.touches(b"k/10", b"l"));
    }
}
