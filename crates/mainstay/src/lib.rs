//! The parts of the binary that concern its process: signals, memory, systemd. `mainstay-server` runs the member.

pub mod advice;
pub mod allocator;
#[cfg(feature = "kubernetes")]
pub mod apiserver;
pub mod demo;
mod memory;
pub mod server;
mod signals;
pub mod systemd;
pub mod trial;
