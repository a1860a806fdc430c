//! Tests that every store must pass. This crate runs them in memory, and the binary's tests run them on a cluster.

use std::{sync::Arc, time::Duration};

use kube_model::{
    catalog::{Catalog, Resource},
    selector::Selector,
};
use kube_storage::{At, Cache, Error, Options, Outcome, Revision, Scope, Store, Watcher, Write};

/// The options of the store that [`run`] is given.
pub(crate) fn options() -> Options {
    Options { prefix: "/suite".to_owned(), uncached: vec!["secrets".to_owned()], ..Options::default() }
}

/// Tests an empty store.
pub(crate) async fn run(store: &Store) {
    let all = async {
        let catalog = Catalog::built_in();
        let [cached, uncached] =
            ["configmaps", "secrets"].map(|plural| catalog.resource("", "v1", plural).unwrap());
        let writes = async {
            writes_are_conditional(store).await;
            for resource in [cached, uncached] {
                lists_show_one_revision(store, resource).await;
                watches_show_each_change(store, resource).await;
            }
        };
        tokio::join!(writes, keys_expire_with_their_lease(store));
        a_new_cache_reaches_back_to_the_compaction(store, cached).await;
        compaction_ends_reads_of_the_store(store, uncached).await;
    };
    tokio::time::timeout(Duration::from_secs(60), all).await.unwrap();
}

async fn put(store: &Store, key: &str, value: &str) -> Revision {
    let seen = store.get(key).await.unwrap().map(|entry| entry.mod_revision).unwrap_or_default();
    store.update_if(key.to_owned(), seen, value).await.unwrap()
}

async fn writes_are_conditional(store: &Store) {
    let [a, b, c] = ["a", "b", "c"].map(|name| store.own_key(&format!("things/{name}")));
    let write = |key: &str, revision: Revision, value: &str| Write::new((key.to_owned(), revision), value);
    let first = put(store, &a, "1").await;
    let other = put(store, &b, "1").await;
    let entry = store.get(&a).await.unwrap().unwrap();
    assert_eq!((&entry.value[..], entry.mod_revision, entry.create_revision), (&b"1"[..], first, first));
    for (write, expected) in [
        (write(&a, Revision(0), "2"), Outcome::Changed { exists: true }),
        (write(&a, other, "2"), Outcome::Changed { exists: true }),
        (write(&c, first, "2"), Outcome::Changed { exists: false }),
        // When two clients increment a counter, one must lose.
        (write(&a, other, "1"), Outcome::Changed { exists: true }),
        (Write { others: vec![(a.clone(), other)], ..write(&a, other, "1") }, Outcome::Outdated),
        (Write { others: vec![(b.clone(), first)], ..write(&a, first, "1") }, Outcome::Outdated),
        (Write { others: vec![(b.clone(), Revision(0))], ..write(&c, Revision(0), "2") }, Outcome::Outdated),
    ] {
        assert_eq!(store.commit(write).await.unwrap(), expected);
    }
    assert_eq!((store.get(&a).await.unwrap(), store.get(&c).await.unwrap()), (Some(entry), None));

    let both = Write {
        others: vec![(b.clone(), other)],
        also: vec![(c.clone(), "3".into())],
        ..write(&a, first, "2")
    };
    let Outcome::Written(second) = store.commit(both).await.unwrap() else { panic!("nothing has changed") };
    let state = store.state(At::Latest).await.unwrap();
    assert_eq!([&a, &c].map(|key| state.get(key).unwrap().mod_revision), [second; 2]);

    assert!(matches!(store.delete_if(&a, first).await, Err(Error::Conflict { current: Some(_) })));
    assert!(store.delete_if(&a, second).await.unwrap() > second);
    assert!(matches!(store.delete_if(&a, second).await, Err(Error::Conflict { current: None })));
    let large = store.commit(write(&a, Revision(0), &"x".repeat(1_600_000))).await;
    assert!(matches!(large, Err(Error::TooLarge { .. })), "{large:?}");
}

async fn lists_show_one_revision(store: &Store, resource: &Resource) {
    let key = |namespace: &str, name: &str| store.key(&resource.storage, namespace, name);
    for (namespace, name) in [("m", "a"), ("n", "a"), ("n", "b"), ("n-2", "a")] {
        put(store, &key(namespace, name), name).await;
    }
    let then = put(store, &key("n", "c"), "c").await;
    let now = put(store, &key("n", "b"), "changed").await;
    let prefix = key("n", "");
    for (start, at, expected) in [
        ("", At::Latest, "a changed c"),
        ("", At::NotOlder(now.0), "a changed c"),
        ("", At::Exactly(then.0), "a b c"),
        ("a\0", At::Exactly(then.0), "b c"),
        ("d", At::Any, ""),
    ] {
        let start = key("n", start);
        let (revision, objects) = store.list(&prefix, &start, usize::MAX, at).await.unwrap();
        let prefix = prefix.as_bytes();
        let start = start.as_bytes();
        let values: Vec<String> =
            objects.range(prefix, start).map(|object| object.value.to_string()).collect();
        assert_eq!((values.join(" "), objects.count(prefix, start)), (expected.to_owned(), values.len()));
        assert!(if at == At::Exactly(then.0) { revision == then } else { revision >= now });
    }
}

