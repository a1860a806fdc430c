//! TLS for servers: the settings of a listener, and the resulting configuration.

use std::{path::PathBuf, sync::Arc};

use rustls::{
    ConfigBuilder, Error, ServerConfig, SupportedCipherSuite, SupportedProtocolVersion, WantsVerifier,
    crypto::CryptoProvider,
    pki_types::CertificateDer,
    server::{NoServerSessionStorage, danger::ClientCertVerifier},
    sign::SingleCertAndKey,
    version::{TLS12, TLS13},
};

use crate::{
    by_name::{ByName, NamedCertificate},
    distrust::Distrust,
    identity::{IdentityError, identity},
    names::{BadName, CertNames},
    pem::{self, FileError},
    provider::provider,
    revocation::{self, List},
    verifier::{Deferred, Verifier, VerifierError},
};

/// The TLS settings of a listener. Files are read again when they change. The field comments name the flags
/// for client listeners; [`TlsSetting`] has all flags.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
#[doc(hidden)]
pub struct ServerTls {
    /// `--cert-file`: the certificate chain in PEM.
    pub cert: PathBuf,
    /// `--key-file`, PEM.
    pub key: PathBuf,
    /// `--trusted-ca-file`: clients need a certificate from one of these authorities.
    pub trusted_ca: Option<PathBuf>,
    /// Whether clients without a certificate are accepted, because they authenticate in another way.
    pub cert_optional: bool,
    /// `--client-cert-auth`: clients need a certificate, and its common name is the user.
    pub client_cert_auth: bool,
    /// `--client-crl-file`.
    pub crl: Option<PathBuf>,
    /// `--client-cert-allowed-hostname`: the certificate must be valid for one of these hosts; empty for any.
    pub allowed_hostnames: Vec<String>,
    /// `--peer-cert-allowed-cn`: the certificate must have one of these common names; empty for any.
    pub allowed_common_names: Vec<String>,
    /// Whether a certificate with host names must be valid for the address of the client. Disabled by
    /// `--peer-skip-client-san-verification`, and on client listeners.
    pub check_origin: bool,
    /// `--cipher-suites` with IANA names; empty for the defaults.
    pub cipher_suites: Vec<String>,
    /// `--tls-min-version`.
    pub version_min: Option<TlsVersion>,
    /// `--tls-max-version`.
    pub version_max: Option<TlsVersion>,
}

/// Further settings of a server that verifies certificates for each request.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
#[doc(hidden)]
pub struct Extras {
    /// The authorities of proxies. Proxy certificates are verified separately from user certificates.
    pub proxy_ca: Option<PathBuf>,
    /// Certificates for clients that ask for certain host names.
    pub named: Vec<NamedCertificate>,
}

/// The result of [`ServerTls::deferred`].
#[derive(Clone, Debug)]
#[doc(hidden)]
pub struct DeferredTls {
    /// For handshakes.
    pub config: Arc<ServerConfig>,
    /// For the certificates of users.
    pub users: Option<Arc<Verifier>>,
    /// For the certificates of proxies.
    pub proxies: Option<Arc<Verifier>>,
}

/// The result of [`ServerTls::load`].
#[doc(hidden)]
#[derive(Debug)]
pub struct Loaded {
    /// For handshakes, and for verifying certificates afterwards.
    pub tls: DeferredTls,
    /// The server's certificate and its chain.
    pub chain: Vec<CertificateDer<'static>>,
    /// Whether a list is ignored because it has the name of a trusted authority, but not its signature.
    pub has_stray_list: bool,
}

/// The supported versions of TLS.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
#[doc(hidden)]
pub enum TlsVersion {
    /// `TLS1.2`
    Tls12,
    /// `TLS1.3`
    Tls13,
}

/// The kind of clients that a listener is for. Each has its own flags.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[doc(hidden)]
pub enum TlsSide {
    /// Clients.
    Client,
    /// Other members.
    Peer,
}

impl TlsSide {
    /// The application protocols, in the order of preference.
    fn protocols(self) -> Vec<Vec<u8>> {
        match self {
            TlsSide::Client => vec![b"h2".to_vec(), b"http/1.1".to_vec()],
            TlsSide::Peer => vec![b"http/1.1".to_vec()],
        }
    }
}

