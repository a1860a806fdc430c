//! Locks, elections, barriers and queues, also together with Go's recipes (`etcdctl lock` and `etcdctl
//! elect`).

use std::{
    io::{BufRead, BufReader},
    process::{Child, Command, Stdio},
    time::Duration,
};

use mainstay_client::{Client, Error, Keys, Op, Session, raw::Standing};
use tokio::time::timeout;

use crate::{
    library::{connect, with_server},
    relay::Relay,
};

const TTL: Duration = Duration::from_secs(60);

/// Waits until exactly `count` keys start with `prefix`.
async fn until(client: &Client, prefix: &str, count: u64) {
    while client.range(Keys::prefix(prefix)).count().await.unwrap() != count {}
}

/// Adds 1 in two steps. An increment would be lost if two clients did that at the same time.
async fn add(client: &Client) {
    let count =
        client.get("count").await.unwrap().map_or(0, |entry| entry.value.to_str().unwrap().parse().unwrap());
    client.put("count", (count + 1).to_string()).await.unwrap();
}

#[test]
fn a_lock_has_one_owner_at_a_time() {
    with_server(&[], async |address| {
        let client = connect(&address).await;
        let sessions = [client.session(TTL).await.unwrap(), client.session(TTL).await.unwrap()];
        // Tasks with the same session exclude each other, too.
        let tasks = (0..12).map(|task: usize| {
            let client = client.clone();
            let session = sessions[task % 2].clone();
            tokio::spawn(async move {
                let lock = session.lock("m").await.unwrap();
                add(&client).await;
                // Half of the locks are released in the background.
                if task % 4 < 2 {
                    lock.unlock().await.unwrap();
                }
            })
        });
        for task in tasks.collect::<Vec<_>>() {
            task.await.unwrap();
        }
        assert_eq!(client.get("count").await.unwrap().unwrap().value, "12");
        until(&client, "m/", 0).await;
    });
}

#[test]
fn a_lost_lock_is_reported_and_fenced() {
    with_server(&[], async |address| {
        let client = connect(&address).await;
        let session = client.namespace("ns/").session(TTL).await.unwrap();
        let lock = session.lock("m").await.unwrap();
        assert_eq!(lock.key().to_string(), format!("m/{}", session.id()));
        assert!(session.try_lock("m").await.unwrap().is_none());
        // The fence works in a transaction of any client, whatever namespace the client has.
        let write = || client.txn().when(lock.fence()).then(Op::put("a", "1")).commit();
        assert!(write().await.unwrap().succeeded);
        assert!(timeout(Duration::from_millis(50), lock.lost()).await.is_err());
        client.delete(Keys::prefix("ns/m/")).await.unwrap();
        lock.lost().await;
        assert!(!write().await.unwrap().succeeded);
    });
}

#[test]
fn a_disconnected_owner_notices_before_the_lock_is_granted_again() {
    with_server(&[], async |address| {
        let relay = Relay::to(&address).await;
        let client = connect(relay.address()).await;
        let lock = client.session(Duration::from_secs(2)).await.unwrap().lock("m").await.unwrap();
        let other = connect(&address).await.session(TTL).await.unwrap();
        drop(relay);
        tokio::select! {
            biased;
            () = lock.lost() => {}
            taken = other.lock("m") => panic!("another client has the lock: {taken:?}"),
        }
        other.lock("m").await.unwrap();
    });
}

#[test]
fn a_dropped_future_leaves_the_queue() {
    with_server(&[], async |address| {
        let client = connect(&address).await;
        let first = client.session(TTL).await.unwrap();
        let second = client.session(TTL).await.unwrap();
        let held = first.lock("m").await.unwrap();
        for micros in (0..40).map(|step| step * 100) {
            assert!(timeout(Duration::from_micros(micros), second.lock("m")).await.is_err());
        }
        until(&client, "m/", 1).await;
        let token = held.revision();
        held.unlock().await.unwrap();
        assert!(second.lock("m").await.unwrap().revision() > token);
    });
}

#[test]
fn a_late_lock_request_blocks_no_others() {
    with_server(&[], async |address| {
        let relay = Relay::to(&address).await;
        let client = connect(relay.address()).await;
        let direct = connect(&address).await;
        let session = client.session(TTL).await.unwrap();
        let other = direct.session(TTL).await.unwrap();
        relay.lose_next_answer();
        let lock = session.lock("m").await.unwrap();
        assert_eq!(relay.lost(), 1);
        let key = lock.key().clone();
        lock.unlock().await.unwrap();
        // Simulates the lost request being executed late, after the unlock.
        direct.put(key, "").lease(&session).await.unwrap();
        other.lock("m").await.unwrap();
    });
}

