//! `member`: manages the members of a cluster.

pub(crate) mod gate;
pub(crate) mod lead;
mod retire;

use std::{net::IpAddr, time::Duration};

use advice::{advice, local, mainstay};
use client::{Client, Settings};
use proto::etcdserverpb as pb;
use serde_json::json;
use survey::{Releases, pages};

use crate::{
    change::Plan,
    context::Context,
    fail::{Done, Failed},
    flag,
    output::{self, Format, quoted},
    table::Row,
};

/// How long the remaining members may take to elect a leader, and the pause between two looks.
const ELECTION_MAX: Duration = Duration::from_secs(30);
const RETRY: Duration = Duration::from_millis(200);
const HEADS: &[&str] = &["ID", "NAME", "ROLE", "PEERS", "CLIENTS", "RELEASE"];

pub(crate) async fn list(context: Context) -> Done {
    let client = context.connect().await?;
    let members = all(&client).await?;
    if context.format == Format::Name {
        return output::rows(context.format, HEADS, members.iter().map(row).collect());
    }
    let releases = Releases::ask(&members, &survey::logged_in(&client)).await;
    let with_release = |member: &pb::Member| {
        let release = releases.of(member.id);
        let mut row = row(member);
        row.fields.insert("release".into(), json!(release));
        row.cells.push(release.unwrap_or_default().to_owned());
        row
    };
    output::rows(context.format, HEADS, members.iter().map(with_release).collect())
}

async fn all(client: &Client) -> Done<Vec<pb::Member>> {
    Ok(client.member_list(pb::MemberListRequest { linearizable: true }).await?.members)
}

fn row(member: &pb::Member) -> Row {
    let id = format!("{:x}", member.id);
    let role = match (member.is_learner, member.name.is_empty()) {
        (_, true) => "not started",
        (true, _) => "learner",
        (false, _) => "voter",
    };
    Row::new(
        [
            ("id", json!(id)),
            ("name", json!(member.name)),
            ("learner", json!(member.is_learner)),
            ("peer_urls", json!(member.peer_ur_ls)),
            ("client_urls", json!(member.client_ur_ls)),
        ],
        vec![
            id.clone(),
            member.name.clone(),
            role.to_owned(),
            member.peer_ur_ls.join(","),
            member.client_ur_ls.join(","),
        ],
    )
}

/// Finds a member by its hexadecimal id or its name.
async fn find(client: &Client, word: &str) -> Done<pb::Member> {
    called(&all(client).await?, word)?.ok_or_else(|| no_member(word))
}

fn no_member(word: &str) -> Failed {
    Failed::new(format!("there is no member {word:?}")).next(mainstay!("member list"))
}

/// A learner gets its name only when it has caught up, so the user may mean one of those without a name.
fn with_nameless(mut failed: Failed, members: &[pb::Member]) -> Failed {
    for learner in members.iter().filter(|member| member.is_learner && member.name.is_empty()) {
        let urls = output::shown(learner.peer_ur_ls.join(",").as_bytes());
        failed.what = format!("{}; the learner {:x} at {urls} has no name yet", failed.what, learner.id);
    }
    failed
}

/// The member with this id or name. A member that has not started has no name yet, so its host name is used.
fn called(members: &[pb::Member], word: &str) -> Done<Option<pb::Member>> {
    let id = u64::from_str_radix(word, 16).ok();
    let has_name = |member: &&pb::Member| Some(member.id) == id || (!word.is_empty() && member.name == word);
    let is_host = |url: &String| {
        let is_name = |host: &str| host.parse::<IpAddr>().is_err() && host.split('.').next() == Some(word);
        config::Url::parse(url).is_ok_and(|url| is_name(url.host()))
    };
    let mut found: Vec<_> = members.iter().filter(has_name).collect();
    if found.is_empty() {
        found.extend(
            members.iter().filter(|member| member.name.is_empty() && member.peer_ur_ls.iter().any(is_host)),
        );
    }
    match found.as_slice() {
        [] => Ok(None),
        [one] => Ok(Some((*one).clone())),
        _ => Err(Failed::new(format!("{} members are called {word:?}", found.len())).next("its id instead")),
    }
}

