//! Validates values against a schema, with the error messages of Kubernetes.

use std::{
    cmp::Ordering,
    collections::{BTreeMap, HashMap, HashSet},
    ops::Range,
};

use kube_cel::Pattern;
use kube_json::{Map, Value};
use kube_model::{
    api::meta_v1::PartialObjectMetadata,
    custom::{within, within_field},
    status::quoted,
};

use super::{
    CAUSES_MAX, Schema, formats,
    numbers::{Operands, is_whole},
    words::{OldElements, keys_of},
};
use crate::{errors::kind_problem, metadata, prelude::*};

/// An `enum` with more values than this is searched through a set.
const SCANNED_MAX: usize = 16;

pub(super) struct Check<'a> {
    patterns: &'a BTreeMap<String, Pattern>,
    /// The values of each long enum, as JSON strings. The key is the memory address of the enum's list in the schema.
    enums: HashMap<*const Value, HashSet<String>>,
    /// The path prefix that messages omit.
    hidden: &'static str,
    is_default: bool,
    /// The byte ranges of the map keys within the current path. Each range includes the key's leading dot.
    keys: Vec<Range<usize>>,
    pub(super) causes: Vec<Cause>,
}

impl<'a> Check<'a> {
    pub(super) fn new(patterns: &'a BTreeMap<String, Pattern>) -> Check<'a> {
        Check {
            patterns,
            enums: HashMap::new(),
            hidden: "",
            is_default: false,
            keys: Vec::new(),
            causes: Vec::new(),
        }
    }

    /// In a default, the elements of sets and the keys of lists need not be unique, and `type` takes precedence over
    /// `x-kubernetes-int-or-string`. A format applies even if it does not belong to the type.
    pub(super) fn of_default(self) -> Check<'a> {
        Check { is_default: true, ..self }
    }

    pub(super) fn root(&mut self, schema: Schema<'_>, object: &Value, old: Option<&Value>) {
        self.value(schema, object, old, &mut String::new());
    }

    pub(super) fn status(&mut self, root: Schema<'_>, status: &Value, old: Option<&Value>) {
        self.hidden = "status";
        self.value(root.properties().get("status"), status, old, &mut "status".to_owned());
    }

    /// `old` is the value that this one replaces.
    pub(super) fn value(
        &mut self,
        schema: Schema<'_>,
        value: &Value,
        old: Option<&Value>,
        path: &mut String,
    ) {
        // The schema can be stricter than when the object was written. A value that was already invalid must not
        // prevent other changes, such as the removal of a finalizer.
        if self.causes.len() >= CAUSES_MAX || old == Some(value) {
            return;
        }
        self.kind(schema, value, path);
        if !value.is_null() {
            self.combined(schema, value, path);
        }
        match value {
            Value::String(text) => self.text(schema, text, value, path),
            Value::Number(_) => self.number(schema, value, path),
            Value::Array(list) => self.list(schema, list, old, path),
            _ => {}
        }
        self.listed(schema, value, path);
        if let Value::Object(map) = value {
            self.object(schema, map, old, path);
            let has_same = |name| old.is_some_and(|old| old.get(name) == value.get(name));
            // Kubernetes does not validate `apiVersion`, `kind` and `metadata` of embedded objects in a status write.
            if schema.x_kubernetes_embedded_resource().get()
                && self.hidden.is_empty()
                && !["apiVersion", "kind", "metadata"].into_iter().all(has_same)
            {
                self.embedded(value, &self.with_brackets(path));
            }
        }
    }

