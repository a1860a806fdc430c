//! The Common Expression Language as Kubernetes uses it: in schema rules, webhook conditions and admission policies.
//!
//! Each evaluation has a budget. Every step and every value has a cost, and an expression that exceeds the
//! budget is stopped.

#![allow(missing_docs, reason = "the variants are named as the types of the language")]

mod authorizer;
mod calls;
mod check;
mod cost;
mod eval;
mod formats;
mod json;
mod lexer;
mod lists;
mod meter;
mod names;
mod network;
mod operators;
mod parser;
mod patterns;
mod quantities;
mod shown;
pub mod sizes;
mod strings;
mod syntax;
mod text;
mod times;
mod types;
mod urls;
mod value;
mod versions;

pub use eval::Variables;
pub use json::{config, operations};
pub use meter::{Patterns, Trouble};
pub use patterns::{Pattern, checked, compiled, problem_of_pattern};
pub use types::{BINDINGS, Fields, Form, MUTATING, Type};
pub use value::{ANY, Authorizer, Judge, Val, Verdict, schema_duration};

use kube_json::Value;
use lexer::Fault;
use syntax::Node;

/// Maximum cost of one expression. The value and the unit match Kubernetes.
pub const CALL_COST_MAX: u64 = 1_000_000;

/// Maximum cost of all expressions of a schema or policy for one object.
pub const COST_MAX: u64 = 10_000_000;

/// Longest message of a `messageExpression`, in bytes.
const MESSAGE_MAX: usize = 5 << 10;

/// A compiled expression.
#[derive(Clone, Debug, PartialEq)]
pub struct Program {
    root: Node,
}

impl Program {
    /// Parses an expression without checking its types. This is for stored expressions: they were checked when they
    /// were written, perhaps less strictly.
    ///
    /// # Errors
    /// The position and the reason, formatted as in Kubernetes.
    pub fn parse(text: &str) -> Result<Program, String> {
        Ok(Program { root: parser::parse(text).map_err(|fault| show(text, &fault))? })
    }

