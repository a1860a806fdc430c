//! Merges the watches of many clients into few watches at etcd.
//!
//! A [`Hub`] contains the watch streams of clients. Watchers of the same range share a *source*, which is one
//! watch at etcd. Each watcher gets the source's events from its own revision on, through its own filters.
//! The sources of one [`Identity`] share a stream to etcd, called a *session*. If that stream breaks, its
//! sources continue on a new one, and clients do not notice.
//!
//! A watcher that starts at the current or a past revision gets its own source. When that source has caught up with the
//! range's *main* source, its watchers move to the main source. If a client does not keep up, its watchers leave their
//! sources, and get new sources after the client has drained its queue. This bounds the memory for a slow client.
//!
//! Nothing here does I/O. Callers pass etcd's replies to [`Hub::receive`]. Requests to etcd go into the
//! channel from [`Hub::connect`]. [`Hub::take`] returns the replies for clients.

mod client;
mod hub;
mod reply;
#[cfg(test)]
mod tests;

pub(crate) use client::Next;
pub(crate) use hub::{Hub, Identity};

/// A watch stream of a client.
pub(crate) type ClientId = u64;
/// A watch stream to etcd.
pub(crate) type SessionId = u64;
/// A watch at etcd. The value is also used as the watch id at etcd, and is always positive.
pub(crate) type SourceId = i64;
