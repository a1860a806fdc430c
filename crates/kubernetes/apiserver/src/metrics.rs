//! `/metrics`, with the names, labels and buckets of kube-apiserver.
//!
//! Label values come from served resources and fixed lists, never from the path of a request.

mod admission;
mod family;
pub(crate) mod flows;

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
    time::{Duration, Instant},
};

use kube_storage::{Observer, Statistics, Store};

pub(crate) use self::family::Series;
use self::family::{
    Family,
    Kind::{Counter, Gauge, Histogram},
};
use kube_model::catalog::{Catalog, Encoding, Resource};

/// Buckets, in seconds or bytes.
const REQUEST_TIMES: &[f64] = &[
    0.005, 0.025, 0.05, 0.1, 0.2, 0.4, 0.6, 0.8, 1.0, 1.25, 1.5, 2.0, 3.0, 4.0, 5.0, 6.0, 8.0, 10.0, 15.0,
    20.0, 30.0, 45.0, 60.0,
];
const WAIT_TIMES: &[f64] = &[0.005, 0.025, 0.05, 0.1, 0.2, 0.4, 0.6, 0.8, 1.0, 1.25, 1.5, 2.0, 3.0];
const RESPONSE_SIZES: &[f64] = &[1e3, 1e4, 1e5, 1e6, 1e7, 1e8, 1e9];
const EVENT_SIZES: &[f64] = &[1024.0, 2048.0, 4096.0, 8192.0, 16384.0, 32768.0, 65536.0, 131_072.0];

const OF_REQUEST: &[&str] = &["component", "group", "resource", "scope", "subresource", "verb", "version"];
const OF_STORE: &[&str] = &["group", "operation", "resource"];
const OF_RESOURCE: &[&str] = &["group", "resource"];
const OF_VERSION: &[&str] = &["group", "resource", "version"];

#[derive(Debug)]
pub(crate) struct Metrics {
    /// Group and name of built-in resources, by their path in the store.
    paths: BTreeMap<String, (String, String)>,
    pub(crate) admission: admission::Admission,
    pub(crate) flows: flows::Flows,
    requests: Family,
    request_times: Family,
    terminations: Family,
    response_sizes: Family,
    in_flight: Family,
    long_running: Family,
    watch_events: Family,
    watch_event_sizes: Family,
    store_requests: Family,
    store_errors: Family,
    store_times: Family,
    consistent_reads: Family,
    read_waits: Family,
}

/// The labels of a request.
#[derive(Debug)]
pub(crate) struct Labels {
    /// `None` for non-resource paths.
    pub(crate) resource: Option<Arc<Resource>>,
    /// For a non-resource path, the name of the path.
    pub(crate) subresource: String,
    pub(crate) scope: &'static str,
    pub(crate) verb: &'static str,
    pub(crate) is_dry_run: bool,
}

impl Labels {
    /// In the order of [`OF_REQUEST`].
    fn values(&self) -> [&str; 7] {
        let [component, group, plural, version] = self
            .resource
            .as_ref()
            .map_or([""; 4], |own| ["apiserver", &own.group, &own.plural, &own.version]);
        [component, group, plural, self.scope, &self.subresource, self.verb, version]
    }
}

/// A request that is counted on drop, so it is counted even if its client disconnects.
#[derive(Debug)]
pub(crate) struct Measured {
    metrics: Arc<Metrics>,
    labels: Labels,
    begun: Instant,
    /// The status code. 504 until there is a response.
    pub(crate) code: u16,
    /// The size of the response.
    pub(crate) bytes: usize,
    /// Whether the server has ended the request because of a limit.
    pub(crate) is_terminated: bool,
}

/// Increments a gauge until it is dropped.
#[derive(Debug)]
pub(crate) struct Counted(Arc<Series>);

impl Counted {
    fn new(gauge: Arc<Series>) -> Counted {
        gauge.add(1);
        Counted(gauge)
    }
}

impl Drop for Counted {
    fn drop(&mut self) {
        self.0.add(-1);
    }
}

/// The metrics of an open watch.
#[derive(Debug)]
pub(crate) struct MeasuredWatch {
    request: Measured,
    events: Arc<Series>,
    sizes: Arc<Series>,
    _open: Counted,
}

impl MeasuredWatch {
    pub(crate) fn event(&mut self, bytes: usize) {
        self.request.bytes += bytes;
        self.events.add(1);
        self.sizes.observe(bytes as f64);
    }
}

