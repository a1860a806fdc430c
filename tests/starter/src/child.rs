//! Operations on the standard library's [`Child`].

use std::{
    io,
    os::unix::process::CommandExt,
    process::{Child, Command, ExitStatus, Stdio},
    sync::LazyLock,
    time::Duration,
};

use rustix::process::{Pid, Signal, WaitId, WaitIdOptions, kill_process, waitid};

/// Only a thread that waits for a disk can delay a pause for long.
const PAUSE_TIMEOUT: Duration = Duration::from_secs(30);

/// Leads the process group of all children, and kills that group when its input ends, which is when this process
/// exits. The kernel's parent-death signal would come as soon as the starting thread exits, but tests share servers.
///
/// The kernel sends SIGHUP to an orphaned group that has a stopped process, so the shell ignores it.
static WATCHDOG: LazyLock<Child> = LazyLock::new(|| {
    let mut shell = Command::new("sh");
    shell.args(["-c", "trap '' HUP; read -r line; kill -KILL 0"]).current_dir("/").process_group(0);
    shell.stdin(Stdio::piped()).stdout(Stdio::null()).stderr(Stdio::null()).spawn().expect("sh starts")
});

/// Makes the processes of a command end when this process does, even if it is killed.
pub fn end_with_parent(command: &mut Command) -> &mut Command {
    command.process_group(WATCHDOG.id().cast_signed())
}

/// Sends a signal. After SIGSTOP, waits until the child is paused: the kernel gives the signal to one thread, and the
/// others keep serving until that one is scheduled.
///
/// # Errors
/// Fails if the child has been waited for, or does not pause.
pub fn signal(child: &Child, signal: Signal) -> io::Result<()> {
    let pid = Pid::from_child(child);
    kill_process(pid, signal)?;
    if signal == Signal::STOP {
        wait_paused(pid)?;
    }
    Ok(())
}

fn wait_paused(pid: Pid) -> io::Result<()> {
    // `NOWAIT` keeps the state, so that a second SIGSTOP finds it too.
    let options = WaitIdOptions::STOPPED | WaitIdOptions::NOHANG | WaitIdOptions::NOWAIT;
    match crate::poll(PAUSE_TIMEOUT, || waitid(WaitId::Pid(pid), options).transpose()) {
        Some(Ok(_)) => Ok(()),
        Some(Err(error)) => Err(error.into()),
        None => Err(io::Error::new(io::ErrorKind::TimedOut, "the process still runs after SIGSTOP")),
    }
}

/// Waits until the child has exited. If it still runs after `timeout`, kills it and returns `None`.
pub fn wait(child: &mut Child, timeout: Duration) -> Option<ExitStatus> {
    let status = crate::poll(timeout, || child.try_wait().expect("a child can be waited for"));
    kill(child);
    status
}

/// Sends SIGTERM, and then does what [`wait`] does.
pub fn stop(child: &mut Child, timeout: Duration) -> Option<ExitStatus> {
    // The id of a child that has been waited for may belong to another process by now.
    if child.try_wait().expect("a child can be waited for").is_none() {
        signal(child, Signal::TERM).expect("a child can be signalled until it has been waited for");
    }
    wait(child, timeout)
}

/// Kills the child if it still runs, and waits until it has exited.
pub fn kill(child: &mut Child) {
    // Both calls may fail if the process has already exited.
    let _ = child.kill();
    let _ = child.wait();
}

#[cfg(test)]
mod tests {
    use std::{
        env,
        io::{self, BufRead, BufReader, Read},
        os::unix::process::ExitStatusExt,
        sync::mpsc,
        thread,
    };

    use super::*;

    const TIMEOUT: Duration = Duration::from_secs(30);
    /// Makes the test below play the parent.
    const IS_PARENT: &str = "STARTER_TEST_IS_PARENT";

    fn sleeper() -> Child {
        end_with_parent(Command::new("sleep").arg("600")).spawn().unwrap()
    }

    #[test]
    fn a_child_outlives_its_thread_but_not_its_process() {
        if env::var_os(IS_PARENT).is_some() {
            let mut child = thread::spawn(sleeper).join().unwrap();
            assert_eq!(stop(&mut child, TIMEOUT).unwrap().signal(), Some(Signal::TERM.as_raw()));
            let mut child = sleeper();
            println!("started");
            io::stdin().read_line(&mut String::new()).unwrap();
            return kill(&mut child);
        }
        let mut command = Command::new(env::current_exe().unwrap());
        command.args(["--nocapture", "a_child_outlives"]).env(IS_PARENT, "1");
        let mut parent = command.stdin(Stdio::piped()).stdout(Stdio::piped()).spawn().unwrap();
        let mut output = BufReader::new(parent.stdout.take().unwrap());
        assert!(output.by_ref().lines().any(|line| line.unwrap().ends_with("started")));
        kill(&mut parent);
        // The child has inherited the pipe, which therefore ends only when the child does.
        let (sender, ended) = mpsc::channel();
        thread::spawn(move || sender.send(io::copy(&mut output, &mut io::sink())));
        ended.recv_timeout(TIMEOUT).expect("the child ends").unwrap();
    }

    #[test]
    #[cfg(target_os = "linux")]
    fn a_child_is_paused_when_the_signal_returns() {
        let mut child = sleeper();
        let path = format!("/proc/{}/status", child.id());
        let is_paused = || std::fs::read_to_string(&path).unwrap().contains("\nState:\tT");
        for _ in 0..100 {
            signal(&child, Signal::STOP).unwrap();
            assert!(is_paused());
            signal(&child, Signal::STOP).unwrap();
            signal(&child, Signal::CONT).unwrap();
            assert!(!is_paused());
        }
        kill(&mut child);
    }

    #[test]
    fn a_child_that_does_not_exit_in_time_is_killed() {
        let mut child = sleeper();
        assert_eq!(wait(&mut child, Duration::ZERO), None);
        assert_eq!(stop(&mut child, TIMEOUT).unwrap().signal(), Some(Signal::KILL.as_raw()));
    }
}
