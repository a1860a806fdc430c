//! Admission policies. This module has what validating and mutating policies share: conditions, variables, bindings and
//! parameters. A policy takes effect through its bindings.

mod binding;
mod conversions;
mod mutating;
mod validating;

use std::sync::{Arc, RwLock};

use kube_cel::{COST_MAX, Val, Variables};
use kube_json::Value;
use kube_model::{
    api::admissionregistration_v1::ValidatingAdmissionPolicy,
    object::kind_of,
    status::{Cause, Result, Status},
    view::View,
};
use os::IgnorePoison;

use binding::{Binding, ParamsError};
pub(super) use mutating::Mutating;
pub(super) use validating::Validating;

use super::{
    attributes::Attributes,
    compiled::{Compiled, GROUP},
    expressions::{Conditions, Expression},
    matching::{Matcher, Version},
};
use crate::{authorization::Effort, cluster::BuiltIn};

/// The parts that are specific to validating or to mutating policies.
pub(super) trait Kind: Sized {
    const POLICIES: &str;
    const BINDINGS: &str;

    fn read(policy: &Value) -> Self;

    /// The error for a write that is refused because a policy or its binding is misconfigured.
    fn misconfigured(attributes: &Attributes<'_>, subject: &str, why: &str) -> Status;
}

/// All policies of one kind, with their bindings.
pub(super) struct Policies<K> {
    policies: Compiled<Policy<K>>,
    bindings: Compiled<Binding>,
    manifests: RwLock<Option<Arc<Manifests<K>>>>,
    conversions: conversions::Conversions,
}

/// The policies and bindings from files. They refer only to each other.
type Manifests<K> = (Vec<Arc<Policy<K>>>, Vec<Arc<Binding>>);

impl<K: Kind> Policy<K> {
    fn read(policy: &Value) -> Policy<K> {
        Policy { common: Common::read(ValidatingAdmissionPolicy::of(policy)), own: K::read(policy) }
    }
}

struct Policy<K> {
    common: Common,
    own: K,
}

struct Common {
    name: String,
    fails_open: bool,
    matcher: Matcher,
    conditions: Conditions,
    variables: Vec<(String, Expression)>,
    /// `apiVersion` and `kind` of the parameters.
    params: Option<(String, String)>,
}

/// A policy that applies to a write, with one binding and one parameter object.
struct Invocation<K> {
    policy: Arc<Policy<K>>,
    binding: Arc<Binding>,
    version: Version,
    /// Null if the policy has none.
    params: Value,
}

impl<K: Kind> Default for Policies<K> {
    fn default() -> Policies<K> {
        Policies {
            manifests: RwLock::default(),
            policies: Compiled::new(BuiltIn(GROUP, K::POLICIES), Policy::read),
            bindings: Compiled::new(BuiltIn(GROUP, K::BINDINGS), Binding::read),
            conversions: Default::default(),
        }
    }
}

impl<K: Kind> Policies<K> {
    pub(super) fn set_manifests(&self, objects: &[Value]) {
        let (bindings, policies): (Vec<_>, Vec<_>) =
            objects.iter().partition(|own| kind_of(own).ends_with("Binding"));
        let policies = policies.into_iter().map(Policy::read).map(Arc::new).collect();
        let bindings = bindings.into_iter().map(Binding::read).map(Arc::new).collect();
        *self.manifests.write().ignore_poison() = Some(Arc::new((policies, bindings)));
    }

