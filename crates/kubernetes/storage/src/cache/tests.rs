use std::time::Duration;

use kube_json::json;
use kube_model::{
    catalog::{Catalog, Resource},
    codec,
    selector::Selector,
};
use mainstay_client::Value;

use super::{
    state::{BRIEF_TIME, HISTORY_BYTES_MAX, HISTORY_TIME},
    *,
};
use crate::{Encoding, Options, Selection, Store, object::DECODED, suite};

struct Fixture {
    store: Store,
    pods: Arc<Resource>,
    prefix: String,
}

impl Fixture {
    async fn new() -> Fixture {
        Fixture::with(Options::default()).await
    }

    async fn with_brief_history() -> Fixture {
        Fixture::with(Options { brief_history: vec!["pods".to_owned()], ..Options::default() }).await
    }

    async fn with(options: Options) -> Fixture {
        let store = Store::in_memory(options).await;
        let pods = Arc::clone(Catalog::built_in().resource("", "v1", "pods").unwrap());
        Fixture { prefix: store.prefix_of(&pods.storage, ""), store, pods }
    }

    /// Writes a key, and waits until the cache has it.
    async fn put(&self, key: &str, value: impl Into<Value>) -> Revision {
        let key = self.store.own_key(key);
        let seen = self.store.cache.any().get(&key).map(|entry| entry.mod_revision).unwrap_or_default();
        let revision = self.store.update_if(key, seen, value).await.unwrap();
        self.store.cache.at_least(revision).await.unwrap().revision()
    }

    async fn put_pod(&self, key: &str, node: &str) -> Revision {
        let pod = json!({"metadata": {"labels": {"app": "web", "on": node}}, "spec": {"nodeName": node}});
        self.put(&format!("pods/{key}"), codec::store(&self.pods, "", &pod).unwrap()).await
    }

    fn watch(&self, namespace: &str, fields: &str) -> Watcher {
        let scope =
            Scope::new(&self.pods, namespace, &Selector::read(&self.pods, None, Some(fields)).unwrap());
        let prefix = self.store.prefix_of(&self.pods.storage, namespace);
        self.store.cache.watch(&prefix, scope, self.store.cache.any().revision()).unwrap()
    }

    fn statistics(&self) -> Statistics {
        self.store.cache.statistics(&self.prefix)
    }

    /// Releases what a brief history would release a little later. Returns the number of changes that it keeps.
    fn release(&self) -> usize {
        self.store.cache.shared().change(|state, now| state.release(now + 2 * BRIEF_TIME));
        self.statistics().history
    }

    /// Writes more than a history holds.
    async fn flood(&self, key: &str) {
        let value = Value::from(vec![0; 1 << 20]);
        for _ in 0..(HISTORY_BYTES_MAX >> 20) + 2 {
            self.put(key, &value).await;
        }
    }
}

#[tokio::test]
async fn memory_passes_the_suite() {
    suite::run(&Store::in_memory(suite::options()).await).await;
}

#[tokio::test]
async fn an_update_costs_the_same_with_many_watchers_of_other_nodes() {
    for count in [10, 5000] {
        let fixture = Fixture::new().await;
        fixture.put_pod("n/a", "node-1").await;
        let watchers: Vec<Watcher> =
            (0..count).map(|node| fixture.watch("", &format!("spec.nodeName=node-{node}"))).collect();
        let decoded = DECODED.get();
        fixture.put_pod("n/a", "node-1").await;
        fixture.put_pod("n/a", "node-2").await;
        // Each of the three states is decoded once. The move notifies the watchers of both the old and the new node.
        assert_eq!((DECODED.get() - decoded, fixture.statistics().notifications), (3, 3));
        let unread: Vec<usize> = (0..count).filter(|node| watchers[*node].progress().is_none()).collect();
        assert_eq!(unread, [1, 2]);
        // An object that cannot be decoded may be on any node.
        fixture.put("pods/n/b", "damaged").await;
        assert!(watchers.iter().all(|watcher| watcher.progress().is_none()));
        drop(watchers);
        assert_eq!(fixture.statistics().watchers, 0);
    }
}

