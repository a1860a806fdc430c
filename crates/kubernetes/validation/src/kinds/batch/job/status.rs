//! The status of a job. Third-party controllers may write it, so its transitions are validated.

use std::collections::BTreeSet;

use kube_model::api::batch_v1::{Job, JobMut, JobStatus};

use super::{indexes::Indexes, spec::is_indexed};
use crate::{
    kinds::core::{internal, workload},
    prelude::*,
};

const COMPLETE: &str = "Complete";
const FAILED: &str = "Failed";
const WILL_COMPLETE: &str = "SuccessCriteriaMet";
const WILL_FAIL: &str = "FailureTarget";
/// A condition, and the one that must come before it.
const ANNOUNCED: [(&str, &str); 2] = [(FAILED, WILL_FAIL), (COMPLETE, WILL_COMPLETE)];
/// Conditions that exclude each other.
const EXCLUSIVE: [(&str, &str); 4] =
    [(COMPLETE, FAILED), (COMPLETE, WILL_FAIL), (WILL_COMPLETE, FAILED), (WILL_COMPLETE, WILL_FAIL)];

/// Whether a condition is true.
pub(super) fn has(status: JobStatus<'_>, condition: &str) -> bool {
    is(status, condition, "True")
}

fn is(status: JobStatus<'_>, condition: &str, value: &str) -> bool {
    status.conditions().iter().any(|own| own.r#type() == condition && own.status() == value)
}

pub(crate) struct Status;

impl Subresource for Status {
    type Object<'a> = Job<'a>;
    type Mut<'a> = JobMut<'a>;
    const RESETS: &'static [&'static str] = &["spec"];

    fn validate(job: Job<'_>, old: Job<'_>, _: &Context<'_>, e: &mut Errors) {
        counts(job, old.status(), e);
        conditions(job, old.status(), e);
        times(job, old.status(), e);
        indexes(job, e);
    }
}

fn is_finished(status: JobStatus<'_>) -> bool {
    has(status, COMPLETE) || has(status, FAILED)
}

fn counts(job: Job<'_>, old: JobStatus<'_>, e: &mut Errors) {
    let spec = job.spec();
    let status = job.status();
    let active = status.active();
    let ready = status.ready();
    let uncounted = status.uncounted_terminated_pods();
    workload::not_negative(&[active, status.succeeded(), status.failed(), ready, status.terminating()], e);
    let mut pods = BTreeSet::new();
    for uid in uncounted.succeeded().iter().chain(uncounted.failed()) {
        if e.check(uid).that(!uid.is_empty(), "must not be empty").ok() && !pods.insert(uid.get()) {
            e.duplicate(uid);
        }
    }
    if is_finished(status) {
        for count in [active, status.terminating()].into_iter().filter(|count| count.get() > 0) {
            e.invalid(count, format!("{}>0 is invalid for finished job", count.field_name()));
        }
        if uncounted.members().next().is_some() {
            internal::invalid(e, uncounted, "must be empty for finished job");
        }
    }
    e.check(ready).that(ready.get() <= active.get(), "cannot set more ready pods than active");
    e.check(status.failed())
        .that(status.failed().get() >= old.failed().get(), "cannot decrease the failed counter");
    // When an elastic job is scaled down, the removed indexes no longer count, so `succeeded` may decrease.
    let is_elastic = is_indexed(spec) && spec.completions().same(spec.parallelism());
    e.check(status.succeeded()).that(
        is_elastic || status.succeeded().get() >= old.succeeded().get(),
        "cannot decrease the succeeded counter",
    );
}

fn conditions(job: Job<'_>, old: JobStatus<'_>, e: &mut Errors) {
    let status = job.status();
    let mut refuse = |why: &str| internal::invalid_unshown(e, status.conditions(), why);
    for (end, first) in ANNOUNCED.into_iter().filter(|(end, first)| has(status, end) && !has(status, first)) {
        refuse(&format!("cannot set {end}=True condition without the {first}=true condition"));
    }
    for (one, other) in EXCLUSIVE.into_iter().filter(|(one, other)| has(status, one) && has(status, other)) {
        refuse(&format!("cannot set {one}=True and {other}=true conditions"));
    }
    if job.spec().success_policy().is_set() && has(status, COMPLETE) && !has(status, WILL_COMPLETE) {
        refuse("cannot set Complete=True for Job with SuccessPolicy unless SuccessCriteriaMet=True");
    }
    for lost in [FAILED, COMPLETE, WILL_FAIL, WILL_COMPLETE]
        .into_iter()
        .filter(|lost| has(old, lost) && !has(status, lost))
    {
        let terminal = if lost == WILL_COMPLETE { "" } else { "terminal " };
        refuse(&format!("cannot disable the {terminal}{lost}=True condition"));
    }
}

fn times(job: Job<'_>, old: JobStatus<'_>, e: &mut Errors) {
    let spec = job.spec();
    let status = job.status();
    let start = status.start_time();
    let end = status.completion_time();
    if has(status, COMPLETE) {
        e.check(end).required_because("completionTime is required for Complete jobs");
    } else {
        e.check(end).that(false, "cannot set completionTime when there is no Complete=True condition");
    }
    e.check(end).that(start.opt() <= end.opt(), "must be equal to or after `startTime`");
    if end.is_set() && old.completion_time().is_set() {
        e.check(end).immutable(old.completion_time());
    }
    let never_starts = spec.suspend().get() && spec.completions().opt() == Some(0);
    if is_finished(status) && !never_starts {
        e.check(start).required_because("startTime is required for finished job");
    }
    let is_resumed = has(old, "Suspended") && is(status, "Suspended", "False");
    if old.start_time().is_set() && !start.same(old.start_time()) && !spec.suspend().get() && !is_resumed {
        e.invalid(start, "field is immutable for unsuspended job once set");
    }
}

fn indexes(job: Job<'_>, e: &mut Errors) {
    let spec = job.spec();
    let completed = job.status().completed_indexes();
    let failed = job.status().failed_indexes();
    if let Some(completions) = spec.completions().opt() {
        let of_completed = Indexes::read(completed, completions, e);
        if spec.backoff_limit_per_index().is_set()
            && let Some(index) = Indexes::read(failed, completions, e).first_common(&of_completed)
        {
            e.invalid(failed, format!("failedIndexes and completedIndexes overlap at index: {index}"));
        }
    }
    e.check(completed)
        .optional()
        .that(is_indexed(spec), "cannot set non-empty completedIndexes when non-indexed completion mode");
    e.check(failed).that(
        spec.backoff_limit_per_index().is_set(),
        "cannot set non-null failedIndexes when backoffLimitPerIndex is null",
    );
}
