//! Evaluates the validation rules of schemas (`x-kubernetes-validations`).

use std::{borrow::Cow, collections::BTreeMap};

use serde_json::{Value, json};

use super::{flag, keys_of, validate::CAUSES_MAX, within, within_field};
use kube_cel::{COST_MAX, Form, Patterns, Program, Trouble, Val};
use kube_model::{
    object::{list, text},
    status::Cause,
};

pub(super) const RULES: &str = "x-kubernetes-validations";
const NO_BUDGET: &str =
    "validation failed due to running out of cost budget, no further validation rules will be run";

/// The rules of a schema and its subschemas.
#[derive(Debug, Default)]
pub(crate) struct Expressions {
    pub(super) own: Vec<Rule>,
    pub(super) properties: BTreeMap<String, Expressions>,
    pub(super) items: Option<Box<Expressions>>,
    pub(super) others: Option<Box<Expressions>>,
    pub(super) all: Vec<Expressions>,
}

#[derive(Debug)]
pub(super) struct Rule {
    pub(super) program: Program,
    pub(super) message: Option<Program>,
    /// The rule as it is written in the definition.
    given: Value,
    /// The path of the field that errors refer to, relative to the value.
    place: String,
    uses_old: bool,
}

/// The schema of `self` in rules.
pub(super) fn of_self(form: &Value, root: bool) -> Cow<'_, Value> {
    let is_object = root || flag(form, "x-kubernetes-embedded-resource");
    if is_object { Cow::Owned(whole(form)) } else { Cow::Borrowed(form) }
}

/// The schema of a whole object, with the fields that rules can use in every object.
fn whole(schema: &Value) -> Value {
    let mut schema = schema.clone();
    let word = json!({"type": "string"});
    if let Value::Object(map) = &mut schema {
        let properties = map.entry("properties").or_insert_with(|| json!({}));
        if !properties.is_object() {
            *properties = json!({});
        }
        properties["apiVersion"] = word.clone();
        properties["kind"] = word.clone();
        properties["metadata"] =
            json!({"type": "object", "properties": {"name": word, "generateName": word}});
    }
    schema
}

impl Expressions {
    /// Compiles the rules of a schema. Errors in the rules are added to `faults`.
    pub(super) fn read(schema: &Value, root: bool, path: &str, faults: &mut Vec<Cause>) -> Expressions {
        Expressions::within(schema, schema, root, path, faults)
    }

    /// `form` is the schema that describes the value. It differs from `schema` inside `allOf`.
    fn within(schema: &Value, form: &Value, root: bool, path: &str, faults: &mut Vec<Cause>) -> Expressions {
        let rules = list(schema, RULES);
        let form_of_self = if rules.is_empty() { Cow::Borrowed(form) } else { of_self(form, root) };
        let mut own = Vec::new();
        for (index, rule) in rules.iter().enumerate() {
            own.extend(Rule::read(rule, &form_of_self, &format!("{path}.{RULES}[{index}]"), faults));
        }
        let mut inner = |schema: Option<&Value>, form: Option<&Value>, path: String| {
            let (schema, form) = (schema?, form?);
            let rules = Expressions::within(schema, form, false, &path, faults);
            (!rules.is_empty()).then_some(rules)
        };
        let mut properties = BTreeMap::new();
        for (name, child) in schema.get("properties").and_then(Value::as_object).into_iter().flatten() {
            let form = form.get("properties").and_then(|properties| properties.get(name));
            if let Some(rules) = inner(Some(child), form, format!("{path}.properties[{name}]")) {
                properties.insert(name.clone(), rules);
            }
        }
        let mut single = |word: &str| {
            let is_schema = |schema: &&Value| schema.is_object();
            let (own, form) = (schema.get(word).filter(is_schema), form.get(word).filter(is_schema));
            inner(own, form, format!("{path}.{word}")).map(Box::new)
        };
        let (items, others) = (single("items"), single("additionalProperties"));
        let all = list(schema, "allOf")
            .iter()
            .enumerate()
            .map(|(at, part)| Expressions::within(part, form, root, &format!("{path}.allOf[{at}]"), faults));
        let all = all.filter(|rules| !rules.is_empty()).collect();
        Expressions { own, properties, items, others, all }
    }

