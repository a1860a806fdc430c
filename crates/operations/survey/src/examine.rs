//! The checks that only `doctor` makes.

use std::path::Path;

use advice::{advice, mainstay};
use client::{Client, Reason, Settings};
use doctor::{Finding, Holder, Kind, Seen, Weight};
use proto::etcdserverpb as pb;
use tls::validity::Validity;
use usertext::escape::shell_path;

use crate::{certificate::now, hashes, look::Survey, peer_ports, quotas, roll::logged_in};

impl Survey {
    /// The findings of the survey, and those of the checks that cost more, or only advise.
    pub async fn examine(&self) -> Vec<Finding> {
        let seen = &self.seen;
        let mut found = [&self.found[..], &self.fleeting].concat();
        let Some(client) = &self.client else { return found };
        let settings = logged_in(client);
        if !self.has(Kind::Corrupt) {
            hashes::compare(&settings, seen, &mut found).await;
        }
        let has_users = has_users(client).await;
        access(&settings, has_users, seen, &mut found);
        if has_users == Some(true) {
            peer_ports::look(client, seen, &mut found).await;
        }
        found.extend(quotas::of_holders(&settings, seen).await);
        found.extend(settings.tls.cert.as_deref().and_then(of_own));
        found
    }
}

/// Whether authentication is enabled; `None` if the cluster does not answer, which is reported elsewhere.
async fn has_users(client: &Client) -> Option<bool> {
    match client.auth_status(pb::AuthStatusRequest {}).await {
        Ok(status) => Some(status.enabled),
        Err(error) => {
            matches!(error.reason(), Some(Reason::NoUser | Reason::PermissionDenied)).then_some(true)
        }
    }
}

fn access(settings: &Settings, has_users: Option<bool>, seen: &[Seen], found: &mut Vec<Finding>) {
    let plain = seen.iter().any(|one| one.endpoint.starts_with("http://"));
    let mut endpoints = seen.iter().map(|one| &one.endpoint).filter(|endpoint| !endpoint.is_empty());
    let local = endpoints.all(|endpoint| endpoint.contains("//127.") || endpoint.contains("//localhost"));
    if plain && !local {
        found.push(Finding { kind: Kind::OpenAccess,
            weight: Weight::Warn,
            what: "clients are served without TLS".into(),
            at: Vec::new(),
            why: "passwords and data can be read and changed on the network".into(),
            next: "set `--cert-file`, `--key-file`, `--trusted-ca-file` and `--client-cert-auth`; Mainstay also takes `--certs-dir` for them".into(),
            cure: Vec::new(),
        });
    }
    // A certificate identifies the client as well as a password does.
    if has_users == Some(false) && settings.tls.cert.is_none() && !local {
        found.push(Finding {
            kind: Kind::OpenAccess,
            weight: Weight::Warn,
            what: "clients need neither a certificate nor a password".into(),
            at: Vec::new(),
            why: "every machine that reaches a member may read and write everything".into(),
            next: advice!(
                "set `--client-cert-auth`; or run `{}`, then `{}`",
                mainstay!("etcdctl user add root"),
                mainstay!("etcdctl auth enable")
            ),
            cure: Vec::new(),
        });
    }
}

/// The caller's own certificate. Members see it too rarely to warn of its end.
fn of_own(file: &Path) -> Option<Finding> {
    let chain = tls::certificates(file).ok()?;
    let validity = Validity::of(chain.first()?)?;
    let next = advice!("renew {}, for example with `{}`", shell_path(file), mainstay!("cert renew"));
    Holder::Client.finding(validity, now(), next)
}
