//! SRV records that name the members.

use std::{
    io,
    net::{IpAddr, SocketAddr},
};

use telemetry::log;

/// An SRV record.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Service {
    /// Records with the lowest number are used first.
    pub priority: u16,
    /// Its share of the connections among records of the same priority.
    pub weight: u16,
    /// The host, unchanged.
    pub target: String,
    /// Its port.
    pub port: u16,
}

/// Resolves names.
#[allow(async_fn_in_trait, reason = "the futures are awaited on the caller's thread, so they need no bounds")]
pub trait Names {
    /// The SRV records of a name, sorted.
    ///
    /// # Errors
    /// `NotFound` if there are none; another kind if no name server answers.
    async fn services(&self, name: &str) -> io::Result<Vec<Service>>;

    /// The address that etcd would use for a host: see [`golang::preferred_address`].
    ///
    /// # Errors
    /// Like [`Names::services`].
    async fn address(&self, host: &str) -> io::Result<IpAddr>;
}

/// The members in DNS.
#[derive(Debug, Default, PartialEq, Eq)]
pub struct Found {
    /// `name=url` for each member. The local member has its own name; the other members are numbered.
    pub members: Vec<String>,
    /// Errors, which only matter if there are no members.
    pub problems: Vec<String>,
}

/// Looks up `_etcd-server-ssl[-SUFFIX]._tcp.DOMAIN` and `_etcd-server[-SUFFIX]._tcp.DOMAIN`. The local member is the
/// one whose address is in `own`, the advertised peer URLs.
pub async fn from_dns(names: &impl Names, domain: &str, suffix: &str, name: &str, own: &[String]) -> Found {
    let mut found = Found::default();
    for (scheme, service) in [("https", "etcd-server-ssl"), ("http", "etcd-server")] {
        let service = if suffix.is_empty() { service.to_owned() } else { format!("{service}-{suffix}") };
        let asked = one_service(names, scheme, &service, domain, name, own).await;
        let (members, problem) = match asked {
            Ok(members) => (members, None),
            Err(error) => {
                (Vec::new(), Some(format!("error querying DNS SRV records for _{service} {error}")))
            }
        };
        let what = match scheme {
            "https" => "get cluster for etcd-server-ssl SRV",
            _ => "get cluster for etcd-server SRV",
        };
        log!(Info, what,
            "service-scheme" => scheme, "service-name" => service, "server-name" => name.to_owned(),
            "discovery-srv" => domain.to_owned(), "advertise-peer-urls" => own.join(","),
            "found-cluster" => members.join(","), "error" => problem.clone().unwrap_or_default());
        found.members.extend(members);
        found.problems.extend(problem);
    }
    found
}

/// Returns the members in the records of one service. Their numbers start at 0 for each service, as in etcd.
async fn one_service(
    names: &impl Names,
    scheme: &str,
    service: &str,
    domain: &str,
    name: &str,
    own: &[String],
) -> io::Result<Vec<String>> {
    let mut mine: Vec<(SocketAddr, &str)> = Vec::new();
    for url in own {
        let (scheme, authority) = url.split_once("://").unwrap_or(("", url));
        mine.push((resolve(names, authority).await?, scheme));
    }
    let mut members = Vec::new();
    let mut unnamed = 0;
    let mut problem = None;
    for Service { target, port, .. } in names.services(&format!("_{service}._tcp.{domain}")).await? {
        let address = match resolve(names, &format!("{target}:{port}")).await {
            Ok(address) => address,
            Err(error) if error.kind() == io::ErrorKind::NotFound => {
                problem = Some(error);
                continue;
            }
            // Without this member, the others would found a smaller cluster of their own.
            Err(error) => return Err(error),
        };
        let host = target.strip_suffix('.').unwrap_or(&target);
        match mine.iter().find(|(own, _)| *own == address) {
            Some((_, advertised)) if *advertised != scheme => {
                problem = Some(io::Error::other(format!(
                    "bootstrap at {scheme}://{host}:{port} from DNS for {service} has scheme mismatch with expected peer {advertised}://{address}"
                )));
            }
            Some(_) => members.push(format!("{name}={scheme}://{host}:{port}")),
            None => {
                members.push(format!("{unnamed}={scheme}://{host}:{port}"));
                unnamed += 1;
            }
        }
    }
    match problem {
        Some(problem) if members.is_empty() => Err(problem),
        _ => Ok(members),
    }
}

