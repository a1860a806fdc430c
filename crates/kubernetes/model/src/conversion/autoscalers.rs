//! Converts autoscalers between `autoscaling/v2` and `v1`, which has one target and keeps the rest in annotations.
//!
//! The annotations hold JSON for types that no API version serves, so their field names are spelled out here.

use kube_json::{Value, json};

use crate::{
    api::{
        autoscaling_v1 as v1,
        autoscaling_v2::{
            self as v2, CrossVersionObjectReference, HPAScalingRules, HorizontalPodAutoscalerCondition,
            MetricSpec,
        },
        meta_v1::LabelSelector,
    },
    typed,
    types::TYPES,
    view::{List, Node, Shown, View, ViewMut},
};

const METRICS: &str = "autoscaling.alpha.kubernetes.io/metrics";
const BEHAVIOR: &str = "autoscaling.alpha.kubernetes.io/behavior";
const CONDITIONS: &str = "autoscaling.alpha.kubernetes.io/conditions";
const CURRENT_METRICS: &str = "autoscaling.alpha.kubernetes.io/current-metrics";
/// The annotations that only exist in `autoscaling/v1`.
pub const ANNOTATIONS: [&str; 4] = [METRICS, BEHAVIOR, CONDITIONS, CURRENT_METRICS];

/// Targets and current values have the same form, with a different prefix on each name.
const TARGET: &str = "target";
const CURRENT: &str = "current";

/// The members of a JSON object, already serialized, in Go's field order. Members that are `None` are omitted.
type Members<'a> = &'a [(&'a str, Option<String>)];

fn object(members: Members<'_>) -> String {
    let written = members.iter().filter_map(|(name, value)| Some(format!("\"{name}\":{}", value.as_ref()?)));
    format!("{{{}}}", written.collect::<Vec<_>>().join(","))
}

fn list(elements: impl Iterator<Item = String>) -> Option<String> {
    let elements: Vec<String> = elements.collect();
    (!elements.is_empty()).then(|| format!("[{}]", elements.join(",")))
}

fn always<'a>(field: impl View<'a>) -> Option<String> {
    Some(kube_json::go::json(&field.shown()))
}

fn if_set<'a>(field: impl View<'a>) -> Option<String> {
    always(field.given()?)
}

fn or_zero<'a>(quantity: impl View<'a>) -> Option<String> {
    if_set(quantity).or_else(|| Some("\"0\"".to_owned()))
}

fn selector(selector: LabelSelector<'_>) -> Option<String> {
    let members = [
        ("matchLabels", if_set(selector.match_labels())),
        ("matchExpressions", if_set(selector.match_expressions())),
    ];
    selector.is_set().then(|| object(&members))
}

fn reference(to: CrossVersionObjectReference<'_>) -> Option<String> {
    Some(object(&[
        ("kind", always(to.kind())),
        ("name", always(to.name())),
        ("apiVersion", if_set(to.api_version())),
    ]))
}

