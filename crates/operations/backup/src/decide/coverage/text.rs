//! The answer to "can I restore?" as text, as shown by every command and the web page. Times are in UTC.

use serde::{Deserialize, Serialize};

use super::{Coverage, Gap, Range, Verdict, users};
use crate::decide::{
    catalogue::Drill,
    fork::Fork,
    names::{Lineage, Name},
    obstacle::Obstacle,
    time::{SECOND, Time},
};

/// Maximum number of gaps that a summary lists, applied separately to each kind of gap.
const GAPS_MAX: usize = 5;

/// The kinds of gaps. A period that is not covered had no writer, or its loss was accepted.
const LOST: &str = "lost";
const NOT_COVERED: &str = "not covered";
const NOT_KEPT: &str = "not kept";

/// The answer without the backup's location or the full texts of errors, because only administrators may see those.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Summary {
    /// The answer in one word.
    pub verdict: Verdict,
    /// The answer in one sentence.
    pub headline: String,
    /// The restorable ranges, the gaps, and the last drill.
    pub details: Vec<String>,
    /// The recommended action; empty if all is well.
    pub next: String,
    /// The oldest time that can be restored.
    pub from: Option<Time>,
    /// The time until which every write can be restored.
    pub until: Option<Time>,
    /// The newest revision that can be restored.
    pub revision: Option<i64>,
    /// The lineage of that revision. Earlier releases send none.
    #[serde(default)]
    pub lineage: Option<Lineage>,
    /// For a cluster: the members that have found the backup. The first is the writer, if there is one.
    #[serde(default)]
    pub checked_by: Vec<String>,
    /// The error of the location behind the verdict. `details` has its text too. Earlier releases send none.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub obstacle: Option<Obstacle>,
    /// When the target was listed.
    pub checked: Time,
}

impl Summary {
    /// The answer without details, from the figures in a member's metrics.
    #[must_use]
    pub fn brief(verdict: Verdict, until: Option<Time>, revision: Option<i64>, now: Time) -> Summary {
        let headline = headline(verdict, until, revision, None, now);
        let next = verdict.next(None).to_owned();
        Summary {
            verdict,
            headline,
            details: Vec::new(),
            next,
            from: None,
            until,
            revision,
            lineage: None,
            checked_by: Vec::new(),
            obstacle: None,
            checked: now,
        }
    }

    /// [`Summary::checked_by`] in words; `None` if the answer is not that of a cluster whose members agree.
    #[must_use]
    pub fn witnesses(&self) -> Option<String> {
        Some(match self.checked_by.split_first()? {
            (only, []) => format!("only one member has checked it: {only}"),
            (first, others) => format!("checked by {first}, and confirmed by {}", others.join(", ")),
        })
    }

    /// Replaces the verdict and its words.
    pub(super) fn set_verdict(&mut self, verdict: Verdict) {
        self.verdict = verdict;
        self.headline = headline(verdict, self.until, self.revision, None, self.checked);
        verdict.next(self.obstacle.as_ref()).clone_into(&mut self.next);
    }

    /// Lets an error of the location choose the advice.
    pub(super) fn set_obstacle(&mut self, obstacle: Obstacle) {
        self.verdict.next(Some(&obstacle)).clone_into(&mut self.next);
        self.obstacle = Some(obstacle);
    }
}

impl Verdict {
    /// All verdicts.
    pub const ALL: [Verdict; 13] = [
        Verdict::Current,
        Verdict::DrillFailed,
        Verdict::Unreadable,
        Verdict::Damaged,
        Verdict::Contested,
        Verdict::Late,
        Verdict::Misplaced,
        Verdict::Unconfirmed,
        Verdict::Forked,
        Verdict::Incomplete,
        Verdict::Empty,
        Verdict::Foreign,
        Verdict::Unknown,
    ];

