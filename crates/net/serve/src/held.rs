//! Keeps the clients of gRPC that connect while a server answers only pages, and hands them to the real server.
//!
//! To them it is as if their connections waited in the kernel's backlog, as they do at etcd. Nothing is read from them and
//! nothing is sent, so they keep to other servers. Closing them would send them into a growing backoff.

use std::{
    sync::{Arc, Mutex},
    time::Duration,
};

use http2::PREFACE;
use os::IgnorePoison;
use rustix::{
    io::Errno,
    net::{RecvFlags, recv},
};
use tokio::time::{sleep, timeout};

use crate::wire::HANDSHAKE;

/// No client of gRPC waits longer for an answer to its connection.
const HOLD_TIME: Duration = Duration::from_secs(120);
/// Unread bytes keep a socket readable, so the wait for further ones needs a timer.
const LOOK_INTERVAL: Duration = Duration::from_millis(20);
/// The longest TLS record, with its header.
const PEEKED_BYTES_MAX: usize = 5 + (16 << 10);

/// A socket that is not registered with any runtime.
#[derive(Debug)]
pub(crate) enum RawStream {
    Tcp(std::net::TcpStream),
    Unix(std::os::unix::net::UnixStream),
}

/// The connections of one listener that wait for the real server, with their remote addresses.
#[derive(Clone, Default)]
pub(crate) struct Held(Arc<Mutex<Vec<(RawStream, String)>>>);

/// Leaves a connection to the real server if its task is dropped, as it is when the server of pages stops.
struct Waiting {
    connection: Option<(RawStream, String)>,
    held: Held,
}

impl Drop for Waiting {
    fn drop(&mut self) {
        self.held.0.lock().ignore_poison().extend(self.connection.take());
    }
}

impl Held {
    /// Returns the connection if its client may want a page. Otherwise holds it, and closes it in the end.
    pub(crate) async fn unless_for_pages(
        self,
        socket: RawStream,
        remote: String,
    ) -> Option<(RawStream, String)> {
        let mut waiting = Waiting { connection: Some((socket, remote)), held: self };
        let (socket, _) = waiting.connection.as_ref()?;
        let is_for_pages = timeout(HOLD_TIME, until_for_pages(socket)).await.is_ok();
        waiting.connection.take().filter(|_| is_for_pages)
    }

    pub(crate) fn take(&self) -> Vec<(RawStream, String)> {
        std::mem::take(&mut *self.0.lock().ignore_poison())
    }
}

/// Never returns for a client of gRPC.
async fn until_for_pages(socket: &RawStream) {
    loop {
        match look(socket) {
            Some(true) => return std::future::pending().await,
            Some(false) => return,
            None => sleep(LOOK_INTERVAL).await,
        }
    }
}

/// Like [`is_grpc`]. A connection that has ended is passed on, so that it is closed in the usual way.
fn look(socket: &RawStream) -> Option<bool> {
    let mut first = [0; PEEKED_BYTES_MAX];
    let peeked = match socket {
        RawStream::Tcp(stream) => recv(stream, &mut first, RecvFlags::PEEK),
        RawStream::Unix(stream) => recv(stream, &mut first, RecvFlags::PEEK),
    };
    match peeked {
        Err(Errno::AGAIN | Errno::INTR) => None,
        Ok((0, _)) | Err(_) => Some(false),
        Ok((read, _)) => is_grpc(&first[..read]),
    }
}

/// Whether the first bytes are from a client that speaks only HTTP/2; `None` if more are needed.
fn is_grpc(mut first: &[u8]) -> Option<bool> {
    if first.first() != Some(&HANDSHAKE) {
        return (first.len() >= PREFACE.len() || !PREFACE.starts_with(first))
            .then(|| first.starts_with(PREFACE));
    }
    let mut hello = rustls::server::Acceptor::default();
    while hello.read_tls(&mut first).is_ok_and(|read| read > 0) {
        match hello.accept() {
            Ok(None) => {}
            Ok(Some(hello)) => {
                return Some(
                    hello
                        .client_hello()
                        .alpn()
                        .is_some_and(|mut names| !names.any(|name| name == b"http/1.1")),
                );
            }
            Err(_) => return Some(false),
        }
    }
    None
}

#[cfg(test)]
mod tests {
    use std::{
        io::{Read, Write},
        net::TcpStream,
    };

    use super::*;
    use crate::{Config, Listen, Listener, Routes, Thread, Traffic};

    fn client_hello(protocols: &[&str]) -> Vec<u8> {
        let mut config = rustls::ClientConfig::builder_with_provider(crypto::tls_provider().into())
            .with_safe_default_protocol_versions()
            .unwrap()
            .with_root_certificates(rustls::RootCertStore::empty())
            .with_no_client_auth();
        config.alpn_protocols = protocols.iter().map(|name| name.as_bytes().to_vec()).collect();
        let mut client =
            rustls::ClientConnection::new(config.into(), "localhost".try_into().unwrap()).unwrap();
        let mut hello = Vec::new();
        client.write_tls(&mut hello).unwrap();
        hello
    }

    #[test]
    fn the_first_bytes_tell_grpc_from_pages() {
        for (first, expected) in [
            (PREFACE.to_vec(), true),
            (client_hello(&["h2"]), true),
            (client_hello(&["h2", "http/1.1"]), false),
            (client_hello(&[]), false),
            (b"PU".to_vec(), false),
        ] {
            assert_eq!(is_grpc(&first), Some(expected));
            assert!((1..first.len()).all(|len| is_grpc(&first[..len]).is_none()));
        }
    }

    #[test]
    fn a_client_of_grpc_is_handed_to_the_real_server() {
        let listeners = vec![Listener::parse("http://127.0.0.1:0", Traffic::All).unwrap()];
        let sockets = crate::open(&Listen { listeners, ..Listen::default() }).unwrap();
        let send = |address: &str, bytes: &[u8]| {
            let mut client = TcpStream::connect(address).unwrap();
            client.set_read_timeout(Some(Duration::from_secs(60))).unwrap();
            client.write_all(bytes).unwrap();
            client
        };
        let address = sockets.addresses()[0].to_string();
        let start =
            |sockets| crate::start(Config::default(), sockets, |_: &std::rc::Rc<Thread>| Routes::default());
        let pages = start(sockets.for_pages().unwrap()).unwrap();
        let mut grpc = send(&address, &[&PREFACE[..], &[0, 0, 0, 4, 0, 0, 0, 0, 0]].concat());
        // Connections are accepted in order, so the first one has left the backlog once this one is answered.
        let mut answer = [0; 4];
        send(&address, b"GET / HTTP/1.1\r\nhost: a\r\n\r\n").read_exact(&mut answer).unwrap();
        assert_eq!(&answer, b"HTTP");
        drop(pages);
        grpc.set_nonblocking(true).unwrap();
        assert_eq!(grpc.read(&mut answer).unwrap_err().kind(), std::io::ErrorKind::WouldBlock);
        grpc.set_nonblocking(false).unwrap();
        let _real = start(sockets).unwrap();
        grpc.read_exact(&mut answer).unwrap();
        assert_eq!(answer[3], 4, "the server's settings");
    }
}
