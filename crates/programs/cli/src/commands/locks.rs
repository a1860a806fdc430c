//! `lock` and `elect`.
//!
//! The client waits for servers without a time limit, except while it holds a lock. When the lease expires, the command
//! is terminated immediately. Releasing a lock takes at most `--timeout`.

mod ending;

use std::{
    io,
    process::{Command, ExitStatus, Stdio},
    time::Duration,
};

use advice::{advice, mainstay};
use client::{Client, Election, Error, Interrupt, Mutex, Observer, Session};
use cmdline::words;
use proto::mvccpb::KeyValue;
use rustix::process::{Pid, Signal, kill_process};
use serde_json::json;
use tokio::{
    signal::unix::{self, SignalKind, signal},
    time::{Instant, sleep, sleep_until, timeout, timeout_at},
};

use crate::{
    context::Context,
    fail::{Done, FAILED, Failed},
    flag, kv,
    output::{self, shown},
    table::Row,
};

/// Longer than any process runs, and short enough to add to the time.
const FOR_EVER: Duration = Duration::from_secs(100 * 365 * 86_400);

/// Converts the error of a signal handler.
fn taken<T>(signals: io::Result<T>) -> Done<T> {
    signals.map_err(|error| Failed::new(format!("signals cannot be handled: {error}")))
}

async fn session(context: &Context, client: &Client) -> Done<Session> {
    let ttl = super::leases::seconds(context.flags.get(flag::TTL_TEXT))?;
    if ttl < 1 {
        return Err(Failed::misused("--ttl must be 1 or more"));
    }
    Ok(Session::open(client, ttl).await?)
}

/// Waits for `work`, and prints what it is waiting for if that takes longer than a moment.
async fn patiently<T>(what: &str, work: impl Future<Output = T>) -> T {
    /// A free lock is acquired within this time.
    const MOMENT: Duration = Duration::from_secs(1);
    let mut work = std::pin::pin!(work);
    if let Ok(done) = timeout(MOMENT, &mut work).await {
        return done;
    }
    output::eprint_text(&format!("waiting for {what}\n"));
    work.await
}

/// The error for a lost lock or leadership.
fn lost(what: &str) -> Failed {
    Failed::new(format!("{what} is lost: its key was deleted, or its lease could not be renewed in time"))
        .next(advice!("`{}`; with a longer --ttl it survives longer failures", mainstay!("status")))
}

/// Releases a lock or a leadership, so that the next client need not wait until the lease expires. Since the cluster
/// may be unreachable, this gives up after `timeout` or at the next signal.
async fn give_back(time_limit: Duration, work: impl Future<Output = Result<(), Error>>) -> Done {
    let mut interrupt = taken(Interrupt::new())?;
    let why = tokio::select! {
        done = timeout(time_limit, work) => match done {
            Ok(done) => return done.map_err(Failed::from),
            Err(_) => "no answer in time",
        },
        () = interrupt.wait() => "interrupted",
    };
    Err(Failed::new(format!("not released ({why}): it expires with its lease, after --ttl seconds")))
}

/// Ends once `deadline` has passed and another client is seen to hold the lock. A free lock is taken even after the deadline.
async fn held_beyond(deadline: Instant, session: &Session, name: Vec<u8>) {
    const PAUSE: Duration = Duration::from_millis(100);
    sleep_until(deadline).await;
    loop {
        let holder = Observer::new(session.client(), name.clone()).without_copies().current().await;
        if holder.is_ok_and(|holder| holder.kvs.first().is_some_and(|key| key.lease != session.lease())) {
            return;
        }
        sleep(PAUSE).await;
    }
}

