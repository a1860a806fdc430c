//! The TLS settings: certificates, and requirements for the other side.

use std::{
    io,
    path::{Path, PathBuf},
};

use golang::{quote, quote_list};

use super::Problem;
use crate::{notice::Notice, values::Values};

/// The TLS settings for clients or for members.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Tls {
    /// The server's certificate (PEM).
    pub cert: Option<PathBuf>,
    /// Its key (PEM).
    pub key: Option<PathBuf>,
    /// The certificate for outgoing connections; `None` to use `cert`.
    pub client_cert: Option<PathBuf>,
    /// Its key.
    pub client_key: Option<PathBuf>,
    /// The CA that verifies the other side's certificates. If it is set, the other side must present a certificate.
    pub trusted_ca: Option<PathBuf>,
    /// The revocation list for the other side's certificates.
    pub crl: Option<PathBuf>,
    /// Whether the other side needs a certificate.
    pub client_cert_auth: bool,
    /// Allowed common names of the other side's certificate; empty for any.
    pub allowed_cns: Vec<String>,
    /// Allowed host names of the other side's certificate; empty for any.
    pub allowed_hostnames: Vec<String>,
    /// Whether to create a self-signed certificate.
    pub auto: bool,
    /// Whether to skip the comparison of the certificate's names with the other side's address.
    pub skip_san_check: bool,
}

/// Versions and cipher suites of TLS.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct TlsPolicy {
    /// The minimum version; `None` for TLS 1.2.
    pub version_min: Option<TlsVersion>,
    /// The maximum version; `None` for the newest.
    pub version_max: Option<TlsVersion>,
    /// IANA names of the cipher suites; empty for the defaults.
    pub cipher_suites: Vec<String>,
    /// The validity of self-signed certificates, in years.
    pub self_signed_years: u32,
}

/// A version of TLS.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum TlsVersion {
    /// TLS 1.2
    Tls12,
    /// TLS 1.3
    Tls13,
}

/// Cipher suite names that etcd knows. Includes insecure suites, which are refused later.
const CIPHER_SUITES: &[&str] = &[
    "TLS_AES_128_GCM_SHA256",
    "TLS_AES_256_GCM_SHA384",
    "TLS_CHACHA20_POLY1305_SHA256",
    "TLS_ECDHE_ECDSA_WITH_3DES_EDE_CBC_SHA",
    "TLS_ECDHE_ECDSA_WITH_AES_128_CBC_SHA",
    "TLS_ECDHE_ECDSA_WITH_AES_128_CBC_SHA256",
    "TLS_ECDHE_ECDSA_WITH_AES_128_GCM_SHA256",
    "TLS_ECDHE_ECDSA_WITH_AES_256_CBC_SHA",
    "TLS_ECDHE_ECDSA_WITH_AES_256_GCM_SHA384",
    "TLS_ECDHE_ECDSA_WITH_CHACHA20_POLY1305_SHA256",
    "TLS_ECDHE_ECDSA_WITH_RC4_128_SHA",
    "TLS_ECDHE_RSA_WITH_3DES_EDE_CBC_SHA",
    "TLS_ECDHE_RSA_WITH_AES_128_CBC_SHA",
    "TLS_ECDHE_RSA_WITH_AES_128_CBC_SHA256",
    "TLS_ECDHE_RSA_WITH_AES_128_GCM_SHA256",
    "TLS_ECDHE_RSA_WITH_AES_256_CBC_SHA",
    "TLS_ECDHE_RSA_WITH_AES_256_GCM_SHA384",
    "TLS_ECDHE_RSA_WITH_CHACHA20_POLY1305_SHA256",
    "TLS_ECDHE_RSA_WITH_RC4_128_SHA",
    "TLS_RSA_WITH_3DES_EDE_CBC_SHA",
    "TLS_RSA_WITH_AES_128_CBC_SHA",
    "TLS_RSA_WITH_AES_128_CBC_SHA256",
    "TLS_RSA_WITH_AES_128_GCM_SHA256",
    "TLS_RSA_WITH_AES_256_CBC_SHA",
    "TLS_RSA_WITH_AES_256_GCM_SHA384",
    "TLS_RSA_WITH_RC4_128_SHA",
];