async fn resolve(names: &impl Names, authority: &str) -> io::Result<SocketAddr> {
    let wrong = || io::Error::new(io::ErrorKind::InvalidInput, format!("{authority}: not HOST:PORT"));
    let (host, port) = authority.rsplit_once(':').ok_or_else(wrong)?;
    let port: u16 = port.parse().map_err(|_| wrong())?;
    let bare = host.strip_prefix('[').and_then(|host| host.strip_suffix(']')).unwrap_or(host);
    let address = match bare.parse() {
        Ok(address) => address,
        Err(_) => names.address(bare).await?,
    };
    Ok(SocketAddr::new(address, port))
}

#[cfg(test)]
pub(crate) mod tests {
    use std::collections::BTreeMap;

    use super::*;

    #[derive(Default)]
    struct Zone {
        services: BTreeMap<&'static str, Vec<(&'static str, u16)>>,
        hosts: BTreeMap<&'static str, [u8; 4]>,
    }

    impl Names for Zone {
        async fn services(&self, name: &str) -> io::Result<Vec<Service>> {
            let found = self.services.get(name).ok_or(io::ErrorKind::NotFound)?;
            let service = |(target, port): &(&str, u16)| record(0, target, *port);
            Ok(found.iter().map(service).collect())
        }

        async fn address(&self, host: &str) -> io::Result<IpAddr> {
            if host == "unanswered." {
                return Err(io::ErrorKind::TimedOut.into());
            }
            let found = self.hosts.get(host).copied().ok_or(io::ErrorKind::NotFound)?;
            Ok(IpAddr::from(found))
        }
    }

    pub(crate) fn record(priority: u16, target: &str, port: u16) -> Service {
        Service { priority, weight: 0, target: target.to_owned(), port }
    }

    fn zone() -> Zone {
        Zone {
            services: BTreeMap::from([
                (
                    "_etcd-server._tcp.example.com",
                    vec![("a.example.com.", 2380), ("b.example.com.", 2380), ("gone.", 1)],
                ),
                ("_etcd-server-z._tcp.example.com", vec![("a.example.com.", 2380), ("unanswered.", 2380)]),
                ("_etcd-server-ssl-x._tcp.example.com", vec![("a.example.com.", 2380)]),
            ]),
            hosts: BTreeMap::from([("a.example.com.", [10, 0, 0, 1]), ("b.example.com.", [10, 0, 0, 2])]),
        }
    }

    fn ask(suffix: &str, own: &str) -> Found {
        let runtime = tokio::runtime::Builder::new_current_thread().build().expect("a runtime");
        runtime.block_on(from_dns(&zone(), "example.com", suffix, "me", &[own.to_owned()]))
    }

    #[test]
    fn the_local_member_is_found_by_its_address() {
        let found = ask("", "http://10.0.0.2:2380");
        assert_eq!(found.members, ["0=http://a.example.com:2380", "me=http://b.example.com:2380"]);
        assert_eq!(found.problems.len(), 1, "nothing is said of TLS: {:?}", found.problems);
    }

    #[test]
    fn a_member_is_not_left_out_because_no_server_answers() {
        assert_eq!(ask("z", "http://10.0.0.1:2380").members, Vec::<String>::new());
    }

    #[test]
    fn the_suffix_and_the_scheme_are_part_of_the_service_name() {
        let found = ask("x", "http://10.0.0.1:2380");
        assert_eq!(found.members, Vec::<String>::new());
        assert!(found.problems[0].contains("scheme mismatch"), "{:?}", found.problems);
        assert_eq!(ask("x", "https://10.0.0.1:2380").members, ["me=https://a.example.com:2380"]);
        assert_eq!(ask("y", "https://10.0.0.1:2380").members, Vec::<String>::new());
    }
}
