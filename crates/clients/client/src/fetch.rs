//! Requests HTTP pages of servers.

use std::io::ErrorKind;

use mainstay_client::raw::{self, Unconnected};
use tokio::{
    io::{AsyncReadExt, AsyncWriteExt},
    time::timeout,
};
use tonic::Status;

use crate::{Endpoint, Error, Settings};

/// Maximum size of a page.
const PAGE_BYTES_MAX: u64 = 64 << 20;

/// Requests a page over HTTP/1.1, with [`Settings::token`] if it is set.
///
/// # Errors
/// Fails if there is no complete response in time, or if it is an error.
pub async fn fetch(endpoint: &Endpoint, settings: &Settings, path: &str) -> Result<String, Error> {
    exchange(endpoint, settings, "GET", path).await
}

/// Like [`fetch`], with an empty POST. An error has the text of the response.
///
/// # Errors
/// As [`fetch`].
pub async fn post(endpoint: &Endpoint, settings: &Settings, path: &str) -> Result<String, Error> {
    exchange(endpoint, settings, "POST", path).await
}

/// Opens a connection with the TLS of `settings`. `protocol` is its ALPN name.
///
/// # Errors
/// Fails if the certificates are invalid, or the server cannot be reached in time.
pub async fn connect(
    endpoint: &Endpoint,
    settings: &Settings,
    protocol: &[u8],
) -> Result<Box<dyn raw::Io>, Error> {
    let connected =
        raw::connect(&endpoint.to_raw(), &settings.tls.to_raw(), protocol, settings.dial_timeout).await;
    connected.map_err(|error| match error {
        Unconnected::Tls(text) => Error::Tls(text),
        Unconnected::Gone(reason) => Status::unavailable(reason).into(),
    })
}

async fn exchange(
    endpoint: &Endpoint,
    settings: &Settings,
    method: &str,
    path: &str,
) -> Result<String, Error> {
    let broken = |error| Error::from(Status::unavailable(raw::broken_by(&error, endpoint.secure)));
    let authorization = match &settings.token {
        Some(token) if token.contains(|character: char| character.is_ascii_control()) => {
            return Err(Error::Tls("the token cannot be sent in a header".to_owned()));
        }
        Some(token) => format!("Authorization: {token}\r\n"),
        None => String::new(),
    };
    let mut stream = connect(endpoint, settings, b"http/1.1").await?;
    // In HTTP/1.0 the body ends with the connection, so no parser for it is necessary.
    let request = format!("{method} {path} HTTP/1.0\r\nHost: {}\r\n{authorization}\r\n", host(endpoint));
    let mut answer = Vec::new();
    let exchange = async {
        stream.write_all(request.as_bytes()).await?;
        stream.take(PAGE_BYTES_MAX).read_to_end(&mut answer).await
    };
    // Some servers close TLS connections without an alert. The received data is still used.
    let read = match settings.request_timeout {
        Some(limit) => timeout(limit, exchange).await.unwrap_or_else(|_| Err(ErrorKind::TimedOut.into())),
        None => exchange.await,
    };
    let read = match read {
        // More of the page may follow.
        Err(error) if error.kind() == ErrorKind::TimedOut => return Err(broken(error)),
        read => read,
    };
    let answer = String::from_utf8_lossy(&answer);
    match answer.split_once("\r\n\r\n") {
        Some((head, body)) if head.starts_with("HTTP/1.") && head.contains(" 200 ") => Ok(body.to_owned()),
        Some((_, body)) if method == "POST" && !body.trim().is_empty() => {
            Err(Status::unavailable(body.trim()).into())
        }
        Some((head, _)) => Err(Status::unavailable(head.lines().next().unwrap_or_default()).into()),
        None => Err(broken(read.err().unwrap_or_else(|| ErrorKind::UnexpectedEof.into()))),
    }
}

/// Members refuse hosts that are not theirs, and the name of a socket in some directory is none.
fn host(endpoint: &Endpoint) -> &str {
    match &endpoint.socket {
        Some(path) if path.as_os_str() != endpoint.authority.as_str() => "localhost",
        _ => &endpoint.authority,
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use tokio::net::TcpListener;

    use super::*;

    #[test]
    fn a_page_that_does_not_end_is_an_error() {
        let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build().unwrap();
        runtime.block_on(async {
            let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
            let endpoint = Endpoint::parse(&listener.local_addr().unwrap().to_string(), false).unwrap();
            let settings =
                Settings { request_timeout: Some(Duration::from_millis(100)), ..Settings::default() };
            let serve = async {
                let (mut socket, _) = listener.accept().await.unwrap();
                socket.write_all(b"HTTP/1.0 200 OK\r\n\r\nhalf of it").await.unwrap();
                socket
            };
            let (page, _socket) = tokio::join!(fetch(&endpoint, &settings, "/metrics"), serve);
            assert!(page.is_err(), "{page:?}");
        });
    }
}
