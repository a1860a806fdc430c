use proptest::{
    collection::vec,
    prelude::*,
    test_runner::{Config, RngSeed},
};
use proto::mvccpb::KeyValue;

use super::*;
use crate::{
    history::{Change, Event, Version},
    restore::RAISED_BY,
};

/// A value is `UID OWNERS` for an object, with `!` while it is being deleted. Other values have no space.
fn links(pair: &KeyValue) -> Option<Links> {
    let (uid, owners) = str::from_utf8(&pair.value).unwrap().split_once(' ')?;
    Some(Links {
        uid: uid.to_owned(),
        is_deleting: owners.ends_with('!'),
        owners: owners.trim_end_matches('!').split_terminator(',').map(str::to_owned).collect(),
        // The keys `n/...` are in the namespace `n`.
        containers: pair.key.starts_with(b"n/").then(|| "n".into()).into_iter().collect(),
        ..Links::default()
    })
}

fn version(key: &str, value: Option<&str>, mod_revision: i64, when: When) -> Event {
    let change = if value.is_some() { Change::Written } else { Change::Deleted };
    let (key, value) = (key.to_owned().into(), value.unwrap_or_default().to_owned().into());
    Event::Version(Version {
        pair: KeyValue { key, value, mod_revision, ..KeyValue::default() },
        change,
        when,
    })
}

fn found(events: &[Event], names: &dyn Fn(&[u8]) -> bool) -> Deletions {
    let scope = Scope { names, has_dependents: false, accompanies: &|_| false, overwritten_min: 10 };
    let mut ledger = Ledger::new(scope, &links);
    events.iter().for_each(|event| ledger.hear(event.clone()));
    Deletions::new(vec![ledger], &scope)
}

/// Each word is a revision: `+` writes its letters as keys, `~` with a lease, and `-` deletes them.
fn script(words: &str, after: i64, seconds_apart: u64) -> Vec<Event> {
    let mut events = Vec::new();
    for (revision, word) in (after + 1..).zip(words.split(' ')) {
        let when = When::At(Time(revision.unsigned_abs() * seconds_apart * 1000));
        for key in word[1..].chars() {
            let mut event =
                version(&key.to_string(), (!word.starts_with('-')).then_some("v"), revision, when);
            if let Event::Version(version) = &mut event {
                version.pair.lease = word.starts_with('~').into();
            }
            events.push(event);
        }
    }
    events
}

/// The first revision and the number of keys of each deletion.
fn rows(events: &[Event]) -> Vec<(i64, usize)> {
    found(events, &|_| true).all.iter().map(|one| (one.period.first, one.keys().count())).collect()
}

#[test]
fn the_steps_of_a_script_are_one_deletion_and_nothing_else_is() {
    assert_eq!(rows(&script("+abc -a +x -b -c", 0, 1)), [(2, 3)]);
    assert_eq!(rows(&script("+abc -a -b", 0, 60)), [(2, 1), (3, 1)]);
    assert_eq!(rows(&script("+abcd -a -bc -d", 0, 1)), [(2, 1), (3, 2), (4, 1)]);
    assert_eq!(rows(&script("+ab -a +b -b", 0, 1)), [(2, 1), (4, 1)]);
    assert_eq!(rows(&script("+ab ~l -ab -l +a", 0, 1)), [(3, 2)]);
    let changes = found(&script("+abcdefghij +ab +abcdefghij +a +a", 0, 1), &|_| true).overwrites;
    assert_eq!(Vec::from_iter(changes.iter().map(|one| (one.period.first, one.keys))), [(3, 10)]);
}

