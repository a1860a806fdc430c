//! The small documents of a target, in JSON (docs/format/backup.md).

use std::collections::{BTreeMap, BTreeSet};

use serde::{Deserialize, Serialize};

use super::{Marker, View};
use crate::decide::{
    chain::Link,
    delta::HashRecord,
    follow::RevisionSum,
    memory::{KnownFull, Lost},
    names::{FullName, Lineage, Name},
    retention::Retention,
    stamp::{Origin, Stamp},
    time::Time,
};

/// Version of the JSON documents in a target.
pub const FORMAT: u32 = 1;

/// The results of verifying a full backup.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Seal {
    /// Version of this document.
    pub format: u32,
    /// Size of the stored snapshot in bytes.
    pub bytes: u64,
    /// Size of the snapshot before it was compressed or encrypted; `None` if it was neither.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub unpacked: Option<u64>,
    /// Hexadecimal SHA-256 of the database in the snapshot. If the stored object is compressed or encrypted, the hash
    /// covers that object instead.
    pub sha256: String,
    /// The compacted revision; -1 for none.
    pub compacted: i64,
    /// The auth revision.
    pub auth_revision: u64,
    /// Whether authentication is enabled.
    #[serde(default)]
    pub auth_enabled: bool,
    /// The member's hash that the snapshot was verified against. If the snapshot is encrypted, the `hash` field of the
    /// record is 0.
    pub hash: Option<HashRecord>,
    /// Checksums of the last revisions that no compaction has changed. Masked if the snapshot is encrypted.
    #[serde(rename = "told")]
    pub sums: Vec<RevisionSum>,
    /// The range of earlier revisions that were stored without a gap when this backup began. With it, the loss of those
    /// revisions can be detected even if all their objects are gone.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub follows: Option<(i64, i64)>,
    /// Whether the member had no quorum. If so, other members may have had newer revisions.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub without_quorum: bool,
    /// The end of the changes that were stored when this backup began.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub link: Option<Link>,
    /// The member's quota in bytes, negative if it has none; `None` if it is not known.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub quota: Option<i64>,
    /// A checksum of the public keys that it is encrypted to; `None` if it is not encrypted, or they are not known.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub recipients: Option<u32>,
    /// Whether the member's data directory was encrypted.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub store_encrypted: bool,
}

/// The progress of a backup.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct State {
    /// Version of this document.
    pub format: u32,
    /// When the cluster returned the revision.
    pub time: Time,
    /// The newest revision at that time. Everything up to it is stored.
    pub revision: i64,
    /// Every change from this revision on was stored.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub since: Option<i64>,
    /// The lease of the writer's lock. It only lives in the writer's own cluster, not in a clone of it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub writer: Option<i64>,
    /// Whether the writer has stopped after this state.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub ended: bool,
    /// The number of the newest version of users that a delta has a copy of. A restore warns if it finds only older ones.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub users: Option<u64>,
    /// The delta with the last change of users.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub users_delta: Option<UsersDelta>,
    /// Like [`Seal::recipients`], for the deltas of this writer.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub recipients: Option<u32>,
    /// The writer's retention policy.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub keep: Option<Retention>,
}

/// A stored delta that records a change of users. It may have no revision, so no gap would show its loss.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct UsersDelta {
    /// The number of the version after the change.
    pub(crate) version: u64,
    /// Whether it has the users themselves. Otherwise it only says that a full backup is owed.
    pub(crate) has_copy: bool,
    /// As in its name.
    pub(crate) first: i64,
    pub(crate) last: i64,
    pub(crate) time: Time,
}

/// The result of the last restore drill.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Drill {
    /// Version of this document.
    pub format: u32,
    /// When it ended.
    pub time: Time,
    /// The restored revision; 0 if the drill failed before the restore.
    pub revision: i64,
    /// Milliseconds until a member served the restored data.
    pub took: u64,
    /// Whether its hash matched the cluster's; `None` if there was no hash to compare with.
    pub equal: Option<bool>,
    /// The revision of that hash. Later revisions were not compared.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub compared: Option<i64>,
    /// Why the drill failed; `None` if it succeeded.
    pub failed: Option<String>,
}

