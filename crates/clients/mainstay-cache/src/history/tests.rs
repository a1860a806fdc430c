use std::collections::BTreeMap;

use mainstay_client::{Key, Value};
use proptest::prelude::*;

use super::*;

const BOUNDS: Bounds = Bounds { age_max: Duration::from_secs(60), bytes_max: 10_000 };

fn entry(key: &str, value: &str, revision: i64) -> Entry {
    let revision = Revision(revision);
    let key = Key::from(key);
    let value = Value::from(value);
    Entry { key, value, create_revision: revision, mod_revision: revision, version: 1, lease: None }
}

/// Parses changes: `a=1` is a put, `a` a delete.
fn changes(revision: i64, words: &str) -> Changes {
    let event = |word: &str| match word.split_once('=') {
        Some((key, value)) => Event::Put { entry: entry(key, value, revision), previous: None },
        None => Event::Delete { key: word.into(), previous: None },
    };
    Changes { revision: Revision(revision), events: words.split_whitespace().map(event).collect() }
}

fn snapshot(revision: i64, words: &str) -> Snapshot {
    let mut map = Map::new_sync();
    for (key, value) in words.split_whitespace().map(|word| word.split_once('=').unwrap()) {
        map.insert_mut(key.into(), Arc::new(entry(key, value, revision)));
    }
    Snapshot { revision: Revision(revision), restores: 0, map }
}

fn shown(snapshot: &Snapshot) -> String {
    let words: Vec<_> = snapshot.iter().map(|entry| format!("{}={}", entry.key, entry.value)).collect();
    words.join(" ")
}

fn at(history: &History, revision: i64) -> String {
    match history.at(Revision(revision)) {
        Ok(snapshot) => shown(&snapshot),
        Err(error) => format!("{error:?}"),
    }
}

const NOW: Duration = Duration::ZERO;

#[test]
fn entries_do_not_hold_on_to_replies() {
    let mut history = History::new(snapshot(5, ""), BOUNDS);
    let batch = changes(6, "a=1");
    let Event::Put { entry: reply, .. } = &batch.events[0] else { panic!("{batch:?}") };
    let reply = reply.clone();
    history.apply(batch, NOW);
    let newest = history.newest();
    let kept = newest.get("a").unwrap();
    assert_eq!(*kept, reply);
    assert!(kept.key.as_ptr() != reply.key.as_ptr() && kept.value.as_ptr() != reply.value.as_ptr());
}

#[test]
fn each_state_can_be_read() {
    let mut history = History::new(snapshot(5, "a=1 b=1"), BOUNDS);
    history.apply(changes(7, "a=2 c=1"), NOW);
    history.apply(changes(8, "b"), NOW);
    history.apply(changes(12, ""), NOW);
    // A new watch may send changes again.
    history.apply(changes(8, "b"), NOW);
    for (revision, state) in
        [(5, "a=1 b=1"), (6, "a=1 b=1"), (7, "a=2 b=1 c=1"), (8, "a=2 c=1"), (12, "a=2 c=1")]
    {
        assert_eq!(at(&history, revision), state, "at {revision}");
    }
    assert_eq!(at(&history, 4), "Compacted { oldest: Revision(5) }");
    assert_eq!((history.seen(), shown(&history.newest())), (Revision(12), "a=2 c=1".to_owned()));

    let first = history.after(Revision(5)).unwrap().unwrap();
    let Event::Put { previous: Some(previous), .. } = &first.events[0] else { panic!("{first:?}") };
    assert_eq!((first.revision, &previous.value), (Revision(7), &"1".into()));
    assert!(history.after(Revision(8)).unwrap().is_none());
    assert!(history.after(Revision(4)).is_err());
}

#[test]
fn changes_after_premature_progress_are_not_lost() {
    let mut history = History::new(snapshot(5, "a=1"), BOUNDS);
    history.apply(changes(9, ""), NOW);
    history.apply(changes(7, "a=2"), NOW);
    assert_eq!((history.seen(), shown(&history.newest())), (Revision(9), "a=2".to_owned()));
    history.apply(changes(10, "b=1"), NOW);
    assert_eq!((at(&history, 7), at(&history, 10)), ("a=2".to_owned(), "a=2 b=1".to_owned()));
}

