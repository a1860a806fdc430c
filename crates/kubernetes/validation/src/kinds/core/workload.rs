//! The validation that is shared by the kinds that keep pods running.

use kube_model::api::{
    core_v1::PodTemplateSpec,
    meta_v1::{LabelSelector, ObjectMeta},
};

use super::pod_template;
use crate::prelude::*;

pub(crate) const NOT_SELECTED: &str = "`selector` does not match template `labels`";

/// The rules of a workload whose name is a subdomain.
pub(crate) const RULES: Rules =
    Rules::named(Format::DnsSubdomain).generation(&["spec"]).resets(&["status"]).standard_finalizers();

/// Validates a selector, and returns whether it can be used.
pub(crate) fn selector(selector: LabelSelector<'_>, e: &mut Errors) -> bool {
    let before = e.len();
    e.label_selector(selector);
    e.len() == before
}

/// A nil selector selects nothing.
pub(crate) fn selects_template(selector: LabelSelector<'_>, template: PodTemplateSpec<'_>, e: &mut Errors) {
    let labels = template.metadata().labels();
    e.check(labels).that(selector.is_set() && selector::selects(selector, labels), NOT_SELECTED);
}

/// Validates the template of pods that run until they are deleted. `kind` is the kind of their controller.
pub(crate) fn lasting_template(template: PodTemplateSpec<'_>, kind: &str, cx: &Context<'_>, e: &mut Errors) {
    pod_template::validate(template, cx, e);
    e.check(template.spec().restart_policy()).one_of(&["Always"]);
    if template.spec().active_deadline_seconds().is_set() {
        e.forbidden(
            template.spec().active_deadline_seconds(),
            format!("activeDeadlineSeconds in {kind} is not Supported"),
        );
    }
}

pub(crate) fn not_negative(numbers: &[Int<'_>], e: &mut Errors) {
    for number in numbers {
        e.check(*number).not_negative();
    }
}

/// Validates pod counts that must not exceed `whole`. Errors refer to `whole` as `name`.
pub(crate) fn parts_of(whole: Int<'_>, name: &str, parts: &[Int<'_>], e: &mut Errors) {
    for part in parts.iter().filter(|part| part.get() > whole.get()) {
        e.invalid(*part, format!("cannot be greater than {name}"));
    }
}

pub(crate) fn collisions(count: Int<'_>, old: Int<'_>, e: &mut Errors) {
    if old.is_set() && count.opt().is_none_or(|count| count < old.get()) {
        e.invalid_value(count, count.get(), "cannot be decremented");
    }
}

/// Warns if a name is not valid as part of a host name. `used` says where the name is used.
pub(crate) fn warn_of_name(metadata: ObjectMeta<'_>, used: &str, w: &mut Warnings) {
    let problems = Format::DnsLabel.problems(metadata.name().get());
    if !problems.is_empty() {
        let advice = format!("a DNS label is recommended: [{}]", problems.join(" "));
        w.at(
            metadata.name(),
            format!("this is used in {used}, which can result in surprising behavior; {advice}"),
        );
    }
}

/// Warns about the name and the template of a new workload, and about the template again when the generation changes.
pub(crate) fn warn(
    metadata: ObjectMeta<'_>,
    old: Option<ObjectMeta<'_>>,
    template: PodTemplateSpec<'_>,
    w: &mut Warnings,
) {
    if old.is_none() {
        warn_of_name(metadata, "Pod names and hostnames", w);
    }
    if is_new_generation(metadata, old) {
        pod_template::warn(template, w);
    }
}

pub(crate) fn is_new_generation(metadata: ObjectMeta<'_>, old: Option<ObjectMeta<'_>>) -> bool {
    old.is_none_or(|old| old.generation().get() != metadata.generation().get())
}

#[cfg(test)]
mod tests;
