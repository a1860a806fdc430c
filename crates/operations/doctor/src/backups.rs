//! Findings about the backup of a cluster.

use advice::{advice, mainstay};
use backup::{MemberAnswer, Summary, Verdict, Writers};
use cmdline::text::shown;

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
        verdict if verdict.loses_writes() => (Weight::Fail, WRITES_LOST),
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

const WRITES_LOST: &str = "if the cluster were lost now, writes would be lost with it";

/// The finding if a continuous backup has lost its writer. Everybody may read it, so it names no location. A backup that has
/// moved leaves its old location behind, so that is no finding while another one is written.
pub fn of_writers(writers: Writers, seen: &[Seen]) -> Option<Finding> {
    // A member with `--backup-to` is about to write, or reports why it cannot.
    (writers == Writers::Stopped && backup_of(seen).is_none()).then(|| Finding {
        kind: Kind::BackupStopped,
        weight: Weight::Fail,
        what: "the cluster had a continuous backup, and nothing writes it any more".into(),
        at: Vec::new(),
        why: WRITES_LOST.into(),
        next: advice!(
            "give the members their `--backup-to` again, or start the separate writer. If the backup has ended on purpose, run `{}`",
            mainstay!("del --prefix {}", Writers::MARKS)
        ),
        cure: Vec::new(),
    })
}
