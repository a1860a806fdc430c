//! The metrics of the admission chain.

use std::{collections::BTreeSet, time::Duration};

use kube_access::{Cluster, Step, StepKind};
use kube_model::object::{list, text};
use telemetry::{Counter, Declared, Histogram, OTHER};

/// Users name their webhooks.
const OPEN: &[&str] = &["name"];
/// Webhooks choose their codes. As in Kubernetes, higher ones share a series.
const CODE_MAX: u16 = 600;
const STEP_TIMES: &[f64] = &[0.005, 0.025, 0.1, 0.5, 1.0, 2.5];
const WEBHOOK_TIMES: &[f64] = &[0.005, 0.025, 0.1, 0.5, 1.0, 2.5, 10.0, 25.0];

#[derive(Debug)]
pub(crate) struct Admission {
    phases: Declared<Histogram>,
    plugins: Declared<Histogram>,
    webhook_times: Declared<Histogram>,
    webhook_calls: Declared<Counter>,
    rejections: Declared<Counter>,
    ignored_failures: Declared<Counter>,
}

impl Admission {
    pub(super) fn new() -> Admission {
        const LABELS: &[&str] = &["code", "name", "operation", "rejected", "type"];
        Admission {
            phases: Declared::histogram(
                "apiserver_admission_step_admission_duration_seconds",
                STEP_TIMES,
                &LABELS[2..],
                "Duration of each admission phase.",
            ),
            plugins: Declared::histogram(
                "apiserver_admission_controller_admission_duration_seconds",
                STEP_TIMES,
                &LABELS[1..],
                "Duration of admission plugins.",
            ),
            webhook_times: Declared::histogram(
                "apiserver_admission_webhook_admission_duration_seconds",
                WEBHOOK_TIMES,
                &LABELS[1..],
                "Duration of webhook calls.",
            ),
            webhook_calls: Declared::counter(
                "apiserver_admission_webhook_request_total",
                LABELS,
                "Calls of webhooks.",
            ),
            rejections: Declared::counter(
                "apiserver_admission_webhook_rejection_count",
                &["error_type", "name", "operation", "rejection_code", "type"],
                "Requests that were refused by a webhook, or because it failed.",
            ),
            ignored_failures: Declared::counter(
                "apiserver_admission_webhook_fail_open_count",
                &["name", "type"],
                "Requests that were admitted although a webhook failed.",
            ),
        }
    }

    pub(crate) fn observe(&self, step: Step<'_>, time: Duration) {
        let operation = step.operation;
        let seconds = time.as_secs_f64();
        let rejected = if step.rejected { "true" } else { "false" };
        let phase = if step.mutating { "admit" } else { "validate" };
        match step.kind {
            StepKind::Phase => self.phases.with(&[operation, rejected, phase]).observe(seconds),
            StepKind::Plugin(name) => self.plugins.with(&[name, operation, rejected, phase]).observe(seconds),
            StepKind::Webhook { name, code, failure } => {
                let phase = if step.mutating { "admit" } else { "validating" };
                self.webhook_times.with_open(&[name, operation, rejected, phase], OPEN).observe(seconds);
                self.webhook_calls
                    .with_open(&[&code.to_string(), name, operation, rejected, phase], OPEN)
                    .inc();
                if step.rejected {
                    let error = if failure.is_some() { "calling_webhook_error" } else { "no_error" };
                    let code = code.min(CODE_MAX).to_string();
                    self.rejections.with_open(&[error, name, operation, &code, phase], OPEN).inc();
                } else if failure.is_some() {
                    self.ignored_failures.with_open(&[name, phase], OPEN).inc();
                }
            }
        }
    }

    /// Removes the series of webhooks that no configuration has any more. `others` are those that are not stored.
    pub(crate) fn forget_deleted(&self, cluster: &dyn Cluster, others: impl Iterator<Item = String>) {
        let catalog = cluster.catalog();
        let mut names = BTreeSet::from_iter(others.chain([OTHER.to_owned()]));
        for plural in ["mutatingwebhookconfigurations", "validatingwebhookconfigurations"] {
            let Some(resource) = catalog.resource("admissionregistration.k8s.io", "v1", plural) else {
                return;
            };
            for configuration in cluster.cached_list(resource, "", usize::MAX) {
                // An unreadable configuration may have any webhook.
                let Ok(configuration) = configuration else { return };
                names.extend(
                    list(&configuration, "webhooks").iter().map(|hook| text(hook, "name").to_owned()),
                );
            }
        }
        self.webhook_times.retain(["name"], |[name]| names.contains(name));
        self.counters().iter().for_each(|metric| metric.retain(["name"], |[name]| names.contains(name)));
    }

    fn counters(&self) -> [&Declared<Counter>; 3] {
        [&self.webhook_calls, &self.rejections, &self.ignored_failures]
    }

    pub(super) fn write(&self, page: &mut String) {
        [&self.phases, &self.plugins, &self.webhook_times].iter().for_each(|metric| metric.write(page));
        self.counters().iter().for_each(|metric| metric.write(page));
    }
}
