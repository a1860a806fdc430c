//! Merges the records of all members into incidents.
//!
//! An incident is a group of troubles that follow each other closely. A cause is named only if a member has measured it:
//! see [`causes`].

mod causes;
mod effects;
#[cfg(test)]
mod tests;

use std::collections::BTreeMap;

use serde::Serialize;
use types::MemberId;

use self::causes::Evidence;
use crate::{
    event::{Event, EventKind, Failure},
    record::Record,
};

/// Related troubles that are at most this far apart are one incident. Calls time out, and leases expire, some seconds after the cause.
const JOIN_MS: u64 = 10_000;
/// Shorter waits are part of everyday life.
const NOTICED_MS: u64 = 750;
/// Only this much of a member's absence joins other troubles. Otherwise a member that is down all night would make the night one incident.
const ABSENCE_MS_MAX: u64 = 60_000;
/// Clocks that differ by less are not corrected, because the answers take time too.
const SKEW_MS_MIN: i64 = 500;
/// An incident that was seen this recently is not over.
const ONGOING_MS: u64 = 2000;

/// Why a member that answers has no record.
pub const NO_RECORD: &str = "it runs etcd, which keeps no events";

/// What one member has answered.
#[derive(Clone, Debug)]
pub struct Asked {
    /// The member.
    pub member: MemberId,
    /// Its record, or why there is none.
    pub record: Result<Record, String>,
    /// The caller's clock when the answer arrived.
    pub unix_ms: u64,
}

impl Asked {
    /// Checks that the record is that member's, because a proxy may pass a request to any.
    pub fn new(member: MemberId, record: Result<Record, String>, unix_ms: u64) -> Asked {
        let own = |record: Record| {
            (record.member == member)
                .then_some(record)
                .ok_or_else(|| "another member has answered".to_owned())
        };
        Asked { member, record: record.and_then(own), unix_ms }
    }
}

/// The incidents of a period. Texts name the present members by their ids.
#[derive(Clone, Debug, Default, Serialize)]
pub struct Story {
    /// The oldest first.
    pub incidents: Vec<Incident>,
    /// What is not known about the period.
    pub gaps: Vec<Gap>,
}

/// Something that may be missing from a story.
#[derive(Clone, Debug, Serialize)]
pub struct Gap {
    /// The time that the text refers to, if any.
    pub unix_ms: Option<u64>,
    /// A sentence.
    pub text: String,
}

/// A period of trouble.
#[derive(Clone, Debug, Default, Serialize)]
pub struct Incident {
    /// Its beginning, in milliseconds since 1970.
    pub unix_ms: u64,
    /// How long it has lasted; 0 if only a moment of it is known.
    pub millis: u64,
    /// Whether it still goes on.
    pub ongoing: bool,
    /// The earliest first; empty if none is known.
    pub causes: Vec<Reason>,
    /// The longest time for which the cluster is known to have had no quorum; 0 if none.
    pub no_quorum_millis: u64,
    /// The members that became the leader, by term.
    pub leaders: Vec<String>,
    /// Writes that members have failed or refused, or that their clients gave up.
    pub failed_writes: u64,
    /// The same for reads.
    pub failed_reads: u64,
    /// Writes that took more than a second.
    pub slow_writes: u64,
    /// Leases with keys of clients that have expired, and were last renewed before its end.
    pub expired_leases: u64,
    /// All of this in words.
    pub text: String,
}

/// A cause of an incident.
#[derive(Clone, Debug, Serialize)]
pub struct Reason {
    /// Such as `disk`; see `docs/monitoring.md`.
    pub kind: &'static str,
    /// The member, or both ends of a link.
    pub members: Vec<String>,
    /// A sentence.
    pub text: String,
}

/// An event, and the member that has seen it.
#[derive(Clone, Copy, Debug)]
struct Seen {
    by: MemberId,
    event: Event,
}