    /// The name in JSON and in metrics.
    #[must_use]
    pub fn name(self) -> &'static str {
        match self {
            Verdict::Current => "current",
            Verdict::DrillFailed => "drill-failed",
            Verdict::Damaged => "damaged",
            Verdict::Unreadable => "unreadable",
            Verdict::Contested => "contested",
            Verdict::Late => "late",
            Verdict::Misplaced => "misplaced",
            Verdict::Unconfirmed => "unconfirmed",
            Verdict::Forked => "forked",
            Verdict::Incomplete => "incomplete",
            Verdict::Empty => "empty",
            Verdict::Foreign => "foreign",
            Verdict::Unknown => "unknown",
        }
    }

    /// Whether writes would be lost if the cluster were lost now, as far as is known.
    #[must_use]
    pub fn loses_writes(self) -> bool {
        self >= Verdict::Late
    }

    /// The recommended action.
    pub(super) fn next(self, obstacle: Option<&Obstacle>) -> &'static str {
        // These have another cause than an error of the location.
        let has_own_cause = matches!(
            self,
            Verdict::DrillFailed
                | Verdict::Damaged
                | Verdict::Contested
                | Verdict::Misplaced
                | Verdict::Forked
                | Verdict::Foreign
        );
        if let Some(advice) = obstacle.filter(|_| !has_own_cause).and_then(|obstacle| obstacle.cause.advice())
        {
            return advice;
        }
        match self {
            Verdict::Current => "",
            Verdict::DrillFailed => {
                "repeat the drill; if it fails again, take a full backup and repeat it once more"
            }
            Verdict::Damaged => {
                "verify the backup to see what is missing or damaged; put those files back, or prune with --accept-loss"
            }
            Verdict::Unreadable => {
                "verify the backup to see which objects cannot be read, and why; the member's log names them too"
            }
            Verdict::Contested => {
                "stop this cluster, or give it a location of its own; if it is the one in use, take a full backup of it with --take-over"
            }
            Verdict::Misplaced => "correct --backup-to; the member's log has the likely spelling",
            Verdict::Unconfirmed => {
                "check that --backup-to leads to the same storage on these members: a mount may be missing, or the endpoint of a bucket may differ"
            }
            Verdict::Forked => {
                "restore with --side, or keep one history by a prune with --accept-loss and --side; a running writer begins a new lineage by itself"
            }
            Verdict::Late => "start the backup writer, or check its log to see why it stores nothing",
            Verdict::Incomplete | Verdict::Empty => {
                "a running writer takes a new full backup by itself; if this persists, read its log, or start a writer"
            }
            Verdict::Foreign => {
                "give each cluster, and each copy of a cluster, a location of its own; if the location should be this cluster's, stop any other cluster that writes there, and rename owner/cluster.json there to owner/free"
            }
            Verdict::Unknown => {
                "check that the location is mounted or reachable; the writer's log has the error"
            }
        }
    }
}

impl Coverage {
    /// The answer in words.
    #[must_use]
    pub fn summary(&self) -> Summary {
        self.summary_of(GAPS_MAX)
    }

    /// Like `summary`, with at most `gaps_max` gaps of each kind.
    #[must_use]
    pub fn summary_of(&self, gaps_max: usize) -> Summary {
        let revision = self.ranges.last().map(|range| range.last);
        Summary {
            verdict: self.verdict,
            headline: headline(self.verdict, self.until(), revision, self.users_until, self.checked),
            details: self.details(gaps_max),
            next: self.verdict.next(self.obstacle.as_ref()).to_owned(),
            from: self.ranges.first().and_then(|range| range.from),
            until: self.until(),
            revision,
            lineage: self.ranges.last().map(|range| range.lineage),
            checked_by: Vec::new(),
            obstacle: self.obstacle.clone(),
            checked: self.checked,
        }
    }

    /// The newest change of users that is gone, in words.
    #[must_use]
    pub fn lost_users(&self) -> Option<String> {
        if self.has_lost_users {
            return Some(format!("{LOST}: {}", users::LOST));
        }
        let next = Name::Delta(*self.after_lost_users.last()?);
        Some(format!("{LOST}: a change of users, roles or permissions before {next}"))
    }

    fn details(&self, gaps_max: usize) -> Vec<String> {
        let mut lines = Vec::from_iter(self.obstacle.as_ref().map(ToString::to_string));
        if let Some((newest, earlier)) = self.ranges.split_last() {
            lines.push(format!("restorable{}", newest.text()));
            match earlier {
                [] => {}
                [only] => lines.push(format!("also restorable{}", only.text())),
                [oldest, ..] => lines.push(format!(
                    "also restorable: {} earlier periods, the oldest{}",
                    earlier.len(),
                    oldest.text()
                )),
            }
        }
        if !self.candidates.is_empty() {
            let lineages = Vec::from_iter(self.candidates.iter().map(ToString::to_string)).join(" or ");
            lines.push(format!(
                "no successor is confirmed, so a restore must choose {lineages}: take a full backup of the cluster in use with --take-over"
            ));
        }
        lines.extend(self.lost_users());
        for word in [LOST, NOT_COVERED, NOT_KEPT] {
            let gaps: Vec<&Gap> = self.gaps.iter().filter(|gap| gap.word() == word).collect();
            let (older, named) = gaps.split_at(gaps.len().saturating_sub(gaps_max));
            lines.extend(named.iter().rev().map(|gap| gap.text()));
            if !older.is_empty() {
                lines.push(format!("{word}: {} older gaps", older.len()));
            }
        }
        if !self.damaged.is_empty() {
            lines.push(format!("damaged objects: {}", self.damaged.len()));
        }
        lines.extend(self.forks.iter().map(Fork::text));
        if !self.unreadable.is_empty() {
            lines.push(format!("objects that cannot be read: {}", self.unreadable.len()));
        }
        if self.uncompared > 0 {
            lines.push(format!(
                "overlapping changes that only the private key can compare: {}",
                self.uncompared
            ));
        }
        if self.unread > 0 {
            lines.push(format!("objects that were listed, but not read: {}", self.unread));
        }
        if !self.ranges.is_empty() {
            lines.push(self.drill.as_ref().map_or("no drill yet".to_owned(), Drill::text));
        }
        lines
    }
}