#[tokio::test]
async fn watchers_are_indexed_by_namespace_and_name() {
    let fixture = Fixture::new().await;
    let cases = [
        ("", "", true),
        ("n", "", true),
        ("m", "", false),
        ("", "metadata.namespace=m", false),
        ("", "metadata.namespace!=m", true),
        ("", "metadata.name=a", true),
        ("", "metadata.name=b", false),
        ("n", "metadata.name=a", true),
        ("m", "metadata.name=a", false),
    ];
    let watchers = cases.map(|(namespace, fields, _)| fixture.watch(namespace, fields));
    fixture.put_pod("n/a", "").await;
    for (watcher, case) in watchers.iter().zip(cases) {
        assert_eq!(watcher.progress().is_none(), case.2, "{case:?}");
    }
}

#[tokio::test]
async fn selectors_decode_an_object_once() {
    let fixture = Fixture::new().await;
    fixture.put_pod("n/a", "x").await;
    let objects = fixture.store.cache.any().objects(&fixture.prefix);
    let pod = objects.get(format!("{}n/a", fixture.prefix)).unwrap();
    let decoded = DECODED.get();
    for (labels, fields, expected, decodes) in [
        ("", "metadata.name=a,metadata.namespace=n", true, 0),
        ("", "metadata.name=b", false, 0),
        ("app=web,on in (x,y),!other", "", true, 1),
        ("on=y", "", false, 1),
        ("app", "spec.nodeName=x,spec.hostNetwork=false", true, 2),
        ("app", "spec.nodeName!=x", false, 2),
    ] {
        let selection =
            Selection::new(&fixture.pods, Selector::read(&fixture.pods, Some(labels), Some(fields)).unwrap());
        assert_eq!(selection.matches(&fixture.pods, pod).unwrap(), expected, "{labels} {fields}");
        assert!(selection.knows(pod) && DECODED.get() - decoded == decodes, "{labels} {fields}");
    }
}

#[tokio::test]
async fn a_flood_ends_only_slow_readers_of_its_own_resource() {
    let fixture = Fixture::new().await;
    let (mut slow, mut idle, (_, mut follower)) =
        (fixture.watch("n", ""), fixture.watch("m", ""), fixture.store.cache.follow(&[]));
    let first = fixture.put_pod("n/a", "").await;
    fixture.flood("events/n/a").await;
    assert_eq!(slow.next().await.unwrap()[0].revision, first);
    assert!(fixture.store.cache.exactly(&fixture.prefix, first).await.is_ok());
    assert!(matches!(follower.next().await, Err(Error::Compacted { .. })));

    fixture.flood("pods/n/a").await;
    assert!(matches!(slow.next().await, Err(Error::Compacted { .. })));
    assert!(matches!(
        fixture.store.cache.exactly(&fixture.prefix, first).await,
        Err(Error::Compacted { .. })
    ));
    let last = fixture.put_pod("m/a", "").await;
    assert_eq!((idle.next().await.unwrap()[0].revision, fixture.statistics().terminated), (last, 1));
}

#[tokio::test]
async fn only_new_events_keep_their_encodings() {
    let fixture = Fixture::new().await;
    let mut first = fixture.watch("", "");
    let mut second = fixture.watch("n", "");
    fixture.put_pod("n/a", "").await;
    let encoding = Encoding { version_id: 1, form: 0, kind: "ADDED" };
    first.next().await.unwrap()[0].keep(encoding, &"bytes".into());
    let event = second.next().await.unwrap().remove(0);
    assert_eq!(
        (event.encoded(encoding).unwrap(), event.encoded(Encoding { form: 1, ..encoding })),
        ("bytes".into(), None)
    );
    fixture.flood("pods/n/b").await;
    event.keep(encoding, &"bytes".into());
    assert_eq!(event.encoded(encoding), None);
}

