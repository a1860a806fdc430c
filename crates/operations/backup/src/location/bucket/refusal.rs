//! Request errors, and their messages for users.

use std::{error::Error, io};

use bytes::Bytes;
use http::{Response, StatusCode};
use serde::Deserialize;

use super::Provider;
use crate::{Cause, location::errors::Classified};

/// Maximum number of characters that are shown of a server's message.
const SHOWN_MAX: usize = 600;

/// Maximum length of an error code that anyone may see.
const CODE_MAX: usize = 64;

/// Why a request failed.
#[derive(Clone, Debug, thiserror::Error)]
pub(super) enum Failure {
    /// The connection broke or timed out. The server may or may not have carried out the request.
    #[error("{1}")]
    Broken(io::ErrorKind, String),
    /// The server returned an error.
    #[error("{}", .0.reason())]
    Refused(Refusal),
    /// There are no credentials for the request, so it was not sent.
    #[error("{0}")]
    Unauthorized(String),
    /// A setting or the response is invalid. A retry would have the same result.
    #[error("{0}")]
    Invalid(String),
    /// The server reported success, and `object_store` does not accept its response.
    #[error("{0}")]
    Unexpected(String),
}

/// An error that a server returned.
#[derive(Clone, Debug)]
pub(super) struct Refusal {
    pub(super) status: StatusCode,
    /// The protocol's code for the error; empty if the response has none.
    pub(super) code: String,
    message: String,
    /// The region of the bucket, if the request went to a different region.
    region: String,
}

/// The operation that a request attempted.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Action {
    List,
    Read,
    Write,
    Delete,
}

/// The body of an error, in all three protocols.
#[derive(Default, Deserialize)]
#[serde(default, rename_all = "PascalCase")]
struct Document {
    code: String,
    message: String,
    region: String,
    /// Google's explanation, in addition to the general message.
    details: String,
    /// AWS's token service nests all these fields in an inner element.
    error: Option<Box<Document>>,
}

impl Refusal {
    pub(super) fn new(response: &Response<Bytes>) -> Refusal {
        let body = String::from_utf8_lossy(response.body());
        let body = super::variables::trim(&body);
        // Bounds the recursion of the parser.
        let is_flat = body.matches("<Error").count() <= 2;
        let parsed = is_flat.then(|| quick_xml::de::from_str::<Document>(body).ok()).flatten();
        let mut document = parsed.unwrap_or_default();
        let Document { code, message, region, details, .. } =
            document.error.take().map_or(document, |inner| *inner);
        let or_header = |text: String, name: &str| match response.headers().get(name) {
            Some(value) if text.is_empty() => first_line(&String::from_utf8_lossy(value.as_bytes())),
            _ => first_line(&text),
        };
        let message = match (code.is_empty(), details.is_empty()) {
            (true, _) if message.is_empty() => body,
            (_, true) => &message,
            (_, false) => &details,
        };
        Refusal {
            status: response.status(),
            code: or_header(code, "x-ms-error-code"),
            message: first_line(message),
            region: or_header(region, "x-amz-bucket-region"),
        }
    }

    /// The server's error message.
    fn reason(&self) -> String {
        let Refusal { status, code, message, .. } = self;
        let first = if code.is_empty() { format!("the server answers {status}") } else { code.clone() };
        if message.is_empty() || message == code { first } else { format!("{first}: {message}") }
    }

    fn is_missing_bucket(&self) -> bool {
        ["NoSuchBucket", "ContainerNotFound"].contains(&self.code.as_str())
    }

    fn kind(&self, action: Action) -> io::ErrorKind {
        let is_for_object = [Action::Read, Action::Delete].contains(&action);
        match self.status {
            StatusCode::NOT_FOUND if is_for_object && !self.is_missing_bucket() => io::ErrorKind::NotFound,
            StatusCode::FORBIDDEN | StatusCode::UNAUTHORIZED => io::ErrorKind::PermissionDenied,
            _ if self.is_expired() => io::ErrorKind::PermissionDenied,
            _ => io::ErrorKind::Other,
        }
    }

    fn is_expired(&self) -> bool {
        ["ExpiredToken", "InvalidToken", "TokenRefreshRequired"].contains(&self.code.as_str())
    }

