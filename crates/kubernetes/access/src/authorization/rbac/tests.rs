use kube_json::json;
use kube_model::request::Verb;

use super::*;

fn user(name: &str, groups: &[&str]) -> User {
    User {
        name: name.into(),
        groups: groups.iter().map(|group| (*group).to_owned()).collect(),
        ..User::default()
    }
}

fn role(resource: &str) -> Value {
    json!({"rules": [{"apiGroups": [""], "resources": [resource], "verbs": ["get"]}]})
}

fn binding(kind: &str, role: &str, subject_kind: &str, subject: &str) -> Value {
    json!({"roleRef": {"kind": kind, "name": role}, "subjects": [{"kind": subject_kind, "name": subject}]})
}

fn gets(rbac: &Rbac, user: &User, namespace: &str, resource: &str) -> bool {
    let target = Target {
        verb: Verb::Get,
        is_resource: true,
        namespace: namespace.into(),
        resource: resource.into(),
        ..Target::default()
    };
    matches!(rbac.decide(user, &target, &Effort::unlimited()), Decision::Allow(_))
}

#[test]
fn each_change_takes_effect_and_leaves_nothing_behind() {
    let rbac = Rbac::default();
    let jane = user("jane", &[]);
    let joe = user("joe", &["devs"]);
    rbac.update(RbacKind::RoleBinding, "n", "b", Some(&binding("Role", "r", "User", "jane")));
    assert!(!gets(&rbac, &jane, "n", "pods"));
    rbac.update(RbacKind::Role, "n", "r", Some(&role("pods")));
    assert!(
        gets(&rbac, &jane, "n", "pods")
            && !gets(&rbac, &jane, "m", "pods")
            && !gets(&rbac, &joe, "n", "pods")
    );
    rbac.update(RbacKind::RoleBinding, "n", "b", Some(&binding("Role", "r", "Group", "devs")));
    assert!(!gets(&rbac, &jane, "n", "pods") && gets(&rbac, &joe, "n", "pods"));
    rbac.update(RbacKind::Role, "n", "r", Some(&role("secrets")));
    assert!(!gets(&rbac, &joe, "n", "pods") && gets(&rbac, &joe, "n", "secrets"));
    rbac.update(RbacKind::RoleBinding, "n", "b", None);
    assert!(!gets(&rbac, &joe, "n", "secrets") && rbac.read()["n"].of_groups.is_empty());
    rbac.update(RbacKind::Role, "n", "r", None);
    assert!(rbac.read().is_empty());
}

#[test]
fn a_decision_ends_when_its_effort_is_spent() {
    let rbac = Rbac::default();
    let jane = user("jane", &[]);
    let wide = json!({"rules": [{"apiGroups": [""], "resources": vec!["other"; 60_000], "verbs": ["get"]}]});
    rbac.update(RbacKind::ClusterRole, "", "wide", Some(&wide));
    rbac.update(RbacKind::ClusterRole, "", "r", Some(&role("pods")));
    let bind = |name: &str, role: &str| {
        rbac.update(
            RbacKind::ClusterRoleBinding,
            "",
            name,
            Some(&binding("ClusterRole", role, "User", "jane")),
        );
    };
    let quickly = || {
        let target = Target { is_resource: true, resource: "pods".into(), ..Target::default() };
        let effort = Effort::small();
        (matches!(rbac.decide(&jane, &target, &effort), Decision::Allow(_)), effort.is_spent())
    };
    bind("z", "r");
    bind("a", "wide");
    assert_eq!(quickly(), (true, false));
    bind("b", "wide");
    assert_eq!(quickly(), (false, true));
    assert!(gets(&rbac, &jane, "", "pods"));
}

/// Earlier releases could store these bindings.
#[test]
fn invalid_bindings_grant_nothing() {
    let rbac = Rbac::default();
    rbac.update(RbacKind::ClusterRole, "", "r", Some(&role("pods")));
    for (name, object) in [
        ("role", binding("Role", "r", "User", "jane")),
        ("subject", binding("ClusterRole", "r", "Robot", "jane")),
        ("account", binding("ClusterRole", "r", "ServiceAccount", "a")),
    ] {
        rbac.update(RbacKind::ClusterRoleBinding, "", name, Some(&object));
    }
    assert!(
        !gets(&rbac, &user("jane", &[]), "n", "pods")
            && !gets(&rbac, &user("system:serviceaccount::a", &[]), "n", "pods")
    );
}

#[test]
fn a_decision_looks_only_at_the_bindings_of_its_user() {
    let rbac = Rbac::default();
    for number in 0..1000 {
        let name = number.to_string();
        rbac.update(
            RbacKind::ClusterRoleBinding,
            "",
            &name,
            Some(&binding("ClusterRole", "r", "User", &name)),
        );
    }
    assert_eq!(bindings_of(&rbac.read(), &user("7", &["7"]), "n", &Effort::unlimited()).count(), 1);
}

#[test]
fn only_changes_of_members_outdate_an_aggregated_role() {
    let rbac = Rbac::default();
    let put = |name: &str, to: &str| {
        rbac.update(RbacKind::ClusterRole, "", name, Some(&json!({"metadata": {"labels": {"to": to}}})));
    };
    let outdated = || {
        let role = rbac.aggregation().outdated().pop()?;
        rbac.aggregation().settle(&role);
        Some(format!("{}: {}", role.name, role.members.join(" ")))
    };
    put("a", "all");
    let all = json!({"metadata": {"labels": {"to": "all"}}, "aggregationRule": {"clusterRoleSelectors": [{"matchLabels": {"to": "all"}}]}});
    rbac.update(RbacKind::ClusterRole, "", "all", Some(&all));
    assert_eq!(outdated().unwrap(), "all: a");
    put("b", "none");
    assert_eq!(outdated(), None);
    put("b", "all");
    assert_eq!(outdated().unwrap(), "all: a b");
    put("b", "none");
    assert_eq!(outdated().unwrap(), "all: a");
    rbac.update(RbacKind::ClusterRole, "", "a", None);
    assert_eq!(outdated().unwrap(), "all: ");
}

#[test]
fn aggregated_roles_include_others() {
    let aggregated = |name: &str, selects: &str| json!({"metadata": {"name": name, "labels": {"is": name}}, "aggregationRule": {"clusterRoleSelectors": [{"matchLabels": {"is": selects}}]}});
    let plain = |name: &str| json!({"metadata": {"name": name, "labels": {"is": "plain"}}, "rules": [{"verbs": ["get"]}]});
    let mut roles =
        [aggregated("a", "b"), aggregated("b", "c"), aggregated("c", "plain"), plain("d"), plain("e")];
    Aggregation::fill_in(&mut roles);
    assert!(roles.iter().all(|role| role["rules"] == json!([{"verbs": ["get"]}])), "{roles:?}");
}
