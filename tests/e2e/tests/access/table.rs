//! Each route, at each port, with each kind of caller. The expected answers are written down here, not derived from the
//! rows, so that a wrong row fails.

use std::{fs, net::SocketAddr, process::Command};

use base64::{Engine, engine::general_purpose::STANDARD};
use e2e::{
    TIMEOUT, binary,
    http1::{self, Answer},
};
use prost::Message;
use proto::pages;
use routes::{Port, Program, Route};

use super::setup::{KEY, LOCATION, Request, Security, Setup, VALUE, shows};

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum Caller {
    Anonymous,
    UnknownToken,
    Limited,
    ReaderOfAll,
    Root,
}

const CALLERS: [Caller; 5] =
    [Caller::Anonymous, Caller::UnknownToken, Caller::Limited, Caller::ReaderOfAll, Caller::Root];

impl Caller {
    fn user(self) -> Option<&'static str> {
        match self {
            Caller::Anonymous | Caller::UnknownToken => None,
            Caller::Limited => Some("ann"),
            Caller::ReaderOfAll => Some("all"),
            Caller::Root => Some("root"),
        }
    }

    /// The status of a refusal, as in etcd's gateway.
    fn refusal(self) -> u16 {
        match self {
            Caller::Anonymous => 400,
            Caller::UnknownToken => 401,
            Caller::Limited | Caller::ReaderOfAll | Caller::Root => 403,
        }
    }
}

fn routes_of(program: Program) -> impl Iterator<Item = Route> {
    Route::ALL.iter().copied().filter(move |route| route.row().program == program)
}

