//! Checks whether a certificate chains to a trusted CA, with the same results as Go (upstream: Go's
//! crypto/x509/verify.go).
//!
//! `webpki` builds the chains and checks signatures and name constraints. It is too strict for some
//! common certificates: it requires the exact extended key usage, and rejects leaves that are CA certificates or are
//! trusted directly. It is also too lenient: it ignores key usages and policies, and uses only the name, the key and
//! the name constraints of a trusted certificate. This module corrects both kinds of difference.
//!
//! Some chains that Go accepts are still refused, because `webpki` or `ring` cannot check them. They are listed in
//! `contract/deviations.tsv`:
//! - RSA keys below 2048 bits, and signatures by P-224 keys;
//! - more than 6 intermediate certificates, or one whose name and key also occur below it;
//! - an intermediate certificate of X.509 version 1;
//! - below the trusted certificate: a start before 1970, a path length above 255, an empty list
//!   of purposes, or a critical policy extension;
//! - name constraints that apply to malformed host names, or to names other than hosts and addresses.
//!
//! The search ends at the first valid path. Go searches for all paths, and refuses a chain that has too many.
//!
//! `tests/handshakes/generated.rs` compares the verdicts on generated chains with those of Go.

mod policy;
mod syntax;

use std::{cell::OnceCell, fmt, sync::Arc, time::Duration};

use rustls::{CertificateError, ExtendedKeyPurpose, OtherError, RootCertStore};
use rustls_pki_types::{
    AlgorithmIdentifier, CertificateDer, InvalidSignature, SignatureVerificationAlgorithm, UnixTime,
};
use webpki::{
    EndEntityCert, Error, ExtendedKeyUsageValidator, KeyPurposeId, KeyPurposeIdIter, KeyUsage, VerifiedPath,
};

use crate::{
    der::{self, Certificate},
    pem,
    provider::ALGORITHMS,
    version_1,
};

/// `keyCertSign`, in the first byte of the key usage (RFC 5280, 4.2.1.3).
const KEY_CERT_SIGN: u8 = 0x04;
/// 2.5.29.37.0, which means any purpose.
const ANY_USAGE: &[u8] = &[0x55, 0x1d, 0x25, 0x00];
/// 1.3.6.1.5.5.7.3.1
const SERVER_AUTH: &[u8] = &[0x2b, 0x06, 0x01, 0x05, 0x05, 0x07, 0x03, 0x01];
/// 1.3.6.1.5.5.7.3.2
const CLIENT_AUTH: &[u8] = &[0x2b, 0x06, 0x01, 0x05, 0x05, 0x07, 0x03, 0x02];

/// The purpose (extended key usage) of a certificate.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Purpose {
    Server,
    Client,
}

impl Purpose {
    fn id(self) -> &'static [u8] {
        match self {
            Purpose::Server => SERVER_AUTH,
            Purpose::Client => CLIENT_AUTH,
        }
    }

    fn usage(self) -> KeyUsage {
        match self {
            Purpose::Server => KeyUsage::server_auth(),
            Purpose::Client => KeyUsage::client_auth(),
        }
    }
}

impl ExtendedKeyUsageValidator for Purpose {
    fn validate(&self, purposes: KeyPurposeIdIter<'_, '_>) -> Result<(), Error> {
        let own = KeyPurposeId::new(self.id());
        let any = KeyPurposeId::new(ANY_USAGE);
        let mut present = Vec::new();
        for purpose in purposes {
            let purpose = purpose?;
            if purpose == own || purpose == any {
                return Ok(());
            }
            present.push(purpose.to_decoded_oid());
        }
        if present.is_empty() { Ok(()) } else { Err(self.missing(present)) }
    }
}

impl Purpose {
    /// Checks the purposes of a trusted certificate, which `webpki` does not see.
    fn check(self, certificate: &Certificate<'_>) -> Result<(), Error> {
        let usages = certificate.items(der::EXTENDED_KEY_USAGE).ok_or(Error::BadDer)?;
        if usages.is_empty() || usages.iter().any(|(_, usage)| [self.id(), ANY_USAGE].contains(usage)) {
            Ok(())
        } else {
            Err(self.missing(Vec::new()))
        }
    }

    fn missing(self, present: Vec<Vec<usize>>) -> Error {
        Error::RequiredEkuNotFoundContext(webpki::RequiredEkuNotFoundContext {
            required: self.usage(),
            present,
        })
    }
}

