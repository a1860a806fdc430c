//! Metrics of the core. Their label values are looked up once.
//!
//! Durations of single requests are in nanoseconds. They are only compared and added, which is much slower with a
//! `Duration`.

use std::sync::Arc;

use proto::etcdserverpb::AlarmType;
use state::{Counts, State};
use telemetry::{Histogram, metrics};
use types::Moment;

use super::{local::Local, persist::Persist};
use crate::clock::Clock;

/// The histograms of one kind of request.
#[derive(Debug)]
struct Operation {
    request_ok: Arc<Histogram>,
    request_failed: Arc<Histogram>,
    apply_ok: Arc<Histogram>,
    apply_failed: Arc<Histogram>,
}

impl Operation {
    fn new(name: &str) -> Operation {
        let m = metrics();
        Operation {
            request_ok: m.server_request_duration_seconds.with(&[name, "true"]),
            request_failed: m.server_request_duration_seconds.with(&[name, "false"]),
            apply_ok: m.server_apply_duration_seconds.with(&["v3", name, "true"]),
            apply_failed: m.server_apply_duration_seconds.with(&["v3", name, "false"]),
        }
    }
}

/// The first bucket of the histograms for applied entries and for ranges.
const FIRST_BUCKET: u64 = 100_000;

/// Up to this many consecutive key lookups are timed together. Reading the clock for each key would take a tenth of the
/// lookup time.
const LOOKUPS_MAX: u32 = 16;

/// The time from one moment to a later one.
pub(super) fn nanos(from: Moment, to: Moment) -> u64 {
    to.0.saturating_sub(from.0)
}

/// Consecutive observations for the same bucket of a histogram, which are added together.
#[derive(Clone, Copy, Debug, Default)]
struct Run {
    name: &'static str,
    success: bool,
    first: u64,
    total: u64,
    count: u32,
}

impl Run {
    /// Adds an observation if it belongs to the same histogram and `fits` is set. Otherwise begins a new run, and
    /// returns the previous one.
    fn add(&mut self, name: &'static str, took: u64, success: bool, fits: bool) -> Run {
        // An equal name at a different address just starts a new run, which is harmless.
        if fits && self.success == success && std::ptr::eq(self.name, name) {
            self.total += took;
            self.count += 1;
            return Run::default();
        }
        std::mem::replace(self, Run { name, success, first: took, total: took, count: 1 })
    }

    fn observe(&self, histogram: &Histogram) {
        let mean = self.total as f64 / f64::from(self.count) / 1e9;
        histogram.observe_many(mean, u64::from(self.count));
    }
}

/// Ranges that were answered since the clock was read last.
#[derive(Clone, Copy, Debug, Default)]
struct Lookups {
    /// The last reading of the clock; `None` if other work was done since then.
    since: Option<Moment>,
    count: u32,
    success: bool,
}

/// See the module.
#[derive(Debug, Default)]
pub(super) struct Meters {
    /// By name. A list is enough, because nearly all requests match the first few entries.
    operations: Vec<(&'static str, Operation)>,
    answered: Run,
    applied: Run,
    lookups: Lookups,
    /// Ranges that succeeded, and ranges that were refused.
    ranges: Option<[Arc<Histogram>; 2]>,
    /// The counts that were already added to the metrics.
    counted: Counts,
}

impl Meters {
    fn operation(&mut self, name: &'static str) -> &Operation {
        let index = self.operations.iter().position(|(known, _)| *known == name).unwrap_or_else(|| {
            self.operations.push((name, Operation::new(name)));
            self.operations.len() - 1
        });
        &self.operations[index].1
    }

    /// Records the answer to a request that took this long.
    pub(super) fn answered(&mut self, name: &'static str, took: u64, success: bool) {
        // All requests of a turn arrive at the same time.
        let is_equal = self.answered.first == took;
        let ended = self.answered.add(name, took, success, is_equal);
        self.observe_answered(ended);
    }

    /// Records an entry that took this long to apply.
    pub(super) fn applied(&mut self, name: &'static str, took: u64, success: bool) {
        // In the first bucket, only the sum of the observations matters.
        let are_quick = self.applied.first.max(took) <= FIRST_BUCKET;
        let ended = self.applied.add(name, took, success, are_quick);
        self.observe_applied(ended);
    }

    fn observe_answered(&mut self, run: Run) {
        if run.count > 0 {
            let Operation { request_ok, request_failed, .. } = self.operation(run.name);
            run.observe(if run.success { request_ok } else { request_failed });
        }
    }

    fn observe_applied(&mut self, run: Run) {
        if run.count > 0 {
            let Operation { apply_ok, apply_failed, .. } = self.operation(run.name);
            run.observe(if run.success { apply_ok } else { apply_failed });
        }
    }

    /// Must be called before a range is looked up.
    pub(super) fn range_begins(&mut self, is_key: bool, clock: &Clock) {
        if !is_key {
            self.measure_lookups(clock);
        }
        self.lookups.since.get_or_insert_with(|| clock.now());
    }

