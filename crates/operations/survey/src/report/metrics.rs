//! The state of the backup of a member that has no report.

use backup::{MemberAnswer, Summary, Time, Verdict};
use doctor::Metrics;

/// Lag in milliseconds above which a backup counts as late, for members that run Mainstay's first release.
const LAG_MAX: u64 = 60_000;

/// The answer of a member for which only the metrics can be read.
pub(super) fn backup_of(page: &Metrics, now: Time) -> Option<MemberAnswer> {
    let time =
        |name| page.value(name).filter(|seconds| *seconds > 0.0).map(|seconds| Time(seconds as u64 * 1000));
    let is_set =
        |verdict: &Verdict| page.labelled("mainstay_backup_state", "state", verdict.name()) == Some(1.0);
    let writes = page.value("mainstay_backup_writes") == Some(1.0);
    if let Some(verdict) = Verdict::ALL.into_iter().find(is_set) {
        let until = time("mainstay_backup_newest_timestamp_seconds");
        let revision = page.value("mainstay_backup_newest_revision").map(|revision| revision as i64);
        let summary = Summary::brief(verdict, until, revision, now);
        return Some(MemberAnswer { writes, member: String::new(), is_witness: false, summary });
    }
    // Mainstay's first release does not inspect the backup location, so the answers of other members take precedence.
    let safe = time("mainstay_backup_safe_timestamp_seconds");
    let has_failed = page.value("mainstay_backup_failures_total").is_some_and(|failures| failures > 0.0);
    let verdict = match safe {
        _ if !writes || page.value("mainstay_backup_newest_revision").is_some() => return None,
        None if has_failed => Verdict::Empty,
        None => return None,
        Some(safe) if now.since(safe) > LAG_MAX => Verdict::Late,
        Some(_) => Verdict::Current,
    };
    let mut summary = Summary::brief(verdict, safe, None, now);
    summary
        .details
        .push("the member runs an earlier release, which does not check what it has stored".to_owned());
    Some(MemberAnswer { writes: false, member: String::new(), is_witness: false, summary })
}

#[cfg(test)]
mod tests {
    use super::*;

    fn verdict(page: &str) -> Option<Verdict> {
        backup_of(&Metrics::read(page), Time(1_000_000)).map(|answer| answer.summary.verdict)
    }

    #[test]
    fn the_state_in_the_metrics_is_the_verdict() {
        let page = "mainstay_backup_state{state=\"current\"} 0\nmainstay_backup_state{state=\"empty\"} 1\n\
                    mainstay_backup_writes 1\nmainstay_backup_safe_timestamp_seconds 999\n";
        assert_eq!(verdict(page), Some(Verdict::Empty));
        assert_eq!(verdict("a 1\n"), None);
    }

    #[test]
    fn stopped_backups_of_the_first_release_are_reported() {
        let verdict_of = |writes, safe, failures| {
            verdict(&format!(
                "mainstay_backup_writes {writes}\nmainstay_backup_safe_timestamp_seconds {safe}\nmainstay_backup_failures_total {failures}\n"
            ))
        };
        assert_eq!(verdict_of(1, 990, 5), Some(Verdict::Current));
        assert_eq!(verdict_of(0, 0, 5), None);
        assert_eq!(verdict_of(1, 0, 0), None);
        assert_eq!(verdict_of(1, 0, 1), Some(Verdict::Empty));
        assert_eq!(verdict_of(1, 700, 0), Some(Verdict::Late));
    }
}
