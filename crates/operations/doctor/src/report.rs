//! What a member reports about itself, to the other members and to commands.

use std::{collections::BTreeMap, fmt};

use proto::etcdserverpb as pb;
use serde::{Deserialize, Deserializer, Serialize, de::DeserializeOwned};

use crate::Finding;

/// The id of a member or a cluster; 0 for none. As text it is hexadecimal, or empty.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(into = "String", try_from = "String")]
pub struct Id(pub u64);

impl fmt::Display for Id {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        if self.0 == 0 { Ok(()) } else { write!(f, "{:x}", self.0) }
    }
}

impl From<Id> for String {
    fn from(id: Id) -> String {
        id.to_string()
    }
}

impl TryFrom<String> for Id {
    type Error = std::num::ParseIntError;

    fn try_from(text: String) -> Result<Id, Self::Error> {
        if text.is_empty() { Ok(Id(0)) } else { u64::from_str_radix(&text, 16).map(Id) }
    }
}

/// How much is known about a member, from the least to the most.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub enum Depth {
    /// Only that it answers at its peer URL. That is all that members learn about one of etcd.
    Presence,
    /// What etcd's `Status` has.
    Status,
    /// Also what the metrics of etcd have.
    Pages,
    /// Its own report.
    #[default]
    Whole,
}

/// The state of a member. Readers ignore fields that only later releases know.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct Report {
    /// The member that reports. A proxy may pass a request to any.
    pub id: Id,
    /// Its cluster.
    pub cluster: Id,
    /// Which of the fields are known.
    #[serde(skip)]
    pub depth: Depth,
    /// The version of etcd that it reports.
    pub version: String,
    /// The version of its files.
    pub storage_version: String,
    /// The release of Mainstay that it runs, or `etcd`.
    pub release: String,
    /// The leader that it knows.
    pub leader: Id,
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
    /// Size at which writes are refused; not positive if there is no limit, or none is known.
    pub quota_bytes: i64,
    /// The part that old revisions take. Counting is costly, so commands ask for it only when a database fills.
    #[serde(skip)]
    pub history_bytes: Option<u64>,
    /// 99th percentile of the duration of recent log syncs; 0 if there were none.
    pub sync_seconds: f64,
    /// Whether a write to its log has been running for longer than an election timeout.
    pub disk_stalled: bool,
    /// Seconds since it started.
    pub up_seconds: u64,
    /// Whether it enforces the limits of prefixes and users.
    pub enforces_quotas: bool,
    /// Whether it serves the web UI.
    pub has_ui: bool,
    /// The active alarms of the cluster.
    pub alarms: Vec<Alarm>,
    /// Whether the backup that it keeps can be restored; `None` if it keeps none.
    #[serde(deserialize_with = "if_understood")]
    pub backup: Option<backup::MemberAnswer>,
    /// The recent events that it has seen, the oldest first.
    pub events: Vec<Event>,
    /// The new leaders that it has seen in the last [`ELECTION_PERIOD`](crate::ELECTION_PERIOD), also before a restart.
    pub elections: Vec<Election>,
    /// Its report on encryption at rest; `None` if it runs etcd.
    #[serde(deserialize_with = "if_understood")]
    pub encryption: Option<keysource::Report>,
    /// Its report on zones and round trips; `None` if it runs etcd.
    pub placement: Option<PlacementReport>,
    /// The findings that only this member can make, such as those about its certificates.
    pub findings: Vec<Finding>,
    /// Its settings that must be equal on all members.
    pub settings: SharedSettings,
    /// Differs for each start of the member; `None` if it does not tell.
    pub start: Option<String>,
    /// The texts of etcd's `Status`, which commands print.
    #[serde(skip)]
    pub errors: Vec<String>,
    /// Whether a tool has been allowed to stop it. Commands read that from the cluster.
    #[serde(skip)]
    pub is_held: bool,
}

/// A part in the form of another release must not make the whole report unreadable.
fn if_understood<'de, D: Deserializer<'de>, T: DeserializeOwned>(part: D) -> Result<Option<T>, D::Error> {
    Ok(serde_json::from_value(Deserialize::deserialize(part)?).ok())
}

impl Report {
    /// Whether the member knows a leader.
    pub fn has_leader(&self) -> bool {
        self.leader != Id(0)
    }

    /// Whether the member knows of this alarm, at any member.
    pub fn has_alarm(&self, kind: AlarmKind) -> bool {
        self.alarms.iter().any(|alarm| alarm.kind == kind)
    }
}

impl From<pb::StatusResponse> for Report {
    fn from(status: pb::StatusResponse) -> Report {
        let header = status.header.unwrap_or_default();
        Report {
            id: Id(header.member_id),
            cluster: Id(header.cluster_id),
            depth: Depth::Status,
            version: status.version,
            storage_version: status.storage_version,
            leader: Id(status.leader),
            learner: status.is_learner,
            term: status.raft_term,
            committed: status.raft_index,
            applied: status.raft_applied_index,
            revision: header.revision,
            db_bytes: status.db_size,
            db_bytes_in_use: status.db_size_in_use,
            quota_bytes: status.db_size_quota,
            alarms: status.errors.iter().filter_map(|text| Alarm::parse(text)).collect(),
            errors: status.errors,
            ..Report::default()
        }
    }
}