/// A program may request the same lock twice with one session. If the second request is dropped, the lock
/// must remain.
#[test]
fn a_dropped_second_attempt_leaves_the_lock_alone() {
    with_server(&[], async |address| {
        let client = connect(&address).await;
        let session = client.session(TTL).await.unwrap();
        let join = || Standing::join(&session, "m", "", "the lock");
        let held = join().await.unwrap();
        let created = client.get(held.key()).await.unwrap().unwrap().create_revision;
        let mut dropped = 0;
        for micros in (0..40).map(|step| step * 50) {
            dropped += u32::from(timeout(Duration::from_micros(micros), join()).await.is_err());
        }
        assert!(dropped > 0);
        // An unchanged create revision proves that no dropped attempt deleted the key.
        let again = join().await.unwrap();
        assert_eq!(client.get(again.key()).await.unwrap().unwrap().create_revision, created);
    });
}

#[test]
fn leaders_are_elected_in_order() {
    with_server(&[], async |address| {
        let client = connect(&address).await;
        let a = client.session(TTL).await.unwrap();
        let b = client.session(TTL).await.unwrap();
        let mut observer = client.observe("e");
        let mut sees = async |value: Option<&str>| {
            let seen = observer.next().await.unwrap().map(|entry| entry.value.to_string());
            assert_eq!(seen.as_deref(), value);
        };
        sees(None).await;
        let leader = a.campaign("e", "a").await.unwrap();
        sees(Some("a")).await;
        leader.proclaim("a2").await.unwrap();
        sees(Some("a2")).await;
        let next = tokio::spawn(async move { b.campaign("e", "b").await });
        until(&client, "e/", 2).await;
        let token = leader.revision();
        leader.resign().await.unwrap();
        let next = next.await.unwrap().unwrap();
        assert!(next.revision() > token);
        sees(Some("b")).await;
        client.delete(next.key()).await.unwrap();
        sees(None).await;
        assert!(matches!(next.proclaim("late").await, Err(Error::Lost { .. })));
    });
}

/// A retried request could overwrite a later value.
#[test]
fn a_lost_proclamation_is_not_repeated() {
    with_server(&[], async |address| {
        let relay = Relay::to(&address).await;
        let client = connect(relay.address()).await;
        let session = client.session(TTL).await.unwrap();
        let leader = session.campaign("e", "a").await.unwrap();
        relay.lose_next_answer();
        let lost = leader.proclaim("b").await;
        assert!(matches!(lost, Err(Error::OutcomeUnknown { .. })), "{lost:?}");
        assert_eq!(client.get(leader.key()).await.unwrap().unwrap().value, "b");
    });
}

#[test]
fn readers_share_and_writers_do_not() {
    with_server(&[], async |address| {
        let client = connect(&address).await;
        let session = client.session(TTL).await.unwrap();
        let readers = [session.read_lock("m").await.unwrap(), session.read_lock("m").await.unwrap()];
        let lock = |session: Session| async move { session.write_lock("m").await };
        let writer = tokio::spawn(lock(session.clone()));
        until(&client, "m/", 3).await;
        let late = tokio::spawn({
            let session = session.clone();
            async move { session.read_lock("m").await }
        });
        until(&client, "m/", 4).await;
        assert!(!writer.is_finished() && !late.is_finished());
        for reader in readers {
            reader.unlock().await.unwrap();
        }
        let writer = writer.await.unwrap().unwrap();
        assert!(!late.is_finished());
        writer.unlock().await.unwrap();
        late.await.unwrap().unwrap();
    });
}

