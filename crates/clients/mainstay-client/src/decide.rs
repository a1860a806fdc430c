//! Deterministic decisions, without sockets, clocks or tasks. Callers pass times as durations since any fixed
//! moment.
#![cfg_attr(not(test), deny(clippy::disallowed_methods, clippy::disallowed_types))]

pub(crate) mod follow;
pub(crate) mod health;
pub(crate) mod pages;
pub(crate) mod renewal;
pub(crate) mod retry;
pub(crate) mod together;
