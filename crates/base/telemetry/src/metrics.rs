//! All metrics of a member: field, type, name, help text, labels and buckets (contract/metrics.tsv).

use crate::{
    metric::{Counter, Family, Gauge, Histogram},
    render::{Render, render},
};

const BUCKETS_0_1_TO_51_2: &[f64] = &[0.1, 0.2, 0.4, 0.8, 1.6, 3.2, 6.4, 12.8, 25.6, 51.2];
const BUCKETS_0_0001_TO_3_2768: &[f64] = &[
    0.0001, 0.0002, 0.0004, 0.0008, 0.0016, 0.0032, 0.0064, 0.0128, 0.0256, 0.0512, 0.1024, 0.2048, 0.4096,
    0.8192, 1.6384, 3.2768,
];
const BUCKETS_0_001_TO_8_192: &[f64] =
    &[0.001, 0.002, 0.004, 0.008, 0.016, 0.032, 0.064, 0.128, 0.256, 0.512, 1.024, 2.048, 4.096, 8.192];
const BUCKETS_0_0001_TO_52_4288: &[f64] = &[
    0.0001, 0.0002, 0.0004, 0.0008, 0.0016, 0.0032, 0.0064, 0.0128, 0.0256, 0.0512, 0.1024, 0.2048, 0.4096,
    0.8192, 1.6384, 3.2768, 6.5536, 13.1072, 26.2144, 52.4288,
];
const BUCKETS_1_TO_8388608: &[f64] = &[
    1.0, 2.0, 4.0, 8.0, 16.0, 32.0, 64.0, 128.0, 256.0, 512.0, 1024.0, 2048.0, 4096.0, 8192.0, 16384.0,
    32768.0, 65536.0, 131072.0, 262144.0, 524288.0, 1048576.0, 2097152.0, 4194304.0, 8388608.0,
];
const BUCKETS_0_1_TO_409_6: &[f64] =
    &[0.1, 0.2, 0.4, 0.8, 1.6, 3.2, 6.4, 12.8, 25.6, 51.2, 102.4, 204.8, 409.6];
const BUCKETS_0_01_TO_655_36: &[f64] = &[
    0.01, 0.02, 0.04, 0.08, 0.16, 0.32, 0.64, 1.28, 2.56, 5.12, 10.24, 20.48, 40.96, 81.92, 163.84, 327.68,
    655.36,
];
const BUCKETS_0_5_TO_4096: &[f64] =
    &[0.5, 1.0, 2.0, 4.0, 8.0, 16.0, 32.0, 64.0, 128.0, 256.0, 512.0, 1024.0, 2048.0, 4096.0];
const BUCKETS_1_TO_4096: &[f64] =
    &[1.0, 2.0, 4.0, 8.0, 16.0, 32.0, 64.0, 128.0, 256.0, 512.0, 1024.0, 2048.0, 4096.0];
const BUCKETS_100_TO_819200: &[f64] = &[
    100.0, 200.0, 400.0, 800.0, 1600.0, 3200.0, 6400.0, 12800.0, 25600.0, 51200.0, 102400.0, 204800.0,
    409600.0, 819200.0,
];
const BUCKETS_0_01_TO_163_84: &[f64] =
    &[0.01, 0.02, 0.04, 0.08, 0.16, 0.32, 0.64, 1.28, 2.56, 5.12, 10.24, 20.48, 40.96, 81.92, 163.84];
const BUCKETS_0_005_TO_10: &[f64] = &[0.005, 0.01, 0.025, 0.05, 0.1, 0.25, 0.5, 1.0, 2.5, 5.0, 10.0];

/// Creates a metric of its type. Families create their children with it.
trait Make {
    fn make(bounds: &'static [f64]) -> Self;
}

impl Make for Counter {
    fn make(_: &'static [f64]) -> Self {
        Counter::default()
    }
}

impl Make for Gauge {
    fn make(_: &'static [f64]) -> Self {
        Gauge::default()
    }
}

impl Make for Histogram {
    fn make(bounds: &'static [f64]) -> Self {
        Histogram::new(bounds)
    }
}

impl<M: Make> Make for Family<M> {
    fn make(bounds: &'static [f64]) -> Self {
        Family::new(M::make, bounds)
    }
}

/// Describes a metric.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Described {
    /// The full name.
    pub name: &'static str,
    /// `counter`, `gauge` or `histogram`.
    pub kind: &'static str,
    /// The label names in order.
    pub labels: &'static [&'static str],
    /// The help text.
    pub help: &'static str,
}

