//! Combines the answers of the members. The writer is not its own witness: each member inspects the location as its
//! machine sees it, and a backup that only the writer can see is lost with the writer's machine.

use serde::{Deserialize, Serialize};

use super::{Summary, Verdict};

/// The answer of a member that keeps a backup.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct MemberAnswer {
    /// Whether it is the writer.
    pub writes: bool,
    /// The member's name.
    pub member: String,
    /// The id of its location, as in [`Writers`](crate::Writers); `None` if it does not tell.
    #[serde(default)]
    pub location_id: Option<String>,
    /// The member's findings about the target.
    #[serde(flatten)]
    pub summary: Summary,
}

impl MemberAnswer {
    /// The path at which a member serves this answer as JSON, or `null` if the member keeps no backup.
    pub const PATH: &str = "/mainstay/backup";

    /// The answer for a cluster: the writer's answer, as far as the other members confirm it. Without a writer, the
    /// worst answer.
    pub fn of_cluster(answers: impl IntoIterator<Item = MemberAnswer>) -> Option<Summary> {
        let mut readers: Vec<MemberAnswer> = answers.into_iter().collect();
        readers.sort_by(|one, other| one.member.cmp(&other.member));
        let (index, _) =
            readers.iter().enumerate().max_by_key(|(_, one)| (one.writes, one.summary.verdict))?;
        let lead = readers.remove(index);
        let (agreeing, differing): (Vec<_>, Vec<_>) =
            readers.iter().partition(|reader| reader.agrees_with(&lead));
        let mut summary = lead.summary.clone();
        // The error is listed below, with the name of its member.
        let own_error = summary.obstacle.as_ref().map(ToString::to_string);
        summary.details.retain(|line| Some(line) != own_error.as_ref());
        if let Some(verdict) = differing.iter().map(|reader| reader.doubt(&lead)).max() {
            if verdict > summary.verdict && !summary.verdict.loses_writes() {
                summary.obstacle = None;
                summary.set_verdict(verdict);
                // Without its error, it is only known that the member cannot read the location.
                if differing.iter().all(|reader| reader.summary.verdict == Verdict::Unknown) {
                    Verdict::Unknown.next(None).clone_into(&mut summary.next);
                }
            }
            summary.adopt_obstacle(&differing);
            let lines = [&lead].into_iter().chain(differing).map(MemberAnswer::text);
            summary.details.splice(..0, lines);
            return Some(summary);
        }
        if !summary.verdict.loses_writes() {
            summary.confirm(&lead, &agreeing);
        }
        // Without a writer, the error of a member that has tried to become one is the reason.
        let hindered = if summary.verdict == Verdict::Current { &[][..] } else { &agreeing[..] };
        summary.adopt_obstacle(hindered);
        let lines = [&lead]
            .into_iter()
            .chain(hindered.iter().copied())
            .filter_map(|one| Some(format!("member {}: {}", one.member, one.summary.obstacle.as_ref()?)));
        summary.details.splice(..0, lines);
        Some(summary)
    }

    fn has_other_lineage(&self, lead: &MemberAnswer) -> bool {
        self.summary.lineage.zip(lead.summary.lineage).is_some_and(|(own, other)| own != other)
    }

    /// The writer reads more objects, so it may know of damage that a reader has yet to learn of.
    fn agrees_with(&self, lead: &MemberAnswer) -> bool {
        let own = self.summary.verdict;
        let other = lead.summary.verdict;
        let is_worse = own > other.max(Verdict::DrillFailed);
        !self.has_other_lineage(lead) && !is_worse && own.loses_writes() == other.loses_writes()
    }

    /// The verdict for a cluster in which this member differs from `lead`.
    fn doubt(&self, lead: &MemberAnswer) -> Verdict {
        match self.summary.verdict {
            Verdict::Misplaced => Verdict::Misplaced,
            verdict if verdict.loses_writes() || self.has_other_lineage(lead) => Verdict::Unconfirmed,
            verdict => verdict,
        }
    }

    fn text(&self) -> String {
        let role = if self.writes { ", the writer," } else { "" };
        let lineage = self.summary.lineage.map(|lineage| format!(" (lineage {lineage})")).unwrap_or_default();
        let error = self.summary.obstacle.as_ref().map(|error| format!("; {error}")).unwrap_or_default();
        format!("member {}{role} finds: {}{lineage}{error}", self.member, self.summary.headline)
    }
}

impl Summary {
    /// Lets the error of the member with the worst verdict choose the advice, unless there is an error already.
    fn adopt_obstacle(&mut self, members: &[&MemberAnswer]) {
        let hindered = members.iter().filter(|one| one.summary.obstacle.is_some());
        let worst =
            hindered.max_by_key(|one| one.summary.verdict).and_then(|one| one.summary.obstacle.clone());
        if let Some(obstacle) = worst.filter(|_| self.obstacle.is_none()) {
            self.set_obstacle(obstacle);
        }
    }

