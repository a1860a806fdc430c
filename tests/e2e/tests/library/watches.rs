//! Watches return whole revisions, also after broken connections.

use std::time::Duration;

use mainstay_client::{Error, Event, Keys, Op, Revision};
use tokio::time::timeout;

use crate::{
    library::{connect, with_server},
    relay::Relay,
};

#[test]
fn watches_survive_broken_connections() {
    with_server(&[], async |address| {
        let relay = Relay::to(&address).await;
        let client = connect(relay.address()).await;
        let direct = connect(&address).await;
        let client = client.namespace("ns/");
        let mut watch = client.watch(Keys::prefix("a")).with_previous().await.unwrap();
        for round in 0..5 {
            let write = direct.txn().then(Op::put("ns/a1", round.to_string())).then(Op::put("ns/a2", "x"));
            let written = write.then(Op::put("other", "x")).commit().await.unwrap().revision;
            let changes = watch.next().await.unwrap();
            assert_eq!((changes.revision, changes.events.len()), (written, 2));
            let Event::Put { entry, previous } = &changes.events[0] else { panic!("{changes:?}") };
            assert_eq!((entry.key.to_string(), entry.value.to_string()), ("a1".into(), round.to_string()));
            assert_eq!(previous.is_some(), round > 0);
            relay.cut();
        }
        direct.delete("ns/a1").await.unwrap();
        assert!(
            matches!(&watch.next().await.unwrap().events[..], [Event::Delete { key, .. }] if *key == "a1")
        );
    });
}

/// Each watch uses a stream. Once all streams are taken, other calls need a new connection, or they would
/// block until a watch ends.
#[test]
fn watches_leave_streams_for_other_calls() {
    with_server(&["--max-concurrent-streams=4"], async |address| {
        let client = connect(&address).await;
        let mut watches = Vec::new();
        for _ in 0..20 {
            watches.push(client.watch("a").await.unwrap());
        }
        let written = client.put("a", "1").await.unwrap();
        for watch in &mut watches {
            assert_eq!(watch.next().await.unwrap().revision, written);
        }
    });
}

/// Cancels the wait repeatedly, as a `select!` with another, frequently ready branch would.
#[test]
fn an_interrupted_wait_loses_no_events() {
    with_server(&[], async |address| {
        let relay = Relay::to(&address).await;
        let client = connect(relay.address()).await;
        let direct = connect(&address).await;
        let mut watch = client.watch("a").await.unwrap();
        relay.refuse(true);
        let written = direct.put("a", "1").await.unwrap();
        for _ in 0..100 {
            assert!(timeout(Duration::from_millis(2), watch.next()).await.is_err());
        }
        relay.refuse(false);
        let changes = loop {
            if let Ok(changes) = timeout(Duration::from_millis(2), watch.next()).await {
                break changes.unwrap();
            }
        };
        assert_eq!(changes.revision, written);
    });
}

#[test]
fn a_large_revision_is_not_split() {
    with_server(&[], async |address| {
        let client = connect(&address).await;
        let both = |fill: &str| {
            let value = fill.repeat(700 << 10);
            client.txn().then(Op::put("a", value.as_str())).then(Op::put("b", value.as_str()))
        };
        let first = both("x").commit().await.unwrap().revision;
        let second = both("y").commit().await.unwrap().revision;
        client.put("c", "1").await.unwrap();
        // With previous values, a revision is larger than a single reply.
        let mut watch = client.watch(Keys::all()).from(first).with_previous().await.unwrap();
        for (revision, count) in [(first, 2), (second, 2), (second.next(), 1)] {
            let changes = watch.next().await.unwrap();
            assert_eq!((changes.revision, changes.events.len()), (revision, count));
        }
    });
}

#[test]
fn a_watch_ends_at_compacted_history() {
    with_server(&[], async |address| {
        let relay = Relay::to(&address).await;
        let client = connect(relay.address()).await;
        let direct = connect(&address).await;
        let first = direct.put("a", "1").await.unwrap();
        let mut watch = client.watch("a").from(first).await.unwrap();
        watch.next().await.unwrap();
        let mut last = first;
        for value in 0..5 {
            last = direct.put("b", value.to_string()).await.unwrap();
        }
        direct.compact(last).await.unwrap();
        let old = direct.watch("a").from(first).await;
        let error = match old {
            Ok(mut watch) => watch.next().await.unwrap_err(),
            Err(error) => error,
        };
        assert!(matches!(error, Error::Compacted { oldest } if oldest == last), "{error:?}");
        // The first watch has not received the later revisions.
        relay.cut();
        let error = watch.next().await.unwrap_err();
        assert!(matches!(error, Error::Compacted { oldest } if oldest == last), "{error:?}");
        assert!(watch.next().await.is_err());
    });
}

#[test]
fn progress_is_reported_on_request() {
    with_server(&[], async |address| {
        let client = connect(&address).await;
        let mut watch = client.watch("a").with_progress().await.unwrap();
        let last = client.put("b", "1").await.unwrap();
        let mut reported = Revision(0);
        while reported < last {
            watch.ask_progress();
            let changes = watch.next().await.unwrap();
            assert!(changes.events.is_empty() && changes.revision >= reported, "{changes:?}");
            reported = changes.revision;
        }
        assert_eq!(watch.position(), last.next());
    });
}
