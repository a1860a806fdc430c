//! Examines the certificates that a member shows, trusts, and sees from its clients.

use std::{
    collections::{BTreeMap, BTreeSet},
    fmt::Write,
    path::Path,
    sync::{Arc, Mutex},
    time::{Duration, Instant, SystemTime, UNIX_EPOCH},
};

use advice::{Advice, advice, mainstay};
use doctor::{Action, Authorities, Finding, Holder, Kind, Step, Weight, authority_id, trust::Der};
use rustls::pki_types::CertificateDer;
use serve::Acceptor;
use telemetry::log;
use tls::{der::Certificate, issued::key_id, validity::Validity};
use usertext::escape::{shell_path, shell_word};

use super::lock;
use crate::trust::{Trust, authorities, authority_of};

/// A client whose certificate stays due is logged again after this time.
const REMINDER: Duration = Duration::from_secs(24 * 3600);

/// A client counts for this long after its last connection, in milliseconds.
const RECENT: u64 = 3600 * 1000;

/// The files and the clients of a member.
pub(crate) struct Certificates {
    trust: Arc<Trust>,
    /// The earliest end for each holder, at the last examination.
    ends: Mutex<BTreeMap<Holder, i64>>,
    /// When each client whose certificate is due was logged.
    logged: Mutex<BTreeMap<String, Instant>>,
}

/// What is read from a certificate.
struct Parsed {
    name: String,
    key: String,
    subject: String,
    issuer: String,
    validity: Validity,
}

/// A recent client, by the newest certificate of its name.
struct Client {
    certificate: Parsed,
    /// The id of its authority's key.
    authority: Option<String>,
}

fn parse(der: &[u8]) -> Option<Parsed> {
    let fields = Certificate::parse(der)?;
    Some(Parsed {
        name: tls::der::common_name(der).unwrap_or_default(),
        key: key_id(der)?,
        subject: authority_id(fields.subject),
        issuer: authority_id(fields.issuer),
        validity: Validity::of(der)?,
    })
}

