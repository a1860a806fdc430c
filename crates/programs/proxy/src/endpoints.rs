//! The endpoints of the members, from flags or from DNS.

use std::{io, path::Path, sync::Arc, time::Duration};

use cmdline::Flags;
use discovery::{ClientEndpoint, SystemNames, client_endpoints};
use rustls::AlertDescription;
use rustls_pki_types::ServerName;
use telemetry::log;
use tls::ClientTls;
use tokio::{net::TcpStream, time::timeout};
use tokio_rustls::TlsConnector;

use crate::{failure::Failure, flag};

/// Timeout for checking whether a discovered endpoint answers.
const CHECK_TIMEOUT: Duration = Duration::from_secs(5);

/// An endpoint to connect to.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Target {
    pub(crate) host: String,
    pub(crate) port: u16,
    /// The priority, as in an SRV record. Targets with the lowest value are used first.
    pub(crate) priority: u16,
    /// The weight, as in an SRV record: the share of connections among targets of the same priority.
    pub(crate) weight: u16,
}

impl Target {
    /// Parses `HOST:PORT` or a URL. Only host and port are used.
    pub(crate) fn parse(endpoint: &str) -> Option<Target> {
        let authority = match endpoint.split_once("//") {
            Some((scheme, rest)) if scheme.is_empty() || scheme.ends_with(':') => {
                let authority = rest.split(['/', '?', '#']).next().unwrap_or_default();
                authority.rsplit_once('@').map_or(authority, |(_, address)| address)
            }
            _ => endpoint,
        };
        let (host, port) = split_host_port(authority)?;
        Some(Target { host: host.to_owned(), port: port.parse().ok()?, priority: 0, weight: 0 })
    }

    /// `HOST:PORT`, with an IPv6 address in brackets.
    pub(crate) fn address(&self) -> String {
        if self.host.contains(':') {
            format!("[{}]:{}", self.host, self.port)
        } else {
            format!("{}:{}", self.host, self.port)
        }
    }
}

/// Splits an address like Go's `SplitHostPort`: it needs exactly one colon outside brackets, and brackets around an
/// IPv6 address.
pub(crate) fn split_host_port(text: &str) -> Option<(&str, &str)> {
    if let Some(rest) = text.strip_prefix('[') {
        let (host, port) = rest.split_once("]:")?;
        return (!port.contains([':', '[', ']']) && !host.contains('[')).then_some((host, port));
    }
    let (host, port) = text.split_once(':')?;
    (!port.contains([':', '[', ']']) && !host.contains(['[', ']'])).then_some((host, port))
}

/// The members in the SRV records of `--discovery-srv`. Empty without that flag.
///
/// Unless `--insecure-discovery` is set, endpoints without TLS and endpoints that do not answer are left out.
/// `authorities` is the path of a CA file, or empty. One of the CAs must have signed the certificates of the remaining
/// endpoints.
///
/// # Errors
/// When DNS has no records.
pub(crate) async fn discover(flags: &Flags, authorities: &str) -> Result<Vec<ClientEndpoint>, Failure> {
    let domain = flags.get(flag::DISCOVERY_SRV);
    if domain.is_empty() {
        return Ok(Vec::new());
    }
    let names = SystemNames::new().map_err(Failure::stderr)?;
    let found = client_endpoints(&names, domain, flags.get(flag::DISCOVERY_SRV_NAME)).await;
    let found = found.map_err(Failure::stderr)?;
    log!(Info, "discovered cluster from SRV", "srv-server" => domain, "endpoints" => texts(&found));
    if flags.get(flag::INSECURE_DISCOVERY) {
        return Ok(found);
    }
    log!(Info, "validating discovered SRV endpoints", "srv-server" => domain, "endpoints" => texts(&found));
    let (valid, problems) = validate(found, domain, authorities).await;
    if problems.is_empty() {
        log!(Info, "using validated discovered SRV endpoints",
            "srv-server" => domain, "endpoints" => texts(&valid));
    } else {
        log!(Warn, "failed to validate discovered endpoints",
            "srv-server" => domain, "endpoints" => texts(&valid), "error" => problems.join(","));
    }
    Ok(valid)
}

fn texts(endpoints: &[ClientEndpoint]) -> Vec<String> {
    endpoints.iter().map(ToString::to_string).collect()
}

/// Returns the usable endpoints, and an error for each unusable endpoint.
async fn validate(
    found: Vec<ClientEndpoint>,
    domain: &str,
    authorities: &str,
) -> (Vec<ClientEndpoint>, Vec<String>) {
    let tls = match authorities {
        "" => None,
        path => match connector(Path::new(path)) {
            Ok(tls) => Some(tls),
            Err(error) => return (Vec::new(), vec![error]),
        },
    };
    let mut valid = Vec::new();
    let mut problems = Vec::new();
    for endpoint in found {
        if !endpoint.secure {
            problems.push(format!("\"{endpoint}\" is insecure"));
            continue;
        }
        match timeout(CHECK_TIMEOUT, check(&endpoint, domain, tls.as_ref())).await {
            Ok(Ok(())) => valid.push(endpoint),
            Ok(Err(error)) => problems.push(format!("\"{endpoint}\" failed to dial ({error})")),
            Err(_) => problems.push(format!("\"{endpoint}\" failed to dial (it did not answer in time)")),
        }
    }
    (valid, problems)
}

/// # Errors
/// When the file cannot be read, or contains no valid certificates.
fn connector(authorities: &Path) -> Result<TlsConnector, String> {
    let config = ClientTls { ca: Some(authorities.to_owned()), ..ClientTls::default() }.config()?;
    Ok(TlsConnector::from(Arc::new(config)))
}

/// Checks that an endpoint answers and, with `tls`, that its certificate is valid for the domain or for the endpoint's
/// host name.
async fn check(endpoint: &ClientEndpoint, domain: &str, tls: Option<&TlsConnector>) -> io::Result<()> {
    let address = (endpoint.service.target.as_str(), endpoint.service.port);
    let Some(tls) = tls else { return TcpStream::connect(address).await.map(drop) };
    let mut checked = Ok(());
    for name in [domain, address.0] {
        let name = ServerName::try_from(name.to_owned()).map_err(io::Error::other)?;
        checked = match tls.connect(name, TcpStream::connect(address).await?).await {
            Err(error) if !wants_certificate(&error) => Err(error),
            _ => return Ok(()),
        };
    }
    checked
}

/// Whether a server has refused the connection because the proxy sent no client certificate. That happens only after
/// the proxy has accepted the server's certificate.
fn wants_certificate(error: &io::Error) -> bool {
    use AlertDescription::{BadCertificate, CertificateRequired};
    let tls = error.get_ref().and_then(|error| error.downcast_ref::<rustls::Error>());
    matches!(tls, Some(rustls::Error::AlertReceived(BadCertificate | CertificateRequired)))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_host_and_port_of_an_endpoint_count() {
        for (text, address) in [
            ("127.0.0.1:2379", Some("127.0.0.1:2379")),
            ("http://a.example:1/x?y", Some("a.example:1")),
            ("https://user@[::1]:2379", Some("[::1]:2379")),
            ("//a:1", Some("a:1")),
            ("[fe80::1%lo]:1", Some("[fe80::1%lo]:1")),
            ("a", None),
            ("a:b", None),
            ("a:70000", None),
            ("::1:2379", None),
            ("[::1]", None),
            ("", None),
        ] {
            assert_eq!(Target::parse(text).map(|target| target.address()).as_deref(), address, "{text}");
        }
    }
}
