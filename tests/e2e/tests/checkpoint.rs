//! A restart from the checkpoint of the key index: what it reads, and what becomes of damage that it does not read.
#![cfg(target_os = "linux")]

use std::{fs, os::unix::fs::FileExt, path::PathBuf};

use e2e::{
    client::Client,
    cluster::Cluster,
    server::{Server, poll},
};
use proto::etcdserverpb::{CompactionRequest, DeleteRangeRequest, PutRequest, RangeRequest};

const KEYS: usize = 200;
const VALUE_BYTES: usize = 50_000;
const LOADED: &str = "loaded the checkpoint of the key index";

fn key(n: usize) -> String {
    format!("key-{n:04}")
}

fn value(n: usize) -> String {
    format!("value-{n:04}").repeat(VALUE_BYTES / 10)
}

/// The value, or `Err` if the member gives none.
fn get(client: &Client, n: usize) -> Result<Option<Vec<u8>>, ()> {
    let reply = client.call(RangeRequest { key: key(n).into(), serializable: true, ..Default::default() });
    Ok(reply.map_err(drop)?.kvs.first().map(|pair| pair.value.to_vec()))
}

/// A cluster in which every member has a checkpoint, and key 0 was deleted and compacted after its base.
fn filled(size: usize, flags: &[&str]) -> Cluster {
    let cluster = Cluster::start_with(size, flags, &[("MAINSTAY_TEST_CHECKPOINT_BYTES", "1000000".into())]);
    let client = cluster.members[cluster.leader().0].client();
    for n in 0..KEYS {
        client.ok(PutRequest { key: key(n).into(), value: value(n).into(), ..Default::default() });
    }
    client.ok(DeleteRangeRequest { key: key(0).into(), ..Default::default() });
    let put = client.ok(PutRequest { key: "last".into(), ..Default::default() });
    client.ok(CompactionRequest { revision: put.header.unwrap().revision, physical: true });
    // A compaction runs only when the checkpoint has reached its revision.
    assert!(cluster.members.iter().all(|member| member.logs("finished scheduled compaction")));
    cluster
}

fn checkpoints(member: &Server) -> Vec<PathBuf> {
    let files = fs::read_dir(member.data().join("member/mainstay")).unwrap().map(|entry| entry.unwrap());
    files
        .filter(|file| file.file_name().to_string_lossy().starts_with("index-"))
        .map(|file| file.path())
        .collect()
}

/// Kills a follower, and changes a byte in the middle of one of its values. Returns its position.
fn kill_and_damage(cluster: &mut Cluster) -> usize {
    let hurt = cluster.leader().1[0];
    cluster.members[hurt].kill();
    let path = cluster.members[hurt].data().join("member/snap/db");
    let (bytes, value) = (fs::read(&path).unwrap(), value(KEYS / 2));
    let file = fs::OpenOptions::new().write(true).open(path).unwrap();
    // Free pages may have further copies.
    let places: Vec<usize> =
        (0..bytes.len()).filter(|at| bytes[*at..].starts_with(value.as_bytes())).collect();
    assert!(!places.is_empty());
    places.into_iter().for_each(|at| file.write_all_at(b"X", (at + VALUE_BYTES / 2) as u64).unwrap());
    hurt
}

fn has_all_keys(cluster: &mut Cluster, member: usize) {
    let client = cluster.client_of(member);
    assert_eq!(poll(|| get(&client, 0).ok()), Some(None));
    assert!((1..KEYS).all(|n| get(&client, n) == Ok(Some(value(n).into()))));
}

#[test]
fn a_restart_after_a_kill_does_not_read_the_database() {
    let mut cluster = filled(1, &[]);
    let [with, without] = [true, false].map(|keeps_checkpoint| {
        cluster.members[0].kill();
        if !keeps_checkpoint {
            checkpoints(&cluster.members[0]).iter().for_each(|path| fs::remove_file(path).unwrap());
        }
        cluster.restart(0);
        assert_eq!(cluster.members[0].log().contains(LOADED), keeps_checkpoint);
        let read = starter::usage::read_bytes(cluster.members[0].pid()).unwrap();
        has_all_keys(&mut cluster, 0);
        read as usize
    });
    // Both starts read the same log.
    assert!(with + KEYS * VALUE_BYTES * 9 / 10 < without, "{with} and {without} bytes");
}

#[test]
fn damage_that_a_start_does_not_read_is_never_served_and_is_repaired() {
    let mut cluster = filled(3, &[]);
    let hurt = kill_and_damage(&mut cluster);
    cluster.restart(hurt);
    let member = &cluster.members[hurt];
    assert!(member.log().contains(LOADED) && !member.log().contains("found damage"));
    assert!(get(&member.client(), KEYS / 2).is_err());
    let has_restarted = || member.log().matches("ready to serve client requests").count() == 2;
    assert!(poll(|| has_restarted().then_some(())).is_some(), "{}", member.log());
    assert!(member.log().contains("replaced the damaged database"));
    has_all_keys(&mut cluster, hurt);
}

#[test]
fn damage_that_the_initial_check_reads_is_repaired_in_the_same_process() {
    let mut cluster = filled(3, &["--feature-gates=InitialCorruptCheck=true"]);
    let hurt = kill_and_damage(&mut cluster);
    cluster.launch_again(hurt);
    let member = &cluster.members[hurt];
    assert!(member.logs("ready to serve client requests"), "{}", member.log());
    assert!([LOADED, "replaced the damaged database"].iter().all(|text| member.log().contains(text)));
    has_all_keys(&mut cluster, hurt);
}
