//! The flags about this server's TLS, about proxies in front of it, and about the kubelets behind it.

use std::path::PathBuf;

use kube_access::authentication::FrontProxy;
use serve::{NamedCertificate, TlsVersion};

use super::given::Given;

const ADDRESS_TYPES: [&str; 5] = ["Hostname", "InternalDNS", "InternalIP", "ExternalDNS", "ExternalIP"];

/// The flags that begin with `--kubelet-`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Kubelets {
    /// The CAs for kubelet certificates; `None` accepts any certificate.
    pub ca: Option<PathBuf>,
    /// The client certificate and key that this server presents to kubelets.
    pub identity: Option<(PathBuf, PathBuf)>,
    /// The port for a node that reports none.
    pub port: u16,
    /// Address types in order of preference. The first type that a node has is used.
    pub address_types: Vec<String>,
}

/// The flags that begin with `--tls-`, apart from the main certificate.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Handshakes {
    /// `None` for TLS 1.2.
    pub version_min: Option<TlsVersion>,
    /// Empty for the defaults.
    pub cipher_suites: Vec<String>,
    /// `--tls-sni-cert-key`.
    pub named: Vec<NamedCertificate>,
}

pub(super) fn kubelets(given: &mut Given) -> Result<Kubelets, String> {
    let mut address_types = given.list("kubelet-preferred-address-types");
    if address_types.is_empty() {
        address_types = ADDRESS_TYPES.map(str::to_owned).into();
    }
    Ok(Kubelets {
        ca: given.path("kubelet-certificate-authority"),
        identity: given.pair("kubelet-client-certificate", "kubelet-client-key")?,
        port: given.parsed("kubelet-port", "10250", "a port between 0 and 65535")?,
        address_types,
    })
}

pub(super) fn handshakes(given: &mut Given) -> Result<Handshakes, String> {
    let version_min = match given.text("tls-min-version", "").as_str() {
        // Versions before 1.2 are never accepted.
        "" | "VersionTLS10" | "VersionTLS11" | "VersionTLS12" => None,
        "VersionTLS13" => Some(TlsVersion::Tls13),
        other => {
            return Err(format!("--tls-min-version must be VersionTLS12 or VersionTLS13, not {other:?}"));
        }
    };
    let named = |text: String| {
        let (files, names) = text.split_once(':').unwrap_or((&text, ""));
        let names =
            names.split(',').map(str::trim).filter(|name| !name.is_empty()).map(str::to_owned).collect();
        match files.split(',').map(str::trim).collect::<Vec<_>>()[..] {
            [cert, key] => Ok(NamedCertificate { cert: cert.into(), key: key.into(), names }),
            _ => Err(format!("--tls-sni-cert-key must be CERT,KEY or CERT,KEY:NAME,NAME, not {text:?}")),
        }
    };
    Ok(Handshakes {
        version_min,
        cipher_suites: given.list("tls-cipher-suites"),
        named: given.repeated("tls-sni-cert-key").into_iter().map(named).collect::<Result<_, _>>()?,
    })
}

pub(super) fn front_proxy(given: &mut Given) -> FrontProxy {
    FrontProxy {
        ca: given.path("requestheader-client-ca-file"),
        allowed_names: given.list("requestheader-allowed-names"),
        name_headers: given.list("requestheader-username-headers"),
        uid_headers: given.list("requestheader-uid-headers"),
        group_headers: given.list("requestheader-group-headers"),
        extra_prefixes: given.list("requestheader-extra-headers-prefix"),
    }
}
