//! API errors: `Status` objects with the texts, reasons and codes of Kubernetes.

use std::fmt;

use golang::quote;
use kube_json::{Value, json};

/// A detail of an error. Usually it describes an invalid field.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Cause {
    /// A reason such as `FieldValueInvalid`.
    pub reason: &'static str,
    pub field: String,
    pub message: String,
}

impl Cause {
    /// The message is made of the parts that are not empty.
    fn new(reason: &'static str, field: impl Into<String>, parts: &[&str]) -> Cause {
        let parts: Vec<&str> = parts.iter().copied().filter(|part| !part.is_empty()).collect();
        Cause { reason, field: field.into(), message: parts.join(": ") }
    }

    /// Several causes as one message, without duplicates.
    pub fn joined(causes: &[Cause]) -> String {
        let mut seen = std::collections::HashSet::new();
        let texts = causes.iter().map(|cause| match cause.field.as_str() {
            "" => cause.message.clone(),
            field => format!("{field}: {}", cause.message),
        });
        match &texts.filter(|text| seen.insert(text.clone())).collect::<Vec<_>>()[..] {
            [one] => one.clone(),
            several => format!("[{}]", several.join(", ")),
        }
    }

    pub fn required(field: impl Into<String>, detail: &str) -> Cause {
        Cause::new("FieldValueRequired", field, &["Required value", detail])
    }

    pub fn invalid(field: impl Into<String>, value: &Value, detail: &str) -> Cause {
        Cause::new("FieldValueInvalid", field, &["Invalid value", &shown(value), detail])
    }

    pub fn forbidden(field: impl Into<String>, detail: &str) -> Cause {
        Cause::new("FieldValueForbidden", field, &["Forbidden", detail])
    }

    pub fn duplicate(field: impl Into<String>, value: &Value) -> Cause {
        Cause::new("FieldValueDuplicate", field, &["Duplicate value", &shown(value)])
    }

    pub fn not_found(field: impl Into<String>, value: &Value) -> Cause {
        Cause::new("FieldValueNotFound", field, &["Not found", &shown(value)])
    }

    pub fn too_long(field: impl Into<String>, max: usize) -> Cause {
        let detail = format!("may not be more than {max} {}", if max == 1 { "byte" } else { "bytes" });
        Cause::new("FieldValueTooLong", field, &["Too long", &detail])
    }

    pub fn too_many(field: impl Into<String>, count: usize, max: usize) -> Cause {
        let detail = format!("must have at most {max} {}", if max == 1 { "item" } else { "items" });
        Cause::new("FieldValueTooMany", field, &["Too many", &count.to_string(), &detail])
    }

    pub fn unsupported(field: impl Into<String>, value: &Value, known: &[&str]) -> Cause {
        let known: Vec<String> = known.iter().copied().map(quoted).collect();
        let detail =
            if known.is_empty() { String::new() } else { format!("supported values: {}", known.join(", ")) };
        Cause::new("FieldValueNotSupported", field, &["Unsupported value", &shown(value), &detail])
    }
}

/// Maximum length of a value shown in an error, in characters. Many errors can show the same value.
const SHOWN_MAX: usize = 16 << 10;

/// A value for use in an error: a string as Go quotes it, and anything else as JSON.
fn shown(value: &Value) -> String {
    let text = match value {
        Value::String(text) => quoted(text),
        other => other.to_string().replace('<', "\\u003c").replace('>', "\\u003e").replace('&', "\\u0026"),
    };
    match text.char_indices().nth(SHOWN_MAX) {
        Some((end, _)) => format!("{}...", &text[..end]),
        None => text,
    }
}

pub use golang::quote as quoted;

/// Why a request failed.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Status {
    pub code: u16,
    pub reason: &'static str,
    pub message: String,
    /// Boxed, since results are returned everywhere and errors are rare.
    pub details: Option<Box<Details>>,
}

#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Details {
    pub name: String,
    pub group: String,
    pub kind: String,
    pub uid: String,
    pub causes: Vec<Cause>,
    pub retry_after: u32,
}

const ALREADY_EXISTS: &str = "AlreadyExists";

pub type Result<T> = std::result::Result<T, Status>;

