//! Compares the interfaces of the server: flags, variables, keys of the configuration file, feature gates,
//! gRPC calls, routes, metrics, findings, and lines of the audit log.

use std::{collections::BTreeSet, fs};

use compat::recorded;
use config::Replacement;
use e2e::{
    http1,
    server::{Server, poll},
    table,
};
use http::Method;
use proto::etcdserverpb::PutRequest;

/// The gRPC code for unknown methods.
const UNIMPLEMENTED: &str = "12";
/// Pages that are not requested, because they profile the process for a while.
const UNASKED: [&str; 2] = ["/debug/pprof/profile", "/debug/pprof/trace"];

#[test]
fn settings_stay() {
    let mut offered = BTreeSet::new();
    for flag in config::flags() {
        offered.insert(format!("flag --{} default {:?}", flag.name, flag.default));
        offered.insert(format!("variable {}", flag.variable()));
    }
    for flag in config::flags().chain(config::FILE_ONLY) {
        offered.extend(flag.key.map(|key| format!("key {key}")));
    }
    offered.extend(config::IGNORED.iter().map(|name| format!("ignored flag --{name}")));
    offered.extend(config::RENAMED.iter().map(|old| {
        let now = match old.now {
            Replacement::Flag(name) => format!("--{name}"),
            Replacement::Gate(name) => format!("gate {name}"),
        };
        format!("old flag --{} for {now}", old.name)
    }));
    offered.extend(config::GATES.iter().map(|gate| format!("gate {} default {}", gate.name, gate.default)));
    recorded::hold("settings", &offered);
}

#[test]
fn calls_and_routes_stay() {
    let server = Server::start(&["--enable-pprof"]);
    let mut offered = BTreeSet::new();
    for row in table::rows("grpc") {
        if is_grpc_known(&server, &row.key) {
            offered.insert(format!("grpc {}", row.key));
        }
        for route in row.cell("gateway_route").split("; ").filter_map(|route| route.strip_prefix("POST ")) {
            // All routes expect POST. With another method, an existing route returns a different error than
            // an unknown path.
            let answer = http1::request(server.address(), "PUT", route, &[], b"").expect("an answer");
            if answer.status != 404 {
                offered.insert(format!("gateway {route}"));
            }
        }
    }
    let peer = server.listeners().peer.expect("it listens for members");
    for row in table::rows("http") {
        let path = row.cell("path");
        if !path.starts_with('/') || path.contains(['.', '<', '*']) || UNASKED.contains(&path) {
            continue;
        }
        for (listener, address) in [("client", server.address()), ("peer", peer)] {
            let answer = http1::request(address, row.cell("method"), path, &[], b"").expect("an answer");
            if row.cell("listener").contains(listener) && answer.status != 404 {
                offered.insert(format!("{listener} {} {path} {}", row.cell("method"), answer.status));
            }
        }
    }
    recorded::hold("routes", &offered);
}

/// Sends an invalid message. A known method refuses it and does nothing.
fn is_grpc_known(server: &Server, method: &str) -> bool {
    let headers: [(&str, &[u8]); 2] = [("content-type", b"application/grpc"), ("te", b"trailers")];
    let answer =
        server.client().exchange(Method::POST, &format!("/{method}"), &headers, &[0, 0, 0, 0, 1, 0xff]);
    let answer = answer.unwrap_or_else(|e| panic!("{method}: {e}"));
    answer.headers.get("grpc-status").is_some_and(|code| code != UNIMPLEMENTED)
}

#[test]
fn metrics_stay() {
    let server = Server::start(&["--metrics=extensive"]);
    server.client().ok(PutRequest { key: b"key".to_vec().into(), ..Default::default() });
    let families = server.metrics().families;
    recorded::hold(
        "metrics",
        &families.iter().map(|(name, family)| format!("{name} {}", family.kind)).collect(),
    );
}

/// These series exist only while there is something to report.
#[test]
fn metrics_of_limits_and_findings_stay() {
    let server = Server::start(&[]);
    for (key, value) in [("full/1", ""), ("mainstay/quota/prefix/full/", "keys=1")] {
        server.client().ok(PutRequest { key: key.into(), value: value.into(), ..Default::default() });
    }
    let series = poll(|| {
        let page = String::from_utf8(server.get("/metrics").body).unwrap();
        let own = page.lines().filter(|line| line.starts_with("mainstay_"));
        let series: BTreeSet<String> = own.filter_map(name_and_labels).collect();
        series.iter().any(|one| one.starts_with("mainstay_finding ")).then_some(series)
    });
    recorded::hold("labels", &series.expect("a full prefix is a finding"));
}

/// Turns `name{a="x",b="y"} 1` into `name a b`.
fn name_and_labels(line: &str) -> Option<String> {
    let (name, labels) = line.split_once('{')?;
    let labels = labels.split("\",").filter_map(|label| Some(label.split_once('=')?.0));
    Some([name].into_iter().chain(labels).collect::<Vec<_>>().join(" "))
}

#[test]
fn findings_stay() {
    recorded::hold("findings", &doctor::Kind::ALL.iter().map(|(kind, _)| kind.id().to_owned()).collect());
}

#[test]
fn lines_of_the_audit_log_stay() {
    let dir = tempfile::TempDir::new().unwrap();
    let path = dir.path().join("audit.log");
    let server = Server::start(&[&format!("--mainstay-audit-log={}", path.display())]);
    server.client().ok(PutRequest { key: b"key".to_vec().into(), ..Default::default() });
    let line = poll(|| {
        let text = fs::read_to_string(&path).ok()?;
        text.lines().find(|line| line.contains("KV/Put")).map(str::to_owned)
    });
    let line: serde_json::Value = serde_json::from_str(&line.expect("the put leaves a line")).unwrap();
    let members = line.as_object().unwrap().iter().map(|(name, value)| {
        let kind = match value {
            serde_json::Value::String(_) => "text",
            serde_json::Value::Number(_) => "number",
            serde_json::Value::Object(_) => "object",
            other => panic!("{name}: {other}"),
        };
        format!("{name} {kind}")
    });
    recorded::hold("audit", &members.collect());
}
