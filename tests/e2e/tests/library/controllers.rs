//! Informers and controllers, with a server.

use std::{
    sync::{
        Arc, Mutex,
        atomic::{AtomicUsize, Ordering},
    },
    time::Duration,
};

use mainstay_client::{Client, Error, Key};
use mainstay_controller::{Backoff, Controller, Failure, Informer, Next, Reconcile, TimedOut, Work};
use tokio::sync::{Notify, Semaphore, mpsc, oneshot};

use crate::{
    library::{connect, with_server},
    relay::Relay,
};

pub(super) async fn numbers(client: &Client, prefix: &str) -> Informer<u32> {
    Informer::open(client, prefix, |entry| entry.value.to_string().parse::<u32>()).await.unwrap()
}

/// Counts in `counts/NAME` how often `n/NAME` was handled.
struct Count {
    counts: Informer<u32>,
    failures: Arc<Mutex<Vec<String>>>,
    done: Arc<Notify>,
    /// Each call of the handler needs one permit.
    permits: Arc<Semaphore>,
    running: AtomicUsize,
}

impl Reconcile for Count {
    async fn reconcile(&self, work: &Work) -> Result<Next, Failure> {
        self.permits.acquire().await?.forget();
        assert_eq!(
            self.running.fetch_add(1, Ordering::Relaxed),
            0,
            "two calls for the same key at the same time"
        );
        let key = Key::from(work.key().to_str()?.replace("n/", "counts/"));
        let view = self.counts.view();
        let known = view.get(&key).map(|count| count.map(|count| (count.mod_revision, count.value)));
        let written = match known {
            Err(wrong) => {
                self.running.fetch_sub(1, Ordering::Relaxed);
                return Err(wrong.into());
            }
            Ok(Some((revision, count))) => work.update_if(key, revision, (count + 1).to_string()).await,
            Ok(None) => work.create(key, "1").await,
        };
        self.running.fetch_sub(1, Ordering::Relaxed);
        self.done.notify_one();
        written?;
        Ok(Next::Change)
    }

    fn failed(&self, key: &Key, error: &Failure, _: Duration) {
        self.failures.lock().unwrap().push(format!("{key}: {error}"));
        self.done.notify_one();
    }
}

#[test]
fn keys_that_change_during_a_call_are_handled_again() {
    with_server(&[], async |address| {
        let client = connect(&address).await;
        client.put("n/a", "1").await.unwrap();
        let keys = numbers(&client, "n/").await;
        let counts = numbers(&client, "counts/").await;
        let failures = Arc::<Mutex<Vec<String>>>::default();
        let done = Arc::new(Notify::new());
        let permits = Arc::new(Semaphore::new(0));
        let count = Count {
            counts: counts.clone(),
            failures: Arc::clone(&failures),
            done: Arc::clone(&done),
            permits: Arc::clone(&permits),
            running: AtomicUsize::new(0),
        };
        let (stop, stopped) = oneshot::channel::<()>();
        // The handler computes counts from the informer's copy, so the controller must wait for its own
        // writes.
        let controller = Controller::new(&keys).owns(&counts, |_| None::<Key>);
        let controller = controller.run(count, async { drop(stopped.await) });
        let controller = tokio::spawn(controller);

        // The first call waits while the key changes several times.
        let mut last = client.put("n/a", "2").await.unwrap();
        for value in 3..10 {
            last = client.put("n/a", value.to_string()).await.unwrap();
        }
        keys.at_least(last).await.unwrap();
        permits.add_permits(100);
        done.notified().await;
        done.notified().await;
        // Each later change is handled with a copy that contains the previous write, so there is no conflict.
        for value in 10..30 {
            client.put("n/a", value.to_string()).await.unwrap();
            done.notified().await;
        }
        stop.send(()).unwrap();
        controller.await.unwrap().unwrap();
        assert_eq!(*failures.lock().unwrap(), [""; 0]);
        let count = counts.latest().await.unwrap().get("counts/a").unwrap().unwrap().value;
        // The informer may have seen the first write before or after the first call.
        assert!((22..=23).contains(&count), "{count}");
    });
}

