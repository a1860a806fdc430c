//! Tests of whole databases. They share one binary, because each test binary takes seconds to link.
#![allow(clippy::unwrap_used, reason = "a test that cannot go on should panic")]

mod bench;
mod common;
mod crash;
mod damage;
mod inspect;
mod interop;
mod model;
mod space;
