//! Findings about the space in the members' databases.

use advice::{Advice, advice, mainstay};
use cmdline::text::size;

use crate::{
    Action, AlarmKind, Finding, Kind, Report, Seen, Step, Weight, alarms, label_of, settings::ELSEWHERE,
    states,
};

/// Whether the database has reached 80 % of its quota.
fn is_nearly_full(report: &Report) -> bool {
    report.quota_bytes > 0 && report.db_bytes > report.quota_bytes / 10 * 8
}

/// Whether a database is so full that it matters what holds its space.
pub fn is_filling(seen: &[Seen]) -> bool {
    states(seen).any(|(_, report)| is_nearly_full(report) || report.has_alarm(AlarmKind::NoSpace))
}

/// Whether a database of `bytes` leaves a tenth of its quota, and room for the largest request. With less, the alarm
/// NOSPACE would be raised again immediately.
pub fn has_room(bytes: u64, quota: u64, request_bytes_max: u64) -> bool {
    quota.saturating_sub(bytes) > (quota / 10).max(request_bytes_max.min(quota / 2))
}

/// Whether a compaction is known to leave a database nearly full, or nearly as it is.
fn is_mostly_live(seen: &[Seen]) -> bool {
    let Some(history) = states(seen).find_map(|(_, report)| report.history_bytes) else { return false };
    states(seen).any(|(_, report)| {
        let live = report.db_bytes_in_use.saturating_sub_unsigned(history);
        let quota = report.quota_bytes;
        quota > 0 && (live > quota / 10 * 8 || (history < live.unsigned_abs() / 10 && live > quota / 2))
    })
}

/// The advice and the cure if a compaction would only cost the history.
fn without_compaction(seen: &[Seen], has_alarm: bool) -> (Advice, Vec<Step>) {
    let largest = states(seen).map(|(_, report)| report.quota_bytes.max(report.db_bytes)).max().unwrap_or(0);
    let flag = format!("--quota-backend-bytes={}", largest.saturating_mul(2));
    let mut next = advice!(
        "the keys themselves fill it, not their history: delete keys, then run `{}`. Or restart one member after the other with `{flag}`{ELSEWHERE}",
        mainstay!("compact")
    );
    let mut cure: Vec<Step> =
        seen.iter().map(|one| Step::at(Action::Restart, one.label()).with(&flag)).collect();
    if has_alarm {
        next.push(advice!(", then run `{}`", mainstay!("etcdctl alarm disarm")));
        cure.push(Step::run(["etcdctl", "alarm", "disarm"]));
    }
    (next, cure)
}

pub(crate) fn of_space(seen: &[Seen]) -> Vec<Finding> {
    let full: Vec<_> = alarms(seen).into_iter().filter(|alarm| alarm.kind == AlarmKind::NoSpace).collect();
    let compact = || vec![Step::run(["compact", "--yes"])];
    let (next, cure) = if is_mostly_live(seen) {
        without_compaction(seen, !full.is_empty())
    } else if full.is_empty() {
        (advice!("run `{}`, or raise `--quota-backend-bytes`", mainstay!("compact")), compact())
    } else {
        (
            advice!(
                "run `{}`; it removes old revisions, frees their space and clears the alarm. Without a backup, \
    no earlier mistake can be undone then. If the keys \
    themselves fill the database, delete some first, or raise `--quota-backend-bytes`",
                mainstay!("compact")
            ),
            compact(),
        )
    };
    let mut found = Vec::new();
    found.extend(full.iter().map(|alarm| Finding {
        kind: Kind::DatabaseFull,
        weight: Weight::Fail,
        what: "the database is full: alarm NOSPACE".into(),
        at: vec![label_of(alarm.member.0, seen)],
        why: "the database has reached its quota; writes are refused while the alarm lasts".into(),
        next: next.clone(),
        cure: cure.clone(),
    }));
    for (one, report) in states(seen) {
        if is_nearly_full(report) {
            found.push(Finding {
                kind: Kind::DatabaseFilling,
                weight: Weight::Warn,
                what: format!(
                    "the database uses {} of its quota of {}",
                    size(report.db_bytes),
                    size(report.quota_bytes)
                ),
                at: vec![one.label()],
                why: "when it reaches its quota, writes are refused".into(),
                next: next.clone(),
                cure: cure.clone(),
            });
        }
        let unused = report.db_bytes.saturating_sub(report.db_bytes_in_use);
        if unused > report.db_bytes / 2 && unused > 256 << 20 {
            found.push(Finding {
                kind: Kind::FreeSpace,
                weight: Weight::Note,
                what: format!("the database has {} of free space", size(unused)),
                at: vec![one.label()],
                why: "new keys use this space; only defragmentation returns it to the disk".into(),
                next: advice!("run `{}` if the disk needs the space", mainstay!("compact")),
                cure: compact(),
            });
        }
    }
    found
}
