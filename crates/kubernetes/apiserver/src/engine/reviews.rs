//! Reviews: objects that ask about users, permissions or tokens. The answer is in their status, and they are not
//! stored.

use kube_json::{Value, json};
use kube_model::{
    api::{
        authentication_v1::{TokenReview, TokenReviewStatus, TokenReviewStatusMut},
        authorization_v1::{
            ResourceAttributes, SelfSubjectRulesReview, SelfSubjectRulesReviewMut, SubjectAccessReview,
            SubjectAccessReviewMut,
        },
    },
    clock::Moment,
    object::{kind_of, meta_mut},
    selector::Selector,
    status::{Result, Status},
    user::user_info,
    view::{View, ViewMut},
};

use super::Call;

/// Answers a valid review by setting its status.
pub(super) async fn review(call: &Call<'_>, mut review: Value) -> Result<Value> {
    let access = &call.engine.access;
    check_question(&review)?;
    review["status"] = match kind_of(&review) {
        "SelfSubjectReview" => {
            meta_mut(&mut review).clear();
            meta_mut(&mut review).creation_timestamp().set(Moment::now());
            json!({"userInfo": user_info(call.user)})
        }
        "SelfSubjectAccessReview" => access.authorizers.access_review(Some(call.user), &review),
        "SubjectAccessReview" => access.authorizers.access_review(None, &review),
        "LocalSubjectAccessReview" => {
            // The permission to create local reviews applies to one namespace only.
            if SubjectAccessReview::of(&review).spec().resource_attributes().namespace() != call.namespace() {
                return Err(Status::bad_request(format!(
                    "spec.resourceAttributes.namespace must match namespace: {}",
                    call.namespace()
                )));
            }
            access.authorizers.access_review(None, &review)
        }
        "SelfSubjectRulesReview" => access
            .authorizers
            .rules_review(call.user, SelfSubjectRulesReview::of(&review).spec().namespace().get()),
        "TokenReview" => {
            let answer = access.authenticators.review(&call.engine.cluster, &review).await?;
            with_sent_status(answer, TokenReview::of(&review).status())
        }
        other => return Err(Status::not_implemented(format!("{other} is not supported here"))),
    };
    if kind_of(&review).ends_with("AccessReview") {
        let answered = SubjectAccessReview::of(&review);
        let mut errors = vec![
            answered.status().evaluation_error().to_string(),
            ignored_selectors(answered.spec().resource_attributes()),
        ];
        errors.retain(|error| !error.is_empty());
        SubjectAccessReviewMut::of(&mut review).status().evaluation_error().set(&errors.join("; "));
    }
    // Kubernetes does not echo this review's question in its response.
    if kind_of(&review) == "SelfSubjectRulesReview" {
        SelfSubjectRulesReviewMut::of(&mut review).spec().namespace().clear();
        meta_mut(&mut review).clear();
    }
    meta_mut(&mut review).ensure();
    Ok(review)
}

/// As in Kubernetes, status fields that the client sent are echoed unless the result sets them. `authenticated` is
/// never echoed.
fn with_sent_status(mut answer: Value, sent: TokenReviewStatus<'_>) -> Value {
    let mut status = TokenReviewStatusMut::of(&mut answer);
    if status.read().authenticated().get() {
        status.error().copy_from(sent.error());
    } else {
        status.user().copy_from(sent.user());
        status.audiences().copy_from(sent.audiences());
    }
    answer
}

/// Refuses a review that asks about nothing.
fn check_question(review: &Value) -> Result<()> {
    match kind_of(review) {
        "TokenReview" if !TokenReview::of(review).spec().token().is_set() => {
            Err(Status::bad_request("token is required for TokenReview in authentication"))
        }
        "SelfSubjectRulesReview" if !SelfSubjectRulesReview::of(review).spec().namespace().is_set() => {
            Err(Status::bad_request("no namespace on request"))
        }
        _ => Ok(()),
    }
}

/// Names the selectors that are invalid and therefore ignored. A selector only narrows a request, so the answer is
/// still valid without it.
fn ignored_selectors(wanted: ResourceAttributes<'_>) -> String {
    let fields = wanted.field_selector();
    let labels = wanted.label_selector();
    let of_fields = fields
        .requirements()
        .iter()
        .map(|one| one.operator().is_any(&["In", "NotIn"]) && one.values().len() == 1);
    let of_labels = labels
        .requirements()
        .iter()
        .map(|one| one.operator().is_any(&["In", "NotIn", "Exists", "DoesNotExist"]));
    // Whether each part of a selector is valid. A raw selector string is a single part.
    let selectors: [(_, Vec<bool>); 2] = [
        (
            fields.field_path(),
            of_fields.chain(fields.raw_selector().opt().map(Selector::is_of_fields)).collect(),
        ),
        (
            labels.field_path(),
            of_labels.chain(labels.raw_selector().opt().map(Selector::is_of_labels)).collect(),
        ),
    ];
    let ignored = selectors.iter().filter(|(_, parts)| parts.contains(&false)).map(|(path, parts)| {
        let extent = if parts.contains(&true) { "partially " } else { "" };
        format!("{path} {extent}ignored due to parse error")
    });
    ignored.collect::<Vec<_>>().join("; ")
}
