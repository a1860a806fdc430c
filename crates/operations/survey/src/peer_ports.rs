//! Finds members whose peer port undoes authentication.

use std::time::Duration;

use client::{Client, Endpoint, Settings, Tls, fetch, get_page};
use doctor::{Finding, Kind, PeerPort, Seen, Weight, states};
use proto::etcdserverpb as pb;
use routes::Route;
use tokio::task::JoinSet;

/// Timeout of each request. A firewall may drop those for a peer port.
const TIMEOUT: Duration = Duration::from_secs(2);

/// Checks each member that answers.
pub(crate) async fn look(client: &Client, seen: &[Seen], found: &mut Vec<Finding>) {
    let listed = client.member_list(pb::MemberListRequest { linearizable: false }).await;
    let members = listed.map(|reply| reply.members).unwrap_or_default();
    let settings =
        Settings { dial_timeout: TIMEOUT, request_timeout: Some(TIMEOUT), ..client.settings().clone() };
    let mut asked = JoinSet::new();
    for (one, _) in states(seen) {
        let member = members.iter().find(|member| member.id == one.id);
        let peer_urls = member.map(|member| member.peer_ur_ls.clone()).unwrap_or_default();
        let label = one.label();
        let endpoint = one.endpoint.clone();
        let settings = settings.clone();
        asked.spawn(async move {
            match reported(&endpoint, &settings).await {
                Some(port) => (label, Some(port)),
                None => (label, probed(&peer_urls, &settings).await),
            }
        });
    }
    let mut ports = asked.join_all().await;
    ports.sort();
    for (member, port) in ports {
        match port {
            Some(port) => found.extend(port.finding(member, members.len() == 1)),
            None => found.push(Finding { kind: Kind::Unchecked,
                weight: Weight::Note,
                what: "it is not known whether the peer port admits only members".into(),
                at: vec![member],
                why: PeerPort::RISK.into(),
                next: "check that `--peer-trusted-ca-file` signs no certificates of clients, or that `--peer-cert-allowed-cn` is set".into(),
                cure: Vec::new(),
            }),
        }
    }
}

/// What the member says. etcd and earlier releases do not have this page.
async fn reported(endpoint: &str, settings: &Settings) -> Option<PeerPort> {
    serde_json::from_str(&get_page(endpoint, settings, Route::PeerPort.path()).await.ok()?).ok()
}

/// Asks a member for its version at its peer URLs. A refusal proves nothing, because a firewall may be its cause.
async fn probed(peer_urls: &[String], settings: &Settings) -> Option<PeerPort> {
    if peer_urls.iter().any(|url| url.starts_with("http://") || url.starts_with("unix://")) {
        return Some(PeerPort::Anyone);
    }
    // Nothing secret is sent, and the peer's certificate may be from another authority.
    let anonymous = Tls { skip_verify: true, ..Tls::default() };
    let own = Tls { cert: settings.tls.cert.clone(), key: settings.tls.key.clone(), ..anonymous.clone() };
    let mut attempts = vec![(anonymous, PeerPort::Anyone)];
    if is_of_a_user(&own) {
        attempts.push((own, PeerPort::ClientCertificates));
    }
    for (tls, port) in attempts {
        let settings = Settings { tls, token: None, ..settings.clone() };
        for endpoint in peer_urls.iter().filter_map(|url| Endpoint::parse(url, true).ok()) {
            if fetch(&endpoint, &settings, Route::Version.path()).await.is_ok() {
                return Some(port);
            }
        }
    }
    None
}

/// Whether the certificate names no hosts. One that does may be a member's.
fn is_of_a_user(own: &Tls) -> bool {
    let chain = own.cert.as_deref().and_then(|file| tls::certificates(file).ok()).unwrap_or_default();
    let names = chain.first().and_then(|leaf| tls::der::names(leaf));
    names.is_some_and(|names| names.hosts.is_empty() && names.addresses.is_empty())
}