/// A TLS setting, for error messages.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[doc(hidden)]
pub enum TlsSetting {
    /// The server's certificate.
    Cert,
    /// Its key.
    Key,
    /// The trusted authorities.
    TrustedCa,
    /// The revocation lists.
    Crl,
    /// Whether clients need a certificate.
    ClientCertAuth,
    /// The allowed host names.
    AllowedHostnames,
    /// The allowed common names.
    AllowedCommonNames,
    /// The cipher suites.
    CipherSuites,
    /// The versions of TLS.
    Versions,
}

impl TlsSetting {
    /// The name of the flag, without dashes.
    pub fn flag(self, side: TlsSide) -> &'static str {
        use TlsSide::{Client, Peer};
        match (self, side) {
            (TlsSetting::Cert, Client) => "cert-file",
            (TlsSetting::Cert, Peer) => "peer-cert-file",
            (TlsSetting::Key, Client) => "key-file",
            (TlsSetting::Key, Peer) => "peer-key-file",
            (TlsSetting::TrustedCa, Client) => "trusted-ca-file",
            (TlsSetting::TrustedCa, Peer) => "peer-trusted-ca-file",
            (TlsSetting::Crl, Client) => "client-crl-file",
            (TlsSetting::Crl, Peer) => "peer-crl-file",
            (TlsSetting::ClientCertAuth, Client) => "client-cert-auth",
            (TlsSetting::ClientCertAuth, Peer) => "peer-client-cert-auth",
            (TlsSetting::AllowedHostnames, Client) => "client-cert-allowed-hostname",
            (TlsSetting::AllowedHostnames, Peer) => "peer-cert-allowed-hostname",
            (TlsSetting::AllowedCommonNames, Client) => "client-transport-security.allowed-cn",
            (TlsSetting::AllowedCommonNames, Peer) => "peer-cert-allowed-cn",
            (TlsSetting::CipherSuites, _) => "cipher-suites",
            (TlsSetting::Versions, _) => "tls-min-version",
        }
    }
}

