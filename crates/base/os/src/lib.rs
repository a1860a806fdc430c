//! System calls that differ between Linux and other Unix systems, such as macOS. Each function documents what
//! it does where the call is unavailable, so callers need no `cfg`.

pub mod allocator;
mod cgroup;
pub mod file;
pub mod memory;
pub mod names;
pub mod net;
mod poison;
pub mod prefetch;
pub mod process;
pub mod relay;
pub mod removal;
pub mod usage;

pub use poison::IgnorePoison;
