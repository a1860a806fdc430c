//! The part of a revocation that needs the cluster: what it would lock out, the write, and the check of each member.

use std::time::{Duration, Instant};

use advice::{advice, mainstay};
use client::{Client, Reason};
use config::certs_dir::MEMBERS;
use doctor::trust::{Der, TrustReport};
use proto::etcdserverpb as pb;
use tls::{
    der::{common_name, names},
    issued::{fingerprint, key_id},
    revocation::{Entries, List, is_name_entry, revokes},
};
use usertext::escape::shell_path;

use crate::{
    change::Goal,
    commands::cert::{
        authority::Authority,
        folder::Folder,
        ledger::{self, Issued},
        lists::{REVOKED, Stored},
        members::{self, Answer, Member},
        probe::Probe,
        rotate,
    },
    context::Context,
    fail::{Done, Failed},
    output::quoted,
};

/// The pause between two questions to a member that lacks the list.
const RETRY: Duration = Duration::from_millis(100);

pub(super) struct Cluster<'a> {
    pub(super) stored: Stored,
    pub(super) client: Client,
    members: Vec<Member>,
    authority: &'a Authority,
}

fn trusts(report: &TrustReport, key: &str) -> bool {
    report.ports.iter().any(|port| port.authorities.contains_key(key))
}

