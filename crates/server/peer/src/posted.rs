//! What the handlers of requests from other members share.

use std::{io, pin::Pin};

use bytes::Bytes;
use http::{Method, request::Parts};

use crate::refusal::Refusal;

/// The body of a request, as the listener provides it.
pub type Posted = Pin<Box<dyn hyper::body::Body<Data = Bytes, Error = io::Error>>>;

pub(crate) fn allow_only(request: &Parts, method: Method, name: &'static str) -> Result<(), Refusal> {
    if request.method == method { Ok(()) } else { Err(Refusal::Method(name)) }
}
