//! `MutatingAdmissionPolicy`: changes objects with CEL expressions before they are stored. A policy takes effect through
//! its bindings.

use std::{borrow::Cow, sync::Arc};

use serde_json::Value;

use super::{
    Asked,
    conditions::Facts,
    matching::Version,
    policies::{Binding, Compiled, Frame, refusal},
    rounds::Rounds,
    seen::{Seen, complete},
};
use crate::{
    catalog::Resource,
    cel::{self, COST_MAX, MUTATING},
    codec,
    engine::with_node,
    fields::{self, Node},
    object::{copy, list, name, text},
    patches::json_patch_if,
    shared::Shared,
    status::{Result, Status},
};

#[derive(Debug)]
pub(super) struct Policy {
    frame: Frame,
    mutations: Vec<Mutation>,
    /// `reinvocationPolicy: IfNeeded`.
    again: bool,
}

#[derive(Debug)]
enum Mutation {
    /// The expression returns a configuration, which is merged into the object.
    Apply(Compiled),
    /// The expression returns the operations of a JSON patch.
    Patch(Compiled),
}

/// A policy with one binding and one parameter object.
struct Invocation<'p> {
    policy: &'p Policy,
    binding: &'p Binding,
    version: Version,
    params: Value,
}

/// The names of policy and binding, and the namespace and name of the parameter object.
type Key = [String; 4];

impl Mutation {
    fn read(policy: &Value, mutation: &Value) -> Mutation {
        let program = |path: &str, kind: &str| Frame::compile(policy, text(mutation, path), &MUTATING, kind);
        match text(mutation, "patchType") {
            "JSONPatch" => Mutation::Patch(program("jsonPatch.expression", "list(JSONPatch)")),
            _ => Mutation::Apply(program("applyConfiguration.expression", "Object")),
        }
    }

    /// Returns the changed object.
    ///
    /// # Errors
    /// When the expression fails, or its result does not fit the object.
    fn change(
        &self,
        policy: &Frame,
        facts: &Facts<'_>,
        (params, resource): (&Value, &Resource),
    ) -> std::result::Result<Value, String> {
        let (Mutation::Apply(program) | Mutation::Patch(program)) = self;
        let program = program.as_ref().map_err(Clone::clone)?;
        let made = policy.with(facts, params, &mut COST_MAX.clone(), |names, budget| {
            let value = program.run(names, budget).map_err(|trouble| trouble.to_string())?;
            match self {
                Mutation::Apply(_) => cel::config(&value),
                Mutation::Patch(_) => cel::operations(&value),
            }
        })?;
        match self {
            Mutation::Apply(_) => {
                apply(resource, &facts.object, made).map_err(|why| format!("error applying patch: {why}"))
            }
            Mutation::Patch(_) => {
                let mut patched = Value::clone(&facts.object);
                json_patch_if(&mut patched, &made).map_err(|why| format!("JSON Patch: {why}"))?;
                Ok(patched)
            }
        }
    }
}

fn apply(resource: &Resource, object: &Value, mut config: Value) -> std::result::Result<Value, String> {
    for part in ["apiVersion", "kind"] {
        copy(object, &mut config, part);
    }
    // Some subresources have a kind of their own, such as `Scale`. These kinds have no lists.
    if object["kind"] != *resource.kind {
        return overlay(Node::Open, object, &config);
    }
    let mut unknown = Vec::new();
    let shaped = codec::shaped(resource, config.clone(), &mut unknown);
    let unknown = unknown.first().map(|path| format!(".{path}: field not declared in schema"));
    if let Some(why) = shaped.err().or(unknown) {
        return Err(format!("failed to convert patch object to typed object: {why}"));
    }
    with_node(resource, |node| overlay(node, object, &config))
}

fn overlay(node: Node<'_>, object: &Value, config: &Value) -> std::result::Result<Value, String> {
    fields::overlay(node, object.clone(), config).map_err(|atomic| {
        let paths = atomic.join(", ");
        format!("invalid ApplyConfiguration: may not mutate atomic arrays, maps or structs: {paths}")
    })
}

impl Policy {
    fn read(policy: &Value) -> Policy {
        let mutations = list(&policy["spec"], "mutations").iter();
        Policy {
            frame: Frame::read(policy),
            mutations: mutations.map(|mutation| Mutation::read(policy, mutation)).collect(),
            again: text(policy, "spec.reinvocationPolicy") == "IfNeeded",
        }
    }
}

