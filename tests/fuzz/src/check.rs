//! Runs a target, and checks its memory and CPU time.

use std::{fmt, panic::AssertUnwindSafe, time::Duration};

use rustix::time::{ClockId, clock_gettime};

use crate::{Target, meter};

/// Maximum CPU time of a decoder. It is four times as high in debug builds, which are about that much slower.
pub const CPU_MAX: Duration = Duration::from_millis(if cfg!(debug_assertions) { 50 * 4 } else { 50 });

/// A defect of a target that an input has revealed.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Finding {
    /// The target panicked, with this message.
    Panic(String),
    /// Bytes in use, and bytes allowed.
    Memory(usize, usize),
    /// CPU time used.
    Slow(Duration),
}

impl fmt::Display for Finding {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Finding::Panic(text) => write!(f, "panic: {text}"),
            Finding::Memory(used, allowed) => {
                write!(f, "{used} bytes in use, but only {allowed} are allowed")
            }
            Finding::Slow(time) => write!(f, "{time:?} of processor time, but only {CPU_MAX:?} is allowed"),
        }
    }
}

/// CPU time of this thread since it started.
fn computed() -> Duration {
    let time = clock_gettime(ClockId::ThreadCPUTime);
    Duration::new(time.tv_sec.unsigned_abs(), u32::try_from(time.tv_nsec).unwrap_or(0))
}

/// Runs a target.
///
/// # Errors
/// Returns the limit that was exceeded. Panics are not caught, because libFuzzer reports them with a
/// backtrace.
pub fn measured(target: &Target, input: &[u8]) -> Result<(), Finding> {
    let allowed = (target.memory)(input);
    let mut slowest = Duration::MAX;
    // A page fault or a first use may make one run slow. A defect makes all runs slow.
    for _ in 0..3 {
        meter::start();
        let before = computed();
        (target.run)(input);
        slowest = slowest.min(computed() - before);
        let used = meter::peak();
        if used > allowed {
            return Err(Finding::Memory(used, allowed));
        }
        if slowest <= CPU_MAX {
            return Ok(());
        }
    }
    Err(Finding::Slow(slowest))
}

/// Runs a target, and also catches panics.
///
/// # Errors
/// Returns the defect.
pub fn run(target: &Target, input: &[u8]) -> Result<(), Finding> {
    std::panic::catch_unwind(AssertUnwindSafe(|| measured(target, input))).unwrap_or_else(|panic| {
        let text = panic.downcast_ref::<String>().cloned();
        let text = text.or_else(|| panic.downcast_ref::<&str>().map(|text| (*text).to_owned()));
        Err(Finding::Panic(text.unwrap_or_default()))
    })
}

/// The entry point for libFuzzer: runs the target of `FUZZ_TARGET`. Terminates the process on a finding.
///
/// # Panics
/// Panics on a finding, and if `FUZZ_TARGET` names no target.
pub fn under_libfuzzer(input: &[u8]) {
    use std::sync::LazyLock;
    static TARGET: LazyLock<&Target> = LazyLock::new(|| {
        let name = std::env::var("FUZZ_TARGET").expect("FUZZ_TARGET is set");
        let target = crate::target(&name).expect("FUZZ_TARGET names a target");
        // The first run allocates memory that is never freed.
        (target.seeds)().iter().for_each(|seed| (target.run)(seed));
        target
    });
    if let Err(finding) = measured(&TARGET, input) {
        panic!("{}: {finding}", TARGET.name);
    }
}
