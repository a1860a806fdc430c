//! Prevents escalation: a role or a binding may grant only rights that its author has.

use std::collections::{BTreeMap, BTreeSet};

use golang::quote;
use kube_json::Value;
use kube_model::{
    api::{
        meta_v1::PartialObjectMetadata,
        rbac_v1::{ClusterRole, RoleBinding},
    },
    request::{Target, Verb},
    status::{Named, Result, Status},
    user::User,
    view::View,
};

use super::{
    Authorizers, Held,
    rbac::{RbacKind, Right, RoleName, Rule},
};
use crate::words::listed;

/// Maximum number of individual rights that are compared with a user's rights. Even a short role can have billions of
/// combinations of verbs, groups, resources and names.
const RIGHTS_MAX: usize = 100_000;
/// Maximum number of missing rights listed in an error.
const SHOWN_MAX: usize = 1000;

impl Authorizers {
    /// If the object is a role or a binding, checks whether the user may store it. A user with the verb `escalate` (for
    /// roles) or `bind` (for bindings) may grant any rights.
    ///
    /// # Errors
    /// `Forbidden`, with the rights that the user lacks. `NotFound` for a binding to a role that does not exist, since
    /// the role could grant anything later.
    pub fn may_grant(&self, user: &User, target: &Target, object: &Value, old: Option<&Value>) -> Result<()> {
        let Some(kind) = RbacKind::of(&target.group, &target.resource) else { return Ok(()) };
        let resource = Named { group: RbacKind::GROUP, kind: kind.plural() };
        let role = ClusterRole::of(object);
        let forbidden = |why: String| Status::forbidden(resource, role.metadata().name().get(), &why);
        let is_exempt =
            |wanted: Target| self.allows(user, &wanted) || old.is_some_and(|old| is_cleanup(object, old));
        if matches!(kind, RbacKind::RoleBinding | RbacKind::ClusterRoleBinding) {
            let bound = RoleName::of(RoleBinding::of(object));
            let plural = bound.kind.plural().to_owned();
            if is_exempt(Target {
                verb: Verb::Bind,
                resource: plural,
                name: bound.name.clone(),
                ..target.clone()
            }) {
                return Ok(());
            }
            let rules = self
                .rbac
                .role(&target.namespace, &bound)
                .ok_or_else(|| Status::not_found(resource, &bound.name))?;
            return self.held(user, &target.namespace).cover(&rules, user, resource).map_err(forbidden);
        }
        if is_exempt(Target { verb: Verb::Escalate, ..target.clone() }) {
            return Ok(());
        }
        let held = self.held(user, &target.namespace);
        let rules: Vec<Rule> = role.rules().iter().map(Rule::read).collect();
        held.cover(&rules, user, resource).map_err(forbidden)?;
        // An aggregated role can get the rules of any role, including future roles. Removing the aggregation rule
        // revokes those rules from the role's users.
        let aggregates =
            |role: &Value| !ClusterRole::of(role).aggregation_rule().cluster_role_selectors().is_empty();
        if (aggregates(object) || old.is_some_and(aggregates))
            && held.cover(&Rule::everything(), user, resource).is_err()
        {
            return Err(forbidden(
                "must have cluster-admin privileges to use the aggregationRule".to_owned(),
            ));
        }
        Ok(())
    }
}

impl Held {
    /// Checks that these rights include all of `rules`. An error lists the missing rights.
    fn cover(&self, rules: &[Rule], user: &User, resource: Named<'_>) -> std::result::Result<(), String> {
        let lacking = if rules.iter().map(Rule::count).fold(0, usize::saturating_add) > RIGHTS_MAX {
            format!("more than {RIGHTS_MAX} individual permissions, too many to compare")
        } else {
            let rights = rules.iter().flat_map(Rule::rights);
            describe(
                &mut rights.filter(|right| !self.rules().any(|rule| rule.allows(*right))).take(SHOWN_MAX),
            )
        };
        if lacking.is_empty() {
            return Ok(());
        }
        let missing: Vec<String> =
            self.missing.iter().map(|role| format!("{resource} {} not found", quote(&role.name))).collect();
        let errors = if missing.is_empty() {
            String::new()
        } else {
            format!("; resolution errors: [{}]", listed(&missing))
        };
        Err(format!(
            "user {} (groups={}) is attempting to grant RBAC permissions not currently held:\n{lacking}{errors}",
            quote(&user.name),
            quoted(user.groups.iter().map(String::as_str))
        ))
    }
}

