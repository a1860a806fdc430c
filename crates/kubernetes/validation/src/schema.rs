//! Validates custom resources against their schema. The rules for the schema itself are in `kinds/apiextensions/`.

mod deferred;
mod formats;
mod numbers;
mod rules;
mod values;
mod words;

use std::collections::BTreeMap;

pub(crate) use deferred::Deferred;
pub(crate) use formats::is_known as is_known_format;
use kube_cel::Pattern;
use kube_json::Value;
use kube_model::{api::apiextensions_v1::JSONSchemaProps, custom::Validator};
use rules::Expressions;
pub(crate) use words::{Steps, children, field_at, of_self};

use crate::prelude::*;

pub(crate) type Schema<'a> = JSONSchemaProps<'a>;

/// Maximum number of errors, after which the validation stops. An object can have a million invalid elements.
const CAUSES_MAX: usize = 100;

/// The patterns and rules of a schema.
#[derive(Debug)]
pub(crate) struct Compiled {
    patterns: BTreeMap<String, Pattern>,
    rules: Expressions,
}

impl Compiled {
    /// # Errors
    /// The pattern that cannot be compiled, and why.
    pub(crate) fn new(schema: Schema<'_>) -> Result<Compiled, String> {
        let mut patterns = BTreeMap::new();
        collect(schema, &mut patterns)?;
        Ok(Compiled { patterns, rules: Expressions::read(schema) })
    }

    /// The errors in a default value. `schema` is a part of the compiled schema. All defaults of the compiled schema
    /// share `budget`.
    pub(crate) fn of_default(
        &self,
        schema: Schema<'_>,
        value: &Value,
        is_root: bool,
        budget: &mut u64,
    ) -> Vec<Cause> {
        let rules = Expressions::typed(schema, is_root);
        let mut check = values::Check::new(&self.patterns).of_default();
        check.value(schema, value, None, &mut String::new());
        if is_root {
            check.embedded(value, "");
        }
        if check.causes.is_empty() {
            [Some(value), None]
                .into_iter()
                .map(|old| rules.check(schema, value, old, false, budget))
                .find(|causes| !causes.is_empty())
                .unwrap_or_default()
        } else {
            check.causes
        }
    }
}

impl Validator for Compiled {
    fn values(&self, root: &Value, object: &Value, old: Option<&Value>, only_status: bool) -> Vec<Cause> {
        let root = Schema::of(root);
        let mut check = values::Check::new(&self.patterns);
        match (only_status, object.get("status")) {
            (false, _) => check.root(root, object, old),
            (true, Some(status)) => check.status(root, status, old.and_then(|old| old.get("status"))),
            (true, None) => {}
        }
        check.causes
    }

    fn is_quick(&self) -> bool {
        self.rules.is_empty()
    }

    fn rules(&self, root: &Value, object: &Value, old: Option<&Value>, faulty: bool) -> Vec<Cause> {
        if faulty && !self.rules.is_empty() {
            let why = "some validation rules were not checked because the object was invalid; correct the existing errors to complete validation";
            return vec![Cause::invalid("<nil>", &Value::Null, why)];
        }
        self.rules.check(Schema::of(root), object, old, true, &mut kube_cel::COST_MAX.clone())
    }
}

fn collect(schema: Schema<'_>, patterns: &mut BTreeMap<String, Pattern>) -> Result<(), String> {
    if let Some(pattern) = schema.pattern().opt().filter(|pattern| !patterns.contains_key(*pattern)) {
        let regex = kube_cel::compiled(pattern)
            .map_err(|error| format!("{pattern:?} is not a supported regular expression: {error}"))?;
        patterns.insert(pattern.to_owned(), regex);
    }
    children(schema).into_iter().try_for_each(|child| collect(child, patterns))
}

#[cfg(test)]
mod tests;
