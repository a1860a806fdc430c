//! One gRPC call on a Unix socket. Calls are rare, so each has a connection of its own: a plugin that has
//! restarted needs no special case.

use std::{fmt::Display, path::Path, thread, time::Duration};

use http::{HeaderMap, HeaderValue, Request};
use prost::Message;
use tokio::net::UnixStream;
use zeroize::Zeroizing;

use crate::foreign;

/// Maximum size of a reply. The protocol allows 34 kB.
const REPLY_BYTES_MAX: usize = 64 << 10;
/// Size of the flag and the length before a gRPC message.
const PREFIX: usize = 5;
/// The gRPC status code for an unknown method.
const UNIMPLEMENTED: u32 = 12;
/// Status codes of transient errors: cancelled, deadline exceeded, resource exhausted, aborted, unavailable.
const TEMPORARY: [u32; 5] = [1, 4, 8, 10, 14];

/// Why a call failed. Each text completes the sentence "the plugin ...".
#[derive(Debug)]
pub(super) enum CallError {
    /// There was no answer, or the error was transient.
    Unreachable(String),
    /// The answer was an error.
    Refused(String),
}

/// Calls a method of the service, and waits at most `timeout` for its reply.
pub(super) fn call<R: Message + Default>(
    socket: &Path,
    method: &str,
    request: &impl Message,
    timeout: Duration,
) -> Result<R, CallError> {
    let length = u32::try_from(request.encoded_len()).unwrap_or(u32::MAX);
    let frame =
        Zeroizing::new([&[0][..], &length.to_be_bytes(), &Zeroizing::new(request.encode_to_vec())].concat());
    let run = || {
        let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build().map_err(broken)?;
        runtime.block_on(async {
            let late = |_| Err(CallError::Unreachable(format!("has not answered within {timeout:?}")));
            tokio::time::timeout(timeout, exchange(socket, method, frame)).await.unwrap_or_else(late)
        })
    };
    // Uses a separate thread, because the caller's thread may already run an async runtime.
    let reply = thread::scope(|scope| {
        let thread = thread::Builder::new().name("kms".into()).spawn_scoped(scope, run).map_err(broken)?;
        thread.join().unwrap_or_else(|_| Err(broken("the call has panicked")))
    })?;
    let message = match reply.split_first_chunk::<PREFIX>() {
        Some(([0, length @ ..], message)) if u32::from_be_bytes(*length) as usize == message.len() => {
            R::decode(message).ok()
        }
        _ => None,
    };
    message.ok_or_else(|| CallError::Refused(format!("has sent an invalid reply to {method}")))
}

fn broken(reason: impl Display) -> CallError {
    CallError::Unreachable(format!("cannot be reached: {reason}"))
}

async fn exchange(
    socket: &Path,
    method: &str,
    frame: Zeroizing<Vec<u8>>,
) -> Result<Zeroizing<Vec<u8>>, CallError> {
    let stream = UnixStream::connect(socket).await.map_err(broken)?;
    let (sender, connection) = h2::client::handshake(stream).await.map_err(broken)?;
    // The task stops with the runtime. The call itself reports connection errors.
    tokio::spawn(connection);
    let head = Request::post(format!("http://localhost/v2.KeyManagementService/{method}"))
        .header("content-type", "application/grpc")
        .header("te", "trailers");
    let mut sender = sender.ready().await.map_err(broken)?;
    let (response, mut request) =
        sender.send_request(head.body(()).map_err(broken)?, false).map_err(broken)?;
    request.send_data(bytes::Bytes::from_owner(frame), true).map_err(broken)?;
    let (head, mut body) = response.await.map_err(broken)?.into_parts();
    let mut reply = Zeroizing::new(Vec::new());
    while let Some(part) = body.data().await.transpose().map_err(broken)? {
        if reply.len() + part.len() > REPLY_BYTES_MAX {
            return Err(CallError::Refused(format!("has sent more than {REPLY_BYTES_MAX} bytes")));
        }
        body.flow_control().release_capacity(part.len()).map_err(broken)?;
        reply.extend_from_slice(&part);
    }
    // An error response without a body has its status in the headers instead of the trailers.
    status(method, &body.trailers().await.map_err(broken)?.unwrap_or(head.headers))?;
    Ok(reply)
}

fn status(method: &str, trailers: &HeaderMap) -> Result<(), CallError> {
    let value = |name| trailers.get(name).map_or(&b""[..], HeaderValue::as_bytes);
    let message = percent_encoding::percent_decode(value("grpc-message")).decode_utf8_lossy();
    Err(CallError::Refused(match String::from_utf8_lossy(value("grpc-status")).parse() {
        Ok(0) => return Ok(()),
        Ok(UNIMPLEMENTED) | Err(_) => "does not speak version 2 of the KMS protocol".to_owned(),
        Ok(code) if TEMPORARY.contains(&code) => {
            return Err(CallError::Unreachable(format!("cannot answer now: {}", foreign::text(&message))));
        }
        Ok(_) => format!("refuses {method}: {}", foreign::text(&message)),
    }))
}
