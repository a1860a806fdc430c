//! Lists the members, finds the address of each, and asks it there for etcd's `Status`.

use std::{io, time::Duration};

use client::{Client, Endpoint, Error, Reason, Settings};
use doctor::{Absence, Cause, Quorum, Report, Seen, states};
use proto::etcdserverpb as pb;
use tokio::{
    net::{TcpStream, UnixStream},
    task::JoinSet,
    time::{sleep, timeout},
};

use crate::error::describe;

/// Timeout of a second attempt, after the command has already waited.
const BRIEF: Duration = Duration::from_secs(1);
/// Members that are asked during a hand-over disagree. They are asked again after this time.
const HAND_OVER: Duration = Duration::from_millis(300);

/// The settings of a client, with its login. Each new login costs the cluster a password hash and an entry in its log.
pub fn logged_in(client: &Client) -> Settings {
    Settings { token: client.token(), ..client.settings().clone() }
}

/// Settings for a second attempt. A login would need a quorum.
pub(crate) fn brief(settings: &Settings) -> Settings {
    Settings { login: None, dial_timeout: BRIEF, request_timeout: Some(BRIEF), ..settings.clone() }
}

/// A client, and the members as the majority knows them.
pub(crate) async fn call(settings: &Settings) -> Result<(Client, Vec<Seen>), Error> {
    let first = async |settings: &Settings| -> Result<_, Error> {
        let client = Client::open(settings).await?;
        let listed = list(&client).await?;
        Ok((client, listed))
    };
    let (client, listed) = match first(settings).await {
        Err(failed) if failed.is_unanswered() && settings.login.is_some() => {
            first(&brief(settings)).await.map_err(|_| failed)?
        }
        answered => answered?,
    };
    let seen = ask(&listed, &logged_in(&client)).await;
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

/// All members with their status, sorted by name.
///
/// # Errors
/// If no endpoint lists the members.
pub async fn members(client: &Client) -> Result<Vec<Seen>, Error> {
    Ok(ask(&list(client).await?, &logged_in(client)).await)
}

async fn list(client: &Client) -> Result<Vec<pb::Member>, Error> {
    // A linearizable list would need a quorum, and users need these commands most when there is none.
    Ok(client.member_list(pb::MemberListRequest { linearizable: false }).await?.members)
}

/// The endpoints in place of the members, each with the reason why it has listed none.
pub(crate) async fn of_endpoints(settings: &Settings) -> Vec<Seen> {
    let nameless =
        |endpoint: &String| pb::Member { client_ur_ls: vec![endpoint.clone()], ..pb::Member::default() };
    let mut seen = ask(&Vec::from_iter(settings.endpoints.iter().map(nameless)), &brief(settings)).await;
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

/// Like [`members`], for the whole list of a cluster that the caller has read.
pub async fn ask(members: &[pb::Member], settings: &Settings) -> Vec<Seen> {
    ask_some(members, |_| true, settings).await
}

/// Like [`ask`], but asks only the members whose ids are `wanted`. A member without a client URL that leads to it
/// alone is looked for at the endpoints.
pub async fn ask_some(all: &[pb::Member], wanted: impl Fn(u64) -> bool, settings: &Settings) -> Vec<Seen> {
    let members: Vec<&pb::Member> = all.iter().filter(|member| wanted(member.id)).collect();
    let direct = all_at_once(
        members
            .iter()
            .map(|&member| {
                let (member, url, settings) =
                    (member.clone(), own_url(member, all).cloned(), settings.clone());
                async move {
                    let Some(url) = url else {
                        let trial = Cause::NotStarted.because("a trial, which answers no client");
                        return (member.name == doctor::TRIAL_NAME).then(|| (String::new(), Err(trial)));
                    };
                    let reply = reply_at(&url, &settings).await;
                    // A proxy lists itself without an id.
                    (member.id == 0 || reply.id.is_none_or(|id| id == member.id))
                        .then_some((url, reply.status))
                }
            })
            .collect(),
    );
    let direct = direct.await;
    let mut replies = Vec::new();
    if direct.iter().any(Option::is_none) {
        let taken: Vec<&String> = direct.iter().flatten().map(|(url, _)| url).collect();
        let missing = members.iter().zip(&direct).filter(|(_, found)| found.is_none());
        let urls = missing.flat_map(|(member, _)| &member.client_ur_ls);
        let addresses = other_addresses(settings.endpoints.iter().chain(urls), &taken, settings.secure);
        let asked = all_at_once(
            addresses
                .into_iter()
                .map(|address| {
                    let settings = settings.clone();
                    async move { (reply_at(&address, &settings).await, address) }
                })
                .collect(),
        );
        replies = asked.await;
    }
    let asked = all_at_once(
        members
            .iter()
            .zip(direct)
            .map(|(&member, direct)| {
                let elsewhere = replies.iter().find(|(reply, _)| reply.id == Some(member.id));
                let found = direct
                    .or_else(|| elsewhere.map(|(reply, address)| (address.clone(), reply.status.clone())));
                let is_shared = own_url(member, all).is_none();
                let member = member.clone();
                async move {
                    let (endpoint, status) = match found {
                        Some(found) => found,
                        None => (
                            member.client_ur_ls.first().cloned().unwrap_or_default(),
                            Err(not_found(&member, is_shared).await),
                        ),
                    };
                    Seen { id: member.id, name: member.name, learner: member.is_learner, endpoint, status }
                }
            })
            .collect(),
    );
    let mut seen = asked.await;
    // Sorts by name, with m2 before m10. Members without a name have not been started, and come last.
    seen.sort_by_cached_key(|one| {
        let stem = one.name.trim_end_matches(|letter: char| letter.is_ascii_digit());
        (one.name.is_empty(), stem.to_owned(), one.name.len(), one.name.clone(), one.id, one.endpoint.clone())
    });
    seen
}

/// The member's first client URL, unless another member has it too. Silence at a shared URL says nothing about any of them.
fn own_url<'a>(member: &'a pb::Member, all: &[pb::Member]) -> Option<&'a String> {
    let is_own =
        |url: &&String| all.iter().all(|other| other.id == member.id || !other.client_ur_ls.contains(url));
    member.client_ur_ls.first().filter(is_own)
}

