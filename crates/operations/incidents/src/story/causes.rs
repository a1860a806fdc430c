//! Names the causes of an incident.
//!
//! A member measures its own disk, pauses, stops and crashes. Silence alone names no cause, because a frozen member and a
//! broken link look alike from outside. So the network is named only if the silent member's record shows that it ran.

use std::collections::BTreeMap;

use types::MemberId;

use super::{Asked, JOIN_MS, NOTICED_MS, ONGOING_MS, Reason, Seen, duration};
use crate::{
    event::{Cause, Event, EventKind},
    record::Record,
};

/// The answers of all members.
#[derive(Clone, Copy)]
pub(super) struct Evidence<'a> {
    pub(super) asked: &'a [Asked],
}

/// All events of an incident that show the same cause.
struct Found {
    kind: &'static str,
    members: Vec<MemberId>,
    times: u64,
    longest_ms: u64,
}

/// The period in which an event has kept its member from answering, at most.
fn absence(event: &Event) -> Option<(u64, u64)> {
    match event.kind {
        EventKind::Paused | EventKind::Starting | EventKind::DiskWait { .. } | EventKind::Stopped => {
            Some((event.unix_ms, event.end_ms()))
        }
        EventKind::Crashed { alive_ms_ago } => {
            Some((event.unix_ms.saturating_sub(alive_ms_ago), event.end_ms()))
        }
        _ => None,
    }
}

