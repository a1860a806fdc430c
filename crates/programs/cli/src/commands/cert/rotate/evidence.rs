//! What the members can show about the progress of a rotation.

use std::{
    collections::{BTreeMap, BTreeSet},
    time::{Duration, Instant},
};

use advice::{advice, mainstay};
use client::Client;
use doctor::trust::{ClientUse, Der, TrustReport};
use rcgen::KeyPair;
use tls::{
    issued::{has_same_key, has_signed, key_id, key_since},
    validity::Validity,
};

use crate::{
    change::Goal,
    commands::cert::{
        authority::Authority,
        folder::Folder,
        ledger,
        members::{self, Answer, Member},
        now,
        probe::Probe,
    },
    context::Context,
    fail::{Done, Failed},
    flag,
    output::{self, count, quoted, shown},
};

/// Records that began after the rotation count once they cover this many milliseconds.
const RECORDED_MIN: u64 = 3600 * 1000;
/// How long a member may take to end the connections of an authority that it no longer trusts.
const CLOSING_TIME: Duration = Duration::from_secs(5);
/// The most clients that a refusal names.
const NAMED_MAX: usize = 20;

/// The answers of the members, and what the checks have found undone.
pub(super) struct Evidence {
    members: Vec<Member>,
    pub(super) goal: Goal,
}

impl Evidence {
    /// A member that does not answer is noted: the next step would lock it out if it lacks the files of this one.
    pub(super) async fn gather(context: &Context, client: &Client) -> Done<Evidence> {
        let mut members = members::ask(client).await?;
        for word in context.flags.get(flag::WITHOUT) {
            let index = members.iter().position(|one| one.name == *word || format!("{:x}", one.id) == *word);
            let index = index.ok_or_else(|| {
                Failed::misused(format!("--without: there is no member {word:?}"))
                    .next(advice!("`{}`", mainstay!("member list")))
            })?;
            let name = members.remove(index).label();
            output::eprint_text(&format!(
                "Not checked: {name}. Copy ca.crt and its certificate to it before it starts again\n"
            ));
        }
        let mut goal = Goal::new();
        for member in &members {
            if let Answer::Silent(why) = &member.answer {
                note_unknown(&mut goal, member, why);
            }
            if let Some(error) = member.report().and_then(|report| report.files_error.as_ref()) {
                goal.left(
                    format!("{} cannot use its files: {error}", member.label()),
                    "copy them again, with the key",
                );
            }
        }
        Ok(Evidence { members, goal })
    }

    pub(super) fn labels(&self) -> String {
        self.members.iter().map(Member::label).collect::<Vec<_>>().join(", ")
    }

    /// Notes the members that are behind, by their reports or else by a handshake.
    async fn note_behind(
        &mut self,
        reports: impl Fn(&TrustReport) -> bool,
        shows: impl AsyncFn(&Probe) -> Done<bool>,
        what: &str,
        how: &str,
    ) {
        let mut behind = Vec::new();
        for member in &self.members {
            let is_behind = match &member.answer {
                Answer::Report(report) => Ok(reports(report)),
                Answer::NoReport(probe) => shows(probe).await,
                Answer::Silent(_) => continue,
            };
            match is_behind {
                Ok(is_behind) => behind.extend(is_behind.then(|| member.label())),
                Err(failed) => note_unknown(&mut self.goal, member, &failed.what),
            }
        }
        if !behind.is_empty() {
            self.goal.left(format!("{what} at {}", behind.join(", ")), how);
        }
    }

    /// Each member must trust the new authority on all its ports.
    pub(super) async fn check_trusted(&mut self, new: &Authority) {
        let key = key_id(&new.certificate).unwrap_or_default();
        self.note_behind(
            |report| report.ports.iter().map(|port| port.authorities.contains_key(&key)).min() != Some(true),
            async |probe| Ok(probe.signed_by(new, None).await?.is_none()),
            "the new authority is not trusted",
            "copy ca.crt to all members; restart those that run etcd",
        )
        .await;
    }

