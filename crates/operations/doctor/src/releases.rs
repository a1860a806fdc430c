//! Which release of Mainstay members run. To etcd's clients, all of them report the version of etcd that they follow.

use std::{collections::BTreeMap, time::Duration};

use advice::{advice, mainstay};

use crate::{Finding, Kind, Metrics, Weight};

/// In place of a release, for a member that runs etcd.
pub const ETCD: &str = "etcd";
/// An upgrade may take this long.
const MIXED_MAX: Duration = Duration::from_secs(24 * 3600);

/// The release on a page of metrics; `None` unless the page belongs to the member with this id.
pub fn release_of(page: &Metrics, id: u64) -> Option<&str> {
    // Members on several machines may all advertise localhost.
    page.labelled("etcd_server_id", "server_id", &format!("{id:x}"))?;
    if let Some(release) = page.label("mainstay_build_info", "release") {
        return Some(release);
    }
    let compiler = page.label("etcd_server_go_version", "server_go_version")?;
    // Only that release of Mainstay does not name itself.
    Some(if compiler.starts_with("go") { ETCD } else { "0.1" })
}

/// Whether commands no longer understand all that a member of this release reports.
pub fn is_outdated(release: &str) -> bool {
    ["0.", "1.0.", "1.1."].iter().any(|series| release.starts_with(series))
}

/// A member that runs Mainstay.
pub(crate) struct Started<'a> {
    /// Its name or id.
    pub(crate) id: String,
    /// Its release.
    pub(crate) release: &'a str,
    /// The time since its start.
    pub(crate) uptime: Duration,
}

/// The finding if different releases have run side by side for more than a day.
pub(crate) fn of_releases(members: &[Started<'_>]) -> Option<Finding> {
    let mut lasting = members.iter().filter(|member| member.uptime > MIXED_MAX);
    let first = lasting.next()?;
    lasting.find(|member| member.release != first.release)?;
    let mut ids: BTreeMap<&str, Vec<&str>> = BTreeMap::new();
    for member in members {
        ids.entry(member.release).or_default().push(&member.id);
    }
    // Each id is a word of its own, so that `Finding::named` finds it.
    let groups: Vec<String> =
        ids.iter().map(|(release, ids)| format!("{release} on {}", ids.join(" and "))).collect();
    Some(Finding {
        kind: Kind::MixedReleases,
        weight: Weight::Warn,
        what: format!("members have run different releases for more than a day: {}", groups.join(" but ")),
        at: Vec::new(),
        why: "what the later release adds or corrects depends on which member gets a call".into(),
        next: advice!(
            "finish the upgrade, or go back, one member at a time; `{}` shows the releases",
            mainstay!("member list")
        ),
        cure: Vec::new(),
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_page_names_the_release_of_its_own_member_only() {
        let id = "etcd_server_id{server_id=\"ab\"} 1\n";
        let first = "etcd_server_go_version{server_go_version=\"none; built with Rust\"} 1\n";
        let etcd = "etcd_server_go_version{server_go_version=\"go1.26.1\"} 1\n";
        let own = "mainstay_build_info{release=\"1.2.3\"} 1\n";
        let release = |lines: &[&str], id| release_of(&Metrics::read(&lines.concat()), id).map(str::to_owned);
        assert_eq!(release(&[id, first, own], 0xab).as_deref(), Some("1.2.3"));
        assert!(is_outdated(&release(&[id, first], 0xab).unwrap()));
        assert_eq!(
            ["1.0.0", "1.1.0", "1.2.0", "1.10.0", ETCD].map(is_outdated),
            [true, true, false, false, false]
        );
        assert_eq!(release(&[id, etcd], 0xab).as_deref(), Some("etcd"));
        assert_eq!(release(&[id, first, own], 0xac), None);
        assert_eq!(release(&[id], 0xab), None);
    }

    #[test]
    fn an_upgrade_may_take_a_day() {
        let found = |members: [(&str, u64); 3]| {
            let started = |(id, (release, hours))| Started {
                id: String::from(id),
                release,
                uptime: Duration::from_hours(hours),
            };
            let members: Vec<Started<'_>> = ["a", "b", "c"].into_iter().zip(members).map(started).collect();
            of_releases(&members).map(|finding| finding.named(str::to_uppercase).what)
        };
        assert_eq!(found([("1.0.0", 900), ("1.0.0", 900), ("1.0.0", 900)]), None);
        assert_eq!(found([("0.1", 900), ("0.1", 900), ("1.0.0", 23)]), None);
        let what = found([("1.0.0", 1), ("0.1", 900), ("1.0.0", 25)]).unwrap();
        assert!(what.ends_with(": 0.1 ON B BUT 1.0.0 ON A AND C"), "{what}");
    }
}
