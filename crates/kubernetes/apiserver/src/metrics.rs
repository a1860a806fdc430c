//! `/metrics`, with the names, labels and buckets of kube-apiserver.
//!
//! Label values come from served resources and fixed lists, never from the path of a request.

mod admission;
mod build;
pub(crate) mod flows;
mod health;
pub(crate) mod queue;
pub(crate) mod reloads;

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
    time::{Duration, Instant},
};

use kube_access::Cluster;
use kube_model::{
    catalog::{Catalog, Encoding, Resource},
    clock::Moment,
};
use kube_storage::{Observer, Statistics, Store};
use telemetry::{Counter, Declared, Gauge, Histogram, OTHER};

/// Buckets, in seconds or bytes.
const REQUEST_TIMES: &[f64] = &[
    0.005, 0.025, 0.05, 0.1, 0.2, 0.4, 0.6, 0.8, 1.0, 1.25, 1.5, 2.0, 3.0, 4.0, 5.0, 6.0, 8.0, 10.0, 15.0,
    20.0, 30.0, 45.0, 60.0,
];
const WAIT_TIMES: &[f64] = &[0.005, 0.025, 0.05, 0.1, 0.2, 0.4, 0.6, 0.8, 1.0, 1.25, 1.5, 2.0, 3.0];
/// From half an hour to a year.
const LIFETIMES: &[f64] = &[
    0.0,
    1800.0,
    3600.0,
    7200.0,
    21600.0,
    43200.0,
    86400.0,
    172_800.0,
    345_600.0,
    604_800.0,
    2_592_000.0,
    7_776_000.0,
    15_552_000.0,
    31_104_000.0,
];
const RESPONSE_SIZES: &[f64] = &[1e3, 1e4, 1e5, 1e6, 1e7, 1e8, 1e9];
const EVENT_SIZES: &[f64] = &[1024.0, 2048.0, 4096.0, 8192.0, 16384.0, 32768.0, 65536.0, 131_072.0];

const OF_REQUEST: &[&str] = &["component", "group", "resource", "scope", "subresource", "verb", "version"];
const OF_STORE: &[&str] = &["group", "operation", "resource"];
const OF_RESOURCE: &[&str] = &["group", "resource"];
const OF_VERSION: &[&str] = &["group", "resource", "version"];
/// The labels whose values come from a CRD.
const OF_DEFINITION: &[&str] = OF_VERSION;

#[derive(Debug)]
pub(crate) struct Metrics {
    /// Group and name of built-in resources, by their path in the store.
    paths: BTreeMap<String, (String, String)>,
    pub(crate) admission: admission::Admission,
    pub(crate) flows: flows::Flows,
    pub(crate) reloads: reloads::Reloads,
    pub(crate) health: health::Health,
    pub(crate) queues: queue::Queues,
    pub(crate) api_outages: Declared<Counter>,
    certificates: Declared<Histogram>,
    deprecated: Declared<Gauge>,
    requests: Declared<Counter>,
    request_times: Declared<Histogram>,
    own_times: Declared<Histogram>,
    terminations: Declared<Counter>,
    response_sizes: Declared<Histogram>,
    in_flight: Declared<Gauge>,
    long_running: Declared<Gauge>,
    watch_events: Declared<Counter>,
    watch_event_sizes: Declared<Histogram>,
    store_requests: Declared<Counter>,
    store_errors: Declared<Counter>,
    store_times: Declared<Histogram>,
    consistent_reads: Declared<Counter>,
    read_waits: Declared<Histogram>,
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

    /// The labels whose values users choose. The series of built-in resources are never merged.
    fn open(&self) -> &'static [&'static str] {
        if self.resource.as_ref().is_some_and(|own| own.definition.is_some()) { OF_DEFINITION } else { &[] }
    }
}

/// A request that is counted on drop, so it is counted even if its client disconnects.
#[derive(Debug)]
pub(crate) struct Measured {
    metrics: Arc<Metrics>,
    labels: Labels,
    begun: Instant,
    /// The time in queues and webhooks.
    pub(crate) excused: Duration,
    /// The status code. 504 until there is a response.
    pub(crate) code: u16,
    /// The size of the response.
    pub(crate) bytes: usize,
    /// Whether the server has ended the request because of a limit.
    pub(crate) is_terminated: bool,
}

/// Increments a gauge until it is dropped.
#[derive(Debug)]
pub(crate) struct Counted(Arc<Gauge>);