#[test]
fn deletions_reach_across_a_restore_and_not_across_other_lineages() {
    let raised = RAISED_BY + 2_500_003;
    let lineages = |gap: Option<i64>, after| {
        let gap = gap.map(|last| Event::Gap { first: 4, last });
        let begins = [Event::Lineage("2".into())].into_iter().chain(gap).collect();
        [script("+abcd -ab +e", 0, 1), begins, script("-cd", after, 1)].concat()
    };
    assert_eq!(rows(&lineages(Some(raised), raised)), [(2, 2), (raised + 1, 2)]);
    assert_eq!(rows(&lineages(None, 1)), [(2, 2)]);
    let unknown_until = |last| found(&lineages(Some(last), last), &|_| true).unknown_until;
    assert_eq!([raised, raised + 1].map(unknown_until), [0, raised + 1]);
}

#[test]
fn a_deletion_in_a_gap_is_not_exact_and_one_that_began_before_the_history_is_unknown() {
    let at = |key, value, revision| version(key, value, revision, When::Unknown);
    let gap = |first, last| Event::Gap { first, last };
    let seen =
        found(&[at("n", Some("1 "), 2), gap(3, 8), at("n", Some("1 !"), 7), at("n", None, 9)], &|_| true);
    assert_eq!((seen.all[0].period.first, seen.all[0].is_exact), (3, false));
    let events = [gap(1, 8), at("n", Some("1 !"), 7), at("n/a", Some("2 "), 3), at("n/a", None, 9)];
    let blind = found(&events, &|_| true);
    assert_eq!((blind.all.len(), blind.unknown_until), (0, 9));
}

#[test]
fn a_cascade_runs_until_no_object_refers_to_an_owner_that_it_has_taken() {
    let objects = [("a", Some("1 ")), ("b", Some("2 1")), ("c", Some("3 2,9")), ("a", None)];
    let waiting = |later: &[(&'static str, Option<&'static str>)]| {
        let all = (1..).zip(objects.iter().chain(later));
        let events = Vec::from_iter(all.map(|(at, (key, value))| version(key, *value, at, When::Unknown)));
        found(&events, &|key| key == b"a").all[0].waiting.concat()
    };
    assert_eq!(waiting(&[]), b"b");
    assert_eq!(waiting(&[("b", None)]), b"c");
    assert_eq!(waiting(&[("b", None), ("c", Some("3 9"))]), b"");
    assert_eq!(waiting(&[("a", Some("1 "))]), b"");
}

/// Each letter of a value is a property of the object: it is a `v`ersion of a release, `i`nstalled by it, `u`ninstalling,
/// `e`ncrypted, `o`wned by `a`, or deleted only by `p`eople. The first letter of a key is its namespace.
fn objects(versions: &[(&str, Option<&str>)]) -> Deletions {
    let links = |pair: &KeyValue| {
        let has = |letter| pair.value.contains(&letter);
        Some(Links {
            uid: if has(b'e') { String::new() } else { format!("uid {}", pair.key.escape_ascii()) },
            owners: has(b'o').then(|| "uid a".to_owned()).into_iter().collect(),
            containers: (has(b'v') || has(b'i')).then(|| "release".into()).into_iter().collect(),
            release: has(b'v').then(|| "release".into()),
            namespace: (!has(b'o')).then(|| pair.key.slice(..1)),
            is_deleting: has(b'u'),
            is_deleted_by_users: has(b'p'),
            ..Links::default()
        })
    };
    let scope =
        Scope { names: &|_| true, has_dependents: true, accompanies: &|_| false, overwritten_min: 10 };
    let mut ledger = Ledger::new(scope, &links);
    (1..).zip(versions).for_each(|(at, (key, value))| ledger.hear(version(key, *value, at, When::Unknown)));
    Deletions::new(vec![ledger], &scope)
}

#[test]
fn an_uninstalled_release_returns_as_it_was_before_it_was_marked() {
    let installed = [("a/v1", "v"), ("a/v2", "v"), ("b/role", "i"), ("c/kept", "ip"), ("a/v2", "vu")];
    let deleted = ["b/role", "a/v1", "a/v2", "c/kept"].map(|key| (key, None));
    let found = objects(&[&installed.map(|(key, value)| (key, Some(value)))[..], &deleted].concat());
    assert_eq!(
        Vec::from_iter(found.all.iter().map(|one| (one.period.first, one.may_be_clean_up))),
        [(5, false), (9, false)]
    );
    assert_eq!(Vec::from_iter(found.choose(&[5].into()).keys.values().map(|taken| taken.version)), [1, 2, 3]);
}

