use proptest::prelude::*;

use super::*;

fn reply(revision: i64) -> wire::WatchResponse {
    wire::WatchResponse { header: Some(wire::Header { revision }), ..Default::default() }
}

/// A reply with events, given by revision and key.
fn events(revision: i64, fragment: bool, events: &[(i64, &str)]) -> wire::WatchResponse {
    let event = |(revision, key): &(i64, &str)| {
        let kv = wire::KeyValue {
            key: format!("ns/{key}").into(),
            mod_revision: *revision,
            create_revision: *revision,
            version: 1,
            ..Default::default()
        };
        wire::Event { kind: 0, kv: Some(kv), prev_kv: None }
    };
    wire::WatchResponse { fragment, events: events.iter().map(event).collect(), ..reply(revision) }
}

/// All changes that the caller would get now, such as `2:ab 3:c`.
fn delivered(follow: &mut Follow) -> String {
    let mut delivered = Vec::new();
    while let Some(changes) = follow.take() {
        let keys: String = changes.events.iter().map(|event| event.key().to_string()).collect();
        delivered.push(format!("{}:{keys}", changes.revision));
    }
    delivered.join(" ")
}

#[test]
fn fragments_are_combined_into_complete_revisions() {
    let mut follow = Follow::new(Revision(2), false, 3);
    follow.hear(wire::WatchResponse { created: true, ..reply(9) }, false);
    follow.hear(events(4, true, &[(2, "a"), (2, "b"), (3, "c")]), false);
    assert_eq!(delivered(&mut follow), "2:ab");
    assert_eq!(follow.next(), Revision(3));
    follow.hear(events(4, true, &[(3, "d")]), false);
    assert_eq!(delivered(&mut follow), "");
    follow.hear(events(4, false, &[(3, "e"), (4, "f")]), false);
    // A new watch that starts at this position misses nothing.
    assert_eq!((follow.position(), follow.next()), (Revision(3), Revision(5)));
    assert_eq!(delivered(&mut follow), "3:cde 4:f");
    assert_eq!(follow.position(), Revision(5));
}

#[test]
fn a_revision_is_reported_once_after_a_broken_stream() {
    let mut follow = Follow::new(Revision(2), false, 3);
    follow.hear(events(3, true, &[(2, "a"), (3, "b")]), false);
    follow.reopened();
    assert_eq!(follow.next(), Revision(3));
    follow.hear(events(3, false, &[(3, "b"), (3, "c")]), false);
    assert_eq!(delivered(&mut follow), "2:a 3:bc");
}

#[test]
fn a_watch_without_a_start_continues_from_its_creation() {
    let mut follow = Follow::new(Revision(0), true, 0);
    follow.hear(wire::WatchResponse { created: true, ..reply(7) }, false);
    assert_eq!(follow.next(), Revision(8));
    // Progress moves the watch forward, and is reported if requested.
    follow.hear(reply(12), false);
    assert_eq!((follow.next(), delivered(&mut follow)), (Revision(13), "12:".to_owned()));
    follow.hear(reply(11), false);
    assert_eq!((follow.next(), delivered(&mut follow)), (Revision(13), String::new()));
}

#[test]
fn premature_progress_loses_nothing() {
    let mut follow = Follow::new(Revision(2), true, 3);
    follow.hear(reply(5), false);
    follow.hear(events(5, false, &[(4, "a"), (5, "b")]), false);
    assert_eq!((delivered(&mut follow), follow.next()), ("5: 4:a 5:b".to_owned(), Revision(6)));
    follow.hear(events(5, false, &[(5, "b")]), false);
    assert_eq!(delivered(&mut follow), "");
}

