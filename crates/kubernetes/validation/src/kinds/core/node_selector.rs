//! Node selectors, which match on labels and on the node's name.

use kube_model::api::core_v1::{NodeSelector, NodeSelectorRequirement, NodeSelectorTerm};

use crate::prelude::*;

const UNKNOWN_OPERATOR: &str = "not a valid selector operator";

pub(crate) fn validate(selector: NodeSelector<'_>, e: &mut Errors) {
    e.check(selector.node_selector_terms()).required_because("must have at least one node selector term");
    for required in selector.node_selector_terms() {
        term(required, Format::LabelValue, e);
    }
}

/// `values` is the format of the values that labels are compared with.
pub(crate) fn term(term: NodeSelectorTerm<'_>, values: Format, e: &mut Errors) {
    for requirement in term.match_expressions() {
        on_label(requirement, e);
        for value in requirement.values() {
            e.check(value).format(values);
        }
    }
    for requirement in term.match_fields() {
        on_field(requirement, e);
    }
}

fn on_label(requirement: NodeSelectorRequirement<'_>, e: &mut Errors) {
    let values = requirement.values();
    match (requirement.operator().get(), values.len()) {
        ("In" | "NotIn", 1..) | ("Exists" | "DoesNotExist", 0) | ("Gt" | "Lt", 1) => {}
        ("In" | "NotIn", _) => e.required(values, "must be specified when `operator` is 'In' or 'NotIn'"),
        ("Exists" | "DoesNotExist", _) => {
            e.forbidden(values, "may not be specified when `operator` is 'Exists' or 'DoesNotExist'");
        }
        ("Gt" | "Lt", _) => {
            e.required(values, "must be specified single value when `operator` is 'Lt' or 'Gt'");
        }
        _ => e.invalid(requirement.operator(), UNKNOWN_OPERATOR),
    }
    e.check(requirement.key()).format(Format::QualifiedName);
}

fn on_field(requirement: NodeSelectorRequirement<'_>, e: &mut Errors) {
    let values = requirement.values();
    if !requirement.operator().is_any(&["In", "NotIn"]) {
        e.invalid(requirement.operator(), UNKNOWN_OPERATOR);
    } else if values.len() != 1 {
        e.required(
            values,
            "must be only one value when `operator` is 'In' or 'NotIn' for node field selector",
        );
    }
    if requirement.key() != "metadata.name" {
        return e.invalid(requirement.key(), "not a valid field selector key");
    }
    for name in values {
        e.check(name).format(Format::DnsSubdomain);
    }
}
