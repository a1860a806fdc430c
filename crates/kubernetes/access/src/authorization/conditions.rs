//! The `matchConditions` of an authorization webhook: expressions that select the requests it is asked about.

use std::sync::LazyLock;

use kube_cel::{ANY, COST_MAX, Form, Program, Val};
use kube_json::{Value, json};

use super::Effort;

/// The [`Effort`] that one unit of an expression's cost counts as.
const WORDS_OF_UNIT: usize = 10;

/// The type of the variable `request`.
static REQUEST: LazyLock<Value> = LazyLock::new(|| {
    let text = json!({"type": "string"});
    let list = |items: &Value| json!({"type": "array", "items": items});
    let object = |properties: Value| json!({"type": "object", "properties": properties});
    let requirement = object(json!({"key": text, "operator": text, "values": list(&text)}));
    let selector = object(json!({"rawSelector": text, "requirements": list(&requirement)}));
    object(json!({
        "user": text, "uid": text, "groups": list(&text), "extra": {"type": "object", "additionalProperties": list(&text)},
        "nonResourceAttributes": object(json!({"verb": text, "path": text})),
        "resourceAttributes": object(json!({
            "verb": text, "group": text, "version": text, "namespace": text, "resource": text, "subresource": text, "name": text,
            "fieldSelector": selector, "labelSelector": selector,
        })),
    }))
});

#[derive(Default)]
pub(super) struct Conditions(Vec<Program>);

impl Conditions {
    pub(super) fn add(&mut self, expression: &str) -> Result<(), String> {
        let (program, result) = Program::typed(expression, &[("request", Form::Schema(&REQUEST))])?;
        if result.to_string() != "bool" {
            return Err(format!("must evaluate to bool but got {result}"));
        }
        self.0.push(program);
        Ok(())
    }

    /// Whether all conditions hold for the spec of a review. One false condition makes the result false, even if
    /// another fails to evaluate.
    pub(super) fn hold(&self, spec: &Value, effort: &Effort) -> Result<bool, String> {
        let mut result = Ok(true);
        for (at, program) in self.0.iter().enumerate() {
            let budget = COST_MAX.min((effort.left() / WORDS_OF_UNIT) as u64);
            let mut left = budget;
            let value = program.run(&[("request", Val::of(spec, &ANY))], &mut left);
            effort.spend(usize::try_from(budget - left).unwrap_or(usize::MAX).saturating_mul(WORDS_OF_UNIT));
            match value {
                Ok(Val::Bool(true)) => {}
                Ok(Val::Bool(false)) => return Ok(false),
                Ok(_) => result = Err(format!("matchConditions[{at}] is not a bool")),
                Err(why) => result = Err(format!("matchConditions[{at}]: {why}")),
            }
        }
        result
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_costly_condition_is_not_decided_with_a_small_effort() {
        let mut conditions = Conditions::default();
        conditions.add("!request.groups.all(a, request.groups.all(b, a == b))").unwrap();
        let spec = json!({"groups": vec!["g"; 200]});
        assert!(conditions.hold(&spec, &Effort::small()).is_err());
        assert_eq!(conditions.hold(&spec, &Effort::unlimited()), Ok(false));
    }
}
