//! The client of a connection.

use std::{cell::Cell, rc::Rc};

use crate::{acceptor::Credential, config::Traffic};

/// The client of a connection.
#[derive(Debug)]
pub struct Peer {
    /// The common name in the client's certificate, which names a user. Only present if client certificates
    /// are required ([`crate::Tls::client_cert_auth`]).
    pub common_name: Option<String>,
    /// The names in the client's verified certificate; `None` without one.
    pub certificate: Option<tls::der::Names>,
    /// Whether that certificate is marked as a member certificate ([`crate::Listen::members`]).
    pub is_member: bool,
    /// The client's certificate if certificates are optional ([`crate::Tls::cert_optional`]). The handshake has not
    /// verified it, and the two fields above are `None`.
    pub credential: Option<Credential>,
    /// Whether the connection uses TLS.
    pub secure: bool,
    /// The purpose of the listener.
    pub traffic: Traffic,
    /// `host:port`, or `@` for a Unix socket.
    pub remote: Rc<str>,
    /// The local address of the connection: `host:port`, or empty for a Unix socket.
    pub local: String,
    pub(crate) must_reconnect: Cell<bool>,
    pub(crate) has_login: Rc<Cell<bool>>,
}

impl Peer {
    /// Records that a request of this connection was authenticated: see [`crate::Limits::anonymous_timeout`].
    pub fn note_login(&self) {
        self.has_login.set(true);
    }

    /// Asks an HTTP/2 client to use a new connection for further requests. Its open requests run to completion.
    pub fn ask_to_reconnect(&self) {
        self.must_reconnect.set(true);
    }

    /// The number of open requests of an HTTP/2 connection. Each request holds a reference to this `Peer`,
    /// and the connection holds one more.
    pub fn open_requests(self: &Rc<Self>) -> usize {
        Rc::strong_count(self) - 1
    }
}
