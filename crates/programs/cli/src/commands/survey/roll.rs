//! Lists the members, and asks each for etcd's `Status`.

use std::{io::ErrorKind, time::Duration};

use client::{Client, Endpoint, Error, Reason, Settings};
use doctor::{Absence, Cause, Id, Quorum, Report, Seen, states};
use proto::etcdserverpb as pb;
use tokio::{
    net::{TcpStream, UnixStream},
    task::JoinSet,
    time::{sleep, timeout},
};

use crate::{
    commands::space_pages::logged_in,
    fail::{Done, Failed},
};

/// Timeout of a second attempt, after the command has already waited.
const BRIEF: Duration = Duration::from_secs(1);
/// Members that are asked during a hand-over disagree. They are asked again after this time.
const HAND_OVER: Duration = Duration::from_millis(300);

/// Settings for a second attempt. A login would need a quorum.
pub(in crate::commands) fn brief(settings: &Settings) -> Settings {
    Settings { login: None, dial_timeout: BRIEF, request_timeout: Some(BRIEF), ..settings.clone() }
}

/// A client, and the members as the majority knows them.
pub(super) async fn call(settings: &Settings) -> Done<(Client, Vec<Seen>)> {
    let first = async |settings: &Settings| -> Done<_> {
        let client = Client::open(settings).await?;
        let listed = list(&client).await?;
        Ok((client, listed))
    };
    let (client, listed) = match first(settings).await {
        Err(failed) if failed.unanswered && settings.login.is_some() => {
            first(&brief(settings)).await.map_err(|_| failed)?
        }
        answered => answered?,
    };
    let seen = ask_all(listed, &logged_in(&client)).await;
    let leader = Quorum::of(&seen).leader;
    let (led, apart): (Vec<_>, Vec<_>) =
        states(&seen).partition(|(_, report)| Some(report.leader.0) == leader);
    if led.is_empty() || apart.is_empty() {
        return Ok((client, seen));
    }
    // The first list may also be that of a member that is cut off, and has missed changes.
    sleep(HAND_OVER).await;
    let settings = Settings {
        endpoints: led.iter().map(|(one, _)| one.endpoint.clone()).collect(),
        ..logged_in(&client)
    };
    let again = async { members(&Client::open(&settings).await?).await };
    Ok((client, again.await.unwrap_or(seen)))
}

/// All members with their status, from the first client URL of each.
pub(in crate::commands) async fn members(client: &Client) -> Done<Vec<Seen>> {
    // One login for all members: each login costs the cluster a password hash and an entry in its log.
    Ok(ask_all(list(client).await?, &logged_in(client)).await)
}

async fn list(client: &Client) -> Done<Vec<pb::Member>> {
    // A linearizable list would need a quorum, and users need these commands most when there is none.
    Ok(client.member_list(pb::MemberListRequest { linearizable: false }).await?.members)
}

/// The endpoints in place of the members, each with the reason why it has listed none.
pub(super) async fn of_endpoints(settings: &Settings) -> Vec<Seen> {
    let nameless =
        |endpoint: &String| pb::Member { client_ur_ls: vec![endpoint.clone()], ..pb::Member::default() };
    let mut seen = ask_all(settings.endpoints.iter().map(nameless).collect(), &brief(settings)).await;
    for one in &mut seen {
        let absence = match &one.status {
            Ok(report) if report.learner => {
                Cause::Rejecting.because("it is a learner, which lists no members")
            }
            Err(absence) if absence.cause != Cause::Denied => absence.clone(),
            _ => Cause::Waiting.because("it runs, but cannot serve; it may have no leader"),
        };
        let address =
            Endpoint::parse(&one.endpoint, settings.secure).map(|it| it.authority).unwrap_or_default();
        let reason = absence.reason.strip_prefix(&format!("{address}: ")).unwrap_or(&absence.reason);
        one.status = Err(absence.cause.because(format!("{address}: {reason}")));
    }
    seen
}

async fn ask_all(members: Vec<pb::Member>, settings: &Settings) -> Vec<Seen> {
    let asked: JoinSet<_> = members.into_iter().map(|member| ask(member, settings.clone())).collect();
    let mut seen = asked.join_all().await;
    // Sorts by name, with m2 before m10. Members without a name have not been started, and come last.
    seen.sort_by_cached_key(|one| {
        let stem = one.name.trim_end_matches(|letter: char| letter.is_ascii_digit());
        (one.name.is_empty(), stem.to_owned(), one.name.len(), one.name.clone(), one.id, one.endpoint.clone())
    });
    seen
}

/// One member with its status.
pub(in crate::commands) async fn ask(member: pb::Member, settings: Settings) -> Seen {
    let endpoint = member.client_ur_ls.first().cloned().unwrap_or_default();
    let status = if endpoint.is_empty() && member.name == doctor::TRIAL_NAME {
        Err(Cause::NotStarted.because("a trial, which answers no client"))
    } else {
        status(member.id, &endpoint, &settings).await
    };
    Seen { id: member.id, name: member.name, learner: member.is_learner, endpoint, status }
}

async fn status(id: u64, address: &str, settings: &Settings) -> Result<Report, Absence> {
    if address.is_empty() {
        return Err(Cause::NotStarted.because("not started"));
    }
    let asked = async { Client::open(&settings.only(address)).await?.status(pb::StatusRequest {}).await };
    match asked.await.map(Report::from) {
        // A proxy lists itself without an id.
        Ok(report) if id == 0 || report.id == Id(id) => Ok(report),
        Ok(_) => Err(Cause::Unreachable.because(format!("another member answers at {address}"))),
        Err(error) => Err(cause(&error, address, settings).await.because(Failed::from(error).what)),
    }
}

async fn cause(error: &Error, address: &str, settings: &Settings) -> Cause {
    if matches!(error.reason(), Some(Reason::PermissionDenied | Reason::NoUser | Reason::InvalidToken)) {
        return Cause::Denied;
    }
    let Some(endpoint) = Endpoint::parse(address, settings.secure).ok().filter(|_| !error.is_timeout())
    else {
        return Cause::Silent;
    };
    // The error of a call has the system's reason only as text.
    let knock = async {
        match &endpoint.socket {
            Some(path) => UnixStream::connect(path).await.map(drop),
            None => TcpStream::connect(&endpoint.authority).await.map(drop),
        }
    };
    match timeout(BRIEF, knock).await {
        Ok(Ok(())) => Cause::Rejecting,
        Ok(Err(error)) if matches!(error.kind(), ErrorKind::ConnectionRefused | ErrorKind::NotFound) => {
            Cause::Stopped
        }
        Ok(Err(_)) | Err(_) => Cause::Silent,
    }
}
