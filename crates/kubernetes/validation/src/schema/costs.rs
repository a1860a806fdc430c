//! Refuses definitions with rules that could cost too much for the largest objects that the schema allows.

use serde_json::Value;

use super::{
    expressions::{Expressions, RULES, of_self},
    sizes,
};
use kube_model::status::Cause;

/// Maximum cost of one rule, and of all rules of a schema.
const RULE_MAX: u64 = 10_000_000;
const ALL_MAX: u64 = 100_000_000;
/// Maximum number of expensive rules in an error. Rules are only listed if they use at least 1% of the total limit.
const TOLD_MAX: usize = 4;

struct Costs<'f> {
    total: u64,
    /// The costs and paths of expensive rules.
    expensive: Vec<(u64, String)>,
    faults: &'f mut Vec<Cause>,
}

/// Adds an error for each rule that is too expensive. `path` is the path of the schema.
pub(super) fn check(rules: &Expressions, schema: &Value, path: &str, faults: &mut Vec<Cause>) {
    let mut costs = Costs { total: 0, expensive: Vec::new(), faults };
    costs.within(rules, schema, true, Some(1), path);
    if costs.total > ALL_MAX {
        costs.expensive.sort_by_key(|(cost, _)| std::cmp::Reverse(*cost));
        for (_, place) in costs.expensive.iter().take(TOLD_MAX) {
            let why =
                "contributed to estimated rule cost total exceeding cost limit for entire OpenAPIv3 schema";
            costs.faults.push(Cause::forbidden(place, why));
        }
        let what = "x-kubernetes-validations estimated rule cost total for entire OpenAPIv3 schema";
        costs.faults.push(Cause::forbidden(path, &exceeds(what, costs.total, ALL_MAX)));
    }
}

impl Costs<'_> {
    /// `often` is the maximum number of values with this schema in an object; `None` for no limit.
    fn within(&mut self, rules: &Expressions, schema: &Value, root: bool, often: Option<u64>, path: &str) {
        if !rules.own.is_empty() {
            let form = of_self(schema, root);
            let often = often.unwrap_or_else(|| sizes::often(&form));
            for (index, rule) in rules.own.iter().enumerate() {
                let (cost, message) = rule.costs(&form);
                let place = format!("{path}.{RULES}[{index}]");
                self.add("estimated rule cost", cost.saturating_mul(often), format!("{place}.rule"));
                self.add("estimated messageExpression cost", message, format!("{place}.messageExpression"));
            }
        }
        let below =
            often.zip(sizes::children(schema)).map(|(often, children)| often.saturating_mul(children));
        for (name, rules) in &rules.properties {
            let schema = &schema["properties"][name];
            self.within(rules, schema, false, below, &format!("{path}.properties[{name}]"));
        }
        for (word, rules) in [("items", &rules.items), ("additionalProperties", &rules.others)] {
            if let Some(rules) = rules {
                self.within(rules, &schema[word], false, below, &format!("{path}.{word}"));
            }
        }
        for (at, rules) in rules.all.iter().enumerate() {
            self.within(rules, schema, root, often, &format!("{path}.allOf[{at}]"));
        }
    }

    fn add(&mut self, what: &str, cost: u64, place: String) {
        self.total = self.total.saturating_add(cost);
        if cost > RULE_MAX {
            self.faults.push(Cause::forbidden(&place, &exceeds(what, cost, RULE_MAX)));
        }
        if cost >= ALL_MAX / 100 {
            self.expensive.push((cost, place));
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
