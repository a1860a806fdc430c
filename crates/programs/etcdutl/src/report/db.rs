//! Collects facts from the database.

use bolt::Snapshot;
use cluster::Version;
use prost::Message;
use proto::etcdserverpb::{AlarmMember, AlarmType};
use serde_json::{Value, json};
use snapshots::{
    dbfile::text_of,
    small_state::{SmallState, rows_of, small_state},
    walk::Findings,
};
use telemetry::log::size;
use types::{Revision, bucket, bucket::meta};

use super::{
    Group,
    keys::Keys,
    remarks::{FREE_PERCENT, QUOTA_BYTES, Remarks, SMALL_BYTES},
};

/// Facts from the database.
pub(super) struct Facts {
    /// Index of the last applied entry; `None` if the file is damaged.
    pub(super) applied: Option<u64>,
    pub(super) small: Option<SmallState>,
    /// The storage version, if it can be determined.
    pub(super) storage: Option<Version>,
    groups: Vec<Group>,
}

impl Facts {
    pub(super) fn groups(&self) -> Vec<Group> {
        self.groups.clone()
    }
}

/// Completes what a walk has found. Parts that cannot be read become remarks.
pub(super) fn read(snapshot: &Snapshot, found: &Findings, keys: &Keys, remarks: &mut Remarks) -> Facts {
    let mut groups = vec![file(snapshot, found, remarks)];
    if let Err(error) = &found.pages {
        remarks.blocks(format!("the database is damaged: {error}"));
        // In a damaged file, branch pages can form cycles.
        return Facts { applied: None, small: None, storage: None, groups };
    }
    let mut get = |key: &[u8]| match snapshot.get(bucket::META, key) {
        Ok(value) => value,
        Err(error) => {
            remarks.blocks(format!("the database is damaged: {}", text_of(&error)));
            None
        }
    };
    let number = |value: Option<bytes::Bytes>| {
        value.and_then(|value| <[u8; 8]>::try_from(&value[..]).ok()).map_or(0, u64::from_be_bytes)
    };
    let revision = |value: Option<bytes::Bytes>| {
        value.and_then(|value| Revision::decode(&value)).map_or(-1, |(revision, _)| revision.main)
    };
    let applied = number(get(meta::CONSISTENT_INDEX));
    let term = number(get(meta::TERM));
    let scheduled = revision(get(meta::SCHEDULED_COMPACT));
    let finished = revision(get(meta::FINISHED_COMPACT));
    let stored = get(meta::STORAGE_VERSION);
    let storage = cluster::read_storage_version(stored.as_deref(), term != 0);
    let small = match small_state(snapshot) {
        Ok(small) => Some(small),
        Err(error) => {
            remarks.blocks(format!("the database holds rows that etcd never writes: {error}"));
            None
        }
    };
    let cluster = small.as_ref().and_then(|small| small.cluster.version());
    remarks.versions(storage, cluster);
    remarks.rollback(cluster, small.as_ref().is_some_and(|small| small.auth.is_enabled()));
    if finished < scheduled {
        remarks.note(format!(
            "a compaction to revision {scheduled} is not finished (the last was to {finished}); the next server continues it"
        ));
    }
    groups.push(versions(storage, cluster, small.as_ref(), remarks));
    match &found.rows {
        Ok(()) => groups.push(history(keys, applied, term, scheduled.max(finished))),
        Err(error) => remarks.blocks(format!("the keys cannot be read: {error}")),
    }
    if let Some(small) = &small {
        groups.push(members(small, remarks));
        groups.push(people(snapshot, small, remarks));
    }
    Facts { applied: Some(applied), small, storage, groups }
}

fn file(snapshot: &Snapshot, found: &Findings, remarks: &mut Remarks) -> Group {
    let page_size = u64::from(snapshot.page_size());
    let mut facts = vec![
        ("size", size(snapshot.size()).into()),
        ("size in bytes", snapshot.size().into()),
        ("page size", page_size.into()),
        ("pages", snapshot.page_count().into()),
    ];
    if let Ok(layout) = &found.pages {
        let count = layout.unused_pages();
        let percent = count * 100 / snapshot.page_count().max(1);
        facts.extend([("free pages", count.into()), ("free in percent", percent.into())]);
        if percent >= FREE_PERCENT && snapshot.size() > SMALL_BYTES {
            remarks.note(format!(
                "free pages take {percent} % of the database; defragmentation would release them"
            ));
        }
    }
    if snapshot.size() > QUOTA_BYTES {
        remarks.surprise(format!(
            "the database takes {}, more than the default quota of 2 GiB: start with the --quota-backend-bytes that it had before, or writes are refused",
            size(snapshot.size())
        ));
    }
    let foreign: Vec<String> = snapshot
        .buckets()
        .unwrap_or_default()
        .into_iter()
        .filter(|name| !bucket::ALL.contains(&name.as_str()))
        .collect();
    if !foreign.is_empty() {
        remarks
            .surprise(format!("buckets unknown to etcd 3.7 are kept but not used: {}", foreign.join(", ")));
    }
    Group { name: "database", facts }
}

