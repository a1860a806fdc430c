//! Tracks how much quota the objects in each namespace use.
//!
//! A total is computed once. After that, only changed objects are examined, so the cost of a write under a quota does
//! not depend on the number of objects.

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::{Arc, Mutex},
};

use kube_access::quota::{Usage, covers, usage};
use kube_json::Value;
use kube_model::{api::core_v1::Pod, catalog::Resource, clock::Moment, codec, view::View};
use kube_storage::{Entry, Objects, raw};
use os::IgnorePoison;

/// The totals of all resources, by their key prefixes.
#[derive(Debug, Default)]
pub(super) struct Ledger(Mutex<BTreeMap<String, Arc<Mutex<ResourceUsage>>>>);

/// The parameters of a request for a total.
pub(super) struct Question<'a> {
    pub(super) resource: &'a Resource,
    /// The key prefix of the resource, and its objects.
    pub(super) prefix: &'a str,
    pub(super) objects: Objects,
    /// All stored quotas, in the same state.
    pub(super) quotas: Objects,
    pub(super) namespace: &'a str,
    /// The key of the quota, and the quota.
    pub(super) quota: (&'a [u8], &'a Value),
}

/// The usage of the objects that a quota applies to.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(super) struct Total {
    pub(super) usage: Usage,
    /// Objects that cannot be decoded, so that their usage is unknown.
    pub(super) unreadable: usize,
}

/// The totals of one resource. Invariant: they match `objects`.
#[derive(Debug, Default)]
struct ResourceUsage {
    objects: Objects,
    quotas: Objects,
    /// Keyed by namespace, and then by the key of the quota.
    accounts: BTreeMap<Vec<u8>, BTreeMap<Vec<u8>, Account>>,
}

#[derive(Debug, Default)]
struct Account {
    /// The quota without its limits.
    scopes: Value,
    usage: Usage,
    /// The keys of the objects that could not be decoded, and are missing from `usage`.
    unreadable: BTreeSet<Vec<u8>>,
    /// The usage that was counted for each object that is being deleted, by key. This usage depends on the time: a pod
    /// no longer counts after its grace period.
    deleting: BTreeMap<Vec<u8>, Usage>,
    /// When to re-examine the objects being deleted, in seconds since 1970.
    due: BTreeSet<(i64, Vec<u8>)>,
}

impl Ledger {
    /// The first call for a quota is slow, so this must not be called on a network thread.
    pub(super) fn total(&self, question: Question<'_>) -> Total {
        let resource_usage =
            Arc::clone(self.0.lock().ignore_poison().entry(question.prefix.to_owned()).or_default());
        let mut kept = resource_usage.lock().ignore_poison();
        // The `ResourceUsage` is taken out of the mutex, so that it starts empty again after a panic.
        let mut resource_usage = std::mem::take(&mut *kept);
        let total = resource_usage.total(question, Moment::now().seconds);
        *kept = resource_usage;
        total
    }

    /// Keeps a resource's totals only if `is_needed` returns true for its key prefix.
    pub(super) fn retain(&self, is_needed: impl Fn(&str) -> bool) {
        self.0.lock().ignore_poison().retain(|prefix, _| is_needed(prefix));
    }
}

impl ResourceUsage {
    fn total(&mut self, question: Question<'_>, now: i64) -> Total {
        self.advance(&question, now);
        let Question { resource, prefix, objects, quotas, namespace, quota: (key, quota) } = question;
        let mut scopes = quota["spec"].clone();
        scopes.as_object_mut().map(|spec| spec.remove("hard"));
        let scopes = Value::from_iter([("spec", scopes)]);
        let account = self.accounts.entry(namespace.into()).or_default().entry(key.into()).or_default();
        if account.scopes != scopes {
            *account = Account { scopes, ..Account::default() };
            let prefix = format!("{prefix}{namespace}/");
            objects.range(prefix.as_bytes(), b"").for_each(|object| account.count(resource, object, 1, now));
        }
        while account.due.first().is_some_and(|(due, _)| *due <= now)
            && let Some((_, key)) = account.due.pop_first()
        {
            if let Some(object) = objects.get(key) {
                [-1, 1].into_iter().for_each(|sign| account.count(resource, object, sign, now));
            }
        }
        // An object becomes readable without a change when its key service recovers.
        for key in std::mem::take(&mut account.unreadable) {
            if let Some(object) = objects.get(key) {
                account.count(resource, object, 1, now);
            }
        }
        (self.objects, self.quotas) = (objects, quotas);
        Total { usage: account.usage.clone(), unreadable: account.unreadable.len() }
    }

