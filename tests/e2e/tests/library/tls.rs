//! TLS with ordinary certificates, and with files that are replaced.

use std::fs;

use e2e::{TIMEOUT, server::Server};
use mainstay_client::{Client, Error, Settings, Tls};
use mainstay_server::{Config, Member, TestCluster};
use rcgen::{BasicConstraints, IsCa};

use crate::{
    authority::{Identity, leaf, root, self_signed},
    library::{run, sessions::enable_users},
    relay::Relay,
};

struct Files(tempfile::TempDir);

impl Files {
    fn path(&self, name: &str) -> String {
        self.0.path().join(name).to_string_lossy().into_owned()
    }

    fn write(&self, name: &str, identity: &Identity) {
        let (chain, private) = identity.pem();
        fs::write(self.path(&format!("{name}.pem")), chain).unwrap();
        fs::write(self.path(&format!("{name}-key.pem")), private).unwrap();
    }

    fn serve(&self, more: &[String]) -> Server {
        let flags = [
            "--listen-client-urls=https://127.0.0.1:0".to_owned(),
            format!("--cert-file={}", self.path("server.pem")),
            format!("--key-file={}", self.path("server-key.pem")),
        ];
        let flags: Vec<&str> = flags.iter().chain(more).map(String::as_str).collect();
        Server::start_unasked(&flags).unwrap()
    }
}

#[test]
fn a_self_signed_certificate_can_be_trusted() {
    let files = Files(tempfile::tempdir().unwrap());
    files.write("server", &self_signed(|params| params.is_ca = IsCa::Ca(BasicConstraints::Unconstrained)));
    files.write("other", &self_signed(|params| params.is_ca = IsCa::Ca(BasicConstraints::Unconstrained)));
    let server = files.serve(&[]);
    run(async {
        let trusting = |ca: &str| {
            Settings::new([format!("https://{}", server.address())]).tls(Tls::new().ca(files.path(ca)))
        };
        let client = Client::connect(trusting("server.pem")).await.unwrap();
        client.put("a", "1").await.unwrap();
        let error = Client::connect(trusting("other.pem")).await.unwrap_err().to_string();
        assert!(error.contains("certificate"), "{error}");
        // The certificate is only valid for its own name.
        let named = Tls::new().ca(files.path("server.pem")).server_name("elsewhere.example");
        let settings = Settings::new([format!("https://{}", server.address())]).tls(named);
        assert!(matches!(Client::connect(settings).await, Err(Error::Unavailable { .. })));
        let plain = Client::connect(server.address().to_string()).await.unwrap_err().to_string();
        assert!(plain.contains("https://"), "{plain}");
    });
}

#[test]
fn the_next_connection_reads_the_files_again() {
    let files = Files(tempfile::tempdir().unwrap());
    let trusted = root("root");
    fs::write(files.path("ca.pem"), trusted.pem()).unwrap();
    files.write("server", &leaf(&trusted, |_| {}));
    files.write("own", &leaf(&trusted, |_| {}));
    let server = files
        .serve(&["--client-cert-auth".to_owned(), format!("--trusted-ca-file={}", files.path("ca.pem"))]);
    run(async {
        let relay = Relay::to(&server.address().to_string()).await;
        let tls =
            Tls::new().ca(files.path("ca.pem")).identity(files.path("own.pem"), files.path("own-key.pem"));
        let settings = Settings::new([relay.address()]).tls(tls).timeout(TIMEOUT);
        let client = Client::connect(settings).await.unwrap();
        client.put("a", "1").await.unwrap();
        // While the files are invalid, the client uses the last valid certificate.
        fs::write(files.path("own.pem"), "").unwrap();
        relay.cut();
        client.get("a").await.unwrap();
        files.write("own", &leaf(&root("stranger"), |_| {}));
        relay.cut();
        let short = client.timeout(std::time::Duration::from_millis(500));
        assert!(matches!(short.get("a").await, Err(Error::Unavailable { .. })));
        files.write("own", &leaf(&trusted, |_| {}));
        client.get("a").await.unwrap();
    });
}

#[test]
fn a_members_certificate_is_root_only_with_a_directory_of_certificates() {
    let files = Files(tempfile::tempdir().unwrap());
    let trusted = root("root");
    let own = leaf(&trusted, |params| {
        params.distinguished_name.push(rcgen::DnType::OrganizationName, "mainstay:members");
    });
    for (name, text) in [("ca.crt", trusted.pem()), ("m0.crt", own.pem().0), ("m0.key", own.pem().1)] {
        fs::write(files.path(name), text).unwrap();
    }
    // The ports of a member that is down stay reserved.
    let mut holder = TestCluster::start(1).unwrap();
    holder.kill(0).unwrap();
    let plain = holder.endpoints().remove(0);
    let config = |url: &str| {
        Config::new(files.path("data"))
            .flag("name", "m0")
            .flag("listen-client-urls", url)
            .flag("advertise-client-urls", url)
            .flag("socket-reuse-port", true)
            .flag("bcrypt-cost", 4)
    };
    let open = Member::start(config(&plain).flag("listen-peer-urls", "http://127.0.0.1:0")).unwrap();
    enable_users(plain.trim_start_matches("http://"), "root", "secret");
    open.stop().unwrap();

    let secure = config(&plain.replace("http:", "https:"));
    let put = |config: Config| {
        let member = Member::start(config).unwrap();
        let mut result = None;
        run(async {
            let client = Client::connect(member.client_settings().timeout(TIMEOUT)).await.unwrap();
            result = Some(client.put("a", "1").await);
        });
        result.unwrap()
    };
    let by_files = (secure.clone().flag("listen-peer-urls", "http://127.0.0.1:0"))
        .flag("cert-file", files.path("m0.crt"))
        .flag("key-file", files.path("m0.key"))
        .flag("trusted-ca-file", files.path("ca.crt"))
        .flag("client-cert-auth", true);
    let refusal = put(by_files).unwrap_err().to_string();
    assert!(refusal.contains("permission denied"), "{refusal}");
    put(secure.flag("listen-peer-urls", "https://127.0.0.1:0").flag("certs-dir", files.path(""))).unwrap();
}
