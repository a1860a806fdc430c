//! Bars the certificates of a member that is removed.

use std::time::Instant;

use advice::{Advice, advice, mainstay};
use client::{Client, Reason};
use doctor::{
    Authorities, Seen,
    trust::{Mark, TrustReport},
};
use keyspace::Own;
use proto::etcdserverpb as pb;
use routes::Route;
use survey::{Answer, pages};

use crate::{
    change::Goal,
    fail::{Done, Failed},
    output::{eprint_text, quoted},
};

/// A mark that was written.
pub(super) struct Marked {
    name: String,
    time: u64,
    /// The value before, if the name was removed earlier.
    earlier: Option<bytes::Bytes>,
    /// Whether another member has the name, whose certificate a time could not tell from this one's.
    is_shared: bool,
}

/// Writes the key that members read, if they have `--certs-dir` and certificates with their own names.
/// The key has no effect while the cluster lists the member, so it may be written before a removal that fails.
pub(super) async fn mark(
    client: &Client,
    member: &pb::Member,
    members: &[pb::Member],
) -> Done<Option<Marked>> {
    if member.name.is_empty() || member.peer_ur_ls.iter().all(|url| !url.starts_with("https://")) {
        return Ok(None);
    }
    let reports = pages::of_endpoints::<Authorities>(client.settings(), Route::Authorities).await;
    if reports.is_empty() {
        eprint_text(
            "Not checked: whether the members can bar a certificate. This one works until it is revoked\n",
        );
    }
    let mut names = reports.into_iter().filter_map(|report| report.member_name);
    if !names.any(|name| members.iter().any(|one| one.name == name)) {
        return Ok(None);
    }
    let request = pb::RangeRequest { key: key(&member.name).into(), ..Default::default() };
    let earlier = client.range(request).await?.kvs.pop().map(|row| row.value);
    let mut mark = Mark::parse(earlier.as_deref().unwrap_or_default());
    let is_shared = members.iter().any(|other| other.name == member.name && other.id != member.id);
    let time = backup::clock().0;
    if !is_shared {
        mark.0.push((member.id, time));
    }
    put(client, &member.name, mark.encode().into()).await.map_err(|failed| {
        if failed.reason == Some(Reason::NoSpace) { without_room(&member.name) } else { failed }
    })?;
    Ok(Some(Marked { name: member.name.clone(), time, earlier, is_shared }))
}

/// A removal and a revocation list that is copied need no room in the database.
fn without_room(name: &str) -> Failed {
    let name = quoted(name);
    Failed::new("not done: the database is full, so the member's certificates cannot be barred").next(
        advice!(
            "`{}`, and then `{}`, which says where to copy its list",
            mainstay!("member remove {name} --keep-certificate"),
            mainstay!("cert revoke {name}")
        ),
    )
}

impl Marked {
    /// Takes the mark back.
    pub(super) async fn unmark(&self, client: &Client) -> Done {
        if let Some(earlier) = &self.earlier {
            return put(client, &self.name, earlier.clone()).await;
        }
        client.delete(pb::DeleteRangeRequest { key: key(&self.name).into(), ..Default::default() }).await?;
        Ok(())
    }

    /// What to do if it is not known whether the member was removed.
    pub(super) fn cure(&self) -> Advice {
        // Deleting the key would also lift the bar of a predecessor.
        let first = if self.earlier.is_some() {
            advice!("`{}` and ", mainstay!("cert revoke {} --replaced", quoted(&self.name)))
        } else {
            Advice::default()
        };
        advice!(
            "the same command again; or, if the member stays, {}`{}`",
            first,
            mainstay!("del {}", quoted(&key(&self.name)))
        )
    }

    /// Whether the command has connected with the certificate that it bars.
    pub(super) fn bars(&self, client: &Client) -> bool {
        let own = client
            .settings()
            .tls
            .cert
            .as_ref()
            .and_then(|file| tls::der::common_name(tls::certificates(file).ok()?.first()?));
        !self.is_shared && own.as_ref() == Some(&self.name)
    }

    /// Waits until the members that answer apply the bar. The others do so before they serve clients again.
    pub(super) async fn confirm(&self, client: &Client, members: &[Seen], goal: &mut Goal) {
        // With the barred certificate, no member can be asked.
        if self.is_shared || self.bars(client) {
            return;
        }
        let settings = survey::logged_in(client);
        let deadline = Instant::now() + settings.dial_timeout;
        for member in members {
            loop {
                let what = match pages::of_member(member, &settings, Route::Trust.path()).await {
                    Answer::Given(Some(TrustReport { bars: Some(bars), .. }))
                        if bars.get(&self.name) < Some(&self.time) =>
                    {
                        format!("{} still accepts the removed member's certificate", member.title())
                    }
                    Answer::Given(_) | Answer::Down(_) => break,
                    Answer::Unknown(why) => {
                        format!(
                            "it is not known whether {} bars the removed member's certificate: {why}",
                            member.title()
                        )
                    }
                };
                if Instant::now() > deadline {
                    goal.left(
                        what,
                        advice!("`{}`: it may be behind, or cut off from the others", mainstay!("status")),
                    );
                    break;
                }
                tokio::time::sleep(super::RETRY).await;
            }
        }
    }

    pub(super) fn advice(&self) -> Advice {
        let name = quoted(&self.name);
        if self.is_shared {
            return advice!(
                "its certificate still works, because another member has its name: run `{}`\n",
                mainstay!("cert revoke {name} --replaced")
            );
        }
        advice!(
            "its certificates are barred; `{}` makes that final.\n\
             A successor with this name needs a new key, from `{}`\n",
            mainstay!("cert revoke {name}"),
            mainstay!("cert member {name} HOST --overwrite")
        )
    }
}

async fn put(client: &Client, name: &str, value: bytes::Bytes) -> Done {
    client.put(pb::PutRequest { key: key(name).into(), value, ..Default::default() }).await?;
    Ok(())
}

fn key(name: &str) -> String {
    format!("{}{name}", Own::Removal.prefix())
}