    /// Applies the differences needed to reach the state in `question`, which may be older than the current state.
    fn advance(&mut self, question: &Question<'_>, now: i64) {
        if self.accounts.is_empty() {
            return;
        }
        let namespace_of =
            |entry: &Entry| entry.key.rsplit(|byte| *byte == b'/').nth(1).unwrap_or_default().to_vec();
        question.quotas.changes_since(&self.quotas, |old, new| {
            let (Some(old), None) = (old, new) else { return };
            let namespace = namespace_of(old);
            if self
                .accounts
                .get_mut(&namespace)
                .is_some_and(|own| own.remove(&old.key[..]).is_some() && own.is_empty())
            {
                self.accounts.remove(&namespace);
            }
        });
        question.objects.changes_since(&self.objects, |old, new| {
            for (object, sign) in old.map(|old| (old, -1)).into_iter().chain(new.map(|new| (new, 1))) {
                let accounts =
                    self.accounts.get_mut(&namespace_of(object)).into_iter().flat_map(BTreeMap::values_mut);
                accounts.for_each(|account| account.count(question.resource, object, sign, now));
            }
        });
    }
}

impl Account {
    /// Adds an object if `sign` is 1, and subtracts it if it is -1.
    fn count(&mut self, resource: &Resource, entry: &Entry, sign: i64, now: i64) {
        if sign < 0 && self.unreadable.remove(&entry.key[..]) {
            return;
        }
        let Some(object) = decode(resource, entry) else {
            self.unreadable.insert(entry.key.to_vec());
            return;
        };
        let added = self.deleting.remove(&entry.key[..]);
        if !covers(&self.scopes, resource, &object) {
            return;
        }
        let amounts = added.unwrap_or_else(|| usage(resource, &object));
        for (name, amount) in &amounts {
            *self.usage.entry(name.clone()).or_default() += i128::from(sign) * amount;
        }
        // All kinds have the same metadata as a pod.
        let metadata = Pod::of(&object).metadata();
        if let (1, Some(deletion)) = (sign, metadata.deletion_timestamp().opt()) {
            let due = deletion
                .seconds
                .saturating_add(metadata.deletion_grace_period_seconds().get())
                .saturating_add(1);
            self.due.extend((due > now).then(|| (due, entry.key.to_vec())));
            self.deleting.insert(entry.key.to_vec(), amounts);
        }
    }
}

/// The parts of an object that its usage depends on. Custom objects are only counted.
fn decode(resource: &Resource, entry: &Entry) -> Option<Value> {
    #[cfg(test)]
    tests::DECODED.set(tests::DECODED.get() + 1);
    match resource.definition {
        Some(_) => Some(Value::Null),
        None => codec::glance(resource, raw(entry), &["metadata", "spec", "status"]).ok(),
    }
}

#[cfg(test)]
mod tests {
    use std::{cell::Cell, time::Duration};

    use kube_json::json;
    use kube_model::quantity::ONE;
    use kube_storage::{Options, Revision, Snapshot, Store, Write};

    use super::*;
    use kube_model::catalog::Catalog;

    thread_local! {
        pub(super) static DECODED: Cell<usize> = const { Cell::new(0) };
    }

    const PODS: &str = "/registry/pods/";
    const QUOTA: &str = "/registry/resourcequotas/n/q";

    struct Fixture {
        store: Store,
        pods: Arc<Resource>,
        resource_usage: ResourceUsage,
    }

    impl Fixture {
        async fn new() -> Fixture {
            let pods = Arc::clone(Catalog::built_in().resource("", "v1", "pods").unwrap());
            Fixture {
                store: Store::in_memory(Options::default()).await,
                pods,
                resource_usage: ResourceUsage::default(),
            }
        }

