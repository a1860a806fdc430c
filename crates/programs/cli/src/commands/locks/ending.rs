//! Terminates a command that has lost its lock, along with the processes that it has started.
//!
//! Those processes are found by their parent process id. A separate process group would be simpler, but the command
//! could then neither read from the terminal nor be interrupted there.

use std::{
    io,
    os::unix::process::CommandExt,
    process::{Child, Command, ExitStatus, Stdio},
    time::{Duration, Instant},
};

use os::process::{Process, all as processes};
use rustix::process::{Pid, Signal, kill_process};
use tokio::{
    task::JoinHandle,
    time::{sleep, timeout},
};

use crate::output;

/// Time between SIGTERM and SIGKILL. Another client may already hold the lock.
const GRACE: Duration = Duration::from_secs(5);
/// Interval between checks for exited processes.
const MOMENT: Duration = Duration::from_millis(20);

/// Waits for the end of its input, and then terminates the process `$0` and its descendants. The children of a process are
/// looked up before it is signalled, because they get another parent when it exits.
const WATCHDOG: &str = r#"
end() {
    set -- "$1" $(grep -ls "^PPid:.$1\$" /proc/[0-9]*/status | cut -d/ -f3)
    kill -TERM "$1"
    shift
    for child; do end "$child"; done
}
read -r line
end "$0"
"#;

/// Terminates a command and its descendants if this process is killed, after which nothing renews the lock.
pub(super) struct Watchdog(Child);

impl Watchdog {
    /// `None` on a system without a shell.
    pub(super) fn of(command: Pid) -> Option<Watchdog> {
        let mut shell = Command::new("/bin/sh");
        shell.args(["-c", WATCHDOG]).arg(command.as_raw_nonzero().to_string());
        // In a group of its own, no signal from the terminal ends it.
        shell.process_group(0).stdin(Stdio::piped()).stdout(Stdio::null()).stderr(Stdio::null());
        shell.spawn().ok().map(Watchdog)
    }
}

impl Drop for Watchdog {
    /// The command has ended, and another process may get its id.
    fn drop(&mut self) {
        let _ = self.0.kill().and_then(|()| self.0.wait());
    }
}

/// Terminates a command that another thread is waiting for. Processes whose parents have already exited are not found.
pub(super) async fn end(command: Pid, waited: JoinHandle<io::Result<ExitStatus>>) {
    let begun = Instant::now();
    let is_command = |process: &Process| process.id == command.as_raw_nonzero().get();
    let running = processes();
    let mut family: Vec<Process> = running.iter().copied().filter(is_command).collect();
    grow(&mut family, &running);
    // Signal the command first: a shell would otherwise start its next command. If this fails, SIGKILL follows below.
    let _ = kill_process(command, Signal::TERM);
    send(Signal::TERM, family.iter().filter(|process| !is_command(process)));
    if timeout(GRACE, waited).await.is_err() {
        grow(&mut family, &processes());
        if let Err(error) = kill_process(command, Signal::KILL) {
            output::eprint_text(&format!(
                "Error: the command still runs without the lock, and cannot be killed: {error}\n"
            ));
        }
    }
    loop {
        grow(&mut family, &processes());
        family.retain(|process| !is_command(process));
        if family.is_empty() || begun.elapsed() >= GRACE {
            return send(Signal::KILL, family.iter());
        }
        sleep(MOMENT).await;
    }
}

fn send<'a>(signal: Signal, processes: impl Iterator<Item = &'a Process>) {
    for id in processes.filter_map(|process| Pid::from_raw(process.id)) {
        // It may have exited already.
        let _ = kill_process(id, signal);
    }
}

/// Removes exited processes from `family`, and adds the children of the remaining processes.
fn grow(family: &mut Vec<Process>, running: &[Process]) {
    let is_same = |one: &Process, other: &Process| (one.id, one.started) == (other.id, other.started);
    family.retain(|member| running.iter().any(|process| is_same(member, process)));
    let mut at = 0;
    while let Some(parent) = family.get(at).map(|member| member.id) {
        for process in running.iter().filter(|process| process.parent == parent) {
            if !family.iter().any(|member| is_same(member, process)) {
                family.push(*process);
            }
        }
        at += 1;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_watchdog_acts_only_if_it_is_abandoned() {
        use std::os::unix::process::ExitStatusExt;

        for (is_abandoned, signal) in [(true, Some(Signal::TERM.as_raw())), (false, None)] {
            let mut command = Command::new("cat").stdin(Stdio::piped()).spawn().unwrap();
            let mut watchdog = Watchdog::of(Pid::from_child(&command)).unwrap();
            // Waiting closes the input, as the end of this process does.
            if is_abandoned {
                watchdog.0.wait().unwrap();
            }
            drop(watchdog);
            assert_eq!(command.wait().unwrap().signal(), signal);
        }
    }

    #[test]
    #[cfg(target_os = "linux")]
    fn the_watchdog_ends_what_the_command_has_started() {
        use std::io::Read;

        for (is_abandoned, printed) in [(true, ""), (false, "alive\n")] {
            // A job in the background gets no input, unless it has a copy.
            let script = "exec 3<&0; ( (echo; read -r line <&3; echo alive) & wait) & wait";
            let mut shell = Command::new("/bin/sh");
            shell.args(["-c", script]).stdin(Stdio::piped()).stdout(Stdio::piped());
            let mut command = shell.spawn().unwrap();
            command.stdout.as_mut().unwrap().read_exact(&mut [0]).unwrap();
            let mut watchdog = Watchdog::of(Pid::from_child(&command)).unwrap();
            if is_abandoned {
                watchdog.0.wait().unwrap();
            }
            drop(watchdog);
            assert_eq!(command.wait_with_output().unwrap().stdout, printed.as_bytes());
        }
    }

    #[test]
    fn families_are_found_by_their_parents() {
        let process = |id, parent| Process { id, parent, started: 7 };
        let running = [process(5, 4), process(2, 1), process(4, 2), process(3, 1)];
        let mut family = vec![process(2, 1)];
        grow(&mut family, &running);
        assert_eq!(family, [process(2, 1), process(4, 2), process(5, 4)]);
        // The parent has exited, and another process has reused its id.
        let later = Process { started: 8, ..process(4, 1) };
        grow(&mut family, &[later, process(5, 1), process(6, 5), process(7, 4)]);
        assert_eq!(family, [process(5, 4), process(6, 5)]);
    }
}
