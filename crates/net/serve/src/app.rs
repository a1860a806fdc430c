//! The interface between the server and the application that answers requests: [`App`], its arguments and
//! results.

use std::{
    cell::RefCell,
    future::{Future, poll_fn},
    io,
    pin::Pin,
    rc::Rc,
    task::{Context, Poll, ready},
};

use bytes::Bytes;
use http::{HeaderValue, Request, Response, StatusCode, header::CONTENT_TYPE};
use http_body_util::{BodyExt, Full};
use hyper::body::{Body, Frame, Incoming, SizeHint};

use crate::{
    direct::{DirectBody, Withheld},
    peer::Peer,
    thread::Thread,
    wire::Rewound,
};

/// Answers the requests of one network thread. Each thread has its own instance, which need not be `Send`.
pub trait App: 'static {
    /// The parsed head of an HTTP/2 request. It is cached, so that identical heads are parsed once.
    type Note: 'static;

    /// Serves a gRPC call. The future is dropped when the connection ends.
    async fn call(self: Rc<Self>, thread: Rc<Thread>, peer: Rc<Peer>, request: http2::Request<Self::Note>);

    /// Answers any other request. The future is dropped when the client disconnects.
    async fn answer(self: Rc<Self>, peer: Rc<Peer>, request: Request<RequestBody>) -> Answer;

    /// Runs alongside the connections, and is dropped when the thread exits.
    async fn run(self: Rc<Self>) {}
}

/// Serves a connection that was taken over, until it ends.
type Work = Pin<Box<dyn Future<Output = ()>>>;

/// A body that is produced while it is sent.
pub type Streamed = Pin<Box<dyn Body<Data = Bytes, Error = io::Error>>>;

/// The handler that takes over an HTTP/1.1 connection.
pub enum Upgrade {
    /// Another protocol, after the answer `101 Switching Protocols`. The second argument contains bytes that were
    /// already read from the connection.
    Protocol(Box<dyn FnOnce(Rewound, Bytes) -> Work>),
    /// The body of [`Answer::direct`], after the head.
    Direct(DirectBody),
}

/// The answer to a request.
pub struct Answer {
    /// Head and body.
    pub response: Response<Streamed>,
    /// Whether reading the answer is subject to the timeout [`crate::Limits::reader_timeout`], because the answer
    /// holds a shared resource.
    pub in_time: bool,
    /// Takes over the connection after the answer. Only used over HTTP/1.1.
    pub upgrade: Option<Upgrade>,
}

impl Answer {
    /// A long-lived answer whose small pieces are written by the thread that wakes its body. It must answer
    /// an HTTP/1.1 GET, and is the last answer on its connection.
    pub fn direct(response: Response<DirectBody>) -> Answer {
        let (head, body) = response.into_parts();
        let response = Response::from_parts(head, Box::pin(Withheld) as Streamed);
        Answer { response, in_time: false, upgrade: Some(Upgrade::Direct(body)) }
    }

    /// A page of plain text.
    pub fn text(text: impl Into<Bytes>) -> Answer {
        let mut response = Response::new(text.into());
        let plain = HeaderValue::from_static("text/plain; charset=utf-8");
        response.headers_mut().insert(CONTENT_TYPE, plain);
        response.into()
    }

    /// An error page like that of Go's server: the text and a newline.
    pub fn error(status: StatusCode, text: &str) -> Answer {
        let mut answer = Answer::text(format!("{text}\n"));
        *answer.response.status_mut() = status;
        let nosniff = HeaderValue::from_static("nosniff");
        answer.response.headers_mut().insert(http::header::X_CONTENT_TYPE_OPTIONS, nosniff);
        answer
    }
}

impl From<Response<Streamed>> for Answer {
    fn from(response: Response<Streamed>) -> Answer {
        Answer { response, in_time: false, upgrade: None }
    }
}

impl From<Response<Bytes>> for Answer {
    fn from(response: Response<Bytes>) -> Answer {
        response.map(whole).into()
    }
}

/// A body that is complete already.
pub fn whole(body: Bytes) -> Streamed {
    Box::pin(Full::new(body).map_err(|never| match never {}))
}

/// The client has disconnected or reset the request.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error("the client is gone")]
pub struct Gone;

impl From<Gone> for io::Error {
    fn from(gone: Gone) -> io::Error {
        io::Error::new(io::ErrorKind::ConnectionAborted, gone)
    }
}

/// The body of a request, which may still be arriving.
pub struct RequestBody(Source);

enum Source {
    /// Shared with the connection, which discards what the application does not read.
    Http1(Rc<RefCell<Incoming>>),
    Http2(http2::Body),
    Empty,
}

impl RequestBody {
    /// No body, for a request that a server makes to itself.
    pub fn empty() -> RequestBody {
        RequestBody(Source::Empty)
    }

    pub(crate) fn http1(body: Rc<RefCell<Incoming>>) -> RequestBody {
        RequestBody(Source::Http1(body))
    }

    pub(crate) fn http2(body: http2::Body) -> RequestBody {
        RequestBody(Source::Http2(body))
    }

    /// The next piece; `None` at the end.
    ///
    /// # Errors
    /// Fails if the client has disconnected or reset the request.
    pub async fn next(&mut self) -> Result<Option<Bytes>, Gone> {
        poll_fn(|cx| self.poll_next(cx)).await
    }

    fn poll_next(&mut self, cx: &mut Context<'_>) -> Poll<Result<Option<Bytes>, Gone>> {
        match &mut self.0 {
            Source::Empty => Poll::Ready(Ok(None)),
            Source::Http1(body) => loop {
                match ready!(Pin::new(&mut *body.borrow_mut()).poll_frame(cx)) {
                    // Trailers are ignored.
                    Some(Ok(frame)) => match frame.into_data() {
                        Ok(data) => return Poll::Ready(Ok(Some(data))),
                        Err(_) => continue,
                    },
                    Some(Err(_)) => return Poll::Ready(Err(Gone)),
                    None => return Poll::Ready(Ok(None)),
                }
            },
            Source::Http2(body) => Poll::Ready(match ready!(body.poll_data(cx)) {
                Some(Ok(data)) => {
                    body.release(data.len());
                    Ok(Some(data))
                }
                Some(Err(_)) => Err(Gone),
                None => Ok(None),
            }),
        }
    }
}

impl Body for RequestBody {
    type Data = Bytes;
    type Error = io::Error;

    fn poll_frame(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<Option<io::Result<Frame<Bytes>>>> {
        self.poll_next(cx)
            .map(|next| next.map(|data| data.map(Frame::data)).map_err(io::Error::from).transpose())
    }

    fn is_end_stream(&self) -> bool {
        matches!(&self.0, Source::Http1(body) if body.borrow().is_end_stream())
    }

    fn size_hint(&self) -> SizeHint {
        match &self.0 {
            Source::Http1(body) => body.borrow().size_hint(),
            Source::Http2(_) | Source::Empty => SizeHint::default(),
        }
    }
}