    fn cause(&self) -> Cause {
        let has_code = |codes: &[&str]| codes.iter().any(|code| code.eq_ignore_ascii_case(&self.code));
        // S3 and MinIO have no code of their own for a locked object.
        let message = self.message.to_ascii_lowercase();
        let is_locked = ["retention policy", "protected by object lock", "worm protected"]
            .iter()
            .any(|words| message.contains(words));
        if has_code(&["InvalidObjectState", "BlobArchived", "BlobBeingRehydrated"]) {
            Cause::Archived
        } else if is_locked
            || has_code(&[
                "RetentionPolicyNotMet",
                "ObjectUnderActiveHold",
                "BlobImmutableDueToPolicy",
                "BlobImmutableDueToLegalHold",
                "FileImmutable",
                "ObjectLocked",
            ])
        {
            Cause::RetentionPolicy
        } else if self.is_expired()
            || self.status == StatusCode::UNAUTHORIZED
            || has_code(&[
                "InvalidAccessKeyId",
                "SignatureDoesNotMatch",
                "InvalidSecurity",
                "AuthenticationFailed",
                "InvalidAuthenticationInfo",
            ])
        {
            Cause::CredentialsRefused
        } else if self.is_missing_bucket() {
            Cause::Missing
        } else if self.is_denied() {
            Cause::AccessDenied
        } else {
            Cause::Other
        }
    }

    fn is_denied(&self) -> bool {
        let codes = ["AccessDenied", "AuthorizationPermissionMismatch", "AuthorizationFailure", ""];
        self.status == StatusCode::FORBIDDEN && codes.contains(&self.code.as_str())
    }

    /// The code, or else the status. A server can put any text into the code, and only a plain word is public.
    fn public_code(&self) -> String {
        let is_word = (1..=CODE_MAX).contains(&self.code.len())
            && self.code.bytes().all(|byte| byte.is_ascii_alphanumeric());
        if is_word { self.code.clone() } else { format!("status {}", self.status.as_u16()) }
    }

    fn explained(&self, provider: Provider, action: Action) -> String {
        let Refusal { status, code, region, .. } = self;
        let is_elsewhere = status.is_redirection() || code == "AuthorizationHeaderMalformed";
        let advice = match code.as_str() {
            _ if self.is_missing_bucket() => {
                return format!("there is no such {}; create it first", provider.noun());
            }
            "InvalidAccessKeyId" => {
                "the server does not know the key in AWS_ACCESS_KEY_ID or the credentials file".to_owned()
            }
            "SignatureDoesNotMatch" => "the secret does not belong to the key".to_owned(),
            _ if self.is_expired() => {
                "the key has expired; a new one in ~/.aws/credentials is used at once".to_owned()
            }
            _ if self.cause() == Cause::Archived => "it is archived".to_owned(),
            _ if self.cause() == Cause::RetentionPolicy => "a retention policy protects it".to_owned(),
            _ if self.is_denied() => format!("access denied: this needs {}", right(provider, action)),
            _ if !region.is_empty() && (is_elsewhere || code == "IllegalLocationConstraintException") => {
                format!("the bucket is in the region {region}: set AWS_REGION={region}")
            }
            _ => return self.reason(),
        };
        format!("{advice} ({})", self.reason())
    }
}

/// The first line of a server's message. With Azure, the remaining lines differ for each request.
fn first_line(text: &str) -> String {
    let line = text.trim().lines().next().unwrap_or_default();
    line.chars().filter(|character| !character.is_control()).take(SHOWN_MAX).collect()
}

