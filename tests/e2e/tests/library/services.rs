//! Watched configurations, and service discovery.

use std::time::Duration;

use mainstay_cache::{Cache, Configuration, Snapshot};
use mainstay_registry::{Endpoint, Endpoints, Service};
use proto::etcdserverpb as pb;

use crate::{
    library::{connect, sessions::beside, with_server},
    relay::Relay,
};

fn limit(keys: &Snapshot) -> Result<u32, String> {
    let Some(entry) = keys.get("app/limit") else { return Ok(100) };
    entry.value.to_string().parse().map_err(|error| format!("app/limit: {error}"))
}

#[test]
fn the_last_valid_configuration_stays() {
    with_server(&[], async |address| {
        let client = connect(&address).await;
        let cache = Cache::open(&client, "app/").await.unwrap();
        let mut followed = Configuration::new(&cache, limit).unwrap();
        assert_eq!(*followed.current(), 100);
        client.put("app/limit", "7").await.unwrap();
        assert_eq!(*followed.next().await.unwrap(), 7);
        let wrong = client.put("app/limit", "seven").await.unwrap();
        let refused = followed.next().await.unwrap_err();
        assert_eq!(
            refused.to_string(),
            format!(
                "the configuration at revision {wrong} was rejected: app/limit: invalid digit found in string"
            )
        );
        assert_eq!((*followed.current(), followed.refused()), (7, Some(refused)));

        // No valid configuration was read yet.
        cache.at_least(wrong).await.unwrap();
        assert!(Configuration::new(&cache, limit).is_err());
        let mut other = Configuration::with_default(&cache, 1, limit);
        assert!(*other.current() == 1 && other.refused().is_some());
        client.delete("app/limit").await.unwrap();
        assert_eq!((*followed.next().await.unwrap(), *other.next().await.unwrap()), (100, 100));
        assert_eq!(followed.refused(), None);
    });
}

/// The next change, as text.
pub(super) async fn next(endpoints: &mut Endpoints) -> String {
    use tower::discover::Change;
    match endpoints.next().await.unwrap().unwrap() {
        Change::Insert(key, endpoint) => format!("{key} is at {}", endpoint.address),
        Change::Remove(key) => format!("{key} is gone"),
    }
}

#[test]
fn services_are_found_while_they_are_registered() {
    with_server(&[], async |address| {
        let client = connect(&address).await;
        let service = Service::new(&client, "services/greeter");
        let first = service.register("10.0.0.1:80").await.unwrap();
        assert_eq!(*first.key(), "services/greeter/10.0.0.1:80");
        // The value has the format of etcd's Go package `naming/endpoints`.
        let value = client.get(first.key()).await.unwrap().unwrap().value;
        assert_eq!(value, r#"{"Op":0,"Addr":"10.0.0.1:80","Metadata":null}"#);
        let mut endpoints = service.follow().await.unwrap();
        assert_eq!(next(&mut endpoints).await, "services/greeter/10.0.0.1:80 is at 10.0.0.1:80");
        client
            .put("services/greeter/go", r#"{"Op":0,"Addr":"10.0.0.9:80","Metadata":{"a":1}}"#)
            .await
            .unwrap();
        assert_eq!(next(&mut endpoints).await, "services/greeter/go is at 10.0.0.9:80");
        first.withdraw().await.unwrap();
        assert_eq!(next(&mut endpoints).await, "services/greeter/10.0.0.1:80 is gone");

        // If the lease of an address is lost, the address is registered again.
        let heavy = Endpoint { metadata: serde_json::json!({"weight": 10}), ..Endpoint::from("10.0.0.2:80") };
        let registration = service.register(heavy).await.unwrap();
        assert_eq!(next(&mut endpoints).await, "services/greeter/10.0.0.2:80 is at 10.0.0.2:80");
        let lease = client.get(registration.key()).await.unwrap().unwrap().lease.unwrap();
        beside(&address, |direct| direct.ok(pb::LeaseRevokeRequest { id: lease.0 }));
        assert_eq!(next(&mut endpoints).await, "services/greeter/10.0.0.2:80 is gone");
        // The query blocks this thread, and with it the runtime that repeats the registration. So when the
        // query finds the key, the client has usually not yet received the reply to its write.
        let key = pb::RangeRequest { key: registration.key().to_vec().into(), ..Default::default() };
        let is_there = || beside(&address, |direct| direct.ok(key.clone()).count == 1);
        tokio::time::timeout(Duration::from_secs(10), async {
            while !is_there() {
                tokio::task::yield_now().await;
            }
        })
        .await
        .unwrap();
        registration.withdraw().await.unwrap();
        assert!(!is_there(), "withdrawn too early");
        assert_eq!(next(&mut endpoints).await, "services/greeter/10.0.0.2:80 is at 10.0.0.2:80");
        assert_eq!(next(&mut endpoints).await, "services/greeter/10.0.0.2:80 is gone");
    });
}

#[test]
fn an_address_whose_key_is_gone_is_registered_again() {
    with_server(&[], async |address| {
        let client = connect(&address).await;
        // No session is lost or renewed during the test.
        let ttl = Duration::from_secs(600);
        let service = Service::new(&client, "svc").ttl(ttl);
        let first = service.register("a:1").await.unwrap();
        let lease = client.get("svc/a:1").await.unwrap().unwrap().lease.unwrap();
        assert_eq!(client.lease_times(lease).await.unwrap().unwrap().granted, ttl);
        let mut endpoints = service.follow().await.unwrap();
        assert_eq!(next(&mut endpoints).await, "svc/a:1 is at a:1");

        client.delete("svc/a:1").await.unwrap();
        assert_eq!(next(&mut endpoints).await, "svc/a:1 is gone");
        assert_eq!(next(&mut endpoints).await, "svc/a:1 is at a:1");

        service.register("a:1").await.unwrap().withdraw().await.unwrap();
        assert_eq!(next(&mut endpoints).await, "svc/a:1 is gone");
        assert_eq!(next(&mut endpoints).await, "svc/a:1 is at a:1");
        first.withdraw().await.unwrap();
        assert!(client.get("svc/a:1").await.unwrap().is_none());
    });
}

#[test]
fn a_configuration_whose_watch_ends_is_not_called_rejected() {
    with_server(&[], async |address| {
        let relay = Relay::to(&address).await;
        let cache = Cache::open(&connect(relay.address()).await, "app/").await.unwrap();
        let mut followed = Configuration::new(&cache, limit).unwrap();
        assert!(followed.ended().is_none());
        beside(&address, |direct| {
            direct.ok(pb::AuthUserAddRequest {
                name: "root".into(),
                password: "x".into(),
                ..Default::default()
            });
            direct.ok(pb::AuthUserGrantRoleRequest { user: "root".into(), role: "root".into() });
            direct.ok(pb::AuthEnableRequest {});
        });
        relay.cut();
        let text = followed.next().await.unwrap_err().to_string();
        assert!(text.contains("no longer being watched") && !text.contains("rejected"), "{text}");
        assert!(followed.ended().is_some() && *followed.current() == 100);
    });
}
