//! Kinds with numeric limits: priority classes, disruption budgets, autoscalers, and limit ranges.

use serde_json::Value;

use super::{
    Kind, fixed,
    strategies::{check_amount, not_negative},
};
use kube_model::{
    object::{at, list, number, text},
    status::Cause,
};

/// The highest priority of classes that users create.
const PRIORITY_MAX: i64 = 1_000_000_000;
/// Names of classes that every cluster has.
const OF_SYSTEM: [&str; 2] = ["system-node-critical", "system-cluster-critical"];

pub(super) const PRIORITY_CLASSES: Kind = Kind {
    check: |class, old, causes| {
        let name = text(class, "metadata.name");
        if name.starts_with("system-") && !OF_SYSTEM.contains(&name) {
            let why = format!(
                "priority class names with 'system-' prefix are reserved for system use only. error: {name} is not a known system priority class"
            );
            causes.push(Cause::forbidden("metadata.name", &why));
        } else if !OF_SYSTEM.contains(&name)
            && number(class, "value").is_some_and(|value| value > PRIORITY_MAX)
        {
            let why = format!("maximum allowed value of a user defined priority is {PRIORITY_MAX}");
            causes.push(Cause::forbidden("value", &why));
        }
        fixed(class, old, "value", causes);
        fixed(class, old, "preemptionPolicy", causes);
    },
    ..Kind::PLAIN
};

pub(super) const BUDGETS: Kind = Kind {
    check: |budget, _, causes| {
        let (spec, parts) = (&budget["spec"], ["minAvailable", "maxUnavailable"]);
        if parts.iter().all(|part| at(spec, part).is_some()) {
            causes.push(Cause::invalid("spec", spec, "minAvailable and maxUnavailable cannot be both set"));
        }
        for part in parts {
            check_amount(spec, part, "spec", true, causes);
        }
    },
    ..Kind::PLAIN
};

pub(super) const AUTOSCALERS: Kind = Kind {
    check: |scaler, _, causes| {
        let (least, most) = (number(scaler, "spec.minReplicas"), number(scaler, "spec.maxReplicas"));
        let most = most.unwrap_or_default();
        not_negative(&scaler["spec"], "spec", &["minReplicas"], causes);
        match most {
            0 => causes.push(Cause::required("spec.maxReplicas", "must be set and greater than 0")),
            ..0 => {
                causes.push(Cause::invalid(
                    "spec.maxReplicas",
                    &most.into(),
                    "must be greater than or equal to 1",
                ));
            }
            _ => {}
        }
        if least.is_some_and(|least| most < least) {
            let why = "must be greater than or equal to `minReplicas`";
            causes.push(Cause::invalid("spec.maxReplicas", &most.into(), why));
        }
        for part in ["kind", "name"] {
            let path = format!("spec.scaleTargetRef.{part}");
            if text(scaler, &path).is_empty() {
                causes.push(Cause::required(path, ""));
            }
        }
        // Other metrics need running pods, so they cannot scale up from zero. In `autoscaling/v1`, metrics are in an
        // annotation.
        let is_outside = |metric: &Value| matches!(text(metric, "type"), "External" | "Object");
        let has_list = text(scaler, "apiVersion") != "autoscaling/v1";
        if least == Some(0) && has_list && !list(scaler, "spec.metrics").iter().any(is_outside) {
            let why =
                "must specify at least one Object or External metric to support scaling to zero replicas";
            causes.push(Cause::forbidden("spec.metrics", why));
        }
    },
    ..Kind::PLAIN
};

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn numbers_fit_each_other() {
        let fields = |kind: Kind, object: Value| {
            let mut causes = Vec::new();
            (kind.check)(&object, None, &mut causes);
            causes.into_iter().map(|cause| cause.field).collect::<Vec<_>>()
        };
        assert!(fields(BUDGETS, json!({"spec": {"minAvailable": "50%"}})).is_empty());
        assert_eq!(
            fields(BUDGETS, json!({"spec": {"minAvailable": "101%", "maxUnavailable": 1}})),
            ["spec", "spec.minAvailable"]
        );
        let target = json!({"kind": "Deployment", "name": "web"});
        assert_eq!(
            fields(
                AUTOSCALERS,
                json!({"spec": {"minReplicas": 5, "maxReplicas": 3, "scaleTargetRef": target}})
            ),
            ["spec.maxReplicas"]
        );
        let to_zero = |metric: &str| {
            let spec = json!({"minReplicas": 0, "maxReplicas": 3, "scaleTargetRef": target, "metrics": [{"type": metric}]});
            fields(AUTOSCALERS, json!({ "spec": spec }))
        };
        assert!(to_zero("External").is_empty());
        assert_eq!(to_zero("Resource"), ["spec.metrics"]);
        assert_eq!(
            fields(PRIORITY_CLASSES, json!({"metadata": {"name": "system-mine"}, "value": 1})),
            ["metadata.name"]
        );
        assert_eq!(
            fields(PRIORITY_CLASSES, json!({"metadata": {"name": "a"}, "value": 2_000_000_000})),
            ["value"]
        );
    }
}
