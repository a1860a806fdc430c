//! The settings of this crate. [`crate::serve`] checks them; they never change afterwards.

use std::{sync::Arc, time::Duration};

use node::Caller;
use serve::{Keepalive, Routes};
use telemetry::span::Tracer;
use types::defaults;

use crate::{
    audit::AuditLog, fairness::Contention, insight::Insight, metrics::Metrics, page_calls::PageCalls,
    passwords::Passwords, peer_guard::PeerGuard, slow::Slow, tokens::Tokens,
};

/// The settings of this crate.
#[derive(Clone)]
pub struct Config {
    /// Limits.
    pub limits: Limits,
    /// Number of threads that serve connections; at least one.
    pub network_threads: usize,
    /// `--grpc-keepalive-*`.
    pub keepalive: Keepalive,
    /// Streams that require a leader end when there has been no leader for three times this duration.
    pub election_timeout: Duration,
    /// `--bcrypt-cost`, 4 to 31.
    pub bcrypt_cost: u32,
    /// `--auth-token`
    pub tokens: Arc<Tokens>,
    /// Whether to record `grpc_server_handling_seconds` (`--metrics=extensive`).
    pub handling_histogram: bool,
    /// The contents of the HTTP pages.
    pub pages: Pages,
    /// Additional pages and gRPC services. A page is only reached if it has a row in [`routes::Route`].
    pub routes: Routes,
    /// Checks callers at the peer port; `None` if there are no other members.
    pub peer_guard: Option<Arc<dyn PeerGuard>>,
    /// Receives events for the log.
    pub notify: Arc<dyn Fn(Notice) + Send + Sync>,
    /// The audit log, if it is enabled.
    pub audit: Option<Arc<AuditLog>>,
    /// Receives the spans of calls; `None` when tracing is disabled.
    pub tracer: Option<Arc<Tracer>>,
    /// When a call is logged as slow.
    pub slow: Slow,
    /// API calls made by built-in pages; `None` when there are no such pages.
    pub page_calls: Option<PageCalls>,
    /// Receives a sample of all calls; `None` disables it.
    pub insight: Option<Insight>,
}

/// Limits on the memory and connections of clients.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Limits {
    /// `--max-request-bytes`; a message may be [`MESSAGE_OVERHEAD`] longer.
    pub request_bytes_max: usize,
    /// `--max-txn-ops`.
    pub txn_ops_max: usize,
    /// `--max-concurrent-streams`, for each connection; `u32::MAX` for no limit.
    pub streams_max: u32,
    /// Concurrent client connections; further ones wait to be accepted.
    pub connections_max: usize,
    /// Total size of the headers of one request, in bytes.
    pub header_bytes_max: u32,
    /// Memory for requests, replies and open calls, over all connections, in bytes.
    pub bytes_in_flight_max: usize,
    /// Timeout for a client that has stopped reading a range, a snapshot or the reply to a unary call. The call is then
    /// aborted, because the reply occupies memory, and a large range or a snapshot also pins deleted data.
    pub reader_timeout: Duration,
    /// Timeout for the rest of a message that a client has begun to send, because the received part occupies
    /// memory. The timer restarts after each 256 KiB. In a call with only one request, it also limits the
    /// wait for the first byte.
    pub sender_timeout: Duration,
    /// `--raft-write-timeout`: write timeout for connections from other members.
    pub peer_write_timeout: Duration,
}

/// How much longer than `--max-request-bytes` a message may be, in bytes (upstream: server/config/config.go).
pub const MESSAGE_OVERHEAD: usize = 512 << 10;

impl Limits {
    fn message_bytes_max(&self) -> usize {
        self.request_bytes_max.saturating_add(MESSAGE_OVERHEAD)
    }
}

impl Default for Limits {
    fn default() -> Self {
        let network = serve::Limits::default();
        Limits {
            request_bytes_max: defaults::REQUEST_BYTES_MAX,
            txn_ops_max: defaults::TXN_OPS_MAX,
            streams_max: network.streams_max,
            connections_max: network.connections_max,
            header_bytes_max: network.header_bytes_max,
            bytes_in_flight_max: network.bytes_in_flight_max,
            reader_timeout: network.reader_timeout,
            sender_timeout: network.sender_timeout,
            peer_write_timeout: network.peer_write_timeout,
        }
    }
}

/// See [`Pages::debug_vars`].
pub type DebugVars = Arc<dyn Fn(&[String]) -> Vec<(String, String)> + Send + Sync>;