/// Trusted authorities.
pub(crate) struct Trust {
    pub(crate) roots: RootCertStore,
    /// The certificate for each of `roots`, as in the file.
    pub(crate) certificates: Vec<CertificateDer<'static>>,
}

impl fmt::Debug for Trust {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Trust").field("roots", &self.roots.len()).finish_non_exhaustive()
    }
}

impl Trust {
    /// Checks a certificate and the chain in `others`, up to a trusted certificate.
    ///
    /// # Errors
    /// Returns the reason if the chain is invalid.
    pub(crate) fn check(
        &self,
        certificate: &CertificateDer<'_>,
        others: &[CertificateDer<'_>],
        now: UnixTime,
        purpose: Purpose,
    ) -> Result<(), rustls::Error> {
        let upgraded = version_1::upgraded(certificate);
        if let Some(what) = unusable(upgraded.as_ref().unwrap_or(certificate)) {
            return Err(refusal(what));
        }
        let leaf = syntax::parse(certificate).map_err(|fault| refusal(format!("the certificate {fault}")))?;
        for other in others {
            syntax::parse(other).map_err(|fault| refusal(format!("a certificate of its chain {fault}")))?;
        }
        let copy = upgraded.unwrap_or_else(|| without_ca_flag(certificate, &leaf));
        let end = EndEntityCert::try_from(&copy).map_err(rejection)?;
        if self.certificates.iter().any(|trusted| trusted == certificate) {
            check_critical_extensions(&leaf)?;
            return check_trusted(&end, now, purpose).map_err(rejection);
        }
        let copied = Certificate::parse(&copy).ok_or(CertificateError::BadEncoding)?.signed;
        let algorithms =
            ALGORITHMS.all.iter().map(|inner| OfOriginal { inner: *inner, copied, signed: leaf.signed });
        let algorithms: Vec<_> = algorithms.collect();
        let algorithms: Vec<_> =
            algorithms.iter().map(|one| one as &dyn SignatureVerificationAlgorithm).collect();
        // When a path is refused, `webpki` tries other paths. Its errors cannot carry our reason.
        let reason = OnceCell::new();
        let check_path = |path: &VerifiedPath<'_>| {
            self.check_path(&leaf, path, now, purpose).map_err(|error| {
                reason.get_or_init(|| error);
                Error::UnknownIssuer
            })
        };
        let roots = &self.roots.roots;
        match end.verify_for_usage(&algorithms, roots, others, now, purpose, None, Some(&check_path)) {
            Ok(_) => Ok(()),
            Err(error) => Err(reason.get().cloned().unwrap_or_else(|| rejection(error))),
        }
    }

    /// Checks what `webpki` leaves out, for a path whose signatures are valid.
    fn check_path(
        &self,
        leaf: &Certificate<'_>,
        path: &VerifiedPath<'_>,
        now: UnixTime,
        purpose: Purpose,
    ) -> Result<(), rustls::Error> {
        let index = self.roots.roots.iter().position(|root| std::ptr::eq(root, path.anchor()));
        let root =
            index.and_then(|index| self.certificates.get(index)).ok_or(CertificateError::UnknownIssuer)?;
        let root =
            syntax::parse(root).map_err(|fault| refusal(format!("the trusted certificate {fault}")))?;
        let between: Vec<_> = path.intermediate_certificates().map(|between| between.der()).collect();
        let mut chain = vec![leaf.clone()];
        for certificate in &between {
            chain.push(Certificate::parse(certificate).ok_or(CertificateError::BadEncoding)?);
        }
        // If every trusted certificate could sign, a client that holds one could issue certificates for other users.
        if !chain[1..].iter().chain([&root]).all(may_sign) {
            return Err(rejection(Error::EndEntityUsedAsCa));
        }
        if path_length(&root).is_some_and(|max| between.len() > max) {
            return Err(rejection(Error::PathLenConstraintViolated));
        }
        purpose.check(&root).and_then(|()| check_validity(&root, now)).map_err(rejection)?;
        chain.iter().chain([&root]).try_for_each(check_critical_extensions)?;
        // A reissued copy of the trusted certificate is not trusted, and does not count as signed by the original.
        let names =
            |certificate: &Certificate<'_>| certificate.extension(der::ALTERNATIVE_NAMES).map(<[u8]>::to_vec);
        let is_root = |below: &Certificate<'_>| {
            (below.subject, below.public_key) == (root.subject, root.public_key)
                && names(below) == names(&root)
        };
        if chain.iter().any(is_root) {
            return Err(CertificateError::UnknownIssuer.into());
        }
        check_constrained_names(&chain, &root)?;
        if !policy::allows(&chain) {
            return Err(refusal("its chain does not satisfy the required certificate policies"));
        }
        Ok(())
    }
}

