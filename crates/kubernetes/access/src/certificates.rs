//! Certificates for servers that are started without any: a certificate authority, a server certificate, and
//! a client certificate for the administrator.

use std::{
    net::IpAddr,
    path::{Path, PathBuf},
    time::{Duration, SystemTime, UNIX_EPOCH},
};

use rcgen::{
    BasicConstraints, CertificateParams, DnType, ExtendedKeyUsagePurpose, IsCa, Issuer, KeyIdMethod, KeyPair,
    KeyUsagePurpose, SanType,
};
use tls::der::{self, Certificate};

use crate::{
    MASTERS,
    files::{self, FileError, write},
};

/// The lifetime of the certificates of the server and the administrator. They are created at each start.
pub const LIFETIME: Duration = Duration::from_secs(365 * 24 * 60 * 60);
/// The lifetime of the authority, which is kept across restarts.
const AUTHORITY_LIFETIME: Duration = LIFETIME.saturating_mul(10);
/// Certificates are valid from this long before their creation, to allow for clock skew.
pub const BACKDATING: Duration = Duration::from_secs(300);
const AUTHORITY_NAME: &str = "kubernetes";
/// The extension `subjectKeyIdentifier`.
const KEY_ID: &[u8] = &[0x55, 0x1d, 0x0e];
/// The extension `authorityKeyIdentifier`.
const SIGNER_ID: &[u8] = &[0x55, 0x1d, 0x23];
const ADMINISTRATOR: &str = "admin";
/// The organizational unit of the administrator of a view of the past. It grants nothing.
const PAST_UNIT: &str = "mainstay:past";
/// Names that programs inside a cluster use for the API server.
const SERVICE_NAMES: [&str; 5] = [
    "localhost",
    "kubernetes",
    "kubernetes.default",
    "kubernetes.default.svc",
    "kubernetes.default.svc.cluster.local",
];