/// The contents of the HTTP pages. The functions may block for some milliseconds.
#[derive(Clone)]
pub struct Pages {
    /// The body of `/metrics`.
    pub metrics: Arc<dyn Fn(Extent) -> MetricsPage + Send + Sync>,
    /// Body of `/version`.
    pub versions: Arc<dyn Fn() -> Versions + Send + Sync>,
    /// Body of `/debug/vars` for a command line: the expvar names with their JSON values, sorted by name.
    pub debug_vars: DebugVars,
    /// `--enable-pprof`: profiles under `/debug/pprof/`, for clients.
    pub profiles: bool,
    /// The command line that the profile `cmdline` shows.
    pub command_line: Vec<String>,
    /// The same, without what is reserved for users who may read every key.
    pub public_command_line: Vec<String>,
    /// `--cors`: the other sites whose pages may call the member; `*` allows all.
    pub cors: Vec<String>,
    /// The names under which a page is the member's own.
    pub names: webpage::guard::Names,
    /// `--host-whitelist`: allowed hosts for plain HTTP; `*` or an empty list allows all.
    pub host_whitelist: Vec<String>,
    /// `--enable-grpc-gateway`: JSON under `/v3/`, for clients.
    pub gateway: bool,
    /// `--gateway-cert-auth`.
    pub gateway_cert_auth: bool,
}

/// How much of a page the caller may see.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Extent {
    /// All of it.
    Whole,
    /// Without what is reserved for users who may read every key.
    Public,
}

/// The metrics as text.
#[derive(Clone, Debug)]
pub struct MetricsPage {
    /// The `Content-Type`.
    pub content_type: &'static str,
    /// The text.
    pub body: String,
}

/// The versions that `/version` shows.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Versions {
    /// The version of this server.
    pub server: String,
    /// The cluster version; `None` until it is decided.
    pub cluster: Option<String>,
    /// The storage version; `None` when unknown.
    pub storage: Option<String>,
}

/// An event for the log.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Notice {
    /// An event of a connection.
    Network(serve::Notice),
    /// A login has failed.
    LoginFailed {
        /// The user name, shortened if it is long.
        user: String,
        /// The error that was returned to the client.
        error: String,
    },
    /// A health page has reported a failure.
    Unhealthy {
        /// The path of the page.
        path: String,
        /// Its body.
        output: String,
    },
}

impl Config {
    /// The configuration of the connections.
    pub(crate) fn network(&self) -> serve::Config {
        let limits = &self.limits;
        let notify = Arc::clone(&self.notify);
        serve::Config {
            limits: serve::Limits {
                streams_max: limits.streams_max,
                connections_max: limits.connections_max,
                header_bytes_max: limits.header_bytes_max,
                message_bytes_max: limits.message_bytes_max(),
                bytes_in_flight_max: limits.bytes_in_flight_max,
                reader_timeout: limits.reader_timeout,
                sender_timeout: limits.sender_timeout,
                peer_write_timeout: limits.peer_write_timeout,
                ..serve::Limits::default()
            },
            threads: self.network_threads,
            stack_bytes: proto::STACK_BYTES,
            keepalive: self.keepalive,
            notify: Arc::new(move |notice| notify(Notice::Network(notice))),
        }
    }
}

/// The part of the settings that calls use.
pub(crate) struct Common {
    pub(crate) limits: Limits,
    pub(crate) election_timeout: Duration,
    pub(crate) passwords: Passwords,
    pub(crate) tokens: Arc<Tokens>,
    pub(crate) handling_histogram: bool,
    pub(crate) pages: Pages,
    pub(crate) routes: Routes,
    pub(crate) peer_guard: Option<Arc<dyn PeerGuard>>,
    pub(crate) notify: Arc<dyn Fn(Notice) + Send + Sync>,
    pub(crate) metrics: Arc<Metrics>,
    pub(crate) audit: Option<Arc<AuditLog>>,
    pub(crate) tracer: Option<Arc<Tracer>>,
    pub(crate) slow: Slow,
    pub(crate) page_calls: Option<PageCalls>,
    pub(crate) insight: Option<Insight>,
    pub(crate) contention: Arc<Contention>,
}

impl Common {
    pub(crate) fn new(config: Config, metrics: &Arc<Metrics>) -> Common {
        Common {
            limits: config.limits,
            election_timeout: config.election_timeout,
            passwords: Passwords::new(config.bcrypt_cost),
            tokens: config.tokens,
            handling_histogram: config.handling_histogram,
            pages: config.pages,
            routes: config.routes,
            peer_guard: config.peer_guard,
            notify: config.notify,
            metrics: Arc::clone(metrics),
            audit: config.audit,
            tracer: config.tracer,
            slow: config.slow,
            page_calls: config.page_calls,
            insight: config.insight,
            contention: Arc::new(Contention::new()),
        }
    }

    /// The identity of a caller. Reads the claims of a signed token.
    pub(crate) fn caller(&self, token: Option<String>, common_name: Option<String>) -> Caller {
        let claims = token.as_deref().and_then(|token| self.tokens.claims_of(token));
        Caller { token, claims, common_name, ..Caller::default() }
    }

    /// The longest request message in bytes.
    pub(crate) fn message_bytes_max(&self) -> usize {
        self.limits.message_bytes_max()
    }
}
