//! Tolerations, of pods and of runtime classes.

use kube_model::api::core_v1::Toleration;

use crate::prelude::*;

pub(crate) fn validate(tolerations: List<'_, Toleration<'_>>, e: &mut Errors) {
    for toleration in tolerations {
        let operator = toleration.operator();
        let effect = toleration.effect();
        let value = toleration.value();
        e.check(toleration.key()).optional().format(Format::QualifiedName);
        e.check(operator).that(
            toleration.key().is_set() || operator == "Exists",
            "operator must be Exists when `key` is empty, which means \"match all values and all keys\"",
        );
        e.check(effect).that(
            !toleration.toleration_seconds().is_set() || effect == "NoExecute",
            "effect must be 'NoExecute' when `tolerationSeconds` is set",
        );
        match operator.get() {
            "" | "Equal" => {
                let problems = Format::LabelValue.problems(value.get());
                if !problems.is_empty() {
                    e.invalid_value(operator, value, problems.join(";"));
                }
            }
            "Exists" if value.is_set() => {
                e.invalid_value(operator, value, "value must be empty when `operator` is 'Exists'");
            }
            "Exists" => {}
            // Numeric comparison is a disabled feature, although the error lists its operators.
            "Lt" | "Gt" => e.unsupported(operator, &["Equal", "Exists", "Lt", "Gt"]),
            _ => e.unsupported(operator, &["Equal", "Exists"]),
        }
        e.check(effect).optional().one_of(&["NoSchedule", "PreferNoSchedule", "NoExecute"]);
    }
}

/// What identifies a toleration: everything but its duration.
pub(crate) fn identity<'a>(toleration: Toleration<'a>) -> [&'a str; 4] {
    [toleration.key(), toleration.operator(), toleration.value(), toleration.effect()].map(|part| part.get())
}