#[tokio::test]
async fn old_states_are_forgotten() {
    let fixture = Fixture::new().await;
    let cache = &fixture.store.cache;
    let first = fixture.put_pod("n/a", "").await;
    let second = fixture.put_pod("n/a", "x").await;
    let gone = fixture.put("things/a", "1").await;
    let last = fixture.store.delete_if(fixture.store.own_key("things/a"), gone).await.unwrap();
    cache.at_least(last).await.unwrap();
    for now in [HISTORY_TIME, HISTORY_TIME * 2 + Duration::from_secs(1)] {
        assert!(cache.exactly(&fixture.prefix, first).await.is_ok());
        cache.shared().state().tick(now);
    }
    let resume = |prefix: &str, after| {
        cache.watch(prefix, Scope::new(&fixture.pods, "", &Selector::default()), after).is_ok()
    };
    // A watch of a quiet resource can resume for ever, but the pages of a list expire.
    assert!(!resume(&fixture.prefix, first) && resume(&fixture.prefix, second));
    assert!(
        cache.exactly(&fixture.prefix, second).await.is_err()
            && cache.exactly(&fixture.prefix, last).await.is_ok()
    );
    assert_eq!(cache.shared().state().resources.len(), 1);
    let things = fixture.store.own_key("things/");
    assert!(!resume(&things, gone) && resume(&things, last));
}

#[tokio::test]
async fn a_new_list_ends_all_readers() {
    let fixture = Fixture::new().await;
    let (mut watcher, (_, mut follower)) = (fixture.watch("", ""), fixture.store.cache.follow(&[]));
    // The feed does not run between these requests, since the in-memory store executes them before they are awaited.
    let backend = &fixture.store.cache.source.backend;
    for name in ["a", "b"] {
        drop(backend.commit(crate::Write::new((format!("{}n/{name}", fixture.prefix), Revision(0)), "1")));
    }
    drop(backend.compact(Revision(3)));
    assert!(matches!(watcher.next().await, Err(Error::Compacted { oldest: Revision(3) })));
    assert!(matches!(follower.next().await, Err(Error::Compacted { .. })));
    let statistics = fixture.statistics();
    assert_eq!((statistics.objects, statistics.initializations, statistics.terminated), (2, 1, 0));
}

#[tokio::test]
async fn many_watches_from_before_the_list_need_few_replays() {
    let fixture = Fixture::new().await;
    let mut written = Vec::new();
    for number in 0..1000 {
        written.push(fixture.put(&format!("pods/a/{}", number % 7), number.to_string()).await);
    }
    let cache = fixture.store.reopen().await.unwrap().cache;
    // The worst order: each watch starts at an older revision than all previous watches.
    let mut watches = tokio::task::JoinSet::new();
    for (number, revision) in written.into_iter().enumerate().rev() {
        let cache = cache.clone();
        let prefix = fixture.prefix.clone();
        watches.spawn(async move {
            let objects = cache.exactly(&prefix, revision).await.unwrap();
            assert_eq!(objects.count(prefix.as_bytes(), b""), (number + 1).min(7));
            assert_eq!(
                objects.get(format!("{prefix}a/{}", number % 7)).unwrap().value.to_string(),
                number.to_string()
            );
        });
    }
    watches.join_all().await;
    let statistics = cache.statistics(&fixture.prefix);
    assert!((1..=11).contains(&statistics.backfills) && statistics.history == 1000, "{statistics:?}");
}

#[tokio::test]
async fn a_replay_keeps_the_newest_changes_that_fit_and_is_not_repeated() {
    let fixture = Fixture::new().await;
    let first = fixture.put("pods/a/large", "").await;
    fixture.flood("pods/a/large").await;
    let cache = fixture.store.reopen().await.unwrap().cache;
    for _ in 0..2 {
        assert!(matches!(cache.exactly(&fixture.prefix, first).await, Err(Error::Compacted { .. })));
    }
    assert!(cache.exactly(&fixture.prefix, Revision(first.0 + 10)).await.is_ok());
    assert_eq!(cache.statistics(&fixture.prefix).backfills, 1);
}

