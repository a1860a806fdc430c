//! Finds the problems of a cluster in what its members report. Members collect these reports and publish the findings;
//! `mainstay doctor` collects them too, because it also works with etcd.

mod certificates;
mod cluster;
mod encryption;
mod finding;
mod kind;
mod metrics;
mod pages;
mod peer_port;
mod placement;
mod quotas;
mod releases;
mod seen;
mod start;

pub use certificates::{Authorities, Holder, authority_id};
pub use cluster::{has_room, of_backup, of_cluster, of_lag};
pub use encryption::{explain, of_encryption};
pub use finding::{Finding, Weight, document, ranked};
pub use kind::{Kind, Urgency};
pub use metrics::Metrics;
pub use pages::from_metrics;
pub use peer_port::PeerPort;
pub use placement::{Layout, Placement, PlacementReport, Zone};
pub use quotas::{is_filling, of_holders, of_quotas, of_unenforced_quotas, of_unreadable_quotas};
pub use releases::{FIRST_RELEASE, Started, of_releases, release_of};
pub use seen::{Quorum, Seen, states};
pub use start::Awaited;