#[test]
fn barriers_block_and_queues_return_each_item_once() {
    with_server(&[], async |address| {
        let client = connect(&address).await;
        let barrier = client.barrier("b");
        barrier.wait().await.unwrap();
        barrier.hold().await.unwrap();
        assert!(matches!(barrier.hold().await, Err(Error::Conflict { .. })));
        let waiting = tokio::spawn({
            let barrier = barrier.clone();
            async move { barrier.wait().await }
        });
        client.put("unrelated", "1").await.unwrap();
        assert!(!waiting.is_finished());
        barrier.release().await.unwrap();
        waiting.await.unwrap().unwrap();

        let queue = client.queue("q");
        let take = || {
            let queue = queue.clone();
            tokio::spawn(async move { queue.pop().await.unwrap().to_string() })
        };
        let takers = [take(), take(), take()];
        for item in ["1", "2", "3", "4"] {
            queue.push(item).await.unwrap();
        }
        let mut taken = vec![queue.pop().await.unwrap().to_string()];
        for taker in takers {
            taken.push(taker.await.unwrap());
        }
        taken.sort();
        assert_eq!(taken, ["1", "2", "3", "4"]);
    });
}

/// Each consumer lists several items at once. Items that the other consumer has removed are skipped.
#[test]
fn consumers_share_a_queue_in_order() {
    with_server(&[], async |address| {
        let client = connect(&address).await;
        let consumers = [client.queue("q"), client.queue("q")];
        for item in 0..50 {
            consumers[0].push(item.to_string()).await.unwrap();
        }
        for item in 0..50 {
            let consumer = &consumers[usize::from(item % 20 > 8)];
            assert_eq!(consumer.pop().await.unwrap(), item.to_string().as_str());
        }
        until(&client, "q/", 0).await;
    });
}

/// A process of etcd's own `etcdctl`, which uses the recipes of Go's library. `start` returns `None` if it is
/// not installed.
struct Go(Child);

impl Drop for Go {
    fn drop(&mut self) {
        starter::child::kill(&mut self.0);
    }
}

impl Go {
    fn start(address: &str, arguments: &[&str]) -> Option<Go> {
        let etcdctl = super::etcd::upstream("etcdctl-3.7")?;
        let mut command = Command::new(etcdctl);
        command.args(["--endpoints", address]).args(arguments).stdout(Stdio::piped());
        Some(Go(starter::child::end_with_parent(&mut command).spawn().unwrap()))
    }

    /// The next line of its output.
    async fn line(&mut self) -> String {
        let mut out = self.0.stdout.take().unwrap();
        let read = tokio::task::spawn_blocking(move || {
            let mut line = String::new();
            // A one-byte buffer, because buffered data would be lost after each line.
            BufReader::with_capacity(1, &mut out).read_line(&mut line).unwrap();
            (line.trim().to_owned(), out)
        });
        let (line, out) = read.await.unwrap();
        self.0.stdout = Some(out);
        line
    }

    async fn interrupt(mut self) {
        starter::child::signal(&self.0, starter::Signal::INT).unwrap();
        tokio::task::spawn_blocking(move || self.0.wait().unwrap()).await.unwrap();
    }
}

#[test]
fn go_and_rust_share_a_lock() {
    with_server(&[], async |address| {
        let client = connect(&address).await;
        let session = client.session(TTL).await.unwrap();
        let Some(mut go) = Go::start(&address, &["lock", "m"]) else { return };
        let key = go.line().await;
        assert!(client.get(&key).await.unwrap().is_some(), "{key}");
        assert!(session.try_lock("m").await.unwrap().is_none());

        let waiting = tokio::spawn(async move { session.lock("m").await });
        until(&client, "m/", 2).await;
        assert!(!waiting.is_finished());
        go.interrupt().await;
        let ours = waiting.await.unwrap().unwrap();

        let Some(mut go) = Go::start(&address, &["lock", "m"]) else { return };
        until(&client, "m/", 2).await;
        assert!(client.get(ours.key()).await.unwrap().is_some());
        ours.unlock().await.unwrap();
        assert!(go.line().await.starts_with("m/"));
        go.interrupt().await;
    });
}

#[test]
fn go_and_rust_elect_one_leader() {
    with_server(&[], async |address| {
        let client = connect(&address).await;
        let session = client.session(TTL).await.unwrap();
        let Some(mut go) = Go::start(&address, &["elect", "e", "gopher"]) else { return };
        assert!(go.line().await.starts_with("e/"));
        let mut observer = client.observe("e");
        assert_eq!(observer.next().await.unwrap().unwrap().value, "gopher");
        let waiting = tokio::spawn(async move { session.campaign("e", "crab").await });
        until(&client, "e/", 2).await;
        assert!(!waiting.is_finished());
        go.interrupt().await;
        waiting.await.unwrap().unwrap();
        let leader = observer.next().await.unwrap();
        assert!(leader.is_none_or(|leader| leader.value == "crab"));
    });
}
