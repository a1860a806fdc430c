//! etcd's API for clients and members: gRPC, the JSON gateway and the HTTP pages. No other crate knows etcd's
//! error texts.
//!
//! `serve` provides the connections, and this crate is an [`serve::App`]. A call passes through these steps:
//! parsing the headers, decoding the message, [`validate`], [`node::Port`], and [`serve::exchange`], which
//! sends the headers, the replies (under flow control) and the status. Large replies are streamed from the
//! store in pieces, so that they are never in memory all at once.
//!
//! Other members send requests over HTTP/1.1, at separate listeners with their own certificates. This crate
//! serves the pages about this member. Raft's streams, and everything else that is not part of etcd's API,
//! are mounted with [`Config::routes`].
//!
//! [`open`] opens the listeners in [`Listen`], and [`serve()`] starts the threads according to [`Config`].
//! [`Metrics`] contains the counters. Each network thread has a [`MemberClient`] to call the member.
//!
//! While the [`AuditLog`] is on, each call writes a line to it.
//!
//! The JSON gateway ([`gateway`](self)) translates requests over HTTP/1.1, HTTP/2 and WebSocket into ordinary
//! calls, and translates their replies back.
//!
//! Not here: listeners, TLS and HTTP (`serve`), the execution of requests (`node`, `state`), names of metrics
//! (`telemetry`), the JSON form of messages (`proto`), raft's streams (`peer`).
//!
//! # Paths
//!
//! - **JSON**: `rpc` converts a request to a message (`proto::json`) and handles it like any other call; replies
//!   are converted to JSON piece by piece.
//! - **lock, election**: `rpc` makes transactions, ranges and a watch on the preceding key, with the caller's
//!   permissions (`docs/concepts/leases.md`).
//! - **traces, slow calls**: `rpc::trail` makes the spans of a call → the bounded queue of `telemetry::span` →
//!   `traces` sends them in batches. `rpc::slow` logs slow calls when their reply is ready (`docs/logs-and-traces.md`).
//! - **audit**: every call is an `rpc::call::Call`, including gateway calls and streams. While the audit log is on,
//!   each has a `Trail`, from which the thread of `rpc::audit` writes a line (`docs/audit.md`). The core
//!   reports the user as whom it has judged the call.
//! - **several users**: writes and lists wait in `rpc::fairness` while their user has too much in the member.
//! - **login**: `rpc` reads the stored hash from the core (after the read barrier), compares the password on
//!   dedicated threads (`rpc::passwords`, which remembers verified passwords), and proposes the login. Each member
//!   that applies it stores the simple token (`core/tokens.rs`).
//! - **a request with a token**: signed tokens are verified in `rpc` (`tokens/`), simple ones are looked up by the
//!   core, which determines the `auth::Subject` (`core/identity.rs`). The proposal carries that subject.
//!   Permissions are checked when the entry is applied, and for most calls also before it is proposed. Administrative
//!   calls, and those that grant or revoke leases, first wait for the read barrier, so that they miss no revocation.
//! - **a member's certificate** (`--certs-dir`): `config::certs_dir` expands it into the equivalent TLS flags.
//!   `serve`'s acceptor recognises member certificates by their organization, and `core/identity.rs` treats such a
//!   caller as root.
#![allow(async_fn_in_trait, reason = "futures stay on their network thread; callers need no bounds on them")]

mod app;
mod audit;
mod body;
mod call;
mod config;
mod documents;
pub mod errors;
mod fairness;
mod forward;
#[doc(hidden)]
pub mod fuzzing;
mod gateway;
mod head;
mod insight;
mod member;
mod messages;
mod method;
pub mod metrics;
mod origin;
mod page_calls;
mod pages;
mod passwords;
mod peer_guard;
mod port;
mod refusals;
mod response;
mod server;
mod service;
mod slow;
mod thread;
mod tokens;
mod trail;
pub mod validate;
mod watch_memory;

#[cfg(test)]
mod tests;

pub use audit::{AuditLog, AuditOutput};
pub use config::{Config, DebugVars, Extent, Limits, MESSAGE_OVERHEAD, MetricsPage, Notice, Pages, Versions};
pub use forward::{AskLeader, Asked};
pub use insight::{Insight, InsightPage, SAMPLED_EVERY, Sampled, Shown};
pub use member::MemberClient;
pub use method::{Kind, Method};
pub use metrics::Metrics;
pub use page_calls::{PageCalls, Refuse};
pub use peer_guard::{Admission, PeerGuard};
pub use serve::{
    Address, Bound, Keepalive, Listen, Listener, OpenError, Sockets, Tls, TlsError, TlsSetting, TlsSide,
    TlsVersion, Traffic, UrlError, open,
};
pub use server::{ServeError, Server, serve};
pub use slow::Slow;
pub use tokens::{KeyError, Signer, SigningKeys, Tokens};
