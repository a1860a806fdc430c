//! Runs the command that prints keys.

use std::{
    io::Read,
    os::unix::process::CommandExt,
    process::{Command, Stdio},
    sync::mpsc::{Receiver, channel},
    thread,
    time::{Duration, Instant},
};

use rustix::process::{Pid, Signal, kill_process_group};
use zeroize::Zeroizing;

use crate::{foreign, parse::INPUT_BYTES_MAX};

/// Interval for polling whether the command has exited, after it has closed its output.
const POLL: Duration = Duration::from_millis(5);
/// How long to wait for the rest of the error messages of a command that has failed.
const STDERR_TIMEOUT: Duration = Duration::from_millis(200);

type Output = Zeroizing<Vec<u8>>;

/// Runs `line` with `/bin/sh` and returns its output. After `timeout` it is killed, along with its child processes.
///
/// # Errors
/// A phrase that completes "the command ...". It never contains `line`, which may include a password.
pub(crate) fn output(line: &str, timeout: Duration) -> Result<Output, String> {
    let deadline = Instant::now() + timeout;
    let mut shell = Command::new("/bin/sh");
    shell.args(["-c", line]).process_group(0);
    let child = shell.stdin(Stdio::null()).stdout(Stdio::piped()).stderr(Stdio::piped()).spawn();
    let mut child = child.map_err(|error| format!("cannot be started: {error}"))?;
    let stdout = collect(child.stdout.take(), false);
    let stderr = collect(child.stderr.take(), true);
    let printed = stdout.recv_timeout(timeout).ok();
    let is_too_long = printed.as_ref().is_some_and(|bytes| bytes.len() > INPUT_BYTES_MAX);
    let status = loop {
        if printed.is_none() || is_too_long || Instant::now() >= deadline {
            // The shell has not been reaped, so its pid still identifies the process group.
            let _ = kill_process_group(Pid::from_child(&child), Signal::KILL);
            let _ = child.wait();
            return Err(if is_too_long {
                format!("prints more than {INPUT_BYTES_MAX} bytes")
            } else {
                format!("has not exited within {timeout:?}")
            });
        }
        match child.try_wait().map_err(|error| format!("cannot be waited for: {error}"))? {
            Some(status) => break status,
            None => thread::sleep(POLL),
        }
    };
    if status.success() {
        return Ok(printed.unwrap_or_default());
    }
    let stderr = stderr.recv_timeout(STDERR_TIMEOUT).unwrap_or_default();
    let stderr = String::from_utf8_lossy(&stderr);
    Err(match stderr.lines().rev().find(|line| !line.trim().is_empty()) {
        Some(last) => format!("has failed ({status}): {}", foreign::text(last)),
        None => format!("has failed ({status})"),
    })
}

/// Reads the beginning of a pipe on another thread. With `drains` it discards the rest, so that the command
/// does not block.
fn collect(pipe: Option<impl Read + Send + 'static>, drains: bool) -> Receiver<Output> {
    let (sender, receiver) = channel();
    let read = move || {
        let Some(mut pipe) = pipe else { return };
        // The buffer is never reallocated, because that would leave copies of the keys in freed memory.
        let mut bytes = Zeroizing::new(Vec::with_capacity(INPUT_BYTES_MAX + 64));
        if pipe.by_ref().take(INPUT_BYTES_MAX as u64 + 1).read_to_end(&mut bytes).is_ok() {
            if drains {
                let _ = std::io::copy(&mut pipe, &mut std::io::sink());
            }
            let _ = sender.send(bytes);
        }
    };
    // If the thread cannot be started, the receiver is disconnected and the command counts as failed.
    let _ = thread::Builder::new().name("key-command".into()).spawn(read);
    receiver
}

#[cfg(test)]
mod tests {
    use super::*;

    const LONG: Duration = Duration::from_secs(60);

    #[test]
    fn only_the_output_of_a_command_that_succeeds_counts() {
        assert_eq!(&output("echo noise >&2; printf 'a b'", LONG).unwrap()[..], b"a b");
        let error = output("echo a; exit 3", LONG).unwrap_err();
        assert_eq!(error, "has failed (exit status: 3)");
        assert_eq!(output("yes", LONG).unwrap_err(), "prints more than 65536 bytes");
    }

    #[test]
    fn a_command_that_hangs_is_killed() {
        for line in ["sleep 600", "exec >&-; sleep 600"] {
            assert_eq!(output(line, Duration::from_millis(50)).unwrap_err(), "has not exited within 50ms");
        }
    }
}
