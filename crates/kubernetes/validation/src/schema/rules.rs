//! Evaluates the CEL rules of a schema (`x-kubernetes-validations`).

use std::collections::BTreeMap;

use kube_cel::{Form, Patterns, Program, Trouble, Val};
use kube_json::Value;
use kube_model::{
    api::apiextensions_v1::ValidationRule,
    custom::{within, within_field},
};

use super::{
    CAUSES_MAX, Schema,
    words::{OldElements, Steps, field_at, of_self},
};
use crate::prelude::*;

const NO_BUDGET: &str =
    "validation failed due to running out of cost budget, no further validation rules will be run";

/// The rules of a schema and of its subschemas.
#[derive(Debug)]
pub(super) struct Expressions {
    own: Vec<Rule>,
    properties: BTreeMap<String, Expressions>,
    items: Option<Box<Expressions>>,
    others: Option<Box<Expressions>>,
    /// The rules in `allOf`, by index. A new definition cannot have any.
    all: Vec<Expressions>,
}

/// Compiles a rule of a schema.
type Compiler<'c> = &'c dyn Fn(Schema<'_>, ValidationRule<'_>) -> Result<Program, String>;

#[derive(Debug)]
struct Rule {
    /// An error if the rule was stored by a server that supports more syntax than this one.
    program: Result<Program, String>,
    message: Option<Program>,
    uses_old: bool,
    /// The rule as it is written in the definition.
    given: Value,
}

impl Expressions {
    /// The rules of a stored schema, whose types were checked when it was written.
    pub(super) fn read(schema: Schema<'_>) -> Expressions {
        Expressions::compile(schema, &|_, rule| Program::parse(rule.rule().get()))
    }

    /// The rules of a schema that is being validated.
    pub(super) fn typed(schema: Schema<'_>, is_root: bool) -> Expressions {
        Expressions::compile(schema, &|own, rule| {
            let form = of_self(own, is_root && std::ptr::eq(own.json(), schema.json()));
            let old =
                if rule.optional_old_self().get() { Form::Optional(&form) } else { Form::Schema(&form) };
            Program::typed(rule.rule().get(), &[("self", Form::Schema(&form)), ("oldSelf", old)])
                .map(|(program, _)| program)
        })
    }

    fn compile(schema: Schema<'_>, compiler: Compiler<'_>) -> Expressions {
        let rule = |rule: ValidationRule<'_>| {
            let program = compiler(schema, rule);
            let uses_old = program.as_ref().is_ok_and(|program| program.uses("oldSelf"));
            let message = rule.message_expression().opt().and_then(|source| Program::parse(source).ok());
            Rule { program, message, uses_old, given: rule.json().clone() }
        };
        let inner = |schema: Schema<'_>| {
            Some(Expressions::compile(schema, compiler)).filter(|rules| !rules.is_empty())
        };
        let properties = schema.properties().iter();
        Expressions {
            own: schema
                .x_kubernetes_validations()
                .iter()
                .filter(|own| !own.rule().get().trim().is_empty())
                .map(rule)
                .collect(),
            properties: properties
                .filter_map(|(name, child)| Some((name.to_owned(), inner(child)?)))
                .collect(),
            items: schema.item_schema().and_then(inner).map(Box::new),
            others: schema.value_schema().and_then(inner).map(Box::new),
            all: schema.all_of().iter().filter_map(inner).collect(),
        }
    }

    pub(super) fn is_empty(&self) -> bool {
        self.own.is_empty()
            && self.properties.is_empty()
            && self.items.is_none()
            && self.others.is_none()
            && self.all.is_empty()
    }

    /// Evaluates the rules for a value. `old` is the value that it replaces. If `forgives` is set, an unchanged value
    /// may break rules.
    pub(super) fn check(
        &self,
        schema: Schema<'_>,
        value: &Value,
        old: Option<&Value>,
        forgives: bool,
        budget: &mut u64,
    ) -> Vec<Cause> {
        let mut check = Check { budget: *budget, causes: Vec::new(), patterns: Patterns::new(), forgives };
        if !self.is_empty() {
            // An error only means that the evaluation has stopped early.
            let _ = check.value(self, schema, Values { new: value, old, is_same: false }, &mut String::new());
        }
        *budget = check.budget;
        check.causes
    }
}

/// The evaluation has been stopped. No further rules are evaluated.
struct Stopped;

/// A new value and the old value that it replaces.
#[derive(Clone, Copy)]
struct Values<'v> {
    new: &'v Value,
    old: Option<&'v Value>,
    /// Whether `new` is nested in an unchanged value. This can be known even when `old` is not.
    is_same: bool,
}

struct Check {
    budget: u64,
    causes: Vec<Cause>,
    /// Kept here because the rules are evaluated again for each element of a list.
    patterns: Patterns,
    forgives: bool,
}

