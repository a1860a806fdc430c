//! The load of a cluster with 100,000 nodes on one member, for long enough to reveal growing memory use.

mod verdict;

use std::{
    cell::{Cell, RefCell},
    fs::{self, File},
    io::Write,
    path::Path,
    rc::Rc,
    sync::mpsc::{Receiver, channel},
    thread,
    time::{Duration, Instant},
};

use anyhow::{Context, Result};
use bytes::Bytes;
use prost::Message;
use proto::etcdserverpb::{CompactionRequest, TxnResponse};
use tokio::{
    task::JoinSet,
    time::{sleep, timeout},
};

use self::verdict::{Minute, PROBE_PAUSE};
use crate::{
    alarm::Alarm,
    client::{Client, Target},
    disk,
    fanout::{Crowd, Watched},
    load, maintenance,
    process::{Cluster, Setup},
    requests::{TXN, message, update},
    scale,
};

/// The options.
pub(crate) struct Plan {
    /// Size of the database before the load begins, in bytes. History is added to it.
    pub(crate) bytes: u64,
    pub(crate) minutes: u64,
    pub(crate) compaction_secs: u64,
}

impl Default for Plan {
    fn default() -> Plan {
        Plan { bytes: 20_000_000_000, minutes: 30, compaction_secs: 300 }
    }
}

const NODES: u64 = 100_000;
const LEASE_BYTES: usize = 400;
const POD_BYTES: usize = 8 << 10;
/// With its key, a pod takes three pages of the database.
const STORED_POD_BYTES: u64 = 12 << 10;
/// Lease updates per pod update. One pod is updated every millisecond.
const LEASE_UPDATES: u64 = 10;
/// Pods are updated in steps of this prime, which scatters them over the file.
const POD_STEP: u64 = 1_000_003;
const WATCHERS: usize = 3;
const FILLING: u64 = 256;
/// The backup is synced after this many bytes. Otherwise the kernel would flush gigabytes at once, and block
/// the disk for seconds.
const UNSYNCED_MAX: usize = 2 << 20;
/// Pause before a refused update is sent again. The pause counts towards the update's latency.
const RETRY: Duration = Duration::from_millis(20);
/// Time for the watchers to receive the last events.
const TIMEOUT: Duration = Duration::from_secs(10);

/// The objects of one resource.
struct Objects {
    resource: &'static str,
    value: Bytes,
    revisions: Vec<Cell<i64>>,
}

impl Objects {
    fn new(resource: &'static str, count: u64, bytes: usize) -> Rc<Objects> {
        Rc::new(Objects {
            resource,
            value: vec![b'v'; bytes].into(),
            revisions: vec![Cell::new(0); count as usize],
        })
    }

    /// Creates or updates an object, and returns the revision; `None` if its last update is not answered yet.
    async fn write(&self, client: &Client, number: u64) -> Result<Option<i64>> {
        let number = number as usize % self.revisions.len();
        let key = format!("/registry/{}/namespace/object-{number:010}", self.resource);
        let txn = update(key.into(), self.revisions[number].get(), self.value.clone());
        let reply = TxnResponse::decode(message(client.call(TXN, &txn.encode_to_vec()).await?)?)?;
        if !reply.succeeded {
            return Ok(None);
        }
        self.revisions[number].set(reply.header.context("a reply without a header")?.revision);
        Ok(Some(self.revisions[number].get()))
    }

    async fn fill(self: &Rc<Self>, client: &Client) -> Result<()> {
        let mut writers = JoinSet::new();
        for first in 0..FILLING {
            let objects = Rc::clone(self);
            let client = client.clone();
            writers.spawn_local(async move {
                for number in (first..objects.revisions.len() as u64).step_by(FILLING as usize) {
                    objects.write(&client, number).await?.context("an object exists already")?;
                }
                anyhow::Ok(())
            });
        }
        writers.join_all().await.into_iter().collect()
    }
}

/// Runs the load, and prints the figures of each minute and of the whole time as JSON.
///
/// # Errors
/// Fails if there is too little disk space, if a request or the backup fails, or if a target is missed.
pub(crate) fn run(server: &str, plan: &Plan) -> Result<()> {
    let scratch = tempfile::tempdir()?;
    // The database with ten minutes of history, and its copy.
    let changes = 60_000 * (STORED_POD_BYTES + LEASE_UPDATES * (LEASE_BYTES as u64 + 100));
    scale::check_room(scratch.path(), plan.bytes / 4 * 9 + changes * plan.minutes.min(10))?;
    let setup = Setup { flags: &["--quota-backend-bytes=-1"], ..Setup::new(server, scratch.path(), 1) };
    let cluster = Cluster::set_up(&setup)?;
    let leases = Objects::new("leases", NODES, LEASE_BYTES);
    let pods = Objects::new("pods", plan.bytes / STORED_POD_BYTES, POD_BYTES);
    load::blocking(async {
        let client = cluster.targets[0].connect().await?;
        pods.fill(&client).await.and(leases.fill(&client).await)
    })?;
    scale::settle(&cluster)?;
    let (measured, syncs) = channel();
    let (minutes, probed, backup) = thread::scope(|scope| {
        let target = &cluster.targets[0];
        let backup = scope.spawn(|| load::blocking(back_up(target, &scratch.path().join("backup"))));
        // The probe stops when the load has finished and dropped the receiver.
        let probe =
            scope.spawn(|| disk::probe(scratch.path(), PROBE_PAUSE, |_, took| measured.send(took).is_ok()));
        let minutes = load::blocking(drive(&cluster, plan, (&leases, &pods), syncs));
        (minutes, probe.join().expect("it does not panic"), backup.join().expect("it does not panic"))
    });
    let minutes = minutes?;
    probed?;
    let database = cluster.metric(0, "etcd_mvcc_db_total_size_in_bytes")?;
    cluster.stop()?;
    verdict::print(minutes, database, backup?)
}

