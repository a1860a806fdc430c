//! `MutatingAdmissionPolicy`: changes objects with CEL expressions before they are stored.

use std::borrow::Cow;

use golang::quote;
use kube_json::Value;
use kube_model::{
    api::{
        admissionregistration_v1::MutatingAdmissionPolicy,
        meta_v1::{PartialObjectMetadata, PartialObjectMetadataMut},
    },
    catalog::split_api_version,
    fields::{self, with_node},
    patches::json_patch_if,
    status::{Result, Status},
    view::{View, ViewMut},
};

use super::{Invocation, Kind, Policies, refusal, subject};
use crate::admission::{
    attributes::Attributes,
    expressions::{Expression, Facts},
    rounds::Rounds,
    versioned::{Versioned, type_of},
};

pub(in crate::admission) struct Mutating {
    mutations: Vec<Mutation>,
    /// `reinvocationPolicy: IfNeeded`.
    again: bool,
}

enum Mutation {
    /// The expression returns a configuration, which is merged into the object.
    Apply(Expression),
    /// The expression returns the operations of a JSON patch.
    Patch(Expression),
}

/// The names of policy and binding, and the namespace and name of the parameter object.
type Key = [String; 4];

impl Kind for Mutating {
    const POLICIES: &str = "mutatingadmissionpolicies";
    const BINDINGS: &str = "mutatingadmissionpolicybindings";

    fn read(policy: &Value) -> Mutating {
        let spec = MutatingAdmissionPolicy::of(policy).spec();
        let mutations = spec.mutations().iter().map(|own| {
            if own.patch_type() == "JSONPatch" {
                Mutation::Patch(Expression::new(own.json_patch().expression()))
            } else {
                Mutation::Apply(Expression::new(own.apply_configuration().expression()))
            }
        });
        Mutating { mutations: mutations.collect(), again: spec.reinvocation_policy() == "IfNeeded" }
    }

    fn misconfigured(attributes: &Attributes<'_>, subject: &str, why: &str) -> Status {
        denial(attributes, subject, why, "Forbidden")
    }
}

impl Policies<Mutating> {
    /// Applies all policies, one after another. Returns whether the object has changed.
    pub(in crate::admission) async fn mutate(
        &self,
        attributes: &Attributes<'_>,
        object: &mut Value,
        old: Option<&Value>,
        rounds: &mut Rounds<Key>,
    ) -> Result<bool> {
        if object.is_null() {
            return Ok(false);
        }
        let mut is_changed = false;
        rounds.begin(object);
        // The policies are selected before any of them changes the object.
        for invocation in self.invocations(attributes, Some(object), old).await? {
            let invocation = invocation?;
            // A mutation can make the object large.
            attributes.spend_all()?;
            let key = invocation.key();
            if !rounds.has(&key) {
                continue;
            }
            let versioned =
                Versioned::new(attributes, invocation.version.clone(), Some(&*object), old).await?;
            let Some(copy) = invocation.run(&versioned).await? else { continue };
            if let Some(other) = versioned.changed(copy).await? {
                attributes.replace(object, other);
                is_changed = true;
            }
            if invocation.policy.own.again {
                rounds.again(key);
            }
        }
        if is_changed {
            // Unlike a webhook, a policy is called again even if the only change was its own.
            rounds.changed();
        }
        rounds.end(object);
        Ok(is_changed)
    }
}

impl Invocation<Mutating> {
    fn key(&self) -> Key {
        let params = PartialObjectMetadata::of(&self.params).metadata();
        [&self.policy.common.name, &self.binding.name, params.namespace().get(), params.name().get()]
            .map(str::to_owned)
    }

