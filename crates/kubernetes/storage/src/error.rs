//! Why an operation on the store has failed, and how the API reports that.

use kube_model::status::Status;
use mainstay_client::{Entry, Revision};

/// An error of the store, or of its cache.
#[derive(Clone, Debug, thiserror::Error)]
#[allow(missing_docs, reason = "the fields are explained by the messages")]
pub enum Error {
    /// Nothing was written.
    #[error("no server answered in time: {reason}")]
    Unavailable { reason: String },
    /// The reply to a write was lost.
    #[error("the write may or may not have happened: {reason}")]
    OutcomeUnknown { reason: String },
    /// The key does not have the expected revision. `current` is its entry, if it has one and that is known.
    #[error("the key has changed")]
    Conflict { current: Option<Box<Entry>> },
    /// The requested state or changes have been compacted.
    #[error("the revision is compacted; the oldest that can be read is {oldest}")]
    Compacted { oldest: Revision },
    /// The lease of a write no longer exists.
    #[error("the lease does not exist: it has expired or was revoked")]
    LeaseNotFound,
    /// The request is above the limit of the store.
    #[error("too large: {reason}")]
    TooLarge { reason: String },
    /// The store has reached its quota.
    #[error(
        "the store is full: delete objects, or raise its --quota-backend-bytes. The store of --data-dir then recovers \
         by itself. Any other store must be compacted and defragmented, and its alarm must be disarmed"
    )]
    Full,
    /// The store limits the rate of writes. Nothing was written.
    #[error("{reason}")]
    TooFast { reason: String },
    /// The store lacks a feature.
    #[error("{reason}")]
    Unsupported { reason: String },
    /// Any other error. Callers can only report it.
    #[error("{0}")]
    Other(String),
}

impl From<mainstay_client::Error> for Error {
    fn from(error: mainstay_client::Error) -> Error {
        use mainstay_client::Error as Client;
        match error {
            Client::Unavailable { reason } => Error::Unavailable { reason },
            Client::OutcomeUnknown { reason } => Error::OutcomeUnknown { reason },
            Client::Conflict { current } => Error::Conflict { current },
            Client::Compacted { oldest } => Error::Compacted { oldest },
            Client::LeaseNotFound => Error::LeaseNotFound,
            Client::NoSpace => Error::Full,
            Client::TooLarge { reason, .. } => Error::TooLarge { reason },
            // A request far above the limit of the store is already refused by its gRPC server.
            Client::Refused { message, .. } if message.contains("message larger than max") => {
                Error::TooLarge { reason: "etcdserver: request is too large".to_owned() }
            }
            // All quotas of the store share one code.
            Client::Refused { message, .. } if message.contains("is written faster than its limit") => {
                Error::TooFast { reason: message }
            }
            Client::Unsupported { reason } => Error::Unsupported { reason },
            other => Error::Other(other.to_string()),
        }
    }
}

impl From<Error> for Status {
    fn from(error: Error) -> Status {
        match error {
            Error::Compacted { .. } => {
                Status::expired("The resourceVersion for the provided watch is too old.")
            }
            Error::TooLarge { .. } => Status { message: error.to_string(), ..Status::too_large(0) },
            Error::TooFast { reason } => Status { message: reason, ..Status::too_many_requests() },
            Error::Unavailable { reason } => {
                Status::unavailable(format!("the store does not answer: {reason}"))
            }
            Error::OutcomeUnknown { .. } => {
                Status { message: format!("Timeout: {error}"), ..Status::timeout() }
            }
            Error::Conflict { .. }
            | Error::LeaseNotFound
            | Error::Full
            | Error::Unsupported { .. }
            | Error::Other(_) => Status::internal(error),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_write_with_an_unknown_result_is_a_timeout() {
        let lost = mainstay_client::Error::OutcomeUnknown { reason: "broken pipe".to_owned() };
        let status = Status::from(Error::from(lost));
        assert!(
            status.code == 504 && status.reason == "Timeout" && status.message.ends_with("broken pipe"),
            "{status:?}"
        );
    }
}
