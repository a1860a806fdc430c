//! Examines the certificates that a member shows, trusts, and sees from its clients.

use std::{
    collections::BTreeMap,
    fmt::Write,
    path::Path,
    sync::{Arc, Mutex, OnceLock},
    time::{Duration, Instant, SystemTime, UNIX_EPOCH},
};

use doctor::{Authorities, Finding, Holder, Kind, Weight, authority_id};
use serve::{ClientCertificate, ClientCertificates, Listen, Tls, TlsSide, Traffic};
use telemetry::log;
use tls::{der::Certificate, validity::Validity};
use usertext::escape::{shell_path, shell_word};

use super::lock;

/// A client whose certificate stays due is logged again after this time.
const REMINDER: Duration = Duration::from_secs(24 * 3600);

/// The files and the clients of a member.
pub(crate) struct Certificates {
    /// The settings of the ports that use TLS.
    ports: Vec<(TlsSide, Tls)>,
    /// See [`Listen::members`]. With it, the files are those of `mainstay cert`.
    members: Option<&'static str>,
    /// Set when the member serves clients.
    pub(crate) clients: OnceLock<Arc<ClientCertificates>>,
    /// The earliest end for each holder, at the last examination.
    ends: Mutex<BTreeMap<Holder, i64>>,
    /// When each client whose certificate is due was logged.
    logged: Mutex<BTreeMap<String, Instant>>,
}

/// What is read from a certificate in a file.
struct Parsed {
    name: String,
    subject: String,
    issuer: String,
    validity: Validity,
}

/// Empty if the file cannot be read, which is a finding of its own.
fn read(file: &Path) -> Vec<Parsed> {
    let parse = |der: &[u8]| {
        let fields = Certificate::parse(der)?;
        Some(Parsed {
            name: tls::der::common_name(der).unwrap_or_default(),
            subject: authority_id(fields.subject),
            issuer: authority_id(fields.issuer),
            validity: Validity::of(der)?,
        })
    };
    tls::certificates(file).unwrap_or_default().iter().filter_map(|der| parse(der)).collect()
}

impl Certificates {
    pub(crate) fn new(listen: &Listen) -> Certificates {
        let is_used = |side: TlsSide| {
            let mut secure = listen.listeners.iter().filter(|listener| listener.secure);
            secure.any(|listener| (listener.traffic == Traffic::Peer) == (side == TlsSide::Peer))
        };
        let ports = [(TlsSide::Client, &listen.client_tls), (TlsSide::Peer, &listen.peer_tls)];
        let ports = ports.into_iter().filter(|(side, _)| is_used(*side));
        Certificates {
            ports: ports.filter_map(|(side, tls)| Some((side, tls.clone()?))).collect(),
            members: listen.members,
            clients: OnceLock::new(),
            ends: Mutex::default(),
            logged: Mutex::default(),
        }
    }

    fn recent_clients(&self) -> Vec<ClientCertificate> {
        self.clients.get().map(|clients| clients.recent(Instant::now())).unwrap_or_default()
    }

    /// The findings, without the affected member. Ports with the same files give equal ones.
    pub(super) fn examine(&self) -> Vec<Finding> {
        let now = SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default().as_secs().cast_signed();
        let clients = self.recent_clients();
        let mut found = Vec::new();
        let mut ends = BTreeMap::new();
        let mut judge = |holder: Holder, validity: Validity, next: String| {
            let end = ends.entry(holder).or_insert(validity.not_after);
            *end = validity.not_after.min(*end);
            found.extend(holder.finding(validity, now, next));
        };
        for (_, tls) in &self.ports {
            let chain = read(&tls.cert);
            if let Some(first_to_end) = chain.iter().min_by_key(|one| one.validity.not_after) {
                judge(Holder::Member, first_to_end.validity, self.renewal(&chain[0].name, &tls.cert));
            }
            let Some(file) = &tls.trusted_ca else { continue };
            let client_issuers = clients.iter().map(|client| authority_id(&client.issuer));
            let issuers: Vec<String> =
                chain.iter().map(|one| one.issuer.clone()).chain(client_issuers).collect();
            if let Some(validity) = of_authorities(&read(file), &issuers) {
                judge(Holder::Authority, validity, self.renewal_of_authority(file));
            }
        }
        // A short-lived certificate may end first without being due.
        let worst =
            clients.iter().map(|client| client.validity).min_by_key(|one| (!one.is_due(now), one.not_after));
        if let Some(worst) = worst {
            let next = "the member's log names the client. Renew its certificate, for example with `mainstay cert renew`, and let it connect to these members with the new file";
            judge(Holder::Client, worst, next.into());
        }
        ends.extend(
            clients.iter().map(|client| client.validity.not_after).min().map(|end| (Holder::Client, end)),
        );
        *lock(&self.ends) = ends;
        self.log_clients(&clients, now);
        found.extend(self.ports.iter().find_map(|(side, tls)| self.of_files(*side, tls)));
        found
    }

