//! Measures how long this member has been out of touch: with the leader, or with a quorum if it leads itself.

use std::time::Duration;

use consensus::{Message, MessageKind};
use types::Moment;

use super::{Raft, contact::Contact, local::Local, raft::leads, timers::TICKS_MADE_UP_MAX};

/// See the module.
#[derive(Debug, Default)]
pub(super) struct Silence {
    /// When it began; `None` until the first leader is known.
    since: Option<Moment>,
    /// The time of the last turn that ran the timers.
    looked_at: Moment,
    /// When each follower last answered this leader.
    answers: Vec<(u64, Moment)>,
    /// The highest term so far.
    term: u64,
}

/// What [`Silence::heard`] must know of a message, which raft has consumed by then.
#[derive(Clone, Copy, Debug)]
pub(super) struct Heard {
    kind: MessageKind,
    from: u64,
    term: u64,
}

impl Heard {
    pub(super) fn of(message: &Message) -> Heard {
        Heard { kind: message.kind, from: message.from, term: message.term }
    }
}

impl Silence {
    /// Its duration so far.
    pub(super) fn duration(&self, now: Moment) -> Duration {
        self.since.map_or(Duration::ZERO, |since| now.since(since))
    }

    /// When it will have lasted for `duration`.
    pub(super) fn reaches(&self, duration: Duration) -> Option<Moment> {
        self.since.map(|since| since + duration)
    }

    /// Raft has learned of a new leader.
    pub(super) fn leader_found(&mut self, now: Moment) {
        self.since = Some(now);
        self.answers.clear();
    }

    /// Raft has handled a message.
    pub(super) fn heard(&mut self, Heard { kind, from, term }: Heard, raft: &Raft, now: Moment) {
        use MessageKind::{Append, AppendResp, Heartbeat, HeartbeatResp, Snapshot};
        match kind {
            Append | Heartbeat | Snapshot if from == raft.leader() && term == raft.current_term() => {
                self.since = Some(now);
            }
            AppendResp | HeartbeatResp if leads(raft) && term == raft.current_term() => {
                match self.answers.iter_mut().find(|(id, _)| *id == from) {
                    Some((_, at)) => *at = now,
                    None => self.answers.push((from, now)),
                }
            }
            _ => {}
        }
    }

    /// Must be called before the silence is judged. While this core was delayed, it could hear nothing, so that
    /// time does not count.
    pub(super) fn look(&mut self, local: &Local) {
        let gap = local.now.since(std::mem::replace(&mut self.looked_at, local.now));
        let delay = gap.saturating_sub(local.config.tick * TICKS_MADE_UP_MAX);
        if !delay.is_zero() {
            self.since = self.since.map(|since| (since + delay).min(local.now));
        }
    }

    /// Must be called for each tick, before raft gets it.
    pub(super) fn tick(&mut self, raft: &Raft, contact: Contact<'_>) {
        let local = contact.local;
        let last_term = std::mem::replace(&mut self.term, raft.current_term());
        if leads(raft) {
            self.since = self.since.max(self.quorum_answered_at(contact));
        } else if raft.leader() == 0 && self.term > last_term && local.config.pre_vote {
            // A term only begins when a quorum has agreed to an election, which deserves its time.
            self.since = self.since.map(|_| local.now);
        }
    }

    fn quorum_answered_at(&mut self, contact: Contact<'_>) -> Option<Moment> {
        let local = contact.local;
        let answered_at = |id: u64| match self.answers.iter().find(|(from, _)| *from == id) {
            _ if id == local.member_id.0 => Some(local.now),
            answer => answer.map(|(_, at)| *at),
        };
        let mut times: Vec<_> = contact.cluster.voters().map(|voter| answered_at(voter.id.0)).collect();
        times.sort_unstable();
        self.answers.retain(|(_, at)| local.now.since(*at) < local.config.request_timeout());
        times.get(times.len().saturating_sub(1) / 2).copied().flatten()
    }
}
