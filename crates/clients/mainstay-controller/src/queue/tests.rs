use proptest::prelude::*;

use super::*;

const BACKOFF: Backoff = Backoff { first: Duration::from_secs(1), longest: Duration::from_secs(10) };

fn at(seconds: u64) -> Duration {
    Duration::from_secs(seconds)
}

#[test]
fn pauses_grow_with_each_failure_until_a_success() {
    let mut queue = Queue::new(BACKOFF);
    queue.add("a", Priority::Normal, at(0));
    for pause in [1, 2, 4, 8, 10, 10] {
        let now = queue.next_due().unwrap();
        assert_eq!(queue.take(now), Some("a"));
        assert_eq!(queue.retry(&"a", now), at(pause));
        assert_eq!(queue.take(now + at(pause) - Duration::from_nanos(1)), None);
    }
    // A key that changes during its backoff is due immediately.
    queue.add("a", Priority::Normal, at(40));
    assert_eq!(queue.take(at(40)), Some("a"));
    queue.done(&"a");
    queue.add("a", Priority::Normal, at(40));
    queue.take(at(40));
    assert_eq!(queue.retry(&"a", at(40)), at(1), "the failures are not forgotten");
    assert_eq!(Backoff::default().pause(u32::MAX), at(1000));
}

#[test]
fn changes_go_before_existing_keys_for_a_limited_time() {
    let mut queue = Queue::new(BACKOFF);
    queue.add("old", Priority::Low, at(0));
    queue.add("new", Priority::Normal, at(100));
    assert_eq!(queue.take(at(100)), Some("new"));
    queue.add("newer", Priority::Normal, at(541));
    assert_eq!(queue.take(at(541)), Some("old"));
    // A change raises the priority of an existing key.
    queue.add("x", Priority::Low, at(600));
    queue.add("y", Priority::Low, at(600));
    queue.add("y", Priority::Normal, at(601));
    assert_eq!((queue.take(at(601)), queue.take(at(601))), (Some("newer"), Some("y")));
}

/// An operation on the queue.
#[derive(Clone, Debug)]
enum Step {
    Add(u8, Priority, u64),
    Take,
    Done(u8),
    Retry(u8),
    Pass(u64),
}

fn step() -> impl Strategy<Value = Step> {
    let priority = prop_oneof![Just(Priority::Low), Just(Priority::Normal), Just(Priority::High)];
    prop_oneof![
        4 => (0_u8..6, priority, 0_u64..100).prop_map(|(key, priority, due)| Step::Add(key, priority, due)),
        4 => Just(Step::Take),
        2 => (0_u8..6).prop_map(Step::Done),
        1 => (0_u8..6).prop_map(Step::Retry),
        1 => (0_u64..50).prop_map(Step::Pass),
    ]
}

proptest! {
    /// Compares with a naive list that is searched each time.
    #[test]
    fn agrees_with_a_naive_list(steps in prop::collection::vec(step(), 1..200)) {
let mut queue = Queue::new(BACKOFF);
let mut now = at(0);
        let mut added: Vec<(u8, Priority, Duration)> = Vec::new();
let mut running = BTreeSet::new();
let mut failures = BTreeMap::<u8, u32>::new();
        for step in steps {
            match step {
                Step::Add(key, priority, due) => {
                    queue.add(key, priority, at(due));
                    added.push((key, priority, at(due)));
                }
                Step::Take => {
                    // If the key was added several times since it was taken, the earliest time and the highest priority count.
                    let of = |key: u8| {
                        let mine = || added.iter().filter(|one| one.0 == key);
                        Some((mine().map(|one| one.2).min()?, mine().map(|one| one.1).max()?))
                    };
                    let free = (0..6).filter(|key| !running.contains(key));
                    let due = free.filter_map(|key| of(key).map(|(due, priority)| (due, priority, key)));
                    let due = due.filter(|(due, _, _)| *due <= now);
                    let next = due.min_by_key(|(due, priority, key)| (*due + priority.head_start(), *key));
                    let next = next.map(|(_, _, key)| key);
                    prop_assert_eq!(queue.next_due().is_some_and(|due| due <= now), next.is_some());
                    prop_assert_eq!(queue.take(now), next);
                    if let Some(key) = next {
                        running.insert(key);
                        added.retain(|one| one.0 != key);
                    }
                }
                Step::Done(key) => {
                    if running.remove(&key) {
                        queue.done(&key);
                        failures.remove(&key);
                    }
                }
                Step::Retry(key) => {
                    if running.remove(&key) {
                        let failed = failures.entry(key).or_default();
                        let pause = at(10.min(1 << *failed));
                        *failed += 1;
                        prop_assert_eq!(queue.retry(&key, now), pause);
                        added.push((key, Priority::Normal, now + pause));
                    }
                }
                Step::Pass(seconds) => now += at(seconds),
            }
            let waiting: BTreeSet<u8> =
                added.iter().map(|one| one.0).filter(|key| !running.contains(key)).collect();
            prop_assert_eq!((queue.waiting(), queue.running()), (waiting.len(), running.len()));
        }
    }
}
