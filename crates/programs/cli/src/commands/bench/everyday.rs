//! The load of a control plane: updates and half as many gets at random times, and a watcher at each endpoint.

use std::{
    cell::{Cell, RefCell},
    collections::VecDeque,
    rc::Rc,
    time::{Duration, Instant},
};

use client::{Client, Error, Watches};
use proto::etcdserverpb as pb;
use tokio::{
    sync::watch,
    task::JoinSet,
    time::{sleep, timeout},
};

use super::{
    Load, end, ended_as, positive, prepare,
    report::{Spent, Stopwatch},
    watch_from_now,
};
use crate::{
    context::Context,
    fail::{Done, Failed},
    flag, output,
};

/// Pauses are drawn from this many different lengths.
const STEPS: usize = 1 << 30;

/// The number of updates of the run.
pub(super) fn updates(context: &Context) -> Done<usize> {
    let updates = (positive(context, flag::RATE)? as f64 * context.flags.get(flag::FOR) as f64 / 1e9).ceil();
    if updates < 1.0 {
        return Err(Failed::misused("--for must be above 0"));
    }
    Ok(updates as usize)
}

/// The keys that are not being updated, with their revisions.
type Idle = RefCell<VecDeque<(Vec<u8>, i64)>>;

pub(super) async fn drive(context: &Context, load: &Rc<Load>, first: &Client) -> Done<Spent> {
    let rate = positive(context, flag::RATE)?;
    prepare(load, first).await?;
    let keys = first.range(pb::RangeRequest { keys_only: true, ..load.all() }).await?.kvs;
    let idle = Rc::new(Idle::new(keys.iter().map(|pair| (pair.key.to_vec(), pair.mod_revision)).collect()));
    let mut clients = Vec::new();
    let mut watchers = JoinSet::new();
    let newest = Rc::new(Cell::new(0));
    let (last, has_ended) = watch::channel(i64::MAX);
    for settings in first.settings().each() {
        let client = Client::open(&settings).await?;
        let pb::RangeRequest { key, range_end, .. } = load.all();
        let request = pb::WatchCreateRequest { key, range_end, prev_kv: true, ..Default::default() };
        watchers.spawn_local(follow(watch_from_now(&client, request).await?, has_ended.clone()));
        clients.push(client);
    }
    output::eprint_text(&format!(
        "{rate} updates a second and half as many gets, watched at {}, below {:?}\n",
        output::count(clients.len() as i64, "endpoint"),
        load.prefix
    ));
    let stopwatch = Stopwatch::start();
    let mut due = Instant::now();
    let mut calls = JoinSet::new();
    let mut result = Ok(());
    for number in 0_u64.. {
        // Exponentially distributed pauses make the arrival times independent of each other.
        let chance = (1 + load.random_below(STEPS)) as f64 / STEPS as f64;
        due += Duration::from_secs_f64(-chance.ln() / (1.5 * rate as f64));
        sleep(due.saturating_duration_since(Instant::now())).await;
        while let Some(ended) = calls.try_join_next() {
            result = result.and(ended_as(load, ended));
        }
        let client = clients[load.random_below(clients.len())].clone();
        if load.left.get() == 0 {
            break;
        } else if number % 3 == 1 {
            calls.spawn_local(get(Rc::clone(load), client));
        } else if load.take() {
            calls.spawn_local(update(Rc::clone(load), client, Rc::clone(&idle), Rc::clone(&newest)));
        }
    }
    result.and(end(load, calls).await)?;
    let spent = stopwatch.stop();
    last.send_replace(newest.get());
    let late = |_| Failed::from(Error::TimeUp(Some("a watcher has not received all updates".into())));
    timeout(context.timeout(), end(load, watchers)).await.map_err(late)??;
    Ok(spent)
}

async fn get(load: Rc<Load>, client: Client) -> Done {
    let begun = Instant::now();
    client.range(Load::get(load.draw())).await?;
    load.get_times.borrow_mut().add(begun.elapsed());
    Ok(())
}

async fn update(load: Rc<Load>, client: Client, idle: Rc<Idle>, newest: Rc<Cell<i64>>) -> Done {
    let Some((key, revision)) = idle.borrow_mut().pop_front() else {
        let what = "every key already has an update in flight: the cluster cannot keep up";
        return Err(Failed::new(what).next("a lower --rate, or more --keys"));
    };
    let begun = Instant::now();
    let reply = client.txn(load.update(key.clone(), revision)).await?;
    load.finished(begun.elapsed());
    if !reply.succeeded {
        let what = format!("another client has written {}", output::shown(&key));
        return Err(Failed::new(what).next("another --prefix"));
    }
    let revision = reply.header.map_or(0, |header| header.revision);
    newest.set(newest.get().max(revision));
    idle.borrow_mut().push_back((key, revision));
    Ok(())
}

/// Reads events until it has seen the `last` revision.
async fn follow(mut watches: Watches, mut last: watch::Receiver<i64>) -> Done {
    let mut seen = 0;
    while seen < *last.borrow_and_update() {
        tokio::select! {
            next = watches.next() => {
                let events = next?.reply.events;
                seen = events.last().and_then(|event| event.kv.as_ref()).map_or(seen, |pair| pair.mod_revision);
            }
            Ok(()) = last.changed() => {}
        }
    }
    Ok(())
}
