//! When batches and raft snapshots are written, and what remains of the log.

use std::{
    path::Path,
    pin::pin,
    sync::{
        Arc,
        atomic::{AtomicU32, Ordering},
    },
};

use consensus::{Message, MessageKind};
use node::{
    Caller, Config,
    stepping::{ManualClock, Part, Stepped},
};
use proto::etcdserverpb::{CompactionRequest, HashKvRequest, MemberAddRequest, PutRequest, SnapshotRequest};
use telemetry::log::Level;
use vfs::{CrashPlan, Disk, Fault, SimDisk};

use crate::stepping::{FakePeers, World, answer, config, poll};

/// Snapshots must be at the same indexes as in other releases, however long the database takes to write a batch.
#[test]
fn raft_snapshots_are_made_at_fixed_indexes() {
    const COUNT: u64 = 10;
    let disk = SimDisk::new();
    let config = Config { snapshot_count: COUNT, ..config() };
    let mut world = World::with(config, FakePeers::default(), disk.clone());
    world.lead();
    let port = world.member.handle().port();
    let others: Vec<Part> = Part::ALL.into_iter().filter(|part| *part != Part::Backend).collect();
    for number in 0..4 * COUNT {
        let put = PutRequest { key: format!("{number}").into(), ..PutRequest::default() };
        let mut call = pin!(port.put(Caller::default(), put));
        assert!(poll(&port, &mut call).is_none());
        world.settle_parts(&others, &mut answer);
        assert!(poll(&port, &mut call).is_some_and(|answer| answer.is_ok()));
    }
    for _ in 0..2 {
        world.settle();
        world.wait(1_000);
    }
    let names = disk.list(Path::new("/data/member/snap")).unwrap();
    let index = |name: &str| u64::from_str_radix(name.strip_suffix(".snap")?.split_once('-')?.1, 16).ok();
    let mut made: Vec<u64> = names.iter().filter_map(|entry| index(&entry.name)).collect();
    made.sort_unstable();
    assert!(made.len() == 4, "{made:?}");
    assert!(made.iter().zip(1..).all(|(index, number)| *index == number * (COUNT + 1)), "{made:?}");
}

/// A client that keeps few writes in flight is slowed down by etcd, and never refused.
#[test]
fn writes_wait_for_a_slow_backend_within_the_limit_of_their_queue() {
    let config = Config { unflushed_bytes_max: 25_000, log_queue_bytes_max: 15_000, ..config() };
    let mut world = World::with(config, FakePeers::default(), SimDisk::new());
    world.lead();
    let port = world.member.handle().port();
    let others: Vec<Part> = Part::ALL.into_iter().filter(|part| *part != Part::Backend).collect();
    let mut waiting = Vec::new();
    let mut answers = Vec::new();
    for _ in 0..6 {
        let put = PutRequest { key: "k".into(), value: vec![b'v'; 10_000].into(), ..PutRequest::default() };
        let mut call = Box::pin(port.put(Caller::default(), put));
        assert!(poll(&port, &mut call.as_mut()).is_none());
        world.settle_parts(&others, &mut answer);
        let answered = poll(&port, &mut call.as_mut()).map(|answer| answer.map(drop));
        waiting.extend(answered.is_none().then_some(call));
        answers.push(answered);
    }
    let done = || Some(Ok(()));
    assert_eq!(answers, [done(), done(), done(), None, None, Some(Err(node::Error::TooManyRequests))]);
    // The clock stands still, so no timer starts the batch.
    world.settle();
    assert!(
        waiting.iter_mut().all(|call| poll(&port, &mut call.as_mut()).is_some_and(|answer| answer.is_ok()))
    );
}

