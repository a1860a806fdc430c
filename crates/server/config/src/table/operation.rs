//! The flags for operating a member: metrics, logs, traces and checks.

use types::defaults::text;

use crate::flag::{Flag, Kind};

/// Flags of metrics and profiles.
pub(super) const MONITORING: &[Flag] = &[
    Flag::new("enable-pprof", Kind::Bool, "false", "Serve profiles under /debug/pprof/."),
    Flag::new("metrics", Kind::Text, "basic", "basic, or extensive to include histograms of gRPC calls."),
    Flag::new(
        "listen-metrics-urls",
        Kind::Urls,
        "",
        "URLs on which to listen only for /metrics and health checks; https uses the TLS settings for clients.",
    ),
];

/// Flags of the log.
pub(super) const LOGGING: &[Flag] = &[
    Flag::new("logger", Kind::Text, "zap", "zap is the only possible value."),
    Flag::new(
        "log-outputs",
        Kind::Set,
        "default",
        "default, stderr, stdout, systemd/journal, or files, separated by commas.",
    ),
    Flag::new("log-level", Kind::Text, "info", "debug, info, warn, error, panic or fatal."),
    Flag::new("log-format", Kind::Text, "json", "json or console."),
    Flag::new("enable-log-rotation", Kind::Bool, "false", "Rotate the log file in --log-outputs."),
    Flag::new(
        "log-rotation-config-json",
        Kind::Text,
        r#"{"maxsize": 100, "maxage": 0, "maxbackups": 0, "localtime": false, "compress": false}"#,
        "Rotation settings in JSON: maximum size in megabytes (0 for 100), maximum age in days and number of old files (0 for no limit), whether their names contain the local time, and whether they are compressed.",
    ),
    Flag::new(
        "warning-unary-request-duration",
        Kind::Duration,
        "300ms",
        "Log a warning about requests that take longer.",
    ),
];

/// Flags of OpenTelemetry.
pub(super) const TRACING: &[Flag] = &[
    Flag::new("enable-distributed-tracing", Kind::Bool, "false", "Send traces."),
    Flag::new("distributed-tracing-address", Kind::Text, "localhost:4317", "Address of the collector."),
    Flag::new(
        "distributed-tracing-service-name",
        Kind::Text,
        "etcd",
        "Service name, the same on all members.",
    ),
    Flag::new("distributed-tracing-instance-id", Kind::Text, "", "Instance id, unique to each member."),
    Flag::new(
        "distributed-tracing-sampling-rate",
        Kind::Signed,
        "0",
        "Number of traces per million that are sampled, from 0 to 1000000.",
    ),
];

/// Flags of checks and limits.
pub(super) const FEATURES: &[Flag] = &[
    Flag::new(
        "corrupt-check-time",
        Kind::Duration,
        "0s",
        "Interval of corruption checks of all members; 0 disables them.",
    ),
    Flag::new("compact-hash-check-time", Kind::Duration, "1m0s", "Interval of checks of compaction hashes."),
    Flag::new(
        "compaction-batch-limit",
        Kind::Signed,
        "0",
        "Number of revisions that a compaction deletes per step; 0 for 1000.",
    ),
    Flag::new(
        "peer-skip-client-san-verification",
        Kind::Bool,
        "false",
        "Do not check the names in certificates of other members.",
    )
    .at("peer-transport-security.skip-client-san-verification"),
    Flag::new(
        "watch-progress-notify-interval",
        Kind::Duration,
        "0",
        "Interval of progress notifications to idle watchers, at least 100ms; 0 for 10m.",
    ),
    Flag::new(
        "warning-apply-duration",
        Kind::Duration,
        "100ms",
        "Log a warning about entries that take longer to apply.",
    ),
    Flag::new(
        "bootstrap-defrag-threshold-megabytes",
        Kind::Unsigned,
        "0",
        "Defragment at startup if at least this many megabytes can be freed; 0 disables it.",
    ),
    Flag::new(
        "max-learners",
        Kind::Signed,
        text::LEARNERS_MAX,
        "Maximum number of learners in the cluster; must be equal on all members.",
    ),
    Flag::new(
        "compaction-sleep-interval",
        Kind::Duration,
        "0",
        "Pause between steps of a compaction; 0 for 10ms.",
    ),
    Flag::new(
        "downgrade-check-time",
        Kind::Duration,
        "5s",
        "How often to check whether a downgrade is complete.",
    )
    .without_effect("the leader notices it immediately"),
    Flag::new(
        "snapshot-catchup-entries",
        Kind::Unsigned,
        text::SNAPSHOT_CATCHUP_ENTRIES,
        "Number of entries before a raft snapshot that are kept for slow followers.",
    ),
];

/// Flags that can cause a loss of data.
pub(super) const UNSAFE: &[Flag] = &[
    Flag::new("force-new-cluster", Kind::Bool, "false", "Keep the data, but remove all other members."),
    Flag::new("unsafe-no-fsync", Kind::Bool, "false", "Do not sync files: a crash can lose data."),
];

/// Flags that etcd does not have. Their names start with `mainstay-` to avoid clashes with etcd's flags. `--ui` has no
/// prefix, because users type it by hand.
pub(super) const OWN: &[Flag] = &[
    Flag::own(
        "ui",
        Kind::Bool,
        "false",
        "Serve a page at /ui/ of the client listeners that shows members, keys, leases and users.",
    )
    .with_loss("the web page goes; `mainstay ui` serves it for etcd too"),
    Flag::own(
        "mainstay-audit-log",
        Kind::Text,
        "",
        "Audit log with a line for each call of a client: stderr or a file; empty disables it.",
    )
    .with_loss("the audit log stops")
    .or_empty(),
    Flag::own(
        "mainstay-audit-log-redact-keys",
        Kind::Bool,
        "false",
        "Write hashes instead of keys to the audit log.",
    ),
];

/// Flags of automatic backups.
pub(super) const BACKUP: &[Flag] = &[
    Flag::own(
        "backup-to",
        Kind::Text,
        "",
        "Target for automatic backups: a directory such as /var/backups/etcd, s3://BUCKET/FOLDER, az://CONTAINER/FOLDER or gs://BUCKET/FOLDER; empty disables them. Only one of the members with this flag writes.",
    )
    .with_loss("the continuous backup stops; continue it with `mainstay backup run`")
    .or_empty(),
    Flag::own(
        "backup-schedule",
        Kind::Text,
        "every 12h",
        "When full backups are created: \"every 12h\", or \"at 00:00,12:00\" in UTC.",
    ),
    Flag::own(
        "backup-keep",
        Kind::Text,
        "last=5,daily=7,weekly=4",
        "Which full backups are kept. Any point in time since the oldest backup kept by last=N can be restored.",
    ),
    Flag::own("backup-compress", Kind::Bool, "false", "Compress backups."),
    Flag::own(
        "backup-encrypt-to",
        Kind::Text,
        "",
        "Public keys (age1...) that backups are encrypted to, or files with keys, separated by commas. Without this flag, backups are not encrypted; an encrypted member needs it, and takes `none` for that.",
    ),
    Flag::own(
        "backup-instance-credentials",
        Kind::Bool,
        "false",
        "If the bucket has no other credentials, get them from this cloud instance's metadata service.",
    ),
    Flag::own(
        "backup-login-file",
        Kind::Text,
        "",
        "File with NAME:PASSWORD of a user with the role root, if authentication is enabled; empty to use the certificate in --client-cert-file.",
    )
    .or_empty(),
];