/// A resource or a kind with its group. Errors show it as `deployments.apps`.
#[derive(Clone, Copy, Debug)]
pub struct Named<'a> {
    pub group: &'a str,
    pub kind: &'a str,
}

impl fmt::Display for Named<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.group {
            "" => f.write_str(self.kind),
            group => write!(f, "{}.{group}", self.kind),
        }
    }
}

impl Named<'_> {
    fn details(self, name: &str) -> Option<Box<Details>> {
        Some(Box::new(Details {
            name: name.to_owned(),
            group: self.group.to_owned(),
            kind: self.kind.to_owned(),
            ..Details::default()
        }))
    }
}

impl Status {
    fn new(code: u16, reason: &'static str, message: impl Into<String>) -> Status {
        Status { code, reason, message: message.into(), details: None }
    }

    /// The path does not exist.
    pub fn unknown_path() -> Status {
        let details = Some(Box::default());
        Status { details, ..Status::new(404, "NotFound", "the server could not find the requested resource") }
    }

    /// The error for a path that matches no group or page. As in Kubernetes, the response is plain text, and kubectl
    /// adds the requested resource to its message.
    pub fn nowhere() -> Status {
        Status { details: None, ..Status::unknown_path() }
    }

    pub fn not_found(what: Named<'_>, name: &str) -> Status {
        let details = what.details(name);
        Status { details, ..Status::new(404, "NotFound", format!("{what} {} not found", quote(name))) }
    }

    /// Whether this is the error of [`Status::already_exists`].
    pub fn is_already_exists(&self) -> bool {
        self.reason == ALREADY_EXISTS
    }

    pub fn already_exists(what: Named<'_>, name: &str) -> Status {
        let details = what.details(name);
        Status {
            details,
            ..Status::new(409, ALREADY_EXISTS, format!("{what} {} already exists", quote(name)))
        }
    }

    pub fn conflict(what: Named<'_>, name: &str, why: &str) -> Status {
        let message = format!("Operation cannot be fulfilled on {what} {}: {why}", quote(name));
        Status { details: what.details(name), ..Status::new(409, "Conflict", message) }
    }

    /// The object has changed since it was read.
    pub fn stale(what: Named<'_>, name: &str) -> Status {
        const CHANGED: &str =
            "the object has been modified; please apply your changes to the latest version and try again";
        Status::conflict(what, name, CHANGED)
    }

    /// The error for an invalid object. `what` is its kind, not its resource.
    pub fn invalid(what: Named<'_>, name: &str, causes: Vec<Cause>) -> Status {
        let text = Cause::joined(&causes);
        let details = what.details(name).map(|details| Box::new(Details { causes, ..*details }));
        Status {
            details,
            ..Status::new(422, "Invalid", format!("{what} {} is invalid: {text}", quote(name)))
        }
    }

    pub fn bad_request(message: impl Into<String>) -> Status {
        Status::new(400, "BadRequest", message)
    }

    pub fn unauthorized() -> Status {
        Status::new(401, "Unauthorized", "Unauthorized")
    }

    pub fn forbidden(what: Named<'_>, name: &str, why: &str) -> Status {
        let message = match (what.kind, name) {
            ("", _) => format!("forbidden: {why}"),
            (_, "") => format!("{what} is forbidden: {why}"),
            _ => format!("{what} {} is forbidden: {why}", quote(name)),
        };
        Status { details: what.details(name), ..Status::new(403, "Forbidden", message) }
    }

    pub fn method_not_allowed() -> Status {
        let message = "the server does not allow this method on the requested resource";
        Status { details: Some(Box::default()), ..Status::new(405, "MethodNotAllowed", message) }
    }

    pub fn not_acceptable(known: &[&str]) -> Status {
        let message = format!("only the following media types are accepted: {}", known.join(", "));
        Status::new(406, "NotAcceptable", message)
    }

    pub fn unsupported_media(known: &[&str]) -> Status {
        let message = format!(
            "the body of the request was in an unknown format - accepted media types include: {}",
            known.join(", ")
        );
        Status::new(415, "UnsupportedMediaType", message)
    }

    pub fn expired(message: impl Into<String>) -> Status {
        Status::new(410, "Expired", message)
    }