/// Creating a file can take seconds on a busy file system.
#[test]
fn writes_continue_while_a_snap_file_is_written_and_a_stop_finishes_it() {
    let disk = SimDisk::new();
    let config = Config { snapshot_count: 10, ..config() };
    let mut world = World::with(config, FakePeers::default(), disk.clone());
    world.lead();
    let port = world.member.handle().port();
    let others: Vec<Part> = Part::ALL.into_iter().filter(|part| *part != Part::Segments).collect();
    for _ in 0..15 {
        let put = PutRequest { key: "k".into(), ..PutRequest::default() };
        let mut call = pin!(port.put(Caller::default(), put));
        assert!(poll(&port, &mut call).is_none());
        world.settle_parts(&others, &mut answer);
        assert!(poll(&port, &mut call).is_some_and(|answer| answer.is_ok()));
    }
    let snaps = || wal::snap::list(&disk, Path::new("/data/member/snap")).unwrap();
    assert_eq!(snaps(), []);
    world.member.stop();
    for _ in 0..100 {
        world.settle_parts(&others, &mut answer);
        world.wait(100);
    }
    assert_eq!(world.member.ended(), Some(&Ok(())));
    drop(world);
    let options = wal::WalOptions::default();
    let (log, _) = wal::Wal::open(Arc::new(disk.clone()), Path::new("/data/member/wal"), options).unwrap();
    assert_eq!((log.snapshot_index(), snaps()[0].index), (11, 11));
}

/// Puts values of this size, while the clock stands still, so that no timer fires.
fn put_at_once(world: &mut World, count: usize, bytes: usize) {
    let port = world.member.handle().port();
    for _ in 0..count {
        let request =
            PutRequest { key: "k".into(), value: vec![b'v'; bytes].into(), ..PutRequest::default() };
        let mut call = pin!(port.put(Caller::default(), request));
        assert_eq!(poll(&port, &mut call), None);
        world.settle();
        poll(&port, &mut call).unwrap().unwrap();
    }
}

#[test]
fn large_values_are_committed_before_the_interval_ends() {
    for (backend_batch_limit, is_committed) in [(10_000, true), (100_000, false)] {
        let disk = SimDisk::new();
        let config = Config { backend_batch_limit, ..config() };
        let mut world = World::with(config, FakePeers::default(), disk.clone());
        world.lead();
        let has_grown = || disk.contents(Path::new("/data/member/snap/db")).unwrap().len() > 1 << 20;
        put_at_once(&mut world, 3, 600 << 10);
        assert!(!has_grown());
        put_at_once(&mut world, 1, 600 << 10);
        assert_eq!(has_grown(), is_committed, "with a limit of {backend_batch_limit}");
    }
}

/// Makes puts at an interval, and returns the times of the commits in the first three seconds. The core only gets the
/// turns that it asks for.
fn commit_times(quota_bytes: Option<u64>, puts: u64, interval_ms: u64) -> Vec<u64> {
    let disk = SimDisk::new();
    let config = Config { backend_batch_age: Config::BATCH_AGE, quota_bytes, ..config() };
    let mut world = World::with(config, FakePeers::default(), disk.clone());
    world.lead();
    // The entries of the election get their own commit.
    for _ in 0..100 {
        world.wait(50);
        world.settle();
    }
    let database = || disk.contents(Path::new("/data/member/snap/db")).unwrap();
    let commits = |&ms: &u64| {
        let before = database();
        if world.member.next_wake().unwrap() <= world.time.now() {
            world.settle();
        }
        if ms % interval_ms == 0 && ms / interval_ms < puts {
            put_at_once(&mut world, 1, 1);
        }
        world.wait(10);
        database() != before
    };
    (0..3000).step_by(10).filter(commits).collect()
}

#[test]
fn the_database_has_every_write_when_writes_have_paused() {
    assert_eq!(commit_times(None, 3, 500), [100, 600, 1100]);
    assert_eq!(commit_times(None, 20, 20), [380 + 100]);
}

/// Each batch is sealed after 800 ms, and waits for the next append instead of syncing the log itself.
#[test]
fn the_database_is_at_most_a_second_old_while_writes_go_on() {
    assert_eq!(commit_times(None, 100, 90), [810, 1620, 2430]);
}

/// The quota is compared with the size of the file, so late commits would let more writes through.
#[test]
fn commits_are_not_postponed_near_the_quota() {
    assert_eq!(commit_times(Some(8 << 20), 6, 60), [120, 240, 390]);
}

#[test]
fn a_call_that_needs_the_database_ends_the_wait_of_a_batch() {
    for (puts, pause) in [(2, 0), (25, 20)] {
        let mut world = World::new();
        world.lead();
        for _ in 0..puts {
            world.wait(20);
            put_at_once(&mut world, 1, 1);
        }
        world.wait(pause);
        world.settle();
        let port = world.member.handle().port();
        let mut call = pin!(port.snapshot(Caller::default(), SnapshotRequest {}));
        assert!(poll(&port, &mut call).is_none());
        world.settle();
        assert!(poll(&port, &mut call).is_some_and(|answer| answer.is_ok()), "after {puts} puts");
    }
}

