//! `ValidatingAdmissionPolicy`: validates writes with CEL expressions. A policy takes effect through its bindings.

use std::sync::Arc;

use serde_json::Value;

use super::{
    Asked,
    conditions::Facts,
    policies::{Binding, Compiled, Frame, refusal},
    seen::Seen,
};
use crate::{
    cel::{COST_MAX, Program, Val},
    object::{list, text},
    shared::Shared,
    status::{Result, Status},
};

#[derive(Debug)]
pub(super) struct Policy {
    frame: Frame,
    validations: Vec<Validation>,
}

#[derive(Debug)]
struct Validation {
    source: String,
    program: Compiled,
    message: Option<Program>,
    /// The message if `messageExpression` is missing or fails.
    text: String,
    reason: String,
}

impl Policy {
    fn read(policy: &Value) -> Policy {
        let program = |source: &str, kind: &str| Frame::compile(policy, source, &[], kind);
        let validation = |validation: &Value| {
            let source = text(validation, "expression").trim();
            let message = text(validation, "message").trim();
            Validation {
                source: source.to_owned(),
                program: program(source, "bool"),
                message: program(text(validation, "messageExpression"), "string").ok(),
                text: if message.is_empty() {
                    format!("failed expression: {source}")
                } else {
                    message.to_owned()
                },
                reason: text(validation, "reason").to_owned(),
            }
        };
        let validations = list(&policy["spec"], "validations").iter().map(validation).collect();
        Policy { frame: Frame::read(policy), validations }
    }

    /// Returns the message and the reason of each failed validation. An expression that cannot be evaluated fails by
    /// the `failurePolicy`, and does not change the verdicts of the others.
    fn judge(&self, facts: &Facts<'_>, params: &Value) -> Vec<(String, String)> {
        let error = |why: String| (!self.frame.fails_open).then(|| (why, String::new()));
        match self.frame.holds(facts, params) {
            Ok(true) => {}
            Ok(false) => return Vec::new(),
            Err(why) => return error(why).into_iter().collect(),
        }
        self.frame.with(facts, params, &mut COST_MAX.clone(), |names, budget| {
            let mut faults = Vec::new();
            for validation in &self.validations {
                let program = validation.program.as_ref().map_err(Clone::clone);
                match program
                    .and_then(|program| program.run(names, budget).map_err(|trouble| trouble.to_string()))
                {
                    Ok(Val::Bool(true)) => {}
                    Ok(_) => {
                        let made =
                            validation.message.as_ref().and_then(|message| message.message(names, budget));
                        faults.push((
                            made.unwrap_or_else(|| validation.text.clone()),
                            validation.reason.clone(),
                        ));
                    }
                    Err(why) if *budget == 0 => {
                        faults.extend(error(format!("{why}, no further validation rules will be run")));
                        break;
                    }
                    Err(why) => faults.extend(error(format!(
                        "expression '{}' resulted in error: {why}",
                        validation.source
                    ))),
                }
            }
            faults
        })
    }
}

/// Validates a write with all policies that have a binding.
pub(super) async fn validate(asked: &Asked<'_>, object: Option<&Value>, old: Option<&Value>) -> Result<()> {
    let shared: &Shared = asked.call.shared;
    let bindings =
        shared.policies.validating_bindings.get(shared, |all| all.iter().map(Binding::read).collect());
    if bindings.is_empty() {
        return Ok(());
    }
    let policies: Arc<Vec<Policy>> =
        shared.policies.validating.get(shared, |all| all.iter().map(Policy::read).collect());
    for policy in policies.iter() {
        let frame = &policy.frame;
        let Some(version) = frame.find(asked, object, old).await? else { continue };
        let seen = Seen::new(asked, version, object, old).await?;
        let facts = Facts::gather(asked, seen.resource(asked), seen.object(), seen.old()).await?;
        for binding in bindings.iter().filter(|binding| binding.policy == frame.name) {
            if !binding.has(asked, object, old).await? {
                continue;
            }
            match binding.params(shared, frame, asked.namespace) {
                Ok(params) => tell(
                    asked,
                    frame,
                    binding,
                    params.iter().flat_map(|params| policy.judge(&facts, params)),
                )?,
                Err(_) if frame.fails_open => {}
                // As in Kubernetes, this refuses the write whatever the actions of the binding are.
                Err(why) => {
                    return Err(denial(
                        asked,
                        frame,
                        binding,
                        &format!("failed to configure binding: {why}"),
                        "",
                    ));
                }
            }
        }
    }
    Ok(())
}

/// Handles failed validations as the binding specifies: by a warning, or by refusing the write.
fn tell(
    asked: &Asked<'_>,
    policy: &Frame,
    binding: &Binding,
    faults: impl Iterator<Item = (String, String)>,
) -> Result<()> {
    let does = |action: &str| binding.actions.iter().any(|own| own == action);
    for (why, reason) in faults {
        if does("Warn") {
            asked.call.warn(&format!(
                "Validation failed for ValidatingAdmissionPolicy '{}' with binding '{}': {why}",
                policy.name, binding.name
            ));
        }
        if does("Deny") {
            return Err(denial(asked, policy, binding, &why, &reason));
        }
    }
    Ok(())
}

fn denial(asked: &Asked<'_>, policy: &Frame, binding: &Binding, why: &str, reason: &str) -> Status {
    let message = format!(
        "ValidatingAdmissionPolicy '{}' with binding '{}' denied request: {why}",
        policy.name, binding.name
    );
    let (code, reason) = match reason {
        "Forbidden" => (403, "Forbidden"),
        "Unauthorized" => (401, "Unauthorized"),
        "RequestEntityTooLarge" => (413, "RequestEntityTooLarge"),
        _ => (422, "Invalid"),
    };
    Status { code, reason, ..refusal(asked, &message) }
}
