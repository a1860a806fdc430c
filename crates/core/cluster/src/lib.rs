//! Members, cluster version and downgrades as replicated state.
//!
//! [`Cluster`] contains what all members agree on: the members and their addresses, the removed ids, the
//! minimum version of all members, and whether a downgrade is active. Conf changes ([`Cluster::change`]) and
//! three normal requests ([`Cluster::set_attributes`], [`Cluster::set_version`], [`Cluster::set_downgrade`])
//! change it and return the writes for the backend. Where etcd panics, these methods return an error, and the
//! caller stops the member with a reason.
//!
//! This is the only source of truth for membership. The conf state for raft, the rows of the backend, the first entries
//! of a cluster, and the v2 tree that older peers expect in snapshots are derived from `Cluster`.
//!
//! Other modules contain stateless rules: versions and their order ([`Version`],
//! [`check_storage_version`]), `--initial-cluster` ([`InitialCluster`]), peer URLs ([`parse_urls`]) and ids
//! ([`Member::new`]).
//!
//! See contract/semantics.md 8, 9.10, 14.4, 14.7, 14.17, 14.18, 14.25 and 15.10 (upstream:
//! server/etcdserver/api/membership).
#![cfg_attr(not(test), deny(clippy::disallowed_methods, clippy::disallowed_types))]

mod bootstrap;
mod conf_change;
mod downgrade;
mod error;
mod initial_cluster;
mod member;
mod rows;
mod state;
mod storage_version;
mod urls;
mod v2;
mod version;

pub use bootstrap::{bootstrap_entries, conf_state_row, forced_entries};
pub use conf_change::{Change, ConfChange};
pub use downgrade::{Downgrade, DowngradeRejection, parse_downgrade_target};
pub use error::{ClusterError, Rejection};
pub use initial_cluster::{InitialCluster, InitialClusterError, assign_ids};
pub use member::{Member, cluster_id};
pub use rows::{Rows, member_row, reset_rows, succession_rows};
pub use state::{Changed, Cluster, VersionSet};
pub use storage_version::{check_storage_version, migrate_storage, read_storage_version};
pub use urls::{UrlError, parse_urls};
pub use v2::{V2Metadata, V2Request, V2Tree};
pub use version::{Version, VersionError};
