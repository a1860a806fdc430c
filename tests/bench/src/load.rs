//! A load: a number of requests of one kind, at a fixed rate or with a fixed number in flight.

use std::{
    cell::{Cell, RefCell},
    fmt,
    rc::Rc,
    time::{Duration, Instant},
};

use anyhow::{Result, ensure};
use tokio::task::LocalSet;

use crate::{
    alarm::Alarm,
    client::{Client, Target},
    process,
    requests::Worker,
};

/// The kind of requests.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Kind {
    /// A put of a random key.
    Put,
    /// A linearizable get of a random key.
    Get,
    /// A serializable get of a random key.
    SerializableGet,
    /// An update as kube-apiserver sends it: a transaction that writes the key if it has not changed, and
    /// otherwise reads it.
    Update,
    /// All keys of the list, in one reply.
    List,
    /// All keys of the list, in pages of 500 with a total count.
    PagedList,
    /// All keys of the list, as a stream.
    StreamedList,
    /// A new lease with a TTL of one hour.
    Grant,
    /// The mix of a control plane: 56 % reads, 40 % updates, 2.5 % leases, 1.5 % pages of a list.
    Kubernetes,
}

impl Kind {
    const NAMES: [(&'static str, Kind); 9] = [
        ("put", Kind::Put),
        ("get", Kind::Get),
        ("serializable", Kind::SerializableGet),
        ("update", Kind::Update),
        ("list", Kind::List),
        ("pages", Kind::PagedList),
        ("stream", Kind::StreamedList),
        ("grant", Kind::Grant),
        ("kubernetes", Kind::Kubernetes),
    ];

    pub(crate) fn from_name(name: &str) -> Option<Kind> {
        Kind::NAMES.iter().find(|(known, _)| *known == name).map(|(_, kind)| *kind)
    }
}

/// The options of a load.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Load {
    pub(crate) kind: Kind,
    pub(crate) connections: usize,
    /// Requests in flight on each connection.
    pub(crate) in_flight: usize,
    /// Requests per second, regardless of how many are in flight. Latency is measured from the time when a
    /// request is due.
    pub(crate) rate: Option<f64>,
    pub(crate) requests: u64,
    /// A load without a rate makes more requests until it has run for this long.
    pub(crate) at_least: Duration,
    pub(crate) value_bytes: usize,
    /// Number of keys from which each request picks one at random; 0 writes new keys in order.
    pub(crate) keys: u64,
}

impl Load {
    pub(crate) fn new(kind: Kind) -> Load {
        Load {
            kind,
            connections: 100,
            in_flight: 10,
            rate: None,
            requests: 100_000,
            at_least: Duration::ZERO,
            value_bytes: 256,
            keys: 100_000,
        }
    }
}

/// The result of a load.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Outcome {
    pub(crate) requests: u64,
    pub(crate) seconds: f64,
    pub(crate) p50: Duration,
    pub(crate) p99: Duration,
    pub(crate) p999: Duration,
    pub(crate) worst: Duration,
    /// Number of requests that the server did not complete; see [`drive_while`].
    pub(crate) given_up: u64,
    /// CPU time of this process, in seconds.
    pub(crate) own_cpu: f64,
}

impl Outcome {
    pub(crate) fn rate(&self) -> f64 {
        self.requests as f64 / self.seconds
    }
}

impl fmt::Display for Outcome {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(
            f,
            "{} requests in {:.2} s: {:.0}/s, p50 {:.2} ms, p99 {:.2} ms, p99.9 {:.2} ms, worst {:.2} ms; {:.1} µs of CPU each for the generator",
            self.requests,
            self.seconds,
            self.rate(),
            millis(self.p50),
            millis(self.p99),
            millis(self.p999),
            millis(self.worst),
            self.own_cpu * 1e6 / self.requests as f64
        )
    }
}

pub(crate) fn millis(time: Duration) -> f64 {
    time.as_secs_f64() * 1e3
}

/// Runs `load` on this thread, with connections spread round-robin over the targets.
pub(crate) fn run(targets: &[Target], load: &Load) -> Result<Outcome> {
    blocking(drive(targets, *load))
}

/// Runs asynchronous work on this thread.
pub(crate) fn blocking<T>(work: impl Future<Output = Result<T>>) -> Result<T> {
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().event_interval(13).build()?;
    LocalSet::new().block_on(&runtime, work)
}

/// The state that all workers of a load share.
pub(crate) struct Progress {
    taken: Cell<u64>,
    /// In microseconds.
    latencies: RefCell<Vec<u32>>,
    given_up: Cell<u64>,
    random: Cell<u64>,
}

impl Progress {
    fn new(load: &Load) -> Progress {
        Progress {
            taken: Cell::new(0),
            latencies: RefCell::new(Vec::with_capacity(load.requests as usize)),
            given_up: Cell::new(0),
            random: Cell::new(0x9e37_79b9_7f4a_7c15),
        }
    }

    /// The number of the next request of a load that has run for `elapsed`; `None` after the last.
    fn take(&self, load: &Load, elapsed: Duration) -> Option<u64> {
        let taken = self.taken.get();
        let number = load.requests.checked_sub(taken + 1).or((elapsed < load.at_least).then_some(taken))?;
        self.taken.set(taken + 1);
        Some(number)
    }

    pub(crate) fn random(&self) -> u64 {
        let mut x = self.random.get();
        x ^= x << 13;
        x ^= x >> 7;
        x ^= x << 17;
        self.random.set(x);
        x
    }

    fn took(&self, time: Duration) {
        self.latencies.borrow_mut().push(time.as_micros().min(u128::from(u32::MAX)) as u32);
    }

