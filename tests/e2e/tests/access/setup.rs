//! A cluster with users and secrets, in each way that the peer port can be secured.

use std::{
    io::{self, Read, Write},
    net::{SocketAddr, TcpStream},
    path::{Path, PathBuf},
    process::{Command, Stdio},
    sync::Arc,
};

use e2e::{
    TIMEOUT, binary,
    http1::{self, Answer},
    server::{Exit, Server, poll, run_command},
};
use routes::{Port, Route};
use rustls::{ClientConnection, StreamOwned};
use tempfile::TempDir;
use tokio::net::TcpSocket;

/// A key that ann may not read. It is attached to a lease.
pub(super) const KEY: &str = "bob/hidden-key";
pub(super) const VALUE: &str = "hidden-value";
/// The name of the directory of backups.
pub(super) const LOCATION: &str = "hidden-location";

/// How members and clients identify themselves.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Security {
    /// Passwords, and no TLS.
    Plain,
    /// Passwords, and `--peer-auto-tls`.
    AutoTls,
    /// etcd's flags, with one authority of `mainstay cert` for clients and members.
    OneAuthority,
    /// `--certs-dir`.
    CertsDir,
}

pub(super) struct Member {
    pub(super) server: Server,
    pub(super) client: SocketAddr,
    pub(super) peer: SocketAddr,
    flags: Vec<String>,
}

/// The users are root, `all`, who may read every key, and ann, who may use `ann/`. Their password is `secret`.
pub(super) struct Setup {
    pub(super) security: Security,
    pub(super) members: Vec<Member>,
    pub(super) dir: TempDir,
    /// The lease of [`KEY`].
    pub(super) lease: i64,
    _ports: Vec<TcpSocket>,
}

/// Runs the binary without the variables of the test's environment.
pub(super) fn mainstay(args: &[&str], variables: &[(&str, &str)]) -> Exit {
    let mut command = Command::new(binary::mainstay());
    run_command(command.args(args).env_clear().envs(variables.iter().copied()).stdin(Stdio::null()))
}

pub(super) fn succeeded(exit: Exit) -> String {
    assert_eq!(exit.code, Some(0), "{exit:?}");
    exit.stdout
}

pub(super) fn free_port(ports: &mut Vec<TcpSocket>) -> SocketAddr {
    let (socket, address) = starter::ports::reserve().unwrap();
    ports.push(socket);
    address
}

impl Security {
    pub(super) fn has_certificates(self) -> bool {
        matches!(self, Security::OneAuthority | Security::CertsDir)
    }

    fn flags(self, certs: &Path, name: &str) -> Vec<String> {
        let certs = certs.display();
        let of_side = |side: &str| {
            [
                format!("--{side}cert-file={certs}/{name}.crt"),
                format!("--{side}key-file={certs}/{name}.key"),
                format!("--{side}trusted-ca-file={certs}/ca.crt"),
                format!("--{side}client-cert-auth"),
            ]
        };
        match self {
            Security::Plain => Vec::new(),
            Security::AutoTls => vec!["--peer-auto-tls".into()],
            Security::OneAuthority => [of_side(""), of_side("peer-")].concat(),
            Security::CertsDir => vec![format!("--certs-dir={certs}")],
        }
    }
}

impl Setup {
    /// Starts a cluster, and enables authentication.
    pub(super) fn start(security: Security, size: usize) -> Setup {
        let setup = Setup::without_users(security, size);
        for user in ["root", "all", "ann"] {
            setup.etcdctl(&format!("user add {user}:secret"));
            setup.etcdctl(&format!("role add {user}"));
            setup.etcdctl(&format!("user grant-role {user} {user}"));
        }
        setup.etcdctl("role grant-permission all read  --prefix");
        setup.etcdctl("role grant-permission ann readwrite ann/ --prefix");
        setup.etcdctl("auth enable");
        // A linearizable read with a login shows that a member has applied all this.
        for member in &setup.members {
            succeeded(setup.run_at(member, &["get", KEY]));
        }
        setup
    }

