//! Runs of fixed seeds. They share one binary, because each test binary takes seconds to link.
#![allow(clippy::unwrap_used, reason = "a test that cannot go on should panic")]

mod damage;
mod full;
mod seeds;
