//! Compares the output of the tools in all formats, and their exit codes.

use std::{fs, os::unix::fs::symlink};

use compat::calls::{self, Tools};
use e2e::{
    cluster::{Cluster, OWN_URL},
    server::{Server, poll},
};
use serde_json::json;

#[test]
fn outputs_and_exit_codes_stay() {
    let server = Server::start(&[]);
    calls::hold("calls", &Tools::new(&server.address().to_string()));
}

/// These commands connect to the addresses that members advertise.
#[test]
fn reports_on_clusters_stay() {
    let urls = ["--listen-client-urls", "--advertise-client-urls"].map(|flag| format!("{flag}={OWN_URL}"));
    let cluster = Cluster::start(1, &[&urls[0], &urls[1]]);
    calls::hold("status", &Tools::new(&cluster.members[0].address().to_string()));
}

/// The member keeps a backup in `kept`, and the script takes additional backups.
#[test]
fn backup_commands_stay() {
    let kept = tempfile::TempDir::new().unwrap();
    let urls = ["--listen-client-urls", "--advertise-client-urls"].map(|flag| format!("{flag}={OWN_URL}"));
    let cluster = Cluster::start(1, &[&urls[0], &urls[1], &format!("--backup-to={}", kept.path().display())]);
    let member = &cluster.members[0];
    let is_safe = || member.metrics().value("mainstay_backup_safe_timestamp_seconds", &[]) > 0.0;
    poll(|| is_safe().then_some(())).expect("the backup begins");

    let tools = Tools::new(&member.address().to_string());
    symlink(kept.path(), tools.dir().join("kept")).unwrap();
    fs::create_dir(tools.dir().join("empty")).unwrap();
    for (file, backup) in [("fleet.json", "kept"), ("no-backup.json", "empty")] {
        let cluster = json!({"name": "one", "endpoints": member.address().to_string(), "backup": backup});
        fs::write(tools.dir().join(file), json!({"clusters": [cluster]}).to_string()).unwrap();
    }
    calls::hold("backups", &tools);
}
