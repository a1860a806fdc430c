//! Queries a cluster for everything that [`judge`](super::judge) needs.

use client::Client;
use doctor::Seen;
use proto::etcdserverpb as pb;

use super::{backups::Found, certificate, file::Cluster};
use crate::{
    commands::{backup::members as keepers, findings, releases::Releases, status::members},
    fail::Failed,
};

/// The answers of a cluster.
pub(super) struct Look {
    /// Its members, or the reason why none could be queried.
    pub(super) members: Result<Vec<Seen>, String>,
    pub(super) alarms: Vec<pb::AlarmMember>,
    /// Members with the expiry times of their certificates, in seconds since 1970.
    pub(super) certificates: Vec<(String, i64)>,
    /// The result of inspecting the backup location that the file names; `None` if the file gives no location.
    pub(super) backup: Option<Found>,
    /// The members' report on the backup that they keep.
    pub(super) kept: Option<backup::Summary>,
    /// What the members have found by themselves.
    pub(super) findings: Vec<doctor::Finding>,
    pub(super) releases: Releases,
}

pub(super) async fn look(cluster: &Cluster) -> Look {
    let settings = &cluster.settings;
    let asked = async {
        let client = Client::open(settings).await?;
        let seen = members(&client).await?;
        // Without the permission to list alarms, none are reported.
        let alarms = client.alarm(pb::AlarmRequest::default()).await.map(|reply| reply.alarms);
        Ok::<_, Failed>((seen, alarms.unwrap_or_default()))
    };
    let (members, alarms) = match asked.await {
        Ok((seen, alarms)) => (Ok(seen), alarms),
        Err(failed) => (Err(failed.what), Vec::new()),
    };
    let certificates = certificate::ends(members.as_deref().unwrap_or_default(), settings).await;
    let backup = match &cluster.backup {
        Some(backups) => Some(backups.look().await),
        None => None,
    };
    let seen = members.as_deref().unwrap_or_default();
    let findings = async {
        match &members {
            Ok(seen) => findings::ask(settings, seen).await,
            Err(_) => findings::of_waiting(settings).await,
        }
    };
    let (kept, findings, releases) =
        tokio::join!(keepers::ask(settings, seen), findings, Releases::ask(settings, seen));
    Look { members, alarms, certificates, backup, kept, findings, releases }
}