impl Tls {
    /// Whether there is no certificate.
    pub fn is_empty(&self) -> bool {
        self.cert.is_none() && self.key.is_none()
    }

    pub(super) fn for_clients(values: &Values, notices: &mut Vec<Notice>) -> Tls {
        let given = Tls {
            cert: path(values, "cert-file"),
            key: path(values, "key-file"),
            client_cert: path(values, "client-cert-file"),
            client_key: path(values, "client-key-file"),
            trusted_ca: path(values, "trusted-ca-file"),
            crl: path(values, "client-crl-file"),
            client_cert_auth: values.bool("client-cert-auth"),
            allowed_cns: values.list("client-transport-security.allowed-cn"),
            allowed_hostnames: values.list("client-cert-allowed-hostname"),
            auto: values.bool("auto-tls"),
            skip_san_check: false,
        };
        let others = [
            "client-cert-file",
            "client-key-file",
            "trusted-ca-file",
            "client-crl-file",
            "client-cert-auth",
            "client-transport-security.allowed-cn",
            "client-cert-allowed-hostname",
        ];
        given.alone_if_auto("auto-tls", &others, values, notices)
    }

    pub(super) fn for_peers(values: &Values, notices: &mut Vec<Notice>) -> Tls {
        let given = Tls {
            cert: path(values, "peer-cert-file"),
            key: path(values, "peer-key-file"),
            client_cert: path(values, "peer-client-cert-file"),
            client_key: path(values, "peer-client-key-file"),
            trusted_ca: path(values, "peer-trusted-ca-file"),
            crl: path(values, "peer-crl-file"),
            client_cert_auth: values.bool("peer-client-cert-auth"),
            allowed_cns: values.list("peer-cert-allowed-cn"),
            allowed_hostnames: values.list("peer-cert-allowed-hostname"),
            auto: values.bool("peer-auto-tls"),
            skip_san_check: values.bool("peer-skip-client-san-verification"),
        };
        let others = [
            "peer-client-cert-file",
            "peer-client-key-file",
            "peer-trusted-ca-file",
            "peer-crl-file",
            "peer-client-cert-auth",
            "peer-cert-allowed-cn",
            "peer-cert-allowed-hostname",
            "peer-skip-client-san-verification",
        ];
        given.alone_if_auto("peer-auto-tls", &others, values, notices)
    }

    /// Drops the settings in `others` if the certificate is generated automatically, as in etcd (upstream:
    /// server/embed/config.go, `PeerSelfCert`). Self-signed certificates could not pass verification against a CA.
    fn alone_if_auto(self, auto: &str, others: &[&str], values: &Values, notices: &mut Vec<Notice>) -> Tls {
        if !self.auto || !self.is_empty() {
            return self;
        }
        let dropped: Vec<&str> = others.iter().copied().filter(|name| values.is_changed(name)).collect();
        if !dropped.is_empty() {
            let message = format!("--{auto} accepts all clients and members: these settings have no effect");
            notices.push(Notice::warn(message).with("settings", dropped.join(", ")));
        }
        Tls { auto: true, ..Tls::default() }
    }

