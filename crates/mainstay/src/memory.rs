//! Memory settings of the process.

use anyhow::{Result, anyhow, bail};
use os::memory::LockError;
use telemetry::log;

/// Disables huge pages for this process, whatever the system's setting is. Long-lived data is scattered among
/// short-lived data, so a few bytes can pin a whole huge page. After a million puts, huge pages saved 4 % of CPU time,
/// but the process used 140 MB instead of 115 MB.
pub(crate) fn use_small_pages() {
    if let Err(error) = os::memory::use_small_pages() {
        log!(Info, "the system uses huge pages, so this process may use more memory", "error" => error.to_string());
    }
}

/// Prevents all memory of the process from being swapped out, now and later.
///
/// # Errors
/// Fails if the process may only lock a limited amount of memory, because it would later hit that limit.
pub(crate) fn lock() -> Result<()> {
    match os::memory::lock() {
        Ok(()) => log!(Info, "memory is locked: none of it is swapped out"),
        Err(LockError::Limited(bytes)) => bail!(
            "--memory-mlock: this process may lock {bytes} bytes of memory only; give it the capability CAP_IPC_LOCK, or lift the limit (LimitMEMLOCK=infinity for systemd, ulimit -l unlimited)"
        ),
        Err(LockError::Refused(error)) => {
            return Err(anyhow!(error).context("--memory-mlock: the system refused to lock memory"));
        }
        Err(LockError::Unsupported) => bail!("--memory-mlock: memory can be locked on Linux only"),
    }
    Ok(())
}
