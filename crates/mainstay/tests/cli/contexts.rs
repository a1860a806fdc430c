//! Which cluster a command means. The endpoints are sockets that do not exist, and the error names the one that was tried.

use std::fs;

use crate::home::Home;

const FILE: &str = ".config/mainstay/contexts.yaml";

fn with_two() -> Home {
    let home = Home::new();
    home.says(
        "mainstay context add a --endpoints unix://one:1 && mainstay context add b --endpoints unix://two:1",
        0,
        "",
    );
    home.says("mainstay context list -o jsonl | grep -c true", 1, "0");
    home.says("mainstay context use a; echo export MAINSTAY_TIMEOUT=300ms > profile", 0, "");
    home
}

#[test]
fn a_context_is_used_whole_or_not_at_all() {
    let home = with_two();
    for (line, code, part) in [
        ("mainstay health", 3, "one:1"),
        ("mainstay get k", 1, "context a: "),
        ("MAINSTAY_CONTEXT=b ETCDCTL_ENDPOINTS=unix://other:1 mainstay health", 3, "two:1"),
        (
            "MAINSTAY_ENDPOINTS=unix://other:1 MAINSTAY_CERTS_DIR=none ETCDCTL_USER=ann mainstay health --context b",
            3,
            "two:1",
        ),
        ("ETCDCTL_ENDPOINTS=unix://other:1 mainstay health", 3, "other:1"),
        ("MAINSTAY_CONTEXT=b mainstay health --endpoints unix://other:1", 3, "other:1"),
        ("MAINSTAY_CONTEXT=b MAINSTAY_ENDPOINTS=unix://other:1 mainstay health", 2, "both"),
        ("mainstay health --context b --endpoints unix://other:1", 2, "used whole"),
        ("mainstay health --user ann:x", 2, "used whole"),
        ("MAINSTAY_CONTEXT= mainstay etcdctl del k", 2, "is empty"),
        ("MAINSTAY_ENDPOINTS= mainstay put k v", 2, "is empty"),
        ("mainstay health --context c", 2, "one of a, b"),
        ("mainstay etcdctl endpoint health", 1, "one:1"),
        ("ETCDCTL_ENDPOINTS=unix://other:1 mainstay --context b etcdctl endpoint health", 1, "two:1"),
        ("mainstay etcdctl endpoint health --endpoints unix://other:1", 1, "other:1"),
        ("mainstay etcdctl get k --context", 2, "is empty"),
        ("etcdctl version --context a", 1, "unknown flag"),
        ("MAINSTAY_CONTEXT=c etcdctl version", 0, "3.7"),
        ("mainstay fleet -o name", 3, "a\nb\n"),
        ("MAINSTAY_ENDPOINTS=unix://other:1 mainstay context use b", 0, "unset MAINSTAY_ENDPOINTS"),
    ] {
        home.says(line, code, part);
    }
}

#[test]
fn a_refused_change_leaves_the_file_as_it_is() {
    let home = with_two();
    let before = fs::read(home.path(FILE)).unwrap();
    home.says("mainstay context add a --endpoints unix://other:1", 1, "--overwrite");
    home.says("mainstay context add c --endpoints unix://other:1 --user ann:secret", 2, "no password");
    home.says("mainstay context add c --endpoints unix://other:1 --cacert none", 2, "--cacert");
    home.says("mainstay context use c", 2, "no context");
    home.says("mainstay context remove c", 2, "no context");
    assert_eq!(fs::read(home.path(FILE)).unwrap(), before);
    fs::write(home.path(FILE), "clusters: [").unwrap();
    home.says("mainstay context use --none", 2, FILE);
    home.says("mainstay health", 2, FILE);
    home.says(&format!("mainstay cert init && cat {FILE}"), 0, "clusters: [");
}

#[test]
fn an_edited_file_keeps_its_comments() {
    let home = with_two();
    fs::write(
        home.path(FILE),
        "\u{feff}# mine\r\ncurrent: 010\r\nclusters:\r\n  - name: 010\r\n    endpoints: unix://old:1\r\n",
    )
    .unwrap();
    home.says("mainstay health", 3, "old:1");
    home.says(
        &format!("mainstay context add no --endpoints unix://new:1 && mainstay context use no && cat {FILE}"),
        0,
        "# mine",
    );
    home.says("mainstay health", 3, "new:1");
    home.says(&format!("mainstay context remove no && grep mine {FILE}.old"), 0, "no context is current");
}

#[test]
fn the_current_context_does_not_sign_for_a_new_cluster() {
    let home = with_two();
    home.says("mainstay cert init --certs-dir prod && mainstay cert user root --certs-dir prod", 0, "");
    home.says(
        "mainstay context add prod --endpoints unixs://prod:1 --certs-dir prod && mainstay context use prod",
        0,
        "",
    );
    home.says("mainstay cert user ann && ls prod/ann.crt", 0, "");
    home.says(
        "mainstay cert init && mainstay cert user ben && ls certs/ben.crt && mainstay cert revoke ben",
        0,
        "",
    );
}