/// Checks a directly trusted certificate: its validity period and its purposes.
fn check_trusted(end: &EndEntityCert<'_>, now: UnixTime, purpose: Purpose) -> Result<(), Error> {
    // No authorities are passed, so an otherwise valid certificate fails with `UnknownIssuer`.
    match end.verify_for_usage(&[], &[], &[], now, purpose, None, None) {
        Ok(_) | Err(Error::UnknownIssuer) => Ok(()),
        Err(error) => Err(error),
    }
}

/// Refuses names that cannot be compared with the name constraints above them. `chain` begins with the leaf.
fn check_constrained_names(chain: &[Certificate<'_>], root: &Certificate<'_>) -> Result<(), rustls::Error> {
    let constrains = |ca: &Certificate<'_>| ca.extension(der::NAME_CONSTRAINTS).is_some();
    let top = if constrains(root) { Some(chain.len()) } else { chain.iter().rposition(constrains) };
    if !chain[..top.unwrap_or(0)].iter().all(syntax::has_comparable_names) {
        return Err(refusal("a CA in its chain has name constraints, and a name they apply to is malformed"));
    }
    Ok(())
}

/// The byte that holds the CA flag, if the certificate is a CA.
fn ca_flag<'a>(certificate: &Certificate<'a>) -> Option<&'a u8> {
    match certificate.items(der::BASIC_CONSTRAINTS)?[..] {
        [(der::BOOLEAN, [flag @ 0xff]), ..] => Some(flag),
        _ => None,
    }
}

/// Whether a certificate may sign other certificates. X.509 version 1 certificates always may, because they have no
/// CA flag.
pub(crate) fn may_sign(certificate: &Certificate<'_>) -> bool {
    let allows_signing = match certificate.extension(der::KEY_USAGE).map(der::element) {
        None => true,
        // A key usage without any bit restricts nothing.
        Some(Some((_, [_, uses @ ..], _))) => {
            uses.iter().all(|bits| *bits == 0) || uses.first().is_some_and(|bits| bits & KEY_CERT_SIGN != 0)
        }
        Some(_) => false,
    };
    certificate.is_version_1 || ca_flag(certificate).is_some() && allows_signing
}

/// Maximum number of authorities between this certificate and the leaf; `None` without a limit.
fn path_length(certificate: &Certificate<'_>) -> Option<usize> {
    match certificate.items(der::BASIC_CONSTRAINTS)?[..] {
        [_, (der::INTEGER, digits), ..] => der::unsigned(digits),
        _ => None,
    }
}

fn check_validity(certificate: &Certificate<'_>, time: UnixTime) -> Result<(), Error> {
    let unix = |seconds: Option<i64>| {
        let seconds = u64::try_from(seconds.ok_or(Error::BadDerTime)?).unwrap_or(0);
        Ok(UnixTime::since_unix_epoch(Duration::from_secs(seconds)))
    };
    match (unix(certificate.not_before())?, unix(certificate.not_after())?) {
        (not_before, _) if time < not_before => Err(Error::CertNotValidYet { time, not_before }),
        (_, not_after) if time > not_after => Err(Error::CertExpired { time, not_after }),
        _ => Ok(()),
    }
}

fn check_critical_extensions(certificate: &Certificate<'_>) -> Result<(), rustls::Error> {
    if syntax::has_unknown_critical_extension(certificate) {
        return Err(rejection(Error::UnsupportedCriticalExtension));
    }
    Ok(())
}

