//! Asks the system's name servers, in the way of Go's resolver (`net/dnsclient_unix.go`).
//!
//! The library's resolver asks two servers at once and believes the faster one, stops at the first server's error, and
//! loses SRV records behind a CNAME. Members would then find different clusters. So it only makes single exchanges here.

use std::{fs, io, net::IpAddr, pin::Pin, sync::Arc};

use golang::preferred_address;
use hickory_resolver::{
    Hosts, NameServerPool, PoolContext, TlsConfig,
    config::{ResolverConfig, ResolverOpts},
    net::{DnsError, DnsHandle, NetError, runtime::TokioRuntimeProvider, xfer::FirstAnswer},
    proto::{
        op::{DnsRequestOptions, Query},
        rr::{Name, RData, Record, RecordType},
    },
    system_conf::parse_resolv_conf,
};

use crate::srv::{Names, Service};

/// What a `resolv.conf` without name servers means.
const LOCAL_SERVERS: &[u8] = b"\nnameserver 127.0.0.1\nnameserver ::1\n";

/// The system's resolver.
pub struct SystemNames {
    /// One for each name server, in the order of the file.
    servers: Vec<NameServerPool<TokioRuntimeProvider>>,
    search: Vec<Name>,
    options: ResolverOpts,
    hosts: Hosts,
}

/// A lookup. The future is boxed so that the resolver is compiled once, here, instead of in every dependent crate.
type Lookup<'a, T> = Pin<Box<dyn Future<Output = io::Result<T>> + 'a>>;

impl SystemNames {
    /// Creates a resolver with the configuration of the system.
    ///
    /// # Errors
    /// Fails if the configuration is invalid.
    pub fn new() -> io::Result<SystemNames> {
        let (config, options) = parse(&fs::read("/etc/resolv.conf").unwrap_or_default())?;
        SystemNames::with(config, options, Hosts::from_system().unwrap_or_default())
    }

    fn with(config: ResolverConfig, options: ResolverOpts, hosts: Hosts) -> io::Result<SystemNames> {
        let context =
            Arc::new(PoolContext::new(options.clone(), TlsConfig::new().map_err(io::Error::other)?));
        let alone = |server| NameServerPool::from_config([server], Arc::clone(&context), Default::default());
        let search =
            if config.search.is_empty() { config.domain.into_iter().collect() } else { config.search };
        Ok(SystemNames {
            servers: config.name_servers.into_iter().map(alone).collect(),
            search,
            options,
            hosts,
        })
    }

    /// The records of the first full name that has any. `NotFound` only if the servers have denied every full name.
    async fn search(&self, name: &Name, kinds: &[RecordType]) -> io::Result<Vec<Record>> {
        let domains = if name.is_fqdn() { &[] } else { &self.search[..] };
        let mut full: Vec<_> =
            domains.iter().filter_map(|domain| name.clone().append_domain(domain).ok()).collect();
        let mut bare = name.clone();
        bare.set_fqdn(true);
        full.insert(if usize::from(name.num_labels()) > self.options.ndots { 0 } else { full.len() }, bare);
        let mut failure = io::Error::new(io::ErrorKind::NotFound, format!("lookup {name}: no such host"));
        for name in full {
            let mut records = Vec::new();
            for kind in kinds {
                match self.ask(Query::query(name.clone(), *kind)).await {
                    Ok(answers) => {
                        records.extend(answers.into_iter().filter(|one| one.record_type() == *kind));
                    }
                    Err(error) => failure = io::Error::other(format!("lookup {name}: {error}")),
                }
            }
            if !records.is_empty() {
                return Ok(records);
            }
        }
        Err(failure)
    }

