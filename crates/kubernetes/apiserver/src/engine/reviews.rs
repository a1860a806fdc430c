//! Reviews: objects that ask about users, rights or tokens. The answer is in their status, and they are not
//! stored.

use kube_model::user::user_info;
use serde_json::{Value, json};

use super::Call;
use crate::{
    auth::{User, authorize, rules_of},
    clock::Moment,
    codec::Body,
    object::{at, set, text, texts},
    request::Target,
    status::{Result, Status},
};

/// Answers a review by setting its status.
pub(crate) async fn review(call: &Call<'_>, body: Body) -> Result<Value> {
    let mut object = body.object;
    let status = match call.resource.plural.as_str() {
        "selfsubjectreviews" => json!({"userInfo": user_info(call.user)}),
        "selfsubjectaccessreviews" => access(call, call.user, &object),
        "subjectaccessreviews" | "localsubjectaccessreviews" => {
            let spec = at(&object, "spec").cloned().unwrap_or_default();
            // The right to create local reviews applies to one namespace only.
            let is_elsewhere = at(&spec, "nonResourceAttributes").is_some()
                || text(&spec, "resourceAttributes.namespace") != call.namespace();
            if call.resource.namespaced && is_elsewhere {
                return Err(Status::bad_request(
                    "spec.resourceAttributes.namespace: Invalid value: must match metadata.namespace",
                ));
            }
            let user = User {
                name: text(&spec, "user").to_owned(),
                uid: text(&spec, "uid").to_owned(),
                groups: texts(&spec, "groups"),
                ..User::default()
            };
            if user.name.is_empty() && user.groups.is_empty() {
                return Err(Status::bad_request(
                    "spec.user: Invalid value: \"\": at least one of user or group must be specified",
                ));
            }
            access(call, &user, &object)
        }
        "selfsubjectrulesreviews" => rules_of(call.shared, call.user, text(&object, "spec.namespace")),
        "tokenreviews" => token(call, &object).await?,
        other => return Err(Status::not_implemented(format!("{other} are not answered here"))),
    };
    set(&mut object, "status", status);
    if at(&object, "metadata").is_none() {
        object["metadata"] = json!({});
    }
    if call.resource.plural == "selfsubjectreviews" {
        set(&mut object, "metadata.creationTimestamp", Moment::now().text());
    }
    Ok(object)
}

/// Answers a `TokenReview`.
async fn token(call: &Call<'_>, review: &Value) -> Result<Value> {
    let (accounts, token) = (&call.shared.accounts, text(review, "spec.token"));
    let wanted = texts(review, "spec.audiences");
    let wanted = if wanted.is_empty() { accounts.audiences().to_vec() } else { wanted };
    let known = match call.shared.tokens.user(token) {
        // Tokens from `--token-auth-file` are valid for all audiences of this server.
        Some(user) => {
            let ours = wanted.iter().filter(|audience| accounts.audiences().contains(audience));
            Some((user.clone(), ours.cloned().collect::<Vec<String>>())).filter(|(_, ours)| !ours.is_empty())
        }
        None => accounts.user(call.shared, token, &wanted).await?,
    };
    Ok(match known {
        Some((user, audiences)) => {
            json!({"authenticated": true, "user": user_info(&user), "audiences": audiences})
        }
        None => json!({"user": {}, "error": "the token is unknown, has expired, or is for other audiences"}),
    })
}

fn access(call: &Call<'_>, user: &User, object: &Value) -> Value {
    let of = |part: &str| text(object, &format!("spec.resourceAttributes.{part}")).to_owned();
    let target = match at(object, "spec.nonResourceAttributes") {
        Some(attributes) => Target {
            path: text(attributes, "path").to_owned(),
            verb: text(attributes, "verb").to_owned().into(),
            ..Target::default()
        },
        None => Target {
            verb: of("verb").into(),
            is_resource: true,
            group: of("group"),
            version: of("version"),
            namespace: of("namespace"),
            resource: of("resource"),
            subresource: of("subresource"),
            name: of("name"),
            ..Target::default()
        },
    };
    match authorize(call.shared, user, &target) {
        Ok(reason) => json!({"allowed": true, "reason": reason}),
        Err(_) => json!({"allowed": false}),
    }
}