/// Why a certificate could not be created.
#[derive(Debug, thiserror::Error)]
pub enum CertificateError {
    /// A file cannot be read or written.
    #[error(transparent)]
    File(#[from] FileError),
    /// A key or a name cannot be used.
    #[error("cannot create a certificate: {0}")]
    Make(#[from] rcgen::Error),
}

/// A certificate and its key, as PEM.
pub struct Pair {
    pub(crate) certificate: String,
    pub(crate) key: String,
}

/// Signs certificates of this server and of its clients.
pub struct Authority {
    /// The path of its certificate.
    pub path: PathBuf,
    /// Its certificate, as PEM.
    pub certificate: String,
    issuer: Issuer<'static, KeyPair>,
    /// Whether its certificate has a key identifier, which those that it signs can repeat.
    has_key_id: bool,
}

impl Authority {
    /// Opens the authority in `dir`, or creates it if there is none. In its last year it is renewed with the same key, so
    /// that what it has signed stays valid.
    ///
    /// # Errors
    /// When its files cannot be read or written, or another program has created it and it has expired.
    pub fn open(dir: &Path) -> Result<Authority, CertificateError> {
        Authority::open_at(dir, SystemTime::now())
    }

    fn open_at(dir: &Path, now: SystemTime) -> Result<Authority, CertificateError> {
        let path = dir.join("ca.crt");
        let key_path = dir.join("ca.key");
        let mut params = params(now);
        let issue = |params: &CertificateParams, key: &KeyPair| -> Result<String, CertificateError> {
            let certificate = params.self_signed(key)?.pem();
            write(&path, &certificate, 0o644)?;
            Ok(certificate)
        };
        let (mut certificate, key) = match (files::own(&path)?, files::own(&key_path)?) {
            (Some(certificate), Some(key)) => (certificate, KeyPair::from_pem(&key)?),
            // A key is never replaced: its certificate may be elsewhere.
            (None, Some(key)) => {
                let key = KeyPair::from_pem(&key)?;
                (issue(&params, &key)?, key)
            }
            (_, None) => {
                let key = KeyPair::generate_for(&rcgen::PKCS_ECDSA_P256_SHA256)?;
                // The key is written first. This way, a crash cannot leave a new certificate without its key.
                write(&key_path, &key.serialize_pem(), 0o600)?;
                (issue(&params, &key)?, key)
            }
        };
        let facts =
            Facts::of(&certificate).ok_or_else(|| FileError::new(&path, "it is not a certificate in PEM"))?;
        let is_own = facts.name.as_deref() == Some(AUTHORITY_NAME)
            && facts.key_id == Some(params.key_identifier(&key));
        if is_own && facts.end < now + LIFETIME {
            certificate = issue(&params, &key)?;
        } else if facts.end < now {
            let why =
                "this CA has expired: replace it, or remove it and ca.key, so that the server creates one";
            return Err(FileError::new(&path, why).into());
        }
        let has_key_id = facts.key_id.is_some();
        if let Some(id) = facts.key_id {
            params.key_identifier_method = KeyIdMethod::PreSpecified(id);
        }
        Ok(Authority { path, certificate, issuer: Issuer::new(params, key), has_key_id })
    }

    /// Creates a certificate for a server with these addresses, and a further host name.
    fn for_server(&self, addresses: &[IpAddr], host: Option<&str>) -> Result<Pair, CertificateError> {
        let mut params = CertificateParams::default();
        params.distinguished_name.push(DnType::CommonName, "kube-apiserver");
        params.extended_key_usages = vec![ExtendedKeyUsagePurpose::ServerAuth];
        for name in SERVICE_NAMES.into_iter().chain(host) {
            params.subject_alt_names.push(SanType::DnsName(name.try_into()?));
        }
        params.subject_alt_names.extend(addresses.iter().map(|address| SanType::IpAddress(*address)));
        self.sign(params)
    }

    /// Creates the client certificate of the administrator, who has all permissions.
    pub(crate) fn for_administrator(&self, is_past: bool) -> Result<Pair, CertificateError> {
        let mut params = CertificateParams::default();
        params.distinguished_name.push(DnType::OrganizationName, MASTERS);
        params.distinguished_name.push(DnType::CommonName, ADMINISTRATOR);
        if is_past {
            params.distinguished_name.push(DnType::OrganizationalUnitName, PAST_UNIT);
        }
        params.extended_key_usages = vec![ExtendedKeyUsagePurpose::ClientAuth];
        self.sign(params)
    }

    fn sign(&self, mut params: CertificateParams) -> Result<Pair, CertificateError> {
        params.key_usages = vec![KeyUsagePurpose::DigitalSignature, KeyUsagePurpose::KeyEncipherment];
        set_validity(&mut params, SystemTime::now(), LIFETIME);
        // Python verifies strictly since 3.13, and demands this extension.
        params.use_authority_key_identifier_extension = self.has_key_id;
        let key = KeyPair::generate_for(&rcgen::PKCS_ECDSA_P256_SHA256)?;
        let certificate = params.signed_by(&key, &self.issuer)?.pem();
        // Java's client fabric8 takes every key in PKCS #8 for an RSA key.
        let key = signing::to_sec1(key.serialized_der()).ok_or(rcgen::Error::CouldNotParseKeyPair)?;
        let lines = pem::EncodeConfig::new().set_line_ending(pem::LineEnding::LF);
        Ok(Pair { certificate, key: pem::encode_config(&pem::Pem::new("EC PRIVATE KEY", key), lines) })
    }
}

/// What a certificate from [`Authority::for_administrator`] says.
pub(crate) struct Administrator {
    pub(crate) is_past: bool,
}

impl Administrator {
    /// `None` for another kind of certificate, or one that names another authority. Both are PEM. This only recognizes
    /// a certificate, and does not verify it.
    pub(crate) fn of(certificate: &str, authority: &str) -> Option<Administrator> {
        let block = pem::parse(certificate).ok()?;
        let names = der::names(block.contents())?;
        let is_ours = names.common_name.as_deref() == Some(ADMINISTRATOR)
            && names.organizations == [MASTERS]
            && signer_id(certificate) == Facts::of(authority)?.key_id;
        let (_, subject, _) = der::element(der::from_subject(block.contents())?)?;
        let is_past = subject.windows(PAST_UNIT.len()).any(|part| part == PAST_UNIT.as_bytes());
        is_ours.then_some(Administrator { is_past })
    }
}

/// The identifier of the key that a certificate names as its signer's.
fn signer_id(certificate: &str) -> Option<Vec<u8>> {
    let block = pem::parse(certificate).ok()?;
    let extension = der::extension(block.contents(), SIGNER_ID)??;
    Some(der::element(der::element(extension)?.1)?.1.to_vec())
}

/// Whether two certificates in PEM are of one authority, which may have been renewed in between.
pub(crate) fn is_same_authority(one: &str, other: &str) -> bool {
    let key_id = |text: &str| Facts::of(text)?.key_id;
    one == other || key_id(one).is_some_and(|id| Some(id) == key_id(other))
}

/// What the certificate of an authority says.
struct Facts {
    name: Option<String>,
    key_id: Option<Vec<u8>>,
    end: SystemTime,
}

impl Facts {
    fn of(text: &str) -> Option<Facts> {
        let block = pem::parse(text).ok()?;
        let certificate = Certificate::parse(block.contents())?;
        Some(Facts {
            name: der::common_name(block.contents()),
            key_id: certificate.extension(KEY_ID).and_then(der::element).map(|(_, id, _)| id.to_vec()),
            end: UNIX_EPOCH + Duration::from_secs(certificate.not_after()?.try_into().ok()?),
        })
    }
}

fn set_validity(params: &mut CertificateParams, now: SystemTime, lifetime: Duration) {
    params.not_before = (now - BACKDATING).into();
    params.not_after = (now + lifetime).into();
}

/// The parameters of the authority. They must be the same at each start, so that new certificates match the
/// authority on disk.
fn params(now: SystemTime) -> CertificateParams {
    let mut params = CertificateParams::default();
    params.distinguished_name.push(DnType::CommonName, AUTHORITY_NAME);
    params.is_ca = IsCa::Ca(BasicConstraints::Unconstrained);
    params.key_usages =
        vec![KeyUsagePurpose::KeyCertSign, KeyUsagePurpose::CrlSign, KeyUsagePurpose::DigitalSignature];
    set_validity(&mut params, now, AUTHORITY_LIFETIME);
    params
}

/// Whether a file has a certificate that [`of_server`] has not created, and that it must not replace.
pub fn is_of_others(certificate: &Path) -> bool {
    let names = files::text(certificate).ok().and_then(|text| der::names(pem::parse(text).ok()?.contents()));
    names.is_some_and(|names| !names.hosts.iter().take(SERVICE_NAMES.len()).eq(SERVICE_NAMES))
}

/// The paths of the server's certificate and key in `dir`. If an authority is given, creates both files anew.
///
/// # Errors
/// When they cannot be written.
pub fn of_server(
    dir: &Path,
    authority: Option<&Authority>,
    addresses: &[IpAddr],
    host: Option<&str>,
) -> Result<(PathBuf, PathBuf), CertificateError> {
    let certificate = dir.join("apiserver.crt");
    let key = dir.join("apiserver.key");
    let Some(authority) = authority else { return Ok((certificate, key)) };
    let pair = authority.for_server(addresses, host)?;
    write(&key, &pair.key, 0o600)?;
    write(&certificate, &pair.certificate, 0o644)?;
    Ok((certificate, key))
}

#[cfg(test)]
mod tests {
    use std::fs;

    use super::*;

    #[test]
    fn an_authority_is_created_once() {
        let dir = tempfile::tempdir().unwrap();
        let first = Authority::open(dir.path()).unwrap().certificate;
        let again = Authority::open(dir.path()).unwrap();
        assert_eq!(first, again.certificate);
        let (certificate, _) =
            of_server(dir.path(), Some(&again), &["127.0.0.1".parse().unwrap()], None).unwrap();
        assert!(fs::read_to_string(&certificate).unwrap().contains("BEGIN CERTIFICATE"));
        assert!(!is_of_others(&certificate) && is_of_others(&again.path));
        let key = fs::read(dir.path().join("ca.key")).unwrap();
        fs::remove_file(&again.path).unwrap();
        assert!(is_same_authority(&Authority::open(dir.path()).unwrap().certificate, &first));
        assert_eq!(fs::read(dir.path().join("ca.key")).unwrap(), key);
    }

    #[test]
    fn strict_clients_can_use_a_certificate() {
        let dir = tempfile::tempdir().unwrap();
        let authority = Authority::open(dir.path()).unwrap();
        let user = authority.for_administrator(false).unwrap();
        assert_eq!(
            signer_id(&user.certificate).unwrap(),
            Facts::of(&authority.certificate).unwrap().key_id.unwrap()
        );
        let key = pem::parse(&user.key).unwrap();
        assert_eq!(key.tag(), "EC PRIVATE KEY");
        assert!(signing::PrivateKey::from_der(key.contents(), None).is_some());
    }

    #[test]
    fn the_own_authority_is_renewed_in_its_last_year_with_the_same_key() {
        let dir = tempfile::tempdir().unwrap();
        let start = SystemTime::now();
        let open =
            |time| Facts::of(&Authority::open_at(dir.path(), start + time).unwrap().certificate).unwrap();
        let first = open(Duration::ZERO);
        assert_eq!(open(8 * LIFETIME).end, first.end);
        let renewed = open(9 * LIFETIME + LIFETIME / 2);
        assert!(renewed.end > first.end + 9 * LIFETIME && renewed.key_id == first.key_id);
        assert!(open(30 * LIFETIME).end > start + 39 * LIFETIME);
    }

    #[test]
    fn the_authority_of_another_program_is_never_rewritten() {
        let dir = tempfile::tempdir().unwrap();
        let now = SystemTime::now();
        let key = KeyPair::generate_for(&rcgen::PKCS_ECDSA_P256_SHA256).unwrap();
        let mut theirs = params(now);
        theirs.key_identifier_method = KeyIdMethod::PreSpecified(vec![7; 20]);
        let certificate = theirs.self_signed(&key).unwrap().pem();
        fs::write(dir.path().join("ca.crt"), &certificate).unwrap();
        fs::write(dir.path().join("ca.key"), key.serialize_pem()).unwrap();
        let authority = Authority::open_at(dir.path(), now + AUTHORITY_LIFETIME - LIFETIME / 2).unwrap();
        assert_eq!(signer_id(&authority.for_administrator(false).unwrap().certificate), Some(vec![7; 20]));
        let error = Authority::open_at(dir.path(), now + 11 * LIFETIME).err().unwrap();
        assert!(error.to_string().contains("has expired"), "{error}");
        assert_eq!(fs::read_to_string(dir.path().join("ca.crt")).unwrap(), certificate);
    }
}
