//! Opens the listeners and loads their certificates. A server does this before anything else, so that errors
//! in its configuration are reported first.

use std::{io, sync::Arc};

use tls::{TlsError, TlsSide};

use crate::{
    acceptor::Acceptor,
    config::{Listen, Listener, Traffic},
    listen::{self, Bound, Listening, Purpose},
};

/// Why a listener cannot be opened.
#[derive(Debug, thiserror::Error)]
pub enum OpenError {
    /// The address is in use, or does not belong to this machine.
    #[error("{0}")]
    Listen(String),
    /// A listener for clients uses TLS but has no certificate.
    #[error("TLS key/cert (--cert-file, --key-file) must be provided for client url {0} with HTTPS scheme")]
    NoClientTls(String),
    /// A listener for members uses TLS but has no certificate.
    #[error(
        "TLS key/cert (--peer-cert-file, --peer-key-file) must be provided for peer url {0} with HTTPS scheme"
    )]
    NoPeerTls(String),
    /// A listener for metrics uses TLS but has no certificate.
    #[error("client TLS key/cert (--cert-file, --key-file) must be provided for metrics secure url")]
    NoMetricsTls,
    /// The certificates are invalid.
    #[error("--{}: {error}", error.setting().flag(*.side))]
    Tls {
        /// Which flags set them.
        side: TlsSide,
        /// The reason.
        error: TlsError,
    },
}

/// Open listeners. Connections wait until [`crate::start`] serves them.
#[derive(Default)]
pub struct Sockets {
    pub(crate) listening: Vec<Listening>,
    pub(crate) purposes: Vec<Purpose>,
    pub(crate) addresses: Vec<Bound>,
}

impl Sockets {
    /// The actual addresses of the listeners, in the order of the configuration.
    pub fn addresses(&self) -> &[Bound] {
        &self.addresses
    }

    /// The acceptor of the first secure listener. All listeners of a side share it.
    pub fn acceptor(&self) -> Option<Arc<Acceptor>> {
        self.purposes.iter().find_map(|purpose| purpose.tls.clone())
    }

    /// A second handle of the same listeners, for a server that answers until the real one starts.
    ///
    /// # Errors
    /// Fails if no file descriptor is left.
    pub fn try_clone(&self) -> io::Result<Sockets> {
        Ok(Sockets {
            listening: self.listening.iter().map(Listening::try_clone).collect::<io::Result<_>>()?,
            purposes: self.purposes.clone(),
            addresses: self.addresses.clone(),
        })
    }

    /// Like [`Sockets::try_clone`], for a server that speaks only HTTP/1.1. Clients of gRPC get no answer until
    /// that server has stopped, and one starts with these sockets.
    ///
    /// # Errors
    /// Fails if no file descriptor is left.
    pub fn for_pages(&self) -> io::Result<Sockets> {
        let mut sockets = self.try_clone()?;
        sockets.purposes.iter_mut().for_each(|purpose| purpose.pages_only = true);
        Ok(sockets)
    }
}

/// Opens listeners. Listeners with the same address and purpose share a socket, even if only one of them uses
/// TLS.
///
/// # Errors
/// Fails if a listener or a certificate cannot be used. No listener is left open then.
pub fn open(listen: &Listen) -> Result<Sockets, OpenError> {
    reserve(listen)?.open()
}

impl Listen {
    /// Loads the certificates as [`open`] does, without opening a port.
    ///
    /// # Errors
    /// As for [`open`].
    pub fn check_certificates(&self) -> Result<(), OpenError> {
        for of in [TlsSide::Client, TlsSide::Peer] {
            let secure = self.listeners.iter().find(|listener| listener.secure && side(listener) == of);
            if let (None, Some(listener)) = (acceptor(self, of)?, secure) {
                return Err(without_tls(listener));
            }
        }
        Ok(())
    }
}

/// Addresses at which connections are still refused, so that clients back off or try another server.
pub struct Reserved(Sockets);

impl Reserved {
    /// Like [`Sockets::addresses`].
    pub fn addresses(&self) -> &[Bound] {
        self.0.addresses()
    }

    /// # Errors
    /// Fails if another server has started listening on one of the reserved addresses.
    pub fn open(self) -> Result<Sockets, OpenError> {
        self.0.listening.iter().try_for_each(listen::begin).map_err(OpenError::Listen)?;
        Ok(self.0)
    }
}