    fn outcome(&self, seconds: f64, own_cpu: f64) -> Outcome {
        let mut latencies = self.latencies.borrow_mut();
        latencies.sort_unstable();
        let at = |share: f64| {
            let index = ((latencies.len() as f64 * share) as usize).min(latencies.len().saturating_sub(1));
            Duration::from_micros(latencies.get(index).copied().unwrap_or(0).into())
        };
        Outcome {
            requests: latencies.len() as u64,
            seconds,
            p50: at(0.5),
            p99: at(0.99),
            p999: at(0.999),
            worst: at(1.0),
            given_up: self.given_up.get(),
            own_cpu,
        }
    }
}

/// Like [`run`], but asynchronous.
pub(crate) async fn drive(targets: &[Target], load: Load) -> Result<Outcome> {
    let outcome = drive_while(targets, load, &|| false).await?;
    ensure!(outcome.given_up == 0, "the server did not complete {} requests", outcome.given_up);
    Ok(outcome)
}

/// Like [`drive`], but a load with a rate continues while `busy`. Requests that the server does not complete
/// are not errors: their waiting time is recorded as their latency, and they are reported.
pub(crate) async fn drive_while(targets: &[Target], load: Load, busy: &dyn Fn() -> bool) -> Result<Outcome> {
    let progress = Rc::new(Progress::new(&load));
    let mut clients = Vec::new();
    for target in targets.iter().cycle().take(load.connections) {
        clients.push(target.connect().await?);
    }
    let cpu = process::cpu_secs(std::process::id())?;
    let begun = Instant::now();
    match load.rate {
        None => closed(&clients, load, &progress).await?,
        Some(rate) => open(&clients, load, rate, &progress, busy).await?,
    }
    let seconds = begun.elapsed().as_secs_f64();
    let outcome = progress.outcome(seconds, process::cpu_secs(std::process::id())? - cpu);
    if outcome.given_up > 0 {
        eprintln!("the server did not complete {} of {} requests", outcome.given_up, outcome.requests);
    }
    Ok(outcome)
}

/// Keeps a fixed number of requests in flight.
async fn closed(clients: &[Client], load: Load, progress: &Rc<Progress>) -> Result<()> {
    let mut workers = Vec::new();
    let start = Instant::now();
    for (number, client) in clients.iter().cycle().take(clients.len() * load.in_flight).enumerate() {
        let mut worker = Worker::new(client.clone(), load, number as u64);
        let progress = Rc::clone(progress);
        workers.push(tokio::task::spawn_local(async move {
            let mut begun = Instant::now();
            while let Some(number) = progress.take(&load, begun - start) {
                worker.ask(number, &progress).await?;
                let ended = Instant::now();
                progress.took(ended - begun);
                begun = ended;
            }
            anyhow::Ok(())
        }));
    }
    for worker in workers {
        worker.await??;
    }
    Ok(())
}

/// At a fixed rate, requests are due at multiples of this interval. With shorter sleeps, the host keeps the
/// virtual CPU running, which has the same effect as busy-waiting; see [`Alarm`].
const TICK: Duration = Duration::from_millis(1);

/// Sends requests at a fixed rate. Latency counts from the time when a request was due, so that delays of
/// earlier requests are included.
async fn open(
    clients: &[Client],
    load: Load,
    rate: f64,
    progress: &Rc<Progress>,
    busy: &dyn Fn() -> bool,
) -> Result<()> {
    ensure!(load.kind != Kind::Update, "an update needs the answer to the one before it");
    let mut alarm = Alarm::new()?;
    let begun = Instant::now();
    let mut asked = Vec::new();
    for (number, client) in (0..).zip(clients.iter().cycle()) {
        if number >= load.requests && !busy() {
            break;
        }
        let due = begun + TICK * (number as f64 / rate / TICK.as_secs_f64()) as u32;
        alarm.wait_until(due).await?;
        let mut worker = Worker::new(client.clone(), load, number);
        let progress = Rc::clone(progress);
        asked.push(tokio::task::spawn_local(async move {
            let min = match worker.ask(number, &progress).await {
                Err(error) if is_given_up(&error) => {
                    progress.given_up.set(progress.given_up.get() + 1);
                    TIMEOUT
                }
                answer => answer.map(|()| Duration::ZERO)?,
            };
            progress.took(due.elapsed().max(min));
            anyhow::Ok(())
        }));
    }
    for one in asked {
        one.await??;
    }
    Ok(())
}

/// How long a server tries to complete a request (contract/semantics.md 9.13). A request that is refused
/// immediately because of overload is recorded with this latency too.
const TIMEOUT: Duration = Duration::from_secs(7);

/// Whether the server did not complete a request because of overload.
fn is_given_up(error: &anyhow::Error) -> bool {
    let text = error.to_string();
    ["etcdserver: request timed out", "etcdserver: too many requests"].iter().any(|end| text.ends_with(end))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_load_ends_when_both_its_requests_and_its_time_are_over() {
        let load = Load { requests: 3, at_least: Duration::from_secs(2), ..Load::new(Kind::Put) };
        let numbers = |seconds: [u64; 5]| {
            let progress = Progress::new(&load);
            seconds.map(|elapsed| progress.take(&load, Duration::from_secs(elapsed)))
        };
        assert_eq!(numbers([0, 0, 0, 1, 2]), [Some(2), Some(1), Some(0), Some(3), None]);
        assert_eq!(numbers([0, 2, 3, 4, 5]), [Some(2), Some(1), Some(0), None, None]);
    }
}