fn versions(
    storage: Option<Version>,
    cluster: Option<Version>,
    small: Option<&SmallState>,
    remarks: &mut Remarks,
) -> Group {
    let shown = |version: Option<Version>| version.map_or_else(|| "unknown".to_owned(), |v| v.to_string());
    let mut facts =
        vec![("storage version", shown(storage).into()), ("cluster version", shown(cluster).into())];
    let downgrade = small.map(|small| small.cluster.downgrade()).filter(|downgrade| downgrade.enabled);
    if let Some(downgrade) = downgrade {
        facts.push(("downgrade to", downgrade.target.as_str().into()));
        remarks.surprise(format!(
            "a downgrade to {} is under way: finish it, or cancel it with `etcdctl downgrade cancel`, before replacing servers",
            downgrade.target
        ));
    }
    Group { name: "versions", facts }
}

fn history(keys: &Keys, applied: u64, term: u64, compacted: i64) -> Group {
    let prefixes: Vec<Value> = keys
        .prefixes
        .iter()
        .map(|(prefix, share)| {
            json!({"prefix": prefix, "keys": share.keys, "rows": share.rows, "bytes": share.bytes})
        })
        .collect();
    let facts = vec![
        ("revision", keys.revision.max(compacted).max(1).into()),
        ("compacted revision", compacted.into()),
        ("keys", keys.alive.into()),
        ("rows", keys.rows.into()),
        ("keys with a lease", keys.with_lease.into()),
        ("largest row", format!("{} ({})", size(keys.largest_bytes), keys.largest_key).into()),
        ("largest prefixes", prefixes.into()),
        ("consistent index", applied.into()),
        ("term", term.into()),
    ];
    Group { name: "keys", facts }
}

fn members(small: &SmallState, remarks: &mut Remarks) -> Group {
    let cluster = &small.cluster;
    let shown: Vec<Value> = cluster
        .members()
        .map(|member| {
            json!({
                "id": member.id.to_string(),
                "name": member.name,
                "peers": member.peer_urls,
                "clients": member.client_urls,
                "learner": member.is_learner,
            })
        })
        .collect();
    let (trials, learners): (Vec<_>, Vec<_>) =
        cluster.learners().partition(|member| member.name == doctor::TRIAL_NAME);
    if !trials.is_empty() {
        remarks.note("a trial is among the members: stop it before the move");
    }
    let learners: Vec<String> = learners.iter().map(|member| member.id.to_string()).collect();
    if !learners.is_empty() {
        remarks.surprise(format!(
            "learners are among the members ({}): promote or remove them first, because a snapshot restore creates only voters",
            learners.join(", ")
        ));
    }
    let removed = cluster.removed().count();
    Group { name: "members", facts: vec![("members", shown.into()), ("removed ids", removed.into())] }
}

fn people(snapshot: &Snapshot, small: &SmallState, remarks: &mut Remarks) -> Group {
    let users = small.auth.users().count();
    let roles = small.auth.roles().count();
    let mut alarms: Vec<String> = Vec::new();
    let rows = rows_of(snapshot, bucket::ALARM).unwrap_or_else(|_| {
        remarks.blocks("the alarms cannot be read");
        Vec::new()
    });
    for (key, _) in rows {
        let Ok(alarm) = AlarmMember::decode(key) else {
            remarks.blocks("the alarm bucket contains an invalid alarm");
            continue;
        };
        let name = AlarmType::try_from(alarm.alarm).map_or("unknown", |kind| kind.as_str_name());
        alarms.push(format!("{name} at {:x}", alarm.member_id));
        match AlarmType::try_from(alarm.alarm) {
            Ok(AlarmType::Nospace) => remarks.surprise(
                "the alarm NOSPACE is on: writes are refused until there is space and you run `etcdctl alarm disarm`",
            ),
            Ok(AlarmType::Corrupt) => remarks.surprise(
                "the alarm CORRUPT is on: before anything else, find out which member is damaged",
            ),
            _ => {}
        }
    }
    Group {
        name: "leases, users, alarms",
        facts: vec![
            ("leases", small.leases.len().into()),
            ("users", users.into()),
            ("roles", roles.into()),
            ("authentication", if small.auth.is_enabled() { "on" } else { "off" }.into()),
            ("alarms", alarms.into()),
        ],
    }
}