/// The state that every member of a restored cluster must restore.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Plan {
    /// Version of this document.
    pub format: u32,
    /// When it was made.
    pub time: Time,
    /// The lineage.
    pub lineage: String,
    /// The revision.
    pub revision: i64,
    /// Revision of the full backup that is restored.
    pub full: i64,
    /// When that full backup was taken.
    pub full_time: Time,
    /// The time of the full backup from which users are restored. If they are from a delta, it is the number of their
    /// version: an earlier release finds no such full backup, and refuses the plan. `None` in plans of the first release.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub users_time: Option<Time>,
    /// The revision with which the new cluster begins; `None` if revisions are not raised.
    pub raised_to: Option<i64>,
    /// `None` for the exact state. Stored plans never have it: earlier releases would ignore it.
    #[serde(skip)]
    pub look_ahead: Option<LookAhead>,
    /// The members, in the format of `--initial-cluster`.
    pub initial_cluster: String,
    /// `--initial-cluster-token`.
    pub token: String,
}

/// The later changes by which a plan amends the state of its moment.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct LookAhead {
    /// Where they end.
    pub horizon: Horizon,
    /// A hash of the amendment. It differs if objects before the horizon have been pruned in a way that matters.
    pub digest: u64,
}

/// The end of a backup at some time. What is stored afterwards lies beyond it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Horizon {
    /// The number of the last lineage.
    pub lineage: u32,
    /// The last revision of that lineage.
    pub revision: i64,
    /// The time of the newest full backup. A later one may have the same revision, but fewer leases.
    pub full_time: Time,
}

/// The cluster that owns a target.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Owner {
    /// Version of this document.
    pub(crate) format: u32,
    /// When it was written.
    pub(crate) time: Time,
    /// The id of the cluster that wrote it, in hexadecimal.
    pub(crate) cluster: String,
    /// The name of a key that exists in this cluster, and in all clusters that were created from its data.
    pub(crate) key: String,
}

/// Objects that were found damaged.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Damage {
    /// Version of this document.
    pub(crate) format: u32,
    pub(crate) objects: Vec<DamagedObject>,
}

/// A record of damage, which is valid as long as the object still has this size and version.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct DamagedObject {
    pub(crate) name: String,
    pub(crate) bytes: u64,
    pub(crate) version: u64,
    pub(crate) reason: String,
}

/// The revisions up to which changes were pruned deliberately.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Pruned {
    /// Version of this document.
    pub(crate) format: u32,
    /// Lineages, each with the revision before which gaps do not count as data loss.
    pub(crate) kept_from: BTreeMap<String, i64>,
    /// The lineages in which `kept_from` was raised by accepting a loss, each with the value that retention gives it.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub(crate) expired_before: BTreeMap<String, i64>,
    /// The times of the last full backups that were removed deliberately, or whose loss was accepted.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub(crate) released: Vec<Time>,
}

/// The small documents of a target, by their names.
#[derive(Clone, Debug, Default)]
pub(crate) struct Documents {
    pub(crate) seals: BTreeMap<FullName, Seal>,
    pub(crate) states: BTreeMap<Lineage, State>,
    pub(crate) drills: BTreeMap<Lineage, Drill>,
    pub(crate) plans: BTreeMap<String, Plan>,
    pub(crate) stamps: BTreeMap<Name, Stamp>,
    /// The origin that the owner stamps on the objects it writes.
    pub(crate) owner: Option<Origin>,
    /// See [`Owner::key`].
    pub(crate) owner_key: Option<String>,
    pub(crate) lost: Lost,
    pub(crate) markers: BTreeSet<Marker>,
    pub(crate) view: View,
    /// What the cluster remembers, and its retention policy. Only known to processes that back it up.
    pub(crate) remembered: Vec<KnownFull>,
    pub(crate) retention: Option<Retention>,
    /// The documents in `damaged` that could not be read, and may be intact.
    pub(crate) unreadable: BTreeSet<Name>,
    pub(crate) damage: Damage,
    pub(crate) pruned: Pruned,
    /// Objects and documents that cannot be used, with the reasons.
    pub(crate) damaged: BTreeMap<Name, String>,
}