        fn pod(&self, metadata: &Value, spec: &Value) -> kube_storage::Value {
            codec::store(&self.pods, "", &json!({"metadata": metadata, "spec": spec})).unwrap().into()
        }

        async fn put(&self, key: &str, value: kube_storage::Value) -> Snapshot {
            let seen = self.store.get(key).await.unwrap().map(|entry| entry.mod_revision).unwrap_or_default();
            self.store.update_if(key.to_owned(), seen, value).await.unwrap();
            self.store.cache.latest().await.unwrap()
        }

        /// The number of pods, and of unreadable pods.
        fn count(&mut self, state: &Snapshot, spec: &Value, now: i64) -> (i128, usize) {
            let objects = state.objects(PODS);
            let quotas = state.objects(QUOTA);
            let quota = &json!({ "spec": spec });
            let question = Question {
                resource: &self.pods,
                prefix: PODS,
                objects,
                quotas,
                namespace: "n",
                quota: (QUOTA.as_bytes(), quota),
            };
            let total = self.resource_usage.total(question, now);
            (total.usage.get("pods").map_or(0, |pods| pods / ONE), total.unreadable)
        }
    }

    #[tokio::test]
    async fn a_write_costs_the_same_beside_many_objects() {
        for count in [10, 1000] {
            let mut fixture = Fixture::new().await;
            let pod = fixture.pod(&json!({}), &json!({}));
            let all = json!({"hard": {"pods": "1"}});
            let also = (1..count).map(|number| (format!("{PODS}n/{number}"), pod.clone())).collect();
            fixture
                .store
                .commit(Write { also, ..Write::new((format!("{PODS}n/0"), Revision(0)), &pod) })
                .await
                .unwrap();
            let before = fixture.store.cache.latest().await.unwrap();
            assert_eq!(fixture.count(&before, &all, 0), (count, 0));
            let decoded = DECODED.get();
            fixture.put(&format!("{PODS}other/new"), pod.clone()).await;
            let after = fixture.put(&format!("{PODS}n/new"), pod).await;
            assert_eq!(fixture.count(&after, &json!({"hard": {"pods": "2"}}), 0), (count + 1, 0));
            assert_eq!(DECODED.get() - decoded, 1);
            assert_eq!(fixture.count(&before, &all, 0), (count, 0));
        }
    }

    #[tokio::test]
    async fn totals_follow_scopes_damage_and_deletions() {
        let mut fixture = Fixture::new().await;
        let key = format!("{PODS}n/a");
        let scoped = json!({"scopes": ["Terminating"]});
        let ends = json!({"activeDeadlineSeconds": 5});
        let none = json!({});
        let deleting = |year: &str| json!({"deletionTimestamp": format!("{year}-01-01T00:00:00Z"), "deletionGracePeriodSeconds": 30});
        for (value, expected) in [
            (fixture.pod(&none, &none), (0, 0)),
            (fixture.pod(&none, &ends), (1, 0)),
            ("damaged".into(), (0, 1)),
            (fixture.pod(&deleting("2999"), &ends), (1, 0)),
            (fixture.pod(&deleting("2020"), &ends), (0, 0)),
            (fixture.pod(&none, &none), (0, 0)),
        ] {
            let state = fixture.put(&key, value).await;
            assert_eq!(fixture.count(&state, &scoped, 0), expected);
        }
        let state = fixture.put(QUOTA, "any".into()).await;
        assert_eq!(fixture.count(&state, &none, 0), (1, 0));

        // The grace period expires within a second, without any change to the pod.
        let metadata = json!({"deletionTimestamp": Moment::now().text(), "deletionGracePeriodSeconds": 0});
        let state = fixture.put(&key, fixture.pod(&metadata, &none)).await;
        let released = async {
            while fixture.count(&state, &none, Moment::now().seconds) != (0, 0) {
                tokio::time::sleep(Duration::from_millis(20)).await;
            }
        };
        tokio::time::timeout(Duration::from_secs(20), released).await.unwrap();
    }
}
