//! Tests of the flags. They are one program, because each takes seconds to link.
#![allow(clippy::unwrap_used, reason = "a test that cannot go on should panic")]

mod any_input;
mod common;
mod contract;
mod docs;
mod rules;