    /// Each member must show a certificate of the new authority.
    pub(super) async fn check_members(&mut self, new: &Authority) {
        self.note_behind(
            |report| report.certificates.iter().any(|Der(own)| !new.has_signed(own)),
            async |probe| Ok(probe.signed_by(new, None).await?.is_none_or(|own| !new.has_signed(&own))),
            "the old certificate is still in use",
            "copy each member's certificate to it",
        )
        .await;
    }

    /// No client may rely on the old authority, for its own certificate or for those of the members.
    pub(super) fn check_clients(&mut self, new: &[u8], old: &[u8]) {
        let reports: Vec<_> =
            self.members.iter().filter_map(|one| Some((one.label(), one.report()?))).collect();
        // Until the members have their new certificates, even this command's connections rely on the old authority.
        if reports.iter().flat_map(|(_, report)| &report.certificates).any(|Der(own)| has_signed(old, own)) {
            return;
        }
        let mut lines = old_clients(&reports, &key_id(old).unwrap_or_default());
        if lines.len() > NAMED_MAX {
            let more = lines.split_off(NAMED_MAX).len();
            lines.push(format!("and {more} more; each member's page /mainstay/trust lists all"));
        }
        for line in lines {
            self.goal.left(line, "give these clients ca.crt and their new certificates, and restart them; --yes continues without them");
        }
        let refusing: BTreeSet<&String> =
            reports.iter().flat_map(|(_, report)| &report.refusing_hosts).collect();
        for host in refusing.into_iter().take(NAMED_MAX) {
            self.goal.left(
                format!("a client at {host} has refused a member's certificate in the last two minutes"),
                "give it ca.crt, restart it, and wait two minutes; --yes continues without it",
            );
        }
        for member in self.members.iter().filter(|one| matches!(one.answer, Answer::NoReport(_))) {
            self.goal.left(
                format!(
                    "{} runs etcd or an earlier release, and does not say who its clients are",
                    member.label()
                ),
                "--yes, once all clients have restarted with their new files",
            );
        }
        let needed = key_since(new).unwrap_or(0).max(backup::clock().0.saturating_sub(RECORDED_MIN));
        if let Some(since) =
            reports.iter().map(|(_, report)| report.clients_since).min().filter(|since| *since > needed)
        {
            self.goal.left(
                format!(
                    "the members know their clients only since {}, when the rotation had begun",
                    backup::Time(since)
                ),
                "again an hour after that; --yes continues now",
            );
        }
    }

    /// No member may trust a replaced authority.
    pub(super) async fn check_retired(&mut self, folder: &Folder, retired: &[Vec<u8>]) -> Done {
        let keys: Vec<String> = retired.iter().filter_map(|one| key_id(one)).collect();
        let last = retired.iter().max_by_key(|one| key_since(one));
        let sample = last.map(|last| sample_of(folder, last)).transpose()?.flatten();
        let none = || Failed::new("the directory has no valid certificate of the old authority to try there");
        self.note_behind(
            |report| {
                report.ports.iter().any(|port| keys.iter().any(|key| port.authorities.contains_key(key)))
            },
            async |probe| {
                let (certificate, key) = sample.as_ref().ok_or_else(none)?;
                Ok(probe.with(certificate, key).await?.is_some())
            },
            "the old authority is still trusted",
            "copy ca.crt to all members; restart those that run etcd",
        )
        .await;
        self.check_closed(&keys).await;
        Ok(())
    }

    /// No connection may outlive the authority of its certificate.
    async fn check_closed(&mut self, keys: &[String]) {
        let is_old =
            |client: &ClientUse| client.open > 0 && client.authority.iter().any(|key| keys.contains(key));
        let deadline = Instant::now() + CLOSING_TIME;
        for member in &mut self.members {
            while let Some(client) =
                member.report().and_then(|report| report.clients.iter().find(|one| is_old(one)))
            {
                if Instant::now() > deadline {
                    self.goal.left(
                        format!("{} from {} is still connected to {} with an old certificate", shown(client.name.as_bytes()), client.host, member.label()),
                        "restart that member if it has etcd's flags; with --certs-dir, the new ca.crt ends such connections",
                    );
                    break;
                }
                tokio::time::sleep(CLOSING_TIME / 20).await;
                member.ask_again().await;
                if let Answer::Silent(why) = &member.answer {
                    note_unknown(&mut self.goal, member, why);
                }
            }
        }
    }
}

