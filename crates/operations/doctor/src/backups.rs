//! Findings about the backup of a cluster.

use advice::{advice, mainstay};
use backup::{MemberAnswer, Summary, Verdict, Writers};
use cmdline::text::shown;
use usertext::escape::shell_word;

use crate::{Action, Finding, Kind, Seen, Step, Weight, states};

/// Whether the backup of the cluster can be restored. A member without a leader cannot know what it lacks, and counts only
/// if no other one keeps a backup.
pub fn backup_of(seen: &[Seen]) -> Option<Summary> {
    let by = |has_leader: bool| {
        let members = states(seen).filter(|(_, report)| report.has_leader() == has_leader);
        MemberAnswer::of_cluster(members.filter_map(|(_, report)| report.backup.clone()))
    };
    by(true).or_else(|| by(false))
}

/// The finding for a backup that is not current.
pub fn of_backup(backup: &Summary) -> Option<Finding> {
    let (weight, why) = match backup.verdict {
        Verdict::Current => return None,
        verdict if verdict.loses_writes() => {
            (Weight::Fail, "if the cluster were lost now, writes would be lost with it")
        }
        _ => (Weight::Warn, "a restore may fail when it is needed"),
    };
    let what = [&backup.headline].into_iter().chain(&backup.details).map(|text| shown(text.as_bytes()));
    Some(Finding {
        kind: Kind::Backup,
        weight,
        what: what.collect::<Vec<_>>().join("; "),
        at: Vec::new(),
        why: why.into(),
        next: shown(backup.next.as_bytes()).into(),
        cure: vec![Step::of(Action::FixBackup)],
    })
}

/// A finding for each continuous backup that has lost its writer. Everybody may read it, so it names no location.
pub fn of_writers(writers: &Writers, seen: &[Seen]) -> Vec<Finding> {
    // A member with `--backup-to` is about to write there, or reports why it cannot.
    let is_kept = |id: &String| {
        let mut answers = states(seen).filter_map(|(_, report)| report.backup.as_ref());
        answers.any(|answer| answer.location_id.as_ref().is_none_or(|kept| kept == id))
    };
    let finding = |id: &String| {
        let mark = format!("{}{id}", Writers::MARKS);
        let mark = shell_word(&mark);
        Finding {
            kind: Kind::BackupStopped,
            weight: Weight::Fail,
            what: "the cluster had a continuous backup, and nothing writes it any more".into(),
            at: Vec::new(),
            why: "its location lacks the writes since then".into(),
            next: advice!(
                "give the members their `--backup-to` again, or start the separate writer; `{}` has the location. If that backup has moved or ended on purpose, run `{}`",
                mainstay!("get {mark}"),
                mainstay!("del {mark}")
            ),
            cure: Vec::new(),
        }
    };
    writers.stopped.iter().filter(|id| !is_kept(id)).map(finding).collect()
}
