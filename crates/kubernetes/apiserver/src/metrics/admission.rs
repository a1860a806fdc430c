//! The metrics of the admission chain.

use std::time::Duration;

use kube_access::{Step, StepKind};

use super::family::{
    Family,
    Kind::{Counter, Histogram},
};

const STEP_TIMES: &[f64] = &[0.005, 0.025, 0.1, 0.5, 1.0, 2.5];
const WEBHOOK_TIMES: &[f64] = &[0.005, 0.025, 0.1, 0.5, 1.0, 2.5, 10.0, 25.0];

#[derive(Debug)]
pub(crate) struct Admission {
    phases: Family,
    plugins: Family,
    webhook_times: Family,
    webhook_calls: Family,
}

impl Admission {
    pub(super) fn new() -> Admission {
        const LABELS: &[&str] = &["code", "name", "operation", "rejected", "type"];
        let new = Family::new;
        Admission {
            phases: new(
                "apiserver_admission_step_admission_duration_seconds",
                Histogram(STEP_TIMES),
                &LABELS[2..],
                "Duration of each admission phase.",
            ),
            plugins: new(
                "apiserver_admission_controller_admission_duration_seconds",
                Histogram(STEP_TIMES),
                &LABELS[1..],
                "Duration of admission plugins.",
            ),
            webhook_times: new(
                "apiserver_admission_webhook_admission_duration_seconds",
                Histogram(WEBHOOK_TIMES),
                &LABELS[1..],
                "Duration of webhook calls.",
            ),
            webhook_calls: new(
                "apiserver_admission_webhook_request_total",
                Counter,
                LABELS,
                "Calls of webhooks.",
            ),
        }
    }

    pub(crate) fn observe(&self, step: Step<'_>, time: Duration) {
        let (operation, seconds) = (step.operation, time.as_secs_f64());
        let rejected = if step.rejected { "true" } else { "false" };
        let phase = if step.mutating { "admit" } else { "validate" };
        match step.kind {
            StepKind::Phase => self.phases.with(&[operation, rejected, phase]).observe(seconds),
            StepKind::Plugin(name) => self.plugins.with(&[name, operation, rejected, phase]).observe(seconds),
            StepKind::Webhook(name, code) => {
                let phase = if step.mutating { "admit" } else { "validating" };
                self.webhook_times.with(&[name, operation, rejected, phase]).observe(seconds);
                self.webhook_calls.with(&[&code.to_string(), name, operation, rejected, phase]).add(1);
            }
        }
    }

    pub(super) fn write(&self, page: &mut String) {
        [&self.phases, &self.plugins, &self.webhook_times, &self.webhook_calls]
            .iter()
            .for_each(|family| family.write(page));
    }
}
