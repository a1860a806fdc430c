//! The metrics that an autoscaler follows.

use kube_model::api::autoscaling_v2::{
    CrossVersionObjectReference, MetricIdentifier, MetricSpec, MetricTarget,
};

use crate::{kinds::core::resources, prelude::*};

const TYPES: [&str; 5] = ["ContainerResource", "External", "Object", "Pods", "Resource"];

/// Validates a reference to an object, and returns whether its `apiVersion` can be read.
pub(super) fn reference(reference: CrossVersionObjectReference<'_>, e: &mut Errors) -> bool {
    e.check(reference.kind()).required().format(Format::PathSegment);
    e.check(reference.name()).required().format(Format::PathSegment);
    let version = reference.api_version();
    let is_readable = version.get().matches('/').count() < 2;
    if !is_readable {
        e.invalid(version, format!("unexpected GroupVersion string: {version}"));
    }
    is_readable
}

pub(super) fn validate(metric: MetricSpec<'_>, e: &mut Errors) {
    e.check(metric.r#type()).required_because("must specify a metric source type");
    e.check(metric.r#type()).one_of(&TYPES);
    first_source(metric, e);
    let sources = [
        ("Object", metric.object().node()),
        ("External", metric.external().node()),
        ("Pods", metric.pods().node()),
        ("Resource", metric.resource().node()),
        ("ContainerResource", metric.container_resource().node()),
    ];
    for (_, source) in sources.iter().filter(|(kind, _)| metric.r#type() == *kind) {
        e.check(*source).required_because("must populate information for the given metric source");
    }
    if sources.iter().filter(|(_, source)| source.is_set()).count() > 1 {
        for (_, source) in sources.iter().filter(|(kind, _)| metric.r#type() != *kind) {
            e.check(*source).forbidden("must populate the given metric source only");
        }
    }
}

/// If several sources are set, only one is validated.
fn first_source(metric: MetricSpec<'_>, e: &mut Errors) {
    if let Some(source) = metric.object().given() {
        reference(source.described_object(), e);
        let target = named_target(source.metric(), source.target(), e);
        if !target.value().is_set() {
            e.check(target.average_value())
                .required_because("must set either a target value or averageValue");
        }
    } else if let Some(source) = metric.external().given() {
        let target = named_target(source.metric(), source.target(), e);
        either(
            target.average_value().node(),
            target.value().node(),
            "a target value for metric",
            "a per-pod target",
            e,
        );
    } else if let Some(source) = metric.pods().given() {
        let target = named_target(source.metric(), source.target(), e);
        e.check(target.average_value()).required_because("must specify a positive target averageValue");
    } else if let Some(source) = metric.resource().given() {
        e.check(source.name()).required_because("must specify a resource name");
        target_of_resource(source.target(), e);
    } else if let Some(source) = metric.container_resource().given() {
        if e.check(source.name()).required_because("must specify a resource name").ok() {
            resources::container_name(&source.name().field_path(), source.name().get(), e);
        }
        e.check(source.container()).required_because("must specify a container").format(Format::DnsLabel);
        target_of_resource(source.target(), e);
    }
}

fn named_target<'a>(
    metric: MetricIdentifier<'_>,
    given: MetricTarget<'a>,
    e: &mut Errors,
) -> MetricTarget<'a> {
    e.check(metric.name()).required_because("must specify a metric name").format(Format::PathSegment);
    target(given, e);
    given
}

fn target_of_resource(given: MetricTarget<'_>, e: &mut Errors) {
    target(given, e);
    either(
        given.average_utilization().node(),
        given.average_value().node(),
        "a target raw value",
        "a target utilization",
        e,
    );
}

/// Exactly one of two targets must be set. With neither, the error names the first; with both, the second.
fn either(first: Node<'_>, second: Node<'_>, one: &str, other: &str, e: &mut Errors) {
    match (first.is_set(), second.is_set()) {
        (false, false) => e.required(first, format!("must set either {one} or {other}")),
        (true, true) => e.forbidden(second, format!("may not set both {one} and {other}")),
        _ => {}
    }
}

fn target(target: MetricTarget<'_>, e: &mut Errors) {
    let kind = target.r#type();
    e.check(kind).required_because("must specify a metric target type");
    e.check(kind).that(
        kind.is_any(&["Utilization", "Value", "AverageValue"]),
        "must be either Utilization, Value, or AverageValue",
    );
    for value in [target.value(), target.average_value()] {
        e.check(value).that(value.get() > 0, "must be positive");
    }
    e.check(target.average_utilization())
        .that(target.average_utilization().get() > 0, "must be greater than 0");
}
