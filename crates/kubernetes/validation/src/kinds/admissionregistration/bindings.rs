//! The bindings of validating and of mutating admission policies.

use std::collections::HashSet;

use kube_model::api::admissionregistration_v1::{
    MutatingAdmissionPolicyBinding, MutatingAdmissionPolicyBindingMut, ParamRef,
    ValidatingAdmissionPolicyBinding, ValidatingAdmissionPolicyBindingMut,
    ValidatingAdmissionPolicyBindingSpec,
};

use super::{matching, names, policy};
use crate::prelude::*;

pub(super) struct Validating;

impl Strategy for Validating {
    type Object<'a> = ValidatingAdmissionPolicyBinding<'a>;
    type Mut<'a> = ValidatingAdmissionPolicyBindingMut<'a>;
    const RULES: Rules = policy::RULES;

    fn validate_create(new: ValidatingAdmissionPolicyBinding<'_>, _: &Context<'_>, e: &mut Errors) {
        names::validate(new.metadata().name(), e);
        binding(new.spec(), e);
        let actions = new.spec().validation_actions();
        let mut seen = HashSet::new();
        for action in actions {
            e.check(action).one_of(&["Audit", "Deny", "Warn"]);
            if !seen.insert(action.get()) {
                e.duplicate(action);
            }
        }
        let why = "must not contain both Deny and Warn (repeating the same validation failure information in the API response and headers serves no purpose)";
        e.check(actions).required().that(!seen.contains("Deny") || !seen.contains("Warn"), why);
    }

    fn validate_update(new: Self::Object<'_>, _: Self::Object<'_>, cx: &Context<'_>, e: &mut Errors) {
        Self::validate_create(new, cx, e);
    }
}

pub(super) struct Mutating;

impl Strategy for Mutating {
    type Object<'a> = MutatingAdmissionPolicyBinding<'a>;
    type Mut<'a> = MutatingAdmissionPolicyBindingMut<'a>;
    const RULES: Rules = policy::RULES;

    fn validate_create(new: MutatingAdmissionPolicyBinding<'_>, _: &Context<'_>, e: &mut Errors) {
        names::validate(new.metadata().name(), e);
        binding(new.spec().cast(), e);
        matching::mutable_operations(new.spec().match_resources(), e);
    }

    fn validate_update(new: Self::Object<'_>, _: Self::Object<'_>, cx: &Context<'_>, e: &mut Errors) {
        Self::validate_create(new, cx, e);
    }
}

/// The fields that both kinds have.
fn binding(spec: ValidatingAdmissionPolicyBindingSpec<'_>, e: &mut Errors) {
    e.check(spec.policy_name()).required().format(Format::DnsSubdomain);
    spec.param_ref().given().into_iter().for_each(|reference| params(reference, e));
    matching::resources(spec.match_resources(), e);
}

fn params(reference: ParamRef<'_>, e: &mut Errors) {
    let name = reference.name();
    let selector = reference.selector();
    e.check(name).format(Format::PathSegment);
    e.label_selector(selector);
    match (name.is_set(), selector.is_set()) {
        (true, true) => {
            for member in [name.node(), selector.node()] {
                e.forbidden(member, "name and selector are mutually exclusive");
            }
        }
        (false, false) => e.required(reference, "one of name or selector must be specified"),
        _ => {}
    }
    e.check(reference.parameter_not_found_action()).not_empty().one_of(&["Deny", "Allow"]);
}