    pub(super) fn is_empty(&self) -> bool {
        self.own.is_empty()
            && self.properties.is_empty()
            && self.items.is_none()
            && self.others.is_none()
            && self.all.is_empty()
    }

    /// Evaluates the rules for an object. `old` is the object that it replaces.
    pub(super) fn check(&self, schema: &Value, object: &Value, old: Option<&Value>) -> Vec<Cause> {
        let mut check = Check { budget: COST_MAX, causes: Vec::new(), patterns: Patterns::new() };
        if !self.is_empty() {
            // An error only means that the evaluation has stopped early.
            let _ = check.value(self, schema, object, old, &mut String::new());
        }
        check.causes
    }
}

/// The variables that a rule can use.
fn names<'s>(rule: &Value, form: &'s Value) -> [(&'static str, Form<'s>); 2] {
    let old = if flag(rule, "optionalOldSelf") { Form::Any } else { Form::Schema(form) };
    [("self", Form::Schema(form)), ("oldSelf", old)]
}

impl Rule {
    /// The maximum costs of the rule and of its message.
    pub(super) fn costs(&self, form: &Value) -> (u64, u64) {
        let names = names(&self.given, form);
        let message = self.message.as_ref().map_or(0, |message| message.cost_max(&names, form));
        (self.program.cost_max(&names, form), message)
    }

    fn read(rule: &Value, form: &Value, path: &str, faults: &mut Vec<Cause>) -> Option<Rule> {
        let names = &names(rule, form);
        let source = text(rule, "rule").trim();
        if source.is_empty() {
            faults.push(Cause::required(format!("{path}.rule"), "rule is not specified"));
            return None;
        }
        let mut compile = |part: &str, source: &str, kind: &str| match Program::compile(source, names, kind) {
            Ok(program) => Some(program),
            Err(why) => {
                let why = if why.starts_with("must") { format!("cel expression {why}") } else { why };
                faults.push(Cause::invalid(format!("{path}.{part}"), rule, &why));
                None
            }
        };
        let program = compile("rule", source, "bool")?;
        let message = match text(rule, "messageExpression").trim() {
            "" => None,
            source => Some(compile("messageExpression", source, "string")?),
        };
        let uses_old = program.uses("oldSelf");
        if flag(rule, "optionalOldSelf") && !uses_old {
            let why = "may not be set if oldSelf is not used in rule";
            faults.push(Cause::invalid(format!("{path}.optionalOldSelf"), &true.into(), why));
        }
        if text(rule, "message").trim().contains('\n') {
            let why = "message must not contain line breaks";
            faults.push(Cause::invalid(format!("{path}.message"), &rule["message"], why));
        }
        let reasons =
            ["FieldValueDuplicate", "FieldValueForbidden", "FieldValueInvalid", "FieldValueRequired"];
        if !matches!(text(rule, "reason"), "") && !reasons.contains(&text(rule, "reason")) {
            faults.push(Cause::unsupported(format!("{path}.reason"), &rule["reason"], &reasons));
        }
        let place = place(text(rule, "fieldPath"), form).unwrap_or_else(|why| {
            let why = format!("fieldPath must be a valid path: {why}");
            faults.push(Cause::invalid(format!("{path}.fieldPath"), &rule["fieldPath"], &why));
            String::new()
        });
        Some(Rule { program, message, given: rule.clone(), place, uses_old })
    }

    fn text(&self) -> &str {
        match text(&self.given, "message").trim() {
            "" => text(&self.given, "rule").trim(),
            message => message,
        }
    }
}

