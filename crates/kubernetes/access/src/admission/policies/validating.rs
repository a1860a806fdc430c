//! `ValidatingAdmissionPolicy`: validates writes with CEL expressions.

use std::collections::BTreeMap;

use kube_cel::{COST_MAX, Val, message_of};
use kube_json::{Value, json};
use kube_model::{
    api::admissionregistration_v1::ValidatingAdmissionPolicy,
    status::{Result, Status},
    view::View,
};

use super::{Evaluation, Invocation, Kind, Policies, refusal, subject};
use crate::admission::{
    attributes::Attributes,
    expressions::{Expression, Facts},
    versioned::Versioned,
};

/// Longest value of an audit annotation, in bytes.
const ANNOTATION_MAX: usize = 10 << 10;
/// Maximum number of failures in the annotation for the `Audit` action, and the annotation's key.
const FAILURES_MAX: usize = 50;
const FAILURE: &str = "validation.policy.admission.k8s.io/validation_failure";
const OUT_OF_BUDGET: &str =
    "validation failed due to running out of cost budget, no further validation rules will be run";

pub(in crate::admission) struct Validating {
    validations: Vec<Validation>,
    /// `auditAnnotations`, with their keys.
    annotations: Vec<(String, Expression)>,
}

struct Validation {
    expression: Expression,
    message: Expression,
    /// The message if `messageExpression` is missing or fails.
    text: String,
    reason: String,
}

