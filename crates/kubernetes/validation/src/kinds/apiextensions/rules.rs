//! Checks the CEL rules of a schema: they must compile, and must not cost too much even for the largest objects that
//! the schema allows.

use kube_cel::{Form, Program, Type, sizes};
use kube_model::api::apiextensions_v1::ValidationRule;

use super::keywords::Faulty;
use crate::{
    prelude::*,
    schema::{Schema, Steps, field_at, of_self},
};

/// Maximum cost of one rule, and of all rules of a schema.
const RULE_MAX: u64 = 10_000_000;
const ALL_MAX: u64 = 100_000_000;
/// Maximum number of expensive rules in an error. Rules are only listed if they use at least 1% of the total limit.
const REPORTED_MAX: usize = 4;
const REASONS: [&str; 4] =
    ["FieldValueDuplicate", "FieldValueForbidden", "FieldValueInvalid", "FieldValueRequired"];

/// Validates the parts of a rule that need no compiler.
pub(super) fn validate_words(rule: ValidationRule<'_>, schema: Schema<'_>, e: &mut Errors) {
    let is_blank = |text: Text<'_>| text.is_set() && text.get().trim().is_empty();
    let has_lines = |text: &str| text.contains(['\n', '\r']);
    let source = rule.rule().get().trim();
    let message = rule.message();
    let path = rule.field_path();
    if source.is_empty() {
        e.required(rule.rule(), "rule is not specified");
    } else if is_blank(message) {
        e.invalid(message, "must be non-empty if specified");
    } else if has_lines(message.get().trim()) {
        e.invalid(message, "must not contain line breaks");
    } else if has_lines(source) {
        e.check(message).required_because("message must be specified if rule contains line breaks");
    }
    if is_blank(rule.message_expression()) {
        e.required(rule.message_expression(), "messageExpression must be non-empty if specified");
    }
    e.check(rule.reason()).one_of(&REASONS);
    e.check(path)
        .that(!is_blank(path), "must be non-empty if specified")
        .that(!has_lines(path.get()), "must not contain line breaks")
        .that(field_at(schema, path.get(), Steps::DotsAndBrackets).is_ok(), "must be a valid path");
}

/// Compiles the rules of a structural schema, skipping subschemas that have other errors.
pub(super) fn validate(root: Schema<'_>, faulty: &Faulty, e: &mut Errors) {
    let mut walk = Walk { faulty, total: 0, expensive: Vec::new(), e };
    walk.schema(root, Position { is_root: true, is_stray: false, often: Some(1), unpaired: None });
    if walk.total > ALL_MAX {
        walk.expensive.sort_by_key(|(cost, _)| std::cmp::Reverse(*cost));
        for (_, path) in walk.expensive.iter().take(REPORTED_MAX) {
            walk.e.forbidden(
                path,
                "contributed to estimated rule cost total exceeding cost limit for entire OpenAPIv3 schema",
            );
        }
        let what = "x-kubernetes-validations estimated rule cost total for entire OpenAPIv3 schema";
        walk.e.forbidden(root, exceeds(what, walk.total, ALL_MAX));
    }
}

#[derive(Clone, Copy)]
struct Position<'a> {
    is_root: bool,
    /// Whether it is the `items` of something that is not a list.
    is_stray: bool,
    /// Maximum number of values with this schema in an object; `None` for no limit.
    often: Option<u64>,
    /// The outermost enclosing list whose elements have no keys, and therefore no old value.
    unpaired: Option<&'a Path>,
}

struct Walk<'w> {
    faulty: &'w Faulty,
    total: u64,
    /// The costs and paths of expensive rules.
    expensive: Vec<(u64, Path)>,
    e: &'w mut Errors,
}

