//! Tokens and certificates that expire while a client uses them.

use std::fs;

use client::{Client, Settings, Tls, Watches};
use e2e::server::Server;
use proto::etcdserverpb as pb;

use crate::{
    authority::{Identity, leaf, root},
    client::{end_tokens, key, put, run, settings, with_server, with_users},
    relay::Relay,
};

#[test]
fn watches_outlive_their_token() {
    with_server(&["--bcrypt-cost=4"], async |address| {
        let login = with_users(&address).await;
        let relay = Relay::to(&address).await;
        let direct = Client::open(&login).await.unwrap();
        let through = Settings { endpoints: vec![relay.address().to_owned()], ..login };
        let client = Client::open(&through).await.unwrap();
        let written = direct.put(put("a", "1")).await.unwrap().header.unwrap();
        let mut watches = Watches::new(&client, false);
        let create = pb::WatchCreateRequest {
            key: "a".to_owned().into(),
            start_revision: written.revision,
            ..Default::default()
        };
        watches.add(create).await;
        assert_eq!(watches.next().await.unwrap().reply.events.len(), 1);

        end_tokens(&direct, &address).await;
        // An open stream needs no token, but a new one does.
        relay.cut();
        direct.put(put("a", "2")).await.unwrap();
        let reply = watches.next().await.unwrap().reply;
        assert!(!reply.canceled, "{reply:?}");
        assert_eq!(reply.events[0].kv.as_ref().unwrap().value[..], b"2"[..]);
    });
}

#[test]
fn the_next_connection_uses_the_new_certificate() {
    let dir = tempfile::tempdir().unwrap();
    let file = |name: &str| dir.path().join(name);
    let write = |name: &str, identity: &Identity| {
        let (chain, private) = identity.pem();
        fs::write(file(&format!("{name}.pem")), chain).unwrap();
        fs::write(file(&format!("{name}-key.pem")), private).unwrap();
    };
    let trusted = root("root");
    fs::write(file("ca.pem"), trusted.pem()).unwrap();
    write("server", &leaf(&trusted, |_| {}));
    write("own", &leaf(&root("stranger"), |_| {}));
    let named = |flag: &str, name: &str| format!("--{flag}={}", file(name).display());
    let server = Server::start_unasked(&[
        "--listen-client-urls=https://127.0.0.1:0",
        "--client-cert-auth",
        &named("cert-file", "server.pem"),
        &named("key-file", "server-key.pem"),
        &named("trusted-ca-file", "ca.pem"),
    ])
    .unwrap();
    let tls = Tls {
        ca: Some(file("ca.pem")),
        cert: Some(file("own.pem")),
        key: Some(file("own-key.pem")),
        ..Tls::default()
    };
    run(async {
        let relay = Relay::to(&server.address().to_string()).await;
        let endpoint = format!("https://{}", relay.address());
        let client = Client::open(&Settings { tls, wait: false, ..settings(&[&endpoint]) }).await.unwrap();
        client.range(key("a")).await.unwrap_err();
        write("own", &leaf(&trusted, |_| {}));
        client.range(key("a")).await.unwrap();
        // While the files are invalid, the client uses the last valid certificate.
        fs::write(file("own.pem"), "").unwrap();
        relay.cut();
        while client.range(key("a")).await.is_err() {}
    });
}