#[test]
fn a_burst_in_a_namespace_is_one_deletion_and_what_follows_may_be_a_clean_up() {
    let created = [("a", "p"), ("a/x/owned", "o"), ("a/y/map", "p"), ("b/z/secret", "e")];
    let all = [created.map(|(key, value)| (key, Some(value))), created.map(|(key, _)| (key, None))];
    let found = objects(&all.concat());
    let rows = found.all.iter().map(|one| (one.period.first, one.missing(), one.may_be_clean_up));
    assert_eq!(Vec::from_iter(rows), [(5, 3, false), (8, 1, true)]);
    assert_eq!(found.at(7).map(Deletion::missing), Some(1));
    assert_eq!(Vec::from_iter(found.unread_after(&found.all[0])), ["b/z/secret"]);
    assert_eq!([None, Some(&b"a"[..])].map(|key| found.newest(key).unwrap().period.first), [8, 5]);
}

const KEYS: [&str; 10] = ["a", "b", "c", "d", "n", "o", "p", "n/q", "n/r", "n/s"];
/// The keys before this index have plain values.
const PLAIN: usize = 4;

#[derive(Clone, Debug)]
struct Stored {
    /// 0 for a plain value.
    uid: i64,
    owners: Vec<i64>,
    /// The deletion that will remove it.
    cause: Option<i64>,
    revision: i64,
}

/// A store with a garbage collector. It keeps every state, and knows why each key was deleted.
#[derive(Default)]
struct Model {
    states: Vec<BTreeMap<&'static str, Stored>>,
    now: BTreeMap<&'static str, Stored>,
    events: Vec<Event>,
    /// The deletion that has taken each UID.
    causes: BTreeMap<i64, i64>,
    /// The keys of each deletion, with whether they survive.
    deletions: BTreeMap<i64, BTreeMap<&'static str, bool>>,
}

impl Model {
    /// Revisions are a minute apart, so no deletions form a run.
    fn set(&mut self, key: &'static str, stored: Option<Stored>) {
        let revision = self.states.len() as i64;
        let value = stored.as_ref().map(|Stored { uid, owners, cause, .. }| match uid {
            0 => "v".to_owned(),
            _ => {
                let owners: Vec<String> = owners.iter().map(i64::to_string).collect();
                format!("{uid} {}{}", owners.join(","), cause.map_or("", |_| "!"))
            }
        });
        self.events.push(version(key, value.as_deref(), revision, When::At(Time(revision as u64 * 60_000))));
        match stored {
            Some(stored) => self.now.insert(key, Stored { revision, ..stored }),
            None => self.now.remove(key),
        };
    }

    /// Notes a key of a deletion, if it has existed since before that.
    fn note(&mut self, cause: i64, key: &'static str, uid: i64, survives: bool) {
        if self.states[cause as usize - 1].get(key).is_some_and(|then| then.uid == uid) {
            *self.deletions.entry(cause).or_default().entry(key).or_insert(true) &= survives;
        }
    }

    fn step(&mut self, (kind, index, bits): (u8, usize, u16)) {
        let (key, revision) = (KEYS[index], self.states.len() as i64);
        let picked = || (0..KEYS.len()).filter(move |index| bits >> index & 1 == 1);
        let has_namespace =
            !key.starts_with("n/") || self.now.get("n").is_some_and(|own| own.cause.is_none());
        match (kind, self.now.get(key).cloned()) {
            (0..=3, None) if has_namespace => {
                let others = picked().filter(|other| index >= PLAIN && (PLAIN..index).contains(other));
                let owners = others.filter_map(|other| Some(self.now.get(KEYS[other])?.uid)).collect();
                let uid = if index < PLAIN { 0 } else { revision };
                self.set(key, Some(Stored { uid, owners, cause: None, revision }));
            }
            (0..=1, Some(stored)) => self.set(key, Some(stored)),
            (4.., _) if index < PLAIN => {
                for key in picked().filter(|index| *index < PLAIN).map(|index| KEYS[index]) {
                    if self.now.contains_key(key) {
                        self.note(revision, key, 0, false);
                        self.set(key, None);
                    }
                }
            }
            // A namespace goes only when it is empty.
            (2.., Some(Stored { cause: Some(_), .. }))
                if key != "n" || !self.now.keys().any(|other| other.starts_with("n/")) =>
            {
                self.set(key, None);
            }
            (2.., Some(stored @ Stored { uid: 1.., cause: None, .. })) => {
                self.collect(key, stored, kind == 5, bits);
            }
            _ => {}
        }
        self.states.push(self.now.clone());
    }