/// Each address once, without those that are `taken`. So a load balancer is never taken for more than one member.
fn other_addresses<'a>(
    addresses: impl Iterator<Item = &'a String>,
    taken: &[&String],
    secure: bool,
) -> Vec<String> {
    let place = |address: &str| Endpoint::parse(address, secure).ok().map(|it| (it.authority, it.socket));
    let mut known: Vec<_> = taken.iter().map(|address| place(address)).collect();
    let mut others = Vec::new();
    for address in addresses {
        if !known.contains(&place(address)) {
            known.push(place(address));
            others.push(address.clone());
        }
    }
    others
}

/// Why a member has answered at no address.
async fn not_found(member: &pb::Member, is_shared: bool) -> Absence {
    let why = match member.client_ur_ls.first() {
        Some(url) if is_shared => format!("another member has its client URL {url}, too"),
        Some(url) => return Cause::Unreachable.because(format!("another member answers at {url}")),
        None if member.is_learner && member.name.is_empty() => {
            format!("it is a learner at {} that has not caught up yet", member.peer_ur_ls.join(","))
        }
        // etcd up to 3.5.19 has not stored client URLs in its database, so a member that runs may lack them.
        None => "the cluster lists no client URL for it".to_owned(),
    };
    let is_new = member.name.is_empty() && member.client_ur_ls.is_empty();
    for endpoint in member.peer_ur_ls.iter().filter_map(|url| Endpoint::parse(url, false).ok()) {
        if !knock(&endpoint, BRIEF).await.is_err_and(|error| is_new || is_refusal(&error)) {
            return Cause::Unreachable.because(why);
        }
    }
    if is_new {
        Cause::NotStarted.because("not started")
    } else {
        Cause::Stopped.because("nothing listens at its peer URL")
    }
}

/// What answers at an address.
struct Reply {
    /// `None` if it does not say.
    id: Option<u64>,
    status: Result<Report, Absence>,
}

async fn reply_at(address: &str, settings: &Settings) -> Reply {
    let mut id = None;
    let asked = async {
        let client = Client::open(&settings.only(address)).await?;
        let status = client.status(pb::StatusRequest {}).await;
        if status.as_ref().is_err_and(is_denial) {
            let list = client.member_list(pb::MemberListRequest { linearizable: false }).await;
            id = list.ok().and_then(|list| list.header).map(|header| header.member_id);
        }
        status
    };
    match asked.await.map(Report::from) {
        Ok(report) => Reply { id: Some(report.id.0), status: Ok(report) },
        Err(error) => {
            Reply { id, status: Err(cause(&error, address, settings).await.because(describe(&error))) }
        }
    }
}

fn is_denial(error: &Error) -> bool {
    matches!(error.reason(), Some(Reason::PermissionDenied | Reason::NoUser | Reason::InvalidToken))
}

async fn cause(error: &Error, address: &str, settings: &Settings) -> Cause {
    if is_denial(error) {
        return Cause::Denied;
    }
    let Some(endpoint) = Endpoint::parse(address, settings.secure).ok().filter(|_| !error.is_timeout())
    else {
        return Cause::Silent;
    };
    // The error of a call has the system's reason only as text.
    match knock(&endpoint, BRIEF).await {
        Ok(()) => Cause::Rejecting,
        Err(error) if is_refusal(&error) => Cause::Stopped,
        Err(_) => Cause::Silent,
    }
}

/// Opens a connection, and closes it.
pub(crate) async fn knock(endpoint: &Endpoint, time_limit: Duration) -> io::Result<()> {
    let connected = async {
        match &endpoint.socket {
            Some(path) => UnixStream::connect(path).await.map(drop),
            None => TcpStream::connect(&endpoint.authority).await.map(drop),
        }
    };
    timeout(time_limit, connected).await?
}

fn is_refusal(error: &io::Error) -> bool {
    matches!(error.kind(), io::ErrorKind::ConnectionRefused | io::ErrorKind::NotFound)
}

/// Starts all questions now, because an unreachable machine takes the whole timeout. The answers are in their order.
pub(crate) fn all_at_once<F>(questions: Vec<F>) -> impl Future<Output = Vec<F::Output>>
where
    F: Future<Output: Send + 'static> + Send + 'static,
{
    let asked: JoinSet<_> = questions
        .into_iter()
        .enumerate()
        .map(|(index, question)| async move { (index, question.await) })
        .collect();
    async move {
        let mut answers = asked.join_all().await;
        answers.sort_by_key(|(index, _)| *index);
        answers.into_iter().map(|(_, answer)| answer).collect()
    }
}
