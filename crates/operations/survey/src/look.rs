//! One look at a cluster. `status`, `doctor`, `top` and `fleet` all show its result, and the check of a stop uses its parts.

use advice::{Advice, advice, mainstay};
use backup::Writers;
use client::{Client, Reuse, Settings};
use doctor::{Action, Cause, Finding, Kind, Quorum, Seen, Step, Weight, states};
use proto::etcdserverpb as pb;

use crate::{
    certificate, endpoints,
    error::Error,
    hashes,
    hold::{KEY, Slot},
    quotas, report,
    roll::{self, logged_in},
    views::{self, of_waiting},
};

/// The members of a cluster, and its problems.
#[derive(Default)]
pub struct Survey {
    /// If no member lists the others, these are the endpoints, with the id 0.
    pub seen: Vec<Seen>,
    /// The worst first.
    pub found: Vec<Finding>,
    /// What this one look shows, but may be gone in a moment.
    pub fleeting: Vec<Finding>,
    /// Whether a member is about to be stopped.
    pub held: Held,
    /// For the members that serve; `None` without a quorum.
    pub client: Option<Client>,
}

/// Whether a tool has been allowed to stop a member, which is not back yet.
#[derive(Clone, Copy, Default, PartialEq, Eq)]
pub enum Held {
    /// No stop is held.
    #[default]
    Nobody,
    /// That of the member with this id.
    Member(u64),
    /// The key could not be read.
    Unknown,
}

impl Survey {
    /// Looks at a cluster. `http_endpoints` lists, with commas, the addresses at which members serve only their pages.
    ///
    /// # Errors
    /// If the caller is refused. That no member answers is a result.
    pub async fn take(settings: &Settings, http_endpoints: &str) -> Result<Survey, client::Error> {
        // Each member is asked several questions, and a connection costs more than a question.
        let reuse = Reuse::default();
        let settings = &Settings { reused: reuse.handle(), ..settings.clone() };
        let (client, mut seen) = match roll::call(settings).await {
            Err(failed) if failed.is_unanswered() => {
                let seen = roll::of_endpoints(settings).await;
                let (waiting, mut expired) =
                    tokio::join!(of_waiting(settings), certificate::look(&seen, settings));
                expired.retain(|finding| finding.weight == Weight::Fail);
                let reasons = [waiting, expired].concat();
                // Then the caller's own certificates or addresses are the likely cause.
                if reasons.is_empty() && seen.iter().all(|one| one.cause() == Some(Cause::Rejecting)) {
                    return Err(failed);
                }
                return Ok(Survey::without_members(seen, reasons));
            }
            called => called?,
        };
        let settings = logged_in(&client);
        let mut found = report::complete_all(&mut seen, &settings, http_endpoints).await;
        let client = serving(client, &mut seen).await;
        let (mut held, mut writers) = (Held::Nobody, None);
        if let Some(client) = &client {
            held = note_hold(client, &mut seen).await.unwrap_or_else(|failed| {
                found.push(hold_unchecked(&failed));
                Held::Unknown
            });
            quotas::note_history(&settings, &mut seen).await;
            found.extend(quotas::look(client, &seen).await);
            // For a user who may not read these keys, the members tell.
            writers = client.range(Writers::request()).await.ok().map(|reply| Writers::of(&reply));
            found.extend(writers.iter().flat_map(|writers| doctor::of_writers(writers, &seen)));
        } else if !Quorum::of(&seen).is_lost() {
            let next = "run the command with the endpoints of all members, and start those that are down";
            found.push(no_quorum("no member that can be asked confirms a quorum", next));
        }
        let (separate, certificates, mut views) = tokio::join!(
            endpoints::look(&settings, &seen),
            certificate::look(&seen, &settings),
            views::ask(&settings, &seen)
        );
        let (mut fleeting, lasting): (Vec<_>, Vec<_>) = doctor::of_cluster(&seen)
            .into_iter()
            .partition(|one| matches!(one.kind, Kind::MemberBehind | Kind::LeaderFar));
        let mut found = [Vec::from_iter(separate), lasting, found, certificates].concat();
        if let Some(client) = &client
            && hashes::is_suspect(client, &seen, &found).await
        {
            hashes::compare(&settings, &seen, &mut found).await;
        }
        if writers.is_some() {
            views.iter_mut().for_each(|list| list.retain(|finding| finding.kind != Kind::BackupStopped));
        }
        views::add(&mut found, views, &seen);
        fleeting.retain(|one| found.iter().all(|other| other.kind != one.kind));
        let found = doctor::ranked(found.into_iter().map(|finding| views::named(finding, &seen)).collect());
        Ok(Survey { seen, found, fleeting, held, client })
    }

