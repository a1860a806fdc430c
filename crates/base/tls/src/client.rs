//! TLS for clients, and for members that connect to others.

use std::{
    path::{Path, PathBuf},
    sync::Arc,
};

use rustls::{
    ClientConfig, DigitallySignedStruct, Error, RootCertStore, SignatureScheme,
    client::{
        ResolvesClientCert, Resumption,
        danger::{HandshakeSignatureValid, ServerCertVerified, ServerCertVerifier},
    },
    crypto::CryptoProvider,
    sign::SingleCertAndKey,
};
use rustls_pki_types::{CertificateDer, PrivateKeyDer, ServerName, UnixTime};

use crate::{
    distrust::Distrust,
    identity::{IdentityError, Shown, identity},
    names::CertNames,
    pem,
    provider::provider,
    verifier::Verifier,
};

/// The TLS settings for connections to servers.
#[derive(Clone, Debug, Default)]
pub struct ClientTls {
    /// The file with trusted authorities (PEM); `None` for those of the operating system.
    pub ca: Option<PathBuf>,
    /// The client's certificate and its key (PEM). They are read again for each connection.
    pub identity: Option<(PathBuf, PathBuf)>,
    /// Whether to accept all certificates.
    pub skip_verify: bool,
    /// A server's certificate must have at least one of these names, in addition to the host.
    pub names: CertNames,
}

impl ClientTls {
    /// Creates the configuration for connections, without an application protocol.
    ///
    /// # Errors
    /// Returns the file's name and the reason if a file is invalid.
    pub fn config(&self) -> Result<ClientConfig, String> {
        self.build(&Distrust::default(), Shown::open)
    }

    /// Like [`ClientTls::config`], but no handshake reads a file, and servers in `distrust` are refused.
    #[doc(hidden)]
    pub fn load(&self, distrust: &Distrust) -> Result<ClientConfig, String> {
        let mut config =
            self.build(distrust, |certificate, key| identity(certificate, key).map(SingleCertAndKey::from))?;
        // In a resumed session, neither side shows its certificate, which may have been replaced or revoked.
        config.resumption = Resumption::disabled();
        Ok(config)
    }

    fn build<T: ResolvesClientCert + 'static>(
        &self,
        distrust: &Distrust,
        open: fn(&Path, &Path) -> Result<T, IdentityError>,
    ) -> Result<ClientConfig, String> {
        let builder = ClientConfig::builder_with_provider(Arc::new(provider()))
            .with_safe_default_protocol_versions()
            .map_err(|error| error.to_string())?;
        let builder = builder.dangerous().with_custom_certificate_verifier(self.verifier(distrust)?);
        let Some((certificate, key)) = &self.identity else {
            return Ok(builder.with_no_client_auth());
        };
        let shown = open(certificate, key).map_err(|error| error.to_string())?;
        let mut config = builder.with_client_cert_resolver(Arc::new(shown));
        // A resumed session sends no certificate, so it would keep the old user after the certificate is replaced.
        config.resumption = Resumption::disabled();
        Ok(config)
    }

    fn verifier(&self, distrust: &Distrust) -> Result<Arc<dyn ServerCertVerifier>, String> {
        if self.skip_verify {
            return Ok(trust_everybody(Arc::new(provider())));
        }
        let Some(ca) = &self.ca else {
            return Ok(Arc::new(Verifier::of_the_machine(self.names.clone())));
        };
        let authorities = pem::certificates(ca).map_err(|error| error.to_string())?;
        let verifier = Verifier::new(authorities, &[], self.names.clone());
        Ok(Arc::new(verifier.map_err(|error| format!("{}: {error}", ca.display()))?.with(distrust)))
    }
}

/// The authorities in a file, or those of the operating system that are usable.
///
/// # Errors
/// Returns the file's name and the reason if the file is invalid.
pub fn authorities(ca: Option<&Path>) -> Result<RootCertStore, String> {
    let mut roots = RootCertStore::empty();
    let Some(ca) = ca else {
        roots.add_parsable_certificates(rustls_native_certs::load_native_certs().certs);
        return Ok(roots);
    };
    for authority in pem::certificates(ca).map_err(|error| error.to_string())? {
        roots.add(authority).map_err(|error| format!("{}: {error}", ca.display()))?;
    }
    Ok(roots)
}

/// The client's certificate with its chain, and its key.
///
/// # Errors
/// Returns the file's name and the reason if a file is invalid.
pub fn certificate(
    certificate: &Path,
    key: &Path,
) -> Result<(Vec<CertificateDer<'static>>, PrivateKeyDer<'static>), String> {
    let chain = pem::certificates(certificate).map_err(|error| error.to_string())?;
    Ok((chain, pem::key(key).map_err(|error| error.to_string())?))
}

/// Accepts all certificates. Only used on explicit request.
#[doc(hidden)]
pub fn trust_everybody(provider: Arc<CryptoProvider>) -> Arc<dyn ServerCertVerifier> {
    Arc::new(TrustAll(provider))
}

#[derive(Debug)]
struct TrustAll(Arc<CryptoProvider>);

impl ServerCertVerifier for TrustAll {
    fn verify_server_cert(
        &self,
        _: &CertificateDer<'_>,
        _: &[CertificateDer<'_>],
        _: &ServerName<'_>,
        _: &[u8],
        _: UnixTime,
    ) -> Result<ServerCertVerified, Error> {
        Ok(ServerCertVerified::assertion())
    }

    // The signature proves that the server has the key of its certificate. That is worthless if all certificates are
    // accepted, because anybody can create a certificate.
    fn verify_tls12_signature(
        &self,
        _: &[u8],
        _: &CertificateDer<'_>,
        _: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        Ok(HandshakeSignatureValid::assertion())
    }

    fn verify_tls13_signature(
        &self,
        _: &[u8],
        _: &CertificateDer<'_>,
        _: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        Ok(HandshakeSignatureValid::assertion())
    }

    fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
        self.0.signature_verification_algorithms.supported_schemes()
    }
}
