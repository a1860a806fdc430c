use std::collections::BTreeMap;

use mainstay_client::Event;
use proptest::prelude::*;

use super::*;

fn entry(key: &str, value: &str, revision: i64) -> Entry {
    let revision = Revision(revision);
    let create_revision = revision;
    let mod_revision = revision;
    Entry { key: key.into(), value: value.into(), create_revision, mod_revision, version: 1, lease: None }
}

/// Parses changes: `a=1` is a put, `a` a delete.
fn changes(revision: i64, words: &str) -> Changes {
    let event = |word: &str| match word.split_once('=') {
        Some((key, value)) => Event::Put { entry: entry(key, value, revision), previous: None },
        None => Event::Delete { key: word.into(), previous: None },
    };
    Changes { revision: Revision(revision), events: words.split_whitespace().map(event).collect() }
}

fn parity() -> Index<i32> {
    Index::new(|number: &Object<i32>| [if number.value % 2 == 0 { "even" } else { "odd" }])
}

fn numbers(indexes: &[&Index<i32>]) -> Store<i32> {
    let decode = |entry: &Entry| match entry.value.to_str() {
        Ok("panic") => panic!("a decoder with a fault"),
        Ok(text) => text.parse().map_err(|error: std::num::ParseIntError| error.to_string()),
        Err(error) => Err(error.to_string()),
    };
    Store::new(Box::new(decode), "n/".into(), indexes.iter().map(|index| (*index).clone()).collect())
}

fn shown<'a>(objects: impl Iterator<Item = &'a Object<i32>>) -> String {
    let words: Vec<_> = objects.map(|object| format!("{}={}", object.key, object.value)).collect();
    words.join(" ")
}

#[test]
fn an_invalid_value_hides_no_others() {
    let mut store = numbers(&[]);
    store.apply(&changes(2, "n/a=1 n/b=2 other=x"));
    let applied = store.apply(&changes(3, "n/a=x n/c=3 n/d=panic"));
    let view = store.view().clone();
    assert_eq!(shown(view.iter()), "n/b=2 n/c=3");
    assert_eq!(
        view.get("n/a").unwrap_err().to_string(),
        "the value of n/a at revision 3 cannot be read: invalid digit found in string"
    );
    assert_eq!((view.undecodable().count(), view.get("n/none").unwrap()), (2, None));
    // Handlers also get the previous object, because its owners may be affected.
    assert_eq!((applied.len(), applied[0].objects().next().unwrap().value), (3, 1));
    assert_eq!(view.initial().count(), 4);

    let applied = store.apply(&changes(4, "n/a=5 n/d"));
    assert!(applied[0].before.is_none() && applied[1].now.as_ref().unwrap().is_none());
    assert_eq!(
        (shown(store.view().iter()).as_str(), store.view().undecodable().count()),
        ("n/a=5 n/b=2 n/c=3", 0)
    );
    assert_eq!(shown(view.iter()), "n/b=2 n/c=3", "a view changes");
}

#[test]
fn a_new_list_replaces_all_objects_and_returns_the_differences() {
    let mut store = numbers(&[]);
    store.apply(&changes(2, "n/a=1 n/b=2 n/c=3 n/d=x"));
    let list = [entry("n/a", "1", 2), entry("n/b", "7", 8), entry("n/e", "5", 9)];
    let applied = store.replace(Revision(10), list.iter());
    let keys: Vec<_> = applied.iter().map(|change| change.key.to_string()).collect();
    assert_eq!(keys, ["n/b", "n/e", "n/c", "n/d"]);
    assert_eq!(
        (shown(store.view().iter()).as_str(), store.view().revision()),
        ("n/a=1 n/b=7 n/e=5", Revision(10))
    );
    assert_eq!(store.view().undecodable().count(), 0);
}

proptest! {
    #[test]
    fn an_index_finds_the_same_as_a_full_search(
        steps in prop::collection::vec(prop::collection::btree_map(0_u8..8, prop::option::of(0_i32..4), 0..4), 1..30),
    ) {
let known = parity();
let unknown = parity();
        let mut store = numbers(&[&known]);
        let mut naive = BTreeMap::new();
        for (revision, keys) in (2..).zip(steps) {
            let mut words = Vec::new();
            for (key, value) in keys {
                match value {
                    // This value cannot be decoded.
                    Some(3) => words.push(format!("n/{key}=x")),
                    Some(value) => words.push(format!("n/{key}={value}")),
                    None => words.push(format!("n/{key}")),
                }
                match value.filter(|value| *value != 3) {
                    Some(value) => drop(naive.insert(key, value)),
                    None => drop(naive.remove(&key)),
                }
            }
            store.apply(&changes(revision, &words.join(" ")));
            for (term, rest) in [("even", 0), ("odd", 1)] {
                let right = naive.iter().filter(|(_, value)| *value % 2 == rest);
                let right: Vec<_> = right.map(|(key, value)| format!("n/{key}={value}")).collect();
                prop_assert_eq!(shown(store.view().find(&known, term)), right.join(" "));
                prop_assert_eq!(shown(store.view().find(&unknown, term)), right.join(" "));
            }
        }
    }
}
