//! Tests of whole databases. They are one program, because each takes seconds to link.
#![allow(clippy::unwrap_used, reason = "a test that cannot go on should panic")]

mod common;
mod crash;
mod damage;
mod inspect;
mod interop;
mod model;
mod space;
