//! Connects a [`Client`] to a server.

use std::sync::Arc;

use anyhow::{Context, Result};
pub(crate) use load_client::{Body, Client, PREFIX};
use rustls_pki_types::ServerName;
use tokio::net::TcpStream;
use tokio_rustls::TlsConnector;

/// The address of a server, and the client's TLS settings.
#[derive(Clone)]
pub(crate) struct Target {
    /// `host:port`.
    pub(crate) address: String,
    pub(crate) tls: Option<Arc<rustls::ClientConfig>>,
}

impl Target {
    /// A server without TLS.
    pub(crate) fn plain(address: &str) -> Target {
        Target { address: address.into(), tls: None }
    }

    pub(crate) async fn connect(&self) -> Result<Client> {
        self.connect_with_window(load_client::WINDOW).await
    }

    /// The server may send `window` bytes of each stream ahead of its reader.
    pub(crate) async fn connect_with_window(&self, window: u32) -> Result<Client> {
        const NAME: &str = "localhost";
        let address = &self.address;
        let socket = TcpStream::connect(address).await.with_context(|| format!("connecting to {address}"))?;
        socket.set_nodelay(true)?;
        let Some(tls) = &self.tls else { return Ok(Client::new(socket, NAME, false, window)) };
        let secure = TlsConnector::from(Arc::clone(tls)).connect(ServerName::try_from(NAME)?, socket).await?;
        Ok(Client::new(secure, NAME, true, window))
    }
}
