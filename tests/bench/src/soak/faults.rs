//! What happens to a cluster while its load goes on.

use std::{
    fs::{self, File},
    io,
    sync::atomic::Ordering::Relaxed,
    time::{Duration, Instant},
};

use anyhow::{Context, Result, ensure};
use prost::Message;
use proto::etcdserverpb as pb;
use serde_json::{Value, json};

use super::{Run, objects};
use crate::{client::Target, load, process::Cluster, requests::message};

/// Injects a fault, and returns its figures when the cluster is whole again.
type Fault = fn(&mut Cluster, &Run) -> Result<Value>;

pub(super) const FAULTS: [(&str, Fault); 3] =
    [("restart", restart), ("replacement", replace), ("list", list)];

/// How long a change of membership may be refused: a learner is promoted only when it has caught up.
const PATIENCE: Duration = Duration::from_secs(1800);

fn leader(cluster: &Cluster) -> Result<usize> {
    let leads = |member: &usize| cluster.metric(*member, "etcd_server_is_leader").is_ok_and(|is| is > 0.0);
    (0..cluster.targets.len()).find(leads).context("no member leads")
}

/// Kills the leader, and starts it again.
fn restart(cluster: &mut Cluster, run: &Run) -> Result<Value> {
    let member = leader(cluster)?;
    run.stopped.store(1 << member, Relaxed);
    cluster.kill_member(member);
    let begun = Instant::now();
    cluster.start_member(member, &[])?;
    run.stopped.store(0, Relaxed);
    Ok(json!({ "seconds": seconds(begun) }))
}

/// Kills a follower, and puts an empty learner in its place. The time counts from its start until it votes.
fn replace(cluster: &mut Cluster, run: &Run) -> Result<Value> {
    let leader = leader(cluster)?;
    let (member, at) = ((leader + 1) % cluster.targets.len(), cluster.targets[leader].clone());
    let list: pb::MemberListResponse =
        insist(&at, "/etcdserverpb.Cluster/MemberList", &pb::MemberListRequest::default())?;
    let is_replaced = |one: &pb::Member| one.name == format!("m{member}");
    let old = list.members.into_iter().find(is_replaced).context("the member is not listed")?;
    run.stopped.store(1 << member, Relaxed);
    cluster.kill_member(member);
    // To delete it would load the disk, which a lost machine does not.
    fs::rename(cluster.data_dir(member), cluster.data_dir(member).with_extension("lost"))?;
    insist::<()>(&at, "/etcdserverpb.Cluster/MemberRemove", &pb::MemberRemoveRequest { id: old.id })?;
    let add = pb::MemberAddRequest { peer_ur_ls: old.peer_ur_ls, is_learner: true };
    let added: pb::MemberAddResponse = insist(&at, "/etcdserverpb.Cluster/MemberAdd", &add)?;
    let begun = Instant::now();
    cluster.start_member(member, &["--initial-cluster-state=existing"])?;
    let promote = pb::MemberPromoteRequest { id: added.member.context("no member was added")?.id };
    insist::<()>(&at, "/etcdserverpb.Cluster/MemberPromote", &promote)?;
    run.stopped.store(0, Relaxed);
    let transfers = cluster.metric(member, "etcd_network_snapshot_receive_success")?;
    Ok(json!({ "seconds": seconds(begun), "transfers": transfers }))
}

/// Streams all keys, as an API server that restarts.
fn list(cluster: &mut Cluster, _: &Run) -> Result<Value> {
    let (key, range_end) = objects::range("");
    let all = pb::RangeRequest { key, range_end, ..Default::default() }.encode_to_vec();
    let target = &cluster.targets[leader(cluster)?];
    let begun = Instant::now();
    let read = async { Ok(target.connect().await?.count("/etcdserverpb.KV/RangeStream", &all).await?) };
    let megabytes = load::blocking(read)? / 1_000_000;
    Ok(json!({ "seconds": seconds(begun), "megabytes": megabytes }))
}

/// How long a plain, synced copy of a member's database takes. A replacement cannot be faster.
pub(super) fn copy_seconds(cluster: &Cluster) -> Result<f64> {
    let begun = Instant::now();
    let mut copy = File::create(cluster.data_dir(0).with_extension("copy"))?;
    io::copy(&mut File::open(cluster.data_dir(0).join("member/snap/db"))?, &mut copy)?;
    copy.sync_all()?;
    Ok(seconds(begun))
}

fn seconds(begun: Instant) -> f64 {
    (begun.elapsed().as_secs_f64() * 10.0).round() / 10.0
}

/// Repeats a call until the member accepts it.
fn insist<T: Message + Default>(at: &Target, path: &'static str, request: &impl Message) -> Result<T> {
    load::blocking(async {
        let (client, begun) = (at.connect().await?, Instant::now());
        loop {
            match client.call(path, &request.encode_to_vec()).await {
                Ok(reply) => return Ok(T::decode(message(reply)?)?),
                Err(error) => ensure!(begun.elapsed() < PATIENCE, error),
            }
            tokio::time::sleep(Duration::from_millis(100)).await;
        }
    })
}
