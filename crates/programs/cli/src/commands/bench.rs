//! `bench`: measures how fast any etcd answers under load.

mod calls;
mod everyday;
mod report;
mod times;

use std::{
    cell::{Cell, RefCell},
    rc::Rc,
    time::{Duration, Instant},
};

use advice::{advice, mainstay};
use bytes::Bytes;
use client::{Client, Interrupt, Watches, prefix_end};
use cmdline::typed;
use proto::etcdserverpb::{self as pb, compare, request_op::Request as Operation};
use tokio::task::{JoinError, JoinSet, LocalSet};

pub(super) use self::times::Times;
use self::{calls::Caller, report::Stopwatch};
use crate::{
    context::Context,
    fail::{Done, Failed},
    flag, output,
    progress::Progress,
};

/// Number of concurrent puts while preparing the keys that a run reads.
const PREPARING: usize = 64;

/// The kind of request.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Kind {
    Put,
    Get,
    List,
    Txn,
    Watch,
    Lease,
    Everyday,
}

/// The value of a flag that must be above zero.
pub(super) fn positive(
    context: &Context,
    flag: impl for<'a> typed::Typed<Value<'a> = i64> + std::fmt::Display,
) -> Done<usize> {
    usize::try_from(context.flags.get(flag))
        .ok()
        .filter(|number| *number > 0)
        .ok_or_else(|| Failed::misused(format!("--{flag} must be above 0")))
}

/// State that all workers share.
struct Load {
    kind: Kind,
    prefix: String,
    keys: usize,
    value: Bytes,
    left: Cell<usize>,
    random: Cell<u64>,
    times: RefCell<Times>,
    /// Latencies of the gets that run alongside updates.
    get_times: RefCell<Times>,
    progress: RefCell<Progress>,
    leases: RefCell<Vec<i64>>,
}

impl Load {
    fn key(&self, number: usize) -> Vec<u8> {
        format!("{}{number:08}", self.prefix).into_bytes()
    }

    fn random_below(&self, end: usize) -> usize {
        let mut x = self.random.get();
        x ^= x << 13;
        x ^= x >> 7;
        x ^= x << 17;
        self.random.set(x);
        (x % end as u64) as usize
    }

    fn draw(&self) -> Vec<u8> {
        self.key(self.random_below(self.keys))
    }

    fn get(key: Vec<u8>) -> pb::RangeRequest {
        pb::RangeRequest { key: key.into(), ..Default::default() }
    }

    /// The transaction that Kubernetes uses for updates: a put if the key still has this revision, and otherwise a get.
    fn update(&self, key: Vec<u8>, revision: i64) -> pb::TxnRequest {
        let operation = |request| pb::RequestOp { request: Some(request) };
        let compare = pb::Compare {
            result: compare::CompareResult::Equal.into(),
            target: compare::CompareTarget::Mod.into(),
            key: key.clone().into(),
            target_union: Some(compare::TargetUnion::ModRevision(revision)),
            ..Default::default()
        };
        pb::TxnRequest {
            compare: vec![compare],
            success: vec![operation(Operation::RequestPut(self.put(key.clone())))],
            failure: vec![operation(Operation::RequestRange(Load::get(key)))],
        }
    }

    fn finished(&self, time: Duration) {
        self.times.borrow_mut().add(time);
        self.progress.borrow_mut().add(1);
    }

    fn put(&self, key: Vec<u8>) -> pb::PutRequest {
        pb::PutRequest { key: key.into(), value: self.value.clone(), ..Default::default() }
    }

    fn take(&self) -> bool {
        self.left.get().checked_sub(1).inspect(|left| self.left.set(*left)).is_some()
    }

    fn all(&self) -> pb::RangeRequest {
        let prefix = self.prefix.as_bytes();
        pb::RangeRequest {
            key: prefix.to_vec().into(),
            range_end: prefix_end(prefix).into(),
            ..Default::default()
        }
    }
}

