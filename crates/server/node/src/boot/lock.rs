//! Waits while another process has the files open: when a container is replaced, the old container may need another
//! second to stop (contract/semantics.md 14.21).

use std::{
    path::Path,
    sync::atomic::Ordering,
    thread,
    time::{Duration, Instant},
};

use telemetry::log;

use crate::config::Config;

/// Pause between two attempts, as in bbolt.
const RETRY: Duration = Duration::from_millis(50);
/// Maximum wait for the log's lock once the database is unlocked: a stopping process releases the locks one at a time.
/// etcd does not wait here.
pub(super) const LOG_TIMEOUT: Duration = Duration::from_secs(1);

/// Opens `path` with `open`, and retries while another process has it open.
///
/// # Errors
/// Any error from `open`. "Locked" is returned only when waiting is disabled or the start is aborted.
pub(super) fn open_when_free<T, E>(
    config: &Config,
    path: &Path,
    timeout: Duration,
    is_locked: impl Fn(&E) -> bool,
    open: impl Fn() -> Result<T, E>,
) -> Result<T, E> {
    let begun = Instant::now();
    let mut waits = false;
    loop {
        let opened = open();
        let goes_on = config.start_ends.as_ref().is_some_and(|ends| !ends.load(Ordering::Relaxed));
        if !goes_on || begun.elapsed() > timeout || !opened.as_ref().is_err_and(&is_locked) {
            if waits && opened.is_ok() {
                log!(Info, "the other process has exited", "took" => log::duration(begun.elapsed()));
            }
            return opened;
        }
        if !waits {
            log!(Warn, "the data directory is in use by another process; waiting for that process to exit",
                "path" => path.display().to_string());
            waits = true;
        }
        thread::sleep(RETRY);
    }
}