    /// Records the lookup of a range. Its rows are read later.
    pub(super) fn range_ended(&mut self, is_key: bool, success: bool, clock: &Clock) {
        if self.lookups.success != success {
            self.measure_lookups(clock);
            self.lookups.success = success;
        }
        self.lookups.count += 1;
        if !is_key || self.lookups.count >= LOOKUPS_MAX {
            self.measure_lookups(clock);
        }
    }

    /// Must be called before any work other than ranges, so that its time is not charged to ranges.
    pub(super) fn other_work_begins(&mut self, clock: &Clock) {
        self.measure_lookups(clock);
        self.lookups.since = None;
    }

    fn measure_lookups(&mut self, clock: &Clock) {
        let Lookups { since: Some(since), count: count @ 1.., success } = self.lookups else { return };
        let now = clock.now();
        self.lookups = Lookups { since: Some(now), count: 0, success };
        let [executed, refused] = self.ranges.get_or_insert_with(|| {
            ["true", "false"].map(|s| metrics().server_range_duration_seconds.with(&[s]))
        });
        let histogram = if success { executed } else { refused };
        let took = nanos(since, now);
        if took <= FIRST_BUCKET {
            Run { name: "", success, first: took, total: took, count }.observe(histogram);
        } else {
            // A lookup takes a microsecond, so one of the lookups must have been interrupted.
            histogram.observe_many(0.0, u64::from(count - 1));
            histogram.observe(took as f64 / 1e9);
        }
    }

    /// Adds the differences since the last call.
    pub(super) fn count(&mut self, now: Counts, events_sent: u64) {
        let [answered, applied] = [&mut self.answered, &mut self.applied].map(std::mem::take);
        self.observe_answered(answered);
        self.observe_applied(applied);
        let events = &metrics().debugging_mvcc_events_total;
        let sent = events_sent.saturating_sub(events.value());
        if sent > 0 {
            events.add(sent);
        }
        if now == self.counted {
            return;
        }
        let m = metrics();
        let before = std::mem::replace(&mut self.counted, now);
        m.mvcc_range_total.add(now.ranges - before.ranges);
        m.mvcc_put_total.add(now.puts - before.puts);
        m.mvcc_delete_total.add(now.deletes - before.deletes);
        m.mvcc_txn_total.add(now.txns - before.txns);
        m.debugging_mvcc_total_put_size_in_bytes.set(now.put_bytes as i64);
        m.debugging_lease_granted_total.add(now.leases_granted - before.leases_granted);
        m.debugging_lease_revoked_total.add(now.leases_revoked - before.leases_revoked);
    }
}

/// Sets the metrics that do not change while the member runs.
pub(super) fn show_facts(state: &State, local: &Local) {
    let m = metrics();
    m.server_id.with(&[&local.member_id.to_string()]).set(1);
    m.server_version.with(&[local.config.release.text()]).set(1);
    m.build_info.with(&[env!("CARGO_PKG_VERSION")]).set(1);
    m.server_go_version.with(&["none; built with Rust"]).set(1);
    m.server_quota_backend_bytes.set(local.config.quota_reported);
    for (name, stage, on) in &local.config.features {
        m.server_feature_enabled.with(&[name, stage]).set(i64::from(*on));
    }
    for action in ["create", "set", "get", "update", "delete", "compareAndSwap", "compareAndDelete"] {
        // There is no v2 store, but dashboards may use its series, so the series are exported with the value 0.
        m.debugging_store_writes_total.with(&[action]);
    }
    m.debugging_mvcc_compact_revision.set(state.store().compacted());
    m.debugging_mvcc_current_revision.set(state.store().revision());
    m.debugging_mvcc_keys_total.set(state.store().key_count() as i64);
    m.debugging_auth_revision.set(state.auth().revision() as i64);
    if let Some(version) = state.cluster().version() {
        m.cluster_version.with(&[&version.cluster_text()]).set(1);
    }
    show_open_files();
    show_alarms(state, local);
}

/// Open file descriptors and their limit.
pub(super) fn show_open_files() {
    metrics().os_fd_used.set(telemetry::open_fds().unwrap_or(0) as i64);
    metrics().os_fd_limit.set(telemetry::fd_limit() as i64);
}

/// Updates the series of alarms that are or were active, and the list for health checks.
pub(super) fn show_alarms(state: &State, local: &Local) {
    local.summary.set_alarms(state.alarms(AlarmType::None).collect());
    let family = &metrics().debugging_server_alarms;
    family.set_all(0);
    for alarm in state.alarms(AlarmType::None) {
        let id = types::MemberId(alarm.member_id).to_string();
        family.with(&[&id, alarm.alarm().as_str_name()]).set(1);
    }
}

/// Updates metrics that are totals.
pub(super) fn show_sums(persist: &Persist, hub: &watch::Hub) {
    let m = metrics();
    m.mvcc_db_open_read_transactions.set(persist.committed().readers() as i64);
    let stats = hub.stats();
    m.debugging_mvcc_watcher_total.set(stats.watchers as i64);
    m.debugging_mvcc_slow_watcher_total.set(stats.lagging as i64);
    m.debugging_mvcc_pending_events_total.set(stats.events_queued as i64);
}