pub(crate) async fn run(context: Context, kind: Kind) -> Done {
    let requests = if kind == Kind::Everyday {
        everyday::updates(&context)?
    } else {
        positive(&context, flag::REQUESTS)?
    };
    if kind != Kind::Everyday {
        positive(&context, flag::CLIENTS).and(positive(&context, flag::IN_FLIGHT))?;
    }
    let prefix = context.flags.get(flag::KEY_PREFIX).to_owned();
    if prefix.is_empty() {
        return Err(Failed::misused("--prefix cannot be empty: all keys below it are deleted at the end"));
    }
    context.announce();
    let first = context.connect().await?;
    let load = Rc::new(Load {
        kind,
        prefix,
        keys: positive(&context, flag::KEYS)?,
        value: vec![b'v'; positive(&context, flag::VALUE_SIZE)?].into(),
        left: Cell::new(requests),
        random: Cell::new(0x9e37_79b9_7f4a_7c15),
        times: RefCell::default(),
        get_times: RefCell::default(),
        progress: RefCell::new(Progress::new(requests)),
        leases: RefCell::default(),
    });
    let there = first.range(pb::RangeRequest { count_only: true, ..load.all() }).await?.count;
    if there > 0 {
        let what = format!("there are {} below {:?}", output::count(there, "key"), load.prefix);
        return Err(Failed::new(what).next(advice!(
            "`{}` if an earlier run left them, else another --prefix",
            mainstay!("del --prefix {} --yes", output::quoted(&load.prefix))
        )));
    }
    let mut interrupt =
        Interrupt::new().map_err(|error| Failed::new(format!("signals cannot be handled: {error}")))?;
    let local = LocalSet::new();
    let mut running = std::pin::pin!(local.run_until(drive(&context, &load, &first)));
    let mut interrupted = false;
    let ran = loop {
        tokio::select! {
            ran = &mut running => break ran,
            () = interrupt.wait() => {
                load.progress.borrow_mut().wipe();
                let cleaned = advice!("`{}` removes them", mainstay!("del --prefix {} --yes", output::quoted(&load.prefix)));
                if interrupted {
                    return Err(Failed::new("interrupted twice: keys of this run may be left").next(cleaned));
                }
                // Running requests finish first, so that none writes a key after the keys were deleted.
                interrupted = true;
                load.left.set(0);
                output::eprint_text("interrupted: removing the keys of this run\n");
            }
        }
    };
    load.progress.borrow_mut().wipe();
    clean(&first, &load).await?;
    let spent = ran?;
    if interrupted {
        return Err(Failed::new("interrupted; the keys of this run were removed"));
    }
    report::print(&context, &load, spent)
}

async fn drive(context: &Context, load: &Rc<Load>, first: &Client) -> Done<report::Spent> {
    if load.kind == Kind::Everyday {
        return everyday::drive(context, load, first).await;
    }
    let clients = positive(context, flag::CLIENTS)?;
    let in_flight = positive(context, flag::IN_FLIGHT)?;
    output::eprint_text(&format!(
        "{} from {}, {in_flight} at once on each, below {:?}\n",
        output::count(load.left.get() as i64, "request"),
        output::count(clients as i64, "connection"),
        load.prefix
    ));
    if matches!(load.kind, Kind::Get | Kind::List | Kind::Txn) {
        prepare(load, first).await?;
    }
    // Each worker needs its own connection. Clones of a client would share one.
    let mut watching = Vec::new();
    let mut callers = Vec::new();
    if load.kind == Kind::Watch {
        for _ in 0..clients {
            watching.push(context.connect().await?);
        }
    } else {
        callers = Caller::connect_all(first, load, clients).await?;
    }
    let stopwatch = Stopwatch::start();
    let mut workers = JoinSet::new();
    for (own, client) in watching.into_iter().enumerate() {
        workers.spawn_local(watch(Rc::clone(load), client, own));
    }
    for caller in callers.iter().flat_map(|caller| std::iter::repeat_n(caller, in_flight)) {
        workers.spawn_local(caller.clone().work(Rc::clone(load)));
    }
    end(load, workers).await?;
    Ok(stopwatch.stop())
}

