//! Tries certificates at the client port of a member that does not report what it trusts.

use std::{io, sync::Arc, time::Duration};

use client::Endpoint;
use rcgen::KeyPair;
use rustls_pki_types::{PrivateKeyDer, ServerName};
use tokio::{
    io::{AsyncReadExt, AsyncWriteExt},
    net::TcpStream,
    time::timeout,
};
use tokio_rustls::{TlsConnector, rustls::ClientConfig};

use super::authority::{Authority, new_key};
use crate::fail::{Done, Failed};

/// The preface of HTTP/2 and empty settings. In TLS 1.3, only an answer shows that the server has accepted a certificate.
const GREETING: &[u8] = b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n\0\0\0\x04\0\0\0\0\0";

pub(super) struct Probe {
    pub(super) address: String,
    pub(super) timeout: Duration,
}

impl Probe {
    /// Like [`Probe::with`], for a new certificate of `authority`. With `serial`, it stands for one whose key is not here.
    pub(super) async fn signed_by(
        &self,
        authority: &Authority,
        serial: Option<&[u8]>,
    ) -> Done<Option<Vec<u8>>> {
        let key = new_key()?;
        self.with(authority.sign_probe(&key, serial)?.der(), &key).await
    }

    /// The member's certificate if it accepts this one, and `None` if it refuses it.
    ///
    /// # Errors
    /// If the member does neither.
    pub(super) async fn with(&self, certificate: &[u8], key: &KeyPair) -> Done<Option<Vec<u8>>> {
        let endpoint = Endpoint::parse(&self.address, true)?;
        let shown = timeout(self.timeout, connect(&endpoint, certificate, key)).await;
        shown
            .unwrap_or_else(|elapsed| Err(elapsed.into()))
            .map_err(|error| Failed::new(format!("{}: {error}", self.address)))
    }
}

async fn connect(endpoint: &Endpoint, certificate: &[u8], key: &KeyPair) -> io::Result<Option<Vec<u8>>> {
    if !endpoint.secure || endpoint.socket.is_some() {
        return Err(io::Error::other("this is not an address with https://"));
    }
    let provider = Arc::new(tls::provider());
    // The member's certificate is the question, and nothing secret is sent.
    let mut config = ClientConfig::builder_with_provider(Arc::clone(&provider))
        .with_safe_default_protocol_versions()
        .map_err(io::Error::other)?
        .dangerous()
        .with_custom_certificate_verifier(tls::trust_everybody(provider))
        .with_client_auth_cert(
            vec![certificate.to_vec().into()],
            PrivateKeyDer::Pkcs8(key.serialize_der().into()),
        )
        .map_err(io::Error::other)?;
    config.alpn_protocols = vec![b"h2".to_vec()];
    let name = ServerName::try_from(endpoint.host().to_owned()).map_err(io::Error::other)?;
    let socket = TcpStream::connect(&endpoint.authority).await?;
    // etcd refuses a revoked certificate by closing the connection, so every failure from here on is a refusal.
    let greeted = async {
        let mut stream = TlsConnector::from(Arc::new(config)).connect(name, socket).await.ok()?;
        stream.write_all(GREETING).await.ok()?;
        stream.flush().await.ok()?;
        stream.read_u8().await.ok()?;
        Some(stream.get_ref().1.peer_certificates()?.first()?.to_vec())
    };
    Ok(greeted.await)
}