/// The incidents that have not ended before `since_ms`.
pub fn tell(mut asked: Vec<Asked>, since_ms: u64) -> Story {
    align_clocks(&mut asked);
    let records = || asked.iter().flat_map(|one| &one.record);
    let now_ms = records().map(|record| record.unix_ms).max().unwrap_or(0);
    let mut all: Vec<Seen> = records()
        .flat_map(|record| record.events.iter().map(|event| Seen { by: record.member, event: *event }))
        .filter(|seen| !seen.event.is_sum)
        .collect();
    all.sort_by_key(|seen| seen.event.unix_ms);
    let evidence = Evidence { asked: &asked };
    let incidents = groups(&all).into_iter().map(|group| incident(&group, evidence, now_ms));
    let is_recent = |incident: &Incident| incident.unix_ms.saturating_add(incident.millis) >= since_ms;
    let names: BTreeMap<_, _> = records().flat_map(|record| &record.names).collect();
    let named = |mut incident: Incident| {
        for text in incident.causes.iter_mut().map(|reason| &mut reason.text).chain([&mut incident.text]) {
            *text = text.split_inclusive([' ', ',', ';']).map(|piece| with_name(piece, &names)).collect();
        }
        incident
    };
    Story { incidents: incidents.filter(is_recent).map(named).collect(), gaps: gaps(&asked, since_ms) }
}

/// A removed member's name may be in use again, so its id stays.
fn with_name(piece: &str, names: &BTreeMap<&String, &String>) -> String {
    let id = piece.trim_end_matches([' ', ',', ';']);
    names
        .get(&id.to_owned())
        .map_or_else(|| piece.to_owned(), |name| format!("{name} ({id}){}", &piece[id.len()..]))
}

/// Moves all times to the clock of the median member.
fn align_clocks(asked: &mut [Asked]) {
    let ahead = |one: &Asked| Some(one.record.as_ref().ok()?.unix_ms.wrapping_sub(one.unix_ms).cast_signed());
    let mut all: Vec<i64> = asked.iter().filter_map(ahead).collect();
    all.sort_unstable();
    for one in asked {
        let by = ahead(one).map_or(0, |own| all[all.len() / 2].saturating_sub(own));
        if let Ok(record) = &mut one.record
            && by.saturating_abs() >= SKEW_MS_MIN
        {
            let times = record.events.iter_mut().map(|event| &mut event.unix_ms);
            for time in times.chain([&mut record.unix_ms, &mut record.since_ms]) {
                *time = time.saturating_add_signed(by);
            }
        }
    }
}

/// Until when an event keeps an incident open; `None` if it is no trouble by itself.
fn trouble_ends(event: &Event) -> Option<u64> {
    let is_noticed = event.millis >= NOTICED_MS;
    let millis = match event.kind {
        EventKind::Unheard { .. } if is_noticed => event.millis.min(ABSENCE_MS_MAX),
        EventKind::Stopped => event.millis.min(ABSENCE_MS_MAX),
        EventKind::Paused | EventKind::DiskWait { .. } if is_noticed => event.millis,
        EventKind::Elected { previous: Some(_), cause: Some(cause), .. } if !cause.is_planned() => 0,
        EventKind::Crashed { .. }
        | EventKind::Down(_)
        | EventKind::Removed
        | EventKind::Full
        | EventKind::DiskFull
        | EventKind::CannotServe(_)
        | EventKind::Calls { failure: Failure::Unavailable | Failure::Slow, .. } => event.millis,
        _ => return None,
    };
    Some(event.unix_ms.saturating_add(millis))
}

/// Whether an event belongs to an incident that it falls into, although it makes none. Clients give up calls and leases
/// for reasons of their own.
fn is_detail(event: &Event) -> bool {
    matches!(
        event.kind,
        EventKind::Elected { previous: Some(_), .. }
            | EventKind::Receives { .. }
            | EventKind::Calls { .. }
            | EventKind::Expired { .. }
    )
}

/// Whether a trouble continues one that has just ended: it is an effect, or the same member's trouble. A full database is no
/// trouble of one member.
fn is_related(earlier: &Event, later: &Event) -> bool {
    match (earlier.kind, later.kind) {
        (_, EventKind::Calls { .. } | EventKind::CannotServe(_)) => true,
        (EventKind::Full, _) | (_, EventKind::Full) => earlier.kind == later.kind,
        (EventKind::Calls { .. }, _) => false,
        _ => earlier.member == later.member,
    }
}