/// The first half of [`open`], for a server that is slow to start.
///
/// # Errors
/// As for [`open`].
pub fn reserve(listen: &Listen) -> Result<Reserved, OpenError> {
    let client_tls = acceptor(listen, TlsSide::Client)?;
    let peer_tls = acceptor(listen, TlsSide::Peer)?;
    let mut sockets = Sockets::default();
    // The first listener of each socket.
    let mut opened: Vec<usize> = Vec::new();
    for (index, listener) in listen.listeners.iter().enumerate() {
        let tls = if side(listener) == TlsSide::Peer { &peer_tls } else { &client_tls };
        let tls = match (tls, listener.secure) {
            (_, false) => None,
            (Some(tls), true) => Some(Arc::clone(tls)),
            (None, true) => return Err(without_tls(listener)),
        };
        let is_same_address =
            |other: &Listener| (&other.address, other.traffic) == (&listener.address, listener.traffic);
        if let Some(socket) = opened.iter().position(|first| is_same_address(&listen.listeners[*first])) {
            let purpose = &mut sockets.purposes[socket];
            purpose.mixed |= purpose.tls.is_some() != listener.secure;
            purpose.tls = purpose.tls.take().or(tls);
            sockets.addresses.push(sockets.addresses[opened[socket]].clone());
            continue;
        }
        let (socket, bound) = listen::open(listener, listen.reuse_port).map_err(OpenError::Listen)?;
        opened.push(index);
        sockets.listening.push(socket);
        sockets.addresses.push(bound);
        sockets.purposes.push(Purpose {
            traffic: listener.traffic,
            tls,
            mixed: false,
            pages_only: false,
            held: Default::default(),
        });
    }
    Ok(Reserved(sockets))
}

/// The TLS acceptor for the secure listeners of one side; `None` if there are none, or if there is no
/// certificate.
fn acceptor(listen: &Listen, of: TlsSide) -> Result<Option<Arc<Acceptor>>, OpenError> {
    let tls = if of == TlsSide::Peer { &listen.peer_tls } else { &listen.client_tls };
    let is_needed = listen.listeners.iter().any(|listener| listener.secure && side(listener) == of);
    let Some(tls) = tls.as_ref().filter(|_| is_needed) else {
        return Ok(None);
    };
    let acceptor = Acceptor::new(tls, of, listen).map_err(|error| OpenError::Tls { side: of, error })?;
    Ok(Some(Arc::new(acceptor)))
}

fn side(listener: &Listener) -> TlsSide {
    if listener.traffic == Traffic::Peer { TlsSide::Peer } else { TlsSide::Client }
}

fn without_tls(listener: &Listener) -> OpenError {
    match listener.traffic {
        Traffic::Metrics => OpenError::NoMetricsTls,
        Traffic::Peer => OpenError::NoPeerTls(listener.to_string()),
        Traffic::All | Traffic::Grpc | Traffic::Http => OpenError::NoClientTls(listener.to_string()),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::config::Address;

    #[test]
    fn a_reserved_port_refuses_connections() {
        let listeners = vec![Listener::parse("http://127.0.0.1:0", Traffic::All).unwrap()];
        let reserved = reserve(&Listen { listeners, ..Listen::default() }).unwrap();
        let address = reserved.addresses()[0].to_string();
        assert!(std::net::TcpStream::connect(&address).is_err());
        let _sockets = reserved.open().unwrap();
        assert!(std::net::TcpStream::connect(&address).is_ok());
    }

    #[test]
    fn listeners_with_the_same_address_share_a_socket() {
        let tcp = |traffic| Listener { address: Address::Tcp("127.0.0.1:0".into()), secure: false, traffic };
        let listeners = vec![tcp(Traffic::All), tcp(Traffic::All), tcp(Traffic::Metrics)];
        let sockets = open(&Listen { listeners, ..Listen::default() }).expect("free ports");
        assert_eq!((sockets.listening.len(), sockets.addresses().len()), (2, 3));
        assert_eq!(sockets.addresses()[0].to_string(), sockets.addresses()[1].to_string());
        assert!(sockets.purposes.iter().all(|purpose| !purpose.mixed));
    }
}
