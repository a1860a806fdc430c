//! Five API servers. Each has one connection, watches every kind, and takes a fifth of the reads and writes.

use std::{
    cell::{Cell, RefCell},
    rc::Rc,
    sync::{Arc, atomic::Ordering::Relaxed},
    time::{Duration, Instant},
};

use anyhow::{Context, Result, ensure};
use bytes::BytesMut;
use prost::Message;
use proto::etcdserverpb::{
    self as pb, request_op::Request, response_op::Response, watch_request::RequestUnion,
};
use tokio::{
    task::JoinSet,
    time::{interval, sleep},
};

use super::{
    Plan, Run,
    objects::{self, Kind, Objects, Write},
};
use crate::{
    alarm::Alarm,
    client::{Client, Target},
    requests::{TXN, message, update},
};

const API_SERVERS: usize = 5;
/// Writes in flight while the store is filled.
const FILLING: u64 = 256;
/// Pause before a failed call is repeated. It counts towards the call's latency.
const RETRY: Duration = Duration::from_millis(20);
const PROGRESS_EVERY: Duration = Duration::from_millis(100);
/// The run ends when the calls of so many seconds are unanswered, or when watchers are so far behind at its end.
const BACKLOG: Duration = Duration::from_secs(15);

struct ApiServer {
    run: Arc<Run>,
    targets: Vec<Target>,
    /// The member that it uses.
    connection: RefCell<(usize, Client)>,
    reconnecting: tokio::sync::Mutex<()>,
    /// The newest revision that it has written.
    written: Cell<i64>,
}

/// How far a watcher has come.
#[derive(Default)]
struct Position {
    revision: Cell<i64>,
    events: Cell<u64>,
}

impl ApiServer {
    /// A connection to a member that was not stopped.
    async fn client(&self) -> Result<(usize, Client)> {
        let current = || Some(self.connection.borrow().clone()).filter(|(at, _)| !self.run.is_stopped(*at));
        if let Some(connection) = current() {
            return Ok(connection);
        }
        let _alone = self.reconnecting.lock().await;
        if current().is_none() {
            let next = (self.connection.borrow().0 + 1) % self.targets.len();
            let client = self.targets[next].connect().await?;
            self.connection.replace((next, client));
        }
        Ok(self.connection.borrow().clone())
    }

    /// Repeats a call until it succeeds, or gets an error that ends with `harmless`. Counts the errors of running members.
    async fn call(
        &self,
        path: &'static str,
        request: &impl Message,
        harmless: &str,
    ) -> Result<Option<BytesMut>> {
        let begun = Instant::now();
        loop {
            let (member, client) = self.client().await?;
            match client.call(path, &request.encode_to_vec()).await {
                Ok(reply) => return Ok(Some(reply)),
                Err(error) if !harmless.is_empty() && error.text.ends_with(harmless) => return Ok(None),
                Err(_) if self.run.is_stopped(member) => {}
                Err(error) => {
                    ensure!(begun.elapsed() < 2 * BACKLOG, error);
                    self.run.record(self.run.elapsed(), |minute| minute.add_failure(&error.text));
                    sleep(RETRY).await;
                }
            }
        }
    }

    /// Writes by compare-and-put, and starts again after a conflict.
    async fn write(&self, objects: &Objects, write: Write, due: Option<Duration>) -> Result<()> {
        let (Write::Put(number) | Write::Delete(number)) = write;
        let (key, unknown) = (objects.key(number), Cell::new(0));
        let revision = objects.revision(number).unwrap_or(&unknown);
        if objects.kind == Kind::Event {
            self.grant(objects, number).await?;
        }
        loop {
            let mut txn = update(key.clone(), revision.get(), objects.value(due));
            let operation = &mut txn.success[0].request;
            if write == Write::Delete(number) {
                let delete = pb::DeleteRangeRequest { key: key.clone(), ..Default::default() };
                *operation = Some(Request::RequestDeleteRange(delete));
            } else if let Some(Request::RequestPut(put)) = operation {
                put.lease = objects.lease(number);
            }
            let reply = self.call(TXN, &txn, "").await?.context("a write without a reply")?;
            let mut reply = pb::TxnResponse::decode(message(reply)?)?;
            if let Some(Response::ResponseRange(read)) = reply.responses.pop().and_then(|last| last.response)
            {
                revision.set(read.kvs.first().map_or(0, |pair| pair.mod_revision));
                continue;
            }
            let written = reply.header.context("a reply without a header")?.revision;
            revision.set(if write == Write::Put(number) { written } else { 0 });
            self.written.set(self.written.get().max(written));
            return Ok(());
        }
    }

