//! The metrics of the admission chain.

use std::{collections::BTreeSet, time::Duration};

use kube_access::{Cluster, Step, StepKind};
use kube_model::object::{list, text};
use telemetry::{Counter, Declared, Histogram, OTHER};

/// Users name their webhooks.
const OPEN: &[&str] = &["name"];
const STEP_TIMES: &[f64] = &[0.005, 0.025, 0.1, 0.5, 1.0, 2.5];
const WEBHOOK_TIMES: &[f64] = &[0.005, 0.025, 0.1, 0.5, 1.0, 2.5, 10.0, 25.0];

#[derive(Debug)]
pub(crate) struct Admission {
    phases: Declared<Histogram>,
    plugins: Declared<Histogram>,
    webhook_times: Declared<Histogram>,
    webhook_calls: Declared<Counter>,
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
            StepKind::Webhook(name, code) => {
                let phase = if step.mutating { "admit" } else { "validating" };
                self.webhook_times.with_open(&[name, operation, rejected, phase], OPEN).observe(seconds);
                self.webhook_calls
                    .with_open(&[&code.to_string(), name, operation, rejected, phase], OPEN)
                    .inc();
            }
        }
    }

    /// Removes the series of webhooks that no configuration has any more.
    pub(super) fn forget_deleted(&self, cluster: &dyn Cluster) {
        let catalog = cluster.catalog();
        let mut names = BTreeSet::from([OTHER.to_owned()]);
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
        self.webhook_calls.retain(["name"], |[name]| names.contains(name));
    }

    pub(super) fn write(&self, page: &mut String) {
        [&self.phases, &self.plugins, &self.webhook_times].iter().for_each(|metric| metric.write(page));
        self.webhook_calls.write(page);
    }
}
