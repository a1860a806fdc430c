//! The metrics of API Priority and Fairness.

use std::{
    sync::{Arc, Mutex, PoisonError},
    time::Instant,
};

use super::family::{
    Family,
    Kind::{Counter, Gauge, Histogram},
    Series,
};

const TIMES: &[f64] = &[0.0, 0.005, 0.02, 0.05, 0.1, 0.2, 0.5, 1.0, 2.0, 5.0, 10.0, 15.0, 30.0];
const OF_FLOW: &[&str] = &["flow_schema", "priority_level"];
const LIMITS: [(&str, &str); 3] = [
    ("apiserver_flowcontrol_nominal_limit_seats", "Seats of a priority level."),
    ("apiserver_flowcontrol_lower_limit_seats", "Seats that a level never lends."),
    ("apiserver_flowcontrol_upper_limit_seats", "Seats of a level plus those it may borrow."),
];

#[derive(Debug)]
pub(crate) struct Flows {
    dispatched: Family,
    rejected: Family,
    /// Requests, and their seats.
    waiting: [Family; 2],
    executing: [Family; 2],
    wait_times: Family,
    execution_times: Family,
    /// The values of [`LIMITS`] for each level.
    limits: Mutex<Vec<(String, [u32; 3])>>,
}

/// The series that every request of a schema needs.
#[derive(Debug)]
pub(crate) struct FlowSeries {
    labels: [String; 2],
    dispatched: Arc<Series>,
    waiting: [Arc<Series>; 2],
    executing: [Arc<Series>; 2],
    wait_times: Arc<Series>,
    /// For non-watch requests, and for watches.
    execution_times: [Arc<Series>; 2],
}

/// A request that is waiting in a queue. If this is dropped before the request is dispatched, it counts as rejected.
pub(crate) struct Waiting<'a> {
    flows: &'a Flows,
    series: &'a FlowSeries,
    seats: i64,
    begun: Instant,
    /// Why it is rejected. Empty once it is dispatched.
    pub(crate) reason: &'static str,
}

/// A request that holds seats, until this is dropped.
pub(crate) struct Executing<'a> {
    series: &'a FlowSeries,
    seats: i64,
    begun: Instant,
    is_watch: bool,
}

impl Flows {
    pub(super) fn new() -> Flows {
        let gauge = |name, help| Family::new(name, Gauge, OF_FLOW, help);
        Flows {
            dispatched: Family::new(
                "apiserver_flowcontrol_dispatched_requests_total",
                Counter,
                OF_FLOW,
                "Requests that got their seats.",
            ),
            rejected: Family::new(
                "apiserver_flowcontrol_rejected_requests_total",
                Counter,
                &["flow_schema", "priority_level", "reason"],
                "Requests that got no seat.",
            ),
            waiting: [
                gauge("apiserver_flowcontrol_current_inqueue_requests", "Requests that wait for seats."),
                gauge("apiserver_flowcontrol_current_inqueue_seats", "Seats that requests wait for."),
            ],
            executing: [
                gauge("apiserver_flowcontrol_current_executing_requests", "Requests that hold seats."),
                gauge("apiserver_flowcontrol_current_executing_seats", "Seats that requests hold."),
            ],
            wait_times: Family::new(
                "apiserver_flowcontrol_request_wait_duration_seconds",
                Histogram(TIMES),
                &["execute", "flow_schema", "priority_level"],
                "Time spent waiting for seats.",
            ),
            execution_times: Family::new(
                "apiserver_flowcontrol_request_execution_seconds",
                Histogram(TIMES),
                &["flow_schema", "priority_level", "type"],
                "How long seats were held.",
            ),
            limits: Mutex::default(),
        }
    }

    pub(crate) fn of(&self, schema: &str, level: &str) -> FlowSeries {
        let own = |family: &Family| family.with(&[schema, level]);
        FlowSeries {
            labels: [schema, level].map(str::to_owned),
            dispatched: own(&self.dispatched),
            waiting: self.waiting.each_ref().map(own),
            executing: self.executing.each_ref().map(own),
            wait_times: self.wait_times.with(&["true", schema, level]),
            execution_times: ["regular", "watch"]
                .map(|kind| self.execution_times.with(&[schema, level, kind])),
        }
    }

    /// The nominal, the lower and the upper limit of each level.
    pub(crate) fn set_limits<'a>(&self, levels: impl Iterator<Item = (&'a str, [u32; 3])>) {
        *self.limits.lock().unwrap_or_else(PoisonError::into_inner) =
            levels.map(|(name, limits)| (name.to_owned(), limits)).collect();
    }

    pub(super) fn write(&self, page: &mut String) {
        let others = [&self.dispatched, &self.rejected, &self.wait_times, &self.execution_times];
        others.into_iter().chain(&self.waiting).chain(&self.executing).for_each(|family| family.write(page));
        let levels = self.limits.lock().unwrap_or_else(PoisonError::into_inner);
        for (index, (name, help)) in LIMITS.into_iter().enumerate() {
            let family = Family::new(name, Gauge, &OF_FLOW[1..], help);
            levels.iter().for_each(|(level, limits)| family.with(&[level]).add(limits[index].into()));
            family.write(page);
        }
    }
}

fn add([requests, seats]: &[Arc<Series>; 2], amount: i64) {
    requests.add(amount.signum());
    seats.add(amount);
}

impl FlowSeries {
    pub(crate) fn wait<'a>(&'a self, flows: &'a Flows, seats: u32, begun: Instant) -> Waiting<'a> {
        add(&self.waiting, seats.into());
        Waiting { flows, series: self, seats: seats.into(), begun, reason: "cancelled" }
    }
}

impl<'a> Waiting<'a> {
    pub(crate) fn execute(mut self, is_watch: bool) -> Executing<'a> {
        let (series, now) = (self.series, Instant::now());
        self.reason = "";
        series.wait_times.observe((now - self.begun).as_secs_f64());
        series.dispatched.add(1);
        add(&series.executing, self.seats);
        Executing { series, seats: self.seats, begun: now, is_watch }
    }
}

impl Drop for Waiting<'_> {
    fn drop(&mut self) {
        add(&self.series.waiting, -self.seats);
        if !self.reason.is_empty() {
            let [schema, level] = &self.series.labels;
            self.flows.rejected.with(&[schema, level, self.reason]).add(1);
            self.flows.wait_times.with(&["false", schema, level]).observe(self.begun.elapsed().as_secs_f64());
        }
    }
}

impl Drop for Executing<'_> {
    fn drop(&mut self) {
        add(&self.series.executing, -self.seats);
        self.series.execution_times[usize::from(self.is_watch)].observe(self.begun.elapsed().as_secs_f64());
    }
}
