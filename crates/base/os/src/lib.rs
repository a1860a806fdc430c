//! The calls that differ between Linux and other Unix systems, such as macOS. Each says what it does where it is
//! missing, so that callers need no `cfg`.

mod cgroup;
pub mod file;
pub mod memory;
pub mod names;
pub mod net;
pub mod process;
pub mod usage;
