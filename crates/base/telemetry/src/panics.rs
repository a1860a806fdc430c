//! Makes panics visible.
//!
//! A panic in a task ends only that task, so the process goes on, and nothing but standard error shows it. In
//! production, panics are therefore counted in a metric. Tests set [`LOG_VARIABLE`], and then a panic aborts the
//! process. A test that needs a panic calls [`std::panic::resume_unwind`], which no hook sees.

use std::{
    cell::Cell,
    env,
    fs::OpenOptions,
    io::Write,
    panic::{self, PanicHookInfo},
    process,
    sync::{
        Once,
        atomic::{AtomicU64, Ordering},
    },
    thread,
};

/// If this variable is set, a panic aborts the process. Unless it is empty, it names a file to which the panic is
/// appended first, for processes whose end no test notices.
pub const LOG_VARIABLE: &str = "MAINSTAY_TEST_PANIC_LOG";
/// The name of the metric.
pub const METRIC: &str = "mainstay_panics_total";

static COUNT: AtomicU64 = AtomicU64::new(0);
static COUNTING: Once = Once::new();

thread_local! {
    /// Whether this is a thread of a server. The other threads of a test's process panic when assertions fail.
    static IS_WATCHED: Cell<bool> = const { Cell::new(false) };
}

/// What a panic does to its process.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum OnPanic {
    /// Nothing, unless [`LOG_VARIABLE`] is set.
    Unwind,
    /// It ends the process.
    Abort,
}

/// Counts the panics of all threads. Only a program calls this: a library leaves the hook to its user.
pub fn watch_process(on_panic: OnPanic) {
    COUNTING.call_once(|| {
        let aborts = on_panic == OnPanic::Abort || env::var_os(LOG_VARIABLE).is_some();
        add_hook(move |info| {
            COUNT.fetch_add(1, Ordering::Relaxed);
            if aborts {
                abort(info);
            }
        });
    });
}

/// Lets a panic of this thread fail a test that runs a server in its own process. Does nothing outside tests.
pub fn watch_thread() {
    static HOOKED: Once = Once::new();
    IS_WATCHED.set(true);
    HOOKED.call_once(|| {
        if !COUNTING.is_completed() && env::var_os(LOG_VARIABLE).is_some() {
            add_hook(|info| {
                if IS_WATCHED.get() {
                    abort(info);
                }
            });
        }
    });
}

/// The number of panics so far; `None` if they are not counted.
pub fn count() -> Option<u64> {
    COUNTING.is_completed().then(|| COUNT.load(Ordering::Relaxed))
}

fn add_hook(hook: impl Fn(&PanicHookInfo<'_>) + Send + Sync + 'static) {
    let earlier = panic::take_hook();
    panic::set_hook(Box::new(move |info| {
        earlier(info);
        hook(info);
    }));
}

fn abort(info: &PanicHookInfo<'_>) -> ! {
    let command: Vec<_> = env::args_os().collect();
    let report = format!("{command:?}, thread {:?} {info}\n", thread::current().name().unwrap_or_default());
    // Rust's test runner captures what the earlier hook has printed, and an abort would lose that. Errors are
    // ignored, because the abort is the report of last resort.
    let _ = std::io::stderr().write_all(usertext::secret::scrub(&report).as_bytes());
    if let Some(path) = env::var_os(LOG_VARIABLE) {
        let file = OpenOptions::new().create(true).append(true).open(path);
        let _ = file.and_then(|mut file| file.write_all(report.as_bytes()));
    }
    process::abort()
}

#[cfg(test)]
mod tests {
    use std::{
        fs,
        os::unix::process::ExitStatusExt,
        path::Path,
        process::{Command, Output},
    };

    use super::*;

    const SIGABRT: i32 = 6;
    /// Tells a copy of the test's process what to do. A hook belongs to a whole process.
    const ROLE: &str = "PANIC_TEST_ROLE";

    fn run_as(role: &str, log: Option<&Path>) -> Output {
        let mut command = Command::new(env::current_exe().unwrap());
        command.args(["--exact", "panics::tests::panics_are_counted_or_abort", "--nocapture"]);
        command.env(ROLE, role).env_remove(LOG_VARIABLE);
        command.envs(log.map(|log| (LOG_VARIABLE, log))).output().unwrap()
    }

    fn play(role: &str) {
        match role {
            "program" => watch_process(OnPanic::Unwind),
            "debug program" => watch_process(OnPanic::Abort),
            _ => watch_thread(),
        }
        let fail = || panic!("a part of the test");
        let thread = match role {
            "server in a test" => thread::spawn(crate::scope::inherit(fail)),
            _ => thread::spawn(fail),
        };
        assert!(thread.join().is_err());
        print!("{}", crate::page());
    }

    #[test]
    fn panics_are_counted_or_abort() {
        if let Ok(role) = env::var(ROLE) {
            return play(&role);
        }
        let page = |output: Output| {
            assert!(output.status.success(), "{output:?}");
            String::from_utf8(output.stdout).unwrap()
        };
        assert!(page(run_as("program", None)).contains("\nmainstay_panics_total 1\n"));
        assert!(!page(run_as("server in a test", None)).contains(METRIC), "a library does not count");
        assert_eq!(run_as("debug program", None).status.signal(), Some(SIGABRT));

        let dir = tempfile::tempdir().unwrap();
        let log = dir.path().join("panics");
        page(run_as("failed assertion", Some(&log)));
        assert!(!log.exists());
        for role in ["program", "server in a test"] {
            assert_eq!(run_as(role, Some(&log)).status.signal(), Some(SIGABRT), "{role}");
        }
        assert_eq!(fs::read_to_string(&log).unwrap().matches("a part of the test").count(), 2);
    }
}
