//! The table of all flags, and everything that is derived from it: command line, environment, configuration
//! file, help text, documentation, and the typed [`Settings`] of a member.
//!
//! [`load`] parses the command line like Go's flag package, and then either the environment or a
//! configuration file. It checks all rules in etcd's order and with etcd's error texts, and returns immutable
//! settings. The log is not available yet, so messages are collected as [`Notice`]s.
//!
//! The table also records whether a flag has an [`Effect`]. Using a flag that has none causes a warning.
//!
//! The effects of flags, the validation of certificates (`tls`) and logging (`telemetry`) are implemented in other
//! crates.

mod addresses;
mod argv;
pub mod certs_dir;
mod document;
mod effect;
mod env;
mod file;
mod flag;
mod gates;
mod help;
mod ignored;
mod load;
mod notice;
mod protection;
pub mod rollback;
mod settings;
mod table;
pub mod url;
mod values;

pub use addresses::same_addresses;
pub use argv::{command_line, is_called_etcd, without_passwords};
pub use document::{read_document, read_documents};
pub use effect::Effect;
pub use flag::{Flag, Kind};
pub use gates::{GATES, Gate, GateFacts, Gates, Stage};
pub use help::{flags_help, flags_page, status_section, usage};
pub use load::{Command, LoadError, Sources, default_host, load, load_again, source_address};
pub use notice::{Notice, Severity};
pub use settings::{
    Audit, Auth, AutoCompaction, Backup, Checks, Cluster, ClusterState, Compaction, Discovery,
    DiscoveryService, Emulate, Encryption, Ignored, Keepalive, Limits, Listeners, Log, LogFormat, LogLevel,
    LogOutput, MemberSettings, Monitoring, Placement, Raft, Rotation, Settings, Storage, Tls, TlsPolicy,
    TlsVersion, Tracing,
};
pub use table::{FILE_ONLY, GONE, IGNORED, RENAMED, Renamed, Replacement, SECTIONS, Section, flags};
pub use url::{Scheme, Url, UrlError};
