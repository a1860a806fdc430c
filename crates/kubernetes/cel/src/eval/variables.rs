//! The variables of an admission policy. Each is evaluated when it is first used, and at most once.

use golang::quote;

use super::{Run, select};
use crate::{
    meter::Trouble,
    syntax::{Access, Expr, Node},
    value::{Outcome, Val},
};

pub(super) const NAME: &str = "variables";
/// Maximum total depth of the expressions of variables that wait for each other on the stack.
const DEPTH_MAX: usize = 250;

/// The variables of one evaluation of a policy.
#[derive(Debug, Default)]
pub struct Variables<'v> {
    all: Vec<Variable<'v>>,
    /// How many of them the running expression sees. A variable sees only those before it.
    visible: usize,
    /// The total depth of the variables that are being evaluated.
    depth: usize,
    /// What variables may still cost. Each has its own limit, apart from the expression that uses it.
    pub(crate) budget: u64,
    pub(crate) cost_max: u64,
}

#[derive(Debug)]
struct Variable<'v> {
    name: &'v str,
    state: State<'v>,
}

#[derive(Debug)]
enum State<'v> {
    Unused(&'v Node),
    Evaluated(Outcome<'v>),
}

impl<'v> Variables<'v> {
    pub(crate) fn define(&mut self, name: &'v str, root: Result<&'v Node, &str>) {
        let state = match root {
            Ok(root) => State::Unused(root),
            Err(why) => {
                State::Evaluated(Err(
                    format!("composited variable {} fails to compile: {why}", quote(name)).into()
                ))
            }
        };
        self.all.push(Variable { name, state });
        self.visible = self.all.len();
    }
}

impl<'v> Run<'v> {
    /// Whether an expression stands for all variables.
    pub(super) fn is_variables(&self, node: &Node) -> bool {
        match &node.expr {
            Expr::Name(name) => name == NAME && !self.variables.all.is_empty() && self.name(NAME).is_none(),
            Expr::Call { name, target: None, args } if name == "dyn" => {
                args.first().is_some_and(|inner| self.is_variables(inner))
            }
            _ => false,
        }
    }

    /// Selects a variable. Its error is the result, even of `has()` and `.?`.
    pub(super) fn select_variable(&mut self, key: &Val<'v>, way: Access) -> Outcome<'v> {
        let visible = &self.variables.all[..self.variables.visible];
        let index = visible.iter().position(|variable| key.as_text() == Some(variable.name));
        self.pay(0)?;
        let entry = index.map(|index| self.variable(index)).transpose()?.map(|value| (key.clone(), value));
        select(&self.meter.effort, &Val::map(Vec::from_iter(entry)), key, way)
    }

    /// All variables as a map, for an expression that does not select one right away.
    pub(super) fn all_variables(&mut self) -> Outcome<'v> {
        self.pay(self.variables.visible)?;
        let mut entries = Vec::new();
        for index in 0..self.variables.visible {
            entries.push((Val::text(self.variables.all[index].name), self.variable(index)?));
        }
        Ok(Val::map(entries))
    }

    fn variable(&mut self, index: usize) -> Outcome<'v> {
        if matches!(self.variables.all[index].state, State::Unused(_)) && self.variables.depth > DEPTH_MAX {
            // A long chain of variables would overflow the stack. In their order, none waits for another.
            for earlier in 0..index {
                // An error counts only where the variable is used.
                let _ = self.evaluate_variable(earlier);
            }
        }
        self.evaluate_variable(index)
    }

    fn evaluate_variable(&mut self, index: usize) -> Outcome<'v> {
        let root = match &self.variables.all[index].state {
            State::Unused(root) => *root,
            State::Evaluated(outcome) => return outcome.clone(),
        };
        let limit = self.variables.cost_max.min(self.variables.budget);
        let outer_left = self.meter.replace_budget(limit);
        let outer_names = self.names.split_off(self.globals);
        let outer_visible = std::mem::replace(&mut self.variables.visible, index);
        self.variables.depth += 1 + root.depth;

        let outcome = self.result_of(root);

        self.variables.depth -= 1 + root.depth;
        self.variables.visible = outer_visible;
        self.names.truncate(self.globals);
        self.names.extend(outer_names);
        let left = self.meter.replace_budget(outer_left);
        self.variables.budget = self.variables.budget.saturating_sub(limit - left);

        let variable = &mut self.variables.all[index];
        let outcome = outcome.map_err(|why| {
            let why = why.to_string();
            let why = kube_json::go::shortened(&why);
            Trouble::from(format!("composited variable {} fails to evaluate: {why}", quote(variable.name)))
        });
        variable.state = State::Evaluated(outcome.clone());
        outcome
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{COST_MAX, Program};

    /// Evaluates an expression with the variables `v0`, `v1` and so on. Also returns the cost.
    fn run(definitions: &[String], source: &str) -> (Result<String, String>, u64) {
        let parse =
            |(index, source): (usize, &String)| (format!("v{index}"), Program::parse(source).unwrap());
        let definitions: Vec<(String, Program)> = definitions.iter().enumerate().map(parse).collect();
        let program = Program::parse(source).unwrap();
        let mut variables = Variables::default();
        definitions.iter().for_each(|(name, program)| variables.add(name, Ok(program)));
        let mut budget = COST_MAX;
        let value = program.run_in_policy(&[("x", Val::Int(1))], &mut variables, &mut budget);
        (
            value
                .and_then(|value| crate::shown::shown(&value, &crate::meter::Effort::default()))
                .map_err(|why| why.to_string()),
            COST_MAX - budget,
        )
    }

    #[test]
    fn the_error_of_a_variable_cannot_be_hidden() {
        let definitions = ["1 / 0", "x", "variables.v2"].map(str::to_owned);
        for source in
            ["variables.v0", "has(variables.v0)", "variables.?v0.orValue(1)", "dyn(variables)['v0']"]
        {
            let why = run(&definitions, source).0.unwrap_err();
            assert!(why.starts_with("composited variable \"v0\" fails to evaluate: "), "{source}: {why}");
        }
        assert_eq!(run(&definitions, "[5].map(x, variables.v1 + x)").0.unwrap(), "[6]");
        assert_eq!(run(&definitions, "variables.v0 == 1 || has(variables.v1)").0.unwrap(), "true");
        assert!(run(&definitions, "variables.v2").0.unwrap_err().ends_with("no such key: v2"));
    }

    #[test]
    fn only_used_variables_cost_and_only_once() {
        let definitions = vec!["lists.range(700000).size() + lists.range(700000).size()".to_owned(); 13];
        let uses = |count: usize| {
            (0..count).map(|index| format!("variables.v{index}")).collect::<Vec<_>>().join("+")
        };
        assert!(run(&definitions, "true").1 < 10);
        let (value, cost) = run(&definitions, "variables.v0 + variables.v0 + variables.v1");
        assert!(value.is_ok() && (1_600_000..1_800_000).contains(&cost), "{value:?} {cost}");
        let (value, cost) = run(&definitions, &format!("{} > 0 || true", uses(13)));
        assert!(value.unwrap_err().contains("cost limit") && cost == COST_MAX);
    }

    #[test]
    fn a_long_chain_of_variables_fits_on_the_stack() {
        let chain = (0..3000).map(|index| format!("variables.v{index} + 1"));
        let definitions: Vec<String> = ["0".to_owned()].into_iter().chain(chain).collect();
        assert_eq!(run(&definitions, "variables.v3000").0.unwrap(), "3000");
    }
}
