//! SRV records with the addresses for clients.

use std::fmt;

use crate::{Names, Service};

/// An address for clients.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ClientEndpoint {
    /// Whether it uses TLS, according to the name of the record.
    pub secure: bool,
    /// The record. Its target has no trailing dot.
    pub service: Service,
}

impl fmt::Display for ClientEndpoint {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let scheme = if self.secure { "https" } else { "http" };
        write!(f, "{scheme}://{}:{}", self.service.target, self.service.port)
    }
}

/// Looks up `_etcd-client-ssl[-SUFFIX]._tcp.DOMAIN` and `_etcd-client[-SUFFIX]._tcp.DOMAIN`.
///
/// # Errors
/// Returns etcd's error message if there are no records.
pub async fn client_endpoints(
    names: &impl Names,
    domain: &str,
    suffix: &str,
) -> Result<Vec<ClientEndpoint>, String> {
    let mut endpoints = Vec::new();
    let mut problems = Vec::new();
    for (secure, service) in [(true, "etcd-client-ssl"), (false, "etcd-client")] {
        let dash = if suffix.is_empty() { "" } else { "-" };
        let name = format!("_{service}{dash}{suffix}._tcp.{domain}");
        match names.services(&name).await {
            Ok(services) => endpoints.extend(services.into_iter().map(|mut service| {
                service.target.truncate(service.target.trim_end_matches('.').len());
                ClientEndpoint { secure, service }
            })),
            Err(error) => problems.push(format!("lookup {name}: {error}")),
        }
    }
    match problems.as_slice() {
        [https, http] => Err(format!("dns lookup errors: {https} and {http}")),
        _ => Ok(endpoints),
    }
}

#[cfg(test)]
mod tests {
    use std::{
        io,
        net::{IpAddr, Ipv4Addr},
    };

    use super::*;

    /// A resolver that knows one name.
    struct One(&'static str);

    impl Names for One {
        async fn services(&self, name: &str) -> io::Result<Vec<Service>> {
            let service = Service { priority: 1, weight: 2, target: "m1.example.com.".into(), port: 2379 };
            if name == self.0 { Ok(vec![service]) } else { Err(io::ErrorKind::NotFound.into()) }
        }

        async fn address(&self, _: &str) -> io::Result<IpAddr> {
            Ok(Ipv4Addr::LOCALHOST.into())
        }
    }

    fn ask(known: &'static str, suffix: &str) -> Result<Vec<String>, String> {
        let runtime = tokio::runtime::Builder::new_current_thread().build().expect("a runtime");
        let found = runtime.block_on(client_endpoints(&One(known), "example.com", suffix));
        found.map(|found| found.iter().map(ToString::to_string).collect())
    }

    #[test]
    fn the_service_name_determines_whether_tls_is_used() {
        let secure = ask("_etcd-client-ssl._tcp.example.com", "");
        assert_eq!(secure, Ok(vec!["https://m1.example.com:2379".to_owned()]));
        let plain = ask("_etcd-client-x._tcp.example.com", "x");
        assert_eq!(plain, Ok(vec!["http://m1.example.com:2379".to_owned()]));
        let error = ask("", "x").expect_err("there are no records");
        assert!(
            error.starts_with("dns lookup errors: lookup _etcd-client-ssl-x._tcp.example.com: "),
            "{error}"
        );
        assert!(error.contains(" and lookup _etcd-client-x._tcp.example.com: "), "{error}");
    }
}
