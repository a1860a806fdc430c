//! Asks a member whether it is up to date, and whether its findings allow a restart. Only etcd's calls are required.

mod verdict;

use std::collections::BTreeMap;

use client::{Client, Settings, get_page};
use doctor::{AlarmKind, Cause, Depth, Finding, Seen};
use proto::etcdserverpb as pb;
use routes::Route;

pub use self::verdict::objection;
use crate::{
    certificate,
    error::describe,
    http_ports,
    report::{Gap, Source},
    roll::{self, all_at_once, logged_in},
};

/// A member with its answers.
pub struct Probe {
    /// Its report.
    pub seen: Seen,
    /// Why it is not known to be up to date.
    pub absence: Option<String>,
    /// Why it might not start again.
    pub obstacle: Option<Finding>,
    /// What it cannot be asked.
    pub unchecked: Option<Finding>,
}

/// Reaches each member by itself.
#[derive(Clone)]
pub struct Prober {
    settings: Settings,
    /// The addresses of pages that are not at the member's client URL.
    http_addresses: BTreeMap<u64, String>,
}

impl Prober {
    /// `http_endpoints` is as for [`Survey::take`](crate::Survey::take).
    pub async fn new(client: &Client, http_endpoints: &str, members: &[pb::Member]) -> Prober {
        let settings = logged_in(client);
        let ids: Vec<u64> = members.iter().map(|member| member.id).collect();
        let http_addresses = http_ports::addresses(&settings, http_endpoints, &ids).await;
        Prober { settings, http_addresses }
    }

    /// Examines those of `members`, the cluster's whole list, whose ids are `wanted`.
    pub async fn examine(&self, members: &[pb::Member], wanted: impl Fn(u64) -> bool) -> Vec<Probe> {
        let seen = roll::ask_some(members, wanted, &self.settings).await;
        all_at_once(
            seen.into_iter()
                .map(|seen| {
                    let prober = self.clone();
                    async move { prober.examine_one(seen).await }
                })
                .collect(),
        )
        .await
    }

    async fn examine_one(&self, mut seen: Seen) -> Probe {
        let http_address = self.http_addresses.get(&seen.id).cloned();
        let source = Source { settings: self.settings.clone(), http_address, is_fresh: true };
        // The start is read first, so that the answers below are from that start or a later one.
        let gap = if seen.status.is_ok() || seen.cause() == Some(Cause::Denied) {
            source.complete(&mut seen).await.err()
        } else {
            None
        };
        let absence = self.check_current(&seen).await.err();
        let alone = std::slice::from_ref(&seen);
        let found = [doctor::of_cluster(alone), certificate::look(alone, &self.settings).await].concat();
        let mut obstacle = found.into_iter().find(Finding::blocks_restart);
        let mut unchecked = gap.as_ref().map(|gap| gap.finding(&seen));
        if matches!(gap, Some(Gap::Unreadable(_))) {
            obstacle = obstacle.or(unchecked.take());
        }
        if seen.report().is_some_and(|report| report.depth == Depth::Pages) {
            obstacle = obstacle.or(self.forces_new_cluster(&seen).await.then(doctor::of_forced_start));
            let what =
                "it runs etcd, so its data directory, variables and configuration file were not checked";
            unchecked =
                Some(Finding::unchecked(what.into(), seen.label(), "make sure that it can start with them"));
        }
        Probe { seen, absence, obstacle, unchecked }
    }

    fn address_of_pages<'a>(&'a self, member: &'a Seen) -> &'a str {
        self.http_addresses.get(&member.id).unwrap_or(&member.endpoint)
    }

    /// For a member that does not find this itself.
    async fn forces_new_cluster(&self, member: &Seen) -> bool {
        let page = get_page(self.address_of_pages(member), &self.settings, Route::Vars.path()).await;
        has_forcing_flag(&page.unwrap_or_default())
    }

    async fn check_current(&self, member: &Seen) -> Result<(), String> {
        let report = member.status.as_ref().map_err(|absence| absence.to_string())?;
        // A full database is no objection: a restart with a larger quota may be the cure.
        let objections = [
            (!report.has_leader(), "it has no leader"),
            (report.disk_stalled, "its disk is stalled"),
            (report.has_alarm(AlarmKind::Corrupt), "alarm CORRUPT"),
        ];
        if let Some((_, objection)) = objections.into_iter().find(|(holds, _)| *holds) {
            return Err(objection.to_owned());
        }
        // Learners refuse both checks, and no quorum depends on them.
        if member.learner {
            return Ok(());
        }
        // This returns only when the member has applied all that the leader had committed.
        let listed = async {
            Client::open(&self.settings.only(&member.endpoint))
                .await?
                .member_list(pb::MemberListRequest { linearizable: true })
                .await
        };
        listed.await.map_err(|error| describe(&error))?;
        match get_page(self.address_of_pages(member), &self.settings, Route::Ready.path()).await {
            Err(error) if report.depth > Depth::Status && error.http_status() != Some(404) => {
                Err(format!("it is not ready: {}", describe(&error)))
            }
            _ => Ok(()),
        }
    }
}

/// Whether the command line in a page `/debug/vars` switches `--force-new-cluster` on.
fn has_forcing_flag(page: &str) -> bool {
    let vars: serde_json::Value = serde_json::from_str(page).unwrap_or_default();
    let words =
        vars["cmdline"].as_array().into_iter().flatten().filter_map(|word| word.as_str()?.strip_prefix('-'));
    let mut flags = words
        .map(|word| word.trim_start_matches('-'))
        .map(|flag| flag.split_once('=').unwrap_or((flag, "true")));
    flags
        .rfind(|(name, _)| *name == "force-new-cluster")
        .is_some_and(|(_, value)| value.starts_with(['t', 'T', '1']))
}

#[cfg(test)]
mod tests {
    #[test]
    fn a_forced_start_is_seen_in_each_spelling() {
        for (line, expected) in [
            ("etcd --force-new-cluster --name a", true),
            ("etcd -force-new-cluster=1", true),
            ("etcd --force-new-cluster --force-new-cluster=false", false),
            ("etcd --name force-new-cluster --force-new-cluster-bump-amount=1", false),
        ] {
            let page = serde_json::json!({ "cmdline": Vec::from_iter(line.split(' ')) });
            assert_eq!(super::has_forcing_flag(&page.to_string()), expected, "{line}");
        }
    }
}
