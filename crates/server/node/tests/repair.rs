//! A member with damaged files gets the lost data from the others, and then has the same content as before.
//! Damage that cannot be repaired is refused. The normal run takes a sample; `MAINSTAY_EXHAUSTIVE=1` damages
//! hundreds of positions.

use std::{
    collections::BTreeMap,
    env,
    path::{Path, PathBuf},
    sync::Arc,
};

use node::Config;
use proto::etcdserverpb::RangeRequest;
use vfs::{CrashPlan, SimDisk};

use crate::donors::Givers;
use crate::members::{Network, TestMember, leader, member_config, start_cluster_with, wait_for};
use crate::support::{compact, put, range};

const NAMES: [&str; 3] = ["a", "b", "c"];
const SECTOR: usize = 512;

/// Three members, one of which is stopped, and the data that all must have in the end.
struct Hurt {
    network: Network,
    members: Vec<TestMember>,
    victim: TestMember,
    pairs: BTreeMap<String, String>,
}

impl Hurt {
    /// With `snapshots`, the log no longer begins at its first entry. With `behind`, the other members continued while
    /// the victim was stopped.
    fn new(snapshots: bool, behind: bool) -> Hurt {
        let network = Network::default();
        let settings = |name: &str| Config {
            snapshot_count: if snapshots { 40 } else { 10_000 },
            snapshot_catchup_entries: 20,
            ..member_config(name, &NAMES)
        };
        let mut members = start_cluster_with(&network, &NAMES, settings);
        let mut pairs = BTreeMap::new();
        write(&members[leader(&members)], &mut pairs, 0..150);
        let follower = (leader(&members) + 1) % members.len();
        let mut victim = members.remove(follower);
        caught_up(&victim, &pairs);
        victim.stop(&network);
        let rest = leader(&members);
        let more = if behind { 150..200 } else { 150..153 };
        write(&members[rest], &mut pairs, more);
        compact(&members[rest].port, 100, true).unwrap();
        let others = members.iter().map(|member| (member.running().handle(), member.disk.clone())).collect();
        victim.config.donors = Some(Arc::new(Givers::new(others)));
        Hurt { network, members, victim, pairs }
    }

    fn file(&self, name: &str) -> PathBuf {
        let found =
            self.victim.disk.files().into_iter().filter(|path| path.to_string_lossy().ends_with(name));
        found.max().expect("the file is there")
    }

    /// Damages the victim's disk and tries to start the victim. If it starts, it must get every pair, and is stopped
    /// again. If it does not start, the damage is undone and the error is returned. After a successful start, the disk
    /// is not reset, because the victim's log would then lack the newest entries.
    fn start_damaged(&mut self, damage: impl Fn(&SimDisk)) -> Result<(), String> {
        let sound = self.victim.disk.crash(CrashPlan::KeepUnsynced);
        damage(&self.victim.disk);
        let others =
            self.members.iter().map(|member| (member.running().handle(), member.disk.clone())).collect();
        let givers = Givers::new(others);
        givers.give_to(&self.victim.disk);
        self.victim.config.donors = Some(Arc::new(givers.clone()));
        if let Err(error) = self.victim.try_start(&self.network) {
            self.victim.disk = sound;
            return Err(error.to_string());
        }
        if !self.victim.running().wait_published(crate::members::TIMEOUT) {
            return Err(self.victim.running.take().unwrap().stop().unwrap_err());
        }
        caught_up(&self.victim, &self.pairs);
        if let Some(kin) = givers.asked_by() {
            assert_eq!(kin.member, self.victim.id);
            assert_eq!(kin.urls.len(), 2, "{kin:?}");
        }
        self.victim.stop(&self.network);
        Ok(())
    }

    /// Grows the other members' logs and databases.
    fn go_on(&mut self) {
        let rest = leader(&self.members);
        write(&self.members[rest], &mut self.pairs, 300..303);
    }
}

fn write(member: &TestMember, pairs: &mut BTreeMap<String, String>, numbers: std::ops::Range<usize>) {
    for n in numbers {
        let key = format!("key-{:02}", n % 70);
        let value = format!("{n}-").repeat(60);
        put(&member.port, &key, &value).unwrap();
        pairs.insert(key, value);
    }
}

fn held(member: &TestMember) -> BTreeMap<String, String> {
    let all = RangeRequest {
        key: vec![0].into(),
        range_end: vec![0].into(),
        serializable: true,
        ..Default::default()
    };
    let text = |bytes: &[u8]| String::from_utf8_lossy(bytes).into_owned();
    let reply = range(&member.port, all).unwrap();
    reply.kvs.iter().map(|kv| (text(&kv.key), text(&kv.value))).collect()
}

fn caught_up(member: &TestMember, pairs: &BTreeMap<String, String>) {
    wait_for("all pairs", || (held(member) == *pairs).then_some(()));
}

/// Positions spread over `count` items.
fn sampled(count: usize) -> impl Iterator<Item = usize> {
    let wanted = if env::var_os("MAINSTAY_EXHAUSTIVE").is_some() { 400 } else { 12 };
    (0..wanted).map(move |n| count * n / wanted)
}

fn used(disk: &SimDisk, path: &Path) -> usize {
    let bytes = disk.contents(path).unwrap();
    bytes.iter().rposition(|byte| *byte != 0).unwrap() + 1
}