/// Waits for all workers, and returns the first failure. After a failure, no new requests start: the keys of
/// this run are deleted next, and none may be written after that.
async fn end(load: &Load, mut workers: JoinSet<Done>) -> Done {
    let mut result = Ok(());
    while let Some(ended) = workers.join_next().await {
        result = result.and(ended_as(load, ended));
    }
    result
}

/// The result of a worker. After a failure, the other workers start no new requests.
fn ended_as(load: &Load, ended: Result<Done, JoinError>) -> Done {
    let ended = ended.unwrap_or_else(|error| Err(Failed::new(error.to_string())));
    if ended.is_err() {
        load.left.set(0);
    }
    ended
}

/// Writes the keys that are read later.
async fn prepare(load: &Load, client: &Client) -> Done {
    output::eprint_text(&format!("writing {} first\n", output::count(load.keys as i64, "key")));
    let mut puts = JoinSet::new();
    let mut result = Ok(());
    for number in 0..load.keys {
        // Zero after an interrupt or a failure.
        if load.left.get() == 0 {
            break;
        }
        if puts.len() == PREPARING
            && let Some(put) = puts.join_next().await
        {
            result = ended_as(load, put);
            if result.is_err() {
                break;
            }
        }
        let client = client.clone();
        let put = load.put(load.key(number));
        puts.spawn_local(async move { Ok(client.put(put).await.map(drop)?) });
    }
    result.and(end(load, puts).await)
}

/// Each put waits for the previous put's event.
async fn watch(load: Rc<Load>, client: Client, own: usize) -> Done {
    let key = load.key(load.keys + own);
    let mut watches =
        watch_from_now(&client, pb::WatchCreateRequest { key: key.clone().into(), ..Default::default() })
            .await?;
    while load.take() {
        let begun = Instant::now();
        client.put(load.put(key.clone())).await?;
        while watches.next().await?.reply.events.is_empty() {}
        load.finished(begun.elapsed());
    }
    Ok(())
}

/// Starts right after the newest revision, so that no event is missed.
async fn watch_from_now(client: &Client, request: pb::WatchCreateRequest) -> Done<Watches> {
    let now = client.range(Load::get(request.key.to_vec())).await?;
    let start_revision = now.header.map_or(0, |header| header.revision) + 1;
    let mut watches = Watches::new(client, true);
    watches.add(pb::WatchCreateRequest { start_revision, ..request }).await;
    Ok(watches)
}

async fn clean(client: &Client, load: &Load) -> Done {
    let all = load.all();
    client.delete(pb::DeleteRangeRequest { key: all.key, range_end: all.range_end, prev_kv: false }).await?;
    let leases = load.leases.take();
    for id in leases {
        client.lease_revoke(pb::LeaseRevokeRequest { id }).await?;
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn no_worker_starts_a_request_after_a_failure() {
        let runtime = tokio::runtime::Builder::new_current_thread().build().unwrap();
        let load = Rc::new(Load {
            kind: Kind::Put,
            prefix: "bench/".to_owned(),
            keys: 1,
            value: Bytes::new(),
            left: Cell::new(1_000_000),
            random: Cell::new(1),
            times: RefCell::default(),
            get_times: RefCell::default(),
            progress: RefCell::new(Progress::new(1)),
            leases: RefCell::default(),
        });
        let begun = Rc::new(Cell::new(0));
        let result = LocalSet::new().block_on(&runtime, async {
            let mut workers: JoinSet<Done> = JoinSet::new();
            for worker in 0..4 {
                let load = Rc::clone(&load);
                let begun = Rc::clone(&begun);
                workers.spawn_local(async move {
                    while load.take() {
                        begun.set(begun.get() + 1);
                        tokio::task::yield_now().await;
                        // Make the last worker fail, so that the failure is not the first result to be awaited.
                        if worker == 3 && begun.get() > 100 {
                            return Err(Failed::new("the disk is full"));
                        }
                    }
                    Ok(())
                });
            }
            end(&load, workers).await
        });
        assert_eq!(result.unwrap_err().what, "the disk is full");
        assert!(begun.get() < 200, "{} requests", begun.get());
    }
}
