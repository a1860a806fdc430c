//! `doctor`: finds current and upcoming problems, from the API and the metrics pages.

mod certificates;
mod peer_ports;

use backup::Verdict;
use client::{Client, Reason};
use doctor::{Finding, Kind, Seen, Weight};
use proto::etcdserverpb as pb;
use serde_json::json;

use super::{
    encryption::members as encrypted,
    space_pages::logged_in,
    survey::{Survey, hashes, quotas},
};
use crate::{
    context::Context,
    fail::{Done, Failed, UNHEALTHY},
    flag,
    output::{self, Format},
    table::{Row, Screen, Tone},
};

/// Runs all checks and prints the findings.
pub(crate) async fn run(context: Context) -> Done {
    let survey = Survey::of(&context).await?;
    let mut found = examine(&context, &survey).await;
    for finding in &mut found {
        context.address(finding);
    }
    if context.format == Format::Plain {
        output::say(context.header().replace(": ", ":\n"))?;
        output::say(encrypted::lines(&encrypted::of_reports(&survey.seen)))?;
        if let Some(backup) =
            doctor::backup_of(&survey.seen).filter(|backup| backup.verdict == Verdict::Current)
        {
            output::say(super::backup::answer::text(&backup, &backup.headline))?;
        }
    }
    report(&context, found)
}

/// The findings of the survey, and those of the checks that cost more, or only advise.
pub(super) async fn examine(context: &Context, survey: &Survey) -> Vec<Finding> {
    let seen = &survey.seen;
    let mut found = [&survey.found[..], &survey.fleeting].concat();
    let Some(client) = &survey.client else { return found };
    let settings = logged_in(client);
    if !survey.has(Kind::Corrupt) {
        hashes::compare(&settings, seen, &mut found).await;
    }
    let has_users = has_users(client).await;
    access(context, has_users, seen, &mut found);
    if has_users == Some(true) {
        peer_ports::look(client, seen, &mut found).await;
    }
    found.extend(quotas::of_holders(&settings, seen).await);
    found.extend(settings.tls.cert.as_deref().and_then(certificates::of_own));
    found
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
            cure: Vec::new(),
        });
    }
    // A certificate identifies the client as well as a password does.
    if has_users == Some(false)
        && context.flags.get(flag::CERT).is_empty()
        && context.flags.get(flag::CERTS_DIR).is_empty()
        && !local
    {
        found.push(Finding { kind: Kind::OpenAccess,
            weight: Weight::Warn,
            what: "clients need neither a certificate nor a password".into(),
            at: Vec::new(),
            why: "every machine that reaches a member may read and write everything".into(),
            next:
                "set `--client-cert-auth`; or run `mainstay etcdctl user add root`, then `mainstay etcdctl auth enable`"
                    .into(),
            cure: Vec::new(),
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
            let Finding { why, next, .. } = finding;
            let title = marked(finding.weight, &finding.title(), screen);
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
                    ("cure", json!(finding.cure)),
                ],
                vec![weight.clone(), finding.title(), finding.next.clone()],
            )
        };
        output::rows(context.format, &["WEIGHT", "WHAT", "DO"], found.iter().map(row).collect())?;
    }
    if worst == Some(Weight::Fail) { Err(Failed::quietly(UNHEALTHY)) } else { Ok(()) }
}

/// A problem with its severity before it, as all commands print it.
pub(super) fn marked(weight: Weight, problem: &str, screen: Screen) -> String {
    let mark = weight.name().to_uppercase();
    let text = screen.hang(&format!("{mark}  "), problem);
    match weight {
        Weight::Note => text,
        Weight::Warn => text.replacen(&mark, &screen.paint(&mark, Tone::Warn), 1),
        Weight::Fail => text.replacen(&mark, &screen.paint(&mark, Tone::Bad), 1),
    }
}
