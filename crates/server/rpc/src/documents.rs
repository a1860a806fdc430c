//! Converts JSON from clients into messages.

use std::{pin::pin, rc::Rc};

use bytes::{Buf, Bytes};
use proto::json::{Refused, Type, Values};
use tokio::sync::mpsc;

use crate::{
    errors::{Code, Reason, Status},
    thread::Thread,
};
use serve::{
    Gone, RequestBody,
    budget::{Hold, Share},
    message::ReadError,
    stall_timeout::StallTimeout,
};

/// Maximum ratio of a message's JSON length to its protobuf length: base64 turns three bytes into four characters, and
/// each character may be written as a six-byte escape sequence.
pub(crate) const JSON_FACTOR: usize = 8;
/// Between two messages, a client may be idle without a timeout if at most this many of its bytes are buffered. The
/// limit is not zero, because whitespace after a message is buffered too, and an open call needs more memory than this
/// anyway.
const RESTING_BYTES_MAX: usize = 1 << 10;

/// The body of a request.
pub(crate) enum Inbound {
    Http(RequestBody),
    /// The messages of a WebSocket, each with its memory reservation. This body does not end until the socket closes.
    Socket(mpsc::Receiver<(Bytes, Option<Hold>)>),
}

impl Inbound {
    /// The next piece; `None` at the end.
    async fn next(&mut self) -> Result<Option<Bytes>, Gone> {
        match self {
            Inbound::Http(body) => body.next().await,
            Inbound::Socket(pieces) => Ok(pieces.recv().await.map(|(piece, _hold)| piece)),
        }
    }
}

/// Parses the requests in a body.
pub(crate) struct Documents {
    /// `None` when no more will be read.
    body: Option<Inbound>,
    values: Values,
    kind: Type,
    /// The decoded request of a call that takes exactly one.
    only: Option<Bytes>,
    /// Longest message, in bytes.
    len_max: usize,
    share: Rc<Share>,
    /// Memory reserved for the received part of the body.
    body_hold: Option<Hold>,
    /// Memory reserved for the last message.
    hold: Option<Hold>,
    /// Timeout for the rest of a message, or of a body that must be complete.
    timeout: StallTimeout,
}

impl Documents {
    pub(crate) fn new(thread: &Thread, kind: Type, body: Inbound) -> Documents {
        Documents {
            body: Some(body),
            values: Values::default(),
            kind,
            only: None,
            len_max: thread.common.message_bytes_max(),
            share: Rc::clone(&thread.net.share),
            body_hold: None,
            hold: None,
            timeout: StallTimeout::new(thread.common.limits.sender_timeout),
        }
    }

    /// Reads the body of a call that takes one message. Anything after the first value is ignored, and an
    /// empty body stands for an empty message.
    ///
    /// # Errors
    /// Returns the error status if the request is invalid.
    pub(crate) async fn read_only(&mut self, thread: &Thread) -> Result<(), Status> {
        let read = async {
            let value = match self.whole_body().await {
                Ok(value) => value.map(|value| self.kind.read(&value)).transpose().map_err(invalid),
                Err(status) => Err(status),
            };
            if value.is_err() {
                self.drain().await;
            }
            value
        };
        let message = tokio::select! {
            message = read => message?.unwrap_or_default(),
            () = thread.net.draining() => return Err(Reason::Stopped.into()),
        };
        self.body = None;
        self.values = Values::default();
        self.body_hold = None;
        self.admit(&message)?;
        self.only = Some(message.into());
        Ok(())
    }

    async fn whole_body(&mut self) -> Result<Option<Bytes>, Status> {
        let mut value = None;
        loop {
            // The client of a WebSocket may be idle.
            let is_socket = matches!(self.body, Some(Inbound::Socket(_)));
            let piece = match self.next_piece(is_socket).await? {
                Ok(Some(piece)) => piece,
                Ok(None) if value.is_some() => return Ok(value),
                Ok(None) => return self.values.last_value().map_err(invalid),
                Err(Gone) => return Err(Reason::ContextCanceled.into()),
            };
            if value.is_none() {
                self.take(&piece)?;
                value = self.values.next_value().map_err(invalid)?;
                if value.is_some() {
                    self.values = Values::default();
                    if is_socket {
                        return Ok(value);
                    }
                }
            }
        }
    }