    /// Parses and checks an expression. `names` are the variables that the expression may use. Also returns the result
    /// type.
    ///
    /// # Errors
    /// As for [`Program::parse`].
    pub fn typed<'s>(text: &str, names: &[(&str, Form<'s>)]) -> Result<(Program, Type<'s>), String> {
        let program = Program::parse(text)?;
        let (result, _) = check::check(&program.root, names).map_err(|fault| show(text, &fault))?;
        Ok((program, result))
    }

    /// Like [`Program::typed`], for an expression whose result must have the type `result`, or be `dyn`. If `result`
    /// is empty, any type is allowed.
    ///
    /// # Errors
    /// As for [`Program::parse`].
    pub fn compile(text: &str, names: &[(&str, Form<'_>)], result: &str) -> Result<Program, String> {
        let (program, found) = Program::typed(text, names)?;
        if result.is_empty() || found.is_unknown() || found.to_string() == result {
            Ok(program)
        } else {
            Err(format!("must evaluate to {result} but got {found}"))
        }
    }

    /// The maximum cost of the expression for a `self` that matches `schema`.
    pub fn cost_max(&self, names: &[(&str, Form<'_>)], schema: &Value) -> u64 {
        check::check(&self.root, names).map_or(0, |(_, kinds)| cost::max(&self.root, &kinds, schema))
    }

    /// Whether the expression uses a variable.
    pub fn uses(&self, name: &str) -> bool {
        self.root.uses(name)
    }

    /// Whether the expression calls a function.
    pub fn calls(&self, function: &str) -> bool {
        self.root.calls(function)
    }

    /// Evaluates the expression, and subtracts the cost from `budget`.
    ///
    /// # Errors
    /// When the evaluation fails, or costs too much.
    pub fn run<'v>(&'v self, names: &[(&'v str, Val<'v>)], budget: &mut u64) -> Result<Val<'v>, Trouble> {
        self.run_with(names, budget, &mut Patterns::new())
    }

    /// Like [`Program::run`], for repeated evaluations, such as one for each element of a list. `patterns`
    /// keeps the compiled regular expressions, whose cost is then counted only once.
    ///
    /// # Errors
    /// As for [`Program::run`].
    pub fn run_with<'v>(
        &'v self,
        names: &[(&'v str, Val<'v>)],
        budget: &mut u64,
        patterns: &mut Patterns,
    ) -> Result<Val<'v>, Trouble> {
        self.evaluate(names, &mut Variables::default(), budget, patterns)
    }

    /// Like [`Program::run`], for an expression of a policy. `budget` also pays for the variables that it evaluates.
    ///
    /// # Errors
    /// As for [`Program::run`], and the error of a variable that the expression uses.
    pub fn run_in_policy<'v>(
        &'v self,
        names: &[(&'v str, Val<'v>)],
        variables: &mut Variables<'v>,
        budget: &mut u64,
    ) -> Result<Val<'v>, Trouble> {
        self.evaluate(names, variables, budget, &mut Patterns::new())
    }

    fn evaluate<'v>(
        &'v self,
        names: &[(&'v str, Val<'v>)],
        variables: &mut Variables<'v>,
        budget: &mut u64,
        patterns: &mut Patterns,
    ) -> Result<Val<'v>, Trouble> {
        let limit = CALL_COST_MAX.min(*budget);
        variables.budget = *budget;
        variables.cost_max = CALL_COST_MAX;
        let meter = meter::Meter::new(limit, std::mem::take(patterns));
        let mut run = eval::Run::new(names, meter, std::mem::take(variables));
        let value = run.result_of(&self.root);
        let left = run.variables.budget.checked_sub(limit - run.meter.left());
        *budget = left.unwrap_or_default();
        *patterns = run.meter.patterns;
        *variables = run.variables;
        left.ok_or(Trouble::Cost).and(value)
    }

    /// Evaluates a `messageExpression`. Returns `None` if the result is not a valid message; the default
    /// message is then used.
    pub fn message<'v>(&'v self, names: &[(&'v str, Val<'v>)], budget: &mut u64) -> Option<String> {
        message_of(&self.run(names, budget).ok()?)
    }
}

impl<'v> Variables<'v> {
    /// Adds a variable with its expression, or with the reason why that cannot be compiled.
    pub fn add(&mut self, name: &'v str, program: Result<&'v Program, &str>) {
        self.define(name, program.map(|program| &program.root));
    }
}

/// The result of a `messageExpression` as a message. `None` if it is not a valid one.
pub fn message_of(value: &Val<'_>) -> Option<String> {
    let text = value.as_text()?.trim();
    let fits = !text.is_empty() && text.len() <= MESSAGE_MAX && !text.contains('\n');
    fits.then(|| text.to_owned())
}

/// The type of the result of an expression.
///
/// # Errors
/// As for [`Program::typed`].
pub fn type_of<'s>(text: &str, names: &[(&str, Form<'s>)]) -> Result<Type<'s>, String> {
    Program::typed(text, names).map(|(_, result)| result)
}

/// Whether a text can be the name of a variable.
pub fn is_identifier(text: &str) -> bool {
    kube_model::names::Format::CIdentifier.fits(text) && !names::KEYWORDS.contains(&text)
}

/// Formats an error together with its source line, as Kubernetes does.
fn show(text: &str, fault: &Fault) -> String {
    let before = &text[..fault.at.min(text.len())];
    let start = before.rfind('\n').map_or(0, |at| at + 1);
    let column = before[start..].chars().count();
    let line = text[start..].lines().next().unwrap_or_default();
    let number = before.matches('\n').count() + 1;
    format!(
        "compilation failed: ERROR: <input>:{number}:{}: {}\n | {line}\n | {}^",
        column + 1,
        fault.why,
        ".".repeat(column)
    )
}

#[cfg(test)]
mod tests;
