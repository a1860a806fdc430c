//! Finds the problems of a cluster in what its members report. Members collect these reports and publish the findings;
//! `mainstay doctor` collects them too, because it also works with etcd.

mod backups;
mod certificates;
mod cluster;
mod cure;
mod divergence;
mod encryption;
mod finding;
mod kind;
mod members;
mod metrics;
mod peer_port;
mod placement;
mod quorum;
mod quotas;
mod releases;
mod report;
mod seen;
mod settings;
mod space;
mod stability;
mod start;
pub mod trust;
mod vitals;

pub use backups::{backup_of, of_backup, of_writers};
pub use certificates::{Authorities, Holder, authority_id};
pub use cluster::{as_seen_by, of_cluster};
pub use cure::{Action, Step};
pub use divergence::{DataHash, of_hashes, revisions_differ};
pub use encryption::{explain, of_encryption};
pub use finding::{Finding, Health, Weight, document, ranked};
pub use kind::{Kind, Urgency};
pub use metrics::Metrics;
pub use peer_port::PeerPort;
pub use placement::{Layout, Zone};
pub use quorum::Quorum;
pub use quotas::{of_holders, of_quotas, of_quotas_in_public, of_unenforced_quotas};
pub use releases::{ETCD, is_outdated, release_of};
pub use report::{
    Alarm, AlarmKind, Depth, Election, Event, Id, Placement, PlacementReport, Report, SharedSettings,
};
pub use seen::{Absence, Cause, Seen, alarms, label_of, samples, states};
pub use space::{has_room, is_filling};
pub use stability::{ELECTION_PERIOD, of_crashes, of_leader_changes};
pub use start::{Awaited, of_forced_start, of_transfer};
pub use vitals::{Latencies, Vitals};

/// The name of the learner that `mainstay trial` runs. It has no client URL.
pub const TRIAL_NAME: &str = "mainstay-trial";
