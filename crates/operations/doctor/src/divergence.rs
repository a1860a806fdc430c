//! Findings about members that hold different data. A member is replaced only if a majority has all that it has.

use crate::{Action, AlarmKind, Finding, Kind, Quorum, Seen, Step, Weight, alarms, label_of, states};

const REPLACE: &str = "stop it, move its data directory away, and start it with `--replace-lost-member`";
const KEEP: &str = "replace no member yet: each may have data that no other has. Copy every data directory, and compare the keys \
    with your backup; then `mainstay recover plan DIRECTORY` continues with the right one, or `mainstay restore` with the backup";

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
fn finding(
    what: String,
    why: &str,
    suspects: &[u64],
    is_witness: impl Fn(u64) -> bool,
    seen: &[Seen],
) -> Finding {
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
    let replace = |member: &String| Step::at(Action::Replace, member.clone()).with("--replace-lost-member");
    let (next, cure) = if is_safe { (REPLACE, at.iter().map(replace).collect()) } else { (KEEP, Vec::new()) };
    Finding { kind: Kind::Corrupt, weight: Weight::Fail, what, at, why: why.into(), next: next.into(), cure }
}

pub(crate) fn of_corruption_alarms(seen: &[Seen]) -> Option<Finding> {
    let raised = alarms(seen).into_iter().filter(|alarm| alarm.kind == AlarmKind::Corrupt);
    let mut suspects: Vec<u64> = raised.map(|alarm| alarm.member.0).collect();
    // The leader names no member if no majority agrees.
    if *suspects.first()? == 0 {
        suspects.clear();
    }
    let why = "the members have different data; requests are refused while the alarm lasts";
    Some(finding("alarm CORRUPT".into(), why, &suspects, |id| !suspects.contains(&id), seen))
}

/// Compares the hashes of one revision.
pub fn of_hashes(revision: i64, hashes: &[DataHash], seen: &[Seen]) -> Option<Finding> {
    let peers = |one: &DataHash, is_equal: bool| -> Vec<u64> {
        let comparable = hashes.iter().filter(|other| other.compacted == one.compacted);
        comparable.filter(|other| (other.hash == one.hash) == is_equal).map(|other| other.member).collect()
    };
    let disputed = hashes.iter().filter(|one| !peers(one, false).is_empty());
    let common = disputed.max_by_key(|one| peers(one, true).len())?;
    let (agreeing, mut suspects) = (peers(common, true), peers(common, false));
    if agreeing.len() <= suspects.len() {
        suspects.clear();
    }
    let all: Vec<_> =
        hashes.iter().map(|one| format!("{} {:08x}", label_of(one.member, seen), one.hash)).collect();
    let what = format!("members hold different data at revision {revision}: {}", all.join(", "));
    let why = "the result of a read depends on which member answers";
    Some(finding(what, why, &suspects, |id| agreeing.contains(&id), seen))
}
