//! The trial as a client of its cluster. Adding and removing its own member are its only writes.

use std::{
    collections::BTreeMap,
    time::{Duration, Instant},
};

use anyhow::{Context, Result, anyhow, ensure};
use client::{Client, Reason};
use doctor::Metrics;
use proto::etcdserverpb as pb;

use super::{record::Record, tell};

const TIMEOUT: Duration = Duration::from_secs(5);
/// How long a change of the members is tried. etcd refuses it for five seconds after a voter has connected.
const PATIENCE: Duration = Duration::from_secs(30);
const PAUSE: Duration = Duration::from_millis(250);

pub(super) struct Cluster {
    /// Its endpoints are those of `--join`, and those at which voters have answered.
    settings: client::Settings,
    /// Answers from any other cluster are refused.
    pub(super) id: Option<u64>,
    /// By endpoint. They are kept, because each login costs the cluster a password hash.
    clients: BTreeMap<String, Client>,
}

/// A voter that has just answered.
pub(super) struct Reached {
    pub(super) endpoint: String,
    pub(super) client: Client,
    pub(super) status: pb::StatusResponse,
}

impl Cluster {
    pub(super) fn new(record: &Record, login: Option<(String, String)>) -> Cluster {
        let tls = record.access.tls();
        let known = record.voters.values().filter_map(|voter| voter.endpoint.clone());
        let settings = client::Settings {
            endpoints: record.access.endpoints.iter().cloned().chain(known).collect(),
            secure: tls.ca.is_some() || tls.cert.is_some() || tls.skip_verify,
            tls,
            login,
            dial_timeout: TIMEOUT,
            request_timeout: Some(TIMEOUT),
            ..client::Settings::default()
        };
        Cluster { settings, id: record.cluster, clients: BTreeMap::new() }
    }

    async fn client(&mut self, endpoint: &str) -> Result<Client> {
        if let Some(client) = self.clients.get(endpoint) {
            return Ok(client.clone());
        }
        let client = Client::open(&self.settings.only(endpoint)).await?;
        self.clients.insert(endpoint.to_owned(), client.clone());
        Ok(client)
    }

    /// The members as a quorum confirms them, and a client of the voter that has answered.
    pub(super) async fn members(&mut self) -> Result<(Client, Vec<pb::Member>)> {
        let mut failure = None;
        for (at, endpoint) in self.settings.endpoints.clone().into_iter().enumerate() {
            match self.members_at(&endpoint).await {
                Ok(found) => {
                    self.settings.endpoints.swap(0, at);
                    return Ok(found);
                }
                Err(error) => {
                    failure = failure.or(Some(explain(error).context(format!("cannot ask {endpoint}"))));
                }
            }
        }
        Err(failure.unwrap_or_else(|| anyhow!("--join names no member")))
    }

    async fn members_at(&mut self, endpoint: &str) -> Result<(Client, Vec<pb::Member>)> {
        let client = self.client(endpoint).await?;
        let list = client.member_list(pb::MemberListRequest { linearizable: true }).await?;
        let answered = list.header.unwrap_or_default().cluster_id;
        let id = *self.id.get_or_insert(answered);
        ensure!(id == answered, "it is in cluster {answered:x}, and this trial belongs to cluster {id:x}");
        Ok((client, list.members))
    }

    /// Finds the address at which this very member answers. What it advertises may lead to another one.
    pub(super) async fn reach(&mut self, member: &pb::Member) -> Result<Reached> {
        let mut failure = None;
        for endpoint in [&member.client_ur_ls[..], &self.settings.endpoints].concat() {
            match self.reach_at(&endpoint, member.id).await {
                Ok(reached) => {
                    if !self.settings.endpoints.contains(&endpoint) {
                        self.settings.endpoints.push(endpoint);
                    }
                    return Ok(reached);
                }
                Err(error) => failure = failure.or(Some(explain(error).context(endpoint))),
            }
        }
        Err(failure.unwrap_or_else(|| anyhow!("it has no address")))
    }

    async fn reach_at(&mut self, endpoint: &str, member: u64) -> Result<Reached> {
        let client = self.client(endpoint).await?;
        let status = client.status(pb::StatusRequest {}).await?;
        let header = status.header.unwrap_or_default();
        ensure!(
            header.member_id == member && Some(header.cluster_id) == self.id,
            "another member answers there; add this one's address to --join"
        );
        Ok(Reached { endpoint: endpoint.to_owned(), client, status })
    }

    /// `None` if the address serves only gRPC.
    pub(super) async fn metrics(&self, endpoint: &str) -> Option<Metrics> {
        client::get_page(endpoint, &self.settings, "/metrics").await.ok().map(|page| Metrics::read(&page))
    }

    /// Adds the trial as a new learner, notes its id, and returns all members.
    pub(super) async fn enter(&mut self, record: &mut Record) -> Result<Vec<pb::Member>> {
        // A member that has lost its log must not return under its id.
        self.leave(record, || false).await?;
        record.member = None;
        let begun = Instant::now();
        let mut added = Ok(());
        loop {
            let (client, members) = self.members().await?;
            if let Some(own) = members.iter().find(|member| record.is_own(member)) {
                record.member = Some(own.id);
                return Ok(members);
            }
            let may_pass = |error: &client::Error| error.is_unanswered() && begun.elapsed() < PATIENCE;
            if added.as_ref().is_err_and(may_pass) {
                tokio::time::sleep(PAUSE).await;
            } else {
                added.context("the cluster has not added the learner")?;
            }
            let request = pb::MemberAddRequest { peer_ur_ls: record.peer_urls.clone(), is_learner: true };
            added =
                client.member_add(request).await.map(|reply| record.member = reply.member.map(|own| own.id));
        }
    }

    /// Removes the trial's member, and returns it if it was there. It does not give up while `votes` holds.
    pub(super) async fn leave(
        &mut self,
        record: &Record,
        votes: impl Fn() -> bool,
    ) -> Result<Option<pb::Member>> {
        let begun = Instant::now();
        let mut seat = None;
        let mut has_told = false;
        loop {
            let error = match self.members().await {
                Ok((client, members)) => {
                    let Some(own) = members.into_iter().find(|member| record.is_own(member)) else {
                        return Ok(seat);
                    };
                    let id = seat.insert(own).id;
                    match client.member_remove(pb::MemberRemoveRequest { id }).await {
                        Ok(_) => return Ok(seat),
                        Err(error) => explain(error.into()),
                    }
                }
                Err(error) => error,
            };
            if !votes() && (begun.elapsed() > PATIENCE || is_denied(&error)) {
                return Err(error);
            }
            if !std::mem::replace(&mut has_told, true) {
                tell(&format!("The trial cannot leave the cluster yet, and tries again: {error:#}"));
            }
            tokio::time::sleep(if is_denied(&error) { TIMEOUT } else { PAUSE }).await;
        }
    }
}

fn is_denied(error: &anyhow::Error) -> bool {
    matches!(
        error.downcast_ref().and_then(client::Error::reason),
        Some(Reason::NoUser | Reason::UserNotFound | Reason::PermissionDenied | Reason::AuthenticationFailed)
    )
}

/// Adds the remedy to a refusal for missing rights.
pub(super) fn explain(error: anyhow::Error) -> anyhow::Error {
    if is_denied(&error) {
        return error.context(
            "a trial needs a user with the role root, by --user NAME:PASSWORD or by --cert and --key",
        );
    }
    error
}
