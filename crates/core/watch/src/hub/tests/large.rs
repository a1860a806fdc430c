//! Revisions whose replies are built in parts.

use super::{
    backing::Backing,
    world::{Read, World, delete, events, on, over, put},
};
use crate::{Create, Limits};

const KEYS: [&str; 7] = ["a", "b", "c", "d", "e", "f", "g"];

/// A world with values of 1,000 bytes, in which deleting all keys creates a large revision.
fn filled(large_replies_bytes_max: usize) -> World {
    let limits = Limits { large_rows: 2, prev_bytes_max: 1, stream_bytes_max: 3_000, ..Limits::default() };
    let mut world = World::new(Limits { large_replies_bytes_max, ..limits });
    world.store.real = Some(Backing::new());
    KEYS.iter().for_each(|key| world.write(&[put(key, &key.repeat(1_000))]));
    world
}

fn with_prev() -> Create {
    Create { prev_kv: true, ..over("a", "z") }
}

#[test]
fn a_large_revision_is_read_in_parts_and_sent_as_one_reply() {
    let mut world = filled(1 << 20);
    let stream = world.open(1);
    let other = world.open(2);
    world.create(stream, with_prev());
    world.create(other, on("x"));
    world.write(&KEYS.map(delete));
    world.write(&[put("x", "")]);
    assert_eq!(events(&world.take(other, 9)[1]), "x@10", "other watchers do not wait");
    world.catch_up();
    while let Some(read) = &world.read {
        assert!(!matches!(read, Read::Rows(_, rows, _) if rows.len() > 1));
        world.finish_read();
    }
    let replies = world.drain(stream);
    assert_eq!(
        replies[1..].iter().map(events).collect::<Vec<_>>(),
        ["-a@9 -b@9 -c@9 -d@9 -e@9 -f@9 -g@9", "x@10"]
    );
    for (event, key) in replies[1].events.iter().zip(KEYS) {
        assert_eq!(event.prev_kv.as_ref().unwrap().value, key.repeat(1_000));
    }
}

#[test]
fn a_reply_without_memory_cancels_its_watchers_before_any_row_is_read() {
    let mut world = filled(5_000);
    let stream = world.open(1);
    let other = world.open(2);
    world.create(stream, with_prev());
    world.create(other, over("a", "z"));
    world.write(&KEYS.map(delete));
    world.catch_up();
    while let Some(read) = &world.read {
        assert!(matches!(read, Read::History(..)));
        world.finish_read();
    }
    let end = &world.drain(stream)[1];
    assert!(end.canceled && end.compact_revision == 10 && end.cancel_reason.contains("memory"), "{end:?}");
    assert_eq!(world.drain(other)[1].events.len(), KEYS.len());
}

#[test]
fn a_large_reply_takes_its_memory_until_it_is_sent() {
    let mut world = filled(10_000);
    let streams = [1, 2, 3].map(|number| world.open(number));
    world.create(streams[0], with_prev());
    world.write(&KEYS.map(delete));
    world.settle();
    world.create(streams[1], Create { start_revision: 9, ..with_prev() });
    assert!(world.drain(streams[1])[1].canceled);
    assert_eq!(world.drain(streams[0])[1].events.len(), KEYS.len());
    world.create(streams[2], Create { start_revision: 9, ..with_prev() });
    assert_eq!(world.drain(streams[2])[1].events.len(), KEYS.len());
}

#[test]
fn a_share_of_memory_also_bounds_a_revision_with_few_changes() {
    for (share, is_canceled) in [(5_000, true), (10_000, false)] {
        let limits = Limits { fragment_bytes: 1, prev_bytes_max: 1, ..Limits::default() };
        let mut world = World::new(limits.with_large_replies(share));
        world.store.real = Some(Backing::new());
        KEYS.iter().for_each(|key| world.write(&[put(key, &key.repeat(1_000))]));
        let stream = world.open(1);
        world.create(stream, with_prev());
        world.write(&KEYS.map(delete));
        let reply = &world.drain(stream)[1];
        assert_eq!((reply.canceled, reply.events.is_empty()), (is_canceled, is_canceled));
    }
}
