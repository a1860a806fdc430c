//! Describes the events of a member, and merges those of all members into one list.

use doctor::{ELECTION_PERIOD, Election, Event};
use incidents::{Cause, EventKind, duration};
use node::Outage;
use types::MemberId;

/// Maximum number of events in the merged list.
const EVENTS_MAX: usize = 50;
/// Of those from one member, only this many are about leases, so that a flood of them hides nothing.
const LEASES_MAX: usize = 3;
const LEASE_EXPIRED: &str = "lease-expired";
/// Reports of the same event by different members are at most this many milliseconds apart.
const SAME_WITHIN_MS: u64 = 10_000;

/// The newest events that the list shows, the oldest first.
pub(crate) fn recent(events: &[incidents::Event], witness: MemberId) -> Vec<Event> {
    let mut leases = 0;
    let listed =
        events.iter().rev().filter(|event| !event.is_sum).filter_map(|event| describe(event, witness));
    let listed = listed.filter(|event| {
        leases += usize::from(event.kind == LEASE_EXPIRED);
        event.kind != LEASE_EXPIRED || leases <= LEASES_MAX
    });
    let mut recent: Vec<Event> = listed.take(EVENTS_MAX).collect();
    recent.reverse();
    recent
}

/// See [`doctor::Report::elections`].
pub(crate) fn elections(events: &[incidents::Event], now_ms: u64) -> Vec<Election> {
    let is_recent =
        |event: &incidents::Event| u128::from(now_ms.abs_diff(event.unix_ms)) <= ELECTION_PERIOD.as_millis();
    let mut has_crashed = false;
    let election = |event: &incidents::Event| match event.kind {
        EventKind::Crashed { .. } | EventKind::Stopped => {
            has_crashed = event.kind != EventKind::Stopped;
            None
        }
        // A member without a previous leader has just started.
        EventKind::Elected { term, previous, cause } if is_recent(event) => Some(Election {
            term,
            is_planned: cause.map_or(previous.is_none() && !has_crashed, Cause::is_planned),
        }),
        _ => None,
    };
    events.iter().filter(|event| !event.is_sum).filter_map(election).collect()
}

/// `None` for the measurements from which only incidents are made.
fn describe(event: &incidents::Event, witness: MemberId) -> Option<Event> {
    let member = event.member;
    let mut cause = None;
    let mut term = None;
    let (kind, text) = match event.kind {
        EventKind::Elected { term: begun, previous, cause: why } => {
            (cause, term) = (why.map(name), Some(begun));
            let previous = previous.map_or_else(|| "the leader".to_owned(), |id| id.to_string());
            let handed_over = matches!(
                why,
                Some(Cause::Stopping | Cause::SlowDisk | Cause::Asked | Cause::Preferred | Cause::HandedOver)
            );
            let reason = why.map_or_else(String::new, |why| format!(": {previous} {}", succession(why)));
            (
                if handed_over { "hand-over" } else { "election" },
                format!("{member} leads in term {begun}{reason}"),
            )
        }
        EventKind::SteppedDown(why) => {
            cause = Some(name(why));
            let reason = if why == Cause::SlowDisk { "has a slow disk" } else { succession(why) };
            ("stepped-down", format!("{member} has stepped down: it {reason}"))
        }
        EventKind::SlowDisk { longest_ms } => {
            ("slow-disk", format!("{member} has a slow disk: a write took {longest_ms} ms"))
        }
        EventKind::DiskFull => ("disk-full", format!("the disk of {member} is full")),
        EventKind::DiskRecovered => ("disk-recovered", format!("the disk of {member} is fast again")),
        EventKind::Down(why) => {
            cause = Some(name(why));
            let reason = if why == Cause::ProcessEnded {
                "is down: it refuses connections"
            } else {
                "is out of reach"
            };
            ("down", format!("{member} {reason}"))
        }
        EventKind::Back => ("back", format!("{member} is back")),
        EventKind::CannotServe(why) => {
            cause = Some(name(why));
            let outage = if why == Cause::NoLeader { Outage::NoLeader } else { Outage::StalledDisk };
            ("cannot-serve", format!("{member} cannot serve: {outage}"))
        }
        EventKind::Serves => ("serves", format!("{member} serves again")),
        EventKind::Crashed { .. } => ("crashed", format!("{member} has started after a crash")),
        EventKind::Expired { lease, renewed_ms_ago: Some(ago) } => {
            let more =
                if event.count > 1 { format!(", and {} more", event.count - 1) } else { String::new() };
            (
                LEASE_EXPIRED,
                format!("lease {lease:016x} has expired {} after its last renewal{more}", duration(ago)),
            )
        }
        _ => return None,
    };
    Some(Event {
        unix_ms: event.unix_ms,
        kind: kind.to_owned(),
        member: member.to_string(),
        cause: cause.map(str::to_owned),
        term,
        text,
        seen_by: vec![witness.to_string()],
    })
}

/// Whether a later report of another member is about the same event.
fn is_same(event: &Event, later: &Event) -> bool {
    let is_near = later.unix_ms.saturating_sub(event.unix_ms) <= SAME_WITHIN_MS;
    event.member == later.member
        && event.term == later.term
        && (event.term.is_some() || (event.kind == later.kind && is_near))
        && !later.seen_by.iter().any(|witness| event.seen_by.contains(witness))
}

