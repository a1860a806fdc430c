//! The process: startup, output and shutdown (contract/semantics.md 11.8).

use std::{
    os::unix::{net::UnixDatagram, process::ExitStatusExt},
    process::Command,
    thread,
};

use e2e::{
    binary, http1,
    server::{Server, poll, run_command},
};
use proto::etcdserverpb as pb;

use crate::contract::{common::*, gaps::KNOWN_GAPS};

e2e::cases! { KNOWN_GAPS;
    signals_stop_the_server => "http" [];
    a_frozen_client_does_not_prevent_a_stop => "http" [];
    a_signal_stops_a_member_that_is_not_ready => "http" [];
    a_member_without_a_quorum_answers_on_its_metrics_listener => "http" [];
    systemd_is_notified => "http" [];
    the_log_contains_etcds_messages => "http" [];
    the_program_name_selects_the_command_line => "flags" [];
    the_peer_port_describes_the_member => "http" [
        "GET /members (peer)", "GET /raft/probing (peer)", "GET /version (client-http, peer)", "GET / (client-http, peer)",
    ];
}

fn signals_stop_the_server() {
    for (name, number) in [("TERM", 15), ("INT", 2)] {
        let dir = tempfile::TempDir::new().unwrap();
        let mut server = Server::start_on(dir.path(), &[]).unwrap();
        let client = server.client();
        put_ok(&client, "k", "v");
        // An open stream does not delay shutdown.
        let mut stream = watch(&client);
        create_ok(&mut stream, create("k"));
        server.signal(name);
        assert_eq!(server.wait().signal(), Some(number));
        assert!(server.log().contains("received signal; shutting down"));
        let again = Server::start_on(dir.path(), &[]).unwrap();
        assert_eq!(get(&again.client(), "k").as_deref(), Some("v"));
    }
}

fn a_frozen_client_does_not_prevent_a_stop() {
    let server = Server::start(&[]);
    let client = server.client();
    let mut stream = watch(&client);
    create_ok(&mut stream, create("k"));
    // This thread's client cannot answer while another thread waits.
    let status = thread::spawn(move || server.stop()).join().unwrap();
    assert_eq!(status.signal(), Some(15));
}

/// A member without a quorum never finishes starting.
fn a_signal_stops_a_member_that_is_not_ready() {
    let mut server = Server::start_lonely(&[]);
    server.signal("TERM");
    assert_eq!(server.wait().signal(), Some(15));
}

fn systemd_is_notified() {
    let dir = tempfile::TempDir::new().unwrap();
    let path = dir.path().join("notify");
    let socket = UnixDatagram::bind(&path).unwrap();
    socket.set_read_timeout(Some(e2e::TIMEOUT)).unwrap();
    let server = Server::start_with(&[], &[("NOTIFY_SOCKET", path.to_str().unwrap())]);
    let mut datagram = [0; 64];
    let length = socket.recv(&mut datagram).unwrap();
    assert_eq!(&datagram[..length], b"READY=1");
    put_ok(&server.client(), "k", "v");
}

/// The log contains etcd's texts, because users search for them.
fn the_log_contains_etcds_messages() {
    let server = Server::start(&[]);
    let lines = server.log_lines();
    for text in [
        "Running: ",
        "published local member to cluster through raft",
        "serving client traffic insecurely; this is strongly discouraged!",
        "ready to serve client requests",
    ] {
        assert!(lines.iter().any(|line| line["msg"] == text), "{text}");
    }
    assert_eq!(lines.len(), server.log().lines().count(), "all of it is JSON");
    for key in ["level", "ts", "caller", "msg"] {
        assert!(lines.iter().all(|line| line[key].is_string()), "{key}");
    }
}

/// If the program is called `etcd`, it has etcd's command line.
fn the_program_name_selects_the_command_line() {
    if binary::is_etcd() {
        return;
    }
    let dir = tempfile::TempDir::new().unwrap();
    let etcd = dir.path().join("etcd");
    std::os::unix::fs::symlink(binary::mainstay(), &etcd).unwrap();
    let exit = run_command(Command::new(&etcd).arg("--version"));
    assert_eq!(exit.code, Some(0), "{exit:?}");
    assert!(exit.stdout.starts_with("etcd Version: 3.7.5\n"), "{exit:?}");
    let exit = run_command(
        Command::new(&etcd).args(["--data-dir=/dev/null/e2e", "--listen-peer-urls=http://127.0.0.1:0"]),
    );
    assert_eq!(exit.code, Some(1), "{exit:?}");
}

fn the_peer_port_describes_the_member() {
    let server = Server::start(&[]);
    let peer = server.listeners().peer.expect("the peer listener is announced");
    let header = server.client().ok(pb::MemberListRequest::default()).header.unwrap();
    let answer = http1::get(peer, "/members").unwrap();
    assert_eq!((answer.status, answer.header("content-type")), (200, "application/json"));
    assert_eq!(answer.header("x-etcd-cluster-id"), format!("{:x}", header.cluster_id));
    let members = answer.json();
    let member = &members[0];
    assert_eq!((members.as_array().unwrap().len(), member["id"].as_u64()), (1, Some(header.member_id)));
    assert_eq!(member["peerURLs"], serde_json::json!([e2e::server::PEER_URL]));
    assert_eq!(
        (&member["name"], &member["clientURLs"]),
        (&"e2e".into(), &serde_json::json!(["http://127.0.0.1:2379"]))
    );
    assert_eq!(member.get("isLearner"), None);
    assert_eq!(http1::request(peer, "POST", "/members", &[], b"").unwrap().status, 405);

    let probe = http1::get(peer, "/raft/probing").unwrap();
    assert_eq!((probe.status, &probe.json()["OK"]), (200, &true.into()));
    assert!(probe.json()["Now"].as_str().is_some_and(|now| now.starts_with("20")), "{}", probe.text());

    let version = http1::get(peer, "/version").unwrap();
    assert_eq!(version.text(), r#"{"etcdserver":"3.7.5","etcdcluster":"3.7.0","storage":"3.7.0"}"#);
    for path in ["/", "/health", "/metrics", "/nothing"] {
        let answer = http1::get(peer, path).unwrap();
        assert_eq!((answer.status, answer.text()), (404, "404 page not found\n"), "{path}");
    }
    // contract/semantics.md 9.15: the peer port does not serve gRPC to clients.
    let refused = std::panic::catch_unwind(|| e2e::client::Client::connect(peer).call(range("k")));
    assert!(!matches!(refused, Ok(Ok(_))), "a client is served on the peer port");
}

/// Liveness probes use this listener. If they failed during startup, the kubelet would kill the first member
/// that comes back, and the cluster would never have a quorum.
fn a_member_without_a_quorum_answers_on_its_metrics_listener() {
    let server = Server::start_lonely(&["--listen-metrics-urls=http://127.0.0.1:0"]);
    let address = poll(|| {
        let lines = server.log_lines();
        let said = lines.iter().find(|line| line["msg"] == "serving metrics")?;
        said["address"].as_str()?.strip_prefix("http://")?.parse().ok()
    });
    let address = address.expect("it serves metrics");
    let page = |path| http1::get(address, path).unwrap();
    assert_eq!(page("/health?serializable=true").status, 200);
    assert_eq!(page("/health").status, 503);
    assert!(page("/metrics").text().contains("etcd_server_has_leader 0"));
}
