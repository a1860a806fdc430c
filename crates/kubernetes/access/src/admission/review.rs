//! `AdmissionReview`: the request to a webhook, and its response.

use base64::{Engine, engine::general_purpose::STANDARD};
use golang::quote;
use kube_json::{Value, json, write_string};
use kube_model::{
    api::meta_v1,
    catalog::Resource,
    object::{at, list, text},
    status::{Cause, Details, Status},
    user::user_info,
    view::View,
};

use super::versioned::Versioned;

/// Room for the review of a small object.
const QUESTION_BYTES: usize = 4 << 10;

/// Reasons that clients know. Other reasons are added to the message.
const REASONS: [&str; 17] = [
    "Unauthorized",
    "Forbidden",
    "NotFound",
    "AlreadyExists",
    "Conflict",
    "Gone",
    "Invalid",
    "ServerTimeout",
    "Timeout",
    "TooManyRequests",
    "BadRequest",
    "MethodNotAllowed",
    "NotAcceptable",
    "RequestEntityTooLarge",
    "UnsupportedMediaType",
    "InternalError",
    "ServiceUnavailable",
];
const CAUSES: [&str; 10] = [
    "FieldValueNotFound",
    "FieldValueRequired",
    "FieldValueDuplicate",
    "FieldValueInvalid",
    "FieldValueNotSupported",
    "FieldValueForbidden",
    "FieldValueTooLong",
    "FieldValueTooMany",
    "FieldValueTypeInvalid",
    "InternalError",
];

/// The decision of a webhook.
#[derive(Debug, Default, PartialEq)]
pub(super) struct Verdict {
    pub(super) allowed: bool,
    /// The `Status` that explains a refusal.
    pub(super) status: Value,
    /// A JSON patch.
    pub(super) patch: Option<Value>,
    pub(super) warnings: Vec<String>,
    /// For the audit log.
    pub(super) annotations: Vec<(String, String)>,
}