    /// The answer of the first server that gives one. That a name does not exist is an answer too.
    async fn ask(&self, query: Query) -> Result<Vec<Record>, NetError> {
        let mut options = DnsRequestOptions::default();
        options.use_edns = self.options.edns0;
        let mut failure = NetError::NoConnections;
        for server in (0..self.options.attempts.max(1)).flat_map(|_| &self.servers) {
            match server.lookup(query.clone(), options).first_answer().await {
                Ok(response) => return Ok(response.into_message().answers),
                // A mere referral to other servers is no answer.
                Err(NetError::Dns(DnsError::NoRecordsFound(none)))
                    if none.ns.is_none() || none.soa.is_some() =>
                {
                    return Ok(Vec::new());
                }
                Err(error) => failure = error,
            }
        }
        Err(failure)
    }

    fn ask_for_services<'a>(&'a self, name: &'a str) -> Lookup<'a, Vec<Service>> {
        Box::pin(async move {
            let found = self.search(&name_of(name)?, &[RecordType::SRV]).await?;
            let mut records: Vec<_> = found
                .iter()
                .filter_map(|record| match &record.data {
                    RData::SRV(srv) => Some(Service {
                        priority: srv.priority,
                        weight: srv.weight,
                        target: srv.target.to_ascii(),
                        port: srv.port,
                    }),
                    _ => None,
                })
                .collect();
            records.sort_unstable();
            Ok(records)
        })
    }

    fn ask_for_address<'a>(&'a self, host: &'a str) -> Lookup<'a, IpAddr> {
        Box::pin(async move {
            let (name, kinds) = (name_of(host)?, [RecordType::A, RecordType::AAAA]);
            let listed = kinds
                .iter()
                .filter_map(|kind| self.hosts.lookup_static_host(&Query::query(name.clone(), *kind)));
            let mut records: Vec<Record> = listed.flat_map(|found| found.answers().to_vec()).collect();
            if records.is_empty() {
                records = self.search(&name, &kinds).await?;
            }
            preferred_address(records.iter().filter_map(|record| record.data.ip_addr()))
                .ok_or_else(|| io::Error::new(io::ErrorKind::NotFound, format!("no address of {host}")))
        })
    }
}

fn parse(file: &[u8]) -> io::Result<(ResolverConfig, ResolverOpts)> {
    parse_resolv_conf(file)
        .or_else(|_| parse_resolv_conf([file, LOCAL_SERVERS].concat()))
        .map_err(io::Error::other)
}

fn name_of(text: &str) -> io::Result<Name> {
    Name::from_str_relaxed(text).map_err(|error| io::Error::new(io::ErrorKind::NotFound, error))
}

impl Names for SystemNames {
    async fn services(&self, name: &str) -> io::Result<Vec<Service>> {
        self.ask_for_services(name).await
    }

    async fn address(&self, host: &str) -> io::Result<IpAddr> {
        self.ask_for_address(host).await
    }
}

#[cfg(test)]
mod tests {
    use std::{net::UdpSocket, thread};

    use hickory_resolver::config::{ConnectionConfig, NameServerConfig};

    use super::*;
    use crate::srv::tests::record;

    const SERVFAIL: u8 = 2;
    const NXDOMAIN: u8 = 3;
    const REFUSED: u8 = 5;

    /// A name server that answers with `code`. With 0, each name below `test` is a CNAME of a name with two SRV records,
    /// 127.0.0.9 and ::1. An empty packet ends it.
    fn serve(socket: &UdpSocket, code: u8) {
        let mut query = [0; 512];
        while let Ok((len @ 1.., from)) = socket.recv_from(&mut query) {
            // The question follows the 12-byte header, and consists of labels, a zero byte, the type and the class.
            let end = 12 + query[12..len].iter().position(|byte| *byte == 0).expect("a name ends") + 5;
            let kind = u16::from_be_bytes([query[end - 4], query[end - 3]]);
            let code = if code == 0 && !query[..end - 4].ends_with(b"\x04test\0") { NXDOMAIN } else { code };
            let mut reply = query[..2].to_vec();
            reply.extend([0x81, 0x80 | code, 0, 1, 0, 0, 0, 0, 0, 0]);
            reply.extend(&query[12..end]);
            let mut add = |name: &[u8], kind: u16, data: &[u8]| {
                reply[7] += 1;
                reply.extend(
                    [name, &kind.to_be_bytes(), &[0, 1, 0, 0, 0, 60, 0, data.len() as u8], data].concat(),
                );
            };
            if code == 0 {
                let real = b"\x04real\x04test\0";
                add(&[0xc0, 12], 5, real);
                let records = match kind {
                    1 => vec![vec![127, 0, 0, 9]],
                    28 => vec![std::net::Ipv6Addr::LOCALHOST.octets().to_vec()],
                    _ => vec![srv(20, 2381, b"b"), srv(10, 2380, b"xn--bcher-kva")],
                };
                records.iter().for_each(|data| add(real, kind, data));
            }
            socket.send_to(&reply, from).expect("a reply");
        }
    }

