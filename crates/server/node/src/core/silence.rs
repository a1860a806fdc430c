//! Measures how long this member has been out of touch with the leader, or with a quorum if it is the leader.
//!
//! If members pause and come back, as on a starved machine, a short silence timeout would cause repeated needless
//! elections. So after each such pause, this member is *patient* for a while: it uses a longer timeout.

use std::time::Duration;

use consensus::{Message, MessageKind};
use types::{MemberId, Moment};

use super::{Raft, contact::Contact, local::Local, raft::leads, timers::TICKS_MADE_UP_MAX};

/// How long this member stays patient after a pause, in election timeouts.
const PATIENT_TIMEOUTS: u32 = 600;

/// See the module.
#[derive(Debug, Default)]
pub(super) struct Silence {
    /// When the silence began; `None` until the first leader is known.
    since: Option<Moment>,
    /// The time of the last turn that ran the timers.
    looked_at: Moment,
    /// When each follower last answered this leader.
    answers: Vec<(u64, Moment)>,
    /// The highest term so far.
    term: u64,
    /// The last leader that was followed, or 0, and the time of its last message.
    leader: (u64, Moment),
    /// Like `leader`, for a leader that timed out, until it is heard from again.
    missing: Option<(u64, Moment)>,
    patient_until: Moment,
}

/// The fields of a message that [`Silence::heard`] needs, because raft has consumed the message by then.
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
    /// How long the silence has lasted.
    pub(super) fn duration(&self, now: Moment) -> Duration {
        self.since.map_or(Duration::ZERO, |since| now.since(since))
    }

    /// When a follower gives up on a silent leader. This is more than an election timeout after the last message,
    /// so that the other followers grant pre-votes by then, even if their last message came a tick later. A patient
    /// follower waits for raft's longest timeout.
    pub(super) fn limit(&self, local: &Local) -> Option<Moment> {
        let since = self.since?;
        let timeout = local.config.election_timeout();
        let tick = local.config.tick;
        let usual = timeout + tick * 3 / 2;
        Some(since + if since < self.patient_until { usual.max(2 * timeout - tick) } else { usual })
    }

    /// This member gave up on the leader at [`Silence::limit`].
    pub(super) fn limit_reached(&mut self) {
        self.missing = Some(self.leader);
    }

    /// A member is back after being silent for `pause`. Much longer pauses are ignored: the longer timeout would not
    /// have covered them.
    fn paused(&mut self, pause: Duration, local: &Local) {
        let timeout = local.config.election_timeout();
        if (timeout / 2..2 * timeout).contains(&pause) {
            self.patient_until = local.now + timeout * PATIENT_TIMEOUTS;
        }
    }

    /// When a follower last answered this leader.
    pub(super) fn answered_at(&self, id: MemberId) -> Option<Moment> {
        self.answers.iter().find(|(from, _)| *from == id.0).map(|(_, at)| *at)
    }

    /// Raft has learned of a new leader.
    pub(super) fn leader_found(&mut self, now: Moment) {
        self.since = Some(now);
        self.answers.clear();
    }

    /// Raft has handled a message.
    pub(super) fn heard(&mut self, Heard { kind, from, term }: Heard, raft: &Raft, local: &Local) {
        use MessageKind::{Append, AppendResp, Heartbeat, HeartbeatResp, Snapshot};
        let now = local.now;
        if let Some((_, at)) = self.missing.take_if(|(id, _)| *id == from) {
            self.paused(now.since(at), local);
        }
        match kind {
            Append | Heartbeat | Snapshot if from == raft.leader() && term == raft.current_term() => {
                let (last, at) = std::mem::replace(&mut self.leader, (from, now));
                // A gap only counts as a pause if this member has followed the same leader throughout.
                if last == from && self.term == term {
                    self.paused(now.since(at), local);
                }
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

    /// Must be called before the silence is evaluated. Time during which this core was stalled does not count,
    /// because it could not receive anything.
    pub(super) fn look(&mut self, local: &Local) {
        let gap = local.now.since(std::mem::replace(&mut self.looked_at, local.now));
        let delay = gap.saturating_sub(local.config.tick * TICKS_MADE_UP_MAX);
        if let Some(since) = self.since.filter(|_| !delay.is_zero()) {
            self.since = Some((since + delay).min(local.now));
            self.paused(gap, local);
        }
    }

    /// Must be called for each tick, before raft gets it.
    pub(super) fn tick(&mut self, raft: &Raft, contact: Contact<'_>) {
        let local = contact.local;
        let last_term = std::mem::replace(&mut self.term, raft.current_term());
        if leads(raft) {
            self.since = self.since.max(self.quorum_answered_at(contact));
        } else if raft.leader() == 0 && self.term > last_term && local.config.pre_vote {
            // A new term means that a quorum has agreed to an election, so give that election time to finish.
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
