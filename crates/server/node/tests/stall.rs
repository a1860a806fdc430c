//! Stalled disks: leadership moves to a member whose disk works, and stays if there is none.

use std::{
    pin::{Pin, pin},
    sync::Arc,
    task::{Context, Waker},
    time::Duration,
};

use consensus::MessageKind;
use node::{Caller, Config, Error};
use proto::etcdserverpb::{LeaseGrantRequest, LeaseTimeToLiveRequest, PutRequest};
use vfs::SimDisk;

use crate::members::{Network, TestMember, assert_equal_hashes, leader, member_config, wait_for};
use crate::support::{get, put, run, stall::StallingDisk};

const NAMES: [&str; 3] = ["a", "b", "c"];
/// Long enough that a busy machine does not cause an election.
const TICK: Duration = Duration::from_millis(60);
const ELECTION_TIMEOUT: Duration = Duration::from_millis(600);

fn start_stalling_cluster(network: &Network) -> (Vec<TestMember>, Vec<StallingDisk>) {
    let disks: Vec<_> = NAMES.iter().map(|_| SimDisk::new()).collect();
    let stalling: Vec<_> = disks.iter().map(|disk| StallingDisk::new(disk.clone())).collect();
    let start = |(n, name): (usize, &&str)| {
        let config = Config { tick: TICK, ..member_config(name, &NAMES) };
        TestMember::start_through(network, config, disks[n].clone(), Arc::new(stalling[n].clone()))
    };
    let members: Vec<TestMember> = NAMES.iter().enumerate().map(start).collect();
    members.iter().for_each(TestMember::published);
    (members, stalling)
}

fn stalled_for(member: &TestMember, time: Duration) {
    let summary = member.running().handle().summary();
    wait_for("the stall to be noticed", || summary.disk_stalled().filter(|stalled| *stalled > time));
}

/// Starts a call, and waits until the member has it.
fn begin<F: Future>(member: &TestMember, call: Pin<&mut F>) {
    assert!(call.poll(&mut Context::from_waker(Waker::noop())).is_pending());
    member.status();
}

fn write(key: &'static str) -> PutRequest {
    PutRequest { key: key.into(), value: "v".into(), ..Default::default() }
}

/// The others commit the write of the stalled leader. Its client gets the answer when the disk works again.
#[test]
fn a_leader_with_a_stalled_disk_transfers_leadership() {
    let network = Network::default();
    let (mut members, disks) = start_stalling_cluster(&network);
    let old = leader(&members);
    let other = (old + 1) % 3;
    let grant = LeaseGrantRequest { id: 7, ttl: 5 };
    run(&members[old].port, members[old].port.lease_grant(Caller::default(), grant)).unwrap();
    let term = members[other].status().raft_term;

    disks[old].stall(true);
    let port = members[old].port.clone();
    let mut call = pin!(port.put(Caller::default(), write("stalled")));
    begin(&members[old], call.as_mut());
    stalled_for(&members[old], Duration::ZERO);
    let new = wait_for("another leader", || {
        let status = members[other].status();
        members.iter().position(|member| member.id.0 == status.leader && member.id != members[old].id)
    });
    assert!(members[new].status().raft_term > term);
    let done = wait_for("a write without the stalled member", || put(&members[new].port, "after", "1").ok());
    assert_eq!(get(&members[new].port, "stalled").as_deref(), Some("v"), "the others have it");
    // The new leader has a deadline for the lease. A change of leader never makes a lease expire earlier.
    let ask = LeaseTimeToLiveRequest { id: 7, keys: false };
    let left = run(&members[new].port, members[new].port.lease_time_to_live(Caller::default(), ask)).unwrap();
    assert!(left.ttl >= 4, "{left:?}");

    disks[old].stall(false);
    run(&port, call).unwrap();
    assert_eq!(get(&members[old].port, "after").as_deref(), Some("1"));
    let summary = members[old].running().handle().summary();
    wait_for("the end of the stall to be noticed", || summary.disk_stalled().is_none().then_some(()));
    assert_equal_hashes(&members, done.header.unwrap().revision);
    members.iter_mut().for_each(|member| member.stop(&network));
}

/// If leadership cannot be transferred, the others notice the leader's silence.
#[test]
fn a_stalled_leader_that_cannot_transfer_leadership_steps_down() {
    let network = Network::default();
    let (mut members, disks) = start_stalling_cluster(&network);
    network.drop_all(MessageKind::TimeoutNow);
    let old = leader(&members);
    let other = (old + 1) % 3;
    disks[old].stall(true);
    let port = members[old].port.clone();
    let mut call = pin!(port.put(Caller::default(), write("stalled")));
    begin(&members[old], call.as_mut());
    wait_for("another leader", || {
        let leader = members[other].status().leader;
        (leader != 0 && leader != members[old].id.0).then_some(())
    });
    wait_for("a write without the stalled member", || put(&members[other].port, "after", "1").ok());
    disks[old].stall(false);
    // The old leader has lost its leadership, so the outcome of the write is uncertain.
    assert!(matches!(run(&port, call), Ok(_) | Err(Error::Timeout | Error::LeaderChanged)));
    assert_eq!(get(&members[old].port, "stalled").as_deref(), Some("v"));
    members.iter_mut().for_each(|member| member.stop(&network));
}

/// A leader that is not slower than the others stays, because an election would gain nothing.
#[test]
fn leadership_stays_while_all_disks_stall() {
    let network = Network::default();
    let (mut members, disks) = start_stalling_cluster(&network);
    let old = leader(&members);
    let term = members[old].status().raft_term;
    // The others may have committed the first entries without the leader's disk. A hash waits for it.
    let port = members[old].port.clone();
    run(&port, port.hash(Caller::default(), proto::etcdserverpb::HashRequest {})).unwrap();
    disks.iter().for_each(|disk| disk.stall(true));
    let mut call = pin!(port.put(Caller::default(), write("k")));
    begin(&members[old], call.as_mut());
    stalled_for(&members[old], 3 * ELECTION_TIMEOUT);
    assert!(call.as_mut().poll(&mut Context::from_waker(Waker::noop())).is_pending());
    // Resume the leader's disk first, so that no other member gets ahead of it.
    disks[old].stall(false);
    disks.iter().for_each(|disk| disk.stall(false));
    run(&port, call).unwrap();
    assert_eq!(leader(&members), old);
    assert_eq!(members[old].status().raft_term, term);
    members.iter_mut().for_each(|member| member.stop(&network));
}
