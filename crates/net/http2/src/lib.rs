//! The server side of HTTP/2 (RFC 9113). It converts received bytes into requests, and replies into bytes to
//! send. It uses no sockets and no clock.
//!
//! A [`Connection`] takes received bytes, split anywhere, and returns [`Request`]s. Each request has two
//! halves: [`Body`] returns the client's data, and [`Reply`] sends ours within the flow-control windows. Both
//! wake the task that polled them last. The bytes to send collect in [`Connection::output`], so that the
//! owner can send all replies of one wake-up in one system call.
//!
//! The crate is optimised for many small calls. Repeated heads are parsed once ([`Head::note`] caches what
//! was derived from them). Small payloads are copied into exactly sized allocations, so that a message does not keep a
//! read buffer alive. Large payloads are sent without being copied.
//!
//! The memory that a client can consume is bounded by [`Limits`], plus a few hundred bytes for each stream that it
//! opens. Control frames are counted by their cost ([`Counts`]); the owner decides when there are too many.
//!
//! Not implemented here: the client side of HTTP/2 (but [`frame`], [`hpack`] and [`Input`] work for both sides), server
//! push, priorities, and CONNECT.
#![cfg_attr(not(test), deny(clippy::disallowed_methods, clippy::disallowed_types))]

mod blocks;
mod connection;
mod fault;
pub mod frame;
mod heads;
pub mod hpack;
mod input;
mod limits;
mod numbers;
mod output;
mod probes;
mod reply;
mod shared;
mod streams;
#[cfg(test)]
mod tests;

pub use blocks::Fields;
pub use connection::{Connection, Request};
pub use fault::Fault;
pub use frame::{Code, PREFACE};
pub use heads::Head;
pub use input::{Counts, Input};
pub use limits::Limits;
pub use output::Output;
pub use reply::{Body, Gone, Reply};
