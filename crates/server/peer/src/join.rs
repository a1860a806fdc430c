//! Facts about a running cluster for a member that joins it (upstream: `GetClusterFromRemotePeers`).

use std::{io, time::Duration};

use http::{HeaderValue, Request, Response, StatusCode};
use http_body_util::{BodyExt, Limited};
use node::{FoundingClaim, PeerAddress, RunningCluster};
use routes::{Route, WAITING};
use telemetry::log;
use tokio::{runtime, time::timeout};
use types::{ClusterId, MemberId};

use crate::{
    Body,
    compat::{self, CLUSTER_ID},
    config::DialOptions,
    dial::Dialer,
    founding,
    pipeline::body_of,
    urls::Url,
};

/// Maximum size of a response. This is enough for far more members than a cluster can have.
const ANSWER_BYTES_MAX: usize = 1 << 20;

/// The result of probing a peer URL.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Presence {
    /// A member of a cluster.
    Member(Listing),
    /// A server without a log, which waits for the other initial members ([`waiting_page`]).
    Waiting,
    /// Nothing answers; holds the reason.
    Silent(String),
}

/// A cluster as one of its members lists it. That member may lag behind.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Listing {
    /// Its id and its members.
    pub cluster: RunningCluster,
    /// The members that do not vote.
    pub learners: Vec<MemberId>,
    /// The client URLs of all members.
    pub client_urls: Vec<String>,
}

impl Presence {
    /// The answer of a member.
    pub fn listing(self) -> Option<Listing> {
        match self {
            Presence::Member(listing) => Some(listing),
            Presence::Waiting | Presence::Silent(_) => None,
        }
    }
}

/// Asks all URLs at the same time, with the timeout `timeout`. The answers are in the order of the URLs.
///
/// # Errors
/// Fails if no request can be made at all.
pub fn survey(urls: &[String], way: DialOptions, timeout: Duration) -> io::Result<Vec<Presence>> {
    let answers = ask_each(urls, way, timeout, |dialer, url| async move { presence(&dialer, &url).await })?;
    let silent = |error: io::Error| Presence::Silent(error.to_string());
    Ok(answers.into_iter().map(|answer| answer.unwrap_or_else(silent)).collect())
}

/// The clusters that answer at these URLs, each with its origin.
///
/// # Errors
/// As [`survey`].
pub fn survey_origins(
    urls: &[String],
    way: DialOptions,
    timeout: Duration,
) -> io::Result<Vec<RunningCluster>> {
    let answers = urls.iter().zip(survey(urls, way.clone(), timeout)?);
    let (urls, clusters): (Vec<String>, Vec<RunningCluster>) =
        answers.filter_map(|(url, presence)| Some((url.clone(), presence.listing()?.cluster))).unzip();
    let origins = ask_each(&urls, way, timeout, |dialer, url| async move {
        let request = Request::get(Route::Standing.path()).body(body_of("")).map_err(io::Error::other)?;
        let response = dialer.request(&mut None, &url, request).await?;
        Ok(founding::claim_in(response.headers()).and_then(FoundingClaim::origin))
    })?;
    let origins = origins.into_iter().map(|answer| answer.ok().flatten());
    Ok(clusters
        .into_iter()
        .zip(origins)
        .map(|(cluster, origin)| RunningCluster { origin, ..cluster })
        .collect())
}

/// Like [`survey`], for any request.
pub(crate) fn ask_each<T, F>(
    urls: &[String],
    way: DialOptions,
    time_limit: Duration,
    ask: impl Fn(Dialer, Url) -> F,
) -> io::Result<Vec<io::Result<T>>>
where
    T: Send + 'static,
    F: Future<Output = io::Result<T>> + Send + 'static,
{
    let runtime = runtime::Builder::new_current_thread().enable_all().build()?;
    let dialer = Dialer::new(way, time_limit);
    let spawn = |text: &String| {
        let asked = Url::parse(text).map(|url| ask(dialer.clone(), url));
        runtime.spawn(async move {
            let asked = asked.ok_or_else(|| io::Error::other("not a peer URL"))?;
            timeout(time_limit, asked).await.unwrap_or_else(|_| Err(io::ErrorKind::TimedOut.into()))
        })
    };
    let tasks: Vec<_> = urls.iter().map(spawn).collect();
    let mut answers = Vec::new();
    for task in tasks {
        answers.push(runtime.block_on(task).unwrap_or_else(|error| Err(io::Error::other(error))));
    }
    // A DNS lookup cannot be cancelled.
    runtime.shutdown_background();
    Ok(answers)
}

