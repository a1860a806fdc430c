//! Tests of raft. They are one program, because each takes seconds to link.
#![allow(clippy::unwrap_used, reason = "a test that cannot go on should panic")]

mod behaviour;
mod fuzz;
mod scripts;
mod simulated;
mod throughput;