/// The provider's name for the permission that an action needs.
fn right(provider: Provider, action: Action) -> &'static str {
    match (provider, action) {
        (Provider::S3, Action::List) => "s3:ListBucket",
        (Provider::S3, Action::Read) => "s3:GetObject",
        (Provider::S3, Action::Write) => "s3:PutObject",
        (Provider::S3, Action::Delete) => "s3:DeleteObject",
        (Provider::Azure, Action::List) => "the data action blobs/read, or the permission l of a SAS token",
        (Provider::Azure, Action::Read) => "the data action blobs/read, or the permission r of a SAS token",
        (Provider::Azure, Action::Write) => "the data action blobs/write, or the permission w of a SAS token",
        (Provider::Azure, Action::Delete) => {
            "the data action blobs/delete, or the permission d of a SAS token"
        }
        (Provider::Gcs, Action::List) => "storage.objects.list",
        (Provider::Gcs, Action::Read) => "storage.objects.get",
        (Provider::Gcs, Action::Write) => {
            "storage.objects.create, storage.objects.delete to replace an object, and for more than 8 MiB \
             storage.multipartUploads.create, storage.multipartUploads.abort and storage.multipartUploads.list"
        }
        (Provider::Gcs, Action::Delete) => "storage.objects.delete",
    }
}

impl Failure {
    /// Whether the error may be temporary.
    pub(super) fn may_pass(&self) -> bool {
        match self {
            Failure::Broken(..) => true,
            Failure::Unauthorized(_) | Failure::Invalid(_) | Failure::Unexpected(_) => false,
            Failure::Refused(Refusal { status, code, .. }) => {
                let is_busy = [StatusCode::TOO_MANY_REQUESTS, StatusCode::REQUEST_TIMEOUT].contains(status);
                let passing = [
                    "RequestTimeout",
                    "RequestTimeTooSkewed",
                    "SlowDown",
                    "InternalError",
                    "ConditionalRequestConflict",
                    "BadDigest",
                    "Md5Mismatch",
                ];
                // Servers return 501 for requests that they do not support.
                is_busy
                    || passing.contains(&code.as_str())
                    || (status.is_server_error() && *status != StatusCode::NOT_IMPLEMENTED)
            }
        }
    }

    pub(super) fn refusal(&self) -> Option<&Refusal> {
        match self {
            Failure::Refused(refusal) => Some(refusal),
            Failure::Broken(..) | Failure::Unauthorized(_) | Failure::Invalid(_) | Failure::Unexpected(_) => {
                None
            }
        }
    }

    /// Converts the failure to fetch credentials into a failure of the request that needed them.
    pub(super) fn of_credentials(source: &str, error: object_store::Error) -> Failure {
        let failure = Failure::from(error);
        let text = format!("no credentials from {source}: {failure}");
        // The request for credentials was already retried, so a temporary error becomes permanent here.
        if failure.may_pass() { Failure::Invalid(text) } else { Failure::Unauthorized(text) }
    }

    /// The error for callers of the store. Its kind is `NotFound` only for a missing object.
    pub(super) fn explain(self, provider: Provider, action: Action) -> io::Error {
        let code = self.refusal().map(Refusal::public_code).unwrap_or_default();
        let (kind, cause, text) = match self {
            Failure::Broken(kind @ io::ErrorKind::TimedOut, text) => (kind, Cause::Timeout, text),
            Failure::Broken(kind, text) => (kind, Cause::Unreachable, text),
            Failure::Refused(refusal) => {
                (refusal.kind(action), refusal.cause(), refusal.explained(provider, action))
            }
            Failure::Unauthorized(text) => (io::ErrorKind::PermissionDenied, Cause::CredentialsRefused, text),
            Failure::Invalid(text) | Failure::Unexpected(text) => (io::ErrorKind::Other, Cause::Other, text),
        };
        io::Error::new(kind, Classified { cause, code, text })
    }
}