    pub(super) fn without_users(security: Security, size: usize) -> Setup {
        let dir = TempDir::new().unwrap();
        let certs = dir.path().join("certs");
        let names: Vec<String> = (0..size).map(|n| format!("m{n}")).collect();
        if security.has_certificates() {
            let cert = |args: &[&str]| {
                succeeded(mainstay(&[&["cert"], args, &["--dir", certs.to_str().unwrap()]].concat(), &[]));
            };
            cert(&["init"]);
            names.iter().for_each(|name| cert(&["member", name, "127.0.0.1"]));
            ["root", "all", "ann"].iter().for_each(|name| cert(&["user", name]));
        }
        let mut ports = Vec::new();
        let client_scheme = if security.has_certificates() { "https" } else { "http" };
        let peer_scheme = if security == Security::Plain { "http" } else { "https" };
        let peers: Vec<SocketAddr> = names.iter().map(|_| free_port(&mut ports)).collect();
        let initial: Vec<String> =
            names.iter().zip(&peers).map(|(name, peer)| format!("{name}={peer_scheme}://{peer}")).collect();
        let mut members = Vec::new();
        for (name, peer) in names.iter().zip(peers) {
            let client = free_port(&mut ports);
            let mut flags = security.flags(&certs, name);
            flags.extend([
                format!("--name={name}"),
                format!("--listen-client-urls={client_scheme}://{client}"),
                format!("--advertise-client-urls={client_scheme}://{client}"),
                format!("--listen-peer-urls={peer_scheme}://{peer}"),
                format!("--initial-advertise-peer-urls={peer_scheme}://{peer}"),
                format!("--initial-cluster={}", initial.join(",")),
                format!("--backup-to={}", dir.path().join(LOCATION).display()),
            ]);
            let others = "--listen-metrics-urls=http://127.0.0.1:0 --socket-reuse-port --ui --enable-pprof --bcrypt-cost=4 --heartbeat-interval=50 --election-timeout=500";
            flags.extend(others.split(' ').map(str::to_owned));
            members.push(Member { server: launch(&dir.path().join(name), &flags), client, peer, flags });
        }
        let mut setup = Setup { security, members, dir, lease: 0, _ports: ports };
        (0..size).for_each(|n| setup.wait_ready(n));
        let granted = setup.etcdctl("lease grant 3600");
        let lease = granted.split(' ').nth(1).unwrap();
        setup.etcdctl(&format!("put {KEY} {VALUE} --lease={lease}"));
        setup.lease = i64::from_str_radix(lease, 16).unwrap();
        setup
    }

    pub(super) fn wait_ready(&mut self, n: usize) {
        assert!(self.members[n].server.logs("ready to serve client requests"));
        self.members[n].server.read_listeners();
    }

    /// Starts a killed member again, without waiting. `changed` flags replace the earlier ones.
    pub(super) fn launch_again(&mut self, n: usize, changed: &[String]) {
        let member = &mut self.members[n];
        member.flags.extend_from_slice(changed);
        let data = member.server.data().to_owned();
        member.server = launch(&data, &member.flags);
    }

    pub(super) fn certs(&self) -> PathBuf {
        self.dir.path().join("certs")
    }

    /// Runs a command as root, with the first member as its endpoint.
    pub(super) fn run(&self, args: &[&str]) -> Exit {
        self.run_at(&self.members[0], args)
    }

    pub(super) fn run_at(&self, member: &Member, args: &[&str]) -> Exit {
        let certs = self.certs();
        let endpoint = member.client.to_string();
        let identity = if self.security.has_certificates() {
            ("MAINSTAY_CERTS_DIR", certs.to_str().unwrap())
        } else {
            ("MAINSTAY_USER", "root:secret")
        };
        mainstay(args, &[("MAINSTAY_ENDPOINTS", &endpoint), ("MAINSTAY_TIMEOUT", "20s"), identity])
    }

    pub(super) fn etcdctl(&self, line: &str) -> String {
        let args: Vec<&str> = ["etcdctl"].into_iter().chain(line.split(' ')).collect();
        succeeded(self.run(&args))
    }

    /// Sends a request to a port of the first member, with the certificate of this name. The body of a stream is not
    /// read.
    pub(super) fn send(
        &self,
        port: Port,
        certificate: Option<&str>,
        request: &Request,
    ) -> io::Result<Answer> {
        let member = &self.members[0];
        let (address, is_secure) = match port {
            Port::Client => (member.client, self.security.has_certificates()),
            Port::Metrics => (member.server.listeners().metrics.unwrap(), false),
            Port::Peer => (member.peer, self.security != Security::Plain),
        };
        let socket = TcpStream::connect(address)?;
        socket.set_read_timeout(Some(TIMEOUT))?;
        if !is_secure {
            return request.exchange(socket, address);
        }
        let file = |name: &str, ending: &str| self.certs().join(format!("{name}.{ending}"));
        let identity = certificate.map(|name| (file(name, "crt"), file(name, "key")));
        let mut config =
            ::tls::ClientTls { identity, skip_verify: true, ..Default::default() }.config().unwrap();
        config.alpn_protocols.clear();
        let connection = ClientConnection::new(Arc::new(config), address.ip().into()).unwrap();
        request.exchange(StreamOwned::new(connection, socket), address)
    }