impl Invocation<'_> {
    fn key(&self) -> Key {
        let namespace = text(&self.params, "metadata.namespace");
        let names = [&self.policy.frame.name, &self.binding.name, namespace, name(&self.params)];
        names.map(str::to_owned)
    }

    /// Returns the object after all mutations, or `None` if the conditions of the policy do not hold.
    async fn run(&self, asked: &Asked<'_>, seen: &Seen<'_>) -> Result<Option<Value>> {
        let frame = &self.policy.frame;
        let resource = seen.resource(asked);
        let mut facts = Facts::gather(asked, resource, seen.object(), seen.old()).await?;
        match frame.holds(&facts, &self.params) {
            Ok(true) => {}
            Err(why) if !frame.fails_open => return Err(self.denial(asked, &why, "Invalid")),
            _ => return Ok(None),
        }
        for mutation in &self.policy.mutations {
            let changed = mutation.change(frame, &facts, (&self.params, resource));
            match changed.and_then(|changed| complete(resource, changed)) {
                // The next mutation sees this change.
                Ok(changed) => facts.object = Cow::Owned(changed),
                Err(_) if frame.fails_open => {}
                Err(why) => return Err(self.denial(asked, &why, "Invalid")),
            }
        }
        Ok(Some(facts.object.into_owned()))
    }

    fn denial(&self, asked: &Asked<'_>, why: &str, reason: &'static str) -> Status {
        denial(asked, &self.policy.frame, self.binding, why, reason)
    }
}

fn denial(asked: &Asked<'_>, policy: &Frame, binding: &Binding, why: &str, reason: &'static str) -> Status {
    let (policy, binding) = (&policy.name, &binding.name);
    let message = format!("policy '{policy}' with binding '{binding}' denied request: {why}");
    let status = refusal(asked, &message);
    Status { reason, message, ..status }
}

/// Applies all policies that have a binding, one after another. Returns whether the object has changed.
pub(super) async fn mutate(
    asked: &Asked<'_>,
    object: &mut Value,
    old: Option<&Value>,
    rounds: &mut Rounds<Key>,
) -> Result<bool> {
    let shared: &Shared = asked.call.shared;
    let bindings =
        shared.policies.mutating_bindings.get(shared, |all| all.iter().map(Binding::read).collect());
    if bindings.is_empty() || object.is_null() {
        return Ok(false);
    }
    let policies: Arc<Vec<Policy>> =
        shared.policies.mutating.get(shared, |all| all.iter().map(Policy::read).collect());
    let mut changed = false;
    rounds.begin(object);
    for invocation in invocations(asked, &policies, &bindings, (object, old)).await? {
        let key = invocation.key();
        if !rounds.has(&key) {
            continue;
        }
        let seen = Seen::new(asked, invocation.version.clone(), Some(&*object), old).await?;
        let Some(copy) = invocation.run(asked, &seen).await? else { continue };
        if let Some(other) = seen.changed(asked, copy).await? {
            *object = other;
            changed = true;
        }
        if invocation.policy.again {
            rounds.again(key);
        }
    }
    if changed {
        // Unlike a webhook, a policy is also called again because of its own change.
        rounds.changed();
    }
    rounds.end(object);
    Ok(changed)
}

/// The invocations for a write. They are chosen before the first policy changes the object.
async fn invocations<'p>(
    asked: &Asked<'_>,
    policies: &'p [Policy],
    bindings: &'p [Binding],
    (object, old): (&Value, Option<&Value>),
) -> Result<Vec<Invocation<'p>>> {
    let mut found = Vec::new();
    for policy in policies {
        let frame = &policy.frame;
        let Some(version) = frame.find(asked, Some(object), old).await? else { continue };
        for binding in bindings.iter().filter(|binding| binding.policy == frame.name) {
            if !binding.has(asked, Some(object), old).await? {
                continue;
            }
            match binding.params(asked.call.shared, frame, asked.namespace) {
                Ok(params) => found.extend(params.into_iter().map(|params| Invocation {
                    policy,
                    binding,
                    version: version.clone(),
                    params,
                })),
                Err(_) if frame.fails_open => {}
                Err(why) => {
                    let why = format!("failed to configure binding: {why}");
                    return Err(denial(asked, frame, binding, &why, "Forbidden"));
                }
            }
        }
    }
    Ok(found)
}