#[test]
fn failed_calls_are_repeated_and_invalid_values_hide_no_others() {
    with_server(&[], async |address| {
        let client = connect(&address).await;
        let keys = numbers(&client, "n/").await;
        let counts = numbers(&client, "counts/").await;
        client.put("counts/a", "many").await.unwrap();
        let failures = Arc::<Mutex<Vec<String>>>::default();
        let done = Arc::new(Notify::new());
        let count = Count {
            counts: counts.clone(),
            failures: Arc::clone(&failures),
            done: Arc::clone(&done),
            permits: Arc::new(Semaphore::new(100)),
            running: AtomicUsize::new(0),
        };
        let (stop, stopped) = oneshot::channel::<()>();
        // The repair below does not notify this controller. The controller finds out by retrying.
        let backoff = Backoff { first: Duration::from_millis(1), longest: Duration::from_millis(20) };
        let controller = Controller::new(&keys).workers(1).backoff(backoff);
        let controller = controller.run(count, async { drop(stopped.await) });
        let controller = tokio::spawn(controller);
        client.put("n/a", "1").await.unwrap();
        done.notified().await;
        client.put("n/b", "1").await.unwrap();
        while client.get("counts/b").await.unwrap().is_none() {
            done.notified().await;
        }
        let wrong = counts.latest().await.unwrap().get("counts/a").unwrap_err().to_string();
        assert!(wrong.starts_with("the value of counts/a at revision"), "{wrong}");
        while !failures.lock().unwrap().contains(&format!("n/a: {wrong}")) {
            done.notified().await;
        }
        // After the repair, the next attempt succeeds.
        client.put("counts/a", "5").await.unwrap();
        while client.get("counts/a").await.unwrap().unwrap().value != "6" {
            done.notified().await;
        }
        stop.send(()).unwrap();
        controller.await.unwrap().unwrap();
    });
}

/// Writes the name of the last controller that handled a key.
struct Sign {
    me: &'static str,
    leads: Arc<Notify>,
    tried: Arc<Notify>,
}

impl Reconcile for Sign {
    async fn reconcile(&self, work: &Work) -> Result<Next, Failure> {
        let signed = work.put("signed", self.me).await;
        self.tried.notify_one();
        signed?;
        Ok(Next::After(Duration::from_millis(10)))
    }

    fn failed(&self, _: &Key, error: &Failure, _: Duration) {
        let passes = matches!(
            error.downcast_ref::<Error>(),
            Some(Error::Lost { .. } | Error::Unavailable { .. } | Error::OutcomeUnknown { .. })
        );
        assert!(passes, "{error}");
    }

    fn leads(&self, leads: bool) {
        if leads {
            self.leads.notify_one();
        }
    }
}

#[test]
fn another_controller_continues_when_the_leader_fails() {
    with_server(&[], async |address| {
        let relay = Relay::to(&address).await;
        let direct = connect(&address).await;
        direct.put("n/a", "1").await.unwrap();
        let begin = async |client: Client, me: &'static str| {
            let keys = numbers(&client, "n/").await;
            let leads = Arc::new(Notify::new());
            let tried = Arc::new(Notify::new());
            let sign = Sign { me, leads: Arc::clone(&leads), tried: Arc::clone(&tried) };
            let controller = Controller::new(&keys).elected("lead", me).takeover(Duration::from_secs(2));
            let task = tokio::spawn(controller.run(sign, std::future::pending()));
            (leads, tried, task)
        };
        let (leads, tried, first) = begin(connect(relay.address()).await, "first").await;
        leads.notified().await;
        tried.notified().await;
        let (leads, tried, second) = begin(direct.clone(), "second").await;
        relay.refuse(true);
        leads.notified().await;
        tried.notified().await;
        // The former leader is connected again, and writes nothing.
        relay.refuse(false);
        for _ in 0..20 {
            tried.notified().await;
            assert_eq!(direct.get("signed").await.unwrap().unwrap().value, "second");
        }
        assert!(!first.is_finished() && !second.is_finished());
        first.abort();
        second.abort();
    });
}