#[test]
fn only_revisions_that_the_store_has_reached_are_expected_of_it() {
    let created = |revision| wire::WatchResponse { created: true, ..reply(revision) };
    let mut follow = Follow::new(Revision(100), false, 3);
    follow.hear(created(7), false);
    assert_eq!(follow.known().revision, Revision(7));
    assert!(!follow.known().needs_check(Revision(7), true) && follow.known().needs_check(Revision(6), true));
    // A member that lags changes nothing.
    follow.hear(created(3), false);
    assert_eq!(follow.known().revision, Revision(7));

    follow.hear(events(101, true, &[(100, "a"), (100, "b"), (101, "c")]), false);
    let Known { revision: Revision(100), sample: Some((key, Some(_))) } = follow.known() else {
        panic!("{follow:?}")
    };
    assert_eq!(*key, "b");
    assert!(
        follow.known().needs_check(Revision(200), true) && !follow.known().needs_check(Revision(200), false)
    );
}

#[test]
fn only_some_ends_are_final() {
    let ended = |compact_revision, reason: &str| {
        let reply = wire::WatchResponse {
            canceled: true,
            compact_revision,
            cancel_reason: reason.to_owned(),
            ..reply(0)
        };
        Follow::new(Revision(1), false, 0).hear(reply, true)
    };
    assert!(matches!(ended(5, ""), Heard::Over(Error::Compacted { oldest: Revision(5) })));
    assert!(matches!(ended(0, "etcdserver: no leader"), Heard::Reopen { log_in: false }));
    assert!(matches!(
        ended(0, "rpc error: code = Unauthenticated desc = etcdserver: invalid auth token"),
        Heard::Reopen { log_in: true }
    ));
    assert!(matches!(ended(0, "etcdserver: permission denied"), Heard::Over(Error::PermissionDenied)));
}

proptest! {
    /// A server sends all revisions from the requested one on, split into replies of any size. Streams can
    /// break at any time.
    #[test]
    fn each_revision_arrives_once_and_complete(
        sizes in prop::collection::vec(1_usize..5, 1..30),
        streams in prop::collection::vec(prop::collection::vec((1_usize..6, any::<bool>()), 0..8), 0..8),
    ) {
        let all: Vec<(i64, String)> = (2..)
            .zip(&sizes)
            .flat_map(|(revision, size)| (0..*size).map(move |key| (revision, format!("{revision}.{key} "))))
            .collect();
        let last = 1 + sizes.len() as i64;
        let mut follow = Follow::new(Revision(2), false, 3);
        let mut seen = Vec::new();
        // The last stream does not break.
        for replies in streams.into_iter().chain([vec![(1, true); all.len()]]) {
            follow.reopened();
            let from = follow.next().0;
            let mut rest = all.iter().filter(|(revision, _)| *revision >= from).peekable();
            let mut sent = Vec::new();
            for (count, fragment) in replies {
                sent.extend(rest.by_ref().take(count).map(|(revision, key)| (*revision, key.as_str())));
                let Some((now, _)) = sent.last() else { break };
                // A reply may only end within a revision if it is a fragment.
                let within = rest.peek().is_some_and(|(next, _)| next == now);
                follow.hear(events(last, within || (fragment && rest.peek().is_some()), &sent), false);
                sent.clear();
                seen.push(delivered(&mut follow));
            }
        }
        let seen: Vec<String> = seen.join(" ").split_whitespace().map(str::to_owned).collect();
        let expected: Vec<String> = (2..=last)
            .map(|revision| {
                let keys = all.iter().filter(|(of, _)| *of == revision).map(|(_, key)| key.as_str());
                format!("{revision}:{}", keys.collect::<String>())
            })
            .collect();
        let expected: Vec<String> = expected.join(" ").split_whitespace().map(str::to_owned).collect();
        prop_assert_eq!(seen, expected);
    }
}

#[test]
fn progress_of_old_servers_is_not_trusted() {
    for (version, trusted) in [
        ("3.5.12", false),
        ("3.5.13", true),
        ("3.4.40", false),
        ("3.6.0-rc.1", true),
        ("3.7.1", true),
        ("", false),
    ] {
        assert_eq!(tells_progress(version), trusted, "{version}");
    }
}
