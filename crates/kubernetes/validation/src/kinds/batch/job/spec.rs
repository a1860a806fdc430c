//! The spec of a job, or of the jobs that a cron job makes.

use kube_model::api::{
    batch_v1::{JobSpec, JobSpecMut},
    meta_v1::ObjectMeta,
};

use super::policies;
use crate::{
    kinds::core::{internal, pod_template, workload},
    prelude::*,
};

/// The status lists the indexes in a string, so their number has to be limited.
const INDEXES_MAX: i64 = 100_000;
/// Maximum number of running indexes, and of failed indexes, if there are more than `INDEXES_MAX`
/// completions.
const INDEXES_OF_LARGE_JOB_MAX: i64 = 10_000;
const MANAGER_BYTES_MAX: usize = 63;
const NOT_INDEXED: &str = "requires indexed completion mode";

pub(super) fn is_indexed(spec: JobSpec<'_>) -> bool {
    spec.completion_mode() == "Indexed"
}

pub(crate) fn prepare(mut spec: JobSpecMut<'_>, old: Option<JobSpec<'_>>) {
    spec.scheduling().clear();
    pod_template::prepare(spec.template(), old.map(|old| old.template()));
}

pub(crate) fn validate(spec: JobSpec<'_>, cx: &Context<'_>, e: &mut Errors) {
    let per_index = spec.backoff_limit_per_index();
    let failed_max = spec.max_failed_indexes();
    workload::not_negative(&[spec.parallelism(), spec.completions(), spec.active_deadline_seconds()], e);
    workload::not_negative(
        &[spec.backoff_limit(), spec.ttl_seconds_after_finished(), per_index, failed_max],
        e,
    );
    if failed_max.is_set() {
        e.check(per_index).required_because("when maxFailedIndexes is specified");
    }
    if let Some(manager) = spec.managed_by().given() {
        e.domain_prefixed_path(manager);
        e.check(manager).max_bytes(MANAGER_BYTES_MAX);
    }
    let is_known = e.check(spec.completion_mode()).one_of(&["NonIndexed", "Indexed"]).ok();
    if is_indexed(spec) {
        indexed(spec, e);
    } else if is_known {
        e.check(per_index).that(false, NOT_INDEXED);
        e.check(failed_max).that(false, NOT_INDEXED);
    }
    policies::failure(spec, e);
    match spec.success_policy().given() {
        Some(policy) if is_indexed(spec) => policies::success(policy, spec.completions(), e),
        Some(policy) => internal::invalid(e, policy, NOT_INDEXED),
        None => {}
    }
    let has_failure_policy = spec.pod_failure_policy().is_set();
    let replacements: &[&str] =
        if has_failure_policy { &["Failed"] } else { &["Failed", "TerminatingOrFailed"] };
    e.check(spec.pod_replacement_policy()).one_of(replacements);
    pod_template::validate(spec.template(), cx, e);
    let restart = spec.template().spec().restart_policy();
    if restart == "Always" {
        // `Always` is the default for pods, so the field was probably omitted.
        e.required(restart, r#"valid values: "OnFailure", "Never""#);
    } else if e.check(restart).one_of(&["OnFailure", "Never"]).ok() && has_failure_policy {
        e.check(restart)
            .that(restart == "Never", r#"only "Never" is supported when podFailurePolicy is specified"#);
    }
}

fn indexed(spec: JobSpec<'_>, e: &mut Errors) {
    let completions = spec.completions();
    let parallelism = spec.parallelism();
    let failed_max = spec.max_failed_indexes();
    let at_most = |number: Int<'_>, max: i64, when: &str, e: &mut Errors| {
        if number.get() > max {
            e.invalid(number, format!("must be less than or equal to {max}{when}"));
        }
    };
    e.check(completions).required_because("when completion mode is Indexed");
    at_most(parallelism, INDEXES_MAX, " when completion mode is Indexed", e);
    e.check(failed_max).that(
        completions.opt().is_none_or(|all| failed_max.get() <= all),
        "must be less than or equal to completions",
    );
    at_most(failed_max, INDEXES_MAX, "", e);
    if completions.get() > INDEXES_MAX && spec.backoff_limit_per_index().is_set() {
        e.check(failed_max)
            .required_because(format!("must be specified when completions is above {INDEXES_MAX}"));
        let when = format!(" when completions are above {INDEXES_MAX} and used with backoff limit per index");
        at_most(parallelism, INDEXES_OF_LARGE_JOB_MAX, &when, e);
        at_most(failed_max, INDEXES_OF_LARGE_JOB_MAX, &when, e);
    }
}

/// `metadata` belongs to the job or the cron job.
pub(crate) fn warn(
    metadata: ObjectMeta<'_>,
    old: Option<ObjectMeta<'_>>,
    spec: JobSpec<'_>,
    w: &mut Warnings,
) {
    let is_large =
        spec.completions().get() > INDEXES_MAX && spec.parallelism().get() > INDEXES_OF_LARGE_JOB_MAX;
    if is_indexed(spec) && is_large && workload::is_new_generation(metadata, old) {
        w.at(spec, "In Indexed Jobs with a number of completions higher than 10^5 and a parallelism higher than 10^4, Kubernetes might not be able to track completedIndexes when a big number of indexes fail");
    }
    workload::warn(metadata, old, spec.template(), w);
}
