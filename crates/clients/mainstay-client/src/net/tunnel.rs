//! Tunnels through an HTTP proxy (RFC 9110, 9.3.6), for programs that ask for them.

use std::{io, sync::OnceLock};

use tokio::io::{AsyncRead, AsyncReadExt, AsyncWrite, AsyncWriteExt};

use super::Endpoint;

/// Maximum size of the proxy's response.
const RESPONSE_BYTES_MAX: usize = 16 << 10;

/// An HTTP proxy.
#[derive(Clone, PartialEq, Eq)]
pub struct Proxy {
    /// A name or an address, without brackets.
    pub host: String,
    /// Its port.
    pub port: u16,
    /// The value of `Proxy-Authorization`.
    pub login: Option<String>,
}

type Choice = Box<dyn Fn(&str, u16) -> Option<Proxy> + Send + Sync>;

static CHOICE: OnceLock<Choice> = OnceLock::new();

/// Makes all clients of this process ask `choose` for the proxy of a host and port. Only the first call counts.
pub fn use_proxies(choose: impl Fn(&str, u16) -> Option<Proxy> + Send + Sync + 'static) {
    CHOICE.get_or_init(|| Box::new(choose));
}

pub(super) fn proxy_for(endpoint: &Endpoint) -> Option<Proxy> {
    CHOICE.get()?(endpoint.host(), endpoint.port())
}

/// Asks the proxy at the other end of `socket` for a tunnel to `authority`.
pub(super) async fn open(
    socket: &mut (impl AsyncRead + AsyncWrite + Unpin),
    authority: &str,
    login: Option<&str>,
) -> io::Result<()> {
    let login = login.map(|login| format!("Proxy-Authorization: {login}\r\n")).unwrap_or_default();
    socket
        .write_all(format!("CONNECT {authority} HTTP/1.1\r\nHost: {authority}\r\n{login}\r\n").as_bytes())
        .await?;
    // One byte at a time, because the first bytes of the server may follow at once.
    let mut response = Vec::new();
    while !response.ends_with(b"\n\r\n") && !response.ends_with(b"\n\n") {
        if response.len() == RESPONSE_BYTES_MAX {
            return Err(io::Error::other("its response is too long"));
        }
        response.push(socket.read_u8().await?);
    }
    let response = String::from_utf8_lossy(&response);
    let status = response.lines().next().unwrap_or_default();
    if status.starts_with("HTTP/1.") && status.split(' ').nth(1) == Some("200") {
        return Ok(());
    }
    Err(io::Error::other(format!("it answers {status:?}")))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_success_opens_the_tunnel_and_nothing_after_it_is_read() {
        let runtime = tokio::runtime::Builder::new_current_thread().build().unwrap();
        let endless = "HTTP/1.1 200 OK\r\n".repeat(RESPONSE_BYTES_MAX);
        for (response, left) in [
            ("HTTP/1.1 200 OK\r\nVia: x\r\n\r\nsettings", Some("settings")),
            ("HTTP/1.0 200\n\n", Some("")),
            ("HTTP/1.1 407 Proxy Authentication Required\r\n\r\n", None),
            ("HTTP/1.1 200 OK\r\n", None),
            (endless.as_str(), None),
        ] {
            let mut socket = tokio::io::join(response.as_bytes(), Vec::new());
            let opened = runtime.block_on(open(&mut socket, "db:2379", Some("Basic YTpi")));
            let (unread, sent) = socket.into_inner();
            assert_eq!(opened.ok().map(|()| unread), left.map(str::as_bytes));
            assert_eq!(
                sent,
                b"CONNECT db:2379 HTTP/1.1\r\nHost: db:2379\r\nProxy-Authorization: Basic YTpi\r\n\r\n"
            );
        }
    }
}