/// The events of each incident, its troubles first. `all` is in the order of time.
fn groups(all: &[Seen]) -> Vec<Vec<Seen>> {
    let mut groups: Vec<(u64, Vec<Seen>)> = Vec::new();
    for (seen, ends) in all.iter().filter_map(|seen| Some((*seen, trouble_ends(&seen.event)?))) {
        let joins_until = ends.saturating_add(JOIN_MS);
        let joins = |(until, group): &&mut (u64, Vec<Seen>)| {
            seen.event.unix_ms.saturating_add(JOIN_MS - ONGOING_MS) <= *until
                || seen.event.unix_ms <= *until
                    && group.iter().rev().any(|earlier| is_related(&earlier.event, &seen.event))
        };
        match groups.last_mut().filter(joins) {
            Some((until, group)) => {
                *until = joins_until.max(*until);
                group.push(seen);
            }
            None => groups.push((joins_until, vec![seen])),
        }
    }
    for seen in all.iter().filter(|seen| trouble_ends(&seen.event).is_none() && is_detail(&seen.event)) {
        let event = &seen.event;
        // A stopping leader hands over just before its own trouble begins.
        let early_ms = if matches!(event.kind, EventKind::Expired { .. }) { 0 } else { ONGOING_MS };
        let begun = groups
            .partition_point(|(_, group)| group[0].event.unix_ms <= event.end_ms().saturating_add(early_ms));
        let Some((until, group)) = groups[..begun].last_mut() else { continue };
        let is_effect = match event.kind {
            // A lease that was renewed afterwards has outlived the incident.
            EventKind::Expired { renewed_ms_ago: Some(ago), .. } => {
                event.unix_ms.saturating_sub(ago) <= until.saturating_sub(JOIN_MS)
            }
            _ => true,
        };
        if is_effect && event.unix_ms <= *until {
            group.push(*seen);
        }
    }
    groups.into_iter().map(|(_, group)| group).collect()
}

fn incident(group: &[Seen], evidence: Evidence<'_>, now_ms: u64) -> Incident {
    let unix_ms = group[0].event.unix_ms;
    let lasting = group.iter().map(|seen| &seen.event).filter(|event| trouble_ends(event).is_some());
    let end_ms = lasting.map(Event::end_ms).max().unwrap_or(unix_ms);
    let mut incident = Incident {
        unix_ms,
        millis: end_ms - unix_ms,
        ongoing: end_ms > unix_ms && now_ms.saturating_sub(end_ms) < ONGOING_MS,
        causes: evidence.causes(group),
        no_quorum_millis: evidence.without_quorum(group),
        ..Incident::default()
    };
    let mut parts: Vec<String> = incident.causes.iter().map(|reason| reason.text.clone()).collect();
    if parts.is_empty() {
        parts.push("cause not known".to_owned());
        parts.extend(evidence.symptoms(group));
    }
    if incident.no_quorum_millis > 0 {
        parts.push(format!("there was no quorum for {}", duration(incident.no_quorum_millis)));
    }
    let hides_leases = |event: &Event| {
        event.is_sum && matches!(event.kind, EventKind::Expired { .. }) && event.end_ms() >= unix_ms
    };
    let is_complete = evidence.asked.iter().all(|one| {
        evidence
            .covers(one.member, unix_ms, end_ms)
            .is_some_and(|record| !record.events.iter().any(hides_leases))
    });
    parts.extend(effects::describe(group, is_complete, &mut incident));
    Incident { text: parts.join("; "), ..incident }
}

fn gaps(asked: &[Asked], since_ms: u64) -> Vec<Gap> {
    let mut gaps = Vec::new();
    for one in asked {
        match &one.record {
            Err(why) => {
                gaps.push(Gap { unix_ms: None, text: format!("{} could not be asked: {why}", one.member) });
            }
            Ok(record) => {
                let member = one.member;
                if record.since_ms > since_ms {
                    gaps.push(Gap {
                        unix_ms: Some(record.since_ms),
                        text: format!("the events of {member} begin only here"),
                    });
                }
                for event in record
                    .events
                    .iter()
                    .filter(|event| event.kind == EventKind::Unrecorded && event.end_ms() >= since_ms)
                {
                    let text = format!(
                        "{member} has no record for {}: another program, such as etcd, used its directory",
                        duration(event.millis)
                    );
                    gaps.push(Gap { unix_ms: Some(event.unix_ms), text });
                }
                let sums = || record.events.iter().filter(|event| event.is_sum && event.end_ms() >= since_ms);
                let count = sums().fold(0, |count: u64, sum| count.saturating_add(sum.count));
                gaps.extend(sums().map(Event::end_ms).max().map(|unix_ms| Gap {
                    unix_ms: Some(unix_ms),
                    text: format!(
                        "up to here, {} has summed up {count} frequent events, which are left out",
                        one.member
                    ),
                }));
            }
        }
    }
    gaps
}

/// A duration as people say it.
pub fn duration(millis: u64) -> String {
    match millis / 1000 {
        ..120 => format!("{:.1} s", millis as f64 / 1000.0),
        seconds @ ..7200 => format!("{} min", seconds / 60),
        seconds => format!("{} h", seconds / 3600),
    }
}
