//! Opens connections to other servers, and exchanges JSON over them.

use std::{io, path::PathBuf, sync::Arc};

use bytes::Bytes;
use http::{header, request::Builder};
use http_body_util::{BodyExt, Limited};
use hyper::client::conn::http1;
use hyper_util::rt::TokioIo;
use rustls::{
    ClientConfig,
    client::{Resumption, danger::ServerCertVerifier},
    pki_types::{CertificateDer, ServerName, pem::PemObject},
};
use serde_json::Value;
use tls::{CertNames, Shown, Verifier};
use tokio::{
    io::{AsyncRead, AsyncWrite},
    net::TcpStream,
    task::JoinSet,
};
use tokio_rustls::TlsConnector;

/// Maximum size of a webhook's response, in bytes. A response can contain a whole object in base64, or a page
/// of converted objects.
const ANSWER_MAX: usize = 32 << 20;
/// Longest error text of a webhook that is reported, in characters.
const REFUSAL_MAX: usize = 1 << 10;

/// A connection, with or without TLS.
pub trait Stream: AsyncRead + AsyncWrite + Send + Unpin {}

impl<T: AsyncRead + AsyncWrite + Send + Unpin> Stream for T {}

/// Which server certificates are accepted.
#[derive(Clone, Copy, Debug)]
pub enum Trust<'a> {
    /// Certificates issued by these CAs, or by the system's CAs if the PEM text is empty.
    Pem(&'a [u8]),
    /// Any certificate.
    Everybody,
}

impl Trust<'_> {
    /// `identity` names the files with our client certificate and its key. They are reread for each connection.
    ///
    /// # Errors
    /// When the authorities or the files are invalid.
    pub fn config(self, identity: Option<&(PathBuf, PathBuf)>) -> Result<Arc<ClientConfig>, String> {
        let builder = self.builder()?;
        let Some((certificate, key)) = identity else { return Ok(Arc::new(builder.with_no_client_auth())) };
        let shown = Shown::open(certificate, key).map_err(|error| error.to_string())?;
        let mut config = builder.with_client_cert_resolver(Arc::new(shown));
        // A resumed session would keep a certificate that has been replaced.
        config.resumption = Resumption::disabled();
        Ok(Arc::new(config))
    }

    pub(super) fn builder(
        self,
    ) -> Result<rustls::ConfigBuilder<ClientConfig, rustls::client::WantsClientCert>, String> {
        let builder = ClientConfig::builder_with_provider(Arc::new(tls::provider()));
        let builder = builder.with_safe_default_protocol_versions().map_err(|error| error.to_string())?;
        Ok(builder.dangerous().with_custom_certificate_verifier(self.verifier()?))
    }

    fn verifier(self) -> Result<Arc<dyn ServerCertVerifier>, String> {
        let authorities = match self {
            Trust::Everybody => return Ok(tls::trust_everybody(Arc::new(tls::provider()))),
            Trust::Pem([]) => return Ok(Arc::new(Verifier::of_the_machine(CertNames::default()))),
            Trust::Pem(authorities) => authorities,
        };
        let wrong = "unable to load root certificates: unable to parse bytes as PEM block";
        let certificates: Vec<_> =
            CertificateDer::pem_slice_iter(authorities).filter_map(Result::ok).collect();
        if certificates.is_empty() {
            return Err(wrong.to_owned());
        }
        Ok(Arc::new(
            Verifier::new(certificates, &[], CertNames::default())
                .map_err(|error| format!("{wrong}: {error}"))?,
        ))
    }
}

/// Connects to a server. `tls` includes the name that the server's certificate must have.
///
/// # Errors
/// Says why the connection failed. Errors that clients recognize use the same text as Kubernetes.
pub async fn connect(
    host: &str,
    port: u16,
    tls: Option<(Arc<ClientConfig>, &str)>,
) -> Result<Box<dyn Stream>, String> {
    let stream =
        TcpStream::connect((host, port)).await.and_then(|stream| stream.set_nodelay(true).map(|()| stream));
    let stream = stream.map_err(|error| match error.kind() {
        io::ErrorKind::ConnectionRefused => format!("dial tcp {host}:{port}: connect: connection refused"),
        _ => format!("dial tcp {host}:{port}: {error}"),
    })?;
    let Some((config, name)) = tls else { return Ok(Box::new(stream)) };
    let name = ServerName::try_from(name.to_owned()).map_err(|error| error.to_string())?;
    let stream = TlsConnector::from(config).connect(name, stream).await;
    Ok(Box::new(stream.map_err(|error| format!("tls: {}", tls::explain(&error)))?))
}

/// Sends one request, and returns the body of a successful response.
pub(super) async fn exchange(
    stream: Box<dyn Stream>,
    request: Builder,
    body: Option<&Value>,
) -> Result<Bytes, String> {
    let text = |error: hyper::Error| error.to_string();
    let (mut sender, connection) = http1::handshake(TokioIo::new(stream)).await.map_err(text)?;
    // Dropping the `JoinSet` closes the connection. Connection errors surface through the request.
    let mut driver = JoinSet::new();
    driver.spawn(connection);
    let request = request
        .header(header::CONTENT_TYPE, "application/json")
        .header(header::ACCEPT, "application/json, */*");
    let request =
        request.body(body.map(Value::to_string).unwrap_or_default()).map_err(|error| error.to_string())?;
    let response = sender.send_request(request).await.map_err(text)?;
    let status = response.status();
    let body = Limited::new(response.into_body(), ANSWER_MAX).collect().await;
    let body = body.map_err(|error| format!("the answer cannot be read: {error}"))?.to_bytes();
    // Redirects are errors, too: they would lead to an address that is not in the configuration.
    if status.is_success() {
        return Ok(body);
    }
    let said: String = String::from_utf8_lossy(&body).chars().take(REFUSAL_MAX).collect();
    Err(format!("the webhook answered {status}: {}", said.trim()))
}