#[test]
fn only_its_own_worker_syncs_the_side_file() {
    for (stalled, is_protected) in [(Part::Side, false), (Part::Segments, true)] {
        let disk = SimDisk::new();
        let mut world = World::on(disk.clone(), 0);
        world.lead();
        world.settle();
        put_at_once(&mut world, 1, 1);
        let others: Vec<Part> = Part::ALL.into_iter().filter(|part| *part != stalled).collect();
        for _ in 0..15 {
            world.wait(100);
            world.settle_parts(&others, &mut answer);
        }
        let dir = Path::new("/data/member/wal");
        let side = Path::new("/data/member/mainstay/wal");
        let found = wal::read(&disk.crash(CrashPlan::LoseUnsynced), dir, Some(side)).unwrap();
        assert_eq!(found.report.unprotected == 0, is_protected, "{stalled:?}");
    }
}

#[test]
fn a_side_file_that_cannot_be_written_is_reported_once() {
    let warnings = Arc::new(AtomicU32::new(0));
    let counted = Arc::clone(&warnings);
    let sink: telemetry::scope::Sink = Arc::new(move |line| {
        counted.fetch_add(u32::from(line.contains("side file")), Ordering::Relaxed);
    });
    telemetry::scope::within(Some(telemetry::scope::Scope::new(Some((Level::Warn, sink)))), || {
        let disk = SimDisk::new();
        let mut world = World::on(disk.clone(), 0);
        world.lead();
        world.settle();
        assert_eq!(warnings.load(Ordering::Relaxed), 0);
        // The third I/O is the write of the side file, after the write and the sync of the log.
        disk.fail_at(disk.io_count() + 2, Fault::Eio);
        for _ in 0..20 {
            put_at_once(&mut world, 1, 1);
            world.wait(100);
        }
    });
    assert_eq!(warnings.load(Ordering::Relaxed), 1);
}

/// New writes would wait behind all of the compaction's deletes, which can take minutes if their pages are
/// not in memory.
#[test]
fn a_compaction_waits_for_a_slow_backend() {
    const ROWS: usize = 2500;
    telemetry::scope::within(Some(telemetry::scope::Scope::new(None)), || {
        let deleted = || telemetry::metrics().debugging_mvcc_db_compaction_keys_total.value();
        let mut world = World::new();
        world.lead();
        put_at_once(&mut world, ROWS + 1, 1);
        let port = world.member.handle().port();
        let request = CompactionRequest { revision: ROWS as i64 + 2, physical: true };
        let mut call = pin!(port.compact(Caller::default(), request));
        let others: Vec<Part> = Part::ALL.into_iter().filter(|part| *part != Part::Backend).collect();
        for (parts, rows, is_done) in [(&others[..], 1000, false), (&Part::ALL[..], ROWS as u64, true)] {
            assert!(poll(&port, &mut call).is_none());
            for _ in 0..100 {
                world.settle_parts(parts, &mut answer);
                world.wait(10);
            }
            assert_eq!(deleted(), rows);
            assert_eq!(poll(&port, &mut call).is_some_and(|answer| answer.is_ok()), is_done);
        }
    });
}

#[test]
fn a_compaction_hashes_only_a_small_database() {
    for (compaction_hash_bytes_max, is_hashed) in [(1 << 20, true), (1 << 10, false)] {
        let config = Config { compaction_hash_bytes_max, ..config() };
        let mut world = World::with(config, FakePeers::default(), SimDisk::new());
        world.lead();
        put_at_once(&mut world, 20, 1 << 10);
        let port = world.member.handle().port();
        let mut compaction =
            pin!(port.compact(Caller::default(), CompactionRequest { revision: 10, physical: true }));
        assert!(poll(&port, &mut compaction).is_none());
        for _ in 0..100 {
            world.settle();
            world.wait(10);
        }
        poll(&port, &mut compaction).unwrap().unwrap();
        let mut hash = pin!(port.hash_kv(Caller::default(), HashKvRequest { revision: 10 }));
        let answer = poll(&port, &mut hash).or_else(|| {
            world.settle();
            poll(&port, &mut hash)
        });
        // A stored hash begins at the compaction before, and a new one at this compaction.
        assert_eq!(answer.unwrap().unwrap().compact_revision < 10, is_hashed);
    }
}

