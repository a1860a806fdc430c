//! Transports that talk to each other over loopback, and raw requests to them.

mod harness;
#[path = "../tests/support/listener.rs"]
mod listener;
mod messages;
mod pressure;
mod questions;
mod refusals;
mod slow_links;
mod snapshots;

use crate::{Body, Posted, Server};
