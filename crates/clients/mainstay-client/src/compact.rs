//! Compacts the history, and finds the oldest readable revision.

use crate::{
    Client, Error, Keys, Revision,
    call::{Method, WATCH},
    decide::retry::{COMPACTED, Class},
    net::Shape,
    wire,
};

impl Client {
    /// Discards the history before `revision`: values that were replaced or deleted before it can no longer
    /// be read.
    ///
    /// # Errors
    /// `Compacted` if the history was already compacted up to `revision`. `Refused` with the server's message if the
    /// user has no permission to read all keys.
    pub async fn compact(&self, revision: Revision) -> Result<(), Error> {
        let request = wire::CompactionRequest { revision: revision.0, physical: false };
        let method = Method::new("/etcdserverpb.KV/Compact", Class::Write);
        match self.call::<wire::Done>(method, &request).await {
            Ok(_) => Ok(()),
            Err(error) => Err(self.explain(error, &Keys::from("\0")).await),
        }
    }

    /// Adds the oldest readable revision to an error about compacted revisions.
    pub(crate) async fn explain(&self, error: Error, keys: &Keys) -> Error {
        match &error {
            Error::Refused { message, .. } if message == COMPACTED => match self.oldest(keys).await {
                Ok(oldest) => oldest.map_or(error, |oldest| Error::Compacted { oldest }),
                Err(error) => error,
            },
            _ => error,
        }
    }

    /// The oldest readable revision, or `None` if the user may not watch these keys. Servers report this revision only
    /// when they cancel a watch that starts earlier.
    async fn oldest(&self, keys: &Keys) -> Result<Option<Revision>, Error> {
        let (key, range_end) = keys.to_wire(&self.namespace);
        let create = wire::WatchCreate { key, range_end, start_revision: 1, ..Default::default() };
        let order = wire::WatchRequest { order: Some(wire::WatchOrder::Create(create)) };
        let method = Method { shape: Shape::Both, ..Method::new(WATCH, Class::Read) };
        let mut answered = self.open::<wire::WatchResponse>(method, &order).await?;
        let lookup = async {
            let mut reply = answered.first;
            loop {
                if reply.compact_revision > 0 {
                    return Ok(Some(Revision(reply.compact_revision)));
                }
                // The server sends nothing more in this case, but leaves the stream open.
                if reply.canceled && reply.cancel_reason.contains("permission denied") {
                    return Ok(None);
                }
                if reply.canceled {
                    return Err(Error::Unavailable { reason: reply.cancel_reason });
                }
                match answered.exchange.next().await {
                    Ok(Some((next, _))) => reply = next,
                    Ok(None) => {
                        return Err(Error::Unavailable { reason: "the server ended the watch".to_owned() });
                    }
                    Err(failure) => return Err(failure.into_error()),
                }
            }
        };
        let late = |_| Err(Error::Unavailable { reason: "the server did not answer in time".to_owned() });
        tokio::time::timeout(self.timeout, lookup).await.unwrap_or_else(late)
    }
}
