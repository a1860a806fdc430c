//! The rules by which a job fails or succeeds early.

use std::collections::BTreeSet;

use kube_model::api::batch_v1::{JobSpec, PodFailurePolicyOnExitCodesRequirement, SuccessPolicy};

use super::indexes::Indexes;
use crate::{
    kinds::core::{internal, pod_spec::regular_and_init},
    prelude::*,
};

const RULES_MAX: usize = 20;
const CONDITIONS_MAX: usize = 20;
const EXIT_CODES_MAX: usize = 255;
const INDEXES_BYTES_MAX: usize = 64 * 1024;

/// A required choice. The error for a missing value also lists the valid values.
fn choice(field: Text<'_>, known: &[&str], e: &mut Errors) {
    if field.is_empty() {
        e.required(field, format!("valid values: [\"{}\"]", known.join("\" \"")));
    } else {
        e.check(field).one_of(known);
    }
}

pub(super) fn failure(spec: JobSpec<'_>, e: &mut Errors) {
    let rules = spec.pod_failure_policy().rules();
    let containers: BTreeSet<&str> =
        regular_and_init(spec.template().spec()).map(|container| container.name().get()).collect();
    e.check(rules).max_items(RULES_MAX);
    for rule in rules {
        let action = rule.action();
        let codes = rule.on_exit_codes();
        let conditions = rule.on_pod_conditions();
        choice(action, &["Count", "FailIndex", "FailJob", "Ignore"], e);
        let has_indexes = spec.backoff_limit_per_index().is_set();
        e.check(action)
            .that(action != "FailIndex" || has_indexes, "requires the backoffLimitPerIndex to be set");
        if codes.is_set() {
            exit_codes(codes, &containers, e);
        }
        e.check(conditions).max_items(CONDITIONS_MAX);
        for condition in conditions {
            e.check(condition.r#type()).format(Format::QualifiedName);
            choice(condition.status(), &["False", "True", "Unknown"], e);
        }
        match (codes.is_set(), conditions.is_set()) {
            (true, true) => internal::invalid_unshown(
                e,
                rule,
                "specifying both OnExitCodes and OnPodConditions is not supported",
            ),
            (false, false) => internal::invalid_unshown(
                e,
                rule,
                "specifying one of OnExitCodes and OnPodConditions is required",
            ),
            _ => {}
        }
    }
}

fn exit_codes(
    codes: PodFailurePolicyOnExitCodesRequirement<'_>,
    containers: &BTreeSet<&str>,
    e: &mut Errors,
) {
    let container = codes.container_name();
    let values = codes.values();
    choice(codes.operator(), &["In", "NotIn"], e);
    e.check(container).that(
        containers.contains(container.get()),
        "must be one of the container or initContainer names in the pod template",
    );
    e.check(values).that(values.is_set(), "at least one value is required").max_items(EXIT_CODES_MAX);
    let mut seen = BTreeSet::new();
    for code in values {
        e.check(code).that(code.get() != 0 || codes.operator() != "In", "must not be 0 for the In operator");
        if !seen.insert(code.get()) {
            e.duplicate(code);
        }
    }
    e.check(values).that(values.iter().map(|code| code.get()).is_sorted(), "must be ordered");
}

pub(super) fn success(policy: SuccessPolicy<'_>, completions: Int<'_>, e: &mut Errors) {
    e.check(policy.rules())
        .required_because("at least one rules must be specified when the successPolicy is specified")
        .max_items(RULES_MAX);
    let Some(completions) = completions.opt() else { return };
    for rule in policy.rules() {
        let indexes = rule.succeeded_indexes();
        let count = rule.succeeded_count();
        if !indexes.is_set() && !count.is_set() {
            e.required(rule, "at least one of succeededCount or succeededIndexes must be specified");
        }
        e.check(indexes).max_bytes(INDEXES_BYTES_MAX);
        let listed = indexes.given().map(|indexes| Indexes::read(indexes, completions, e).count());
        e.check(count).not_negative();
        for (max, what) in [
            (Some(completions), "specified completions"),
            (listed, "indexes in the specified succeededIndexes field"),
        ] {
            if let Some(max) = max.filter(|max| count.is_set() && count.get() > *max) {
                e.invalid(count, format!("must be less than or equal to {max} (the number of {what})"));
            }
        }
    }
}