fn headline(
    verdict: Verdict,
    until: Option<Time>,
    revision: Option<i64>,
    users: Option<Time>,
    now: Time,
) -> String {
    let parts =
        [until.map(|until| until.to_string()), revision.map(|revision| format!("revision {revision}"))];
    let end = parts.into_iter().flatten().collect::<Vec<_>>().join(", ");
    match verdict {
        Verdict::Current => "the backup can be restored up to now".to_owned(),
        Verdict::DrillFailed => "the backup seems complete, but its last drill failed".to_owned(),
        Verdict::Damaged => {
            "the newest state can be restored, but part of the backup is lost or damaged".to_owned()
        }
        Verdict::Unreadable => {
            "the newest state can be restored, but part of the backup cannot be read".to_owned()
        }
        Verdict::Misplaced => {
            "the backup is on the member's own disk: its location is a mistyped URL, or in the data directory"
                .to_owned()
        }
        Verdict::Contested => {
            "another cluster was confirmed for this location, so a restore does not give this one's data"
                .to_owned()
        }
        Verdict::Unconfirmed => "the members do not see the same backup".to_owned(),
        Verdict::Forked => "the backup holds two different histories".to_owned(),
        Verdict::Late => match users {
            _ if until > Some(now) => format!("the backup ends in the future, at {end}: a clock is wrong"),
            Some(users) if Some(users) < until => {
                format!("the backup lacks changes to user accounts since {users}")
            }
            _ => format!("the backup is not up to date: it ends at {end}"),
        },
        Verdict::Incomplete => {
            format!("the newest changes in the backup cannot be restored: it ends at {end}")
        }
        Verdict::Empty => "nothing can be restored: there is no usable full backup".to_owned(),
        Verdict::Foreign => {
            "this cluster has no backup: its location holds another cluster's backup".to_owned()
        }
        Verdict::Unknown => "the backup cannot be read".to_owned(),
    }
}

impl Time {
    /// The next whole second. Texts show whole seconds, and the beginning of a range must be a time that can be restored.
    #[must_use]
    pub fn rounded_up(self) -> Time {
        Time(self.0.checked_next_multiple_of(SECOND).unwrap_or(self.0))
    }
}

fn period(from: Option<Time>, until: Option<Time>) -> String {
    let part =
        |word: &str, time: Option<Time>| time.map(|time| format!(" {word} {time}")).unwrap_or_default();
    part("from", from) + &part("until", until)
}

impl Range {
    /// Its times and revisions, as the end of a sentence.
    fn text(&self) -> String {
        let from = self.from.map(Time::rounded_up);
        let period = period(from, self.until.map(|until| from.map_or(until, |from| from.max(until))));
        format!("{period}: revisions {} to {}", self.first, self.last)
    }
}

impl Gap {
    fn word(&self) -> &'static str {
        match (self.is_lost, self.is_expired) {
            (true, _) => LOST,
            (false, true) => NOT_KEPT,
            (false, false) => NOT_COVERED,
        }
    }

    /// The gap in words.
    #[must_use]
    pub fn text(&self) -> String {
        let what = match self.revisions {
            Some((first, last)) if first == last => format!("revision {first}"),
            Some((first, last)) => format!("revisions {first} to {last}"),
            None if self.is_lost => "changes without an earlier full backup".to_owned(),
            None => "the time between two lineages".to_owned(),
        };
        format!("{}{}: {what}", self.word(), period(self.from, self.until.map(Time::rounded_up)))
    }
}

impl Drill {
    /// The result in words, without the text of an error.
    fn text(&self) -> String {
        let Drill { time, revision, .. } = self;
        if self.failed.is_some() {
            return format!("the drill at {time} failed");
        }
        let compared = match (self.compared, self.equal) {
            (Some(compared), _) => {
                format!("its keys up to revision {compared} were compared with the cluster's hash")
            }
            (None, Some(_)) => "an earlier revision was compared with the cluster's hash".to_owned(),
            (None, None) => "there was no hash of the cluster to compare with".to_owned(),
        };
        format!("the drill at {time} restored revision {revision}; {compared}")
    }
}
