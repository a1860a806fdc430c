//! Verifies the certificate of the other side.

use std::{collections::BTreeSet, io, iter, sync::Arc};

use rustls::{
    AlertDescription, CertificateError, DigitallySignedStruct, DistinguishedName, Error, OtherError,
    RootCertStore, SignatureScheme,
    client::danger::{HandshakeSignatureValid, ServerCertVerified, ServerCertVerifier},
    server::danger::{ClientCertVerified, ClientCertVerifier},
};
use rustls_pki_types::{CertificateDer, CertificateRevocationListDer, ServerName, UnixTime};

use crate::{
    chain::{Purpose, Trust},
    distrust::{BARRED, Distrust},
    issued::{key_id, serial},
    names::{CertNames, check_host},
    provider::ALGORITHMS,
    revocation::{Entries, List, entries_of},
    version_1::{verify_tls12_signature, verify_tls13_signature},
};

/// The reason why certificates cannot be verified.
#[derive(Debug, thiserror::Error)]
#[doc(hidden)]
pub enum VerifierError {
    /// A trusted certificate is invalid.
    #[error("{0}")]
    Authority(#[source] Error),
    /// A revocation list is invalid.
    #[error("the revocation list cannot be read: {0}")]
    Revocations(webpki::Error),
}

/// Requires a certificate that chains to a trusted CA.
#[derive(Debug)]
#[doc(hidden)]
pub struct Verifier {
    trust: Trust,
    /// The CA names that are sent to clients, so that a client with several certificates can choose.
    subjects: Vec<DistinguishedName>,
    names: CertNames,
    /// Whether clients may connect without a certificate.
    optional: bool,
    /// The ids of the authorities' keys.
    keys: BTreeSet<String>,
    /// The serial numbers in the given lists. As in etcd, they count whoever has signed the list or the certificate.
    serials: Entries,
    /// The given lists that an authority has signed. Only these can revoke names.
    lists: Vec<List>,
    distrust: Distrust,
}

impl Verifier {
    /// Trusts `authorities`, except for certificates in the revocation lists. A certificate also needs one of
    /// `names`.
    ///
    /// # Errors
    /// Fails if an authority or a list is invalid.
    pub fn new(
        authorities: Vec<CertificateDer<'static>>,
        revocations: &[CertificateRevocationListDer<'_>],
        names: CertNames,
    ) -> Result<Verifier, VerifierError> {
        let mut roots = RootCertStore::empty();
        for authority in &authorities {
            roots.add(authority.clone()).map_err(VerifierError::Authority)?;
        }
        let mut serials = Entries::new();
        for list in revocations {
            serials.extend(entries_of(list).ok_or(VerifierError::Revocations(webpki::Error::BadDer))?);
        }
        let lists = revocations.iter().filter_map(|list| List::verify(list, &authorities)).collect();
        let subjects = roots.subjects();
        Ok(Verifier {
            keys: authorities.iter().filter_map(|one| key_id(one)).collect(),
            serials,
            lists,
            distrust: Distrust::default(),
            trust: Trust { roots, certificates: authorities },
            subjects,
            names,
            optional: false,
        })
    }

    /// Sets whether clients may connect without a certificate. Certificates are still verified.
    #[must_use]
    pub fn optional(self, optional: bool) -> Verifier {
        Verifier { optional, ..self }
    }

    /// Trusts the operating system's CAs, skipping invalid ones.
    pub fn of_the_machine(names: CertNames) -> Verifier {
        let mut roots = RootCertStore::empty();
        let mut certificates = rustls_native_certs::load_native_certs().certs;
        certificates.retain(|authority| roots.add(authority.clone()).is_ok());
        let trust = Trust { roots, certificates };
        Verifier {
            trust,
            subjects: Vec::new(),
            names,
            optional: false,
            keys: BTreeSet::new(),
            serials: Entries::new(),
            lists: Vec::new(),
            distrust: Distrust::default(),
        }
    }

    /// Also refuses what `distrust` has at the time of each verification.
    pub(crate) fn with(self, distrust: &Distrust) -> Verifier {
        Verifier { distrust: distrust.clone(), ..self }
    }

    /// The trusted certificates.
    #[doc(hidden)]
    pub fn authorities(&self) -> &[CertificateDer<'static>] {
        &self.trust.certificates
    }

    /// The entries of all lists that are in force.
    #[doc(hidden)]
    pub fn revoked(&self) -> Entries {
        let shared = self.distrust.revocations().lists;
        let shared = shared.iter().map(|list| &**list).filter(|list| self.keys.contains(&list.key));
        shared.chain(&self.lists).flat_map(|list| list.entries.iter().cloned()).collect()
    }

    /// Refuses a chain that the member has learned to distrust, whether or not it is otherwise valid.
    #[doc(hidden)]
    pub fn check_distrust(&self, chain: &[impl AsRef<[u8]>]) -> Result<(), CertificateError> {
        chain.iter().try_for_each(|one| self.distrust.check(one.as_ref(), &self.keys))
    }

    fn check_revocations(
        &self,
        certificate: &CertificateDer<'_>,
        others: &[CertificateDer<'_>],
    ) -> Result<(), CertificateError> {
        let chain = || iter::once(certificate).chain(others);
        let is_listed = !self.serials.is_empty()
            && chain().filter_map(|one| serial(one)).any(|serial| self.serials.contains(serial));
        if is_listed || self.lists.iter().any(|list| list.revokes(certificate)) {
            return Err(CertificateError::Revoked);
        }
        chain().try_for_each(|one| self.distrust.check(one, &self.keys))
    }

    fn check_names(&self, certificate: &CertificateDer<'_>) -> Result<(), Error> {
        if self.names.allow(certificate) { Ok(()) } else { Err(CertificateError::NotValidForName.into()) }
    }
}

impl ServerCertVerifier for Verifier {
    fn verify_server_cert(
        &self,
        certificate: &CertificateDer<'_>,
        others: &[CertificateDer<'_>],
        name: &ServerName<'_>,
        _ocsp: &[u8],
        now: UnixTime,
    ) -> Result<ServerCertVerified, Error> {
        self.trust.check(certificate, others, now, Purpose::Server)?;
        self.check_revocations(certificate, others)?;
        check_host(certificate, name)?;
        self.check_names(certificate)?;
        Ok(ServerCertVerified::assertion())
    }

    fn verify_tls12_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signed: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        verify_tls12_signature(message, certificate, signed)
    }

    fn verify_tls13_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signed: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        verify_tls13_signature(message, certificate, signed)
    }

    fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
        ALGORITHMS.supported_schemes()
    }
}

impl ClientCertVerifier for Verifier {
    fn client_auth_mandatory(&self) -> bool {
        !self.optional
    }

