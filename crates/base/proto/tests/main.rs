//! Tests of the messages. They share one test binary, because each binary takes seconds to link.
#![allow(clippy::unwrap_used, reason = "a test that cannot go on should panic")]

mod contract;
mod descriptors;
mod generated;