pub(crate) async fn lock(context: Context) -> Done {
    let wait = u64::try_from(context.flags.get(flag::WAIT_AT_MOST))
        .map_err(|_| Failed::misused("--wait is negative"))?;
    let wait = if context.flags.changed(flag::WAIT_AT_MOST) { Duration::from_nanos(wait) } else { FOR_EVER };
    let deadline = Instant::now() + wait;
    // A cluster that does not answer gets the time of one request more.
    let last = deadline + context.timeout();
    let unanswered = || Failed::from(Error::TimeUp(None));
    let opened = async { session(&context, &context.connect_patiently().await?).await };
    let session = timeout_at(last, opened).await.map_err(|_| unanswered())??;
    let mut interrupt = taken(Interrupt::new())?;
    let mut terminated = taken(signal(SignalKind::terminate()))?;
    let waiting = format!("the lock {:?}, which another client holds", shown(&context.bytes(0)));
    let mutex = tokio::select! {
        locked = patiently(&waiting, Mutex::lock(&session, context.bytes(0))) => locked?,
        () = interrupt.wait() => {
            // Revoking the lease also removes the place in the queue.
            let _ = give_back(context.timeout(), session.close()).await;
            return Err(Failed::new("interrupted before the lock was free"));
        }
        held = timeout_at(last, held_beyond(deadline, &session, context.bytes(0))) => {
            let _ = give_back(context.timeout(), session.close()).await;
            let taken = || Failed::new(format!("gave up waiting for {waiting}")).next("a longer --wait");
            return Err(held.map_or_else(|_| unanswered(), |()| taken()));
        }
    };
    let done = match &context.args[1..] {
        [] => {
            let row = Row::new(
                [("key", json!(shown(mutex.key()))), ("revision", json!(mutex.revision()))],
                vec![shown(mutex.key())],
            );
            let plain = format!("locked as {} (fencing token {})\n", shown(mutex.key()), mutex.revision());
            output::one(context.format, row, plain)?;
            tokio::select! {
                () = interrupt.wait() => Some(Ok(())),
                () = mutex.lost() => None,
            }
        }
        [name, args @ ..] => {
            let mut command = Command::new(words::to_os(name));
            command
                .args(args.iter().map(|word| words::to_os(word)))
                .env("MAINSTAY_LOCK_KEY", shown(mutex.key()))
                .env("MAINSTAY_LOCK_REVISION", mutex.revision().to_string())
                .stdin(if context.flags.get(flag::STDIN) { Stdio::inherit() } else { Stdio::null() });
            execute(command, mutex.lost(), &mut terminated).await
        }
    };
    // The lock's key is gone, or will soon expire with its lease, so there is nothing to release.
    let Some(done) = done else { return Err(lost("the lock")) };
    let unlocked = async {
        mutex.unlock().await?;
        session.close().await
    };
    let unlocked = give_back(context.timeout(), unlocked).await;
    done?;
    unlocked
}

/// Runs a command while the lock is held. Terminates the command and returns `None` if the lock is lost.
async fn execute(
    mut command: Command,
    lost: impl Future<Output = ()>,
    terminated: &mut unix::Signal,
) -> Option<Done> {
    let mut child = match command.spawn() {
        Ok(child) => child,
        Err(error) => {
            let name = command.get_program().to_string_lossy();
            return Some(Err(Failed::new(format!("{name} cannot be started: {error}"))));
        }
    };
    // Another thread owns the child and waits for it. The process id stays valid until that thread returns.
    let id = Pid::from_child(&child);
    let _watchdog = ending::Watchdog::of(id);
    let mut waited = tokio::task::spawn_blocking(move || child.wait());
    let mut lost = std::pin::pin!(lost);
    let status = loop {
        tokio::select! {
            status = &mut waited => break status,
            () = &mut lost => {
                ending::end(id, waited).await;
                return None;
            }
            // Container runtimes send SIGTERM to this process only, so it is forwarded. An interrupt from the terminal also
            // reaches the command, which decides how to react.
            _ = terminated.recv() => {
                let _ = kill_process(id, Signal::TERM);
            }
        }
    };
    Some(match status.map_err(io::Error::from).flatten() {
        Ok(status) if status.success() => Ok(()),
        Ok(status) => Err(Failed::quietly(code(status))),
        Err(error) => Err(Failed::new(error.to_string())),
    })
}

fn code(status: ExitStatus) -> u8 {
    status.code().and_then(|code| u8::try_from(code).ok()).filter(|code| *code != 0).unwrap_or(FAILED)
}

pub(crate) async fn elect(context: Context) -> Done {
    if context.flags.get(flag::ONCE) {
        return leader(&context).await;
    }
    let client = context.connect_patiently().await?;
    match context.args.get(1) {
        None => observe(&context, &client).await,
        Some(value) => campaign(&context, &client, value).await,
    }
}

/// Prints the current leader.
async fn leader(context: &Context) -> Done {
    let client = context.connect().await?;
    match Observer::new(&client, context.bytes(0)).without_copies().current().await?.kvs.first() {
        Some(pair) => show(context, pair),
        None => Err(Failed::new(format!("the election {:?} has no leader", shown(&context.bytes(0))))),
    }
}

fn show(context: &Context, pair: &KeyValue) -> Done {
    let plain = format!("{} leads with {}\n", shown(&pair.key), shown(&pair.value));
    output::one(context.format, kv::row(pair, false), plain)
}