    /// Deletes an object for a user, or does the work of the controllers on it.
    fn collect(&mut self, key: &'static str, stored: Stored, is_asked: bool, bits: u16) {
        let (lost, kept): (Vec<i64>, Vec<i64>) =
            stored.owners.iter().partition(|uid| self.causes.contains_key(*uid));
        let namespace = self.now.get("n").and_then(|own| own.cause).filter(|_| key.starts_with("n/"));
        if !lost.is_empty() && !kept.is_empty() && namespace.is_none() {
            lost.iter().for_each(|uid| self.note(self.causes[uid], key, stored.uid, true));
            return self.set(key, Some(Stored { owners: kept, ..stored }));
        }
        let cause = lost.iter().map(|uid| self.causes[uid]).chain(namespace).max();
        let Some(cause) = cause.or(is_asked.then_some(self.states.len() as i64)) else { return };
        self.causes.insert(stored.uid, cause);
        self.note(cause, key, stored.uid, false);
        let has_finalizer = key == "n" || bits & 1 == 1;
        self.set(key, has_finalizer.then_some(Stored { cause: Some(cause), ..stored }));
    }
}

proptest! {
    #![proptest_config(Config { cases: 500, rng_seed: RngSeed::Fixed(1), failure_persistence: None, ..Config::default() })]

    #[test]
    fn any_choice_of_deletions_returns_what_the_model_had_before_them(
        steps in vec((0..6_u8, 0..KEYS.len(), any::<u16>()), 0..150),
        choice in any::<u64>(),
        (outside, also_outside) in any::<(u16, u16)>(),
    ) {
        let mut model = Model { states: vec![BTreeMap::new()], ..Model::default() };
        for step in steps {
            model.step(step);
        }
        let is_outside = |index: usize| (outside & also_outside) >> index & 1 == 1;
        let names = |key: &[u8]| !is_outside(KEYS.iter().position(|own| own.as_bytes() == key).unwrap());
        model.deletions.values_mut().for_each(|keys| keys.retain(|key, _| names(key.as_bytes())));
        model.deletions.retain(|_, keys| keys.values().any(|survives| !survives));
        let found = found(&model.events, &names);
        let listed: Vec<i64> = found.all.iter().map(|one| one.period.first).collect();
        prop_assert_eq!(&listed, &Vec::from_iter(model.deletions.keys().copied()));

        let chosen: BTreeSet<i64> = listed.into_iter().filter(|first| choice >> (first % 64) & 1 == 1).collect();
        let mut expected = BTreeMap::new();
        for key in KEYS {
            let with = |survives| {
                let deletions = &model.deletions;
                chosen.iter().filter(move |first| deletions[*first].get(key) == Some(&survives))
            };
            let deletion = with(false).max().map(|first| (first, false)).or(with(true).min().map(|first| (first, true)));
            expected.extend(deletion.map(|(first, survives)| {
                (Bytes::from(key), (model.states[*first as usize - 1][key].revision, survives))
            }));
        }
        let keys = found.choose(&chosen).keys.into_iter().map(|(key, taken)| (key, (taken.version, taken.survives)));
        prop_assert_eq!(BTreeMap::from_iter(keys), expected);
    }
}
