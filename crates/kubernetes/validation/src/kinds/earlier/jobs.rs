//! Jobs, and the cron jobs that create them.

use serde_json::{Value, json};

use super::{
    Kind, fixed, one_of, pods::finish_spec, schedule::problem, strategies::not_negative,
    workloads::check_template,
};
use kube_model::{
    object::{at, set, text},
    status::Cause,
};

/// Labels by which a job finds its pods.
const JOB_LABELS: [&str; 2] = ["batch.kubernetes.io/controller-uid", "controller-uid"];
const JOB_NAMES: [&str; 2] = ["batch.kubernetes.io/job-name", "job-name"];

pub(super) const JOBS: Kind = Kind {
    prepare: |job, old| {
        finish_spec(&mut job["spec"]["template"]["spec"]);
        if at(job, "spec.podReplacementPolicy").is_none() {
            let policy =
                if at(job, "spec.podFailurePolicy").is_some() { "Failed" } else { "TerminatingOrFailed" };
            set(job, "spec.podReplacementPolicy", policy);
        }
        if old.is_none() && at(job, "spec.manualSelector") != Some(&json!(true)) {
            let (uid, name) = (text(job, "metadata.uid").to_owned(), text(job, "metadata.name").to_owned());
            let mut labels = at(job, "spec.template.metadata.labels").cloned().unwrap_or_else(|| json!({}));
            JOB_LABELS.iter().for_each(|label| labels[*label] = uid.as_str().into());
            JOB_NAMES.iter().for_each(|label| labels[*label] = name.as_str().into());
            set(job, "spec.template.metadata.labels", labels);
            set(job, "spec.selector", json!({"matchLabels": {JOB_LABELS[0]: uid}}));
        }
        if at(job, "metadata.labels").is_none()
            && let Some(labels) = at(job, "spec.template.metadata.labels").cloned()
        {
            set(job, "metadata.labels", labels);
        }
    },
    check: |job, old, causes| {
        check_job(job, "spec", causes);
        for part in ["selector", "completionMode", "podFailurePolicy", "backoffLimitPerIndex"] {
            fixed(job, old, &format!("spec.{part}"), causes);
        }
        let Some(old) = old else { return };
        let is_indexed = text(job, "spec.completionMode") == "Indexed";
        if !is_indexed {
            fixed(job, Some(old), "spec.completions", causes);
        } else if at(job, "spec.completions") != at(old, "spec.completions")
            && at(job, "spec.completions") != at(job, "spec.parallelism")
        {
            let why = "can only be modified in tandem with spec.parallelism";
            causes.push(Cause::invalid("spec.completions", &job["spec"]["completions"], why));
        }
        // A suspended job can still be changed: queues do this before they start it.
        if at(old, "spec.suspend") != Some(&json!(true)) {
            fixed(job, Some(old), "spec.template", causes);
        }
    },
    ..Kind::PLAIN
};

pub(super) const CRON_JOBS: Kind = Kind {
    prepare: |job, _| finish_spec(&mut job["spec"]["jobTemplate"]["spec"]["template"]["spec"]),
    check: |job, old, causes| {
        match text(job, "spec.schedule") {
            "" => causes.push(Cause::required("spec.schedule", "")),
            schedule => check_schedule(schedule, old, causes),
        }
        let spec = &job["spec"];
        not_negative(spec, "spec", &["startingDeadlineSeconds"], causes);
        one_of(spec, "concurrencyPolicy", "spec", &["Allow", "Forbid", "Replace"], causes);
        check_job(job, "spec.jobTemplate.spec", causes);
        not_negative(spec, "spec", &["successfulJobsHistoryLimit", "failedJobsHistoryLimit"], causes);
        let name = text(job, "metadata.name");
        if old.is_none() && name.len() > CRON_NAME_MAX {
            let why = format!("must be no more than {CRON_NAME_MAX} characters");
            causes.push(Cause::invalid("metadata.name", &name.into(), &why));
        }
    },
    ..Kind::PLAIN
};

/// Longest name of a cron job. The names of its jobs consist of this name and the time.
const CRON_NAME_MAX: usize = 52;

fn check_schedule(schedule: &str, old: Option<&Value>, causes: &mut Vec<Cause>) {
    const ZONE: &str = "TZ";
    // An unchanged schedule is accepted, even if it contains a time zone: earlier versions allowed this.
    if old.is_some_and(|old| text(old, "spec.schedule") == schedule) {
        return;
    }
    let why = match schedule.contains(ZONE) {
        true => Some("cannot use TZ or CRON_TZ in schedule, use timeZone field instead".to_owned()),
        false => problem(schedule),
    };
    causes.extend(why.map(|why| Cause::invalid("spec.schedule", &schedule.into(), &why)));
}

/// Checks the specification of a job at this path.
fn check_job(object: &Value, path: &str, causes: &mut Vec<Cause>) {
    let spec = at(object, path).unwrap_or(&Value::Null);
    not_negative(spec, path, &COUNTS, causes);
    one_of(spec, "completionMode", path, &["NonIndexed", "Indexed"], causes);
    if text(spec, "completionMode") == "Indexed" && at(spec, "completions").is_none() {
        causes.push(Cause::required(format!("{path}.completions"), "when completion mode is Indexed"));
    }
    check_template(object, &format!("{path}.template"), causes);
    let policy = text(spec, "template.spec.restartPolicy");
    let policy_path = format!("{path}.template.spec.restartPolicy");
    match policy {
        "OnFailure" | "Never" => {}
        "" | "Always" => {
            causes.push(Cause::required(policy_path, "valid values: \"OnFailure\", \"Never\""));
        }
        _ => causes.push(Cause::unsupported(policy_path, &policy.into(), &["OnFailure", "Never"])),
    }
}

/// Fields of a job that must not be negative.
const COUNTS: [&str; 5] =
    ["parallelism", "completions", "activeDeadlineSeconds", "backoffLimit", "ttlSecondsAfterFinished"];

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn jobs_select_their_own_pods() {
        let mut job = json!({"metadata": {"name": "j", "uid": "u"}, "spec": {"template": {"spec": {}}}});
        (JOBS.prepare)(&mut job, None);
        assert_eq!(
            job["spec"]["selector"],
            json!({"matchLabels": {"batch.kubernetes.io/controller-uid": "u"}})
        );
        assert_eq!(job["spec"]["template"]["metadata"]["labels"]["job-name"], "j");
    }

    #[test]
    fn cron_jobs_are_validated() {
        let job = |schedule: &str, policy: &str| {
            json!({"metadata": {"name": "c"}, "spec": {"schedule": schedule, "jobTemplate": {"spec": {"completions": -1,
                "template": {"spec": {"restartPolicy": policy, "containers": [{"name": "c", "image": "i"}]}}}}}})
        };
        let mut causes = Vec::new();
        (CRON_JOBS.check)(&job("TZ=UTC 0 3 * * *", "Always"), None, &mut causes);
        assert_eq!(
            causes.iter().map(|cause| cause.field.replace("spec.jobTemplate.", "")).collect::<Vec<_>>(),
            ["spec.schedule", "spec.completions", "spec.template.spec.restartPolicy"]
        );
    }
}
