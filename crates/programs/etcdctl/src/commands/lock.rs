//! `lock`: acquires a lock, and can run a command while it is held.

use std::{process::ExitStatus, time::Duration};

use client::{Client, Error, Interrupt, Mutex, Session};
use cmdline::words::{from_bytes, to_bytes, to_os};
use proto::etcdserverpb as pb;
use tokio::time::timeout;

use crate::{
    context::Context,
    fail::{Done, ERROR, Failed},
    flag,
    print::Printer,
};

/// How long an interrupted command tries to release its lock. It may be unable to reach any member.
pub(crate) const TIMEOUT: Duration = Duration::from_secs(5);

pub(crate) async fn run(mut context: Context) -> Done {
    if context.args.is_empty() {
        return Err(Failed::args("lock takes a lock name argument and an optional command to execute"));
    }
    let (client, printer) = context.connect_patiently().await?;
    // etcdctl uses its default for a TTL below one second.
    let ttl = match context.flags.get(flag::TTL) {
        ttl if ttl > 0 => ttl,
        _ => 60,
    };
    let session = Session::open(&client, ttl).await?;
    let mut interrupt = Interrupt::new().map_err(Failed::error)?;
    let mutex = tokio::select! {
        locked = Mutex::lock(&session, to_bytes(&context.args[0])) => locked?,
        () = interrupt.wait() => {
            // Revokes the lease, and with it the place in the queue.
            let _ = release(TIMEOUT, session.close()).await;
            return Err(Failed::error("context canceled"));
        }
    };
    match &context.args[1..] {
        [] => hold(&client, &printer, &session, &mutex, &mut interrupt).await,
        command => {
            let ended = execute(command, &mutex, &mut interrupt).await;
            // Like etcdctl, this waits until a member can be reached. A signal ends the wait.
            let unlocked = release(Duration::MAX, mutex.unlock()).await;
            ended?;
            unlocked
        }
    }
}

/// Releases a lock or resigns leadership. Gives up after `timeout`, or at the next signal.
pub(crate) async fn release(time_limit: Duration, work: impl Future<Output = Result<(), Error>>) -> Done {
    // The signal that interrupted the command does not count.
    let mut interrupt = Interrupt::new().map_err(Failed::error)?;
    let why = tokio::select! {
        done = timeout(time_limit, work) => match done {
            Ok(done) => return done.map_err(Failed::from),
            Err(_) => "no answer in time",
        },
        () = interrupt.wait() => "interrupted",
    };
    Err(Failed::error(format!("not released ({why}): it expires with its lease")))
}

async fn hold(
    client: &Client,
    printer: &Printer,
    session: &Session,
    mutex: &Mutex,
    interrupt: &mut Interrupt,
) -> Done {
    let request = pb::RangeRequest { key: mutex.key().to_vec().into(), ..Default::default() };
    let reply = tokio::select! {
        reply = client.range(request) => reply?,
        () = interrupt.wait() => return release(TIMEOUT, mutex.unlock()).await,
    };
    if reply.kvs.is_empty() {
        return Err(Failed::error("lock lost on init"));
    }
    printer.range(&reply)?;
    tokio::select! {
        () = interrupt.wait() => release(TIMEOUT, mutex.unlock()).await,
        () = session.expired() => Err(Failed::error("session expired")),
    }
}

/// Runs a command while the lock is held. Signals are ignored here: the command receives them too, and decides how to
/// react.
async fn execute(command: &[String], mutex: &Mutex, interrupt: &mut Interrupt) -> Done {
    let variables = [
        ("ETCD_LOCK_KEY", to_os(&from_bytes(mutex.key()))),
        ("ETCD_LOCK_REV", mutex.revision().to_string().into()),
    ];
    let name = command[0].clone();
    let args = command[1..].to_vec();
    let mut child = std::process::Command::new(to_os(&name))
        .args(args.iter().map(|word| to_os(word)))
        .envs(variables)
        .stdin(std::process::Stdio::null())
        .spawn()
        .map_err(|error| not_started(&name, &error))?;
    let mut waited = tokio::task::spawn_blocking(move || child.wait());
    let status = loop {
        tokio::select! {
            status = &mut waited => break status.map_err(Failed::error)?.map_err(Failed::error)?,
            () = interrupt.wait() => {}
        }
    };
    if status.success() { Ok(()) } else { Err(ended(status)) }
}

/// The error for a program that cannot be started, with Go's message.
pub(crate) fn not_started(name: &str, error: &std::io::Error) -> Failed {
    let reason = match error.kind() {
        std::io::ErrorKind::NotFound if !name.contains('/') => {
            return Failed::error(format!("exec: \"{name}\": executable file not found in $PATH"));
        }
        std::io::ErrorKind::NotFound => "no such file or directory".to_owned(),
        std::io::ErrorKind::PermissionDenied => "permission denied".to_owned(),
        _ => error.to_string(),
    };
    Failed::error(format!("fork/exec {name}: {reason}"))
}

fn ended(status: ExitStatus) -> Failed {
    let code = status.code().and_then(|code| u8::try_from(code).ok()).unwrap_or(u8::MAX);
    Failed::new(if code == 0 { ERROR } else { code }, status_text(status))
}

/// Describes how a child process exited, in Go's wording.
pub(crate) fn status_text(status: ExitStatus) -> String {
    use std::os::unix::process::ExitStatusExt;
    match (status.code(), status.signal()) {
        (Some(code), _) => format!("exit status {code}"),
        (None, Some(9)) => "signal: killed".to_owned(),
        (None, Some(15)) => "signal: terminated".to_owned(),
        (None, Some(2)) => "signal: interrupt".to_owned(),
        (None, signal) => format!("signal: signal {}", signal.unwrap_or_default()),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_lost_server_does_not_hold_up_the_end() {
        let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build().unwrap();
        let done = runtime.block_on(release(Duration::from_millis(1), std::future::pending()));
        let text = done.unwrap_err().text.unwrap();
        assert!(text.contains("it expires with its lease"), "{text}");
    }
}
