//! Processes, and the priority of threads.

use std::{fs, io};

/// The nice value of threads that work in the background.
#[cfg(target_os = "linux")]
const NICENESS: i32 = 10;

/// Lowers this thread's priority, so that it only gets spare CPU time. Does nothing on systems other than
/// Linux, where the same call would slow down the whole process.
pub fn lower_thread_priority() {
    // A failure is harmless.
    #[cfg(target_os = "linux")]
    let _ = rustix::process::setpriority_process(None, NICENESS);
}

/// Asks the kernel to kill this process when its parent exits (Linux only). Returns the id of the current parent, so
/// that the caller can tell whether the original parent had already exited.
///
/// # Errors
/// Fails if the kernel refuses.
pub fn end_with_parent() -> io::Result<u32> {
    #[cfg(target_os = "linux")]
    rustix::process::set_parent_process_death_signal(Some(rustix::process::Signal::KILL))?;
    Ok(std::os::unix::process::parent_id())
}

/// Raises the limit of open files to the allowed maximum.
///
/// # Errors
/// Fails if the kernel refuses.
pub fn use_all_files() -> io::Result<()> {
    use rustix::process::{Resource, Rlimit, getrlimit, setrlimit};
    /// `OPEN_MAX` of macOS. The hard limit there is usually "unlimited", which older versions reject as a soft limit.
    const OPEN_MAX: u64 = 10_240;

    let limit = getrlimit(Resource::Nofile);
    let current = limit.maximum.or(limit.current.map(|files| files.max(OPEN_MAX)));
    Ok(setrlimit(Resource::Nofile, Rlimit { current, ..limit })?)
}

/// A running process.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Process {
    /// Its id.
    pub id: i32,
    /// The id of its parent.
    pub parent: i32,
    /// Its start time, which distinguishes it from later processes with the same id.
    pub started: u64,
}

/// All running processes; none on systems without `/proc`.
pub fn all() -> Vec<Process> {
    let entries = fs::read_dir("/proc").into_iter().flatten().flatten();
    let read = |entry: fs::DirEntry| {
        let id = entry.file_name().to_str()?.parse().ok()?;
        let stat = Stat::read(&entry.path()).filter(|stat| !matches!(stat.state(), "Z" | "X"))?;
        Some(Process { id, parent: stat.number(4)?.try_into().ok()?, started: stat.number(22)? })
    };
    entries.filter_map(read).collect()
}

/// The file `stat` of a process or thread (`man 5 proc_pid_stat`).
pub(crate) struct Stat {
    pub(crate) name: String,
    /// The fields after the name.
    fields: Vec<String>,
}

impl Stat {
    /// Reads the file in this directory of `/proc`; `None` if the process has exited.
    pub(crate) fn read(folder: &std::path::Path) -> Option<Stat> {
        Stat::parse(&String::from_utf8_lossy(&fs::read(folder.join("stat")).ok()?))
    }

    fn parse(text: &str) -> Option<Stat> {
        // The name is in parentheses, and may itself contain parentheses and spaces.
        let (start, rest) = text.rsplit_once(')')?;
        let name = start.split_once('(')?.1.to_owned();
        Some(Stat { name, fields: rest.split_whitespace().map(str::to_owned).collect() })
    }

    pub(crate) fn state(&self) -> &str {
        self.fields.first().map_or("", String::as_str)
    }

    /// The field that has this number in the manual.
    pub(crate) fn number(&self, field: usize) -> Option<u64> {
        self.fields.get(field - 3)?.parse().ok()
    }
}

/// Runs `work`, and discards a SIGINT that it raises for itself. A SIGINT from outside has its usual effect.
///
/// # Errors
/// Those of `work`, or if the signal cannot be blocked.
pub fn discarding_raised_interrupt<T: Send>(work: impl FnOnce() -> io::Result<T> + Send) -> io::Result<T> {
    use nix::sys::signal::{SigSet, Signal};
    // `raise` signals its own thread, and what is pending there ends with the thread.
    let blocked = || {
        SigSet::from(Signal::SIGINT).thread_block()?;
        work()
    };
    std::thread::scope(|scope| scope.spawn(blocked).join())
        .unwrap_or_else(|panic| std::panic::resume_unwind(panic))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn names_of_processes_may_contain_anything() {
        let stat = Stat::parse("9 (a) Z 1 (b) S 12 0 0 0 -1 0 0 0 0 0 7 0 0 0 20 0 1 0 345 0 0").unwrap();
        assert_eq!((stat.name.as_str(), stat.state()), ("a) Z 1 (b", "S"));
        assert_eq!([4, 14, 22, 99].map(|field| stat.number(field)), [Some(12), Some(7), Some(345), None]);
    }

    #[test]
    #[cfg(target_os = "linux")]
    fn a_process_is_listed_until_it_ends() {
        use rustix::process::{Pid, WaitId, WaitIdOptions, waitid};

        let mut child =
            std::process::Command::new("cat").stdin(std::process::Stdio::piped()).spawn().unwrap();
        let pid = Pid::from_child(&child);
        let parent = || all().iter().find(|one| one.id == pid.as_raw_nonzero().get()).map(|one| one.parent);
        assert_eq!(parent(), Some(std::process::id() as i32));
        child.kill().unwrap();
        // The exited child stays in `/proc` until it is reaped.
        waitid(WaitId::Pid(pid), WaitIdOptions::EXITED | WaitIdOptions::NOWAIT).unwrap();
        assert_eq!(parent(), None);
        child.wait().unwrap();
    }
}
