//! Upgrades and downgrades of members, clusters and files.

use node::{Caller, Config, Release};
use proto::etcdserverpb::{DowngradeRequest, downgrade_request::DowngradeAction};

use crate::members::{Network, TestMember, leader, member_config, start_cluster_with, wait_for};
use crate::support::{get, put, run};

const NAMES: [&str; 3] = ["a", "b", "c"];

/// Waits until every member reports `status`: server version, storage version and downgrade target.
fn all_are(members: &[TestMember], cluster: &str, status: (&str, &str, &str)) {
    for member in members {
        let known = || {
            let now = member.status();
            let target = now.downgrade_info.map(|info| info.target_version).unwrap_or_default();
            let text = member.running().handle().summary().cluster_version();
            let same = (now.version.as_str(), now.storage_version.as_str(), target.as_str()) == status;
            (same && text.as_deref() == Some(cluster)).then_some(())
        };
        wait_for(&format!("{cluster} {status:?} at {}", member.config.name), known);
    }
}

fn restart_all(network: &Network, members: &mut [TestMember], release: Release) {
    for member in members {
        member.stop(network);
        member.config.release = release;
        member.restart(network);
        member.published();
    }
}

#[test]
fn the_cluster_version_follows_upgrades_and_downgrades() {
    let network = Network::default();
    let old = |name: &str| Config { release: Release::V3_6, ..member_config(name, &NAMES) };
    let mut members = start_cluster_with(&network, &NAMES, old);
    all_are(&members, "3.6.0", ("3.6.17", "3.6.0", ""));
    put(&members[0].port, "k", "1").unwrap();

    restart_all(&network, &mut members, Release::V3_7);
    all_are(&members, "3.7.0", ("3.7.5", "3.7.0", ""));

    // A member of an older version does not change files of a newer one.
    members[0].stop(&network);
    members[0].config.release = Release::V3_6;
    assert!(!members[0].try_restart(&network));
    members[0].config.release = Release::V3_7;
    members[0].restart(&network);
    members[0].published();

    let first = leader(&members);
    let port = &members[first].port;
    let enable = DowngradeRequest { action: DowngradeAction::Enable.into(), version: "3.6.0".into() };
    run(port, port.downgrade(Caller::default(), enable)).unwrap();
    all_are(&members, "3.6.0", ("3.7.5", "3.6.0", "3.6.0"));
    // The downgrade ends when the last member is downgraded, and nothing raises the version again.
    restart_all(&network, &mut members, Release::V3_6);
    all_are(&members, "3.6.0", ("3.6.17", "3.6.0", ""));
    assert_eq!(get(&members[2].port, "k").as_deref(), Some("1"));
    members.iter_mut().for_each(|member| member.stop(&network));
}