/// Serializes a metric spec, or a metric status cast to `MetricSpec`. Given a metric source, `amounts` returns the
/// target (for a spec) or the current value (for a status).
fn metric<'a>(metric: MetricSpec<'a>, word: &str, amounts: fn(Node<'a>) -> v2::MetricTarget<'a>) -> String {
    let [value, average, share] =
        ["Value", "AverageValue", "AverageUtilization"].map(|name| format!("{word}{name}"));
    // A status has no optional values.
    let optional = |quantity| if word == CURRENT { or_zero(quantity) } else { if_set(quantity) };
    let of_resource = |source: v2::ContainerResourceMetricSource<'a>, container| {
        let amounts = amounts(source.node());
        object(&[
            ("name", always(source.name())),
            (&share, if_set(amounts.average_utilization())),
            (&average, optional(amounts.average_value())),
            ("container", container),
        ])
    };
    let of_object = metric.object().given().map(|source| {
        object(&[
            ("target", reference(source.described_object())),
            ("metricName", always(source.metric().name())),
            (&value, or_zero(amounts(source.node()).value())),
            ("selector", selector(source.metric().selector())),
            ("averageValue", if_set(amounts(source.node()).average_value())),
        ])
    });
    let of_pods = metric.pods().given().map(|source| {
        object(&[
            ("metricName", always(source.metric().name())),
            (&average, or_zero(amounts(source.node()).average_value())),
            ("selector", selector(source.metric().selector())),
        ])
    });
    let external = metric.external().given().map(|source| {
        object(&[
            ("metricName", always(source.metric().name())),
            ("metricSelector", selector(source.metric().selector())),
            (&value, optional(amounts(source.node()).value())),
            (&average, if_set(amounts(source.node()).average_value())),
        ])
    });
    object(&[
        ("type", always(metric.r#type())),
        ("object", of_object),
        ("pods", of_pods),
        ("resource", metric.resource().given().map(|source| of_resource(source.cast(), None))),
        (
            "containerResource",
            metric.container_resource().given().map(|source| of_resource(source, always(source.container()))),
        ),
        ("external", external),
    ])
}

/// The behavior annotation uses Go's field names.
fn rules(rules: HPAScalingRules<'_>) -> Option<String> {
    let policies = rules.policies().iter().map(|policy| {
        object(&[
            ("Type", always(policy.r#type())),
            ("Value", always(policy.value())),
            ("PeriodSeconds", always(policy.period_seconds())),
        ])
    });
    let members = [
        ("StabilizationWindowSeconds", always(rules.stabilization_window_seconds())),
        ("SelectPolicy", always(rules.select_policy())),
        ("Policies", list(policies).or_else(|| Some("null".to_owned()))),
        ("Tolerance", always(rules.tolerance())),
    ];
    Some(if rules.is_set() { object(&members) } else { "null".to_owned() })
}

fn condition(condition: HorizontalPodAutoscalerCondition<'_>) -> String {
    object(&[
        ("type", always(condition.r#type())),
        ("status", always(condition.status())),
        ("lastTransitionTime", always(condition.last_transition_time())),
        ("reason", if_set(condition.reason())),
        ("message", if_set(condition.message())),
        ("observedGeneration", if_set(condition.observed_generation())),
    ])
}

pub(super) fn to_v1(tree: &mut Value) {
    let autoscaler = v2::HorizontalPodAutoscaler::of(tree);
    let spec = autoscaler.spec();
    let status = autoscaler.status();
    let cpu_target = |metric: MetricSpec<'_>| {
        metric
            .resource()
            .target()
            .average_utilization()
            .opt()
            .filter(|_| metric.r#type() == "Resource" && metric.resource().name() == "cpu")
    };
    let target = spec.metrics().iter().find_map(cpu_target);
    let of_cpu = status
        .current_metrics()
        .iter()
        .filter(|metric| metric.r#type() == "Resource" && metric.resource().name() == "cpu");
    let current =
        of_cpu.filter_map(|metric| metric.resource().current().average_utilization().opt()).next_back();
    let others = spec.metrics().iter().filter(|other| cpu_target(*other).is_none());
    let behavior = spec.behavior().given();
    let annotations = [
        list(
            others.map(|other| {
                metric(other, TARGET, |source| source.cast::<v2::PodsMetricSource<'_>>().target())
            }),
        ),
        behavior.map(|behavior| {
            object(&[("ScaleUp", rules(behavior.scale_up())), ("ScaleDown", rules(behavior.scale_down()))])
        }),
        list(status.conditions().iter().map(condition)),
        list(status.current_metrics().iter().map(|own| {
            metric(own.cast(), CURRENT, |source| source.cast::<v2::PodsMetricStatus<'_>>().current().cast())
        })),
    ];
    let replicas = status.json().is_object().then(|| status.current_replicas().get());
    if let Some(spec) = tree.get_mut("spec").and_then(Value::as_object_mut) {
        spec.retain(|name, _| name != "metrics" && name != "behavior");
    }
    if let Some(status) = tree.get_mut("status").and_then(Value::as_object_mut) {
        status.retain(|name, _| name != "currentMetrics" && name != "conditions");
    }
    let mut autoscaler = v1::HorizontalPodAutoscalerMut::of(tree);
    target.into_iter().for_each(|percent| autoscaler.spec().target_cpu_utilization_percentage().set(percent));
    current
        .into_iter()
        .for_each(|percent| autoscaler.status().current_cpu_utilization_percentage().set(percent));
    replicas.into_iter().for_each(|count| autoscaler.status().current_replicas().set(count));
    for (key, text) in ANNOTATIONS.into_iter().zip(annotations) {
        match text {
            Some(text) => autoscaler.metadata().annotations().insert(key, &text),
            None => autoscaler.metadata().annotations().remove(key),
        }
    }
}

pub(super) fn to_v2(tree: &mut Value) {
    let mut old = v1::HorizontalPodAutoscalerMut::of(tree);
    let target = old.spec().target_cpu_utilization_percentage().take();
    let current = old.status().current_cpu_utilization_percentage().take();
    // An annotation that cannot be read is dropped.
    let [metrics, behavior, conditions, currents] = ANNOTATIONS.map(|key| {
        let value: Value =
            serde_json::from_str(old.read().metadata().annotations().get(key).get()).unwrap_or_default();
        old.metadata().annotations().remove(key);
        value
    });
    let of_cpu = |word: &str, percent: Value| {
        let source = json!({"name": "cpu", (format!("{word}AverageUtilization")): percent});
        percent.is_number().then(|| read_metric(&json!({"type": "Resource", "resource": source}), word))
    };
    let all = |metrics: &Value, word: &str| -> Vec<Value> {
        List::<Node<'_>>::of(metrics).iter().map(|metric| read_metric(metric.json(), word)).collect()
    };
    let metrics = all(&metrics, TARGET).into_iter().chain(of_cpu(TARGET, target));
    let currents =
        if currents.is_array() { all(&currents, CURRENT) } else { Vec::from_iter(of_cpu(CURRENT, current)) };

    let mut autoscaler = v2::HorizontalPodAutoscalerMut::of(tree);
    autoscaler.spec().metrics().set_json(checked_list::<MetricSpec<'_>>(metrics));
    let behavior = checked::<v2::HorizontalPodAutoscalerBehavior<'_>>(with_public_names(behavior));
    autoscaler
        .spec()
        .behavior()
        .set_json(behavior.filter(|behavior| *behavior != json!({})).unwrap_or_default());
    if autoscaler.status().json().is_object() {
        let replicas = autoscaler.read().status().current_replicas().get();
        let conditions = conditions.as_array().into_iter().flatten().cloned();
        let mut status = autoscaler.status();
        status.current_replicas().set(replicas);
        status.conditions().set_json(checked_list::<HorizontalPodAutoscalerCondition<'_>>(conditions));
        status.current_metrics().set_json(checked_list::<v2::MetricStatus<'_>>(currents.into_iter()));
    }
    if let Some(status) = tree.get_mut("status").and_then(Value::as_object_mut) {
        status.entry("currentMetrics").or_insert(Value::Null);
    }
}

/// Reads a metric from an annotation. The target's type is inferred from which value is set.
fn read_metric(metric: &Value, word: &str) -> Value {
    let mut read = json!({"type": metric["type"]});
    for name in ["object", "pods", "resource", "containerResource", "external"] {
        let Some(source) = metric.get(name).filter(|source| source.is_object()) else { continue };
        let [mut value, average, share] =
            ["Value", "AverageValue", "AverageUtilization"].map(|name| &source[format!("{word}{name}")]);
        let average = if name == "object" { &source["averageValue"] } else { average };
        // If another value is set, a zero here is only a placeholder and means "unset".
        if name == "object" && word == TARGET && !average.is_null() && value == "0" {
            value = &Value::Null;
        }
        let average = if !share.is_null() && average == "0" { &Value::Null } else { average };
        let kind = match name {
            "resource" | "containerResource" if !share.is_null() => "Utilization",
            "external" if !value.is_null() => "Value",
            "object" if average.is_null() => "Value",
            _ => "AverageValue",
        };
        let selector = if name == "external" { &source["metricSelector"] } else { &source["selector"] };
        // Fields that do not belong to this type of source are dropped later, by `checked`.
        read[name] = json!({
            word: {"type": kind, "value": value, "averageValue": average, "averageUtilization": share},
            "name": source["name"],
            "container": source["container"],
            "describedObject": source["target"],
            "metric": {"name": source["metricName"], "selector": selector},
        });
    }
    read
}

/// Go matches field names case-insensitively.
fn with_public_names(tree: Value) -> Value {
    let public = |name: String| {
        name.split_at_checked(1).map_or(name.clone(), |(first, rest)| first.to_lowercase() + rest)
    };
    match tree {
        Value::Object(map) => {
            map.into_iter().map(|(name, value)| (public(name.into()), with_public_names(value))).collect()
        }
        Value::Array(list) => list.into_iter().map(with_public_names).collect(),
        other => other,
    }
}

/// The tree in the normal form of a type, if it is valid for that type.
fn checked<'a, V: View<'a>>(tree: Value) -> Option<Value> {
    typed::read(TYPES.named(V::TYPE)?, Some(tree).filter(Value::is_object)?, &mut Vec::new()).ok()
}

fn checked_list<'a, V: View<'a>>(trees: impl Iterator<Item = Value>) -> Value {
    let list: Vec<Value> = trees.filter_map(checked::<V>).collect();
    if list.is_empty() { Value::Null } else { list.into() }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn what_the_first_version_lacks_survives_in_annotations() {
        let resource = |name: &str| json!({"type": "Resource", "resource": {"name": name, "target": {"type": "Utilization", "averageUtilization": 50}}});
        let queue = json!({"type": "External", "external": {"metric": {"name": "queue"}, "target": {"type": "Value", "value": "3"}}});
        let autoscaler = json!({
            "metadata": {"name": "a"},
            "spec": {"maxReplicas": 3, "metrics": [resource("memory"), queue, resource("cpu")],
                "behavior": {"scaleDown": {"stabilizationWindowSeconds": 5}}},
            "status": {"desiredReplicas": 0, "currentMetrics": null},
        });
        let mut tree = autoscaler.clone();
        to_v1(&mut tree);
        assert_eq!(tree["spec"], json!({"maxReplicas": 3, "targetCPUUtilizationPercentage": 50}));
        assert_eq!(tree["status"], json!({"currentReplicas": 0, "desiredReplicas": 0}));
        assert_eq!(
            tree["metadata"]["annotations"][METRICS],
            r#"[{"type":"Resource","resource":{"name":"memory","targetAverageUtilization":50}},{"type":"External","external":{"metricName":"queue","targetValue":"3"}}]"#
        );
        to_v2(&mut tree);
        assert_eq!(tree, autoscaler);
    }

    #[test]
    fn annotations_that_cannot_be_read_are_dropped() {
        for text in ["x", "[1]", r#"[{"type":5}]"#, r#"{"ScaleUp":7}"#] {
            let mut tree = json!({"metadata": {"annotations": {BEHAVIOR: text, CONDITIONS: text}}, "spec": {"maxReplicas": 3}});
            to_v2(&mut tree);
            assert_eq!(tree, json!({"metadata": {}, "spec": {"maxReplicas": 3}}), "{text}");
        }
    }
}