#[tokio::test]
async fn a_brief_history_keeps_what_a_watcher_has_not_read() {
    let fixture = Fixture::with_brief_history().await;
    fixture.put("pods/a/web", "1").await;
    let mut watcher = fixture.watch("", "");
    let written = [fixture.put("pods/a/web", "2").await, fixture.put("pods/a/web", "3").await];
    assert_eq!(fixture.release(), 2);
    assert!(watcher.next().await.unwrap().iter().map(|event| event.revision).eq(written));
    assert_eq!(fixture.release(), 0);

    let usual = Fixture::new().await;
    usual.put("pods/a/web", "1").await;
    assert_eq!(usual.release(), 1);
}

#[tokio::test]
async fn released_changes_come_from_the_store_until_it_compacts_them() {
    let fixture = Fixture::with_brief_history().await;
    let Fixture { store, pods, prefix } = &fixture;
    let first = fixture.put("pods/a/web", "1").await;
    let second = fixture.put("pods/a/web", "2").await;
    let deleted = store.delete_if(format!("{prefix}a/web"), second).await.unwrap();
    let last = fixture.put("pods/a/other", "3").await;
    assert_eq!(fixture.release(), 0);

    let objects = store.cache.exactly(prefix, second).await.unwrap();
    assert!(objects.range(&[], &[]).map(|object| object.value.to_string()).eq(["2"]));
    store.cache.reach_back(prefix, first).await;
    let mut watcher = store.cache.watch(prefix, Scope::new(pods, "", &Selector::default()), first).unwrap();
    let events = watcher.next().await.unwrap();
    assert!(events.iter().map(|event| event.revision).eq([second, deleted, last]));
    assert_eq!(events[0].previous.as_ref().unwrap().value.to_string(), "1");

    assert_eq!(fixture.release(), 0);
    store.compact(last).await.unwrap();
    assert!(matches!(store.cache.exactly(prefix, first).await, Err(Error::Compacted { .. })));
}

#[tokio::test]
async fn a_brief_history_frees_replaced_objects_by_itself() {
    let fixture = Fixture::with_brief_history().await;
    fixture.put("pods/a/web", "1").await;
    let objects = fixture.store.cache.any().objects(&fixture.prefix);
    let replaced = Arc::downgrade(objects.range(&[], &[]).next().unwrap());
    drop(objects);
    fixture.put("pods/a/web", "2").await;
    let freed = async {
        while replaced.strong_count() > 0 {
            sleep(BRIEF_TIME / 10).await;
        }
    };
    timeout(60 * BRIEF_TIME, freed).await.unwrap();
}

#[tokio::test]
async fn the_index_of_nodes_agrees_with_the_selector_in_any_state() {
    let fixture = Fixture::new().await;
    let Fixture { store, pods, prefix } = &fixture;
    let mut states = Vec::new();
    for round in 0..60 {
        let name = format!("n{}/p{}", round % 2, round % 7);
        let revision = fixture.put_pod(&name, ["", "a", "b"][round % 3]).await;
        if round % 5 == 0 {
            store.delete_if(format!("{prefix}{name}"), revision).await.unwrap();
        }
        states.push(store.cache.latest().await.unwrap().objects(prefix));
    }
    let on = |node: &str| Selector::default().and_field("spec.nodeName", node);
    for round in 0..240 {
        let state = &states[round * 37 % 59];
        let selector = on(["", "a", "b", "c"][round % 4]);
        let narrowed = store.cache.narrow(pods, prefix, &selector, state.clone()).await;
        let selection = Selection::new(pods, selector);
        let expected = state.range(&[], &[]).filter(|object| selection.matches(pods, object).unwrap());
        assert!(narrowed.range(&[], &[]).map(Arc::as_ptr).eq(expected.map(Arc::as_ptr)), "{round}");
    }
    // A kubelet that missed this pod would stop it.
    fixture.put("pods/n0/damaged", "k8s\0\x7f").await;
    let narrowed = store.cache.narrow(pods, prefix, &on("a"), store.cache.any().objects(prefix)).await;
    assert!(narrowed.get(format!("{prefix}n0/damaged")).is_some());
}