    /// Limits the answer to what a second member has found, and says who has checked it.
    fn confirm(&mut self, lead: &MemberAnswer, readers: &[&MemberAnswer]) {
        let confirmed = readers.iter().filter_map(|reader| reader.summary.until).max();
        if let Some((until, confirmed)) = self.until.zip(confirmed) {
            self.until = Some(until.min(confirmed));
        }
        self.checked_by = [&lead].into_iter().chain(readers).map(|one| one.member.clone()).collect();
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{
        Cause, Obstacle, Time,
        decide::{catalogue::tests::lineage, obstacle::Operation},
    };

    fn answer(member: &str, verdict: Verdict, number: u32) -> MemberAnswer {
        let until = Some(Time(if member == "w" { 9000 } else { 5000 }));
        let summary =
            Summary { lineage: Some(lineage(number)), ..Summary::brief(verdict, until, Some(7), Time(9000)) };
        MemberAnswer { writes: member == "w", member: member.to_owned(), location_id: None, summary }
    }

    fn beside_writer(readers: &[MemberAnswer]) -> Summary {
        MemberAnswer::of_cluster(readers.iter().cloned().chain([answer("w", Verdict::Current, 1)])).unwrap()
    }

    #[test]
    fn the_answer_reaches_as_far_as_a_second_member_has_read() {
        let alone = beside_writer(&[]);
        assert_eq!(
            (alone.verdict, &*alone.witnesses().unwrap()),
            (Verdict::Current, "only one member has checked it: w")
        );
        let confirmed = beside_writer(&[answer("r", Verdict::Current, 1)]);
        assert_eq!((confirmed.verdict, confirmed.until), (Verdict::Current, Some(Time(5000))));
        assert_eq!(confirmed.witnesses().unwrap(), "checked by w, and confirmed by r");
    }

    #[test]
    fn members_that_disagree_are_named() {
        for (verdict, number, combined) in [
            (Verdict::Empty, 1, Verdict::Unconfirmed),
            (Verdict::Late, 1, Verdict::Unconfirmed),
            (Verdict::Unknown, 1, Verdict::Unconfirmed),
            (Verdict::Current, 2, Verdict::Unconfirmed),
            (Verdict::Unreadable, 1, Verdict::Unreadable),
        ] {
            let summary =
                beside_writer(&[answer("good", Verdict::Current, 1), answer("odd", verdict, number)]);
            assert_eq!(summary.verdict, combined, "{verdict:?}");
            assert!(summary.details[1].starts_with("member odd finds: "), "{summary:?}");
        }
    }

    fn hindered(member: &str, verdict: Verdict, cause: Cause) -> MemberAnswer {
        let mut answer = answer(member, verdict, 1);
        answer.summary.set_obstacle(Obstacle::new(Operation::List, cause, "Code"));
        serde_json::from_value(serde_json::json!(answer)).unwrap()
    }

    #[test]
    fn the_error_of_a_member_is_shown_and_chooses_the_advice() {
        for cause in [Cause::CredentialsRefused, Cause::PermissionDenied, Cause::Timeout] {
            let summary = beside_writer(&[hindered("odd", Verdict::Unknown, cause)]);
            assert_eq!((summary.verdict, Some(&*summary.next)), (Verdict::Unconfirmed, cause.advice()));
            assert!(summary.details[1].starts_with("member odd") && summary.details[1].contains("Code"));
        }
        let silent = beside_writer(&[answer("old", Verdict::Unknown, 1)]);
        assert!(!silent.next.contains("may be missing") && silent.obstacle.is_none(), "{silent:?}");

        let refused = hindered("a", Verdict::Late, Cause::ReadOnly);
        let late = MemberAnswer::of_cluster([refused, answer("b", Verdict::Late, 1)]).unwrap();
        assert_eq!(Some(&*late.next), Cause::ReadOnly.advice());
        assert_eq!(late.details, ["member a: the location cannot be listed: Code"]);

        let fine = beside_writer(&[hindered("a", Verdict::Current, Cause::ReadOnly)]);
        assert!(fine.next.is_empty() && fine.details.is_empty(), "{fine:?}");
    }

    #[test]
    fn a_cause_of_a_later_release_keeps_its_text_and_gets_the_general_advice() {
        let mut sent = serde_json::json!(answer("new", Verdict::Empty, 1));
        sent["obstacle"] = serde_json::json!({ "cause": "moon", "text": "it is full", "more": 1 });
        let summary = beside_writer(&[serde_json::from_value(sent).unwrap()]);
        assert_eq!(summary.next, Verdict::Unconfirmed.next(None));
        assert!(summary.details[1].ends_with("; it is full"), "{summary:?}");
    }
}