    fn srv(priority: u16, port: u16, host: &[u8]) -> Vec<u8> {
        let mut data = [priority.to_be_bytes(), 0_u16.to_be_bytes(), port.to_be_bytes()].concat();
        data.push(host.len() as u8);
        data.extend(host);
        data.extend(b"\x04test");
        data.push(0);
        data
    }

    /// Looks a name up at servers with these codes, with the search domains `other` and `test`.
    fn look_up(codes: &[u8], name: &str) -> Result<(Vec<Service>, IpAddr), io::ErrorKind> {
        let (mut servers, mut running) = (Vec::new(), Vec::new());
        for &code in codes {
            let socket = UdpSocket::bind("127.0.0.1:0").expect("a port");
            let at = socket.local_addr().expect("an address");
            let mut connection = ConnectionConfig::udp();
            connection.port = at.port();
            servers.push(NameServerConfig::new(at.ip(), true, vec![connection]));
            running.push((at, thread::spawn(move || serve(&socket, code))));
        }
        let search = ["other", "test"].map(|domain| name_of(domain).expect("a name")).to_vec();
        let config = ResolverConfig::from_parts(None, search, servers);
        let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build().expect("a runtime");
        let found: io::Result<_> = runtime.block_on(async {
            let names = SystemNames::with(config, ResolverOpts::default(), Hosts::default())?;
            Ok((names.services(name).await?, names.address(name).await?))
        });
        for (at, server) in running {
            UdpSocket::bind("127.0.0.1:0").and_then(|socket| socket.send_to(&[], at)).expect("a packet");
            server.join().expect("the server ends");
        }
        found.map_err(|error| error.kind())
    }

    #[test]
    fn the_first_server_that_answers_is_believed() {
        // The names must stay unchanged, because the ids of members are hashes of them.
        let records = vec![record(10, "xn--bcher-kva.test.", 2380), record(20, "b.test.", 2381)];
        let known = Ok((records, IpAddr::from([127, 0, 0, 9])));
        for codes in [&[0][..], &[0, NXDOMAIN], &[SERVFAIL, REFUSED, 0]] {
            for name in ["_etcd-server._tcp.test", "b.test.", "b"] {
                assert_eq!(look_up(codes, name), known, "{codes:?} {name}");
            }
        }
        assert_eq!(look_up(&[NXDOMAIN, 0], "b"), Err(io::ErrorKind::NotFound));
        assert_eq!(look_up(&[0], "b."), Err(io::ErrorKind::NotFound));
        assert_eq!(look_up(&[SERVFAIL], "b"), Err(io::ErrorKind::Other));
    }

    #[test]
    fn a_file_without_name_servers_means_this_machine() {
        let servers = |file: &str| -> Vec<String> {
            let (config, _) = parse(file.as_bytes()).expect("it is valid");
            config.name_servers.iter().map(|server| server.ip.to_string()).collect()
        };
        assert_eq!(servers("search test"), ["127.0.0.1", "::1"]);
        assert_eq!(servers("nameserver 127.0.0.53"), ["127.0.0.53"]);
    }
}
