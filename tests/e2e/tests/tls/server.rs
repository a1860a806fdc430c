//! A server with TLS on all listeners.

use std::{
    fs,
    net::SocketAddr,
    path::{Path, PathBuf},
};

use e2e::server::{Exit, Server, poll};
use tempfile::TempDir;

use crate::{
    authority::{Authority, Identity, intermediate, leaf, revocations, root, with_serial},
    tls::probe::{self, Protocol},
};

/// The serial number of the leaf that [`Secure::new`] revokes.
pub(crate) const REVOKED: u64 = 666;
pub(crate) const REVOKED_AUTHORITY: u64 = 667;

/// A server, its certificate authority, and its files.
pub(crate) struct Secure {
    pub(crate) root: Authority,
    /// An intermediate authority that the root has revoked.
    pub(crate) fallen: Authority,
    pub(crate) good: Identity,
    server: Server,
    dir: TempDir,
}

/// A listener with TLS.
#[derive(Clone, Copy, Debug)]
pub(crate) struct SecureListener {
    pub(crate) name: &'static str,
    pub(crate) address: SocketAddr,
    pub(crate) protocol: Protocol,
}

/// The files of a server.
pub(crate) struct Files {
    dir: PathBuf,
}

impl Files {
    pub(crate) fn write(&self, name: &str, text: &str) {
        fs::write(self.dir.join(name), text).unwrap();
    }

    /// Replaces the certificate first and then the key, because operators cannot replace both at once either.
    pub(crate) fn write_pair(&self, identity: &Identity) {
        let (chain, key) = identity.pem();
        self.write("cert.pem", &chain);
        self.write("key.pem", &key);
    }
}

/// The flags for a server with the files in `dir`, for clients and members.
pub(crate) fn flags(dir: &Path, more: &[&str]) -> Vec<String> {
    let file = |name: &str| dir.join(name).display().to_string();
    let mut flags = vec![
        "--listen-client-urls=https://127.0.0.1:0".to_owned(),
        "--listen-client-http-urls=https://127.0.0.3:0".into(),
        "--listen-metrics-urls=https://127.0.0.1:0".into(),
        "--listen-peer-urls=https://127.0.0.1:0".into(),
        "--initial-advertise-peer-urls=https://127.0.0.1:2380".into(),
        "--initial-cluster=e2e=https://127.0.0.1:2380".into(),
        "--client-cert-auth".into(),
        "--peer-client-cert-auth".into(),
        format!("--client-crl-file={}", file("crl.pem")),
        format!("--peer-crl-file={}", file("crl.pem")),
    ];
    for prefix in ["", "peer-"] {
        flags.push(format!("--{prefix}cert-file={}", file("cert.pem")));
        flags.push(format!("--{prefix}key-file={}", file("key.pem")));
        flags.push(format!("--{prefix}trusted-ca-file={}", file("ca.pem")));
    }
    flags.extend(more.iter().map(|flag| (*flag).to_owned()));
    flags
}

impl Secure {
    pub(crate) fn new(more: &[&str]) -> Secure {
        Secure::try_new(more, |_, _| {}).unwrap_or_else(|exit| panic!("does not start: {exit:?}"))
    }

    /// Like [`Secure::new`], but changes the files before startup.
    pub(crate) fn try_new(more: &[&str], change: impl FnOnce(&Files, &Authority)) -> Result<Secure, Exit> {
        let dir = TempDir::new().unwrap();
        let root = root("root");
        let fallen = intermediate(&root, "fallen", with_serial(REVOKED_AUTHORITY));
        let files = Files { dir: dir.path().to_owned() };
        files.write("ca.pem", &root.pem());
        files.write("crl.pem", &revocations(&root, &[REVOKED, REVOKED_AUTHORITY], 2199));
        files.write_pair(&leaf(&root, |_| {}));
        change(&files, &root);
        let flags = flags(dir.path(), more);
        let flags: Vec<&str> = flags.iter().map(String::as_str).collect();
        let server = Server::start_unasked(&flags)?;
        Ok(Secure { good: leaf(&root, |_| {}), root, fallen, server, dir })
    }

    pub(crate) fn files(&self) -> Files {
        Files { dir: self.dir.path().to_owned() }
    }

    /// All listeners.
    pub(crate) fn listeners(&self) -> [SecureListener; 4] {
        let listeners = self.server.listeners();
        let listener = |name, address: Option<SocketAddr>, protocol| SecureListener {
            name,
            address: address.unwrap(),
            protocol,
        };
        [
            listener("grpc", listeners.grpc, Protocol::Grpc),
            listener("http", listeners.http, Protocol::Http("/health")),
            listener("metrics", listeners.metrics, Protocol::Http("/metrics")),
            listener("peer", listeners.peer, Protocol::Http("/version")),
        ]
    }

    /// Checks that a valid client is served.
    pub(crate) fn assert_serves(&self, listener: &SecureListener) {
        if let Err(error) = probe::try_connect(listener, &probe::client(Some(&self.good))) {
            panic!("{}: a valid client is refused: {error}", listener.name);
        }
    }

    /// The current length of the log.
    pub(crate) fn mark(&self) -> usize {
        self.server.log().len()
    }

    /// The reason in the log for refusing the connection from `local`. Waits until the log contains it.
    /// Earlier connections may have had the same port, so lines before `since` are ignored.
    pub(crate) fn reason(&self, listener: &SecureListener, local: SocketAddr, since: usize) -> String {
        let local = local.to_string();
        let side = if listener.name == "peer" { "peer endpoint" } else { "client endpoint" };
        let message = format!("rejected connection on {side}");
        let logged = poll(|| {
            let log = self.server.log();
            let mut lines =
                log[since..].lines().filter_map(|line| serde_json::from_str::<serde_json::Value>(line).ok());
            let line = lines.find(|line| line["remote-addr"] == *local && line["msg"] == *message)?;
            Some(line["error"].as_str().unwrap_or_default().to_owned())
        });
        logged.unwrap_or_else(|| panic!("{}: the log does not mention {local}", listener.name))
    }

    /// The log so far.
    pub(crate) fn log(&self) -> String {
        self.server.log()
    }

    /// Checks that a client is refused by all these listeners for this reason, and that valid clients are
    /// not.
    pub(crate) fn assert_refused(
        &self,
        case: &str,
        listeners: &[SecureListener],
        client: &probe::TestClient,
        reason: &str,
    ) {
        for listener in listeners {
            let since = self.mark();
            let refusal = match probe::try_connect(listener, client) {
                Ok(()) => panic!("{case}: accepted by {}", listener.name),
                Err(refusal) => refusal,
            };
            let logged = self.reason(listener, refusal.local, since);
            assert!(
                logged.contains(reason),
                "{case} at {}: {logged:?} does not contain {reason:?}",
                listener.name
            );
            self.assert_serves(listener);
        }
    }
}
