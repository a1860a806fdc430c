//! Watches: notifies watchers, lets them catch up with the history, and sends progress replies. This crate
//! uses no threads, clocks or files.
//!
//! The [`Hub`] runs on the core thread. Its inputs are requests, applied changes, ticks and the results of
//! reads. Its outputs are [`Effect`]s: replies to send, and reads for other threads.
//!
//! Each watcher has a number `next_rev`: all events below it were sent, or were not requested. It never
//! decreases, which is checked before each reply. A watcher is in one of two states:
//! - *synced*: it has received everything up to the hub's head, which is the newest recorded revision.
//!   [`Hub::record`] and [`Hub::notify`] send it one reply for all changes that were applied together. Watchers of a
//!   range share the encoded events; only the short prefix of a reply is encoded per watcher.
//! - *lagging*: it starts in the past, or its stream is too slow. It has no queued events. [`Hub::catch_up`]
//!   serves it with the revisions in memory, or requests a slice of history, which serves all watchers whose
//!   `next_rev` is in it. A watcher that reaches the head becomes synced in the same call.
//!
//! If too much is queued for a stream, it is *parked*: its watchers fall behind at their next event, and resume once
//! half of the queue has been sent. A slow client therefore costs only the memory for its queue, which is bounded by
//! [`Limits`], and never delays the applying of entries. If the history that a watcher needs is compacted, the watcher
//! is cancelled. Events are never skipped.
//!
//! A revision with very many changes is never handled in one step: its replies are built incrementally.
//!
//! A stream can *gather* events: its watchers fall behind on purpose, and catch up at intervals.
//!
//! Permissions (the caller passes the decision), reading the history, and gRPC framing are outside of this
//! crate.
#![cfg_attr(not(test), deny(clippy::disallowed_methods, clippy::disallowed_types))]

mod effect;
mod event;
mod frame;
mod hub;
mod index;
mod lagging;
mod limits;
mod registry;
mod request;
mod rows;
mod slab;
mod slice;
mod stream;
mod watcher;

pub use effect::Effect;
pub use frame::{FanOut, Frame, HeaderFacts};
pub use hub::{Behind, Hub, Stats};
pub use limits::Limits;
pub use request::{Create, Request, StreamId};
pub use rows::PrevRows;
pub use slice::{Extent, HistoryQuery, JobId};
pub use slice::{HistoryChunk, HistoryError};
