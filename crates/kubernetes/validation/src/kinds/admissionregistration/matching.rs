//! The rules by which webhooks and policies choose requests.

use std::collections::HashSet;

use kube_model::api::admissionregistration_v1::{
    MatchResources, NamedRuleWithOperations, RuleWithOperations,
};

use crate::prelude::*;

pub(super) const FAILURE_POLICIES: [&str; 2] = ["Fail", "Ignore"];
pub(super) const MATCH_POLICIES: [&str; 2] = ["Equivalent", "Exact"];
pub(super) const REINVOCATION_POLICIES: [&str; 2] = ["IfNeeded", "Never"];

pub(super) fn resources(matching: MatchResources<'_>, e: &mut Errors) {
    e.check(matching.match_policy()).one_of(&MATCH_POLICIES);
    e.label_selector(matching.namespace_selector());
    e.label_selector(matching.object_selector());
    [matching.resource_rules(), matching.exclude_resource_rules()]
        .into_iter()
        .flatten()
        .for_each(|named| named_rule(named, e));
}

/// A deletion has no object to change.
pub(super) fn mutable_operations(matching: MatchResources<'_>, e: &mut Errors) {
    let path = matching.resource_rules().field_path().child("operations");
    for operation in matching.resource_rules().iter().flat_map(NamedRuleWithOperations::operations) {
        e.check(operation.at(&path)).one_of(&["*", "CONNECT", "CREATE", "UPDATE"]);
    }
}

fn named_rule(named: NamedRuleWithOperations<'_>, e: &mut Errors) {
    for name in named.resource_names() {
        e.check(name).format(Format::PathSegment);
    }
    e.unique(named.resource_names());
    rule(named.as_rule_with_operations(), e);
}

pub(super) fn rule(rule: RuleWithOperations<'_>, e: &mut Errors) {
    star_stands_alone(rule.operations(), "operations", e);
    for operation in rule.operations() {
        e.check(operation).one_of(&["*", "CONNECT", "CREATE", "DELETE", "UPDATE"]);
    }
    star_stands_alone(rule.api_groups(), "API groups", e);
    star_stands_alone(rule.api_versions(), "API versions", e);
    for version in rule.api_versions() {
        e.check(version).not_empty();
    }
    resource_names(rule.resources(), e);
    e.check(rule.scope()).one_of(&["*", "Cluster", "Namespaced"]);
}

fn star_stands_alone<'a>(list: List<'a, Text<'a>>, what: &str, e: &mut Errors) {
    let is_alone = list.len() == 1 || !list.contains("*");
    e.check(list).required().that(is_alone, format!("if '*' is present, must not specify other {what}"));
}

/// No name may follow a wildcard that covers it.
fn resource_names<'a>(names: List<'a, Text<'a>>, e: &mut Errors) {
    e.check(names).required();
    let mut seen = HashSet::new();
    for name in names {
        e.check(name).not_empty();
        let Some((resource, subresource)) = name.get().split_once('/') else { continue };
        for wildcard in [format!("{resource}/*"), format!("*/{subresource}")] {
            e.check(name).that(
                !seen.contains(wildcard.as_str()),
                format!("if '{wildcard}' is present, must not specify {name}"),
            );
        }
        seen.insert(name.get());
    }
    let last_plain = names.texts().filter(|name| !name.is_empty() && !name.contains('/')).last();
    e.check(names)
        .that(
            names.len() == 1 || !names.contains("*/*"),
            "if '*/*' is present, must not specify other resources",
        )
        .that(
            !names.contains("*") || last_plain == Some("*"),
            "if '*' is present, must not specify other resources without subresources",
        );
}