impl From<object_store::Error> for Failure {
    /// Extracts the transport's error from the library's error, whose text includes the URL and timings and so differs
    /// each time.
    fn from(error: object_store::Error) -> Failure {
        let causes =
            || std::iter::successors(Some::<&(dyn Error + 'static)>(&error), |error| (*error).source());
        causes().find_map(|cause| cause.downcast_ref::<Failure>()).cloned().unwrap_or_else(|| {
            Failure::Unexpected(first_line(
                &error.source().map_or_else(|| error.to_string(), ToString::to_string),
            ))
        })
    }
}

#[cfg(test)]
mod tests {
    use std::io::ErrorKind::{NotFound, Other, PermissionDenied};

    use super::*;

    #[test]
    fn refusals_have_a_cause_and_a_public_code() {
        for (status, code, message, cause, public) in [
            (403, "InvalidAccessKeyId", "", Cause::CredentialsRefused, "InvalidAccessKeyId"),
            (403, "AuthenticationFailed", "", Cause::CredentialsRefused, "AuthenticationFailed"),
            (401, "", "", Cause::CredentialsRefused, "status 401"),
            (403, "AccessDenied", "no", Cause::AccessDenied, "AccessDenied"),
            (403, "InvalidObjectState", "", Cause::Archived, "InvalidObjectState"),
            (409, "BlobArchived", "", Cause::Archived, "BlobArchived"),
            (403, "retentionPolicyNotMet", "", Cause::RetentionPolicy, "retentionPolicyNotMet"),
            (409, "BlobImmutableDueToPolicy", "", Cause::RetentionPolicy, "BlobImmutableDueToPolicy"),
            (403, "AccessDenied", "object protected by object lock", Cause::RetentionPolicy, "AccessDenied"),
            (404, "NoSuchBucket", "", Cause::Missing, "NoSuchBucket"),
            (403, "RequestTimeTooSkewed", "", Cause::Other, "RequestTimeTooSkewed"),
            (500, "bucket company-backups", "", Cause::Other, "status 500"),
        ] {
            let body = format!("<Error><Code>{code}</Code><Message>{message}</Message></Error>");
            let refusal = Refusal::new(&Response::builder().status(status).body(Bytes::from(body)).unwrap());
            assert_eq!((refusal.cause(), &*refusal.public_code()), (cause, public), "{code}");
        }
    }

    #[test]
    fn refusals_have_a_kind_and_say_what_to_do() {
        let error = |code: &str, rest: &str| {
            format!("\u{feff}<?xml version=\"1.0\"?><Error><Code>{code}</Code>{rest}</Error>")
        };
        let denied = error("AccessDenied", "<Message>an explicit deny &amp; more\nRequestId:1</Message>");
        let nested = format!(
            "<ErrorResponse>{}</ErrorResponse>",
            "<Error><Code>Old</Code><Message>m</Message></Error>"
        );
        for (status, body, action, passes, kind, text) in [
            (
                503,
                error("SlowDown", "<Message>later</Message>"),
                Action::Read,
                true,
                Other,
                "SlowDown: later",
            ),
            (400, error("RequestTimeout", ""), Action::Write, true, Other, "RequestTimeout"),
            (404, error("NoSuchKey", ""), Action::Read, false, NotFound, "NoSuchKey"),
            (404, error("NoSuchBucket", ""), Action::Read, false, Other, "create it first"),
            (404, error("ContainerNotFound", ""), Action::Delete, false, Other, "create it first"),
            (
                404,
                error("NoSuchUpload", "<Message>NoSuchUpload</Message>"),
                Action::Write,
                false,
                Other,
                "NoSuchUpload",
            ),
            (404, "Not here".to_owned(), Action::List, false, Other, "404 Not Found: Not here"),
            (400, error("ExpiredToken", ""), Action::List, false, PermissionDenied, "at once (ExpiredToken)"),
            (
                403,
                denied,
                Action::Delete,
                false,
                PermissionDenied,
                "s3:DeleteObject (AccessDenied: an explicit deny & more)",
            ),
            (
                301,
                error("Moved", "<Region>eu-1</Region>"),
                Action::List,
                false,
                Other,
                "AWS_REGION=eu-1 (Moved)",
            ),
            (
                502,
                "\n<html>\tproxy</html>".to_owned(),
                Action::Read,
                true,
                Other,
                "502 Bad Gateway: <html>proxy</html>",
            ),
            (501, error("NotImplemented", ""), Action::Write, false, Other, "NotImplemented"),
            (400, nested, Action::Read, false, Other, "Old: m"),
            (400, "<Error>".repeat(100_000), Action::Read, false, Other, "<Erro"),
        ] {
            let response = Response::builder().status(status).body(Bytes::from(body)).unwrap();
            let failure = Failure::Refused(Refusal::new(&response));
            assert_eq!(failure.may_pass(), passes, "{failure}");
            let error = failure.explain(Provider::S3, action);
            assert!(error.kind() == kind && error.to_string().ends_with(text), "{error:?}");
        }
    }
}