impl Check {
    fn value(
        &mut self,
        rules: &Expressions,
        schema: Schema<'_>,
        values: Values<'_>,
        path: &mut String,
    ) -> Result<(), Stopped> {
        if values.new.is_null() {
            return Ok(());
        }
        if self.causes.len() >= CAUSES_MAX {
            return Err(Stopped);
        }
        // A null value counts as absent, so rules that compare with the old value are skipped.
        let old = values.old.filter(|old| !old.is_null());
        let is_same = values.is_same || (self.forgives && old == Some(values.new));
        let values = Values { old, is_same, ..values };
        rules.own.iter().try_for_each(|rule| self.rule(rule, schema, values, path))?;
        rules.all.iter().try_for_each(|rules| self.value(rules, schema, values, path))?;
        for (name, new) in values.new.as_object().into_iter().flatten() {
            let inner = Values { new, old: old.and_then(|old| old.get(name)), is_same };
            match (rules.properties.get(name.as_str()), &rules.others, schema.field_schema(name)) {
                (Some(rules), _, Some(child)) => {
                    within_field(path, name, |path| self.value(rules, child, inner, path))?;
                }
                (None, Some(rules), Some(child)) => {
                    within(path, format_args!("[{name}]"), |path| self.value(rules, child, inner, path))?;
                }
                _ => {}
            }
        }
        if let (Some(list), Some(rules), Some(items)) =
            (values.new.as_array(), &rules.items, schema.item_schema())
        {
            let old_elements = OldElements::new(schema, old);
            for (at, new) in list.iter().enumerate() {
                let inner = Values { new, old: old_elements.of(new), is_same };
                within(path, format_args!("[{at}]"), |path| self.value(rules, items, inner, path))?;
            }
        }
        Ok(())
    }