    fn renewal(&self, name: &str, file: &Path) -> String {
        let file = shell_path(file);
        match self.members {
            Some(_) => format!(
                "run `mainstay cert renew {}` where ca.key is, and copy the new certificate to {file}; no restart is needed",
                shell_word(name)
            ),
            None => format!("renew {file}; no restart is needed"),
        }
    }

    fn renewal_of_authority(&self, file: &Path) -> String {
        let file = shell_path(file);
        match self.members {
            Some(_) => format!(
                "run `mainstay cert renew ca --days 3650` and `mainstay cert renew` where ca.key is, and copy ca.crt to {file} and to all clients"
            ),
            None => format!("renew the authority in {file}, and at all clients; no restart is needed"),
        }
    }

    /// The running member keeps its old files, so only this shows that it would not start again.
    fn of_files(&self, side: TlsSide, tls: &Tls) -> Option<Finding> {
        let error = serve::with_revocations(tls, self.members).config(side).err()?;
        Some(Finding {
            kind: Kind::TlsFiles,
            weight: Weight::Fail,
            what: format!("the files for TLS cannot be used: {error}"),
            at: Vec::new(),
            why: "the member goes on with the old ones, but a restart would fail".into(),
            next: "put valid files back, which the member's user may read; do not restart it before".into(),
            cure: vec![doctor::Step::of(doctor::Action::FixCertificates)],
        })
    }

    /// Findings are public, so the names of clients are only in the log.
    fn log_clients(&self, clients: &[ClientCertificate], now: i64) {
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
                    "# HELP {NAME} The earliest end of these certificates.\n# TYPE {NAME} gauge"
                );
            }
            let _ = writeln!(text, "{NAME}{{holder=\"{}\"}} {end}", holder.name());
        }
        text
    }

    /// Reads the files now. Files that cannot be used count as trusting nobody.
    pub(super) fn authorities(&self) -> Authorities {
        let trusted_at = |(side, tls): &(TlsSide, Tls)| {
            let file = tls.trusted_ca.as_deref().filter(|_| self.of_files(*side, tls).is_none());
            file.map(read).unwrap_or_default().into_iter().map(|one| one.subject).collect::<Vec<_>>()
        };
        let common =
            |all: Vec<String>, more: Vec<String>| all.into_iter().filter(|id| more.contains(id)).collect();
        let issuer =
            |(_, tls): &(TlsSide, Tls)| read(&tls.cert).pop().map(|last| last.issuer).unwrap_or_default();
        let mut client_issuers: Vec<String> =
            self.recent_clients().iter().map(|client| authority_id(&client.issuer)).collect();
        client_issuers.sort_unstable();
        client_issuers.dedup();
        Authorities {
            trusted: self.ports.iter().map(trusted_at).reduce(common).unwrap_or_default(),
            own_issuers: self.ports.iter().map(issuer).collect(),
            client_issuers,
            member_name: self
                .members
                .and(self.ports.first())
                .and_then(|(_, tls)| Some(read(&tls.cert).first()?.name.clone())),
        }
    }
}

/// The authority that matters and ends first. A file may also have authorities that nobody uses, and the old certificate of
/// one that was renewed.
fn of_authorities(trusted: &[Parsed], issuers: &[String]) -> Option<Validity> {
    let last_to_end = |is_meant: &dyn Fn(&Parsed) -> bool| {
        trusted.iter().filter(|one| is_meant(one)).map(|one| one.validity).max_by_key(|one| one.not_after)
    };
    let used = issuers.iter().filter_map(|issuer| last_to_end(&|one| one.subject == *issuer));
    used.min_by_key(|one| one.not_after).or_else(|| last_to_end(&|_| true))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_authorities_that_are_used_can_end_too_soon() {
        let authority = |(subject, not_after): (&str, i64)| Parsed {
            name: String::new(),
            subject: subject.into(),
            issuer: subject.into(),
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
