//! Sends messages of `proto` through `mainstay-client`, which chooses the endpoints and retries calls.

use bytes::Bytes;
use mainstay_client::raw::{self, Kind, Refusal};
use prost::Message;

use crate::{Client, Error, Status, error::status};

impl Client {
    pub(crate) async fn call<Q, A>(&self, path: &'static str, request: Q, kind: Kind) -> Result<A, Error>
    where
        Q: Message,
        A: Message + Default,
    {
        decoded(self.raw.unary(path, kind, framed(&request)).await?)
    }
}

/// Encodes a message in its gRPC frame.
pub(crate) fn framed(message: &impl Message) -> Bytes {
    // This cannot fail, because the buffer is large enough.
    raw::frame(message.encoded_len(), |buffer| _ = message.encode(buffer))
}

pub(crate) fn decoded<A: Message + Default>(reply: Bytes) -> Result<A, Error> {
    A::decode(reply).map_err(|error| Status::internal(error.to_string()).into())
}

impl From<Refusal> for Error {
    fn from(refusal: Refusal) -> Error {
        match refusal {
            Refusal::Refused { code, message } => status(code, message).into(),
            Refusal::TimeUp(last) => Error::TimeUp(last),
        }
    }
}