/// Converts a field path such as `.a['b']` to the form in errors.
///
/// # Errors
/// When the path is invalid, or the schema has no such field.
fn place(path: &str, form: &Value) -> Result<String, String> {
    let (mut rest, mut form, mut place) = (path.trim(), form, String::new());
    while !rest.is_empty() {
        let (name, behind) = if let Some(quoted) = rest.strip_prefix("['") {
            quoted.split_once("']").ok_or("expected single quoted string")?
        } else if let Some(named) = rest.strip_prefix('.') {
            named.split_at(named.find(['.', '[']).unwrap_or(named.len()))
        } else {
            return Err(format!("expected [ or . but got: {rest}"));
        };
        let property = form.get("properties").and_then(|properties| properties.get(name));
        let other = form.get("additionalProperties").filter(|other| other.is_object());
        place += &if property.is_some() { format!(".{name}") } else { format!("[{name}]") };
        form = property.or(other).ok_or("does not refer to a valid field")?;
        rest = behind;
    }
    Ok(place)
}

/// The evaluation has been stopped. No further rules are evaluated.
struct Stopped;

struct Check {
    budget: u64,
    causes: Vec<Cause>,
    /// Kept here because the rules are evaluated again for each element of a list.
    patterns: Patterns,
}

impl Check {
    fn value(
        &mut self,
        rules: &Expressions,
        schema: &Value,
        value: &Value,
        old: Option<&Value>,
        path: &mut String,
    ) -> Result<(), Stopped> {
        if value.is_null() {
            return Ok(());
        }
        if self.causes.len() >= CAUSES_MAX {
            return Err(Stopped);
        }
        // A null value counts as absent, so rules that compare with the old value are skipped.
        let old = old.filter(|old| !old.is_null());
        for rule in &rules.own {
            self.rule(rule, schema, value, old, path)?;
        }
        for rules in &rules.all {
            self.value(rules, schema, value, old, path)?;
        }
        match value {
            Value::Object(map) => {
                for (name, value) in map {
                    let old = old.and_then(|old| old.get(name));
                    if let Some(rules) = rules.properties.get(name) {
                        let schema = &schema["properties"][name];
                        within_field(path, name, |path| self.value(rules, schema, value, old, path))?;
                    } else if let Some(rules) = &rules.others {
                        let schema = &schema["additionalProperties"];
                        within(path, format_args!("[{name}]"), |path| {
                            self.value(rules, schema, value, old, path)
                        })?;
                    }
                }
            }
            Value::Array(list) => {
                if let Some(rules) = &rules.items {
                    let partners = by_keys(schema, old);
                    for (at, item) in list.iter().enumerate() {
                        let old = partners.get(&keys_of(schema, item)).copied();
                        let schema = &schema["items"];
                        within(path, format_args!("[{at}]"), |path| {
                            self.value(rules, schema, item, old, path)
                        })?;
                    }
                }
            }
            _ => {}
        }
        Ok(())
    }

