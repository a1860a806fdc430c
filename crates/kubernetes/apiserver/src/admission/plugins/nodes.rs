//! `TaintNodesByCondition`: adds a taint to new nodes, so that no pods are scheduled to them until they are
//! ready.

use serde_json::{Value, json};

use super::Asked;
use crate::{
    object::{list, set},
    status::Result,
};

pub(super) fn mutate(asked: &Asked<'_>, node: &mut Value, _: Option<&Value>) -> Result<()> {
    if !asked.creates("", "nodes") {
        return Ok(());
    }
    let taint = json!({"key": "node.kubernetes.io/not-ready", "effect": "NoSchedule"});
    let mut taints = list(node, "spec.taints").to_vec();
    if !taints.iter().any(|own| own["key"] == taint["key"] && own["effect"] == taint["effect"]) {
        taints.push(taint);
        set(node, "spec.taints", taints);
    }
    Ok(())
}