impl Measured {
    pub(crate) fn into_watch(mut self) -> MeasuredWatch {
        self.code = 200;
        let (metrics, values) = (&self.metrics, self.labels.values());
        let [_, group, resource, .., version] = values;
        MeasuredWatch {
            events: metrics.watch_events.with(&[group, resource, version]),
            sizes: metrics.watch_event_sizes.with(&[group, resource, version]),
            _open: Counted::new(metrics.long_running.with(&values)),
            request: self,
        }
    }
}

impl Drop for Measured {
    fn drop(&mut self) {
        let (metrics, values, code) = (&self.metrics, self.labels.values(), self.code.to_string());
        let [component, group, resource, scope, subresource, verb, version] = values;
        let dry_run = if self.labels.is_dry_run { "All" } else { "" };
        let all = [&code, component, dry_run, group, resource, scope, subresource, verb, version];
        metrics.requests.with(&all).add(1);
        metrics.request_times.with(&all[1..]).observe(self.begun.elapsed().as_secs_f64());
        if matches!(verb, "GET" | "LIST" | "WATCH") {
            metrics.response_sizes.with(&values).observe(self.bytes as f64);
        }
        if self.is_terminated {
            metrics
                .terminations
                .with(&[&code, component, group, resource, scope, subresource, verb, version])
                .add(1);
        }
    }
}

impl Metrics {
    pub(crate) fn new(built_in: &Catalog) -> Metrics {
        let mut paths = BTreeMap::new();
        for own in built_in.preferred() {
            paths.insert(own.storage.path.clone(), (own.storage.group.clone(), own.plural.clone()));
        }
        let by_code =
            &["code", "component", "dry_run", "group", "resource", "scope", "subresource", "verb", "version"];
        let terminated =
            &["code", "component", "group", "resource", "scope", "subresource", "verb", "version"];
        let consistent = &["fallback", "group", "resource", "success"];
        let new = Family::new;
        let metrics = Metrics {
            paths,
            admission: admission::Admission::new(),
            flows: flows::Flows::new(),
            requests: new("apiserver_request_total", Counter, by_code, "Finished requests."),
            request_times: new(
                "apiserver_request_duration_seconds",
                Histogram(REQUEST_TIMES),
                &by_code[1..],
                "Duration of requests.",
            ),
            terminations: new(
                "apiserver_request_terminations_total",
                Counter,
                terminated,
                "Requests terminated by a limit.",
            ),
            response_sizes: new(
                "apiserver_response_sizes",
                Histogram(RESPONSE_SIZES),
                OF_REQUEST,
                "Bytes in responses to reads.",
            ),
            in_flight: new(
                "apiserver_current_inflight_requests",
                Gauge,
                &["request_kind"],
                "Requests that are being served.",
            ),
            long_running: new("apiserver_longrunning_requests", Gauge, OF_REQUEST, "Open watches."),
            watch_events: new("apiserver_watch_events_total", Counter, OF_VERSION, "Events sent to watches."),
            watch_event_sizes: new(
                "apiserver_watch_events_sizes",
                Histogram(EVENT_SIZES),
                OF_VERSION,
                "Sizes of the events sent to watches.",
            ),
            store_requests: new("etcd_requests_total", Counter, OF_STORE, "Requests to the store."),
            store_errors: new(
                "etcd_request_errors_total",
                Counter,
                OF_STORE,
                "Failed requests to the store.",
            ),
            store_times: new(
                "etcd_request_duration_seconds",
                Histogram(REQUEST_TIMES),
                OF_STORE,
                "Duration of requests to the store.",
            ),
            consistent_reads: new(
                "apiserver_watch_cache_consistent_read_total",
                Counter,
                consistent,
                "Consistent lists from the cache.",
            ),
            read_waits: new(
                "apiserver_watch_cache_read_wait_seconds",
                Histogram(WAIT_TIMES),
                OF_RESOURCE,
                "Time that lists wait for the cache to catch up.",
            ),
        };
        // Creates both gauges, so that they are exported from the start.
        drop([true, false].map(|is_read| metrics.in_flight(is_read)));
        metrics
    }

    pub(crate) fn begin(self: &Arc<Metrics>, labels: Labels, begun: Instant) -> Measured {
        Measured { metrics: Arc::clone(self), labels, begun, code: 504, bytes: 0, is_terminated: false }
    }

    pub(crate) fn in_flight(&self, is_read: bool) -> Counted {
        Counted::new(self.in_flight.with(&[if is_read { "readOnly" } else { "mutating" }]))
    }

