//! The end-to-end tests. They share one binary, because each test binary takes seconds to link.
#![allow(clippy::unwrap_used, reason = "a test that cannot go on should panic")]

mod access;
mod authority;
mod chain;
mod checkpoint;
mod client;
mod contract;
mod crash;
mod lanes;
mod layers;
mod library;
mod named_tests;
mod relay;
mod repair;
mod replace;
#[path = "../../../crates/server/node/tests/support/mod.rs"]
mod support;
mod tls;
mod uptime;