#[tokio::test]
async fn a_follower_can_skip_a_resource() {
    let fixture = Fixture::new().await;
    let (_, mut follower) = fixture.store.cache.follow(&["leases"]);
    fixture.put("leases/n/a", "1").await;
    let revision = fixture.put_pod("n/a", "a").await;
    assert_eq!(follower.next().await.unwrap()[0].revision, revision);
}

#[tokio::test]
async fn a_watcher_of_a_node_passes_over_the_history_of_others() {
    let fixture = Fixture::new().await;
    let mut watcher = fixture.watch("", "spec.nodeName=a");
    let (came, _, left) = (
        fixture.put_pod("n/p", "a").await,
        fixture.put_pod("n/q", "b").await,
        fixture.put_pod("n/p", "b").await,
    );
    assert!(watcher.next().await.unwrap().iter().map(|event| event.revision).eq([came, left]));
}

#[tokio::test]
async fn a_cache_that_is_ahead_of_a_restored_store_lists_again() {
    use crate::{Write, backend::Backend, memory::Memory};

    let memory = Arc::new(Memory::default());
    let create = |name: &str| memory.commit(Write::new((format!("/r/pods/{name}"), Revision(0)), "{}"));
    let source = Source { backend: Arc::clone(&memory) as _, root: 3, prefix: "/r/".to_owned() };
    let cache = Cache::open(source, None, Histories::default()).await.unwrap();
    for name in ["kept", "lost1", "lost2", "lost3"] {
        create(name).await.unwrap();
    }
    assert_eq!(cache.latest().await.unwrap().iter().count(), 4);
    let (_, mut follower) = cache.follow(&[]);
    cache.shared().state().expired = Revision(5);

    memory.restore(Revision(2));
    create("new").await.unwrap();
    let latest = cache.latest().await.unwrap();
    let keys: Vec<String> = latest.iter().map(|entry| entry.key.to_string()).collect();
    assert_eq!(keys, ["/r/pods/kept", "/r/pods/new"]);
    assert!(cache.exactly("/r/pods/", Revision(3)).await.is_ok());
    assert!(matches!(follower.next().await, Err(Error::Compacted { .. })));
}

#[tokio::test]
async fn all_histories_share_a_budget_and_the_largest_pay_for_it() {
    let fixture = Fixture::with(Options { history_bytes_max: Some(2 << 20), ..Options::default() }).await;
    let cache = &fixture.store.cache;
    let calm = fixture.put_pod("calm/a", "one").await;
    fixture.put_pod("calm/a", "two").await;
    let own = cache.bytes();
    for round in 0..80 {
        fixture.put(&format!("flood{}/loud/a", round % 4), vec![0; 256 << 10]).await;
    }
    let kept = |index| cache.statistics(&format!("/registry/flood{index}/")).history;
    assert!((0..4).map(kept).sum::<usize>() <= 12);
    assert!(cache.exactly(&fixture.prefix, calm).await.is_ok());
    assert_eq!(cache.bytes_beside("/registry/secrets/calm/b"), own);
    assert_eq!(cache.bytes_beside("/registry/secrets/loud/b") >> 18, 4);
}

#[tokio::test]
async fn a_private_cache_ends_when_it_outgrows_its_memory() {
    let fixture = Fixture::new().await;
    let (_, private) =
        fixture.store.private_cache(&fixture.prefix, crate::At::Latest, Some(8000)).await.unwrap();
    assert!(private.at_least(fixture.put("pods/a/small", vec![0; 100]).await).await.is_ok());
    fixture.put("pods/a/large", vec![0; 5000]).await;
    let later = fixture.put("pods/a/small", vec![0; 100]).await;
    assert!(matches!(private.at_least(later).await, Err(Error::Compacted { .. })));
}