fn parse_all(certificates: &[CertificateDer<'_>]) -> Vec<Parsed> {
    certificates.iter().filter_map(|der| parse(der)).collect()
}

impl Certificates {
    pub(crate) fn new(trust: Arc<Trust>) -> Certificates {
        Certificates { trust, ends: Mutex::default(), logged: Mutex::default() }
    }

    /// An older certificate may still have connections, which say nothing about the file that the client would use next.
    fn recent_clients(&self) -> Vec<Client> {
        let now = backup::clock().0;
        let recent =
            self.trust.clients().into_iter().filter(|(client, _)| now.saturating_sub(client.seen) < RECENT);
        let mut all = Vec::from_iter(recent.filter_map(|(client, Der(der))| Some((client, parse(&der)?))));
        all.sort_by_key(|(client, certificate)| (certificate.validity.not_before, client.connected));
        let mut newest = BTreeMap::new();
        for (client, certificate) in all {
            newest.insert(client.name, Client { certificate, authority: client.authority });
        }
        newest.into_values().collect()
    }

    /// The findings, without the affected member.
    pub(super) fn examine(&self) -> Vec<Finding> {
        self.trust.refresh_blocking();
        let now = SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default().as_secs().cast_signed();
        let clients = self.recent_clients();
        let mut found = Vec::new();
        let mut ends = BTreeMap::new();
        let mut judge = |holder: Holder, validity: Validity, next: Advice| {
            let end = ends.entry(holder).or_insert(validity.not_after);
            *end = validity.not_after.min(*end);
            found.extend(holder.finding(validity, now, next));
        };
        // Ports with the same files differ only while these are invalid. Mending them is then the cure, and no renewal.
        let mut files = BTreeSet::new();
        for acceptor in self
            .trust
            .acceptors
            .iter()
            .filter(|one| files.insert((one.tls.cert.clone(), one.tls.trusted_ca.clone())))
        {
            let (tls, loaded) = (&acceptor.tls, acceptor.files.current());
            let chain = parse_all(&loaded.chain);
            if let Some(first_to_end) = chain.iter().min_by_key(|one| one.validity.not_after) {
                judge(Holder::Member, first_to_end.validity, self.renewal(&chain[0].name, &tls.cert));
            }
            let Some(file) = &tls.trusted_ca else { continue };
            let of_clients = clients.iter().filter_map(|client| client.authority.clone());
            let used = Vec::from_iter(of_clients.chain(authority_of(&loaded.chain, authorities(&loaded))));
            if let Some(validity) = of_authorities(&parse_all(authorities(&loaded)), &used) {
                judge(Holder::Authority, validity, self.renewal_of_authority(file));
            }
        }
        let clients = Vec::from_iter(clients.into_iter().map(|client| client.certificate));
        // A short-lived certificate may end first without being due.
        let worst =
            clients.iter().map(|client| client.validity).min_by_key(|one| (!one.is_due(now), one.not_after));
        if let Some(worst) = worst {
            let next = advice!(
                "the member's log names the client. Renew its certificate, for example with `{}`, and let it connect to these members with the new file",
                mainstay!("cert renew")
            );
            judge(Holder::Client, worst, next);
        }
        ends.extend(
            clients.iter().map(|client| client.validity.not_after).min().map(|end| (Holder::Client, end)),
        );
        *lock(&self.ends) = ends;
        self.log_clients(&clients, now);
        for check in [of_files, of_stray_list, of_own_revocation] {
            found.extend(self.trust.acceptors.iter().find_map(|acceptor| check(acceptor)));
        }
        found.extend(self.trust.findings());
        found
    }

    fn renewal(&self, name: &str, file: &Path) -> Advice {
        let file = shell_path(file);
        match self.trust.members {
            Some(_) => advice!(
                "run `{}` where ca.key is, and copy the new certificate to {file}; no restart is needed",
                mainstay!("cert renew {}", shell_word(name))
            ),
            None => advice!("renew {file}; no restart is needed"),
        }
    }

    fn renewal_of_authority(&self, file: &Path) -> Advice {
        let file = shell_path(file);
        match self.trust.members {
            Some(_) => advice!(
                "run `{}` and `{}` where ca.key is, and copy ca.crt to {file} and to all clients",
                mainstay!("cert renew ca --days 3650"),
                mainstay!("cert renew")
            ),
            None => advice!("renew the authority in {file}, and at all clients; no restart is needed"),
        }
    }

    /// Findings are public, so the names of clients are only in the log.
    fn log_clients(&self, clients: &[Parsed], now: i64) {
        let mut logged = lock(&self.logged);
        let before = std::mem::take(&mut *logged);
        for client in clients.iter().filter(|client| client.validity.is_due(now)) {
            let last = before.get(&client.name).copied().filter(|last| last.elapsed() < REMINDER);
            if last.is_none() {
                let end = backup::Time(u64::try_from(client.validity.not_after).unwrap_or(0) * 1000);
                log!(Warn, "the certificate of a client must be renewed",
                    "common-name" => client.name.clone(), "not-after" => end.to_string());
            }
            logged.insert(client.name.clone(), last.unwrap_or_else(Instant::now));
        }
    }

    pub(super) fn series(&self) -> String {
        const NAME: &str = "mainstay_certificate_end_timestamp_seconds";
        let mut text = String::new();
        // Writing to a string cannot fail.
        for (holder, end) in lock(&self.ends).iter() {
            if text.is_empty() {
                let _ = writeln!(
                    text,
                    "# HELP {NAME} The earliest expiry of these certificates.\n# TYPE {NAME} gauge"
                );
            }
            let _ = writeln!(text, "{NAME}{{holder=\"{}\"}} {end}", holder.name());
        }
        text
    }

    /// Files that cannot be used count as trusting nobody.
    pub(super) async fn authorities(&self) -> Authorities {
        self.trust.refresh().await;
        let acceptors = &self.trust.acceptors;
        let trusted_at = |acceptor: &Arc<Acceptor>| {
            let trusted = parse_all(authorities(&acceptor.files.current())).into_iter();
            trusted.filter(|_| acceptor.files.error().is_none()).map(|one| one.subject).collect::<Vec<_>>()
        };
        let common =
            |all: Vec<String>, more: Vec<String>| all.into_iter().filter(|id| more.contains(id)).collect();
        let chains = || acceptors.iter().map(|acceptor| parse_all(&acceptor.files.current().chain));
        let mut client_issuers: Vec<String> =
            self.recent_clients().into_iter().map(|client| client.certificate.issuer).collect();
        client_issuers.sort_unstable();
        client_issuers.dedup();
        Authorities {
            trusted: acceptors.iter().map(trusted_at).reduce(common).unwrap_or_default(),
            own_issuers: chains().filter_map(|mut chain| Some(chain.pop()?.issuer)).collect(),
            client_issuers,
            member_name: self.trust.members.and(chains().flatten().next()).map(|own| own.name),
        }
    }
}

/// The running member keeps its old files, so only this shows that it would not start again.
fn of_files(acceptor: &Acceptor) -> Option<Finding> {
    Some(Finding {
        kind: Kind::TlsFiles,
        weight: Weight::Fail,
        what: format!("the files for TLS cannot be used: {}", acceptor.files.error()?),
        at: Vec::new(),
        why: "the member continues with the old ones, but a restart would fail".into(),
        next: "put valid files back, which the member's user may read; do not restart it before".into(),
        cure: vec![Step::of(Action::FixCertificates)],
    })
}

fn of_stray_list(acceptor: &Acceptor) -> Option<Finding> {
    let authority = acceptor.tls.trusted_ca.as_ref().filter(|_| acceptor.files.current().has_stray_list)?;
    let next = advice!(
        "copy the current ca.crl to {}, or remove that file",
        shell_path(&authority.with_extension("crl"))
    );
    Some(Finding {
        kind: Kind::TrustDiffers,
        weight: Weight::Fail,
        what: "ca.crl is not signed by an authority that the member trusts".into(),
        at: Vec::new(),
        why: "it revokes nothing".into(),
        next,
        cure: vec![Step::of(Action::FixCertificates)],
    })
}

fn of_own_revocation(acceptor: &Acceptor) -> Option<Finding> {
    let loaded = acceptor.files.current();
    loaded.tls.users.as_ref()?.check_distrust(&loaded.chain).err()?;
    let next = advice!(
        "run `{}` where ca.key is, and copy both files to {} and {}; or remove the member",
        mainstay!("cert member NAME HOST --overwrite"),
        shell_path(&acceptor.tls.cert),
        shell_path(&acceptor.tls.key)
    );
    Some(Finding {
        kind: Kind::MemberCertificate,
        weight: Weight::Fail,
        what: "the certificate is revoked, or is that of a removed member".into(),
        at: Vec::new(),
        why: "the other members refuse it".into(),
        next,
        cure: vec![Step::of(Action::FixCertificates)],
    })
}

/// The authority that matters and ends first. A file may also have authorities that nobody uses, and the old certificate of
/// one that was renewed. `issuers` are ids of keys.
fn of_authorities(trusted: &[Parsed], issuers: &[String]) -> Option<Validity> {
    let last_to_end = |is_meant: &dyn Fn(&Parsed) -> bool| {
        trusted.iter().filter(|one| is_meant(one)).map(|one| one.validity).max_by_key(|one| one.not_after)
    };
    let used = issuers.iter().filter_map(|issuer| last_to_end(&|one| one.key == *issuer));
    used.min_by_key(|one| one.not_after).or_else(|| last_to_end(&|_| true))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_authorities_that_are_used_can_end_too_soon() {
        let authority = |(key, not_after): (&str, i64)| Parsed {
            name: String::new(),
            key: key.into(),
            subject: "ca".into(),
            issuer: "ca".into(),
            validity: Validity { not_before: 0, not_after },
        };
        let trusted = [("old", 1), ("a", 2), ("a", 7), ("b", 5), ("unused", 9)].map(authority);
        let end = |issuers: &[&str]| {
            let issuers: Vec<String> = issuers.iter().map(|issuer| (*issuer).into()).collect();
            of_authorities(&trusted, &issuers).unwrap().not_after
        };
        assert_eq!([end(&["a"]), end(&["a", "b"]), end(&["intermediate"])], [7, 5, 9]);
    }
}
