//! Typed calls over [`crate::engine`].

use http::Uri;
use prost::Message;
use tokio::time::timeout;

pub(crate) use crate::engine::Method;
use crate::{
    Client, Error,
    decide::retry::{Class, RetryLimits},
    engine::{Failed, Sent},
    net::{Connection, Exchange, decoded, framed},
    wire,
};

pub(crate) const STATUS: &str = "/etcdserverpb.Maintenance/Status";
pub(crate) const WATCH: &str = "/etcdserverpb.Watch/Watch";

/// The first reply to a call, with additional information.
#[derive(Debug)]
pub(crate) struct Answered<A> {
    pub(crate) first: A,
    /// Size of the reply in bytes.
    pub(crate) bytes: usize,
    /// For further requests and replies.
    pub(crate) exchange: Exchange,
    /// Whether the request may have been executed more than once, because an earlier attempt failed without a
    /// clear result.
    pub(crate) in_doubt: bool,
}

impl Client {
    /// Sends a request that has a single reply.
    pub(crate) async fn call<A>(&self, method: Method<'_>, request: &impl Message) -> Result<A, Error>
    where
        A: Message + Default,
    {
        Ok(self.open::<A>(method, request).await?.first)
    }

    /// Tries the members in turn until one replies or the time limit is reached.
    pub(crate) async fn open<A>(
        &self,
        method: Method<'_>,
        request: &impl Message,
    ) -> Result<Answered<A>, Error>
    where
        A: Message + Default,
    {
        let sent = Sent::Frames(framed(request));
        let opened = self.inner.open(method, sent, RetryLimits::ENDLESS, self.timeout).await?;
        let reply = opened.first.unwrap_or_default();
        // The request was executed, even if the reply cannot be decoded.
        let in_doubt = opened.in_doubt || method.class != Class::Read;
        let first = decoded(&reply).map_err(|failure| Failed::Ended { failure, in_doubt })?;
        Ok(Answered { first, bytes: reply.len(), exchange: opened.exchange, in_doubt: opened.in_doubt })
    }

    /// Asks for the server version on the connection of another call. Empty if the member does not report a version.
    pub(crate) async fn version_beside(&self, origin: (Connection, Uri)) -> String {
        let asked = self.inner.ask_beside(origin, STATUS, framed(&wire::Nothing {}));
        match timeout(self.timeout, asked).await {
            Ok(Ok(reply)) => {
                decoded::<wire::Status>(&reply).map_or_else(|_| String::new(), |status| status.version)
            }
            // The error is ignored, because the other call reports it.
            _ => String::new(),
        }
    }

    /// The sequence number of the current token.
    pub(crate) fn token_number(&self) -> u64 {
        self.inner.identity.token().number
    }
}
