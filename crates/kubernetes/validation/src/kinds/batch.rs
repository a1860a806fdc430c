//! The kinds of the group `batch`.

mod cron_job;
mod job;
mod schedule;

use kube_model::served::Batch;

use crate::prelude::*;

pub(super) fn strategy(served: Batch) -> Entry {
    match served {
        Batch::CronJob => object::<cron_job::CronJobs>(),
        Batch::CronJobStatus => subresource::<cron_job::Status>(),
        Batch::Job => object::<job::Jobs>(),
        Batch::JobStatus => subresource::<job::status::Status>(),
    }
}
