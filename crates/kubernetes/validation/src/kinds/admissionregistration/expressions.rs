//! The CEL expressions of webhooks and policies, and the variables that they can use.

use std::{collections::HashSet, sync::LazyLock};

use kube_cel::{Fields, Form, Type, type_of};
use kube_json::Value;
use kube_model::api::admissionregistration_v1::{MatchCondition, Variable};

use crate::prelude::*;

const CONDITIONS_MAX: usize = 64;

/// The schemas of `request` and `namespaceObject`.
static SCHEMAS: LazyLock<Value> =
    LazyLock::new(|| serde_json::from_str(include_str!("variables.json")).unwrap_or_default());

const AUTHORIZER: [(&str, Form<'static>); 2] = [
    ("authorizer", Form::Kind("kubernetes.authorization.Authorizer")),
    ("authorizer.requestResource", Form::Kind("kubernetes.authorization.ResourceCheck")),
];

/// The variables and types that an expression can use.
#[derive(Clone, Copy, Default)]
pub(super) struct Scope<'s> {
    pub(super) has_params: bool,
    /// Message expressions cannot use the authorizer.
    pub(super) lacks_authorizer: bool,
    /// `Object` and `JSONPatch`.
    pub(super) mutates: bool,
    pub(super) variables: Option<&'s Fields<'s>>,
}

impl<'s> Scope<'s> {
    fn names(self) -> Vec<(&'static str, Form<'s>)> {
        let mut names = vec![("object", Form::Any), ("oldObject", Form::Any)];
        names.extend(["request", "namespaceObject"].map(|name| (name, Form::Schema(&SCHEMAS[name]))));
        names.extend(self.has_params.then_some(("params", Form::Any)));
        names.extend(
            self.variables
                .filter(|known| !known.is_empty())
                .map(|variables| ("variables", Form::Fields(variables))),
        );
        names.extend(AUTHORIZER.into_iter().filter(|_| !self.lacks_authorizer));
        names.extend(kube_cel::MUTATING.into_iter().filter(|_| self.mutates));
        names
    }

    /// Checks that `source`, which is the text of `field` or a part of it, has one of the `wanted` types.
    pub(super) fn compile(self, field: Text<'_>, source: &str, wanted: &[&str], e: &mut Errors) {
        let why = match (type_of(source, &self.names()).map(|found| found.to_string()), wanted) {
            (Err(why), _) => why,
            (Ok(found), _) if wanted.contains(&found.as_str()) => return,
            (Ok(found), [one]) => format!("must evaluate to {one} but got {found}"),
            (Ok(found), _) => format!("must evaluate to one of [{}] but got {found}", wanted.join(" ")),
        };
        e.invalid_value(field, source, why);
    }

    /// Like [`Scope::compile`], for a field that must not be blank. Errors show the expression without surrounding
    /// whitespace.
    pub(super) fn require(self, field: Text<'_>, wanted: &str, e: &mut Errors) {
        match field.get().trim() {
            "" => e.required(field, ""),
            source => self.compile(field, source, &[wanted], e),
        }
    }

    pub(super) fn conditions<'a>(self, conditions: List<'a, MatchCondition<'a>>, e: &mut Errors) {
        e.check(conditions).max_items(CONDITIONS_MAX);
        let mut seen = HashSet::new();
        for condition in conditions {
            self.require(condition.expression(), "bool", e);
            e.check(condition.name()).required().format(Format::QualifiedName);
            if condition.name().opt().is_some_and(|name| !seen.insert(name)) {
                e.duplicate(condition.name());
            }
        }
    }
}

/// Validates the variables of a policy, and returns their types. Each variable can use the earlier variables.
pub(super) fn variables<'a>(
    variables: List<'a, Variable<'a>>,
    has_params: bool,
    e: &mut Errors,
) -> Fields<'a> {
    let mut known = Fields::new();
    for variable in variables {
        let name = variable.name();
        let source = variable.expression();
        match name.get().trim() {
            "" => e.required(name, "name is not specified"),
            _ => drop(
                e.check(name).that(kube_cel::is_identifier(name.get()), "must be a valid CEL identifier"),
            ),
        }
        if source.get().trim().is_empty() {
            e.required(source, "expression is not specified");
            continue;
        }
        let scope = Scope { has_params, variables: Some(&known), ..Scope::default() };
        let found = type_of(source.get(), &scope.names()).map(|found| found.without_objects());
        known.insert(name.get(), found.inspect_err(|why| e.invalid(source, why)).unwrap_or(Type::Dyn));
    }
    known
}
