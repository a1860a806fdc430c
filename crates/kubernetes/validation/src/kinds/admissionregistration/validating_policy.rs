//! Validating admission policies.

use std::collections::HashSet;

use kube_model::api::admissionregistration_v1::{
    ValidatingAdmissionPolicy as Policy, ValidatingAdmissionPolicyMut as PolicyMut, Validation,
};

use super::{expressions::Scope, names, policy};
use crate::prelude::*;

const ANNOTATIONS_MAX: usize = 20;
const VALUE_MAX: usize = 5 << 10;

pub(super) struct Policies;

impl Strategy for Policies {
    type Object<'a> = Policy<'a>;
    type Mut<'a> = PolicyMut<'a>;
    const RULES: Rules = policy::RULES.resets(&["status"]).status_creates();

    fn validate_create(new: Policy<'_>, _: &Context<'_>, e: &mut Errors) {
        names::validate(new.metadata().name(), e);
        let spec = new.spec();
        let variables = policy::validate(spec, e);
        let scope =
            Scope { has_params: spec.param_kind().is_set(), variables: Some(&variables), ..Scope::default() };
        if spec.validations().is_empty() && spec.audit_annotations().is_empty() {
            for list in [spec.validations().node(), spec.audit_annotations().node()] {
                e.required(list, "validations or auditAnnotations must contain at least one item");
            }
        }
        spec.validations().iter().for_each(|one| validation(one, scope, e));
        audit_annotations(new, scope, e);
    }

    fn validate_update(new: Policy<'_>, _: Policy<'_>, cx: &Context<'_>, e: &mut Errors) {
        Self::validate_create(new, cx, e);
    }
}

fn validation(validation: Validation<'_>, scope: Scope<'_>, e: &mut Errors) {
    let source = validation.expression();
    let computed = validation.message_expression();
    let message = validation.message();
    match source.get().trim() {
        "" => e.required(source, "expression is not specified"),
        _ => scope.compile(source, source.get(), &["bool"], e),
    }
    let is_blank = |text: Text<'_>| text.is_set() && text.get().trim().is_empty();
    if e.check(computed).that(!is_blank(computed), "must be non-empty if specified").ok() && computed.is_set()
    {
        Scope { lacks_authorizer: true, ..scope }.compile(computed, computed.get(), &["string"], e);
    }
    e.check(message)
        .that(!is_blank(message), "must be non-empty if specified")
        .that(!message.get().trim().contains(['\n', '\r']), "must not contain line breaks");
    e.check(validation.reason()).one_of(&["Forbidden", "Invalid", "RequestEntityTooLarge"]);
}

fn audit_annotations(policy: Policy<'_>, scope: Scope<'_>, e: &mut Errors) {
    let annotations = policy.spec().audit_annotations();
    let mut seen = HashSet::new();
    e.check(annotations).that(
        annotations.len() <= ANNOTATIONS_MAX,
        format!("must not have more than {ANNOTATIONS_MAX} auditAnnotations"),
    );
    for annotation in annotations {
        let key = annotation.key();
        let value = annotation.value_expression();
        // In an audit event, the name of the policy is the prefix of the key.
        match policy.metadata().name().opt().map(|name| format!("{name}/{key}")) {
            Some(whole) => Format::QualifiedName
                .problems(&whole)
                .iter()
                .for_each(|why| e.invalid_value(key, &whole, why)),
            None => e.invalid(key, "requires metadata.name be non-empty"),
        }
        match value.get().trim() {
            "" => e.required(value, "valueExpression is not specified"),
            source if source.len() > VALUE_MAX => {
                e.required(value, format!("must not exceed {VALUE_MAX} bytes in length"));
            }
            source => scope.compile(value, source, &["string", "null_type"], e),
        }
        if !seen.insert(key.get()) {
            e.duplicate(key);
        }
    }
}

pub(super) struct Status;

impl Subresource for Status {
    type Object<'a> = Policy<'a>;
    type Mut<'a> = PolicyMut<'a>;
    const RESETS: &'static [&'static str] = &["spec", "metadata"];

    fn validate(new: Policy<'_>, _: Policy<'_>, _: &Context<'_>, e: &mut Errors) {
        for warning in new.status().type_checking().expression_warnings() {
            e.check(warning.warning()).required();
            match warning.field_ref().get().trim() {
                "" => e.required(warning.field_ref(), ""),
                path => {
                    if let Err(why) = kube_model::jsonpath::check(path) {
                        e.invalid_value(warning.field_ref(), path, format!("invalid JSONPath: {why}"));
                    }
                }
            }
        }
        e.conditions(new.status().conditions());
    }
}