    /// Checks whether the settings are consistent and the files readable. Their contents are checked when
    /// they are used.
    ///
    /// # Errors
    /// Returns the violated rule with etcd's error text.
    pub(super) fn check(&self, read: &dyn Fn(&Path) -> io::Result<Vec<u8>>) -> Result<(), Problem> {
        if self.is_empty() {
            return Ok(());
        }
        let (Some(_), Some(_)) = (&self.cert, &self.key) else {
            return Err(Problem::Start(format!(
                "KeyFile and CertFile must both be present[key: {}, cert: {}]",
                shown(&self.key),
                shown(&self.cert)
            )));
        };
        if self.client_cert.is_some() != self.client_key.is_some() {
            return Err(Problem::Start(format!(
                "ClientKeyFile and ClientCertFile must both be present or both absent: key: {}, cert: {}]",
                shown(&self.client_key),
                shown(&self.client_cert)
            )));
        }
        if !self.allowed_cns.is_empty() && !self.allowed_hostnames.is_empty() {
            return Err(Problem::Start(format!(
                "AllowedCNs and AllowedHostnames are mutually exclusive (cns={}, hostnames={})",
                quote_list(&self.allowed_cns),
                quote_list(&self.allowed_hostnames)
            )));
        }
        let files = [&self.cert, &self.key, &self.client_cert, &self.client_key, &self.trusted_ca, &self.crl];
        for file in files.into_iter().flatten() {
            read(file).map_err(|error| Problem::Start(open_error(file, &error)))?;
        }
        Ok(())
    }
}

/// The error text of Go for a file that cannot be opened.
pub(crate) fn open_error(path: &Path, error: &io::Error) -> String {
    let text = error.to_string();
    let reason = text.split(" (os error").next().unwrap_or_default();
    let mut letters = reason.chars();
    let reason: String = letters.next().map(|c| c.to_ascii_lowercase()).into_iter().chain(letters).collect();
    format!("open {}: {reason}", path.display())
}

impl TlsPolicy {
    /// # Errors
    /// Returns the violated rule with etcd's error text.
    pub(super) fn build(values: &Values) -> Result<TlsPolicy, Problem> {
        let min = values.text("tls-min-version");
        let max = values.text("tls-max-version");
        let version_min = version(&min)?;
        let version_max = version(&max)?;
        if version_max.is_some() && version_min > version_max {
            return Err(Problem::Flags(format!("min version ({min}) is greater than max version ({max})")));
        }
        let cipher_suites = values.list("cipher-suites");
        if version_min == Some(TlsVersion::Tls13) && !cipher_suites.is_empty() {
            return Err(Problem::Flags(
                "cipher suites cannot be configured when only TLS1.3 is enabled".into(),
            ));
        }
        Ok(TlsPolicy {
            version_min,
            version_max,
            cipher_suites: cipher_suites.into_iter().map(full_name).collect(),
            self_signed_years: u32::try_from(values.unsigned("self-signed-cert-validity"))
                .unwrap_or(u32::MAX),
        })
    }

    /// # Errors
    /// Fails if etcd does not know the name of a cipher suite.
    pub(super) fn check_cipher_suites(&self) -> Result<(), Problem> {
        match self.cipher_suites.iter().find(|name| !CIPHER_SUITES.contains(&name.as_str())) {
            Some(name) => Err(Problem::Start(format!("unexpected TLS cipher suite {}", quote(name)))),
            None => Ok(()),
        }
    }
}

/// The full name of a cipher suite. Two suites also have a short name.
fn full_name(name: String) -> String {
    match name.as_str() {
        "TLS_ECDHE_RSA_WITH_CHACHA20_POLY1305" | "TLS_ECDHE_ECDSA_WITH_CHACHA20_POLY1305" => name + "_SHA256",
        _ => name,
    }
}

fn version(name: &str) -> Result<Option<TlsVersion>, Problem> {
    match name {
        "" => Ok(None),
        "TLS1.2" => Ok(Some(TlsVersion::Tls12)),
        "TLS1.3" => Ok(Some(TlsVersion::Tls13)),
        _ => {
            let name = quote(name);
            Err(Problem::Flags(format!("unexpected TLS version {name} (must be one of: TLS1.2, TLS1.3)")))
        }
    }
}

fn path(values: &Values, name: &str) -> Option<PathBuf> {
    values.text_option(name).map(PathBuf::from)
}

fn shown(path: &Option<PathBuf>) -> String {
    path.as_ref().map(|path| path.display().to_string()).unwrap_or_default()
}