    /// The next piece of the body; `None` at the end. With `may_rest`, the timeout applies only while more than
    /// [`RESTING_BYTES_MAX`] bytes are buffered.
    async fn next_piece(&mut self, may_rest: bool) -> Result<Result<Option<Bytes>, Gone>, Status> {
        let Some(body) = &mut self.body else { return Ok(Ok(None)) };
        if may_rest && self.values.held() <= RESTING_BYTES_MAX {
            return Ok(body.next().await);
        }
        self.timeout.wait(pin!(body.next())).await.ok_or_else(Status::unfinished)
    }

    /// Reads and discards data for a while. A client that is still sending would otherwise not see the
    /// refusal.
    async fn drain(&mut self) {
        self.values = Values::default();
        self.body_hold = None;
        let Some(body) = self.body.as_mut().filter(|body| !matches!(body, Inbound::Socket(_))) else {
            return;
        };
        let mut left = self.len_max.saturating_mul(JSON_FACTOR);
        while let Some(Ok(Some(piece))) = self.timeout.wait(pin!(body.next())).await {
            match left.checked_sub(piece.len()) {
                Some(rest) => left = rest,
                None => return,
            }
        }
    }

    /// The next message; `None` at the end. Malformed JSON also ends the messages without an error, as in
    /// etcd.
    pub(crate) async fn next(&mut self) -> Result<Option<Bytes>, ReadError> {
        if let Some(only) = self.only.take() {
            return Ok(Some(only));
        }
        loop {
            if self.body.is_none() {
                return Ok(None);
            }
            let value = match self.values.next_value() {
                Ok(Some(value)) => {
                    self.timeout.renew();
                    Ok(Some(value))
                }
                Ok(None) => {
                    // The previous message is finished.
                    self.hold = None;
                    match self.next_piece(true).await.map_err(ReadError::Refused)? {
                        Ok(Some(piece)) => {
                            self.take(&piece).map_err(ReadError::Refused)?;
                            continue;
                        }
                        Ok(None) => {
                            let last = self.values.last_value();
                            self.body = None;
                            last
                        }
                        Err(Gone) => return Err(ReadError::Gone),
                    }
                }
                Err(refused) => Err(refused),
            };
            let message = value.and_then(|value| value.map(|value| self.kind.read(&value)).transpose());
            self.hold_body().map_err(ReadError::Refused)?;
            match message {
                Ok(Some(message)) => {
                    self.admit(&message).map_err(ReadError::Refused)?;
                    return Ok(Some(message.into()));
                }
                Ok(None) => self.body = None,
                Err(_) => {
                    self.values = Values::default();
                    self.body = None;
                }
            }
        }
    }

    /// Hands the memory reservation of the last message over to the caller.
    pub(crate) fn take_hold(&mut self) -> Option<Hold> {
        self.hold.take()
    }

    /// Adds a piece of the body.
    fn take(&mut self, piece: &Bytes) -> Result<(), Status> {
        let len_max = self.len_max.saturating_mul(JSON_FACTOR);
        let len = self.values.held() + piece.len();
        if len > len_max {
            return Err(Status::message_too_large(len, len_max));
        }
        self.timeout.came(piece.len());
        self.values.push(piece.chunk());
        self.hold_body()
    }

    /// Reserves memory for the body, which is held twice while it is being split into messages.
    fn hold_body(&mut self) -> Result<(), Status> {
        hold(&self.share, &mut self.body_hold, 2 * self.values.held())
    }

    /// Reserves memory for a message.
    fn admit(&mut self, message: &[u8]) -> Result<(), Status> {
        if message.len() > self.len_max {
            return Err(Status::message_too_large(message.len(), self.len_max));
        }
        hold(&self.share, &mut self.hold, message.len())
    }
}

fn hold(share: &Rc<Share>, hold: &mut Option<Hold>, bytes: usize) -> Result<(), Status> {
    if share.hold_in(hold, bytes) { Ok(()) } else { Err(Status::over_budget()) }
}

fn invalid(refused: Refused) -> Status {
    Status::new(Code::InvalidArgument, refused.to_string())
}
