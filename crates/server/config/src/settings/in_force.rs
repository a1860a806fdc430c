//! The settings in the format that etcd logs at startup.

use std::time::Duration;

use golang::duration;
use serde_json::Value as Json;

use super::{AutoCompaction, ClusterState, Settings};
use crate::url::Url;

fn show(time: Duration) -> Json {
    duration::format_length(time).into()
}

fn urls(urls: &[Url]) -> Json {
    urls.iter().map(|url| Json::from(url.to_string())).collect()
}

impl Settings {
    /// The names and values of all settings in etcd's log line `starting an etcd server`. `initial_cluster`
    /// is `None` for a member with data, which ignores the initial cluster and its token; these are then
    /// empty.
    pub fn in_force(&self, initial_cluster: Option<&str>) -> Vec<(&'static str, Json)> {
        let wal_dir =
            || self.member.wal_dir.as_ref().map_or(String::new(), |path| path.display().to_string());
        let mut initial: Vec<&str> = initial_cluster.unwrap_or_default().split(',').collect();
        initial.sort_unstable();
        let state = match self.cluster.state {
            ClusterState::New => "new",
            ClusterState::Existing => "existing",
        };
        let token = if initial_cluster.is_some() { self.cluster.token.as_str() } else { "" };
        let mut fields = vec![
            ("name", self.member.name.as_str().into()),
            ("data-dir", self.member.data_dir.display().to_string().into()),
            ("wal-dir", wal_dir().into()),
            ("wal-dir-dedicated", wal_dir().into()),
            ("member-dir", self.member.data_dir.join("member").display().to_string().into()),
            ("force-new-cluster", self.storage.force_new_cluster.into()),
            ("heartbeat-interval", show(self.raft.tick)),
            ("election-timeout", show(self.raft.tick * self.raft.election_ticks)),
            ("initial-election-tick-advance", self.raft.initial_election_tick_advance.into()),
            ("snapshot-count", self.storage.snapshot_count.into()),
            ("max-wals", self.storage.wals_max.into()),
            ("max-snapshots", self.storage.snapshots_max.into()),
            ("snapshot-catchup-entries", self.storage.snapshot_catchup_entries.into()),
            ("initial-advertise-peer-urls", urls(&self.cluster.advertise_peer)),
            ("listen-peer-urls", urls(&self.listeners.peer)),
            ("advertise-client-urls", urls(&self.cluster.advertise_client)),
            ("listen-client-urls", urls(&self.listeners.client)),
            ("listen-metrics-urls", urls(&self.listeners.metrics)),
            ("local-address", "".into()),
            ("cors", self.listeners.cors.as_slice().into()),
            ("host-whitelist", self.listeners.host_whitelist.as_slice().into()),
            ("initial-cluster", initial.join(",").into()),
            ("initial-cluster-state", state.into()),
            ("initial-cluster-token", token.into()),
            ("quota-backend-bytes", self.storage.quota_reported.into()),
            ("max-request-bytes", self.limits.request_bytes_max.into()),
            ("max-concurrent-streams", self.limits.streams_max.into()),
            ("pre-vote", self.raft.pre_vote.into()),
            ("feature-gates", self.gates.to_string().into()),
            // This flag no longer exists. etcd still logs it, as false regardless of the feature gate.
            ("initial-corrupt-check", false.into()),
        ];
        fields.extend(self.compaction_in_force());
        fields.extend(self.discovery_in_force());
        fields.extend([
            ("downgrade-check-interval", show(self.checks.downgrade_check)),
            ("max-learners", self.cluster.learners_max.into()),
            ("v2-deprecation", "write-only".into()),
        ]);
        fields
    }

    fn compaction_in_force(&self) -> [(&'static str, Json); 5] {
        let retention = match self.compaction.auto {
            AutoCompaction::Off => "0s".into(),
            AutoCompaction::Periodic(period) => show(period),
            // etcd stores a number of revisions in a duration.
            AutoCompaction::Revision(revisions) => duration::format(revisions).into(),
        };
        [
            ("corrupt-check-time-interval", show(self.checks.corrupt_check.unwrap_or_default())),
            ("compact-check-time-interval", show(self.checks.compact_hash_check)),
            ("auto-compaction-mode", self.values.text("auto-compaction-mode").into()),
            ("auto-compaction-retention", retention.clone()),
            ("auto-compaction-interval", retention),
        ]
    }

    /// The discovery settings, without passwords.
    fn discovery_in_force(&self) -> Vec<(&'static str, Json)> {
        let mut fields = vec![
            ("discovery-token", self.values.text("discovery-token").into()),
            ("discovery-endpoints", self.values.list("discovery-endpoints").join(",").into()),
        ];
        for name in [
            "discovery-dial-timeout",
            "discovery-request-timeout",
            "discovery-keepalive-time",
            "discovery-keepalive-timeout",
        ] {
            fields.push((name, duration::format(self.values.nanos(name)).into()));
        }
        for name in ["discovery-insecure-transport", "discovery-insecure-skip-tls-verify"] {
            fields.push((name, self.values.bool(name).into()));
        }
        for name in ["discovery-cert", "discovery-key", "discovery-cacert"] {
            fields.push((name, self.values.text(name).into()));
        }
        let user = self.values.text("discovery-user");
        fields.push(("discovery-user", user.split(':').next().unwrap_or_default().into()));
        fields
    }
}
