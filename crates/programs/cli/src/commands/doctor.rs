//! `doctor`: finds current and upcoming problems, from the API and the metrics pages.

mod certificates;
pub(super) mod endpoints;
mod peer_ports;
mod quotas;

use backup::{MemberAnswer, Summary, Verdict};
use client::{Client, Endpoint, Reason};
use doctor::{Finding, Kind, Metrics, Seen, Weight, states};
use proto::etcdserverpb as pb;
use serde_json::json;

use super::{backup::members as keepers, encryption::members as encrypted, findings, status::look};
use crate::{
    context::Context,
    fail::{Done, Failed, UNHEALTHY},
    flag,
    output::{self, Format},
    table::{Row, Screen, Tone},
};

/// Runs all checks and prints the findings.
pub(crate) async fn run(context: Context) -> Done {
    let (found, backup, keys) = match examine(&context).await {
        Err(failed) if failed.unanswered => (waiting(&context, failed).await?, None, Vec::new()),
        examined => examined?,
    };
    if context.format == Format::Plain {
        output::say(encrypted::lines(&keys))?;
    }
    if let Some(backup) =
        backup.filter(|backup| backup.verdict == Verdict::Current && context.format == Format::Plain)
    {
        output::say(super::backup::answer::text(&backup, &backup.headline))?;
    }
    report(&context, found)
}

/// The findings of members that do not serve yet, or `failed` if there are none.
async fn waiting(context: &Context, failed: Failed) -> Done<Vec<Finding>> {
    let found = findings::of_waiting(&context.settings()?).await;
    if found.is_empty() { Err(failed) } else { Ok(found) }
}

/// Runs all checks and returns the findings as JSON.
pub(super) async fn found(context: &Context) -> Done<serde_json::Value> {
    Ok(doctor::document(examine(context).await?.0))
}

/// Returns the findings, whether the members' backup can be restored, and the members' encryption reports.
async fn examine(context: &Context) -> Done<(Vec<Finding>, Option<Summary>, Vec<encrypted::Member>)> {
    let (seen, alarms) = look(context).await?;
    let client = context.connect().await?;
    let mut found = doctor::of_cluster(&seen, &alarms);
    hashes(context, &seen, &mut found).await?;
    let reports = super::placement::ask(&context.settings()?, &seen).await;
    found.extend(doctor::Layout { seen: &seen, reports: &reports }.findings());
    let has_users = has_users(&client).await;
    access(context, has_users, &seen, &mut found);
    if has_users == Some(true) {
        peer_ports::look(&client, &seen, &mut found).await;
    }
    quotas::look(&client, &seen, &alarms, &mut found).await;
    certificates::look(context, &seen, &mut found).await?;
    let pages = pages(context, &seen).await?;
    let backup = keepers::ask(&context.settings()?, &seen).await.or_else(|| {
        MemberAnswer::of_cluster(pages.iter().filter_map(|(address, page)| {
            Some(keepers::from_metrics(page.as_ref().ok()?, backup::clock())?.or_named(address))
        }))
    });
    found.extend(backup.as_ref().and_then(doctor::of_backup));
    for (address, page) in pages {
        match page {
            Ok(page) => {
                let member = seen.iter().find(|one| one.endpoint == address);
                doctor::from_metrics(&member.map_or(address, Seen::label), &page, &mut found);
            }
            Err(reason) => found.push(Finding {
                kind: Kind::Unchecked,
                weight: Weight::Note,
                what: format!("there are no metrics: {reason}"),
                at: vec![address],
                why: "disks and networks were not checked there".into(),
                next: "give `--metrics` the URLs of `--listen-metrics-urls`".into(),
            }),
        }
    }
    let keys = encrypted::look(&context.settings()?, &seen).await;
    let reports = keys.iter().filter_map(|member| Some((member.name.clone(), member.report.clone().ok()?)));
    doctor::of_encryption(&reports.collect::<Vec<_>>(), &mut found);
    found.extend(endpoints::look(&context.settings()?, &seen).await);
    let of_members = findings::ask(&context.settings()?, &seen).await;
    // The advice of members names their files.
    let named: Vec<&String> =
        of_members.iter().filter(|one| one.kind == Kind::MemberCertificate).flat_map(|one| &one.at).collect();
    found.retain(|own| {
        own.kind != Kind::MemberCertificate || !own.at.iter().all(|name| named.contains(&name))
    });
    let mut own_kinds = findings::kinds(&found);
    // Members see other certificates than this command does.
    own_kinds.retain(|kind| !matches!(kind, Kind::MemberCertificate | Kind::ClientCertificate));
    found.extend(findings::beyond(&own_kinds, of_members));
    Ok((found, backup, keys))
}

/// Fetches the pages in `--metrics`, or else the endpoints' metrics pages. Each comes with its address.
async fn pages(context: &Context, seen: &[Seen]) -> Done<Vec<(String, Result<Metrics, String>)>> {
    let settings = context.settings()?;
    let asked = context.flags.get(flag::METRICS);
    let addresses: Vec<String> = match asked {
        "" => states(seen).map(|(one, _)| one.endpoint.clone()).collect(),
        list => list.split(',').map(|address| address.trim().to_owned()).collect(),
    };
    let mut pages = Vec::new();
    for address in addresses {
        let bare = address.trim_end_matches("/metrics");
        let page = match Endpoint::parse(bare, settings.secure) {
            Ok(endpoint) => client::fetch(&endpoint, &settings, "/metrics").await,
            Err(error) => Err(error),
        };
        pages.push((address, page.map(|text| Metrics::read(&text)).map_err(|error| error.to_string())));
    }
    Ok(pages)
}

