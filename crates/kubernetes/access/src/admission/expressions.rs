//! CEL expressions about a write, and the `matchConditions` of webhooks and policies.

use std::borrow::Cow;

use kube_cel::{ANY, Authorizer, COST_MAX, Judge, Program, Trouble, Val, Verdict};
use kube_json::Value;
use kube_model::{
    api::admissionregistration_v1::MatchCondition,
    request::Target,
    status::Result,
    view::{List, Text},
};

use super::{review, versioned::Versioned};
use crate::{
    authorization::{Decision, Effort},
    subjects::bare_account_user,
    words::listed,
};

/// The effort for each unit of an expression's cost.
const STEP_WORDS: usize = 10;
/// The effort to gather the facts of a write.
const FACTS_WORDS: usize = 1_000;
/// These functions compile a regular expression, which can take far longer than its cost suggests.
const PATTERN_FUNCTIONS: [&str; 3] = ["matches", "find", "findAll"];

/// An expression from a stored object. It was type-checked when the object was written.
#[derive(Clone, Debug)]
pub(super) struct Expression {
    pub(super) source: String,
    program: std::result::Result<Program, String>,
    pub(super) has_patterns: bool,
}

impl Expression {
    pub(super) fn new(source: Text<'_>) -> Expression {
        let source = source.get().trim();
        let program = Program::parse(source);
        let has_patterns =
            program.as_ref().is_ok_and(|program| PATTERN_FUNCTIONS.iter().any(|name| program.calls(name)));
        Expression { source: source.to_owned(), program, has_patterns }
    }

    /// Evaluates the expression with `run`, and subtracts the cost from `budget`. If this spends `effort`, the result
    /// means nothing.
    pub(super) fn evaluate<'v>(
        &'v self,
        budget: &mut u64,
        effort: Option<&Effort>,
        run: impl FnOnce(&'v Program, &mut u64) -> std::result::Result<Val<'v>, Trouble>,
    ) -> std::result::Result<Val<'v>, String> {
        let program = self.program()?;
        let Some(effort) = effort else { return run(program, budget).map_err(|trouble| trouble.to_string()) };
        let given = if self.has_patterns { 0 } else { (*budget).min((effort.left() / STEP_WORDS) as u64) };
        let mut left = given;
        let value = if given == 0 { Err(Trouble::Cost) } else { run(program, &mut left) };
        *budget -= given - left;
        // The smaller budget can be the cause of any error, for example through a variable.
        let is_complete = value.is_ok() && left > 0;
        effort.spend(if is_complete { (given - left) as usize * STEP_WORDS } else { usize::MAX });
        value.map_err(|trouble| trouble.to_string())
    }

    /// The parsed expression, or why it cannot be parsed.
    pub(super) fn program(&self) -> std::result::Result<&Program, &str> {
        self.program.as_ref().map_err(String::as_str)
    }

    /// The message for an evaluation that has failed.
    pub(super) fn failure(&self, why: &str) -> String {
        format!("expression '{}' resulted in error: {why}", self.source)
    }
}

/// `matchConditions`: the write matches only if all of them are true.
#[derive(Clone, Debug)]
pub(super) struct Conditions(Vec<Expression>);

impl Conditions {
    pub(super) fn read<'a>(conditions: List<'a, MatchCondition<'a>>) -> Conditions {
        Conditions(conditions.iter().map(|condition| Expression::new(condition.expression())).collect())
    }

    pub(super) fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// Whether all conditions are true. If one is false, errors in the others do not matter.
    pub(super) fn hold(&self, facts: &Facts<'_>, params: &Value) -> std::result::Result<bool, String> {
        facts.with(params, |names| {
            let mut failures = Vec::new();
            let mut budget = COST_MAX / 4;
            for condition in &self.0 {
                match condition
                    .evaluate(&mut budget, facts.effort(), |program, budget| program.run(&names, budget))
                {
                    Ok(Val::Bool(true)) => {}
                    Ok(_) => return Ok(false),
                    Err(why) => failures.push(condition.failure(&why)),
                }
            }
            if failures.is_empty() { Ok(true) } else { Err(listed(&failures)) }
        })
    }
}

/// The data of a write that expressions can use.
pub(super) struct Facts<'a> {
    versioned: &'a Versioned<'a>,
    /// Each mutation replaces this with the mutated object.
    pub(super) object: Cow<'a, Value>,
    request: Value,
    namespace: &'a Value,
}

impl<'a> Facts<'a> {
    pub(super) async fn gather(versioned: &'a Versioned<'a>) -> Result<Facts<'a>> {
        let attributes = versioned.attributes();
        attributes.spend(FACTS_WORDS)?;
        let namespace = if attributes.resource.namespaced {
            attributes.load_namespace().await.namespace_object()?
        } else {
            &ANY
        };
        let object = Cow::Borrowed(versioned.object().unwrap_or(&ANY));
        Ok(Facts { versioned, object, request: review::request(versioned), namespace })
    }

    pub(super) fn effort(&self) -> Option<&'a Effort> {
        self.versioned.attributes().effort
    }

    /// Calls `work` with the values of the variables.
    pub(super) fn with<T>(&self, params: &Value, work: impl FnOnce(Vec<(&str, Val<'_>)>) -> T) -> T {
        let attributes = self.versioned.attributes();
        let judge: &Judge<'_> = &|target: &Target, account: Option<(&str, &str)>| {
            // A decision can wait for a webhook.
            if let Err(status) = attributes.spend_all() {
                return Verdict::Failed(status.message);
            }
            let account = account.map(|(namespace, name)| bare_account_user(namespace, name));
            match attributes.authorizers.decide(account.as_ref().unwrap_or(attributes.user), target) {
                Decision::Allow(reason) => Verdict::Allowed(reason),
                Decision::Deny(reason) | Decision::NoOpinion(reason) => Verdict::Refused(reason),
                Decision::Aborted(error) | Decision::Failed(error) => Verdict::Failed(error),
            }
        };
        // The name of a new object is not in the path.
        let own = Target {
            name: attributes.name.to_owned(),
            namespace: attributes.namespace.to_owned(),
            ..attributes.target.clone()
        };
        work(vec![
            ("object", Val::of(&self.object, &ANY)),
            ("oldObject", Val::of(self.versioned.old().unwrap_or(&ANY), &ANY)),
            ("request", Val::of(&self.request, &ANY)),
            ("namespaceObject", Val::of(self.namespace, &ANY)),
            ("params", Val::of(params, &ANY)),
            ("authorizer", Val::Authorizer(Authorizer::new(judge, &own).into())),
        ])
    }
}
