//! Jobs.

mod indexes;
mod policies;
pub(super) mod spec;
pub(super) mod status;

use kube_json::json;
use kube_model::api::{
    batch_v1::{Job, JobMut, JobSpec},
    core_v1::{Container, ContainerMut, PodSpec, PodSpecMut},
};

use crate::{
    kinds::core::{internal, pod::update::restore_node_affinity, pod_template, workload},
    prelude::*,
};

const UID_LABEL: &str = "batch.kubernetes.io/controller-uid";
const ORPHANS_PODS: &str = "child pods are preserved by default when jobs are deleted; set propagationPolicy=Background to remove them or set propagationPolicy=Orphan to suppress this warning";

pub(super) struct Jobs;

impl Strategy for Jobs {
    type Object<'a> = Job<'a>;
    type Mut<'a> = JobMut<'a>;
    const RULES: Rules = workload::RULES.orphans().deletion_warning(ORPHANS_PODS).loose_prefix();

    /// The job template of a cron job does not get these defaults.
    fn defaults(mut job: JobMut<'_>) {
        let mut spec = job.spec();
        if !spec.parallelism().is_set() {
            spec.parallelism().set(1);
            spec.completions().set_default(1);
        }
        let retries = if spec.backoff_limit_per_index().is_set() { i32::MAX } else { 6 };
        spec.backoff_limit().set_default(retries.into());
        let replaced = if spec.pod_failure_policy().is_set() { "Failed" } else { "TerminatingOrFailed" };
        spec.pod_replacement_policy().set_default(replaced);
        spec.completion_mode().set_default("NonIndexed");
        spec.suspend().set_default(false);
        spec.manual_selector().set_default(false);
        pod_template::defaults(spec.template());
        // In Kubernetes, a job without labels shares its template's labels, including the generated labels.
        if !job.metadata().labels().is_set() {
            let labels = job.spec().template().metadata().labels().json().clone();
            job.metadata().labels().set_json(labels);
        }
    }

    fn prepare_create(mut job: JobMut<'_>, _: &Context<'_>) {
        spec::prepare(job.spec(), None);
        let read = job.read();
        if read.spec().manual_selector().get() {
            return;
        }
        let shares_labels = read.metadata().labels().same(read.spec().template().metadata().labels());
        let labels = generated_labels(read).map(|(key, value)| (key, value.to_owned()));
        for (key, value) in labels {
            if !job.read().spec().template().metadata().labels().contains(key) {
                job.spec().template().metadata().labels().insert(key, &value);
                if shares_labels {
                    job.metadata().labels().insert(key, &value);
                }
            }
            if key == UID_LABEL && !job.read().spec().selector().match_labels().contains(key) {
                job.spec().selector().match_labels().insert(key, &value);
            }
        }
    }

    fn prepare_update(mut job: JobMut<'_>, old: Job<'_>, _: &Context<'_>) {
        spec::prepare(job.spec(), Some(old.spec()));
    }

    fn validate_create(job: Job<'_>, cx: &Context<'_>, e: &mut Errors) {
        let spec = job.spec();
        let name = job.metadata().name();
        if !spec.manual_selector().get() {
            generated_selector(job, e);
        }
        with_selector(spec, cx, e);
        if spec::is_indexed(spec) && spec.completions().get() > 0 {
            let host = format!("{name}-{}", spec.completions().get() - 1);
            if !Format::DnsLabel.fits(&host) {
                e.invalid(name, format!("will not able to create pod with invalid DNS label: {host}"));
            }
        }
    }