#[test]
fn a_damaged_database_is_replaced_and_the_log_goes_on_from_it() {
    let clear = [(false, false, false), (true, true, false), (true, false, false), (false, true, false)];
    for (snapshots, behind, encrypts) in clear.into_iter().chain([(true, true, true)]) {
        crate::support::encrypt(encrypts);
        let mut hurt = Hurt::new(snapshots, behind);
        let db = hurt.file("snap/db");
        let len = used(&hurt.victim.disk, &db);
        for index in sampled(len) {
            hurt.go_on();
            let bit = index as u64 * 8 + index as u64 % 8;
            let healed = hurt.start_damaged(|disk| disk.flip_bit(&db, bit).unwrap());
            assert_eq!(healed, Ok(()), "bit {bit}");
        }
        for index in sampled(len / SECTOR) {
            let sector = index * SECTOR..(index + 1) * SECTOR;
            let zero = |disk: &SimDisk| disk.damage(&db, |bytes| bytes[sector.clone()].fill(0)).unwrap();
            assert_eq!(hurt.start_damaged(zero), Ok(()), "sector {index}");
        }
        for index in sampled(len / SECTOR).step_by(3) {
            let unreadable = |disk: &SimDisk| disk.break_sector(&db, (index * SECTOR) as u64).unwrap();
            assert_eq!(hurt.start_damaged(unreadable), Ok(()), "sector {index}, which cannot be read");
        }
        let gone = |disk: &SimDisk| vfs::Disk::remove_file(disk, &db).unwrap();
        assert_eq!(hurt.start_damaged(gone), Ok(()));
        let empty = |disk: &SimDisk| disk.truncate(&db, 0).unwrap();
        assert_eq!(hurt.start_damaged(empty), Ok(()));
        let other = |disk: &SimDisk| disk.damage(&db, |bytes| bytes.fill(0xa5)).unwrap();
        assert_eq!(hurt.start_damaged(other), Ok(()));
    }
}

#[test]
fn a_damaged_log_is_mended_to_the_byte() {
    for (snapshots, behind, encrypts) in [(false, false, false), (true, true, false), (true, true, true)] {
        crate::support::encrypt(encrypts);
        let mut hurt = Hurt::new(snapshots, behind);
        let log = hurt.file(".wal");
        let len = used(&hurt.victim.disk, &log);
        for index in sampled(len) {
            let bit = index as u64 * 8 + index as u64 % 8;
            let healed = hurt.start_damaged(|disk| disk.flip_bit(&log, bit).unwrap());
            assert_eq!(healed, Ok(()), "bit {bit}");
        }
        for index in sampled(len / SECTOR) {
            let sector = index * SECTOR..(index + 1) * SECTOR;
            let zero = |disk: &SimDisk| disk.damage(&log, |bytes| bytes[sector.clone()].fill(0)).unwrap();
            assert_eq!(hurt.start_damaged(zero), Ok(()), "sector {index}");
            let unreadable = |disk: &SimDisk| disk.break_sector(&log, (index * SECTOR) as u64).unwrap();
            assert_eq!(hurt.start_damaged(unreadable), Ok(()), "sector {index}, which cannot be read");
            let one = index;
            let other = len / SECTOR - 1 - index;
            let swap = |disk: &SimDisk| {
                let change = |bytes: &mut Vec<u8>| {
                    for at in 0..SECTOR {
                        bytes.swap(one * SECTOR + at, other * SECTOR + at);
                    }
                };
                disk.damage(&log, change).unwrap();
            };
            assert_eq!(hurt.start_damaged(swap), Ok(()), "sectors {one} and {other}");
        }
    }
}

#[test]
fn damaged_length_words_of_the_log_are_restored() {
    let mut hurt = Hurt::new(false, true);
    let dir = hurt.file(".wal").parent().unwrap().to_owned();
    let log = hurt.file(".wal");
    let mut offsets = Vec::new();
    wal::scan(&hurt.victim.disk, &dir, None, |located| offsets.push(located.offset)).unwrap();
    for index in sampled(offsets.len()) {
        for bit in [0, 9, 17, 35, 58, 63] {
            let flip = |disk: &SimDisk| disk.flip_bit(&log, offsets[index] * 8 + bit).unwrap();
            assert_eq!(hurt.start_damaged(flip), Ok(()), "bit {bit} of record {index}");
        }
    }
}

#[test]
fn log_and_database_at_once() {
    let mut hurt = Hurt::new(true, true);
    let log = hurt.file(".wal");
    let db = hurt.file("snap/db");
    let log_len = used(&hurt.victim.disk, &log);
    let db_len = used(&hurt.victim.disk, &db);
    let healed = hurt.start_damaged(|disk| {
        disk.flip_bit(&log, log_len as u64 * 4).unwrap();
        disk.flip_bit(&db, db_len as u64 * 4).unwrap();
    });
    assert_eq!(healed, Ok(()));
}

#[test]
fn a_lost_tail_of_the_log_without_its_names_is_refused() {
    let mut hurt = Hurt::new(false, false);
    let log = hurt.file(".wal");
    let rows = hurt.file(".wal.rows");
    let len = used(&hurt.victim.disk, &log);
    let refused = hurt.start_damaged(|disk| {
        disk.damage(&log, |bytes| bytes[len / 2..len / 2 + 9].fill(0xff)).unwrap();
        vfs::Disk::remove_file(disk, &rows).unwrap();
    });
    let error = refused.unwrap_err();
    assert!(
        error.contains("WAL damaged") && error.contains("no side file lists the missing part"),
        "{error}"
    );
}
