//! The memory of this process.

use std::io;

pub use crate::cgroup::limit;

/// Disables transparent huge pages for this process, regardless of the system setting. Only Linux has them.
///
/// # Errors
/// Fails if the kernel refuses.
pub fn use_small_pages() -> io::Result<()> {
    #[cfg(target_os = "linux")]
    rustix::thread::disable_transparent_huge_pages(true)?;
    Ok(())
}

/// Why memory is not locked.
#[derive(Debug)]
pub enum LockError {
    /// The process may lock only this many bytes, and would hit the limit later.
    Limited(u64),
    /// The kernel has refused.
    Refused(io::Error),
    /// Memory can only be locked on Linux.
    Unsupported,
}

/// Prevents all memory of the process from being swapped out, now and later.
///
/// # Errors
/// See [`LockError`].
#[cfg(target_os = "linux")]
pub fn lock() -> Result<(), LockError> {
    use rustix::{
        mm::{MlockAllFlags, mlockall},
        process::{Resource, Rlimit, getrlimit, setrlimit},
    };

    let limit = getrlimit(Resource::Memlock);
    if let Some(bytes) = limit.maximum.filter(|_| !may_lock_all()) {
        return Err(LockError::Limited(bytes));
    }
    // There is no hard limit, or it does not apply.
    let _ = setrlimit(Resource::Memlock, Rlimit { current: limit.maximum, ..limit });
    // Only used pages are locked, because stacks and buffers reserve much more memory than they use.
    let flags = MlockAllFlags::CURRENT | MlockAllFlags::FUTURE | MlockAllFlags::ONFAULT;
    mlockall(flags).map_err(|error| LockError::Refused(error.into()))
}

/// Whether the process has CAP_IPC_LOCK, which removes the limits.
#[cfg(target_os = "linux")]
fn may_lock_all() -> bool {
    use rustix::thread::{CapabilitySet, capabilities};
    capabilities(None).is_ok_and(|sets| sets.effective.contains(CapabilitySet::IPC_LOCK))
}

/// Memory can only be locked on Linux.
///
/// # Errors
/// Always fails.
#[cfg(not(target_os = "linux"))]
pub fn lock() -> Result<(), LockError> {
    Err(LockError::Unsupported)
}
