//! `--join`: a new member asks a running cluster to add it as a learner. It is promoted when it has caught
//! up.
//!
//! An interrupted join resumes at the next start. The peer URLs are stored before the first request, so this member
//! recognizes itself as the unstarted member with those URLs.

mod address;
pub(crate) mod ignored;

use std::{
    io::ErrorKind,
    net::{SocketAddr, ToSocketAddrs, UdpSocket},
    time::Duration,
};

use anyhow::{Result, anyhow};
use config::{Settings, Url};
use proto::etcdserverpb as pb;
use telemetry::log;

pub(crate) use self::address::{Held, NOTE, own_address, settle};
use crate::membership::others::{Others, Trouble, joining, member_at};

/// Pause between two attempts.
const PAUSE: Duration = Duration::from_secs(1);

/// The next step of a joining member.
#[derive(Clone, Debug, PartialEq, Eq)]
enum Step {
    /// The cluster must add it.
    Add,
    /// It can start.
    Start,
    /// Another member must start first.
    Wait(String),
    /// An operator must decide.
    Refuse(String),
}

/// Chooses the next step for a member without a log. `members` must come from a quorum. `is_remote` tells whether a URL
/// refers to another machine.
fn next_step(
    config: &node::Config,
    members: &[pb::Member],
    may_replace: bool,
    is_remote: impl Fn(&str) -> bool,
) -> Step {
    let own = &config.advertise_peer_urls;
    let label = |member: &pb::Member| match member.name.as_str() {
        "" => format!("{:x}", member.id),
        name => name.to_owned(),
    };
    if let Some(member) = member_at(members, own) {
        // If the member at these URLs has started before, it had a log here, and that log is now lost.
        return if member.name.is_empty() || may_replace {
            Step::Start
        } else {
            Step::Refuse(format!(
                "member {} of the cluster is already registered at {}. If that is this member and it has lost its data directory, start with --replace-lost-member, too; else choose other addresses, or remove it with `mainstay member remove {:x}`",
                label(member),
                own.join(","),
                member.id
            ))
        };
    }
    if !own.iter().all(|url| is_local(url))
        && let Some(member) = members.iter().find(|member| member.peer_ur_ls.iter().all(|url| is_local(url)))
    {
        return Step::Refuse(format!(
            "member {} advertises {}, which other machines cannot reach: start it with --listen-peer-urls for an address that can be reached, and then tell the cluster with `mainstay member update {:x} PEER_URL`",
            label(member),
            member.peer_ur_ls.join(","),
            member.id
        ));
    }
    // An unreachable learner would never catch up, and would block the cluster from adding another learner.
    if own.iter().all(|url| is_local(url))
        && let Some(member) = members.iter().find(|member| member.peer_ur_ls.iter().all(|url| is_remote(url)))
    {
        return Step::Refuse(format!(
            "this member advertises {}, which other machines cannot reach, and member {} runs on another machine, at {}: start this member with --listen-peer-urls and --listen-client-urls for addresses that can be reached from there",
            own.join(","),
            label(member),
            member.peer_ur_ls.join(",")
        ));
    }
    let is_secure = |url: &String| Url::parse(url).is_ok_and(|url| url.scheme().is_tls());
    if !own.iter().any(is_secure)
        && !members.is_empty()
        && members.iter().flat_map(|m| &m.peer_ur_ls).all(is_secure)
    {
        return Step::Refuse(
            "the members use peer certificates: this member needs --certs-dir, or --peer-cert-file, --peer-key-file and --peer-trusted-ca-file".into(),
        );
    }
    let learners: Vec<&pb::Member> = members.iter().filter(|member| member.is_learner).collect();
    match learners.first() {
        Some(first) if learners.len() >= config.learners_max => Step::Wait(format!(
            "member {} is still a learner, and --max-learners allows no more; if it will not start, remove it with `mainstay member remove {:x}`",
            label(first),
            first.id
        )),
        _ => Step::Add,
    }
}

/// Whether a URL refers to this machine.
fn is_local(url: &str) -> bool {
    Url::parse(url).is_ok_and(|url| url.is_local())
}

/// Whether a URL refers to another machine: none of its addresses can be bound here. `false` if that is
/// unknown.
fn is_remote(url: &str) -> bool {
    let Ok(url) = Url::parse(url) else { return false };
    let Ok(addresses) = (url.host(), 0).to_socket_addrs() else { return false };
    let addresses: Vec<SocketAddr> = addresses.collect();
    let is_foreign = |address: &SocketAddr| {
        UdpSocket::bind(address).is_err_and(|error| error.kind() == ErrorKind::AddrNotAvailable)
    };
    !addresses.is_empty() && addresses.iter().all(is_foreign)
}

/// Asks the cluster to add this member. Returns the configuration to start the member with, or `None` if `pause`
/// requests a stop.
///
/// # Errors
/// Fails if the member cannot be added, or if an operator must decide.
pub(crate) fn join(
    config: &node::Config,
    settings: &Settings,
    pause: impl Fn(Duration) -> bool,
) -> Result<Option<node::Config>> {
    let others = Others::new(config, settings)?;
    loop {
        match advance(&others, config, settings.cluster.replace_lost_member) {
            Ok(Some(members)) => return Ok(Some(joining(&members, config))),
            // The member list now contains this member.
            Ok(None) => continue,
            Err(Trouble::Now(why)) => {
                log!(Warn, "cannot join the cluster yet; trying again", "error" => why);
            }
            Err(Trouble::Forever(error)) => return Err(error.context("cannot join the cluster")),
        }
        if pause(PAUSE) {
            return Ok(None);
        }
    }
}