/// The answer to a request for the members, from a server that has no log yet.
pub fn waiting_page() -> Response<Body> {
    let mut page = Response::new(body_of("waiting for the other initial members\n"));
    *page.status_mut() = StatusCode::SERVICE_UNAVAILABLE;
    page.headers_mut().insert(WAITING, HeaderValue::from_static("true"));
    page
}

/// The cluster that has added a member with the peer URLs `own`.
///
/// # Errors
/// Returns etcd's error text if no URL responds.
pub fn running_cluster(
    urls: &[String],
    own: &[String],
    way: DialOptions,
    timeout: Duration,
) -> io::Result<Listing> {
    let mut listings = Vec::new();
    for (url, presence) in urls.iter().zip(survey(urls, way, timeout)?) {
        match presence {
            Presence::Member(listing) => listings.push(listing),
            Presence::Waiting => {}
            Presence::Silent(error) => log!(Warn, "failed to get cluster response",
                "address" => format!("{url}/members"), "error" => error),
        }
    }
    to_join(listings, own)
        .ok_or_else(|| io::Error::other("could not retrieve cluster information from the given URLs"))
}

/// Chooses among member lists. Prefers one in which the member with the URLs `own` has an id that no list marks as
/// started. Other lists are outdated or belong to another cluster. The second choice is a list that marks the member as
/// started, which reveals that the member's log is lost.
fn to_join(listings: Vec<Listing>, own: &[String]) -> Option<Listing> {
    let started: Vec<MemberId> =
        listings.iter().flat_map(|listing| listing.cluster.started.clone()).collect();
    listings.into_iter().min_by_key(|Listing { cluster, .. }| match cluster.member_at(own) {
        // A cluster in which no member has started cannot have added a member.
        Some(id) if !started.contains(&id) => u8::from(cluster.started.is_empty()) * 2,
        Some(id) if cluster.started.contains(&id) => 1,
        Some(_) | None => 3,
    })
}

pub(crate) async fn ask(dialer: &Dialer, url: &Url) -> io::Result<RunningCluster> {
    let listing = presence(dialer, url).await?.listing();
    listing.map(|listing| listing.cluster).ok_or_else(|| io::Error::other("it has no data"))
}

async fn presence(dialer: &Dialer, url: &Url) -> io::Result<Presence> {
    let request = Request::get("/members").body(body_of("")).map_err(io::Error::other)?;
    let mut link = None;
    let response = dialer.request(&mut link, url, request).await?;
    if response.headers().contains_key(WAITING) {
        return Ok(Presence::Waiting);
    }
    if response.status() != StatusCode::OK {
        return Err(io::Error::other(format!("unexpected status {}", response.status())));
    }
    let id = compat::parse_id(compat::text(response.headers(), CLUSTER_ID))
        .ok_or_else(|| io::Error::other("the answer has no cluster id"))?;
    let body = Limited::new(response.into_body(), ANSWER_BYTES_MAX).collect().await;
    let list = serde_json::from_slice(&body.map_err(io::Error::other)?.to_bytes())?;
    let (members, started) = members(&list)?;
    let cluster = RunningCluster { id: ClusterId(id), members, started, origin: None };
    Ok(Presence::Member(Listing { cluster, learners: learners(&list), client_urls: clients(&list) }))
}

