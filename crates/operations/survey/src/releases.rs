//! Asks members which release they run, for `status`, `member list` and `fleet`.

use std::collections::BTreeMap;

use client::Settings;
use cmdline::text::shown;
use doctor::{Cause, Metrics, Seen, states};
use proto::etcdserverpb as pb;
use routes::Route;

use crate::{
    pages::{self, DISPLAY_TIMEOUT},
    roll,
};

/// The releases of members by their ids: such as `1.2.0` or `etcd`. Members whose metrics cannot be read are missing.
#[derive(Clone, Debug, Default)]
pub struct Releases(BTreeMap<u64, String>);

impl Releases {
    /// As far as the reports tell.
    pub fn of_reports(seen: &[Seen]) -> Releases {
        let known = states(seen).filter(|(_, report)| !report.release.is_empty());
        Releases(known.map(|(one, report)| (one.id, shown(report.release.as_bytes()))).collect())
    }

    /// Asks the members of this list, and does not wait long.
    pub async fn ask(members: &[pb::Member], settings: &Settings) -> Releases {
        let brief = Settings {
            dial_timeout: DISPLAY_TIMEOUT,
            request_timeout: Some(DISPLAY_TIMEOUT),
            ..settings.clone()
        };
        let seen = roll::ask(members, &brief).await;
        let running = seen.into_iter().filter(|one| matches!(one.cause(), None | Some(Cause::Denied)));
        let pages = pages::texts(settings, running.map(|one| (one.id, one.endpoint)), Route::Metrics).await;
        let release = |(id, page): (u64, String)| {
            Some((id, shown(doctor::release_of(&Metrics::read(&page), id)?.as_bytes())))
        };
        Releases(pages.into_iter().filter_map(release).collect())
    }

    /// The release of one member.
    pub fn of(&self, id: u64) -> Option<&str> {
        self.0.get(&id).map(String::as_str)
    }

    /// Each release once, sorted.
    pub fn distinct(&self) -> Vec<String> {
        let mut all: Vec<String> = self.0.values().cloned().collect();
        all.sort_unstable();
        all.dedup();
        all
    }

    /// The line below the table of `status`; empty if no release is known.
    pub fn text(&self, seen: &[Seen]) -> String {
        let group = |release: &String| {
            let members = seen.iter().filter(|one| self.of(one.id) == Some(release));
            format!("{release} ({})", members.map(Seen::label).collect::<Vec<_>>().join(", "))
        };
        let groups: Vec<String> = self.distinct().iter().map(group).collect();
        if groups.is_empty() { String::new() } else { format!("\nrelease: {}\n", groups.join(", ")) }
    }
}
