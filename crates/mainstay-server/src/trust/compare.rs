//! Compares what this member trusts with what the others do.

use std::time::Duration;

use advice::{advice, mainstay};
use doctor::{
    Action, Finding, Kind, Step, Weight,
    trust::{PortTrust, Ports, differences},
};
use os::IgnorePoison;
use routes::Route;
use serve::{TlsSetting, TlsSide};
use tokio::time::sleep;
use usertext::escape::shell_path;

use super::Trust;

/// Timeout for another member's page. A member that does not answer is a finding of its own.
const TIMEOUT: Duration = Duration::from_millis(800);
/// A difference is looked at again after this time, because most are copies in progress.
const RECHECK: Duration = Duration::from_secs(1);

/// Runs until the member stops.
pub(super) async fn run(trust: &Trust, questions: Option<peer::Questions>) {
    let Some(questions) = questions else { return };
    let mut differs = true;
    loop {
        sleep(if differs { RECHECK.min(trust.check_interval) } else { trust.check_interval }).await;
        let mut others = Vec::new();
        let mut without_page = Vec::new();
        for id in questions.others() {
            match questions.page(id, Route::PeerTrust.path(), TIMEOUT).await {
                Ok(Some(page)) => {
                    others.extend(serde_json::from_slice(&page).map(|ports| (id.to_string(), ports)));
                }
                Ok(None) => without_page.push(id),
                Err(_) => {}
            }
        }
        let own = trust.ports();
        let sides = [TlsSide::Client, TlsSide::Peer].into_iter();
        let mut found: Vec<Finding> =
            sides.filter_map(|side| of_side(trust, side, &own, &others)).flatten().collect();
        differs = !found.is_empty();
        if !trust.distrust.revocations().lists.is_empty() {
            found.extend(without_page.into_iter().map(unenforced));
        }
        *trust.differences.lock().ignore_poison() = found;
    }
}

fn port(ports: &Ports, side: TlsSide) -> Option<&PortTrust> {
    match side {
        TlsSide::Client => ports.client.as_ref(),
        TlsSide::Peer => ports.peer.as_ref(),
    }
}

fn of_side(trust: &Trust, side: TlsSide, own: &Ports, others: &[(String, Ports)]) -> Option<Vec<Finding>> {
    let tls = &trust.acceptor(side)?.tls;
    let authority = tls.trusted_ca.as_ref()?;
    let list = match tls.crl.clone().or_else(|| trust.members.map(|_| authority.with_extension("crl"))) {
        Some(file) => shell_path(&file).into_owned(),
        None => format!("a file that --{} names", TlsSetting::Crl.flag(side)),
    };
    let others: Vec<_> =
        others.iter().filter_map(|(id, ports)| Some((id.clone(), port(ports, side)?))).collect();
    Some(differences(port(own, side)?, &others, &shell_path(authority), &list))
}

fn unenforced(member: types::MemberId) -> Finding {
    Finding {
        kind: Kind::RevocationUnenforced,
        weight: Weight::Warn,
        what: format!("member {member} does not read the revocations that these members share"),
        at: Vec::new(),
        cure: vec![Step::at(Action::FixCertificates, member.to_string())],
        why: "a revoked certificate works there unless its own file lists it".into(),
        next: advice!(
            "copy ca.crl to it after each revocation; `{}` tries whether it refuses them all",
            mainstay!("cert sync")
        ),
    }
}