/// The cache that serves a watch from a revision.
async fn cache_of(store: &Store, prefix: &str, after: Revision) -> Cache {
    if store.is_cached(prefix) {
        store.cache.clone()
    } else {
        store.private_cache(prefix, At::Exactly(after.0), None).await.unwrap().1
    }
}

/// The next `count` changes, each as its revision and a string with the old and the new value.
async fn changes(watcher: &mut Watcher, count: usize) -> Vec<(Revision, String)> {
    let mut changes = Vec::new();
    while changes.len() < count {
        for event in watcher.next().await.unwrap() {
            let [old, new] = [&event.previous, &event.object]
                .map(|object| object.as_ref().map(|object| object.value.to_string()).unwrap_or_default());
            changes.push((event.revision, format!("{old}>{new}")));
        }
    }
    changes
}

async fn watches_show_each_change(store: &Store, resource: &Arc<Resource>) {
    let key = |namespace: &str, name: &str| store.key(&resource.storage, namespace, name);
    let begin = put(store, &key("w", "a"), "1").await;
    let changed = put(store, &key("w", "a"), "2").await;
    let prefix = key("w", "");
    let scope = Scope::new(resource, "w", &Selector::default());
    let mut watcher = cache_of(store, &prefix, begin).await.watch(&prefix, scope, begin).unwrap();
    put(store, &key("other", "a"), "3").await;
    let deleted = store.delete_if(key("w", "a"), changed).await.unwrap();
    let created = put(store, &key("w", "b"), "4").await;
    let expected = [(changed, "1>2"), (deleted, "2>"), (created, ">4")];
    assert_eq!(changes(&mut watcher, 3).await, expected.map(|(revision, text)| (revision, text.to_owned())));
    assert!(watcher.progress().unwrap() >= created);
}

async fn a_new_cache_reaches_back_to_the_compaction(store: &Store, resource: &Arc<Resource>) {
    let key = |name: &str| store.key(&resource.storage, "back", name);
    let prefix = key("");
    let scope = || Scope::new(resource, "back", &Selector::default());
    let compacted = put(store, &key("a"), "0").await;
    let begin = put(store, &key("a"), "1").await;
    let changed = put(store, &key("a"), "2").await;
    let created = put(store, &key("b"), "3").await;
    let deleted = store.delete_if(key("a"), changed).await.unwrap();
    // The last change is to another key, so only a progress notification can show that the replay is complete.
    put(store, &store.own_key("things/other"), "").await;
    store.compact(begin).await.unwrap();

    let cache = store.reopen().await.unwrap().cache;
    let later = put(store, &key("b"), "4").await;
    assert!(matches!(cache.watch(&prefix, scope(), begin), Err(Error::Compacted { .. })));
    let then = cache.exactly(&prefix, created).await.unwrap();
    assert_eq!(["a", "b"].map(|name| then.get(key(name)).unwrap().value.to_string()), ["2", "3"]);
    cache.reach_back(&prefix, begin).await;
    let mut watcher = cache.watch(&prefix, scope(), begin).unwrap();
    let expected = [(changed, "1>2"), (created, ">3"), (deleted, "2>"), (later, "3>4")];
    assert_eq!(changes(&mut watcher, 4).await, expected.map(|(revision, text)| (revision, text.to_owned())));
    cache.reach_back(&prefix, compacted).await;
    assert!(matches!(cache.watch(&prefix, scope(), compacted), Err(Error::Compacted { .. })));
}

async fn keys_expire_with_their_lease(store: &Store) {
    let key = store.own_key("leased/a");
    let lease = store.lease(Duration::from_secs(1)).await.unwrap();
    let write = || Write { lease: Some(lease), ..Write::new((key.clone(), Revision(0)), "1") };
    let (_, mut follower) = store.cache.follow(&[]);
    // On a machine that stalls, the lease can expire before the first write.
    if !matches!(store.commit(write()).await, Err(Error::LeaseNotFound)) {
        while !follower.next().await.unwrap().iter().any(|event| event.key == *key && event.object.is_none())
        {
        }
    }
    assert!(matches!(store.commit(write()).await, Err(Error::LeaseNotFound)));
    let hour = Duration::from_secs(3600);
    assert_eq!(store.shared_lease(hour).await.unwrap(), store.shared_lease(hour).await.unwrap());
}

async fn compaction_ends_reads_of_the_store(store: &Store, uncached: &Resource) {
    let prefix = store.prefix_of(&uncached.storage, "");
    let old = put(store, &format!("{prefix}c/a"), "1").await;
    let new = put(store, &format!("{prefix}c/a"), "2").await;
    store.cache.at_least(new).await.unwrap();
    store.compact(new).await.unwrap();
    assert!(matches!(store.compact(new).await, Err(Error::Compacted { .. })));
    assert_eq!(store.list(&prefix, "", 1, At::Exactly(old.0)).await.unwrap_err().code, 410);
    assert_eq!(store.private_cache(&prefix, At::Exactly(old.0), None).await.unwrap_err().code, 410);
    let (_, objects) = store.list(&prefix, "", 1, At::Exactly(new.0)).await.unwrap();
    assert_eq!(objects.count(prefix.as_bytes(), b""), 1);
}
