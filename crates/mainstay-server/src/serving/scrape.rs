//! The metrics page, `/metrics`.

mod quotas;

use std::sync::{Arc, OnceLock};

use rpc::{Extent, Metrics, MetricsPage};
use telemetry::metrics;

use crate::findings::Findings;

/// The content type of Prometheus' text format.
const CONTENT_TYPE: &str = "text/plain; version=0.0.4; charset=utf-8";

/// Creates the metrics page.
pub(crate) struct Scraper {
    /// The counters of the server, after it was started.
    server: Arc<OnceLock<Arc<Metrics>>>,
    findings: Arc<Findings>,
    /// `--metrics=extensive`.
    extensive: bool,
}

impl Scraper {
    pub(crate) fn new(
        server: Arc<OnceLock<Arc<Metrics>>>,
        findings: Arc<Findings>,
        extensive: bool,
    ) -> Scraper {
        for code in ["200", "500", "503"] {
            metrics().promhttp_metric_handler_requests_total.with(&[code]);
        }
        Scraper { server, findings, extensive }
    }

    /// The current page.
    pub(crate) fn page(&self, extent: Extent) -> MetricsPage {
        if let Some(server) = self.server.get() {
            server.publish(&metrics(), self.extensive);
        }
        // The page counts the current scrape as in flight. The scrape is added to the total only afterwards.
        let in_flight = &metrics().promhttp_metric_handler_requests_in_flight;
        in_flight.add(1);
        let body = telemetry::page()
            + &self.findings.series()
            + &quotas::series(&self.findings.summary.quotas(), extent);
        in_flight.add(-1);
        metrics().promhttp_metric_handler_requests_total.with(&["200"]).inc();
        MetricsPage { content_type: CONTENT_TYPE, body }
    }
}
