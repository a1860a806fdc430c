//! Watches one range for internal use, and returns typed events.

use bytes::{BufMut, BytesMut};
use node::{Caller, Error};
use proto::etcdserverpb::{self as pb, watch_request::RequestUnion};

use crate::{
    errors::Reason,
    port::{Port, WatchFrame, WatchInput, WatchOutput},
};

/// The next message of a watch.
pub(super) enum News {
    /// At least one event.
    Events(Box<pb::WatchResponse>),
    /// The start revision was compacted, and the watch has ended.
    Compacted,
}

/// One watcher with its own stream. Dropping it ends both.
pub(super) struct Watching {
    /// Not used, but dropping it would close the client's half of the stream.
    _input: WatchInput,
    output: WatchOutput,
}

impl Watching {
    pub(super) fn start(port: &Port, caller: Caller, request: pb::WatchCreateRequest) -> Watching {
        let (input, output) = port.open_watch(caller);
        input.send(pb::WatchRequest { request_union: Some(RequestUnion::CreateRequest(request)) });
        Watching { _input: input, output }
    }

    /// The next events. Takes one frame at a time, so that a slow caller keeps at most one in memory.
    ///
    /// # Errors
    /// Returns why the watch has ended.
    pub(super) async fn next(&mut self) -> Result<News, Reason> {
        loop {
            let frame = match self.output.next().await {
                // The caller has made no watch that it could resume.
                Some(Err(Error::WatchNeedsLogin)) => return Err(Reason::InvalidAuthToken),
                Some(frame) => frame?,
                None => return Err(Reason::Other("lost watcher waiting for delete".into())),
            };
            let response = decode(&frame)?;
            if response.compact_revision != 0 {
                return Ok(News::Compacted);
            }
            if response.canceled {
                return Err(Reason::Other(response.cancel_reason));
            }
            if !response.events.is_empty() {
                return Ok(News::Events(Box::new(response)));
            }
        }
    }
}

fn decode(frame: &WatchFrame) -> Result<pb::WatchResponse, Reason> {
    let head = frame.head();
    let body = frame.body();
    let mut bytes = BytesMut::with_capacity(head.len() + body.len());
    bytes.put_slice(head);
    bytes.put_slice(body);
    proto::decode(bytes.freeze())
        .map_err(|why| Reason::Other(format!("a watch response cannot be read: {why}")))
}
