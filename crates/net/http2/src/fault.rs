//! Why a connection must end.

use crate::frame::Code;

/// A protocol error by the client that makes the rest of the connection unreadable. The client has been informed.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{text}")]
pub struct Fault {
    pub(crate) code: Code,
    pub(crate) text: &'static str,
}

impl Fault {
    /// The error code for the client, and a description.
    pub fn new(code: Code, text: &'static str) -> Fault {
        Fault { code, text }
    }
}
