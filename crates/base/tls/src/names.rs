//! Allowed names: the other side's certificate must have at least one of them.

use std::net::IpAddr;

use rustls::{client::verify_server_name, server::ParsedCertificate};
use rustls_pki_types::{CertificateDer, ServerName};

use crate::der;

/// The required names. If there are none, all certificates are accepted.
#[derive(Clone, Debug, Default)]
pub struct CertNames {
    common_names: Vec<String>,
    hostnames: Vec<ServerName<'static>>,
}

/// The text is not a valid host name.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{0:?} is not a host name")]
pub struct BadName(pub String);

impl CertNames {
    /// Creates the list from common names and hosts.
    ///
    /// # Errors
    /// Fails if a host name is invalid.
    pub fn new(common_names: Vec<String>, hostnames: &[String]) -> Result<CertNames, BadName> {
        let host = |name: &String| ServerName::try_from(name.clone()).map_err(|_| BadName(name.clone()));
        Ok(CertNames { common_names, hostnames: hostnames.iter().map(host).collect::<Result<_, _>>()? })
    }

    /// Whether a verified certificate has one of the required names.
    pub fn allow(&self, leaf: &CertificateDer<'_>) -> bool {
        let named = |name: String| self.common_names.contains(&name);
        if !self.common_names.is_empty() && !der::common_name(leaf).is_some_and(named) {
            return false;
        }
        self.hostnames.is_empty() || self.hostnames.iter().any(|name| check_host(leaf, name).is_ok())
    }
}

/// Checks that a certificate is valid for a host. As in Go, an IPv4 address equals its IPv6 form (`::ffff:192.0.2.7`).
pub(crate) fn check_host(leaf: &CertificateDer<'_>, host: &ServerName<'_>) -> Result<(), rustls::Error> {
    let parsed = ParsedCertificate::try_from(leaf)?;
    if let ServerName::IpAddress(address) = host
        && let Some(names) = der::alternative_names(leaf)
        && names.addresses.contains(&IpAddr::from(*address).to_canonical())
    {
        return Ok(());
    }
    verify_server_name(&parsed, host)
}
