//! Findings about members that hold different data. A member is replaced only if a majority has all that it has.

use advice::{Advice, advice, mainstay};

use crate::{Action, AlarmKind, Finding, Kind, Quorum, Seen, Step, Weight, alarms, label_of, states};

/// The advice if no side is known to be right.
fn keep() -> Advice {
    advice!(
        "replace no member yet: each may have data that no other has. Copy every data directory, and compare the keys \
    with your backup; then `{}` continues with the right one, or `{}` with the backup",
        mainstay!("recover plan DIRECTORY"),
        mainstay!("restore --from BACKUP --data-dir DIRECTORY")
    )
}

/// How to give these members new data. etcd lacks `--replace-lost-member`, and has no cure without a person.
fn replace(suspects: &[u64], seen: &[Seen]) -> (Advice, Vec<Step>) {
    const CAUTION: &str =
        "If two members were made anew, the majority may be the wrong side: compare the keys first";
    let flags = crate::members::replacement(suspects, seen);
    let suspects: Vec<&Seen> = seen.iter().filter(|one| suspects.contains(&one.id)).collect();
    if suspects.iter().all(|one| one.runs_mainstay()) {
        let step = |one: &&Seen| Step::at(Action::Replace, one.label()).with("--replace-lost-member");
        let next = advice!("stop it, move its data directory away, and start it with {flags}. {CAUTION}");
        return (next, suspects.iter().map(step).collect());
    }
    let name = match suspects[..] {
        [one] => one.argument(seen),
        _ => "NAME".to_owned(),
    };
    let next = advice!(
        "stop it, move its data directory away, run `{}` and `{}`, and start it with the variables that this prints. {CAUTION}",
        mainstay!("member remove {name}"),
        mainstay!("etcdctl member add {name} --peer-urls PEER_URL")
    );
    (next, Vec::new())
}

/// A member's answer to `HashKV`.
#[derive(Clone, Copy, Debug)]
pub struct DataHash {
    /// The member.
    pub member: u64,
    /// Only hashes with the same compacted revision can be compared.
    pub compacted: i64,
    /// The hash.
    pub hash: u32,
}

/// The finding if these members differ, and `is_witness` holds for those that agree.
fn finding(what: String, suspects: &[u64], is_witness: impl Fn(u64) -> bool, seen: &[Seen]) -> Finding {
    let witnesses = || seen.iter().filter(|one| !one.learner && one.status.is_ok() && is_witness(one.id));
    // Members are asked at different moments, so a higher revision proves more data only without a higher index.
    let has_more = |id: &u64| {
        let known = || witnesses().filter_map(Seen::report);
        states(seen).any(|(one, own)| {
            one.id == *id
                && known().all(|other| {
                    own.revision > other.revision && (own.applied <= other.applied || !own.has_leader())
                })
        })
    };
    let is_safe = !suspects.is_empty()
        && witnesses().count() >= Quorum::of(seen).needed
        && !suspects.iter().any(has_more);
    let at: Vec<String> = suspects.iter().map(|id| label_of(*id, seen)).collect();
    let (next, cure) = if is_safe { replace(suspects, seen) } else { (keep(), Vec::new()) };
    Finding {
        kind: Kind::Corrupt,
        weight: Weight::Fail,
        what,
        at,
        why: "the result of a read depends on which member answers".into(),
        next,
        cure,
    }
}

/// The leader raises the alarm for members that differ from it, also if it is the one that is wrong. So the alarm alone
/// has no cure.
pub(crate) fn of_corruption_alarms(seen: &[Seen]) -> Option<Finding> {
    alarms(seen).iter().any(|alarm| alarm.kind == AlarmKind::Corrupt).then(|| Finding {
        kind: Kind::Corrupt,
        weight: Weight::Fail,
        what: "alarm CORRUPT".into(),
        at: Vec::new(),
        why: "members were found to have different data; requests are refused while the alarm lasts".into(),
        next: advice!("the alarm may name a good member: replace none until `{}`, as root and with all members up, has compared them", mainstay!("doctor")),
        cure: Vec::new(),
    })
}

/// Whether members have different revisions after the same entry. During a write, that can seem so for a moment.
pub fn revisions_differ(seen: &[Seen]) -> bool {
    let idle = || states(seen).map(|(_, report)| report).filter(|report| report.applied == report.committed);
    idle().any(|one| idle().any(|other| other.applied == one.applied && other.revision != one.revision))
}

/// The finding for an alarm that has outlived its cause.
fn of_stale_alarm(hashes: &[DataHash], seen: &[Seen]) -> Option<Finding> {
    let is_equal =
        hashes.windows(2).all(|pair| (pair[0].compacted, pair[0].hash) == (pair[1].compacted, pair[1].hash));
    let is_proven = is_equal && hashes.len() >= Quorum::of(seen).voters.max(2) && !revisions_differ(seen);
    let alarm = of_corruption_alarms(seen)?;
    let what = "alarm CORRUPT, although all voting members have the same data now".into();
    let next = advice!("run `{}`", mainstay!("etcdctl alarm disarm"));
    Some(if is_proven {
        Finding { what, next, cure: vec![Step::run(["etcdctl", "alarm", "disarm"])], ..alarm }
    } else {
        Finding { next: keep(), ..alarm }
    })
}

/// Compares the hashes of one revision.
pub fn of_hashes(revision: i64, hashes: &[DataHash], seen: &[Seen]) -> Option<Finding> {
    let peers = |one: &DataHash, is_equal: bool| -> Vec<u64> {
        let comparable = hashes.iter().filter(|other| other.compacted == one.compacted);
        comparable.filter(|other| (other.hash == one.hash) == is_equal).map(|other| other.member).collect()
    };
    let disputed = hashes.iter().filter(|one| !peers(one, false).is_empty());
    let Some(common) = disputed.max_by_key(|one| peers(one, true).len()) else {
        return of_stale_alarm(hashes, seen);
    };
    let (agreeing, mut suspects) = (peers(common, true), peers(common, false));
    if agreeing.len() <= suspects.len() {
        suspects.clear();
    }
    let all: Vec<_> =
        hashes.iter().map(|one| format!("{} {:08x}", label_of(one.member, seen), one.hash)).collect();
    let what = format!("members hold different data at revision {revision}: {}", all.join(", "));
    Some(finding(what, &suspects, |id| agreeing.contains(&id), seen))
}
