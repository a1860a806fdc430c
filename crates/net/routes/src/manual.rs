//! Generates `docs/routes.md`, and checks that it is current.

use std::{env, fs, path::Path};

use crate::{Access, Port, Program, Route};

const INTRODUCTION: &str = "\
# Who may call what

<!-- Generated from crates/net/routes/src/table.rs by `UPDATE_DOCS=1 cargo test -p routes`. -->

These are all HTTP routes of a member, of `grpc-proxy`, `fleet` and `ui`. Any other path returns 404. A path that ends with `/` includes the paths below it, except `/` itself.
The client ports also serve gRPC, where each call needs the permission in the column `auth_class` of [`contract/grpc.tsv`](../contract/grpc.tsv). The proxy passes on the token of its caller.

A member also serves the routes below `/mainstay/`, and `/metrics`, `/readyz`, `/version` and `/debug/vars`, over gRPC at its client port, to the same callers:

```proto
package mainstay.v1;
service Pages {
  rpc Get(PageRequest) returns (PageReply);
  rpc Post(PageRequest) returns (PageReply);
}
message PageRequest { string path = 1; }                 // with its query
message PageReply { uint32 status = 1; bytes body = 2; } // as over HTTP
```

A listener first applies its [TLS settings](secure.md#certificates). Among the callers that it admits, the column \"who\" means:

| who | while authentication is enabled |
|---|---|
";

const MEANINGS: [(Access, &str); 9] = [
    (Access::Anyone, "no login is needed"),
    (
        Access::AnyoneInPart,
        "no login is needed, but only users who may read every key see what is marked as reserved",
    ),
    (Access::AsTheCall, "the permissions of the same call in gRPC"),
    (Access::ReaderOfAll, "users who may read every key"),
    (Access::Root, "users with the role `root`"),
    (
        Access::NotAUser,
        "everyone whom [the peer port](secure.md#the-peer-port) takes for a member by its certificate; without certificates, everyone",
    ),
    (
        Access::Member,
        "callers with a certificate that only members can have, and members that confirm the request. etcd cannot confirm, so requests in its name are accepted",
    ),
    (
        Access::MemberAlways,
        "the same, also without authentication, and not in the name of a running member that cannot confirm",
    ),
    (
        Access::TokenHolder,
        "callers with the token that `mainstay ui` has printed, also without authentication",
    ),
];

fn who(access: Access) -> &'static str {
    match access {
        Access::Anyone => "anyone",
        Access::AnyoneInPart => "anyone, in part",
        Access::AsTheCall => "as the call",
        Access::ReaderOfAll => "readers of all keys",
        Access::Root => "root",
        Access::NotAUser => "the peer port's callers",
        Access::Member => "members",
        Access::MemberAlways => "members, always",
        Access::TokenHolder => "holders of the token",
    }
}

fn port_name(port: &Port) -> &'static str {
    match port {
        Port::Client => "client",
        Port::Metrics => "metrics",
        Port::Peer => "peer",
    }
}

fn page() -> String {
    let mut page = INTRODUCTION.to_owned();
    for (access, meaning) in MEANINGS {
        page += &format!("| {} | {meaning} |\n", who(access));
    }
    page += "\nA user sends a token in the header `Authorization`, or a client certificate. With `--certs-dir`, a member's certificate counts as root under `/mainstay/`.\n";
    for (program, title) in [
        (Program::Member, "A member"),
        (Program::Proxy, "The gRPC proxy"),
        (Program::Fleet, "The page of fleet"),
        (Program::Ui, "The page of mainstay ui"),
    ] {
        page += &format!("\n## {title}\n\n| route | ports | who | what |\n|---|---|---|---|\n");
        for row in Route::ALL.iter().map(|route| route.row()).filter(|row| row.program == program) {
            let ports: Vec<&str> = row.ports.iter().map(port_name).collect();
            page += &format!(
                "| `{} {}` | {} | {} | {} |\n",
                row.method,
                row.path,
                ports.join(", "),
                who(row.access),
                row.about
            );
        }
    }
    page
}

#[test]
fn the_manual_is_current() {
    let path = Path::new(env!("CARGO_MANIFEST_DIR")).join("../../../docs/routes.md");
    if env::var_os("UPDATE_DOCS").is_some() {
        fs::write(&path, page()).unwrap();
    }
    let is_current = fs::read_to_string(&path).is_ok_and(|written| written == page());
    assert!(is_current, "docs/routes.md is outdated: run UPDATE_DOCS=1 cargo test -p routes");
}
