//! Charges the parts of a request that depend on its client's pace: its head, its body and its reply.

use std::{
    io,
    pin::Pin,
    sync::Arc,
    task::{Context, Poll},
};

use bytes::Bytes;
use http::{Version, header::CONTENT_LENGTH, request::Parts};
use hyper::body::{Body, Frame, SizeHint};
use serve::{Answer, RequestBody, Streamed, Upgrade};

use crate::memory::{Account, Hold, Stage};
use kube_model::status::{Result, Status};

/// Largest request body in bytes, as in Kubernetes.
const BODY_MAX: usize = 3 << 20;
/// The memory of an open request, besides its headers and its query.
const REQUEST_BYTES: usize = 8 << 10;
/// The memory of a header, a parameter or a term of a selector, besides its text.
const PART_BYTES: usize = 128;
/// The buffers for a request that is passed on to another server.
const RELAY_BYTES: usize = 256 << 10;
/// Heads and replies up to this size are never refused on their own. The limit on connections and streams covers them.
pub(super) const SMALL_BYTES: usize = 32 << 10;

/// The memory of an open request with these headers.
pub(super) fn head_bytes(parts: &Parts) -> usize {
    // An escape can be a comma.
    let terms = target_of(parts).bytes().filter(|byte| matches!(byte, b'&' | b',' | b'%')).count();
    unparsed_head_bytes(parts) + terms * PART_BYTES
}

/// The part of [`head_bytes`] that does not depend on what the query says. The texts are copied a few times.
pub(super) fn unparsed_head_bytes(parts: &Parts) -> usize {
    let headers: usize = parts.headers.iter().map(|(name, value)| name.as_str().len() + value.len()).sum();
    REQUEST_BYTES + parts.headers.len() * PART_BYTES + 3 * (target_of(parts).len() + headers)
}

fn target_of(parts: &Parts) -> &str {
    parts.uri.path_and_query().map_or("", |target| target.as_str())
}

/// The length that the client has announced for its body.
pub(super) fn announced(headers: &http::HeaderMap) -> usize {
    headers.get(CONTENT_LENGTH).and_then(|value| value.to_str().ok()?.parse().ok()).unwrap_or(0)
}

/// Reads a body. It stays charged for as long as it is in use.
pub(super) async fn read_body(
    mut body: RequestBody,
    announced: usize,
    account: &Arc<Account>,
) -> Result<Bytes> {
    let mut hold = account.empty();
    let mut bytes = Ok(Vec::new());
    let mut len = 0;
    while let Some(piece) =
        body.next().await.map_err(|_| Status::bad_request("the request body ended unexpectedly"))?
    {
        len += piece.len();
        if len > BODY_MAX {
            return Err(Status::too_large(BODY_MAX));
        }
        // The rest of a refused body is read and dropped. Otherwise the client would see a reset instead of the reason.
        let Ok(kept) = &mut bytes else { continue };
        if len > hold.bytes() {
            let capacity = if len <= announced { announced } else { 2 * len }.min(BODY_MAX);
            if let Err(status) = hold.grow_to(capacity, Stage::Begin) {
                bytes = Err(status);
                hold.set(0);
                continue;
            }
            kept.reserve_exact(capacity - kept.len());
        }
        kept.extend_from_slice(&piece);
    }
    Ok(Arc::new(hold).attach(bytes?.into()))
}

/// What is charged for a request from its authentication until its reply is sent.
pub(super) struct OpenRequest {
    hold: Hold,
    is_http2: bool,
    /// Whether the reply comes from another server, and is never here as a whole.
    is_relayed: bool,
}

impl OpenRequest {
    /// # Errors
    /// If the user has no room for another request.
    pub(super) fn new(account: &Arc<Account>, parts: &Parts) -> Result<OpenRequest> {
        let hold = account.hold(head_bytes(parts), Stage::Begin)?;
        Ok(OpenRequest { hold, is_http2: parts.version == Version::HTTP_2, is_relayed: false })
    }

    /// Charges for passing the request on.
    pub(super) fn relay(&mut self) -> Result<()> {
        self.is_relayed = true;
        self.hold.grow_to(self.hold.bytes() + RELAY_BYTES, Stage::Begin)
    }

    /// Keeps the charge until the answer is sent, and adds its size.
    ///
    /// # Errors
    /// If there is no room for the answer, and the request has had no effect.
    pub(super) fn keep_for(mut self, mut answer: Answer, may_have_effect: bool) -> Result<Answer> {
        let size = answer.response.size_hint().exact().and_then(|size| usize::try_from(size).ok());
        match size.filter(|_| !self.is_relayed && answer.upgrade.is_none()) {
            Some(..=SMALL_BYTES) => return Ok(answer),
            Some(size) => {
                let bytes = self.hold.bytes() + size;
                if may_have_effect {
                    self.hold.set(bytes);
                } else {
                    self.hold.grow_to(bytes, Stage::Finish)?;
                }
                answer.in_time = true;
            }
            None => {}
        }
        let hold = Arc::new(self.hold);
        if let Some(Upgrade::Protocol(serve)) =
            answer.upgrade.take_if(|upgrade| matches!(upgrade, Upgrade::Protocol(_)))
        {
            answer.upgrade = Some(Upgrade::Protocol(Box::new(move |client, early| {
                Box::pin(async move {
                    serve(client, early).await;
                    drop(hold);
                })
            })));
            return Ok(answer);
        }
        let is_http2 = self.is_http2;
        let is_whole = size.is_some();
        let response =
            answer.response.map(|body| Box::pin(Charged { body, hold, is_whole, is_http2 }) as Streamed);
        Ok(Answer { response, ..answer })
    }
}

/// A body with the charge for its request.
struct Charged {
    body: Streamed,
    hold: Arc<Hold>,
    /// Whether the charge includes the body. Its pieces then keep the charge, since they can outlive the body.
    is_whole: bool,
    is_http2: bool,
}

impl Body for Charged {
    type Data = Bytes;
    type Error = io::Error;

    fn poll_frame(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<Option<io::Result<Frame<Bytes>>>> {
        let polled = self.body.as_mut().poll_frame(cx);
        if self.is_whole {
            polled.map_ok(|frame| frame.map_data(|data| Arc::clone(&self.hold).attach(data)))
        } else {
            polled
        }
    }

    fn is_end_stream(&self) -> bool {
        self.body.is_end_stream()
    }

    /// HTTP/1.1 sends the size. HTTP/2 would only charge it a second time, to the budget of its streams.
    fn size_hint(&self) -> SizeHint {
        if self.is_http2 { SizeHint::default() } else { self.body.size_hint() }
    }
}