    fn rule(
        &mut self,
        rule: &Rule,
        schema: &Value,
        value: &Value,
        old: Option<&Value>,
        path: &str,
    ) -> Result<(), Stopped> {
        let optional = flag(&rule.given, "optionalOldSelf");
        if rule.uses_old && old.is_none() && !optional {
            return Ok(());
        }
        let kind = json!(text(schema, "type"));
        let refuse = |causes: &mut Vec<Cause>, why: &str| causes.push(Cause::invalid(path, &kind, why));
        let mut names = vec![("self", Val::of(value, schema))];
        let before = old.map(|old| Val::of(old, schema));
        match (before, optional) {
            (Some(before), true) => names.push(("oldSelf", Val::some(before))),
            (Some(before), false) => names.push(("oldSelf", before)),
            (None, true) => names.push(("oldSelf", Val::Optional(None))),
            (None, false) => {}
        }
        if self.budget == 0 {
            refuse(&mut self.causes, NO_BUDGET);
            return Err(Stopped);
        }
        match rule.program.run_with(&names, &mut self.budget, &mut self.patterns) {
            Ok(Val::Bool(true)) => return Ok(()),
            Ok(_) => {}
            Err(Trouble::Cost) if self.budget == 0 => {
                refuse(&mut self.causes, NO_BUDGET);
                return Err(Stopped);
            }
            Err(Trouble::Cost) => {
                let why = format!(
                    "'{}': no further validation rules will be run due to call cost exceeds limit for rule: {}",
                    Trouble::Cost,
                    rule.text()
                );
                refuse(&mut self.causes, &why);
                return Err(Stopped);
            }
            Err(Trouble::Other(why)) => {
                let why = if why.starts_with("no such overload") {
                    format!(
                        "'{why}': call arguments did not match a supported operator, function or macro signature for rule: {}",
                        rule.text()
                    )
                } else {
                    format!("{why} evaluating rule: {}", rule.text())
                };
                refuse(&mut self.causes, &why);
                return Ok(());
            }
        }
        // A value that was already invalid and has not changed does not prevent other changes.
        if !rule.uses_old && old == Some(value) {
            return Ok(());
        }
        let made = rule.message.as_ref().and_then(|message| message.message(&names, &mut self.budget));
        let why = match (made, text(&rule.given, "message").trim()) {
            (Some(made), _) => made,
            (None, "") => format!("failed rule: {}", rule.text()),
            (None, message) => message.to_owned(),
        };
        let place = format!("{path}{}", rule.place);
        let place = place.trim_start_matches('.');
        // The error does not contain whole objects and lists.
        let shown = (!value.is_object() && !value.is_array()).then_some(value);
        self.causes.push(match (text(&rule.given, "reason"), shown) {
            ("FieldValueForbidden", _) => Cause::forbidden(place, &why),
            ("FieldValueRequired", _) => Cause::required(place, &why),
            ("FieldValueDuplicate", Some(value)) => Cause::duplicate(place, value),
            ("FieldValueDuplicate", None) => {
                let message = "Duplicate value".to_owned();
                Cause { reason: "FieldValueDuplicate", field: place.to_owned(), message }
            }
            (_, Some(value)) => Cause::invalid(place, value, &why),
            (_, None) => {
                let message = format!("Invalid value: {why}");
                Cause { reason: "FieldValueInvalid", field: place.to_owned(), message }
            }
        });
        Ok(())
    }
}

/// The elements of an old list by their keys. Only lists of type `map` have keys.
pub(super) fn by_keys<'v>(schema: &Value, old: Option<&'v Value>) -> BTreeMap<String, &'v Value> {
    let old = old.filter(|_| text(schema, "x-kubernetes-list-type") == "map").and_then(Value::as_array);
    old.into_iter().flatten().map(|item| (keys_of(schema, item), item)).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn expressions(schema: &Value) -> (Expressions, Vec<String>) {
        let mut faults = Vec::new();
        let read = Expressions::read(schema, true, "s", &mut faults);
        (read, faults.into_iter().map(|cause| format!("{}: {}", cause.field, cause.message)).collect())
    }

    fn check(schema: &Value, object: Value, old: Option<Value>) -> Vec<String> {
        let (rules, faults) = expressions(schema);
        assert!(faults.is_empty(), "{faults:?}");
        let causes = rules.check(schema, &object, old.as_ref());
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

    #[test]
    fn invalid_rules_are_reported() {
        let (_, faults) = expressions(
            &json!({"type": "object", "properties": {"a": {"type": "string"}}, "x-kubernetes-validations": [
            {"rule": "self.b == 1"}, {"rule": ""}, {"rule": "self.a"}, {"rule": "true", "fieldPath": ".x"},
            {"rule": "true", "reason": "Odd"}, {"rule": "true", "messageExpression": "1"}, {"rule": "true", "optionalOldSelf": true}]}),
        );
        let parts = [
            ("[0].rule", "undefined field 'b'"),
            ("[1].rule", "rule is not specified"),
            ("[2].rule", "cel expression must evaluate to bool"),
            ("[3].fieldPath", "does not refer to a valid field"),
            ("[4].reason", "Unsupported value"),
            ("[5].messageExpression", "must evaluate to string"),
            ("[6].optionalOldSelf", "may not be set"),
        ];
        assert_eq!(faults.len(), parts.len(), "{faults:#?}");
        for (fault, (place, why)) in faults.iter().zip(parts) {
            assert!(
                fault.starts_with(&format!("s.x-kubernetes-validations{place}")) && fault.contains(why),
                "{fault}"
            );
        }
    }
}
