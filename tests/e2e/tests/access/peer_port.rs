//! The peer port in each kind of setup: what a caller with a member's id gets, and what the operator is told.

use std::fs;

use e2e::server::poll;
use routes::{Port, Route};

use super::setup::{KEY, Security, Setup, VALUE, free_port, shows, succeeded};

/// The routes that hand out data.
const DATA: [Route; 7] = [
    Route::RepairDatabase,
    Route::RepairEntries,
    Route::RaftStream,
    Route::LeaseKeys,
    Route::RenewLease,
    Route::Hash,
    Route::Facts,
];
const WARNING: &str = "cannot tell users from members";

fn assert_operator_is_told(setup: &Setup, problem: &str) {
    let line = setup.log_line(|line| line["msg"].as_str().is_some_and(|text| text.contains(WARNING)));
    assert!(line["level"] == "warn" && line["msg"].as_str().unwrap().contains(problem), "{line}");
    let doctor = setup.run(&["doctor", "-o", "jsonl"]);
    assert_eq!(doctor.code, Some(3), "{doctor:?}");
    let is_finding =
        |line: &str| line.contains(problem) && line.contains(r#""weight":"fail""#) && line.contains("m0, m1");
    assert!(doctor.stdout.lines().any(is_finding), "{doctor:?}");
}

fn assert_no_finding(setup: &Setup) {
    let doctor = setup.run(&["doctor", "-o", "jsonl"]);
    assert!(doctor.stdout.contains("even") && !doctor.stdout.contains("peer port"), "{doctor:?}");
    assert!(!setup.members[0].server.log().contains(WARNING));
}

/// Removes the database of the second member, which must get it back from the first.
fn assert_repairs(setup: &mut Setup) {
    // Without a clean stop, the member could rebuild the database from its log.
    setup.members[1].server.signal("TERM");
    setup.members[1].server.wait();
    let database = setup.members[1].server.data().join("member/snap/db");
    let mut bytes = fs::read(&database).unwrap();
    bytes.iter_mut().for_each(|byte| *byte = !*byte);
    fs::write(database, bytes).unwrap();
    setup.launch_again(1, &[]);
    setup.wait_ready(1);
    assert!(setup.members[1].server.log().contains("replaced the damaged database"));
    assert!(succeeded(setup.run_at(&setup.members[1], &["get", KEY])).contains(VALUE));
}

fn assert_refuses_a_false_member(setup: &Setup, routes: &[Route], certificate: Option<&str>) {
    let request = setup.in_a_members_name();
    for &route in routes {
        let mut unnamed = request(route);
        unnamed.headers.retain(|(name, _)| *name != "x-server-from");
        for request in [request(route), request(route).with("x-mainstay-proof", &"0".repeat(64)), unnamed] {
            let answer = setup.send(Port::Peer, certificate, &request).unwrap();
            assert_eq!(answer.status, if certificate.is_some() { 401 } else { 403 }, "{request:?}");
        }
        let line = setup.log_line(|line| line["path"] == route.path());
        assert_eq!(line["level"], "warn", "{line}");
        assert_eq!(line["certificate"], certificate.map_or("none".into(), |name| format!("CN={name}")));
        assert!(line["remote-addr"].as_str().unwrap().starts_with("127.0.0.1:"), "{line}");
    }
}

#[test]
fn with_one_authority_a_users_certificate_is_refused() {
    let mut setup = Setup::start(Security::OneAuthority, 2);
    assert_refuses_a_false_member(&setup, &DATA, Some("ann"));
    let request = setup.in_a_members_name();
    for route in [Route::Raft, Route::RaftSnapshot, Route::Promote] {
        assert_eq!(setup.send(Port::Peer, Some("ann"), &request(route)).unwrap().status, 401, "{route:?}");
    }
    // A member's certificate needs no proof.
    assert!(shows(&setup.send(Port::Peer, Some("m1"), &request(Route::RepairDatabase)).unwrap(), VALUE));
    let line = setup.log_line(|line| line["msg"] == "another member is requesting data that it lost");
    assert!(line["certificate"] == "CN=m1" && line["remote-addr"].is_string(), "{line}");
    assert_no_finding(&setup);
    assert_repairs(&mut setup);
}

#[test]
fn without_certificates_a_member_confirms_its_requests() {
    let mut setup = Setup::start(Security::AutoTls, 2);
    assert_refuses_a_false_member(&setup, &DATA, None);
    assert_operator_is_told(&setup, "accepts callers without a certificate");
    // One of the two forwards these to the leader.
    for member in &setup.members {
        let lease = format!("{:x}", setup.lease);
        assert!(
            succeeded(setup.run_at(member, &["etcdctl", "lease", "timetolive", "--keys", &lease]))
                .contains(KEY)
        );
        succeeded(setup.run_at(member, &["etcdctl", "lease", "keep-alive", "--once", &lease]));
    }
    assert_repairs(&mut setup);

    let request = setup.in_a_members_name();
    setup.members[1].server.signal("STOP");
    assert_eq!(
        setup.send(Port::Peer, None, &request(Route::RepairDatabase)).unwrap().status,
        403,
        "a silent member"
    );
    setup.members[1].server.kill();
    for route in DATA {
        assert_eq!(
            setup.send(Port::Peer, None, &request(route)).unwrap().status,
            403,
            "{route:?} of a stopped member"
        );
    }
}

#[test]
fn a_port_for_members_only_is_no_finding() {
    let mut setup = Setup::start(Security::CertsDir, 2);
    assert_no_finding(&setup);
    assert_repairs(&mut setup);
}

#[test]
fn without_users_only_repairs_are_guarded() {
    let setup = Setup::without_users(Security::Plain, 2);
    assert_refuses_a_false_member(&setup, &[Route::RepairDatabase, Route::RepairEntries], None);
    let request = setup.in_a_members_name();
    assert_eq!(setup.send(Port::Peer, None, &request(Route::Hash)).unwrap().status, 200);
    assert!(!setup.run(&["doctor", "-o", "jsonl"]).stdout.contains("peer port"));
    assert!(!setup.members[0].server.log().contains(WARNING));
    setup.members[1].server.signal("STOP");
    assert_eq!(
        setup.send(Port::Peer, None, &request(Route::RepairDatabase)).unwrap().status,
        403,
        "a silent member"
    );
}

#[test]
fn a_member_that_was_down_accepts_a_leader_that_has_moved() {
    let mut setup = Setup::start(Security::Plain, 3);
    let (_, ids) = setup.ids();
    setup.members[2].server.kill();
    let mut ports = Vec::new();
    let moved = format!("http://{}", free_port(&mut ports));
    let update = ["etcdctl", "member", "update", &ids[0], "--peer-urls", &moved];
    assert!(poll(|| (setup.run(&update).code == Some(0)).then_some(())).is_some());
    // The second member must have applied the change.
    succeeded(setup.run_at(&setup.members[1], &["get", KEY]));
    setup.members[0].server.kill();
    setup.launch_again(0, &[format!("--listen-peer-urls={moved}")]);
    setup.wait_ready(0);
    // This fails if it already leads.
    setup.run_at(&setup.members[1], &["etcdctl", "move-leader", &ids[0]]);
    setup.etcdctl("put late 1");
    setup.launch_again(2, &[]);
    setup.wait_ready(2);
    assert_eq!(succeeded(setup.run_at(&setup.members[2], &["get", "late"])).trim(), "1");
}