    /// The invocations for a write, and the errors of policies and bindings that cannot be applied, sorted by name.
    async fn invocations(
        &self,
        attributes: &Attributes<'_>,
        object: Option<&Value>,
        old: Option<&Value>,
    ) -> Result<Vec<Result<Invocation<K>>>> {
        // Stored policies do not apply to policies and bindings. Otherwise one that rejects everything could not be deleted.
        let resource = attributes.resource;
        let is_exempt = resource.group == GROUP && !resource.plural.ends_with("webhookconfigurations");
        let bindings = if is_exempt { Arc::default() } else { self.bindings.for_write(attributes)? };
        let policies =
            if bindings.is_empty() { Arc::default() } else { self.policies.for_write(attributes)? };
        let manifests = self.manifests.read().ignore_poison().clone();
        let first = manifests.iter().flat_map(|own| own.0.iter().map(|policy| (policy, &own.1[..])));
        let mut found = Vec::new();
        for (policy, bindings) in first.chain(policies.iter().map(|policy| (policy, &bindings[..]))) {
            let common = &policy.common;
            let Some(version) = common.matcher.find(attributes, object, old).await? else { continue };
            attributes.spend(bindings.len())?;
            let failure = |subject: &str, why: String| {
                (!common.fails_open).then(|| Err(K::misconfigured(attributes, subject, &why)))
            };
            let resource = binding::resource_of_params(attributes, common.params.as_ref());
            for binding in bindings.iter().filter(|binding| binding.policy == common.name) {
                let resource = match &resource {
                    Ok(resource) => resource.as_deref(),
                    Err(why) => {
                        found.extend(failure(
                            &format!("'{}'", common.name),
                            format!("failed to configure policy: {why}"),
                        ));
                        break;
                    }
                };
                if binding.matcher.find(attributes, object, old).await?.is_none() {
                    continue;
                }
                // Parameters can have any size.
                if resource.is_some() || common.variables.iter().any(|(_, variable)| variable.has_patterns) {
                    attributes.spend_all()?;
                }
                let mut params = binding.params(attributes, resource);
                if let (Ok(all), Some(resource)) = (&mut params, resource)
                    && let Err(status) = self.conversions.convert(attributes.cluster, resource, all).await
                {
                    // The parameters exist, but cannot be read. The failure policy does not cover that.
                    let why = format!("failed to configure binding: {}", status.message);
                    found.push(Err(K::misconfigured(attributes, &subject(common, binding), &why)));
                    continue;
                }
                match params {
                    Ok(all) => found.extend(all.into_iter().map(|params| {
                        Ok(Invocation {
                            policy: Arc::clone(policy),
                            binding: Arc::clone(binding),
                            version: version.clone(),
                            params,
                        })
                    })),
                    // The failure policy covers mistakes in the configuration, not a rule that is unknown.
                    Err(ParamsError::Unreadable(unreadable)) => return Err(unreadable.into()),
                    Err(ParamsError::Misconfigured(why)) => found.extend(failure(
                        &subject(common, binding),
                        format!("failed to configure binding: {why}"),
                    )),
                }
            }
        }
        Ok(found)
    }
}

/// Names a policy with its binding in a message.
fn subject(policy: &Common, binding: &Binding) -> String {
    format!("'{}' with binding '{}'", policy.name, binding.name)
}

/// The error for a write that a policy refuses.
fn refusal(attributes: &Attributes<'_>, message: &str) -> Status {
    let mut status = attributes.forbidden(message);
    if let Some(details) = &mut status.details {
        details.causes.push(Cause { reason: "", field: String::new(), message: message.to_owned() });
    }
    status
}

impl Common {
    /// Mutating policies have the same fields.
    fn read(policy: ValidatingAdmissionPolicy<'_>) -> Common {
        let spec = policy.spec();
        let kind = policy.spec().param_kind().given();
        let variables =
            spec.variables().iter().map(|own| (own.name().to_string(), Expression::new(own.expression())));
        Common {
            name: policy.metadata().name().to_string(),
            fails_open: spec.failure_policy() == "Ignore",
            matcher: Matcher::of_policy(spec.match_constraints()),
            conditions: Conditions::read(spec.match_conditions()),
            variables: variables.collect(),
            params: kind.map(|kind| (kind.api_version().to_string(), kind.kind().to_string())),
        }
    }

    /// Begins an evaluation of the policy's expressions. `names` is everything that they may use, besides `variables`.
    fn evaluation<'v>(
        &'v self,
        names: Vec<(&'v str, Val<'v>)>,
        effort: Option<&'v Effort>,
    ) -> Evaluation<'v> {
        let mut variables = Variables::default();
        for (name, expression) in &self.variables {
            variables.add(name, expression.program());
        }
        Evaluation { names, variables, budget: COST_MAX, effort }
    }
}

/// The evaluation of a policy's expressions for one write.
struct Evaluation<'v> {
    names: Vec<(&'v str, Val<'v>)>,
    variables: Variables<'v>,
    /// The remaining cost budget.
    budget: u64,
    effort: Option<&'v Effort>,
}

impl<'v> Evaluation<'v> {
    fn run(&mut self, expression: &'v Expression) -> std::result::Result<Val<'v>, String> {
        expression.evaluate(&mut self.budget, self.effort, |program, budget| {
            program.run_in_policy(&self.names, &mut self.variables, budget)
        })
    }
}
