//! The requests of a call, from gRPC or JSON.

use bytes::Bytes;
use serve::{
    budget::Hold,
    message::{Framed, ReadError},
};

use crate::documents::Documents;

/// The requests of one call.
pub(crate) enum Messages {
    /// From gRPC.
    Framed(Framed),
    /// From the JSON gateway.
    Json(Box<Documents>),
}

impl Messages {
    /// The first message, if it can be read without waiting. Otherwise [`Messages::next`] returns it.
    pub(crate) fn first(&mut self) -> Result<Option<Bytes>, ReadError> {
        match self {
            Messages::Framed(framed) => framed.first(),
            Messages::Json(_) => Ok(None),
        }
    }

    /// The next message; `None` after the last one.
    pub(crate) async fn next(&mut self) -> Result<Option<Bytes>, ReadError> {
        match self {
            Messages::Framed(framed) => framed.next().await,
            // Boxed, because its state would otherwise enlarge the state of every call.
            Messages::Json(documents) => Box::pin(documents.next()).await,
        }
    }

    /// Hands the memory reservation of the last message over to the caller.
    pub(crate) fn take_hold(&mut self) -> Option<Hold> {
        match self {
            Messages::Framed(framed) => framed.take_hold(),
            Messages::Json(documents) => documents.take_hold(),
        }
    }

    /// Reopens the client's flow-control window.
    pub(crate) fn release(&mut self) {
        match self {
            Messages::Framed(framed) => framed.release(),
            // The gateway reopens the window as soon as bytes arrive.
            Messages::Json(_) => {}
        }
    }
}
