//! The connections of the floor: mutual TLS, with a buffer for each direction.

use std::{
    path::Path,
    pin::{Pin, pin},
    sync::Arc,
    task::{Context, Poll},
};

use anyhow::{Result, ensure};
use bytes::{Buf, BytesMut};
use rustls::{ClientConfig, RootCertStore, ServerConfig, server::WebPkiClientVerifier};
use rustls_pki_types::{CertificateDer, PrivateKeyDer, ServerName, pem::PemObject};
use tokio::{
    io::{AsyncReadExt, AsyncWrite},
    net::TcpStream,
};
use tokio_rustls::{TlsAcceptor, TlsConnector, TlsStream};

/// Buffer size for one read: one TLS record.
const READ_BYTES: usize = 16 << 10;

pub(super) type Stream = TlsStream<TcpStream>;

pub(super) struct Tls(TlsAcceptor, TlsConnector);

impl Tls {
    /// Reads the files of [`crate::authority::Authority`].
    pub(super) fn read(dir: &Path) -> Result<Tls> {
        let mut roots = RootCertStore::empty();
        roots.add(CertificateDer::from_pem_file(dir.join("ca.pem"))?)?;
        let chain = vec![CertificateDer::from_pem_file(dir.join("cert.pem"))?];
        let key = PrivateKeyDer::from_pem_file(dir.join("key.pem"))?;
        let provider = Arc::new(crypto::tls_provider());
        let verifier =
            WebPkiClientVerifier::builder_with_provider(Arc::new(roots.clone()), provider.clone()).build()?;
        let mut server = ServerConfig::builder_with_provider(provider.clone())
            .with_safe_default_protocol_versions()?
            .with_client_cert_verifier(verifier)
            .with_single_cert(chain.clone(), key.clone_key())?;
        server.alpn_protocols = vec![b"h2".to_vec()];
        let client = ClientConfig::builder_with_provider(provider)
            .with_safe_default_protocol_versions()?
            .with_root_certificates(roots)
            .with_client_auth_cert(chain, key)?;
        Ok(Tls(Arc::new(server).into(), Arc::new(client).into()))
    }

    pub(super) async fn accept(&self, socket: TcpStream) -> Result<Stream> {
        socket.set_nodelay(true)?;
        Ok(self.0.accept(socket).await?.into())
    }

    pub(super) async fn connect(&self, socket: TcpStream) -> Result<Stream> {
        socket.set_nodelay(true)?;
        Ok(self.1.connect(ServerName::try_from("localhost")?, socket).await?.into())
    }
}

pub(super) struct Wire {
    stream: Stream,
    pub(super) input: BytesMut,
    pub(super) output: BytesMut,
}

impl Wire {
    pub(super) fn new(stream: Stream) -> Wire {
        Wire { stream, input: BytesMut::new(), output: BytesMut::new() }
    }

    /// Adds all that has arrived to `input`.
    pub(super) fn read(&mut self, cx: &mut Context<'_>) -> Result<()> {
        loop {
            self.input.reserve(READ_BYTES);
            let Poll::Ready(read) = pin!(self.stream.read_buf(&mut self.input)).poll(cx) else {
                return Ok(());
            };
            ensure!(read? > 0, "the connection was closed");
        }
    }

    /// Sends as much of `output` as the socket takes.
    pub(super) fn write(&mut self, cx: &mut Context<'_>) -> Result<()> {
        while !self.output.is_empty()
            && let Poll::Ready(written) = Pin::new(&mut self.stream).poll_write(cx, &self.output)
        {
            self.output.advance(written?);
        }
        match Pin::new(&mut self.stream).poll_flush(cx) {
            Poll::Ready(flushed) => Ok(flushed?),
            Poll::Pending => Ok(()),
        }
    }
}