/// The results of one policy invocation.
#[derive(Default)]
struct Findings<'p> {
    /// Validations that are false or cannot be evaluated: their index, message and reason.
    faults: Vec<(usize, String, &'p str)>,
    annotations: Vec<(&'p str, String)>,
    /// Why an audit annotation cannot be evaluated. This refuses the write, whatever the actions are.
    error: Option<String>,
}

impl Kind for Validating {
    const POLICIES: &str = "validatingadmissionpolicies";
    const BINDINGS: &str = "validatingadmissionpolicybindings";

    fn read(policy: &Value) -> Validating {
        let spec = ValidatingAdmissionPolicy::of(policy).spec();
        let validations = spec.validations().iter().map(|validation| {
            let expression = Expression::new(validation.expression());
            let text = match validation.message().get().trim() {
                "" => format!("failed expression: {}", expression.source),
                message => message.to_owned(),
            };
            let message = Expression::new(validation.message_expression());
            Validation { expression, message, text, reason: validation.reason().to_string() }
        });
        let annotations = spec.audit_annotations().iter();
        Validating {
            validations: validations.collect(),
            annotations: annotations
                .map(|own| (own.key().to_string(), Expression::new(own.value_expression())))
                .collect(),
        }
    }

    fn misconfigured(attributes: &Attributes<'_>, subject: &str, why: &str) -> Status {
        denial(attributes, subject, why, "")
    }
}

impl Policies<Validating> {
    /// Validates a write with all policies. The first refusal is the result, but every policy still adds its warnings
    /// and annotations.
    pub(in crate::admission) async fn validate(
        &self,
        attributes: &Attributes<'_>,
        object: Option<&Value>,
        old: Option<&Value>,
    ) -> Result<()> {
        let mut refusals = Vec::new();
        let mut annotations = BTreeMap::<String, Vec<String>>::new();
        let mut audited = Vec::new();
        for invocation in self.invocations(attributes, object, old).await? {
            let invocation = match invocation {
                Ok(invocation) => invocation,
                Err(status) => {
                    refusals.push(status);
                    continue;
                }
            };
            let versioned = Versioned::new(attributes, invocation.version.clone(), object, old).await?;
            let findings = invocation.judge(&Facts::gather(&versioned).await?);
            attributes.check_effort()?;
            refusals.extend(invocation.act(attributes, &findings, &mut audited));
            for (key, value) in findings.annotations {
                let values =
                    annotations.entry(format!("{}/{key}", invocation.policy.common.name)).or_default();
                if !values.contains(&value) {
                    values.push(value);
                }
            }
        }
        annotations.iter().for_each(|(key, values)| attributes.notes.annotate(key, &values.join(", ")));
        if !audited.is_empty() {
            attributes.notes.annotate(FAILURE, &format!("[{}]", audited.join(",")));
        }
        refusals.into_iter().next().map_or(Ok(()), Err)
    }
}

impl Invocation<Validating> {
    /// If an expression cannot be evaluated, the `failurePolicy` applies. The results of other expressions are
    /// unaffected.
    fn judge(&self, facts: &Facts<'_>) -> Findings<'_> {
        let common = &self.policy.common;
        let mut findings = Findings::default();
        match common.conditions.hold(facts, &self.params) {
            Ok(true) => facts.with(&self.params, |names| {
                let mut evaluation = common.evaluation(names, facts.effort());
                self.validate(&mut evaluation, &mut findings);
                // As in Kubernetes, the annotations have a budget of their own.
                evaluation.budget = COST_MAX;
                self.annotate(&mut evaluation, &mut findings);
            }),
            Err(why) if !common.fails_open => findings.faults.push((0, why, "")),
            _ => {}
        }
        findings
    }

    fn validate<'p: 'v, 'v>(&'p self, evaluation: &mut Evaluation<'v>, findings: &mut Findings<'p>) {
        for (index, validation) in self.policy.own.validations.iter().enumerate() {
            match evaluation.run(&validation.expression) {
                Ok(Val::Bool(true)) => {}
                Ok(_) => {
                    let made = evaluation.run(&validation.message).ok().and_then(|made| message_of(&made));
                    findings.faults.push((
                        index,
                        made.unwrap_or_else(|| validation.text.clone()),
                        &validation.reason,
                    ));
                }
                Err(_) if self.policy.common.fails_open => {}
                Err(_) if evaluation.budget == 0 => {
                    return findings.faults.push((index, OUT_OF_BUDGET.to_owned(), ""));
                }
                Err(why) => findings.faults.push((index, validation.expression.failure(&why), "")),
            }
        }
    }

    fn annotate<'p: 'v, 'v>(&'p self, evaluation: &mut Evaluation<'v>, findings: &mut Findings<'p>) {
        for (key, expression) in &self.policy.own.annotations {
            match evaluation.run(expression) {
                Ok(value) => {
                    let text = value.as_text().unwrap_or_default().trim();
                    let end = (0..=ANNOTATION_MAX.min(text.len())).rfind(|end| text.is_char_boundary(*end));
                    findings
                        .annotations
                        .extend(end.filter(|end| *end > 0).map(|end| (key.as_str(), text[..end].to_owned())));
                }
                Err(_) if self.policy.common.fails_open => {}
                Err(why) => {
                    findings.error.get_or_insert_with(|| expression.failure(&why));
                }
            }
        }
    }

    /// Handles the faults as the binding specifies. Returns the refusal, if there is one.
    fn act(
        &self,
        attributes: &Attributes<'_>,
        findings: &Findings<'_>,
        audited: &mut Vec<String>,
    ) -> Option<Status> {
        let binding = &self.binding;
        let subject = subject(&self.policy.common, &self.binding);
        if binding.does("Warn") {
            for (_, why, _) in &findings.faults {
                attributes
                    .notes
                    .warn(&format!("Validation failed for ValidatingAdmissionPolicy {subject}: {why}"));
            }
        }
        for (index, why, _) in findings.faults.iter().filter(|_| binding.does("Audit")) {
            let [why, policy, name, actions] =
                [json!(why), json!(binding.policy), json!(binding.name), json!(binding.actions)];
            audited.push(format!(r#"{{"message":{why},"policy":{policy},"binding":{name},"expressionIndex":{index},"validationActions":{actions}}}"#));
        }
        audited.truncate(FAILURES_MAX);
        match findings.faults.first().filter(|_| binding.does("Deny")) {
            Some((_, why, reason)) => Some(denial(attributes, &subject, why, reason)),
            None => findings.error.as_ref().map(|why| denial(attributes, &subject, why, "")),
        }
    }
}

fn denial(attributes: &Attributes<'_>, subject: &str, why: &str, reason: &str) -> Status {
    let (code, reason) = match reason {
        "Forbidden" => (403, "Forbidden"),
        "Unauthorized" => (401, "Unauthorized"),
        "RequestEntityTooLarge" => (413, "RequestEntityTooLarge"),
        _ => (422, "Invalid"),
    };
    Status {
        code,
        reason,
        ..refusal(attributes, &format!("ValidatingAdmissionPolicy {subject} denied request: {why}"))
    }
}