    /// The ids of the cluster and its members, in hexadecimal. Every user can get them.
    pub(super) fn ids(&self) -> (String, Vec<String>) {
        let list: serde_json::Value = serde_json::from_str(&self.etcdctl("member list -w json")).unwrap();
        let hex = |id: &serde_json::Value| format!("{:x}", id.as_u64().unwrap());
        let mut members = list["members"].as_array().unwrap().clone();
        members.sort_by_key(|member| member["name"].to_string());
        (hex(&list["header"]["cluster_id"]), members.iter().map(|member| hex(&member["ID"])).collect())
    }

    /// Valid requests of the second member to the first, except that they have no proof.
    pub(super) fn in_a_members_name(&self) -> impl Fn(Route) -> Request + use<> {
        let (cluster, ids) = self.ids();
        let lease = proto::leasepb::LeaseInternalRequest {
            lease_time_to_live_request: Some(proto::etcdserverpb::LeaseTimeToLiveRequest {
                id: self.lease,
                keys: true,
            }),
        };
        let renewal = proto::etcdserverpb::LeaseKeepAliveRequest { id: self.lease };
        move |route| {
            let mut request = Request::of(route);
            match route {
                Route::RaftStream => request.path += &format!("message/{}", ids[1]),
                Route::Promote => request.path += "1",
                Route::RenewLease => request.body = prost::Message::encode_to_vec(&renewal),
                Route::LeaseKeys => request.body = prost::Message::encode_to_vec(&lease),
                Route::Hash => request.body = b"{}".to_vec(),
                Route::RepairEntries => {
                    let names = (1..60).flat_map(|index| {
                        (1..5).map(move |term| serde_json::json!({ "index": index, "term": term }))
                    });
                    request.body =
                        serde_json::json!({ "entries": names.collect::<Vec<_>>() }).to_string().into();
                }
                _ => {}
            }
            request
                .with("x-etcd-cluster-id", &cluster)
                .with("x-server-from", &ids[1])
                .with("x-raft-to", &ids[0])
                .with("x-server-version", "3.7.0")
                .with("x-min-cluster-version", "3.0.0")
        }
    }

    /// Waits for a line of the first member's log.
    pub(super) fn log_line(&self, is_it: impl Fn(&serde_json::Value) -> bool) -> serde_json::Value {
        poll(|| self.members[0].server.log_lines().into_iter().find(&is_it)).expect("no such line in the log")
    }
}

fn launch(data: &Path, flags: &[String]) -> Server {
    Server::launch_on(data, &flags.iter().map(String::as_str).collect::<Vec<_>>())
}

#[derive(Clone, Debug)]
pub(super) struct Request {
    pub(super) method: &'static str,
    pub(super) path: String,
    pub(super) headers: Vec<(&'static str, String)>,
    pub(super) body: Vec<u8>,
}

impl Request {
    pub(super) fn of(route: Route) -> Request {
        Request {
            method: route.row().method,
            path: route.path().to_owned(),
            headers: Vec::new(),
            body: Vec::new(),
        }
    }

    pub(super) fn with(mut self, name: &'static str, value: &str) -> Request {
        self.headers.push((name, value.to_owned()));
        self
    }

    fn exchange(&self, mut stream: impl Read + Write, address: SocketAddr) -> io::Result<Answer> {
        let headers: Vec<(&str, &str)> =
            self.headers.iter().map(|(name, value)| (*name, value.as_str())).collect();
        stream.write_all(&http1::encode(address, self.method, &self.path, &headers, &self.body))?;
        let mut bytes = Vec::new();
        let mut piece = [0; 16 << 10];
        loop {
            match stream.read(&mut piece) {
                Ok(0) => break,
                Ok(len) => bytes.extend_from_slice(&piece[..len]),
                Err(error) if bytes.is_empty() => return Err(error),
                // A server may close without reading the body, or without the last message of TLS.
                Err(_) => break,
            }
            if self.path.starts_with(Route::RaftStream.path()) && bytes.starts_with(b"HTTP/1.1 200") {
                return Ok(Answer { status: 200, headers: Vec::new(), body: Vec::new() });
            }
        }
        http1::parse(&bytes, false)
    }
}

/// Whether the body contains this text.
pub(super) fn shows(answer: &Answer, text: &str) -> bool {
    answer.body.windows(text.len()).any(|window| window == text.as_bytes())
}