/// Saves a snapshot on the member's disk, a moment after the load has begun. Returns how long that took.
async fn back_up(target: &Target, path: &Path) -> Result<Duration> {
    sleep(TIMEOUT).await;
    let begun = Instant::now();
    let mut file = File::create(path)?;
    let mut unsynced = 0;
    let save = |bytes: &[u8]| {
        unsynced += bytes.len();
        if unsynced > UNSYNCED_MAX {
            unsynced = 0;
            file.sync_data()?;
        }
        file.write_all(bytes)
    };
    maintenance::snapshot(target, save).await?;
    file.sync_all()?;
    let took = begun.elapsed();
    fs::remove_file(path)?;
    Ok(took)
}

async fn drive(
    cluster: &Cluster,
    plan: &Plan,
    (leases, pods): (&Rc<Objects>, &Rc<Objects>),
    syncs: Receiver<Duration>,
) -> Result<Vec<Minute>> {
    let all = || Watched { key: "/registry/".into(), range_end: "/registry0".into(), prev_kv: true };
    let crowd = Crowd::open(&cluster.targets, WATCHERS, &[(); WATCHERS].map(|()| all())).await?;
    let mut clients = Vec::new();
    for _ in 0..WATCHERS {
        clients.push(cluster.targets[0].connect().await?);
    }
    let minutes = Rc::new(RefCell::new(vec![Minute::default(); plan.minutes as usize]));
    let newest = Rc::new(Cell::new(0));
    let mut compactable = 1;
    let mut alarm = Alarm::new()?;
    let mut calls = JoinSet::<Result<()>>::new();
    let begun = Instant::now();
    let ticks = plan.minutes * 60_000;
    for tick in 0..ticks {
        let due = begun + Duration::from_millis(tick);
        let minute = (tick / 60_000) as usize;
        alarm.wait_until(due).await?;
        while let Some(ended) = calls.try_join_next() {
            ended??;
        }
        let client = &clients[tick as usize % WATCHERS];
        let of_leases = (0..LEASE_UPDATES).map(|number| (leases, tick * LEASE_UPDATES + number));
        for (objects, number) in of_leases.chain([(pods, tick * POD_STEP)]) {
            let objects = Rc::clone(objects);
            let client = client.clone();
            let minutes = Rc::clone(&minutes);
            let newest = Rc::clone(&newest);
            calls.spawn_local(async move {
                let revision = loop {
                    match objects.write(&client, number).await {
                        Ok(Some(revision)) => break revision,
                        Err(error) if !error.to_string().ends_with("too many requests") => return Err(error),
                        Ok(None) | Err(_) => minutes.borrow_mut()[minute].refusals += 1,
                    }
                    sleep(RETRY).await;
                };
                newest.set(revision);
                minutes.borrow_mut()[minute].add_update(due.elapsed());
                Ok(())
            });
        }
        syncs.try_iter().for_each(|took| minutes.borrow_mut()[minute].add_sync(took));
        if tick % 60_000 == 0 && minute > 0 {
            eprintln!("minute {minute}: {}", minutes.borrow_mut()[minute - 1].json());
        }
        if tick % 1000 == 0 {
            minutes.borrow_mut()[minute].add_resident(cluster.resident_peak()?);
            cluster.reset_peak()?;
        }
        // Like kube-apiserver, which compacts up to the revision that was current at its last compaction.
        if tick % (plan.compaction_secs * 1000) == 1000 {
            let client = client.clone();
            let revision = std::mem::replace(&mut compactable, newest.get());
            let compact = CompactionRequest { revision, physical: false }.encode_to_vec();
            calls.spawn_local(async move {
                Ok(client.call("/etcdserverpb.KV/Compact", &compact).await.map(drop)?)
            });
        }
    }
    calls.join_all().await.into_iter().collect::<Result<()>>()?;
    let events = ticks * (LEASE_UPDATES + 1) * WATCHERS as u64;
    timeout(TIMEOUT, crowd.arrived.wait_for(events))
        .await
        .context("the watchers have not received all events")?;
    Ok(minutes.take())
}
