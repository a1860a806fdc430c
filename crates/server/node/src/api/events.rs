//! The recent events that this member has seen, with their causes. They are informational: no decision depends on
//! them, and they are lost on restart.

use std::{
    collections::{BTreeMap, VecDeque},
    sync::{Mutex, MutexGuard},
    time::Duration,
};

use os::IgnorePoison;
use types::{MemberId, Moment};

use crate::api::Outage;

/// Maximum number of events that are kept.
const EVENTS_MAX: usize = 50;
/// A write of the log that takes this long is slow.
const SLOW_WRITE: Duration = Duration::from_millis(150);
/// A disk counts as recovered after this time without a slow write, so intermittent slowness is a single event.
const DISK_CALM: Duration = Duration::from_secs(30);
/// How long a leadership transfer counts as the cause of a leader change. A failed transfer leaves no other trace.
const HAND_OVER_VALIDITY: Duration = Duration::from_secs(10);

/// Something that has happened.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Event {
    /// The time by this member's wall clock, in milliseconds since 1970.
    pub unix_ms: u64,
    /// The member that the event is about.
    pub member: MemberId,
    /// The kind of event.
    pub kind: EventKind,
}

/// The kinds of events. "It" is the member that the event is about.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum EventKind {
    /// It has become the leader.
    Elected {
        /// Its term.
        term: u64,
        /// The previous leader, if this member knew of one.
        previous: Option<MemberId>,
        /// Why that leader was replaced, if this member knows.
        cause: Option<Cause>,
    },
    /// It has stepped down without a successor.
    SteppedDown(Cause),
    /// Its disk has become slow. This is the longest write so far.
    SlowDisk(Duration),
    /// Its disk has had no slow write for a while.
    DiskRecovered,
    /// This member has lost its connections to it, because of `ProcessEnded` or `Silent`.
    Down(Cause),
    /// This member is connected to it again.
    Back,
    /// It has begun to tell its clients that it cannot serve.
    CannotServe(Outage),
    /// It serves again.
    Serves,
}

/// Why a leader was replaced, or a member is down.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Cause {
    /// Its connections have closed, and it refuses new connections.
    ProcessEnded,
    /// Nothing was heard from it.
    Silent,
    /// It has not heard from a majority.
    LostQuorum,
    /// It was removed from the cluster.
    Removed,
    /// It has handed over because it is stopping.
    Stopping,
    /// It has handed over or resigned, because its disk is slow.
    SlowDisk,
    /// It has handed over, because a client has called `MoveLeader`.
    Asked,
    /// It has handed over to a member with a higher priority, or nearer to a quorum.
    Preferred,
    /// It has handed over, and has not said why. etcd members never give a reason.
    HandedOver,
}

/// The message contexts with which a leader tells its successor why it hands over. The successor must know, because a
/// leader's events are lost when it stops. etcd members ignore the context of that message.
pub(crate) const HAND_OVERS: [(Cause, &[u8]); 5] = [
    (Cause::Stopping, b"stopping"),
    (Cause::SlowDisk, b"slow disk"),
    (Cause::Asked, b"asked"),
    (Cause::Preferred, b"preferred"),
    (Cause::HandedOver, b""),
];

impl Cause {
    pub(crate) fn hand_over_mark(self) -> Option<&'static [u8]> {
        HAND_OVERS.iter().find(|(cause, _)| *cause == self).map(|(_, mark)| *mark)
    }
}

/// A fact that the core reports. Most observations do not produce an event.
#[derive(Clone, Copy, Debug)]
pub(crate) enum Observation {
    /// The leader that raft knows in this term, if any.
    Leader(Option<MemberId>, u64),
    /// The current leader is about to be replaced.
    LeaderEnds(Cause),
    /// A member refuses connections.
    Refused(MemberId),
    /// Whether messages reach a member.
    Connected(MemberId, bool),
    /// A write of the log has taken this long, or is still waiting after this time.
    Write(Duration),
    /// The member's outage has changed.
    Outage(Option<Outage>),
}

/// The events of a member, for other threads.
#[derive(Debug, Default)]
pub struct Events(Mutex<Recorder>);

impl Events {
    /// The recent events, the oldest first.
    pub fn recent(&self) -> Vec<Event> {
        self.lock().events.iter().copied().collect()
    }

    pub(crate) fn lock(&self) -> MutexGuard<'_, Recorder> {
        self.0.lock().ignore_poison()
    }
}

#[derive(Debug, Default)]
pub(crate) struct Recorder {
    events: VecDeque<Event>,
    /// The last leader and its term. Kept while raft knows no leader.
    leader: Option<(MemberId, u64)>,
    /// Whether raft has been without a leader since then.
    is_vacant: bool,
    /// Why that leader is being replaced, and when that was observed.
    cause: Option<(Cause, Moment)>,
    /// Whether each member is connected. Members that have never connected are absent.
    pub(crate) connected: BTreeMap<MemberId, bool>,
    /// When the disk was last slow; `None` once it has recovered.
    slow_at: Option<Moment>,
}