    fn rule(
        &mut self,
        rule: &Rule,
        schema: Schema<'_>,
        values: Values<'_>,
        path: &str,
    ) -> Result<(), Stopped> {
        let given = ValidationRule::of(&rule.given);
        let optional = given.optional_old_self().get();
        if rule.uses_old && values.old.is_none() && !optional {
            return Ok(());
        }
        let mut names = vec![("self", Val::of(values.new, schema.json()))];
        let before = values.old.map(|old| Val::of(old, schema.json()));
        let before = if optional { Some(before.map_or(Val::Optional(None), Val::some)) } else { before };
        names.extend(before.map(|before| ("oldSelf", before)));
        let message = Some(given.message().get().trim()).filter(|message| !message.is_empty());
        let named = message.unwrap_or(given.rule().get().trim());
        let result = match &rule.program {
            Ok(_) if self.budget == 0 => Err(Trouble::Cost),
            Ok(program) => program.run_with(&names, &mut self.budget, &mut self.patterns),
            Err(why) => {
                let why = format!("rule compile error: {why}");
                self.causes.push(Cause::invalid(field_name(path), &schema.r#type().shown(), &why));
                return Ok(());
            }
        };
        let (why, goes_on) = match result {
            Ok(Val::Bool(true)) => return Ok(()),
            Ok(_) if values.is_same && !rule.uses_old => return Ok(()),
            Ok(_) => {
                let made =
                    rule.message.as_ref().and_then(|message| message.message(&names, &mut self.budget));
                let why =
                    made.or(message.map(str::to_owned)).unwrap_or_else(|| format!("failed rule: {named}"));
                self.causes.push(broken(given, schema, values.new, path, &why));
                return Ok(());
            }
            Err(Trouble::Cost) if self.budget == 0 => (NO_BUDGET.to_owned(), Err(Stopped)),
            Err(cost @ Trouble::Cost) => {
                let why = "no further validation rules will be run due to call cost exceeds limit for rule";
                (format!("'{cost}': {why}: {named}"), Err(Stopped))
            }
            Err(why @ Trouble::NoOverload(_)) => {
                let rule =
                    "call arguments did not match a supported operator, function or macro signature for rule";
                (format!("'{why}': {rule}: {named}"), Ok(()))
            }
            Err(Trouble::Other(why)) => (format!("{why} evaluating rule: {named}"), Ok(())),
        };
        self.causes.push(Cause::invalid(field_name(path), &schema.r#type().shown(), &why));
        goes_on
    }
}

fn field_name(path: &str) -> &str {
    if path.is_empty() { "<nil>" } else { path.trim_start_matches('.') }
}

/// The error for a rule that is false.
fn broken(rule: ValidationRule<'_>, schema: Schema<'_>, value: &Value, path: &str, why: &str) -> Cause {
    let below = field_at(schema, rule.field_path().get().trim(), Steps::DotsAndBrackets);
    let field =
        field_name(&format!("{path}{}", below.map(|(_, shown)| shown).unwrap_or_default())).to_owned();
    // The error does not contain whole objects and lists.
    let shown = (!value.is_object() && !value.is_array()).then_some(value);
    match (rule.reason().get(), shown) {
        ("FieldValueForbidden", _) => Cause::forbidden(field, why),
        ("FieldValueRequired", _) => Cause::required(field, why),
        ("FieldValueDuplicate", Some(value)) => Cause::duplicate(field, value),
        ("FieldValueDuplicate", None) => {
            Cause { reason: "FieldValueDuplicate", field, message: "Duplicate value".to_owned() }
        }
        (_, Some(value)) => Cause::invalid(field, value, why),
        (_, None) => Cause { reason: "FieldValueInvalid", field, message: format!("Invalid value: {why}") },
    }
}

#[cfg(test)]
mod tests {
    use kube_json::json;

    use super::*;

    fn check(schema: &Value, object: Value, old: Option<Value>) -> Vec<String> {
        let schema = Schema::of(schema);
        let causes = Expressions::read(schema).check(
            schema,
            &object,
            old.as_ref(),
            true,
            &mut kube_cel::COST_MAX.clone(),
        );
        causes.into_iter().map(|cause| format!("{}: {}", cause.field, cause.message)).collect()
    }

    #[test]
    fn rules_are_kept() {
        let schema = json!({"type": "object", "x-kubernetes-validations": [{"rule": "self.metadata.name.size() < 5"}], "properties": {
            "spec": {"type": "object", "properties": {
                "min": {"type": "integer"},
                "max": {"type": "integer", "x-kubernetes-validations": [{"rule": "self == oldSelf", "message": "is immutable"}]},
                "ports": {"type": "array", "x-kubernetes-list-type": "map", "x-kubernetes-list-map-keys": ["name"], "items": {
                    "type": "object", "properties": {"name": {"type": "string"}, "port": {"type": "integer"}},
                    "x-kubernetes-validations": [{"rule": "self.port >= oldSelf.port", "reason": "FieldValueForbidden", "fieldPath": ".port"}]}}},
                "x-kubernetes-validations": [
                    {"rule": "self.min <= self.max", "messageExpression": "'%d is more than %d'.format([self.min, self.max])"},
                    {"rule": "oldSelf.hasValue() || self.min == 0", "optionalOldSelf": true, "message": "begins with 0"}]}}});
        let object = |min: i64, max: i64, port: i64| {
            json!({"metadata": {"name": "a"},
            "spec": {"min": min, "max": max, "ports": [{"name": "x", "port": port}]}})
        };
        assert!(check(&schema, object(0, 5, 1), None).is_empty());
        assert_eq!(
            check(&schema, object(7, 5, 1), None),
            ["spec: Invalid value: 7 is more than 5", "spec: Invalid value: begins with 0"]
        );
        assert_eq!(
            check(&schema, object(1, 6, 1), Some(object(0, 5, 2))),
            [
                "spec.max: Invalid value: 6: is immutable",
                "spec.ports[0].port: Forbidden: failed rule: self.port >= oldSelf.port",
            ]
        );
        // An existing error does not prevent other changes.
        let long = |label: &str| json!({"metadata": {"name": "too-long", "labels": {"a": label}}, "spec": {"min": 9, "max": 1}});
        assert_eq!(check(&schema, long("b"), Some(long("c"))).len(), 1);
    }

    #[test]
    fn null_values_count_as_absent() {
        let schema = json!({"type": "object", "properties": {"a": {"type": "integer", "nullable": true,
            "x-kubernetes-validations": [{"rule": "self == oldSelf"}]}}});
        assert!(check(&schema, json!({"a": 1}), Some(json!({"a": null}))).is_empty());
        let of_all = json!({"type": "object", "properties": {"a": {"type": "integer", "nullable": true}},
            "x-kubernetes-validations": [{"rule": "!has(self.a) || self.a > 1"}]});
        assert!(check(&of_all, json!({"a": null}), None).is_empty());
        assert_eq!(check(&schema, json!({"a": 1}), Some(json!({"a": 2}))).len(), 1);
    }

    #[test]
    fn faults_are_bounded() {
        let schema = json!({"type": "object", "properties": {"l": {"type": "array", "items": {"type": "integer",
            "x-kubernetes-validations": [{"rule": "self < 0"}]}}}});
        let many: Vec<usize> = (0..10 * CAUSES_MAX).collect();
        assert_eq!(check(&schema, json!({"l": many}), None).len(), CAUSES_MAX);
    }

    #[test]
    fn patterns_are_compiled_once() {
        let rule = format!("self.matches('^(a|{})$')", "b".repeat(200));
        let schema = json!({"type": "object", "properties": {"l": {"type": "array", "items": {"type": "string",
            "x-kubernetes-validations": [{"rule": rule}]}}}});
        // Compiling the pattern again for each element would exceed `COST_MAX`.
        assert!(check(&schema, json!({"l": vec!["a"; 6000]}), None).is_empty());
    }
}
