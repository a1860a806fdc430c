//! Reviews: objects that ask about users, rights or tokens. The answer is in their status, and they are not
//! stored.

use kube_model::{
    api::authorization_v1::{SelfSubjectRulesReview, SubjectAccessReview},
    clock::Moment,
    object::{kind_of, meta_mut},
    status::{Result, Status},
    user::user_info,
    view::View,
};
use serde_json::{Value, json};

use super::Call;

/// Answers a valid review by setting its status.
pub(super) async fn review(call: &Call<'_>, mut review: Value) -> Result<Value> {
    let access = &call.engine.access;
    review["status"] = match kind_of(&review) {
        "SelfSubjectReview" => {
            meta_mut(&mut review).creation_timestamp().set(Moment::now());
            json!({"userInfo": user_info(call.user)})
        }
        "SelfSubjectAccessReview" => access.authorizers.access_review(Some(call.user), &review),
        "SubjectAccessReview" => access.authorizers.access_review(None, &review),
        "LocalSubjectAccessReview" => {
            // The right to create local reviews applies to one namespace only.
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
        "TokenReview" => access.authenticators.review(&call.engine.cluster, &review).await?,
        other => return Err(Status::not_implemented(format!("a {other} is not answered here"))),
    };
    meta_mut(&mut review).ensure();
    Ok(review)
}
