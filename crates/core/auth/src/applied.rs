//! What the caller must do after an entry is applied.

use types::Write;

/// The result of a successful entry. A repeated request that changes nothing has no writes.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Applied {
    /// The writes for the backend, including the auth revision if it has changed.
    pub writes: Vec<Write>,
    /// The effect on issued tokens.
    pub tokens: Tokens,
}

/// The tokens that a change invalidates (contract/semantics.md 7.4).
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub enum Tokens {
    /// None.
    #[default]
    Keep,
    /// The tokens of one user.
    DropUser(String),
    /// All, because auth was disabled.
    DropAll,
}

impl Applied {
    /// Writes without an effect on tokens.
    pub(crate) fn writes(writes: Vec<Write>) -> Applied {
        Applied { writes, tokens: Tokens::Keep }
    }
}