pub(crate) async fn add(context: Context) -> Done {
    let name = context.arg(0).to_owned();
    let urls = &context.args[1..];
    check_urls(urls)?;
    let client = context.connect().await?;
    let before = all(&client).await?;
    let learner = !context.flags.get(flag::VOTER);
    let voters = before.iter().filter(|member| !member.is_learner).count();
    if let Some(other) = before.iter().find(|member| !name.is_empty() && member.name == name) {
        return Err(Failed::new(format!("member {:x} is called {name:?} already", other.id)).next(advice!(
            "another name; or `{}` first, if the new one replaces it",
            mainstay!("member remove {}", quoted(&name))
        )));
    }
    let stops_writes = !learner && voters == 1;
    let summary = match (stops_writes, learner) {
        (true, _) => {
            "with two voting members, both are needed: no write succeeds until the new one has started".into()
        }
        (false, true) => format!("this adds {name:?} as a learner"),
        (false, false) => format!("this adds {name:?} as one of {} voting members", voters + 1),
    };
    let Some(goal) = Plan::new(summary).asks_if(stops_writes).ask(&context, Some(&client)).await? else {
        return Ok(());
    };
    if !learner {
        gate::respect_hold(&client, &before, None).await?;
    }
    let request = pb::MemberAddRequest { peer_ur_ls: urls.to_vec(), is_learner: learner };
    let reply = client.member_add(request).await?;
    let member = reply.member.unwrap_or_default();
    let others = reply.members.iter().filter(|other| other.id != member.id);
    let named = others.flat_map(|other| other.peer_ur_ls.iter().map(|url| format!("{}={url}", other.name)));
    let new = urls.iter().map(|url| format!("{name}={url}"));
    let initial = named.chain(new).collect::<Vec<_>>().join(",");
    let mut row = row(&member);
    row.fields.insert("initial_cluster".into(), json!(initial));
    let promote = if learner {
        context.suggest(advice!(
            "\nand, once it has caught up:\n  {}\n",
            mainstay!("member promote {:x}", member.id)
        ))
    } else {
        String::new()
    };
    let peers = quoted(&urls.join(","));
    let clients = quoted(&urls.first().map(|url| client_url(url)).unwrap_or_default());
    let data_dir = quoted(&format!("{name}.etcd"));
    let name = quoted(&name);
    // It contains the names that the other members have chosen.
    let initial = quoted(&initial);
    let tls = if peers.contains("https://") { "\nand with the TLS flags of the other members" } else { "" };
    let server = local!(
        "server --name {name} --data-dir {data_dir} \\\n    \
         --initial-cluster-state existing --initial-cluster {initial} \\\n    \
         --initial-advertise-peer-urls {peers} --listen-peer-urls {peers} \\\n    \
         --advertise-client-urls {clients} --listen-client-urls {clients}"
    );
    let plain = format!("added {:x}; start it with\n  {server}{tls}\n{promote}", member.id);
    output::one(context.format, row, plain)?;
    output::eprint_text(&protections(&client).await);
    goal.reached()
}

/// Names the flags of the other members without which a new one would weaken the cluster; empty if there are none.
async fn protections(client: &Client) -> String {
    let reports = pages::of_endpoints::<doctor::Report>(client.settings(), routes::Route::Report).await;
    let mut text = String::new();
    if reports.iter().flat_map(|report| &report.encryption).any(|encryption| encryption.key.is_some()) {
        text += &format!(
            "Note: the cluster is encrypted: add --encryption-key-file, with a key from `{}`\n",
            local!("encryption new-key FILE")
        );
    }
    if reports.iter().any(|report| report.settings.backup_to.is_some()) {
        text += "Note: the cluster keeps a backup: add the --backup- flags of the other members\n";
    }
    text
}

/// # Errors
/// Names the first text that is not a URL.
fn check_urls(urls: &[String]) -> Done {
    let wrong = urls.iter().find(|url| !url.starts_with("http://") && !url.starts_with("https://"));
    match wrong {
        None => Ok(()),
        Some(url) => {
            let what = format!("{url:?} is not a peer URL");
            Err(Failed::misused(what).next(format!(
                "{}, or {}",
                quoted(&format!("http://{url}")),
                quoted(&format!("https://{url}"))
            )))
        }
    }
}

/// A client URL for a member with this peer URL. Its port is the peer port minus one, or else etcd's default port.
fn client_url(peer: &str) -> String {
    let peer = peer.trim_end_matches('/');
    let port = peer.rsplit_once(':').and_then(|(host, port)| Some((host, port.parse::<u16>().ok()?)));
    match port {
        Some((host, port)) => format!("{host}:{}", if port > 1 { port - 1 } else { 2379 }),
        None => format!("{peer}:2379"),
    }
}

