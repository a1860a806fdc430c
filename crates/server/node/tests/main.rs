//! Tests of whole members. They share one binary, because each test binary takes seconds to link.
#![allow(clippy::unwrap_used, reason = "a test that cannot go on should panic")]

mod cluster;
mod damage;
mod defragment;
#[path = "support/donors.rs"]
mod donors;
mod fixtures;
mod forced;
mod full_disk;
mod install;
mod leases;
mod logins;
#[path = "support/members.rs"]
mod members;
mod power;
mod reads;
mod repair;
mod revoked;
mod single;
mod stall;
mod stepping;
mod support;
mod versions;
