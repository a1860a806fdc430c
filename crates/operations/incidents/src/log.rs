//! The events of one member, in bounded memory.

use std::mem::discriminant;

use crate::event::{Event, EventKind};

/// Maximum number of events of one kind. Older ones are summed up, so a flood cannot push out the other kinds.
const EACH_KIND_MAX: usize = 100;
/// A sequence of counts is cut after this time, so that each part can be assigned to its incident.
const COUNTED_MS_MAX: u64 = 60_000;
/// The same for leases, which also expire in everyday life.
const EXPIRED_MS_MAX: u64 = 2500;
/// Of leases that expire together, this many are kept with their ids.
const LEASES_NAMED: usize = 8;

/// The events, in the order in which they were first seen.
#[derive(Clone, Debug, Default)]
pub struct Log {
    events: Vec<Event>,
    added: u64,
    changes: u64,
}

impl Log {
    /// All events.
    pub fn events(&self) -> &[Event] {
        &self.events
    }

    /// Rises with each new event.
    pub fn added(&self) -> u64 {
        self.added
    }

    /// Rises with each change.
    pub fn changes(&self) -> u64 {
        self.changes
    }

    /// Adds an event, or extends the one that it continues.
    pub fn add(&mut self, event: Event) {
        self.changes += 1;
        if let Some(at) = self.continued(&event) {
            return extend(&mut self.events[at], &event);
        }
        self.added += 1;
        self.events.push(event);
        let mut same = (0..self.events.len()).filter(|at| is_same_kind(&self.events[*at], &event));
        if let (Some(oldest), Some(next), true) = (same.next(), same.next(), same.count() + 2 > EACH_KIND_MAX)
        {
            let next = self.events.remove(next);
            let sum = &mut self.events[oldest];
            sum.millis = next.end_ms().max(sum.end_ms()) - sum.unix_ms;
            (sum.count, sum.is_sum) = (sum.count.saturating_add(next.count), true);
        }
    }

    /// The newest event that matches, to be changed.
    pub fn last_mut(&mut self, matches: impl Fn(&Event) -> bool) -> Option<&mut Event> {
        self.changes += 1;
        self.events.iter_mut().rfind(|event| !event.is_sum && matches(event))
    }

    /// Puts the events of earlier runs before those of this one.
    pub fn prepend(&mut self, earlier: Vec<Event>) {
        let own = std::mem::take(&mut self.events);
        earlier.into_iter().chain(own).for_each(|event| self.add(event));
    }

    fn continued(&self, event: &Event) -> Option<usize> {
        let gap_ms = match event.kind {
            EventKind::DiskWait { .. } | EventKind::Unheard { .. } | EventKind::Paused => 500,
            EventKind::Receives { .. } | EventKind::Full | EventKind::DiskFull => 5000,
            EventKind::Calls { .. } | EventKind::Expired { .. } => 2500,
            _ => return None,
        };
        let mut earlier =
            self.events.iter().enumerate().rev().filter(|(_, known)| {
                known.member == event.member && !known.is_sum && is_same_kind(known, event)
            });
        let is_near = |known: &Event| {
            known.unix_ms <= event.end_ms() && event.unix_ms <= known.end_ms().saturating_add(gap_ms)
        };
        let (at, last) = earlier.next().filter(|(_, last)| is_near(last))?;
        let millis = event.end_ms().saturating_sub(last.unix_ms);
        let continues = match event.kind {
            EventKind::Calls { .. } => millis <= COUNTED_MS_MAX,
            EventKind::Expired { .. } => {
                let before =
                    earlier.map(|(_, known)| known).take(LEASES_NAMED - 1).take_while(|known| is_near(known));
                let count = before.fold(0, |count: u64, known| count.saturating_add(known.count));
                millis <= EXPIRED_MS_MAX && (count >= LEASES_NAMED as u64 - 1 || last.count > 1)
            }
            _ => true,
        };
        continues.then_some(at)
    }
}

fn is_same_kind(a: &Event, b: &Event) -> bool {
    match a.kind {
        EventKind::Calls { .. } | EventKind::Unheard { .. } => a.kind == b.kind,
        _ => discriminant(&a.kind) == discriminant(&b.kind),
    }
}

fn extend(known: &mut Event, later: &Event) {
    known.millis = known.end_ms().max(later.end_ms()) - known.unix_ms;
    match (&mut known.kind, later.kind) {
        (EventKind::DiskWait { longest_ms: most }, EventKind::DiskWait { longest_ms: more })
        | (EventKind::Receives { bytes: most }, EventKind::Receives { bytes: more }) => {
            *most = more.max(*most);
        }
        (EventKind::Calls { .. } | EventKind::Expired { .. }, _) => {
            known.count = known.count.saturating_add(later.count);
        }
        _ => {}
    }
}

#[cfg(test)]
mod tests {
    use types::MemberId;

    use super::*;
    use crate::Failure;

    fn log(events: impl IntoIterator<Item = (u64, u64, EventKind)>) -> Vec<Event> {
        let mut log = Log::default();
        for (end, millis, kind) in events {
            log.add(Event::until(end, millis, MemberId(1), kind));
        }
        log.events
    }

    fn expired(lease: u64) -> EventKind {
        EventKind::Expired { lease: lease.cast_signed(), renewed_ms_ago: Some(5000) }
    }

    #[test]
    fn a_wait_that_goes_on_is_one_event() {
        let wait = |end, millis| (end, millis, EventKind::DiskWait { longest_ms: millis });
        let events = log([wait(2000, 1000), wait(5000, 4000), wait(5400, 200), wait(9000, 200)]);
        let spans: Vec<_> = events.iter().map(|event| (event.unix_ms, event.millis, event.kind)).collect();
        assert_eq!(spans, [(1000, 4400, wait(0, 4000).2), (8800, 200, wait(0, 200).2)]);
    }

    #[test]
    fn a_flood_is_summed_up_and_leaves_the_other_kinds() {
        let calls = |failure| EventKind::Calls { writes: true, failure };
        let first = [(0, 0, EventKind::Stopped), (0, 0, calls(Failure::Unavailable))];
        let flood = (1..=5000).map(|n| (n * 10_000, 0, calls(Failure::Refused)));
        let events = log(first.into_iter().chain(flood));
        assert_eq!(events.len(), 2 + EACH_KIND_MAX);
        assert_eq!([events[0].kind, events[1].kind], first.map(|(_, _, kind)| kind));
        assert_eq!((events[2].is_sum, events[2].end_ms() + 10_000), (true, events[3].unix_ms));
        assert_eq!(events[2..].iter().map(|event| event.count).sum::<u64>(), 5000);
    }

    #[test]
    fn of_many_leases_the_first_keep_their_ids() {
        let events = log((0..1000).map(|n| (n * 10, 0, expired(n))).chain([(60_000, 0, expired(7777))]));
        let kept: Vec<_> = events.iter().map(|event| (event.kind, event.count)).collect();
        let named = (0..7).map(|n| (expired(n), 1));
        assert_eq!(
            kept,
            named
                .chain(
                    [(7, 251), (258, 251), (509, 251), (760, 240), (7777, 1)]
                        .map(|(first, count)| (expired(first), count))
                )
                .collect::<Vec<_>>()
        );
    }

    #[test]
    fn a_clock_that_is_set_back_begins_a_new_event() {
        assert_eq!(log([(90_000, 1000, EventKind::Paused), (5000, 1000, EventKind::Paused)]).len(), 2);
    }
}
