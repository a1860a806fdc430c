//! Asks the members that write backups whether the backup can be restored.

use backup::{MemberAnswer, Summary, Time, Verdict};
use client::Settings;
use doctor::{Depth, Metrics, Seen};

use crate::commands::survey::report::{Gap, Source, complete_all};

/// Lag in milliseconds above which a backup counts as late, for members that run Mainstay's first release.
const LAG_MAX: u64 = 60_000;

/// What the members say about their backup.
#[derive(Debug)]
pub(in crate::commands) enum Answer {
    Kept(Box<Summary>),
    /// No member that has answered keeps one. These are down, and could not say.
    NotKept {
        absent: Vec<String>,
    },
    /// No member that has answered keeps one, but the report of one that runs could not be read.
    Unknown,
}

pub(in crate::commands) async fn ask(settings: &Settings, seen: &[Seen]) -> Answer {
    let (mut running, absent): (Vec<Seen>, Vec<Seen>) =
        seen.iter().cloned().partition(|one| one.status.is_ok());
    complete_all(&mut running, settings, "").await;
    let mut is_unreadable = false;
    if doctor::backup_of(&running).is_none() {
        // A member without pages would have published its answer, so only other gaps count.
        let source = Source { settings: settings.clone(), http_address: None, is_fresh: false };
        for one in
            running.iter_mut().filter(|one| one.report().is_some_and(|report| report.depth == Depth::Status))
        {
            is_unreadable |= matches!(source.complete(one).await, Err(Gap::Unreadable(_)));
        }
    }
    match doctor::backup_of(&running) {
        Some(summary) => Answer::Kept(Box::new(with_progress(summary, &running))),
        None if is_unreadable => Answer::Unknown,
        None => Answer::NotKept { absent: absent.iter().map(Seen::label).collect() },
    }
}

/// Takes the time of a sound backup from its writer. The others confirm it only once a minute if it is in a bucket.
fn with_progress(mut summary: Summary, seen: &[Seen]) -> Summary {
    let answers =
        doctor::states(seen).filter(|(_, report)| report.has_leader()).flat_map(|(_, report)| &report.backup);
    let stored = answers.filter(|answer| answer.writes).filter_map(|answer| answer.summary.until).min();
    if summary.verdict == Verdict::Current {
        summary.until = summary.until.max(stored);
    }
    summary
}

/// The answer of a member for which only the metrics can be read.
pub(in crate::commands) fn from_metrics(page: &Metrics, now: Time) -> Option<MemberAnswer> {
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
    use std::{net::TcpListener, time::Duration};

    use super::*;
    use crate::commands::survey::samples::members;

    #[tokio::test]
    async fn silence_does_not_mean_that_there_is_no_backup() {
        let silent = TcpListener::bind("127.0.0.1:0").unwrap();
        let endpoint = format!("http://{}", silent.local_addr().unwrap());
        let timeout = Duration::from_millis(50);
        let settings =
            Settings { dial_timeout: timeout, request_timeout: Some(timeout), ..Settings::default() }
                .only(&endpoint);
        let mut seen = members("ud");
        seen[0].endpoint = endpoint;
        seen[0].status.as_mut().unwrap().depth = Depth::Status;
        let answer = ask(&settings, &seen).await;
        assert!(matches!(answer, Answer::Unknown), "{answer:?}");
        let answer = ask(&settings, &seen[1..]).await;
        assert!(matches!(&answer, Answer::NotKept { absent } if absent == &["m2"]), "{answer:?}");
    }

    #[test]
    fn the_progress_of_the_writer_counts_only_while_the_others_agree() {
        let summary = |verdict, until| Summary::brief(verdict, Some(Time(until)), None, Time(9));
        let mut seen = members("u");
        seen[0].status.as_mut().unwrap().backup = Some(MemberAnswer {
            writes: true,
            member: "m1".into(),
            is_witness: true,
            summary: summary(Verdict::Current, 9),
        });
        assert_eq!(with_progress(summary(Verdict::Current, 5), &seen).until, Some(Time(9)));
        assert_eq!(with_progress(summary(Verdict::Unconfirmed, 5), &seen).until, Some(Time(5)));
    }

    fn verdict(page: &str) -> Option<Verdict> {
        from_metrics(&Metrics::read(page), Time(1_000_000)).map(|answer| answer.summary.verdict)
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