    pub fn too_large(limit: usize) -> Status {
        let message = format!("Request entity too large: limit is {limit}");
        Status::new(413, "RequestEntityTooLarge", message)
    }

    pub fn too_many_requests() -> Status {
        Status {
            details: Some(Box::new(Details { retry_after: 1, ..Details::default() })),
            ..Status::new(429, "TooManyRequests", "Too many requests, please try again later.")
        }
    }

    /// The requested revision does not exist yet.
    pub fn too_large_version(wanted: i64, current: i64) -> Status {
        let cause = Cause {
            reason: "ResourceVersionTooLarge",
            field: String::new(),
            message: "Too large resource version".to_owned(),
        };
        let details = Details { causes: vec![cause], retry_after: 1, ..Details::default() };
        let message = format!("Timeout: Too large resource version: {wanted}, current: {current}");
        Status { details: Some(Box::new(details)), ..Status::new(504, "Timeout", message) }
    }

    pub fn internal(why: impl fmt::Display) -> Status {
        let cause = Cause { reason: "", field: String::new(), message: why.to_string() };
        let details = Some(Box::new(Details { causes: vec![cause], ..Details::default() }));
        Status { details, ..Status::new(500, "InternalError", format!("Internal error occurred: {why}")) }
    }

    /// An error with an empty `reason`, as in Kubernetes. Its code is 500, even if the request is at fault.
    pub fn unclassified(message: impl Into<String>) -> Status {
        Status::new(500, "", message)
    }

    pub fn not_implemented(message: impl Into<String>) -> Status {
        Status::new(501, "NotImplemented", message)
    }

    pub fn unavailable(message: impl Into<String>) -> Status {
        Status::new(503, "ServiceUnavailable", message)
    }

    /// The request took too long. Its write may have been stored.
    pub fn timeout() -> Status {
        let message =
            "Timeout: request did not complete within requested timeout - context deadline exceeded";
        Status { details: Some(Box::default()), ..Status::new(504, "Timeout", message) }
    }

    /// The `Status` object for the client.
    pub fn to_json(&self) -> Value {
        let mut status = json!({
            "kind": "Status", "apiVersion": "v1", "metadata": {}, "status": "Failure",
            "message": self.message, "reason": self.reason, "code": self.code,
        });
        if let Some(details) = &self.details {
            status["details"] = details.to_json();
        }
        status
    }
}

impl Details {
    pub fn to_json(&self) -> Value {
        let mut json = json!({});
        let texts = [("name", &self.name), ("group", &self.group), ("kind", &self.kind), ("uid", &self.uid)];
        for (key, text) in texts.into_iter().filter(|(_, text)| !text.is_empty()) {
            json[key] = text.as_str().into();
        }
        if !self.causes.is_empty() {
            let one = |cause: &Cause| {
                let mut json = json!({"message": cause.message});
                for (key, text) in [("reason", cause.reason), ("field", &cause.field)] {
                    if !text.is_empty() {
                        json[key] = text.into();
                    }
                }
                json
            };
            json["causes"] = self.causes.iter().map(one).collect();
        }
        if self.retry_after > 0 {
            json["retryAfterSeconds"] = self.retry_after.into();
        }
        json
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn texts_are_those_of_kubernetes() {
        let deployments = Named { group: "apps", kind: "deployments" };
        let status = Status::not_found(deployments, "web").to_json();
        assert_eq!(status["message"], "deployments.apps \"web\" not found");
        assert_eq!(status["details"], json!({"name": "web", "group": "apps", "kind": "deployments"}));
        assert_eq!((&status["code"], &status["reason"]), (&json!(404), &json!("NotFound")));

        let pod = Named { group: "", kind: "Pod" };
        let causes = vec![
            Cause::required("spec.containers", ""),
            Cause::invalid("metadata.name", &json!("A"), "must be small"),
        ];
        let status = Status::invalid(pod, "A", causes).to_json();
        assert_eq!(
            status["message"],
            "Pod \"A\" is invalid: [spec.containers: Required value, metadata.name: Invalid value: \"A\": must be small]"
        );
        assert_eq!(
            status["details"]["causes"][0],
            json!({"reason": "FieldValueRequired", "message": "Required value", "field": "spec.containers"})
        );
    }
}