/// The review for a webhook, as JSON. The objects are in the version that the webhook has requested.
pub(super) fn question(versioned: &Versioned<'_>, uid: &str, review: &str) -> Vec<u8> {
    let mut text = Vec::with_capacity(QUESTION_BYTES);
    text.extend_from_slice(br#"{"kind":"AdmissionReview","apiVersion":"#);
    write_string(&format!("admission.k8s.io/{review}"), &mut text);
    text.extend_from_slice(br#","request":{"uid":"#);
    write_string(uid, &mut text);
    let request = request(versioned);
    let details = request.as_object().into_iter().flatten().map(|(name, value)| (name.as_str(), Some(value)));
    // The objects are written from where they are, since a tree of the review would copy them.
    for (name, value) in details.chain([("object", versioned.object()), ("oldObject", versioned.old())]) {
        text.push(b',');
        write_string(name, &mut text);
        text.push(b':');
        value.unwrap_or(&Value::Null).write(&mut text);
    }
    text.extend_from_slice(b"}}");
    text
}

/// The `request` of a review, without the objects.
pub(super) fn request(versioned: &Versioned<'_>) -> Value {
    let attributes = versioned.attributes();
    let version = versioned.resource();
    let own = attributes.resource;
    let mut request = json!({
        "kind": kind_of(version, attributes.subresource()),
        "resource": {"group": version.group, "version": version.version, "resource": version.plural},
        "requestKind": kind_of(own, attributes.subresource()),
        "requestResource": {"group": own.group, "version": own.version, "resource": own.plural},
        "operation": attributes.operation.word(),
        "userInfo": user_info(attributes.user),
        "dryRun": attributes.dry_run,
        "options": (attributes.options)(),
    });
    for (field, value) in [
        ("subResource", attributes.subresource()),
        ("requestSubResource", attributes.subresource()),
        ("name", attributes.name),
        ("namespace", attributes.namespace),
    ] {
        if !value.is_empty() {
            request[field] = value.into();
        }
    }
    request
}

/// The kind of the written object. For some subresources it differs from the resource's kind.
fn kind_of(resource: &Resource, subresource: &str) -> Value {
    match resource.subresource(subresource).filter(|part| !part.version.is_empty()) {
        Some(part) => json!({"group": part.group, "version": part.version, "kind": part.kind}),
        None => {
            let kind = resource.subresource(subresource).map_or(&resource.kind, |part| &part.kind);
            json!({"group": resource.group, "version": resource.version, "kind": kind})
        }
    }
}

/// Reads the response of a webhook.
///
/// # Errors
/// Says why the response is invalid, in the same words as Kubernetes.
pub(super) fn verdict(answer: &Value, uid: &str, review: &str, mutates: bool) -> Result<Verdict, String> {
    let response = at(answer, "response").ok_or("webhook response was absent")?;
    let is_strict = review == "v1";
    if is_strict {
        let given = text(response, "uid");
        if given != uid {
            return Err(format!("expected response.uid={}, got {}", quote(uid), quote(given)));
        }
        let version = text(answer, "apiVersion");
        let kind = text(answer, "kind");
        if (version, kind) != ("admission.k8s.io/v1", "AdmissionReview") {
            return Err(format!(
                "expected webhook response of admission.k8s.io/v1, Kind=AdmissionReview, got {version}, Kind={kind}"
            ));
        }
    }
    let patch = text(response, "patch");
    let patch_type = text(response, "patchType");
    match (mutates, patch.is_empty(), patch_type) {
        (false, false, _) if is_strict => {
            return Err("validating webhook may not return response.patch".into());
        }
        (false, _, "") | (true, true, "") | (true, false, "JSONPatch") => {}
        (false, ..) if is_strict => return Err("validating webhook may not return response.patchType".into()),
        (false, ..) => {}
        (true, false, "") if is_strict => {
            return Err("webhook returned response.patch but not response.patchType".into());
        }
        (true, true, _) if is_strict => {
            return Err("webhook returned response.patchType but not response.patch".into());
        }
        (true, _, "") | (true, true, _) => {}
        (true, false, other) => return Err(format!("unsupported patch type {}", quote(other))),
    }
    let patch = match patch {
        "" => None,
        _ if !mutates => None,
        patch => {
            let bytes = STANDARD.decode(patch).map_err(|error| format!("response.patch: {error}"))?;
            let operations =
                crate::outbound::parse_answer(&bytes).map_err(|why| format!("response.patch: {why}"))?;
            Some(operations).filter(|operations| operations.as_array().is_none_or(|list| !list.is_empty()))
        }
    };
    let annotations = response["auditAnnotations"].as_object().into_iter().flatten();
    Ok(Verdict {
        annotations: annotations
            .filter_map(|(key, value)| Some((key.to_string(), value.as_str()?.to_owned())))
            .collect(),
        allowed: response["allowed"] == json!(true),
        status: at(response, "status").cloned().unwrap_or_default(),
        patch,
        warnings: list(response, "warnings").iter().filter_map(Value::as_str).map(str::to_owned).collect(),
    })
}

/// The error for a write that a webhook has refused.
pub(super) fn denial(webhook: &str, status: &Value) -> Status {
    let denied = format!("admission webhook {} denied the request", quote(webhook));
    let status = meta_v1::Status::of(status);
    let reason = status.reason().get();
    let message = match (status.message().get(), reason) {
        ("", "") => format!("{denied} without explanation"),
        ("", why) | (why, _) => format!("{denied}: {why}"),
    };
    let known = |table: &'static [&'static str], word: &str| {
        table.iter().find(|known| **known == word).copied().unwrap_or_default()
    };
    let details = status.details().given().map(|details| {
        let causes = details.causes().iter().map(|cause| Cause {
            reason: known(&CAUSES, cause.reason().get()),
            field: cause.field().to_string(),
            message: cause.message().to_string(),
        });
        Box::new(Details {
            name: details.name().to_string(),
            group: details.group().to_string(),
            kind: details.kind().to_string(),
            uid: details.uid().to_string(),
            causes: causes.collect(),
            retry_after: u32::try_from(details.retry_after_seconds().get()).unwrap_or_default(),
        })
    });
    let code = u16::try_from(status.code().get()).unwrap_or_default();
    let code = if (400..600).contains(&code) { code } else { 400 };
    Status { code, reason: known(&REASONS, reason), message, details }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn answer(response: Value) -> Value {
        json!({"kind": "AdmissionReview", "apiVersion": "admission.k8s.io/v1", "response": response})
    }

    #[test]
    fn answers_are_read() {
        let patch = STANDARD.encode(r#"[{"op":"add","path":"/a","value":1}]"#);
        let read = |response: Value, mutates: bool| verdict(&answer(response), "u", "v1", mutates);
        let changed = read(
            json!({"uid": "u", "allowed": true, "patch": patch, "patchType": "JSONPatch", "warnings": ["w"]}),
            true,
        )
        .unwrap();
        assert!(changed.allowed && changed.patch.unwrap()[0]["op"] == "add" && changed.warnings == ["w"]);
        for (response, mutates, why) in [
            (json!({"uid": "x", "allowed": true}), true, "expected response.uid=\"u\", got \"x\""),
            (json!({"uid": "u", "patch": patch}), true, "but not response.patchType"),
            (json!({"uid": "u", "patchType": "JSONPatch"}), true, "but not response.patch"),
            (json!({"uid": "u", "patch": patch, "patchType": "Other"}), true, "unsupported patch type"),
            (json!({"uid": "u", "patch": "%", "patchType": "JSONPatch"}), true, "response.patch"),
            (
                json!({"uid": "u", "patch": patch, "patchType": "JSONPatch"}),
                false,
                "may not return response.patch",
            ),
            (json!({"uid": "u", "patchType": "JSONPatch"}), false, "may not return response.patchType"),
        ] {
            let error = read(response, mutates).unwrap_err();
            assert!(error.contains(why), "{error}");
        }
        assert!(verdict(&json!({}), "u", "v1", true).unwrap_err().contains("absent"));
        let old = json!({"response": {"allowed": true, "patch": patch}});
        assert!(verdict(&old, "u", "v1beta1", true).unwrap().patch.is_some());
    }

    #[test]
    fn refusals_say_who_and_why() {
        let status = denial("a.b.c", &json!({"code": 403, "reason": "Forbidden", "message": "no"}));
        assert_eq!((status.code, status.reason), (403, "Forbidden"));
        assert_eq!(status.message, "admission webhook \"a.b.c\" denied the request: no");
        let status = denial("a", &json!({"code": 200, "reason": "my own"}));
        assert_eq!(
            (status.code, status.message.as_str()),
            (400, "admission webhook \"a\" denied the request: my own")
        );
        assert!(denial("a", &Value::Null).message.ends_with("denied the request without explanation"));
        let causes = json!({"details": {"causes": [{"reason": "FieldValueInvalid", "field": "spec.a", "message": "m"}]}});
        assert_eq!(denial("a", &causes).details.unwrap().causes[0].field, "spec.a");
    }
}
