//! Data directories with Mainstay's own state: limits, and the mark of a removed member.

use std::{path::Path, process::Command};

use e2e::server::{Exit, Server, run_command};
use tempfile::TempDir;

use super::{FIRST_RELEASE, Stored, facts, kubernetes::LENIENT_RELEASE, make};

const NAME: &str = "limits";
/// The last release without limits.
const UNLIMITED_RELEASE: &str = "3cb2102c";
/// The arguments of `quota set`. The prefix `full/` is at its limit.
const LIMITS: [&[&str]; 4] = [
    &["full/", "--keys=1"],
    &["app/", "--bytes=40%", "--write-rate=1MB/s"],
    &["tenants/", "--each", "--bytes=2MiB", "--keys=100"],
    &["--for-user=ann", "--leases=3", "--watches=5"],
];

/// The directories of all releases that have limits, with the names of their folders.
pub fn of_all_releases() -> Vec<(String, Stored)> {
    super::named(NAME, &[FIRST_RELEASE, LENIENT_RELEASE, UNLIMITED_RELEASE])
}

/// Creates the directory of a release with the current binary.
///
/// # Panics
/// Panics if the member does not start, or a limit is refused.
pub fn store(release: &str) {
    let dir = TempDir::new().expect("a directory");
    let server = open(dir.path());
    make::write(&server.client());
    for key in ["full/1", "tenants/a/1", "mainstay/removed/db3"] {
        server.client().ok(make::put(key, "", 0));
    }
    for limit in LIMITS {
        let exit = mainstay(&server, &[&["quota", "set"], limit].concat());
        assert_eq!(exit.code, Some(0), "{exit:?}");
    }
    let described = describe(&server);
    server.stop();
    Stored::new(release, NAME).pack(dir.path(), &described);
}

/// Starts the current binary with the data in `dir`.
///
/// # Panics
/// Panics if it does not become healthy.
pub fn open(dir: &Path) -> Server {
    Server::start_on(&dir.join("data"), &[]).unwrap_or_else(|exit| panic!("{exit:?}"))
}

/// The content, the limits as the member understands them, and its answer to a put beyond one of them.
///
/// # Panics
/// Panics if the limits cannot be listed.
pub fn describe(server: &Server) -> String {
    let listed = mainstay(server, &["quota", "list", "--output=jsonl"]);
    assert_eq!(listed.code, Some(0), "{listed:?}");
    let limit = |line: &str| {
        let row: serde_json::Value = serde_json::from_str(line).expect("a row is JSON");
        format!("limit {} {} {} {}\n", row["scope"], row["name"], row["resource"], row["limit"])
    };
    let limits: String = listed.stdout.lines().map(limit).collect();
    let beyond = server.client().fails(make::put("full/2", "", 0));
    format!("{}{limits}beyond a limit: code {}\n", facts(&server.client()), beyond.code)
}

fn mainstay(server: &Server, words: &[&str]) -> Exit {
    let mut command = Command::new(e2e::binary::mainstay());
    run_command(command.args(words).arg(format!("--endpoints={}", server.address())))
}
