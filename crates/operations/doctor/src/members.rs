//! Findings about which members run, and whether they follow one leader.

use std::collections::BTreeSet;

use advice::{Advice, advice, mainstay};
use usertext::escape::shell_word;

use crate::{Action, Cause, Finding, Kind, Quorum, Seen, Step, Weight, states};

/// A member that is this many entries behind serves old data and cannot become the leader soon.
const BEHIND: u64 = 5000;
/// Releases of etcd that can corrupt data when they crash.
const UNSAFE: [&str; 3] = ["3.5.0", "3.5.1", "3.5.2"];

pub(crate) fn of_members(seen: &[Seen]) -> Vec<Finding> {
    let quorum = Quorum::of(seen);
    let mut found = of_leadership(seen, quorum);
    found.extend(seen.iter().filter_map(|one| of_absence(one, seen, quorum)));
    found.extend(seen.iter().filter_map(of_stall));
    found.extend(seen.iter().filter_map(|one| of_lag(one, seen)));
    found.extend(of_voters(quorum.voters));
    found.extend(of_versions(seen));
    found.extend(seen.iter().filter_map(of_unsafe_release));
    found.extend(of_addresses(seen));
    found
}

fn of_leadership(seen: &[Seen], quorum: Quorum) -> Vec<Finding> {
    if quorum.is_lost() {
        let step = |one: &Seen| {
            let action = match (one.cause(), one.report()) {
                (Some(Cause::Stopped | Cause::Silent | Cause::NotStarted), _) => Action::Restart,
                (_, Some(report)) if report.disk_stalled => Action::FixDisk,
                _ if quorum.lacks_members() => return None,
                _ => Action::FixNetwork,
            };
            Some(Step::at(action, one.label()))
        };
        return vec![Finding {
            kind: Kind::NoQuorum,
            weight: Weight::Fail,
            what: quorum.problem(),
            at: Vec::new(),
            why: "nothing can be written, and only stale reads are answered".into(),
            next: quorum.remedy(),
            cure: seen.iter().filter(|one| !one.learner).filter_map(step).collect(),
        }];
    }
    let apart =
        states(seen).filter(|(_, report)| Some(report.leader.0) != quorum.leader && !report.disk_stalled);
    let finding = |one: &Seen, has_leader| {
        let cut_off = without_leader(one, quorum);
        let what = "members do not agree on the leader".into();
        if has_leader { Finding { kind: Kind::LeaderDisputed, what, ..cut_off } } else { cut_off }
    };
    apart.map(|(one, report)| finding(one, report.has_leader())).collect()
}

fn without_leader(one: &Seen, quorum: Quorum) -> Finding {
    let (what, next) = match quorum.leader {
        Some(_) => (
            "the member has no leader, although the others have one",
            "check the connections between its peer URLs and the others', and its certificate; the logs of both sides name a refusal. Do not restart the others".into(),
        ),
        None => (
            "the member has no leader, and reaches too few of the others",
            advice!("`{}` with the endpoints of all members shows whether they are down, or this member is cut off from them", mainstay!("doctor")),
        ),
    };
    Finding {
        kind: Kind::NoLeader,
        weight: Weight::Fail,
        what: what.into(),
        at: vec![one.label()],
        why: "it takes no writes, and does not count towards the quorum".into(),
        next,
        cure: quorum.leader.iter().map(|_| Step::at(Action::FixNetwork, one.label())).collect(),
    }
}

fn of_absence(one: &Seen, all: &[Seen], quorum: Quorum) -> Option<Finding> {
    let absence = one.status.as_ref().err()?;
    let argument = one.argument(all);
    if one.learner && one.name == crate::TRIAL_NAME {
        return Some(Finding {
            kind: Kind::Unchecked,
            weight: Weight::Note,
            what: "the member is a trial, which answers no client".into(),
            at: vec![one.label()],
            why: "it has no vote, but takes the seat for a learner".into(),
            next: advice!(
                "read its report on its machine. If it no longer runs: `{}`",
                mainstay!("member remove {argument}")
            ),
            cure: Vec::new(),
        });
    }
    let unchecked =
        |next| Finding::unchecked(format!("the member could not be asked: {absence}"), one.label(), next);
    let down = |what: String, why: &str, next, step| Finding {
        kind: Kind::MemberDown,
        weight: Weight::Fail,
        what: format!("{} {what}", one.title()),
        at: Vec::new(),
        why: why.into(),
        next,
        cure: vec![step],
    };
    let restart = Step::at(Action::Restart, one.label());
    Some(match absence.cause {
        // It says itself what it waits for.
        Cause::Waiting => return None,
        Cause::Denied => unchecked("run the command as a user with the role root"),
        Cause::Unreachable if one.learner && one.name.is_empty() => unchecked(
            "find out what runs at its peer URL: a trial, or a new member that has not caught up yet",
        ),
        Cause::Unreachable => unchecked(
            "run the command where the member's `--advertise-client-urls` lead to it, or correct that flag",
        ),
        Cause::NotStarted => {
            let (weight, why) = if one.learner {
                (Weight::Note, "it does not count towards the quorum until it is promoted")
            } else {
                (Weight::Fail, "it counts as a member that is down")
            };
            let start = "start it with the command that `member add` printed";
            // Members can only be removed and replaced by a quorum.
            let (next, step) = if quorum.is_lost() {
                (start.into(), restart)
            } else {
                (
                    advice!("{start}, or run `{}`", mainstay!("member remove {argument}")),
                    Step::run(["member", "remove", &argument, "--yes"]),
                )
            };
            Finding { weight, ..down("has not been started yet".into(), why, next, step) }
        }
        Cause::Stopped | Cause::Silent | Cause::Rejecting => {
            let why = match quorum.spare() {
                _ if one.learner => "it is a learner, so the quorum does not depend on it",
                _ if quorum.is_lost() => "a quorum needs more than half of the voting members",
                0 => "one more failure stops the cluster",
                _ => "the cluster tolerates fewer failures while it is down",
            };
            let mut next =
                Advice::from("check its machine and its network, read its log, and start it again");
            if !quorum.is_lost() {
                next.push(if states(all).any(|(one, _)| !one.runs_mainstay()) {
                    ". If its data directory is lost, treat its machine as lost".to_owned()
                } else {
                    format!(". If its data directory is lost, start it with {}", replacement(&[one.id], all))
                });
                next.push(advice!(
                    ". If its machine is lost, run `{}` and join a new member",
                    mainstay!("member remove {argument}")
                ));
            }
            down(format!("does not answer: {absence}"), why, next, restart)
        }
    })
}

