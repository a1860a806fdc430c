//! Whether a cluster has its quorum, and how many members it can lose.

use advice::{Advice, advice, mainstay};

use crate::{Cause, Depth, Seen, states};

/// The voting members, counted by their states.
#[derive(Clone, Copy, Debug)]
pub struct Quorum {
    /// All of them.
    pub voters: usize,
    /// More than half of them.
    pub needed: usize,
    /// Those that are known to run.
    pub answering: usize,
    /// Those that follow the leader, and can store its entries.
    pub serving: usize,
    /// Those that could not be asked.
    pub unknown: usize,
    /// Those that serve, but that a tool is about to stop.
    held: usize,
    /// The leader of the newest term that has one.
    pub leader: Option<u64>,
}

fn serves(one: &Seen, leader: Option<u64>) -> bool {
    one.status.as_ref().is_ok_and(|report| {
        report.depth == Depth::Presence || (Some(report.leader.0) == leader && !report.disk_stalled)
    })
}

fn is_held(one: &Seen) -> bool {
    one.report().is_some_and(|report| report.is_held)
}

impl Quorum {
    /// Counts the voting members.
    pub fn of(seen: &[Seen]) -> Quorum {
        let led = states(seen).map(|(_, report)| report).filter(|report| report.has_leader());
        let leader = led.max_by_key(|report| report.term).map(|report| report.leader.0);
        let count = |is: &dyn Fn(&Seen) -> bool| seen.iter().filter(|one| !one.learner && is(one)).count();
        let voters = count(&|_| true);
        Quorum {
            voters,
            needed: voters / 2 + 1,
            answering: count(&|one| matches!(one.cause(), None | Some(Cause::Waiting))),
            serving: count(&|one| serves(one, leader)),
            unknown: count(&Seen::is_unknown),
            held: count(&|one| serves(one, leader) && is_held(one)),
            leader,
        }
    }

    /// Whether this member would be there if another one failed.
    pub fn counts_on(&self, one: &Seen) -> bool {
        serves(one, self.leader) && !is_held(one)
    }

    /// How many more voting members can surely fail without the quorum being lost; 0 if it is already lost.
    pub fn spare(&self) -> usize {
        (self.serving - self.held).saturating_sub(self.needed)
    }

    /// Whether too few members serve, even if all do that could not be asked.
    pub fn is_lost(&self) -> bool {
        self.serving + self.unknown < self.needed
    }

    /// Whether too few members run.
    pub fn lacks_members(&self) -> bool {
        self.answering + self.unknown < self.needed
    }

    /// The problem if the quorum is lost.
    pub fn problem(&self) -> String {
        let Quorum { answering, serving, voters, needed, .. } = self;
        if self.lacks_members() {
            format!(
                "there is no quorum: {answering} of {voters} voting members answer, but {needed} are needed"
            )
        } else if self.leader.is_some() {
            format!(
                "there is no quorum: {serving} of {voters} voting members can store writes, but {needed} are needed"
            )
        } else {
            format!("there is no leader, although {answering} of {voters} voting members answer")
        }
    }

    /// The remedy for this problem.
    pub fn remedy(&self) -> Advice {
        if self.lacks_members() {
            advice!(
                "start the members that are down. If most of them are lost for good, `{}` shows how to continue with the rest",
                mainstay!("recover plan")
            )
        } else {
            "wait for the election; if none succeeds, check the members' disks, and the connections between their peer URLs".into()
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::seen::samples::members;

    #[test]
    fn only_members_that_follow_the_leader_count() {
        for (spare, shapes) in [
            (Some(2), "uuuuu"),
            (Some(1), "uuu uee uuuD uuuuc uuuuh"),
            (Some(0), "u uU uud uuc uuo uus uuh uuw uu? u?? ??? c?? uhd"),
            (None, "s udd ccc ucc uss cdd cc? udUU www"),
        ] {
            for shape in shapes.split(' ') {
                let quorum = Quorum::of(&members(shape));
                assert_eq!((!quorum.is_lost()).then(|| quorum.spare()), spare, "{shape}");
            }
        }
    }
}
