//! Answers the reviews that ask about rights, such as those of `kubectl auth can-i`.

use kube_json::{Value, json};
use kube_model::{
    api::authorization_v1::{FieldSelectorAttributes, LabelSelectorAttributes, SubjectAccessReview},
    request::Target,
    selector::expressions,
    user::User,
    view::View,
};

use super::{
    Authorizers, Decision,
    rbac::{RoleName, Rule},
};
use crate::words::{listed, owned};

impl Authorizers {
    /// The status of an access review. The review is for `user` if given, otherwise for the user in its spec.
    pub fn access_review(&self, user: Option<&User>, review: &Value) -> Value {
        let spec = SubjectAccessReview::of(review).spec();
        let extra = spec.extra().iter().map(|(key, values)| (key.to_owned(), owned(values))).collect();
        let named = User {
            name: spec.user().to_string(),
            uid: spec.uid().to_string(),
            groups: owned(spec.groups()),
            extra,
        };
        let target = match (spec.resource_attributes().given(), spec.non_resource_attributes()) {
            (Some(wanted), _) => Target {
                verb: wanted.verb().get().into(),
                is_resource: true,
                group: wanted.group().to_string(),
                version: wanted.version().to_string(),
                namespace: wanted.namespace().to_string(),
                resource: wanted.resource().to_string(),
                subresource: wanted.subresource().to_string(),
                name: wanted.name().to_string(),
                field_selector: field_text(wanted.field_selector()),
                label_selector: label_text(wanted.label_selector()),
                ..Target::default()
            },
            (None, wanted) => Target {
                path: wanted.path().to_string(),
                verb: wanted.verb().get().into(),
                ..Target::default()
            },
        };
        let decision = self.decide(user.unwrap_or(&named), &target);
        let mut status = json!({"allowed": matches!(decision, Decision::Allow(_))});
        if matches!(decision, Decision::Deny(_) | Decision::Aborted(_)) {
            status["denied"] = true.into();
        }
        if !decision.reason().is_empty() {
            let has_failed = matches!(decision, Decision::Failed(_) | Decision::Aborted(_));
            status[if has_failed { "evaluationError" } else { "reason" }] = decision.reason().into();
        }
        status
    }

    /// The status of a `SelfSubjectRulesReview`, which `kubectl auth can-i --list` shows.
    pub fn rules_review(&self, user: &User, namespace: &str) -> Value {
        let held = self.held(user, namespace);
        let resources: Vec<Value> = held.rules().filter_map(Rule::as_resource_rule).collect();
        let paths: Vec<Value> = held.rules().filter_map(Rule::as_non_resource_rule).collect();
        let unlisted = held.unlisted.iter().map(|why| (*why).to_owned());
        let errors: Vec<String> = unlisted.chain(held.missing.iter().map(RoleName::not_found)).collect();
        let mut status = json!({"resourceRules": resources, "nonResourceRules": paths, "incomplete": !held.unlisted.is_empty()});
        if !errors.is_empty() {
            status["evaluationError"] = listed(&errors).into();
        }
        status
    }
}

/// A selector only narrows a review, so it is safe to omit requirements that cannot be written as text.
fn field_text(selector: FieldSelectorAttributes<'_>) -> String {
    let is_plain = |text: &str| !text.contains(['\\', ',', '=', '!']);
    let terms = selector.requirements().iter().filter_map(|own| {
        let key = own.key().get();
        let value = own.values().first().get();
        let (_, sign) =
            [("In", "="), ("NotIn", "!=")].into_iter().find(|(name, _)| own.operator() == *name)?;
        (own.values().len() == 1 && is_plain(key) && is_plain(value)).then(|| format!("{key}{sign}{value}"))
    });
    selector.raw_selector().opt().map_or_else(|| terms.collect::<Vec<_>>().join(","), str::to_owned)
}

/// Validation has checked the keys and values, so they contain no selector syntax characters.
fn label_text(selector: LabelSelectorAttributes<'_>) -> String {
    let known = selector
        .requirements()
        .iter()
        .filter(|own| own.operator().is_any(&["In", "NotIn", "Exists", "DoesNotExist"]));
    let known = json!({"matchExpressions": known.map(|own| own.json()).collect::<Vec<_>>()});
    selector
        .raw_selector()
        .opt()
        .map_or_else(|| expressions(&known).collect::<Vec<_>>().join(","), str::to_owned)
}