/// The checks of [`join`], for a caller that adds the member itself.
pub(crate) fn check_addable(
    config: &node::Config,
    settings: &Settings,
    members: &[pb::Member],
) -> Result<()> {
    if let Step::Wait(why) | Step::Refuse(why) = next_step(config, members, false, is_remote) {
        return Err(anyhow!(why));
    }
    Others::new(config, settings)?.check_peers(members).map_err(|trouble| match trouble {
        Trouble::Now(why) => anyhow!(why),
        Trouble::Forever(error) => error,
    })
}

/// Removes a member from the cluster after its first start has failed. A leftover learner would block other joins.
pub(crate) fn withdraw(config: &node::Config, settings: &Settings) {
    let why =
        match Others::new(config, settings).map_err(Trouble::Forever).and_then(|others| others.withdraw()) {
            Ok(()) => return,
            Err(Trouble::Now(why)) => why,
            Err(Trouble::Forever(error)) => error.to_string(),
        };
    log!(Warn, "this member remains a learner: start it again, or remove it; `mainstay member list` shows it", "error" => why);
}

/// Executes the next step. Returns the members when this member can start.
fn advance(
    others: &Others,
    config: &node::Config,
    may_replace: bool,
) -> Result<Option<Vec<pb::Member>>, Trouble> {
    let (client, members) = others.members()?;
    match next_step(config, &members, may_replace, is_remote) {
        Step::Add => {
            others.check_peers(&members)?;
            if members.iter().filter(|member| !member.is_learner).count() == 1 {
                let advice = format!(
                    "add a third, or run `mainstay member remove {}` before you stop this one for good",
                    config.name
                );
                log!(Warn, "this member becomes the second voter, and the cluster then serves only while both run",
                    "advice" => advice);
            }
            log!(Info, "asking the cluster to add this member as a learner",
                "peer-urls" => config.advertise_peer_urls.join(","));
            others.add(&client, config)?;
            Ok(None)
        }
        Step::Start => Ok(Some(members)),
        Step::Wait(why) => Err(Trouble::Now(why)),
        Step::Refuse(why) => Err(Trouble::Forever(anyhow!(why))),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn member(id: u64, name: &str, url: &str, is_learner: bool) -> pb::Member {
        pb::Member { id, name: name.into(), peer_ur_ls: vec![url.into()], is_learner, ..Default::default() }
    }

    fn next(own: &str, members: &[pb::Member]) -> Step {
        let config = node::Config { advertise_peer_urls: vec![own.into()], ..node::Config::new("m", "/d") };
        next_step(&config, members, false, |url| !is_local(url))
    }

    #[test]
    fn an_interrupted_join_adds_the_member_once() {
        let own = "http://10.0.0.2:2380";
        let first = member(1, "a", "http://10.0.0.1:2380", false);
        assert_eq!(next(own, std::slice::from_ref(&first)), Step::Add);
        assert_eq!(
            next(own, &[first.clone(), member(2, "", own, true)]),
            Step::Start,
            "it was killed before"
        );
        let other = member(3, "", "http://10.0.0.3:2380", true);
        assert!(matches!(next(own, &[first.clone(), other]), Step::Wait(_)));
        let Step::Refuse(why) = next(own, &[first, member(2, "b", own, false)]) else {
            panic!("it has started")
        };
        assert!(why.contains("--replace-lost-member"), "{why}");
    }

    #[test]
    fn certificates_are_asked_for_before_anything_is_changed() {
        let first = member(1, "a", "https://10.0.0.1:2380", false);
        let Step::Refuse(why) = next("http://10.0.0.2:2380", std::slice::from_ref(&first)) else {
            panic!("they could not speak with each other")
        };
        assert!(why.contains("--peer-cert-file"), "{why}");
        assert_eq!(next("https://10.0.0.2:2380", &[first]), Step::Add);
    }

    #[test]
    fn unreachable_member_addresses_are_named() {
        let local = member(1, "a", "http://localhost:2380", false);
        assert_eq!(next("http://127.0.0.1:12380", std::slice::from_ref(&local)), Step::Add);
        let Step::Refuse(why) = next("http://10.0.0.2:2380", &[local]) else {
            panic!("it cannot be reached")
        };
        assert!(why.contains("member a advertises http://localhost:2380"), "{why}");
    }

    #[test]
    fn a_member_that_others_cannot_reach_is_not_added() {
        let first = member(1, "a", "http://10.0.0.1:2380", false);
        let Step::Refuse(why) = next("http://127.0.0.1:2380", std::slice::from_ref(&first)) else {
            panic!("it would stay a learner")
        };
        assert!(why.contains("member a runs on another machine, at http://10.0.0.1:2380"), "{why}");
        let config = node::Config {
            advertise_peer_urls: vec!["http://localhost:12380".into()],
            ..node::Config::new("m", "/d")
        };
        assert_eq!(next_step(&config, &[first], false, |_| false), Step::Add, "both are on one machine");
        assert!(!is_remote("http://127.0.0.1:2380"));
    }
}