impl Counted {
    fn new(gauge: Arc<Gauge>) -> Counted {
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
    events: Arc<Counter>,
    sizes: Arc<Histogram>,
    _open: Counted,
}

impl MeasuredWatch {
    pub(crate) fn event(&mut self, bytes: usize) {
        self.request.bytes += bytes;
        self.events.inc();
        self.sizes.observe(bytes as f64);
    }
}

impl Measured {
    pub(crate) fn into_watch(mut self) -> MeasuredWatch {
        self.code = 200;
        let metrics = &self.metrics;
        let values = self.labels.values();
        let [_, group, resource, .., version] = values;
        let open = self.labels.open();
        MeasuredWatch {
            events: metrics.watch_events.with_open(&[group, resource, version], open),
            sizes: metrics.watch_event_sizes.with_open(&[group, resource, version], open),
            _open: Counted::new(metrics.long_running.with_open(&values, open)),
            request: self,
        }
    }
}

impl Drop for Measured {
    fn drop(&mut self) {
        let metrics = &self.metrics;
        let values = self.labels.values();
        let code = self.code.to_string();
        let [component, group, resource, scope, subresource, verb, version] = values;
        let open = self.labels.open();
        let dry_run = if self.labels.is_dry_run { "All" } else { "" };
        let all = [&code, component, dry_run, group, resource, scope, subresource, verb, version];
        metrics.requests.with_open(&all, open).inc();
        let time = self.begun.elapsed();
        metrics.request_times.with_open(&all[1..], open).observe(time.as_secs_f64());
        if !self.labels.is_dry_run {
            metrics
                .own_times
                .with_open(&values, open)
                .observe(time.saturating_sub(self.excused).as_secs_f64());
        }
        if matches!(verb, "GET" | "LIST" | "WATCH") {
            metrics.response_sizes.with_open(&values, open).observe(self.bytes as f64);
        }
        if self.is_terminated {
            metrics
                .terminations
                .with_open(&[&code, component, group, resource, scope, subresource, verb, version], open)
                .inc();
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
        let metrics = Metrics {
            paths,
            admission: admission::Admission::new(),
            reloads: reloads::Reloads::default(),
            flows: flows::Flows::new(),
            health: health::Health::new(),
            queues: queue::Queues::new(),
            api_outages: Declared::counter(
                "aggregator_unavailable_apiservice_total",
                &["name", "reason"],
                "How often an API service has become unavailable.",
            ),
            certificates: Declared::histogram(
                "apiserver_client_certificate_expiration_seconds",
                LIFETIMES,
                &[],
                "Remaining lifetime of the client certificates of requests.",
            ),
            deprecated: Declared::gauge(
                "apiserver_requested_deprecated_apis",
                &["group", "removed_release", "resource", "subresource", "version"],
                "Deprecated APIs that were requested.",
            ),
            own_times: Declared::histogram(
                "apiserver_request_sli_duration_seconds",
                &REQUEST_TIMES[2..],
                OF_REQUEST,
                "Duration of requests, without queues and admission webhooks.",
            ),
            requests: Declared::counter("apiserver_request_total", by_code, "Finished requests."),
            request_times: Declared::histogram(
                "apiserver_request_duration_seconds",
                REQUEST_TIMES,
                &by_code[1..],
                "Duration of requests.",
            ),
            terminations: Declared::counter(
                "apiserver_request_terminations_total",
                terminated,
                "Requests terminated by a limit.",
            ),
            response_sizes: Declared::histogram(
                "apiserver_response_sizes",
                RESPONSE_SIZES,
                OF_REQUEST,
                "Bytes in responses to reads.",
            ),
            in_flight: Declared::gauge(
                "apiserver_current_inflight_requests",
                &["request_kind"],
                "Requests that are being served.",
            ),
            long_running: Declared::gauge("apiserver_longrunning_requests", OF_REQUEST, "Open watches."),
            watch_events: Declared::counter(
                "apiserver_watch_events_total",
                OF_VERSION,
                "Events sent to watches.",
            ),
            watch_event_sizes: Declared::histogram(
                "apiserver_watch_events_sizes",
                EVENT_SIZES,
                OF_VERSION,
                "Sizes of the events sent to watches.",
            ),
            store_requests: Declared::counter("etcd_requests_total", OF_STORE, "Requests to the store."),
            store_errors: Declared::counter(
                "etcd_request_errors_total",
                OF_STORE,
                "Failed requests to the store.",
            ),
            store_times: Declared::histogram(
                "etcd_request_duration_seconds",
                REQUEST_TIMES,
                OF_STORE,
                "Duration of requests to the store.",
            ),
            consistent_reads: Declared::counter(
                "apiserver_watch_cache_consistent_read_total",
                consistent,
                "Consistent lists from the cache.",
            ),
            read_waits: Declared::histogram(
                "apiserver_watch_cache_read_wait_seconds",
                WAIT_TIMES,
                OF_RESOURCE,
                "Time that lists wait for the cache to catch up.",
            ),
        };
        drop(metrics.certificates.with(&[]));
        // Creates both gauges, so that they are exported from the start.
        drop([true, false].map(|is_read| metrics.in_flight(is_read)));
        metrics
    }

    pub(crate) fn begin(self: &Arc<Metrics>, labels: Labels, begun: Instant) -> Measured {
        Measured {
            metrics: Arc::clone(self),
            labels,
            begun,
            excused: Duration::ZERO,
            code: 504,
            bytes: 0,
            is_terminated: false,
        }
    }

    /// `end` is in seconds since the epoch.
    pub(crate) fn client_certificate(&self, end: i64) {
        self.certificates.with(&[]).observe((end - Moment::now().seconds) as f64);
    }

    pub(crate) fn deprecated(&self, resource: &Resource, subresource: &str) {
        let labels = [&resource.group, "", &resource.plural, subresource, &resource.version];
        self.deprecated.with_open(&labels, OF_DEFINITION).set(1);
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

    /// The labels whose values users choose, for the resource that is stored under `path`.
    fn open(&self, path: &str) -> &'static [&'static str] {
        if self.paths.contains_key(path) { &[] } else { OF_DEFINITION }
    }

    /// Removes the series of deleted CRDs, which would otherwise fill the page and the memory.
    fn forget_deleted(&self, catalog: &Catalog) {
        let served = catalog.preferred().map(|own| (own.group.as_str(), own.plural.as_str()));
        let known: BTreeSet<(&str, &str)> = served.chain([(OTHER, OTHER)]).collect();
        let labels = ["group", "resource"];
        // The core group has no CRDs, and also names the server's own keys in the store.
        let keeps = |[group, resource]: [&str; 2]| group.is_empty() || known.contains(&(group, resource));
        self.counters().iter().for_each(|metric| metric.retain(labels, keeps));
        self.histograms().iter().for_each(|metric| metric.retain(labels, keeps));
        self.long_running.retain(labels, keeps);
        self.deprecated.retain(labels, keeps);
    }

    fn counters(&self) -> [&Declared<Counter>; 6] {
        [
            &self.requests,
            &self.terminations,
            &self.watch_events,
            &self.store_requests,
            &self.store_errors,
            &self.consistent_reads,
        ]
    }

    fn histograms(&self) -> [&Declared<Histogram>; 6] {
        [
            &self.own_times,
            &self.request_times,
            &self.response_sizes,
            &self.watch_event_sizes,
            &self.store_times,
            &self.read_waits,
        ]
    }

    /// The whole page, without the series of what has been deleted.
    pub(crate) fn page(&self, cluster: &dyn Cluster, store: &Store) -> String {
        let catalog = &cluster.catalog();
        self.forget_deleted(catalog);
        self.flows.forget_deleted();
        let mut page = String::new();
        self.counters().iter().for_each(|metric| metric.write(&mut page));
        self.histograms().iter().for_each(|metric| metric.write(&mut page));
        self.in_flight.write(&mut page);
        self.long_running.write(&mut page);
        self.admission.write(&mut page);
        self.flows.write(&mut page);
        self.reloads.write(&mut page);
        self.queues.write(&mut page);
        self.certificates.write(&mut page);
        self.deprecated.write(&mut page);
        build::write(&mut page);
        kube_access::outbound::write_metrics(&mut page);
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
        let size = Declared::gauge(
            "apiserver_storage_size_bytes",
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
        let gauge = |page: &mut String, name, help, value: fn(&Statistics) -> i64| {
            let metric = Declared::gauge(name, OF_RESOURCE, help);
            caches
                .iter()
                .for_each(|((group, resource), own)| metric.with(&[group, resource]).add(value(own)));
            metric.write(page);
        };
        let counter = |page: &mut String, name, help, value: fn(&Statistics) -> u64| {
            let metric = Declared::counter(name, OF_RESOURCE, help);
            caches
                .iter()
                .for_each(|((group, resource), own)| metric.with(&[group, resource]).add(value(own)));
            metric.write(page);
        };
        let older = Declared::gauge("apiserver_storage_objects", &["resource"], "Stored objects.");
        for ((group, resource), own) in &caches {
            older.with(&[format!("{resource}.{group}").trim_end_matches('.')]).add(own.objects as i64);
        }
        older.write(page);
        gauge(page, "apiserver_resource_objects", "Stored objects.", |own| own.objects as i64);
        gauge(page, "apiserver_watch_cache_resource_version", "The revision of the cache.", |own| {
            own.revision.0
        });
        for (name, help) in [
            ("apiserver_storage_events_received_total", "Changes sent by the store."),
            ("apiserver_watch_cache_events_received_total", "Changes applied to the cache."),
            ("apiserver_watch_cache_events_dispatched_total", "Changes offered to watchers."),
        ] {
            counter(page, name, help, |own| own.events);
        }
        counter(page, "apiserver_watch_cache_initializations_total", "Lists that filled the cache.", |own| {
            own.initializations
        });
        counter(
            page,
            "apiserver_terminated_watchers_total",
            "Watches ended for reading too slowly.",
            |own| own.terminated,
        );
    }
}

impl Observer for Metrics {
    fn request(&self, operation: &'static str, path: &str, time: Duration, has_failed: bool) {
        let (group, resource) = self.resource(path);
        let labels = [group, operation, resource];
        self.store_requests.with_open(&labels, self.open(path)).inc();
        self.store_times.with_open(&labels, self.open(path)).observe(time.as_secs_f64());
        if has_failed {
            self.store_errors.with_open(&labels, self.open(path)).inc();
        }
    }

    fn waited(&self, path: &str, time: Duration, consistent: Option<bool>) {
        let (group, resource) = self.resource(path);
        self.read_waits.with_open(&[group, resource], self.open(path)).observe(time.as_secs_f64());
        if let Some(success) = consistent {
            self.consistent_reads
                .with_open(
                    &["false", group, resource, if success { "true" } else { "false" }],
                    self.open(path),
                )
                .inc();
        }
    }
}
