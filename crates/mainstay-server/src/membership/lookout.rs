//! Notices when another cluster answers at the addresses of this member's peers, and decides whether this
//! member must stop in favor of that cluster.
//!
//! The mere presence of another cluster is no reason to stop: a server may have been started by mistake at the address
//! of a member that is down. Only a side that cannot have a quorum stops, so that it answers no reads beside the other.

use std::{
    cell::Cell,
    time::{Duration, Instant},
};

use node::{Caller, NodeHandle};
use peer::{Questions, Stranger};
use proto::etcdserverpb as pb;
use telemetry::log;

use crate::membership::replace::Lost;

/// Interval between two warnings.
const REMINDER: Duration = Duration::from_secs(30);

/// A member that has had no leader for this long is not merely in an election.
const LEADERLESS_AFTER: Duration = Duration::from_secs(10);

/// How far the member's startup has progressed.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Phase {
    Starting,
    Serving,
}

/// Watches the answers of the other members.
pub(crate) struct Lookout {
    handle: NodeHandle,
    questions: Questions,
    /// The time of the last warning.
    warned: Cell<Option<Instant>>,
    /// When the member was last seen to have a leader.
    led_at: Cell<Instant>,
}

/// This member's own view of its cluster.
struct View {
    members: Vec<pb::Member>,
    /// Whether no key was ever written.
    is_empty: bool,
    is_leaderless: bool,
}

impl Lookout {
    pub(crate) fn new(handle: NodeHandle, questions: Questions) -> Lookout {
        Lookout { handle, questions, warned: Cell::default(), led_at: Cell::new(Instant::now()) }
    }

    /// Why this member must stop, if it must.
    pub(crate) fn check(&self, phase: Phase) -> Option<anyhow::Error> {
        if self.handle.summary().leader().is_some() {
            self.led_at.set(Instant::now());
        }
        // A starting member serves nothing, and its pages say why.
        let outvoted = (phase == Phase::Serving).then(|| self.outvoted()).flatten();
        outvoted.or_else(|| self.replaced(phase).map(Into::into))
    }

    /// Whether a majority holds other data. This is no [`Lost`]: this member may have the only right data, so it must
    /// not replace itself.
    fn outvoted(&self) -> Option<anyhow::Error> {
        let mut rejections = self.questions.rejections();
        rejections.retain(|(_, why)| why.is_about_data());
        let (_, why) = rejections.first()?;
        let mut voters = self.view()?.members;
        voters.retain(|member| !member.is_learner);
        let apart = voters.iter().filter(|member| rejections.iter().any(|(id, _)| id.0 == member.id)).count();
        (2 * apart > voters.len()).then(|| {
            anyhow::anyhow!(
                "{apart} of {} voters hold other data than this member ({why}). Its files are unchanged, and may have the newest data: delete nothing before you have compared the directories with `mainstay recover plan DATA-DIR`",
                voters.len()
            )
        })
    }

    fn replaced(&self, phase: Phase) -> Option<Lost> {
        let strangers = self.questions.strangers();
        let first = strangers.first()?;
        let view = self.view()?;
        let own = self.handle.summary().cluster_id;
        let lost = strangers.iter().find_map(|stranger| {
            let Stranger { url, cluster, .. } = stranger;
            Some(Lost(format!(
                "this member belongs to cluster {own}, but the member at {url} answers for cluster {cluster}, {}. Start with --replace-lost-member if that cluster lists this member; else move the data directory away, and start with --join {}. If this directory has the right data, stop the other cluster first",
                reason(stranger, &view, phase)?,
                usertext::escape::shell_word(url)
            )))
        });
        if lost.is_none() && self.warned.get().is_none_or(|at| at.elapsed() >= REMINDER) {
            self.warned.set(Some(Instant::now()));
            log!(Error, "another cluster answers at the address of a member",
                "address" => first.url.clone(), "remote-peer-cluster-id" => first.cluster.to_string(),
                "local-member-cluster-id" => own.to_string(),
                "advice" => "stop the members that have the wrong data, move their data directories away, and start them with --replace-lost-member");
        }
        lost
    }

    /// `None` if the member has stopped.
    fn view(&self) -> Option<View> {
        let port = self.handle.port();
        let list = port.member_list(Caller::internal(), pb::MemberListRequest { linearizable: false });
        let members = port.block_on(list).ok()?.members;
        let status = port.block_on(port.status(Caller::internal(), pb::StatusRequest {})).ok()?;
        let is_leaderless = self.led_at.get().elapsed() >= LEADERLESS_AFTER;
        Some(View { members, is_empty: status.header?.revision <= 1, is_leaderless })
    }
}

/// Why this member must stop in favor of the cluster of `stranger`.
fn reason(stranger: &Stranger, view: &View, phase: Phase) -> Option<&'static str> {
    // Only the initial members have a name before they have started.
    let is_absent = |member: &pb::Member| {
        member.id == stranger.expected.0 && !member.name.is_empty() && member.client_ur_ls.is_empty()
    };
    let founded_without_it = view.members.iter().any(is_absent);
    // A cluster with a quorum keeps serving, unless it was created without the member that held the data.
    if stranger.is_successor && (phase == Phase::Starting || view.is_leaderless || founded_without_it) {
        Some("which was restored or recovered from this member's cluster and has replaced it")
    } else if founded_without_it && view.is_empty {
        Some("while this cluster is empty and was created without that member")
    } else {
        None
    }
}

#[cfg(test)]
mod tests {
    use types::{ClusterId, MemberId};

    use super::*;

    #[test]
    fn only_a_replaced_or_empty_cluster_gives_way() {
        use Phase::{Serving, Starting};
        // Whether the other cluster is a successor, the expected member has run, and this cluster is empty.
        for (is_successor, has_run, is_empty, phase, stops) in [
            (true, true, false, Starting, true),
            (true, true, false, Serving, false),
            (true, false, false, Serving, true),
            (false, false, true, Serving, true),
            (false, false, false, Starting, false),
            (false, true, true, Starting, false),
        ] {
            let client_ur_ls = if has_run { vec!["http://a:2379".to_owned()] } else { Vec::new() };
            let member = pb::Member { id: 7, name: "a".into(), client_ur_ls, ..pb::Member::default() };
            let stranger =
                Stranger { expected: MemberId(7), url: String::new(), cluster: ClusterId(1), is_successor };
            let mut view = View { members: vec![member], is_empty, is_leaderless: false };
            let found = reason(&stranger, &view, phase);
            assert_eq!(found.is_some(), stops, "{is_successor} {has_run} {is_empty} {phase:?}");
            view.is_leaderless = true;
            assert_eq!(reason(&stranger, &view, phase).is_some(), stops || is_successor);
        }
    }
}