impl<'a> Cluster<'a> {
    /// # Errors
    /// If the caller is not root, or the cluster is not that of this authority.
    pub(super) async fn open(context: &Context, authority: &'a Authority) -> Done<Cluster<'a>> {
        let client = context.connect().await?;
        // Only root may list the users, and store a list.
        client.user_list(pb::AuthUserListRequest {}).await?;
        let members = members::ask(&client).await?;
        let key = key_id(&authority.certificate).unwrap_or_default();
        if members.iter().filter_map(Member::report).map(|report| trusts(report, &key)).max() == Some(false) {
            return Err(Failed::new("no member of this cluster trusts the directory's authority")
                .next("other --endpoints, or another --dir"));
        }
        Ok(Cluster {
            stored: Stored::read(&client, &authority.certificate).await?,
            client,
            members,
            authority,
        })
    }

    /// Refuses `new` entries that would cut off a member, or leave no root. `known` is what they revoke in the directory.
    pub(super) async fn check_lockout(&self, new: &Entries, known: &[&Issued]) -> Done {
        let is_revoked = |der: &[u8]| revokes(new, &self.authority.certificate, der);
        let mut safe = Goal::new();
        for member in &self.members {
            let is_cut_off = match &member.answer {
                Answer::Report(report) => Some(report.certificates.iter().any(|Der(der)| is_revoked(der))),
                Answer::NoReport(probe) => {
                    probe.signed_by(self.authority, None).await.ok().flatten().map(|der| is_revoked(&der))
                }
                Answer::Silent(_) => None,
            };
            if is_cut_off.unwrap_or_else(|| {
                known.iter().any(|one| common_name(&one.der).as_ref() == Some(&member.name))
            }) {
                let name = quoted(&member.name);
                safe.left(
                    format!("this would cut off {}, which is a member of the cluster", member.label()),
                    advice!("`{}` first; or copy a new key to it, from `{}`, and revoke with --replaced; or --force", mainstay!("member remove {name}"), mainstay!("cert member {name} HOST --overwrite")),
                );
            }
        }
        // The caller is root, so one remains if the caller does. A member's certificate is no way in for an operator.
        let own = self
            .client
            .settings()
            .tls
            .cert
            .as_ref()
            .and_then(|file| tls::certificates(file).ok()?.into_iter().next());
        let is_member =
            |der: &[u8]| names(der).is_some_and(|names| names.organizations.iter().any(|one| one == MEMBERS));
        let takes_root =
            known.iter().any(|one| one.is_current && common_name(&one.der).as_deref() == Some("root"));
        if own.is_some_and(|own| is_revoked(&own) || takes_root && is_member(&own)) {
            safe.left(
                "this would revoke what may be the last root: no other has shown that it can connect",
                advice!("`{}`, and revoke with --replaced; or the same command as another --user with the role root; or --force", mainstay!("cert user NAME --overwrite")),
            );
        }
        safe.reached()
    }

    /// Stores the list, and notes each member that is not seen to apply it. Members without a report are tried with the
    /// serial numbers in `named`.
    pub(super) async fn publish(
        &mut self,
        context: &Context,
        folder: &Folder,
        list: &List,
        named: &Entries,
        goal: &mut Goal,
    ) {
        if list.entries.is_empty() {
            return;
        }
        let sync = advice!("`{}`", mainstay!("cert sync"));
        let file = shell_path(&folder.revocations()).to_string();
        let copy = format!("copy {file} to");
        let is_full = match self.stored.replace(&self.client, list).await {
            Ok(()) => false,
            // Members also take the list from a file, keep it, and store it when there is room.
            Err(failed) if failed.reason == Some(Reason::NoSpace) => true,
            Err(failed) => {
                let what = format!("the list is not stored in the cluster: {}", failed.what);
                return goal.stopped(failed.about(what), advice!("{}, or {copy} each member", &sync));
            }
        };
        let without_room = |name: &str, goal: &mut Goal| {
            goal.left(
                format!(
                    "the database is full, so the list is not stored, and {name} is not known to have it"
                ),
                advice!("copy {file} into the --certs-dir of {name}; {} checks again", &sync),
            );
        };
        let deadline = Instant::now() + context.timeout();
        // Each run signs a new list, so a member with a copy of an earlier one is known only by its entries.
        let hash = fingerprint(&Vec::from_iter(list.entries.iter().cloned()).join(&0));
        let has_copy =
            |report: &TrustReport| is_full && report.ports.iter().all(|port| port.revoked_hash == hash);
        let is_behind = |report: &TrustReport| {
            trusts(report, &list.key) && !report.lists.contains(&list.id) && !has_copy(report)
        };
        for member in &mut self.members {
            while !is_full && member.report().is_some_and(is_behind) {
                tokio::time::sleep(RETRY).await;
                member.ask_again().await;
                if Instant::now() > deadline {
                    break;
                }
            }
            let name = member.label();
            match &member.answer {
                Answer::Report(report) if !trusts(report, &list.key) => goal.left(
                    format!("{name} does not trust the authority that has signed the list"),
                    advice!("copy ca.crt to {name}, then {}", &sync),
                ),
                Answer::Report(report) if is_full && is_behind(report) => without_room(&name, goal),
                Answer::Silent(_) if is_full => without_room(&name, goal),
                Answer::Report(report) if is_behind(report) => goal.left(
                    format!("{name} has not applied the list, and still accepts these certificates"),
                    advice!("{copy} {name} if it is cut off from the others; {} checks again", &sync),
                ),
                Answer::Report(_) => {}
                Answer::NoReport(_) if has_name_without_serial(folder, self.authority, named) => goal.left(
                    format!("{name} runs etcd or an earlier release, and knows only serial numbers, of which the directory has none for a revoked name"),
                    format!("upgrade {name}; until then, revoke that certificate by its file or its serial number, and {copy} {name}"),
                ),
                Answer::NoReport(probe) => {
                    if let Err(failed) = try_serials(probe, folder, self.authority, named).await {
                        goal.left(
                            format!("{name} runs etcd or an earlier release, and {}", failed.what),
                            advice!("{copy} {name}, where --client-crl-file and --peer-crl-file must name it; then {}", &sync),
                        );
                    }
                }
                Answer::Silent(why) => goal.left(
                    format!("the list is stored, but {name} cannot be checked: {why}"),
                    advice!("{} when it answers. A member that is down applies the list before it serves clients again", &sync),
                ),
            }
        }
    }

    /// What to say when all members have passed.
    pub(super) fn conclusion(&self) -> String {
        let (reporting, tried): (Vec<_>, Vec<_>) =
            self.members.iter().partition(|member| member.report().is_some());
        let line = |members: Vec<&Member>, rest: &str| {
            let names: Vec<String> = members.into_iter().map(Member::label).collect();
            if names.is_empty() {
                String::new()
            } else {
                format!("revoked at {}; {rest}\n", names.join(", "))
            }
        };
        line(reporting, "open connections end within seconds")
            + &line(
                tried,
                "only the client port was tried, and etcd keeps open connections until it restarts",
            )
    }
}

/// Whether a name is revoked of which the directory knows no certificate.
fn has_name_without_serial(folder: &Folder, authority: &Authority, entries: &Entries) -> bool {
    // One that was revoked by its file is in no other folder.
    let by_file = folder.below(REVOKED).files().unwrap_or_default();
    let mut known: Vec<Vec<u8>> = by_file.iter().filter_map(|file| folder.certificate(file).ok()).collect();
    known.extend(ledger::all(folder).unwrap_or_default().into_iter().map(|one| one.der));
    let mut names =
        entries.iter().filter(|entry| is_name_entry(entry)).map(|entry| Entries::from([entry.clone()]));
    names.any(|name| !known.iter().any(|der| revokes(&name, &authority.certificate, der)))
}

/// Fails unless the member accepts a valid certificate, and refuses each of these serial numbers.
async fn try_serials(probe: &Probe, folder: &Folder, authority: &Authority, entries: &Entries) -> Done {
    let untried = |failed: Failed| Failed::new(format!("cannot be tried: {}", failed.what));
    let previous = rotate::previous(folder)?;
    for serial in entries.iter().filter(|entry| !is_name_entry(entry)) {
        for signer in previous.iter().chain([authority]) {
            if probe.signed_by(signer, Some(serial)).await.map_err(untried)?.is_some() {
                return Err(Failed::new("still accepts a revoked certificate"));
            }
        }
    }
    let valid = probe.signed_by(authority, None).await.map_err(untried)?;
    valid.map(drop).ok_or_else(|| Failed::new("refuses a valid certificate too"))
}