#[test]
fn a_log_that_grows_fast_is_purged_without_the_timer() {
    let disk = SimDisk::new();
    let config = Config { segment_bytes: 8 << 10, snapshot_count: 10, wals_max: 5, ..config() };
    let mut world = World::with(config, FakePeers::default(), disk.clone());
    world.lead();
    put_at_once(&mut world, 200, 1 << 10);
    let files = disk.list(Path::new("/data/member/wal")).unwrap();
    let segments = files.iter().filter(|file| file.name.ends_with(".wal")).count();
    // 25 segments were written, fewer than two of them since the last snapshot.
    assert!((5..=7).contains(&segments), "{files:?}");
}

/// A leader that keeps 200 entries for the others in this cluster.
fn leader_of(initial_cluster: &str) -> World {
    let config =
        Config { initial_cluster: initial_cluster.into(), snapshot_catchup_entries: 200, ..config() };
    let mut world = World::with(config, FakePeers::default(), SimDisk::new());
    world.lead();
    world
}

/// Puts 150 values, and lets the backend commit them. Returns the number of entries in memory, or `None`
/// while the log's first entry is among them.
fn kept_after_a_batch(world: &mut World) -> Option<usize> {
    put_at_once(world, 150, 1);
    world.wait(150);
    world.settle();
    let entries = world.member.entries(1, u64::MAX);
    entries.first().is_none_or(|first| first.index > 1).then_some(entries.len())
}

const ALONE: &str = "a=http://a:2380";

/// While the log still has its first entry, a new member can catch up without a raft snapshot, as in etcd.
#[test]
fn no_entries_that_nobody_lacks_are_kept_once_the_first_is_gone() {
    let kept = |mut world| [(); 3].map(|()| kept_after_a_batch(&mut world));
    assert_eq!(
        kept(leader_of(&config().initial_cluster)),
        [None, Some(200), Some(0)],
        "all members have them"
    );
    // Entries are dropped in groups of 101.
    assert_eq!(kept(leader_of(ALONE)), [None, Some(200), Some(150 - 101)]);
}

#[test]
fn a_new_member_gets_the_entries_that_were_dropped_before_the_backend_had_them() {
    let mut world = leader_of(ALONE);
    assert_eq!([(); 2].map(|()| kept_after_a_batch(&mut world)), [None, Some(200)]);
    let stored = world.member.figures().unwrap().applied;
    put_at_once(&mut world, 150, 1);
    let first_kept = world.member.entries(1, u64::MAX)[0].index;
    assert!(first_kept > stored + 100, "the log begins at {first_kept}, the backend ends at {stored}");

    let port = world.member.handle().port();
    let learner = MemberAddRequest { peer_ur_ls: vec!["http://b:2380".into()], is_learner: true };
    let mut add = pin!(port.member_add(Caller::default(), learner));
    assert!(poll(&port, &mut add).is_none());
    let mut databases = Vec::new();
    let mut empty_member = |message: &Message| match message.kind {
        MessageKind::Append => {
            answer(message).map(|end| Message { index: message.index, reject: true, ..end })
        }
        MessageKind::Snapshot => {
            databases.push(message.snapshot.as_ref().unwrap().meta.index);
            None
        }
        _ => answer(message),
    };
    world.settle_with(&mut empty_member);
    world.wait(100);
    world.settle_with(&mut empty_member);
    poll(&port, &mut add).unwrap().unwrap();
    assert_eq!(databases, [world.member.figures().unwrap().applied]);
}

/// A directory entry whose sync has failed stays visible, but no later sync makes it durable.
#[test]
fn a_failed_sync_of_the_first_start_does_not_cost_the_next_its_log() {
    let mut failed = 0;
    for call in 0..100 {
        let disk = SimDisk::new();
        disk.fail_at(call, Fault::SyncFails);
        let peers = Box::new(FakePeers::default());
        if Stepped::start(config(), Arc::new(disk.clone()), ManualClock::default(), |_| Ok(peers)).is_ok() {
            continue;
        }
        failed += 1;
        let disk = disk.kill();
        let mut world = World::on(disk.clone(), 1);
        world.lead();
        let term = world.member.figures().unwrap().term;
        let disk = disk.crash(CrashPlan::LoseUnsynced);
        drop(world);
        assert_eq!(World::on(disk, 2).member.figures().unwrap().term, term, "call {call}");
    }
    assert!(failed > 10, "{failed}");
}

