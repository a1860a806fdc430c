//! Certificates for servers that are started without any: a certificate authority, a server certificate, and
//! a client certificate for the administrator.

use std::{
    net::IpAddr,
    path::{Path, PathBuf},
    time::{Duration, SystemTime},
};

use base64::{Engine, engine::general_purpose::STANDARD};
use rcgen::{
    BasicConstraints, CertificateParams, DnType, ExtendedKeyUsagePurpose, IsCa, Issuer, KeyPair,
    KeyUsagePurpose, SanType,
};

use crate::files::{self, FileError, write};

const YEAR: Duration = Duration::from_secs(365 * 24 * 60 * 60);
/// Lifetime of the authority, which is kept across restarts. The other certificates are created at each
/// start.
const AUTHORITY_YEARS: u32 = 10;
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
    certificate: String,
    key: String,
}

/// Signs certificates of this server and of its clients.
pub struct Authority {
    /// The path of its certificate.
    pub path: PathBuf,
    /// Its certificate, as PEM.
    pub certificate: String,
    issuer: Issuer<'static, KeyPair>,
}

impl Authority {
    /// Opens the authority in `dir`, or creates it if there is none.
    ///
    /// # Errors
    /// When its files cannot be read or written.
    pub fn open(dir: &Path) -> Result<Authority, CertificateError> {
        let path = dir.join("ca.crt");
        let key_path = dir.join("ca.key");
        let (certificate, key) = match (files::own(&path)?, files::own(&key_path)?) {
            (Some(certificate), Some(key)) => (certificate, KeyPair::from_pem(&key)?),
            _ => {
                let key = KeyPair::generate()?;
                let certificate = params().self_signed(&key)?.pem();
                // The key is written first. This way, a crash cannot leave a new certificate without its key.
                write(&key_path, &key.serialize_pem(), 0o600)?;
                write(&path, &certificate, 0o644)?;
                (certificate, key)
            }
        };
        Ok(Authority { path, certificate, issuer: Issuer::new(params(), key) })
    }

    /// Creates a certificate for a server with these addresses.
    fn for_server(&self, addresses: &[IpAddr]) -> Result<Pair, CertificateError> {
        let mut params = CertificateParams::default();
        params.distinguished_name.push(DnType::CommonName, "kube-apiserver");
        params.extended_key_usages = vec![ExtendedKeyUsagePurpose::ServerAuth];
        for name in SERVICE_NAMES {
            params.subject_alt_names.push(SanType::DnsName(name.try_into()?));
        }
        params.subject_alt_names.extend(addresses.iter().map(|address| SanType::IpAddress(*address)));
        self.sign(params)
    }

    /// Creates a client certificate for a user who belongs to a group.
    ///
    /// # Errors
    /// When the system's random number generator fails.
    pub fn for_user(&self, name: &str, group: &str) -> Result<Pair, CertificateError> {
        let mut params = CertificateParams::default();
        params.distinguished_name.push(DnType::OrganizationName, group);
        params.distinguished_name.push(DnType::CommonName, name);
        params.extended_key_usages = vec![ExtendedKeyUsagePurpose::ClientAuth];
        self.sign(params)
    }

    fn sign(&self, mut params: CertificateParams) -> Result<Pair, CertificateError> {
        params.key_usages = vec![KeyUsagePurpose::DigitalSignature, KeyUsagePurpose::KeyEncipherment];
        (params.not_before, params.not_after) = validity(1);
        let key = KeyPair::generate()?;
        let certificate = params.signed_by(&key, &self.issuer)?.pem();
        Ok(Pair { certificate, key: key.serialize_pem() })
    }
}

/// The validity period. It starts five minutes ago, to allow for clock skew.
fn validity<T: From<SystemTime>>(years: u32) -> (T, T) {
    let now = SystemTime::now();
    ((now - Duration::from_secs(300)).into(), (now + YEAR * years).into())
}

/// The parameters of the authority. They must be the same at each start, so that new certificates match the
/// authority on disk.
fn params() -> CertificateParams {
    let mut params = CertificateParams::default();
    params.distinguished_name.push(DnType::CommonName, "kubernetes");
    params.is_ca = IsCa::Ca(BasicConstraints::Unconstrained);
    params.key_usages =
        vec![KeyUsagePurpose::KeyCertSign, KeyUsagePurpose::CrlSign, KeyUsagePurpose::DigitalSignature];
    (params.not_before, params.not_after) = validity(AUTHORITY_YEARS);
    params
}

/// The paths of the server's certificate and key in `dir`. If an authority is given, creates both files anew.
///
/// # Errors
/// When they cannot be written.
pub fn of_server(
    dir: &Path,
    authority: Option<&Authority>,
    addresses: &[IpAddr],
) -> Result<(PathBuf, PathBuf), CertificateError> {
    let (certificate, key) = (dir.join("apiserver.crt"), dir.join("apiserver.key"));
    let Some(authority) = authority else { return Ok((certificate, key)) };
    let pair = authority.for_server(addresses)?;
    write(&key, &pair.key, 0o600)?;
    write(&certificate, &pair.certificate, 0o644)?;
    Ok((certificate, key))
}

/// A configuration file for kubectl that contains the certificates.
pub fn kubeconfig(server: &str, authority: &str, user: &Pair) -> String {
    let encode = |text: &str| STANDARD.encode(text);
    format!(
        "apiVersion: v1\nkind: Config\nclusters:\n- name: mainstay\n  cluster:\n    server: {server}\n    \
         certificate-authority-data: {}\nusers:\n- name: admin\n  user:\n    client-certificate-data: {}\n    \
         client-key-data: {}\ncontexts:\n- name: mainstay\n  context:\n    cluster: mainstay\n    user: admin\n\
         current-context: mainstay\n",
        encode(authority),
        encode(&user.certificate),
        encode(&user.key)
    )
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
        let (certificate, _) = of_server(dir.path(), Some(&again), &["127.0.0.1".parse().unwrap()]).unwrap();
        assert!(fs::read_to_string(certificate).unwrap().contains("BEGIN CERTIFICATE"));
        let user = again.for_user("admin", "system:masters").unwrap();
        let text = kubeconfig("https://127.0.0.1:6443", &first, &user);
        assert!(text.contains("server: https://127.0.0.1:6443\n"));
        assert!(!text.contains("PRIVATE KEY"));
    }
}