/// Sorted lines: one for each path and verb, and one for each object or resource with all its verbs.
fn describe(rights: &mut dyn Iterator<Item = Right<'_>>) -> String {
    let mut lines = BTreeSet::new();
    let mut verbs = BTreeMap::<_, Vec<&str>>::new();
    for right in rights {
        match right {
            Right::Path { verb, path } => {
                lines.insert(format!("{{NonResourceURLs:[{}], Verbs:[{}]}}", quote(path), quote(verb)));
            }
            Right::Resource { verb, group, resource, name } => {
                let known = verbs.entry((group, resource, name)).or_default();
                if !known.contains(&verb) {
                    known.push(verb);
                }
            }
        }
    }
    for ((group, resource, name), verbs) in verbs {
        let name = name.map(|name| format!("ResourceNames:[{}], ", quote(name))).unwrap_or_default();
        lines.insert(format!(
            "{{APIGroups:[{}], Resources:[{}], {name}Verbs:{}}}",
            quote(group),
            quote(resource),
            quoted(verbs.into_iter())
        ));
    }
    Vec::from_iter(lines).join("\n")
}

fn quoted<'a>(words: impl Iterator<Item = &'a str>) -> String {
    format!("[{}]", words.map(quote).collect::<Vec<_>>().join(" "))
}

/// Whether an update changes only the metadata that controllers edit to delete an object. Such an update grants
/// nothing.
pub(crate) fn is_cleanup(object: &Value, old: &Value) -> bool {
    let content = |object: &Value| {
        let parts = object.as_object().into_iter().flatten();
        let is_content = |name: &str, value: &Value| {
            name != "metadata" && !value.is_null() && *value != Value::Array(Vec::new())
        };
        parts
            .filter(|(name, value)| is_content(name, value))
            .map(|(name, value)| (name.clone(), value.clone()))
            .collect::<Vec<_>>()
    };
    let new_metadata = PartialObjectMetadata::of(object).metadata();
    let old_metadata = PartialObjectMetadata::of(old).metadata();
    new_metadata
        .same_but(old_metadata, &["finalizers", "managedFields", "ownerReferences", "resourceVersion"])
        && content(object) == content(old)
}

#[cfg(test)]
mod tests {
    use kube_json::json;

    use super::*;

    #[test]
    fn finalizers_grant_nothing() {
        let role = |finalizers: &[&str], verb: &str| json!({"metadata": {"name": "a", "finalizers": finalizers}, "rules": [{"verbs": [verb]}]});
        assert!(is_cleanup(&role(&["x"], "get"), &role(&[], "get")));
        assert!(!is_cleanup(&role(&[], "get"), &role(&[], "*")));
    }

    #[test]
    fn a_role_with_too_many_rights_is_refused_at_once() {
        let many: Vec<String> = (0..1000).map(|number| number.to_string()).collect();
        let role =
            json!({"rules": [{"apiGroups": many, "resources": many, "resourceNames": many, "verbs": many}]});
        let target = Target {
            is_resource: true,
            group: RbacKind::GROUP.into(),
            resource: "clusterroles".into(),
            ..Target::default()
        };
        let refusal = Authorizers::new(&[super::super::Mode::Rbac], &Default::default()).unwrap().may_grant(
            &User::anonymous(),
            &target,
            &role,
            None,
        );
        assert!(refusal.unwrap_err().message.contains("too many"));
    }
}