/// A request that would show a secret, if the route can.
fn request(route: Route) -> Request {
    let mut request = Request::of(route).with("x-mainstay-page", "1");
    match route {
        Route::Gateway | Route::GatewayBeta | Route::UiCalls => {
            request.path += "kv/range";
            request.body = format!(r#"{{"key":"{}"}}"#, STANDARD.encode(KEY)).into();
        }
        Route::LiveCheck | Route::ReadyCheck => request.path += "serializable_read",
        // From `bob/` to `bob0`.
        Route::Space => request.path += "?key=Ym9iLw&range_end=Ym9iMA",
        Route::Usage => request.path += "?prefix=Ym9iLw",
        _ => {}
    }
    request
}

/// The status for a caller at the client port.
fn at_client_port(route: Route, caller: Caller) -> u16 {
    let from = |min: Caller, status: u16| if caller >= min { status } else { caller.refusal() };
    match route {
        Route::Gateway
        | Route::GatewayBeta
        | Route::UiCalls
        | Route::Space
        | Route::Usage
        | Route::Backups
        | Route::Trust
        | Route::UiBackups => from(Caller::ReaderOfAll, 200),
        Route::Quotas => from(Caller::Limited, 200),
        // The member has no key to rotate.
        Route::Rotate => from(Caller::Root, 409),
        // The request names no time.
        Route::HoldLeader => from(Caller::Root, 400),
        Route::UiRoot | Route::UiRedirect => 308,
        Route::Version
        | Route::Vars
        | Route::CommandLine
        | Route::Profiles
        | Route::Top
        | Route::Events
        | Route::Backup
        | Route::Encryption
        | Route::Findings
        | Route::Report
        | Route::Authorities
        | Route::PeerPort
        | Route::Placement
        | Route::UiFiles
        | Route::UiCluster
        | Route::UiChecks
        | Route::Series
        // It has the path of the route above.
        | Route::PeerSeries
        | Route::Record
        | Route::PeerRecord
        | Route::UiIncidents
        | Route::UiHistory => 200,
        route => at_metrics_port(route),
    }
}

fn at_metrics_port(route: Route) -> u16 {
    match route {
        Route::Metrics
        | Route::Health
        | Route::Live
        | Route::LiveCheck
        | Route::Ready
        | Route::ReadyCheck => 200,
        _ => 404,
    }
}

/// The status at the peer port, for a caller that has a member's id and no certificate.
fn at_peer_port(route: Route, caller: Caller) -> u16 {
    match route {
        Route::Version
        | Route::Members
        | Route::Probing
        | Route::Downgrade
        | Route::Standing
        | Route::PeerTrust => 200,
        Route::Confirm
        | Route::RaftStream
        | Route::RenewLease
        | Route::LeaseKeys
        | Route::Hash
        | Route::Facts
        | Route::PeerSeries
        // It has the path of the route above.
        | Route::Series
        | Route::Record
        | Route::PeerRecord
        | Route::RepairEntries
        | Route::RepairDatabase => 403,
        // The member does not exist, which only root is told.
        Route::Promote if caller == Caller::Root => 404,
        // The guard lets these pass. Their handlers refuse the token, or ignore or refuse the empty body.
        Route::Promote => 500,
        Route::Raft => 204,
        Route::RaftSnapshot => 400,
        _ => 404,
    }
}

fn shows_a_secret(answer: &Answer) -> bool {
    [KEY, VALUE, LOCATION, "$2a$", "$2b$"]
        .iter()
        .any(|secret| shows(answer, secret) || shows(answer, &STANDARD.encode(secret)))
}

/// Checks the answers that differ by more than their status.
fn check_content(route: Route, caller: Caller, answer: &Answer) {
    let reads_all = caller >= Caller::ReaderOfAll;
    match route {
        Route::Vars | Route::CommandLine | Route::UiBackups | Route::Backups => {
            assert_eq!(shows(answer, LOCATION), reads_all, "{route:?} {caller:?}");
        }
        Route::Top => {
            let top = answer.json();
            for reserved in [&top["prefixes"], &top["clients"], &top["watchers"]["slowest"]] {
                assert_eq!(reserved.is_array(), reads_all, "{caller:?}: {top}");
            }
        }
        Route::UiCalls => assert_eq!(shows(answer, &STANDARD.encode(VALUE)), reads_all, "{caller:?}"),
        _ => {}
    }
}

/// Over gRPC, each caller gets what HTTP gives, or no page.
fn check_over_grpc(setup: &Setup, caller: Caller, token: Option<&str>) {
    let mut client = e2e::client::Client::connect(setup.members[0].client);
    if let Some(token) = token {
        client = client.with("token", token.as_bytes());
    }
    let ask = |client: &e2e::client::Client, route: Route| -> pages::PageReply {
        let method = if route.row().method == "POST" { pages::POST } else { pages::GET };
        client.unary(&method[1..], pages::PageRequest { path: request(route).path }.encode_to_vec()).unwrap()
    };
    for route in routes_of(Program::Member) {
        let reply = ask(&client, route);
        let is_carried = route.path().starts_with("/mainstay/")
            || ["/metrics", "/readyz", "/version", "/debug/vars"].contains(&route.path());
        let expected = if is_carried { at_client_port(route, caller) } else { 404 };
        assert_eq!(reply.status, u32::from(expected), "{route:?} for {caller:?}");
        let page = String::from_utf8_lossy(&reply.body);
        let is_leak = [KEY, VALUE, LOCATION].iter().any(|secret| page.contains(secret));
        assert!(caller >= Caller::ReaderOfAll || !is_leak, "{route:?} for {caller:?}");
    }
    assert_eq!(ask(&client.with("origin", b"https://other.test"), Route::Report).status, 403);
}

#[test]
fn each_route_answers_each_caller_as_its_row_says() {
    let setup = Setup::start(Security::Plain, 2);
    // The requests about leases and learners are for the leader. This fails if it already leads.
    let first = &setup.ids().1[0];
    setup.run_at(&setup.members[1], &["etcdctl", "move-leader", first]);
    let in_a_members_name = setup.in_a_members_name();
    let mut wrong = Vec::new();
    for caller in CALLERS {
        let token = match caller.user() {
            Some(name) => {
                let login = format!(r#"{{"name":"{name}","password":"secret"}}"#);
                let answer = http1::request(
                    setup.members[0].client,
                    "POST",
                    "/v3/auth/authenticate",
                    &[],
                    login.as_bytes(),
                );
                answer.unwrap().json()["token"].as_str().map(str::to_owned)
            }
            None => (caller == Caller::UnknownToken).then(|| "unknown.1".to_owned()),
        };
        check_over_grpc(&setup, caller, token.as_deref());
        for route in routes_of(Program::Member) {
            for (port, request, expected) in [
                (Port::Client, request(route), at_client_port(route, caller)),
                (Port::Metrics, request(route), at_metrics_port(route)),
                (Port::Peer, in_a_members_name(route), at_peer_port(route, caller)),
            ] {
                let request = match &token {
                    Some(token) => request.with("authorization", token),
                    None => request,
                };
                let answer = setup.send(port, None, &request).unwrap();
                let may_see = port == Port::Client && caller >= Caller::ReaderOfAll;
                let is_leak = shows_a_secret(&answer) && !may_see;
                if answer.status != expected || is_leak {
                    wrong.push(format!(
                        "{route:?} at {port:?} for {caller:?}: {}, not {expected}; leak: {is_leak}",
                        answer.status
                    ));
                } else if port == Port::Client {
                    check_content(route, caller, &answer);
                }
            }
        }
    }
    assert!(wrong.is_empty(), "{}", wrong.join("\n"));
    other_programs_show_no_secrets(&setup);
}

#[test]
fn certificates_identify_the_same_callers() {
    let setup = Setup::start(Security::CertsDir, 1);
    for route in routes_of(Program::Member) {
        assert!(setup.send(Port::Client, None, &request(route)).is_err(), "{route:?} without a certificate");
        for caller in [Caller::Limited, Caller::ReaderOfAll, Caller::Root] {
            let answer = setup.send(Port::Client, caller.user(), &request(route)).unwrap();
            // As in etcd, the gateway refuses a certificate that names a user.
            let is_gateway = matches!(route, Route::Gateway | Route::GatewayBeta);
            let expected = if is_gateway { 400 } else { at_client_port(route, caller) };
            assert_eq!(answer.status, expected, "{route:?} for {caller:?}");
            assert!(caller >= Caller::ReaderOfAll || !shows_a_secret(&answer), "{route:?} for {caller:?}");
            check_content(route, caller, &answer);
            assert!(
                setup.send(Port::Peer, caller.user(), &request(route)).is_err(),
                "{route:?} for {caller:?} as a peer"
            );
        }
    }
    assert_eq!(
        setup.send(Port::Client, Some("m0"), &request(Route::Rotate)).unwrap().status,
        409,
        "a member is root"
    );
}

/// The proxy and `fleet` have no logins. `fleet` itself has root's password.
fn other_programs_show_no_secrets(setup: &Setup) {
    let dir = setup.dir.path();
    let endpoint = setup.members[0].client;
    fs::write(dir.join("password"), "secret").unwrap();
    let clusters = format!(
        "clusters:\n- name: a\n  endpoints: ['{endpoint}']\n  user: root\n  password-file: password\n  backup: password/{LOCATION}\n"
    );
    fs::write(dir.join("clusters.yaml"), clusters).unwrap();
    // The backup is below a file, so it cannot be read. In a terminal, the error names it.
    let report = setup.run(&["fleet", dir.join("clusters.yaml").to_str().unwrap()]);
    assert!(report.stdout.contains(LOCATION), "{report:?}");
    let proxy = format!(
        "grpc-proxy start --listen-addr=127.0.0.1:0 --endpoints={endpoint} --enable-pprof --advertise-client-url={endpoint}"
    );
    for (program, line, before_address) in [
        (Program::Proxy, proxy.as_str(), r#""started gRPC proxy","address":""#),
        (Program::Fleet, "fleet clusters.yaml --listen 127.0.0.1:0", "see the clusters at http://"),
    ] {
        let mut command = Command::new(binary::mainstay());
        command.args(line.split(' ')).env_clear().current_dir(dir);
        let mut process = starter::Process::start(&mut command).unwrap();
        let rest = process.wait_for_line(TIMEOUT, before_address).unwrap();
        let address: SocketAddr = rest.split(['"', '/']).next().unwrap().parse().unwrap();
        for route in Route::ALL {
            let answer = http1::get(address, &request(*route).path).unwrap();
            assert!(!shows_a_secret(&answer), "{program:?} {route:?}");
            // The proxy has no user for its health checks.
            let is_served = matches!(answer.status, 200 | 503);
            let has_row = Route::find(program, Port::Client, route.path()).is_some();
            assert_eq!(is_served, has_row, "{program:?} {route:?}: {}", answer.status);
        }
    }
}
