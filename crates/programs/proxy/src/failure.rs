//! The error that stopped a proxy, and the stream on which etcd prints it.

use std::{fmt::Display, io, process::ExitCode};

/// Why a proxy could not start, or why it exited. The exit code is 1.
#[derive(Debug, PartialEq, Eq)]
pub(crate) enum Failure {
    /// Printed on standard output, as etcd does for invalid addresses.
    Stdout(String),
    /// Printed on standard error.
    Stderr(String),
}

impl Failure {
    pub(crate) fn stdout(text: impl Display) -> Failure {
        Failure::Stdout(text.to_string())
    }

    pub(crate) fn stderr(text: impl Display) -> Failure {
        Failure::Stderr(text.to_string())
    }

    pub(crate) fn report(&self) -> ExitCode {
        match self {
            Failure::Stdout(text) => crate::write(&mut io::stdout(), &format!("{text}\n")),
            Failure::Stderr(text) => crate::write(&mut io::stderr(), &format!("{text}\n")),
        }
        ExitCode::FAILURE
    }
}
