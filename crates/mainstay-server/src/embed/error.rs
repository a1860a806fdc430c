//! The errors of the library.

/// Why a member does not run. The texts include those of all causes.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum Error {
    /// The configuration is invalid. Nothing was started or written.
    #[error("invalid configuration: {0}")]
    Config(String),
    /// The member cannot start or continue, for example because its directory or its port is in use.
    #[error("the member has failed: {0}")]
    Failed(String),
    /// The member was not ready in time, and was stopped again.
    #[error(
        "the member was not ready after {0:?}: a majority of members must be running, and the key source must answer; \
         Config::log shows what the member is waiting for"
    )]
    NotReady(std::time::Duration),
}

impl Error {
    pub(crate) fn failed(error: impl Into<anyhow::Error>) -> Error {
        Error::Failed(crate::support::causes::text_of(&error.into()))
    }
}
