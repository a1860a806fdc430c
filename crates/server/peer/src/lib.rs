//! Carries raft's messages between members, as etcd's rafthttp does (contract/semantics.md 15).
//!
//! [`Transport`] connects the core with the other members. It owns one thread with an async runtime; the core
//! only pushes messages into bounded queues. [`Server`] answers requests of other members under `/raft`. The
//! owner of the peer listeners passes those requests to it, from any thread.
//!
//! The *receiver* of messages dials. Each member requests two endless responses from every other member, one
//! for appends and one for all other messages, and the other member writes its messages into them
//! ([`writer`](self)). A message thus goes from a queue straight into the response body, which encodes it
//! when the connection has room. While there is no such stream, each message is sent as a separate request
//! ([`pipeline`](self)). A snapshot message is always a separate request, with its file appended.
//!
//! A connection that is silent for [`Config::read_timeout`] is closed; both ends send heartbeats. Dropped
//! messages are counted and the receiver is reported as unreachable, so that raft sends them again. A member
//! whose streams have ended, and whose addresses all refuse new connections, is reported once as refusing.
//!
//! Everything is bounded: the messages and bytes in a queue; the encoded and decoded size of a message; the total size
//! of posted bodies in progress; and the messages that the core has not taken yet, through [`node::BatchPermit`]. Snapshot
//! files are transferred in pieces.
//!
//! [`Questions`] are the other requests between members: lease and promotion requests to the leader, and hash requests
//! to all members.
//!
//! Members ask each other for an [`Announcement`] every two seconds, which also measures their round trips.
//!
//! [`RepairSource`] and [`Donor`] restore data that a member's disk has lost.
//!
//! [`Server::confirm`] asks a member whether it has sent a request, and [`Recogniser`] judges its certificate. The owner
//! of the listeners decides which requests need that.
//!
//! Outside of this crate: the meaning of messages (`consensus`), the membership (the core reports it),
//! listeners and their TLS (`serve`), and the other pages of the peer port.
//!
//! # Paths
//!
//! - **between members**: core → `peer::Transport`: bounded queue → the response to the other member's GET, at a
//!   peer listener (`mainstay-server` mounts `peer` there through `serve::Routes`). The other member's messages
//!   arrive in the responses to `peer`'s own GETs, which `download` reads straight from the socket → core's inbox,
//!   one batch per connection at a time.

mod announcement;
mod certificates;
mod compat;
mod config;
mod confirm;
mod confirmations;
mod dial;
mod download;
mod founding;
#[doc(hidden)]
pub mod fuzzing;
mod incoming;
mod join;
mod joinable;
mod locator;
mod lookup;
mod outgoing;
mod peer;
mod permits;
mod pipeline;
mod posted;
mod prober;
mod questions;
mod queue;
mod reader;
mod recognise;
mod refusal;
mod rejection;
mod repair;
mod secret;
mod server;
mod shared;
mod status;
mod stranger;
mod tasks;
mod transport;
mod urls;
mod versions;
mod wire;
mod writer;

use std::{io, time::Duration};

use bytes::Bytes;
use http_body_util::combinators::UnsyncBoxBody;

pub use announcement::Announcement;
pub use config::{Config, DialOptions, Donor, SnapshotCheck, TlsSource};
pub use confirmations::Confirmation;
pub use join::{Listing, Presence, running_cluster, survey, survey_origins, waiting_page};
pub use joinable::check_joinable;
pub use outgoing::Image;
pub use posted::Posted;
pub use prober::clock_drift;
pub use questions::{HashAnswer, HashRefusal, PromoteRefusal, Questions};
pub use recognise::Recogniser;
pub use rejection::Rejection;
pub use repair::{AnswerDonors, RepairSource};
pub use secret::Secret;
pub use server::Server;
pub use stranger::Stranger;
pub use transport::Transport;

/// Body of a request or a response.
pub type Body = UnsyncBoxBody<Bytes, io::Error>;

/// A connection without traffic for this long is considered dead, unless [`Config`] allows more. Heartbeats are always
/// sent three times within this interval, because other members might use this timeout even if ours is longer.
pub const READ_TIMEOUT: Duration = Duration::from_secs(5);

/// The two endless responses that a member requests from another.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Stream {
    /// For appends.
    MsgApp,
    /// For all other messages.
    Message,
}

impl Stream {
    fn path(self) -> &'static str {
        match self {
            Stream::MsgApp => "/raft/stream/msgapp",
            Stream::Message => "/raft/stream/message",
        }
    }

    /// Its name in etcd's log.
    fn name(self) -> &'static str {
        match self {
            Stream::MsgApp => "stream MsgApp v2",
            Stream::Message => "stream Message",
        }
    }
}

#[cfg(test)]
mod tests;
