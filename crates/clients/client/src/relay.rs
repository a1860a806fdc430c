//! Forwards calls for other clients, without decoding messages, and with the metadata of the caller.

use std::pin::pin;

use bytes::{BufMut, Bytes};
use http::{HeaderMap, uri::PathAndQuery};
use mainstay_client::raw::{self, Passed, Refusal, Requests};
use tokio_stream::{Stream, StreamExt};
use tonic::{Status, metadata::MetadataMap};

use crate::{Client, error::status};

/// The method of a forwarded call.
#[derive(Clone, Debug)]
pub struct Relay {
    /// `/package.Service/Method`
    pub path: PathAndQuery,
    /// The metadata of the caller, such as its token.
    pub metadata: MetadataMap,
    /// Whether the call may be retried if its result is unknown.
    pub repeatable: bool,
}

impl Relay {
    /// A call with the caller's headers as its metadata.
    pub fn new(path: &'static str, headers: HeaderMap, repeatable: bool) -> Relay {
        Relay {
            path: PathAndQuery::from_static(path),
            metadata: MetadataMap::from_headers(headers),
            repeatable,
        }
    }

    fn passed<'a>(&'a self, headers: &'a HeaderMap) -> Passed<'a> {
        Passed { path: self.path.as_str(), headers, repeatable: self.repeatable }
    }

    fn headers(&self) -> HeaderMap {
        self.metadata.clone().into_headers()
    }
}

/// A stream of replies.
#[derive(Debug)]
pub struct RelayedReplies(raw::Stream);

impl RelayedReplies {
    /// The next reply; `None` after the last. Cancel-safe.
    ///
    /// # Errors
    /// Returns the status of a failed stream.
    pub async fn next(&mut self) -> Result<Option<Bytes>, Status> {
        self.0.next().await.map_err(status_of)
    }
}

impl Client {
    /// Forwards a call with one request and one reply.
    ///
    /// # Errors
    /// Returns the server's error status, or the reason why the server did not answer.
    pub async fn relay(&self, relay: &Relay, message: Bytes) -> Result<Bytes, Status> {
        self.raw.pass(relay.passed(&relay.headers()), framed(&message)).await.map_err(status_of)
    }

    /// Forwards a call with one request and several replies.
    ///
    /// # Errors
    /// Like [`Client::relay`].
    pub async fn relay_replies(&self, relay: &Relay, message: Bytes) -> Result<RelayedReplies, Status> {
        let headers = relay.headers();
        let opened = self.raw.pass_replies(relay.passed(&headers), framed(&message)).await;
        opened.map(RelayedReplies).map_err(status_of)
    }

    /// Opens a bidirectional stream. `requests` creates the requests for each endpoint that is tried.
    ///
    /// # Errors
    /// Like [`Client::relay`].
    pub async fn relay_stream<S>(
        &self,
        relay: &Relay,
        requests: impl Fn() -> S + Send + Sync,
    ) -> Result<RelayedReplies, Status>
    where
        S: Stream<Item = Bytes> + Send + 'static,
    {
        let send = |to| tokio::spawn(pass_requests(requests(), to)).abort_handle();
        let headers = relay.headers();
        let opened = self.raw.pass_stream(relay.passed(&headers), &send).await;
        opened.map(RelayedReplies).map_err(status_of)
    }

    /// Asks the first endpoint whether it can serve.
    ///
    /// # Errors
    /// Returns the reason if the connection is refused, or the handshake fails.
    pub async fn health(&self) -> Result<raw::Health, String> {
        self.raw.health().await
    }

    /// Connects to all remaining endpoints, so that calls can be distributed.
    pub async fn connect_all(&self) {
        self.raw.connect_all().await;
    }
}

async fn pass_requests(requests: impl Stream<Item = Bytes>, mut to: Requests) {
    let mut requests = pin!(requests);
    while let Some(request) = requests.next().await {
        if !to.send(framed(&request)).await {
            return;
        }
    }
    to.finish();
}

fn framed(message: &Bytes) -> Bytes {
    raw::frame(message.len(), |buffer| buffer.put_slice(message))
}

fn status_of(refusal: Refusal) -> Status {
    match refusal {
        Refusal::Refused { code, message } => status(code, message),
        Refusal::TimeUp(last) => Status::deadline_exceeded(last.unwrap_or_default()),
    }
}