pub(crate) async fn remove(context: Context) -> Done {
    let client = context.connect().await?;
    let members = all(&client).await?;
    let word = context.arg(0);
    let member = match called(&members, word)? {
        Some(member) => member,
        None if context.flags.get(flag::IF_EXISTS) => {
            output::eprint_text(&format!("there is no member {word:?}, so none was removed\n"));
            return Ok(());
        }
        None => return Err(with_nameless(no_member(word), &members)),
    };
    let voters = members.iter().filter(|member| !member.is_learner).count();
    let left = voters - usize::from(!member.is_learner);
    if left == 0 {
        return Err(Failed::new("this is the only voting member, which cannot be removed").next(advice!(
            "add another member first, with `{}`; or stop the server to shut down the cluster",
            mainstay!("member add NAME PEER_URL")
        )));
    }
    gate::respect_hold(&client, &members, Some(&member)).await?;
    let mut remaining = survey::members(&client).await?;
    // Behind a tunnel or a proxy, no member may be reachable at its own address.
    let is_known = remaining.iter().any(|one| one.status.is_ok());
    remaining.retain(|one| one.id != member.id && !one.learner);
    for one in remaining.iter_mut().filter(|one| one.report().is_some_and(|report| !report.has_leader())) {
        one.status = Err(doctor::Cause::Silent.because("it has no leader"));
    }
    let mut plan = Plan::new(removal(&member, if is_known { &remaining } else { &[] }, left));
    if !is_known {
        plan.not_checked("whether the other members run: none answers at its client URL");
    } else if !member.is_learner && doctor::states(&remaining).count() <= left / 2 {
        return Err(Failed::new(format!("not done: {}", removal(&member, &remaining, left))).next(advice!(
            "start or remove those members first; if they only cannot be reached from here, `{}`",
            mainstay!("etcdctl member remove ID")
        )));
    }
    let Some(mut goal) = plan.ask(&context, Some(&client)).await? else { return Ok(()) };
    // A tool may have taken the hold during the question.
    gate::respect_hold(&client, &members, Some(&member)).await?;
    let keeps_certificate = context.flags.get(flag::KEEP_CERTIFICATE);
    let marked = if keeps_certificate { None } else { retire::mark(&client, &member, &members).await? };
    if let Err(error) = client.member_remove(pb::MemberRemoveRequest { id: member.id }).await {
        let mut failed = Failed::from(error);
        // The member would be locked out when it replaces itself. Without an answer, it may have been removed.
        let is_in_doubt = failed.unanswered && failed.reason != Some(client::Reason::Unhealthy);
        if let Some(marked) = &marked
            && (is_in_doubt || marked.unmark(&client).await.is_err())
        {
            failed = failed.next(marked.cure());
        }
        return Err(failed);
    }
    let mut plain = format!("removed {}; its data directory can be deleted\n", label(&member));
    if marked.as_ref().is_some_and(|marked| marked.bars(&client)) {
        plain = context.suggest(advice!(
            "removed {}; keep its data directory until `{}` on another machine is healthy\n",
            label(&member),
            mainstay!("status")
        ));
    } else if !has_quorum(&context, &client, &remaining).await {
        plain = format!("removed {}; keep its data directory\n", label(&member));
        goal.left(
            "the remaining members have no quorum",
            advice!("`{}`, and start the members that are down", mainstay!("status")),
        );
    }
    if let Some(marked) = &marked {
        marked.confirm(&client, &remaining, &mut goal).await;
        plain += &context.suggest(marked.advice());
    }
    output::one(context.format, row(&member), plain)?;
    goal.reached()
}

/// Whether those of the members that answered before confirm a quorum. They may have to elect a leader first.
async fn has_quorum(context: &Context, client: &Client, members: &[doctor::Seen]) -> bool {
    let endpoints: Vec<String> = doctor::states(members).map(|(one, _)| one.endpoint.clone()).collect();
    if endpoints.is_empty() {
        return true;
    }
    let settings = Settings { endpoints, ..survey::logged_in(client) };
    let confirmed = async {
        while async { all(&Client::open(&settings).await?).await }.await.is_err() {
            tokio::time::sleep(RETRY).await;
        }
    };
    tokio::time::timeout(context.timeout().max(ELECTION_MAX), confirmed).await.is_ok()
}