    /// Grants the lease of the event with this number, unless it exists. Later events wait, however long a fault lasts.
    async fn grant(&self, events: &Objects, number: u64) -> Result<()> {
        let mut granted = events.granted.lock().await;
        while *granted < events.lease(number) {
            let grant = pb::LeaseGrantRequest { id: *granted + 1, ttl: events.ttl(number) };
            self.call("/etcdserverpb.Lease/LeaseGrant", &grant, "lease already exists").await?;
            *granted += 1;
        }
        Ok(())
    }

    /// Watches one kind without previous values, as Kubernetes 1.38 does, and resumes when its member is stopped.
    async fn watch(&self, objects: &Objects, position: &Position) -> Result<()> {
        let request = |union| pb::WatchRequest { request_union: Some(union) }.encode_to_vec();
        let progress = request(RequestUnion::ProgressRequest(pb::WatchProgressRequest {}));
        loop {
            let (member, client) = self.client().await?;
            let ((key, range_end), start_revision) =
                (objects::range(objects.resource), position.revision.get() + 1);
            let create = pb::WatchCreateRequest { key, range_end, start_revision, ..Default::default() };
            let followed = async {
                let create = request(RequestUnion::CreateRequest(create));
                let mut body = client.begin("/etcdserverpb.Watch/Watch", &create, false).await?;
                let (mut buffer, mut ticks) = (BytesMut::new(), interval(PROGRESS_EVERY));
                ticks.set_missed_tick_behavior(tokio::time::MissedTickBehavior::Delay);
                loop {
                    tokio::select! {
                        reply = body.message(&mut buffer) => {
                            let reply = reply?.context("a watch has ended")?.freeze();
                            self.receive(&pb::WatchResponse::decode(reply)?, position)?;
                        }
                        _ = ticks.tick() => body.send(&progress).await?,
                    }
                }
            };
            let ended: Result<()> = followed.await;
            if !self.run.is_stopped(member) {
                return ended;
            }
        }
    }

    fn receive(&self, reply: &pb::WatchResponse, position: &Position) -> Result<()> {
        ensure!(!reply.canceled, "a watch was cancelled: {}", reply.cancel_reason);
        let (now, before) = (self.run.elapsed(), position.revision.get());
        for pair in reply.events.iter().filter_map(|event| event.kv.as_ref()) {
            ensure!(pair.mod_revision > before, "revision {} has arrived after {before}", pair.mod_revision);
            position.revision.set(pair.mod_revision);
            position.events.update(|events| events + 1);
            if let Some(due) = objects::due(&pair.value) {
                self.run.record(due, |minute| minute.watches.add(now.saturating_sub(due)));
            }
        }
        if reply.events.is_empty() && !reply.created {
            position.revision.set(before.max(reply.header.as_ref().map_or(0, |header| header.revision)));
        }
        Ok(())
    }
}

async fn fill(servers: &[Rc<ApiServer>], objects: &Rc<Objects>) -> Result<()> {
    let mut writers = JoinSet::new();
    for (first, server) in (0..FILLING).zip(servers.iter().cycle()) {
        let (objects, server) = (Rc::clone(objects), Rc::clone(server));
        writers.spawn_local(async move {
            for number in (first..objects.count).step_by(FILLING as usize) {
                server.write(&objects, Write::Put(number), None).await?;
            }
            anyhow::Ok(())
        });
    }
    writers.join_all().await.into_iter().collect()
}

