//! The rules for label selectors in objects.

use kube_model::{
    api::meta_v1::{LabelSelector, LabelSelectorRequirement},
    names::Format,
    view::{Map, Text},
};

use super::Errors;

impl Errors {
    pub(crate) fn label_selector(&mut self, selector: LabelSelector<'_>) {
        self.labels(selector.match_labels());
        selector.match_expressions().iter().for_each(|requirement| self.label_requirement(requirement));
    }

    fn label_requirement(&mut self, requirement: LabelSelectorRequirement<'_>) {
        let values = self.check(requirement.values());
        match requirement.operator().get() {
            "In" | "NotIn" => values.required_because("must be specified when `operator` is 'In' or 'NotIn'"),
            "Exists" | "DoesNotExist" => {
                values.forbidden("may not be specified when `operator` is 'Exists' or 'DoesNotExist'")
            }
            _ => self.check(requirement.operator()).that(false, "not a valid selector operator"),
        };
        self.check(requirement.key()).format(Format::QualifiedName);
        for value in requirement.values() {
            self.check(value).format(Format::LabelValue);
        }
    }
}

/// Whether a selector has no conditions.
pub(crate) fn is_empty(selector: LabelSelector<'_>) -> bool {
    selector.match_labels().is_empty() && selector.match_expressions().is_empty()
}

/// Whether labels meet all conditions of a selector. A nil selector selects nothing.
pub(crate) fn selects<'a>(selector: LabelSelector<'_>, labels: Map<'a, Text<'a>>) -> bool {
    let value_of = |key: &str| labels.json().get(key).and_then(kube_json::Value::as_str);
    let holds = |requirement: LabelSelectorRequirement<'_>| {
        let value = value_of(requirement.key().get());
        let is_listed = value.is_some_and(|value| requirement.values().contains(value));
        match requirement.operator().get() {
            "In" => is_listed,
            "NotIn" => !is_listed,
            "Exists" => value.is_some(),
            "DoesNotExist" => value.is_none(),
            _ => false,
        }
    };
    !selector.is_missing()
        && selector.match_labels().iter().all(|(key, value)| value_of(key) == Some(value.get()))
        && selector.match_expressions().iter().all(holds)
}
