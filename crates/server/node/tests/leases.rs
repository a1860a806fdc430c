//! Leases whose renewal must wait for the log.

use std::{
    future::Future,
    path::Path,
    pin::pin,
    sync::Arc,
    task::{Context, Waker},
    time::Duration,
};

use bolt::{Db, Op};
use bytes::Bytes;
use node::{Caller, Config, Error, Port};
use prost::Message;
use proto::{
    etcdserverpb::{
        AlarmRequest, AlarmType, LeaseGrantRequest, LeaseKeepAliveRequest, LeaseTimeToLiveRequest,
        LeaseTimeToLiveResponse, alarm_request::AlarmAction,
    },
    leasepb,
};
use types::bucket;
use vfs::{CrashPlan, SimDisk};

use crate::support::{run, stall::StallingDisk, start_with};

const ID: i64 = 7;
const TTL: i64 = 3600;

fn config() -> Config {
    Config { lease_checkpoint: true, ..crate::support::config(Path::new("/data")) }
}

fn left(port: &Port) -> LeaseTimeToLiveResponse {
    let query = LeaseTimeToLiveRequest { id: ID, ..LeaseTimeToLiveRequest::default() };
    run(port, port.lease_time_to_live(Caller::default(), query)).unwrap()
}

fn renew(port: &Port) -> Result<i64, Error> {
    run(port, port.lease_keep_alive(Caller::default(), LeaseKeepAliveRequest { id: ID })).map(|r| r.ttl)
}

fn grant(port: &Port, ttl: i64) {
    run(port, port.lease_grant(Caller::default(), LeaseGrantRequest { ttl, id: ID })).unwrap();
}

/// Stores in the backend that the lease has `remaining_ttl` left, like a checkpoint.
fn checkpoint(disk: &SimDisk, remaining_ttl: i64) {
    let options = bolt::Options { side_dir: Some("/data/member/mainstay".into()), ..Default::default() };
    let mut db = Db::open(Arc::new(disk.clone()), Path::new("/data/member/snap/db"), options).unwrap();
    let row = leasepb::Lease { id: ID, ttl: TTL, remaining_ttl }.encode_to_vec();
    let key = Bytes::copy_from_slice(&ID.to_be_bytes());
    db.apply(&Op { bucket: bucket::LEASE, key, value: Some(row.into()) }).unwrap();
    db.commit().unwrap();
}

#[test]
fn a_renewal_is_answered_when_removing_the_checkpoint_is_durable() {
    renew_across_a_crash(&config());
    // Another leader made the checkpoint. This leader can remove it even with checkpoints disabled.
    renew_across_a_crash(&Config { lease_checkpoint: false, ..config() });
}

/// The TTL that a client was promised holds after a crash: the earlier checkpoint does not return.
fn renew_across_a_crash(config: &Config) {
    let disk = SimDisk::new();
    let member = start_with(config.clone(), Arc::new(disk.clone()));
    grant(&member.handle().port(), TTL);
    member.stop().unwrap();
    checkpoint(&disk, 400);

    let stalling = StallingDisk::new(disk.clone());
    let member = start_with(config.clone(), Arc::new(stalling.clone()));
    let port = member.handle().port();
    assert!(left(&port).ttl <= 401, "the checkpoint counts");
    stalling.stall(true);
    {
        let mut renewal = pin!(port.lease_keep_alive(Caller::default(), LeaseKeepAliveRequest { id: ID }));
        let mut poll = || renewal.as_mut().poll(&mut Context::from_waker(Waker::noop()));
        assert!(poll().is_pending());
        // Answers arrive in order, so an answer to the renewal would have arrived too.
        assert!(left(&port).ttl > TTL / 2, "the lease is renewed at once");
        assert!(poll().is_pending(), "answered before it is durable");
        stalling.stall(false);
    }
    assert_eq!(renew(&port), Ok(TTL));
    let image = disk.crash(CrashPlan::LoseUnsynced);
    assert!(left(&port).ttl > TTL / 2);
    member.stop().unwrap();

    let member = start_with(config.clone(), Arc::new(image));
    assert!(left(&member.handle().port()).ttl > TTL / 2, "the checkpoint is back");
    member.stop().unwrap();
}

/// While a CORRUPT alarm is active, no lease is revoked. A client that renews an expired lease eventually
/// gets an answer.
#[test]
fn the_renewal_of_a_lease_that_cannot_be_revoked_times_out() {
    let config = Config { tick: Duration::from_millis(10), ..config() };
    let member = start_with(config, Arc::new(SimDisk::new()));
    let port = member.handle().port();
    let alarm =
        AlarmRequest { action: AlarmAction::Activate.into(), member_id: 1, alarm: AlarmType::Corrupt.into() };
    grant(&port, 1);
    run(&port, port.alarm(Caller::default(), alarm)).unwrap();
    assert_eq!(left(&port).granted_ttl, 1);
    while left(&port).ttl >= 0 {}
    assert_eq!(renew(&port), Err(Error::Timeout));
    member.stop().unwrap();
}
