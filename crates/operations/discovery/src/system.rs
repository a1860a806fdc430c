//! Asks the system's name servers.

use std::{io, net::IpAddr, pin::Pin};

use golang::preferred_address;
use hickory_resolver::{TokioResolver, proto::rr::RData};

use crate::srv::{Names, Service};

/// The system's resolver.
pub struct SystemNames(TokioResolver);

impl SystemNames {
    /// Creates a resolver with the configuration of the system.
    ///
    /// # Errors
    /// Fails if the configuration cannot be read.
    pub fn new() -> io::Result<SystemNames> {
        let builder = TokioResolver::builder_tokio().map_err(io::Error::other)?;
        Ok(SystemNames(builder.build().map_err(io::Error::other)?))
    }
}

/// A lookup. The future is boxed so that the resolver is compiled once, here, instead of in every dependent crate.
type Asked<'a, T> = Pin<Box<dyn Future<Output = io::Result<T>> + 'a>>;

impl SystemNames {
    fn ask_for_services<'a>(&'a self, name: &'a str) -> Asked<'a, Vec<Service>> {
        Box::pin(async move {
            let found = self.0.srv_lookup(name).await.map_err(io::Error::other)?;
            let mut records: Vec<_> = found
                .answers()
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

    fn ask_for_address<'a>(&'a self, host: &'a str) -> Asked<'a, IpAddr> {
        Box::pin(async move {
            let none = || io::Error::new(io::ErrorKind::NotFound, format!("no address of {host}"));
            preferred_address(self.0.lookup_ip(host).await.map_err(io::Error::other)?.iter()).ok_or_else(none)
        })
    }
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
    use super::*;
    use crate::srv::tests::record;

    /// A name server that returns the same SRV records for every name, and 127.0.0.9 and ::1 for every host. It
    /// exits after `queries` queries.
    fn serve(socket: std::net::UdpSocket, queries: usize) {
        for _ in 0..queries {
            let mut query = [0; 512];
            let Ok((len, from)) = socket.recv_from(&mut query) else { return };
            // The question follows the 12-byte header, and consists of labels, a zero byte, the type and the class.
            let end = 12 + query[12..len].iter().position(|byte| *byte == 0).expect("a name ends") + 5;
            let kind = u16::from_be_bytes([query[end - 4], query[end - 3]]);
            let records: Vec<Vec<u8>> = match kind {
                1 => vec![vec![127, 0, 0, 9]],
                28 => vec![std::net::Ipv6Addr::LOCALHOST.octets().to_vec()],
                33 => vec![srv(20, 2381, b"b"), srv(10, 2380, b"xn--bcher-kva")],
                _ => Vec::new(),
            };
            let mut reply = query[..2].to_vec();
            reply.extend([0x81, 0x80, 0, 1, 0, records.len() as u8, 0, 0, 0, 0]);
            reply.extend(&query[12..end]);
            for data in records {
                reply.extend([0xc0, 12]);
                reply.extend(kind.to_be_bytes());
                reply.extend([0, 1, 0, 0, 0, 60, 0, data.len() as u8]);
                reply.extend(data);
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

    #[test]
    fn real_queries_are_asked_and_answers_understood() {
        use hickory_resolver::{
            config::{ConnectionConfig, NameServerConfig, ResolverConfig},
            net::runtime::TokioRuntimeProvider,
        };
        let socket = std::net::UdpSocket::bind("127.0.0.1:0").expect("a port");
        socket.set_read_timeout(Some(std::time::Duration::from_secs(20))).expect("a socket has a timeout");
        let at = socket.local_addr().expect("an address");
        let server = std::thread::spawn(move || serve(socket, 3));
        let mut connection = ConnectionConfig::udp();
        connection.port = at.port();
        let name_server = NameServerConfig::new(at.ip(), true, vec![connection]);
        let config = ResolverConfig::from_parts(None, Vec::new(), vec![name_server]);
        let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build().expect("a runtime");
        let found = runtime.block_on(async {
            let builder = TokioResolver::builder_with_config(config, TokioRuntimeProvider::default());
            let names = SystemNames(builder.build().expect("a resolver"));
            (names.services("_etcd-server._tcp.example.com").await, names.address("b.test.").await)
        });
        server.join().expect("the server ends");
        // The names must stay unchanged, because the ids of members are hashes of them.
        let records = [record(10, "xn--bcher-kva.test.", 2380), record(20, "b.test.", 2381)];
        assert_eq!(found.0.expect("an answer"), records);
        assert_eq!(found.1.expect("an answer"), IpAddr::from([127, 0, 0, 9]), "though there is one of IPv6");
    }
}
