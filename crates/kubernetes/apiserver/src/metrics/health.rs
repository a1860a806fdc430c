//! `/metrics/slis`: the results of the health checks, as of the last request for each page.

use telemetry::{Counter, Declared, Gauge};

#[derive(Debug)]
pub(crate) struct Health {
    last: Declared<Gauge>,
    all: Declared<Counter>,
}

impl Health {
    pub(super) fn new() -> Health {
        Health {
            last: Declared::gauge(
                "kubernetes_healthcheck",
                &["name", "type"],
                "1 if the check has last passed.",
            ),
            all: Declared::counter(
                "kubernetes_healthchecks_total",
                &["name", "status", "type"],
                "Results of checks.",
            ),
        }
    }

    /// Returns `has_passed`.
    pub(crate) fn record(&self, check: &str, page: &str, has_passed: bool) -> bool {
        self.last.with(&[check, page]).set(i64::from(has_passed));
        self.all.with(&[check, if has_passed { "success" } else { "error" }, page]).inc();
        has_passed
    }

    pub(crate) fn page(&self) -> String {
        let mut page = String::new();
        self.last.write(&mut page);
        self.all.write(&mut page);
        page.extend(
            telemetry::page()
                .split_inclusive('\n')
                .filter(|line| line.contains("process_start_time_seconds")),
        );
        page
    }
}
