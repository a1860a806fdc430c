//! The flags of the cluster.

use crate::flag::{Flag, Kind};

/// Members, discovery, consensus, compaction.
pub(super) const CLUSTERING: &[Flag] = &[
    Flag::new(
        "initial-advertise-peer-urls",
        Kind::Urls,
        "http://localhost:2380",
        "Advertised URLs for other members.",
    ),
    Flag::new(
        "initial-cluster",
        Kind::Text,
        "default=http://localhost:2380",
        "Members of a new cluster as NAME=URL,NAME=URL; by default derived from --name and --initial-advertise-peer-urls.",
    ),
    Flag::new(
        "initial-cluster-state",
        Kind::Choice(&["new", "existing"]),
        "new",
        "Either new, to create a cluster, or existing, to join one. Ignored once the member has data.",
    ),
    Flag::new(
        "initial-cluster-token",
        Kind::Text,
        "etcd-cluster",
        "Token from which the ids of a new cluster are derived, to keep clusters distinct.",
    ),
    Flag::own(
        "emulate-version",
        Kind::Choice(&["3.7", "3.6"]),
        "3.7",
        "Behave like this version of etcd: with 3.6 the cluster and its files stay at 3.6, so that you can return to 3.6.",
    ),
    Flag::new(
        "advertise-client-urls",
        Kind::Urls,
        "http://localhost:2379",
        "Advertised URLs for clients; required with --listen-client-urls.",
    ),
    Flag::new("discovery-token", Kind::Text, "", "V3 discovery: token of the cluster.")
        .at("discovery-config.token"),
    Flag::new("discovery-endpoints", Kind::Set, "", "V3 discovery: endpoints of the discovery service.")
        .at("discovery-config.client.endpoints"),
    Flag::new("discovery-dial-timeout", Kind::Duration, "2s", "V3 discovery: timeout for connecting.")
        .at("discovery-config.client.dial-timeout"),
    Flag::new("discovery-request-timeout", Kind::Duration, "5s", "V3 discovery: timeout for a request.")
        .at("discovery-config.client.request-timeout"),
    Flag::new(
        "discovery-keepalive-time",
        Kind::Duration,
        "2s",
        "V3 discovery: idle time before a keepalive ping.",
    )
    .at("discovery-config.client.keepalive-time"),
    Flag::new(
        "discovery-keepalive-timeout",
        Kind::Duration,
        "6s",
        "V3 discovery: timeout for the response to a ping.",
    )
    .at("discovery-config.client.keepalive-timeout"),
    Flag::new("discovery-insecure-transport", Kind::Bool, "true", "V3 discovery: connect without TLS.")
        .at("discovery-config.client.secure.insecure-transport"),
    Flag::new(
        "discovery-insecure-skip-tls-verify",
        Kind::Bool,
        "false",
        "V3 discovery: accept any certificate of the service.",
    )
    .at("discovery-config.client.secure.insecure-skip-tls-verify"),
    Flag::new("discovery-cert", Kind::Text, "", "V3 discovery: client certificate.")
        .at("discovery-config.client.secure.cert"),
    Flag::new("discovery-key", Kind::Text, "", "V3 discovery: client key.")
        .at("discovery-config.client.secure.key"),
    Flag::new("discovery-cacert", Kind::Text, "", "V3 discovery: CA of the service's certificate.")
        .at("discovery-config.client.secure.cacert"),
    Flag::new("discovery-user", Kind::Text, "", "V3 discovery: user, or user:password.")
        .at("discovery-config.client.auth.username"),
    Flag::new("discovery-password", Kind::Text, "", "V3 discovery: password.")
        .at("discovery-config.client.auth.password"),
    Flag::new(
        "discovery-fallback",
        Kind::Choice(&["exit", "proxy"]),
        "exit",
        "What to do if discovery fails; exit is the only possible value.",
    )
    .nowhere(),
    Flag::new("discovery-srv", Kind::Text, "", "DNS domain with SRV records for the members."),
    Flag::new("discovery-srv-name", Kind::Text, "", "Suffix of the service name in those records."),
    Flag::new(
        "strict-reconfig-check",
        Kind::Bool,
        "true",
        "Refuse membership changes that would lose the quorum.",
    ),
    Flag::own(
        "join",
        Kind::Set,
        "",
        "Join the running cluster with these members (HOST:PORT or URLs, separated by commas). This member becomes a voter once it has caught up. Its name and addresses are chosen automatically unless set. Not available in etcd.",
    )
    .with_loss("the member's name and URLs are no longer chosen; give etcd those that `etcdctl member list` shows"),
    Flag::own(
        "replace-lost-member",
        Kind::Bool,
        "false",
        "If this member has lost its log, replace it automatically with a new member that votes as soon as it has caught up. Not available in etcd.",
    )
    .with_loss("a member that has lost its log must be replaced by hand"),
    Flag::own(
        "zone",
        Kind::Text,
        "",
        "Site or availability zone of this member, so that status and doctor can tell which zones the cluster can afford to lose; empty for none. Not available in etcd.",
    )
    .or_empty(),
    Flag::own(
        "leader-priority",
        Kind::Signed,
        "0",
        "The member with the highest priority leads whenever it is up to date; may be negative. Not available in etcd.",
    )
    .with_loss("any member may stay the leader"),
    Flag::own(
        "warning-quorum-round-trip",
        Kind::Duration,
        "10ms",
        "Round trip to a quorum above which doctor warns about this member as the leader. Not available in etcd.",
    ),
    Flag::new(
        "pre-vote",
        Kind::Bool,
        "true",
        "Ask the other members before an election whether it could be won, so that returning members do not disturb the cluster.",
    ),
    Flag::new(
        "auto-compaction-retention",
        Kind::Text,
        "0",
        "History to keep: a duration or a number of hours (mode periodic), or a number of revisions (mode revision); 0 disables compactions.",
    ),
    Flag::new(
        "auto-compaction-mode",
        Kind::Text,
        "periodic",
        "How the retention is interpreted: periodic or revision.",
    ),
    Flag::own(
        "auto-maintenance",
        Kind::Bool,
        "false",
        "Defragment this member when much of its database is free, and clear NOSPACE alarms when all members have room again. It never compacts. Not available in etcd.",
    )
    .with_loss("nothing defragments the member or clears NOSPACE; schedule `etcdctl defrag`"),
    Flag::new(
        "v2-deprecation",
        Kind::Choices(&["write-only", "write-only-skip-check", "write-only-drop-data", "gone"]),
        "write-only",
        "Accepted and ignored. Deprecated, removed in v3.8.",
    ),
];