fn note_unknown(goal: &mut Goal, member: &Member, why: &str) {
    let name = quoted(&member.name);
    goal.left(
        format!("member {} does not say which authorities it uses: {why}", member.label()),
        advice!(
            "start it, and ask as root. If it is gone, `{}`; --without {name} continues without it",
            mainstay!("member remove {name}")
        ),
    );
}

/// A certificate that would work if its authority were trusted: it has not expired, and its key is still in use.
fn sample_of(folder: &Folder, authority: &[u8]) -> Done<Option<(Vec<u8>, KeyPair)>> {
    Ok(ledger::all(folder)?.into_iter().find_map(|one| {
        let pair = folder.pair(&one.name).ok()?;
        let is_valid = has_signed(authority, &one.der)
            && Validity::of(&one.der)?.not_after > now()
            && has_same_key(&one.der, &folder.certificate(&pair.certificate).ok()?);
        is_valid.then_some(one.der).zip(folder.key_of(&pair).ok())
    }))
}

/// A line for each client that has an open connection which relies on the `old` authority, or whose last one did. A newer
/// connection excuses no open one, because it may be that of another program with the same name.
fn old_clients(reports: &[(String, &TrustReport)], old: &str) -> Vec<String> {
    let mut clients = BTreeMap::<_, Vec<(&str, &ClientUse)>>::new();
    for (member, report) in reports {
        for client in &report.clients {
            clients.entry((&client.name, &client.host)).or_default().push((member, client));
        }
    }
    let has_old = |client: &ClientUse| client.authority.as_deref() == Some(old);
    let is_old = |client: &ClientUse| has_old(client) || client.member_authority.as_deref() == Some(old);
    let mut lines = Vec::new();
    for ((name, host), mut uses) in clients {
        let renewed = uses.iter().filter(|(_, one)| !is_old(one)).map(|(_, one)| one.connected).max();
        uses.retain(|(_, one)| is_old(one) && (one.open > 0 || Some(one.connected) > renewed));
        let Some(seen) = uses.iter().map(|(_, one)| one.seen).max() else { continue };
        let what = if uses.iter().any(|(_, one)| has_old(one)) {
            "has used its old certificate"
        } else {
            "has not shown that it trusts the new authority"
        };
        let when = match uses.iter().map(|(_, one)| one.open).sum::<usize>() {
            0 => format!("last seen {}", backup::Time(seen)),
            open => count(open as i64, "open connection"),
        };
        let mut members: Vec<&str> = uses.iter().map(|(member, _)| *member).collect();
        members.dedup();
        let name = if name.is_empty() { "one without a name".to_owned() } else { shown(name.as_bytes()) };
        lines.push(format!("a client {what}: {name} from {host}, {when} at {}", members.join(", ")));
    }
    lines
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_later_connection_from_the_same_host_excuses_a_closed_one() {
        // Each use is at another member, and later than the one before: host, both authorities, open connections.
        for (uses, is_named) in [
            (&[("a", "old", "old", 0)][..], true),
            (&[("a", "old", "old", 0), ("a", "new", "new", 0)], false),
            (&[("a", "old", "old", 1), ("a", "new", "new", 1)], true),
            (&[("a", "old", "old", 0), ("b", "new", "new", 0)], true),
            (&[("a", "new", "new", 0), ("a", "old", "new", 0)], true),
            (&[("a", "new", "old", 1)], true),
        ] {
            let report = |(connected, &(host, own, of_member, open)): (u64, &(&str, &str, &str, usize))| {
                let (authority, member_authority) = (Some(own.into()), Some(of_member.into()));
                let client = ClientUse {
                    host: host.into(),
                    authority,
                    member_authority,
                    open,
                    connected,
                    ..ClientUse::default()
                };
                TrustReport { clients: vec![client], ..TrustReport::default() }
            };
            let reports: Vec<_> = (1..).zip(uses).map(report).collect();
            let reports: Vec<_> = reports.iter().map(|report| (String::new(), report)).collect();
            assert_eq!(old_clients(&reports, "old").len(), usize::from(is_named), "{uses:?}");
        }
    }
}