fn clients(list: &serde_json::Value) -> Vec<String> {
    let urls = list.as_array().into_iter().flatten().filter_map(|member| member["clientURLs"].as_array());
    urls.flatten().filter_map(|url| Some(url.as_str()?.to_owned())).collect()
}

fn learners(list: &serde_json::Value) -> Vec<MemberId> {
    let members = list.as_array().into_iter().flatten();
    let learners = members.filter(|member| member["isLearner"].as_bool() == Some(true));
    learners.filter_map(|member| member["id"].as_u64().map(MemberId)).collect()
}

/// Parses a list of members as etcd's peer port returns it. Also returns the ids of the members that have published
/// client URLs.
fn members(value: &serde_json::Value) -> io::Result<(Vec<PeerAddress>, Vec<MemberId>)> {
    let wrong = || io::Error::other("the answer is not a list of members");
    let list = value.as_array().ok_or_else(wrong)?;
    let has_clients =
        |member: &&serde_json::Value| member["clientURLs"].as_array().is_some_and(|urls| !urls.is_empty());
    let started = list.iter().filter(has_clients).filter_map(|member| member["id"].as_u64().map(MemberId));
    let address = |member: &serde_json::Value| {
        let urls = member["peerURLs"].as_array()?.iter().map(|url| Some(url.as_str()?.to_owned()));
        Some(PeerAddress { id: MemberId(member["id"].as_u64()?), urls: urls.collect::<Option<_>>()? })
    };
    let members: Option<Vec<_>> = list.iter().map(address).collect();
    let members = members.filter(|members| !members.is_empty()).ok_or_else(wrong)?;
    Ok((members, started.collect()))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn lists_are_read_and_others_are_refused() {
        let json = r#"[{"id":18446744073709551615,"peerURLs":["http://a:1","http://b:1"],"name":"m","clientURLs":["http://c:1"]},{"id":2,"peerURLs":[],"isLearner":true}]"#;
        let json = serde_json::from_str(json).unwrap();
        let (read, started) = members(&json).unwrap();
        assert_eq!((clients(&json), learners(&json)), (vec!["http://c:1".to_owned()], vec![MemberId(2)]));
        assert_eq!(started, [MemberId(u64::MAX)]);
        assert_eq!((read[0].id.0, read[0].urls.len(), read[1].urls.len()), (u64::MAX, 2, 0));
        for wrong in ["{}", "[]", "[1]", r#"[{"id":-1,"peerURLs":[]}]"#, r#"[{"id":1,"peerURLs":[1]}]"#] {
            assert!(members(&serde_json::from_str(wrong).unwrap()).is_err(), "{wrong}");
        }
    }

    #[test]
    fn no_address_answers() {
        let urls = ["http://127.0.0.1:1".to_string(), "what".to_string()];
        let error = running_cluster(&urls, &[], DialOptions::default(), Duration::from_secs(5)).unwrap_err();
        let answers = survey(&urls, DialOptions::default(), Duration::from_secs(5)).unwrap();
        assert!(matches!(answers[..], [Presence::Silent(_), Presence::Silent(_)]), "{answers:?}");
        assert_eq!(error.to_string(), "could not retrieve cluster information from the given URLs");
    }

    #[test]
    fn a_joining_member_uses_the_list_that_has_added_it() {
        let own = ["http://own:1".to_owned()];
        let listing = |id: u64, started: &[u64]| Listing {
            cluster: RunningCluster {
                id: ClusterId(1),
                members: vec![PeerAddress { id: MemberId(id), urls: own.to_vec() }],
                started: started.iter().copied().map(MemberId).collect(),
                origin: None,
            },
            learners: Vec::new(),
            client_urls: Vec::new(),
        };
        let before = listing(7, &[1, 7]);
        let added = listing(8, &[1]);
        let lost = listing(8, &[1, 8]);
        assert_eq!(to_join(vec![before, listing(9, &[]), added.clone()], &own), Some(added.clone()));
        assert_eq!(to_join(vec![added, lost.clone()], &own), Some(lost));
    }
}
