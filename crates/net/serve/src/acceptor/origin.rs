//! Checks that a member connects from an address that its certificate names. Certificates without host names
//! and addresses are accepted from everywhere (upstream: client/pkg/transport/listener_tls.go, checkCertSAN).

#[cfg_attr(not(feature = "dns"), path = "origin/reverse/libc.rs")]
mod reverse;

use std::{
    net::{IpAddr, SocketAddr},
    pin::Pin,
};

use tokio::net::lookup_host;

use tls::der;

/// Maximum number of names in a certificate that are looked up; further ones are ignored.
const NAMES_MAX: usize = 64;

/// Why a certificate is refused.
#[derive(Debug, PartialEq, Eq, thiserror::Error)]
#[expect(missing_docs, reason = "the texts say it")]
pub enum OriginError {
    #[error("address {0}: missing port in address")]
    NoAddress(String),
    #[error("tls: certificate is not readable")]
    Unreadable,
    #[error("x509: certificate is valid for {}, not {host}", join(.addresses))]
    Address { host: IpAddr, addresses: Vec<IpAddr> },
    #[error("tls: {:?} does not match any of DNSNames {names:?}{}", host.to_string(), lookup_limit())]
    Name { host: IpAddr, names: Vec<String> },
}

fn lookup_limit() -> String {
    if cfg!(feature = "dns") {
        return String::new();
    }
    format!(" ({})", usertext::needs_feature("finding more than the first name of an address", "discovery"))
}

fn join(addresses: &[IpAddr]) -> String {
    addresses.iter().map(IpAddr::to_string).collect::<Vec<_>>().join(", ")
}

/// Checks a verified certificate against the address of its sender, `host:port`.
///
/// # Errors
/// Fails if the certificate names hosts or addresses, and none of them matches.
pub async fn check(certificate: &[u8], remote: &str) -> Result<(), OriginError> {
    let named = der::names(certificate).ok_or(OriginError::Unreadable)?;
    if named.addresses.is_empty() && named.hosts.is_empty() {
        return Ok(());
    }
    let remote: SocketAddr = remote.parse().map_err(|_| OriginError::NoAddress(remote.to_owned()))?;
    let host = remote.ip().to_canonical();
    if named.addresses.contains(&host) {
        return Ok(());
    }
    if named.hosts.is_empty() {
        return Err(OriginError::Address { host, addresses: named.addresses });
    }
    if has_name(host, &named.hosts).await {
        return Ok(());
    }
    Err(OriginError::Name { host, names: named.hosts })
}

/// Whether a reverse lookup of the address, or a forward lookup of one of `names`, shows that they belong together. The
/// future is boxed, so that the resolver is compiled with this crate, and not again with each crate that uses it.
fn has_name(host: IpAddr, names: &[String]) -> Pin<Box<dyn Future<Output = bool> + Send + '_>> {
    Box::pin(async move { is_called(host, names).await || resolves_to(host, names).await })
}

/// Whether a reverse lookup of the address returns one of `names`, which may begin with `*.`.
async fn is_called(host: IpAddr, names: &[String]) -> bool {
    reverse::names(host).await.iter().any(|called| fits(called, names))
}

/// Compares without regard to case, because the hosts file is read in lower case.
fn fits(called: &str, names: &[String]) -> bool {
    let called = called.to_ascii_lowercase();
    names.iter().map(|name| name.to_ascii_lowercase()).any(|name| match name.strip_prefix('*') {
        Some(suffix) if suffix.starts_with('.') => called.ends_with(suffix),
        _ => called == name,
    })
}

/// Whether one of `names` resolves to the address.
async fn resolves_to(host: IpAddr, names: &[String]) -> bool {
    let plain = names.iter().filter(|name| !name.starts_with("*."));
    for name in plain.take(NAMES_MAX) {
        if let Ok(mut found) = lookup_host((name.as_str(), 0)).await
            && found.any(|address| address.ip().to_canonical() == host)
        {
            return true;
        }
    }
    false
}

#[cfg(test)]
mod tests {
    use rcgen::{CertificateParams, KeyPair};

    use super::*;

    fn certificate(names: &[&str]) -> Vec<u8> {
        let names = names.iter().map(|name| (*name).to_owned()).collect::<Vec<_>>();
        let params = CertificateParams::new(names).unwrap();
        params.self_signed(&KeyPair::generate().unwrap()).unwrap().der().to_vec()
    }

    #[tokio::test]
    async fn certificates_must_match_the_source_address() {
        let cases: [(&[&str], &str, bool); 8] = [
            (&[], "192.0.2.1:7", true),
            (&["192.0.2.1", "192.0.2.9"], "192.0.2.9:7", true),
            (&["192.0.2.1"], "[::ffff:192.0.2.1]:7", true),
            (&["192.0.2.1"], "192.0.2.2:7", false),
            (&["2001:db8::1"], "[2001:db8::1]:7", true),
            (&["localhost", "192.0.2.1"], "127.0.0.1:7", true),
            (&["127.0.0.1"], "@", false),
            (&[], "@", true),
        ];
        for (names, remote, expected) in cases {
            let result = check(&certificate(names), remote).await;
            assert_eq!(result.is_ok(), expected, "{names:?} from {remote}: {result:?}");
        }
        assert_eq!(check(b"noise", "192.0.2.1:7").await, Err(OriginError::Unreadable));
        let error = check(&certificate(&["192.0.2.1"]), "192.0.2.2:7").await.unwrap_err();
        assert_eq!(error.to_string(), "x509: certificate is valid for 192.0.2.1, not 192.0.2.2");
    }

    #[tokio::test]
    async fn the_loopback_address_has_a_name() {
        let names = reverse::names(IpAddr::from([127, 0, 0, 1])).await;
        assert!(names.iter().any(|name| name.starts_with("localhost")), "{names:?}");
    }

    #[test]
    fn wildcards_replace_the_first_label() {
        let names = ["*.cluster.example".to_owned(), "m1.example".to_owned()];
        for (called, expected) in [
            ("a.cluster.example", true),
            ("A.Cluster.Example", true),
            ("M1.example", true),
            ("cluster.example", false),
            ("m1.example", true),
            ("m2.example", false),
        ] {
            assert_eq!(fits(called, &names), expected, "{called}");
        }
    }
}
