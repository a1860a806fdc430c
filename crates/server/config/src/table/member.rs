//! The flags of the command and of the member itself.

use types::defaults::text;

use crate::flag::{Flag, Kind};

/// Flags of the command.
pub(super) const START: &[Flag] = &[
    Flag::new(
        "config-file",
        Kind::Text,
        "",
        "Configuration file, YAML or JSON. All other flags and environment variables are then ignored. Durations in it are integers of nanoseconds.",
    )
    .nowhere(),
    Flag::new("version", Kind::Bool, "false", "Print the version and exit.").nowhere(),
];

/// Flags of the member.
pub(super) const MEMBER: &[Flag] = &[
    Flag::new("name", Kind::Text, "default", "Name of this member; --initial-cluster must contain it."),
    Flag::new("data-dir", Kind::Text, "", "Data directory; NAME.etcd if empty."),
    Flag::new(
        "wal-dir",
        Kind::Text,
        "",
        "Directory of the write-ahead log; member/wal in --data-dir if empty.",
    ),
    Flag::new(
        "snapshot-count",
        Kind::Unsigned,
        text::SNAPSHOT_COUNT,
        "Applied entries between two raft snapshots; 0 for the default.",
    ),
    Flag::new(
        "heartbeat-interval",
        Kind::Unsigned,
        text::HEARTBEAT_MILLIS,
        "Milliseconds between heartbeats of the leader.",
    ),
    Flag::new(
        "election-timeout",
        Kind::Unsigned,
        text::ELECTION_MILLIS,
        "Milliseconds without a leader before an election; at least 5 heartbeats, at most 50000.",
    ),
    Flag::new(
        "initial-election-tick-advance",
        Kind::Bool,
        "true",
        "Skip most of the first election timeout after the start.",
    ),
    Flag::new("listen-peer-urls", Kind::Urls, "http://localhost:2380", "Where to listen for other members."),
    Flag::new(
        "listen-client-urls",
        Kind::Urls,
        "http://localhost:2379",
        "URLs on which to listen for clients: gRPC, and HTTP unless --listen-client-http-urls is set.",
    ),
    Flag::new(
        "listen-client-http-urls",
        Kind::Urls,
        "",
        "URLs on which to listen for HTTP clients; --listen-client-urls then only serve gRPC.",
    ),
    Flag::new(
        "max-snapshots",
        Kind::Unsigned,
        text::SNAPS_MAX,
        "Maximum number of raft snapshot files; 0 for no limit. Deprecated, removed in v3.8.",
    ),
    Flag::new(
        "max-wals",
        Kind::Unsigned,
        text::WALS_MAX,
        "Maximum number of segments of the write-ahead log; 0 for no limit.",
    ),
    Flag::new(
        "memory-mlock",
        Kind::Bool,
        "false",
        "Lock the memory of the member, so that it is never swapped out.",
    ),
    Flag::new(
        "quota-backend-bytes",
        Kind::Signed,
        "0",
        "Maximum size of the backend file, in bytes or as 8GiB; 0 for 2 GiB, negative for no limit. Above it, writes are refused.",
    )
    .in_bytes(),
    Flag::new(
        "backend-bbolt-freelist-type",
        Kind::Text,
        "map",
        "Data structure for the free pages of the backend: map or array.",
    )
    .without_effect("there is only one data structure, which is as fast as map"),
    Flag::new(
        "backend-batch-interval",
        Kind::Duration,
        "0",
        "Time from a write until the database file has it; 0 for 100ms, or up to a second while writes go on without a pause. The log has each write at once.",
    ),
    Flag::new(
        "backend-batch-limit",
        Kind::Signed,
        "0",
        "Number of operations that cause an immediate backend commit; 0 for 10000. Large values trigger it earlier.",
    ),
    Flag::new(
        "max-txn-ops",
        Kind::Unsigned,
        text::TXN_OPS_MAX,
        "Maximum number of comparisons, and of operations in each branch, of a transaction.",
    ),
    Flag::new(
        "max-request-bytes",
        Kind::Unsigned,
        text::REQUEST_BYTES_MAX,
        "Maximum size of a request, in bytes or as 4MiB.",
    )
    .in_bytes(),
    Flag::new(
        "max-concurrent-streams",
        Kind::Unsigned32,
        "4294967295",
        "Maximum number of open streams per client connection.",
    ),
    Flag::own(
        "network-threads",
        Kind::Unsigned32,
        "0",
        "Number of threads for client connections, at most 256; 0 for the number of CPUs minus two (at least 1, at most 16). Not available in etcd.",
    ),
    Flag::new(
        "grpc-keepalive-min-time",
        Kind::Duration,
        "5s",
        "Minimum interval between client pings; a client that pings more often is disconnected.",
    ),
    Flag::new(
        "grpc-keepalive-interval",
        Kind::Duration,
        "2h0m0s",
        "Idle time before the server pings a client; 0 for never.",
    ),
    Flag::new(
        "grpc-keepalive-timeout",
        Kind::Duration,
        "20s",
        "Timeout for the response to a keepalive ping; 0 disables pings.",
    ),
    Flag::new("socket-reuse-port", Kind::Bool, "false", "Set SO_REUSEPORT on listeners.")
        .at("socket-options.reuse-port"),
    Flag::new(
        "socket-reuse-address",
        Kind::Bool,
        "false",
        "Set SO_REUSEADDR on listeners; it is always set.",
    )
    .at("socket-options.reuse-address"),
    Flag::new("enable-grpc-gateway", Kind::Bool, "true", "Serve JSON over HTTP under /v3/."),
    Flag::new("raft-read-timeout", Kind::Duration, "5s", "Read timeout of peer connections, at least 5s.")
        .nowhere(),
    Flag::new("raft-write-timeout", Kind::Duration, "5s", "Write timeout of peer connections, at least 5s.")
        .nowhere(),
    Flag::new("feature-gates", Kind::Gates, "", "Features to enable or disable, as NAME=true,NAME=false:"),
];