/// Fills the store, and then makes each call when it is due, until the run is over. Latencies count from that time.
pub(super) async fn drive(plan: &Plan, targets: Vec<Target>, run: Arc<Run>) -> Result<()> {
    let mut servers = Vec::new();
    for member in (0..targets.len()).cycle().take(API_SERVERS) {
        servers.push(Rc::new(ApiServer {
            run: Arc::clone(&run),
            targets: targets.clone(),
            connection: RefCell::new((member, targets[member].connect().await?)),
            reconnecting: Default::default(),
            written: Cell::new(0),
        }));
    }
    let kinds = Vec::from_iter(objects::all(plan).into_iter().map(Rc::new));
    for objects in &kinds {
        fill(&servers, objects).await?;
    }
    let newest = || servers.iter().map(|server| server.written.get()).max().unwrap_or(0);
    let (mut calls, mut watchers) = (JoinSet::<Result<()>>::new(), JoinSet::new());
    let mut positions = Vec::new();
    for (objects, server) in kinds.iter().flat_map(|kind| servers.iter().map(move |server| (kind, server))) {
        let position = Rc::new(Position { revision: Cell::new(newest()), ..Position::default() });
        positions.push(Rc::clone(&position));
        let (objects, server) = (Rc::clone(objects), Rc::clone(server));
        watchers.spawn_local(async move { server.watch(&objects, &position).await });
    }
    let get_rate = if plan.stored_percent == 0 { 0.0 } else { plan.nodes as f64 / 20.0 };
    let backlog_max = (objects::rate(plan) + get_rate) * BACKLOG.as_secs_f64();
    let (mut alarm, mut turns) = (Alarm::new()?, servers.iter().cycle().cloned());
    let mut compactable = newest();
    let begun = *run.begun.get_or_init(Instant::now);
    for tick in (0..).take_while(|_| !run.is_over.load(Relaxed)) {
        let due = Duration::from_millis(tick);
        alarm.wait_until(begun + due).await?;
        while let Some(ended) = calls.try_join_next().or_else(|| watchers.try_join_next()) {
            ended??;
        }
        ensure!((calls.len() as f64) < backlog_max, "the members are {BACKLOG:?} behind the load");
        // The calls of one tick go to one API server.
        let server = turns.next().context("there is no API server")?;
        let numbers = |rate: f64| (tick as f64 * rate / 1e3) as u64..((tick + 1) as f64 * rate / 1e3) as u64;
        for (objects, number) in kinds.iter().flat_map(|kind| numbers(kind.rate).map(move |n| (kind, n))) {
            let (objects, server) = (Rc::clone(objects), Rc::clone(&server));
            calls.spawn_local(async move {
                server.write(&objects, objects.write(number), Some(due)).await?;
                server.run.record(due, |minute| minute.writes.add(begun.elapsed().saturating_sub(due)));
                Ok(())
            });
        }
        for number in numbers(get_rate) {
            let get =
                pb::RangeRequest { key: kinds[0].key(number * 7919 % plan.nodes), ..Default::default() };
            let server = Rc::clone(&server);
            calls.spawn_local(async move {
                server.call("/etcdserverpb.KV/Range", &get, "").await?;
                server.run.record(due, |minute| minute.gets.add(begun.elapsed().saturating_sub(due)));
                Ok(())
            });
        }
        // Like kube-apiserver, which compacts up to the revision that was current at its last compaction.
        if tick % (plan.compaction_secs * 1000) == 1000 {
            let revision = std::mem::replace(&mut compactable, newest());
            let compact = pb::CompactionRequest { revision, physical: false };
            calls.spawn_local(async move {
                server.call("/etcdserverpb.KV/Compact", &compact, "has been compacted").await.map(drop)
            });
        }
    }
    calls.join_all().await.into_iter().collect::<Result<()>>()?;
    // Leases still expire, so the counts are equal only at times.
    let is_whole = |of_kind: &[Rc<Position>]| {
        of_kind.iter().all(|one| one.revision.get() >= newest() && one.events == of_kind[0].events)
    };
    let ended = Instant::now();
    while !positions.chunks(API_SERVERS).all(is_whole) {
        ensure!(ended.elapsed() < BACKLOG, "the watchers have not all received the same events");
        sleep(RETRY).await;
    }
    Ok(())
}
