//! The roles and bindings that every cluster has, taken from the release's own lists.

use std::{collections::BTreeMap, path::Path};

use anyhow::{Context, Result};
use serde_json::Value;

use super::{items, read, text};

const DIRECTORY: &str = "plugin/pkg/auth/authorizer/rbac/bootstrappolicy/testdata";
const LISTS: [&str; 6] = [
    "cluster-roles",
    "cluster-role-bindings",
    "controller-roles",
    "controller-role-bindings",
    "namespace-roles",
    "namespace-role-bindings",
];

/// Returns `default-rbac.jsonl`, sorted by kind, namespace and name.
pub(super) fn lines(kubernetes: &Path) -> Result<String> {
    let mut lines = BTreeMap::new();
    for name in LISTS {
        let file = kubernetes.join(DIRECTORY).join(format!("{name}.yaml"));
        let list: Value =
            serde_saphyr::from_str(&read(&file)?).with_context(|| format!("parsing {}", file.display()))?;
        for object in items(&list["items"]) {
            let key = [&object["kind"], &object["metadata"]["namespace"], &object["metadata"]["name"]];
            lines.insert(key.map(|part| text(part).to_owned()), line(object));
        }
    }
    Ok(lines.into_values().collect())
}

fn line(object: &Value) -> String {
    let metadata = &object["metadata"];
    // Only cluster roles have labels that vary and must be stored: aggregation selects roles by label.
    let labels = if object["kind"] == "ClusterRole" { &metadata["labels"] } else { &Value::Null };
    // A cluster role binding can only refer to a cluster role.
    let is_cluster_binding = object["kind"] == "ClusterRoleBinding";
    let role = if is_cluster_binding { &object["roleRef"]["name"] } else { &object["roleRef"] };
    let parts = [
        ("kind", &object["kind"]),
        ("namespace", &metadata["namespace"]),
        ("name", &metadata["name"]),
        ("labels", labels),
        ("aggregationRule", &object["aggregationRule"]),
        ("rules", &object["rules"]),
        ("role", role),
        ("subjects", &object["subjects"]),
    ];
    let given =
        parts.iter().filter(|(key, value)| !value.is_null() || (*key == "subjects" && !role.is_null()));
    let members: Vec<String> = given.map(|(key, value)| format!("\"{key}\":{value}")).collect();
    format!("{{{}}}\n", members.join(","))
}