    /// Returns the object after all mutations, or `None` if the conditions of the policy do not hold.
    async fn run(&self, versioned: &Versioned<'_>) -> Result<Option<Value>> {
        let common = &self.policy.common;
        let denial =
            |why: &str| denial(versioned.attributes(), &subject(common, &self.binding), why, "Invalid");
        let mut facts = Facts::gather(versioned).await?;
        match common.conditions.hold(&facts, &self.params) {
            Ok(true) => {}
            Err(why) if !common.fails_open => return Err(denial(&why)),
            _ => return Ok(None),
        }
        for mutation in &self.policy.own.mutations {
            let changed = match self.change(mutation, &facts, versioned) {
                Ok(changed) => changed,
                Err(_) if common.fails_open => continue,
                Err(why) => return Err(denial(&why)),
            };
            // A result that does not match the kind's schema is an error regardless of the failure policy.
            let mut unknown = Vec::new();
            let changed = versioned.completed(changed, &mut unknown).map_err(Status::internal)?;
            if !unknown.is_empty() {
                let fields: Vec<String> =
                    unknown.iter().map(|path| format!("unknown field {}", quote(path))).collect();
                return Err(Status::internal(format!("strict decoding error: {}", fields.join(", "))));
            }
            // The next mutation sees this change.
            facts.object = Cow::Owned(changed);
        }
        Ok(Some(facts.object.into_owned()))
    }

    /// Returns the changed object.
    ///
    /// # Errors
    /// When the expression fails, or its result does not fit the object.
    fn change(
        &self,
        mutation: &Mutation,
        facts: &Facts<'_>,
        versioned: &Versioned<'_>,
    ) -> std::result::Result<Value, String> {
        let (Mutation::Apply(expression) | Mutation::Patch(expression)) = mutation;
        let made = facts.with(&self.params, |names| {
            let mut evaluation = self.policy.common.evaluation(names, facts.effort());
            let value = evaluation.run(expression).map_err(|why| expression.failure(&why))?;
            match mutation {
                Mutation::Apply(_) => kube_cel::config(&value),
                Mutation::Patch(_) => kube_cel::operations(&value),
            }
        })?;
        if let Mutation::Apply(_) = mutation {
            return apply(versioned, &facts.object, made)
                .map_err(|why| format!("error applying patch: {why}"));
        }
        let mut patched = Value::clone(&facts.object);
        json_patch_if(&mut patched, &made).map_err(|why| format!("JSON Patch: {why}"))?;
        Ok(patched)
    }
}

fn apply(versioned: &Versioned<'_>, object: &Value, mut config: Value) -> std::result::Result<Value, String> {
    let untyped = |why: String| format!("failed to convert patch object to typed object: {why}");
    let (api_version, kind) = type_of(object);
    // As in Kubernetes, merging works only for a resource's own kind, not for subresource kinds such as `Scale`.
    let (catalog, (group, version)) =
        (versioned.attributes().cluster.catalog(), split_api_version(api_version));
    let mut resources = catalog.version(group, version).into_iter().flat_map(|version| &version.resources);
    let resource = resources.find(|resource| resource.kind == kind);
    let resource = resource
        .ok_or_else(|| untyped(format!("no corresponding type for {group}/{version}, Kind={kind}")))?;
    PartialObjectMetadataMut::of(&mut config).api_version().set(api_version);
    PartialObjectMetadataMut::of(&mut config).kind().set(kind);
    let mut unknown = Vec::new();
    versioned.shaped(config.clone(), &mut unknown).map_err(untyped)?;
    if let Some(path) = unknown.first() {
        return Err(untyped(format!(".{path}: field not declared in schema")));
    }
    with_node(resource, |node| fields::overlay(node, object.clone(), &config)).map_err(|atomic| {
        format!(
            "invalid ApplyConfiguration: may not mutate atomic arrays, maps or structs: {}",
            atomic.join(", ")
        )
    })
}

fn denial(attributes: &Attributes<'_>, subject: &str, why: &str, reason: &'static str) -> Status {
    let message = format!("policy {subject} denied request: {why}");
    Status { reason, message: message.clone(), ..refusal(attributes, &message) }
}
