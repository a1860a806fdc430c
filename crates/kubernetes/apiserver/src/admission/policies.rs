//! The common parts of validating and mutating admission policies: conditions, variables, bindings and parameters.

use serde_json::Value;

use super::{
    Asked, Derived, GROUP,
    conditions::{Conditions, Facts, compile},
    matching::{Matcher, Version},
    mutations, validations,
};
use crate::{
    background,
    catalog::split_api_version,
    cel::{Form, Program, Val},
    object::{at, list, name, text},
    selector::Selector,
    shared::Shared,
    status::{Cause, Result, Status},
};

/// All policies and bindings.
#[derive(Debug)]
pub(crate) struct Policies {
    pub(super) validating: Derived<Vec<validations::Policy>>,
    pub(super) validating_bindings: Derived<Vec<Binding>>,
    pub(super) mutating: Derived<Vec<mutations::Policy>>,
    pub(super) mutating_bindings: Derived<Vec<Binding>>,
}

impl Default for Policies {
    fn default() -> Policies {
        Policies {
            validating: Derived::new(GROUP, "validatingadmissionpolicies"),
            validating_bindings: Derived::new(GROUP, "validatingadmissionpolicybindings"),
            mutating: Derived::new(GROUP, "mutatingadmissionpolicies"),
            mutating_bindings: Derived::new(GROUP, "mutatingadmissionpolicybindings"),
        }
    }
}

/// The error for a write that a policy refuses.
pub(super) fn refusal(asked: &Asked<'_>, message: &str) -> Status {
    let mut status = Status::forbidden(asked.call.named(), asked.name, message);
    if let Some(details) = &mut status.details {
        details.causes.push(Cause { reason: "", field: String::new(), message: message.to_owned() });
    }
    status
}

/// A compiled expression, or the compilation error.
pub(super) type Compiled = std::result::Result<Program, String>;

/// A policy without its validations and mutations.
#[derive(Debug)]
pub(super) struct Frame {
    pub(super) name: String,
    pub(super) fails_open: bool,
    matcher: Matcher,
    conditions: Conditions,
    variables: Vec<(String, Compiled)>,
    /// `apiVersion` and `kind` of the parameters.
    params: Option<(String, String)>,
}

impl Frame {
    pub(super) fn read(policy: &Value) -> Frame {
        let spec = &policy["spec"];
        let kind = at(spec, "paramKind");
        let variable = |variable: &Value| {
            let program = Frame::compile(policy, text(variable, "expression"), &[], "");
            (text(variable, "name").to_owned(), program)
        };
        Frame {
            name: name(policy).to_owned(),
            fails_open: text(spec, "failurePolicy") == "Ignore",
            matcher: Matcher::read(&spec["matchConstraints"]),
            conditions: Conditions::read(spec, &names(policy)),
            variables: list(spec, "variables").iter().map(variable).collect(),
            params: kind.map(|kind| (text(kind, "apiVersion").to_owned(), text(kind, "kind").to_owned())),
        }
    }

    /// Compiles an expression of the policy. `others` are additional variables that it may use.
    pub(super) fn compile(
        policy: &Value,
        source: &str,
        others: &[(&'static str, Form<'static>)],
        kind: &str,
    ) -> Compiled {
        compile(source.trim(), &[&names(policy), others].concat(), kind)
    }

    /// Whether the policy applies to a write, and the version in which it expects the object.
    pub(super) async fn find(
        &self,
        asked: &Asked<'_>,
        object: Option<&Value>,
        old: Option<&Value>,
    ) -> Result<Option<Version>> {
        self.matcher.find(asked, object, old).await
    }

    /// Whether all `matchConditions` hold.
    ///
    /// # Errors
    /// When a condition cannot be evaluated.
    pub(super) fn holds(&self, facts: &Facts<'_>, params: &Value) -> std::result::Result<bool, String> {
        self.conditions.hold(facts, params)
    }

