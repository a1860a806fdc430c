//! Aggregated cluster roles. Their rules are those of the roles that they select.

use serde_json::Value;

use crate::{
    object::{at, list, name, set},
    selector::Selector,
};

/// How deeply aggregated roles can select other aggregated roles.
const LEVELS: usize = 3;

/// Sets the rules of all aggregated roles.
pub(crate) fn aggregate(roles: &mut [Value]) {
    for _ in 0..LEVELS {
        let mut is_changed = false;
        for index in 0..roles.len() {
            if at(&roles[index], "aggregationRule").is_some() {
                let rules = gathered(&roles[index], roles);
                is_changed |= rules != list(&roles[index], "rules");
                set(&mut roles[index], "rules", rules);
            }
        }
        if !is_changed {
            return;
        }
    }
}

/// The rules of all roles that a role selects, without duplicates.
fn gathered(role: &Value, roles: &[Value]) -> Vec<Value> {
    let selectors = list(role, "aggregationRule.clusterRoleSelectors").iter().filter_map(Selector::of_object);
    let mut rules: Vec<Value> = Vec::new();
    for selector in selectors {
        for other in roles.iter().filter(|other| name(other) != name(role) && selector.fits(other)) {
            for rule in list(other, "rules") {
                if !rules.contains(rule) {
                    rules.push(rule.clone());
                }
            }
        }
    }
    rules
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn rules_are_gathered_once() {
        let role = |name: &str, label: &str, verbs: &[&str]| {
            json!({"metadata": {"name": name, "labels": {"to": label}},
            "rules": verbs.iter().map(|verb| json!({"verbs": [verb]})).collect::<Vec<_>>()})
        };
        let mut all = role("all", "all", &["old"]);
        all["aggregationRule"] = json!({"clusterRoleSelectors": [{"matchLabels": {"to": "all"}}]});
        let roles = [
            all.clone(),
            role("a", "all", &["get"]),
            role("b", "all", &["get", "list"]),
            role("c", "no", &["put"]),
        ];
        assert_eq!(gathered(&all, &roles), [json!({"verbs": ["get"]}), json!({"verbs": ["list"]})]);
    }

    #[test]
    fn aggregated_roles_include_others() {
        let role = |name: &str, selects: &str| {
            json!({"metadata": {"name": name, "labels": {"is": name}}, "rules": null,
            "aggregationRule": {"clusterRoleSelectors": [{"matchLabels": {"is": selects}}]}})
        };
        let rules = json!([{"verbs": ["get"]}]);
        let plain = json!({"metadata": {"name": "d", "labels": {"is": "d"}}, "rules": rules});
        let mut roles = [role("a", "b"), role("b", "c"), role("c", "d"), plain];
        aggregate(&mut roles);
        assert!(roles.iter().all(|role| role["rules"] == rules), "{roles:?}");
    }
}
