//! Roles and cluster roles.

use kube_json::Value;
use kube_model::api::rbac_v1::{ClusterRole, ClusterRoleMut, PolicyRule, Role, RoleMut};

use crate::prelude::*;

pub(super) struct Roles;

impl Strategy for Roles {
    type Object<'a> = Role<'a>;
    type Mut<'a> = RoleMut<'a>;
    const RULES: Rules = Rules::named(Format::PathSegment).standard_finalizers().upsert();

    fn validate_create(role: Role<'_>, _: &Context<'_>, e: &mut Errors) {
        for one in role.rules() {
            let urls = one.non_resource_urls();
            e.check(urls).that(urls.is_empty(), "namespaced rules cannot apply to non-resource URLs");
            rule(one, e);
        }
    }

    fn validate_update(role: Role<'_>, _: Role<'_>, cx: &Context<'_>, e: &mut Errors) {
        Self::validate_create(role, cx, e);
    }
}

pub(super) struct ClusterRoles;

impl Strategy for ClusterRoles {
    type Object<'a> = ClusterRole<'a>;
    type Mut<'a> = ClusterRoleMut<'a>;
    const RULES: Rules = Roles::RULES;

    fn validate_create(role: ClusterRole<'_>, _: &Context<'_>, e: &mut Errors) {
        role.rules().iter().for_each(|one| rule(one, e));
        let Some(selectors) = role.aggregation_rule().given().map(|rule| rule.cluster_role_selectors())
        else {
            return;
        };
        e.check(selectors)
            .required_because("at least one clusterRoleSelector required if aggregationRule is non-nil");
        for selector in selectors {
            let errors_before = e.len();
            e.label_selector(selector);
            if e.len() > errors_before {
                e.invalid_value(selector, Value::Null, "invalid label selector.");
            }
        }
    }

    fn validate_update(role: ClusterRole<'_>, _: ClusterRole<'_>, cx: &Context<'_>, e: &mut Errors) {
        Self::validate_create(role, cx, e);
    }
}

/// A rule is about resources or about URLs.
fn rule(rule: PolicyRule<'_>, e: &mut Errors) {
    if rule.non_resource_urls().is_empty() {
        e.check(rule.api_groups()).required_because("resource rules must supply at least one api group");
        e.check(rule.resources()).required_because("resource rules must supply at least one resource");
    } else if rule.api_groups().is_set() || rule.resources().is_set() || rule.resource_names().is_set() {
        e.invalid(
            rule.non_resource_urls(),
            "rules cannot apply to both regular resources and non-resource URLs",
        );
    }
    e.check(rule.verbs()).required();
}
