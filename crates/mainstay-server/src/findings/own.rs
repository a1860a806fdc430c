//! Examines a member's disk, descriptors, peer port and addresses.

use std::{
    sync::Arc,
    time::{Duration, Instant},
};

use doctor::{Finding, Kind, Metrics, Weight};
use node::{Caller, Port, Summary};
use proto::etcdserverpb as pb;
use usertext::escape::shell_word;

use crate::peer_port::Exposure;

/// A disk is judged by the last one or two of these periods, so that its finding ends after it has recovered.
const DISK_PERIOD: Duration = Duration::from_secs(300);
/// What a member advertises if no flag says otherwise. Many members are restarted without the flag.
const DEFAULT_URL: &str = "http://localhost:2380";

/// The state of the examination.
pub(crate) struct Own {
    exposure: Arc<Exposure>,
    advertised_peer_urls: Vec<String>,
    /// The histograms of the disk at the start of the previous period; `None` in the first period.
    previous: Option<Metrics>,
    current: Metrics,
    current_since: Instant,
}

impl Own {
    pub(crate) fn new(exposure: Arc<Exposure>, advertised_peer_urls: Vec<String>) -> Own {
        let current = Metrics::default();
        Own { exposure, advertised_peer_urls, previous: None, current, current_since: Instant::now() }
    }

    /// The findings, without the affected member.
    pub(super) async fn examine(&mut self, summary: &Summary, port: &Port) -> Vec<Finding> {
        let mut found = Vec::new();
        doctor::from_metrics("", &self.recent_metrics(), &mut found);
        if summary.auth_enabled() {
            found.extend(self.exposure.admits().finding(String::new()));
        }
        let list = port.member_list(Caller::internal(), pb::MemberListRequest { linearizable: false }).await;
        let members = list.map(|list| list.members).unwrap_or_default();
        let listed = members.iter().find(|member| member.id == summary.member_id.0);
        found.extend(listed.and_then(|listed| of_peer_urls(listed, &self.advertised_peer_urls)));
        found
    }

    fn recent_metrics(&mut self) -> Metrics {
        let metrics = Metrics::read(&telemetry::page());
        let of_disks = metrics.of_disks();
        if self.current_since.elapsed() >= DISK_PERIOD {
            self.previous = Some(std::mem::replace(&mut self.current, metrics.of_disks()));
            self.current_since = Instant::now();
        }
        metrics.since(self.previous.as_ref().unwrap_or(&of_disks))
    }
}

/// After the first start the flag has no effect, so a member that was restored with the wrong URL runs well until others
/// try to reach it.
fn of_peer_urls(listed: &pb::Member, advertised: &[String]) -> Option<Finding> {
    if advertised == [DEFAULT_URL] || listed.peer_ur_ls.iter().any(|url| advertised.contains(url)) {
        return None;
    }
    let advertised = advertised.join(",");
    Some(Finding {
        kind: Kind::WrongPeerUrl,
        weight: Weight::Warn,
        what: format!(
            "the cluster lists this member at other peer URLs than it advertises: {}, not {advertised}",
            listed.peer_ur_ls.join(",")
        ),
        at: Vec::new(),
        why: "other members connect to the URLs in the list".into(),
        next: format!(
            "if the list is wrong, run `mainstay etcdctl member update {:x} --peer-urls {}`; otherwise correct `--initial-advertise-peer-urls`",
            listed.id,
            shell_word(&advertised)
        ),
    })
}
