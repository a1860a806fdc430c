//! Authorizes requests by RBAC.

use serde_json::{Value, json};

use super::{User, authentication::MASTERS};
use crate::{
    object::{at, list, remove, text},
    request::Target,
    settings::Authorization,
    shared::Shared,
    status::{Named, Result, Status},
};

/// Checks a right. Returns the reason why it is granted.
///
/// # Errors
/// `Forbidden`, with the reason.
pub(crate) fn authorize(shared: &Shared, user: &User, target: &Target) -> Result<String> {
    if shared.settings.authorization == Authorization::AlwaysAllow || user.is_in(MASTERS) {
        return Ok(String::new());
    }
    shared.rights().allow(user, target).ok_or_else(|| refusal(user, target))
}

fn refusal(user: &User, target: &Target) -> Status {
    let name = &user.name;
    if !target.is_resource {
        let why = format!("User {name:?} cannot {} path {:?}", target.verb, target.path);
        return Status::forbidden(Named { group: "", kind: "" }, "", &why);
    }
    let resource = match target.subresource.as_str() {
        "" => target.resource.clone(),
        subresource => format!("{}/{subresource}", target.resource),
    };
    let place = match target.namespace.as_str() {
        "" => "at the cluster scope".to_owned(),
        namespace => format!("in the namespace {namespace:?}"),
    };
    let why = format!(
        "User {name:?} cannot {} resource {resource:?} in API group {:?} {place}",
        target.verb, target.group
    );
    Status::forbidden(Named { group: &target.group, kind: &target.resource }, &target.name, &why)
}

/// Checks whether a user may store a role or a binding. It must not grant rights that the user does not have,
/// unless the user has the verb `escalate` or `bind`.
///
/// # Errors
/// `Forbidden`, with a right that the user does not have. `NotFound` for a binding to a role that does not
/// exist, since the role could grant anything later.
pub(crate) fn may_grant(
    shared: &Shared,
    user: &User,
    target: &Target,
    object: &Value,
    old: Option<&Value>,
) -> Result<()> {
    let is_ours = target.group == "rbac.authorization.k8s.io";
    if !is_ours || shared.settings.authorization == Authorization::AlwaysAllow || user.is_in(MASTERS) {
        return Ok(());
    }
    if old.is_some_and(|old| is_cleanup(object, old)) {
        return Ok(());
    }
    let rights = shared.rights();
    let (rules, verb, resource, name) = if target.resource.ends_with("bindings") {
        let (kind, role) = (text(object, "roleRef.kind"), text(object, "roleRef.name"));
        let cluster = kind == "ClusterRole";
        let rules = rights.rules_of_role(cluster, &target.namespace, role);
        (rules, "bind", if cluster { "clusterroles" } else { "roles" }, role)
    } else {
        let mut rules = list(object, "rules").to_vec();
        if [object].into_iter().chain(old).any(|role| at(role, "aggregationRule").is_some()) {
            // An aggregated role can get the rules of any role, including future ones. Ending that takes them from its users.
            rules.extend(everything());
        }
        (Some(rules), "escalate", target.resource.as_str(), target.name.as_str())
    };
    let may = Target {
        verb: verb.into(),
        is_resource: true,
        group: target.group.clone(),
        version: target.version.clone(),
        resource: resource.to_owned(),
        namespace: target.namespace.clone(),
        name: name.to_owned(),
        ..Target::default()
    };
    if rights.allow(user, &may).is_some() {
        return Ok(());
    }
    let rules =
        rules.ok_or_else(|| Status::not_found(Named { group: &target.group, kind: resource }, name))?;
    let Some(beyond) = rights.beyond(user, &target.namespace, &rules) else { return Ok(()) };
    let why = format!(
        "user {:?} (groups={:?}) is attempting to grant RBAC permissions not currently held:\n{beyond}",
        user.name, user.groups
    );
    Err(Status::forbidden(
        Named { group: &target.group, kind: &target.resource },
        crate::object::name(object),
        &why,
    ))
}

/// Whether an update changes only the metadata that controllers change to have an object deleted. It grants nothing.
pub(crate) fn is_cleanup(object: &Value, old: &Value) -> bool {
    content(old) == content(object)
}

/// An object without that metadata.
fn content(object: &Value) -> Value {
    let mut object = object.clone();
    for part in ["finalizers", "managedFields", "ownerReferences", "resourceVersion"] {
        remove(&mut object, &format!("metadata.{part}"));
    }
    object
}

/// Rules that grant everything.
fn everything() -> [Value; 2] {
    [
        json!({"verbs": ["*"], "apiGroups": ["*"], "resources": ["*"]}),
        json!({"verbs": ["*"], "nonResourceURLs": ["*"]}),
    ]
}

/// The rights of a user in a namespace, for `kubectl auth can-i --list`.
pub(crate) fn rules_of(shared: &Shared, user: &User, namespace: &str) -> Value {
    let may_all = shared.settings.authorization == Authorization::AlwaysAllow || user.is_in(MASTERS);
    let rules = if may_all { everything().to_vec() } else { shared.rights().list(user, namespace) };
    let (paths, resources): (Vec<Value>, Vec<Value>) =
        rules.into_iter().partition(|rule| rule.get("nonResourceURLs").is_some());
    json!({"resourceRules": resources, "nonResourceRules": paths, "incomplete": false})
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn finalizers_grant_nothing() {
        let role = |finalizers: &[&str], verb: &str| json!({"metadata": {"name": "a", "finalizers": finalizers}, "rules": [{"verbs": [verb]}]});
        assert_eq!(content(&role(&["x"], "get")), content(&role(&[], "get")));
        assert_ne!(content(&role(&[], "get")), content(&role(&[], "*")));
    }
}