/// What an alarm is about.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "UPPERCASE")]
pub enum AlarmKind {
    /// Writes are refused.
    NoSpace,
    /// All requests are refused.
    Corrupt,
    /// A number that etcd stores, and gives no meaning.
    #[serde(other)]
    None,
}

impl AlarmKind {
    /// etcd's name.
    pub fn name(self) -> String {
        format!("{self:?}").to_uppercase()
    }
}

/// An active alarm.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct Alarm {
    /// The member that it is about; none if the leader could not tell.
    pub member: Id,
    /// What it is about.
    pub kind: AlarmKind,
}

impl Alarm {
    /// `Status` lists alarms in protobuf's text format. Unlike the call `Alarm`, it needs no quorum and no entry in the log.
    fn parse(text: &str) -> Option<Alarm> {
        let field = |name: &str| text.split_whitespace().find_map(|field| field.strip_prefix(name));
        let alarm = pb::AlarmType::from_str_name(field("alarm:")?)?.into();
        let member_id = field("memberID:").and_then(|id| id.parse().ok()).unwrap_or(0);
        Some(Alarm::from(&pb::AlarmMember { member_id, alarm }))
    }
}

impl From<&pb::AlarmMember> for Alarm {
    fn from(alarm: &pb::AlarmMember) -> Alarm {
        let kind = match alarm.alarm() {
            pb::AlarmType::Nospace => AlarmKind::NoSpace,
            pb::AlarmType::Corrupt => AlarmKind::Corrupt,
            pb::AlarmType::None => AlarmKind::None,
        };
        Alarm { member: Id(alarm.member_id), kind }
    }
}

/// The settings that must be equal on all members, beside the quota. Each is `None` if the member does not tell, or keeps
/// no backup.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct SharedSettings {
    /// `--max-request-bytes`.
    pub max_request_bytes: Option<u64>,
    /// `--max-txn-ops`.
    pub max_txn_ops: Option<u64>,
    /// A short digest of `--backup-to`. Everybody may read reports, but not the location.
    pub backup_to: Option<String>,
    /// The same for the public keys of `--backup-encrypt-to`; empty without any.
    pub backup_encrypt_to: Option<String>,
    /// The same for `--backup-keep`.
    pub backup_keep: Option<String>,
}

/// Where a member runs.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(default)]
pub struct Placement {
    /// `--zone`; empty if it has none.
    pub zone: String,
    /// `--leader-priority`.
    pub leader_priority: i64,
    /// Its round trip to a quorum; `None` until it is measured.
    pub quorum_round_trip_ms: Option<f64>,
}

/// What a member knows about its own location and that of the others.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(default)]
pub struct PlacementReport {
    /// The member that reports.
    pub id: Id,
    /// Differs for each start of the member.
    pub start: String,
    /// This member, and the others as they last described themselves. Members that run etcd are missing.
    pub members: BTreeMap<Id, Placement>,
    /// The other members that it is connected to.
    pub connected: Vec<Id>,
    /// `--warning-quorum-round-trip`.
    pub warning_round_trip_ms: f64,
    /// How much longer it keeps the leadership because an operator has asked for that.
    pub leadership_held_seconds: u64,
}

/// A change of the leader.
#[derive(Clone, Copy, Debug, Serialize, Deserialize)]
pub struct Election {
    /// The term of the new leader.
    pub term: u64,
    /// Whether the member knows that no fault has caused it.
    pub is_planned: bool,
}

/// An event, in the form in which members exchange it. Kinds and causes are strings, so that members can pass
/// on values that only newer releases know.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct Event {
    /// Milliseconds since 1970, by the clock of the first member that has seen it.
    pub unix_ms: u64,
    /// Such as `election`; see `docs/monitoring.md`.
    pub kind: String,
    /// The id of the member that it is about, in hex.
    pub member: String,
    /// Such as `process-ended`; `None` if it has no cause, or none is known.
    pub cause: Option<String>,
    /// The term that a new leader has begun.
    pub term: Option<u64>,
    /// A human-readable sentence that names members by their hex ids.
    pub text: String,
    /// The ids of the members that have seen it.
    pub seen_by: Vec<String>,
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_status_of_etcd_has_its_alarms() {
        let errors = [
            "etcdserver: no leader",
            "memberID:171 alarm:NOSPACE ",
            "memberID:2  alarm:NOSPACE",
            "alarm:CORRUPT",
        ];
        let report = Report::from(pb::StatusResponse {
            errors: errors.map(String::from).into(),
            ..Default::default()
        });
        let alarms: Vec<_> = report.alarms.iter().map(|alarm| (alarm.member.0, alarm.kind)).collect();
        assert_eq!(alarms, [(0xab, AlarmKind::NoSpace), (2, AlarmKind::NoSpace), (0, AlarmKind::Corrupt)]);
    }

    #[test]
    fn reports_of_other_releases_are_read_but_a_bad_id_is_not() {
        let text = r#"{"id":"ab","leader":"","backup":{"new":1},"new":1,"placement":{"members":{"ab":{"zone":"a"}}},
            "findings":[{"id":"clock","weight":"warn","what":"","at":[],"why":"","next":""}]}"#;
        let report: Report = serde_json::from_str(text).unwrap();
        assert_eq!((report.id, report.has_leader(), report.findings.len()), (Id(0xab), false, 1));
        assert_eq!(serde_json::json!(report)["placement"]["members"]["ab"]["zone"], "a");
        assert!(serde_json::from_str::<Report>(r#"{"id":"m1"}"#).is_err());
    }
}