/// The flags with which these members replace themselves. Their own flags may name no other member, as on kubeadm's first node.
pub(crate) fn replacement(lost: &[u64], all: &[Seen]) -> String {
    let others = states(all).filter(|(one, _)| !lost.contains(&one.id) && !one.learner);
    let addresses: Vec<&str> =
        others.map(|(one, _)| one.endpoint.as_str()).filter(|url| !url.is_empty()).collect();
    let addresses = if addresses.is_empty() { "ADDRESS".to_owned() } else { addresses.join(",") };
    format!(
        "`--replace-lost-member`, and with `--join {}` unless its `--initial-cluster` names a running member",
        shell_word(&addresses)
    )
}

fn of_stall(one: &Seen) -> Option<Finding> {
    one.report()?.disk_stalled.then(|| Finding {
        kind: Kind::DiskStalled,
        weight: Weight::Fail,
        what: "the disk is stalled".into(),
        at: vec![one.label()],
        why: "writes wait unless a quorum has disks that work".into(),
        next: "check the disk of the data directory, and what else uses it".into(),
        cure: vec![Step::at(Action::FixDisk, one.label())],
    })
}

fn of_lag(one: &Seen, all: &[Seen]) -> Option<Finding> {
    let newest = states(all).map(|(_, report)| report.committed).max()?;
    let behind = newest.saturating_sub(one.report()?.applied);
    (behind > BEHIND).then(|| Finding {
        kind: Kind::MemberBehind,
        weight: Weight::Warn,
        what: format!("{} is {behind} entries behind", one.title()),
        at: Vec::new(),
        why: "its serializable reads return old data, and it cannot become the leader".into(),
        next: advice!("check its disk (`{}` in its data directory) and its network", mainstay!("bench disk")),
        cure: [Action::FixDisk, Action::FixNetwork].map(|action| Step::at(action, one.label())).into(),
    })
}

fn of_voters(voters: usize) -> Option<Finding> {
    let (what, why, next) = match voters {
        1 => (
            "there is one voting member".to_owned(),
            "when it fails, the cluster stops, and its disk is the only copy",
            advice!(
                "`{}` on other machines, until there are three; give them this member's flags for TLS, encryption, backups and limits too",
                mainstay!("server --join ADDRESS --data-dir DIRECTORY")
            ),
        ),
        even if even % 2 == 0 => (
            format!("there are {even} voting members, an even number"),
            "the cluster tolerates no more failures than it would with one member fewer",
            "add or remove a member".into(),
        ),
        _ => return None,
    };
    Some(Finding {
        kind: Kind::Voters,
        weight: Weight::Warn,
        what,
        at: Vec::new(),
        why: why.into(),
        next,
        cure: Vec::new(),
    })
}

fn of_versions(seen: &[Seen]) -> Option<Finding> {
    let versions: BTreeSet<&str> = states(seen).map(|(_, report)| report.version.as_str()).collect();
    (versions.len() > 1).then(|| Finding {
        kind: Kind::MixedVersions,
        weight: Weight::Warn,
        what: format!("members run different versions: {}", Vec::from_iter(versions).join(" and ")),
        at: Vec::new(),
        why: "a cluster should do so only during an upgrade".into(),
        next: "finish the upgrade, or roll it back".into(),
        cure: Vec::new(),
    })
}

fn of_unsafe_release(one: &Seen) -> Option<Finding> {
    let version = &one.report()?.version;
    UNSAFE.contains(&version.as_str()).then(|| Finding {
        kind: Kind::UnsafeRelease,
        weight: Weight::Fail,
        what: format!("{} runs {version}, which can corrupt data when it crashes", one.title()),
        at: Vec::new(),
        why: "it may then lack writes that it has acknowledged".into(),
        next: "upgrade it to the newest release of 3.5, one member after the other".into(),
        cure: Vec::new(),
    })
}

fn of_addresses(seen: &[Seen]) -> impl Iterator<Item = Finding> {
    let is_local = |one: &&Seen| {
        let host = one.endpoint.split("://").last().unwrap_or_default();
        ["127.", "localhost", "[::1]", "0.0.0.0", "[::]"].iter().any(|local| host.starts_with(local))
    };
    // Local addresses are correct if the whole cluster is on one machine.
    let elsewhere = seen.iter().any(|one| !one.endpoint.is_empty() && !is_local(&one));
    seen.iter().filter(is_local).filter(move |_| elsewhere).map(|one| Finding {
        kind: Kind::LocalAddress,
        weight: Weight::Warn,
        what: format!("the member advertises {} to clients", one.endpoint),
        at: vec![one.label()],
        why: "other machines cannot reach the member at that address".into(),
        next: "set `--advertise-client-urls` to an address that clients can reach".into(),
        cure: vec![Step::at(Action::FixSettings, one.label())],
    })
}
