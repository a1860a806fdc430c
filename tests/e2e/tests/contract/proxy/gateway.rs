//! `etcd gateway start`.

use std::net::SocketAddr;

use e2e::server::Server;
use socket2::{Domain, Socket, Type};

use super::{Proxy, ends};
use crate::contract::{common::*, gaps::KNOWN_GAPS};

e2e::cases! { KNOWN_GAPS;
    connections_are_forwarded => "flags" ["etcd gateway start --listen-addr", "etcd gateway start --endpoints"];
    endpoints_come_back => "flags" ["etcd gateway start --retry-delay"];
    bad_addresses_are_refused => "flags" [];
    bad_command_lines_are_refused => "flags" [];
    no_spelling_of_its_own_address_is_an_endpoint => "flags" [];
}

fn start(flags: &[&str]) -> Proxy {
    Proxy::start("gateway", "ready to proxy client requests", flags)
}

/// Binds a port that does not accept connections until `listen` is called. No other process can take it
/// meanwhile.
fn silent_port() -> (Socket, SocketAddr) {
    let socket = Socket::new(Domain::IPV4, Type::STREAM, None).unwrap();
    socket.bind(&SocketAddr::from(([127, 0, 0, 1], 0)).into()).unwrap();
    let address = socket.local_addr().unwrap().as_socket().unwrap();
    (socket, address)
}

fn connections_are_forwarded() {
    let servers = [Server::start(&[]), Server::start(&[])];
    let endpoints = format!("--endpoints=http://{},{}", servers[0].address(), servers[1].address());
    let mut gateway = start(&[&endpoints]);
    for (turn, server) in [0, 1, 0].map(|at| &servers[at]).into_iter().enumerate() {
        let client = gateway.client();
        put_ok(&client, "turn", &turn.to_string());
        assert_eq!(get(&server.client(), "turn"), Some(turn.to_string()), "connections take turns");
    }
    // More data than the buffers can hold, in both directions at once.
    let large = "x".repeat(1 << 20);
    put_ok(&gateway.client(), "large", &large);
    assert_eq!(get(&gateway.client(), "large"), None, "the key is on the other server");
    assert_eq!(get(&gateway.client(), "large"), Some(large));
    assert_eq!(gateway.stop(), Some(15));
}

fn endpoints_come_back() {
    let server = Server::start(&[]);
    let (silent, address) = silent_port();
    let gateway = start(&[&format!("--endpoints={address},{}", server.address()), "--retry-delay=50ms"]);
    put_ok(&gateway.client(), "k", "v");
    assert!(gateway.logs("deactivated endpoint"));
    assert!(gateway.logs("failed to activate endpoint (stay inactive for another interval)"));
    silent.listen(8).unwrap();
    assert!(gateway.logs(r#""msg":"activated""#));
    drop(gateway);
    // If the only endpoint has failed, clients are still forwarded to it.
    let (silent, address) = silent_port();
    let gateway = start(&[&format!("--endpoints={address}")]);
    let refused = e2e::http1::get(gateway.address, "/health");
    assert!(refused.is_err(), "{refused:?}");
    assert!(gateway.logs("deactivated endpoint"));
    silent.listen(8).unwrap();
    let client = std::net::TcpStream::connect(gateway.address).unwrap();
    silent.accept().expect("the connection is forwarded");
    drop(client);
}

fn bad_addresses_are_refused() {
    for (flags, expected) in [
        (&["--endpoints=foo"][..], "error parsing endpoint \"foo\""),
        (&["--endpoints="], "no endpoints found"),
        (&["--listen-addr=foo"], "failed to validate listen address: foo"),
        (&["--listen-addr=:1"], "failed to resolve listen host: "),
        (
            &["--listen-addr=127.0.0.1:7", "--endpoints=127.0.0.1:7"],
            "SRV or endpoint (127.0.0.1:7->127.0.0.1:7) should not resolve to the gateway listen addr (127.0.0.1:7)",
        ),
    ] {
        let exit = ends("gateway", flags);
        assert_eq!((exit.code, exit.stdout.trim_end_matches('\n')), (Some(1), expected), "{flags:?}");
    }
    let (_silent, taken) = silent_port();
    let exit = ends("gateway", &[&format!("--listen-addr={taken}")]);
    assert_eq!(exit.code, Some(1));
    assert!(exit.stderr.contains(&format!("listen tcp {taken}: ")), "{exit:?}");
}

/// An intended difference: etcd only compares the addresses, and then forwards each connection to itself without end.
fn no_spelling_of_its_own_address_is_an_endpoint() {
    // The port is taken, so a gateway that misses the loop cannot listen either.
    let (_silent, taken) = silent_port();
    let port = taken.port();
    for (listen, endpoint) in
        [("0.0.0.0:", "127.0.0.1"), ("127.0.0.1:", "0.0.0.0"), ("127.0.0.1:0", "127.0.0.1")]
    {
        let exit = ends(
            "gateway",
            &[&format!("--listen-addr={listen}{port}"), &format!("--endpoints={endpoint}:{port}")],
        );
        assert!(
            exit.stdout.contains("should not resolve to the gateway listen addr"),
            "{listen} {endpoint}: {exit:?}"
        );
    }
}

fn bad_command_lines_are_refused() {
    for (flag, expected) in [
        ("--foo", "unknown flag: --foo"),
        (
            "--retry-delay=x",
            "invalid argument \"x\" for \"--retry-delay\" flag: time: invalid duration \"x\"",
        ),
    ] {
        let exit = ends("gateway", &[flag]);
        assert_eq!((exit.code, exit.stdout.as_str()), (Some(1), ""));
        assert!(
            exit.stderr.starts_with(&format!("Error: {expected}\nUsage:\n  etcd gateway start [flags]\n")),
            "{exit:?}"
        );
        assert!(exit.stderr.trim_end().ends_with(expected), "{exit:?}");
    }
    let exit = ends("gateway", &["--retry-delay=-1s"]);
    assert_eq!(exit.code, Some(1));
    assert!(exit.stderr.ends_with("invalid retry-delay -1s: it must not be negative\n"), "{exit:?}");
}
