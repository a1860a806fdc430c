//! The audit log of a running server (docs/audit.md).

use std::{fs, path::Path};

use e2e::server::{Server, poll};
use proto::etcdserverpb as pb;
use serde_json::Value;
use tempfile::TempDir;

use crate::contract::{
    common::*,
    grpc::login::{authenticate, login, people},
};

fn lines(path: &Path) -> Vec<Value> {
    let text = fs::read_to_string(path).unwrap_or_default();
    text.lines().map(|line| serde_json::from_str(line).unwrap()).collect()
}

/// The user, method and code of a line.
fn summary(line: &Value) -> (&str, &str, &str) {
    let text = |name: &str| line[name].as_str().unwrap_or_default();
    (text("user"), text("method").rsplit('/').next().unwrap(), text("code"))
}

#[test]
fn calls_are_logged_with_user_and_result() {
    let dir = TempDir::new().unwrap();
    let path = dir.path().join("audit.log");
    let moved = dir.path().join("audit.log.1");
    let flag = format!("--mainstay-audit-log={}", path.display());
    let server = Server::start(&[&flag, "--bcrypt-cost=4"]);
    let client = server.client();
    people(&client);
    let ann = login(&client, "ann");
    let bob = login(&client, "bob");
    assert!(client.call(authenticate("ann", "wrong")).is_err());
    bob.ok(put("key", "hidden"));
    ann.ok(range("key"));
    assert_eq!(ann.fails(put("key", "hidden")).code, 7);
    assert_eq!(client.fails(range("key")).code, 3);
    // The file is moved and reopened, as with logrotate.
    fs::rename(&path, &moved).unwrap();
    let reopened = poll(|| {
        ann.ok(range("key"));
        path.exists().then_some(())
    });
    assert!(reopened.is_some(), "the file was not opened again");
    server.stop();
    let before = lines(&moved);
    let after = lines(&path);
    let of = |user: &str, method: &str, code: &str| {
        let found = before.iter().find(|line| summary(line) == (user, method, code));
        found.unwrap_or_else(|| panic!("{user} {method} {code} is not in {before:#?}")).clone()
    };
    let written = of("bob", "Put", "OK");
    assert_eq!(written["request"], serde_json::json!({ "key": "key" }));
    assert!(written["revision"].as_i64() > Some(1) && written["remote"].as_str().unwrap().contains(':'));
    assert_eq!(of("ann", "Put", "PermissionDenied")["error"], "etcdserver: permission denied");
    assert_eq!(of("", "Range", "InvalidArgument")["error"], "etcdserver: user name is empty");
    let failed = of("", "Authenticate", "InvalidArgument");
    assert_eq!(failed["request"], serde_json::json!({ "name": "ann" }));
    assert_eq!(of("", "UserAdd", "OK")["request"]["name"], "ann");
    assert!(after.iter().all(|line| summary(line) == ("ann", "Range", "OK")), "{after:#?}");
    let text = fs::read_to_string(&moved).unwrap();
    assert!(!text.contains("hidden") && !text.contains("secret") && !text.contains("wrong"));
}

#[test]
fn keys_can_be_omitted_and_standard_error_can_be_used() {
    let server = Server::start(&["--mainstay-audit-log=stderr", "--mainstay-audit-log-redact-keys"]);
    let client = server.client();
    client.ok(put("visible-key", "v"));
    let mut stream = watch(&client);
    create_ok(&mut stream, pb::WatchCreateRequest { key: text("visible-key"), ..Default::default() });
    let seen = poll(|| {
        let lines = server.log_lines();
        let created = lines.iter().any(|line| line["request"]["create_request"]["key"].is_string());
        created.then_some(lines)
    });
    let lines = seen.expect("the watch is in the log");
    let written =
        lines.iter().find(|line| summary(line) == ("", "Put", "OK")).expect("the put is in the log");
    let sum = written["request"]["key"].as_str().unwrap();
    assert!(sum.starts_with('#') && sum.len() == 17, "{sum}");
    assert!(!server.log().contains("visible-key"));
}

#[test]
fn an_unusable_path_is_reported() {
    let exit = e2e::server::run(&["--mainstay-audit-log=/nowhere/audit.log"], &[]);
    assert_eq!(exit.code, Some(1));
    let expected = "the audit log /nowhere/audit.log cannot be opened";
    assert!(exit.stderr.contains(expected), "{}", exit.stderr);
}
