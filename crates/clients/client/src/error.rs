//! Why calls fail.

use std::{error::Error as _, sync::Arc};

use http::{HeaderMap, StatusCode};

use crate::Reason;

pub use tonic::{Code, Status};

/// Why a call failed.
#[derive(Debug, thiserror::Error)]
pub enum Error {
    /// The text is not a valid server address.
    #[error("{endpoint:?} is not an endpoint: {reason}")]
    Endpoint {
        /// As given, but without user name and password.
        endpoint: String,
        /// The reason why it is invalid.
        reason: &'static str,
    },
    /// Certificates or keys are invalid.
    #[error("{0}")]
    Tls(String),
    /// A server refused the call, or no server could be reached.
    #[error("{}: {}", .0.code(), .0.message())]
    Refused(Box<tonic::Status>),
    /// No reply in time, with the last error if there was one.
    #[error("context deadline exceeded{}", .0.as_ref().map(|cause| format!(": {cause}")).unwrap_or_default())]
    TimeUp(Option<String>),
    /// The server canceled a watch, with its reason.
    #[error("the watch was canceled: {0}")]
    WatchCanceled(String),
    /// The lease of a session has expired.
    #[error("session expired")]
    SessionExpired,
    /// The key of a lock or a candidate is gone, although its session exists.
    #[error("{0}")]
    Lost(&'static str),
}

impl Error {
    /// The server's status, if a server replied.
    pub fn status(&self) -> Option<&tonic::Status> {
        match self {
            Error::Refused(status) => Some(status),
            _ => None,
        }
    }

    /// Why a server refused the call or canceled the watch; `None` if `Reason` has no variant for it.
    pub fn reason(&self) -> Option<Reason> {
        match self {
            Error::WatchCanceled(message) => Reason::of(message),
            _ if self.http_status() == Some(404) => Some(Reason::PageNotFound),
            other => Reason::of(other.status()?.message()),
        }
    }

    /// Whether no member has answered, as happens without a quorum.
    pub fn is_unanswered(&self) -> bool {
        matches!(self, Error::TimeUp(_))
            || matches!(self.status().map(Status::code), Some(Code::Unavailable | Code::DeadlineExceeded))
    }

    /// Whether the time of the call has run out, here or at the server.
    pub fn is_timeout(&self) -> bool {
        matches!(self, Error::TimeUp(_))
            || self.status().is_some_and(|status| status.code() == Code::DeadlineExceeded)
    }

    /// The status code with which a page was refused.
    pub fn http_status(&self) -> Option<u16> {
        Some(self.refused_page()?.0.as_u16())
    }

    /// Whether a page was refused over HTTP, with this header.
    pub fn has_http_header(&self, name: &str) -> bool {
        self.refused_page().is_some_and(|page| page.1.contains_key(name))
    }

    fn refused_page(&self) -> Option<&HttpStatus> {
        self.status()?.source()?.downcast_ref()
    }

    /// Whether a server refused with exactly this message.
    pub fn is(&self, message: &str) -> bool {
        self.status().is_some_and(|status| status.message() == message)
    }
}

/// The status code and the headers of a failed HTTP request. They are stored as the error source of a [`Status`],
/// because [`Error`] cannot get new variants.
#[derive(Debug, thiserror::Error)]
#[error("HTTP/1.1 {0}")]
pub(crate) struct HttpStatus(pub(crate) StatusCode, pub(crate) HeaderMap);

impl From<HttpStatus> for Error {
    fn from(http: HttpStatus) -> Error {
        let mut status = Status::unavailable(http.to_string());
        status.set_source(Arc::new(http));
        status.into()
    }
}

impl From<tonic::Status> for Error {
    fn from(status: tonic::Status) -> Error {
        Error::Refused(Box::new(status))
    }
}

impl From<mainstay_client::Error> for Error {
    /// Uses the servers' messages, which users know.
    fn from(error: mainstay_client::Error) -> Error {
        use mainstay_client::Error as Typed;
        let (code, message) = match error {
            Typed::Lost { what } => return Error::Lost(what),
            Typed::Refused { code, message } => return crate::error::status(code, message).into(),
            Typed::PermissionDenied => (Code::PermissionDenied, "etcdserver: permission denied".to_owned()),
            Typed::LeaseNotFound => (Code::NotFound, "etcdserver: requested lease not found".to_owned()),
            Typed::NoSpace => {
                (Code::ResourceExhausted, "etcdserver: mvcc: database space exceeded".to_owned())
            }
            Typed::Unauthenticated { reason } => (Code::Unauthenticated, reason),
            Typed::TooLarge { reason, .. } => (Code::InvalidArgument, reason),
            Typed::Unavailable { reason } | Typed::OutcomeUnknown { reason } => (Code::Unavailable, reason),
            other => (Code::Unknown, other.to_string()),
        };
        tonic::Status::new(code, message).into()
    }
}

pub(crate) fn status(code: u32, message: String) -> Status {
    Status::new(Code::from(i32::try_from(code).unwrap_or_default()), message)
}