    /// The path as messages write it.
    fn named<'p>(&self, path: &'p str) -> &'p str {
        path.strip_prefix(self.hidden).unwrap_or(path).trim_start_matches('.')
    }

    /// The path with the keys of maps in brackets. Errors about lists and embedded objects have that form.
    fn with_brackets(&self, path: &str) -> String {
        let mut text = path.to_owned();
        for key in self.keys.iter().rev() {
            let name = &path[key.clone()];
            text.replace_range(key.clone(), &format!("[{}]", name.strip_prefix('.').unwrap_or(name)));
        }
        text
    }

    fn refuse(&mut self, path: &str, shown: &str, rule: &str) {
        let message = format!("Invalid value: {shown}: {} in body {rule}", self.named(path));
        self.causes.push(Cause { reason: "FieldValueInvalid", field: field(path), message });
    }

    fn refuse_type(&mut self, path: &str, wanted: &str, found: &str) {
        let detail = format!("{} in body must be of type {wanted}: {}", self.named(path), quoted(found));
        self.causes.push(Cause {
            reason: "FieldValueTypeInvalid",
            ..Cause::invalid(field(path), &found.into(), &detail)
        });
    }

    /// An error that Kubernetes reports without a field.
    fn refuse_whole(&mut self, detail: &str) {
        self.causes.push(Cause::invalid(field(self.hidden), &"".into(), detail));
    }

    fn kind(&mut self, schema: Schema<'_>, value: &Value, path: &str) {
        let is_either =
            schema.x_kubernetes_int_or_string().get() && !(self.is_default && schema.r#type().is_set());
        let wanted = if is_either { "integer,string" } else { schema.r#type().get() };
        let (found, in_go) = match value {
            Value::Null => ("null", ""),
            Value::Bool(_) => ("boolean", ""),
            Value::Number(number) if number.is_i64() => ("integer", "int64"),
            Value::Number(_) => ("number", "float64"),
            Value::String(_) => ("string", ""),
            Value::Array(_) => ("array", ""),
            Value::Object(_) => ("object", ""),
        };
        let applies = |format: &&str| self.is_default || formats::is_known(schema.r#type().get(), format);
        let format = schema.format().opt().filter(applies);
        let fits = wanted.is_empty()
            || wanted.split(',').any(|wanted| match (wanted, found) {
                (_, "null") => schema.nullable().get(),
                ("number", "integer") => true,
                ("integer", "number") => is_whole(value),
                // Kubernetes leaves the check to the format, which ignores lists.
                ("string" | "array" | "object" | "boolean", "string" | "array") if format.is_some() => true,
                _ => wanted == found,
            });
        match format {
            _ if fits => {}
            Some(format) if !matches!(found, "null" | "string" | "array") => {
                self.refuse_type(path, format, in_go);
            }
            _ => self.refuse_type(path, wanted, found),
        }
    }

    fn listed(&mut self, schema: Schema<'_>, value: &Value, path: &str) {
        let Some(known) = schema.r#enum().json().as_array().filter(|known| !known.is_empty()) else { return };
        // 1 and 1.0 are the same number. Integers are compared exactly, since a float has only 53 bits.
        let text = |value: &Value| match value.as_f64().filter(|_| !value.is_i64()) {
            Some(number) => number.to_string(),
            None => value.to_string(),
        };
        let is_same =
            |own: &Value| own == value || (own.is_number() && value.is_number() && text(own) == text(value));
        let is_known = match known.len() {
            ..=SCANNED_MAX => known.iter().any(is_same),
            _ => self
                .enums
                .entry(known.as_ptr())
                .or_insert_with(|| known.iter().map(text).collect())
                .contains(&text(value)),
        };
        if !is_known || value.is_null() {
            let texts: Vec<String> =
                known.iter().map(|own| own.as_str().map_or_else(|| own.to_string(), str::to_owned)).collect();
            self.causes.push(Cause::unsupported(
                field(path),
                value,
                &texts.iter().map(String::as_str).collect::<Vec<_>>(),
            ));
        }
    }

    fn size(&mut self, len: usize, min: Int<'_>, max: Int<'_>, what: &str, path: &str) {
        if let Some(min) = min.opt().filter(|min| (len as i64) < *min) {
            self.refuse(path, &len.to_string(), &format!("should have at least {min} {what}"));
        }
        if let Some(max) = max.opt().filter(|max| len as i64 > *max) {
            self.causes.push(Cause::too_many(field(path), len, max.try_into().unwrap_or_default()));
        }
    }

    fn object(&mut self, schema: Schema<'_>, map: &Map, old: Option<&Value>, path: &mut String) {
        self.size(map.len(), schema.min_properties(), schema.max_properties(), "properties", path);
        let is_closed = *schema.additional_properties().json() == false;
        for (name, value) in map {
            let old = old.and_then(|old| old.get(name));
            match schema.field_schema(name) {
                Some(child) => {
                    let start = path.len();
                    let depth = self.keys.len();
                    within_field(path, name, |path| {
                        self.keys.extend((!schema.properties().contains(name)).then_some(start..path.len()));
                        self.value(child, value, old, path);
                    });
                    self.keys.truncate(depth);
                }
                None if is_closed && self.causes.len() < CAUSES_MAX => {
                    let detail = format!("{}.{name} in body is a forbidden property", self.named(path));
                    self.causes.push(Cause::invalid(field(path), &name.as_str().into(), &detail));
                }
                None => {}
            }
        }
        for name in schema.required().texts().filter(|name| !map.contains_key(name)).take(CAUSES_MAX) {
            self.causes.push(Cause::required(within_field(path, name, |path| path.clone()), ""));
        }
    }

    /// Checks the fields that make a value a Kubernetes object.
    pub(super) fn embedded(&mut self, object: &Value, path: &str) {
        let path = Path::new(path);
        let mut e = Errors::default();
        let object = PartialObjectMetadata::of(object).at(&path);
        let version = object.api_version();
        let kind = object.kind();
        [version, kind].into_iter().filter(|part| part.is_nil()).for_each(|part| e.required(part, ""));
        for part in [version, kind].into_iter().filter(|part| !part.is_nil()) {
            e.check(part).that(part.is_set(), "must not be empty");
        }
        e.check(version).that(
            version.get().matches('/').count() < 2,
            format!("unexpected GroupVersion string: {version}"),
        );
        kind.opt().and_then(kind_problem).iter().for_each(|problem| e.invalid(kind, problem));
        metadata::validate_embedded(object.metadata(), &mut e);
        self.causes.extend(e.into_causes());
    }

    fn list(&mut self, schema: Schema<'_>, list: &[Value], old: Option<&Value>, path: &mut String) {
        if let Some(items) = schema.item_schema() {
            let old_elements = OldElements::new(schema, old);
            for (at, item) in list.iter().enumerate() {
                within(path, format_args!("[{at}]"), |path| {
                    self.value(items, item, old_elements.of(item), path);
                });
            }
        }
        self.size(list.len(), schema.min_items(), schema.max_items(), "items", path);
        let has_repeats = |list: &[Value]| !repeats(schema, list, "").is_empty();
        if !self.is_default
            && has_repeats(list)
            && !old.and_then(Value::as_array).is_some_and(|old| has_repeats(old))
        {
            self.causes.extend(repeats(schema, list, &self.with_brackets(path)));
        }
    }

    /// Reports only the first failure among the length and pattern checks.
    fn text(&mut self, schema: Schema<'_>, text: &str, value: &Value, path: &str) {
        let len = || text.chars().count() as i64;
        let differs = |pattern: &&str| self.patterns.get(*pattern).is_some_and(|regex| !regex.is_match(text));
        let shown = || Cause::invalid("", value, "").message.split_off("Invalid value: ".len());
        if let Some(max) = schema.max_length().opt().filter(|max| len() > *max) {
            self.causes.push(Cause::too_long(field(path), max.try_into().unwrap_or_default()));
        } else if let Some(min) = schema.min_length().opt().filter(|min| len() < *min) {
            self.refuse(path, &shown(), &format!("should be at least {min} chars long"));
        } else if let Some(pattern) = schema.pattern().opt().filter(differs) {
            self.refuse(path, &shown(), &format!("should match '{pattern}'"));
        }
        let is_checked = self.is_default || schema.r#type().is_any(&["", "string"]);
        if let Some(format) =
            schema.format().opt().filter(|format| is_checked && !formats::fits(format, text))
        {
            self.refuse_type(path, format, text);
        }
    }

    fn number(&mut self, schema: Schema<'_>, value: &Value, path: &str) {
        let number = value.as_f64().unwrap_or_default();
        self.in_range(schema, "Checked", number, value.is_i64(), path);
        if let Some(operands) = self.operands(schema, value, schema.multiple_of(), "MultipleOf", path) {
            let (shown, step) = operands.shown();
            match operands.is_multiple() {
                Some(true) => {}
                Some(false) => self.refuse(path, &shown, &format!("should be a multiple of {step}")),
                None => {
                    let detail = format!(
                        "factor MultipleOf declared for {} must be positive: {step}",
                        self.named(path)
                    );
                    self.causes.push(Cause::invalid(field(path), &operands.bound(), &detail));
                }
            }
        }
        for (limit, exclusive, what, word, beyond) in [
            (schema.minimum(), schema.exclusive_minimum(), "Minimum boundary", "greater", Ordering::Less),
            (schema.maximum(), schema.exclusive_maximum(), "Maximum boundary", "less", Ordering::Greater),
        ] {
            let Some(operands) = self.operands(schema, value, limit, what, path) else { continue };
            if operands.order() == beyond || (exclusive.get() && operands.order().is_eq()) {
                let (shown, limit) = operands.shown();
                let or_equal = if exclusive.get() { "" } else { " or equal to" };
                self.refuse(path, &shown, &format!("should be {word} than{or_equal} {limit}"));
            }
        }
    }

    /// An integer is compared with the integer part of a bound, unless the bound does not fit the type.
    fn operands(
        &mut self,
        schema: Schema<'_>,
        value: &Value,
        bound: Float<'_>,
        what: &str,
        path: &str,
    ) -> Option<Operands> {
        let bound = bound.opt()?;
        let fits = self.in_range(schema, what, bound, false, path);
        Some(match value.as_i64() {
            Some(number) if fits => Operands::Integers { number, bound: bound as i64 },
            _ => Operands::Floats { number: value.as_f64()?, bound },
        })
    }

    /// Checks that a number fits the type and the format of the schema.
    fn in_range(&mut self, schema: Schema<'_>, what: &str, number: f64, is_int64: bool, path: &str) -> bool {
        if !release::binary_is_at_least(36) {
            return true;
        }
        let kind = if schema.x_kubernetes_int_or_string().get() { "" } else { schema.r#type().get() };
        let is_int64 = is_int64 || (number.fract() == 0.0 && number.abs() < i64::MAX as f64);
        let format = schema.format().opt().filter(|format| formats::is_known(kind, format));
        let fits = match (kind, format) {
            ("integer", Some("int32")) => {
                is_int64 && (f64::from(i32::MIN)..=f64::from(i32::MAX)).contains(&number)
            }
            ("integer", _) => is_int64,
            ("number", Some("float")) => (number as f32).is_finite(),
            _ => true,
        };
        if !fits {
            let format =
                format.map_or("(default format)".to_owned(), |format| format!("with format {format}"));
            self.refuse_whole(&format!(
                "{what} value must be of type {kind} {format} in {}",
                self.named(path)
            ));
        }
        fits
    }

    /// The errors of a value against each of several schemas.
    fn by_each<'s>(
        &mut self,
        schemas: impl IntoIterator<Item = Schema<'s>>,
        value: &Value,
        path: &mut String,
    ) -> Vec<Vec<Cause>> {
        let outer = std::mem::take(&mut self.causes);
        let faults = |schema| {
            self.value(schema, value, None, path);
            std::mem::take(&mut self.causes)
        };
        let found = schemas.into_iter().map(faults).collect();
        self.causes = outer;
        found
    }

    fn combined(&mut self, schema: Schema<'_>, value: &Value, path: &mut String) {
        let fitting = |faults: &[Vec<Cause>]| faults.iter().filter(|faults| faults.is_empty()).count();
        let refuse = |check: &mut Self, path: &str, rule: &str| {
            check.refuse_whole(&format!("{} {rule}", quoted(check.named(path))));
        };
        let any = self.by_each(schema.any_of(), value, path);
        if !any.is_empty() && fitting(&any) == 0 {
            refuse(self, path, "must validate at least one schema (anyOf)");
            self.causes.extend(any.into_iter().next().unwrap_or_default());
        }
        let one = self.by_each(schema.one_of(), value, path);
        let rule = "must validate one and only one schema (oneOf)";
        match fitting(&one) {
            0 if !one.is_empty() => {
                refuse(self, path, &format!("{rule}. Found none valid"));
                self.causes.extend(one.into_iter().next().unwrap_or_default());
            }
            0 | 1 => {}
            many => refuse(self, path, &format!("{rule}. Found {many} valid alternatives")),
        }
        let all = self.by_each(schema.all_of(), value, path);
        if fitting(&all) < all.len() {
            let none = if fitting(&all) == 0 { ". None validated" } else { "" };
            self.causes.extend(all.into_iter().flatten().take(CAUSES_MAX));
            refuse(self, path, &format!("must validate all the schemas (allOf){none}"));
        }
        if fitting(&self.by_each(schema.not().given(), value, path)) > 0 {
            refuse(self, path, "must not validate the schema (not)");
        }
    }
}

fn field(path: &str) -> String {
    if path.is_empty() { "<nil>" } else { path }.to_owned()
}

/// The errors for duplicate set elements or list keys.
fn repeats(schema: Schema<'_>, list: &[Value], path: &str) -> Vec<Cause> {
    let has_keys = match schema.x_kubernetes_list_type().get() {
        "map" => true,
        "set" => false,
        _ => return Vec::new(),
    };
    if let Some(at) = list.iter().position(|item| has_keys && !item.is_object() && !item.is_null()) {
        return vec![Cause::invalid(
            format!("{path}[{at}]"),
            &list[at],
            "must be an object for an array of list-type map",
        )];
    }
    let mut seen: HashMap<String, usize> = HashMap::new();
    let second = list.iter().enumerate().filter_map(|(at, item)| {
        let key = if has_keys { keys_of(schema, item) } else { item.clone() };
        let times = seen.entry(key.to_string()).or_default();
        *times += 1;
        (*times == 2).then(|| Cause::duplicate(format!("{path}[{at}]"), &key))
    });
    second.take(CAUSES_MAX).collect()
}