    fn root_hint_subjects(&self) -> &[DistinguishedName] {
        &self.subjects
    }

    fn verify_client_cert(
        &self,
        certificate: &CertificateDer<'_>,
        others: &[CertificateDer<'_>],
        now: UnixTime,
    ) -> Result<ClientCertVerified, Error> {
        self.trust.check(certificate, others, now, Purpose::Client)?;
        self.check_revocations(certificate, others)?;
        self.check_names(certificate)?;
        Ok(ClientCertVerified::assertion())
    }

    fn verify_tls12_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signed: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        verify_tls12_signature(message, certificate, signed)
    }

    fn verify_tls13_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signed: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        verify_tls13_signature(message, certificate, signed)
    }

    fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
        ALGORITHMS.supported_schemes()
    }
}

/// Requests a client certificate like the wrapped verifier, but accepts any certificate whose key the client holds.
#[derive(Debug)]
pub(crate) struct Deferred(Arc<Verifier>, Vec<DistinguishedName>);

impl Deferred {
    /// Advertises the authorities of both verifiers, because some clients only send certificates from listed
    /// authorities.
    pub(crate) fn new(first: Arc<Verifier>, second: Option<&Verifier>) -> Deferred {
        let subjects =
            first.subjects.iter().chain(second.iter().flat_map(|own| &own.subjects)).cloned().collect();
        Deferred(first, subjects)
    }
}

impl ClientCertVerifier for Deferred {
    fn client_auth_mandatory(&self) -> bool {
        self.0.client_auth_mandatory()
    }

    fn root_hint_subjects(&self) -> &[DistinguishedName] {
        &self.1
    }

    fn verify_client_cert(
        &self,
        _: &CertificateDer<'_>,
        _: &[CertificateDer<'_>],
        _: UnixTime,
    ) -> Result<ClientCertVerified, Error> {
        Ok(ClientCertVerified::assertion())
    }

    fn verify_tls12_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signed: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        verify_tls12_signature(message, certificate, signed)
    }

    fn verify_tls13_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signed: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        verify_tls13_signature(message, certificate, signed)
    }

    fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
        ALGORITHMS.supported_schemes()
    }
}

/// Whether a handshake has failed because the certificate has none of the allowed names.
#[doc(hidden)]
pub fn has_wrong_name(error: &io::Error) -> bool {
    matches!(inner(error), Some(Error::InvalidCertificate(CertificateError::NotValidForName)))
}

/// Describes why a handshake has failed. Alerts from the remote side use Go's wording.
pub fn explain(error: &io::Error) -> String {
    match inner(error) {
        Some(Error::InvalidCertificate(CertificateError::Other(OtherError(why)))) => {
            format!("invalid peer certificate: {why}")
        }
        Some(Error::InvalidCertificate(CertificateError::NotValidForName)) => {
            "the certificate has none of the names that are allowed".to_owned()
        }
        Some(Error::InvalidCertificate(error)) if *error == BARRED => {
            "tls: the member of this certificate was removed; a successor needs a new key".to_owned()
        }
        Some(Error::AlertReceived(alert)) => match alert_text(*alert) {
            Some(text) => format!("remote error: tls: {text}"),
            None => error.to_string(),
        },
        _ => error.to_string(),
    }
}

/// The same error with the text of [`explain`].
pub fn explained(error: io::Error) -> io::Error {
    let text = explain(&error);
    if text == error.to_string() { error } else { io::Error::new(error.kind(), text) }
}

fn inner(error: &io::Error) -> Option<&Error> {
    error.get_ref()?.downcast_ref()
}

/// The texts of Go for alerts about certificates and settings (upstream: Go's crypto/tls/alert.go).
fn alert_text(alert: AlertDescription) -> Option<&'static str> {
    Some(match alert {
        AlertDescription::HandshakeFailure => "handshake failure",
        AlertDescription::BadCertificate => "bad certificate",
        AlertDescription::UnsupportedCertificate => "unsupported certificate",
        AlertDescription::CertificateRevoked => "revoked certificate",
        AlertDescription::CertificateExpired => "expired certificate",
        AlertDescription::CertificateUnknown => "unknown certificate",
        AlertDescription::UnknownCA => "unknown certificate authority",
        AlertDescription::AccessDenied => "access denied",
        AlertDescription::ProtocolVersion => "protocol version not supported",
        AlertDescription::CertificateRequired => "certificate required",
        _ => return None,
    })
}
