//! Why something could not be asked.

use client::Code;

/// A question without an answer.
#[derive(Debug, thiserror::Error)]
pub enum Error {
    /// A call or the request for a page has failed.
    #[error("{}", describe(.0))]
    Call(#[from] client::Error),
    /// No endpoint has served a page, although calls work.
    #[error("{0}")]
    NoPages(Box<Error>),
    /// A page is not what this release expects.
    #[error("the answer of {address} cannot be read: {error}")]
    Unreadable {
        /// Who has sent it.
        address: String,
        /// What is wrong with it.
        error: serde_json::Error,
    },
    /// The key of the hold has another content.
    #[error("the key {0} is not a hold that this release knows")]
    UnknownHold(&'static str),
}

/// The error of a call, for people.
pub fn describe(error: &client::Error) -> String {
    match error {
        // Either the server's timeout or the request's deadline has expired.
        client::Error::Refused(status) if status.code() == Code::DeadlineExceeded => {
            "no answer in time".to_owned()
        }
        client::Error::Refused(status) => status.message().to_owned(),
        client::Error::TimeUp(Some(cause)) => format!("no answer in time: {cause}"),
        client::Error::TimeUp(None) => "no answer in time".to_owned(),
        other => other.to_string(),
    }
}