/// The reason why TLS cannot be configured.
#[derive(Debug, thiserror::Error)]
#[doc(hidden)]
pub enum TlsError {
    /// A file is invalid.
    #[error("{1}")]
    File(TlsSetting, #[source] FileError),
    /// The certificate and the key do not belong together.
    #[error("{0}")]
    Pair(#[source] IdentityError),
    /// Clients need a certificate, but there are no trusted authorities.
    #[error("certificates are required, but no trusted CA file is given")]
    NoTrustedCa(TlsSetting),
    /// A certificate of the CA file or a revocation list is invalid.
    #[error("{0}: {1}")]
    Verifier(PathBuf, #[source] VerifierError),
    /// A certificate cannot have this host name.
    #[error("{0}")]
    HostName(#[from] BadName),
    /// A cipher suite is unknown or not supported.
    #[error(
        "cipher suite {0:?} is unknown or not supported: use ECDHE with AES-GCM or ChaCha20, or a TLS 1.3 suite"
    )]
    CipherSuite(String),
    /// The minimum version is higher than the maximum.
    #[error("min version is greater than max version")]
    Versions,
    /// No cipher suite is possible with these settings.
    #[error("no usable TLS configuration: {0}")]
    Unusable(#[source] Error),
}

impl TlsError {
    /// The setting that has caused the error.
    pub fn setting(&self) -> TlsSetting {
        match self {
            TlsError::File(setting, _) | TlsError::NoTrustedCa(setting) => *setting,
            TlsError::Pair(_) => TlsSetting::Cert,
            TlsError::Verifier(_, VerifierError::Authority(_)) => TlsSetting::TrustedCa,
            TlsError::Verifier(_, VerifierError::Revocations(_)) => TlsSetting::Crl,
            TlsError::HostName(_) => TlsSetting::AllowedHostnames,
            TlsError::CipherSuite(_) | TlsError::Unusable(_) => TlsSetting::CipherSuites,
            TlsError::Versions => TlsSetting::Versions,
        }
    }
}

impl From<IdentityError> for TlsError {
    fn from(error: IdentityError) -> TlsError {
        match error {
            IdentityError::Certificate(error) => TlsError::File(TlsSetting::Cert, error),
            IdentityError::Key(error) => TlsError::File(TlsSetting::Key, error),
            pair @ IdentityError::Pair(..) => TlsError::Pair(pair),
        }
    }
}

impl ServerTls {
    /// Creates the configuration for the next handshakes.
    ///
    /// # Errors
    /// Fails if a file is invalid, or if a restriction would have no effect.
    pub fn config(&self, side: TlsSide) -> Result<Arc<ServerConfig>, TlsError> {
        let builder = self.builder()?;
        Ok(self.finish(builder, side, self.verifier()?.map(|verifier| Arc::new(verifier) as _))?.0)
    }

    /// Like [`ServerTls::config`], for a server that verifies certificates for each request. The handshake only proves that
    /// the client has the key of its certificate. The caller must check the certificate with the returned verifier before it
    /// trusts any name in it. Without trusted authorities, there is no verifier, and no certificate is requested.
    ///
    /// # Errors
    /// As for [`ServerTls::config`].
    pub fn deferred_config(
        &self,
        side: TlsSide,
    ) -> Result<(Arc<ServerConfig>, Option<Arc<Verifier>>), TlsError> {
        self.deferred(side, &Extras::default()).map(|made| (made.config, made.users))
    }

    /// Like [`ServerTls::deferred_config`], with further settings.
    ///
    /// # Errors
    /// As for [`ServerTls::config`].
    pub fn deferred(&self, side: TlsSide, extras: &Extras) -> Result<DeferredTls, TlsError> {
        Ok(self.defer(self.builder()?, side, extras, self.verifier()?.map(Arc::new))?.tls)
    }

    /// Reads the files for a listener. Where a certificate is one of several ways to authenticate, a bad one must not fail
    /// the handshake, so it is [deferred](ServerTls::deferred). With `keeps_lists`, the lists in the file become part of
    /// `distrust`, and so outlast the file.
    ///
    /// # Errors
    /// As for [`ServerTls::config`].
    #[doc(hidden)]
    pub fn load(
        &self,
        side: TlsSide,
        extras: &Extras,
        distrust: &Distrust,
        keeps_lists: bool,
    ) -> Result<Loaded, TlsError> {
        let builder = self.builder()?;
        let mut has_stray_list = false;
        let users = self.verifier_without(|list, authorities| {
            // The list of an intermediate authority cannot be verified here, so it counts only while it is in the file.
            if !keeps_lists || revocation::named_in(list, authorities).next().is_none() {
                return false;
            }
            match List::verify(list, authorities) {
                Some(list) => distrust.add(Arc::new(list)),
                None => has_stray_list = true,
            }
            true
        })?;
        let users = users.map(|verifier| Arc::new(verifier.with(distrust)));
        if self.cert_optional {
            return Ok(Loaded { has_stray_list, ..self.defer(builder, side, extras, users)? });
        }
        let (config, chain) = self.finish(builder, side, users.clone().map(|verifier| verifier as _))?;
        Ok(Loaded { tls: DeferredTls { config, users, proxies: None }, chain, has_stray_list })
    }

    fn defer(
        &self,
        builder: ConfigBuilder<ServerConfig, WantsVerifier>,
        side: TlsSide,
        extras: &Extras,
        users: Option<Arc<Verifier>>,
    ) -> Result<Loaded, TlsError> {
        let of_proxies =
            ServerTls { trusted_ca: extras.proxy_ca.clone(), cert_optional: true, ..ServerTls::default() };
        let proxies = of_proxies.verifier()?.map(Arc::new);
        let mut verifiers = users.iter().chain(&proxies);
        let deferred = verifiers
            .next()
            .map(|first| Deferred::new(Arc::clone(first), verifiers.next().map(|own| &**own)));
        let (mut config, chain) = self.finish(builder, side, deferred.map(|own| Arc::new(own) as _))?;
        if !extras.named.is_empty() {
            let by_name = ByName::new(&extras.named, Arc::clone(&config.cert_resolver))?;
            Arc::make_mut(&mut config).cert_resolver = Arc::new(by_name);
        }
        Ok(Loaded { tls: DeferredTls { config, users, proxies }, chain, has_stray_list: false })
    }

    fn builder(&self) -> Result<ConfigBuilder<ServerConfig, WantsVerifier>, TlsError> {
        ServerConfig::builder_with_provider(Arc::new(provider_with(&self.cipher_suites)?))
            .with_protocol_versions(&versions(self)?)
            .map_err(TlsError::Unusable)
    }

    fn finish(
        &self,
        builder: ConfigBuilder<ServerConfig, WantsVerifier>,
        side: TlsSide,
        verifier: Option<Arc<dyn ClientCertVerifier>>,
    ) -> Result<(Arc<ServerConfig>, Vec<CertificateDer<'static>>), TlsError> {
        let demands_certificates = verifier.is_some();
        let builder = match verifier {
            Some(verifier) => builder.with_client_cert_verifier(verifier),
            None => builder.with_no_client_auth(),
        };
        let identity = identity(&self.cert, &self.key)?;
        let chain = identity.cert.clone();
        let mut config = builder.with_cert_resolver(Arc::new(SingleCertAndKey::from(identity)));
        config.alpn_protocols = side.protocols();
        if demands_certificates {
            // A client that resumes a session does not resend its certificate, which may have expired or been revoked.
            config.session_storage = Arc::new(NoServerSessionStorage {});
            config.send_tls13_tickets = 0;
        }
        Ok((Arc::new(config), chain))
    }

    fn verifier(&self) -> Result<Option<Verifier>, TlsError> {
        self.verifier_without(|_, _| false)
    }

    /// `takes` gets each list with the authorities, and returns whether the verifier can do without it.
    fn verifier_without(
        &self,
        mut takes: impl FnMut(&[u8], &[CertificateDer<'_>]) -> bool,
    ) -> Result<Option<Verifier>, TlsError> {
        let names = CertNames::new(self.allowed_common_names.clone(), &self.allowed_hostnames)?;
        let Some(ca) = &self.trusted_ca else {
            return refuse_without_ca(self).map(|()| None);
        };
        let authorities =
            pem::certificates(ca).map_err(|error| TlsError::File(TlsSetting::TrustedCa, error))?;
        let mut revocations = match &self.crl {
            Some(crl) => pem::revocations(crl).map_err(|error| TlsError::File(TlsSetting::Crl, error))?,
            None => Vec::new(),
        };
        revocations.retain(|list| !takes(list, &authorities));
        let verifier = Verifier::new(authorities, &revocations, names).map_err(|error| {
            let file = match &error {
                VerifierError::Authority(_) => ca,
                VerifierError::Revocations(_) => self.crl.as_ref().unwrap_or(ca),
            };
            TlsError::Verifier(file.clone(), error)
        })?;
        Ok(Some(verifier.optional(self.cert_optional)))
    }
}

fn versions(tls: &ServerTls) -> Result<Vec<&'static SupportedProtocolVersion>, TlsError> {
    let min = tls.version_min.unwrap_or(TlsVersion::Tls12);
    let max = tls.version_max.unwrap_or(TlsVersion::Tls13);
    if min > max {
        return Err(TlsError::Versions);
    }
    let all = [(TlsVersion::Tls12, &TLS12), (TlsVersion::Tls13, &TLS13)];
    Ok(all.into_iter().filter(|(version, _)| (min..=max).contains(version)).map(|(_, v)| v).collect())
}

fn provider_with(suites: &[String]) -> Result<CryptoProvider, TlsError> {
    let mut provider = provider();
    if suites.is_empty() {
        return Ok(provider);
    }
    // As in Go, the list applies to TLS 1.2, and the suites of TLS 1.3 are always enabled. Outdated suites
    // are ignored as long as another suite remains.
    let is_modern = |suite: &SupportedCipherSuite| matches!(suite, SupportedCipherSuite::Tls13(_));
    let known = std::mem::take(&mut provider.cipher_suites);
    let named =
        |name: &String| known.iter().find(|suite| iana_name(&format!("{:?}", suite.suite())) == *name);
    let wanted: Vec<SupportedCipherSuite> = suites.iter().filter_map(named).copied().collect();
    if wanted.is_empty() {
        return Err(TlsError::CipherSuite(suites[0].clone()));
    }
    provider.cipher_suites = known.iter().filter(|suite| is_modern(suite)).copied().collect();
    provider.cipher_suites.extend(wanted.into_iter().filter(|suite| !is_modern(suite)));
    Ok(provider)
}

/// rustls adds the TLS version to the names of suites for TLS 1.3.
fn iana_name(rustls_name: &str) -> String {
    rustls_name.replace("TLS13_", "TLS_")
}

/// Refuses restrictions that would have no effect. A revocation list is an exception: etcd accepts a CRL without a
/// CA, and then does not request client certificates.
fn refuse_without_ca(tls: &ServerTls) -> Result<(), TlsError> {
    let demands = [
        (tls.client_cert_auth, TlsSetting::ClientCertAuth),
        (!tls.allowed_hostnames.is_empty(), TlsSetting::AllowedHostnames),
        (!tls.allowed_common_names.is_empty(), TlsSetting::AllowedCommonNames),
    ];
    match demands.into_iter().find(|(demanded, _)| *demanded) {
        Some((_, setting)) => Err(TlsError::NoTrustedCa(setting)),
        None => Ok(()),
    }
}