macro_rules! metrics {
    ($($field:ident: $kind:ty = $name:literal, $help:literal, [$($label:literal),*], $bounds:expr;)*) => {
        /// The metrics of a member. The fields have the names of the metrics without `etcd_`.
        #[derive(Debug)]
        pub struct Metrics {
            $(#[doc = $help] pub $field: $kind,)*
        }

        impl Metrics {
            pub(crate) fn new() -> Metrics {
                Metrics { $($field: Make::make($bounds),)* }
            }

            /// All metrics in the text format of Prometheus.
            pub(crate) fn rendered(&self) -> Vec<(&'static str, String)> {
                let mut parts = Vec::new();
                $({
                    let mut text = String::new();
                    render(&self.$field, $name, $help, &[$($label),*], &mut text);
                    parts.push(($name, text));
                })*
                parts
            }

            /// Describes all metrics, including those without values.
            pub fn described(&self) -> Vec<Described> {
                vec![$(Described { name: $name, kind: self.$field.kind(), labels: &[$($label),*], help: $help },)*]
            }
        }
    };
}

metrics! {
    grpc_proxy_watchers_coalescing_total: Gauge = "etcd_grpc_proxy_watchers_coalescing_total", "Client watchers in the gRPC proxy that share the watch of another client.", [], &[];
    grpc_proxy_events_coalescing_total: Counter = "etcd_grpc_proxy_events_coalescing_total", "Watch replies that the gRPC proxy has sent to watchers with a shared watch.", [], &[];
    grpc_proxy_cache_keys_total: Gauge = "etcd_grpc_proxy_cache_keys_total", "Ranges in the gRPC proxy's cache.", [], &[];
    grpc_proxy_cache_hits_total: Gauge = "etcd_grpc_proxy_cache_hits_total", "Serializable ranges that the gRPC proxy has answered from its cache.", [], &[];
    grpc_proxy_cache_misses_total: Gauge = "etcd_grpc_proxy_cache_misses_total", "Serializable ranges that were not in the gRPC proxy's cache.", [], &[];
    debugging_auth_revision: Gauge = "etcd_debugging_auth_revision", "Revision of users, roles and permissions.", [], &[];
    server_health_success: Counter = "etcd_server_health_success", "Requests to /health that reported a healthy member.", [], &[];
    server_health_failures: Counter = "etcd_server_health_failures", "Requests to /health that reported an unhealthy member.", [], &[];
    server_healthcheck: Family<Gauge> = "etcd_server_healthcheck", "Last result of each /livez and /readyz check: 1 if it passed, 0 if it failed.", ["type", "name"], &[];
    server_healthchecks_total: Family<Counter> = "etcd_server_healthchecks_total", "Runs of each /livez and /readyz check, by result.", ["type", "name", "status"], &[];
    cluster_version: Family<Gauge> = "etcd_cluster_version", "1 for the current cluster version (label 'X.Y'), 0 for earlier versions.", ["cluster_version"], &[];
    network_known_peers: Family<Gauge> = "etcd_network_known_peers", "1 for each member of the cluster, including this one; 0 for removed members.", ["Local", "Remote"], &[];
    server_is_learner: Gauge = "etcd_server_is_learner", "1 if this member is a learner.", [], &[];
    network_active_peers: Family<Gauge> = "etcd_network_active_peers", "Active peer connections.", ["Local", "Remote"], &[];
    network_disconnected_peers_total: Family<Counter> = "etcd_network_disconnected_peers_total", "Times that the connection to a peer was lost.", ["Local", "Remote"], &[];
    network_peer_sent_bytes_total: Family<Counter> = "etcd_network_peer_sent_bytes_total", "Bytes of Raft messages sent to each peer.", ["To"], &[];
    network_peer_received_bytes_total: Family<Counter> = "etcd_network_peer_received_bytes_total", "Bytes of Raft messages received from each peer. Link heartbeats count under id 0.", ["From"], &[];
    network_peer_sent_failures_total: Family<Counter> = "etcd_network_peer_sent_failures_total", "Messages to each peer that failed or were dropped.", ["To"], &[];
    network_peer_received_failures_total: Family<Counter> = "etcd_network_peer_received_failures_total", "Incoming messages that failed or were dropped, by peer id or remote address.", ["From"], &[];
    network_snapshot_send_success: Family<Counter> = "etcd_network_snapshot_send_success", "Snapshots sent to each peer.", ["To"], &[];
    network_snapshot_send_inflights_total: Family<Gauge> = "etcd_network_snapshot_send_inflights_total", "Snapshots being sent.", ["To"], &[];
    network_snapshot_send_failures: Family<Counter> = "etcd_network_snapshot_send_failures", "Snapshots that could not be sent.", ["To"], &[];
    network_snapshot_send_total_duration_seconds: Family<Histogram> = "etcd_network_snapshot_send_total_duration_seconds", "Snapshot send time.", ["To"], BUCKETS_0_1_TO_51_2;
    network_snapshot_receive_success: Family<Counter> = "etcd_network_snapshot_receive_success", "Snapshots received.", ["From"], &[];
    network_snapshot_receive_inflights_total: Family<Gauge> = "etcd_network_snapshot_receive_inflights_total", "Snapshots being received.", ["From"], &[];
    network_snapshot_receive_failures: Family<Counter> = "etcd_network_snapshot_receive_failures", "Snapshots that could not be received.", ["From"], &[];
    network_snapshot_receive_total_duration_seconds: Family<Histogram> = "etcd_network_snapshot_receive_total_duration_seconds", "Snapshot receive time.", ["From"], BUCKETS_0_1_TO_51_2;
    network_peer_round_trip_time_seconds: Family<Histogram> = "etcd_network_peer_round_trip_time_seconds", "Round-trip time of probes to each peer.", ["To"], BUCKETS_0_0001_TO_3_2768;
    debugging_snap_save_marshalling_duration_seconds: Histogram = "etcd_debugging_snap_save_marshalling_duration_seconds", "Time to encode a .snap file.", [], BUCKETS_0_001_TO_8_192;
    debugging_snap_save_total_duration_seconds: Histogram = "etcd_debugging_snap_save_total_duration_seconds", "Time to encode, write and sync a .snap file.", [], BUCKETS_0_001_TO_8_192;
    snap_fsync_duration_seconds: Histogram = "etcd_snap_fsync_duration_seconds", "Time to write and sync a .snap file.", [], BUCKETS_0_001_TO_8_192;
    snap_db_save_total_duration_seconds: Histogram = "etcd_snap_db_save_total_duration_seconds", "Time to save a database snapshot from the leader.", [], BUCKETS_0_1_TO_51_2;
    snap_db_fsync_duration_seconds: Histogram = "etcd_snap_db_fsync_duration_seconds", "Time to sync a database snapshot from the leader.", [], BUCKETS_0_001_TO_8_192;
    debugging_store_reads_total: Family<Counter> = "etcd_debugging_store_reads_total", "Unused: it describes etcd's v2 store, which Mainstay does not have.", ["action"], &[];
    debugging_store_writes_total: Family<Counter> = "etcd_debugging_store_writes_total", "Unused: it describes etcd's v2 store, which Mainstay does not have.", ["action"], &[];
    debugging_store_reads_failed_total: Family<Counter> = "etcd_debugging_store_reads_failed_total", "Unused: it describes etcd's v2 store, which Mainstay does not have.", ["action"], &[];
    debugging_store_writes_failed_total: Family<Counter> = "etcd_debugging_store_writes_failed_total", "Unused: it describes etcd's v2 store, which Mainstay does not have.", ["action"], &[];
    debugging_store_expires_total: Counter = "etcd_debugging_store_expires_total", "Unused: it describes etcd's v2 store, which Mainstay does not have.", [], &[];
    debugging_store_watch_requests_total: Counter = "etcd_debugging_store_watch_requests_total", "Unused: it describes etcd's v2 store, which Mainstay does not have.", [], &[];
    debugging_store_watchers: Gauge = "etcd_debugging_store_watchers", "Unused: it describes etcd's v2 store, which Mainstay does not have.", [], &[];
    network_client_grpc_sent_bytes_total: Counter = "etcd_network_client_grpc_sent_bytes_total", "Bytes of gRPC messages sent to clients.", [], &[];
    network_client_grpc_received_bytes_total: Counter = "etcd_network_client_grpc_received_bytes_total", "Bytes of gRPC messages received from clients.", [], &[];
    network_server_stream_failures_total: Family<Counter> = "etcd_network_server_stream_failures_total", "Send and receive errors on watch and lease keepalive streams.", ["Type", "API"], &[];
    server_client_requests_total: Family<Counter> = "etcd_server_client_requests_total", "Calls by type (unary or stream) and by the API version that the client reports.", ["type", "client_api_version"], &[];
    debugging_server_watch_send_loop_watch_stream_duration_seconds: Histogram = "etcd_debugging_server_watch_send_loop_watch_stream_duration_seconds", "Time to send a watch reply.", [], BUCKETS_0_001_TO_8_192;
    debugging_server_watch_send_loop_watch_stream_duration_per_event_seconds: Histogram = "etcd_debugging_server_watch_send_loop_watch_stream_duration_per_event_seconds", "Time to send a watch reply, divided by its number of events.", [], BUCKETS_0_001_TO_8_192;
    debugging_server_watch_send_loop_control_stream_duration_seconds: Histogram = "etcd_debugging_server_watch_send_loop_control_stream_duration_seconds", "Time to send the reply to the creation or cancellation of a watcher.", [], BUCKETS_0_001_TO_8_192;
    debugging_server_watch_send_loop_progress_duration_seconds: Histogram = "etcd_debugging_server_watch_send_loop_progress_duration_seconds", "Time spent on one round of progress notifications.", [], BUCKETS_0_001_TO_8_192;
    debugging_server_alarms: Family<Gauge> = "etcd_debugging_server_alarms", "Active alarms by member id (hex) and type.", ["server_id", "alarm_type"], &[];
    server_has_leader: Gauge = "etcd_server_has_leader", "1 when a leader is known.", [], &[];
    server_is_leader: Gauge = "etcd_server_is_leader", "1 if this member is the leader.", [], &[];
    server_leader_changes_seen_total: Counter = "etcd_server_leader_changes_seen_total", "Leader changes.", [], &[];
    server_learner_promote_failures: Family<Counter> = "etcd_server_learner_promote_failures", "Learner promotions that failed on this member as the leader, by reason.", ["Reason"], &[];
    server_learner_promote_successes: Counter = "etcd_server_learner_promote_successes", "Learner promotions that succeeded.", [], &[];
    server_heartbeat_send_failures_total: Counter = "etcd_server_heartbeat_send_failures_total", "Heartbeats that were sent late, often because of a slow disk.", [], &[];
    server_snapshot_apply_in_progress_total: Gauge = "etcd_server_snapshot_apply_in_progress_total", "1 while a snapshot from the leader is being applied.", [], &[];
    server_proposals_committed_total: Gauge = "etcd_server_proposals_committed_total", "Index of the last committed Raft entry.", [], &[];
    server_proposals_applied_total: Gauge = "etcd_server_proposals_applied_total", "Index of the last applied Raft entry.", [], &[];
    server_proposals_pending: Gauge = "etcd_server_proposals_pending", "Proposals that are waiting for their result.", [], &[];
    server_proposals_failed_total: Counter = "etcd_server_proposals_failed_total", "Proposals that failed or timed out.", [], &[];
    server_request_duration_seconds: Family<Histogram> = "etcd_server_request_duration_seconds", "Request latency by type, such as Range, ReadonlyTxn, Put or Txn.", ["type", "success"], BUCKETS_0_001_TO_8_192;
    debugging_server_lease_expired_total: Counter = "etcd_debugging_server_lease_expired_total", "Leases that have expired.", [], &[];
    server_version: Family<Gauge> = "etcd_server_version", "Always 1; the label has the etcd version of this member.", ["server_version"], &[];
    server_go_version: Family<Gauge> = "etcd_server_go_version", "Always 1. In etcd, the label has the Go version.", ["server_go_version"], &[];
    server_id: Family<Gauge> = "etcd_server_id", "Always 1; the label has the id of this member, in hexadecimal.", ["server_id"], &[];
    server_feature_enabled: Family<Gauge> = "etcd_server_feature_enabled", "1 for each feature gate that is enabled, 0 for the others.", ["name", "stage"], &[];
    os_fd_used: Gauge = "os_fd_used", "Open file descriptors.", [], &[];
    os_fd_limit: Gauge = "os_fd_limit", "Limit of open file descriptors.", [], &[];
    server_slow_read_indexes_total: Counter = "etcd_server_slow_read_indexes_total", "Read index requests that were slow or timed out.", [], &[];
    server_read_indexes_failed_total: Counter = "etcd_server_read_indexes_failed_total", "Read index requests that failed.", [], &[];
    server_slow_apply_total: Counter = "etcd_server_slow_apply_total", "Requests that took longer to apply than --warning-apply-duration.", [], &[];
    server_apply_duration_seconds: Family<Histogram> = "etcd_server_apply_duration_seconds", "Time to apply a request, by operation.", ["version", "op", "success"], BUCKETS_0_0001_TO_52_4288;
    server_range_duration_seconds: Family<Histogram> = "etcd_server_range_duration_seconds", "Range execution time.", ["success"], BUCKETS_0_0001_TO_52_4288;
    debugging_lease_granted_total: Counter = "etcd_debugging_lease_granted_total", "Leases granted.", [], &[];
    debugging_lease_revoked_total: Counter = "etcd_debugging_lease_revoked_total", "Leases revoked.", [], &[];
    debugging_lease_renewed_total: Counter = "etcd_debugging_lease_renewed_total", "Lease renewals that this member handled as the leader.", [], &[];
    debugging_lease_ttl_total: Histogram = "etcd_debugging_lease_ttl_total", "Granted TTLs in seconds.", [], BUCKETS_1_TO_8388608;
    disk_backend_commit_duration_seconds: Histogram = "etcd_disk_backend_commit_duration_seconds", "Backend commit time.", [], BUCKETS_0_001_TO_8_192;
    debugging_disk_backend_commit_rebalance_duration_seconds: Histogram = "etcd_debugging_disk_backend_commit_rebalance_duration_seconds", "Time that a backend commit spends moving and re-encrypting pages.", [], BUCKETS_0_001_TO_8_192;
    debugging_disk_backend_commit_spill_duration_seconds: Histogram = "etcd_debugging_disk_backend_commit_spill_duration_seconds", "Time that a backend commit spends applying its batch to pages.", [], BUCKETS_0_001_TO_8_192;
    debugging_disk_backend_commit_write_duration_seconds: Histogram = "etcd_debugging_disk_backend_commit_write_duration_seconds", "Time that a backend commit spends writing and syncing pages.", [], BUCKETS_0_001_TO_8_192;
    disk_backend_defrag_duration_seconds: Histogram = "etcd_disk_backend_defrag_duration_seconds", "Duration of a defragmentation.", [], BUCKETS_0_1_TO_409_6;
    disk_backend_snapshot_duration_seconds: Histogram = "etcd_disk_backend_snapshot_duration_seconds", "Time to write a snapshot of the backend.", [], BUCKETS_0_01_TO_655_36;
    disk_defrag_inflight: Gauge = "etcd_disk_defrag_inflight", "1 during a defragmentation.", [], &[];
    server_quota_backend_bytes: Gauge = "etcd_server_quota_backend_bytes", "Quota of the database; negative if there is none.", [], &[];
    mvcc_range_total: Counter = "etcd_mvcc_range_total", "Range operations, including those in transactions.", [], &[];
    mvcc_put_total: Counter = "etcd_mvcc_put_total", "Put operations, including those in transactions.", [], &[];
    mvcc_delete_total: Counter = "etcd_mvcc_delete_total", "Delete operations.", [], &[];
    mvcc_txn_total: Counter = "etcd_mvcc_txn_total", "Transactions with more than one operation.", [], &[];
    debugging_mvcc_keys_total: Gauge = "etcd_debugging_mvcc_keys_total", "Live keys.", [], &[];
    debugging_mvcc_watch_stream_total: Gauge = "etcd_debugging_mvcc_watch_stream_total", "Watch streams.", [], &[];
    debugging_mvcc_watcher_total: Gauge = "etcd_debugging_mvcc_watcher_total", "Watchers.", [], &[];
    debugging_mvcc_slow_watcher_total: Gauge = "etcd_debugging_mvcc_slow_watcher_total", "Watchers that are behind.", [], &[];
    debugging_mvcc_events_total: Counter = "etcd_debugging_mvcc_events_total", "Events sent to watchers.", [], &[];
    debugging_mvcc_pending_events_total: Gauge = "etcd_debugging_mvcc_pending_events_total", "Events that are waiting to be sent.", [], &[];
    debugging_mvcc_index_compaction_pause_duration_milliseconds: Histogram = "etcd_debugging_mvcc_index_compaction_pause_duration_milliseconds", "Duration of one step of a compaction, in the key index or the database.", [], BUCKETS_0_5_TO_4096;
    debugging_mvcc_db_compaction_pause_duration_milliseconds: Histogram = "etcd_debugging_mvcc_db_compaction_pause_duration_milliseconds", "Duration of one step of a compaction, in the key index or the database.", [], BUCKETS_1_TO_4096;
    debugging_mvcc_db_compaction_total_duration_milliseconds: Histogram = "etcd_debugging_mvcc_db_compaction_total_duration_milliseconds", "Duration of a whole compaction.", [], BUCKETS_100_TO_819200;
    debugging_mvcc_db_compaction_last: Gauge = "etcd_debugging_mvcc_db_compaction_last", "Unix time of the last finished compaction.", [], &[];
    debugging_mvcc_db_compaction_keys_total: Counter = "etcd_debugging_mvcc_db_compaction_keys_total", "Revisions deleted by compaction.", [], &[];
    mvcc_db_total_size_in_bytes: Gauge = "etcd_mvcc_db_total_size_in_bytes", "Size of the database file.", [], &[];
    mvcc_db_total_size_in_use_in_bytes: Gauge = "etcd_mvcc_db_total_size_in_use_in_bytes", "Size of the database without its free pages.", [], &[];
    mvcc_db_open_read_transactions: Gauge = "etcd_mvcc_db_open_read_transactions", "Open read transactions of the backend.", [], &[];
    mvcc_hash_duration_seconds: Histogram = "etcd_mvcc_hash_duration_seconds", "Duration of a Hash call.", [], BUCKETS_0_01_TO_163_84;
    mvcc_hash_rev_duration_seconds: Histogram = "etcd_mvcc_hash_rev_duration_seconds", "Duration of a HashKV call.", [], BUCKETS_0_01_TO_163_84;
    debugging_mvcc_current_revision: Gauge = "etcd_debugging_mvcc_current_revision", "Store revision.", [], &[];
    debugging_mvcc_compact_revision: Gauge = "etcd_debugging_mvcc_compact_revision", "Revision of the last compaction; -1 if there was none.", [], &[];
    debugging_mvcc_total_put_size_in_bytes: Gauge = "etcd_debugging_mvcc_total_put_size_in_bytes", "Bytes written by puts so far.", [], &[];
    disk_wal_fsync_duration_seconds: Histogram = "etcd_disk_wal_fsync_duration_seconds", "Time to sync the WAL.", [], BUCKETS_0_001_TO_8_192;
    disk_wal_write_duration_seconds: Histogram = "etcd_disk_wal_write_duration_seconds", "Time to write to the WAL, without the sync.", [], BUCKETS_0_001_TO_8_192;
    disk_wal_write_bytes_total: Gauge = "etcd_disk_wal_write_bytes_total", "Bytes written to the WAL.", [], &[];
    grpc_server_started_total: Family<Counter> = "grpc_server_started_total", "Calls that have started.", ["grpc_type", "grpc_service", "grpc_method"], &[];
    grpc_server_handled_total: Family<Counter> = "grpc_server_handled_total", "Calls that have finished, by status code.", ["grpc_type", "grpc_service", "grpc_method", "grpc_code"], &[];
    grpc_server_msg_received_total: Family<Counter> = "grpc_server_msg_received_total", "Messages received.", ["grpc_type", "grpc_service", "grpc_method"], &[];
    grpc_server_msg_sent_total: Family<Counter> = "grpc_server_msg_sent_total", "Messages sent.", ["grpc_type", "grpc_service", "grpc_method"], &[];
    grpc_server_handling_seconds: Family<Histogram> = "grpc_server_handling_seconds", "Call latency. Recorded only with --metrics=extensive.", ["grpc_type", "grpc_service", "grpc_method"], BUCKETS_0_005_TO_10;
    promhttp_metric_handler_requests_total: Family<Counter> = "promhttp_metric_handler_requests_total", "Scrapes by HTTP code.", ["code"], &[];
    build_info: Family<Gauge> = "mainstay_build_info", "Always 1; the label has the release of Mainstay that this member runs.", ["release"], &[];
    audit_lines_dropped_total: Counter = "mainstay_audit_lines_dropped_total", "Lines of the audit log that were dropped.", [], &[];
    encryption_key_info: Family<Gauge> = "mainstay_encryption_key_info", "1 for the key that encrypts the data keys of this member.", ["key_id", "source"], &[];
    encryption_data_key: Gauge = "mainstay_encryption_data_key", "Number of the data key that encrypts new data; 0 without encryption.", [], &[];
    encryption_data_key_timestamp_seconds: Gauge = "mainstay_encryption_data_key_timestamp_seconds", "Unix time at which the current data key came into use; 0 without encryption.", [], &[];
    encryption_rotation_remaining_percent: Gauge = "mainstay_encryption_rotation_remaining_percent", "How much of a rotation remains; 0 if no data needs an old data key.", [], &[];
    encryption_key_source_failing: Gauge = "mainstay_encryption_key_source_failing", "Whether the last check of the key's file, command or plugin has failed.", [], &[];
    backup_writes: Gauge = "mainstay_backup_writes", "Whether this member writes the backup of its cluster.", [], &[];
    backup_safe_timestamp_seconds: Gauge = "mainstay_backup_safe_timestamp_seconds", "Unix time up to which every write is in the backup; 0 if another member writes the backup.", [], &[];
    backup_full_timestamp_seconds: Gauge = "mainstay_backup_full_timestamp_seconds", "Unix time of the last full backup by this member; 0 for none.", [], &[];
    backup_state: Family<Gauge> = "mainstay_backup_state", "1 for the result of the last check of the backup. Every state except current is a problem.", ["state"], &[];
    backup_oldest_timestamp_seconds: Gauge = "mainstay_backup_oldest_timestamp_seconds", "Unix time of the oldest state that can be restored; 0 for none.", [], &[];
    backup_newest_timestamp_seconds: Gauge = "mainstay_backup_newest_timestamp_seconds", "Unix time of the newest state that can be restored; 0 for none.", [], &[];
    backup_newest_revision: Gauge = "mainstay_backup_newest_revision", "Newest revision that can be restored; 0 for none.", [], &[];
    backup_lost_gaps: Gauge = "mainstay_backup_lost_gaps", "Periods that were backed up, but can no longer be restored.", [], &[];
    backup_damaged_objects: Gauge = "mainstay_backup_damaged_objects", "Objects in the backup that cannot be used.", [], &[];
    backup_drill_timestamp_seconds: Gauge = "mainstay_backup_drill_timestamp_seconds", "Unix time of the last drill; 0 if there was none or it failed.", [], &[];
    backup_failures_total: Counter = "mainstay_backup_failures_total", "Backup failures that were retried, and losses that were found.", [], &[];
    promhttp_metric_handler_requests_in_flight: Gauge = "promhttp_metric_handler_requests_in_flight", "Scrapes in flight.", [], &[];
}
