//! Asks a member whether it is up to date, and could start again. Only etcd's calls and pages are required.

use std::collections::BTreeMap;

use client::{Client, Endpoint, Reason, Settings, fetch};
use doctor::{Metrics, PlacementReport};
use keysource::{Problem, Report};
use proto::etcdserverpb as pb;
use routes::Route;
use tokio::task::JoinSet;

use super::label;
use crate::{
    commands::member::pages,
    fail::{Done, Failed},
};

/// A member that is up to date.
#[derive(Debug, Default)]
pub(super) struct Presence {
    /// Differs for each start of the member; `None` if it does not tell.
    pub(super) start: Option<String>,
    /// The members that it is connected to; `None` if it does not tell.
    pub(super) connected: Option<Vec<u64>>,
    /// Why it could not start again.
    pub(super) obstacle: Option<&'static str>,
}

/// A member that is not known to be up to date.
#[derive(Debug)]
pub(super) struct Absence {
    pub(super) reason: String,
    /// Whether it refuses connections.
    pub(super) is_stopped: bool,
}

/// A member with its answer.
pub(super) struct Probe {
    pub(super) id: u64,
    pub(super) label: String,
    pub(super) is_voter: bool,
    pub(super) outcome: Result<Presence, Absence>,
}

/// Reaches each member by itself.
#[derive(Clone)]
pub(super) struct Prober {
    settings: Settings,
    /// The addresses of pages that are not at the member's client URL.
    http_addresses: BTreeMap<u64, String>,
}

impl Prober {
    /// `http_endpoints` is the value of that flag.
    pub(super) async fn new(client: &Client, http_endpoints: &str, members: &[pb::Member]) -> Prober {
        let settings = Settings { token: client.token(), ..client.settings().clone() };
        let http_addresses = pages::addresses(&settings, http_endpoints, members).await;
        Prober { settings, http_addresses }
    }

    /// The answers in the order of `members`.
    pub(super) async fn examine_all(&self, members: &[pb::Member]) -> Vec<Probe> {
        let mut asked = JoinSet::new();
        for member in members.iter().cloned() {
            let prober = self.clone();
            asked.spawn(async move {
                let outcome = prober.examine(&member).await;
                Probe { id: member.id, label: label(&member), is_voter: !member.is_learner, outcome }
            });
        }
        let mut probes = asked.join_all().await;
        probes.sort_by_key(|probe| members.iter().position(|member| member.id == probe.id));
        probes
    }

    pub(super) async fn examine(&self, member: &pb::Member) -> Result<Presence, Absence> {
        let Some(address) = member.client_ur_ls.first() else {
            return Err(Absence { reason: "it has not been started".into(), is_stopped: false });
        };
        let absent =
            |Failed { what, .. }| Absence { is_stopped: what.contains("onnection refused"), reason: what };
        let client = self.identify(member, address).await.map_err(absent)?;
        let presence =
            self.inspect(member, &client, self.http_addresses.get(&member.id).unwrap_or(address)).await;
        presence.map_err(|Failed { what, .. }| Absence { reason: what, is_stopped: false })
    }

    /// A client of the member, if it is the member itself that answers at `address`.
    async fn identify(&self, member: &pb::Member, address: &str) -> Done<Client> {
        let client = Client::open(&self.settings.only(address)).await?;
        let status = client.status(pb::StatusRequest {}).await?;
        if status.header.is_none_or(|header| header.member_id != member.id) {
            return Err(Failed::new(format!("another member answers at {address}")));
        }
        // A full database is no objection: a restart with a larger quota may be the cure.
        match status.errors.iter().find(|error| !error.contains("NOSPACE")) {
            Some(error) => Err(Failed::new(error.trim())),
            None => Ok(client),
        }
    }

    async fn inspect(&self, member: &pb::Member, client: &Client, address: &str) -> Done<Presence> {
        // The start is read first, so that the answers below are from that start or a later one.
        let mut presence = match self.page(address, Route::Placement).await? {
            Some(page) => {
                let report: PlacementReport = serde_json::from_str(&page).map_err(invalid)?;
                let connected = report.connected.iter().filter_map(|id| u64::from_str_radix(id, 16).ok());
                Presence { start: Some(report.start), connected: Some(connected.collect()), obstacle: None }
            }
            None => {
                let metrics = self.page(address, Route::Metrics).await?.map(|page| Metrics::read(&page));
                let start = metrics.and_then(|metrics| metrics.value("process_start_time_seconds"));
                Presence { start: start.map(|start| start.to_string()), ..Presence::default() }
            }
        };
        // Learners refuse both checks, and no quorum depends on them.
        if !member.is_learner {
            // This returns only when the member has applied all that the leader had committed.
            client.member_list(pb::MemberListRequest { linearizable: true }).await?;
            // A member with a stalled disk still serves reads, but is not ready.
            self.page(address, Route::Ready).await?;
        }
        if let Some(page) = self.page(address, Route::Encryption).await? {
            let report: Report = serde_json::from_str(&page).map_err(invalid)?;
            presence.obstacle = match report.key.and_then(|key| key.problem) {
                Some(Problem::Unavailable) => Some("the source of its encryption key does not answer"),
                Some(Problem::WrongKey) => Some("the source of its encryption key does not have that key"),
                Some(Problem::RotationFailed) | None => None,
            };
        }
        Ok(presence)
    }

    /// `None` if the member does not have the page.
    async fn page(&self, address: &str, route: Route) -> Done<Option<String>> {
        let endpoint = Endpoint::parse(address, self.settings.secure)?;
        match fetch(&endpoint, &self.settings, route.path()).await.map_err(Failed::from) {
            Ok(page) => Ok(Some(page)),
            Err(failed) if failed.reason == Some(Reason::PageNotFound) => Ok(None),
            Err(Failed { what, .. }) if route == Route::Placement => {
                Err(Failed::new(format!("its pages cannot be read: {what} (see --http-endpoints)")))
            }
            Err(Failed { what, .. }) => Err(Failed::new(format!("{}: {what}", route.path()))),
        }
    }
}

fn invalid(error: serde_json::Error) -> Failed {
    Failed::new(format!("its response is not valid: {error}"))
}