/// The commit index in the log, and the index of its last entry.
fn logged(disk: &SimDisk) -> (u64, u64) {
    let log = wal::read(disk, Path::new("/data/member/wal"), None).unwrap();
    (log.hard_state.commit, log.entries.last().unwrap().index)
}

/// Lets the time pass. The core only gets the turns that it asks for. Returns the number of I/O calls.
fn idle(world: &mut World, disk: &SimDisk, millis: u64) -> u64 {
    let before = disk.io_count();
    for _ in 0..millis / 10 {
        world.wait(10);
        if world.member.next_wake().unwrap() <= world.time.now() {
            world.settle();
        }
    }
    disk.io_count() - before
}

/// No batch makes the commit index durable for five seconds.
fn rare_batches() -> Config {
    let interval = std::time::Duration::from_secs(5);
    Config { backend_batch_interval: interval, backend_batch_age: interval, ..config() }
}

#[test]
fn a_quiet_leader_writes_its_commit_index_once() {
    let disk = SimDisk::new();
    let mut world = World::with(rare_batches(), FakePeers::default(), disk.clone());
    world.lead();
    idle(&mut world, &disk, 11_030);
    put_at_once(&mut world, 1, 1);
    let (commit, last) = logged(&disk);
    assert_eq!(commit + 1, last);
    assert_eq!(idle(&mut world, &disk, 90), 0);
    assert_eq!(idle(&mut world, &disk, 10), 1, "one write, and no sync");
    assert_eq!(logged(&disk), (last, last));
    // The database gets the write, and the side file is synced.
    idle(&mut world, &disk, 11_000);
    assert_eq!(idle(&mut world, &disk, 5_000), 0);
}

#[test]
fn a_quiet_follower_writes_its_commit_index() {
    let disk = SimDisk::new();
    let mut world = World::with(rare_batches(), FakePeers::default(), disk.clone());
    let leader = world.follow(2);
    let (_, index) = logged(&disk);
    let from_leader = Message { from: leader, to: world.own(), term: 2, ..Message::default() };
    let entries = vec![types::raft::Entry { term: 2, index: index + 1, ..Default::default() }];
    let append = Message { kind: MessageKind::Append, index, log_term: 1, entries, ..from_leader.clone() };
    let heartbeat = Message { kind: MessageKind::Heartbeat, commit: index + 1, ..from_leader };
    for message in [append, heartbeat] {
        world.member.handle().peer_input(node::PeerInput::Messages(vec![message]));
        world.settle();
    }
    assert_eq!(logged(&disk), (index, index + 1));
    idle(&mut world, &disk, 100);
    assert_eq!(logged(&disk), (index + 1, index + 1));
}

/// Forces a new cluster after a kill that follows a put at once. Returns whether the put's entry is applied, and the
/// warnings of the start.
fn forced_after_a_put(initial_cluster: &str) -> (bool, String) {
    let disk = SimDisk::new();
    let config = Config { initial_cluster: initial_cluster.into(), ..config() };
    let mut world = World::with(config.clone(), FakePeers::default(), disk.clone());
    world.lead();
    put_at_once(&mut world, 1, 1);
    let revision = world.member.figures().unwrap().revision;
    let disk = disk.kill();
    drop(world);
    let warnings = Arc::new(std::sync::Mutex::new(String::new()));
    let written = Arc::clone(&warnings);
    let sink: telemetry::scope::Sink = Arc::new(move |line| written.lock().unwrap().push_str(line));
    let is_kept =
        telemetry::scope::within(Some(telemetry::scope::Scope::new(Some((Level::Warn, sink)))), || {
            let mut world =
                World::with(Config { force_new_cluster: true, ..config }, FakePeers::default(), disk);
            world.lead();
            world.member.figures().unwrap().revision == revision
        });
    (is_kept, warnings.lock().unwrap().clone())
}

#[test]
fn a_forced_start_keeps_the_whole_log() {
    for initial_cluster in [ALONE, &config().initial_cluster] {
        let (is_kept, warnings) = forced_after_a_put(initial_cluster);
        assert!(is_kept && !warnings.contains("dropped-entries"), "{warnings}");
    }
}
