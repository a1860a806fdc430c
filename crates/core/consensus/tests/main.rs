//! Tests of raft. They share one binary, because each test binary takes seconds to link.
#![allow(clippy::unwrap_used, reason = "a test that cannot go on should panic")]

mod behaviour;
mod fuzz;
mod scripts;
mod simulated;
mod throughput;
