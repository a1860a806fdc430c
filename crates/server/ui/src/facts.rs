//! The figures that a member reports about itself.

use std::time::Duration;

use node::Summary;
use serde::{Deserialize, Serialize};
use telemetry::metrics;
use types::MemberId;

use crate::events::Event;

/// The figures of a member, in the form in which members exchange them. Members ignore fields that only newer
/// releases know.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(default)]
pub struct Facts {
    /// Its id, in hex.
    pub id: String,
    /// The version of etcd that it reports.
    pub version: String,
    /// The release of Mainstay that it runs; empty for 0.1.
    pub release: String,
    /// The id of the leader that it knows, in hex; empty if there is none.
    pub leader: String,
    /// Whether it is a learner, which has no vote.
    pub learner: bool,
    /// The Raft term.
    pub term: u64,
    /// Highest committed index.
    pub committed: u64,
    /// Highest applied index.
    pub applied: u64,
    /// The newest revision.
    pub revision: i64,
    /// Number of keys that exist.
    pub keys: i64,
    /// Size of the database file in bytes.
    pub db_bytes: i64,
    /// The part of the file that is in use.
    pub db_bytes_in_use: i64,
    /// Size at which writes are refused; 0 if there is no limit.
    pub quota_bytes: i64,
    /// 99th percentile of the duration of recent log syncs; 0 if there were none.
    pub sync_seconds: f64,
    /// Whether a write to its log has been running for longer than an election timeout.
    pub disk_stalled: bool,
    /// Seconds since it started.
    pub up_seconds: u64,
    /// Whether it enforces the limits of prefixes and users. Earlier releases do not.
    pub enforces_quotas: bool,
    /// The active alarms of the cluster.
    pub alarms: Vec<Alarm>,
    /// Whether the backup that it keeps can be restored; `None` if it keeps none.
    pub backup: Option<serde_json::Value>,
    /// The recent events that it has seen, the oldest first.
    pub events: Vec<Event>,
    /// Its report on encryption at rest; `None` if it runs an earlier release.
    pub encryption: Option<serde_json::Value>,
    /// Its report on zones and round trips; `None` if it runs an earlier release.
    pub placement: Option<serde_json::Value>,
    /// The findings that only this member can make, such as those about its certificates.
    pub findings: Vec<serde_json::Value>,
}

/// An active alarm.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Alarm {
    /// The id of the member that raised it, in hex.
    pub member: String,
    /// `NOSPACE` or `CORRUPT`.
    pub kind: String,
}

impl Facts {
    pub(crate) fn now(summary: &Summary, sync_seconds: f64, up: Duration) -> Facts {
        let m = metrics();
        let alarms = summary.alarms();
        let alarm = |alarm: &proto::etcdserverpb::AlarmMember| Alarm {
            member: MemberId(alarm.member_id).to_string(),
            kind: alarm.alarm().as_str_name().to_owned(),
        };
        Facts {
            id: summary.member_id.to_string(),
            version: summary.release.text().to_owned(),
            release: env!("CARGO_PKG_VERSION").to_owned(),
            leader: summary.leader().map_or_else(String::new, |leader| leader.to_string()),
            learner: summary.is_learner(),
            term: summary.term(),
            committed: summary.committed(),
            applied: summary.applied(),
            revision: m.debugging_mvcc_current_revision.value(),
            keys: m.debugging_mvcc_keys_total.value(),
            db_bytes: m.mvcc_db_total_size_in_bytes.value(),
            db_bytes_in_use: m.mvcc_db_total_size_in_use_in_bytes.value(),
            quota_bytes: m.server_quota_backend_bytes.value().max(0),
            sync_seconds,
            disk_stalled: summary.disk_stalled().is_some(),
            up_seconds: up.as_secs(),
            enforces_quotas: true,
            alarms: alarms.iter().map(alarm).collect(),
            backup: None,
            events: summary
                .events()
                .recent()
                .iter()
                .map(|event| Event::of(event, summary.member_id))
                .collect(),
            encryption: None,
            placement: None,
            findings: Vec::new(),
        }
    }
}