/// What the removal of a member means, given the number of voters that remain, and what is known of them.
fn removal(member: &pb::Member, remaining: &[doctor::Seen], left: usize) -> String {
    let silent: Vec<String> =
        remaining.iter().filter(|one| one.status.is_err()).map(doctor::Seen::label).collect();
    let spare = (left.saturating_sub(1) / 2).checked_sub(silent.len());
    let outlook = match (spare, silent.join(" and ")) {
        (Some(spare), names) if names.is_empty() => format!("and the cluster can then lose {spare}"),
        (Some(spare), names) => {
            format!("but without {names}, which cannot be reached, the cluster can then lose {spare}")
        }
        (None, names) => format!("but without {names}, which cannot be reached, they are no quorum"),
    };
    let voters = output::count(left as i64, "voting member");
    format!("this removes member {:x} ({}); {voters} will remain, {outlook}", member.id, member.name)
}

pub(crate) async fn update(context: Context) -> Done {
    check_urls(&context.args[1..])?;
    let client = context.connect().await?;
    let members = all(&client).await?;
    let mut member = called(&members, context.arg(0))?.ok_or_else(|| no_member(context.arg(0)))?;
    let is_moved = members.len() > 1 && !member.peer_ur_ls.iter().any(|url| context.args[1..].contains(url));
    if is_moved {
        gate::respect_hold(&client, &members, Some(&member)).await?;
    }
    member.peer_ur_ls = context.args[1..].to_vec();
    let request = pb::MemberUpdateRequest { id: member.id, peer_ur_ls: member.peer_ur_ls.clone() };
    client.member_update(request).await?;
    if is_moved {
        output::eprint_text(
            "Warning: the other members cannot reach it until it listens there. Restart it with these URLs before you stop or move another\n",
        );
    }
    let plain = format!("member {} has the peer URLs {}\n", label(&member), member.peer_ur_ls.join(","));
    output::one(context.format, row(&member), plain)
}

/// Its name, or its id if it has none yet.
fn label(member: &pb::Member) -> String {
    if member.name.is_empty() { format!("{:x}", member.id) } else { output::shown(member.name.as_bytes()) }
}

pub(crate) async fn promote(context: Context) -> Done {
    let client = context.connect().await?;
    let mut member = find(&client, context.arg(0)).await?;
    if member.name == doctor::TRIAL_NAME {
        return Err(Failed::new("a trial never becomes a voter")
            .next("stop it, and move one of the voters to Mainstay"));
    }
    client.member_promote(pb::MemberPromoteRequest { id: member.id }).await?;
    member.is_learner = false;
    output::one(context.format, row(&member), format!("member {} is a voting member now\n", label(&member)))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_member_without_a_name_goes_by_its_host() {
        let member = |id, name: &str, host: &str| pb::Member {
            id,
            name: name.into(),
            peer_ur_ls: vec![format!("https://{host}:2380")],
            ..pb::Member::default()
        };
        let members = [
            member(1, "one", "db-1.x"),
            member(2, "", "db-2.x"),
            member(3, "", "one.x"),
            member(4, "", "10.0.0.1"),
        ];
        for (word, id) in
            [("one", Some(1)), ("db-1", None), ("db-2", Some(2)), ("db", None), ("10", None), ("4", Some(4))]
        {
            assert_eq!(called(&members, word).unwrap().map(|member| member.id), id, "{word}");
        }
    }

    #[test]
    fn a_removal_counts_only_on_members_that_answer() {
        for (states, outlook) in [
            ("uuu", "3 voting members will remain, and the cluster can then lose 1"),
            ("uud", "without m2, which cannot be reached, the cluster can then lose 0"),
            ("ud", "without m1, which cannot be reached, they are no quorum"),
        ] {
            let seen = |(id, state)| doctor::Seen {
                id,
                name: format!("m{id}"),
                learner: false,
                endpoint: String::new(),
                status: if state == 'u' {
                    Ok(Default::default())
                } else {
                    Err(doctor::Cause::Stopped.because("down"))
                },
            };
            let summary = removal(
                &pb::Member::default(),
                &(0..).zip(states.chars()).map(seen).collect::<Vec<_>>(),
                states.len(),
            );
            assert!(summary.ends_with(outlook), "{summary}");
        }
    }

    #[test]
    fn urls_have_a_scheme_and_a_port_for_clients_beside_them() {
        let urls = |url: &str| check_urls(&[url.to_owned()]).map_err(|failed| failed.text());
        assert_eq!(urls("https://a:2380"), Ok(()));
        assert!(urls("localhost:1234").unwrap_err().contains("http://localhost:1234"));
        for (peer, client) in [
            ("http://a:2380", "http://a:2379"),
            ("https://[::1]:1/", "https://[::1]:2379"),
            ("http://a", "http://a:2379"),
        ] {
            assert_eq!(client_url(peer), client);
        }
    }
}
