//! Asks the members that write backups whether the backup can be restored.

use backup::{Summary, Verdict};
use client::Settings;
use doctor::{Depth, Seen};

use crate::report::{Gap, Source, complete_all};

/// What the members say about their backup.
#[derive(Debug)]
pub enum Answer {
    /// They keep one.
    Kept(Box<Summary>),
    /// No member that has answered keeps one. These are down, and could not say.
    NotKept {
        /// Their labels.
        absent: Vec<String>,
    },
    /// No member that has answered keeps one, but the report of one that runs could not be read.
    Unknown,
}

/// Asks the members that run.
pub async fn ask(settings: &Settings, seen: &[Seen]) -> Answer {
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

#[cfg(test)]
mod tests {
    use std::{net::TcpListener, time::Duration};

    use backup::{MemberAnswer, Time};
    use doctor::samples::members;

    use super::*;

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
            location_id: None,
            summary: summary(Verdict::Current, 9),
        });
        assert_eq!(with_progress(summary(Verdict::Current, 5), &seen).until, Some(Time(9)));
        assert_eq!(with_progress(summary(Verdict::Unconfirmed, 5), &seen).until, Some(Time(5)));
    }
}
