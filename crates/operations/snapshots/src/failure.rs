//! Errors of commands: a message and an exit code.

/// Exit codes of etcd's tools.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Code {
    /// The command failed.
    Error = 1,
    /// A flag has a value that is not supported.
    BadFeature = 4,
    /// The arguments are wrong.
    BadArgs = 128,
}

/// Why a command failed. The message matches etcdutl's, where etcdutl has the same error.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{text}")]
pub struct Failure {
    /// The exit code.
    pub code: Code,
    /// Printed after `Error: `.
    pub text: String,
}

impl Failure {
    /// Creates the error for a failed command.
    pub fn new(text: impl Into<String>) -> Failure {
        Failure { code: Code::Error, text: text.into() }
    }

    /// Creates the error for a flag whose value is not supported.
    pub fn bad_feature(text: impl Into<String>) -> Failure {
        Failure { code: Code::BadFeature, text: text.into() }
    }

    /// Creates the error for invalid arguments.
    pub fn bad_args(text: impl Into<String>) -> Failure {
        Failure { code: Code::BadArgs, text: text.into() }
    }
}