impl<'a> Evidence<'a> {
    /// The member's record, if it tells how the member was between these times.
    pub(super) fn covers(self, member: MemberId, from_ms: u64, to_ms: u64) -> Option<&'a Record> {
        let record = self.asked.iter().find(|one| one.member == member)?.record.as_ref().ok()?;
        let hides = |event: &Event| {
            let period = match event.kind {
                EventKind::Unrecorded => Some((event.unix_ms, event.end_ms())),
                _ => absence(event).filter(|_| event.is_sum),
            };
            period.is_some_and(|(a, b)| a <= to_ms && from_ms <= b)
        };
        (record.since_ms <= from_ms && !record.events.iter().any(hides)).then_some(record)
    }

    /// The causes in a group of events, the earliest first.
    pub(super) fn causes(self, group: &[Seen]) -> Vec<Reason> {
        let mut all: Vec<Found> = Vec::new();
        for found in group.iter().filter_map(|seen| self.cause(seen, group)) {
            match all.iter_mut().find(|known| (known.kind, &known.members) == (found.kind, &found.members)) {
                Some(known) => {
                    known.times += found.times;
                    known.longest_ms = known.longest_ms.max(found.longest_ms);
                }
                None => all.push(found),
            }
        }
        all.iter().map(Found::reason).collect()
    }

    fn cause(self, Seen { by, event }: &Seen, group: &[Seen]) -> Option<Found> {
        let mut found = Found { kind: "", members: vec![event.member], times: 1, longest_ms: event.millis };
        let own = |kind| {
            group
                .iter()
                .map(|seen| seen.event)
                .filter(move |other| (other.member, other.kind) == (event.member, kind))
        };
        // A member ends when it is removed, and the others may notice both in either order.
        let explains_end = |removal: Event| removal.unix_ms <= event.unix_ms.saturating_add(ONGOING_MS / 2);
        found.kind = match event.kind {
            // A write waits for space on a full disk.
            EventKind::DiskWait { .. }
                if own(EventKind::DiskFull)
                    .any(|full| full.unix_ms <= event.end_ms() && event.unix_ms <= full.end_ms()) =>
            {
                return None;
            }
            EventKind::DiskFull => "disk-full",
            EventKind::DiskWait { longest_ms } => {
                found.longest_ms = longest_ms;
                "disk"
            }
            EventKind::Paused => "paused",
            EventKind::Stopped => "stopped",
            EventKind::Removed => "removed",
            EventKind::Full => {
                found.members.clear();
                "full"
            }
            EventKind::Crashed { .. } => "crashed",
            EventKind::Down(Cause::ProcessEnded) if own(EventKind::Removed).any(explains_end) => return None,
            EventKind::Down(Cause::ProcessEnded) => {
                match self.covers(event.member, event.unix_ms, event.unix_ms) {
                    None => "ended",
                    // The member knows only when it started again, which may be hours later. The others know when it crashed.
                    Some(record) => {
                        let crash = record.events.iter().find(|own| {
                            matches!(own.kind, EventKind::Crashed { .. })
                                && absence(own)
                                    .is_some_and(|(alive, start)| (alive..=start).contains(&event.unix_ms))
                        });
                        found.times = 0;
                        crash.map(|_| "crashed")?
                    }
                }
            }
            EventKind::Unheard { by_leader: true } if self.was_running(event) => {
                found.members = vec![event.member.min(*by), event.member.max(*by)];
                "network"
            }
            _ => return None,
        };
        Some(found)
    }

    /// The longest time in which a member had no leader, while too few of the others could have had one.
    pub(super) fn without_quorum(self, group: &[Seen]) -> u64 {
        let leaderless = group
            .iter()
            .map(|seen| seen.event)
            .filter(|event| event.kind == EventKind::CannotServe(Cause::NoLeader));
        let confirmed = leaderless.filter_map(|event| {
            let middle_ms = event.unix_ms.saturating_add(event.millis / 2);
            let periods: Vec<_> =
                self.asked.iter().filter_map(|one| self.outage(one.member, middle_ms)).collect();
            let from_ms = periods.iter().map(|period| period.0).max()?;
            let to_ms = periods.iter().map(|period| period.1).min()?;
            (periods.len() * 2 > self.asked.len()).then(|| to_ms.saturating_sub(from_ms))
        });
        confirmed.max().unwrap_or(0)
    }

    /// The period around `at_ms` in which the member is known to have had no leader, or not to have run.
    fn outage(self, member: MemberId, at_ms: u64) -> Option<(u64, u64)> {
        let events = self.asked.iter().flat_map(|one| &one.record).flat_map(|record| &record.events);
        let about = events.filter(|event| event.member == member && !event.is_sum);
        let mut periods =
            about.clone().filter(|event| event.unix_ms <= at_ms).filter_map(|event| match event.kind {
                EventKind::CannotServe(Cause::NoLeader) | EventKind::Paused | EventKind::Stopped => {
                    Some((event.unix_ms, event.end_ms()))
                }
                EventKind::Down(Cause::ProcessEnded) => {
                    let back = about.clone().filter(|back| {
                        matches!(back.kind, EventKind::Back | EventKind::Starting)
                            && back.unix_ms >= event.unix_ms
                    });
                    Some((event.unix_ms, back.map(|back| back.unix_ms).min().unwrap_or(u64::MAX)))
                }
                _ => None,
            });
        periods.find(|(_, to_ms)| at_ms <= *to_ms)
    }

    /// What the members have noticed of an incident without a known cause.
    pub(super) fn symptoms(self, group: &[Seen]) -> Vec<String> {
        let silent = group
            .iter()
            .filter(|seen| matches!(seen.event.kind, EventKind::Unheard { .. } | EventKind::Down(_)));
        let pairs: BTreeMap<_, _> =
            silent.map(|seen| ((seen.event.member, seen.by), seen.event.unix_ms)).collect();
        let text = |((member, by), at_ms)| {
            let lack = if self.covers(member, at_ms, at_ms).is_some() {
                ""
            } else {
                ", whose own record is missing"
            };
            format!("{by} lost contact with {member}{lack}")
        };
        pairs.into_iter().map(text).collect()
    }

    /// Whether the member's own record shows that it could have answered for most of a silence.
    fn was_running(self, silence: &Event) -> bool {
        let (from_ms, to_ms) = (silence.unix_ms, silence.end_ms());
        let Some(record) = self.covers(silence.member, from_ms, to_ms) else { return false };
        let own = record.events.iter().filter_map(absence);
        let absent =
            own.fold(0, |sum: u64, (a, b)| sum.saturating_add(b.min(to_ms).saturating_sub(a.max(from_ms))));
        // A member that comes back needs a moment to connect again.
        let reconnecting = if absent > 0 { (silence.millis / 2).min(JOIN_MS) } else { 0 };
        silence.millis.saturating_sub(absent) >= NOTICED_MS.max(reconnecting)
    }
}

impl Found {
    fn reason(&self) -> Reason {
        let members: Vec<String> = self.members.iter().map(MemberId::to_string).collect();
        let (who, longest) = (members.join(" and "), duration(self.longest_ms));
        let text = match self.kind {
            "disk" if self.longest_ms < 1000 => {
                format!("the disk of {who} was slow, with {longest} for a write")
            }
            "disk" => format!("the disk of {who} stalled for {longest}"),
            "disk-full" => format!("the disk of {who} was full"),
            "paused" if self.times > 1 => {
                format!("{who} did not run {} times, for up to {longest}", self.times)
            }
            "paused" => format!("{who} did not run for {longest}"),
            "stopped" => format!("{who} was stopped for {longest}"),
            "removed" => format!("{who} was removed"),
            "full" => "the database was full".to_owned(),
            "crashed" if self.times > 1 => format!("{who} crashed or was killed {} times", self.times),
            "crashed" => format!("{who} crashed or was killed"),
            "ended" => format!("{who} refused connections"),
            _ => format!("the network between {who} lost or delayed messages"),
        };
        Reason { kind: self.kind, members, text }
    }
}