    fn without_members(seen: Vec<Seen>, mut found: Vec<Finding>) -> Survey {
        let reasons: Vec<String> =
            seen.iter().filter_map(|one| Some(one.status.as_ref().err()?.to_string())).collect();
        let next = "check that these are the cluster's endpoints; if it has other members, ask those, which may still serve. Start the members that are down, each with its own data directory";
        if found.is_empty() {
            let down = seen.iter().filter(|one| matches!(one.cause(), Some(Cause::Stopped | Cause::Silent)));
            let cure = down.map(|one| Step::at(Action::Restart, one.label())).collect();
            found.push(Finding {
                cure,
                ..no_quorum(&format!("no member answers: {}", reasons.join("; ")), next)
            });
        }
        Survey { seen, found, ..Survey::default() }
    }

    /// The findings with which the cluster is not healthy.
    pub fn problems(&self) -> impl Iterator<Item = &Finding> {
        self.found.iter().filter(|one| one.alerts())
    }

    /// Whether there is a finding of this kind.
    pub fn has(&self, kind: Kind) -> bool {
        self.found.iter().any(|finding| finding.kind == kind)
    }

    /// Whether no member has listed the others.
    pub fn is_blind(&self) -> bool {
        self.seen.iter().all(|one| one.id == 0 && one.status.is_err())
    }
}

/// Why no member answers calls, and the remedy: the quorum is lost, or none serves yet. `None` if it is neither.
pub async fn outage(settings: &Settings) -> Option<(String, Advice)> {
    let brief = roll::brief(settings);
    let asked = async { roll::members(&Client::open(&brief).await.ok()?).await.ok() };
    let (seen, waiting) = tokio::join!(asked, of_waiting(&brief));
    let Some(seen) = seen else {
        let reason = waiting.into_iter().next()?;
        return Some((format!("{}: {}", reason.kind.id(), reason.title()), reason.next));
    };
    let quorum = Quorum::of(&seen);
    quorum.is_lost().then(|| (quorum.problem(), quorum.remedy()))
}

fn no_quorum(what: &str, next: &str) -> Finding {
    let why = "nothing can be written through these endpoints".into();
    Finding {
        kind: Kind::NoQuorum,
        weight: Weight::Fail,
        what: what.into(),
        at: Vec::new(),
        why,
        next: next.into(),
        cure: Vec::new(),
    }
}

/// A client for the members that serve, if there is a quorum. If too few of them can be reached from here, a read decides.
async fn serving(first: Client, seen: &mut [Seen]) -> Option<Client> {
    let quorum = Quorum::of(seen);
    if quorum.serving >= quorum.needed {
        let voters = seen.iter().filter(|one| !one.learner && quorum.counts_on(one));
        let endpoints = voters.map(|one| one.endpoint.clone()).collect();
        return Some(Client::open(&Settings { endpoints, ..logged_in(&first) }).await.unwrap_or(first));
    }
    let is_absent =
        |one: &Seen| matches!(one.cause(), Some(Cause::Stopped | Cause::Silent | Cause::Rejecting));
    let absent = seen.iter().filter(|one| !one.learner && is_absent(one)).count();
    let is_leaderless = quorum.leader.is_none() && quorum.unknown == 0 && states(seen).next().is_some();
    if is_leaderless || quorum.serving + quorum.unknown + absent < quorum.needed {
        return None;
    }
    first.member_list(pb::MemberListRequest { linearizable: true }).await.ok()?;
    if quorum.is_lost() {
        for absence in
            seen.iter_mut().filter(|one| is_absent(one)).filter_map(|one| one.status.as_mut().err())
        {
            absence.cause = Cause::Unreachable;
        }
    }
    Some(first)
}

async fn note_hold(client: &Client, seen: &mut [Seen]) -> Result<Held, Error> {
    let hold = Slot::read(client).await?.hold;
    let member =
        hold.and_then(|hold| seen.iter_mut().find(|one| one.id == hold.member && !hold.is_over(one)));
    let Some(member) = member else { return Ok(Held::Nobody) };
    member.status.iter_mut().for_each(|report| report.is_held = true);
    Ok(Held::Member(member.id))
}

/// A note, because a cluster with a hold is healthy too.
fn hold_unchecked(error: &Error) -> Finding {
    Finding {
        kind: Kind::Unchecked,
        weight: Weight::Note,
        what: format!("it is not known whether the stop of a member is held: {error}"),
        at: Vec::new(),
        why: "the cluster could then lose one member fewer".into(),
        next: match error {
            Error::UnknownHold(_) => {
                advice!("`{}`, if no tool is going to stop a member", mainstay!("del {KEY}"))
            }
            _ => "run the command as root".into(),
        },
        cure: Vec::new(),
    }
}
