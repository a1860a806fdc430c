//! Errors of commands. Their messages and exit codes match etcdctl's.

use std::fmt::Display;

use client::{Code, Error};

/// The request failed.
pub(crate) const ERROR: u8 = 1;
/// No connection to a server.
pub(crate) const BAD_CONNECTION: u8 = 2;
/// Invalid input.
pub(crate) const INVALID_INPUT: u8 = 3;
/// A flag has a value that is not supported.
pub(crate) const BAD_FEATURE: u8 = 4;
/// The command was interrupted.
pub(crate) const INTERRUPTED: u8 = 5;
/// Invalid arguments.
pub(crate) const BAD_ARGS: u8 = 128;

/// Why a command exits with a non-zero code.
#[derive(Debug, PartialEq, Eq)]
pub(crate) struct Failed {
    pub(crate) code: u8,
    /// The message, which is printed as `Error: TEXT`. `None` if the error has already been reported.
    pub(crate) text: Option<String>,
    /// The reason why no server could be reached. It is printed on a separate line.
    pub(crate) reason: Option<String>,
}

pub(crate) type Done = Result<(), Failed>;

impl Failed {
    pub(crate) fn new(code: u8, text: impl Display) -> Failed {
        Failed { code, text: Some(text.to_string()), reason: None }
    }

    pub(crate) fn quietly(code: u8) -> Failed {
        Failed { code, text: None, reason: None }
    }

    pub(crate) fn args(text: impl Display) -> Failed {
        Failed::new(BAD_ARGS, text)
    }

    pub(crate) fn error(text: impl Display) -> Failed {
        Failed::new(ERROR, text)
    }

    /// Adds the cause of an error whose own message is not specific enough.
    pub(crate) fn because(mut self, error: &Error) -> Failed {
        self.reason = reason(error).map(str::to_owned);
        self
    }

    /// Changes the exit code.
    pub(crate) fn with_code(mut self, code: u8) -> Failed {
        self.code = code;
        self
    }
}

impl From<Error> for Failed {
    fn from(error: Error) -> Failed {
        Failed::error(text(&error)).because(&error)
    }
}

/// The cause of a "context deadline exceeded".
pub(crate) fn reason(error: &Error) -> Option<&str> {
    match error {
        Error::TimeUp(cause) => cause.as_deref(),
        _ => None,
    }
}

/// The message for an error, as Go's client words it.
pub(crate) fn text(error: &Error) -> String {
    match error {
        Error::Refused(status) if status.message().starts_with("etcdserver: ") => status.message().to_owned(),
        other => raw_text(other),
    }
}

/// Like `text`, for commands where Go's client does not translate the server's errors.
pub(crate) fn raw_text(error: &Error) -> String {
    match error {
        Error::Refused(status) => {
            format!("rpc error: code = {} desc = {}", code_name(status.code()), status.message())
        }
        Error::TimeUp(_) => "context deadline exceeded".to_owned(),
        other => other.to_string(),
    }
}

fn code_name(code: Code) -> String {
    match code {
        Code::Cancelled => "Canceled".to_owned(),
        code => format!("{code:?}"),
    }
}

#[cfg(test)]
mod tests {
    use client::Status;

    use super::*;

    #[test]
    fn errors_are_worded_as_by_go() {
        let refused = |status: Status| text(&Error::from(status));
        assert_eq!(refused(Status::not_found("etcdserver: key not found")), "etcdserver: key not found");
        assert_eq!(refused(Status::cancelled("x")), "rpc error: code = Canceled desc = x");
        assert_eq!(refused(Status::data_loss("x")), "rpc error: code = DataLoss desc = x");
        let failed = Failed::from(Error::TimeUp(Some("connection refused".into())));
        assert_eq!(failed.text.as_deref(), Some("context deadline exceeded"));
        assert_eq!(failed.reason.as_deref(), Some("connection refused"));
    }
}
