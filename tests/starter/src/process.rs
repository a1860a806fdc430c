//! A process with a log.

use std::{
    fs, io,
    process::{Child, Command, ExitStatus, Stdio},
    thread,
    time::Duration,
};

use rustix::process::Signal;
use tempfile::NamedTempFile;

use crate::child;

/// Number of lines of the log that are shown after a failure.
const LOG_LINES: usize = 40;

/// A process, which may have exited. Dropping it kills the process. That prints the end of its log if the test has
/// failed, and fails the test if the program has panicked.
pub struct Process {
    child: Child,
    /// The command line.
    name: String,
    log: NamedTempFile,
}

/// Why [`Process::wait_ready`] has given up.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum NotReady {
    /// The process has exited.
    Exited(ExitStatus),
    /// The process still runs.
    TimedOut,
}

impl Process {
    /// Starts a command. Its standard output and standard error are the log.
    ///
    /// # Errors
    /// Fails if the program cannot be started.
    pub fn start(command: &mut Command) -> io::Result<Process> {
        let log = NamedTempFile::new()?;
        Process::spawn(command.stdout(log.as_file().try_clone()?), log)
    }

    /// Like [`Process::start`], but only standard error is the log.
    ///
    /// # Errors
    /// Fails if the program cannot be started.
    pub fn start_with_stdout(command: &mut Command, stdout: impl Into<Stdio>) -> io::Result<Process> {
        Process::spawn(command.stdout(stdout), NamedTempFile::new()?)
    }

    fn spawn(command: &mut Command, log: NamedTempFile) -> io::Result<Process> {
        let child = child::end_with_parent(command).stderr(log.as_file().try_clone()?).spawn()?;
        let words = [command.get_program()].into_iter().chain(command.get_args());
        let name = words.map(|word| word.to_string_lossy()).collect::<Vec<_>>().join(" ");
        Ok(Process { child, name, log })
    }

    /// Calls `check` repeatedly until it returns a value.
    ///
    /// # Errors
    /// Fails if the process exits first, or after `timeout`.
    pub fn wait_ready<T>(
        &mut self,
        timeout: Duration,
        mut check: impl FnMut(&Process) -> Option<T>,
    ) -> Result<T, NotReady> {
        let outcome = crate::poll(timeout, || match self.status() {
            Some(status) => Some(Err(NotReady::Exited(status))),
            None => check(self).map(Ok),
        });
        outcome.unwrap_or(Err(NotReady::TimedOut))
    }

    /// Waits until the log has a whole line that contains `text`, and returns the rest of that line.
    ///
    /// # Errors
    /// Fails if the process exits first, or after `timeout`.
    pub fn wait_for_line(&mut self, timeout: Duration, text: &str) -> Result<String, NotReady> {
        self.wait_ready(timeout, |process| {
            Some(process.log().split_once(text)?.1.split_once('\n')?.0.to_owned())
        })
    }

    /// Whether the log contains `text` within `timeout`.
    pub fn logs(&self, timeout: Duration, text: &str) -> bool {
        crate::poll(timeout, || self.log().contains(text).then_some(())).is_some()
    }

    /// The log so far.
    pub fn log(&self) -> String {
        String::from_utf8_lossy(&fs::read(self.log.path()).unwrap_or_default()).into_owned()
    }

    /// The command line and the end of the log.
    pub fn report(&self) -> String {
        let log = self.log();
        let lines: Vec<&str> = log.lines().collect();
        format!("log of {}:\n{}", self.name, lines[lines.len().saturating_sub(LOG_LINES)..].join("\n"))
    }

    /// The process id.
    pub fn pid(&self) -> u32 {
        self.child.id()
    }

    /// How the process has exited; `None` while it runs.
    pub fn status(&mut self) -> Option<ExitStatus> {
        self.child.try_wait().expect("a child can be waited for")
    }

    /// See [`child::signal`].
    ///
    /// # Errors
    /// Fails if the process has been waited for, or does not pause.
    pub fn signal(&self, signal: Signal) -> io::Result<()> {
        child::signal(&self.child, signal)
    }

    /// See [`child::wait`].
    pub fn wait(&mut self, timeout: Duration) -> Option<ExitStatus> {
        child::wait(&mut self.child, timeout)
    }

    /// See [`child::stop`].
    pub fn stop(&mut self, timeout: Duration) -> Option<ExitStatus> {
        child::stop(&mut self.child, timeout)
    }

    /// See [`child::kill`].
    pub fn kill(&mut self) {
        child::kill(&mut self.child);
    }
}

impl Drop for Process {
    fn drop(&mut self) {
        self.kill();
        if thread::panicking() {
            eprintln!("{}", self.report());
        } else {
            assert_no_panic(&self.log());
        }
    }
}

/// Fails the test if a program has panicked, even if the test got all that it expected.
///
/// # Panics
/// Panics if the log has the report of a panic.
pub fn assert_no_panic(log: &str) {
    if let Some(at) = log.find(" panicked at ") {
        let report: Vec<&str> = log[at..].lines().take(LOG_LINES).collect();
        panic!("the program has{}", report.join("\n"));
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const TIMEOUT: Duration = Duration::from_secs(30);

    fn shell(script: &str) -> Process {
        Process::start(Command::new("sh").args(["-c", script])).unwrap()
    }

    #[test]
    fn only_a_running_process_with_a_whole_line_is_ready() {
        let mut process = shell("echo listens at here >&2; printf 'serves at the'; exec sleep 600");
        assert_eq!(process.wait_for_line(TIMEOUT, "listens at ").as_deref(), Ok("here"));
        assert!(process.logs(TIMEOUT, "serves at the"));
        assert_eq!(process.wait_for_line(Duration::ZERO, "serves at "), Err(NotReady::TimedOut));
        let status = process.stop(TIMEOUT).unwrap();
        assert_eq!(process.wait_for_line(TIMEOUT, "listens at "), Err(NotReady::Exited(status)));
    }

    #[test]
    #[should_panic(expected = "the program has panicked at a.rs")]
    fn a_panic_of_a_program_fails_the_test() {
        shell("echo \"thread 'net-0' (7) panicked at a.rs:1:1:\" >&2").wait(TIMEOUT);
    }
}