    fn validate_update(job: Job<'_>, old: Job<'_>, cx: &Context<'_>, e: &mut Errors) {
        let spec = job.spec();
        let before = old.spec();
        with_selector(spec, cx, e);
        if !release::binary_is_at_least(37) && !spec.manual_selector().get() {
            // A job from before 1.27 lacks two of the labels.
            let had = |(key, value): &(&str, &str)| before.template().metadata().labels().get(key) == *value;
            let labels = spec.template().metadata().labels();
            for (key, value) in generated_labels(job).into_iter().filter(had) {
                if labels.get(key) != value {
                    e.invalid_value(labels.get(key), labels, format!("must be '{value}'"));
                }
            }
        }
        let completions = spec.completions();
        if !spec::is_indexed(spec) {
            e.check(completions).immutable(before.completions());
        } else if !completions.same(before.completions()) {
            e.check(completions).that(
                completions.same(spec.parallelism()),
                "can only be modified in tandem with spec.parallelism",
            );
        }
        internal::immutable(e, spec.selector(), before.selector());
        if is_at_rest(old) {
            rescheduled(spec.template().spec(), before.template().spec(), e);
        } else {
            internal::immutable(e, spec.template(), before.template());
        }
        internal::immutable(e, spec.completion_mode(), before.completion_mode());
        internal::immutable(e, spec.pod_failure_policy(), before.pod_failure_policy());
        internal::immutable(e, spec.backoff_limit_per_index(), before.backoff_limit_per_index());
        internal::immutable(e, spec.managed_by(), before.managed_by());
        internal::immutable(e, spec.success_policy(), before.success_policy());
    }

    fn warnings(job: Job<'_>, old: Option<Job<'_>>, _: &Context<'_>, w: &mut Warnings) {
        spec::warn(job.metadata(), old.map(|old| old.metadata()), job.spec(), w);
    }
}

/// The labels that tie pods to their job, with and without the prefix.
fn generated_labels<'a>(job: Job<'a>) -> [(&'static str, &'a str); 4] {
    let uid = job.metadata().uid().get();
    let name = job.metadata().name().get();
    [("controller-uid", uid), ("job-name", name), (UID_LABEL, uid), ("batch.kubernetes.io/job-name", name)]
}

/// Without `manualSelector`, the selector may not ask for more than the generated labels.
fn generated_selector(job: Job<'_>, e: &mut Errors) {
    let selector = job.spec().selector();
    let labels = job.spec().template().metadata().labels();
    let mut generated = json!({});
    for (key, value) in generated_labels(job) {
        if labels.get(key) != value {
            e.invalid_value(labels.get(key), labels, format!("must be '{value}'"));
        }
        generated[key] = value.into();
    }
    if workload::selector(selector, &mut Errors::default())
        && !selector::selects(selector, Map::of(&generated))
    {
        internal::invalid(e, selector, "`selector` not auto-generated");
    }
}

fn with_selector(spec: JobSpec<'_>, cx: &Context<'_>, e: &mut Errors) {
    spec::validate(spec, cx, e);
    e.check(spec.selector()).required();
    if workload::selector(spec.selector(), e) {
        workload::selects_template(spec.selector(), spec.template(), e);
    }
}

/// Whether a job is suspended and has no running pods.
fn is_at_rest(job: Job<'_>) -> bool {
    let status = job.status();
    let was_suspended =
        status::has(status, "Suspended") && release::is_on("MutableSchedulingDirectivesForSuspendedJobs");
    job.spec().suspend().get()
        && status.active().get() == 0
        && (!status.start_time().is_set() || was_suspended)
}

/// A suspended job without running pods can be given different nodes and resources.
fn rescheduled(spec: PodSpec<'_>, old: PodSpec<'_>, e: &mut Errors) {
    fn restore(mut container: ContainerMut<'_>, old: Container<'_>) {
        container.resources().copy_from(old.resources());
    }
    let mut tree = spec.json().clone();
    let mut rest = PodSpecMut::of(&mut tree);
    restore_node_affinity(rest.reborrow(), old);
    if !old.affinity().is_set() && rest.read().affinity().members().next().is_none() {
        rest.affinity().clear();
    }
    rest.node_selector().copy_from(old.node_selector());
    rest.tolerations().copy_from(old.tolerations());
    rest.scheduling_gates().copy_from(old.scheduling_gates());
    if release::is_on("MutablePodResourcesForSuspendedJobs") {
        rest.containers().into_iter().zip(old.containers()).for_each(|(now, old)| restore(now, old));
        rest.init_containers()
            .into_iter()
            .zip(old.init_containers())
            .for_each(|(now, old)| restore(now, old));
    }
    if !rest.read().same(old) {
        internal::invalid(e, spec, "field is immutable");
    }
}