#[test]
fn a_new_list_is_reported_as_differences() {
    let mut history = History::new(snapshot(5, "a=1 b=1"), BOUNDS);
    history.apply(changes(6, "c=1"), NOW);
    history.apply(changes(8, ""), NOW);
    let mut list = snapshot(20, "a=2 d=1");
    let old = history.newest().map.get(&b"c"[..]).unwrap().clone();
    list.map.insert_mut("c".into(), old);
    history.replace(list, NOW);
    let batch = history.after(Revision(8)).unwrap().unwrap();
    let keys: Vec<_> =
        batch.events.iter().map(|event| (event.key().to_string(), event.entry().is_some())).collect();
    assert_eq!(keys, [("b".into(), false), ("a".into(), true), ("d".into(), true)]);
    // The states between the old revision and the list are unknown.
    assert_eq!(at(&history, 8), "a=1 b=1 c=1");
    assert_eq!(at(&history, 9), "Compacted { oldest: Revision(20) }");
    assert_eq!(at(&history, 20), "a=2 c=1 d=1");
    // A reader that needs each revision gets the revisions before and after the gap, but cannot cross it.
    history.apply(changes(21, "e=1"), NOW);
    let next = |revision| history.right_after(Revision(revision)).map(|changes| changes.unwrap().revision.0);
    assert_eq!((next(5).unwrap(), next(20).unwrap()), (6, 21));
    assert!(
        [6, 8, 19].into_iter().all(|at| matches!(next(at), Err(Error::Compacted { oldest: Revision(20) })))
    );
}

#[test]
fn memory_is_bounded_by_size_and_age() {
    let mut history = History::new(snapshot(1, ""), BOUNDS);
    let large = "x".repeat(4000);
    for revision in 2..10 {
        history.apply(changes(revision, &format!("k{revision}={large}")), NOW);
    }
    assert!(history.bytes <= BOUNDS.bytes_max && history.steps.len() == 2, "{} bytes", history.bytes);
    assert!(history.at(Revision(7)).is_ok() && history.at(Revision(6)).is_err());
    history.apply(changes(10, ""), Duration::from_secs(61));
    assert_eq!((history.steps.len(), history.newest().len()), (1, 8));
    // The map nodes that each state copies count towards the size.
    let words: Vec<_> = (0..1000).map(|key| format!("k{key:03}=1")).collect();
    let unlimited = Bounds { age_max: Duration::MAX, bytes_max: usize::MAX };
    let mut many = History::new(snapshot(1, &words.join(" ")), unlimited);
    many.apply(changes(2, "k500=2"), Duration::from_secs(1));
    assert!(many.bytes > EVENT_BYTES + 10 * NODE_BYTES, "{} bytes", many.bytes);
    many.apply(changes(3, "k500=3"), Duration::from_secs(2));
    assert_eq!(many.steps.len(), 2);
    // Changes above the size limit are still returned.
    history.apply(changes(11, &format!("huge={}", "x".repeat(20_000))), Duration::from_secs(62));
    assert_eq!(history.after(Revision(10)).unwrap().unwrap().revision, Revision(11));
}

proptest! {
    /// Compares with a naive model that copies the map for each revision.
    #[test]
    fn states_equal_those_of_a_naive_copy(
        steps in prop::collection::vec(prop::collection::vec((0_u8..6, any::<bool>()), 0..4), 1..40),
        bytes_max in 300_usize..20_000,
    ) {
        let mut history = History::new(snapshot(1, ""), Bounds { bytes_max, ..BOUNDS });
        let mut states = vec![BTreeMap::new()];
        for (revision, keys) in (2..).zip(steps) {
            let mut state = states[states.len() - 1].clone();
            let mut words = BTreeMap::new();
            for (key, put) in keys {
                words.insert(format!("k{key}"), put);
            }
            for (key, put) in &words {
                match put {
                    true => drop(state.insert(key.clone(), revision)),
                    false => drop(state.remove(key)),
                }
            }
            let words = words.iter().map(|(key, put)| if *put { format!("{key}={revision}") } else { key.clone() });
            history.apply(changes(revision, &words.collect::<Vec<_>>().join(" ")), NOW);
            states.push(state);
        }
        let mut readable = 0;
        for (revision, state) in (1..).zip(&states) {
            let words: Vec<_> = state.iter().map(|(key, value)| format!("{key}={value}")).collect();
            match history.at(Revision(revision)) {
                Ok(found) => {
                    readable += 1;
                    prop_assert_eq!(shown(&found), words.join(" "));
                }
                // Only the oldest states may be missing.
                Err(_) => prop_assert_eq!(readable, 0),
            }
        }
        prop_assert!(readable > 0);
    }
}
