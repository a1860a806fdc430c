//! Mutating admission policies.

use kube_model::api::admissionregistration_v1::{
    MutatingAdmissionPolicy as Policy, MutatingAdmissionPolicyMut as PolicyMut, Mutation,
};

use super::{expressions::Scope, matching, names, policy};
use crate::prelude::*;

pub(super) struct Policies;

impl Strategy for Policies {
    type Object<'a> = Policy<'a>;
    type Mut<'a> = PolicyMut<'a>;
    const RULES: Rules = policy::RULES;

    fn validate_create(new: Policy<'_>, _: &Context<'_>, e: &mut Errors) {
        names::validate(new.metadata().name(), e);
        let spec = new.spec();
        let variables = policy::validate(spec.cast(), e);
        matching::mutable_operations(spec.match_constraints(), e);
        let scope = Scope {
            has_params: spec.param_kind().is_set(),
            mutates: true,
            variables: Some(&variables),
            ..Scope::default()
        };
        e.check(spec.mutations()).required_because("mutations must contain at least one item");
        spec.mutations().iter().for_each(|one| mutation(one, scope, e));
        e.check(spec.reinvocation_policy()).required().one_of(&matching::REINVOCATION_POLICIES);
    }

    fn validate_update(new: Policy<'_>, _: Policy<'_>, cx: &Context<'_>, e: &mut Errors) {
        Self::validate_create(new, cx, e);
    }
}

fn mutation(mutation: Mutation<'_>, scope: Scope<'_>, e: &mut Errors) {
    let kind = mutation.patch_type();
    let patch = mutation.json_patch();
    let config = mutation.apply_configuration();
    if !e.check(kind).required().one_of(&["ApplyConfiguration", "JSONPatch"]).ok() {
        return;
    }
    let (chosen, source, result, other) = match kind.get() {
        "JSONPatch" => (patch.node(), patch.expression(), "list(JSONPatch)", config.node()),
        _ => (config.node(), config.expression(), "Object", patch.node()),
    };
    if e.check(chosen).required_because(format!("must be specified when patchType is {kind}")).ok() {
        scope.require(source, result, e);
    }
    if other.is_set() {
        e.invalid_value(
            other,
            format!("{{{}}}", other.field_name()),
            format!("must not be specified when patchType is {kind}"),
        );
    }
}
