//! Finds that a member is not in the cluster that it should be in, or that the others do not accept it.

use std::sync::{Arc, OnceLock};

use advice::{advice, mainstay};
use doctor::{Action, Finding, Kind, Step, Weight};
use node::Origin;
use peer::Rejection;
use types::MemberId;

/// The sources of these findings.
#[derive(Default)]
pub(crate) struct Belonging {
    /// Empty for a member without a peer port.
    pub(crate) questions: OnceLock<peer::Questions>,
    /// Set if `--join` names another cluster.
    pub(crate) ignored_join: Arc<OnceLock<Finding>>,
}

impl Belonging {
    /// The findings, without the affected member.
    pub(super) fn examine(&self, own: MemberId) -> Vec<Finding> {
        let rejections = self.questions.get().map(peer::Questions::rejections).unwrap_or_default();
        let found = rejections.into_iter().map(|(by, why)| of_rejection(own, by, &why));
        found.chain(self.ignored_join.get().cloned()).collect()
    }

    /// A member that the others refuse cannot tell whether they have a quorum, and must not advise a recovery from that.
    pub(super) fn drop_guesses(&self, found: &mut Vec<Finding>) {
        let rejections = self.questions.get().map(peer::Questions::rejections).unwrap_or_default();
        if rejections.is_empty() {
            return;
        }
        let is_running = |at: &String| rejections.iter().any(|(id, _)| id.to_string() == *at);
        found.retain_mut(|finding| match finding.kind {
            // By this finding, commands recognise a member that waits.
            Kind::NotServing => {
                finding.next = "follow the advice of the finding that says why the others refuse it".into();
                finding.cure.clear();
                true
            }
            Kind::NoQuorum => false,
            Kind::MemberDown => !finding.at.iter().all(is_running),
            _ => true,
        });
    }
}

fn of_rejection(own: MemberId, by: MemberId, rejection: &Rejection) -> Finding {
    let choose = || {
        advice!(
            "delete and replace nothing yet. Stop the members, and compare their directories with `{}`. To keep the data of a minority, run that with its directories alone; otherwise move its directories away, and start it with --replace-lost-member",
            mainstay!("recover plan DATA-DIR")
        )
    };
    let (kind, what, why, next, cure) = match rejection {
        Rejection::OtherFounding { own, theirs } => (
            Kind::OtherFounding,
            format!("member {by} belongs to founding {theirs} of the cluster, and this one to founding {own}"),
            "members that started with empty or restored directories have created the cluster again. The two hold different data and exchange none; the majority may be the side that has lost it",
            choose(),
            // Only a person can choose which data to give up.
            Vec::new(),
        ),
        Rejection::OtherHistory { index } => (
            Kind::OtherFounding,
            format!("member {by} and this one have committed different entries, at index {index} or before"),
            "a majority has started from old copies of its directories, and has gone on without the newer writes. The two sides hold different data and exchange none",
            choose(),
            Vec::new(),
        ),
        Rejection::OtherOrigin { own, theirs } => (
            Kind::OtherFounding,
            match (own, theirs) {
                (Origin::Empty, _) => format!("member {by} was restored from a snapshot, and this one was not"),
                (_, Origin::Empty) => format!("this member was restored from a snapshot, and member {by} was not"),
                _ => format!("this member and member {by} were restored from different snapshots"),
            },
            "restored keys are in no log entry, so the two would serve different data. They exchange none",
            "to keep the data of a snapshot, stop all members that were not restored from it, move their directories away, and restore them from it too. To keep the data of members that serve, stop the others, move their directories away, and start them with --replace-lost-member".into(),
            Vec::new(),
        ),
        Rejection::Unconfirmed(reason) => (
            Kind::MemberRefused,
            format!("member {by} sends no messages to this one: {reason}"),
            "with authentication, members only talk to a member that they reach at its peer URL, or whose certificate is a member's. The cluster itself may be well",
            advice!("make the peer URL in `{}` lead to this member (DNS, firewall), or change it at another member with `{}`; no restart is needed", mainstay!("member list"), mainstay!("member update {own} PEER_URL")),
            vec![Step::of(Action::FixNetwork)],
        ),
    };
    Finding { kind, weight: Weight::Fail, what, at: Vec::new(), why: why.into(), next, cure }
}
