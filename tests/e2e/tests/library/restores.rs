//! The store is restored to an earlier state, and its revision is not raised.

use e2e::server::Server;
use mainstay_cache::{Cache, Configuration, Snapshot};
use mainstay_client::{Client, Error, Keys, Revision};
use mainstay_controller::Controller;
use mainstay_registry::Service;

use crate::{
    library::{
        connect,
        controllers::{Report, numbers},
        proxies::Proxy,
        run, services,
    },
    relay::Relay,
};

/// A store, and a second server with the same ids that stands for its restored snapshot.
struct Store {
    relay: Relay,
    /// Connected to the store through the relay.
    client: Client,
    /// Connected to the second server.
    restored: Client,
    servers: [Server; 2],
}

impl Store {
    /// The snapshot has `n/a` = 1 and `n/same` = 1.
    async fn new() -> Store {
        let servers = [Server::start(&[]), Server::start(&[])];
        let relay = Relay::to(&servers[0].address().to_string()).await;
        let client = connect(relay.address()).await;
        let restored = connect(&servers[1].address().to_string()).await;
        for key in ["n/a", "n/same"] {
            assert_eq!(client.put(key, "1").await.unwrap(), restored.put(key, "1").await.unwrap());
        }
        Store { relay, client, restored, servers }
    }

    /// Makes writes that the restore will undo. Returns the last revision.
    async fn advance(&self) -> Revision {
        for _ in 0..20 {
            self.client.put("n/lost", "2").await.unwrap();
        }
        self.client.put("n/a", "2").await.unwrap()
    }

    fn restore(&self) {
        self.relay.switch_to(&self.servers[1].address().to_string());
    }
}

fn value(keys: &Snapshot) -> Result<String, &'static str> {
    keys.get("n/a").map(|entry| entry.value.to_string()).ok_or("n/a is missing")
}

#[test]
fn a_watch_ends_but_a_watch_of_the_future_does_not() {
    run(async {
        let store = Store::new().await;
        let current = store.restored.put("other", "1").await.unwrap();
        let last = store.advance().await;
        let mut watch = store.client.watch(Keys::prefix("n/")).await.unwrap();
        store.restore();
        let error = watch.next().await.unwrap_err();
        assert!(matches!(error, Error::Compacted { oldest } if oldest == current), "{error:?}");
        let late = store.client.watch("n/a").after(last, None).await;
        assert!(matches!(late, Err(Error::Compacted { .. })), "{late:?}");

        let mut future = store.client.watch("n/a").from(current.next().next()).await.unwrap();
        let mut connectivity = future.connectivity();
        store.relay.cut();
        let resumed = async {
            while !connectivity.changed().await {}
            store.restored.put("n/a", "3").await.unwrap();
            store.restored.put("n/a", "4").await.unwrap()
        };
        let (changes, written) = tokio::join!(future.next(), resumed);
        assert_eq!(changes.unwrap().revision, written);
    });
}

#[test]
fn caches_and_their_users_follow_the_restored_store() {
    run(async {
        let store = Store::new().await;
        store.advance().await;
        let cache = Cache::open(&store.client, "n/").await.unwrap();
        let before = cache.any();
        let mut follower = cache.follow(before.revision());
        let mut configuration = Configuration::new(&cache, value).unwrap();
        let keys = numbers(&store.client, "n/").await;
        let (report, mut lines) = Report::of(&keys);
        let controller = Controller::new(&keys).elected("lead", "me").run(report, std::future::pending());
        let controller = tokio::spawn(controller);
        lines.expect(&["n/a is 2", "n/lost is 2", "n/same is 1"]).await;

        store.restore();
        let written = store.restored.put("n/a", "3").await.unwrap();
        let latest = cache.latest().await.unwrap();
        assert_eq!((value(&latest), latest.len(), latest.restores()), (Ok("3".to_owned()), 2, 1));
        assert_eq!(value(&cache.exactly(latest.revision()).await.unwrap()).unwrap(), "3");
        assert_eq!(keys.latest().await.unwrap().get("n/a").unwrap().unwrap().mod_revision, written);
        for follower in [&mut follower, &mut cache.follow_from(&before)] {
            assert!(matches!(follower.next().await, Err(Error::Compacted { .. })));
        }
        while *configuration.next().await.unwrap() != "3" {}
        lines.expect(&["leads: true", "n/a is 3", "n/lost is gone", "n/same is 1"]).await;

        store.restored.put("n/a", "4").await.unwrap();
        lines.expect(&["n/a is 4"]).await;
        controller.abort();
    });
}

#[test]
fn a_restore_is_noticed_after_the_store_has_passed_the_old_revision() {
    run(async {
        let store = Store::new().await;
        store.client.put("n/a", "2").await.unwrap();
        let cache = Cache::open(&store.client, "n/").await.unwrap();
        let keys = numbers(&store.client, "n/").await;
        // The key has the same revision in both histories.
        let written = store.restored.put("n/a", "3").await.unwrap();
        store.restored.put("other", "1").await.unwrap();
        store.restore();
        // The reply shows that this process has noticed the broken connection.
        store.client.get("n/a").await.unwrap();
        assert_eq!(value(&cache.latest().await.unwrap()).unwrap(), "3");
        keys.latest().await.unwrap();
        assert_eq!(keys.at_least(written).await.unwrap().get("n/a").unwrap().unwrap().value, 3);
    });
}

#[test]
fn a_reconnection_is_not_a_restore() {
    run(async {
        let store = Store::new().await;
        let cache = Cache::open(&store.client, "n/").await.unwrap();
        let direct = connect(&store.servers[0].address().to_string()).await;
        let mut follower = cache.follow_from(&cache.any());
        for _ in 0..3 {
            store.relay.cut();
            let written = direct.put("n/a", "2").await.unwrap();
            assert_eq!(follower.next().await.unwrap().revision, written);
            store.relay.cut();
            direct.delete("n/a").await.unwrap();
            assert!(follower.next().await.unwrap().events[0].entry().is_none());
        }
        assert_eq!(cache.latest().await.unwrap().restores(), 0);
    });
}

#[test]
fn services_are_listed_and_registered_again() {
    run(async {
        let store = Store::new().await;
        store.advance().await;
        store.client.put("svc/lost", r#"{"Addr":"lost:1"}"#).await.unwrap();
        let service = Service::new(&store.client, "svc").ttl(std::time::Duration::from_secs(600));
        let _registration = service.register("a:1").await.unwrap();
        let mut endpoints = service.follow().await.unwrap();
        let mut registered = store.restored.watch("svc/a:1").await.unwrap();
        store.restore();
        while services::next(&mut endpoints).await != "svc/lost is gone" {}
        assert!(registered.next().await.unwrap().events[0].entry().is_some());
    });
}

/// The client's connection to the proxy does not break, so the proxy has to notice the restore.
#[test]
fn our_proxy_ends_its_watches() {
    if e2e::binary::is_etcd() {
        return;
    }
    run(async {
        let store = Store::new().await;
        let last = store.advance().await;
        let proxy = Proxy::start(e2e::binary::mainstay(), store.relay.address()).await;
        let client = connect(&proxy.address).await;
        let mut watch = client.watch("n/a").await.unwrap();
        client.compact(last).await.unwrap();
        store.restore();
        let error = watch.next().await.unwrap_err();
        assert!(matches!(error, Error::Compacted { oldest } if oldest < last), "{error:?}");
        let first = client.range("n/a").at(Revision(2)).serializable().await.unwrap();
        assert_eq!(first.entries[0].value, "1");
    });
}
