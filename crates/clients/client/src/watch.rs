//! A watch of one range on its own stream.

use std::time::Duration;

use mainstay_client::raw::Demands;
use proto::etcdserverpb::{self as pb, watch_request::RequestUnion};

use crate::{Client, Error, Replies};

pub(crate) const PATH: &str = "/etcdserverpb.Watch/Watch";

/// A stream with one watch. Dropping it cancels the watch and closes the stream.
#[derive(Debug)]
pub struct Watch(Replies<pb::WatchResponse>);

impl Watch {
    pub(crate) async fn open(
        client: &Client,
        create: pb::WatchCreateRequest,
        demands: Demands,
    ) -> Result<Watch, Error> {
        let first = pb::WatchRequest { request_union: Some(RequestUnion::CreateRequest(create)) };
        Ok(Watch(client.exchange(PATH, &[first], demands).await?))
    }

    /// The next reply: the confirmation, events, or progress; `None` if the server has ended the stream.
    ///
    /// # Errors
    /// Returns `Refused` if the stream is broken, or `WatchCanceled`.
    pub async fn next(&mut self) -> Result<Option<pb::WatchResponse>, Error> {
        match self.0.next().await? {
            Some(reply) if reply.canceled => Err(Error::WatchCanceled(reply.cancel_reason)),
            reply => Ok(reply),
        }
    }
}

impl Client {
    /// Opens a watch. Unlike [`crate::Watches`], it does not resume: [`Watch::next`] reports when it ends.
    ///
    /// # Errors
    /// Returns `Refused` or `TimeUp` if no endpoint accepts the call.
    pub async fn watch(&self, create: pb::WatchCreateRequest) -> Result<Watch, Error> {
        Watch::open(self, create, Demands::default()).await
    }

    /// Opens a watch whose events may be batched at this interval. This is cheaper for a Mainstay member
    /// under heavy writes. Other servers send events immediately.
    ///
    /// # Errors
    /// Like [`Client::watch`].
    pub async fn watch_gathered(
        &self,
        create: pb::WatchCreateRequest,
        interval: Duration,
    ) -> Result<Watch, Error> {
        Watch::open(self, create, Demands { gather: Some(interval), ..Demands::default() }).await
    }
}
