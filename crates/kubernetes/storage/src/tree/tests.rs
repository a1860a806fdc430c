use std::{cell::Cell, collections::BTreeMap};

use mainstay_client::{Entry, Revision};

use super::*;

thread_local! {
    pub(super) static VISITS: Cell<usize> = const { Cell::new(0) };
}

/// The number of nodes that `work` looks at.
fn visits(work: impl FnOnce()) -> usize {
    let before = VISITS.get();
    work();
    VISITS.get() - before
}

pub(crate) fn entry(key: &str, value: &[u8], revision: i64) -> Entry {
    let key = key.into();
    let value = value.into();
    let revision = Revision(revision);
    Entry { key, value, create_revision: revision, mod_revision: revision, version: 1, lease: None }
}

fn key(number: u64) -> String {
    format!("{number:06}")
}

fn object(number: u64, revision: i64) -> Arc<Object> {
    Object::new(entry(&key(number), b"", revision))
}

fn assert_balanced(link: &Link) {
    let Some(node) = link else { return };
    let [left, right] = node.children.each_ref().map(|child| size(child) + 1);
    assert!(left <= SKEW_MAX * right && right <= SKEW_MAX * left && node.size == left + right - 1);
    node.children.iter().for_each(assert_balanced);
}

#[test]
fn trees_agree_with_a_map() {
    let mut tree = Tree::default();
    let mut map = BTreeMap::new();
    let mut seed = 1_u64;
    let mut older = (tree.clone(), map.clone());
    for revision in 1..4000 {
        seed = seed.wrapping_mul(6_364_136_223_846_793_005).wrapping_add(1_442_695_040_888_963_407);
        let number = (seed >> 33) % 200;
        let dice = (seed >> 20) % 100;
        let (previous, expected) = if dice < if revision % 1000 < 600 { 75 } else { 15 } {
            (tree.insert(object(number, revision)), map.insert(key(number), revision))
        } else {
            (tree.remove(key(number).as_bytes()), map.remove(&key(number)))
        };
        assert_eq!(previous.map(|object| object.mod_revision.0), expected);
        assert_balanced(&tree.0);
        let start = key((seed >> 45) % 200);
        assert_eq!(tree.rank(start.as_bytes()), map.range(..start.clone()).count());
        assert_eq!(tree.get(start.as_bytes()).map(|object| object.mod_revision.0), map.get(&start).copied());
        let rest = tree.from(start.as_bytes()).map(|object| object.mod_revision.0);
        assert!(rest.eq(map.range(start..).map(|(_, revision)| *revision)));
        if dice.is_multiple_of(8) {
            // The differences turn the older state into the new state, and none is redundant.
            tree.compare(&older.0, &mut |old, new| {
                let key = old.or(new).unwrap().key.to_string();
                let [old, new] = [old, new].map(|object| object.map(|object| object.mod_revision.0));
                assert!(old != new && older.1.remove(&key) == old);
                older.1.extend(new.map(|new| (key, new)));
            });
            assert_eq!(older.1, map);
            older.0 = tree.clone();
        }
    }
}

#[test]
fn pages_and_comparisons_cost_the_same_in_large_trees() {
    let [small, large] = [1000, 100_000].map(|count| {
        let mut tree = Tree::default();
        (0..count).for_each(|number| drop(tree.insert(object(number, 1))));
        let starts = (0..10).map(|tenth| key(tenth * count / 10));
        let pages = visits(|| {
            for start in starts {
                assert_eq!(tree.from(start.as_bytes()).take(50).count(), 50);
                assert!(tree.rank(start.as_bytes()) < tree.len());
            }
        });
        let changes = visits(|| {
            for tenth in 0..10 {
                let older = tree.clone();
                let mut found = 0;
                tree.insert(object(tenth * count / 10, 2));
                tree.compare(&older, &mut |_, _| found += 1);
                assert_eq!(found, 1);
            }
        });
        [pages, changes]
    });
    assert!(large[0] < 2 * small[0] && large[1] < 2 * small[1], "{small:?} {large:?}");
}