async fn campaign(context: &Context, client: &Client, value: &str) -> Done {
    let session = session(context, client).await?;
    let mut interrupt = taken(Interrupt::new())?;
    let election = tokio::select! {
        candidate = Election::campaign(&session, context.bytes(0), words::to_bytes(value)) => candidate?,
        () = interrupt.wait() => {
            // The candidate's key may have been written already. If it remained, it would win the election later.
            let _ = give_back(context.timeout(), session.close()).await;
            return Err(Failed::new("interrupted before the election was won"));
        }
    };
    let won = tokio::select! {
        won = patiently("the current leader to resign", election.win()) => Some(won),
        () = interrupt.wait() => None,
    };
    let Some(won) = won else {
        let _ = give_back(context.timeout(), session.close()).await;
        return Err(Failed::new("interrupted before the election was won"));
    };
    won?;
    let row = Row::new(
        [("key", json!(shown(election.key()))), ("value", json!(value))],
        vec![shown(election.key())],
    );
    output::one(
        context.format,
        row,
        format!("leading as {} with {}\n", shown(election.key()), shown(&words::to_bytes(value))),
    )?;
    tokio::select! {
        () = interrupt.wait() => {}
        () = election.lost() => return Err(lost("the leadership")),
    }
    let resigned = async {
        election.resign().await?;
        session.close().await
    };
    give_back(context.timeout(), resigned).await
}

async fn observe(context: &Context, client: &Client) -> Done {
    let mut observer = Observer::new(client, context.bytes(0)).without_copies();
    let mut reply = patiently("a leader; the election has none", observer.next()).await?;
    loop {
        reply.kvs.iter().try_for_each(|pair| show(context, pair))?;
        reply = observer.next().await?;
    }
}

#[cfg(test)]
mod tests {
    use std::future::{pending, ready};

    use rustix::process::getpid;

    use super::*;

    /// Duration of the command in tests if nothing terminates it.
    const LASTING_SECS: u64 = 60;

    /// Also waits for the command, because the runtime joins the thread that is waiting for the command.
    fn run<T>(work: impl Future<Output = T>) -> T {
        tokio::runtime::Builder::new_current_thread().enable_all().build().unwrap().block_on(work)
    }

    /// A signal reaches all tests in this process, so only the test that sends SIGTERM may listen for it.
    fn unsent_signal() -> unix::Signal {
        signal(SignalKind::user_defined2()).unwrap()
    }

    async fn hold(lost: impl Future<Output = ()>, terminate: bool) -> Option<Done> {
        let mut terminated =
            if terminate { signal(SignalKind::terminate()).unwrap() } else { unsent_signal() };
        if terminate {
            kill_process(getpid(), Signal::TERM).unwrap();
        }
        let mut command = Command::new("sleep");
        command.arg(LASTING_SECS.to_string());
        execute(command, lost, &mut terminated).await
    }

    #[test]
    fn a_command_ends_with_its_lock() {
        let begun = Instant::now();
        assert!(run(hold(ready(()), false)).is_none());
        assert!(begun.elapsed() < Duration::from_secs(LASTING_SECS / 2), "it was left alone");
    }

    #[cfg(target_os = "linux")]
    #[test]
    fn the_children_of_a_command_end_with_its_lock() {
        let dir = tempfile::tempdir().unwrap();
        let file = dir.path().join("child");
        let mut command = Command::new("sh");
        command.arg("-c").arg("sleep \"$1\" & echo $! > \"$0.new\" && mv \"$0.new\" \"$0\"; wait");
        command.arg(&file).arg(LASTING_SECS.to_string());
        let done = run(async {
            let started = async {
                while !file.exists() {
                    tokio::time::sleep(Duration::from_millis(1)).await;
                }
            };
            execute(command, started, &mut unsent_signal()).await
        });
        assert!(done.is_none());
        let child: i32 = std::fs::read_to_string(&file).unwrap().trim().parse().unwrap();
        assert!(os::process::all().iter().all(|process| process.id != child), "it was left alone");
    }

    #[test]
    fn a_command_receives_the_termination_signal() {
        let done = run(hold(pending(), true)).unwrap();
        assert_eq!(done.unwrap_err().code, FAILED, "ended by a signal");
    }

    #[test]
    fn a_lost_server_does_not_hold_up_the_end() {
        let failed = run(give_back(Duration::from_millis(1), pending())).unwrap_err();
        assert!(failed.text().contains("it expires with its lease"), "{}", failed.text());
    }
}
