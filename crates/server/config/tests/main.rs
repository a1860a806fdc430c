//! Tests of the flags. They share one test binary, because each binary takes seconds to link.
#![allow(clippy::unwrap_used, reason = "a test that cannot go on should panic")]

mod any_input;
mod common;
mod contract;
mod docs;
mod empty_values;
mod protection;
mod rollback;
mod rules;