/// How specific the cause is. For example, a leader knows that it lost its quorum, while others only see silence.
fn detail(event: &Event) -> u8 {
    match event.cause.as_deref() {
        None => 0,
        Some(cause) if cause == name(Cause::Silent) => 1,
        Some(cause) if cause == name(Cause::HandedOver) => 2,
        Some(_) => 3,
    }
}

fn name(cause: Cause) -> &'static str {
    match cause {
        Cause::ProcessEnded => "process-ended",
        Cause::Silent => "silent",
        Cause::LostQuorum => "lost-quorum",
        Cause::NoLeader => "no-leader",
        Cause::Removed => "removed",
        Cause::Stopping => "stopping",
        Cause::SlowDisk => "slow-disk",
        Cause::Asked => "asked",
        Cause::Preferred => "preferred",
        Cause::HandedOver => "handed-over",
    }
}

/// Describes why the previous leader was replaced.
fn succession(cause: Cause) -> &'static str {
    match cause {
        Cause::ProcessEnded => "ended (it refused connections)",
        Cause::Silent => "was silent",
        Cause::LostQuorum | Cause::NoLeader => "lost its quorum",
        Cause::Removed => "was removed",
        Cause::Stopping => "handed over before it stopped",
        Cause::SlowDisk => "handed over because its disk was slow",
        Cause::Asked => "handed over as an operator asked",
        Cause::Preferred => "handed over to a member with a higher priority or a nearer quorum",
        Cause::HandedOver => "handed over",
    }
}

/// The newest events of all members, the oldest first. Reports of the same event are merged.
pub(crate) fn merge<'a>(reports: impl IntoIterator<Item = &'a Event>) -> Vec<Event> {
    let mut reports: Vec<&Event> = reports.into_iter().collect();
    reports.sort_by_key(|report| report.unix_ms);
    let mut merged: Vec<Event> = Vec::new();
    for report in reports {
        let Some(known) = merged.iter_mut().rfind(|known| is_same(known, report)) else {
            merged.push(report.clone());
            continue;
        };
        let seen_by = [&known.seen_by[..], &report.seen_by].concat();
        let best = if detail(report) > detail(known) { report } else { &*known };
        *known = Event { unix_ms: known.unix_ms, seen_by, ..best.clone() };
    }
    merged.drain(..merged.len().saturating_sub(EVENTS_MAX));
    // The reporting member may itself be the one that is disconnected.
    for event in merged.iter_mut().filter(|event| event.kind == "down" || event.kind == "back") {
        event.text = format!("{} (seen by {})", event.text, event.seen_by.join(", "));
    }
    merged
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The texts of the merged reports. A report is (observer, second, member, event kind).
    fn merged(reports: &[(u64, u64, u64, EventKind)]) -> Vec<String> {
        let seen = reports.iter().map(|&(witness, second, member, kind)| {
            let event = incidents::Event::until(second * 1000, 0, MemberId(member), kind);
            describe(&event, MemberId(witness)).unwrap()
        });
        merge(&seen.collect::<Vec<_>>()).into_iter().map(|event| event.text).collect()
    }

    #[test]
    fn an_election_is_listed_once_with_its_best_cause() {
        let elected = |term, cause| EventKind::Elected { term, previous: Some(MemberId(1)), cause };
        let reports = [
            (3, 1, 2, elected(3, None)),
            (2, 2, 2, elected(3, Some(Cause::Silent))),
            (1, 600, 2, elected(3, Some(Cause::LostQuorum))),
            (3, 3, 2, elected(4, None)),
        ];
        assert_eq!(merged(&reports), ["2 leads in term 3: 1 lost its quorum", "2 leads in term 4"]);
    }

    #[test]
    fn an_election_after_a_start_is_planned_unless_the_member_has_crashed() {
        let elected = |term| EventKind::Elected { term, previous: None, cause: None };
        let kinds = [
            elected(1),
            elected(2),
            EventKind::Crashed { alive_ms_ago: 0 },
            elected(3),
            EventKind::Stopped,
            elected(4),
        ];
        let mut events = kinds.map(|kind| incidents::Event::until(1_000_000, 0, MemberId(1), kind));
        events[0].unix_ms = 0;
        let found: Vec<_> =
            elections(&events, 1_000_000).iter().map(|one| (one.term, one.is_planned)).collect();
        assert_eq!(found, [(2, true), (3, false), (4, true)]);
    }

    #[test]
    fn repeated_failures_stay_separate() {
        let ended = EventKind::Down(Cause::ProcessEnded);
        let silent = EventKind::Down(Cause::Silent);
        let reports = [(2, 1, 1, silent), (3, 2, 1, ended), (2, 3, 1, silent), (3, 60, 1, silent)];
        let expected = [
            "1 is down: it refuses connections (seen by 2, 3)",
            "1 is out of reach (seen by 2)",
            "1 is out of reach (seen by 3)",
        ];
        assert_eq!(merged(&reports), expected);
    }
}