/// Compares the data of the members at one revision.
async fn hashes(context: &Context, seen: &[Seen], found: &mut Vec<Finding>) -> Done {
    let revisions =
        states(seen).filter_map(|(_, status)| status.header.as_ref()).map(|header| header.revision);
    let Some(revision) = revisions.min().filter(|revision| *revision > 1) else { return Ok(()) };
    let settings = context.settings()?;
    let mut answers: Vec<(String, i64, u32)> = Vec::new();
    for (one, _) in states(seen) {
        let asked = async {
            Client::open(&settings.only(&one.endpoint)).await?.hash_kv(pb::HashKvRequest { revision }).await
        };
        // An error means that the revision was compacted meanwhile, or that the user lacks the permission.
        if let Ok(reply) = asked.await {
            answers.push((one.label(), reply.compact_revision, reply.hash));
        }
    }
    let differs = answers.iter().any(|(_, compacted, hash)| {
        answers.iter().any(|(_, other, other_hash)| other == compacted && other_hash != hash)
    });
    if differs {
        let all: Vec<_> = answers.iter().map(|(name, _, hash)| format!("{name} {hash:08x}")).collect();
        found.push(Finding { kind: Kind::Corrupt,
            weight: Weight::Fail,
            what: format!("members hold different data at revision {revision}: {}", all.join(", ")),
            at: Vec::new(),
            why: "the result of a read depends on which member answers".into(),
            next: "stop the member whose hash differs from the others', move its data directory away, and start it with `--replace-lost-member`"
                .into(),
        });
    }
    Ok(())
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

fn access(context: &Context, has_users: Option<bool>, seen: &[Seen], found: &mut Vec<Finding>) {
    let plain = seen.iter().any(|one| one.endpoint.starts_with("http://"));
    let mut endpoints = seen.iter().map(|one| &one.endpoint).filter(|endpoint| !endpoint.is_empty());
    let local = endpoints.all(|endpoint| endpoint.contains("//127.") || endpoint.contains("//localhost"));
    if plain && !local {
        found.push(Finding { kind: Kind::OpenAccess,
            weight: Weight::Warn,
            what: "clients are served without TLS".into(),
            at: Vec::new(),
            why: "passwords and data can be read and changed on the network".into(),
            next: "set `--certs-dir`, or `--cert-file`, `--key-file`, `--trusted-ca-file` and `--client-cert-auth`".into(),
        });
    }
    // A certificate identifies the client as well as a password does.
    if has_users == Some(false) && context.flags.get(flag::CERT).is_empty() && !local {
        found.push(Finding { kind: Kind::OpenAccess,
            weight: Weight::Warn,
            what: "clients need neither a certificate nor a password".into(),
            at: Vec::new(),
            why: "every machine that reaches a member may read and write everything".into(),
            next:
                "set `--client-cert-auth`; or run `mainstay etcdctl user add root`, then `mainstay etcdctl auth enable`"
                    .into(),
        });
    }
}

/// Writes all findings, the worst first.
///
/// # Errors
/// When there is a failure among the findings. The error has no text, because the findings were printed.
fn report(context: &Context, found: Vec<Finding>) -> Done {
    let found = doctor::ranked(found);
    let worst = found.first().map(|finding| finding.weight);
    if context.format == Format::Plain {
        let screen = Screen::of_stdout();
        for finding in &found {
            let Finding { weight, why, next, .. } = finding;
            let mark = weight.name().to_uppercase();
            let title = screen.hang(&format!("{mark}  "), &finding.title());
            let title = match weight {
                Weight::Note => title,
                Weight::Warn => title.replacen(&mark, &screen.paint(&mark, Tone::Warn), 1),
                Weight::Fail => title.replacen(&mark, &screen.paint(&mark, Tone::Bad), 1),
            };
            let why = screen.hang("      why:  ", why);
            let next = screen.hang("      do:   ", next);
            output::say(format!("{title}\n{why}\n{next}\n"))?;
        }
        let counted = |weight, name: &str| {
            let number = found.iter().filter(|finding| finding.weight == weight).count();
            output::count(number as i64, name)
        };
        output::say(match worst {
            None => "no problems found\n".to_owned(),
            Some(_) => format!(
                "{}, {}, {}\n",
                counted(Weight::Fail, "failure"),
                counted(Weight::Warn, "warning"),
                counted(Weight::Note, "note")
            ),
        })?;
    } else {
        let row = |finding: &Finding| {
            let weight = finding.weight.name();
            Row::new(
                [
                    ("id", json!(finding.kind)),
                    ("weight", json!(weight)),
                    ("what", json!(finding.title())),
                    ("why", json!(finding.why)),
                    ("do", json!(finding.next)),
                ],
                vec![weight.clone(), finding.title(), finding.next.clone()],
            )
        };
        output::rows(context.format, &["WEIGHT", "WHAT", "DO"], found.iter().map(row).collect())?;
    }
    if worst == Some(Weight::Fail) { Err(Failed::quietly(UNHEALTHY)) } else { Ok(()) }
}