/// Reports each call as a line. It hangs for the value 0, and panics for 13.
pub(super) struct Report {
    keys: Informer<u32>,
    lines: mpsc::UnboundedSender<String>,
}

/// The lines of a [`Report`].
pub(super) struct Lines(mpsc::UnboundedReceiver<String>);

impl Lines {
    /// Waits until all these lines have come, in any order, and skips others.
    pub(super) async fn expect(&mut self, wanted: &[&str]) {
        let mut wanted = wanted.to_vec();
        while !wanted.is_empty() {
            let line = self.0.recv().await.unwrap_or_else(|| panic!("{wanted:?} did not come"));
            wanted.retain(|wanted| *wanted != line);
        }
    }
}

impl Report {
    pub(super) fn of(keys: &Informer<u32>) -> (Report, Lines) {
        let (lines, received) = mpsc::unbounded_channel();
        (Report { keys: keys.clone(), lines }, Lines(received))
    }

    fn say(&self, line: String) {
        // The test may be over.
        let _ = self.lines.send(line);
    }
}

impl Reconcile for Report {
    async fn reconcile(&self, work: &Work) -> Result<Next, Failure> {
        let value = self.keys.view().get(work.key())?.map(|number| number.value);
        match value {
            Some(0) => std::future::pending().await,
            Some(13) => crate::library::panics::unwind(),
            Some(value) => self.say(format!("{} is {value}", work.key())),
            None => self.say(format!("{} is gone", work.key())),
        }
        Ok(Next::Change)
    }

    fn failed(&self, key: &Key, error: &Failure, _: Duration) {
        self.say(if error.is::<TimedOut>() { format!("{key} timed out") } else { format!("{key}: {error}") });
    }

    fn slow(&self, key: &Key, _: Duration) {
        self.say(format!("{key} is slow"));
    }

    fn leads(&self, leads: bool) {
        self.say(format!("leads: {leads}"));
    }
}

#[test]
fn a_new_leader_processes_a_deletion_that_the_former_one_has_missed() {
    with_server(&[], async |address| {
        let client = connect(&address).await;
        client.put("n/a", "1").await.unwrap();
        // This leader does nothing, like one that is cut off.
        let session = client.session(Duration::from_secs(600)).await.unwrap();
        let former = session.campaign("lead", "former").await.unwrap();
        let keys = numbers(&client, "n/").await;
        let (report, mut lines) = Report::of(&keys);
        let standby =
            tokio::spawn(Controller::new(&keys).elected("lead", "next").run(report, std::future::pending()));
        tokio::task::yield_now().await;
        client.delete("n/a").await.unwrap();
        assert!(keys.latest().await.unwrap().is_empty());
        former.resign().await.unwrap();
        lines.expect(&["leads: true", "n/a is gone"]).await;

        standby.abort();
        lines.expect(&["leads: false"]).await;
    });
}

#[test]
fn calls_that_hang_are_reported_and_cancelled() {
    with_server(&[], async |address| {
        let client = connect(&address).await;
        for key in ["n/a", "n/b", "n/c", "n/d"] {
            client.put(key, "0").await.unwrap();
        }
        let keys = numbers(&client, "n/").await;
        let (report, mut lines) = Report::of(&keys);
        let patient = Controller::new(&keys).slow_after(Duration::from_millis(10));
        let patient = tokio::spawn(patient.run(report, std::future::pending()));
        lines.expect(&["n/a is slow", "n/d is slow"]).await;
        patient.abort();

        let (report, mut lines) = Report::of(&keys);
        let strict = Controller::new(&keys).timeout(Duration::from_millis(50));
        let strict = tokio::spawn(strict.run(report, std::future::pending()));
        lines.expect(&["n/a timed out", "n/d timed out"]).await;
        client.put("n/e", "1").await.unwrap();
        client.delete("n/a").await.unwrap();
        lines.expect(&["n/e is 1", "n/a is gone"]).await;
        strict.abort();
    });
}