    /// The group and name of the resource that is stored under `path`.
    fn resource<'a>(&'a self, path: &'a str) -> (&'a str, &'a str) {
        match self.paths.get(path) {
            Some((group, plural)) => (group, plural),
            None => path.split_once('/').unwrap_or(("", path)),
        }
    }

    /// The whole page.
    pub(crate) fn page(&self, catalog: &Catalog, store: &Store) -> String {
        let mut page = String::new();
        for family in [
            &self.requests,
            &self.request_times,
            &self.terminations,
            &self.response_sizes,
            &self.in_flight,
            &self.long_running,
            &self.watch_events,
            &self.watch_event_sizes,
            &self.store_requests,
            &self.store_errors,
            &self.store_times,
            &self.consistent_reads,
            &self.read_waits,
        ] {
            family.write(&mut page);
        }
        self.admission.write(&mut page);
        self.flows.write(&mut page);
        self.write_caches(catalog, store, &mut page);
        // Only the process metrics are taken: the rest of the telemetry page describes an etcd member.
        let is_name = |word: &str| word.starts_with("process_") || word == telemetry::panics::METRIC;
        let is_of_process = |line: &&str| line.split(' ').take(3).any(is_name);
        page.extend(telemetry::page().split_inclusive('\n').filter(is_of_process));
        page
    }

    /// The size, quota and alarms of the store in this process, which has no page of its own.
    pub(crate) fn write_own_store(page: &mut String) {
        const NAMES: [&str; 4] = [
            "etcd_debugging_server_alarms",
            "etcd_mvcc_db_total_size_in_bytes",
            "etcd_mvcc_db_total_size_in_use_in_bytes",
            "etcd_server_quota_backend_bytes",
        ];
        let size = Family::new(
            "apiserver_storage_size_bytes",
            Gauge,
            &["storage_cluster_id"],
            "Size of the database file.",
        );
        size.with(&["etcd-0"]).add(telemetry::metrics().mvcc_db_total_size_in_bytes.value());
        size.write(page);
        let is_of_store = |line: &&str| line.split([' ', '{']).take(3).any(|word| NAMES.contains(&word));
        page.extend(telemetry::page().split_inclusive('\n').filter(is_of_store));
    }

    /// The caches keep their own counters.
    fn write_caches(&self, catalog: &Catalog, store: &Store, page: &mut String) {
        let mut seen = BTreeSet::new();
        let stored = catalog.preferred().map(|resource| &resource.storage);
        let stored =
            stored.filter(|storage| storage.encoding != Encoding::Nowhere && seen.insert(&storage.path));
        let caches: Vec<((&str, &str), Statistics)> = stored
            .map(|storage| {
                let prefix = store.prefix_of(storage, "");
                (self.resource(&storage.path), store.of(&prefix).cache.statistics(&prefix))
            })
            .collect();
        let mut write = |name, kind, help, value: &dyn Fn(&Statistics) -> u64| {
            let family = Family::new(name, kind, OF_RESOURCE, help);
            for ((group, resource), statistics) in &caches {
                family.with(&[group, resource]).add(i64::try_from(value(statistics)).unwrap_or(i64::MAX));
            }
            family.write(page);
        };
        write("apiserver_resource_objects", Gauge, "Stored objects.", &|own| own.objects as u64);
        write("apiserver_storage_events_received_total", Counter, "Changes sent by the store.", &|own| {
            own.events
        });
        write(
            "apiserver_watch_cache_events_received_total",
            Counter,
            "Changes applied to the cache.",
            &|own| own.events,
        );
        write(
            "apiserver_watch_cache_events_dispatched_total",
            Counter,
            "Changes offered to watchers.",
            &|own| own.events,
        );
        write(
            "apiserver_watch_cache_initializations_total",
            Counter,
            "Lists that filled the cache.",
            &|own| own.initializations,
        );
        write("apiserver_watch_cache_resource_version", Gauge, "The revision of the cache.", &|own| {
            own.revision.0.unsigned_abs()
        });
        write(
            "apiserver_terminated_watchers_total",
            Counter,
            "Watches ended for reading too slowly.",
            &|own| own.terminated,
        );
    }
}

impl Observer for Metrics {
    fn request(&self, operation: &'static str, path: &str, time: Duration, has_failed: bool) {
        let (group, resource) = self.resource(path);
        let labels = [group, operation, resource];
        self.store_requests.with(&labels).add(1);
        self.store_times.with(&labels).observe(time.as_secs_f64());
        if has_failed {
            self.store_errors.with(&labels).add(1);
        }
    }

    fn waited(&self, path: &str, time: Duration, consistent: Option<bool>) {
        let (group, resource) = self.resource(path);
        self.read_waits.with(&[group, resource]).observe(time.as_secs_f64());
        if let Some(success) = consistent {
            self.consistent_reads
                .with(&["false", group, resource, if success { "true" } else { "false" }])
                .add(1);
        }
    }
}
