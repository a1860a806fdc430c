//! Streams of replies.

use std::marker::PhantomData;

use mainstay_client::raw;
use prost::Message;
use proto::etcdserverpb as pb;

use crate::{
    Client, Error,
    call::{decoded, framed},
};

/// The replies to a request, or of a bidirectional stream.
#[derive(Debug)]
pub struct Replies<A> {
    stream: raw::Stream,
    replies: PhantomData<fn() -> A>,
}

impl<A: Message + Default + 'static> Replies<A> {
    /// The next reply; `None` after the last. Cancel-safe.
    ///
    /// # Errors
    /// Returns `Refused` if the call fails or the connection breaks.
    pub async fn next(&mut self) -> Result<Option<A>, Error> {
        self.stream.next().await?.map(decoded).transpose()
    }

    /// Sends another request. It is lost if the stream is broken, which [`Replies::next`] reports.
    pub(crate) fn send(&mut self, request: &impl Message) {
        self.stream.send(framed(request));
    }
}

impl Client {
    pub(crate) async fn replies<Q, A>(&self, path: &'static str, request: Q) -> Result<Replies<A>, Error>
    where
        Q: Message,
    {
        let stream = self.raw.replies(path, framed(&request)).await?;
        Ok(Replies { stream, replies: PhantomData })
    }

    /// Opens a bidirectional stream and sends the first requests.
    pub(crate) async fn exchange<Q, A>(
        &self,
        path: &'static str,
        first: &[Q],
        demands: raw::Demands,
    ) -> Result<Replies<A>, Error>
    where
        Q: Message,
    {
        let first = first.iter().map(framed).collect::<Vec<_>>().concat();
        let stream = self.raw.stream(path, demands, first.into()).await?;
        Ok(Replies { stream, replies: PhantomData })
    }
}

impl Client {
    /// Streams a snapshot of a member's database.
    ///
    /// # Errors
    /// Returns `Refused` or `TimeUp` if no endpoint accepts the call.
    pub async fn snapshot(&self) -> Result<Replies<pb::SnapshotResponse>, Error> {
        self.replies("/etcdserverpb.Maintenance/Snapshot", pb::SnapshotRequest {}).await
    }

    /// Streams a range of keys in chunks.
    ///
    /// # Errors
    /// Like [`Client::snapshot`].
    pub async fn range_stream(
        &self,
        request: pb::RangeRequest,
    ) -> Result<Replies<pb::RangeStreamResponse>, Error> {
        self.replies("/etcdserverpb.KV/RangeStream", request).await
    }
}