impl Walk<'_> {
    fn schema(&mut self, schema: Schema<'_>, position: Position<'_>) {
        let path = schema.field_path();
        let schema = schema.at(&path);
        let often = position
            .often
            .zip(sizes::children(schema.json()))
            .map(|(often, children)| often.saturating_mul(children));
        let below = Position { is_root: false, is_stray: false, often, ..position };
        for field in
            schema.value_schema().into_iter().chain(schema.properties().iter().map(|(_, field)| field))
        {
            self.schema(field, below);
        }
        if let Some(items) = schema.item_schema() {
            let is_stray = schema.r#type() != "array";
            let unpaired = position.unpaired.or((schema.x_kubernetes_list_type() != "map").then_some(&path));
            self.schema(items, Position { unpaired, is_stray, ..below });
        }
        let rules = schema.x_kubernetes_validations();
        if rules.is_empty() || self.faulty.contains(&std::ptr::from_ref(schema.json())) {
            return;
        }
        if position.is_stray {
            return self.e.internal(rules, "failed to convert to declType for CEL validation rules");
        }
        let form = of_self(schema, position.is_root);
        if Type::of_schema(&form).is_none() {
            let why = "failed to construct type information for x-kubernetes-validations rules";
            return self.e.internal(
                rules,
                format!("internal error: {why}: unable to convert structural schema to CEL declarations"),
            );
        }
        rules.iter().for_each(|rule| self.rule(rule, &form, position));
    }

    fn rule(&mut self, rule: ValidationRule<'_>, form: &kube_json::Value, position: Position<'_>) {
        let old = if rule.optional_old_self().get() { Form::Optional(form) } else { Form::Schema(form) };
        let names = [("self", Form::Schema(form)), ("oldSelf", old)];
        let compile = |source: Text<'_>, wanted: &str, prefix: &str, subject: &str| match Program::typed(
            source.get(),
            &names,
        ) {
            Ok((program, found)) if found.to_string() == wanted => Ok(program),
            Ok(_) => Err(format!("{subject} must evaluate to a {wanted}")),
            Err(why) => Err(format!("{prefix}{why}")),
        };
        let program = compile(rule.rule(), "bool", "", "cel expression");
        let uses_old = program.as_ref().is_ok_and(|program| program.uses("oldSelf"));
        match program {
            Err(why) => self.refuse(rule, rule.rule(), &why),
            Ok(program) => {
                let often = position.often.unwrap_or_else(|| sizes::often(form));
                self.add(
                    "estimated rule cost",
                    program.cost_max(&names, form).saturating_mul(often),
                    rule.rule(),
                );
                let message = rule.message_expression();
                match message
                    .given()
                    .map(|source| compile(source, "string", "messageExpression ", "messageExpression"))
                {
                    Some(Ok(program)) => {
                        self.add("estimated messageExpression cost", program.cost_max(&names, form), message);
                    }
                    Some(Err(why)) => self.refuse(rule, message, &why),
                    None => {}
                }
            }
        }
        if let Some(list) = position.unpaired.filter(|_| uses_old) {
            self.e.invalid(
                rule.rule(),
                format!("oldSelf cannot be used on the uncorrelatable portion of the schema within {list}"),
            );
        }
        self.e
            .check(rule.optional_old_self())
            .that(uses_old, "may not be set if oldSelf is not used in rule");
    }

    /// Adds an error that shows the whole rule.
    fn refuse(&mut self, rule: ValidationRule<'_>, part: Text<'_>, why: &str) {
        self.e.invalid_shown(part, &go_struct(rule), why);
    }

    fn add(&mut self, what: &str, cost: u64, source: Text<'_>) {
        self.total = self.total.saturating_add(cost);
        if cost > RULE_MAX {
            self.e.forbidden(source, exceeds(what, cost, RULE_MAX));
        }
        if cost >= ALL_MAX / 100 {
            self.expensive.push((cost, source.location()));
        }
    }
}

fn exceeds(what: &str, cost: u64, limit: u64) -> String {
    let factor = cost as f64 / limit as f64;
    let factor = if factor > 100.0 {
        "more than 100x".to_owned()
    } else if factor < 1.5 {
        format!("{factor:.6}x")
    } else {
        format!("{factor:.1}x")
    };
    format!(
        "{what} exceeds budget by factor of {factor} (try simplifying the rule, or adding maxItems, maxProperties, and maxLength where arrays, maps, and strings are declared)"
    )
}
