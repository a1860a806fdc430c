//! Turns what the core observes into events. They are informational: no decision depends on them.

use std::{
    collections::BTreeMap,
    sync::{Mutex, MutexGuard},
    time::Duration,
};

pub(crate) use incidents::Cause;
use incidents::{Event, EventKind, Log};
use os::IgnorePoison;
use types::{MemberId, Moment};

use crate::api::Outage;

/// A write of the log that takes this long is slow.
const SLOW_WRITE: Duration = Duration::from_millis(150);
/// A disk counts as recovered after this time without a slow write, so intermittent slowness is a single event.
const DISK_CALM: Duration = Duration::from_secs(30);
/// How long a leadership transfer counts as the cause of a leader change. A failed transfer leaves no other trace.
const HAND_OVER_VALIDITY: Duration = Duration::from_secs(10);

/// The message contexts with which a leader tells its successor why it hands over. The successor must know, because a
/// leader's events are lost when it stops. etcd members ignore the context of that message.
pub(crate) const HAND_OVERS: [(Cause, &[u8]); 5] = [
    (Cause::Stopping, b"stopping"),
    (Cause::SlowDisk, b"slow disk"),
    (Cause::Asked, b"asked"),
    (Cause::Preferred, b"preferred"),
    (Cause::HandedOver, b""),
];

pub(crate) fn hand_over_mark(cause: Cause) -> Option<&'static [u8]> {
    HAND_OVERS.iter().find(|(known, _)| *known == cause).map(|(_, mark)| *mark)
}

pub(crate) fn millis(span: Duration) -> u64 {
    u64::try_from(span.as_millis()).unwrap_or(u64::MAX)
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
    /// A write of the log has taken this long, or that or a commit of the database is still waiting after this time.
    Write(Duration),
    /// The member's outage has changed.
    Outage(Option<Outage>),
    /// The outage goes on.
    StillOut,
    /// The core has not run for this long.
    Pause(Duration),
    /// An event about a member, which has lasted this long.
    Plain(MemberId, EventKind, Duration),
}

/// The events of a member, for other threads.
#[derive(Debug, Default)]
pub struct Events(Mutex<Recorder>);

impl Events {
    /// Reads or changes the events. The core waits meanwhile, so `work` must be quick.
    pub fn with<T>(&self, work: impl FnOnce(&mut Log) -> T) -> T {
        work(&mut self.lock().log)
    }

    pub(crate) fn lock(&self) -> MutexGuard<'_, Recorder> {
        self.0.lock().ignore_poison()
    }
}

#[derive(Debug, Default)]
pub(crate) struct Recorder {
    log: Log,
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
    /// The end and the length of the last pause.
    pause: (Moment, Duration),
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
            Observation::Write(took) => {
                // A write that a pause has interrupted says nothing about the disk.
                let (pause_end, pause) = self.pause;
                let took = if now.since(pause_end) < took { took.saturating_sub(pause) } else { took };
                if took >= SLOW_WRITE {
                    let longest_ms = millis(took);
                    self.log.add(Event::until(
                        unix_ms(),
                        longest_ms,
                        own,
                        EventKind::DiskWait { longest_ms },
                    ));
                }
                self.written(took, now).map(|kind| (own, kind))
            }
            Observation::Outage(None) => Some((own, EventKind::Serves)),
            Observation::Outage(Some(Outage::NoLeader)) => {
                Some((own, EventKind::CannotServe(Cause::NoLeader)))
            }
            Observation::Outage(Some(Outage::StalledDisk)) => {
                Some((own, EventKind::CannotServe(Cause::SlowDisk)))
            }
            Observation::StillOut => {
                if let Some(event) =
                    self.log.last_mut(|event| matches!(event.kind, EventKind::CannotServe(_)))
                {
                    event.millis = unix_ms().saturating_sub(event.unix_ms);
                }
                None
            }
            Observation::Pause(pause) => {
                self.pause = (now, pause);
                return self.log.add(Event::until(unix_ms(), millis(pause), own, EventKind::Paused));
            }
            Observation::Plain(member, kind, lasted) => {
                return self.log.add(Event::until(unix_ms(), millis(lasted), member, kind));
            }
        };
        if let Some((member, kind)) = event {
            self.log.add(Event::until(unix_ms(), 0, member, kind));
        }
    }

    pub(crate) fn cause(&self, now: Moment) -> Option<Cause> {
        let (cause, at) = self.cause?;
        (hand_over_mark(cause).is_none() || now.since(at) < HAND_OVER_VALIDITY).then_some(cause)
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
        self.log.last_mut(|event| event.member == id && matches!(event.kind, EventKind::Down(_)))?.kind =
            down;
        None
    }

    fn written(&mut self, took: Duration, now: Moment) -> Option<EventKind> {
        if took < SLOW_WRITE {
            return self.slow_at.take_if(|at| now.since(*at) >= DISK_CALM).map(|_| EventKind::DiskRecovered);
        }
        if self.slow_at.replace(now).is_none() {
            return Some(EventKind::SlowDisk { longest_ms: millis(took) });
        }
        let slow = self.log.last_mut(|event| matches!(event.kind, EventKind::SlowDisk { .. }))?;
        if let EventKind::SlowDisk { longest_ms } = &mut slow.kind {
            *longest_ms = millis(took).max(*longest_ms);
        }
        None
    }
}

#[cfg(test)]
mod tests;
