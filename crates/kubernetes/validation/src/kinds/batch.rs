//! The kinds of the group `batch`.

use kube_model::served::Batch;

use super::earlier;
use crate::prelude::*;

pub(super) fn strategy(served: Batch) -> Entry {
    match served {
        Batch::CronJob => earlier::object(
            "batch",
            "cronjobs",
            Rules::named(Format::DnsSubdomain).generation(&["spec"]).resets(&["status"]),
        ),
        Batch::CronJobStatus => earlier::part("status", "batch", "cronjobs", &["spec"]),
        Batch::Job => earlier::object(
            "batch",
            "jobs",
            Rules::named(Format::DnsSubdomain).generation(&["spec"]).resets(&["status"]),
        ),
        Batch::JobStatus => earlier::part("status", "batch", "jobs", &["spec"]),
    }
}
