//! Serves HTTP/2 requests that are not gRPC calls.

use std::{
    future::{Future, poll_fn},
    pin::pin,
    rc::Rc,
    task::Poll,
    time::Duration,
};

use bytes::Bytes;
use http::{Method, Request, StatusCode};
use http2::hpack::TIMEOUT;
use hyper::body::Body;
use tokio::time::timeout;

use crate::{
    app::{App, RequestBody, Streamed},
    budget::{Hold, Share},
    head,
    peer::Peer,
};

/// Memory of an open request besides its headers and its answer, in bytes.
const REQUEST_BYTES: usize = 2 << 10;

/// The memory of a request and its answer. It counts towards the budget; otherwise a client could open any number of
/// requests without reading the answers. A request is exempt if no other request is open on its connection:
/// it may be a health check, which must succeed even when other clients have used up the budget.
pub(crate) struct Memory {
    share: Rc<Share>,
    hold: Option<Hold>,
    is_only: bool,
    _open: Rc<()>,
}

impl Memory {
    /// Creates the memory account for a new request. The connection and each of its open requests have a clone of
    /// `open`.
    pub(crate) fn new(share: &Rc<Share>, open: &Rc<()>) -> Memory {
        let is_only = Rc::strong_count(open) == 1;
        Memory { share: Rc::clone(share), hold: None, is_only, _open: Rc::clone(open) }
    }

    /// Reserves memory for the request itself. `open` counts the open requests of the connection, including this
    /// one. Returns `false` when the connection may not reserve more.
    fn begin(&mut self, bytes: usize, open: usize) -> bool {
        if !self.is_only {
            self.hold = self.share.hold_request(bytes, open);
        }
        self.is_only || self.hold.is_some()
    }

    /// Returns `false` when the budget is exhausted.
    fn resize(&mut self, bytes: usize) -> bool {
        self.is_only || self.share.hold_in(&mut self.hold, bytes)
    }
}

/// Answers a request. If the answer must be read in time, `timeout` is the timeout for each piece.
pub(crate) async fn serve<A: App>(
    app: Rc<A>,
    peer: Rc<Peer>,
    request: http2::Request<A::Note>,
    time_limit: Duration,
    mut memory: Memory,
) {
    let http2::Request { head, timeout, body, mut reply } = request;
    let is_head = head.parts.method == Method::HEAD;
    let asked_bytes = REQUEST_BYTES + head::memory(&head.parts);
    if !memory.begin(asked_bytes, peer.open_requests()) {
        return refuse(&mut reply);
    }
    // Only short heads are shared, so a clone is cheap.
    let mut parts = Rc::try_unwrap(head).map_or_else(|head| head.parts.clone(), |head| head.parts);
    if let Some(timeout) = timeout {
        parts.headers.insert(TIMEOUT, timeout);
    }
    let asked = Request::from_parts(parts, RequestBody::http2(body));
    let answer = {
        let mut answer = pin!(app.answer(peer, asked));
        let either = poll_fn(|cx| match answer.as_mut().poll(cx) {
            Poll::Ready(answer) => Poll::Ready(Some(answer)),
            Poll::Pending => reply.poll_reset(cx).map(|()| None),
        });
        match either.await {
            Some(answer) => answer,
            // The client has disconnected.
            None => return,
        }
    };
    let answer_bytes = answer.response.body().size_hint().exact().unwrap_or(0);
    if !memory.resize(asked_bytes + answer_bytes as usize) {
        return refuse(&mut reply);
    }
    let time_limit = answer.in_time.then_some(time_limit);
    let (answer, mut body) = answer.response.into_parts();
    let empty = is_head || body.is_end_stream();
    let begun = reply.fields(empty, |encoder, out| {
        encoder.status(answer.status.as_u16(), out);
        for (name, value) in &answer.headers {
            encoder.field(name.as_str().as_bytes(), value.as_bytes(), out);
        }
    });
    // An error means that the client is gone.
    if begun.is_ok() && !empty {
        send_body(&mut reply, &mut body, time_limit).await;
    }
}

/// Answers that the budget is exhausted.
fn refuse(reply: &mut http2::Reply) {
    // An error means that the client is gone.
    let _ = reply.fields(true, |encoder, out| {
        encoder.status(StatusCode::SERVICE_UNAVAILABLE.as_u16(), out);
    });
}

/// Sends a body as fast as the client accepts it, with an optional timeout for each piece.
async fn send_body(reply: &mut http2::Reply, body: &mut Streamed, time_limit: Option<Duration>) {
    loop {
        let next = poll_fn(|cx| match body.as_mut().poll_frame(cx) {
            Poll::Pending => reply.poll_reset(cx).map(|()| None),
            ready => ready.map(Some),
        });
        match next.await {
            Some(Some(Ok(frame))) => {
                let data = frame.into_data().unwrap_or_default();
                let sending = send_http2(reply, data);
                if !timeout(time_limit.unwrap_or(Duration::MAX), sending).await.is_ok_and(|sent| sent.is_ok())
                {
                    return reply.reset(http2::Code::CANCEL);
                }
            }
            Some(Some(Err(_))) => return reply.reset(http2::Code::INTERNAL_ERROR),
            Some(None) => {
                // An error means that the client is gone.
                let _ = reply.data(Bytes::new(), true);
                return;
            }
            None => return,
        }
    }
}

/// Sends data as fast as the client accepts it.
async fn send_http2(reply: &mut http2::Reply, mut data: Bytes) -> Result<(), http2::Gone> {
    while !data.is_empty() {
        let len = poll_fn(|cx| reply.poll_capacity(cx, data.len())).await?;
        reply.data(data.split_to(len), false)?;
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::budget::Budget;

    #[test]
    fn only_a_single_request_may_exceed_the_budget() {
        let share = Share::new(Budget::new(10));
        let open = Rc::new(());
        let mut first = Memory::new(&share, &open);
        assert!(first.begin(100, 1) && first.resize(200));
        let mut second = Memory::new(&share, &open);
        assert!(!second.begin(6, 2), "two such requests do not fit into the free memory");
        assert!(second.begin(5, 2) && second.resize(10) && !second.resize(11));
        drop((first, second));
        assert!(Memory::new(&share, &open).begin(100, 1));
    }
}
