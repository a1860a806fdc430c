//! Which certificates of other servers are accepted, and which one is shown to them.

use std::{path::PathBuf, sync::Arc};

use rustls::{
    ClientConfig,
    client::{Resumption, danger::ServerCertVerifier},
    pki_types::{CertificateDer, pem::PemObject},
};
use tls::{CertNames, Verifier, watched::Watched};

/// Which server certificates are accepted.
#[derive(Clone, Copy, Debug)]
pub enum Trust<'a> {
    /// Certificates issued by these CAs, or by the system's CAs if the PEM text is empty.
    Pem(&'a [u8]),
    /// Any certificate.
    Everybody,
}

impl Trust<'_> {
    /// `identity` names the files with our client certificate and its key. They are reread when they change.
    ///
    /// # Errors
    /// When the authorities or the files are invalid.
    pub fn config(self, identity: Option<&(PathBuf, PathBuf)>) -> Result<Arc<ClientConfig>, String> {
        let builder = self.builder()?;
        let Some((certificate, key)) = identity else { return Ok(Arc::new(builder.with_no_client_auth())) };
        let shown = Watched::identity(certificate.clone(), key.clone()).map_err(|error| error.to_string())?;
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