/// Copies the certificate that `leaf` was parsed from, and clears its CA flag: `webpki` rejects a CA as a leaf.
fn without_ca_flag(certificate: &[u8], leaf: &Certificate<'_>) -> CertificateDer<'static> {
    let flag = ca_flag(leaf);
    let is_flag = |byte| flag.is_some_and(|flag| std::ptr::eq(flag, byte));
    certificate.iter().map(|byte| if is_flag(byte) { 0 } else { *byte }).collect::<Vec<u8>>().into()
}

/// A signature algorithm that, given the copy made by [`without_ca_flag`] or [`version_1::upgraded`], checks the signature of the original leaf.
/// The copy is not an authority, so it cannot be mistaken for another certificate of the chain.
#[derive(Debug)]
struct OfOriginal<'a> {
    inner: &'static dyn SignatureVerificationAlgorithm,
    /// The signed parts of the copy and of the original.
    copied: &'a [u8],
    signed: &'a [u8],
}

impl SignatureVerificationAlgorithm for OfOriginal<'_> {
    fn verify_signature(&self, key: &[u8], message: &[u8], signature: &[u8]) -> Result<(), InvalidSignature> {
        self.inner.verify_signature(
            key,
            if message == self.copied { self.signed } else { message },
            signature,
        )
    }

    fn public_key_alg_id(&self) -> AlgorithmIdentifier {
        self.inner.public_key_alg_id()
    }

    fn signature_alg_id(&self) -> AlgorithmIdentifier {
        self.inner.signature_alg_id()
    }
}

/// The reason why a certificate can never be used, regardless of its issuer; usually `None`.
#[doc(hidden)]
pub fn unusable(certificate: &[u8]) -> Option<String> {
    let certificate = Certificate::parse(certificate)?;
    if certificate.is_version_1 {
        return Some("the certificate is X.509 version 1, but version 3 is required".to_owned());
    }
    der::rsa_bits(&certificate).filter(|bits| *bits < pem::RSA_BITS_MIN).map(pem::short_rsa)
}

/// A reason for which `rustls` has no error.
#[derive(Debug, thiserror::Error)]
#[error("{0}")]
struct Refusal(String);

fn refusal(reason: impl Into<String>) -> rustls::Error {
    CertificateError::Other(OtherError(Arc::new(Refusal(reason.into())))).into()
}

/// Converts the error to a `rustls` error, which `rustls` sends to the other side.
fn rejection(error: Error) -> rustls::Error {
    let error = match error {
        Error::BadDer => CertificateError::BadEncoding,
        Error::CertExpired { time, not_after } => CertificateError::ExpiredContext { time, not_after },
        Error::CertNotValidYet { time, not_before } => {
            CertificateError::NotValidYetContext { time, not_before }
        }
        // An authority with the issuer's name but a different key is not the issuer.
        Error::UnknownIssuer | Error::InvalidSignatureForPublicKey => CertificateError::UnknownIssuer,
        Error::RequiredEkuNotFoundContext(context) => CertificateError::InvalidPurposeContext {
            required: purpose_of(context.required.oid_values().collect()),
            presented: context.present.into_iter().map(purpose_of).collect(),
        },
        Error::EndEntityUsedAsCa => {
            return refusal("the certificate that signed it is not an authority (CA:TRUE, keyCertSign)");
        }
        Error::PathLenConstraintViolated => {
            return refusal("its chain has too many intermediate CAs for a CA's limit (pathlen)");
        }
        Error::UnsupportedCriticalExtension => {
            return refusal("it or a CA in its chain has an unsupported critical extension");
        }
        other => CertificateError::Other(OtherError(Arc::new(other))),
    };
    error.into()
}

fn purpose_of(id: Vec<usize>) -> ExtendedKeyPurpose {
    match &id[..] {
        KeyUsage::SERVER_AUTH_REPR => ExtendedKeyPurpose::ServerAuth,
        KeyUsage::CLIENT_AUTH_REPR => ExtendedKeyPurpose::ClientAuth,
        _ => ExtendedKeyPurpose::Other(id),
    }
}

/// Decodes everything that the checks above read from a certificate.
pub(crate) fn decode(bytes: &[u8]) {
    let _ = (syntax::parse(bytes), version_1::upgraded(bytes));
    let Some(certificate) = Certificate::parse(bytes) else { return };
    let _ = (may_sign(&certificate), path_length(&certificate), without_ca_flag(bytes, &certificate));
    let _ = (certificate.not_before(), certificate.not_after(), check_critical_extensions(&certificate));
    let _ = syntax::has_comparable_names(&certificate);
    let _ = policy::allows(&[certificate.clone(), certificate]);
}