    /// Evaluates `variables`, and calls `work` with all variables that expressions may use.
    pub(super) fn with<T>(
        &self,
        facts: &Facts<'_>,
        params: &Value,
        budget: &mut u64,
        work: impl FnOnce(&[(&str, Val<'_>)], &mut u64) -> T,
    ) -> T {
        facts.with(params, |given| {
            let mut names = given;
            let mut variables: Vec<(Val<'_>, Val<'_>)> = Vec::new();
            for (name, program) in &self.variables {
                names.push(("variables", Val::map(variables.clone())));
                // A variable that cannot be evaluated is left out. Expressions that use it then fail.
                if let Ok(value) = program.as_ref().map(|program| program.run(&names, budget)) {
                    variables.extend(value.ok().map(|value| (Val::text(name.as_str()), value)));
                }
                names.pop();
            }
            names.push(("variables", Val::map(variables)));
            work(&names, budget)
        })
    }
}

/// Variables that only expressions of policies have.
fn names(policy: &Value) -> Vec<(&'static str, Form<'static>)> {
    let params = at(policy, "spec.paramKind").map(|_| ("params", Form::Any));
    std::iter::once(("variables", Form::Any)).chain(params).collect()
}

/// A binding, which puts a policy into effect.
#[derive(Debug)]
pub(super) struct Binding {
    pub(super) name: String,
    pub(super) policy: String,
    /// `validationActions` of a validating policy.
    pub(super) actions: Vec<String>,
    matcher: Option<Matcher>,
    params: Value,
}

impl Binding {
    pub(super) fn read(binding: &Value) -> Binding {
        let spec = &binding["spec"];
        let actions = list(spec, "validationActions").iter().filter_map(Value::as_str);
        Binding {
            name: name(binding).to_owned(),
            policy: text(spec, "policyName").to_owned(),
            actions: actions.map(str::to_owned).collect(),
            matcher: at(spec, "matchResources").map(Matcher::of_binding),
            params: at(spec, "paramRef").cloned().unwrap_or_default(),
        }
    }

    /// Whether the binding applies to a write.
    pub(super) async fn has(
        &self,
        asked: &Asked<'_>,
        object: Option<&Value>,
        old: Option<&Value>,
    ) -> Result<bool> {
        match &self.matcher {
            Some(matcher) => Ok(matcher.find(asked, object, old).await?.is_some()),
            None => Ok(true),
        }
    }

    /// The parameter objects of the binding. If the policy takes no parameters, a single null.
    pub(super) fn params(
        &self,
        shared: &Shared,
        policy: &Frame,
        namespace: &str,
    ) -> std::result::Result<Vec<Value>, String> {
        let Some((version, kind)) = policy.params.as_ref().filter(|_| !self.params.is_null()) else {
            return Ok(vec![Value::Null]);
        };
        let catalog = shared.catalog();
        let (group, number) = split_api_version(version);
        let resources =
            catalog.version(group, number).map(|version| &version.resources[..]).unwrap_or_default();
        let resource = resources.iter().find(|resource| resource.kind == *kind);
        let resource =
            resource.ok_or_else(|| format!("paramKind kind `{version}, Kind={kind}` not known"))?;
        let given = text(&self.params, "namespace");
        let namespace = match (resource.namespaced, given) {
            (false, "") => "",
            (false, _) => {
                return Err(
                    "paramRef.namespace must not be provided for a cluster-scoped `paramKind`".to_owned()
                );
            }
            (true, "") if namespace.is_empty() => {
                return Err(
                    "cannot use namespaced paramRef in policy binding that matches cluster-scoped resources"
                        .to_owned(),
                );
            }
            (true, "") => namespace,
            (true, given) => given,
        };
        let mut found = background::all(shared, resource, namespace);
        match (text(&self.params, "name"), at(&self.params, "selector")) {
            ("", Some(selector)) => {
                let selector =
                    Selector::of_object(selector).ok_or("the selector of paramRef cannot be read")?;
                found.retain(|object| selector.fits(object));
            }
            (wanted, _) => found.retain(|object| name(object) == wanted),
        }
        if found.is_empty() && text(&self.params, "parameterNotFoundAction") == "Deny" {
            return Err("no params found for policy binding with `Deny` parameterNotFoundAction".to_owned());
        }
        Ok(found)
    }
}
