//! The cache, with a server.

use mainstay_cache::{Cache, Options};
use mainstay_client::{Error, Event};

use crate::{
    library::{connect, with_server},
    relay::Relay,
};

#[test]
fn readers_see_each_state() {
    with_server(&[], async |address| {
        let client = connect(&address).await;
        let first = client.put("app/a", "1").await.unwrap();
        client.put("other", "1").await.unwrap();
        let cache = Cache::open(&client, "app/").await.unwrap();
        let now = cache.any();
        assert_eq!((now.len(), now.get("app/a").unwrap().mod_revision), (1, first));

        // All followers share one watch.
        let followers: Vec<_> = (0..50)
            .map(|_| {
                let mut follower = cache.follow(now.revision());
                tokio::spawn(async move { follower.next().await.unwrap() })
            })
            .collect();
        let second = client.put("app/b", "2").await.unwrap();
        for follower in followers {
            let changes = follower.await.unwrap();
            assert_eq!((changes.revision, changes.events.len()), (second, 1));
        }
        assert_eq!(cache.at_least(second).await.unwrap().len(), 2);
        // The error of a slow reader contains its name.
        let slow = cache.follow(now.revision()).named("slow");
        let followers = cache.followers();
        assert_eq!((followers.len(), followers[0].name.as_str(), followers[0].waiting), (1, "slow", 1));
        drop(slow);
        let third = client.delete_if("app/a", first).await.unwrap();
        assert_eq!(cache.exactly(second).await.unwrap().iter().count(), 2);
        assert!(cache.exactly(third).await.unwrap().get("app/a").is_none());
        assert_eq!(now.len(), 1, "the snapshot has changed");
    });
}

#[test]
fn the_latest_state_contains_all_writes() {
    with_server(&[], async |address| {
        let client = connect(&address).await;
        let other = connect(&address).await;
        let cache = Cache::open(&client, "app/").await.unwrap();
        for round in 0..20 {
            let written = other.put("app/a", round.to_string()).await.unwrap();
            let latest = cache.latest().await.unwrap();
            assert_eq!(latest.get("app/a").unwrap().value, round.to_string().as_str());
            assert!(latest.revision() >= written);
            // With no changes under the prefix, the cache must ask the store to learn that it is up to date.
            let elsewhere = other.put("other", "1").await.unwrap();
            assert!(cache.latest().await.unwrap().revision() >= elsewhere);
        }
    });
}

#[test]
fn old_servers_receive_no_progress_requests() {
    with_server(&[], async |address| {
        let relay = Relay::to(&address).await;
        relay.make_old();
        let client = connect(relay.address()).await;
        assert!(client.server_version().await.unwrap().starts_with("3.4."));
        let cache = Cache::open(&client, "app/").await.unwrap();
        // A write below the prefix arrives as a change, and wakes waiting readers.
        let next = cache.any().revision().next();
        let (seen, written) = tokio::join!(cache.at_least(next), client.put("app/a", "1"));
        assert_eq!((seen.unwrap().len(), written.unwrap()), (1, next));
        client.put("other", "1").await.unwrap();
        assert!(matches!(cache.latest().await, Err(Error::Unsupported { .. })));
    });
}

#[test]
fn compacted_changes_are_reported_as_a_difference() {
    with_server(&[], async |address| {
        let relay = Relay::to(&address).await;
        let client = connect(relay.address()).await;
        let direct = connect(&address).await;
        for key in ["app/a", "app/b"] {
            direct.put(key, "1").await.unwrap();
        }
        let cache = Options::new().open(&client, "app/").await.unwrap();
        let mut follower = cache.follow(cache.any().revision());
        let old = cache.any().revision();
        relay.refuse(true);
        direct.delete("app/a").await.unwrap();
        direct.put("app/c", "1").await.unwrap();
        let last = direct.put("app/c", "2").await.unwrap();
        direct.compact(last).await.unwrap();
        assert_eq!(cache.any().revision(), old);
        relay.refuse(false);

        let changes = follower.next().await.unwrap();
        assert!(changes.revision >= last);
        let [Event::Delete { key, .. }, Event::Put { entry, previous: None }] = &changes.events[..] else {
            panic!("{changes:?}")
        };
        assert_eq!((key.to_string(), entry.value.to_string()), ("app/a".to_owned(), "2".to_owned()));
        let between = cache.exactly(old.next()).await.unwrap_err();
        assert!(matches!(between, Error::Compacted { oldest } if oldest == changes.revision), "{between:?}");
    });
}