impl Recorder {
    pub(crate) fn observe(
        &mut self,
        observation: Observation,
        own: MemberId,
        now: Moment,
        unix_ms: impl Fn() -> u64,
    ) {
        let event = match observation {
            Observation::Leader(Some(leader), term) => self.leader_found(leader, term, own, now),
            Observation::Leader(None, term) => self.leader_lost(term, own, now),
            Observation::LeaderEnds(cause) => {
                self.cause = Some((cause, now));
                None
            }
            Observation::Refused(id) => {
                // If the leader has handed over or was removed, that is why it exited.
                let is_explained = self.cause(now).is_some_and(|cause| cause != Cause::Silent);
                if self.leader.is_some_and(|(leader, _)| leader == id) && !is_explained {
                    self.cause = Some((Cause::ProcessEnded, now));
                }
                self.refused(id)
            }
            Observation::Connected(id, false) => {
                let was_up = self.connected.get_mut(&id).is_some_and(|is_up| std::mem::replace(is_up, false));
                was_up.then_some((id, EventKind::Down(Cause::Silent)))
            }
            Observation::Connected(id, true) => {
                let is_back = self.connected.insert(id, true) == Some(false);
                // Raft still has its leader, so the earlier refused connection did not mean that the leader was lost.
                if is_back && !self.is_vacant {
                    self.cause.take_if(|(cause, _)| *cause == Cause::ProcessEnded);
                }
                is_back.then_some((id, EventKind::Back))
            }
            Observation::Write(took) => self.written(took, now).map(|kind| (own, kind)),
            Observation::Outage(outage) => {
                Some((own, outage.map_or(EventKind::Serves, EventKind::CannotServe)))
            }
        };
        let Some((member, kind)) = event else { return };
        if self.events.len() == EVENTS_MAX {
            self.events.pop_front();
        }
        self.events.push_back(Event { unix_ms: unix_ms(), member, kind });
    }

    pub(crate) fn cause(&self, now: Moment) -> Option<Cause> {
        let (cause, at) = self.cause?;
        (cause.hand_over_mark().is_none() || now.since(at) < HAND_OVER_VALIDITY).then_some(cause)
    }

    fn leader_found(
        &mut self,
        leader: MemberId,
        term: u64,
        own: MemberId,
        now: Moment,
    ) -> Option<(MemberId, EventKind)> {
        let cause = self.cause(now);
        let before = self.leader.replace((leader, term));
        (self.cause, self.is_vacant) = (None, false);
        // The first leader after a start may have been elected long ago.
        let is_new = before.map_or(leader == own, |(_, last_term)| term > last_term);
        is_new.then_some((leader, EventKind::Elected { term, previous: before.map(|(id, _)| id), cause }))
    }

    fn leader_lost(&mut self, term: u64, own: MemberId, now: Moment) -> Option<(MemberId, EventKind)> {
        let (leader, last_term) = self.leader?;
        // A higher term means that another member has campaigned, and only that member knows why.
        if std::mem::replace(&mut self.is_vacant, true) || term > last_term {
            return None;
        }
        if leader != own {
            self.cause = Some((self.cause(now).unwrap_or(Cause::Silent), now));
            return None;
        }
        let cause = self.cause(now).filter(|cause| *cause == Cause::SlowDisk);
        let cause = cause.unwrap_or(Cause::LostQuorum);
        self.cause = Some((cause, now));
        Some((own, EventKind::SteppedDown(cause)))
    }

    fn refused(&mut self, id: MemberId) -> Option<(MemberId, EventKind)> {
        let down = EventKind::Down(Cause::ProcessEnded);
        // Refused connections are reported only for members that were connected, however briefly.
        if self.connected.insert(id, false) != Some(false) {
            return Some((id, down));
        }
        // The disconnect was noticed first.
        let is_its = |event: &&mut Event| event.member == id && matches!(event.kind, EventKind::Down(_));
        self.events.iter_mut().rfind(is_its)?.kind = down;
        None
    }

    fn written(&mut self, took: Duration, now: Moment) -> Option<EventKind> {
        if took < SLOW_WRITE {
            return self.slow_at.take_if(|at| now.since(*at) >= DISK_CALM).map(|_| EventKind::DiskRecovered);
        }
        if self.slow_at.replace(now).is_none() {
            return Some(EventKind::SlowDisk(took));
        }
        let longest = self.events.iter_mut().rev().find_map(|event| match &mut event.kind {
            EventKind::SlowDisk(longest) => Some(longest),
            _ => None,
        });
        // The `SlowDisk` event may have been evicted, although the disk is still slow.
        let Some(longest) = longest else { return Some(EventKind::SlowDisk(took)) };
        *longest = took.max(*longest);
        None
    }
}

#[cfg(test)]
mod tests;
